//! Keeps hundreds of groups from overloading their node. Under overload all of them would miss their timeouts, and each would elect a
//! leader and change its primary, which costs more. Three limits prevent that:
//!
//! 1. A group that starts, or that has a critical command or a wish while it is idle, waits in line while others work. A group that another node
//!    has begun does not wait, but each node can begin only a limited number at a time.
//! 2. While more than a few councils have work, their [clock](CouncilClock) runs slow by that factor. So after a
//!    partition, all of them together sign no more than those few would. Long [round trips](super::round_trips) slow it further.
//! 3. Only a few groups hold an election at a time. Groups that lack too many nodes come last, because they
//!    ask again and again.

use super::places::Places;
use crate::group::hybrid::CouncilClock;
use crate::sorted::{SortedMap, SortedSet};
use quorate::id::{GroupId, Slot};
use quorate::time::{Instant, Span};
use std::collections::VecDeque;

/// How many groups are admitted at a time.
const AT_ONCE: usize = 16;
/// How many groups another node can begin here at a time. It is more than a correct node admits, because that node may be ahead.
const OF_A_NODE: usize = 2 * AT_ONCE;
/// Both limits are so many times higher once the groups share signatures: the more of them work, the less each costs.
const WIDE: usize = 3;
pub(super) const MOST_AT_ONCE: usize = WIDE * AT_ONCE;
/// How many are admitted while more than `LONG_LINE` groups wait for an election. That costs far less than the epoch for which they wish.
const BESIDE_ELECTIONS: usize = 4;
const LONG_LINE: usize = 64;
/// How many groups hold an election at a time on a LAN, and for how many election timeouts each counts at most.
const ELECTIONS: (usize, u64) = (8, 4);
/// For how many councils with work their clock runs at full speed.
const FEW: usize = 8;

/// Groups in the order in which they have come.
#[derive(Default)]
pub(super) struct Line {
    order: VecDeque<GroupId>,
    all: SortedSet<GroupId>,
}

impl Line {
    pub(super) fn join(&mut self, group: GroupId) {
        if self.all.insert(group) {
            self.order.push_back(group);
        }
    }

    pub(super) fn next(&mut self) -> Option<GroupId> {
        let group = self.order.pop_front()?;
        self.all.remove(&group);
        Some(group)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.order.is_empty()
    }
}

pub(super) struct Gate {
    pub(super) for_work: Line,
    /// The groups that may have a quorum, and the others.
    pub(super) for_votes: [Line; 2],
    /// Each lasts until a leader has committed an entry. With too many, each new leader would hear its followers too late, and step down.
    pub(super) elections: Places,
    /// By the clock of the councils. If groups usually outlasted their places, more and more of them would have work.
    admitted: Places,
    width: usize,
    /// By what factor long round trips slow the clock of the councils.
    delay: u64,
    /// The groups that have work because of a request from another node, each with that node.
    begun: SortedMap<GroupId, Slot>,
    busy: SortedSet<GroupId>,
    /// The groups that lack only an election. With long timeouts few of them are in line.
    leaderless: SortedSet<GroupId>,
    clock: CouncilClock,
    now: Instant,
}

impl Gate {
    /// For groups with these timeouts of PBFT and of Raft.
    pub(super) fn new(now: Instant, clock: CouncilClock, [patience, timeout]: [Span; 2]) -> Self {
        let (for_work, for_votes, begun, busy, leaderless) = Default::default();
        let elections =
            Places::new(Places::scaled(ELECTIONS.0, timeout), timeout.times(ELECTIONS.1));
        let admitted = Places::new(AT_ONCE, patience);
        Self {
            for_work,
            for_votes,
            elections,
            admitted,
            width: 1,
            delay: 1,
            begun,
            busy,
            leaderless,
            clock,
            now,
        }
    }

    /// Says that the groups share signatures.
    pub(super) const fn widen(&mut self) {
        self.width = WIDE;
    }

    /// Says by what factor the election timeout is longer than the configured one. A council retransmits after about two heartbeat
    /// intervals, so half of that factor keeps it from repeating messages that are still on their way.
    pub(super) fn stretch(&mut self, factor: u64) {
        (self.elections.stretch, self.delay) = (factor, (factor / 2).max(1));
    }

    /// Whether so many councils have work that they should save signatures rather than time.
    pub(super) fn is_loaded(&self) -> bool {
        self.busy.len() + self.for_work.order.len() > FEW / 2
    }

    pub(super) fn has_busy_councils(&self) -> bool {
        !self.busy.is_empty()
    }

    /// By what factor the clock of the councils is slow, as a multiple of `FEW`.
    fn slowness(&self) -> u64 {
        self.busy.len().max(FEW) as u64 * self.delay
    }

    /// Call this before a council reads its clock.
    pub(super) fn pass(&mut self, now: Instant) {
        let passed = now.since(std::mem::replace(&mut self.now, now));
        self.clock.lose(passed.minus(passed.times(FEW as u64).divided(self.slowness())));
    }

    /// What the clock of the councils reads.
    pub(super) fn council_time(&self) -> Instant {
        self.now.before(self.clock.lag())
    }

    /// When it will read this, if the number of busy groups stays.
    pub(super) fn when(&self, council_time: Instant) -> Instant {
        match council_time.since(self.council_time()) {
            Span::ZERO => Instant::ORIGIN,
            left => self.now.after(left.times(self.slowness()).divided(FEW as u64)),
        }
    }

    /// Notes whether the council of a group has work.
    pub(super) fn note(&mut self, group: GroupId, is_busy: bool) {
        if is_busy {
            self.busy.insert(group);
        } else {
            self.busy.remove(&group);
            self.admitted.note(group, || false);
            self.begun.remove(&group);
        }
    }

    /// Notes whether a group lacks a leader that an election could give it.
    pub(super) fn note_leaderless(&mut self, group: GroupId, is_leaderless: bool) {
        if is_leaderless {
            self.leaderless.insert(group);
        } else {
            self.leaderless.remove(&group);
        }
    }

    /// Whether a request from this node may give the group work. Otherwise it counts as lost, and a correct node sends it again. A
    /// liar could otherwise slow the clock of all councils with one wish in each group.
    pub(super) fn may_begin(&mut self, group: GroupId, node: Slot) -> bool {
        if self.busy.contains(&group) || self.begun.contains_key(&group) {
            return true;
        }
        let has_room =
            self.begun.values().filter(|it| **it == node).count() < self.width * OF_A_NODE;
        self.begun.extend(has_room.then_some((group, node)));
        has_room
    }

    /// Admits the next group, if there is room.
    pub(super) fn admit(&mut self) -> Option<GroupId> {
        let now = self.council_time();
        self.admitted.count =
            if self.lacks_leaders() { BESIDE_ELECTIONS } else { self.width * AT_ONCE };
        let group = self.admitted.has_room(now).then(|| self.for_work.next())??;
        self.admitted.take(now, group);
        Some(group)
    }

    /// The next group that may ask for votes.
    pub(super) fn next_candidate(&mut self) -> Option<GroupId> {
        self.elections.has_room(self.now).then(|| self.for_votes.iter_mut().find_map(Line::next))?
    }

    /// Whether many groups wait for an election that they may win.
    pub(super) fn lacks_leaders(&self) -> bool {
        self.for_votes[0].order.len().max(self.leaderless.len()) > LONG_LINE
    }

    /// How many groups wait to ask for votes.
    pub(super) fn candidates(&self) -> usize {
        self.for_votes.iter().map(|it| it.order.len()).sum()
    }

    /// Whether a group waits to ask for votes.
    pub(super) fn has_candidates(&self) -> bool {
        !self.for_votes.iter().all(Line::is_empty)
    }

    /// When the next group leaves a line at the latest.
    pub(super) fn deadline(&self) -> Option<Instant> {
        let work = (!self.for_work.is_empty()).then(|| self.when(self.admitted.deadline()));
        crate::group::earlier(work, self.has_candidates().then(|| self.elections.deadline()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn at(millis: u64) -> Instant {
        Instant::from_micros(1_000 * millis)
    }

    fn gate() -> Gate {
        Gate::new(at(0), CouncilClock::new(), [Span::secs(1), Span::millis(150)])
    }

    #[test]
    fn a_group_waits_until_an_earlier_one_is_done_or_has_had_its_time() {
        let mut gate = gate();
        (1..=100).chain([1]).for_each(|it| gate.for_work.join(GroupId::new(it)));
        let admit = |gate: &mut Gate| std::iter::from_fn(|| gate.admit()).count();
        assert_eq!((admit(&mut gate), gate.deadline()), (AT_ONCE, Some(at(1_000))));
        gate.note(GroupId::new(2), false);
        assert_eq!(admit(&mut gate), 1);
        gate.pass(at(1_000));
        assert_eq!(admit(&mut gate), AT_ONCE);
        assert_eq!(gate.for_work.order.len(), 99 - 2 * AT_ONCE);
    }

    #[test]
    fn one_node_begins_work_in_a_limited_number_of_groups() {
        let (mut gate, [liar, other]) = (gate(), [1, 2].map(Slot::new));
        let begun = (1..=100).filter(|it| gate.may_begin(GroupId::new(*it), liar)).count();
        assert_eq!(begun, OF_A_NODE);
        assert!(gate.may_begin(GroupId::new(1), liar) && gate.may_begin(GroupId::new(99), other));
        gate.note(GroupId::new(1), false);
        assert_eq!([98, 97].map(|it| gate.may_begin(GroupId::new(it), liar)), [true, false]);
    }

    #[test]
    fn the_clock_of_the_councils_is_slow_only_while_many_have_work() {
        let mut gate = gate();
        (1..=FEW as u64).for_each(|it| gate.note(GroupId::new(it), true));
        gate.pass(at(1_000));
        assert_eq!(gate.council_time(), at(1_000));
        (1..=10 * FEW as u64).for_each(|it| gate.note(GroupId::new(it), true));
        assert_eq!(gate.when(at(1_100)), at(2_000));
        gate.pass(at(2_000));
        assert_eq!(gate.council_time(), at(1_100));
    }
}
