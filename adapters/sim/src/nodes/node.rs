//! A machine in the network: its address, its clocks, its data folder, and the node that runs on it.

use super::site::Queue;
use crate::disk::SimDisk;
use crate::swarm::clock::Clocks;
use crate::swarm::vault::Vault;
use quorate::id::{EntryId, GroupId};
use quorate::limits::{Limits, SERVER};
use quorate::membership::roster::MemberId;
use quorate::rng::Rng;
use quorate::time::Now;
use quorate_host::config::Config;
use quorate_host::disk::folder::{Folder, Identity};
use quorate_host::disk::log::Options;
use quorate_host::group::raft::driver::Driver;
use quorate_host::group::raft::record::Ends;
use quorate_host::server::{ServerContext, Surroundings};
use quorate_host::storage::store::{self, Disks, Store, Task};
use quorate_host::work::{Event, Wires, Work};
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

/// The number of all groups. Groups that were set up apart often have the same one.
pub(super) const GROUP: GroupId = GroupId::new(1);

/// Small limits, so that snapshots are taken and sent within a run.
pub(super) const LIMITS: Limits = Limits { entries: 256, batch: 32, window: 64, ..SERVER };

/// The disks of a data folder, and its file `group`.
#[derive(Clone, Debug)]
pub(super) struct DataFolder {
    folder: SimDisk,
    log: SimDisk,
    snapshots: SimDisk,
    record: GroupFile,
}

/// The file `group`. It is not synced, and losing it does no harm.
#[derive(Clone, Default, Debug)]
pub(super) struct GroupFile(Arc<Mutex<Option<Vec<u8>>>>);

/// What a node logs, and its file `group`.
#[derive(Clone, Debug)]
struct Host {
    file: GroupFile,
    lines: Queue<String>,
}

impl Surroundings for Host {
    fn read(&self) -> Option<Vec<u8>> {
        self.file.0.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }

    fn write(&self, bytes: &[u8]) {
        *self.file.0.lock().unwrap_or_else(PoisonError::into_inner) = Some(bytes.to_vec());
    }

    fn log(&self, line: &str) {
        self.lines.put(line.to_owned());
    }
}

impl DataFolder {
    pub(super) fn new() -> Self {
        let disk = SimDisk::new;
        Self { folder: disk(), log: disk(), snapshots: disk(), record: GroupFile::default() }
    }

    /// A copy that changes on its own from now on. Of a running node it is what a backup program finds.
    pub(super) fn copy(&self) -> Self {
        let record = self.record.0.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let fork = SimDisk::fork;
        let (folder, log, snapshots) = (fork(&self.folder), fork(&self.log), fork(&self.snapshots));
        Self { folder, log, snapshots, record: GroupFile(Arc::new(Mutex::new(record))) }
    }

    /// The power will fail at one of the next changes of each disk.
    pub(super) fn lose_power_during(&self, rng: &mut Rng) {
        for disk in [&self.folder, &self.log, &self.snapshots] {
            disk.lose_power_at(rng.below(8));
        }
    }

    /// The power fails: each disk keeps some of the writes that were not synced.
    pub(super) fn lose_power(&self, rng: &mut Rng) {
        for disk in [&self.folder, &self.log, &self.snapshots] {
            disk.crash(rng);
        }
    }

    /// Opens the folder for a new incarnation, unless it belongs to one already.
    pub(super) fn open(
        &self,
        config: &Config,
        incarnation: u64,
    ) -> Result<Folder<SimDisk>, String> {
        let identity = Identity { group: config.group.id, node: config.node.id };
        Folder::open_on(self.folder.clone(), identity, incarnation).map_err(|it| it.to_string())
    }

    pub(super) fn log(&self) -> SimDisk {
        self.log.clone()
    }
}

/// A connection to another member, as the node that opened it sees it.
pub(super) struct Link {
    pub(super) ends: Ends,
    /// What the node has sent and the network has not taken yet.
    pub(super) frames: Queue<Arc<[u8]>>,
    pub(super) connection: Option<Connection>,
    pub(super) is_over: bool,
}

impl Link {
    /// Whether the node has closed the channel.
    pub(super) fn is_closed(&self) -> bool {
        self.is_over || self.frames.is_closed()
    }
}

/// An open connection.
#[derive(Clone, Debug)]
pub(super) struct Connection {
    /// The process at the other end, and the connection's number there.
    pub(super) to: u64,
    pub(super) number: u64,
    /// Cleared when either end closes it.
    pub(super) is_open: Arc<AtomicBool>,
    /// When the last frame arrives. Frames do not overtake each other.
    pub(super) last: u64,
}

impl Connection {
    pub(super) fn close(&self) {
        self.is_open.store(false, Ordering::Relaxed);
    }

    pub(super) fn is_open(&self) -> bool {
        self.is_open.load(Ordering::Relaxed)
    }
}

/// A running node: the shipped event loop, store and address book.
pub(super) struct Process {
    /// Which process it is. Each start of a node is another one.
    pub(super) number: u64,
    pub(super) work: Work<Vault>,
    pub(super) store: Store<SimDisk>,
    pub(super) server: ServerContext,
    pub(super) tasks: Queue<Task>,
    /// Whether the disk is at work.
    pub(super) is_writing: bool,
    new_links: Queue<Link>,
    pub(super) links: Vec<Link>,
    lines: Queue<String>,
    /// Whether all civil clocks were set forward before it appended its first entry. It cannot notice that.
    pub(super) is_misled: bool,
    /// The last entry of its log when it started.
    pub(super) first: EntryId,
}

impl Process {
    /// Starts a node from its data folder, as `quorate serve` does.
    pub(super) fn start(
        number: u64,
        config: &Config,
        data: &DataFolder,
        now: Now,
        rng: &mut Rng,
    ) -> Result<Self, String> {
        let incarnation = now.wall.map_or(0, |wall| wall.as_micros());
        let disks = Disks {
            folder: data.open(config, incarnation)?,
            log: data.log.clone(),
            snapshots: data.snapshots.clone(),
            options: Options { segment_bytes: 16 << 10, salt: rng.draw() },
            limits: LIMITS,
            seed: rng.draw(),
        };
        let (replica, store) = store::open_on(config, disks, Vault::new(LIMITS), now, None)
            .map_err(|error| error.to_string())?;
        let (book, first) = (store.book().clone(), replica.raft().log().last());
        let lines = Queue::default();
        let host = Host { file: data.record.clone(), lines: lines.clone() };
        let numbers = [rng.draw(), rng.draw()];
        let server =
            ServerContext::of_node_in(Box::new(host), numbers, config, &replica, book.clone());
        let (tasks, new_links) = (Queue::default(), Queue::default());
        let (all_tasks, all_links) = (tasks.clone(), new_links.clone());
        let wires = Wires {
            tasks: Box::new(move |task| all_tasks.put(task)),
            link: Box::new(move |ends| {
                let frames = Queue::default();
                let link: Queue<Arc<[u8]>> = frames.clone();
                all_links.put(Link { ends, frames, connection: None, is_over: false });
                Some(Box::new(move |frame| link.put(frame)))
            }),
            house: server.clone(),
        };
        let work = Work::new(Driver::new(config, replica, book).reading_short_form(), wires);
        Ok(Self {
            number,
            work,
            store,
            server,
            tasks,
            is_writing: false,
            new_links,
            links: Vec::new(),
            lines,
            is_misled: false,
            first,
        })
    }

    /// Takes the links that the node has opened since, and returns the place of each.
    pub(super) fn take_links(&mut self) -> Vec<usize> {
        let first = self.links.len();
        self.links.extend(self.new_links.take());
        (first..self.links.len()).collect()
    }

    pub(super) fn take_lines(&self) -> Vec<String> {
        self.lines.take()
    }

    /// Handles one event, or only the deadline.
    pub(super) fn turn(&mut self, now: Now, event: Option<Event<Vault>>) -> Result<bool, String> {
        self.work.turn(now, event.into_iter()).map_err(|stopped| stopped.to_string())
    }
}

/// What was done to a node's data folder that only replacing the node puts right.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Damage {
    /// It was emptied.
    Emptied,
    /// An older copy was put back.
    RolledBack,
    /// A copy runs on another machine.
    Copied,
}

/// A node, whether it runs or not.
pub(super) struct Node {
    /// Which of the groups it belongs to.
    pub(super) group: usize,
    pub(super) id: u64,
    pub(super) address: SocketAddr,
    pub(super) config: Config,
    pub(super) data: DataFolder,
    /// An older copy of its data folder.
    pub(super) backup: Option<DataFolder>,
    pub(super) clocks: Clocks,
    pub(super) process: Option<Process>,
    /// Its incarnation, since it first ran with this data folder.
    pub(super) incarnation: Option<MemberId>,
    /// The members that it knew when it last stopped.
    pub(super) knew: Vec<MemberId>,
    pub(super) damage: Option<Damage>,
    /// Why the process ended by itself, or did not start.
    pub(super) ended: Option<String>,
    /// Whether this is a second machine with a copy of another node's data folder.
    pub(super) is_copy: bool,
    /// Whether that machine was switched off for good.
    pub(super) is_gone: bool,
    /// Whether its configuration file names other founders than those of the others.
    pub(super) is_misconfigured: bool,
}

impl Node {
    /// Whether the node knows this incarnation of a member.
    pub(super) fn knows(&self, id: MemberId) -> bool {
        match &self.process {
            Some(process) => process.work.replica().roster().find(id).is_some(),
            None => self.knew.contains(&id),
        }
    }
}
