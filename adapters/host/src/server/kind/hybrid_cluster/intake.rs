//! Limits how many groups of a node have normal requests under way. The requests of the others wait here, undecoded, and those groups stay quiesced.
//!
//! If thousands of groups woke at once, their messages would wait for longer than the election timeout, and each would elect a leader.

use super::places::Places;
use crate::server::io::ConnectionId;
use crate::service::size::WAITING_BYTES;
use crate::sorted::SortedMap;
use crate::tls::Role;
use quorate::id::GroupId;
use quorate::time::{Instant, Span};
use std::collections::VecDeque;

/// For how many groups a node has places on a LAN.
const PLACES: usize = 64;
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
    most: usize,
    pub(super) places: Places,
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
        let most = Places::scaled(PLACES, timeout);
        let (line, waiting, count, bytes) = Default::default();
        Self {
            timeout,
            most,
            places: Places::new(most, timeout),
            line,
            waiting,
            count,
            bytes,
            crowded_until: Instant::ORIGIN,
        }
    }

    /// Says whether the node has timers or elections that it has had no room for.
    pub(super) fn set_behind(&mut self, is_behind: bool) {
        self.places.count = match self.line.len() > self.most {
            _ if is_behind => self.most / 4,
            // These groups quiesce between their turns, which doubles their messages.
            true => self.most / 2,
            false => self.most,
        };
    }

    /// While any group waits, so does one that has a place. Otherwise a busy group would never give its place up.
    pub(super) fn offer(
        &mut self,
        now: Instant,
        group: GroupId,
        from: Sender,
        body: &[u8],
    ) -> Offered {
        if self.line.is_empty() && (self.places.has(group) || self.places.has_room(now)) {
            self.places.take(now, group);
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

    /// The requests of the next group, if there is a place for it, or if they are refused because their clients have repeated them by now.
    pub(super) fn admit(&mut self, now: Instant) -> Option<(GroupId, Requests, Offered)> {
        let is_late = now.since(self.line.front()?.1) > LONGEST.times(2);
        let (group, _) =
            (is_late || self.places.has_room(now)).then(|| self.line.pop_front())??;
        let all = self.waiting.remove(&group)?;
        self.count -= all.len();
        self.bytes -= bytes_in(&all);
        self.crowded_until = now.after(self.timeout);
        if is_late {
            return Some((group, all, Offered::Refused));
        }
        self.places.take(now, group);
        Some((group, all, Offered::Passes))
    }

    /// Lifts the limit, so that a node that stops answers every request.
    pub(super) const fn open(&mut self) {
        (self.most, self.places.count) = (usize::MAX, usize::MAX);
    }

    /// Whether requests have had to wait lately.
    pub(super) fn is_crowded(&self, now: Instant) -> bool {
        now < self.crowded_until || self.places.count < self.most
    }

    /// When the next group leaves the line at the latest.
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.line.front().map(|_| self.places.deadline())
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
        (1..=PLACES as u64)
            .chain([1])
            .for_each(|group| assert_eq!(offer(&mut it, 0, group, 1), Offered::Passes));
        it
    }

    #[test]
    fn a_group_waits_until_another_is_done_or_has_had_its_time() {
        let mut it = full();
        assert_eq!([100, 1, 100].map(|group| offer(&mut it, 0, group, 1)), [Offered::Waits; 3]);
        let admit =
            |it: &mut Intake, millis| it.admit(at(millis)).map(|it| (it.0.number(), it.1.len()));
        assert_eq!((admit(&mut it, 0), it.deadline()), (None, Some(at(150))));
        it.places.note(GroupId::new(2), || false);
        assert_eq!(
            [0, 149, 150].map(|now| admit(&mut it, now)),
            [Some((100, 2)), None, Some((1, 1))]
        );
        assert_eq!((it.deadline(), it.count, it.bytes), (None, 0, 0));
    }

    #[test]
    fn a_request_that_has_waited_for_a_second_is_refused() {
        let mut it = full();
        assert_eq!([0, 1].map(|now| offer(&mut it, now, 100 + now, 1)), [Offered::Waits; 2]);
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
