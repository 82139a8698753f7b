//! The data folder of a member: the shipped store on simulated disks, which can fail in every way that
//! real disks can.

use crate::disk::SimDisk;
use crate::swarm::oracle::Change;
use quorate::id::{Members, Slot};
use quorate::limits::Limits;
use quorate::membership::roster::MemberId;
use quorate::raft::{Receipt, Snapshot, Write};
use quorate::rng::Rng;
use quorate_host::config::{Config, GroupConfig, Member, NodeConfig};
use quorate_host::disk::Disk as _;
use quorate_host::disk::folder::{Folder, Identity, Membership};
use quorate_host::disk::log::Options;
use quorate_host::storage::store::{self, Contents, Disks};
use serde::de::DeserializeOwned;
use std::collections::VecDeque;
use std::path::PathBuf;

/// A task for the disk.
#[derive(Clone, Debug)]
pub enum Task {
    /// Append a record, or replace the whole log with it.
    Write {
        /// The receipt to report when the record is durable.
        receipt: Receipt,
        /// The record.
        record: Vec<u8>,
        /// Whether the record replaces the whole log.
        rebase: bool,
        /// What the record changes, for the oracles.
        change: Change,
    },
    /// Store a snapshot.
    Snapshot(Snapshot, Vec<u8>),
}

/// A result to report to the machine.
#[derive(Clone, Copy, Debug)]
pub enum Done {
    /// This write and all before it are durable.
    Persisted(Receipt),
    /// This snapshot is durable.
    Stored(Snapshot),
    /// A write failed.
    Failed,
}

impl Done {
    const fn of(done: store::Done) -> Self {
        match done {
            store::Done::Persisted(receipt) => Self::Persisted(receipt),
            store::Done::Stored(snapshot) => Self::Stored(snapshot),
        }
    }
}

/// A fault during disk tasks.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Trouble {
    /// No fault.
    None,
    /// The power fails at the n-th change of the disk.
    Power(u64),
    /// The n-th sync fails.
    Sync(u64),
    /// The disk has only this number of free bytes.
    Room(u64),
}

/// Which unsynced writes survive a crash.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Kept {
    /// All of them: only the process crashed, not the machine.
    All,
    /// Some of them, chosen by this seed.
    Some(u64),
    /// None of them.
    None,
}

/// The node that a disk belongs to.
#[derive(Clone, Copy, Debug)]
pub struct Owner {
    /// Its slot.
    pub slot: Slot,
    /// Its incarnation.
    pub life: MemberId,
    /// The log entry that assigned the slot; zero for a founder.
    pub since: u64,
    /// The founders of the group.
    pub founders: Members,
}

impl Owner {
    /// The node's configuration file. Only founders name each other.
    fn config(&self) -> Config {
        let address = |slot: Slot| format!("127.0.0.1:{}", 7_000 + u32::from(slot.number()));
        let member =
            |slot: Slot| Member { id: u64::from(slot.number()) + 1, address: address(slot) };
        let members = self.founders.iter().map(member).filter(|_| self.is_founder()).collect();
        Config {
            node: NodeConfig {
                id: self.life.node.number(),
                listen: address(self.slot),
                advertise: None,
                data: PathBuf::new(),
            },
            members,
            group: GroupConfig {
                id: 1,
                replication_factor: None,
                heartbeat_timeout_ms: None,
                evict_after_ms: None,
            },
        }
    }

    fn is_founder(&self) -> bool {
        self.since == 0 && self.founders.contains(self.slot)
    }

    fn membership(&self) -> Membership {
        Membership {
            slot: self.slot.number(),
            since: self.since,
            founders: self.founders.bits(),
            replication_factor: u32::MAX,
            heartbeat_timeout_ms: 150,
        }
    }
}

/// A member's data folder, and the shipped store on it.
#[derive(Debug)]
pub struct Store {
    owner: Owner,
    folder_disk: SimDisk,
    log_disk: SimDisk,
    snapshot_disk: SimDisk,
    open: Option<store::Store<SimDisk>>,
    options: Options,
    /// Tasks that are not done yet.
    pub tasks: VecDeque<Task>,
    /// Results that the machine has not received yet.
    pub done: VecDeque<Done>,
    /// Changes that were started and may not be durable.
    attempted: Vec<Change>,
    /// Whether the log has recorded that all its contents are durable.
    is_marked: bool,
    /// Whether a bit was damaged. Only then may the log refuse to open.
    is_rotten: bool,
    failed: bool,
    /// Whether the task that failed was a snapshot.
    failed_to_keep: bool,
}

/// The contents of a disk after a start.
#[derive(Debug)]
pub struct Found<E> {
    /// How often the log was opened.
    pub boot: u64,
    /// The newest snapshot.
    pub snapshot: Option<(Snapshot, Vec<u8>)>,
    /// The writes after the snapshot.
    pub writes: Vec<(Write, Vec<E>)>,
    /// Changes that may have been written in addition to the durable ones.
    pub attempted: Vec<Change>,
}

impl Store {
    /// An empty disk. The segment files of the log have this size in bytes.
    pub fn new(segment_bytes: u64, salt: u64, owner: Owner) -> Self {
        Self {
            owner,
            folder_disk: SimDisk::new(),
            log_disk: SimDisk::new(),
            snapshot_disk: SimDisk::new(),
            open: None,
            options: Options { segment_bytes, salt },
            tasks: VecDeque::new(),
            done: VecDeque::new(),
            attempted: Vec::new(),
            is_marked: false,
            is_rotten: false,
            failed: false,
            failed_to_keep: false,
        }
    }

    /// Opens the data folder, as a host does when it starts.
    ///
    /// # Errors
    /// The reason, as text. The host then does not start.
    pub fn open<E: DeserializeOwned>(&mut self) -> Result<Found<E>, String> {
        let config = self.owner.config();
        let identity = Identity { group: config.group.id, node: config.node.id };
        let incarnation = self.owner.life.incarnation.number();
        let folder = Folder::open_on(self.folder_disk.clone(), identity, incarnation);
        let mut folder = folder.map_err(|error| error.to_string())?;
        if folder.membership().is_none() && !self.owner.is_founder() {
            folder.set_membership(self.owner.membership()).map_err(|error| error.to_string())?;
        }
        let disks = Disks {
            folder,
            log: self.log_disk.clone(),
            snapshots: self.snapshot_disk.clone(),
            options: self.options,
            limits: Limits::default(),
            seed: 0,
        };
        let read = store::Store::read(&config, disks);
        let (open, contents) = read.map_err(|error| error.to_string())?;
        self.open = Some(open);
        (self.failed, self.failed_to_keep, self.is_marked) = (false, false, true);
        let Contents { boot, snapshot, writes, .. } = contents;
        Ok(Found { boot, snapshot, writes, attempted: std::mem::take(&mut self.attempted) })
    }

    /// Performs the oldest `count` tasks with one sync, and returns the changes that became
    /// durable. After a failure, the disk does nothing until it is opened again.
    pub fn perform(&mut self, count: usize, trouble: Trouble) -> Vec<Change> {
        for disk in [&self.log_disk, &self.snapshot_disk] {
            match trouble {
                Trouble::None => {}
                Trouble::Power(at) => disk.lose_power_at(at),
                Trouble::Sync(at) => disk.fail_sync_at(at),
                Trouble::Room(bytes) => disk.set_room(Some(bytes)),
            }
        }
        let before = self.snapshot_disk.operations();
        let mut durable = Vec::new();
        let tasks: Vec<_> = self.tasks.drain(..count.min(self.tasks.len())).collect();
        let tasks = tasks.into_iter().map(|task| match task {
            Task::Write { receipt, record, rebase, change } => {
                self.attempted.push(change);
                store::Task::Write { receipt, record, rebase }
            }
            Task::Snapshot(snapshot, bytes) => {
                durable.push(Change::Snapshot(snapshot.boundary.index.number()));
                store::Task::Snapshot { snapshot, bytes }
            }
        });
        let done = self.open.as_mut().filter(|_| !self.failed).map(|open| open.perform(tasks));
        match done {
            Some(Ok(done)) => {
                durable.append(&mut self.attempted);
                self.done.extend(done.into_iter().map(Done::of));
                self.is_marked = false;
            }
            _ => {
                durable.clear();
                let kept = self.snapshot_disk.operations() - before;
                self.failed_to_keep = matches!(trouble, Trouble::Power(at) if kept > at);
                self.failed = true;
                self.tasks.clear();
                self.done.push_back(Done::Failed);
            }
        }
        // A fault that did not happen during these tasks must not happen later.
        for disk in [&self.log_disk, &self.snapshot_disk] {
            disk.set_room(None);
            disk.mend_syncs();
            if trouble != Trouble::None && !self.failed {
                disk.restore_power();
            }
        }
        durable
    }

    /// Whether the power failed during a task, or the task failed.
    pub const fn has_failed(&self) -> bool {
        self.failed
    }

    /// Whether that task was a snapshot.
    pub const fn has_failed_to_keep(&self) -> bool {
        self.failed_to_keep
    }

    /// Records in the log what is durable, as a host does when it is idle.
    pub fn mark(&mut self) {
        if let Some(open) = self.open.as_mut().filter(|_| !self.failed && self.tasks.is_empty()) {
            self.is_marked = open.idle().is_ok();
        }
    }

    /// Ends the process. The power may fail too.
    pub fn crash(&mut self, kept: Kept) {
        self.open = None;
        self.tasks.clear();
        self.done.clear();
        let mut rng = Rng::new(if let Kept::Some(seed) = kept { seed } else { 0 });
        for disk in [&self.log_disk, &self.snapshot_disk, &self.folder_disk] {
            match kept {
                Kept::All => disk.restore_power(),
                Kept::Some(_) => disk.crash(&mut rng),
                Kept::None => disk.crash_losing_all(),
            }
        }
        self.is_marked &= kept == Kept::All;
    }

    /// Replaces the disk of a member that is down by an empty one.
    pub fn empty(&mut self) {
        *self = Self::new(self.options.segment_bytes, self.options.salt, self.owner);
    }

    /// Damages a bit in a file of a member that is down. Returns false if the log could not detect
    /// the damage, because it has not recorded that everything is durable; nothing is damaged then.
    pub fn rot(&mut self, seed: u64) -> bool {
        let mut rng = Rng::new(seed);
        let disk = if rng.below(4) == 0 { &self.snapshot_disk } else { &self.log_disk };
        let mut names = disk.list().unwrap_or_default();
        names.retain(|name| name.ends_with(".segment") || name.ends_with(".snapshot"));
        if !self.is_marked || names.is_empty() {
            return false;
        }
        let name = &names[rng.below(names.len() as u64) as usize];
        let length = disk.durable(name).map_or(0, |bytes| bytes.len());
        if length == 0 {
            return false;
        }
        // Most of a log segment file is empty. The records are at its beginning, so most damage
        // goes there.
        let reach = [64, 512, 4_096, length][rng.below(4) as usize].min(length) as u64;
        disk.flip(name, rng.below(reach * 8) as usize);
        self.is_rotten = true;
        true
    }

    /// Whether a bit of the disk was ever damaged. Only such a disk may refuse to open.
    pub const fn is_rotten(&self) -> bool {
        self.is_rotten
    }
}
