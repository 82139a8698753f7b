//! Opens the data folder of a node with many hybrid groups, and recovers each of its replicas from the records in the one log.

use super::council::recover_from;
use super::hybrid::{book_with, own_keys};
use super::restored::{self, First};
use crate::config::hybrid;
use crate::config::hybrid_cluster::Config;
use crate::config::settings::Settings;
use crate::disk::folder::{self, Folder, Identity, Membership};
use crate::disk::log::Options;
use crate::disk::{self, Disk};
use crate::group::cluster::settings::{LIMITS, with_growing_log};
use crate::group::council;
use crate::group::degraded::{Degradable, Merges};
use crate::group::hybrid::served::{Recovered, ServedMember};
use crate::group::hybrid::{
    AllAccepted, CouncilClock, Generation, GroupCore, Lifecycle, Rules, StartError,
};
use crate::group::hybrid_cluster::directory::{DIRECTORY, Directory};
use crate::group::log_budget::{BUDGET, LogBudget};
use crate::group::raft::driver::Driver;
use crate::service::Service;
use crate::service::rules::Policy;
use crate::signing::words::Names;
use crate::signing::{Keys, Paths, Roots, state_digest};
use crate::sorted::SortedMap;
use crate::storage::asides::Records;
use crate::storage::clock_file::ClockWatch;
use crate::storage::council::{self as council_store, Entry};
use crate::storage::hybrid_replica::{self, Stored};
use crate::storage::platform::Platform;
use crate::storage::records::Outbox;
use crate::storage::shared_log::{SharedLog, options};
use crate::storage::steady_file;
use crate::storage::store::{self, OpenError};
use crate::wire::protocol::LogWrite;
use quorate::__private::merging::paced;
use quorate::StateMachine as _;
use quorate::codec::Codec;
use quorate::group::{Group, degraded};
use quorate::id::{EntryId, GroupId, Incarnation, Index, Members, NodeId};
use quorate::limits::Limits;
use quorate::membership::Address;
use quorate::membership::roster::MemberId;
use quorate::raft::Write;
use quorate::replica::Replica;
use quorate::rng::Rng;
use quorate::rules::RulesNumber;
use quorate::time::{Now, Span};
use serde::de::DeserializeOwned;
use std::sync::Arc;

/// The group in the identity of such a data folder. No other kind of node has it, so every other program refuses the folder.
pub(super) const FOLDER: u64 = u64::MAX;

/// The rules with which each group begins. Every program that knows such clusters knows these.
pub(super) fn rules() -> RulesNumber {
    RulesNumber::new(6).unwrap_or_default()
}

/// What all replicas of a node are made with.
pub(crate) struct Own {
    /// The version of the application in this program.
    pub(crate) version: u32,
    pub(crate) keys: Keys,
    pub(crate) roots: Arc<Roots>,
    pub(crate) id: MemberId,
    address: Address,
    limits: Limits,
    pub(crate) log_budget: LogBudget,
    policy: Policy,
    degraded: degraded::Config,
    /// The boot number of the last replica that was recovered. A replica is recovered again when its members change.
    boot: u64,
    pub(crate) rng: Rng,
    pub(crate) clock: CouncilClock,
    pub(crate) wall_clock: ClockWatch,
    /// Whether the folder has [the file `steady`](steady_file).
    has_steady_clock: bool,
    /// The first states of the restored groups that have not started.
    restored: SortedMap<GroupId, First>,
}

/// What a data folder holds.
pub(crate) struct Opened<D: Disk> {
    pub(crate) own: Own,
    pub(crate) log: SharedLog<D>,
    pub(crate) folder: Folder<D>,
    pub(crate) directory: Directory,
    pub(crate) records: Records,
}

pub(super) fn directory_in(records: &Records) -> Result<Directory, OpenError> {
    let copy = records.get(&hybrid_replica::DIRECTORY).and_then(|it| it.last());
    copy.map_or_else(
        || Ok(Directory::default()),
        |it| Directory::from_copy(it).ok_or(OpenError::Record),
    )
}

pub(crate) fn election_timeout(config: &Config) -> Span {
    Span::millis(config.directory.node.group.heartbeat_timeout_ms.unwrap_or(crate::config::LAN_MS))
}

pub(crate) fn open<P: Platform>(
    platform: &P,
    config: &Config,
    settings: &Settings,
    wall_clock: ClockWatch,
) -> Result<Opened<P::Disk>, StartError> {
    let (node, council) = (&config.directory.node.node, &config.directory.council);
    let unusable = |error: disk::Error| StartError::Node(OpenError::Folder(error.into()));
    let folder = platform.data_folder(&node.data, Identity { group: FOLDER, node: node.id }).map_err(|error| match error {
        folder::Error::OtherIdentity { folder, found, .. } if found.group != FOLDER => {
            OpenError::Groups(format!("{folder} belongs to {found}, which is a single group; give this node a folder of its own"))
        }
        error => OpenError::Folder(error),
    });
    let mut folder = folder.map_err(StartError::Node)?;
    // Nodes that may lie cannot vouch for a copy.
    if platform.check_copy(&node.data, settings.accept_copy) {
        return Err(StartError::Council(council_store::OpenError::Copied(node.data.clone())));
    }
    platform.check_signatures();
    let keys = own_keys(platform, &config.directory, settings)?;
    let is_new = !platform.has(&node.data.join("log")).map_err(unusable)?;
    let has_steady_clock = steady_file::open(platform, &council.data, is_new).map_err(unusable)?;
    let disk = platform.open(&node.data.join("log")).map_err(unusable)?;
    let of_folder = |it| StartError::Node(OpenError::Folder(it));
    folder.expect_log(&disk).map_err(of_folder)?;
    let options = Options {
        segment_bytes: platform.segment_bytes(options().segment_bytes),
        salt: platform.random(),
    };
    let (log, contents) = SharedLog::open(disk, options).map_err(StartError::Node)?;
    folder.record_log().map_err(of_folder)?;
    let own = Own {
        version: 1,
        keys,
        roots: Arc::default(),
        id: MemberId {
            node: NodeId::new(node.id),
            incarnation: Incarnation::new(folder.incarnation()),
        },
        address: store::address_at_start(node, contents.boot > 1).map_err(StartError::Node)?,
        // An epoch ends whenever half of the log is used, so it is longer than that of a group with Raft alone.
        limits: platform.limits(Limits {
            entries: 16 * LIMITS.entries,
            runs: 4 * LIMITS.runs,
            ..LIMITS
        }),
        log_budget: LogBudget::new(platform.log_budget(BUDGET)),
        policy: settings.rules,
        degraded: paced(settings.degraded, election_timeout(config)),
        boot: contents.boot << 32,
        rng: Rng::new(platform.random()),
        clock: CouncilClock::new(),
        wall_clock,
        has_steady_clock,
        restored: restored::read(platform, &config.directory)?,
    };
    Ok(Opened {
        own,
        log,
        folder,
        directory: directory_in(&contents.asides).map_err(StartError::Node)?,
        records: contents.asides,
    })
}

/// Where a replica takes part.
pub(crate) struct Seat<'a> {
    /// The configuration in its generation.
    pub(crate) config: &'a hybrid::Config,
    pub(crate) generation: &'a Generation,
    pub(crate) names: &'a Names,
    pub(crate) voters: Members,
    /// As [`Generation::since`], in its first generation.
    pub(crate) since: Index,
    /// The first state, if the group was created in a restored cluster.
    pub(crate) blank: Option<&'a [u8]>,
    /// The first charter, if the group alone was restored, and the first state unless the other members have a later one.
    pub(crate) restored: Option<(&'a [u8], Option<&'a [u8]>)>,
}

fn decode<T: DeserializeOwned>(records: &[Vec<u8>]) -> Option<Vec<T>> {
    let lists = records.iter().map(|it| crate::wire::frame::decode::<Vec<T>>(it).ok());
    Some(lists.collect::<Option<Vec<_>>>()?.into_iter().flatten().collect())
}

/// Recovers the member of one group.
pub(crate) fn recover<S: Service<Command: Codec>>(
    (own, seat): (&mut Own, &Seat<'_>),
    (stored, accepted): (Stored, AllAccepted),
    (mut state, merges): (S, Option<Box<dyn Merges<S>>>),
    now: Now,
) -> Result<ServedMember<S>, StartError> {
    let (Seat { config, generation, names, .. }, rules) = (seat, rules());
    let (id, members) = (GroupId::new(config.node.group.id), generation.members());
    let mut lifecycle = Lifecycle::new(stored.held_back, own.wall_clock);
    if id == DIRECTORY {
        // A node that was away has nothing but these proofs to learn who the nodes are.
        lifecycle = lifecycle.in_generation((*generation).clone());
    }
    own.boot += 1;
    state.set_rules_number(rules);
    let group = group((own, seat), &stored, state, now)?;
    let (is_new, is_empty) =
        (!stored.has_joined, group.replica().raft().log().last() == EntryId::ZERO);
    let alone = merges.map(|it| {
        it.alone(group.replica().into(), own.degraded, &stored.divergence, own.rng.draw())
    });
    let alone = alone.transpose().map_err(|it| StartError::Node(OpenError::Aside(it)))?;
    let book = book_with((members, names), config, (own.id, own.address), stored.applied);
    let blank = || seat.blank.map(|it| First { rules, snapshot: it.to_vec(), clients: Vec::new() });
    let first = own.restored.remove(&id).or_else(blank).filter(|_| generation.number() == 0);
    let mut charter = first.as_ref().map_or_else(
        || Ok(Rules::beginning_with(members, &own.limits, rules)),
        |it| it.charter(members, &own.limits),
    )?;
    let restored = seat.restored.filter(|_| generation.is_first());
    if let Some((bytes, _)) = restored {
        charter.restore(bytes).map_err(|_| StartError::Record)?;
    }
    let mut council = council((own, seat), stored, charter).map_err(StartError::Council)?;
    council.origin = first.as_ref().map(First::digest).or(restored.map(|it| state_digest(it.0)));
    if is_new || is_empty {
        council
            .doubt_node(is_new)
            .map_err(|it| StartError::Council(council_store::OpenError::Folder(it.0)))?;
    }

    if id == DIRECTORY {
        council = council.of_version(own.version);
    } else {
        council.raise_rules_up_to(rules.into());
        if seat.since > Index::ZERO {
            // This node may have had the seat before. Its member of the directory notices a lost disk.
            council.ignore_earlier_councils();
        }
    }

    let inner = GroupCore::new(group, generation, config.ids())
        .calling(names.0.clone())
        .restored(first.map(|it| it.snapshot).or_else(|| restored?.1.map(<[u8]>::to_vec)));
    let driver = Driver::new(&config.node, Degradable { inner, alone }, book);
    let recovered = Recovered { config, names, driver, council, lifecycle, accepted };
    Ok(ServedMember::start(now, recovered, Some(own.clock.clone())))
}

/// The replica begins at the snapshot at which its log begins. A later one may not be certified yet.
fn group<S: Service<Command: Codec>>(
    (own, seat): (&mut Own, &Seat<'_>),
    stored: &Stored,
    state: S,
    now: Now,
) -> Result<Group<S, crate::signing::LogHash>, StartError> {
    let writes: Vec<LogWrite<S::Command>> =
        decode(&stored.log).ok_or(StartError::Node(OpenError::Record))?;
    let base = writes.iter().find_map(|it| match it.0 {
        Write::Rebase { base, .. } => Some(base.snapshot),
        _ => None,
    });
    let first = stored.snapshots.iter().find(|it| Some(it.0) == base).map(|it| (it.0, &it.1[..]));
    let newest = stored.snapshots.iter().max_by_key(|it| (it.0.boundary.index, it.0.boundary.term));
    let (slot, founders) = (seat.config.council.me.number(), seat.voters.bits());
    let membership = Membership {
        slot,
        since: seat.since.number(),
        founders,
        replication_factor: u32::MAX,
        heartbeat_timeout_ms: crate::config::LAN_MS,
    };
    let mut setup =
        store::replica_config(&seat.config.node, membership, own.limits, own.rng.draw());
    // The heartbeats of the directory show whether the node is ready.
    setup.raft.rests = seat.config.node.group.id != DIRECTORY.number();
    (setup.raft.boot, setup.raft.heartbeat) = (own.boot, setup.raft.election_timeout.divided(3));
    let damaged = |it| StartError::Node(OpenError::Recover(it));
    let mut replica = with_growing_log(Replica::recover(setup, state, first).map_err(damaged)?);
    writes
        .iter()
        .try_for_each(|(write, entries)| replica.replay(write, entries))
        .map_err(damaged)?;
    let group = Group::quiescing(replica.with_reserve()).map_err(StartError::Group)?;
    let group = own.wall_clock.start(now, stored.held_back, group, own.has_steady_clock);
    Ok(newest
        .filter(|it| Some(it.0) != base)
        .into_iter()
        .fold(group, |group, it| group.with_snapshot(&it.1)))
}

fn council<S: Service>(
    (own, seat): (&Own, &Seat<'_>),
    stored: Stored,
    rules: S,
) -> Result<council::Member<S>, council_store::OpenError> {
    let number = seat.generation.number();
    let entries = decode::<Entry>(stored.council.get(&number).map_or(&[], |it| it))
        .ok_or(council_store::OpenError::Record)?;
    let states =
        stored.states.into_iter().filter(|it| it.0 == number).map(|it| (it.1, it.2)).collect();
    let read = (council_store::Stored { boot: own.boot, entries, states }, Arc::default());
    // `HybridMember::watch_turn` ends the turns.
    let config = crate::config::council::Config { turn: None, ..seat.config.council.clone() };
    let is_directory = seat.config.node.group.id == DIRECTORY.number();
    let paths = if is_directory { Paths::Never } else { Paths::WithNode };
    let keys = (own.keys.clone(), Arc::clone(&own.roots), paths);
    let member =
        recover_from(&config, seat.generation.beginning(own.has_steady_clock), keys, read, rules)?;
    let seen = stored.seen.iter().filter_map(|(_, it)| postcard::from_bytes(it).ok());
    Ok(member
        .with_seen(seen.collect())
        .with_records(Outbox::Queue(Vec::new()))
        .with_rules_policy(own.policy))
}
