//! How many bytes a merge may add to the state, so that a snapshot of it stays within its limit.
//!
//! The parts of a merge are in each snapshot until the last one has come, and that may never happen. So a merge leaves a *reserve* for what
//! ordinary commands add meanwhile: values up to the limit of the document, the records of removals, and sessions. The reserve is at most a
//! third of the limit. If these can take more, they can outgrow a snapshot without any merge. In a group with boards the reserve also
//! covers all that is above the ceiling.
//!
//! A merge that only removes is a way out of a full state, so it may take half of what is left, also of the reserve.
//!
//! A copy takes less than fits. The sessions and the records of removals grow until its merge, and no client can remove them.

use super::hosting::{Beside, Obstacle};
use super::{Degraded, Output, Present};
use crate::crdt::{Delta, Document, Restraint};
use crate::event::Event;
use crate::id::Index;
use crate::machine::Outbox;
use crate::mergeable::Mergeable;
use crate::reconcile::Part;
use crate::time::{Instant, Span};

/// The bytes of a session with a short response.
const SESSION: usize = 40;
/// What a change weighs beside its command: its dot, the rest of a counter's share or a removal, and a new actor.
const AROUND_COMMAND: usize = 112;

/// The room for one merge, in the place of the parts that wait.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct Room {
    /// The bytes up to the limit, with the reserve.
    left: usize,
    reserve: usize,
    limit: u32,
}

impl Room {
    const ANY: Self = Self { left: usize::MAX, reserve: 0, limit: u32::MAX };

    /// The most that a merge may weigh.
    fn for_merge(self, only_removes: bool) -> usize {
        let free = self.left.saturating_sub(self.reserve);
        if only_removes { free.max(self.left / 2) } else { free }
    }

    /// The most that a copy lets its changes weigh.
    fn for_copy(self, only_removes: bool) -> usize {
        (self.for_merge(only_removes) / 4).saturating_mul(3)
    }

    /// Whether a part may enter the log. A first one replaces those that wait, and may use the reserve until it has.
    pub(super) fn takes<K: Part, T: Part>(self, log: &Document<K, T>, part: &Delta<K, T>) -> bool {
        let weight = part.weight();
        let most = self.for_merge(part.only_removes());
        let with_staged = if part.is_first() { self.left } else { most };
        weight <= most && weight.saturating_add(log.staged_weight()) <= with_staged
    }

    /// Whether a member's copy may take over another member's part. Their changes can only be merged together afterwards.
    pub(super) fn lets_join<K: Part, T: Part>(
        self,
        copy: &Document<K, T>,
        log: &Document<K, T>,
        part: &Delta<K, T>,
    ) -> bool {
        let staged = if part.is_first() { 0 } else { copy.staged_weight() };
        let most = self.for_copy(part.only_removes() && copy.only_removes_from(log));
        copy.merges_within(log, most.saturating_sub(staged).saturating_sub(part.weight()))
    }

    /// Whether the log has room for all changes of a copy.
    fn holds<K: Part, T: Part>(self, copy: &Document<K, T>, log: &Document<K, T>) -> bool {
        copy.merges_within(log, self.for_merge(copy.only_removes_from(log)))
    }

    pub(super) const fn lack(self) -> Event {
        Event::StateTooLarge { limit: self.limit }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
struct Reading {
    room: Room,
    /// The last entry in the state then, and the bytes of its document.
    applied: Index,
    document: usize,
    /// Until when it also counts for later states.
    until: Instant,
}

/// Measures the room. That encodes the state, so the gauge pauses for each MiB of it.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Gauge {
    pause: Span,
    last: Option<Reading>,
}

impl Gauge {
    pub(super) const fn new(pause: Span) -> Self {
        Self { pause, last: None }
    }

    #[inline(never)]
    pub(super) fn room<S: Mergeable>(
        &mut self,
        now: Instant,
        present: &Present<'_, S>,
        beside: &Beside<'_>,
    ) -> Room {
        let Some(replica) = beside.replica else { return Room::ANY };
        let log = present.state.document();
        if let Some(last) = self.last.filter(|it| it.applied == present.applied || now < it.until) {
            let grown = log.bytes().saturating_sub(last.document);
            return Room { left: last.room.left.saturating_sub(grown), ..last.room };
        }
        let size = replica.size();
        let waiting = log.staged_bytes().saturating_add(beside.pieces);
        let left = size.left.map_or(0, |it| it.saturating_add(waiting));
        let to_come = log.bytes_to_come().saturating_add(size.sessions.saturating_mul(SESSION));
        let above_ceiling = left.saturating_sub(size.below_ceiling.saturating_add(waiting));
        let reserve = to_come.min(size.limit / 3).max(above_ceiling);
        let room = Room { left, reserve, limit: size.limit.try_into().unwrap_or(u32::MAX) };
        let mebibytes = size.limit.saturating_sub(left) >> 20;
        let until = now.after(self.pause.times(mebibytes as u64));
        self.last = Some(Reading { room, applied: present.applied, document: log.bytes(), until });
        room
    }
}

impl<S: Mergeable> Degraded<S> {
    /// What the copy refuses of a command with this weight, so that the log can merge the changes that it takes (rule 10).
    pub(super) fn restraint(
        &mut self,
        now: Instant,
        present: &Present<'_, S>,
        beside: &Beside<'_>,
        weight: usize,
    ) -> Restraint {
        let free = self.gauge.room(now, present, beside).for_copy(false);
        let log = present.state.document();
        let own = self.document().unwrap_or(log);
        let me = own.seen().successor_of(self.me);
        if !own.merges_within(log, free.saturating_sub(weight).saturating_sub(AROUND_COMMAND)) {
            Restraint::NoValue
        } else if own.has_used_part(me, log, present.others.len().saturating_add(1)) {
            Restraint::NoParallelValue
        } else {
            Restraint::None
        }
    }

    /// Whether this member keeps its changes from the leader, because the log has no room for all of them (rule 11).
    pub(super) fn holds_back<X: Outbox<Output<S::Place, S::Data>> + ?Sized>(
        &mut self,
        now: Instant,
        present: &Present<'_, S>,
        beside: &Beside<'_>,
        out: &mut X,
    ) -> bool {
        let Some(copy) = &mut self.copy else { return false };
        let room = self.gauge.room(now, present, beside);
        let obstacle = if copy.overfills_log {
            Some(Obstacle::Document)
        } else if room.holds(copy.state.document(), present.state.document()) {
            None
        } else {
            Some(Obstacle::Snapshot)
        };
        if core::mem::replace(&mut copy.obstacle, obstacle) != obstacle && obstacle.is_some() {
            out.event(Event::MergeWaits);
            if obstacle == Some(Obstacle::Snapshot) {
                out.event(room.lack());
            }
        }
        obstacle.is_some()
    }
}
