//! The drivers of nodes with many groups, on simulated disks. The test decides when a node takes a turn, when its disk works, and
//! when a batch of messages arrives.

use super::at;
use crate::Plan;
use quorate::id::{GroupId, NodeId};
use quorate_host::config::ServerConfig;
use quorate_host::disk::folder::{Folder, Identity};
use quorate_host::disk::log::Options;
use quorate_host::group::cluster::Io;
use quorate_host::group::cluster::driver::{Driver, Event};
use quorate_host::group::cluster::known::Life;
use quorate_host::group::cluster::wire::read_batch;
use quorate_host::logging::Line;
use quorate_host::service::Service;
use quorate_host::start::cluster::{Opened, open_on};
use quorate_host::storage::shared_log::{SharedLog, Task};
use quorate_sim::disk::{Rng, SimDisk};
use std::path::Path;

/// The messages of one frame between two nodes.
pub struct Batch<S: Service> {
    pub from: usize,
    pub to: usize,
    /// What the receiver takes.
    pub event: Event<S>,
}

/// What a node has sent in one turn.
pub struct Turn<S: Service> {
    pub batches: Vec<Batch<S>>,
    /// The frames for clients, each with its group.
    pub replies: Vec<(GroupId, Vec<u8>)>,
}

#[derive(Default)]
struct Effects {
    frames: Vec<(NodeId, Vec<u8>)>,
    replies: Vec<(GroupId, Vec<u8>)>,
    tasks: Vec<Task>,
}

impl Io for Effects {
    fn send(&mut self, to: NodeId, frame: Vec<u8>) {
        self.frames.push((to, frame));
    }

    fn reply(&mut self, _: u64, frame: Vec<u8>) {
        let group = u64::from_le_bytes(frame[8..16].try_into().unwrap());
        self.replies.push((GroupId::new(group), frame));
    }

    fn disk(&mut self, task: Task) {
        self.tasks.push(task);
    }

    fn replaced(&mut self, _: &[NodeId]) {}

    fn log(&mut self, _: &Line) {}
}

/// A node that runs.
pub struct Process<S: Service> {
    pub driver: Driver<S>,
    /// What the driver takes in its next turn.
    pub events: Vec<Event<S>>,
    /// What waits for the disk.
    pub tasks: Vec<Task>,
    log: SharedLog<SimDisk>,
    life: Life,
    _folder: Folder<SimDisk>,
}

impl<S: Service> Process<S> {
    /// Performs the tasks that wait. The driver learns of that in its next turn.
    pub fn write(&mut self) {
        let done = self.log.perform(self.tasks.drain(..)).unwrap();
        self.events.push(Event::Disk(done, self.log.last()));
        let stale = self.log.stale().unwrap();
        if !stale.is_empty() {
            self.events.push(Event::Stale(stale));
        }
    }
}

#[derive(Clone, Default)]
struct Disks {
    folder: SimDisk,
    log: SimDisk,
}

pub struct Cluster<S: Service> {
    pub processes: Vec<Option<Process<S>>>,
    pub micros: u64,
    /// How many groups were written anew.
    pub rewrites: usize,
    disks: Vec<Disks>,
    plan: Plan,
    segment_bytes: u64,
    state: fn() -> S,
}

impl<S: Service> Cluster<S> {
    /// The founders of the plan, which all run. Their logs have segments of this length.
    pub fn new(plan: Plan, segment_bytes: u64, state: fn() -> S) -> Self {
        let count = usize::from(plan.founders);
        let mut cluster = Self {
            processes: (0..count).map(|_| None).collect(),
            micros: 1,
            rewrites: 0,
            disks: (0..count).map(|_| Disks::default()).collect(),
            plan,
            segment_bytes,
            state,
        };
        (0..count).for_each(|node| cluster.start(node));
        cluster
    }

    #[track_caller]
    pub fn process(&mut self, node: usize) -> &mut Process<S> {
        self.processes[node].as_mut().expect("the node runs")
    }

    pub fn start(&mut self, node: usize) {
        let id = u8::try_from(node + 1).unwrap();
        let ServerConfig::Cluster(config) = super::config(&self.plan, id, Path::new("/data"))
        else {
            panic!("the plan is not that of a cluster")
        };
        let disks = self.disks[node].clone();
        let identity = Identity { group: 0, node: id.into() };
        let folder = Folder::open_on(disks.folder, identity, 7).unwrap();
        let options = Options { segment_bytes: self.segment_bytes, salt: self.micros };
        let opened = open_on(&config, (folder, disks.log, options), at(self.micros), self.state);
        let Opened { driver, log, life, folder, .. } = opened.unwrap();
        self.processes[node] = Some(Process {
            driver,
            events: Vec::new(),
            tasks: Vec::new(),
            log,
            life,
            _folder: folder,
        });
    }

    pub fn kill(&mut self, node: usize) {
        self.processes[node] = None;
    }

    /// The power of a node fails while its disk works.
    pub fn lose_power(&mut self, node: usize, rng: &mut Rng) {
        let mut process = self.processes[node].take().expect("the node runs");
        let disks = &self.disks[node];
        disks.log.lose_power_at(rng.below(4));
        let _ = process.log.perform(process.tasks.drain(..));
        drop(process.log);
        disks.log.crash(rng);
        disks.folder.crash(rng);
    }

    /// Gives empty disks to a node that does not run.
    pub fn erase(&mut self, node: usize) {
        self.disks[node] = Disks::default();
    }

    /// A node takes this event in its next turn. The event is lost if the node does not run.
    pub fn deliver(&mut self, to: usize, event: Event<S>) {
        if let Some(process) = &mut self.processes[to] {
            process.events.push(event);
        }
    }

    /// The driver of a node takes the events that wait.
    pub fn turn(&mut self, node: usize) -> Turn<S> {
        let process = self.processes[node].as_mut().expect("the node runs");
        let mut effects = Effects::default();
        process.driver.turn(at(self.micros), process.events.drain(..), &mut effects);
        self.rewrites += effects.tasks.iter().filter(|it| matches!(it, Task::Rewrite(..))).count();
        process.tasks.extend(effects.tasks);
        let mut batches = Vec::new();
        for (to, frame) in effects.frames {
            let messages = read_batch::<S>(&mut &frame[..], &mut Vec::new()).unwrap();
            let event = Event::Node(process.driver.me(), process.life, messages);
            batches.push(Batch { from: node, to: to.number() as usize - 1, event });
        }
        Turn { batches, replies: effects.replies }
    }
}
