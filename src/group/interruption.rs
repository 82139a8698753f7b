//! The time between two epochs, in which normal requests wait.

use super::{Command, Group, HashFunction, Mode};
use crate::id::Term;
use crate::rules::RulesNumber;
use crate::state_machine::StateMachine;
use crate::time::{Instant, Now, Span};

/// The longest that a request waits. Clients give up an attempt after 1 s, and then cannot tell whether it had an effect.
const LONGEST: Span = Span::millis(750);

/// Whether the end of an epoch has interrupted Raft.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) enum Interruption {
    /// The log has an entry of a leader of the open epoch.
    None,
    /// It had one, and the next is expected until then.
    Brief(Instant),
    /// The member cannot tell when Raft goes on.
    Lasting,
}

impl Interruption {
    pub(super) const fn deadline(self) -> Option<Instant> {
        if let Self::Brief(until) = self { Some(until) } else { None }
    }
}

impl<S: StateMachine<Command: Command>, H: HashFunction> Group<S, H> {
    /// Whether an epoch has just ended, and the leader of the next one is expected. A host lets normal commands and reads wait meanwhile,
    /// so that clients notice only a delay. This needs rules 7, and lasts at most 750 ms.
    ///
    /// ```
    /// # use quorate::{group::{Group, HashFunction}, lease::Custody};
    /// fn how_many_to_submit<H: HashFunction>(member: &Group<Custody, H>) -> usize {
    ///     // A follower takes all, and refuses them with the name of its leader.
    ///     if member.is_between_epochs() { 0 } else { member.room_for_requests().unwrap_or(usize::MAX) }
    /// }
    /// ```
    #[must_use]
    pub const fn is_between_epochs(&self) -> bool {
        self.interruption.deadline().is_some() && self.replica.raft().stopped().is_none()
    }

    /// A message of the epoch after the next shows that the others go on without this member. Its clients should ask them.
    pub(super) fn overhear(&mut self, term: Term) {
        if term.epoch() > self.opening().epoch.saturating_add(1) {
            self.interruption = Interruption::Lasting;
        }
    }

    pub(super) fn watch_interruption(&mut self, now: Now) {
        let (last, mode) = (self.replica.raft().log().last(), self.mode());
        self.interruption = match self.interruption {
            _ if self.decided.rules() < RulesNumber::SEVENTH => Interruption::Lasting,
            _ if mode == Mode::Open && last.term > self.opening().term() => Interruption::None,
            _ if mode != Mode::Closed && self.decided.leader().is_none() => Interruption::Lasting,
            Interruption::None => Interruption::Brief(now.mono.after(LONGEST)),
            Interruption::Brief(until) if now.mono < until => self.interruption,
            _ => Interruption::Lasting,
        };
    }
}
