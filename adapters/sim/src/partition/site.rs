//! The simulated group: members with their disks and clocks, and the packets under way.

use super::clients::Clients;
use super::faults::Ambush;
use super::marks::{Limit, Mark};
use super::member::{Disk, Member, Process, Tenure};
use super::oracle::Oracle;
use super::settings::Settings;
use super::step::{Effect, Packet};
use super::traced::Traced;
use crate::choices::Choices;
use crate::swarm::oracle::{Verdict, Violation};
use quorate::Machine;
use quorate::crdt::Document;
use quorate::id::{Index, Members};
use quorate::raft::Change;
use quorate::replica;
use quorate::time::{Instant, Now, Wall};
use std::collections::BTreeMap;
use std::fmt::Write as _;
use std::rc::Rc;

/// The civil time when a run begins: an arbitrary day in 2026.
const EPOCH: u64 = 1_790_000_000_000_000;
/// The most ticks of one member at one moment. A machine whose deadline does not move would use more.
const MOST_TICKS: u32 = 1_000;

/// A packet under way, with the incarnations of its sender and its receiver.
#[derive(Debug)]
pub(super) struct Flight {
    pub(super) from: usize,
    pub(super) to: usize,
    pub(super) since: (Index, Index),
    pub(super) packet: Rc<Packet>,
}

/// How long packets and writes take, in microseconds, and how many of a thousand packets are lost or doubled.
#[derive(Clone, Copy, Debug)]
pub(super) struct Delays {
    pub(super) jitter: u64,
    pub(super) disk: u64,
    pub(super) lost: u64,
    pub(super) doubled: u64,
}

pub(super) const CALM: Delays = Delays { jitter: 1_000, disk: 1_000, lost: 0, doubled: 0 };

#[derive(Debug)]
pub(super) struct Site {
    pub(super) settings: Settings,
    pub(super) now: u64,
    pub(super) rng: Choices,
    pub(super) all: Vec<Member>,
    /// The side of each member. Packets do not pass from one side to another.
    pub(super) sides: Vec<u64>,
    /// Two members that do not reach each other, whatever their sides are.
    pub(super) broken: Option<[usize; 2]>,
    pub(super) flights: BTreeMap<(u64, u64), Flight>,
    pub(super) sent: u64,
    pub(super) delays: Delays,
    pub(super) clients: Clients,
    pub(super) oracle: Oracle,
    /// The state with which the log begins.
    pub(super) first: Traced,
    pub(super) ambush: Option<Ambush>,
    pub(super) events: u64,
    pub(super) hash: u64,
    pub(super) story: Option<String>,
}

impl Site {
    pub(super) fn new(
        settings: Settings,
        mut rng: Choices,
        members: usize,
        with_story: bool,
    ) -> Self {
        let member = |slot| Member {
            slot,
            since: Index::ZERO,
            tenure: Tenure::Holds,
            process: None,
            disk: Disk::default(),
            pending: Default::default(),
            boot: 0,
            offset: rng.below(100_000) as i64 - 50_000,
            crashes_before: None,
            full_until: 0,
        };
        Self {
            settings,
            now: 1_000_000,
            all: Members::first(members).iter().map(member).collect(),
            rng,
            sides: vec![0; members],
            broken: None,
            flights: BTreeMap::new(),
            sent: 0,
            delays: CALM,
            clients: Clients::default(),
            oracle: Oracle::new(settings),
            first: Traced::new(settings.first_state(), settings),
            ambush: None,
            events: 0,
            hash: 0,
            story: with_story.then(String::new),
        }
    }

    pub(super) fn log(&mut self, line: impl FnOnce() -> String) {
        if let Some(story) = &mut self.story {
            let _ = writeln!(story, "{:>12.3} {}", self.now as f64 / 1_000.0, line());
        }
    }

    pub(super) fn time_of(&self, at: usize) -> Now {
        let wall = (EPOCH + self.now).saturating_add_signed(self.all[at].offset);
        Now::both(Instant::from_micros(self.now), Wall::from_micros(wall))
    }

    /// Whether packets pass between two members.
    pub(super) fn are_linked(&self, one: usize, other: usize) -> bool {
        self.sides[one] == self.sides[other]
            && self.broken.is_none_or(|it| it != [one, other] && it != [other, one])
    }

    /// Starts a member from its disk.
    pub(super) fn start(&mut self, at: usize) {
        let founders = Members::first(self.all.len());
        let member = &mut self.all[at];
        if member.process.is_some() || member.tenure != Tenure::Holds {
            return;
        }
        member.boot += 1;
        let first = self.first.clone();
        member.process = Some(Process::start(member, founders, self.settings, first));
        if member.disk.document.is_some() {
            self.oracle.marks.reach(Limit::Restored);
        }
        self.oracle.started(at);
        self.log(|| format!("n{at} starts"));
    }

    /// A member's process ends. Some of its first pending writes may still become durable.
    pub(super) fn crash(&mut self, at: usize) {
        let member = &mut self.all[at];
        if member.process.take().is_none() {
            return;
        }
        if self.now < member.full_until {
            member.pending[1].clear();
        }
        for pending in std::mem::take(&mut member.pending) {
            let kept = self.rng.below(pending.len() as u64 + 1) as usize;
            pending.into_iter().take(kept).for_each(|(_, task)| member.disk.store(task));
        }
        member.crashes_before = None;
        let stored = member.disk.document(self.settings);
        self.oracle.crashed(member.actor(), stored.as_ref().map(Document::seen));
        self.oracle.marks.hit(Mark::Crash);
        self.log(|| format!("n{at} crashes"));
    }

    /// A member loses its disk, unless another one is being replaced. Returns whether it has.
    pub(super) fn lose_disk(&mut self, at: usize) -> bool {
        let voters = |it: &Member| {
            let process = it.process.as_ref()?;
            // Until the last replacement is committed, the group may need both other members.
            let raft = process.replica.raft();
            let committed = raft.log().configuration_at(raft.commit());
            (raft.leads() && committed == raft.configuration()).then(|| committed.voters())
        };
        let is_whole = self.all.iter().all(|it| it.tenure == Tenure::Holds)
            && self.all.iter().filter_map(voters).any(|it| it.len() == self.all.len());
        if is_whole {
            self.crash(at);
            self.all[at].disk = Disk::default();
            self.all[at].tenure = Tenure::Lost;
            let documents = self.all.iter().filter_map(|it| it.disk.document(self.settings));
            self.oracle.disk_lost(&documents.map(|it| it.seen().clone()).collect::<Vec<_>>());
            self.oracle.marks.hit(Mark::DiskLost);
            self.log(|| format!("n{at} loses its disk"));
        }
        is_whole
    }

    /// The operator: removes a member that has lost its disk, and lets it join again as a new one.
    pub(super) fn replace_members(&mut self) -> Verdict {
        for leader in 0..self.all.len() {
            let Some(process) = &self.all[leader].process else { continue };
            let raft = process.replica.raft();
            if !raft.leads() {
                continue;
            }
            let (present, commit, log) = (*raft.configuration(), raft.commit(), raft.log().clone());
            for at in 0..self.all.len() {
                let slot = self.all[at].slot;
                let change = match self.all[at].tenure {
                    Tenure::Lost if present.members().contains(slot) => Change::Remove(slot),
                    Tenure::Lost => Change::AddLearner(slot),
                    Tenure::Holds if present.learners().contains(slot) => Change::AddVoter(slot),
                    Tenure::Holds => continue,
                    Tenure::Joins(entry) if !log.contains(entry) => {
                        self.all[at].tenure = Tenure::Lost;
                        continue;
                    }
                    Tenure::Joins(entry) => {
                        if commit >= entry.index {
                            (self.all[at].tenure, self.all[at].since) =
                                (Tenure::Holds, entry.index);
                            self.oracle.marks.hit(Mark::Joined);
                            self.start(at);
                        }
                        continue;
                    }
                };
                let Ok(next) = present.simple(&[change]) else { continue };
                let input = replica::Input::Reconfigure(next);
                let is_accepted = self.step_replica(leader, input, None)?.is_ok();
                let process = self.all[leader].process.as_ref();
                if let (true, Change::AddLearner(_), Some(process)) = (is_accepted, change, process)
                {
                    self.all[at].tenure = Tenure::Joins(process.replica.raft().log().last());
                }
                break;
            }
        }
        Ok(())
    }

    /// Lets the time pass, with everything that becomes due.
    pub(super) fn run(&mut self, micros: u64) -> Verdict {
        let end = self.now + micros;
        let mut ticks = 0;
        loop {
            let flight = self.flights.keys().next().map(|(at, _)| (*at, 0, 0));
            let disk = |(nth, it): (usize, &Member)| {
                let due = it.pending.iter().enumerate();
                let room = [0, it.full_until];
                due.filter_map(|(kind, it)| Some((it.front()?.0.max(room[kind]), 1 + kind, nth)))
                    .min()
            };
            let tick = |(nth, it): (usize, &Member)| {
                let process = it.process.as_ref()?;
                let due = [process.replica.deadline(), process.degraded.deadline()];
                Some((due.into_iter().flatten().min()?.as_micros(), 3, nth))
            };
            let members = || self.all.iter().enumerate();
            let next = members().filter_map(disk).chain(members().filter_map(tick)).chain(flight);
            let Some((at, kind, nth)) = next.min().filter(|it| it.0 <= end) else { break };
            ticks = if at > self.now || kind != 3 { 0 } else { ticks + 1 };
            if ticks > MOST_TICKS {
                let what = format!("n{nth} gets ticks without end");
                return Err(Violation { oracle: "Q1", what });
            }
            self.now = self.now.max(at);
            self.events += 1;
            match kind {
                0 => {
                    let Some((_, flight)) = self.flights.pop_first() else { break };
                    self.deliver(&flight)?;
                }
                3 => self.tick(nth)?,
                _ => self.write(nth, kind - 1)?,
            }
        }
        self.now = end;
        Ok(())
    }

    /// Performs the outputs of a step in any order, except that writes keep theirs. The member may crash in between.
    pub(super) fn perform(&mut self, at: usize, mut effects: Vec<Effect>) -> Verdict {
        for last in (1..effects.len()).rev() {
            let other = self.rng.below(last as u64 + 1) as usize;
            let writes = effects[other..=last].iter().filter(|it| matches!(it, Effect::Disk(_)));
            if writes.count() <= 1 {
                effects.swap(other, last);
            }
        }
        let cut = self.all[at].crashes_before.filter(|_| !effects.is_empty());
        let cut = cut.map(|cut| cut % effects.len());
        for effect in effects.into_iter().take(cut.unwrap_or(usize::MAX)) {
            self.perform_one(at, effect)?;
        }
        if cut.is_some() {
            self.oracle.marks.hit(Mark::CrashBetween);
            self.crash(at);
        }
        Ok(())
    }
}
