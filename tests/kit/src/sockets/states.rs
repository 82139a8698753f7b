//! What the nodes hold. A test that builds a node of one of these states and kinds reuses the code that the kit has compiled.

use super::{OnTokio, Running};
use crate::Runtime;
use crate::shop::{Hook, Shop, Store};
use quorate::lease::{Custody, Table};
use quorate_host::config::ServerConfig;
use quorate_host::server::Builder;
use quorate_host::service::application::{Application, Hosted};
use quorate_host::service::data::Beside;
use quorate_host::service::database::OnDisk;
use quorate_host::service::{Service, lease};
use quorate_host::start::StartError;
use std::path::Path;

type Started = Result<Box<dyn Running>, StartError>;

/// Each pair of a state and a kind takes long to compile, so only the shop runs on every kind of node.
#[derive(Clone)]
pub enum State {
    Shop,
    /// The shop's database, on a Raft node or in each group of a cluster.
    Store(Option<Hook>),
    /// The lease table, on every kind of node but a hybrid cluster's.
    Leases,
    /// The lease table and data, on a Raft node that takes changes without a quorum.
    Data,
    /// Leases in custody and data, on a hybrid node.
    Custody,
}

impl State {
    pub(super) fn start(&self, runtime: Runtime, config: ServerConfig) -> Started {
        match self {
            Self::Shop => run(runtime, shop(config)),
            Self::Store(hook) => run(runtime, store(config, hook.clone())),
            Self::Leases => run(runtime, leases(config)),
            Self::Data => run(runtime, data(config)),
            Self::Custody => run(runtime, custody(config)),
        }
    }

    pub(super) fn join(&self, runtime: Runtime, config: ServerConfig, member: String) -> Started {
        match (self.clone(), config) {
            (_, ServerConfig::Cluster(mut config)) => {
                config.join = vec![member];
                self.start(runtime, ServerConfig::Cluster(config))
            }
            (Self::Shop, config) => join_shop(runtime, config, member),
            (Self::Store(hook), config) => {
                join_with(runtime, config, member, |config| store(config, hook))
            }
            _ => panic!("a node with leases joins through `ask::join`, and then starts"),
        }
    }
}

fn run<S: Service>(runtime: Runtime, builder: Builder<S>) -> Started {
    Ok(match runtime {
        Runtime::Threads => Box::new(quorate_std::Node::run(builder)?),
        Runtime::Tokio => Box::new(OnTokio::run(builder)?),
    })
}

fn join_shop(runtime: Runtime, config: ServerConfig, member: String) -> Started {
    Ok(match runtime {
        Runtime::Threads => Box::new(quorate_std::Node::join::<Shop>(config, &member)?),
        Runtime::Tokio => Box::new(OnTokio::<Hosted<Shop>>::start(async move {
            quorate_tokio::Node::join(config, &member).await
        })?),
    })
}

fn join_with<A: Application>(
    runtime: Runtime,
    config: ServerConfig,
    member: String,
    build: impl FnOnce(ServerConfig) -> Builder<Hosted<A>> + Send + 'static,
) -> Started {
    Ok(match runtime {
        Runtime::Threads => Box::new(quorate_std::Node::join_with(config, &member, build)?),
        Runtime::Tokio => Box::new(OnTokio::start(async move {
            quorate_tokio::Node::join_with(config, &member, build).await
        })?),
    })
}

/// A node of any kind that holds the shop.
pub fn shop(config: ServerConfig) -> Builder<Hosted<Shop>> {
    Builder::application(config)
}

fn store(config: ServerConfig, hook: Option<Hook>) -> Builder<Hosted<OnDisk<Store>>> {
    let open = move |folder: &Path| {
        let store = Store::open(folder)?;
        Ok(hook.iter().cloned().fold(store, Store::hooked))
    };
    match config {
        ServerConfig::Cluster(_) => Builder::databases(config, move |_, folder| open(folder)),
        _ => Builder::database(config, open),
    }
}

fn leases(config: ServerConfig) -> Builder<Table> {
    match config {
        ServerConfig::Raft(config, settings) => Builder::raft(config, settings, lease::table()),
        ServerConfig::Council(config, settings) => {
            Builder::council(config, settings, lease::table())
        }
        ServerConfig::Hybrid(config, settings) => {
            Builder::hybrid(*config, settings, lease::table())
        }
        ServerConfig::Cluster(config) => Builder::cluster(config, lease::table),
        _ => panic!("the kit has no hybrid cluster with the lease table"),
    }
}

fn data(config: ServerConfig) -> Builder<Beside<Table>> {
    let ServerConfig::Raft(config, settings) = config else { panic!("it needs a Raft node") };
    Builder::raft(config, settings, Beside::new(lease::table())).mergeable()
}

fn custody(config: ServerConfig) -> Builder<Beside<Custody>> {
    let ServerConfig::Hybrid(config, settings) = config else { panic!("it needs a hybrid node") };
    let state = Beside::new(lease::custody(config.holders.iter().copied()).unwrap());
    Builder::hybrid(*config, settings, state)
}
