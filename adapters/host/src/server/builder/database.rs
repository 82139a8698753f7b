//! Recovers a node whose states are in databases.

use super::raft::open_with;
use super::{Builder, Choices, NOT_JOINING, Opened, unusable};
use crate::config::settings::Settings;
use crate::config::{Config, ServerConfig, cluster};
use crate::group::cluster::databases::{Key, Maker};
use crate::group::cluster::state::State;
use crate::group::raft::database::single::WithDatabase;
use crate::group::raft::database::{Allowance, Attached, Attachment, Served};
use crate::group::raft::jobs::{Job, job};
use crate::service::application::Hosted;
use crate::service::application::shape::Sightings;
use crate::service::database::{Database, Error};
use crate::sorted::SortedSet;
use crate::start::StartError;
use crate::storage::database::{self, Worker, spool, subfolder};
use crate::storage::platform::Platform;
use crate::storage::store::OpenError;
use quorate::id::GroupId;
use quorate::replica::Replica;
use quorate::replica::detached::{Detached, StateBehind};
use quorate::time::Now;
use std::num::NonZeroU64;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The default of [`Builder::transfer_rate`].
const TRANSFER_RATE: u64 = 1 << 30;
/// How many bytes of entries a single group keeps for other members, and each group of a cluster.
const KEPT: [u64; 2] = [1 << 30, 64 << 20];

/// Opens the database of a group in a folder.
type Open<D> = Arc<dyn Fn(GroupId, &Path) -> Result<D, Error> + Send + Sync>;

impl<D: Database, P: Platform> Builder<Served<D>, P> {
    /// The node of a single Raft group whose state is a [`Database`]. When the node starts, `open` gets a subfolder of its data folder,
    /// which exists and is empty the first time.
    #[must_use]
    pub fn database(
        config: ServerConfig,
        open: impl FnOnce(&Path) -> Result<D, Error> + Send + 'static,
    ) -> Self {
        let whole = config.clone();
        let refusal = match config {
            ServerConfig::Raft(config, settings) => {
                let data = config.node.data.clone();
                let sightings = Arc::default();
                let shown = Arc::clone(&sightings);
                return Self::new(move |choices, platform, now| {
                    single(choices, platform, now, (&config, settings), open, shown)
                })
                .guarding(data, sightings)
                .founded_as(whole);
            }
            ServerConfig::Cluster(_) => {
                "a cluster has a database for each group; use `Builder::databases`"
            }
            _ => NOT_AMONG_LIARS,
        };
        Self::new(move |_, _, _| Err(StartError::Unsupported(refusal)))
    }

    /// The node of a cluster in which the state of each group is a [`Database`]. For each replica that the node has or gets, `open` is
    /// called on another thread, with a folder of its own. The node removes that folder when it gives the replica up.
    #[must_use]
    pub fn databases(
        config: ServerConfig,
        open: impl Fn(GroupId, &Path) -> Result<D, Error> + Send + Sync + 'static,
    ) -> Self {
        let whole = config.clone();
        let refusal = match config {
            ServerConfig::Cluster(mut config) => {
                let open: Open<D> = Arc::new(open);
                let data = config.node.data.clone();
                let sightings = Arc::default();
                let shown = Arc::clone(&sightings);
                return Self::renewing(move |choices, platform, now| {
                    let opened = many(choices, platform, now, &config, Arc::clone(&open), &shown);
                    config.accept_copy = false;
                    opened
                })
                .guarding(data, sightings)
                .founded_as(whole);
            }
            ServerConfig::Raft(..) => "a single group has one database; use `Builder::database`",
            _ => NOT_AMONG_LIARS,
        };
        Self::new(move |_, _, _| Err(StartError::Unsupported(refusal)))
    }

    /// How many bytes a second the node sends at most of its states, to other nodes and for backups together. The default is 1 GiB. Set it
    /// below the speed of the network, so that heartbeats and commands keep their share.
    #[must_use]
    pub const fn transfer_rate(mut self, bytes_a_second: NonZeroU64) -> Self {
        self.choices.transfer_rate = Some(bytes_a_second);
        self
    }
}

const NOT_AMONG_LIARS: &str =
    "only a group that tolerates crashes has a database; give the configuration of one";

/// Refuses what a node with databases cannot do. It may keep so many bytes of entries for other members.
fn allowance<D: Database, P>(
    choices: &Choices<Served<D>, P>,
    kept: u64,
) -> Result<Allowance, StartError> {
    Err(StartError::Unsupported(if choices.merge.is_some() {
        "a database takes no changes without a quorum; leave out `mergeable`"
    } else if choices.recorder.is_some() {
        "a node with a database cannot be recorded; leave out `record`"
    } else if choices.member.is_some() {
        NOT_JOINING
    } else {
        return Ok(Allowance::new(
            kept,
            choices.transfer_rate.map_or(TRANSFER_RATE, NonZeroU64::get),
        ));
    }))
}

fn is_behind(why: StateBehind) -> Error {
    format!("{why}; remove the node from its group, empty its data folder, and let it join again")
        .into()
}

fn single<D: Database, P: Platform>(
    choices: Choices<Served<D>, P>,
    platform: &P,
    now: Now,
    (config, settings): (&Config, Settings),
    open: impl FnOnce(&Path) -> Result<D, Error>,
    sightings: Arc<Sightings>,
) -> Opened {
    let (data, allowance) = (&config.node.data, allowance(&choices, KEPT[0])?);
    let machine = |replica: Replica<Served<D>>, incarnation| {
        let (folder, sessions) =
            (data.join(database::FOLDER), replica.raft().config().limits.sessions);
        platform.open(&folder).map_err(unusable)?;
        let worker = open(&folder)
            .and_then(|it| Worker::open(it, incarnation, sessions))
            .map_err(OpenError::Database)?;
        let machine = Detached::new(replica, worker.progress().1)
            .map_err(|it| OpenError::Database(is_behind(it)))?;
        let (transfers, limits) =
            (data.join(spool::FOLDER), &machine.replica().raft().config().limits);
        platform
            .remove_all(&transfers)
            .and_then(|()| platform.open(&transfers))
            .map_err(unusable)?;
        let spool = spool::at(platform.clone(), transfers, limits);
        let database = Attached::new(
            GroupId::new(config.group.id),
            machine.replica().raft(),
            spool,
            allowance,
        );
        Ok(WithDatabase::new(machine, database.with(worker.showing(sightings))))
    };
    open_with(choices, platform, now, (config, settings), Hosted::new(false), machine)
}

fn many<D: Database, P: Platform>(
    choices: Choices<Served<D>, P>,
    platform: &P,
    now: Now,
    config: &cluster::Config,
    open: Open<D>,
    sightings: &Arc<Sightings>,
) -> Opened {
    let (data, allowance) = (config.node.data.clone(), allowance(&choices, KEPT[1])?);
    let had_databases = platform.has(&data.join(database::FOLDER)).unwrap_or(false);
    super::cluster::open_with(
        choices,
        platform,
        now,
        config,
        || Hosted::new(false),
        |driver, owner| {
            if !had_databases && driver.has_entries() {
                let why = "the data folder has groups, and no subfolder `database`; start the program that wrote it, or put that subfolder back";
                return Err(OpenError::Groups(why.to_owned()));
            }
            let sightings = Arc::clone(sightings);
            let folders =
                Folders { platform: platform.clone(), data, owner, open, allowance, sightings };
            folders.keep_only(driver.replicas()).map_err(unusable)?;
            driver.use_databases(Box::new(folders));
            Ok(())
        },
    )
}

/// The subfolders of the databases of a cluster's node.
struct Folders<D, P> {
    platform: P,
    data: PathBuf,
    /// The incarnation of the data folder.
    owner: u64,
    open: Open<D>,
    allowance: Allowance,
    sightings: Arc<Sightings>,
}

impl<D, P: Platform> Folders<D, P> {
    /// The folders of a replica's database and of its transfers.
    fn of(&self, (group, since): Key) -> [PathBuf; 2] {
        [database::FOLDER, spool::FOLDER].map(|it| self.data.join(it).join(subfolder(group, since)))
    }

    /// Removes all transfers, and the databases that a crash has left.
    fn keep_only(&self, replicas: impl Iterator<Item = Key>) -> Result<(), crate::disk::Error> {
        let kept = SortedSet::from_iter(replicas.map(|(group, since)| subfolder(group, since)));
        let (folder, is_own) = (self.data.join(database::FOLDER), |name: &str| {
            name.split_once('-')
                .is_some_and(|it| [it.0, it.1].iter().all(|it| it.parse::<u64>().is_ok()))
        });
        for name in
            self.platform.subfolders(&folder)?.iter().filter(|it| is_own(it) && !kept.contains(*it))
        {
            self.platform.remove_all(&folder.join(name))?;
        }
        self.platform.remove_all(&self.data.join(spool::FOLDER))
    }
}

impl<D: Database, P: Platform> Maker<Served<D>> for Folders<D, P> {
    fn open(
        &self,
        key: Key,
        replica: &Replica<State<Served<D>>>,
    ) -> Box<dyn Attachment<Served<D>>> {
        let ([folder, transfers], raft) = (self.of(key), replica.raft());
        let (platform, open, owner) = (self.platform.clone(), Arc::clone(&self.open), self.owner);
        let (start, sessions) = (replica.applied(), raft.config().limits.sessions);
        let database = Attached::new(
            key.0,
            raft,
            spool::at(platform.clone(), transfers, &raft.config().limits),
            self.allowance.clone(),
        );
        let sightings = Arc::clone(&self.sightings);
        Box::new(database.opening(move || {
            platform.open(&folder)?;
            let worker = Worker::open_at(open(key.0, &folder)?, owner, sessions, start)?;
            let advice =
                "empty the data folder, start the node, and run: quorate group replace NODE";
            StateBehind::check(worker.progress().1, start.entry.index)
                .map_err(|why| format!("{why}; {advice}"))?;
            Ok(worker.showing(sightings))
        }))
    }

    fn remove(&self, key: Key) -> Job {
        let (platform, folders) = (self.platform.clone(), self.of(key));
        job(move || folders.iter().try_for_each(|it| platform.remove_all(it)))
    }
}
