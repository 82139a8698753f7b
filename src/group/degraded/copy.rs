//! The copy of the state in which a member holds changes that the log lacks, and its records on the disk.

use super::{Degraded, Output, Present};
use crate::crdt::{Delta, Document, Part, VersionVector};
use crate::id::Index;
use crate::machine::Outbox;
use crate::mergeable::Mergeable;
use crate::time::Instant;

/// A copy of the state, with changes that the log lacks.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Copied<S> {
    pub(super) state: S,
    /// The last entry of the log in it.
    pub(super) applied: Index,
    /// How many bytes the changes have.
    pub(super) bytes: usize,
    /// Until when to keep it, because another member has said that it has more.
    pub(super) kept_until: Instant,
    /// What the records on the disk contain, and whether the first has rules 3. Only such a one says that it is a copy.
    recorded: VersionVector,
    is_recorded_as_copy: bool,
    /// The changes that are safe elsewhere: the log had them at the last step, or the host has kept them.
    safe: VersionVector,
}

impl<S: Mergeable> Copied<S> {
    /// The copy whose document is on the disk.
    pub(super) fn new(mut state: S, log: &Document<S::Place, S::Data>) -> Self {
        let document = state.document_mut();
        let (recorded, is_recorded_as_copy) = (document.seen().clone(), document.has_third_rules());
        document.copy_of(log);
        let none = VersionVector::new();
        let safe = recorded.safe_part(&none, log.seen(), &none);
        let (applied, kept_until) = (Index::ZERO, Instant::ORIGIN);
        Self { state, applied, bytes: 0, kept_until, recorded, is_recorded_as_copy, safe }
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
        let _ = document.catch_up(log);
        self.safe = document.seen().safe_part(&self.safe, log.seen(), &VersionVector::new());
    }

    /// Rule 9. `other` is what the copy is about to take over.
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
        let (written, applied) = (&mut self.written, present.applied);
        self.copy.get_or_insert_with(|| {
            let mut state = present.state.clone();
            state.document_mut().copy_of(present.state.document());
            *written = written.saturating_add(1);
            out.push(Output::StoreAll { number: *written, document: state.document().clone() });
            Copied { applied, ..Copied::new(state, present.state.document()) }
        })
    }

    /// Outputs a record of the copy, with everything that the records before it lack.
    pub(super) fn record<X: Outbox<Output<S::Place, S::Data>> + ?Sized>(&mut self, out: &mut X) {
        let Some(copy) = &mut self.copy else { return };
        let (document, seen) = (copy.state.document(), copy.state.document().seen().clone());
        if copy.recorded == seen {
            return;
        }
        self.written = self.written.saturating_add(1);
        let number = self.written;
        let recorded = core::mem::replace(&mut copy.recorded, seen);
        let has_same_rules = copy.is_recorded_as_copy == document.has_third_rules();
        copy.is_recorded_as_copy = document.has_third_rules();
        // After a restart the records before this one must take it.
        let newest = recorded.newest();
        let leaps = |delta: &Delta<_, _>| document.has_third_rules() && delta.leaps_from(newest);
        out.push(match document.missing(&document.wanted_by(recorded), usize::MAX) {
            Some(Part { delta, is_last: true, .. }) if has_same_rules && !leaps(&delta) => {
                Output::Store { number, delta }
            }
            _ => Output::StoreAll { number, document: document.clone() },
        });
    }
}
