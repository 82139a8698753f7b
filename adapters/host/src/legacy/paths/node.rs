//! Those of them that need the feature `node`.

#[doc(hidden)]
pub use crate::legacy::{connections, work, writing};

#[doc(hidden)]
#[deprecated(note = "moved to `client::admin`")]
pub mod admin {
    pub use crate::client::admin::*;
}

#[doc(hidden)]
#[deprecated(note = "use `service::application`")]
pub mod app {
    pub use crate::legacy::app::*;
}

#[doc(hidden)]
#[deprecated(note = "moved to `client::session`")]
pub mod asking {
    pub use crate::client::session::*;
}

#[doc(hidden)]
#[deprecated(note = "moved to `storage::backup`")]
pub mod backup {
    pub use crate::client::backup::Download;
    pub use crate::storage::backup::*;
}

#[doc(hidden)]
#[deprecated(note = "moved to `wire::address_book`")]
pub mod book {
    pub use crate::wire::address_book::*;
}

#[doc(hidden)]
#[deprecated(note = "moved to `service::codec`")]
pub mod codec {
    pub use crate::service::codec::*;
}

#[doc(hidden)]
#[deprecated(note = "moved to `logging`")]
pub mod console {
    pub use crate::logging::*;
}

#[doc(hidden)]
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

#[doc(hidden)]
#[deprecated(note = "moved to `service::data`")]
pub mod data {
    pub use crate::service::data::*;
}

#[doc(hidden)]
#[deprecated(note = "use `server::Builder::mergeable`")]
pub mod degraded {
    pub use crate::client::degraded as client;
    pub use crate::legacy::aside::{Aside, DegradedCore, Opened};
    pub use crate::storage::divergence::OpenError;
    pub use crate::storage::unmerged::{Changes, Unmerged};
    pub use crate::wire::degraded as request;
}

#[doc(hidden)]
#[deprecated(note = "use `server::Server`")]
pub mod door {
    pub use crate::legacy::connections::*;
    pub use crate::legacy::connections::{ConnectionTable as Door, Peer as Guest};
}

#[doc(hidden)]
#[deprecated(note = "moved to `group::raft::driver`")]
pub mod driver {
    pub use crate::group::raft::driver::*;
}

#[doc(hidden)]
#[deprecated(note = "moved to `client::admin`")]
pub mod errand {
    pub use crate::client::admin::AdminRequest as Errand;
    pub use crate::client::admin::*;
}

#[doc(hidden)]
#[deprecated(note = "moved to `service::either`")]
pub mod extended {
    pub use crate::service::either::*;
}

#[doc(hidden)]
#[deprecated(note = "moved to `storage::files`")]
pub mod files {
    pub use crate::storage::files::*;
}

#[doc(hidden)]
#[deprecated(note = "moved to `wire::frame`")]
pub mod frame {
    pub use crate::wire::frame::*;
}

#[doc(hidden)]
#[deprecated(note = "moved to `group::cluster`")]
pub mod groups {
    pub use crate::config::cluster::{self as config, Place};
    pub use crate::group::cluster::*;
    pub use crate::start::cluster as opening;
    pub use crate::storage::shared_log;
}

#[doc(hidden)]
#[deprecated(note = "use `server::Server`")]
pub mod guests {
    pub use crate::legacy::context::ServerContext as House;
    pub use crate::legacy::exports::server::*;
}

#[doc(hidden)]
#[deprecated(note = "moved to `observer::health`")]
pub mod health {
    pub use crate::clock::Pulse;
    pub use crate::observer::health::*;
}

#[doc(hidden)]
#[deprecated(note = "moved to `group::hybrid`")]
pub mod hybrid {
    pub use crate::config::hybrid::Config;
    pub use crate::group::hybrid::*;
    pub use crate::legacy::event_loop::{Channels, Event, EventLoop};
    pub use crate::legacy::hybrid_member::Member;
    pub use crate::start::hybrid::{Opened, enter, has_entered, open, open_with};
}

#[doc(hidden)]
#[deprecated(note = "moved to `wire::inbox`")]
pub mod inbox {
    pub use crate::wire::inbox::*;
}

#[doc(hidden)]
#[deprecated(note = "moved to `wire::introduction`")]
pub mod introduction {
    pub use crate::wire::introduction::*;
}

#[doc(hidden)]
#[deprecated(note = "moved to `client::join`")]
pub mod joining {
    pub use crate::client::join::*;
}

#[doc(hidden)]
#[deprecated(note = "moved to `start::lasting`")]
pub mod lasting {
    pub use crate::start::lasting::*;
}

#[doc(hidden)]
#[deprecated(note = "moved to `service::lease`")]
pub mod lease {
    pub use crate::client::lease::*;
    pub use crate::service::lease::*;
}

#[doc(hidden)]
#[deprecated(note = "moved to `clock`")]
pub mod life {
    pub use crate::clock::*;
    pub use crate::group::Stopped;
    pub use crate::start::StartError;
}

#[doc(hidden)]
#[deprecated(note = "moved to `clock`")]
pub mod lifecycle {
    pub use crate::clock::*;
    pub use crate::group::Stopped;
    pub use crate::start::StartError;
}

#[doc(hidden)]
#[deprecated(note = "moved to `service::names`")]
pub mod names {
    pub use crate::service::names::*;
}

#[doc(hidden)]
#[deprecated(note = "moved to `wire::protocol`")]
pub mod protocol {
    pub use crate::service::Service;
    pub use crate::wire::protocol::*;
}

#[doc(hidden)]
#[deprecated(note = "moved to `observer::recording`")]
pub mod recording {
    pub use crate::observer::recording::*;
}

#[doc(hidden)]
#[deprecated(note = "moved to `service::rules`")]
pub mod rules {
    pub use crate::service::rules::*;
}

#[doc(hidden)]
#[deprecated(note = "moved to `config::settings`")]
pub mod settings {
    pub use crate::config::settings::*;
}

#[doc(hidden)]
#[deprecated(note = "moved to `wire::short`")]
pub mod short {
    pub use crate::wire::short::*;
}

#[doc(hidden)]
#[deprecated(note = "moved to `storage::store`")]
pub mod store {
    pub use crate::clock::random;
    pub use crate::storage::store::*;
}

#[doc(hidden)]
#[deprecated(note = "moved to `wire::diagnostics`")]
pub mod trouble {
    pub use crate::wire::diagnostics::*;
}
