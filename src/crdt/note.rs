//! A number that a member keeps with its copy of a document, so that every host stores it with the changes.
//!
//! It has the form of the [`Progress`] of a whole document of which nothing has come. So every release reads such records, and the note has
//! no effect there. Before rules 3, the note and the progress of a real transfer replace each other.

use super::{Delta, Document, Dot, Progress};

const fn progress_with(note: u64) -> Progress {
    Progress { upto: Dot::FIRST, forgotten: note }
}

impl<K, T> Delta<K, T> {
    /// The change that replaces the note of the document which joins it.
    pub(crate) fn of_note(note: u64) -> Self {
        Self { continues: Some(progress_with(note)), ..Self::new() }
    }
}

impl<K, T> Document<K, T> {
    /// `None` if there has never been one, or if the progress of a transfer has replaced it.
    pub(crate) fn note(&self) -> Option<u64> {
        let progress = self.received?;
        (progress.upto == Dot::FIRST).then_some(progress.forgotten)
    }

    pub(crate) const fn set_note(&mut self, note: u64) {
        self.received = Some(progress_with(note));
    }
}
