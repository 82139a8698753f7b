//! How many critical commands a member invites.
//!
//! A signed command cannot be refused cheaply: a liar may keep it, so only the council can say that it has no effect. A member therefore
//! holds clients back before they sign. It tells each client if too many others wait, and such a client asks for room before its next command.
//! That question and its answer have no signature. The member still takes every command that arrives.
//!
//! As many clients may wait as the member has lately served in four election timeouts. So a command waits for about that long.
//! A client that finds no room stands in line, and the member tells it when there is some. Otherwise it would wait for its next question,
//! while the group may be idle. A board has no line.
//!
//! An opening makes room for hundreds at once. Their commands would fill a narrow link for longer than the election timeout. So only a few
//! offers are open at a time, and each command that arrives allows the next one.
//!
//! Clients that have given up use no offer, and may join the line faster than their offers are forgotten. So a member that serves few clients
//! drops its whole line when the first has waited in vain. Those who still wait ask again.

use crate::bounded::Ring;
use crate::limits::{IS_INLINE, MOST, REQUESTS, by_backend, larger};
use crate::member::requests::{Attempt, BETWEEN_KNOCKS, Caller};
use crate::time::{Instant, Span};

/// So many clients may wait in any case. They fill an opening, which then costs little for each of them.
const LEAST: usize = 64;
/// For how many election timeouts a served client counts.
const MEMORY: usize = 4;
/// So many offers to clients in line may be open, and one more for each so many served clients.
const LEAST_OFFERS: usize = 8;
const SERVED_FOR_OFFER: usize = 32;
/// The charter's queue takes no more.
const LIMIT: usize = larger(REQUESTS, LEAST);

/// The requests that wait, and how many the charter takes, if that is known.
#[derive(Clone, Copy)]
pub(super) struct Load {
    pub(super) waiting: usize,
    pub(super) capacity: Option<usize>,
}

/// Where a client is that has asked for room.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Place {
    Invited,
    /// It gets no answer until there is room. Answers to all who wait would take a tenth of a narrow link.
    InLine,
    Outside,
}

/// A client that has found no room, and the period in which it has asked.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct InLine {
    caller: Caller,
    since: Instant,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub(super) struct Intake {
    /// When the present period has begun. Each lasts for an election timeout.
    began_at: Instant,
    /// The clients that were served in the present period, and in those before it.
    served: [u16; MEMORY + 1],
    /// The invited clients whose commands have not arrived. Some never will, so each period forgets a quarter.
    invited: u16,
    /// A client that finds the line full asks again.
    line: Ring<InLine, { by_backend(MOST.sessions, 0) }>,
}

impl Intake {
    /// Call this before the other functions.
    pub(super) fn at(&mut self, now: Instant, timeout: Span) -> &mut Self {
        let periods = now.since(self.began_at).as_micros().checked_div(timeout.as_micros());
        for _ in (0..periods.unwrap_or(0)).take(self.served.len()) {
            let [first, second, third, fourth, _] = self.served;
            self.began_at = now;
            self.served = [0, first, second, third, fourth];
            self.invited = self.invited.saturating_sub(self.invited.div_ceil(4));
        }
        // Such a client has asked again, or has given up.
        let is_stale = |it: &InLine| now.since(it.since) >= timeout.times(BETWEEN_KNOCKS);
        while self.has_line() && self.line.get(0).is_some_and(is_stale) {
            let gone = if self.served() < LEAST { self.line.len() } else { 1 };
            self.line.drop_front(gone);
        }
        self
    }

    fn served(&self) -> usize {
        self.served.iter().map(|it| usize::from(*it)).sum()
    }

    /// Whether too many clients wait.
    pub(super) fn is_crowded(&self, load: Load) -> bool {
        load.waiting
            >= LEAST.saturating_add(self.served()).min(load.capacity.unwrap_or(LIMIT)).min(LIMIT)
    }

    /// Whether there is room for another client. Keeps that room for it.
    fn invite(&mut self, load: Load) -> bool {
        let waiting = load.waiting.saturating_add(self.invited.into());
        let has_room = !self.is_crowded(Load { waiting, ..load });
        self.invited = self.invited.saturating_add(has_room.into());
        has_room
    }

    /// Invites a client that asks for room, or puts it in line.
    pub(super) fn ask(&mut self, caller: Caller, load: Load) -> Place {
        // A client with lower numbers may not know what an offer of room is.
        let can_wait = !IS_INLINE && caller.attempt.number >= Attempt::READS_PATHS;
        if !(can_wait && self.has_line()) && self.invite(load) {
            Place::Invited
        } else if can_wait && self.line.push(InLine { caller, since: self.began_at }).is_ok() {
            Place::InLine
        } else {
            Place::Outside
        }
    }

    pub(super) const fn has_line(&self) -> bool {
        !IS_INLINE && !self.line.is_empty()
    }

    /// Invites the first client in line, if there is room.
    pub(super) fn invite_next(&mut self, load: Load) -> Option<Caller> {
        let most = LEAST_OFFERS.saturating_add(self.served() / SERVED_FOR_OFFER);
        let is_invited = self.has_line() && usize::from(self.invited) < most && self.invite(load);
        is_invited.then(|| self.line.pop_front())?.map(|it| it.caller)
    }

    pub(super) const fn note_arrival(&mut self) {
        self.invited = self.invited.saturating_sub(1);
    }

    pub(super) const fn note_served(&mut self) {
        self.served[0] = self.served[0].saturating_add(1);
    }
}
