//! How much of [`Config::longest`](super::Config::longest) and [`Config::bytes`](super::Config::bytes) a member has used. That is a
//! [note](crate::crdt::Document::note) in its records, so a restart renews neither.
//!
//! A restarted member does not know how long it had run after its last record. So it records time before it uses that time, and a restart
//! forfeits the rest. The time for which it is down does not count: it takes no changes then, and only a wall clock could measure it.
//!
//! The records begin when a client asks for a change, also for one that is refused, or when another member has some. A member that restarts
//! before that has done nothing that a member which was down has not, so its time begins anew.
//!
//! **Rejected:** records from the start of each outage. They begin with the whole document, so each group on each node would copy its state
//! and write its document while it needs an election, also where no client ever accepts an answer without a quorum.

use super::{Degraded, Output};
use crate::crdt::Delta;
use crate::machine::Outbox;
use crate::mergeable::Mergeable;
use crate::time::{Instant, Span};

const MILLISECOND: Span = Span::millis(1);

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct Spent {
    pub(super) time: Span,
    pub(super) bytes: usize,
}

impl Spent {
    pub(super) const NOTHING: Self = Self { time: Span::ZERO, bytes: 0 };

    /// A note that is missing leaves no time.
    pub(super) fn in_note(note: Option<u64>) -> Self {
        let note = note.unwrap_or(u64::MAX << 32);
        let millis = note >> 32;
        let is_all = millis == u64::from(u32::MAX);
        Self {
            time: if is_all { Span::micros(u64::MAX) } else { Span::millis(millis) },
            bytes: usize::try_from(note & u64::from(u32::MAX)).unwrap_or(usize::MAX),
        }
    }

    pub(super) fn note(self) -> u64 {
        let millis = u32::try_from(self.time.as_micros().div_ceil(1_000)).unwrap_or(u32::MAX);
        let bytes = u32::try_from(self.bytes).unwrap_or(u32::MAX);
        u64::from(millis) << 32 | u64::from(bytes)
    }
}

impl<S: Mergeable> Degraded<S> {
    /// When this member will have been degraded for so long, with the time before its start.
    pub(super) fn when_spent(&self, time: Span) -> Option<Instant> {
        let earlier = self.copy.as_ref().map_or(Span::ZERO, |it| it.earlier);
        Some(self.lost_at?.after(self.config.after).after(time.minus(earlier)))
    }

    /// When the time in the records is used up, unless that is all.
    pub(super) fn next_note(&self) -> Option<Instant> {
        let noted = self.copy.as_ref()?.noted.time;
        self.when_spent(noted).filter(|_| self.is_on && noted < self.config.longest)
    }

    /// Outputs a record with the bytes so far, and with time that has not passed yet.
    #[cfg_attr(not(feature = "alloc"), inline(never))]
    pub(super) fn note<X: Outbox<Output<S::Place, S::Data>> + ?Sized>(
        &mut self,
        now: Instant,
        out: &mut X,
    ) {
        let needs_time = self.next_note().is_some_and(|at| at <= now);
        let passed = self.when_spent(Span::ZERO).map_or(Span::ZERO, |at| now.since(at));
        let Some(copy) = &self.copy else { return };
        let mut spent = Spent { bytes: copy.bytes, ..copy.noted };
        if needs_time {
            // The steps grow, so a long outage costs few writes, and a short run forfeits little.
            let ahead = passed.divided(4).plus(self.config.exchange.interval).plus(MILLISECOND);
            spent.time = copy.earlier.plus(passed).plus(ahead).min(self.config.longest);
        }
        self.store_spent(spent, out);
    }

    /// Outputs a record with these figures, unless the last one has them.
    #[cfg_attr(not(feature = "alloc"), inline(never))]
    pub(super) fn store_spent<X: Outbox<Output<S::Place, S::Data>> + ?Sized>(
        &mut self,
        spent: Spent,
        out: &mut X,
    ) {
        let Some(copy) = self.copy.as_mut().filter(|it| it.noted != spent) else { return };
        copy.noted = spent;
        copy.state.document_mut().set_note(spent.note());
        self.written = self.written.saturating_add(1);
        out.push(Output::Store { number: self.written, delta: Delta::of_note(spent.note()) });
    }
}
