//! The first phase of a run: faults, while clients write on every side.

use super::coverage::{Limit, Mark};
use super::group::DegradedGroup;
use super::member::Member;
use super::oracle::Taker;
use super::traced::Made;
use super::workload;
use crate::swarm::oracle::Verdict;
use crate::world::Delay;
use quorate::data::Command;
use quorate::id::ClientId;
use quorate::rules::RulesNumber;

/// How many faults and requests a run has.
const ROUNDS: u64 = 300;
/// A day in microseconds.
const DAY: i64 = 86_400_000_000;

/// What happens to the next member that has sent the leader only a part of its changes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Ambush {
    CutOff,
    DiskLost,
    LeaderCrashes,
}

impl DegradedGroup {
    pub(super) fn inject_faults(&mut self) -> Verdict {
        self.begin()?;
        // Each run has some of the faults, and some of them often.
        let rates = [(); 8].map(|()| self.world.rng.below(3) * self.world.rng.below(6));
        let busy = self.world.rng.pick([0, 1, 3]);
        let raises_from = self.world.rng.below(ROUNDS + ROUNDS / 4);
        for round in 0..ROUNDS {
            if self.world.rng.is_spent() {
                break;
            }
            self.inject_one(rates)?;
            if self.world.rng.below(4) < busy {
                self.keep_busy()?;
            }
            if round >= raises_from && round % 8 == 0 && self.settings.rules < RulesNumber::NEWEST {
                self.submit(&[Command::RaiseRules { to: RulesNumber::NEWEST }])?;
            }
            self.replace_members()?;
            let span = self.world.rng.below(100_000);
            self.run(span)?;
        }
        Ok(())
    }

    /// Starts all members, each with a client.
    pub(super) fn begin(&mut self) -> Verdict {
        let settings = self.settings;
        self.world.log(|| format!("{settings:?}"));
        // Former members have had two further slots, one after the other.
        for since in 1..=self.settings.former {
            let command = workload::change(&mut self.world.rng, self.settings);
            let made =
                Made::alone(&mut self.first.data, since << 8 | (30 + since % 2), since, &command);
            self.oracle.made((ClientId::new(0), since), Taker::Log, &made, since)?;
        }
        for at in 0..self.all.len() {
            self.start(at);
            self.clients.add(at);
        }
        self.run(500_000)
    }

    fn inject_one(&mut self, rates: [u64; 8]) -> Verdict {
        let members = self.all.len();
        let any = self.world.rng.below(members as u64) as usize;
        let mut happens = self.world.rng.roll(120);
        if happens(2) {
            let sides = 2 + self.world.rng.below(2);
            let sides: Vec<_> = (0..members).map(|_| self.world.rng.below(sides)).collect();
            self.world.splits.sides = sides.iter().copied().enumerate().collect();
            self.oracle.marks.hit(Mark::Split);
            self.world.log(|| format!("the network splits: {sides:?}"));
        } else if happens(2) {
            self.cut_off(any);
        } else if happens(3) {
            self.world.splits.heal();
            // Often a member then reaches all others but the leader, and its changes must go through them.
            let leads =
                |it: &Member| it.process.as_ref().is_some_and(|it| it.replica.raft().leads());
            let leader = self.all.iter().position(leads).filter(|it| *it != any);
            let broken = leader.filter(|_| self.world.rng.below(2) == 0).map(|it| [it, any]);
            self.world.splits.cuts.extend(broken.into_iter().flat_map(|[a, b]| [(a, b), (b, a)]));
            self.world.log(|| format!("the network is whole, except between {broken:?}"));
        } else if happens(rates[0]) {
            self.crash(any);
        } else if happens(rates[1]) {
            self.all[any].crashes_before = Some(self.world.rng.below(6) as usize);
        } else if happens(rates[2]) {
            let world = &mut self.world;
            world.network.latency = Delay::with_jitter(500, 1 << world.rng.below(17));
            world.disk = Delay::around(1 << world.rng.below(17));
            world.network.lost = world.rng.pick([0, 100, 100, 300]);
            world.network.repeated = Some(world.rng.pick([0, 300]));
        } else if happens(rates[3]) {
            self.set_clock(any);
        } else if happens(if self.settings.former > 0 { 4 } else { rates[4].min(2) }) {
            self.lose_disk(any);
        } else if happens(rates[5]) {
            let all = [Ambush::CutOff, Ambush::CutOff, Ambush::DiskLost, Ambush::LeaderCrashes];
            self.ambush = Some(self.world.rng.pick(all));
        } else if happens(rates[6].min(3)) {
            self.all[any].full_until = self.world.now + self.world.rng.below(3_000_000);
            self.world.log(|| format!("the disk of n{any} is full"));
        } else if happens(rates[7].min(1)) {
            self.forge(any)?;
        } else if happens(8) {
            (0..members).for_each(|at| self.start(at));
        } else if happens(2) {
            self.ask_for_too_much(any)?;
        } else {
            self.ask(any, rates[3] > 0)?;
        }
        Ok(())
    }

    /// A client asks for a change. A member without a quorum may get many, so that their merge needs many parts.
    fn ask(&mut self, at: usize, has_wrong_clocks: bool) -> Verdict {
        let is_alone =
            |it: &Self| it.all[at].process.as_ref().is_some_and(|it| it.degraded.is_degraded());
        for _ in 0..if is_alone(self) { self.world.rng.pick([1, 2, 12]) } else { 1 } {
            // A leader whose clock is hours ahead stops the group for that long. So a clock is so wrong only for one request.
            let offset = self.all[at].clocks.ahead;
            if has_wrong_clocks && is_alone(self) && self.world.rng.below(20) == 0 {
                self.all[at].clocks.ahead = self.world.rng.pick([-DAY, DAY]);
            }
            self.call(at, true)?;
            self.all[at].clocks.ahead = offset;
            self.run(2_000)?;
        }
        Ok(())
    }

    fn cut_off(&mut self, at: usize) {
        self.world.splits.sides.insert(at, 9);
        self.world.log(|| format!("n{at} is cut off"));
    }

    fn set_clock(&mut self, at: usize) {
        let range = self.world.rng.pick([100_000, 20_000_000]);
        let offset = self.world.rng.below(range) as i64 - range as i64 / 2;
        self.all[at].clocks.ahead = offset;
        self.oracle.marks.hit(Mark::ClockSet);
        self.world.log(|| format!("the clock of n{at} is off by {offset} microseconds"));
    }

    /// A leader has received a part that is not the last one.
    pub(super) fn interrupt(&mut self, leader: usize, sender: usize) {
        self.oracle.marks.reach(Limit::ManyParts);
        let Some(ambush) = self.ambush.take_if(|_| self.world.rng.below(3) == 0) else { return };
        match ambush {
            Ambush::CutOff => {
                self.cut_off(sender);
                self.oracle.marks.reach(Limit::CutOffInMerge);
            }
            Ambush::DiskLost if self.lose_disk(sender) => {
                self.oracle.marks.reach(Limit::LostInMerge)
            }
            Ambush::DiskLost => {}
            Ambush::LeaderCrashes => self.crash(leader),
        }
    }
}
