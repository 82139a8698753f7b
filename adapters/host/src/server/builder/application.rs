//! Chooses the kind of node that runs an application.

use super::{Builder, cluster, hybrid, unusable};
use crate::config::ServerConfig;
use crate::service::application::shape::Program;
use crate::service::application::{Application, Hosted};
use crate::start::{StartError, lasting::Lasting as _};
use crate::storage::platform::Platform;
use crate::storage::shape_file;
use crate::storage::store::OpenError;
use std::path::PathBuf;

impl<A: Application, P: Platform> Builder<Hosted<A>, P> {
    /// A node of any kind that runs an application. Every kind but a council takes its mergeable commands without a quorum.
    /// When the members change, the node goes on by itself.
    #[must_use]
    pub fn application(config: ServerConfig) -> Self {
        let data = shape_file::folder_of(&config).to_owned();
        let builder = match config {
            ServerConfig::Raft(..) => return Self::raft_application(config),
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
            ServerConfig::Council(it, settings) => {
                Self::council(it, settings, Hosted::of_council())
            }
            ServerConfig::Cluster(mut it) => Self::renewing(move |choices, platform, now| {
                let opened = cluster::open(choices, platform, now, &it, || Hosted::new(false));
                it.accept_copy = false;
                opened
            })
            .mergeable(),
        };
        builder.guarding(data)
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
        let data = config.node.data.clone();
        Self::raft(config, settings, Hosted::new(false)).mergeable().guarding(data)
    }

    /// Refuses a data folder that this program would misread, before anything there changes. Any other one gets the program's shapes.
    pub(super) fn guarding(mut self, data: PathBuf) -> Self {
        let open = self.open;
        self.open = Box::new(move |choices, platform, now| {
            let (stored, own) =
                shape_file::check(platform, &data, Program::of::<A>()).map_err(StartError::Open)?;
            let last = stored.as_ref().map_or(0, |it| it.version);
            let opened =
                open(choices, platform, now).map_err(|it| explained(it, own.version, last))?;
            if stored.as_ref() != Some(&own) {
                shape_file::write(platform, &data, &own)
                    .map_err(|it| StartError::Open(unusable(it)))?;
            }
            Ok(opened)
        });
        self
    }
}

/// Names the versions, if a program cannot read a folder that a later one has used last.
fn explained(error: StartError, own: u32, last: u32) -> StartError {
    let is_of_data = matches!(error, StartError::Open(OpenError::Database(_)))
        || error.lasts() && !error.is_usage();
    if own >= last || !is_of_data {
        return error;
    }
    StartError::Open(OpenError::Application(format!(
        "this program has version {own} of the application, and cannot open a data folder that version {last} has used; a node cannot go \
         back once its group has raised the version, so start version {last} or a later one ({error})"
    )))
}
