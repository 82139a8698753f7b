//! Those of them that need the feature `node`.

pub use crate::legacy::{connections, work, writing};

#[deprecated(note = "moved to `client::admin`")]
pub mod admin {
    pub use crate::client::admin::*;
}

#[deprecated(note = "moved to `service::app`")]
pub mod app {
    pub use crate::service::app::*;
}

#[deprecated(note = "moved to `client::session`")]
pub mod asking {
    pub use crate::client::session::*;
}

#[deprecated(note = "moved to `storage::backup`")]
pub mod backup {
    pub use crate::client::backup::Download;
    pub use crate::storage::backup::*;
}

#[deprecated(note = "moved to `wire::address_book`")]
pub mod book {
    pub use crate::wire::address_book::*;
}

#[deprecated(note = "moved to `service::codec`")]
pub mod codec {
    pub use crate::service::codec::*;
}

#[deprecated(note = "moved to `logging`")]
pub mod console {
    pub use crate::logging::*;
}

#[deprecated(note = "moved to `group::council`")]
pub mod council {
    pub use crate::client::identities::{NoAnswer, identities};
    pub use crate::client::signed::{Call, Caller};
    pub use crate::config::council as config;
    pub use crate::group::council::*;
    pub use crate::legacy::runtime;
    pub use crate::start::council::{open, open_on, open_with, open_with_segments};
    pub use crate::storage::council::{Done, OpenError, Store, Task};

    pub type Seat<S> = Member<S>;
}

#[deprecated(note = "moved to `service::data`")]
pub mod data {
    pub use crate::service::data::*;
}

#[deprecated(note = "use `server::Builder::mergeable`")]
pub mod degraded {
    pub use crate::client::degraded as client;
    pub use crate::legacy::aside::{Aside, DegradedCore, Opened};
    pub use crate::storage::divergence::OpenError;
    pub use crate::storage::unmerged::{Changes, Unmerged};
    pub use crate::wire::degraded as request;
}

#[deprecated(note = "use `server::Server`")]
pub mod door {
    pub use crate::legacy::connections::*;
    pub use crate::legacy::connections::{ConnectionTable as Door, Peer as Guest};
}

#[deprecated(note = "moved to `group::raft::driver`")]
pub mod driver {
    pub use crate::group::raft::driver::*;
}

#[deprecated(note = "moved to `client::admin`")]
pub mod errand {
    pub use crate::client::admin::AdminRequest as Errand;
    pub use crate::client::admin::*;
}

#[deprecated(note = "moved to `service::either`")]
pub mod extended {
    pub use crate::service::either::*;
}

#[deprecated(note = "moved to `storage::files`")]
pub mod files {
    pub use crate::storage::files::*;
}

#[deprecated(note = "moved to `wire::frame`")]
pub mod frame {
    pub use crate::wire::frame::*;
}

#[deprecated(note = "moved to `group::cluster`")]
pub mod groups {
    pub use crate::config::cluster::{self as config, Place};
    pub use crate::group::cluster::*;
    pub use crate::start::cluster as opening;
    pub use crate::storage::shared_log;
}

#[deprecated(note = "use `server::Server`")]
pub mod guests {
    pub use crate::legacy::context::ServerContext as House;
    pub use crate::legacy::exports::server::*;
}

#[deprecated(note = "moved to `observer::health`")]
pub mod health {
    pub use crate::clock::Pulse;
    pub use crate::observer::health::*;
}

#[deprecated(note = "moved to `group::hybrid`")]
pub mod hybrid {
    pub use crate::config::hybrid::Config;
    pub use crate::group::hybrid::*;
    pub use crate::legacy::event_loop::{Channels, Event, EventLoop};
    pub use crate::legacy::hybrid_member::Member;
    pub use crate::start::hybrid::{Opened, enter, has_entered, open, open_with};
}

#[deprecated(note = "moved to `wire::inbox`")]
pub mod inbox {
    pub use crate::wire::inbox::*;
}

#[deprecated(note = "moved to `wire::introduction`")]
pub mod introduction {
    pub use crate::wire::introduction::*;
}

#[deprecated(note = "moved to `client::join`")]
pub mod joining {
    pub use crate::client::join::*;
}

#[deprecated(note = "moved to `start::lasting`")]
pub mod lasting {
    pub use crate::start::lasting::*;
}

#[deprecated(note = "moved to `service::lease`")]
pub mod lease {
    pub use crate::client::lease::*;
    pub use crate::service::lease::*;
}

#[deprecated(note = "moved to `clock`")]
pub mod life {
    pub use crate::clock::*;
    pub use crate::group::Stopped;
    pub use crate::start::StartError;
}

#[deprecated(note = "moved to `clock`")]
pub mod lifecycle {
    pub use crate::clock::*;
    pub use crate::group::Stopped;
    pub use crate::start::StartError;
}

#[deprecated(note = "moved to `service::names`")]
pub mod names {
    pub use crate::service::names::*;
}

#[deprecated(note = "moved to `wire::protocol`")]
pub mod protocol {
    pub use crate::service::Service;
    pub use crate::wire::protocol::*;
}

#[deprecated(note = "moved to `observer::recording`")]
pub mod recording {
    pub use crate::observer::recording::*;
}

#[deprecated(note = "moved to `service::rules`")]
pub mod rules {
    pub use crate::service::rules::*;
}

#[deprecated(note = "moved to `config::settings`")]
pub mod settings {
    pub use crate::config::settings::*;
}

#[deprecated(note = "moved to `wire::short`")]
pub mod short {
    pub use crate::wire::short::*;
}

#[deprecated(note = "moved to `storage::store`")]
pub mod store {
    pub use crate::clock::random;
    pub use crate::storage::store::*;
}

#[deprecated(note = "moved to `wire::diagnostics`")]
pub mod trouble {
    pub use crate::wire::diagnostics::*;
}
