//! Limits how many groups of a node begin normal requests in one turn. The requests of the others wait here, undecoded, and those groups stay quiesced.
//!
//! If thousands of groups woke at once, their messages would wait for longer than the election timeout, and each would elect a leader.
//! The [`Throttle`] limits work and not waiting: a group that waits for a disk or a link keeps no other from beginning.

use crate::group::cluster::throttle::Throttle;
use crate::server::io::ConnectionId;
use crate::service::size::WAITING_BYTES;
use crate::sorted::{SortedMap, SortedSet};
use crate::tls::Role;
use quorate::id::GroupId;
use quorate::time::{Instant, Span};
use std::collections::VecDeque;

/// How many groups begin in a turn, unless the [`Throttle`] allows fewer: usually, and while the node is behind.
const AT_ONCE: u64 = 64;
const WHILE_BEHIND: u64 = AT_ONCE / 8;
/// How many requests wait for one group, and for all.
const OF_A_GROUP: usize = 1_024;
const IN_ALL: usize = 16_384;
/// How many bytes wait for one group, so that its long requests leave room for those of others.
const BYTES_OF_A_GROUP: u64 = WAITING_BYTES / 4;
/// No further group joins the line while the first has waited so long. A client repeats its request after twice that time.
const LONGEST: Span = Span::millis(500);

/// The connection of a client, and its role.
pub(super) type Sender = (ConnectionId, Option<Role>);
type Requests = Vec<(Sender, Vec<u8>)>;

fn bytes_in(all: &Requests) -> u64 {
    all.iter().map(|it| it.1.len() as u64).sum()
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Offered {
    Passes,
    Waits,
    Refused,
}

pub(super) struct Intake {
    timeout: Span,
    throttle: Throttle,
    /// Whether the node has timers or elections that it has had no room for.
    pub(super) is_behind: bool,
    is_open: bool,
    /// The groups that begin in this turn.
    admitted: SortedSet<GroupId>,
    /// How many requests they have.
    begun: usize,
    /// Until when the groups count as having several requests at a time.
    batches_until: Instant,
    /// The groups that wait, each with the time since when.
    line: VecDeque<(GroupId, Instant)>,
    waiting: SortedMap<GroupId, Requests>,
    count: usize,
    bytes: u64,
    crowded_until: Instant,
}

impl Intake {
    /// For groups with this election timeout.
    pub(super) fn new(timeout: Span) -> Self {
        Self {
            timeout,
            throttle: Throttle::default(),
            is_behind: false,
            is_open: false,
            admitted: SortedSet::default(),
            begun: 0,
            batches_until: Instant::ORIGIN,
            line: VecDeque::new(),
            waiting: SortedMap::new(),
            count: 0,
            bytes: 0,
            crowded_until: Instant::ORIGIN,
        }
    }

    pub(super) fn begin_turn(&mut self, now: Instant) {
        self.throttle.begin(now, self.timeout);
    }

    /// Ends the turn that began `now`. `due` is when the node has work again.
    pub(super) fn end_turn(&mut self, now: Instant, due: Instant) {
        self.throttle.end(now, Some(due));
        if self.begun > 2 * self.admitted.len() {
            self.batches_until = now.after(self.timeout);
        }
        self.admitted.clear();
        self.begun = 0;
    }

    /// Whether the groups of a recent turn have had more than two requests each.
    pub(super) fn has_batches(&self, now: Instant) -> bool {
        now < self.batches_until
    }

    fn has_room(&self) -> bool {
        let most = if self.is_behind { WHILE_BEHIND } else { AT_ONCE };
        self.is_open || (self.admitted.len() as u64) < self.throttle.share_of(most)
    }

    /// A request passes only while no group waits, so that it overtakes none.
    pub(super) fn offer(
        &mut self,
        now: Instant,
        group: GroupId,
        from: Sender,
        body: &[u8],
    ) -> Offered {
        if self.line.is_empty() && (self.has_room() || self.admitted.contains(&group)) {
            self.admitted.insert(group);
            self.begun += 1;
            return Offered::Passes;
        }
        self.crowded_until = now.after(self.timeout);
        let own = self.waiting.get(&group).map_or(0, Vec::len);
        let is_slow = own == 0 && self.line.front().is_some_and(|it| now.since(it.1) > LONGEST);
        let is_heavy = |bytes| bytes + body.len() as u64 > BYTES_OF_A_GROUP;
        if is_slow
            || own >= OF_A_GROUP
            || self.count >= IN_ALL
            || self.bytes + body.len() as u64 > WAITING_BYTES
            || (is_heavy(self.bytes) && is_heavy(self.waiting.get(&group).map_or(0, bytes_in)))
        {
            return Offered::Refused;
        }
        self.line.extend((own == 0).then_some((group, now)));
        self.waiting.entry(group).or_default().push((from, body.to_vec()));
        (self.count, self.bytes) = (self.count + 1, self.bytes + body.len() as u64);
        Offered::Waits
    }

    /// The requests of the next group, if the turn has room for it, or if they are refused because their clients have repeated them by now.
    pub(super) fn admit(&mut self, now: Instant) -> Option<(GroupId, Requests, Offered)> {
        let is_late = now.since(self.line.front()?.1) > LONGEST.times(2);
        let (group, _) = (is_late || self.has_room()).then(|| self.line.pop_front())??;
        let all = self.waiting.remove(&group)?;
        self.count -= all.len();
        self.bytes -= bytes_in(&all);
        self.crowded_until = now.after(self.timeout);
        if is_late {
            return Some((group, all, Offered::Refused));
        }
        self.admitted.insert(group);
        self.begun += all.len();
        Some((group, all, Offered::Passes))
    }

    /// Lifts the limit, so that a node that stops answers every request.
    pub(super) const fn open(&mut self) {
        self.is_open = true;
    }

    /// Whether requests have had to wait lately.
    pub(super) fn is_crowded(&self, now: Instant) -> bool {
        now < self.crowded_until || self.is_behind
    }

    /// For how long the first group in the line has waited.
    pub(super) fn longest_wait(&self, now: Instant) -> Span {
        self.line.front().map_or(Span::ZERO, |it| now.since(it.1))
    }

    /// Whether a group waits for the next turn.
    pub(super) fn has_line(&self) -> bool {
        !self.line.is_empty()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn at(millis: u64) -> Instant {
        Instant::from_micros(1_000 * millis)
    }

    fn offer(it: &mut Intake, millis: u64, group: u64, length: u64) -> Offered {
        it.offer(
            at(millis),
            GroupId::new(group),
            (ConnectionId::new(0), None),
            &vec![0; length as usize],
        )
    }

    fn full() -> Intake {
        let mut it = Intake::new(Span::millis(150));
        (1..=AT_ONCE)
            .chain([1])
            .for_each(|group| assert_eq!(offer(&mut it, 0, group, 1), Offered::Passes));
        it
    }

    /// The groups that begin in a turn at this time, each with the number of its requests.
    fn turn(it: &mut Intake, millis: u64) -> Vec<(u64, usize)> {
        it.begin_turn(at(millis));
        let admitted = std::iter::from_fn(|| it.admit(at(millis)));
        let admitted = admitted.map(|it| (it.0.number(), it.1.len())).collect();
        it.end_turn(at(millis), at(millis));
        admitted
    }

    #[test]
    fn a_group_for_which_a_turn_has_no_room_begins_in_the_next() {
        let mut it = full();
        assert_eq!([100, 1, 100].map(|group| offer(&mut it, 0, group, 1)), [Offered::Waits; 3]);
        assert!(turn(&mut it, 0).is_empty() && it.has_line());
        assert_eq!(turn(&mut it, 1), [(100, 2), (1, 1)]);
        assert_eq!((it.has_line(), it.count, it.bytes), (false, 0, 0));
    }

    #[test]
    fn fewer_groups_begin_after_slow_turns_and_while_the_node_is_behind() {
        let mut it = full();
        (100..400).for_each(|group| assert_eq!(offer(&mut it, 0, group, 1), Offered::Waits));
        assert_eq!([0, 1, 121, 241].map(|now| turn(&mut it, now).len()), [0, 64, 32, 16]);
        it.is_behind = true;
        assert_eq!(turn(&mut it, 241).len(), 3);
    }

    #[test]
    fn several_requests_for_each_group_count_as_batches_for_an_election_timeout() {
        let mut it = full();
        turn(&mut it, 0);
        assert!(!it.has_batches(at(0)));
        (0..3).for_each(|_| assert_eq!(offer(&mut it, 1, 1, 1), Offered::Passes));
        turn(&mut it, 1);
        assert_eq!([150, 151].map(|now| it.has_batches(at(now))), [true, false]);
    }

    #[test]
    fn a_request_that_has_waited_for_a_second_is_refused() {
        let mut it = full();
        assert_eq!([0, 1].map(|now| offer(&mut it, now, 100 + now, 1)), [Offered::Waits; 2]);
        it.end_turn(at(1), at(1));
        assert_eq!(
            [(); 2].map(|()| it.admit(at(1_001)).unwrap().2),
            [Offered::Refused, Offered::Passes]
        );
    }

    #[test]
    fn a_request_past_any_limit_is_refused() {
        let taken = |of: fn(u64) -> [u64; 3]| {
            let mut it = full();
            (0..)
                .map(of)
                .take_while(|&[now, group, length]| {
                    offer(&mut it, now, group, length) == Offered::Waits
                })
                .count()
        };
        assert_eq!(taken(|_| [0, 100, 1]), OF_A_GROUP);
        assert_eq!(taken(|nth| [0, 100 + nth % 100, 1]), IN_ALL);
        assert_eq!(taken(|nth| [0, 100 + nth, WAITING_BYTES / 4]), 4);
        assert_eq!(taken(|_| [0, 100, WAITING_BYTES / 16]), 4);
        assert_eq!(taken(|nth| [nth, 100 + nth, 1]), 501);
    }
}
