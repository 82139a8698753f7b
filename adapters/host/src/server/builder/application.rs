//! Chooses the kind of node that runs an application.

use super::{Builder, cluster, hybrid};
use crate::config::ServerConfig;
use crate::service::application::{Application, Hosted};
use crate::start::StartError;
use crate::storage::platform::Platform;

impl<A: Application, P: Platform> Builder<Hosted<A>, P> {
    /// A node of any kind that runs an application. Every kind but a council takes its mergeable commands without a quorum.
    /// When the members change, the node goes on by itself.
    #[must_use]
    pub fn application(config: ServerConfig) -> Self {
        match config {
            ServerConfig::Raft(..) => Self::raft_application(config),
            ServerConfig::Hybrid(it, mut settings) => {
                Self::renewing(move |choices, platform, now| {
                    // The listeners keep their certificate, so all runs must have the same.
                    settings = it.complete(settings.clone()).map_err(StartError::Hybrid)?;
                    let files = ((*it).clone(), settings.clone());
                    settings.accept_copy = false;
                    hybrid(choices, platform, now, files, Hosted::new(true))
                })
                .mergeable()
            }
            ServerConfig::HybridCluster(it, settings) => {
                Self::hybrid_cluster(*it, settings, || Hosted::new(true)).mergeable()
            }
            ServerConfig::Council(it, settings) => Self::council(it, settings, Hosted::new(false)),
            ServerConfig::Cluster(mut it) => Self::renewing(move |choices, platform, now| {
                let opened = cluster::open(choices, platform, now, &it, || Hosted::new(false));
                it.accept_copy = false;
                opened
            })
            .mergeable(),
        }
    }

    /// As [`application`](Self::application), for a single Raft group only. Your crate then compiles one kind of node instead of five.
    /// Both functions make the same node, so a program can change from one to the other and keep its data folder.
    ///
    /// With the configuration of another kind, the node fails to start with [`StartError::Unsupported`].
    ///
    /// ```
    /// # use quorate_host::service::application::{Application, Hosted};
    /// # use quorate_host::{config::GroupSetup, server::Builder};
    /// fn alone<A: Application>() -> Result<Builder<Hosted<A>>, Box<dyn std::error::Error>> {
    ///     let config = GroupSetup::new().member(1, "a:7000").node(1, "/var/lib/shop").build()?;
    ///     Ok(Builder::raft_application(config))
    /// }
    /// ```
    #[must_use]
    pub fn raft_application(config: ServerConfig) -> Self {
        let ServerConfig::Raft(config, settings) = config else {
            let what = "`Builder::raft_application` runs only a single Raft group, and the configuration is for another kind of node; \
                        use `Builder::application`";
            return Self::new(move |_, _, _| Err(StartError::Unsupported(what)));
        };
        Self::raft(config, settings, Hosted::new(false)).mergeable()
    }
}
