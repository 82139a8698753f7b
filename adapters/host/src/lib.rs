//! A Quorate node without its sockets, threads and clock.
//!
//! This is the server: the third of Quorate's three tiers, after the core `quorate` and the thin adapter `quorate-member`.
//!
//! To run a node, begin with the crate `quorate-tokio` or `quorate-std`. Both export what they need of this crate. Use this one to write
//! a runtime of your own, or a state machine that depends on no runtime:
//!
//! 1. Implement [`Application`](service::application::Application) for your state.
//! 2. Describe the group with [`GroupSetup`](config::GroupSetup), or read a file with [`ServerConfig::load`](config::ServerConfig::load).
//! 3. Open a [`Server`](server::Server) with [`Builder::application`](server::Builder::application).
//! 4. Move its bytes, run its jobs and tell it the time. [`server`] describes that loop, and the example `own_runtime` of `quorate-std`
//!    is a complete one.
//!
//! ```
//! use quorate_host::server::{Builder, Input, Output};
//! use quorate_host::service::application::{Application, Hosted};
//! use quorate_host::{clock::Clock, config::GroupSetup};
//! # use quorate::Position;
//! # use serde::{Deserialize, Serialize};
//! # #[derive(Clone, Default, Serialize, Deserialize)]
//! # struct Sum(i64);
//! # impl Application for Sum {
//! #     type Command = i64;
//! #     type Response = i64;
//! #     type Query = ();
//! #     type Answer = i64;
//! #     fn apply(&mut self, _: Position, amount: &i64) -> i64 {
//! #         self.0 = self.0.saturating_add(*amount);
//! #         self.0
//! #     }
//! #     fn answer(&self, (): &()) -> i64 {
//! #         self.0
//! #     }
//! # }
//!
//! # fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let folder = tempfile::tempdir()?;
//! let config = GroupSetup::new().member(1, "127.0.0.1:7001").node(1, folder.path()).build()?;
//! let clock = Clock::default();
//! let (mut server, listeners) = Builder::<Hosted<Sum>>::raft_application(config).open(clock.now())?;
//! assert_eq!(listeners[0].address(), "127.0.0.1:7001");
//!
//! // A runtime without sockets, which only stops the node.
//! let (mut inputs, mut outputs) = (vec![Input::stop()], Vec::new());
//! loop {
//!     server.step(clock.now(), inputs.drain(..), &mut outputs);
//!     for output in outputs.drain(..) {
//!         match output {
//!             Output::Run(job) => inputs.push(job.run()),
//!             Output::Stopped(how) => return Ok(how?),
//!             _ => {}
//!         }
//!     }
//! }
//! # }
//! ```
//!
//! | for | modules |
//! |---|---|
//! | the state machine | [`service`]: yours, leases, data |
//! | the setup of a node | [`config`]; [`tls`] for certificates; [`signing`] for keys, where members may lie |
//! | a runtime | [`server`], [`stream`], [`clock`], [`logging`] |
//! | a host with its own network | [`storage`], [`disk`] |
//! | tools | [`observer`] for health and recordings, [`text`] |
//!
//! The modules for the runtimes and the program of this repository are hidden. `ARCHITECTURE.md` has their map.
//!
//! # Why a runtime cannot break safety
//!
//! - The server encodes every output of a machine's step before the next step, as the machines require.
//! - A disk has at most one job at a time. So log writes reach it in order, however the runtime schedules jobs.
//! - The machines output an acknowledgement or a vote only after the write that it depends on is durable. So the runtime may send every
//!   frame at once, late or never.
//! - The node stops after the first write or sync that fails. A second attempt could report success although the first one lost data.
//!   Only opening a file is tried again, if the reason [passes](disk::transient).

#[cfg(not(unix))]
compile_error!(
    "quorate-host needs a Unix system such as Linux or macOS, because it syncs folders; \
     on other systems use the crate `quorate` with a host of your own"
);

#[cfg(feature = "node")]
#[doc(hidden)]
pub mod client;
#[cfg(feature = "node")]
mod client_machine;
#[cfg(feature = "node")]
pub mod clock;
#[cfg(feature = "node")]
pub mod config;
pub mod disk;
#[cfg(feature = "node")]
#[doc(hidden)]
pub mod group;
#[cfg(not(quorate_without_legacy))]
mod legacy;
#[cfg(feature = "node")]
pub mod logging;
#[cfg(feature = "node")]
pub mod observer;
#[cfg(feature = "node")]
pub mod server;
#[cfg(feature = "node")]
pub mod service;
#[cfg(feature = "node")]
pub mod signing;
#[doc(hidden)]
pub mod sorted;
#[cfg(feature = "node")]
#[doc(hidden)]
pub mod start;
#[cfg(feature = "node")]
pub mod storage;
#[cfg(feature = "node")]
pub mod stream;
pub mod text;
#[cfg(feature = "node")]
pub mod tls;
#[cfg(feature = "node")]
#[doc(hidden)]
pub mod wire;

/// For the other crates of this repository. It may change with every version.
#[cfg(feature = "node")]
#[doc(hidden)]
pub mod __private {
    pub use crate::client::group::directory::changed_in;
    pub use crate::client::health::{Probe, Target, figures_in, member_ready, member_status};
    pub use crate::client::members::known::FETCH;
    pub use crate::client::members::program::{
        WAITING, asked_in, file_lacks, forced, has_other_key, hear, ids, is_pending,
        may_stay_pending, pending, pending_in, replacing, suits, using_files, with_council,
    };
    pub use crate::client::plumbing::{
        CallerExt, OperatorExt, RouterExt, SignedRequestExt, force_replace, raise_version,
    };
    pub use crate::client::refounding::{Exchange, Refounded, refound};
    pub use crate::client::tracker::Progress;
    pub use crate::config::kind::outline;
    pub use crate::disk::access::create_like;
    pub use crate::group::cluster::anew::replica_in;
    pub use crate::group::running::{Prospect, check, named};
    pub use crate::server::builder::joining_through;
    pub use crate::service::application::former::{read_former, write_former};
    pub use crate::service::application::shape::check_upgrade;
    pub use crate::service::canonical::canonical;
    pub use crate::service::round_trip::{Value, encode_sorted};
    pub use crate::signing::signer::sign_under_one_root;
    pub use crate::start::certified::plumbing::TrustExt;
    pub use crate::storage::unmerged::on_platform::merge_commands;
    pub use crate::wire::census::{CENSUS, Census, Condition, GroupHealth, Presence};
    pub use crate::wire::connect::{Lookup, Race, widen_backlog};

    /// The machine of all clients.
    pub mod client {
        pub use crate::client_machine::*;
    }

    /// The explicit founding.
    pub mod founding {
        pub use crate::client::founding::{Founding, Next};
    }

    /// Backups, restores and recoveries of every kind of node.
    pub mod recovery {
        pub use crate::start::recovery::network::{
            Check, Network, founders, running, running_in_cluster,
        };
        pub use crate::start::recovery::saved::{collect, load, read};
        pub use crate::start::recovery::saving::{
            Saved, Saver, backup, certified_cluster, certified_file, load_certified, open_certified,
        };
        pub use crate::start::recovery::{Error, begin};
    }

    /// Restores one group of a cluster whose nodes may lie.
    pub mod among_liars {
        pub use crate::start::certified::one_group::{Restored, Source, certify, restore};
    }
}

#[cfg(not(quorate_without_legacy))]
#[doc(hidden)]
pub use legacy::paths::*;
