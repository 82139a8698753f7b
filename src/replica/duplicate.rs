//! A second state that applies a replica's log up to an earlier entry than the replica.

use super::snapshot::decode;
use super::{Replica, Sessions};
use crate::codec::Malformed;
use crate::id::EntryId;
use crate::state_machine::{Position, StateMachine};

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(crate) struct Duplicate<S: StateMachine> {
    state: S,
    sessions: Sessions<S::Response>,
    /// None if the state is not of this log.
    applied: Option<EntryId>,
}

impl<S: StateMachine> Duplicate<S> {
    pub(crate) const fn new(state: S) -> Self {
        Self { state, sessions: Sessions::new(), applied: None }
    }

    /// Begins again at the log start the next time.
    pub(crate) const fn forget(&mut self) {
        self.applied = None;
    }

    /// The state after `last`. The log up to there must never change. `founded` is the state before the first entry.
    pub(crate) fn advance(&mut self, of: &Replica<S>, last: EntryId) -> Option<&S> {
        let (log, most) = (of.raft.log(), of.raft.config().limits.sessions);
        let mut applied = match self.applied.take() {
            Some(it) if it.index <= last.index && log.contains(it) => it,
            _ => self.begin(of).ok()?,
        };
        for entry in of.entries(applied.index.next(), last.index) {
            let index = applied.index.next();
            applied = EntryId::new(log.term_at(index)?, index);
            let at = Position { entry: applied, stamp: entry.stamp };
            self.sessions.apply(&mut self.state, at, &entry.body, most, &mut 0, &mut None);
        }
        self.applied = Some(applied);
        (applied == last).then_some(&self.state)
    }

    /// Takes the state at the log start.
    fn begin(&mut self, of: &Replica<S>) -> Result<EntryId, Malformed> {
        let Some((_, bytes)) = of.stored_bytes() else {
            self.sessions = Sessions::new();
            return self.state.restore(of.founding_state()).map(|()| EntryId::ZERO);
        };
        let (at, sessions, _, state) = decode(bytes, of.raft.config().limits.sessions)?;
        self.sessions = sessions;
        self.state.restore(state).map(|()| at.entry)
    }
}
