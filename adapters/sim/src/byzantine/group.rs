//! The simulated group: members with their disks and clocks, and the packets in flight. Delays of
//! packets and disks are drawn here; the caller injects the faults.

use super::coverage::{Mark, Marks};
use super::habits::Habits;
use super::liar::Liar;
use super::options::{Lie, Options};
use super::oracle::{Broken, Oracle, Verdict};
use super::received::Received;
use super::{Report, SECOND};
use crate::choices::Choices;
use crate::cluster::{Disk, Stimulus, Subject};
use crate::overheard::Overheard;
use crate::pbft::{Book, Kept, Packet, Peer, Record, Setup, What, payload};
use crate::world::{Clocks, Next, Timer, World};
use quorate::hlc::Stamp;
use quorate::id::{Digest, Members, Slot};
use quorate::pbft::Message;
use quorate::pbft::statement::CLIENT;
use quorate::time::{Instant, Now, Span};
use quorate_host::sorted::SortedMap;
use std::collections::VecDeque;
use std::rc::Rc;

/// A write that is not durable yet: what to acknowledge then, the records, and whether they replace all others.
pub(super) type Pending = (Option<Kept>, Vec<Record>, bool);

/// A process that runs one machine. A liar may run several, all with the same key.
#[derive(Debug)]
pub(super) struct Process {
    pub(super) slot: Slot,
    pub(super) peer: Option<Peer>,
    pub(super) disk: Vec<Record>,
    pub(super) pending: VecDeque<(u64, Pending)>,
    incarnation: u64,
    clocks: Clocks,
    /// By how many millionths its monotonic clock is fast.
    drift: u64,
    /// The members that it exchanges packets with.
    pub(super) reachable: Members,
    /// How many of its executed values were checked.
    pub(super) checked: usize,
    pub(super) received: Received,
    /// If set, it crashes after so many effects of its next step.
    pub(super) crashes_after: Option<usize>,
    /// It does nothing until this time.
    pub(super) paused_until: u64,
}

/// A packet in flight to a process.
#[derive(Clone, Debug)]
pub(super) struct Flight {
    pub(super) from: Slot,
    pub(super) to: usize,
    pub(super) packet: Rc<Packet>,
}

/// The group and its network.
#[derive(Debug)]
pub(super) struct ByzantineGroup {
    pub(super) world: World<Slot, Flight>,
    pub(super) options: Options,
    pub(super) book: Book,
    pub(super) oracle: Oracle,
    pub(super) processes: Vec<Process>,
    pub(super) liars: SortedMap<Slot, Liar>,
    /// If set, the liars also lie without a script.
    pub(super) habits: Option<Habits>,
    pub(super) overheard: Overheard<Rc<Packet>>,
    pub(super) marks: Marks,
    /// A sample of all packets that were ever sent.
    pub(super) sent_packets: Vec<Rc<Packet>>,
    /// The members to which liars send the second version of a message.
    pub(super) fooled: Members,
    setup: Setup,
    /// The member that has stopped for good.
    pub(super) dead: Option<Slot>,
    pub(super) asked: Vec<Digest>,
}

impl ByzantineGroup {
    pub(super) fn new(seed: u64, options: Options, with_log: bool) -> Self {
        let mut setup = Setup::of(options.members);
        (setup.config.slots, setup.config.interval) = (options.slots, options.interval);
        setup.config.turn = options.turn.map(Span::micros);
        setup.book.is_strict();
        let members = setup.config.members;
        let mut world = World::new(Choices::new(seed), with_log);
        (world.network, world.disk) = options.delays();
        let liar = |(slot, lies): &(Slot, Vec<Lie>)| (*slot, Liar::new(*slot, lies.clone()));
        let mut group = Self {
            oracle: Oracle::new(members, options.liars(), setup.book.clone()),
            book: setup.book.clone(),
            processes: Vec::new(),
            liars: options.liars.iter().map(liar).collect(),
            habits: None,
            overheard: Overheard::default(),
            marks: Marks::default(),
            sent_packets: Vec::new(),
            fooled: Members::from_bits(world.rng.draw() as u32),
            world,
            setup,
            dead: None,
            asked: Vec::new(),
            options,
        };
        for slot in members.iter() {
            let is_twin = group.liars.get(&slot).is_some_and(|it| it.tells(Lie::Twins));
            let copies = if is_twin { 2 + group.world.rng.below(2) } else { 1 };
            for _ in 0..copies {
                let (clocks, drift) = group.draw_clock();
                group.processes.push(Process {
                    slot,
                    peer: None,
                    disk: Vec::new(),
                    pending: VecDeque::new(),
                    incarnation: 0,
                    clocks,
                    drift,
                    reachable: members,
                    checked: 0,
                    received: Received::default(),
                    crashes_after: None,
                    paused_until: 0,
                });
                group.start(group.processes.len() - 1);
            }
        }
        group.redraw_twins();
        group
    }

    fn draw_clock(&mut self) -> (Clocks, u64) {
        let (offset, drift) = (self.options.offset, self.options.drift);
        let ahead = self.world.rng.below(2 * offset + 1) as i64 - offset as i64;
        (Clocks::ahead_by(ahead), self.world.rng.below(drift + 1))
    }

    pub(super) fn members(&self) -> Members {
        self.setup.config.members
    }

    /// Whether a sender is neither a member nor a client.
    pub(super) fn is_outsider(&self, by: Slot) -> bool {
        by != CLIENT && !self.members().contains(by)
    }

    /// Whether a process belongs to a correct member.
    pub(super) fn is_correct(&self, process: usize) -> bool {
        !self.liars.contains_key(&self.processes[process].slot)
    }

    /// Ends the run and returns its result.
    pub(super) fn report(self, seed: u64, broken: Option<Broken>) -> Report {
        let Self {
            world: World { now, events, hash, event_log: story, .. }, marks, options, ..
        } = self;
        let span = now - SECOND;
        Report { seed, events, hash, marks, options, broken, story, span }
    }

    /// The time on the clocks of a process.
    pub(super) fn time_of(&self, process: usize) -> Now {
        let process = &self.processes[process];
        Now {
            mono: Instant::from_micros(drifted(self.world.now, process.drift)),
            ..process.clocks.show(self.world.now)
        }
    }

    /// The simulated time at which the clock of a process reaches its deadline.
    fn due(&self, process: usize) -> Option<u64> {
        let it = &self.processes[process];
        let at = it.peer.as_ref()?.deadline()?.as_micros();
        let guess = (at / (1_000_000 + it.drift)) * 1_000_000;
        let mut guess = guess.max(self.world.now).max(it.paused_until);
        while drifted(guess, it.drift) < at {
            guess += (at - drifted(guess, it.drift)).div_ceil(2).max(1);
        }
        Some(guess)
    }

    /// Starts a process from its disk, unless its member has stopped for good.
    pub(super) fn start(&mut self, at: usize) {
        let process = &mut self.processes[at];
        if process.peer.is_some() || self.dead == Some(process.slot) {
            return;
        }
        process.incarnation += 1;
        let disk = Disk::of(std::mem::take(&mut process.disk));
        process.peer = Some(Peer::boot(&self.setup, process.slot, process.incarnation, &disk));
        process.disk = disk.records;
        (process.checked, process.received) = (0, Received::default());
        let slot = process.slot;
        self.world.log(|| format!("n{slot} starts (process {at})"));
    }

    /// Crashes a process. Some of its first pending writes may still become durable.
    pub(super) fn crash(&mut self, at: usize) {
        let keep = self.world.rng.below(self.processes[at].pending.len() as u64 + 1) as usize;
        let process = &mut self.processes[at];
        if process.peer.take().is_none() {
            return;
        }
        let is_lossy = keep < process.pending.len();
        process.pending.truncate(keep);
        while let Some((_, (_, records, replaces))) = process.pending.pop_front() {
            store(&mut process.disk, records, replaces);
        }
        (process.crashes_after, process.pending) = (None, VecDeque::new());
        let slot = process.slot;
        if self.is_correct(at) {
            self.marks.hit(Mark::Crash);
            if is_lossy {
                self.marks.hit(Mark::LostWrites);
            }
        }
        self.world.log(|| format!("n{slot} crashes (process {at})"));
    }

    /// Stops all processes of a member for good.
    pub(super) fn kill(&mut self, slot: Slot) {
        if self.dead.replace(slot).is_some() {
            return;
        }
        self.marks.hit(Mark::Death);
        for at in 0..self.processes.len() {
            if self.processes[at].slot == slot {
                self.crash(at);
            }
        }
    }

    /// Makes a process crash in the middle of its next step that has effects.
    pub(super) fn crash_in_next_step(&mut self, at: usize) {
        self.processes[at].crashes_after = Some(self.world.rng.below(4) as usize);
    }

    /// Pauses a process. Packets that arrive meanwhile are delivered when it continues.
    pub(super) fn pause(&mut self, at: usize, micros: u64) {
        self.marks.hit(Mark::Pause);
        self.processes[at].paused_until = self.world.now + micros;
    }

    /// Compacts the log of a process: replaces its records by an image of its state.
    pub(super) fn compact(&mut self, at: usize) {
        let Some(records) = self.processes[at].peer.as_ref().map(Peer::image) else { return };
        self.marks.hit(Mark::Image);
        self.world.begin_write(&mut self.processes[at].pending, (None, records, true));
    }

    /// Partitions the network: separates these members from the others.
    pub(super) fn partition(&mut self, island: Members) {
        self.marks.hit(Mark::Part);
        self.world.splits.separate(island.iter());
        self.world.log(|| format!("the network separates {island:?} from the others"));
    }

    /// Cuts the links from a member to these, but not the links back.
    pub(super) fn cut_link(&mut self, from: Slot, to: Members) {
        self.marks.hit(Mark::Cut);
        self.world.splits.cuts.extend(to.iter().map(|to| (from, to)));
        self.world.log(|| format!("the link from n{from} to {to:?} is cut"));
    }

    pub(super) fn heal(&mut self) {
        self.world.splits.heal();
        self.world.log(|| "the network is whole".to_owned());
    }

    /// Draws anew which members each twin exchanges packets with.
    pub(super) fn redraw_twins(&mut self) {
        for at in 0..self.processes.len() {
            let slot = self.processes[at].slot;
            if self.liars.get(&slot).is_some_and(|it| it.tells(Lie::Twins)) {
                self.processes[at].reachable = Members::from_bits(self.world.rng.draw() as u32);
            }
        }
    }

    /// Ends all faults except the liars: starts all members, heals the network, and keeps delays
    /// short.
    pub(super) fn end_faults(&mut self) {
        self.heal();
        self.options.calm();
        self.options.doubled = 0;
        (self.world.network, self.world.disk) = self.options.delays();
        for at in 0..self.processes.len() {
            (self.processes[at].crashes_after, self.processes[at].paused_until) = (None, 0);
            self.start(at);
        }
        self.world.queue.hasten(self.world.now + SECOND);
        self.world.log(|| "faults end".to_owned());
    }

    /// Sends a client's request to these members. `repeat_requests` repeats it later if it is lost.
    pub(super) fn request(&mut self, number: u64, to: Members) {
        let digest = payload(number);
        self.book.ask(digest);
        if !self.asked.contains(&digest) {
            self.asked.push(digest);
        }
        let packet = Rc::new(Packet { by: CLIENT, what: What::Request(digest) });
        self.transmit(CLIENT, to, &packet, 0);
    }

    /// Sends all requests that were not executed yet to all members.
    pub(super) fn repeat_requests(&mut self) {
        for digest in self.asked.clone() {
            if !self.oracle.is_executed(digest) {
                let packet = Rc::new(Packet { by: CLIENT, what: What::Request(digest) });
                self.transmit(CLIENT, self.members(), &packet, 0);
            }
        }
    }

    /// Advances the simulated time and runs everything that becomes due.
    pub(super) fn run(&mut self, micros: u64) -> Verdict {
        let end = self.world.now + micros;
        while let Some(next) = self.world.advance(end, self.first_timer()) {
            match next {
                Next::Event(flight) => self.arrive(flight)?,
                Next::Timer(Timer::Disk { member, .. }) => self.sync(member)?,
                Next::Timer(Timer::Client(_)) => {}
                Next::Timer(Timer::Member(at)) => self.step(at, Stimulus::Tick)?,
            }
        }
        Ok(())
    }

    fn first_timer(&self) -> Option<(u64, Timer)> {
        let all = self.processes.iter().enumerate();
        let disks = all.clone().filter_map(|(at, it)| {
            Some((it.pending.front()?.0.max(it.paused_until), Timer::disk(at)))
        });
        disks.chain(all.filter_map(|(at, _)| Some((self.due(at)?, Timer::Member(at))))).min()
    }

    fn sync(&mut self, at: usize) -> Verdict {
        let process = &mut self.processes[at];
        let mut newest = None;
        while process.pending.front().is_some_and(|it| it.0 <= self.world.now) {
            let Some((_, (kept, records, replaces))) = process.pending.pop_front() else { break };
            store(&mut process.disk, records, replaces);
            newest = kept.or(newest);
        }
        match newest {
            Some(kept) => self.step(at, Stimulus::Persisted(kept)),
            None => Ok(()),
        }
    }

    /// The time stamp that a correct primary would propose now.
    pub(super) fn stamp(&self) -> Stamp {
        Stamp::at_millis(Clocks::civil(self.world.now) / 1_000)
    }

    /// Draws a number below `bound`.
    pub(super) fn below(&mut self, bound: usize) -> usize {
        self.world.rng.below(bound as u64) as usize
    }
}

/// The time on a monotonic clock that is fast by `drift` millionths.
const fn drifted(at: u64, drift: u64) -> u64 {
    at + at / 1_000 * drift / 1_000
}

fn store(disk: &mut Vec<Record>, records: Vec<Record>, replaces: bool) {
    if replaces {
        disk.clear();
    }
    disk.extend(records);
}

pub(super) fn not_running() -> Broken {
    Broken { promise: "B8", what: "a member that does not run has sent something".to_owned() }
}

/// Whether a packet is a vote.
pub(super) const fn is_vote(what: &What) -> bool {
    matches!(what, What::Message(Message::Vote(_), _))
}
