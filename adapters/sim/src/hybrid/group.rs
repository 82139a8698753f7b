//! The simulated group: members with their disks and clocks, and the packets under way.

use super::clients::Clients;
use super::coverage::{Mark, Marks};
use super::ledger::LARGEST;
use super::liar::Lies;
use super::member::{Disk, Effect, Founding, Member, Packet, Process, Request, Task};
use super::oracle::Oracle;
use crate::choices::Choices;
use crate::swarm::oracle::{Verdict, ensure};
use crate::world::{Clocks, Delay, Network, Next, Timer, World};
use quorate::Machine;
use quorate::id::{Digest, Members, Slot, View};
use quorate::pbft::ViewChange;
use quorate::rules::RulesNumber;
use quorate::time::{Now, Span};
use quorate_host::sorted::SortedMap;
use std::collections::VecDeque;
use std::rc::Rc;

/// How many members may join during a run.
const SPARES: usize = 2;

/// A packet under way.
#[derive(Clone, Debug)]
pub(super) struct Flight {
    pub(super) from: Slot,
    pub(super) to: Slot,
    /// The generation of the sender's council.
    pub(super) generation: u32,
    pub(super) packet: Rc<Packet>,
}

/// The packets that are sent to one member wait until this time.
#[derive(Clone, Copy, Debug)]
pub(super) struct Congestion {
    pub(super) to: Slot,
    pub(super) until: u64,
}

#[derive(Debug)]
pub(super) struct HybridGroup {
    pub(super) world: World<Slot, Flight>,
    /// The newest members that were decided.
    pub(super) members: Members,
    /// All members there have been, and those that may still join.
    pub(super) all: Vec<Member>,
    /// The last request of the operator to change the members.
    pub(super) change: Option<Request>,
    pub(super) liars: Members,
    pub(super) lies: Lies,
    pub(super) congestion: Option<Congestion>,
    /// If it is not 0, snapshots take that much longer than other writes and do not delay them.
    pub(super) snapshot_delay: u64,
    /// How many bytes the state of the log may have.
    pub(super) largest_state: usize,
    pub(super) rules: RulesNumber,
    /// How far all wall clocks were set forward, in microseconds.
    pub(super) set_forward: u64,
    /// The payloads, view-change messages and states of the council. Its hosts would check their digests.
    pub(super) payloads: SortedMap<Digest, Vec<Request>>,
    pub(super) requests: SortedMap<Digest, Request>,
    pub(super) views: SortedMap<(u32, View), Vec<(Slot, ViewChange)>>,
    pub(super) states: SortedMap<Digest, Vec<u8>>,
    pub(super) clients: Clients,
    pub(super) oracle: Oracle,
    pub(super) marks: Marks,
}

impl HybridGroup {
    pub(super) fn new(seed: u64, members: u8, liars: usize, with_log: bool) -> Self {
        let members = Members::first(members.into());
        let correct = members.len() - liars;
        let mut group = Self {
            world: World::new(Choices::new(seed), with_log),
            members,
            all: Vec::new(),
            change: None,
            liars: members.iter().skip(correct).collect(),
            lies: Lies::default(),
            congestion: None,
            snapshot_delay: 0,
            largest_state: LARGEST,
            rules: RulesNumber::NEWEST,
            set_forward: 0,
            payloads: SortedMap::new(),
            requests: SortedMap::new(),
            views: SortedMap::new(),
            states: SortedMap::new(),
            clients: Clients::default(),
            oracle: Oracle::new(liars > 0),
            marks: Marks::default(),
        };
        group.calm();
        let founding = Founding { generation: 0, members, floor: None };
        for slot in Members::first(members.len() + SPARES).iter() {
            let offset = group.world.rng.below(100_000) as i64 - 50_000;
            let founding = members.contains(slot).then_some(founding);
            group.all.push(Member {
                slot,
                process: None,
                disk: Disk { founding, ..Disk::default() },
                pending: VecDeque::new(),
                boot: 0,
                clocks: Clocks::ahead_by(offset),
                crashes_before: None,
                reported: None,
                is_dead: false,
            });
        }
        group
    }

    /// Gives the network and the disks the latencies of a local network, without loss.
    pub(super) const fn calm(&mut self) {
        self.world.network =
            Network { latency: Delay::with_jitter(500, 1_000), ..Network::INSTANT };
        (self.world.disk, self.snapshot_delay) = (Delay::around(1_000), 0);
    }

    pub(super) fn is_correct(&self, at: usize) -> bool {
        !self.liars.contains(self.all[at].slot)
    }

    /// How many members must say the same so that one of them is correct.
    pub(super) fn weak(&self) -> usize {
        quorate::quorum::liars(self.members.len()) + 1
    }

    pub(super) fn time_of(&self, at: usize) -> Now {
        self.all[at].clocks.show(self.world.now)
    }

    /// Whether the group began below rules 8. A member then takes the time from its wall clock when it starts.
    pub(super) fn believes_wall_clocks(&self) -> bool {
        self.rules.number() < 8
    }

    /// Sets one wall clock to another time: from rules 8 on, sometimes up to a day from the true one. Below, a stopped member that holds
    /// the time back cannot notice a step, and then counts among the faulty ones. So it happens only to the first member, and only if nobody lies.
    pub(super) fn adjust_clock(&mut self, at: usize) {
        let believes = self.believes_wall_clocks();
        let most = if believes {
            50_000
        } else {
            self.world.rng.pick([50_000, 50_000, 5_000_000, 86_400_000_000])
        };
        let ahead = (self.set_forward + self.world.rng.below(2 * most)) as i64 - most as i64;
        let member = &mut self.all[at];
        let is_misled = believes && member.process.is_none() && member.disk.held_back > Span::ZERO;
        if is_misled && (at > 0 || !self.liars.is_empty()) {
            return;
        }
        let (slot, by) = (member.slot, ahead - member.clocks.ahead);
        member.clocks.ahead = ahead;
        self.world.log(|| format!("the clock of n{slot} is set by {by} microseconds"));
    }

    /// Sets all wall clocks forward by five seconds or an hour. Below rules 8, members that are down would take that for the time. So it
    /// happens there only if these and the liars are no more than may be faulty.
    pub(super) fn set_clocks_forward(&mut self) {
        let by = self.world.rng.pick([5_000_000, 3_600_000_000]);
        self.set_all_forward(by);
        let notices = |slot: &Slot| {
            let (at, is_correct) = (slot.position(), !self.liars.contains(*slot));
            let process = self.all[at].process.as_ref().filter(|_| is_correct);
            process.is_some_and(|it| it.group.replica().held_back(self.time_of(at)) > Span::ZERO)
        };
        let misled = self.members.iter().filter(|it| !notices(it)).count();
        if self.believes_wall_clocks() && misled >= self.weak() {
            self.set_all_forward(0);
        }
        self.world.log(|| "the clocks may have been set forward".to_owned());
    }

    /// Sets all wall clocks this far ahead of the true time. Each keeps its own error.
    fn set_all_forward(&mut self, by: u64) {
        let step = by as i64 - std::mem::replace(&mut self.set_forward, by) as i64;
        self.all.iter_mut().for_each(|it| it.clocks.ahead += step);
    }

    /// Starts a member from its disk.
    pub(super) fn start(&mut self, at: usize) -> Verdict {
        let now = self.time_of(at);
        let believes_wall_clock = self.believes_wall_clocks();
        let member = &mut self.all[at];
        let Some(founding) = member.disk.founding else { return Ok(()) };
        if member.process.is_some() || member.is_dead {
            return Ok(());
        }
        member.boot += 1;
        let (disk, largest) = (&member.disk, (self.largest_state, self.rules));
        let mut process =
            Process::start(member.slot, founding, member.boot, disk, &self.states, largest);
        if believes_wall_clock {
            process.group = process.group.with_time_held_back(now, disk.held_back);
        }
        member.process = Some(process);
        let slot = member.slot;
        self.world.log(|| format!("n{slot} starts"));
        self.resume_council(at)
    }

    /// A member's process ends. Some of its first pending writes may still become durable.
    pub(super) fn crash(&mut self, at: usize) {
        let kept = self.world.rng.below(self.all[at].pending.len() as u64 + 1) as usize;
        let now = self.time_of(at);
        let member = &mut self.all[at];
        let Some(process) = member.process.take() else { return };
        member.disk.held_back = process.group.replica().held_back(now);
        for (_, task) in std::mem::take(&mut member.pending).into_iter().take(kept) {
            member.disk.store(task);
        }
        member.crashes_before = None;
        let slot = member.slot;
        self.marks.hit(Mark::Crash);
        self.world.log(|| format!("n{slot} crashes"));
    }

    /// A member stops for good.
    pub(super) fn lose(&mut self, at: usize) {
        let member = &mut self.all[at];
        member.process = None;
        member.pending.clear();
        member.is_dead = true;
        let slot = member.slot;
        self.world.log(|| format!("n{slot} stops for good"));
    }

    pub(super) fn send(&mut self, from: Slot, to: Slot, packet: Rc<Packet>) {
        self.send_as(from, to, self.generation_of(from), packet);
    }

    /// Sends a packet that arrives after this time, whatever the network does.
    pub(super) fn send_late(&mut self, from: Slot, to: Slot, delay: u64, packet: Rc<Packet>) {
        let flight = Flight { from, to, generation: self.generation_of(from), packet };
        self.world.after(delay, flight);
    }

    fn generation_of(&self, member: Slot) -> u32 {
        self.all[member.position()].process.as_ref().map_or(0, |it| it.founding.generation)
    }

    /// Sends a packet of a certain generation of the council.
    pub(super) fn send_as(&mut self, from: Slot, to: Slot, generation: u32, packet: Rc<Packet>) {
        let flight = Flight { from, to, generation, packet };
        if from == to {
            self.world.after(0, flight);
        } else if !self.world.loses(from, to) {
            let congestion = self.congestion.filter(|it| it.to == to);
            let delay = congestion.map_or(0, |it| it.until.saturating_sub(self.world.now));
            self.world.send(false, delay, flight);
        }
    }

    /// Performs the outputs of a step in any order, except that writes keep theirs. The member may crash in between.
    pub(super) fn perform(&mut self, at: usize, mut effects: Vec<Effect>) -> Verdict {
        let Member { slot, crashes_before, .. } = self.all[at];
        let is_write = |it: &Effect| matches!(it, Effect::Disk(_));
        let crashes = self.world.reorder_outputs(&mut effects, is_write, crashes_before);
        for effect in effects {
            match effect {
                Effect::Disk(task) => self.begin_write(at, task),
                Effect::Send(to, packet) if !self.is_correct(at) => self.send_lie(at, to, packet),
                Effect::Send(to, packet) => {
                    self.oracle.sends(&self.all[at], &packet)?;
                    self.overhear(&packet);
                    self.send(slot, to, packet);
                }
                Effect::Answer { client, sequence } => {
                    self.marks.hit(Mark::Answered);
                    let command = self.clients.answered(client, sequence);
                    command.into_iter().for_each(|it| self.oracle.answered.push(it));
                }
                Effect::AnswerCritical { client, sequence, response } => {
                    if self.is_correct(at) {
                        self.oracle.responds(slot, (client, sequence), response)?;
                        let weak = self.weak();
                        let answer = self.clients.answered_critical(client, sequence, slot, weak);
                        if let Some((command, earlier)) = answer {
                            self.oracle.answered.extend(earlier);
                            self.marks.hit(Mark::AnsweredCritical);
                            self.oracle.answered.push(command);
                            // With rules 1, a normal release frees every lease.
                            if response.1 && self.rules > RulesNumber::FIRST {
                                self.oracle.holds(client, command, self.world.now)?;
                            }
                        }
                    }
                }
            }
        }
        if crashes {
            self.marks.hit(Mark::CrashBetween);
            self.crash(at);
        }
        Ok(())
    }

    /// Lets a write begin. Writes keep their order, except that snapshots may be slow.
    fn begin_write(&mut self, at: usize, task: Task) {
        let latency = self.world.disk.draw(&mut self.world.rng);
        let (extra, pending) = (self.snapshot_delay, &mut self.all[at].pending);
        let is_slow = |it: &Task| extra > 0 && matches!(it, Task::Snapshot(..));
        let before = pending.iter().rfind(|it| !is_slow(&it.1)).map_or(0, |it| it.0);
        let done = (self.world.now + latency).max(before) + if is_slow(&task) { extra } else { 0 };
        pending.insert(pending.partition_point(|it| it.0 <= done), (done, task));
    }

    /// Lets the time pass, with everything that becomes due.
    pub(super) fn run(&mut self, micros: u64) -> Verdict {
        let end = self.world.now + micros;
        while let Some(next) = self.world.advance(end, self.first_timer()) {
            self.world.events += 1;
            match next {
                Next::Event(flight) => self.deliver(flight)?,
                Next::Timer(Timer::Disk { member, .. }) => self.write(member)?,
                Next::Timer(Timer::Client(_)) => {}
                Next::Timer(Timer::Member(at)) => {
                    ensure(!self.world.is_stuck(), "Q1", || {
                        let deadline = self.all[at].process.as_ref().map(|it| it.group.deadline());
                        format!("n{at} gets ticks without end: {deadline:?}")
                    })?;
                    self.tick(at)?;
                }
            }
        }
        Ok(())
    }

    fn first_timer(&self) -> Option<(u64, Timer)> {
        let all = self.all.iter().enumerate();
        let disks =
            all.clone().filter_map(|(at, it)| Some((it.pending.front()?.0, Timer::disk(at))));
        let ticks = all.filter_map(|(at, it)| {
            let process = it.process.as_ref()?;
            let due = [process.group.deadline(), process.council.deadline()];
            Some((due.into_iter().flatten().min()?.as_micros(), Timer::Member(at)))
        });
        disks.chain(ticks).min()
    }

    /// A member's next write is done.
    fn write(&mut self, at: usize) -> Verdict {
        let member = &mut self.all[at];
        let Some((_, task)) = member.pending.pop_front() else { return Ok(()) };
        member.disk.store(task.clone());
        match task {
            Task::Log { receipt, .. } => self.persisted(at, receipt),
            Task::Snapshot(snapshot, _) => self.stored(at, snapshot),
            Task::Council(generation, receipt, _) if self.is_in(at, generation) => {
                self.council_persisted(at, receipt)
            }
            Task::CouncilState(generation, checkpoint) if self.is_in(at, generation) => {
                self.council_stored(at, checkpoint)
            }
            Task::Council(..) | Task::CouncilState(..) | Task::Founding(_) => Ok(()),
        }
    }
}
