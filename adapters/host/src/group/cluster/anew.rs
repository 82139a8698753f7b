//! A cluster that begins anew on one node, with the states of a lost one. It has another identity, so it refuses all former nodes. The
//! positions of its groups begin above all former ones, as [those of a single group](crate::storage::backup) do. So do those of the groups
//! that are created later, because the lost cluster may have had groups with their numbers.

use super::directory::{DIRECTORY, Directory};
use super::driver::Driver;
use super::map::change::Master;
use super::map::membership::{Description, Membership, Record};
use super::settings::LIMITS;
use super::state::{CommandOf, OneOf, ResponseOf, State};
use super::view::Stored;
use super::wire::NODES;
use crate::config::cluster::Config;
use crate::service::{Service, rules};
use crate::storage::asides::{Key, Records};
use crate::storage::backup::inventory::Inventory;
use crate::storage::backup::{Backup, Basis, Error, Reached, first_position};
use crate::storage::shared_log::{Image, Task};
use crate::wire::protocol::LogWrite;
use quorate::codec::Codec as _;
use quorate::id::{EntryId, GroupId, Incarnation, Index, Members, NodeId, Slot, Term};
use quorate::limits::{Limits, SNAPSHOT_RESERVE};
use quorate::membership::roster;
use quorate::raft::{self, Snapshot, Write};
use quorate::replica::{self, Replica, base_of};
use quorate::time::Wall;
use quorate::{Position, StateMachine, hlc};

/// The record with the addresses of the other nodes of the lost cluster.
const FORMER_NODES: Key = (NODES, 2);

pub(crate) fn former_nodes(records: &Records) -> Vec<(NodeId, String)> {
    records
        .get(&FORMER_NODES)
        .and_then(|it| postcard::from_bytes(it.first()?).ok())
        .unwrap_or_default()
}

pub(crate) fn remember(former_nodes: &[(NodeId, String)]) -> Task {
    Task::Aside(FORMER_NODES, true, postcard::to_stdvec(former_nodes).unwrap_or_default())
}

/// The settings of a replica that is only read. It has room for the backup of a single group.
fn config() -> replica::Config {
    let raft = raft::Config {
        limits: Limits::default(),
        ..raft::Config::lan(Slot::new(0), Members::first(1), 1)
    };
    replica::Config { raft, clock: hlc::Config::default(), roster: roster::Config::default() }
}

/// A snapshot with its bytes, and the record of a log that begins there.
pub(super) type Beginning = ((Snapshot, Vec<u8>), Vec<u8>);

/// What the log of a group with these founders begins with that continues this replica from the position `at`.
fn beginning<T: StateMachine, S: Service>(
    mut replica: Replica<T>,
    wrap: impl Fn(&T::Response) -> Option<ResponseOf<S>>,
    (at, founders): (Index, Members),
) -> Result<Beginning, Error> {
    let mut bytes = Vec::new();
    replica.begin_group(at, |_| Ok::<(), Error>(()))?;
    replica
        .write_backup_as(wrap, (LIMITS.sessions, founders), &mut bytes)
        .map_err(|_| Error::State)?;
    // Only an empty log ends with term zero, and a new state is not from a log.
    let (mut head, first) =
        (Vec::new(), EntryId { term: replica.applied().entry.term.max(Term::new(1)), index: at });
    first.encode(&mut head).map_err(|_| Error::State)?;
    bytes.iter_mut().zip(head).for_each(|(to, from)| *to = from);
    let base = base_of(&bytes)
        .ok()
        .filter(|_| bytes.len() <= LIMITS.snapshot * SNAPSHOT_RESERVE)
        .ok_or(Error::State)?;
    let writes: [LogWrite<()>; 1] =
        [(Write::Rebase { term: base.snapshot.boundary.term, vote: None, base }, Vec::new())];
    let record = postcard::to_stdvec(writes.as_slice()).map_err(|_| Error::State)?;
    Ok(((base.snapshot, bytes), record))
}

/// The first records of a group whose only founder continues this replica.
fn first_records<T: StateMachine, S: Service>(
    (group, replica): (GroupId, Replica<T>),
    wrap: impl Fn(&T::Response) -> Option<ResponseOf<S>>,
    at: Index,
) -> Result<Task, Error> {
    let (snapshot, record) = beginning::<T, S>(replica, wrap, (at, Members::first(1)))?;
    Ok(Task::Rewrite(group, Some(snapshot), record))
}

/// Completes the log of a founder of a group that was created in such a cluster: it begins at `at` with the `empty` state. All founders
/// make the same beginning, and none stores it, so no crash can lose it.
pub(super) fn found<S: Service>(
    image: &mut Image,
    empty: S,
    at: Index,
    founders: Members,
) -> Result<(), Error> {
    let first = image
        .records
        .first()
        .and_then(|it| postcard::take_from_bytes::<Vec<LogWrite<CommandOf<S>>>>(it).ok());
    if first.is_some_and(|(writes, _)| matches!(writes.first(), Some((Write::Rebase { .. }, _)))) {
        return Ok(());
    }
    let replica = Replica::new(config(), rules::at_first(empty)).map_err(|_| Error::State)?;
    let (snapshot, record) = beginning::<S, S>(replica, |_| None, (at, founders))?;
    image.snapshot.get_or_insert(snapshot);
    image.records.insert(0, record);
    Ok(())
}

/// A replica with the state in a backup, which is only read. `empty` is the state of a new group.
///
/// # Errors
/// [`Error`], if it has no such state.
pub fn replica_in<S: Service>(backup: &Backup, empty: S) -> Result<Replica<S>, Error> {
    if backup.kind != S::KIND {
        return Err(Error::OtherKind { found: backup.kind.clone(), wanted: S::KIND });
    }
    let snapshot = base_of(&backup.state).map_err(|_| Error::State)?.snapshot;
    Replica::recover(config(), empty, Some((snapshot, &backup.state))).map_err(|_| Error::State)
}

/// The first records of a group that begins with the state in a backup.
pub(crate) fn group<S: Service>(backup: &Backup, empty: S, at: Index) -> Result<Task, Error> {
    let group = (GroupId::new(backup.group), replica_in(backup, empty)?);
    first_records::<_, S>(group, |it| Some(OneOf::Service(it.clone())), at)
}

/// The same for a group that is [refounded](super::refounding), with its first position, which must be `above` this one. Its terms begin at
/// a millionth of that position, because floors and `quorate recover --into` compare its logs with those of former replicas.
pub(super) fn refounded<S: Service>(
    backup: &Backup,
    empty: S,
    above: Index,
    wall: Option<Wall>,
) -> Result<(Index, Beginning), Error> {
    let mut replica = replica_in(backup, empty)?;
    let mut applied = replica.applied();
    let reached = Reached { index: applied.entry.index.max(above), stamp: applied.stamp };
    let at = first_position(Basis::Directory(wall), reached)?;
    applied.entry.term = applied.entry.term.max(Term::new(at.number() / 1_000_000));
    replica.assume_applied(applied);
    Ok((
        at,
        beginning::<S, S>(replica, |it| Some(OneOf::Service(it.clone())), (at, Members::first(1)))?,
    ))
}

/// What stands for the backup of a database that ends at this position.
pub(crate) fn manifest<S: Service>(
    empty: S,
    (group, node): (GroupId, u64),
    at: Position,
) -> Result<Backup, Error> {
    let mut replica = Replica::new(config(), empty).map_err(|_| Error::State)?;
    replica.assume_applied(at);
    Backup::of(&replica, (group.number(), node)).ok_or(Error::State)
}

/// The first records of the directory, and the node's view.
pub(crate) fn directory<S: Service>(
    (file, incarnation): (&Config, Incarnation),
    (identity, replication_factor): (u64, u8),
    (groups, former): (impl Iterator<Item = GroupId>, &Inventory),
    at: Index,
) -> Result<[Task; 2], Error> {
    let (me, zone) = (NodeId::new(file.node.id), file.zone.clone().unwrap_or_default());
    let record = Record {
        incarnation: Some(incarnation),
        slot: Slot::new(0),
        since: 1,
        description: Description {
            address: file.address().to_owned(),
            zone,
            mark: incarnation.number(),
        },
        is_described: true,
        has_moved: true,
        leaves: false,
    };
    let (election_timeout_ms, nodes) = (file.election_timeout.as_millis(), [(me, record)].into());
    let membership =
        Membership { identity, version: 1, replication_factor, election_timeout_ms, nodes };
    let master = Master::anew(membership, me, groups.chain([DIRECTORY]), at);
    let view = postcard::to_stdvec(&Stored::of(master.map.clone())).map_err(|_| Error::State)?;
    let replica =
        Replica::new(config(), Directory::anew(master, former.groups(), former.removed()))
            .map_err(|_| Error::State)?;
    Ok([
        first_records::<_, S>((DIRECTORY, replica), |it| Some(OneOf::Directory(*it)), at)?,
        Task::View(view, Vec::new()),
    ])
}

impl<S: Service> Driver<S> {
    /// Takes a group from a node that does not run, with everything applied that is in its log, whether it was committed or not.
    pub(crate) fn salvage(&mut self, group: GroupId) -> Option<Replica<State<S>>> {
        let mut replica = self.node.close(group).ok()?;
        replica.apply_whole_log();
        Some(replica)
    }

    /// Whether the cluster has begun anew on this node, and has not run yet.
    pub(crate) fn is_anew(&self) -> bool {
        let raft = self.node.group(DIRECTORY).map(Replica::raft);
        self.view.others().is_empty()
            && raft.is_some_and(|it| it.config().since > Index::ZERO && it.vote().is_none())
    }
}
