//! Backups of groups whose members may lie, and new groups that begin with them.
//!
//! A backup is a certified state with its signatures. [`Trust`] checks these, so the node that has given the backup need not be believed.
//! Every founder of the new group restores the same backup, with the same [`Position`]. The founders need new keys, because the
//! signatures of the former group must not count in the new one.

pub(crate) mod one_group;
pub(crate) mod plumbing;

use super::restored::{self, First};
use crate::client::hybrid_cluster::plan::{Nodes, plan};
use crate::config::cluster::NODES;
use crate::config::hybrid_cluster::LEAST;
use crate::config::{ServerConfig, hybrid, hybrid_cluster};
use crate::disk::folder::StateLimits;
use crate::group::hybrid::certified_backup::{Listed, Listings, Signers, checked, listings_in};
use crate::group::hybrid_cluster::directory::{DIRECTORY, Directory, Node, Response};
use crate::group::hybrid_cluster::site::Site;
use crate::service::Service;
use crate::service::application::{Application, Hosted};
use crate::sorted::{SortedMap, SortedSet};
use crate::storage::backup::{
    self, Backup, Basis, Reached, empty_replica, first_position, replica_of,
};
use crate::storage::platform::{Os, Platform as _};
use quorate::codec::Codec;
use quorate::id::{GroupId, Index, Members, NodeId, Slot};
use quorate::replica::Replica;
use quorate::rules::RulesNumber;
use quorate::time::{Span, Wall};
use std::fmt;

/// For how long the other founders may use the position of the first.
const VALID: Span = Span::secs(3_600);
/// The bits of a position that name the founders. They move it by at most 66 ms.
const MARK: u64 = 0xffff;

/// The rules from which a group lists its clients.
const LISTING: RulesNumber = RulesNumber::new(3).expect("this program knows them");

/// Why a backup is not believed, or not restored. It says what to do.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Refusal(String);

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl std::error::Error for Refusal {}

fn refusal(why: impl fmt::Display) -> Refusal {
    Refusal(why.to_string())
}

/// Where the log of a new group begins: at the wall clock in microseconds since 1970, or above a floor. So its fencing tokens are above those of the former group.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Position {
    basis: Basis,
    /// The number that the first founder has got.
    given: Option<u64>,
}

impl Position {
    /// The present time for the first founder. The others give the number that its restore has returned.
    ///
    /// # Errors
    /// If the number is no time of the last hour. It may then be that of an earlier restore, whose tokens would be given again.
    /// [`above`](Self::above) needs no date.
    pub fn new(number: Option<u64>, now: Wall) -> Result<Self, Refusal> {
        let (now, ahead) =
            (now.as_micros(), quorate::hlc::Config::default().max_offset.as_micros());
        let at = Some(number.unwrap_or(now)).filter(|it| {
            (now.saturating_sub(VALID.as_micros())..=now.saturating_add(ahead)).contains(it)
        });
        let why = "by this wall clock, the position is no time of the last hour; restore all founders anew with the same --tokens-above N \
                   (in code, `tokens_above`), where N is the highest fencing token that any resource has seen";
        let wall = at.map(Wall::from_micros).ok_or_else(|| refusal(why))?;
        Ok(Self { basis: Basis::Clock(Some(wall)), given: number })
    }

    /// A position above `floor`, which is the highest fencing token that any resource has seen. Every founder gives the same floor.
    /// With the `number` that the restore of the first has returned, the others check that they begin alike.
    #[must_use]
    pub const fn above(number: Option<u64>, floor: u64) -> Self {
        Self { basis: Basis::Floor(floor), given: number }
    }

    /// The last bits come from the keys of the founders. So the number of an earlier restore, which had other founders, is noticed.
    fn for_founders(self, file: &hybrid::Config, reached: Reached) -> Result<Index, Refusal> {
        let keys = String::from_iter(file.council.members.iter().map(|it| it.key.to_lowercase()));
        let mark = quorate::codec::digest(keys.as_bytes()) & MARK;
        let unmarked = first_position(self.basis, reached).map_err(refusal)?.number();
        let at = unmarked - (unmarked.wrapping_sub(mark) & MARK);
        let why = "the position was made for other founders or another floor; all files must list the same members, all founders need the \
                   same --tokens-above, and a new restore needs a new position";
        if self.given.is_some_and(|it| it != at) { Err(refusal(why)) } else { Ok(Index::new(at)) }
    }
}

/// Knows whose signatures prove the backups of one group, or of all groups of a cluster.
#[derive(Clone, Debug)]
pub struct Trust {
    file: hybrid::Config,
    cluster: Option<(hybrid_cluster::Config, Directory, Backup)>,
    /// The groups that a restore begins empty.
    missing: SortedSet<GroupId>,
    /// What the operator had listed in the directory's own group.
    clients: Vec<Listed>,
}

impl Trust {
    /// For the group of a node with this file.
    #[must_use]
    pub const fn of_group(file: hybrid::Config) -> Self {
        Self { file, cluster: None, missing: SortedSet::new(), clients: Vec::new() }
    }

    /// For the cluster of a node with this file. The backup of its directory says who has each other group.
    ///
    /// # Errors
    /// If the nodes have not certified that backup.
    pub fn of_cluster(file: hybrid_cluster::Config, directory: &Backup) -> Result<Self, Refusal> {
        let backup = checked::<Directory>(directory, Signers::From(&file.directory))
            .map_err(|why| about(DIRECTORY, &why))?;
        let state = replica(&file.directory, &backup, Directory::default())?.state().clone();
        let of_directory = Self::of_group(file.directory.clone());
        let clients = kept(listings_in::<Directory>(directory), &state);
        Ok(Self { cluster: Some((file, state, backup)), clients, ..of_directory })
    }

    /// The groups of which a restore needs a backup, without the directory.
    #[must_use]
    pub fn groups(&self) -> Vec<GroupId> {
        match &self.cluster {
            Some((_, directory, _)) => directory.groups.keys().copied().collect(),
            None => vec![GroupId::new(self.file.node.group.id)],
        }
    }

    fn site(&self, group: GroupId) -> Option<Site> {
        self.cluster
            .as_ref()
            .and_then(|(file, directory, _)| Site::of(file, directory, group, Slot::new(0)))
    }

    /// The addresses of the nodes that have a group, if it is one of a cluster.
    #[must_use]
    pub fn addresses(&self, group: GroupId) -> Vec<String> {
        let members = self.site(group).into_iter().flat_map(|it| it.asked().node.members);
        members.map(|it| it.address).filter(|it| !it.is_empty()).collect()
    }

    /// Checks the backup of a group whose state is an `S`.
    ///
    /// # Errors
    /// If its members have not certified it.
    pub fn check<S: Service<Command: Codec>>(
        &self,
        group: GroupId,
        backup: &Backup,
    ) -> Result<(), Refusal> {
        self.checked::<S>(group, backup).map(drop)
    }

    fn checked<S: Service<Command: Codec>>(
        &self,
        group: GroupId,
        backup: &Backup,
    ) -> Result<Backup, Refusal> {
        let outcome = match self.site(group) {
            Some(site) => site.checked::<S>(backup),
            None if self.cluster.is_some() => {
                Err("is of a group that the directory lacks".to_owned())
            }
            None => checked::<S>(backup, Signers::From(&self.file)),
        };
        outcome.map_err(|why| about(group, &why))
    }

    /// Lets the node with the file `new` found a group with the state of a backup. `state` is the empty state. Returns the number of the position.
    ///
    /// # Errors
    /// [`Refusal`]. The data folder must have nothing but the node's key.
    pub fn restore_group<S: Service<Command: Codec>>(
        &self,
        new: &hybrid::Config,
        backup: &Backup,
        state: S,
        at: Position,
    ) -> Result<u64, Refusal> {
        self.check_founder(new)?;
        let plain = self.checked::<S>(GroupId::new(self.file.node.group.id), backup)?;
        let clients = kept(listings_in::<S>(backup), &Directory::default());
        let replica = replica(new, &plain, state)?;
        let at = at.for_founders(new, Reached::of(replica.applied()))?;
        let first = first(replica, (at, founders(new)), clients, |_| ())?;
        restored::write(&Os, new, [(GroupId::new(new.node.group.id), first)].into())
            .map(|()| at.number())
            .map_err(refusal)
    }

    /// Lets the node with the file `new` found a cluster with the same groups. `load` gives the backup of each of the [groups](Self::groups).
    /// Every founder must have the same members, zones and replication factor in its file.
    ///
    /// # Errors
    /// [`Refusal`], also for an error of `load`. The data folder must have nothing but the node's key.
    pub fn restore_cluster<S: Service<Command: Codec>>(
        &self,
        new: &hybrid_cluster::Config,
        mut load: impl FnMut(GroupId) -> Result<Backup, String>,
        state: impl Fn() -> S,
        at: Position,
    ) -> Result<u64, Refusal> {
        let (file, why) = (
            &new.directory,
            "the backups are of a single group; give the file of a node without [groups]",
        );
        let (_, former, of_directory) = self.cluster.as_ref().ok_or_else(|| refusal(why))?;
        self.check_founder(file)?;
        // A node checks the groups of the others too, so that all founders succeed or none.
        let mut backups = SortedMap::new();
        let mut clients = SortedMap::new();
        for group in former.groups.keys().filter(|it| !self.missing.contains(it)) {
            let backup = load(*group).map_err(Refusal)?;
            backups.insert(*group, self.checked::<S>(*group, &backup)?);
            clients.insert(*group, kept(listings_in::<S>(&backup), former));
        }
        let at =
            at.for_founders(file, Reached::in_backups(backups.values().chain([of_directory])))?;
        let (mut directory, mut all) = (directory_of(new, former)?, SortedMap::new());
        let blank = |founders| {
            let mut state = state();
            state.set_rules_number(super::hybrid_cluster::rules());
            let mut empty = empty_replica(&file.node, state).map_err(refusal)?;
            empty.assume_applied(replica(file, of_directory, Directory::default())?.applied());
            first(empty, (at, founders), Vec::new(), |_| ())
        };
        for founders in LEAST..=NODES {
            directory.blanks.insert(founders as u8, blank(Members::first(founders))?.snapshot);
        }
        for (group, placement) in &directory.groups {
            let first = match backups.remove(group) {
                Some(backup) => {
                    let clients = clients.remove(group).unwrap_or_default();
                    first(
                        replica(file, &backup, state())?,
                        (at, placement.members),
                        clients,
                        |_| (),
                    )?
                }
                None => blank(placement.members)?,
            };
            all.extend(placement.slot_of(file.council.me).map(|_| (*group, first)));
        }
        let first = first(
            replica(file, of_directory, Directory::default())?,
            (at, founders(file)),
            self.clients.clone(),
            |it| *it = directory,
        )?;
        all.insert(DIRECTORY, First { rules: super::hybrid_cluster::rules(), ..first });
        restored::write(&Os, file, all).map(|()| at.number()).map_err(refusal)
    }

    /// [`restore_group`](Self::restore_group) or [`restore_cluster`](Self::restore_cluster), for the node of an [`Application`].
    ///
    /// # Errors
    /// As these, and for a node that tolerates only crashes.
    pub fn restore_application<A: Application>(
        &self,
        new: &ServerConfig,
        mut load: impl FnMut(GroupId) -> Result<Backup, String>,
        at: Position,
    ) -> Result<u64, Refusal> {
        let (state, group) = (|| Hosted::<A>::new(true), GroupId::new(self.file.node.group.id));
        match new {
            ServerConfig::Hybrid(new, _) => {
                self.restore_group(new, &load(group).map_err(Refusal)?, state(), at)
            }
            ServerConfig::HybridCluster(new, _) => self.restore_cluster(new, load, state, at),
            _ => Err(refusal(
                "only a node with Raft and PBFT restores a backup that has signatures; give the configuration of one",
            )),
        }
    }

    fn check_founder(&self, new: &hybrid::Config) -> Result<(), Refusal> {
        let listed = self.cluster.iter().flat_map(|it| it.1.nodes.values().map(|it| it.key));
        let former = Vec::from_iter(
            self.file.council.members.iter().filter_map(|it| it.key.parse().ok()).chain(listed),
        );
        if let Some(it) = new
            .council
            .members
            .iter()
            .find(|it| it.key.parse().is_ok_and(|it| former.contains(&it)))
        {
            return Err(Refusal(format!(
                "a former member had the key {} too; give each founder a new one with `quorate council key`",
                it.key
            )));
        }
        for folder in [new.node.node.data.clone(), restored::folder(new)] {
            if Os.has(&folder).map_err(refusal)? {
                return Err(Refusal(format!(
                    "{} exists; restore into a data folder that has only the node's new key",
                    folder.display()
                )));
            }
        }
        Ok(())
    }
}

/// The listings with which a restored group begins. One that the directory has for all groups comes from there. One that differs stays,
/// because it keeps the directory's key out of that group.
fn kept(listings: Option<Listings>, directory: &Directory) -> Vec<Listed> {
    let is_own = |&(client, key, holder): &Listed| {
        directory.annex.clients.get(&client) != Some(&(key, holder))
    };
    listings.into_iter().flat_map(|it| it.clients).filter(is_own).collect()
}

fn about(group: GroupId, what: &str) -> Refusal {
    Refusal(format!("the backup of group {group} {what}"))
}

fn founders(file: &hybrid::Config) -> Members {
    file.council.members.iter().map(|it| Slot::new(it.slot)).collect()
}

fn replica<S: Service>(
    file: &hybrid::Config,
    backup: &Backup,
    state: S,
) -> Result<Replica<S>, Refusal> {
    replica_of(&file.node, StateLimits::default(), backup, state).map_err(refusal)
}

/// The first state of a group with these voters.
fn first<S: Service>(
    mut replica: Replica<S>,
    (at, voters): (Index, Members),
    clients: Vec<Listed>,
    prepare: impl FnOnce(&mut S),
) -> Result<First, Refusal> {
    if at <= replica.applied().entry.index {
        return Err(refusal(backup::Error::Clock));
    }
    let Ok(()) = replica.begin_group(at, |it| {
        prepare(it);
        if !clients.is_empty() && it.rules_number().is_some_and(|it| it < LISTING) {
            it.set_rules_number(LISTING);
        }
        Ok::<_, std::convert::Infallible>(())
    });
    let mut snapshot = Vec::new();
    replica
        .write_backup_as(|_| None::<S::Response>, (0, voters), &mut snapshot)
        .map_err(|_| refusal(backup::Error::State))?;
    let least = if clients.is_empty() { RulesNumber::FIRST } else { LISTING };
    let rules = replica.state().rules_number().map_or(least, |it| it.max(least));
    Ok(First { rules, snapshot, clients })
}

/// The directory in which the founders of a file have the former groups.
fn directory_of(new: &hybrid_cluster::Config, former: &Directory) -> Result<Directory, Refusal> {
    let (file, ids) = (&new.directory, new.directory.node.member_ids());
    let node = |seat: &crate::config::council::Member| {
        let member =
            file.node.members.iter().find(|it| Some(&it.id) == ids.get(usize::from(seat.slot)))?;
        let (addresses, zone) = (
            [member.address.clone(), seat.address.clone()],
            new.zones.get(&member.id).cloned().unwrap_or_default(),
        );
        Some((
            Slot::new(seat.slot),
            Node { id: NodeId::new(member.id), key: seat.key.parse().ok()?, addresses, zone },
        ))
    };
    let nodes = file.council.members.iter().filter_map(node).collect();
    let mut directory =
        Directory { version: 1, nodes, removed: former.removed.clone(), ..Directory::default() };
    directory.annex.clients.clone_from(&former.annex.clients);
    let nodes = Nodes {
        staying: founders(file),
        answering: founders(file),
        replication_factor: new.replication_factor,
    };
    let founded = plan(&directory, nodes, &Vec::from_iter(former.groups.keys().copied())).0;
    match directory.create(&founded) {
        Response::Done { changed } if changed as usize == former.groups.len() => Ok(directory),
        _ => Err(refusal(
            "the members in the file cannot found the groups; list at least `replication_factor` of them",
        )),
    }
}
