//! The steps of a restore or a recovery, for each kind of node.

use super::network::{Network, founders, running, running_in_cluster};
use super::saving::{load_certified, open_certified};
use super::{Error, NOT_A_COUNCIL, Options, Recovered, saved};
use crate::clock::Clock;
use crate::config::{Config, ServerConfig, cluster};
use crate::disk::folder;
use crate::group::raft::database::Entries as _;
use crate::group::running::named;
use crate::service::application::{Application, Hosted};
use crate::service::database::{self, Database, OnDisk};
use crate::start::anew::Remains;
use crate::start::certified::plumbing::TrustExt as _;
use crate::start::certified::{Position, Trust};
use crate::start::cluster::LIMITS;
use crate::storage::backup::{self, Basis, Survivor, replacing};
use crate::storage::database::{FOLDER, Kept, spool};
use quorate::id::{GroupId, Index, NodeId};
use std::fs;
use std::path::{Path, PathBuf};

const OTHER_KIND: &str = "the configuration or the state is for another kind of node; use the function of `Recovery` that has the \
    same name as the node's function of `Builder`";

type Opened<D> = Result<D, database::Error>;

pub(super) struct Plan<'a> {
    pub(super) config: ServerConfig,
    pub(super) options: Options,
    /// `None` for a recovery.
    pub(super) backup: Option<&'a Path>,
    pub(super) network: &'a dyn Network,
    pub(super) clock: Clock,
}

fn refused<T>(why: impl Into<String>) -> Result<T, Error> {
    Err(Error::Refused(why.into()))
}

fn still_runs(node: NodeId, address: &str) -> Result<(), Error> {
    refused(format!(
        "node {node} at {address} still runs; if its group works, start this node or let it join, and nothing is lost; otherwise stop \
         that node first"
    ))
}

/// Writes the backup of a node's database among its transfers, which no node reads after a start. `None` if it has no entry.
fn export<D: Database>(
    data: &Path,
    group: u64,
    (folder, log, sessions): (&Path, Vec<Kept<D>>, usize),
    open: &dyn Fn(&Path) -> Opened<D>,
) -> Result<Option<PathBuf>, Error> {
    let transfers = data.join(spool::FOLDER);
    let (path, copy) = (saved::file_of(&transfers, group), transfers.join("copy"));
    // An interrupted recovery may have left one.
    let _ = fs::remove_dir_all(&copy);
    fs::create_dir_all(&copy).map_err(saved::not_written(&copy))?;
    let has_entry = open(folder)
        .and_then(|it| backup::export_with_log(it, (log, sessions), || open(&copy), &path));
    fs::remove_dir_all(&copy).map_err(saved::not_written(&copy))?;
    let has_entry = has_entry.map_err(backup::Error::Database)?;
    Ok(has_entry.then_some(path))
}

impl Plan<'_> {
    pub(super) fn application<A: Application>(&self) -> Result<Recovered, Error> {
        match &self.config {
            _ if A::IS_DETACHED => refused(OTHER_KIND),
            ServerConfig::Raft(..) => self.raft::<A>(),
            ServerConfig::Cluster(config) => self.cluster::<A>(config),
            ServerConfig::Hybrid(..) | ServerConfig::HybridCluster(..) => self.among_liars::<A>(),
            ServerConfig::Council(..) => refused(NOT_A_COUNCIL),
        }
    }

    pub(super) fn raft<A: Application>(&self) -> Result<Recovered, Error> {
        let (ServerConfig::Raft(config, settings), false) = (&self.config, A::IS_DETACHED) else {
            return refused(OTHER_KIND);
        };
        self.check_folder(&config.node.data)?;
        self.check_alone(config, founders(config))?;
        let state = Hosted::<A>::default();
        let begun = if let Some(file) = self.backup {
            backup::restore_from(config, settings.state, &saved::load(file)?, state, self.basis())?
        } else {
            let survivor = Survivor::open(config, state, self.clock.now())?;
            self.check_alone(config, survivor.others())?;
            survivor.tokens_above(self.options.floor).begin_group(self.clock.now())?
        };
        Ok(Recovered::of(begun, Vec::new()))
    }

    pub(super) fn database<D: Database>(
        &self,
        open: &dyn Fn(&Path) -> Opened<D>,
    ) -> Result<Recovered, Error> {
        let ServerConfig::Raft(config, _) = &self.config else { return refused(OTHER_KIND) };
        let data = &config.node.data;
        self.check_folder(data)?;
        self.check_alone(config, founders(config))?;
        let (file, former) = if let Some(file) = self.backup {
            (file.to_owned(), 0)
        } else {
            let (folder, empty) =
                (data.join(FOLDER), || backup::Error::Empty { folder: data.clone() });
            let former =
                folder::incarnation_in(data).filter(|_| folder.exists()).ok_or_else(empty)?;
            // It has the lock while the database is read.
            let mut survivor =
                Survivor::read(config, Hosted::<OnDisk<D>>::default(), self.clock.now())?;
            self.check_alone(config, survivor.others())?;
            survivor.replica.apply_whole_log();
            let log = survivor.replica.copies(Index::ZERO, survivor.replica.applied().entry.index);
            let sessions = survivor.replica.raft().config().limits.sessions;
            (
                export(data, config.group.id, (&folder, log, sessions), open)?.ok_or_else(empty)?,
                former,
            )
        };
        let export = backup::Export::in_file::<D>(&file)?;
        Ok(Recovered::of(export.begin_group(config, open, former, self.basis())?, Vec::new()))
    }

    fn cluster<A: Application>(&self, config: &cluster::Config) -> Result<Recovered, Error> {
        self.check_folder(&config.node.data)?;
        let remains = match self.backup {
            Some(folder) => saved::read(folder, &mut Vec::new())?,
            None => Remains::of_node(config, Hosted::<A>::default, self.clock.now())?,
        };
        self.check_cluster(config, &remains)?;
        let empty = self.accepted(remains.missing().collect())?;
        let remains = remains.tokens_above(self.options.floor);
        Ok(Recovered::of(
            remains.begin_cluster(config, Hosted::<A>::default, self.clock.now())?,
            empty,
        ))
    }

    pub(super) fn databases<D: Database>(
        &self,
        open: &dyn Fn(GroupId, &Path) -> Opened<D>,
    ) -> Result<Recovered, Error> {
        let ServerConfig::Cluster(config) = &self.config else { return refused(OTHER_KIND) };
        let (data, mut files) = (&config.node.data, Vec::new());
        self.check_folder(data)?;
        let (mut remains, databases) = if let Some(folder) = self.backup {
            let Some(inventory) = saved::inventory(folder)? else {
                return refused(format!(
                    "{} has no list of groups; give a folder that `Group::backup` has written",
                    folder.display()
                ));
            };
            let all = inventory.groups().map(|it| (it, saved::file_of(folder, it.number())));
            files.extend(all.filter(|it| !matches!(it.1.try_exists(), Ok(false))));
            (Remains::of(inventory), Vec::new())
        } else if data.join(FOLDER).exists() {
            Remains::read(config, Hosted::<OnDisk<D>>::default)?
        } else {
            return Err(backup::Error::Empty { folder: data.clone() }.into());
        };
        self.check_cluster(config, &remains)?;
        for (group, folder, log) in databases {
            files.extend(
                export(data, group.number(), (&folder, log, LIMITS.sessions), &|it| {
                    open(group, it)
                })?
                .map(|it| (group, it)),
            );
        }
        for (group, file) in &files {
            remains
                .add_export::<D>((*group, config.node.id), &backup::Export::in_file::<D>(file)?)?;
        }
        let empty = self.accepted(remains.missing().collect())?;
        // One file is open at a time.
        let exports =
            files.iter().map(|(group, file)| Ok((*group, backup::Export::in_file::<D>(file)?)));
        let remains = remains.tokens_above(self.options.floor);
        Ok(Recovered::of(remains.begin_databases(config, exports, open, self.clock.now())?, empty))
    }

    fn among_liars<A: Application>(&self) -> Result<Recovered, Error> {
        let Some(from) = self.backup else {
            return refused(
                "a group whose members may lie is not recovered from one node, which may lie about its state; restore a backup",
            );
        };
        let number = self.options.position;
        let at = match self.options.floor {
            Some(floor) => Position::above(number, floor),
            None => Position::new(number, self.clock.now().wall.ok_or(backup::Error::Clock)?)?,
        };
        let (position, empty) = match (
            &self.config,
            self.options.former.clone().transpose().map_err(Error::Usage)?,
        ) {
            (ServerConfig::Hybrid(new, _), Some(ServerConfig::Hybrid(former, _))) => (
                Trust::of_group(*former).restore_group(
                    new,
                    &saved::load(from)?,
                    Hosted::<A>::new(true),
                    at,
                )?,
                Vec::new(),
            ),
            (ServerConfig::HybridCluster(..), Some(ServerConfig::HybridCluster(former, _))) => {
                let (trust, missing) = open_certified(from, *former)?;
                let trust = trust.accept_missing(self.accepted(missing.clone())?);
                (
                    trust.restore_application::<A>(
                        &self.config,
                        |it| load_certified(from, it),
                        at,
                    )?,
                    missing,
                )
            }
            _ => {
                return refused(
                    "where members may lie, a backup counts only with its signatures; call `trusting` with the setup of the lost group, \
                 which must be of the same kind",
                );
            }
        };
        Ok(Recovered { position: Some(position), empty, ..Recovered::default() })
    }

    fn basis(&self) -> Basis {
        Basis::of(self.clock.now(), self.options.floor)
    }

    /// Keeps a call that was left in a program from beginning another group at the next start.
    fn check_folder(&self, data: &Path) -> Result<(), Error> {
        if self.options.former.is_some() || self.options.position.is_some() {
            return refused(
                "this node tolerates only crashes, so it checks no signatures; leave out `trusting` and `at`",
            );
        }
        if replacing::finish(data)? {
            return refused(
                "an earlier restore or recovery was interrupted and is now finished; start the node to use its data",
            );
        }
        match (self.backup, replacing::former_in(data)) {
            (Some(_), _) => Ok(folder::check_empty(data).map_err(backup::Error::from)?),
            (None, Some(former)) => refused(format!(
                "this node was recovered before; start it without `recover`. If its new group is lost too, move {} away first",
                former.display()
            )),
            (None, None) => Ok(()),
        }
    }

    fn check_alone(
        &self,
        config: &Config,
        others: impl Iterator<Item = (NodeId, String)>,
    ) -> Result<(), Error> {
        running(self.network, GroupId::new(config.group.id), others)
            .map_or(Ok(()), |it| still_runs(it.0, &it.1))
    }

    fn check_cluster(&self, config: &cluster::Config, remains: &Remains) -> Result<(), Error> {
        running_in_cluster(self.network, config, remains.others())
            .map_or(Ok(()), |it| still_runs(it.0, it.1))
    }

    fn accepted(&self, missing: Vec<GroupId>) -> Result<Vec<GroupId>, Error> {
        match named(missing.iter().copied()).filter(|_| !self.options.accepts_missing) {
            Some(all) => refused(format!(
                "there is no state of {all}; restore a backup that has all groups, or let these begin empty with `accept_missing`"
            )),
            None => Ok(missing),
        }
    }
}
