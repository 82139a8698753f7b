//! What a simulated node runs. Each program here opens every kind of node, and the kit compiles it once for all tests.

use super::{Computer, address};
use crate::shop::{Shop, Store};
use quorate::id::GroupId;
use quorate::lease::Table;
use quorate::lease::custody::Custody;
use quorate::time::Now;
use quorate_host::config::ServerConfig;
use quorate_host::server::{Builder, Liar, Listener, Server};
use quorate_host::service::application::Hosted;
use quorate_host::service::data::Beside;
use quorate_host::service::database::Error;
use quorate_host::service::{Service, lease};
use quorate_host::start::StartError;
use std::num::NonZeroU64;
use std::path::Path;
use std::sync::Arc;

pub type Opened = Result<(Server, Vec<Listener>), StartError>;

/// One start of one node. [`World::launch`](super::World::launch) gives the usual one.
pub struct Launch {
    /// The number by which the world knows the node. It is the last two digits of the node's ports.
    pub id: u8,
    pub config: ServerConfig,
    pub computer: Computer,
    /// A hybrid node that is no founder asks this node whether the operator has added it.
    pub through: Option<u8>,
    /// Changes what a node of a hybrid cluster sends.
    pub liar: Option<Liar>,
    pub now: Now,
}

impl Launch {
    /// Opens the node that `build` makes of the configuration.
    pub fn open<S: Service>(
        self,
        build: impl FnOnce(ServerConfig) -> Builder<S, Computer>,
    ) -> Opened {
        let mut builder = build(self.config).lying_in_all_groups(self.liar);
        if let Some(through) = self.through {
            builder = builder.joining(&address(through));
        }
        builder.open_on(&self.computer, self.now)
    }
}

/// The state of a hybrid group: leases in custody, and data.
pub type Both = Beside<Custody>;

pub fn both() -> Both {
    Beside::new(lease::custody([]).unwrap())
}

/// The lease table, or [`Both`] on a hybrid node. A world runs this program unless its test sets another.
pub fn leases(launch: Launch) -> Opened {
    if matches!(launch.config, ServerConfig::Hybrid(..) | ServerConfig::HybridCluster(..)) {
        return data(launch);
    }
    launch.open(|config| match config {
        ServerConfig::Council(config, settings) => {
            Builder::council(config, settings, lease::table())
        }
        config => tolerating_crashes(config, lease::table),
    })
}

/// Leases and data. Every kind of node but a council takes changes without a quorum.
pub fn data(launch: Launch) -> Opened {
    match launch.config {
        ServerConfig::Raft(..) | ServerConfig::Cluster(_) => {
            let state = || Beside::<Table>::new(lease::table());
            launch.open(|config| tolerating_crashes(config, state).mergeable())
        }
        ServerConfig::Council(..) => launch.open(tolerating_liars),
        _ => launch.open(|config| tolerating_liars(config).mergeable()),
    }
}

/// [`Both`], on a node that signs and takes no changes without a quorum.
pub fn without_merging(launch: Launch) -> Opened {
    launch.open(tolerating_liars)
}

fn tolerating_crashes<S: Service>(config: ServerConfig, state: fn() -> S) -> Builder<S, Computer> {
    match config {
        ServerConfig::Raft(config, settings) => Builder::raft(config, settings, state()),
        ServerConfig::Cluster(config) => Builder::cluster(config, state),
        other => panic!("{other:?} tolerates liars"),
    }
}

/// The builder of a node that signs, for a test that adds a choice of its own.
pub fn tolerating_liars(config: ServerConfig) -> Builder<Both, Computer> {
    match config {
        ServerConfig::Council(config, settings) => Builder::council(config, settings, both()),
        ServerConfig::Hybrid(config, settings) => Builder::hybrid(*config, settings, both()),
        ServerConfig::HybridCluster(config, settings) => {
            Builder::hybrid_cluster(*config, settings, both)
        }
        other => panic!("{other:?} tolerates only crashes"),
    }
}

/// The kit's application.
pub fn shop(launch: Launch) -> Opened {
    launch.open(Builder::<Hosted<Shop>, _>::application)
}

/// Opens the database of a group in a folder.
pub type OpenStore = Arc<dyn Fn(GroupId, &Path) -> Result<Store, Error> + Send + Sync>;

/// The kit's database, on a Raft node or in each group of a cluster. The node sends so many bytes a second of its states.
pub fn store(launch: Launch, open: OpenStore, rate: NonZeroU64) -> Opened {
    launch.open(|config| {
        let builder = match config {
            ServerConfig::Cluster(_) => {
                Builder::databases(config, move |group, folder| open(group, folder))
            }
            _ => Builder::database(config, move |folder| open(super::GROUP, folder)),
        };
        builder.transfer_rate(rate)
    })
}
