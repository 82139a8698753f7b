//! Limits how many groups of a node have normal requests under way. The requests of the others wait here, undecoded, and those groups stay quiesced.
//!
//! If thousands of groups woke at once, their messages would wait for longer than the election timeout, and each would elect a leader.

use crate::server::io::ConnectionId;
use crate::service::size::WAITING_BYTES;
use crate::sorted::SortedMap;
use crate::tls::Role;
use quorate::id::GroupId;
use quorate::time::{Instant, Span};
use std::collections::VecDeque;

/// A node has one place for each such part of the election timeout: a longer timeout means longer round trips. It has at least `PLACES`.
const PER_PLACE: Span = Span::micros(2_500);
const PLACES: u64 = 64;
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
    places: usize,
    /// Until when each group keeps its place at most. One that commits nothing must not stop the others.
    placed: SortedMap<GroupId, Instant>,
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
        let places = (timeout.as_micros() / PER_PLACE.as_micros()).max(PLACES) as usize;
        let (placed, line, waiting, count, bytes) = Default::default();
        Self {
            timeout,
            places,
            placed,
            line,
            waiting,
            count,
            bytes,
            crowded_until: Instant::ORIGIN,
        }
    }

    /// While any group waits, so does one that has a place. Otherwise a busy group would never give its place up.
    pub(super) fn offer(
        &mut self,
        now: Instant,
        group: GroupId,
        from: Sender,
        body: &[u8],
    ) -> Offered {
        if self.line.is_empty() && (self.has_room() || self.placed.contains_key(&group)) {
            self.placed.insert(group, now.after(self.timeout));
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

    const fn has_room(&self) -> bool {
        self.placed.len() < self.places
    }

    /// The requests of the next group, if there is a place for it.
    pub(super) fn admit(&mut self, now: Instant) -> Option<(GroupId, Requests)> {
        if !self.has_room() {
            self.placed.retain(|_, until| now < *until);
        }
        let (group, _) = self.has_room().then(|| self.line.pop_front())??;
        let all = self.waiting.remove(&group)?;
        self.count -= all.len();
        self.bytes -= bytes_in(&all);
        self.placed.insert(group, now.after(self.timeout));
        self.crowded_until = now.after(self.timeout);
        Some((group, all))
    }

    /// Frees the place of a group, unless it still has requests.
    pub(super) fn note(&mut self, group: GroupId, has_requests: impl FnOnce() -> bool) {
        if self.placed.contains_key(&group) && !has_requests() {
            self.placed.remove(&group);
        }
    }

    /// Lifts the limit, so that a node that stops answers every request.
    pub(super) const fn open(&mut self) {
        self.places = usize::MAX;
    }

    /// Whether requests have had to wait lately.
    pub(super) fn is_crowded(&self, now: Instant) -> bool {
        now < self.crowded_until
    }

    /// When the next group leaves the line at the latest.
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.line.front()?;
        if self.has_room() { Some(Instant::ORIGIN) } else { self.placed.values().min().copied() }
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
        (1..=PLACES)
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
        it.note(GroupId::new(2), || false);
        assert_eq!(
            [0, 149, 150].map(|now| admit(&mut it, now)),
            [Some((100, 2)), None, Some((1, 1))]
        );
        assert_eq!((it.deadline(), it.count, it.bytes), (None, 0, 0));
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
