//! What a member tells the council: that it wishes the epoch to end, and what its log holds when it has left it.

use super::outbox::GroupOutbox;
use super::{Command, Decree, Group, HashFunction, Mode, Output, Report};
use crate::bounded::List;
use crate::id::Index;
use crate::machine::Outbox;
use crate::state_machine::StateMachine;
use crate::time::Now;

const fn wish_number(epoch: u32) -> u64 {
    (epoch as u64).saturating_mul(2).saturating_add(1)
}

const fn report_number(epoch: u32) -> u64 {
    wish_number(epoch).saturating_add(1)
}

impl<S: StateMachine<Command: Command>, H: HashFunction> Group<S, H> {
    /// The decree of [`Output::Decree`].
    #[must_use]
    pub fn decree(&self, sequence: u64) -> Decree<S::Command> {
        let epoch = self.opening.epoch;
        match self.expected.filter(|_| self.mode() == Mode::Closed) {
            _ if sequence == report_number(epoch) && self.is_idle => {
                Decree::IdleReport(self.report())
            }
            _ if sequence == report_number(epoch) => Decree::Report(self.report()),
            Some(request) => Decree::EarlyReport { request, report: self.report() },
            None => Decree::Wish { epoch },
        }
    }

    /// What this member's log holds. It begins at the last entry that certainly is in the logs of others (C6).
    fn report(&self) -> Report {
        let (raft, end) = (self.replica.raft(), self.opening.end);
        let durable = raft.durable();
        let (first, has_gaps) =
            self.reported_from(raft.commit().min(durable).max(end.entry.index), durable);
        let is_shown =
            |it: Index| it >= first && (!has_gaps || it == durable || self.ends_proposal(it));
        let mut points = List::new();
        for point in self.points(first).take_while(|it| it.entry.index <= durable) {
            if is_shown(point.entry.index) {
                let _ = points.push(point);
            }
        }
        let taken = self.taken.filter(|it| self.opening.is_checkpoint && it.is_at(&end));
        Report {
            epoch: self.opening.epoch,
            points,
            time: self.left_at,
            state: taken.filter(|it| it.is_stored).map(|it| it.state),
            is_log_long: self.needs_checkpoint(),
        }
    }

    /// The number of the decree that the council should execute next.
    pub(super) fn next_decree(&self) -> Option<u64> {
        let (raft, epoch) = (self.replica.raft(), self.opening.epoch);
        match self.mode() {
            // The report leaves only when this member cannot return to the epoch, not even by a restart (C4).
            Mode::Closed if !self.has_reported && raft.has_durable_ballot() => {
                // A plain report counts for every command that is due, so it waits until the charter has fixed these (C16).
                let is_early = self.expected.is_some() || !self.is_closing;
                let wish = (is_early && !self.has_wished).then(|| wish_number(epoch));
                wish.or(self.is_closing.then(|| report_number(epoch)))
            }
            Mode::Open if !self.is_closing && !self.has_wished && self.wishes_to_close() => {
                Some(wish_number(epoch))
            }
            _ => None,
        }
    }

    pub(super) fn send_decree<X: Outbox<Output> + ?Sized>(
        &mut self,
        now: Now,
        out: &mut GroupOutbox<'_, X>,
    ) {
        let is_due = |sequence: &u64| *sequence != self.decreed || now.mono >= self.decree_at;
        if let Some(sequence) = self.next_decree().filter(is_due) {
            self.decreed = sequence;
            if self.mode() == Mode::Closed {
                self.left_at = self.left_at.max(self.replica.report_time(now));
            }
            self.decree_at = now.mono.after(self.replica.raft().config().election_timeout);
            out.out.push(Output::Decree { sequence });
        }
    }
}
