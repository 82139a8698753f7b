//! The simulated group: members with their disks and clocks, and the packets under way.

use super::clients::Clients;
use super::coverage::{Limit, Mark};
use super::faults::Ambush;
use super::member::{Disk, Member, Process, Tenure};
use super::oracle::Oracle;
use super::settings::Settings;
use super::step::{Effect, Packet};
use super::traced::Traced;
use crate::choices::Choices;
use crate::swarm::oracle::{Verdict, ensure};
use crate::world::{Clocks, Delay, Network, Next, Timer, World};
use quorate::Machine;
use quorate::crdt::Document;
use quorate::id::{Index, Members};
use quorate::raft::Change;
use quorate::replica;
use quorate::time::Now;
use std::rc::Rc;

/// A packet under way, with the incarnations of its sender and its receiver.
#[derive(Clone, Debug)]
pub(super) struct Flight {
    pub(super) from: usize,
    pub(super) to: usize,
    pub(super) since: (Index, Index),
    pub(super) packet: Rc<Packet>,
}

/// A local network without faults.
const CALM: Network =
    Network { latency: Delay::with_jitter(500, 1_000), repeated: Some(0), ..Network::INSTANT };

#[derive(Debug)]
pub(super) struct DegradedGroup {
    pub(super) settings: Settings,
    pub(super) world: World<usize, Flight>,
    pub(super) all: Vec<Member>,
    pub(super) clients: Clients,
    pub(super) oracle: Oracle,
    /// The state with which the log begins.
    pub(super) first: Traced,
    pub(super) ambush: Option<Ambush>,
}

impl DegradedGroup {
    pub(super) fn new(
        settings: Settings,
        mut rng: Choices,
        members: usize,
        with_log: bool,
    ) -> Self {
        let member = |slot| Member {
            slot,
            since: Index::ZERO,
            tenure: Tenure::Holds,
            process: None,
            disk: Disk::default(),
            pending: Default::default(),
            boot: 0,
            clocks: Clocks::ahead_by(rng.below(100_000) as i64 - 50_000),
            crashes_before: None,
            full_until: 0,
        };
        let mut group = Self {
            settings,
            all: Members::first(members).iter().map(member).collect(),
            world: World::new(rng, with_log),
            clients: Clients::default(),
            oracle: Oracle::new(settings),
            first: Traced::new(settings.first_state(), settings),
            ambush: None,
        };
        group.calm();
        group
    }

    /// Ends the loss, the repetition and the long delays of packets and writes.
    pub(super) const fn calm(&mut self) {
        (self.world.network, self.world.disk) = (CALM, Delay::around(1_000));
    }

    pub(super) fn time_of(&self, at: usize) -> Now {
        self.all[at].clocks.show(self.world.now)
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
        self.world.log(|| format!("n{at} starts"));
    }

    /// A member's process ends. Some of its first pending writes may still become durable.
    pub(super) fn crash(&mut self, at: usize) {
        let member = &mut self.all[at];
        if member.process.take().is_none() {
            return;
        }
        if self.world.now < member.full_until {
            member.pending[1].clear();
        }
        for pending in std::mem::take(&mut member.pending) {
            let kept = self.world.rng.below(pending.len() as u64 + 1) as usize;
            pending.into_iter().take(kept).for_each(|(_, task)| member.disk.store(task));
        }
        member.crashes_before = None;
        let stored = member.disk.document(self.settings);
        self.oracle.crashed(member.actor(), stored.as_ref().map(Document::seen));
        self.oracle.marks.hit(Mark::Crash);
        self.world.log(|| format!("n{at} crashes"));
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
            self.world.log(|| format!("n{at} loses its disk"));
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
        let end = self.world.now + micros;
        while let Some(next) = self.world.advance(end, self.first_timer()) {
            self.world.events += 1;
            match next {
                Next::Event(flight) => self.deliver(&flight)?,
                Next::Timer(Timer::Disk { queue, member }) => self.write(member, queue)?,
                Next::Timer(Timer::Client(_)) => {}
                Next::Timer(Timer::Member(at)) => {
                    ensure(!self.world.is_stuck(), "Q1", || {
                        format!("n{at} gets ticks without end")
                    })?;
                    self.tick(at)?;
                }
            }
        }
        Ok(())
    }

    fn first_timer(&self) -> Option<(u64, Timer)> {
        let all = self.all.iter().enumerate();
        let disks = all.clone().filter_map(|(member, it)| {
            let room = [0, it.full_until];
            let due = |queue: usize| {
                Some((it.pending[queue].front()?.0.max(room[queue]), Timer::Disk { queue, member }))
            };
            (0..2).filter_map(due).min()
        });
        let ticks = all.filter_map(|(at, it)| {
            let process = it.process.as_ref()?;
            let due = [process.replica.deadline(), process.degraded.deadline()];
            Some((due.into_iter().flatten().min()?.as_micros(), Timer::Member(at)))
        });
        disks.chain(ticks).min()
    }

    /// Performs the outputs of a step in any order, except that writes keep theirs. The member may crash in between.
    pub(super) fn perform(&mut self, at: usize, mut effects: Vec<Effect>) -> Verdict {
        let is_write = |it: &Effect| matches!(it, Effect::Disk(_));
        let crashes =
            self.world.reorder_outputs(&mut effects, is_write, self.all[at].crashes_before);
        for effect in effects {
            self.perform_one(at, effect)?;
        }
        if crashes {
            self.oracle.marks.hit(Mark::CrashBetween);
            self.crash(at);
        }
        Ok(())
    }
}
