//! The schedule of a run: a queue of events in simulated time.
//!
//! The schedule makes all random choices of a run from its seed, and turns them into [`Action`]s.
//! The simulated group performs them.

mod load;
mod network;

use super::action::{Act, Action};
use super::options::Options;
use crate::choices::Choices;
use crate::swarm::group::{Packet, SimulatedGroup};
use crate::swarm::hash::fold;
use crate::swarm::host::store::Trouble;
use crate::swarm::hosted::Hosted;
use crate::swarm::oracle::Verdict;
use quorate::lease::holder;
use quorate::time::Span;
use std::cmp::Reverse;
use std::collections::BinaryHeap;

/// An event in the queue.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Due {
    /// The arrival of a packet, by its place in `flights`; and the arrival of a damaged copy.
    Packet(u32),
    Corrupt(u32),
    /// The tick that a member or client last asked for.
    Tick(u8),
    /// The disk performs tasks, reports results, and records what is durable.
    Disk(u8),
    Confirm(u8),
    Mark(u8),
    /// A member starts; and the process of a member whose machine has stopped ends.
    Start(u8),
    End(u8),
    /// The next operation of a client, or the next proposal if there are no clients.
    Load(u8),
    /// The end of a pause of a process.
    Wake(u8),
    /// The next fault of a kind, and the end of a fault.
    Fault(u8),
    Mend(u32),
    Unreachable(u8, u8),
    /// A read without a client if the number is 0; otherwise this number of proposals.
    Asked(u8, u8),
}

/// A run in progress.
pub struct Schedule<H: Hosted> {
    /// The simulated group.
    pub world: SimulatedGroup<H>,
    /// The options of the run.
    pub options: Options,
    /// Every action so far, if they are recorded.
    pub actions: Option<Vec<Action>>,
    pub(crate) rng: Choices,
    pub(crate) now: u64,
    /// The events, each after its time and its number. Of two at the same time, the one that was planned first comes first.
    queue: BinaryHeap<Reverse<(u64, u64, Due)>>,
    order: u64,
    actions_made: u64,
    flights: Vec<Option<Packet<H::Entry>>>,
    free: Vec<u32>,
    /// The time of the next planned tick of each lane.
    ticks: Vec<u64>,
    disk_is_due: Vec<bool>,
    confirm_is_due: Vec<bool>,
    start_is_due: Vec<bool>,
    end_is_due: Vec<bool>,
    /// The seed of all random choices.
    pub(crate) seed: u64,
    /// Old packets that may be delivered again.
    old: Vec<Packet<H::Entry>>,
    /// For each link and direction: how many faults cut it, and by how much it is slowed.
    pub(crate) cuts: Vec<u32>,
    pub(crate) slow: Vec<u64>,
    /// Until when each lane is paused, and each disk does not respond.
    pub(crate) asleep: Vec<u64>,
    /// Events that wait for paused lanes.
    slept: Vec<(usize, Due)>,
    pub(crate) stuck: Vec<u64>,
    pub(crate) mending: Vec<super::chaos::Mend>,
    /// Whether faults still happen.
    pub(crate) is_safety: bool,
    /// Whether clients still make requests.
    pub(crate) is_loaded: bool,
    value: u64,
}

impl<H: Hosted> Schedule<H> {
    /// The group and the clients of a seed, with all members just started.
    pub(crate) fn group_of(seed: u64, options: &Options) -> SimulatedGroup<H> {
        let setup = options.setup(seed);
        let guard = crate::swarm::workload::LEASES.guard;
        let margin = holder::Config::beside(guard, Span::micros(options.max_offset));
        let clients = if H::numbered(0).is_some() { 0 } else { options.clients as u8 };
        let mut group = SimulatedGroup::new(setup, clients, options.segment, margin);
        let right = group.members.len() - options.clockless as usize;
        group.members[right..].iter_mut().for_each(|member| member.clocks.has_wall = false);
        group.begin();
        group
    }

    /// The run of a seed, with all members just started.
    pub fn new(seed: u64, options: Options) -> Self {
        Self::with_choices(seed, options, Choices::new(fold(seed, &"schedule")))
    }

    /// The same, with another source of choices.
    pub(crate) fn with_choices(seed: u64, options: Options, rng: Choices) -> Self {
        let group = Self::group_of(seed, &options);
        let mut schedule = Self { rng, ..Self::beside(group, seed, options) };
        for slot in 0..schedule.world.members.len() as u8 {
            schedule.plan_tick(slot);
        }
        schedule.plan_load();
        schedule.plan_faults();
        schedule
    }

    /// Continues a run from the state of its group. No packets are in transit.
    pub(crate) fn going_on(group: SimulatedGroup<H>, seed: u64, options: Options) -> Self {
        let mut schedule = Self::beside(group, seed, options);
        schedule.now = schedule.world.now();
        schedule.plan_load();
        for lane in 0..schedule.lanes() as u8 {
            schedule.follow(lane);
        }
        schedule
    }

    fn beside(group: SimulatedGroup<H>, seed: u64, options: Options) -> Self {
        let lanes = group.members.len() + group.processes.len();
        let members = group.members.len();
        Self {
            world: group,
            options,
            actions: None,
            rng: Choices::new(fold(seed, &"schedule")),
            now: 0,
            queue: BinaryHeap::new(),
            order: 0,
            actions_made: 0,
            flights: Vec::new(),
            free: Vec::new(),
            ticks: vec![u64::MAX; lanes],
            disk_is_due: vec![false; members],
            confirm_is_due: vec![false; members],
            start_is_due: vec![false; members],
            end_is_due: vec![false; members],
            old: Vec::new(),
            seed,
            cuts: vec![0; lanes * lanes],
            slow: vec![0; lanes * lanes],
            asleep: vec![0; lanes],
            slept: Vec::new(),
            stuck: vec![0; members],
            mending: Vec::new(),
            is_safety: true,
            is_loaded: true,
            value: 0,
        }
    }

    pub(crate) fn lanes(&self) -> usize {
        self.world.members.len() + self.world.processes.len()
    }

    pub(crate) fn push(&mut self, at: u64, due: Due) {
        self.order += 1;
        self.queue.push(Reverse((at, self.order, due)));
    }

    /// A random duration with this mean. Most are shorter, some are much longer.
    pub(crate) fn mean(&mut self, mean: u64) -> u64 {
        let coarse = self.rng.below(mean + 1);
        match self.rng.below(8) {
            0 => coarse / 8,
            1 => coarse * 4,
            2 => coarse * 2,
            _ => coarse,
        }
    }

    pub(crate) fn pick(&mut self, bound: usize) -> usize {
        self.rng.below(bound as u64) as usize
    }

    /// Runs until a time, until this total number of events, or until `over` returns true.
    ///
    /// # Errors
    /// The first violated guarantee.
    pub fn run(
        &mut self,
        until: u64,
        events: u64,
        mut over: impl FnMut(&SimulatedGroup<H>) -> bool,
    ) -> Verdict {
        while let Some(&Reverse((at, _, due))) = self.queue.peek() {
            if at > until || self.world.counts.events >= events || over(&self.world) {
                break;
            }
            self.queue.pop();
            self.now = self.now.max(at);
            // An earlier tick replaced this one.
            if let Due::Tick(lane) = due
                && self.ticks[usize::from(lane)] != at
            {
                continue;
            }
            self.process_event(due)?;
        }
        Ok(())
    }

    /// The time at which the last packet in transit arrives.
    pub(crate) fn last_arrival(&self) -> u64 {
        let packets = self.queue.iter().filter(|it| matches!(it.0.2, Due::Packet(_)));
        packets.map(|it| it.0.0).max().unwrap_or(0).max(self.now)
    }

    /// Advances the time. No event may be due before `at`.
    pub(crate) fn wait_until(&mut self, at: u64) {
        self.now = self.now.max(at);
    }

    fn process_event(&mut self, due: Due) -> Verdict {
        if let Some(lane) = self.lane_of(due)
            && self.asleep[lane] > self.now
        {
            self.slept.push((lane, due));
            return Ok(());
        }
        match due {
            Due::Packet(place) => self.arrive(place),
            Due::Corrupt(place) => self.corrupt(place),
            Due::Tick(lane) => self.tick(lane),
            Due::Disk(slot) => self.disk(slot),
            Due::Confirm(slot) => {
                self.confirm_is_due[usize::from(slot)] = false;
                self.act(Act::Confirm(slot), None, slot)
            }
            Due::Mark(slot) => self.act(Act::Mark(slot), None, slot),
            Due::Start(slot) => {
                self.set_back(slot)?;
                self.start_is_due[usize::from(slot)] = false;
                self.act(Act::Start(slot), None, slot)
            }
            Due::End(slot) => {
                self.end_is_due[usize::from(slot)] = false;
                self.act(Act::Crash(slot, crate::swarm::host::store::Kept::All), None, slot)
            }
            Due::Load(load) => self.load(load),
            Due::Wake(lane) => {
                self.wake(usize::from(lane));
                Ok(())
            }
            Due::Fault(kind) => self.fault(kind),
            Due::Mend(place) => self.mend(place),
            Due::Unreachable(lane, node) => self.act(Act::Unreachable(lane, node), None, lane),
            Due::Asked(slot, 0) => self.act(Act::Read(slot), None, slot),
            Due::Asked(slot, count) => self.act(Act::Propose(slot, count), None, slot),
        }
    }

    /// Ends the pause of a lane if it is over, and delivers the events that waited. A random sender
    /// comes first.
    pub(crate) fn wake(&mut self, lane: usize) {
        if self.asleep[lane] > self.now {
            return;
        }
        let mut slept = std::mem::take(&mut self.slept);
        let first = self.pick(self.lanes() + 1);
        slept.sort_by_key(|(_, due)| self.sender_of(*due) != Some(first));
        for (of, due) in slept {
            if of == lane {
                self.push(self.now, due);
                if let Due::Tick(_) = due {
                    self.ticks[lane] = self.now;
                }
            } else {
                self.slept.push((of, due))
            }
        }
    }

    /// Lets all disks continue that did not respond.
    pub(crate) fn unstick(&mut self) {
        self.stuck.fill(0);
        for slot in 0..self.world.members.len() {
            if self.disk_is_due[slot] {
                self.push(self.now, Due::Disk(slot as u8));
            }
        }
    }

    /// The lane that sends the packet or request of an event. The number after the last lane stands
    /// for requests without a client.
    fn sender_of(&self, due: Due) -> Option<usize> {
        match due {
            Due::Packet(place) => {
                self.flights.get(place as usize)?.as_ref().map(|packet| usize::from(packet.from))
            }
            Due::Asked(..) => Some(self.lanes()),
            _ => None,
        }
    }

    fn lane_of(&self, due: Due) -> Option<usize> {
        match due {
            Due::Packet(place) => {
                let packet = self.flights.get(place as usize)?.as_ref()?;
                Some(usize::from(packet.id.to))
            }
            Due::Tick(lane)
            | Due::Disk(lane)
            | Due::Confirm(lane)
            | Due::Mark(lane)
            | Due::Asked(lane, _)
            | Due::Unreachable(lane, _) => Some(usize::from(lane)),
            Due::Load(load) if !self.world.processes.is_empty() => {
                Some(self.world.members.len() + usize::from(load))
            }
            _ => None,
        }
    }

    /// Performs an action, and plans the events that follow from it in a lane.
    pub(crate) fn act(&mut self, act: Act, packet: Option<&Packet<H::Entry>>, lane: u8) -> Verdict {
        self.actions_made += 1;
        let order = self.rng.draw();
        let cut = (self.is_safety && self.rng.below(1_000_000) < self.options.cut)
            .then_some((order >> 8) as u8);
        let action = Action { number: self.actions_made, at: self.now, order, cut, act };
        if let Some(actions) = &mut self.actions {
            actions.push(action.clone());
        }
        let verdict = self.world.act(&action, packet);
        self.follow(lane);
        verdict
    }

    /// Plans the next events of a lane, and puts the packets that it sent in transit.
    pub(crate) fn follow(&mut self, lane: u8) {
        let mut sent = std::mem::take(&mut self.world.sent);
        sent.drain(..).for_each(|packet| self.send_packet(packet));
        self.world.sent = sent;
        for arrived in std::mem::take(&mut self.world.owners.arrived) {
            let after = self.down_time();
            self.push(self.now + after, Due::Start(arrived));
        }
        let place = usize::from(lane);
        if place < self.world.members.len() {
            let member = &self.world.members[place];
            if member.machine.is_none() {
                if !member.is_lost && !self.start_is_due[place] {
                    self.start_is_due[place] = true;
                    let down = self.down_time();
                    self.push(self.now + down, Due::Start(lane));
                }
                return;
            }
            let has_stopped = member.machine.as_ref().is_some_and(|m| m.raft().stopped().is_some());
            if has_stopped && !self.end_is_due[place] {
                self.end_is_due[place] = true;
                self.push(self.now + 1_000, Due::End(lane));
                return;
            }
            let (has_tasks, has_done) =
                (!member.store.tasks.is_empty(), !member.store.done.is_empty());
            if has_tasks && !self.disk_is_due[place] {
                self.disk_is_due[place] = true;
                let took = self.mean(self.options.disk);
                let at = (self.now + took).max(self.stuck[place] * u64::from(self.is_safety));
                self.push(at, Due::Disk(lane));
            }
            if has_done && !self.confirm_is_due[place] {
                self.confirm_is_due[place] = true;
                let took =
                    if self.order.is_multiple_of(4) { self.mean(self.options.disk) } else { 0 };
                self.push(self.now + took, Due::Confirm(lane));
            }
        }
        self.plan_tick(lane);
    }

    fn plan_tick(&mut self, lane: u8) {
        let place = usize::from(lane);
        if let Some(at) = self.world.deadline(lane)
            && at < self.ticks[place]
        {
            let at = at.max(self.now);
            self.ticks[place] = at;
            self.push(at, Due::Tick(lane));
        }
    }

    fn tick(&mut self, lane: u8) -> Verdict {
        // In most cases, the deadline has moved since the tick was planned.
        self.ticks[usize::from(lane)] = u64::MAX;
        match self.world.deadline(lane) {
            Some(at) if at <= self.now => self.act(Act::Tick(lane), None, lane),
            _ => {
                self.plan_tick(lane);
                Ok(())
            }
        }
    }

    fn down_time(&mut self) -> u64 {
        if !self.is_safety {
            return 1_000;
        }
        match self.rng.below(4) {
            0 => self.rng.below(self.options.timeout / 10),
            1 => self.rng.below(self.options.timeout * 30),
            _ => self.rng.below(self.options.timeout * 4),
        }
    }

    fn disk(&mut self, slot: u8) -> Verdict {
        let place = usize::from(slot);
        if self.stuck[place] > self.now && self.is_safety {
            self.push(self.stuck[place], Due::Disk(slot));
            return Ok(());
        }
        self.disk_is_due[place] = false;
        let count = if self.rng.below(4) == 0 { 1 + self.rng.below(3) as u8 } else { u8::MAX };
        let chance = self.rng.below(1_000);
        let Options { power, unsynced, full, .. } = self.options;
        let trouble = if !self.is_safety {
            Trouble::None
        } else if chance < power {
            Trouble::Power(self.rng.below(8))
        } else if chance < power + unsynced {
            Trouble::Sync(self.rng.below(2))
        } else if chance < power + unsynced + full {
            Trouble::Room(self.rng.below(400))
        } else {
            Trouble::None
        };
        if self.rng.below(8) == 0 {
            let wait = self.options.timeout / 8;
            self.push(self.now + wait, Due::Mark(slot));
        }
        self.act(Act::Disk(slot, count, trouble), None, slot)
    }
}
