//! Begins a new cluster on the disk of one node: from backups of groups, or from what the node still has. Other nodes join it with empty
//! data folders. Until it has run, the node waits while a node of its file runs in another cluster.

use super::cluster::{FOLDER, LIMITS, recover};
use crate::config::cluster::{Config, NODES};
use crate::disk::folder::{self, Folder, Identity, Lock};
use crate::group::cluster::directory::{DIRECTORY, Directory, HIGHEST, MOST};
use crate::group::cluster::state::State;
use crate::group::cluster::{anew, backup, wire};
use crate::service::Service;
use crate::storage::asides::Records;
use crate::storage::backup::overlay::Overlay;
use crate::storage::backup::replacing::replace;
use crate::storage::backup::{Backup, Begun, Error};
use crate::storage::divergence::merged_at;
use crate::storage::platform::{Os, Platform as _};
use crate::storage::shared_log::{SharedLog, Task, options};
use crate::storage::store::OpenError;
use quorate::id::{GroupId, Incarnation, Index, NodeId};
use quorate::time::{Now, Wall};
use std::collections::{BTreeMap, BTreeSet};

/// The states with which a new cluster begins: the newest one of each group.
///
/// ```no_run
/// # use quorate_host::{config::cluster::Config, service::lease::table, start::anew::Remains, storage::backup::Error};
/// fn recover(config: &Config, now: quorate::time::Now) -> Result<(), Error> {
///     Remains::of_node(config, table, now)?.begin_cluster(config, table, now).map(drop)
/// }
/// ```
#[derive(Debug, Default)]
pub struct Remains {
    backups: BTreeMap<u64, Backup>,
    /// What a node knows of the lost cluster: its groups, its other nodes, and its replication factor.
    groups: BTreeSet<GroupId>,
    others: Vec<(NodeId, String)>,
    replication_factor: Option<u8>,
    directory: Option<Directory>,
    /// The changes that the node has taken without a quorum.
    unmerged: Records,
    /// The last incarnation of the node, and the lock on its folder.
    former: Option<(u64, Lock)>,
}

impl Remains {
    /// Reads the data folder of a node that does not run, and applies everything in its logs, whether it was committed or not. The
    /// folder stays locked, and its data unchanged. `state` makes the state of a new group.
    ///
    /// # Errors
    /// [`Error`].
    pub fn of_node<S: Service>(
        config: &Config,
        state: impl Fn() -> S + Send + 'static,
        now: Now,
    ) -> Result<Self, Error> {
        let (data, me) = (&config.node.data, NodeId::new(config.node.id));
        if folder::check_empty(data).is_ok() {
            return Err(Error::Empty { folder: data.clone() });
        }
        let lock = folder::lock(data, &data.display().to_string())?;
        let folder = Folder::open_at(
            data.clone(),
            Overlay::of(data)?,
            Identity { group: FOLDER, node: me.number() },
            0,
        )?;
        let (former, disks) =
            (folder.incarnation(), (folder, Overlay::of(&data.join("log"))?, options()));
        let opened = recover((config, true), disks, (LIMITS, [0, 0]), now, state)?;
        let (mut driver, mut it) = (opened.driver, Self::default());
        it.groups.extend(
            driver.view.map().iter().flat_map(|it| it.groups.keys()).filter(|it| **it != DIRECTORY),
        );
        it.others.extend(
            driver
                .view
                .others()
                .into_iter()
                .flat_map(|node| driver.view.addresses(node).into_iter().map(move |it| (node, it))),
        );
        it.replication_factor = driver.view.membership().map(|it| it.replication_factor);
        for group in Vec::from_iter(driver.node().groups()) {
            // A replica that is still being built has nothing of its group.
            let Some(replica) =
                driver.salvage(group).filter(|it| it.applied().entry.index > Index::ZERO)
            else {
                continue;
            };
            match replica.state() {
                State::Directory(directory) => it.directory = Some(directory.clone()),
                State::Service(_) => it.add(backup::of(&replica, (group, me)).ok_or(Error::State)?),
            }
        }
        if let Some(directory) = &it.directory {
            it.groups.extend(directory.groups());
            it.groups.retain(|group| !directory.was_removed(*group));
            it.backups.retain(|group, _| !directory.was_removed(GroupId::new(*group)));
        }
        it.unmerged = opened.asides;
        it.unmerged.retain(|key, records| {
            key.0 != wire::NODES && records.first().is_some_and(|it| merged_at(it).is_none())
        });
        Ok(Self { former: Some((former, lock)), ..it })
    }

    /// Adds the backup of a group, unless a later state of it is known.
    pub fn add(&mut self, backup: Backup) {
        if self.backups.get(&backup.group).is_none_or(|known| is_later(&backup, known)) {
            self.backups.insert(backup.group, backup);
        }
    }

    /// The state of each group.
    pub fn backups(&self) -> impl Iterator<Item = &Backup> {
        self.backups.values()
    }

    /// The groups of the lost cluster of which there is no state.
    pub fn missing(&self) -> impl Iterator<Item = GroupId> {
        self.groups.iter().copied().filter(|it| !self.backups.contains_key(&it.number()))
    }

    /// The other nodes of the lost cluster, with each address at which they may be.
    #[must_use]
    pub fn others(&self) -> &[(NodeId, String)] {
        &self.others
    }

    /// Begins a cluster with these groups, whose only node is this one. Former data moves to a subfolder. Unless the remains are
    /// [those of the node](Self::of_node), its data folder must be empty.
    ///
    /// # Errors
    /// [`Error`].
    pub fn begin_cluster<S: Service>(
        mut self,
        config: &Config,
        state: impl Fn() -> S,
        now: Now,
    ) -> Result<Begun, Error> {
        let data = &config.node.data;
        let former = self
            .former
            .take()
            .map_or_else(|| folder::check_empty(data).map(|()| 0), |it| Ok(it.0))?;
        if let Some(other) = self.backups().find(|it| it.kind != S::KIND) {
            return Err(Error::OtherKind { found: other.kind.clone(), wanted: S::KIND });
        }
        if self.backups.len() > MOST || self.backups.keys().any(|it| !(1..=HIGHEST).contains(it)) {
            let why = format!(
                "a cluster has at most {MOST} groups, and none with the number 0; restore such a backup as a single group"
            );
            return Err(OpenError::Groups(why).into());
        }
        let (time, identity) =
            ((Index::new(now.wall.map(Wall::as_micros).ok_or(Error::Clock)?), now), Os.random());
        let of_backups =
            self.backups().map(|it| it.replication_factor.min(NODES as u32) as u8).max();
        let of_founders = Some(config.nodes.len() as u8).filter(|it| *it > 0);
        let factor = config
            .replication_factor
            .or(self.replication_factor)
            .or(of_founders)
            .or(of_backups)
            .unwrap_or(1);
        let first = |it: &Backup| anew::group(GroupId::new(it.group), &it.state, state(), time);
        let mut tasks = self.backups().map(first).collect::<Result<Vec<_>, _>>()?;
        // No replica of the new cluster has such an epoch, so the node offers these changes to their groups.
        for (((group, _), records), epoch) in self.unmerged.into_iter().zip((0..=u64::MAX).rev()) {
            tasks.extend(records.into_iter().map(|it| Task::Aside((group, epoch), false, it)));
        }
        let former = replace(data, |path| {
            let mut folder =
                Os.data_folder(path, Identity { group: FOLDER, node: config.node.id })?;
            folder.raise_incarnation(former)?;
            let (node, groups) = (
                (config, Incarnation::new(folder.incarnation())),
                self.backups.keys().map(|it| GroupId::new(*it)),
            );
            tasks.extend(anew::directory::<S>(
                node,
                (identity, factor),
                (groups, self.directory.as_ref()),
                time,
            )?);
            let (mut log, _) = SharedLog::open(Os.open(&path.join("log"))?, options())?;
            log.perform(tasks.into_iter()).map_err(|it| OpenError::Groups(it.to_string()))?;
            // A copy that is made before the first start must be noticed too.
            Os.accept_copy(path);
            Ok(folder.record_log()?)
        })?;
        Ok(Begun { identity, former, unmerged: None })
    }
}

/// Whether a state of a group is later than another one. The higher term counts, as in an election. But the terms of a group that
/// began anew say nothing beside those of the former one. Its positions are higher by more than a log can hold uncommitted.
#[must_use]
pub fn is_later(one: &Backup, other: &Backup) -> bool {
    let began = |it: &Backup| crate::storage::backup::is_from_clock(it.last.index);
    match began(one) || began(other) {
        true if one.last.index.number().abs_diff(other.last.index.number())
            > LIMITS.entries as u64 =>
        {
            one.last.index > other.last.index
        }
        _ => one.last > other.last,
    }
}
