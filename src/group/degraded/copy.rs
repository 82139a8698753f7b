//! The copy of the state in which a member holds changes that the log lacks, and its records on the disk.

use super::hosting::Obstacle;
use super::spent::Spent;
use super::{Degraded, Output, Present};
use crate::bounded::apart;
use crate::crdt::{Delta, Document, Error, Part, VersionVector};
use crate::id::Index;
use crate::machine::Outbox;
use crate::mergeable::Mergeable;
use crate::time::{Instant, Span};

/// A copy of the state, with changes that the log lacks.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Copied<S> {
    pub(super) state: S,
    /// The last entry of the log in it.
    pub(super) applied: Index,
    /// How many bytes the changes have.
    pub(super) bytes: usize,
    /// For how long the member was degraded with this copy before its start, and what the records say now.
    pub(super) earlier: Span,
    pub(super) noted: Spent,
    /// Whether one document cannot hold both these changes and the log's.
    pub(super) overfills_log: bool,
    /// Why the leader has not got the changes when it last asked.
    pub(super) obstacle: Option<Obstacle>,
    /// Until when to keep it, because another member has said that it has more.
    pub(super) kept_until: Instant,
    /// What the records on the disk contain, and whether the first has rules 3. Only such a one says that it is a copy.
    recorded: VersionVector,
    is_recorded_as_copy: bool,
    /// The changes that are safe elsewhere: the log had them at the last step, or the host has kept them.
    safe: VersionVector,
}

impl<S: Mergeable> Copied<S> {
    /// A copy that [`take_as_recorded`](Self::take_as_recorded) completes in its place. So a board's stack holds no second state.
    #[inline(always)]
    pub(super) const fn around(state: S, applied: Index) -> Self {
        Self {
            state,
            applied,
            bytes: 0,
            earlier: Span::ZERO,
            noted: Spent::NOTHING,
            overfills_log: false,
            obstacle: None,
            kept_until: Instant::ORIGIN,
            recorded: VersionVector::new(),
            is_recorded_as_copy: false,
            safe: VersionVector::new(),
        }
    }

    /// Notes that the present document is on the disk.
    pub(super) fn take_as_recorded(&mut self, log: &Document<S::Place, S::Data>) {
        let document = self.state.document_mut();
        self.recorded = document.seen().clone();
        self.is_recorded_as_copy = document.has_third_rules();
        document.copy_of(log);
        let none = VersionVector::new();
        self.safe = self.recorded.safe_part(&none, log.seen(), &none);
        self.noted = Spent::in_note(document.note());
        self.bytes = self.noted.bytes;
        self.earlier = self.noted.time;
    }

    /// Whether the records lack a change.
    pub(super) fn has_news(&self) -> bool {
        self.recorded != *self.state.document().seen()
    }

    /// Takes over what the log has.
    pub(super) fn follow<X: Outbox<Output<S::Place, S::Data>> + ?Sized>(
        &mut self,
        log: &Document<S::Place, S::Data>,
        out: &mut X,
    ) {
        self.keep_retiring(log.seen(), out);
        let document = self.state.document_mut();
        document.copy_of(log);
        // If the document is full, the copy lacks what came last.
        self.overfills_log = apart(|| document.catch_up(log)) == Err(Error::Full);
        self.safe = document.seen().safe_part(&self.safe, log.seen(), &VersionVector::new());
    }

    /// Rule 9. `other` is what the copy is about to take over.
    #[cfg_attr(not(feature = "alloc"), inline(never))]
    pub(super) fn keep_retiring<X: Outbox<Output<S::Place, S::Data>> + ?Sized>(
        &mut self,
        other: &VersionVector,
        out: &mut X,
    ) {
        let document = self.state.document();
        if let Some(values) = document.retired_in(other, &self.safe) {
            self.safe = document.seen().safe_part(&self.safe, &VersionVector::new(), other);
            out.push(Output::Keep { values, document: document.clone() });
        }
    }
}

impl<S: Mergeable> Degraded<S> {
    /// Copies the state, if there is no copy yet. The first record is the document without the changes, so that a restarted
    /// member knows what each of them has removed.
    pub(super) fn begin<X: Outbox<Output<S::Place, S::Data>> + ?Sized>(
        &mut self,
        present: &Present<'_, S>,
        out: &mut X,
    ) -> &mut Copied<S> {
        let is_new = self.copy.is_none();
        let copy = apart(|| {
            self.copy.get_or_insert_with(|| Copied::around(present.state.clone(), present.applied))
        });
        if is_new {
            let document = copy.state.document_mut();
            document.copy_of(present.state.document());
            document.set_note(Spent::NOTHING.note());
            self.written = self.written.saturating_add(1);
            let number = self.written;
            apart(|| out.push(Output::StoreAll { number, document: document.clone() }));
            copy.take_as_recorded(present.state.document());
        }
        copy
    }

    /// Rule 4. A copy that stays although the log has all its changes counts against no bound that a merge would have renewed.
    #[cfg_attr(not(feature = "alloc"), inline(never))]
    pub(super) fn drop_merged_copy<X: Outbox<Output<S::Place, S::Data>> + ?Sized>(
        &mut self,
        now: Instant,
        present: &Present<'_, S>,
        out: &mut X,
    ) {
        let Some(copy) = &mut self.copy else { return };
        if !present.state.document().seen().includes(copy.state.document().seen()) {
            return;
        }
        copy.bytes = 0;
        if present.leader.is_none() && copy.noted.time > Span::ZERO {
            return;
        }
        if !present.leads && now < copy.kept_until {
            copy.earlier = Span::ZERO;
            return self.store_spent(Spent::NOTHING, out);
        }
        // All changes are in the log, and so durable.
        self.copy = None;
        self.stored = self.written;
        self.applies_from = present.applied;
        apart(|| out.push(Output::Forget));
    }

    /// Outputs a record of the copy, with everything that the records before it lack.
    pub(super) fn record<X: Outbox<Output<S::Place, S::Data>> + ?Sized>(&mut self, out: &mut X) {
        let Some(copy) = self.copy.as_mut().filter(|it| it.has_news()) else { return };
        let (document, seen) = (copy.state.document(), copy.state.document().seen().clone());
        self.written = self.written.saturating_add(1);
        let number = self.written;
        let recorded = core::mem::replace(&mut copy.recorded, seen);
        let has_same_rules = copy.is_recorded_as_copy == document.has_third_rules();
        copy.is_recorded_as_copy = document.has_third_rules();
        // After a restart the records before this one must take it.
        let newest = recorded.newest();
        let leaps = |delta: &Delta<_, _>| document.has_third_rules() && delta.leaps_from(newest);
        // Each output has room for a document.
        match document.missing(&document.wanted_by(recorded), usize::MAX) {
            Some(Part { delta, is_last: true, .. }) if has_same_rules && !leaps(&delta) => {
                apart(|| out.push(Output::Store { number, delta }));
            }
            _ => apart(|| out.push(Output::StoreAll { number, document: document.clone() })),
        }
    }
}
