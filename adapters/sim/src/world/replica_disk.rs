//! The durable log and snapshots of a replica, as values and not as bytes.

use crate::replica::Record;
use quorate::id::EntryId;
use quorate::raft::{Snapshot, Write};
use quorate::replica::Entry;

#[derive(Clone, Debug)]
pub(crate) struct ReplicaDisk<C> {
    pub(crate) log: Vec<(Write, Vec<Entry<C>>)>,
    pub(crate) snapshots: Vec<(Snapshot, Vec<u8>)>,
}

impl<C> Default for ReplicaDisk<C> {
    fn default() -> Self {
        Self { log: Vec::new(), snapshots: Vec::new() }
    }
}

impl<C> ReplicaDisk<C> {
    /// Adds a record. One that replaces the log also removes the snapshots before the new log.
    pub(crate) fn store(&mut self, record: Record<C>, replaces: bool) {
        if replaces {
            self.log = record.0;
            let base = self.base();
            self.snapshots.retain(|(it, _)| Some(it.boundary) >= base);
        } else {
            self.log.extend(record.0);
        }
    }

    /// The entry after which the log continues, if it has a snapshot.
    pub(crate) fn base(&self) -> Option<EntryId> {
        self.log.iter().find_map(|(write, _)| match write {
            Write::Rebase { base, .. } => Some(base.snapshot.boundary),
            _ => None,
        })
    }
}
