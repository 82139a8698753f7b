//! Notices that the replicas of an application differ. Every kind of node uses this machine.
//!
//! A member whose state has changed sends its [trail](Trail) to the others, who compare the marks at equal entries. The result only
//! informs operators: no member knows which replica is right, and a liar can send any trail.
//!
//! The hashes ignore the order in every collection, so a `HashMap` or a `HashSet` raises no alarm. Their cost is bounded, so of a longer
//! collection only the length counts:
//!
//! | hash of | taken | items of a collection that count |
//! |---|---|---|
//! | a response | for each command | 4 |
//! | the state | with each message | 256 to 4,096, by the load |
//! | the state | once in 4,096 entries; once in 262,144 | 1,024; 65,536 |
//!
//! To compare more, keep a hash up to date in `apply`, and return it from `digest`. Of a database without `digest`, and before a raise,
//! only the responses are compared. A member that lies can cause a false alarm about itself.

use crate::logging::{Level, Line};
use crate::service::vitals::{Mark, StateHash, Trail, Vitals};
use crate::sorted::SortedMap;
use quorate::id::{GroupId, Index};
use quorate::time::{Instant, Span};
use std::ops::RangeInclusive;

/// Begins a message. Earlier programs take it for one about the rules number, and ignore it.
pub(crate) const MARK: &[u8] = b"rules number\x7f";
/// How long after a change a member sends its trail.
pub(crate) const PAUSE: Span = Span::secs(2);
/// The budget for the hash of the present state. Within this range it grows with the entries since the last one.
const BUDGET: RangeInclusive<usize> = 256..=4_096;

/// Hashes the present state within a budget.
type Hash<'a> = &'a dyn Fn(usize) -> Option<StateHash>;

#[derive(Debug)]
struct Peer {
    /// Where its trail and this member's have begun.
    first: [Index; 2],
    /// The last entry at which both had a mark, and by how much the sums of their responses differed there.
    responses: Option<(Index, u64)>,
    /// The last entry at which the states were found equal, and with which budget.
    state: (Index, Option<usize>),
    heard_at: Instant,
    mismatch: Option<[Index; 2]>,
    /// Its hash that has differed, if the mismatch is one of the states.
    other_state: Option<StateHash>,
    /// Marks up to this entry show nothing new.
    mended_at: Index,
}

impl Peer {
    /// Whether what has differed is equal again, as after a mended program has replayed the log.
    fn is_mended(&self, theirs: Mark, own: Mark) -> bool {
        let equal = own.state.filter(|_| theirs.state == own.state);
        self.mismatch.is_some_and(|[_, last]| last <= own.entry)
            && self.responses.is_some_and(|it| it.1 == theirs.responses.wrapping_sub(own.responses))
            && self
                .other_state
                .is_none_or(|other| equal.is_some_and(|it| it.budget >= other.budget))
    }

    /// What differs, and after which entry it has begun to.
    fn compare(&mut self, theirs: Mark, own: Mark) -> Option<(&'static str, Index)> {
        let offset = theirs.responses.wrapping_sub(own.responses);
        match self.responses {
            Some((at, _)) if at >= own.entry => {}
            Some((equal, before)) if before != offset => return Some(("responses", equal)),
            _ => self.responses = Some((own.entry, offset)),
        }
        let (one, other) = theirs.state.zip(own.state).filter(|it| it.0.budget == it.1.budget)?;
        let (equal, budget) = self.state;
        if one != other {
            self.other_state = Some(one);
            // A lower budget may have left out the part that differs.
            return Some((
                "states",
                if budget >= one.budget && equal < own.entry { equal } else { Index::ZERO },
            ));
        }
        self.state = self.state.max((own.entry, one.budget));
        None
    }
}

/// One member's part in the comparison.
#[derive(Debug, Default)]
pub(crate) struct Comparison {
    /// The last entry in the trail that it has sent, and when it sends the next.
    sent: u64,
    send_at: Option<Instant>,
    /// By the numbers under which operators know them.
    peers: SortedMap<u64, Peer>,
}

impl Comparison {
    pub(crate) const fn deadline(&self) -> Option<Instant> {
        self.send_at
    }

    /// Whether it is time to [tell](Self::tell) the others.
    #[inline]
    pub(crate) fn is_due(&mut self, now: Instant, vitals: &Vitals) -> bool {
        if self.send_at.is_none() && vitals.trail.last.entry.number() != self.sent {
            self.send_at = Some(now.after(PAUSE));
        }
        self.send_at.is_some_and(|at| at <= now)
    }

    /// The message for the other members, who have these numbers.
    pub(crate) fn tell(
        &mut self,
        vitals: &Vitals,
        hash: Hash<'_>,
        members: &[u64],
    ) -> Option<Vec<u8>> {
        self.peers.retain(|it, _| members.contains(it));
        let mut trail = vitals.trail;
        let entries = trail.last.entry.number().abs_diff(self.sent);
        (self.sent, self.send_at) = (trail.last.entry.number(), None);
        (vitals.panic.is_none() && entries > 0).then_some(())?;
        let budget = (entries / 4).min(*BUDGET.end() as u64) as usize;
        trail.last.state = trail.last.state.or_else(|| hash(budget.max(*BUDGET.start())));
        postcard::to_extend(&trail, MARK.to_vec()).ok()
    }

    /// Takes the message of a member. Returns the line about a new mismatch, in which a member is called `noun`.
    pub(crate) fn hear(
        &mut self,
        now: Instant,
        (noun, from): (&str, u64),
        bytes: &[u8],
        (vitals, hash): (&Vitals, Hash<'_>),
    ) -> Option<Line> {
        let (theirs, mut own): (Trail, _) =
            (postcard::from_bytes(bytes.strip_prefix(MARK)?).ok()?, vitals.trail);
        let (first, known) = ([theirs.first, own.first], self.peers.get(&from));
        // A liar must not make this member hash its state all the time.
        if vitals.panic.is_some()
            || known.is_some_and(|it| now.since(it.heard_at) < PAUSE.divided(4))
        {
            return None;
        }
        if known.is_none_or(|it| it.first != first) {
            let responses = (theirs.first == own.first).then_some((own.first.previous(), 0));
            self.peers.insert(
                from,
                Peer {
                    first,
                    responses,
                    state: (Index::ZERO, None),
                    heard_at: now,
                    mismatch: None,
                    other_state: None,
                    mended_at: Index::ZERO,
                },
            );
        }
        let peer = self.peers.get_mut(&from)?;
        peer.heard_at = now;
        if let Some(it) = theirs.last.state.filter(|_| theirs.last.entry == own.last.entry) {
            own.last.state =
                own.last.state.or_else(|| hash(it.budget.unwrap_or(0).min(*BUDGET.end())));
        }
        let pairs = theirs.marks.into_iter().zip(own.marks).rev().chain([(theirs.last, own.last)]);
        let mended_at = peer.mended_at;
        let mut pairs = pairs.filter(|it| it.0.entry == it.1.entry && it.0.entry > mended_at);
        if peer.mismatch.is_some() {
            let (_, own) = pairs.find(|it| peer.is_mended(it.0, it.1))?;
            (peer.mismatch, peer.other_state, peer.mended_at) = (None, None, own.entry);
            return None;
        }
        let ((what, equal), last) =
            pairs.find_map(|(theirs, own)| Some((peer.compare(theirs, own)?, own.entry)))?;
        let [first, last] = *peer.mismatch.insert([equal.next(), last]);
        let text = format!(
            "the {what} of this {noun} and of {noun} {from} differ, because of one of the entries {first} to {last}; let `apply` depend \
             only on the state and the command, and then replace the nodes that are wrong"
        );
        Some(Line::new(Level::Error, text))
    }

    pub(crate) fn figures(&self, group: GroupId) -> impl Iterator<Item = (String, u64)> {
        let all = self.peers.iter().filter_map(|(peer, it)| Some((peer, it.mismatch?)));
        all.flat_map(move |(peer, [first, last])| {
            [
                ("group", group.number()),
                ("first_entry", first.number()),
                ("last_entry", last.number()),
            ]
            .map(|(name, value)| (format!("mismatch_{name}_{peer}"), value))
        })
    }
}
