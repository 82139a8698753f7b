//! Begins a new cluster on the disk of one node: from backups of groups, or from what the node still has. Other nodes join it with empty
//! data folders. Until it has run, the node waits while a node of its file, or of the lost cluster, runs in another cluster.
//!
//! A backup of a cluster saves all groups, one after the other. Each file is the backup of a single group, so a group can move between a cluster and nodes of its own.
//! The file `cluster.json` beside them has the groups, the removed numbers and the replication factor. A folder takes the backups of one cluster only.
//!
//! - `recover` merges the changes that its node has taken without a quorum. After `--into`, run `quorate data merge` for each former data folder.
//! - Before its first run, the node waits while a node of its file, or after `recover` a former node, runs in another cluster. It cannot know of one that is stopped or cut off.
//! - A group keeps the 1,024 sessions that were used last. The new cluster has the replication factor of the former one.

use super::cluster::{FOLDER, LIMITS, recover};
use crate::config::cluster::{Config, NODES};
use crate::disk::folder::{self, Folder, Identity, Lock};
use crate::group::cluster::directory::{DIRECTORY, Directory, HIGHEST, MOST};
use crate::group::cluster::map::change::FIRST_EPOCH;
use crate::group::cluster::state::State;
use crate::group::cluster::{anew, backup, wire};
use crate::group::raft::database::Entries as _;
use crate::service::Service;
use crate::service::application::Hosted;
use crate::service::database::{Database, Error as Failed, OnDisk};
use crate::storage::asides::Records;
use crate::storage::backup::inventory::Inventory;
use crate::storage::backup::overlay::Overlay;
use crate::storage::backup::replacing::replace;
use crate::storage::backup::{Backup, Basis, Begun, Error, Export, Reached, first_position};
use crate::storage::database;
use crate::storage::divergence::merged_at;
use crate::storage::platform::{Os, Platform as _};
use crate::storage::shared_log::{SharedLog, Task, options};
use crate::storage::store::OpenError;
use quorate::hlc::Stamp;
use quorate::id::{EntryId, GroupId, Incarnation, Index, NodeId};
use quorate::replica::Body;
use quorate::time::Now;
use std::collections::BTreeMap;
use std::io::Read;
use std::path::{Path, PathBuf};

/// The states with which a new cluster begins: one for each group.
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
    inventory: Inventory,
    /// The other nodes of the lost cluster.
    others: Vec<(NodeId, String)>,
    /// The changes that the node has taken without a quorum.
    unmerged: Records,
    /// The last incarnation of the node, and the lock on its folder.
    former: Option<(u64, Lock)>,
    /// The highest fencing token that the operator knows.
    floor: Option<u64>,
}

/// Each group, the folder of its database, and the entries of its log.
type Left<C> = Vec<(GroupId, PathBuf, Vec<(EntryId, Stamp, Body<C>)>)>;

impl Remains {
    /// Reads the data folder of a node that does not run, and applies everything in its logs, whether it was committed or not. The
    /// folder stays locked, and its data unchanged. `state` makes the state of a new group.
    ///
    /// # Errors
    /// [`Error`].
    pub fn of_node<S: Service>(
        config: &Config,
        state: impl Fn() -> S + Send + 'static,
        _: Now,
    ) -> Result<Self, Error> {
        let data = &config.node.data;
        if folder::check_empty(data).is_ok() {
            return Err(Error::Empty { folder: data.clone() });
        }
        database::refuse_database(&Os, data)?;
        Self::read(config, state).map(|it| it.0)
    }

    /// The same. If the states are databases, it returns their folders and logs in place of backups.
    pub(super) fn read<S: Service>(
        config: &Config,
        state: impl Fn() -> S + Send + 'static,
    ) -> Result<(Self, Left<S::Command>), Error> {
        let (data, me) = (&config.node.data, NodeId::new(config.node.id));
        let lock = folder::lock(data, &data.display().to_string())?;
        let folder = Folder::open_at(
            data.clone(),
            Overlay::of(data)?,
            Identity { group: FOLDER, node: me.number() },
            0,
        )?;
        let (former, disks) =
            (folder.incarnation(), (folder, Overlay::of(&data.join("log"))?, options()));
        let opened = recover((config, true), disks, (LIMITS, [0, 0]), state)?;
        let (mut driver, mut it) = (opened.driver, Self::default());
        let others = driver.view.others().into_iter();
        it.others
            .extend(others.flat_map(|node| {
                driver.view.addresses(node).into_iter().map(move |it| (node, it))
            }));
        if driver.is_anew() {
            it.others = anew::former_nodes(&opened.asides);
        }
        let mut databases = Vec::from_iter(driver.replicas().map(|(group, since)| {
            (group, data.join(database::FOLDER).join(database::subfolder(group, since)), Vec::new())
        }));
        for (group, _, log) in databases.iter_mut().filter(|_| S::IS_DETACHED) {
            *log = driver
                .salvage(*group)
                .map(|it| it.copies(Index::ZERO, it.applied().entry.index))
                .unwrap_or_default();
        }
        let mut directory = None;
        for group in
            Vec::from_iter(driver.node().groups().filter(|it| !S::IS_DETACHED || *it == DIRECTORY))
        {
            // A replica that is still being built has nothing of its group.
            let Some(replica) =
                driver.salvage(group).filter(|it| it.applied().entry.index > Index::ZERO)
            else {
                continue;
            };
            match replica.state() {
                State::Directory(it) => directory = Some(it.clone()),
                State::Service(_) => {
                    drop(it.add(backup::of(&replica, (group, me)).ok_or(Error::State)?))
                }
            }
        }
        if directory.is_none() && driver.view.map().is_none() {
            return Err(Error::Empty { folder: data.clone() });
        }
        let placed = driver.view.map().into_iter().flat_map(|it| it.groups.keys().copied());
        let groups = placed
            .chain(directory.iter().flat_map(Directory::groups))
            .filter(|it| *it != DIRECTORY);
        let (identity, factor) = driver
            .view
            .membership()
            .map_or((0, config.nodes.len() as u8), |it| (it.identity, it.replication_factor));
        let inventory =
            Inventory::new(identity, factor, groups.map(|it| (it.number(), it.number())));
        it.inventory = inventory.removing(directory.iter().flat_map(Directory::removed));
        it.backups.retain(|group, _| !it.inventory.was_removed(*group));
        it.unmerged = opened.asides;
        it.unmerged.retain(|key, records| {
            key.0 != wire::NODES && records.first().is_some_and(|it| merged_at(it).is_none())
        });
        databases.retain(|(group, folder, _)| {
            !it.inventory.was_removed(group.number()) && folder.exists()
        });
        Ok((Self { former: Some((former, lock)), ..it }, databases))
    }

    /// Remains of the cluster with this inventory, without any backup yet.
    #[must_use]
    pub fn of(inventory: Inventory) -> Self {
        Self { inventory: Inventory::default().and(&inventory), ..Self::default() }
    }

    /// Adds the backup of a group, unless the group was removed. Returns the backup that it replaces.
    pub fn add(&mut self, backup: Backup) -> Option<Backup> {
        (!self.inventory.was_removed(backup.group))
            .then(|| self.backups.insert(backup.group, backup))?
    }

    /// With the highest fencing token that any resource has seen of any group, the new tokens are above it, and no date is used.
    #[must_use]
    pub fn tokens_above(self, floor: Option<u64>) -> Self {
        Self { floor, ..self }
    }

    /// What is known of the lost cluster.
    #[must_use]
    pub const fn inventory(&self) -> &Inventory {
        &self.inventory
    }

    /// The replication factor of the new cluster: that of the lost one. If that is not known, the file counts, and then the backups.
    #[must_use]
    pub fn replication_factor(&self, config: &Config) -> u8 {
        let most =
            self.backups().map(|it| it.replication_factor).chain([config.nodes.len() as u32]).max();
        let known = Some(self.inventory.replication_factor)
            .filter(|it| *it > 0)
            .or(config.replication_factor);
        known.map(u32::from).or(most).unwrap_or(1).clamp(1, NODES as u32) as u8
    }

    /// The state of each group.
    pub fn backups(&self) -> impl Iterator<Item = &Backup> {
        self.backups.values()
    }

    /// The groups of the lost cluster of which there is no state.
    pub fn missing(&self) -> impl Iterator<Item = GroupId> {
        self.inventory.groups().filter(|it| !self.backups.contains_key(&it.number()))
    }

    /// The other nodes of the lost cluster, with each address at which they may be.
    #[must_use]
    pub fn others(&self) -> &[(NodeId, String)] {
        &self.others
    }

    /// Begins a cluster with these groups, whose only node is this one. The [missing](Self::missing) ones begin empty. Former data moves to a subfolder. Unless the remains are
    /// [those of the node](Self::of_node), its data folder must be empty.
    ///
    /// # Errors
    /// [`Error`].
    pub fn begin_cluster<S: Service>(
        self,
        config: &Config,
        state: impl Fn() -> S,
        now: Now,
    ) -> Result<Begun, Error> {
        self.begin_with(config, state, now, |_, _| Ok(()))
    }

    /// Adds a group of this node whose state is in the backup of a database.
    pub(super) fn add_export<D: Database>(
        &mut self,
        of: (GroupId, u64),
        export: &Export<impl Read>,
    ) -> Result<(), Error> {
        self.add(anew::manifest(Hosted::<OnDisk<D>>::new(false), of, export.position())?);
        Ok(())
    }

    /// Begins a cluster with the backups that were [added](Self::add_export).
    pub(super) fn begin_databases<D: Database, R: Read>(
        self,
        config: &Config,
        mut exports: impl Iterator<Item = Result<(GroupId, Export<R>), Error>>,
        open: impl Fn(GroupId, &Path) -> Result<D, Failed>,
        now: Now,
    ) -> Result<Begun, Error> {
        self.begin_with(config, Hosted::<OnDisk<D>>::default, now, |data, at| {
            Os.open(&data.join(database::FOLDER))?;
            exports.try_for_each(|it| {
                let (group, export) = it?;
                let folder =
                    data.join(database::FOLDER).join(database::subfolder(group, FIRST_EPOCH));
                export.import((data, &folder), |it| open(group, it), LIMITS.sessions, at)
            })
        })
    }

    /// `complete` adds files to the new data folder, whose logs begin after the position that it gets.
    fn begin_with<S: Service>(
        mut self,
        config: &Config,
        state: impl Fn() -> S,
        now: Now,
        complete: impl FnOnce(&Path, Index) -> Result<(), Error>,
    ) -> Result<Begun, Error> {
        let data = &config.node.data;
        let former = self
            .former
            .take()
            .map_or_else(|| folder::check_empty(data).map(|()| 0), |it| Ok(it.0))?;
        let all =
            Vec::from_iter(self.backups.keys().copied().chain(self.missing().map(GroupId::number)));
        if all.len() > MOST || all.iter().any(|it| !(1..=HIGHEST).contains(it)) {
            let why = format!(
                "a cluster has at most {MOST} groups, and none with the number 0; restore such a backup as a single group"
            );
            return Err(OpenError::Groups(why).into());
        }
        let at = first_position(Basis::of(now, self.floor), Reached::in_backups(self.backups()))?;
        let identity = Os.random();
        let factor = self.replication_factor(config);
        let first = |it: &Backup| anew::group(it, state(), at);
        let mut tasks = self.backups().map(first).collect::<Result<Vec<_>, _>>()?;
        tasks.push(anew::remember(&self.others));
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
                (groups, &self.inventory),
                at,
            )?);
            let (mut log, _) = SharedLog::open(Os.open(&path.join("log"))?, options())?;
            log.perform(tasks.into_iter()).map_err(|it| OpenError::Groups(it.to_string()))?;
            complete(path, at)?;
            // A copy that is made before the first start must be noticed too.
            Os.accept_copy(path);
            Ok(folder.record_log()?)
        })?;
        Ok(Begun { identity, former, unmerged: None })
    }
}

/// Begins a cluster whose only node is this one, with the backup of a [`Database`] for each group. The data folder must be empty. `open`
/// is as for [`Builder::databases`](crate::server::Builder::databases). It gets folders that are moved afterwards.
///
/// # Errors
/// [`Error`].
pub fn restore_databases<D: Database>(
    config: &Config,
    backups: BTreeMap<GroupId, impl Read>,
    open: impl Fn(&Path) -> Result<D, Failed>,
    now: Now,
) -> Result<Begun, Error> {
    let (mut remains, mut exports) = (Remains::default(), Vec::new());
    for (group, backup) in backups {
        let export = Export::of::<D>(backup)?;
        remains.add_export::<D>((group, config.node.id), &export)?;
        exports.push(Ok((group, export)));
    }
    remains.begin_databases(config, exports.into_iter(), |_, it| open(it), now)
}
