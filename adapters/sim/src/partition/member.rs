//! A member: its two machines and its disk.

use super::oracle::Request;
use super::settings::Settings;
use super::step::Task;
use super::traced::Traced;
use crate::world::{Clocks, ReplicaDisk};
use quorate::codec::decode_all;
use quorate::crdt::{Actor, Document};
use quorate::data::{Command, Data, Place, Text};
use quorate::group::Degraded;
use quorate::id::{EntryId, Index, Members, Slot};
use quorate::limits::{Limits, SERVER};
use quorate::raft;
use quorate::replica::{self, Body, Replica};
use quorate::{hlc, membership::roster};
use std::collections::VecDeque;

/// What is durable.
#[derive(Clone, Default, Debug)]
pub(super) struct Disk {
    pub(super) replica: ReplicaDisk<Command>,
    /// The records of [`Degraded`]: the document, and changes that follow it.
    pub(super) document: Option<Vec<u8>>,
    pub(super) changes: Vec<Vec<u8>>,
    /// The entry that was applied when they were last removed.
    merged_at: Index,
}

impl Disk {
    pub(super) fn store(&mut self, task: Task) {
        match task {
            Task::Log { record, replaces, .. } => self.replica.store(record, replaces),
            Task::Snapshot(snapshot, bytes) => self.replica.snapshots.push((snapshot, bytes)),
            Task::Document { bytes, .. } => {
                (self.document, self.changes) = (Some(bytes), Vec::new())
            }
            Task::Forget(applied) => {
                (self.document, self.changes, self.merged_at) = (None, Vec::new(), applied);
            }
            Task::Change { bytes, .. } => self.changes.push(bytes),
        }
    }

    /// The document, with the changes that follow it.
    pub(super) fn document(&self, settings: Settings) -> Option<Document<Place, Text>> {
        let mut document: Document<_, _> =
            decode_all(self.document.as_ref()?).expect("the document is whole");
        settings.set_history(&mut document);
        for change in &self.changes {
            let change = decode_all(change).expect("the change is whole");
            document.join(&change).expect("the changes follow each other");
        }
        Some(document)
    }
}

/// A process that runs a member.
#[derive(Debug)]
pub(super) struct Process {
    pub(super) replica: Replica<Traced>,
    pub(super) degraded: Degraded<Traced>,
    /// Requests whose entries are in the log but not applied yet.
    pub(super) submitted: VecDeque<(Index, Request)>,
    /// How many merge commands it has submitted.
    pub(super) merges: u64,
}

impl Process {
    /// Starts a member from its disk.
    pub(super) fn start(
        member: &Member,
        founders: Members,
        settings: Settings,
        first: Traced,
    ) -> Self {
        let mut raft = raft::Config::lan(member.slot, founders, member.boot);
        raft.since = member.since;
        raft.limits = Limits { entries: 128, runs: 32, batch: 8, ..SERVER };
        let (clock, roster) = (hlc::Config::default(), roster::Config::default());
        let disk = &member.disk;
        // A member acknowledges a snapshot once that is durable, before its log names it.
        let snapshot = disk.replica.snapshots.iter().max_by_key(|(it, _)| it.boundary.index);
        let snapshot = snapshot.map(|(snapshot, bytes)| (*snapshot, &**bytes));
        let config = replica::Config { raft, clock, roster };
        let mut replica = Replica::recover(config, first, snapshot).expect("the snapshot is whole");
        for (write, entries) in &disk.replica.log {
            replica.replay(write, entries).expect("the log is whole");
        }
        let mut degraded =
            Degraded::new(settings.config(), member.actor()).restarted(disk.merged_at);
        if let Some(document) = disk.document(settings) {
            degraded = degraded.restored(replica.state(), document);
        }
        Self { replica, degraded, submitted: VecDeque::new(), merges: 0 }
    }

    /// The request in this entry of its log.
    pub(super) fn request_at(&self, index: Index) -> Option<Request> {
        match self.replica.entries(index, index).next()?.body {
            Body::Request(replica::Request::Command { client, sequence, .. }) => {
                Some((client, sequence))
            }
            _ => None,
        }
    }

    /// What it shows its clients.
    pub(super) fn shown(&self) -> &Data {
        &self.degraded.state().unwrap_or(self.replica.state()).data
    }
}

/// Whether a member has its disk.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Tenure {
    Holds,
    /// Its disk is lost, and the group must remove it.
    Lost,
    /// It gets its slot again with this entry of the log.
    Joins(EntryId),
}

/// A member of the group, whether it runs or not.
#[derive(Debug)]
pub(super) struct Member {
    pub(super) slot: Slot,
    /// The entry that gave it its slot.
    pub(super) since: Index,
    pub(super) tenure: Tenure,
    pub(super) process: Option<Process>,
    pub(super) disk: Disk,
    /// The writes under way for the log and for [`Degraded`], with the time at which each is done.
    pub(super) pending: [VecDeque<(u64, Task)>; 2],
    pub(super) boot: u64,
    pub(super) clocks: Clocks,
    /// It crashes before this output of its next step.
    pub(super) crashes_before: Option<usize>,
    /// Until then no record of [`Degraded`] finds room on its disk.
    pub(super) full_until: u64,
}

impl Member {
    pub(super) const fn actor(&self) -> Actor {
        Actor::new(self.slot, self.since)
    }
}
