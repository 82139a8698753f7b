//! The replicas of a node: which of them it has, and which of them need a turn.

mod chores;
mod memory;

use super::gate::{Gate, Line, MOST_AT_ONCE};
use super::intake::Intake;
use super::member::{Allowance, AnyMember, Recipe};
use super::origin::Origin;
use super::outlet::Outlet;
use super::port::Unchecked;
use super::replica::Replica;
use super::roll_call::Clearance;
use crate::config::hybrid_cluster::Config;
use crate::group::Stopped;
use crate::group::hybrid::StartError;
use crate::group::hybrid_cluster::annex::life_of;
use crate::group::hybrid_cluster::directory::{DIRECTORY, Directory};
use crate::group::hybrid_cluster::site::Site;
use crate::group::hybrid_cluster::wire::{Carried, Item};
use crate::server::Io;
use crate::service::rules::Edition;
use crate::sorted::{SortedMap, SortedSet};
use crate::storage::asides::Records;
use crate::storage::hybrid_replica::{self, Place, Store};
use quorate::id::{GroupId, Members, Slot};
use quorate::time::{Instant, Now, Span};
use std::sync::Arc;

/// For how long the groups share each turn after two of them have had requests.
const SHARING: Span = Span::millis(100);

/// How many requests the groups with work then share in a turn, and the least that each takes.
const REQUESTS: usize = 256;
const LEAST_SHARE: usize = 16;

/// If more than `FEW` groups have had work in a turn, or one waits to ask for votes, the next one begins at least this long after it. More packets then share a frame and a
/// batch of signatures.
const PACE: Span = Span::millis(1);
const FEW: usize = 4;
/// The same while many councils have work.
const LOADED_PACE: Span = Span::millis(4);
/// While many groups are awake, the pause is as long as a round trip to the other nodes, up to this time. Each group then handles several
/// answers in one turn. So nodes that are short of processor time save some, and nodes that answer at once lose no time.
const LONGEST_PACE: Span = Span::millis(8);
/// The same while each group has several requests at a time. With single requests, so long a pause would leave the processor idle.
pub(super) const PACE_OF_BATCHES: Span = Span::millis(16);

/// After a turn in which so many groups have had work, the groups [save messages](Allowance::thrift) for this time.
const THRIFT: (usize, Span) = (32, Span::millis(100));

/// The heartbeats of so many groups overload no node.
const FEW_AWAKE: usize = 16;

/// How many groups start in one turn. A start takes about a millisecond, and the messages of the others wait meanwhile.
const STARTS: usize = 4;

/// A group takes the rules of the directory once it has used so many seats, or [needs them](AnyMember::needs_rules). Until then rules 7 change nothing in
/// it, and a raise costs an epoch.
const RAISES_AT: usize = Members::MOST - 4;
/// The time between the raises of two groups: on a node with little work, and on one that is loaded.
const BETWEEN_RAISES: [Span; 2] = [Span::millis(100), Span::secs(1)];
/// That time is shorter by this factor if the clients of a group may wait for a version.
const HASTE: u64 = 20;

struct Entry {
    replica: Replica,
    /// Its places in the queues.
    timers: [Option<Instant>; 2],
    awaits: Option<u64>,
}

pub(super) struct Groups {
    config: Config,
    recipe: Arc<dyn Recipe>,
    /// The newest state that the node's replica of the directory has had. That replica goes back to older ones after a restart.
    pub(super) directory: Directory,
    /// Whether its clients or addresses have changed, until the node has followed.
    pub(super) is_amended: bool,
    /// The number of the record with that state, and the version that is durable until that record is.
    copy: (u64, u64),
    /// The highest rules number that its charter has had. All nodes know those rules.
    rules: Edition,
    /// The version that it has, or is about to have.
    expected_version: u32,
    /// The groups that wait to take these rules, and when the next one may. All nodes take them in the same order: each has
    /// a flag that says whether it is idle.
    to_raise: SortedSet<(bool, GroupId)>,
    raise_at: Instant,
    all: SortedMap<GroupId, Box<Entry>>,
    stirred: SortedSet<GroupId>,
    /// The groups that have not heard yet that a node has fallen silent or has returned.
    untold: Line,
    /// By the node's clock, and by that of the councils.
    timers: [SortedSet<(Instant, GroupId)>; 2],
    /// By the number of the record that each group waits for.
    awaited: SortedSet<(u64, GroupId)>,
    pub(super) gate: Gate,
    pub(super) intake: Intake,
    /// The group of the last request of a client, and until when the groups share each turn.
    asked: (GroupId, Instant),
    /// How many requests each group takes in this turn.
    share: usize,
    /// How many groups have had work in it.
    served: usize,
    thrift_until: Instant,
    sweep_at: Instant,
    sweep_from: GroupId,
}

fn kept_line(group: GroupId) -> String {
    format!(
        "this node no longer has group {group}, and keeps changes that it has taken there without a quorum; unless that is done, stop \
         the node and run `quorate data merge --config FILE`"
    )
}

impl Groups {
    /// The replicas that the node's copy of the directory has on this node, with their records. None of them has started.
    pub(super) fn open(
        (io, out): (&mut Io, &mut Outlet),
        (config, joins): (Config, bool),
        [of_directory, recipe]: [Arc<dyn Recipe>; 2],
        (directory, records): (Directory, Records),
    ) -> Result<Self, StartError> {
        let mut records = hybrid_replica::by_replica(records);
        let mut open = |group, place| {
            Store::open(group, place, records.remove(&(group, place)).unwrap_or_default())
                .ok_or(StartError::Record)
        };
        let origin = Origin::File { config: Box::new(config.directory.clone()), joins };
        let first =
            Replica::new(DIRECTORY, of_directory, origin, open(DIRECTORY, (Slot::new(0), 0))?);
        let timeout = super::election_timeout(&config);
        let gate = Gate::new(
            io.now.mono,
            out.own.clock.clone(),
            [config.directory.council.timeout, timeout],
        );
        let (all, stirred, timers, awaited) = Default::default();
        let mut it = Self {
            intake: Intake::new(timeout),
            config,
            recipe,
            directory,
            is_amended: false,
            copy: (0, 0),
            rules: Edition::default(),
            expected_version: 1,
            to_raise: SortedSet::default(),
            raise_at: Instant::ORIGIN,
            all,
            stirred,
            untold: Line::default(),
            timers,
            awaited,
            gate,
            asked: (DIRECTORY, Instant::ORIGIN),
            share: usize::MAX,
            served: 0,
            thrift_until: Instant::ORIGIN,
            sweep_at: Instant::ORIGIN,
            sweep_from: DIRECTORY,
        };
        it.add(DIRECTORY, first);
        for (group, place) in it.seats(out) {
            it.found(group, place, open(group, place)?);
            it.get_mut(group).into_iter().for_each(|it| it.clearance = Clearance::Awaited);
        }
        for ((group, place), records) in records {
            let (store, _) = Store::open(group, place, records).ok_or(StartError::Record)?;
            if store.has_unmerged && !it.directory.removed.contains(&group) {
                io.warn(kept_line(group));
            }
            store.erase(&mut out.journal);
        }
        it.get_mut(DIRECTORY).map_or(Ok(()), |it| it.try_start(io, out))?;
        Ok(it)
    }

    /// The version of the directory that no restart takes back.
    pub(super) const fn stored_version(&self, out: &Outlet) -> u64 {
        if out.journal.durable >= self.copy.0 { self.directory.version } else { self.copy.1 }
    }

    /// The place of this node in each group that has it.
    fn seats(&self, out: &Outlet) -> SortedMap<GroupId, Place> {
        let key = out.own.keys.public();
        let me = self
            .directory
            .nodes
            .iter()
            .find(|it| it.1.id == out.own.id.node && it.1.key == key)
            .map(|it| *it.0);
        self.directory
            .groups
            .iter()
            .filter_map(|(group, it)| Some((*group, (it.slot_of(me?)?, life_of(it.generation)))))
            .collect()
    }

    fn found(&mut self, group: GroupId, (slot, _): Place, stored: (Store, hybrid_replica::Stored)) {
        if let Some(site) = Site::of(&self.config, &self.directory, group, slot) {
            self.add(
                group,
                Replica::new(
                    group,
                    Arc::clone(&self.recipe),
                    Origin::Directory(Box::new(site)),
                    stored,
                ),
            );
        }
    }

    fn add(&mut self, group: GroupId, replica: Replica) {
        self.all.insert(group, Box::new(Entry { replica, timers: [None; 2], awaits: None }));
        self.stirred.insert(group);
    }

    /// Follows a newer state of the node's replica of the directory. No other word makes the node take or drop a replica (K2).
    fn follow_directory(&mut self, io: &mut Io, out: &mut Outlet) {
        self.rules = self.member(DIRECTORY).map_or(self.rules, AnyMember::rules).join(self.rules);
        self.expected_version =
            self.member(DIRECTORY).map_or(1, AnyMember::expected_version).max(self.rules.version);
        let state = self.member(DIRECTORY).and_then(|it| it.state().downcast_ref::<Directory>());
        let Some(newer) = state.filter(|it| it.version > self.directory.version).cloned() else {
            return;
        };
        let stored = self.stored_version(out);
        let before = std::mem::replace(&mut self.directory, newer);
        self.directory.annex.staged = Vec::new();
        // Before the records of the replicas, so that no crash leaves these without it.
        out.journal.write(hybrid_replica::DIRECTORY, true, self.directory.to_copy());
        self.copy = (out.journal.issued, stored);
        let (was, is) = (&before.annex, &self.directory.annex);
        let is_amended = was.clients != is.clients || was.left != is.left;
        self.is_amended |= is_amended;
        let seats = self.seats(out);
        let gone = self
            .iter()
            .filter(|(group, it)| *group != DIRECTORY && seats.get(group) != Some(&it.place()));
        for group in Vec::from_iter(gone.map(|it| it.0)) {
            let Some(mut it) = self.all.remove(&group) else { continue };
            self.gate.note(group, false);
            self.gate.note_leaderless(group, false);
            self.timers
                .iter_mut()
                .zip(&mut it.timers)
                .for_each(|(queue, it)| requeue(queue, group, it, None));
            requeue(&mut self.awaited, group, &mut it.awaits, None);
            if it.replica.remove(io, out) && !self.directory.removed.contains(&group) {
                io.warn(kept_line(group));
            }
        }
        for (group, place) in seats {
            match self.all.get_mut(&group) {
                Some(_) if !is_amended && before.about(group) == self.directory.about(group) => {}
                Some(it) => {
                    Site::of(&self.config, &self.directory, group, place.0)
                        .into_iter()
                        .for_each(|site| it.replica.relocate(site));
                    self.stirred.insert(group);
                }
                None => {
                    Store::open(group, place, Records::new())
                        .into_iter()
                        .for_each(|it| self.found(group, place, it));
                    let new = self
                        .get_mut(group)
                        .filter(|it| it.site().is_some_and(|it| it.placement.is_full()));
                    new.into_iter().for_each(|it| it.ask_for_leftovers(out));
                }
            }
        }
    }

    pub(super) fn get(&self, group: GroupId) -> Option<&Replica> {
        self.all.get(&group).map(|it| &it.replica)
    }

    /// The replica, which takes a turn afterwards.
    pub(super) fn get_mut(&mut self, group: GroupId) -> Option<&mut Replica> {
        let it = self.all.get_mut(&group)?;
        self.stirred.insert(group);
        Some(&mut it.replica)
    }

    /// Passes an item of another node to a replica, which takes a turn afterwards unless it can wait. As [`Replica::receive`].
    pub(super) fn receive(
        &mut self,
        io: &Io,
        out: &mut Outlet,
        node: Slot,
        (group, carried, bytes): Item<'_>,
    ) -> Option<Unchecked> {
        let replica = &mut self.all.get_mut(&group)?.replica;
        let unchecked = replica.receive(io, out, node, (carried, bytes));
        if !(matches!(carried, Carried::Packet(_)) && replica.can_wait()) {
            self.stirred.insert(group);
        }
        unchecked
    }

    /// The replica of the directory, for what needs no turn.
    pub(super) fn of_directory(&mut self) -> Option<&mut Replica> {
        self.all.get_mut(&DIRECTORY).map(|it| &mut it.replica)
    }

    pub(super) fn member(&self, group: GroupId) -> Option<&dyn AnyMember> {
        self.get(group)?.member()
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (GroupId, &Replica)> + Clone {
        self.all.iter().map(|(group, it)| (*group, &it.replica))
    }

    pub(super) fn for_each(&mut self, change: impl Fn(&mut Replica)) {
        self.all.values_mut().for_each(|it| change(&mut it.replica));
        self.stirred.extend(self.all.keys());
    }

    /// Tells each replica, by its group and its life, whether it may run.
    pub(super) fn clear(
        &mut self,
        io: &mut Io,
        out: &mut Outlet,
        of: impl Fn((GroupId, u32)) -> Clearance,
    ) {
        for (group, replica) in
            self.all.iter_mut().map(|it| (it.0, &mut it.1.replica)).filter(|it| *it.0 != DIRECTORY)
        {
            if replica.clear(io, out, of((*group, replica.place().1))) {
                self.stirred.insert(*group);
            }
        }
    }

    /// Notes a client's request for a group.
    pub(super) fn note_asked(&mut self, now: Instant, group: GroupId) {
        if group != self.asked.0 {
            self.asked = (group, now.after(SHARING));
        }
    }

    /// As [`Gate::may_begin`].
    pub(super) fn may_begin(&mut self, group: GroupId, node: Slot) -> bool {
        group == DIRECTORY || (self.all.contains_key(&group) && self.gate.may_begin(group, node))
    }

    /// The least time from the beginning of the last turn to that of the next.
    pub(super) fn pace(&self, now: Instant, round_trip: impl FnOnce() -> Span) -> Span {
        let longest = if self.intake.has_batches(now) { PACE_OF_BATCHES } else { LONGEST_PACE };
        match self.served {
            _ if self.is_loaded() => LOADED_PACE,
            0..=FEW if !self.gate.has_candidates() => Span::ZERO,
            _ if self.may_overload() => round_trip().clamp(PACE, longest),
            _ => PACE,
        }
    }

    fn is_loaded(&self) -> bool {
        self.gate.is_loaded()
    }

    /// Whether the groups send enough to overload a slow node. The signed messages of a single council can.
    pub(super) fn may_overload(&self) -> bool {
        self.timers[0].len() + self.gate.candidates() > FEW_AWAKE || self.gate.has_busy_councils()
    }

    /// Call this first in each step.
    pub(super) fn pass(&mut self, now: Instant) {
        self.gate.pass(now);
    }

    /// Gives a turn to each group that has a reason. The `silent` nodes are not heard.
    pub(super) fn turn(
        &mut self,
        io: &mut Io,
        out: &mut Outlet,
        silent: Members,
    ) -> Result<(), Stopped> {
        if self.stirred.len() >= THRIFT.0 {
            self.thrift_until = io.now.mono.after(THRIFT.1);
        }
        self.raise_next(io.now);
        let acknowledged = self.acknowledge(io, out);
        self.stir_due(io.now);
        if out.own.log_budget.is_due(io.now.mono) {
            self.look_at_memory(io.now.mono, out);
        }
        self.served = self.stirred.len() + acknowledged;
        let share = (REQUESTS / self.stirred.len().max(2)).max(LEAST_SHARE);
        self.share = if io.now.mono < self.asked.1 { share } else { usize::MAX };
        while let Some(group) = self.stirred.pop_first() {
            let is_directory = group == DIRECTORY;
            self.turn_of(
                group,
                (io, out),
                (
                    Allowance {
                        work: is_directory,
                        campaign: is_directory,
                        ..Allowance::default()
                    },
                    silent,
                ),
            )?;
            if is_directory {
                self.follow_directory(io, out);
                if self.rules.version > out.own.version {
                    let why = format!(
                        "the cluster has version {} of the application, and this program has version {}; start the newer program",
                        self.rules.version, out.own.version
                    );
                    return Err(Stopped::for_good(why));
                }
            }
        }
        let mut campaigns = if self.is_loaded() { STARTS } else { 1 };
        while campaigns > 0
            && let Some(group) = self.gate.next_candidate()
        {
            campaigns -= usize::from(self.campaign(group, (io, out), silent)?);
        }
        let mut starts = 0;
        for _ in 0..MOST_AT_ONCE {
            let Some(group) = (starts < STARTS).then(|| self.gate.admit()).flatten() else { break };
            // Commands that begin together share their signatures.
            starts += usize::from(self.member(group).is_none() || !out.own.roots.allows_paths());
            self.turn_of(
                group,
                (io, out),
                (Allowance { work: true, ..Allowance::default() }, silent),
            )?;
        }
        Ok(())
    }

    /// Lets a group that has waited in line ask for votes. Returns `false` if it has heard a leader meanwhile.
    fn campaign(
        &mut self,
        group: GroupId,
        (io, out): (&mut Io, &mut Outlet),
        silent: Members,
    ) -> Result<bool, Stopped> {
        let now = io.now.mono;
        let campaign = self.member(group).is_some_and(|it| it.wants_election(now));
        self.turn_of(group, (io, out), (Allowance { campaign, ..Allowance::default() }, silent))?;
        if campaign && self.member(group).is_some_and(|it| !it.is_cut_off()) {
            self.gate.elections.take(now, group);
        }
        Ok(campaign)
    }

    fn raise_next(&mut self, now: Now) {
        if now.mono >= self.raise_at
            && let Some((is_idle, group)) = self.to_raise.pop_first()
        {
            self.to_raise.remove(&(true, group));
            let haste = if is_idle || self.rules.version == 1 { 1 } else { HASTE };
            self.raise_at =
                now.mono.after(BETWEEN_RAISES[usize::from(self.is_loaded())].divided(haste));
            let member = self.all.get_mut(&group).and_then(|it| it.replica.member_mut());
            member.into_iter().for_each(|it| it.raise_rules(now, self.rules));
            self.stirred.insert(group);
        }
    }

    fn turn_of(
        &mut self,
        group: GroupId,
        (io, out): (&mut Io, &mut Outlet),
        (may, silent): (Allowance, Members),
    ) -> Result<(), Stopped> {
        let how = (
            Allowance {
                gather: group != DIRECTORY && self.gate.is_loaded(),
                requests: self.share,
                thrift: group != DIRECTORY && io.now.mono < self.thrift_until,
                version: self.expected_version,
                doubt: group == DIRECTORY || !self.intake.is_crowded(io.now.mono),
                ..may
            },
            silent,
        );
        let Some(Entry { replica, timers, awaits }) = self.all.get_mut(&group).map(Box::as_mut)
        else {
            self.gate.note(group, false);
            return Ok(());
        };
        if replica.has_used_seats(RAISES_AT) {
            replica.member_mut().into_iter().for_each(|it| it.raise_rules(io.now, self.rules));
        }
        replica.turn(io, out, how)?;
        out.observer.follow(io.now.mono, group, replica.member().map(AnyMember::raft));
        if let Some(it) = replica.member().filter(|it| it.needs_rules(self.rules)) {
            let is_idle = self.rules.version > 1 && !it.has_clients();
            self.to_raise.insert((is_idle, group));
        }
        let (mut deadlines, wants_election) = (
            replica.deadlines(),
            replica.member().is_some_and(|it| it.wants_election(io.now.mono)),
        );
        self.gate
            .elections
            .note(group, || !wants_election && replica.member().is_some_and(is_electing));
        if wants_election {
            let is_cut_off = replica.member().is_some_and(AnyMember::is_cut_off);
            self.gate.for_votes[usize::from(is_cut_off)].join(group);
            deadlines[0] = None;
        }
        for ((queue, timer), at) in self.timers.iter_mut().zip(timers).zip(deadlines) {
            requeue(queue, group, timer, at);
        }
        requeue(&mut self.awaited, group, awaits, replica.awaits(out.journal.durable));
        let connected = replica.member().filter(|it| !it.is_cut_off());
        let is_busy = connected.is_some_and(AnyMember::is_busy);
        self.gate.note(group, is_busy);
        self.gate.note_leaderless(
            group,
            !is_busy && connected.is_some_and(|it| it.raft().leader().is_none()),
        );
        if replica.may_start() || replica.member().is_some_and(AnyMember::holds_commands) {
            self.gate.for_work.join(group);
        }
        Ok(())
    }

    /// When a group needs a turn, if nothing arrives. `durable` counts the durable records.
    pub(super) fn deadline(&self, durable: u64) -> Instant {
        let is_due = !self.stirred.is_empty()
            || !self.untold.is_empty()
            || self.intake.has_line()
            || self.awaited.first().is_some_and(|it| it.0 <= durable);
        let [own, of_councils] = self.timers.each_ref().map(|it| it.first().map(|it| it.0));
        let times = [
            is_due.then_some(Instant::ORIGIN),
            own,
            of_councils.map(|it| self.gate.when(it)),
            self.gate.deadline(),
            self.to_raise.first().map(|_| self.raise_at),
        ];
        times.into_iter().flatten().fold(self.sweep_at, Instant::min)
    }
}

/// Whether a member waits for a leader, or for its first commit.
fn is_electing(member: &dyn AnyMember) -> bool {
    let raft = member.raft();
    raft.leader().is_none() || raft.log().term_at(raft.commit()) != Some(raft.term())
}

/// Moves a group from its present place in a queue to the next one.
fn requeue<T: Ord + Copy>(
    queue: &mut SortedSet<(T, GroupId)>,
    group: GroupId,
    present: &mut Option<T>,
    next: Option<T>,
) {
    if *present != next {
        if let Some(before) = std::mem::replace(present, next) {
            queue.remove(&(before, group));
        }
        queue.extend(next.map(|it| (it, group)));
    }
}
