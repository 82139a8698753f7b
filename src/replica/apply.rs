//! Applies committed entries, and says which requests and reads they answer.

use super::{Body, Outcome, Output, Replica, client_behind};
use crate::event::Event;
use crate::id::{ClientId, EntryId};
use crate::machine::Outbox;
use crate::state_machine::{Position, StateMachine};

impl<S: StateMachine> Replica<S> {
    /// The result of a request. Ask after the step that applied its entry and before the next one, because
    /// sessions can be evicted. A request to open a session has the number zero.
    #[must_use]
    pub fn outcome(&self, client: ClientId, sequence: u64) -> Outcome<'_, S::Response> {
        let evicted = self.evicted.as_ref().filter(|_| client_behind(client).is_some());
        match self.sessions.outcome(client, sequence) {
            Outcome::NoSession if evicted.is_some() => {
                let response = evicted.and_then(|it| it.response(client, sequence));
                response.map_or(Outcome::NoSession, Outcome::Done)
            }
            // The command may have taken effect just before its session was evicted.
            Outcome::NoSession if self.evicted_in_step && sequence > 0 => Outcome::Superseded,
            outcome => outcome,
        }
    }

    /// The number of the last command that a session has applied, or zero.
    pub(crate) fn last_sequence(&self, session: ClientId) -> u64 {
        self.sessions.get(session).map_or(0, |it| it.sequence)
    }

    /// Whether this replica leads, and has applied all that earlier leaders have committed.
    pub(crate) fn leads_and_is_current(&self) -> bool {
        self.raft.leads() && self.applied.entry.term == self.raft.term()
    }

    /// The response to a critical command that is [superseded](Outcome::Superseded), while it is kept.
    pub(crate) fn earlier_response(
        &self,
        session: ClientId,
        sequence: u64,
    ) -> Option<&S::Response> {
        self.evicted.as_ref()?.response(session, sequence)
    }

    /// Applies committed entries in order, each once.
    #[cfg_attr(feature = "alloc", inline(always))]
    pub(super) fn apply<X: Outbox<Output> + ?Sized>(&mut self, out: &mut X) {
        let before = self.applied.entry.index;
        if before >= self.from_raft.committed || self.raft.stopped().is_some() {
            return;
        }
        self.evicted_in_step = false;
        let most = self.raft.config().limits.sessions;
        let (mut run_end, mut next_session) = (EntryId::ZERO, 0);
        for entry in self.window.range(before.next(), self.from_raft.committed) {
            let index = self.applied.entry.index.next();
            if index > run_end.index {
                let Some(run) = self.raft.log().run_at(index) else { break };
                run_end = EntryId::new(run.term, run.last);
            }
            let at = Position { entry: EntryId::new(run_end.term, index), stamp: entry.stamp };
            if let Body::Roster(command) = &entry.body {
                if self.roster.apply(index, command) {
                    out.event(Event::RosterChanged { at: index });
                }
            } else if self.state.is_detached() {
                // The host has the state and the sessions.
            } else if let Some((client, session)) = self.sessions.apply(
                &mut self.state,
                at,
                &entry.body,
                most,
                &mut next_session,
                &mut self.evicted,
            ) {
                self.evicted_in_step |= session.used > before;
                if let (Some(evicted), Some(_), Some((sequence, response))) =
                    (&mut self.evicted, client_behind(client), session.into_last())
                {
                    evicted.keep((client, sequence), at.entry.term.epoch(), response);
                }
                out.event(Event::SessionEvicted { client });
            }
            if self.state.has_failed() {
                break;
            }
            self.applied = at;
            #[cfg(feature = "alloc")]
            self.length.note_rules(&self.state, index);
        }
        if self.applied.entry.index < self.from_raft.committed {
            self.stop(out); // An entry is missing, or the state has failed.
        }
        if self.applied.entry.index > before {
            out.push(Output::Applied { index: self.applied.entry.index });
        }
    }

    #[cfg_attr(feature = "alloc", inline(always))]
    pub(super) fn report_reads<X: Outbox<Output> + ?Sized>(&mut self, out: &mut X) {
        let from_raft = &mut self.from_raft;
        if from_raft.serving.is_none() && from_raft.confirmed.is_none() {
            return;
        }
        for _ in 0..2 {
            if from_raft.serving.is_none() {
                from_raft.serving = from_raft.confirmed.take();
            }
            let applied = self.applied.entry.index;
            if let Some((read, _)) = from_raft.serving.take_if(|(_, index)| *index <= applied) {
                out.push(Output::Readable { read });
            }
        }
    }
}
