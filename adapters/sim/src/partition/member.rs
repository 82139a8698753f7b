//! A member: its two machines and its disk.

use super::step::Task;
use quorate::codec::decode_all;
use quorate::crdt::{Actor, Document};
use quorate::data::{Command, Data, Place, Text};
use quorate::group::Degraded;
use quorate::group::degraded::Config;
use quorate::id::{EntryId, Index, Members, Slot};
use quorate::limits::{Limits, SERVER};
use quorate::raft::{self, Snapshot, Write};
use quorate::replica::{self, Entry, Replica};
use quorate::time::Span;
use quorate::{hlc, membership::roster};
use std::collections::VecDeque;

/// The limits of members without a quorum are small, so that short runs reach them.
pub(super) fn config() -> Config {
    let mut config = Config::new();
    (config.after, config.longest, config.bytes) = (Span::millis(500), Span::secs(4), 2_000);
    (config.exchange.interval, config.exchange.bytes) = (Span::millis(50), 300);
    config
}

/// What is durable.
#[derive(Clone, Default, Debug)]
pub(super) struct Disk {
    pub(super) log: Vec<(Write, Vec<Entry<Command>>)>,
    pub(super) snapshots: Vec<(Snapshot, Vec<u8>)>,
    /// The records of [`Degraded`]: the document, and changes that follow it.
    pub(super) document: Option<Vec<u8>>,
    pub(super) changes: Vec<Vec<u8>>,
}

impl Disk {
    pub(super) fn store(&mut self, task: Task) {
        match task {
            Task::Log { records, replaces, .. } => {
                if replaces {
                    self.log.clear();
                }
                self.log.extend(records);
                let base = self.base();
                if replaces {
                    self.snapshots.retain(|(it, _)| Some(it.boundary) >= base);
                }
            }
            Task::Snapshot(snapshot, bytes) => self.snapshots.push((snapshot, bytes)),
            Task::Document { bytes, .. } => (self.document, self.changes) = (bytes, Vec::new()),
            Task::Change { bytes, .. } => self.changes.push(bytes),
        }
    }

    /// The entry after which the log continues, if it has a snapshot.
    fn base(&self) -> Option<EntryId> {
        self.log.iter().find_map(|(write, _)| match write {
            Write::Rebase { base, .. } => Some(base.snapshot.boundary),
            _ => None,
        })
    }

    /// The document, with the changes that follow it.
    pub(super) fn document(&self) -> Option<Document<Place, Text>> {
        let mut document: Document<_, _> =
            decode_all(self.document.as_ref()?).expect("the document is whole");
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
    pub(super) replica: Replica<Data>,
    pub(super) degraded: Degraded<Data>,
    /// Requests whose entries are in the log but not applied yet: the client, and the number of its request.
    pub(super) submitted: VecDeque<(Index, usize, u64)>,
    /// How many merge commands it has submitted.
    pub(super) merges: u64,
}

impl Process {
    /// Starts a member from its disk.
    pub(super) fn start(member: &Member, founders: Members) -> Self {
        let mut raft = raft::Config::lan(member.slot, founders, member.boot);
        raft.since = member.since;
        raft.limits = Limits { entries: 128, runs: 32, batch: 8, ..SERVER };
        let (clock, roster) = (hlc::Config::default(), roster::Config::default());
        let disk = &member.disk;
        // A member acknowledges a snapshot once that is durable, before its log names it.
        let snapshot = disk.snapshots.iter().max_by_key(|(it, _)| it.boundary.index);
        let snapshot = snapshot.map(|(snapshot, bytes)| (*snapshot, &**bytes));
        let config = replica::Config { raft, clock, roster };
        let mut replica =
            Replica::recover(config, Data::default(), snapshot).expect("the snapshot is whole");
        for (write, entries) in &disk.log {
            replica.replay(write, entries).expect("the log is whole");
        }
        let last = replica.raft().log().last().index;
        let actor = Actor::new(member.slot, member.since);
        let mut degraded = Degraded::new(self::config(), actor).restarted(last);
        if let Some(document) = disk.document() {
            degraded = degraded.restored(replica.state(), document);
        }
        Self { replica, degraded, submitted: VecDeque::new(), merges: 0 }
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
    /// How far its civil clock is off, in microseconds.
    pub(super) offset: i64,
    /// It crashes before this output of its next step.
    pub(super) crashes_before: Option<usize>,
}
