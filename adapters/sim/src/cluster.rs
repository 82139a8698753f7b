//! A simulated group for tests that control every step: a virtual clock, a network that loses or
//! delays messages on request, and disks that lose unsynced writes in a crash.
//!
//! A test can deliver single messages and complete single writes. [`Cluster::settle`] delivers all
//! messages, [`Cluster::pass`] lets time pass, and [`Cluster::shuffle`] takes random steps from a
//! seed. The cluster keeps a transcript of all events. The machines are the shipped ones.

use quorate::id::{Index, Members, Slot};
use quorate::rng::Rng;
use quorate::time::{Instant, Now, Span, Wall};
use quorate::{Refused, raft};
use std::fmt::{self, Debug, Display, Write as _};

/// A machine that the simulator can host.
pub trait Subject: Sized + Clone {
    /// The settings of the group.
    type Setup: Clone;
    /// A request of the host to the machine.
    type Ask: Clone + Debug;
    /// A message with its payload, as it is sent.
    type Packet: Clone + Display;
    /// A write with its payload, as it is stored.
    type Record: Clone + Display;
    /// The receipt that confirms a write.
    type Receipt: Copy;
    /// An output for the host.
    type Told: Clone + Debug;

    /// Starts a member from its disk.
    fn boot(setup: &Self::Setup, me: Slot, life: u64, disk: &Disk<Self>) -> Self;

    /// Takes one step and encodes its outputs.
    ///
    /// # Errors
    /// [`Refused`]; then nothing has changed.
    fn step(
        &mut self,
        now: Now,
        input: Stimulus<Self>,
        effects: &mut Vec<Effect<Self>>,
    ) -> Result<(), Refused>;

    /// When it needs the next tick.
    fn deadline(&self) -> Option<Instant>;

    /// Describes an output for the transcript.
    fn in_words(told: &Self::Told) -> String {
        format!("says {told:?}")
    }
}

/// An input of a machine.
#[derive(Clone, Debug)]
pub enum Stimulus<S: Subject> {
    /// A deadline has passed.
    Tick,
    /// A message has arrived.
    Packet(Slot, S::Packet),
    /// A write and all writes before it are durable.
    Persisted(S::Receipt),
    /// A write failed.
    PersistFailed,
    /// A snapshot is durable.
    Stored(raft::Snapshot),
    /// The host makes a request.
    Ask(S::Ask),
}

/// An encoded output of a machine, which the host must carry out.
#[derive(Clone, Debug)]
pub enum Effect<S: Subject> {
    /// Write a record.
    Persist {
        /// The receipt that confirms it.
        receipt: S::Receipt,
        /// The record.
        record: S::Record,
        /// Whether it replaces all records before it.
        rebase: bool,
    },
    /// Send a packet.
    Send(Members, S::Packet),
    /// Store a snapshot's bytes.
    Store(raft::Snapshot, Vec<u8>),
    /// Report something to the host.
    Tell(S::Told),
}

/// A disk: the durable records, the newest snapshot, and the pending writes.
#[derive(Clone, Debug)]
pub struct Disk<S: Subject> {
    /// Durable records, in order.
    pub records: Vec<S::Record>,
    /// The newest durable snapshot.
    pub snapshot: Option<(raft::Snapshot, Vec<u8>)>,
    pending: Vec<(S::Receipt, S::Record, bool)>,
    /// Durable snapshots that were not confirmed to the machine yet.
    unconfirmed: Vec<raft::Snapshot>,
}

impl<S: Subject> Disk<S> {
    /// A disk that holds these records.
    pub const fn of(records: Vec<S::Record>) -> Self {
        Self { records, snapshot: None, pending: Vec::new(), unconfirmed: Vec::new() }
    }

    /// The last index that the newest durable snapshot covers.
    pub fn newest_snapshot(&self) -> Index {
        self.snapshot.as_ref().map_or(Index::ZERO, |(snapshot, _)| snapshot.boundary.index)
    }
}

/// A packet in flight.
#[derive(Clone, Debug)]
pub struct Flight<P> {
    /// The sender.
    pub from: Slot,
    /// The receiver.
    pub to: Slot,
    /// The packet.
    pub packet: P,
}

/// A member: its disk, and its machine while it runs.
#[derive(Clone)]
pub struct Node<S: Subject> {
    /// The machine, unless it has crashed.
    pub machine: Option<S>,
    /// Its disk.
    pub disk: Disk<S>,
    /// All outputs for the host since the last start.
    pub told: Vec<S::Told>,
    /// Whether writes become durable and are confirmed at once.
    pub disk_is_fast: bool,
    /// How far its wall clock is ahead of the true time, in microseconds; `None` if it has no wall
    /// clock.
    pub wall_ahead_micros: Option<i64>,
    /// How many times it was started.
    pub lives: u64,
}

/// A group of members, one network and one clock.
#[derive(Clone)]
pub struct Cluster<S: Subject> {
    /// The members, by slot.
    pub nodes: Vec<Node<S>>,
    /// The packets in flight, oldest first.
    pub flights: Vec<Flight<S::Packet>>,
    /// The settings of the group.
    pub setup: S::Setup,
    /// If set, the outputs of each step are carried out in a random order.
    pub disorder: Option<Rng>,
    /// The number of packets that were ever sent. The newest are at the end of `flights`.
    pub sent: usize,
    now: Instant,
    cut: Vec<(Slot, Slot)>,
    story: String,
    is_told: bool,
}

/// The wall-clock time when the simulation begins: an arbitrary day in 2026.
const EPOCH_MICROS: u64 = 1_790_000_000_000_000;

impl<S: Subject> Cluster<S> {
    /// Creates a group of `count` new members.
    pub fn new(count: u8, setup: S::Setup) -> Self {
        let mut cluster = Self {
            nodes: Vec::new(),
            flights: Vec::new(),
            setup,
            disorder: None,
            sent: 0,
            now: Instant::from_micros(1_000_000),
            cut: Vec::new(),
            story: String::new(),
            is_told: true,
        };
        for slot in (0..count).map(Slot::new) {
            let disk = Disk::of(Vec::new());
            cluster.nodes.push(Node {
                machine: None,
                disk,
                told: Vec::new(),
                disk_is_fast: true,
                wall_ahead_micros: Some(0),
                lives: 0,
            });
            cluster.start(slot);
        }
        cluster
    }

    /// The transcript: all events so far, one line each.
    pub fn story(&self) -> &str {
        &self.story
    }

    /// Turns the transcript on or off. Without it, long runs are several times faster.
    pub fn is_told(&mut self, is_told: bool) {
        self.is_told = is_told;
    }

    /// Adds a line to the transcript.
    pub fn note(&mut self, line: &str) {
        self.log(format_args!("{line}"));
    }

    fn log(&mut self, line: fmt::Arguments<'_>) {
        if self.is_told {
            let since_start = self.now.since(Instant::from_micros(1_000_000)).as_micros();
            let _ = writeln!(self.story, "{:>9.3} {line}", since_start as f64 / 1_000.0);
        }
    }

    /// The true time.
    pub fn now(&self) -> Now {
        Now::both(self.now, Wall::from_micros(EPOCH_MICROS + self.now.as_micros()))
    }

    /// The time on a member's clocks.
    pub fn now_of(&self, slot: Slot) -> Now {
        let true_time = EPOCH_MICROS + self.now.as_micros();
        let ahead = self.nodes[slot.position()].wall_ahead_micros;
        let wall = ahead.map(|ahead| Wall::from_micros(true_time.saturating_add_signed(ahead)));
        Now { mono: self.now, wall }
    }

    /// The machine of a running member.
    ///
    /// # Panics
    /// If the member has crashed, which is an error in the test.
    pub fn machine(&self, slot: u8) -> &S {
        self.nodes[usize::from(slot)].machine.as_ref().expect("the member runs")
    }

    /// All running members.
    pub fn living(&self) -> Vec<Slot> {
        (0..self.nodes.len() as u8)
            .map(Slot::new)
            .filter(|slot| self.nodes[slot.position()].machine.is_some())
            .collect()
    }

    /// Starts a member from its disk, unless it runs already.
    pub fn start(&mut self, slot: Slot) {
        let node = &mut self.nodes[slot.position()];
        if node.machine.is_none() {
            node.lives += 1;
            node.told.clear();
            node.machine = Some(S::boot(&self.setup, slot, node.lives, &node.disk));
            self.log(format_args!("n{slot} starts"));
        }
    }

    /// Crashes a member. Its pending writes are lost, except the first `kept`.
    pub fn crash(&mut self, slot: Slot, kept: usize) {
        let node = &mut self.nodes[slot.position()];
        if node.machine.take().is_some() {
            node.disk.unconfirmed.clear();
            let pending = std::mem::take(&mut node.disk.pending);
            pending.into_iter().take(kept).for_each(|(_, record, rebase)| {
                store(&mut node.disk, record, rebase);
            });
            self.log(format_args!("n{slot} crashes"));
        }
    }

    /// Crashes a member and starts it again.
    pub fn restart(&mut self, slot: u8) {
        self.crash(Slot::new(slot), 0);
        self.start(Slot::new(slot));
    }

    /// Gives a member an input and carries out its outputs.
    ///
    /// # Errors
    /// [`Refused`]; then nothing has changed.
    pub fn step(&mut self, slot: Slot, input: Stimulus<S>) -> Result<(), Refused> {
        let mut effects = self.encode(slot, input)?;
        if let Some(rng) = &mut self.disorder {
            let is_write = |it: &Effect<S>| matches!(it, Effect::Persist { .. });
            shuffle_but_writes(&mut effects, is_write, &mut |bound| rng.below(bound));
        }
        effects.into_iter().for_each(|effect| self.perform(slot, effect));
        if self.nodes[slot.position()].disk_is_fast {
            self.persist(slot, usize::MAX);
        }
        Ok(())
    }

    /// Gives a member an input and returns its outputs. The caller must carry them out.
    ///
    /// # Errors
    /// [`Refused`]; then nothing has changed.
    pub fn encode(&mut self, slot: Slot, input: Stimulus<S>) -> Result<Vec<Effect<S>>, Refused> {
        let (now, mut effects) = (self.now_of(slot), Vec::new());
        if let Some(machine) = self.nodes[slot.position()].machine.as_mut() {
            machine.step(now, input, &mut effects)?;
        }
        Ok(effects)
    }

    /// Carries out an output of a member.
    pub fn perform(&mut self, slot: Slot, effect: Effect<S>) {
        match effect {
            Effect::Persist { receipt, record, rebase } => {
                self.log(format_args!("n{slot} writes {record}"));
                self.nodes[slot.position()].disk.pending.push((receipt, record, rebase));
            }
            Effect::Send(to, packet) => {
                for to in to.iter() {
                    self.log(format_args!("n{slot} → n{to} {packet}"));
                    self.flights.push(Flight { from: slot, to, packet: packet.clone() });
                    self.sent += 1;
                }
            }
            Effect::Store(snapshot, bytes) => {
                self.log(format_args!("n{slot} stores snapshot {}", snapshot.boundary));
                let disk = &mut self.nodes[slot.position()].disk;
                if disk.newest_snapshot() < snapshot.boundary.index {
                    disk.snapshot = Some((snapshot, bytes));
                }
                disk.unconfirmed.push(snapshot);
            }
            Effect::Tell(told) => {
                if self.is_told {
                    self.note(&format!("n{slot} {}", S::in_words(&told)));
                }
                self.nodes[slot.position()].told.push(told);
            }
        }
    }

    /// Confirms to a member the snapshots that have become durable.
    pub fn notice(&mut self, slot: Slot) {
        for snapshot in std::mem::take(&mut self.nodes[slot.position()].disk.unconfirmed) {
            let _ = self.step(slot, Stimulus::Stored(snapshot));
        }
    }

    /// Gives a member a request of its host.
    ///
    /// # Errors
    /// [`Refused`]; then nothing has changed.
    pub fn ask(&mut self, slot: u8, ask: S::Ask) -> Result<(), Refused> {
        self.step(Slot::new(slot), Stimulus::Ask(ask))
    }

    /// Makes the oldest `count` pending writes of a member durable and confirms them, and confirms
    /// durable snapshots.
    pub fn persist(&mut self, slot: Slot, count: usize) {
        if let Some(receipt) = self.sync(slot, count) {
            let _ = self.step(slot, Stimulus::Persisted(receipt));
        }
        self.notice(slot);
    }

    /// Makes the oldest `count` pending writes of a member durable without a confirmation.
    pub fn sync(&mut self, slot: Slot, count: usize) -> Option<S::Receipt> {
        let disk = &mut self.nodes[slot.position()].disk;
        let count = count.min(disk.pending.len());
        let mut newest = None;
        for (receipt, record, rebase) in disk.pending.drain(..count).collect::<Vec<_>>() {
            newest = Some(receipt);
            store(disk, record, rebase);
        }
        if newest.is_some() {
            self.log(format_args!("n{slot} has {count} on disk"));
        }
        newest
    }

    /// The number of pending writes of a member.
    pub fn pending(&self, slot: u8) -> usize {
        self.nodes[usize::from(slot)].disk.pending.len()
    }

    /// The receipt of a pending write, for tests that confirm it late or twice.
    pub fn receipt(&self, slot: u8, pending: usize) -> S::Receipt {
        self.nodes[usize::from(slot)].disk.pending[pending].0
    }

    /// Sets whether a member's writes become durable at once, or only when the test calls
    /// [`Cluster::persist`].
    pub fn disk_is_fast(&mut self, slot: u8, fast: bool) {
        self.nodes[usize::from(slot)].disk_is_fast = fast;
        if fast {
            self.persist(Slot::new(slot), usize::MAX);
        }
    }

    /// Delivers the packet at an index of `flights`. It is lost if its link is cut or its receiver
    /// is down.
    pub fn deliver_at(&mut self, index: usize) {
        let Flight { from, to, packet } = self.flights.remove(index);
        let is_lost = self.cut.contains(&(from, to)) || self.nodes[to.position()].machine.is_none();
        let fate = if is_lost { "loses" } else { "hears" };
        self.log(format_args!("n{to} {fate} n{from} {packet}"));
        if !is_lost {
            let _ = self.step(to, Stimulus::Packet(from, packet));
        }
    }

    /// Delivers the oldest packet of a link. Returns whether there was one.
    pub fn deliver(&mut self, from: u8, to: u8) -> bool {
        let index = self.index(from, to);
        index.map(|index| self.deliver_at(index)).is_some()
    }

    /// Loses the oldest packet of a link.
    pub fn lose(&mut self, from: u8, to: u8) {
        if let Some(index) = self.index(from, to) {
            let Flight { packet, .. } = self.flights.remove(index);
            self.log(format_args!("n{to} loses n{from} {packet}"));
        }
    }

    /// Removes all packets of a link from the network and returns them, to be delivered later or
    /// repeatedly.
    pub fn hold(&mut self, from: u8, to: u8) -> Vec<Flight<S::Packet>> {
        let mut held = Vec::new();
        while let Some(index) = self.index(from, to) {
            held.push(self.flights.remove(index));
        }
        held
    }

    fn index(&self, from: u8, to: u8) -> Option<usize> {
        let link = (Slot::new(from), Slot::new(to));
        self.flights.iter().position(|flight| (flight.from, flight.to) == link)
    }

    /// Partitions the network: cuts the links between two sides in both directions.
    pub fn part(&mut self, one: &[u8], other: &[u8]) {
        self.log(format_args!("network parts {one:?} from {other:?}"));
        for (&a, &b) in one.iter().flat_map(|a| other.iter().map(move |b| (a, b))) {
            self.cut_one_way(a, b);
            self.cut_one_way(b, a);
        }
    }

    /// Cuts one direction of a link.
    pub fn cut_one_way(&mut self, from: u8, to: u8) {
        self.cut.push((Slot::new(from), Slot::new(to)));
    }

    /// Restores all links.
    pub fn heal(&mut self) {
        self.note("network heals");
        self.cut.clear();
    }

    /// Delivers all packets, including those sent in response, without letting time pass.
    pub fn settle(&mut self) {
        for _ in 0..10_000 {
            if self.flights.is_empty() {
                return;
            }
            self.deliver_at(0);
        }
        panic!("the network does not become quiet:\n{}", self.story);
    }

    /// Lets time pass. Every deadline is met, and every packet is delivered at once.
    ///
    /// # Panics
    /// If a deadline does not move after a tick, which would stop the time for ever.
    pub fn pass(&mut self, span: Span) {
        let end = self.now.after(span);
        let mut at_once = 0;
        loop {
            let living = self.living();
            let deadline = |slot: &Slot| self.nodes[slot.position()].machine.as_ref()?.deadline();
            let first = living.iter().filter_map(|slot| deadline(slot).map(|at| (at, *slot))).min();
            let Some((at, slot)) = first.filter(|(at, _)| *at <= end) else { break };
            at_once = if at > self.now { 0 } else { at_once + 1 };
            assert!(at_once < 1_000, "time does not pass:\n{}", self.story);
            self.now = self.now.max(at);
            let _ = self.step(slot, Stimulus::Tick);
            self.settle();
        }
        self.now = end;
    }

    /// Advances the time without any tick, as if all members were paused.
    pub fn jump(&mut self, span: Span) {
        self.now = self.now.after(span);
    }

    /// Ticks a member now.
    pub fn tick(&mut self, slot: u8) {
        self.log(format_args!("n{slot} ticks"));
        let _ = self.step(Slot::new(slot), Stimulus::Tick);
    }

    /// Advances the time to a member's deadline and ticks only this member.
    pub fn ring(&mut self, slot: u8) {
        if let Some(at) = self.machine(slot).deadline() {
            self.now = self.now.max(at);
        }
        self.tick(slot);
    }

    /// Takes one random step: delivers, loses or repeats a packet, ticks a member, completes
    /// writes, crashes or starts a member, cuts or heals links, or lets a little time pass.
    pub fn shuffle(&mut self, rng: &mut Rng) {
        let slot = Slot::new(rng.below(self.nodes.len() as u64) as u8);
        let flights = self.flights.len() as u64;
        match rng.below(100) {
            0..55 if flights > 0 => self.deliver_at(rng.below(flights) as usize),
            55..58 if flights > 0 => {
                self.flights.remove(rng.below(flights) as usize);
            }
            58..61 if flights > 0 => {
                let again = self.flights[rng.below(flights) as usize].clone();
                self.flights.push(again);
            }
            61..72 => {
                let _ = self.step(slot, Stimulus::Tick);
            }
            72..88 => self.persist(slot, 1 + rng.below(3) as usize),
            88 => {
                let kept = rng.below(1 + self.nodes[slot.position()].disk.pending.len() as u64);
                self.crash(slot, kept as usize);
            }
            89..92 => self.start(slot),
            92 => self.cut_one_way(slot.number(), rng.below(self.nodes.len() as u64) as u8),
            93..95 => self.heal(),
            _ => self.jump(Span::micros(rng.below(40_000))),
        }
        // This bounds the number of packets in flight.
        if self.flights.len() > 200 {
            self.flights.drain(..100);
        }
    }
}

fn store<S: Subject>(disk: &mut Disk<S>, record: S::Record, rebase: bool) {
    if rebase {
        disk.records.clear();
    }
    disk.records.push(record);
}

/// Shuffles the effects, but keeps the order of the writes. `below` draws a number below its argument.
pub(crate) fn shuffle_but_writes<T>(
    effects: &mut [T],
    is_write: fn(&T) -> bool,
    below: &mut dyn FnMut(u64) -> u64,
) {
    for last in (1..effects.len()).rev() {
        let other = below(last as u64 + 1) as usize;
        let crosses_a_write = effects[other..=last].iter().filter(|e| is_write(e)).count() > 1;
        if !crosses_a_write {
            effects.swap(other, last);
        }
    }
}
