//! Takes the backup of any kind of group, and begins a new group with one or with what a node still has. All of this blocks.
//!
//! These calls are rare. On tokio they run with the client of `quorate-std`, on threads that the service does not share.

mod kinds;
pub(crate) mod network;
pub(crate) mod saved;
pub(crate) mod saving;

use super::certified::Refusal;
use crate::client::session::Failure;
use crate::clock::Clock;
use crate::config::{GroupSetup, ServerConfig};
use crate::service::application::Application;
use crate::service::application::shape::Program;
use crate::service::database::{self, Database, OnDisk};
use crate::storage::backup::{self, Begun};
use crate::storage::{platform::Os, shape_file};
use crate::tls::Identity;
use kinds::Plan;
use network::Network;
use quorate::id::GroupId;
use std::fmt;
use std::path::{Path, PathBuf};

const NOT_A_COUNCIL: &str = "a group with PBFT alone has no backups, because it can only begin with the empty state; save the state \
    with a query and put it back with commands, or found the group with `signing_member` and call every command critical";

/// Why a backup was not taken, or no group has begun.
#[derive(Debug)]
pub enum Error {
    /// An argument or a file is wrong.
    Usage(String),
    /// A check or the disk has failed.
    Refused(String),
    /// A request has failed.
    Request(Failure),
}

impl From<Failure> for Error {
    fn from(failure: Failure) -> Self {
        Self::Request(failure)
    }
}

impl From<Refusal> for Error {
    fn from(why: Refusal) -> Self {
        Self::Refused(why.to_string())
    }
}

impl From<backup::Error> for Error {
    fn from(why: backup::Error) -> Self {
        Self::Refused(why.to_string())
    }
}

impl Error {
    /// This is no `From`, because programs rely on `?` to infer a [`Failure`].
    #[must_use]
    pub fn into_failure(self) -> Failure {
        match self {
            Self::Usage(why) | Self::Refused(why) => Failure::Refused(why),
            Self::Request(failure) => failure,
        }
    }
}

type Begin = Box<dyn FnOnce(&Plan<'_>) -> Result<Recovered, Error> + Send>;

/// Says which node begins a new group, and what it runs. Pass it to `restore` or `recover` of `quorate-tokio` or `quorate-std`.
///
/// ```
/// # use quorate_host::{config::ServerConfig, service::application::Application, start::Recovery};
/// fn with_what_is_left<A: Application>(config: ServerConfig) -> Recovery {
///     Recovery::application::<A>(config).accept_missing()
/// }
/// ```
#[must_use]
pub struct Recovery {
    config: ServerConfig,
    options: Options,
    begin: Begin,
    program: fn() -> Program,
}

#[derive(Default)]
struct Options {
    former: Option<Result<ServerConfig, String>>,
    position: Option<u64>,
    floor: Option<u64>,
    accepts_missing: bool,
}

impl fmt::Debug for Recovery {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Recovery").finish_non_exhaustive()
    }
}

impl Recovery {
    fn new<A: Application>(config: ServerConfig, begin: Begin) -> Self {
        Self { config, options: Options::default(), begin, program: Program::of::<A> }
    }

    /// For a node of [`Builder::application`](crate::server::Builder::application).
    pub fn application<A: Application>(config: ServerConfig) -> Self {
        Self::new::<A>(config, Box::new(|it| it.application::<A>()))
    }

    /// For a node of [`Builder::raft_application`](crate::server::Builder::raft_application). It compiles that kind alone.
    pub fn raft_application<A: Application>(config: ServerConfig) -> Self {
        Self::new::<A>(config, Box::new(|it| it.raft::<A>()))
    }

    /// For a node of [`Builder::database`](crate::server::Builder::database). `open` also gets a folder that is moved afterwards.
    pub fn database<D: Database>(
        config: ServerConfig,
        open: impl Fn(&Path) -> Result<D, database::Error> + Send + 'static,
    ) -> Self {
        Self::new::<OnDisk<D>>(config, Box::new(move |it| it.database(&open)))
    }

    /// For a node of [`Builder::databases`](crate::server::Builder::databases). `open` also gets folders that are moved afterwards.
    pub fn databases<D: Database>(
        config: ServerConfig,
        open: impl Fn(GroupId, &Path) -> Result<D, database::Error> + Send + 'static,
    ) -> Self {
        Self::new::<OnDisk<D>>(config, Box::new(move |it| it.databases(&open)))
    }

    /// Where members may lie: the setup of the lost group, whose members must have signed the backup.
    pub fn trusting(mut self, former: &GroupSetup) -> Self {
        self.options.former = Some(former.for_clients().map(|it| it.2).map_err(|it| it.0));
        self
    }

    /// As [`trusting`](Self::trusting), with the configuration of one of its nodes.
    pub fn trusting_node(mut self, former: ServerConfig) -> Self {
        self.options.former = Some(Ok(former));
        self
    }

    /// Where members may lie: the [position](Recovered::position) that the first founder has got, within the last hour. The first gives `None`.
    pub const fn at(mut self, position: Option<u64>) -> Self {
        self.options.position = position;
        self
    }

    /// Lets the new fencing tokens begin above `floor`, which is the highest that any resource has seen. No date is used then. Without
    /// this, the call fails if the wall clock does not show how high earlier tokens are. Where members may lie, all founders give the same.
    pub const fn tokens_above(mut self, floor: u64) -> Self {
        self.options.floor = Some(floor);
        self
    }

    /// Lets the groups of a cluster begin empty of which there is no state. Without this, the call names them and fails.
    pub const fn accept_missing(mut self) -> Self {
        self.options.accepts_missing = true;
        self
    }
}

/// What a restore or a recovery has done.
///
/// ```
/// # use quorate_host::start::{Recovered, Recovery};
/// fn next_founder(recovery: Recovery, first: &Recovered) -> Recovery {
///     recovery.at(first.position)
/// }
/// ```
#[derive(Clone, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct Recovered {
    /// Where members may lie: what every other founder gives to [`Recovery::at`].
    pub position: Option<u64>,
    /// The subfolder with the node's former data. Remove it when all is well.
    pub former: Option<PathBuf>,
    /// Whether that has changes from a time without a quorum which the new state lacks.
    pub has_unmerged: bool,
    /// The groups of a cluster that begin empty.
    pub empty: Vec<GroupId>,
}

impl Recovered {
    fn of(begun: Begun, empty: Vec<GroupId>) -> Self {
        Self { position: None, former: begun.former, has_unmerged: begun.unmerged.is_some(), empty }
    }
}

/// Restores a backup. Without one, recovers what the node has.
pub fn begin<N: Network>(
    recovery: Recovery,
    backup: Option<&Path>,
    network: fn(Option<Identity>) -> N,
) -> Result<Recovered, Error> {
    let Recovery { config, options, begin, program } = recovery;
    if backup.is_none() {
        shape_file::check(&Os, shape_file::folder_of(&config), program())
            .map_err(|it| Error::Refused(it.to_string()))?;
    }
    let network = &network(match &config {
        ServerConfig::Raft(_, settings) => settings.identity.clone(),
        ServerConfig::Cluster(it) => it.identity.clone(),
        _ => None,
    });
    begin(&Plan { config, options, backup, network, clock: Clock::default() })
}
