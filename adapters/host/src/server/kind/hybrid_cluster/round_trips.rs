//! Measures the round trips to the other nodes while this one has much to do, so that Raft's timers can follow them.
//!
//! With fixed timers an overload would sustain itself. A group does not quiesce while each heartbeat leaves before the last one is
//! answered, and it loses its leader once a round trip outlasts the election timeout. Both cause more messages, and so longer round trips.
//!
//! A group follows the round trip within which a *quorum* answers. So Byzantine nodes cannot slow its timers by answering late,
//! as long as at most `f` of its members are Byzantine or down. More could stop the group in any case.
//!
//! So the followers of a single distant or slow node keep their usual timeouts. The answer to a probe therefore says which round trip the
//! timers of its sender follow at least. A leader that pauses to save messages goes by these answers.

use super::line_delay::LineDelay;
use crate::sorted::SortedMap;
use quorate::id::{GroupId, Members, Slot};
use quorate::quorum;
use quorate::time::{Instant, Span};

/// A probe is a question to this group, with the time as its number. No such group exists, so earlier releases ignore it.
pub(super) const PROBED: GroupId = GroupId::new(u64::MAX);
/// An election timeout lasts for at least so many round trips.
const ROUND_TRIPS: u64 = 4;
/// It is at most so many times the configured one.
const MOST_STRETCH: u64 = 32;
/// In each heartbeat interval, the longest recent round trip shrinks by itself divided by this. After two quick answers it halves.
const DECAY: u64 = 16;

/// The timers of a group.
#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub(super) struct Timing {
    pub(super) election_timeout: Span,
    /// The election timeout in a term whose leader has never been silent. It also follows the [wait in line](LineDelay).
    pub(super) beside_leader: Span,
    /// How many times the configured one [`ROUND_TRIPS`] take, rounded down.
    pub(super) stretch: u64,
    /// How long the next heartbeat may wait for the answers to the last one.
    pub(super) longest_round: Span,
    /// How long a leader may be silent without a follower starting an election.
    pub(super) longest_pause: Span,
}

/// A node that answers probes.
#[derive(Default)]
struct Peer {
    /// The last two round trips, and whether the newer one is yet to count for the peak.
    last: [Span; 2],
    is_new: bool,
    peak: Span,
    /// Since when an answer is missing.
    awaited_since: Option<Instant>,
    /// The peak, or the time for which an answer has been missing.
    longest: Span,
    /// Its [least round trip](RoundTrips::least). A node of an earlier release tells none.
    told: Span,
}

impl Peer {
    fn usual(&self) -> Span {
        self.peak.min(self.last[0]).min(self.last[1])
    }
}

pub(super) struct RoundTrips {
    /// The configured election timeout.
    timeout: Span,
    peers: SortedMap<Slot, Peer>,
    silent: Members,
    pub(super) line: LineDelay,
    /// Whether any round trip is long enough to matter. Probes then go on, so that a lost one counts only briefly.
    is_slow: bool,
    probed_at: Instant,
    look_at: Instant,
    /// The last timing of this turn, and for which nodes it is. Most groups have the same.
    timed: Option<(Members, Timing)>,
}

impl RoundTrips {
    pub(super) fn new(timeout: Span) -> Self {
        let (peers, silent, line, is_slow, probed_at, look_at) = Default::default();
        Self { timeout, peers, silent, line, is_slow, probed_at, look_at, timed: None }
    }

    /// Takes the answer to the probe with this number.
    pub(super) fn hear(&mut self, now: Instant, node: Slot, number: u64, told: &[u8]) {
        let (sent, it) = (Instant::from_micros(number), self.peers.entry(node).or_default());
        (it.last, it.is_new) = ([it.last[1], now.since(sent)], true);
        it.told = Span::micros(told.first_chunk().map_or(0, |it| u64::from_le_bytes(*it)));
        self.timed = None;
        it.awaited_since = (sent < self.probed_at).then(|| sent.after(self.timeout.divided(3)));
    }

    /// The answer to a probe: the round trip that every group of this node follows at least. A quorum needs two other nodes or more.
    pub(super) fn least(&self) -> [u8; 8] {
        let heard = self.peers.iter().filter(|it| !self.silent.contains(*it.0));
        let mut all = Vec::from_iter(heard.map(|it| it.1.usual()));
        all.sort_unstable();
        let least = all.get(1).copied().unwrap_or_default();
        least.max(self.line.told()).as_micros().to_le_bytes()
    }

    /// Begins a turn. Returns the number of a probe, if all nodes but the `silent` ones should get one.
    pub(super) fn turn(&mut self, now: Instant, has_work: bool, silent: Members) -> Option<u64> {
        let (looks, most) = (now >= self.look_at, self.timeout.times(MOST_STRETCH));
        let probes = looks && (has_work || self.is_slow);
        for (node, it) in &mut self.peers {
            if looks {
                let shown = if std::mem::take(&mut it.is_new) { it.last[1] } else { Span::ZERO };
                let is_quick = it.last.iter().all(|it| it.times(ROUND_TRIPS) <= self.timeout);
                it.peak = it
                    .peak
                    .minus(it.peak.divided(if is_quick { 2 } else { DECAY }))
                    .max(shown.min(most));
            }
            it.awaited_since =
                it.awaited_since.or(probes.then_some(now)).filter(|_| !silent.contains(*node));
            let missing = it.awaited_since.map_or(Span::ZERO, |at| now.since(at));
            // After so long the node may not hear this one, or may run an earlier release.
            it.longest = if missing > most { it.peak } else { it.peak.max(missing) };
        }
        let longest = self.peers.values().map(|it| it.longest).fold(self.line.kept(), Span::max);
        self.is_slow = longest.times(ROUND_TRIPS) > self.timeout;
        self.silent = silent;
        self.timed = None;
        self.look_at = if looks { now.after(self.timeout.divided(3)) } else { self.look_at };
        self.probed_at = if probes { now } else { self.probed_at };
        probes.then(|| now.as_micros())
    }

    /// The timers of a group whose other members are on these nodes.
    pub(super) fn timing(&mut self, others: impl FnOnce() -> Members) -> Timing {
        if !self.is_slow {
            return Timing {
                election_timeout: self.timeout,
                beside_leader: self.timeout,
                stretch: 1,
                longest_round: Span::ZERO,
                longest_pause: Span::ZERO,
            };
        }
        let others = others();
        let known = self.timed.filter(|it| it.0 == others).map(|it| it.1);
        let timing = known.unwrap_or_else(|| self.stretched(others));
        self.timed = Some((others, timing));
        timing
    }

    fn stretched(&self, others: Members) -> Timing {
        let longest = self.of_quorum(others, |it| it.longest);
        let election_timeout = self.timeout_for(longest);
        let stretch = longest.times(ROUND_TRIPS).as_micros() / self.timeout.as_micros();
        // The followers may not have noticed a single long round trip, and then still expect their heartbeats.
        let usual = self.usual(others);
        let told = |node| self.peers.get(&node).map_or(Span::ZERO, |it| it.told);
        let own = usual.max(self.line.told());
        let shortest = others.minus(self.silent).iter().map(told).fold(own, Span::min);
        Timing {
            election_timeout,
            beside_leader: self.timeout_for(longest.max(self.line.kept())),
            stretch: stretch.clamp(1, MOST_STRETCH),
            longest_round: usual.times(2).min(election_timeout.divided(2)),
            longest_pause: self.timeout_for(shortest).divided(2),
        }
    }

    /// The election timeout with this round trip. What [`ROUND_TRIPS`] take beyond the configured timeout counts twice. A leader can then
    /// wait for the next command of a client, which comes after about three round trips, and so need not quiesce and wake in between.
    fn timeout_for(&self, round_trip: Span) -> Span {
        let excess = round_trip.times(ROUND_TRIPS).minus(self.timeout);
        self.timeout.plus(excess.times(2)).min(self.timeout.times(MOST_STRETCH))
    }

    /// The round trip to a quorum of these nodes, unless only the last one was long.
    pub(super) fn usual(&self, others: Members) -> Span {
        self.of_quorum(others, Peer::usual)
    }

    /// The longest recent round trip to a quorum of these nodes. Missing answers do not count, or dead nodes would never seem silent.
    pub(super) fn peak(&self, others: Members) -> Span {
        if self.is_slow { self.of_quorum(others, |it| it.peak) } else { Span::ZERO }
    }

    /// The longest time that remains without the `f` slowest nodes. Silent ones are the slowest, unless no quorum is left.
    fn of_quorum(&self, others: Members, time: fn(&Peer) -> Span) -> Span {
        let (liars, silent) = (quorum::liars(others.len() + 1), self.silent.shared(others));
        let silent = if silent.len() <= liars { silent } else { Members::NONE };
        let all = || others.minus(silent).iter().filter_map(|it| self.peers.get(&it)).map(time);
        let counts = |own: &Span| all().filter(|it| it >= own).count() + silent.len() > liars;
        all().filter(counts).max().unwrap_or_default()
    }
}
