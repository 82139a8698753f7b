//! Chooses the kind of node that runs an application.

#[cfg(test)]
mod tests;

use super::{Builder, cluster, hybrid, unusable};
use crate::config::ServerConfig;
use crate::service::application::shape::{Learner, Program, Sightings};
use crate::service::application::{Application, Hosted};
use crate::start::{StartError, lasting::Lasting as _};
use crate::storage::platform::Platform;
use crate::storage::shape_file;
use crate::storage::store::OpenError;
use std::path::PathBuf;
use std::sync::Arc;

impl<A: Application, P: Platform> Builder<Hosted<A>, P> {
    /// A node of any kind that runs an application. Every kind but a council takes its mergeable commands without a quorum.
    /// When the members change, the node goes on by itself.
    #[must_use]
    pub fn application(config: ServerConfig) -> Self {
        let data = shape_file::folder_of(&config).to_owned();
        let sightings = Arc::default();
        let state = Hosted::maker(&sightings);
        let builder = match config.clone() {
            ServerConfig::Raft(..) => return Self::raft_application(config),
            ServerConfig::Hybrid(it, mut settings) => {
                Self::renewing(move |choices, platform, now| {
                    // The listeners keep their certificate, so all runs must have the same.
                    settings = it.complete(settings.clone()).map_err(StartError::Hybrid)?;
                    let files = ((*it).clone(), settings.clone());
                    settings.accept_copy = false;
                    hybrid(choices, platform, now, files, state(true))
                })
                .mergeable()
            }
            ServerConfig::HybridCluster(it, settings) => {
                Self::hybrid_cluster(*it, settings, move || state(true)).mergeable()
            }
            ServerConfig::Council(it, settings) => {
                Self::council(it, settings, state(false).in_council())
            }
            ServerConfig::Cluster(mut it) => Self::renewing(move |choices, platform, now| {
                let state = state.clone();
                let opened = cluster::open(choices, platform, now, &it, move || state(false));
                it.accept_copy = false;
                opened
            })
            .mergeable(),
        };
        builder.guarding(data, sightings).founded_as(config)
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
        let sightings = Arc::default();
        let state = Hosted::maker(&sightings)(false);
        Self::raft(config, settings, state).mergeable().guarding(data, sightings)
    }

    /// Refuses a data folder that this program would misread, before anything there changes. Any other one gets the program's shapes,
    /// and later those that the `sightings` of its states show.
    pub(super) fn guarding(mut self, data: PathBuf, sightings: Arc<Sightings>) -> Self {
        let open = self.open;
        self.open = Box::new(move |choices, platform, now| {
            let program = Program::of::<A>();
            let (stored, own) =
                shape_file::check(platform, &data, program).map_err(StartError::Open)?;
            let last = stored.as_ref().map_or(0, |it| it.version);
            // Before the node loads its snapshot.
            let learner = Learner::begin(program, &own, sightings);
            let (mut server, listeners) =
                open(choices, platform, now).map_err(|it| explained(it, own.version, last))?;
            if stored.as_ref() != Some(&own) {
                let written = platform.open(&data).and_then(|it| shape_file::write(&it, &own));
                written.map_err(|it| StartError::Open(unusable(it)))?;
            }
            server.learner = learner.map(Box::new);
            Ok((server, listeners))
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
