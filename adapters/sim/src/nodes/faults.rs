//! What goes wrong, and how often.

use super::Kind;
use super::coverage::{Mark, ServerMark};
use super::deployment::{Deployment, self_name};
use super::files::GROUP;
use super::node::Damage;
use crate::swarm::oracle::Verdict;
use crate::world::SECOND;
use quorate::__private::sandbox::Family;

/// How far a civil clock may be wrong, in microseconds. Two of them then differ by less than the group tolerates.
const CLOCK_ERROR: i64 = 100_000;
/// The shortest and the longest step of all clocks. Shorter ones may go unnoticed, and the errors of the clocks use up the guard time.
const CLOCK_STEP: (u64, u64) = (600_000, 86_400 * SECOND);

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Fault {
    Kill,
    LosePower,
    LosePowerAtStart,
    AskToStop,
    Freeze,
    StayAway,
    Outage,
    CutOff,
    Reconnect,
    Reset,
    ReadSlowly,
    Crowd,
    HangDisk,
    FillDisk,
    FailSync,
    SetClock,
    SetClocksForward,
    Move,
    BackUp,
    Damage,
    Replace,
    ChangeGroups,
}

/// Each fault with its weight.
const FAULTS: [(Fault, u64); 22] = [
    (Fault::Kill, 6),
    (Fault::LosePower, 8),
    (Fault::LosePowerAtStart, 8),
    (Fault::AskToStop, 3),
    (Fault::Freeze, 2),
    (Fault::StayAway, 1),
    (Fault::Outage, 1),
    (Fault::CutOff, 8),
    (Fault::Reconnect, 8),
    (Fault::Reset, 16),
    (Fault::ReadSlowly, 2),
    (Fault::Crowd, 1),
    (Fault::HangDisk, 3),
    (Fault::FillDisk, 2),
    (Fault::FailSync, 1),
    (Fault::SetClock, 8),
    (Fault::SetClocksForward, 8),
    (Fault::Move, 8),
    (Fault::BackUp, 16),
    (Fault::Damage, 32),
    (Fault::Replace, 8),
    (Fault::ChangeGroups, 8),
];

impl Kind {
    /// For how long faults happen.
    const fn span(self) -> u64 {
        match self {
            Self::Raft => 40 * SECOND,
            Self::Hybrid | Self::HybridCluster => 10 * SECOND,
            Self::Council => 15 * SECOND,
            Self::Cluster => 25 * SECOND,
        }
    }

    fn meets(self, fault: Fault, has_wall_clocks: bool) -> bool {
        match fault {
            // That family sets the clocks by itself.
            Fault::SetClock | Fault::SetClocksForward if has_wall_clocks => false,
            // The simulator cannot tell which members among liars have noticed that. A lifetime gives them the time.
            Fault::SetClocksForward => !self.is_signed(),
            Fault::Move => self == Self::Raft,
            Fault::ChangeGroups => self == Self::Cluster,
            _ => true,
        }
    }
}

impl Deployment {
    /// Lets faults happen for one part in so many of the usual time.
    pub(super) fn inject_faults(&mut self, parts: u64) -> Verdict {
        let kind = self.settings.kind;
        // Each run has some of the faults, and some of them often.
        let rates = FAULTS.map(|(fault, weight)| {
            (
                fault,
                u64::from(kind.meets(fault, self.has(Family::WallClocks)))
                    * weight
                    * self.world.rng.below(3)
                    * self.world.rng.below(12),
            )
        });
        let mut left = kind.span() / parts;
        while left > 0 {
            let pause = self.world.rng.below(60_000);
            left = left.saturating_sub(pause);
            self.run(pause * self.settings.stretch)?;
            self.act(false)?;
            self.count_at_random();
            let (at, mut happens) = (self.any_node(), self.world.rng.roll(8_000));
            let fault = rates.iter().find(|(_, rate)| happens(*rate));
            match fault {
                Some((fault, _)) => self.fault(*fault, at)?,
                None => self.repair(at)?,
            }
            self.disturb_by_families(at)?;
        }
        self.correct_wall_clocks();
        Ok(())
    }

    /// Sometimes lets a fault happen to a node that leaves its data and its file as they are.
    pub(super) fn disturb(&mut self, at: usize) -> Verdict {
        use Fault::{AskToStop, CutOff, Freeze, HangDisk, Kill, LosePower, Reconnect, Reset};
        let faults = [Kill, LosePower, AskToStop, Freeze, CutOff, Reconnect, Reset, HangDisk];
        match faults.get(self.world.rng.below(150) as usize) {
            Some(fault) => self.fault(*fault, at),
            None => self.repair(at),
        }
    }

    /// Sometimes puts right what is wrong with a node.
    pub(super) fn repair(&mut self, at: usize) -> Verdict {
        let node = &self.nodes[at];
        match self.world.rng.below(60) {
            0 if node.is_misconfigured => self.correct(at),
            1..=4 if !node.is_misconfigured => return self.start(at),
            5..=8 if node.data.is_faulty() => {
                node.data.mend();
                self.world.log(|| format!("the disk of {} works again", self_name(at)));
            }
            9 => self.release_disk(at),
            _ => {}
        }
        Ok(())
    }

    fn fault(&mut self, fault: Fault, at: usize) -> Verdict {
        let span = self.world.rng.below(7 * SECOND) * self.settings.stretch;
        self.fault_for(fault, at, span)
    }

    /// Lets a fault happen to a node. One that ends by itself lasts so long.
    pub(super) fn fault_for(&mut self, fault: Fault, at: usize, span: u64) -> Verdict {
        let (name, until) = (self_name(at), self.world.now + span);
        match fault {
            Fault::Kill => self.stop(at, false),
            Fault::LosePower => self.stop(at, true),
            Fault::LosePowerAtStart => self.lose_power_at_start(at),
            Fault::AskToStop => self.ask_to_stop(at),
            Fault::Freeze => {
                self.nodes[at].frozen_until = until;
                self.marks.note(ServerMark::Frozen);
                self.world.log(|| format!("{name} takes no step for {} ms", span / 1_000));
            }
            Fault::StayAway => {
                self.stop(at, true);
                self.nodes[at].absent_until = until + span + 5 * SECOND;
                self.marks.note(ServerMark::Absent);
            }
            Fault::Outage => return self.outage(span / self.settings.stretch * 40_000),
            Fault::CutOff => {
                self.world.splits.isolated.insert(self.nodes[at].address.ip());
                self.marks.hit(Mark::Parted);
                self.world.log(|| format!("{name} is cut off"));
            }
            Fault::Reconnect if self.world.splits.isolated.is_empty() => {}
            Fault::Reconnect => {
                self.world.splits.isolated.clear();
                self.world.log(|| "no node is cut off".to_owned());
            }
            Fault::Reset => self.reset_any(),
            Fault::ReadSlowly => self.read_slowly(at, GROUP),
            Fault::Crowd => self.crowd(at, GROUP),
            Fault::HangDisk => {
                self.nodes[at].hangs_until = self.nodes[at].hangs_until.max(until);
                self.world.log(|| format!("the jobs of {name} hang for {} ms", span / 1_000));
            }
            Fault::FillDisk => {
                let node = &mut self.nodes[at];
                node.data.set_room(Some(self.world.rng.below(4) * self.world.rng.below(8_000)));
                node.process.iter_mut().for_each(|it| it.may_fail = true);
                self.world.log(|| format!("the disk of {name} fills up"));
            }
            Fault::FailSync => {
                let node = &mut self.nodes[at];
                node.data.fail_syncs(self.world.rng.generator());
                node.process.iter_mut().for_each(|it| it.may_fail = true);
                self.world.log(|| format!("a sync of {name} will fail"));
            }
            Fault::SetClock => {
                let error = self.world.rng.below(2 * CLOCK_ERROR as u64) as i64 - CLOCK_ERROR;
                self.nodes[at].clocks.ahead = self.forward + error;
                self.marks.hit(Mark::ClockOff);
            }
            Fault::SetClocksForward => {
                let by = self.world.rng.scaled(CLOCK_STEP.0, CLOCK_STEP.1);
                self.step_clocks(by);
            }
            Fault::Move => return self.move_node(at),
            Fault::BackUp => self.back_up(at),
            Fault::Damage => return self.damage(at),
            Fault::Replace => self.replace_damaged(),
            Fault::ChangeGroups => self.directory.churn(),
        }
        Ok(())
    }

    /// Sets all wall clocks forward by so many microseconds.
    pub(super) fn step_clocks(&mut self, by: u64) {
        self.forward += by as i64;
        self.nodes.iter_mut().for_each(|it| it.clocks.ahead += by as i64);
        self.marks.hit(Mark::ClocksForward);
        self.world.log(|| format!("all civil clocks are set forward by {} ms", by / 1_000));
    }

    pub(super) fn replace_damaged(&mut self) {
        if let Some(at) = self.damaged().filter(|_| !self.is_operating()) {
            self.replace(at);
        }
    }

    /// A machine loses power while its node recovers.
    fn lose_power_at_start(&mut self, at: usize) {
        let data = self.nodes[at].data.clone();
        let is_new = self.nodes[at].damage == Some(Damage::New);
        if self.nodes[at].process.is_none() && !self.operator.works_on(at) && !is_new {
            data.lose_power_during(self.world.rng.generator());
            if self.open(at).is_err() {
                self.marks.note(ServerMark::StartInterrupted);
            }
            data.lose_power(self.world.rng.generator());
            self.world.log(|| format!("{} loses power while it starts", self_name(at)));
        }
    }

    /// All machines lose power for so long.
    pub(super) fn outage(&mut self, span: u64) -> Verdict {
        let all = 0..self.nodes.len();
        let running = Vec::from_iter(all.filter(|at| self.nodes[*at].process.is_some()));
        running.iter().for_each(|at| self.stop(*at, true));
        self.marks.note(ServerMark::Outage);
        self.world.log(|| format!("all machines are off for {} s", span / SECOND));
        // The last replies arrive. Then the clients and the network sleep too.
        self.run(SECOND / 10)?;
        (self.world.now, self.skipped) = (self.world.now + span, self.skipped + span);
        running.into_iter().try_for_each(|at| self.start(at))
    }
}
