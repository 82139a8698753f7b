//! The first phase of a run: faults, while clients write on every side.

use super::coverage::{Limit, Mark};
use super::site::Site;
use crate::swarm::oracle::Verdict;
use quorate::__private::sandbox::{Fuse, Route};
use quorate::data::Command;
use quorate::rules::RulesNumber;

/// How many faults and requests a run has.
const ROUNDS: u64 = 240;
/// A day in microseconds.
const DAY: i64 = 86_400_000_000;

/// What happens to the next member that has sent the leader only a part of its changes.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Ambush {
    CutOff,
    DiskLost,
    LeaderCrashes,
}

impl Site {
    /// Both phases of a run.
    pub(super) fn play(&mut self) -> Verdict {
        self.inject_faults()?;
        self.require_merge()
    }

    fn inject_faults(&mut self) -> Verdict {
        // Each run has some of the faults, and some of them often.
        let rates = [(); 8].map(|()| self.rng.below(3) * self.rng.below(6));
        let busy = self.rng.pick([0, 1, 3]);
        let raises_from = self.rng.below(ROUNDS + ROUNDS / 4);
        if self.rng.below(6) == 5 {
            self.write_before_and_after_replacement()?;
        }
        for round in 0..ROUNDS {
            if self.rng.is_spent() {
                break;
            }
            self.inject_one(rates)?;
            if self.rng.below(4) < busy {
                self.keep_busy()?;
            }
            if round >= raises_from && round % 8 == 0 && self.settings.rules < RulesNumber::NEWEST {
                self.submit(&Command::RaiseRules { to: RulesNumber::NEWEST })?;
            }
            self.replace_member()?;
            let span = self.rng.below(100_000);
            self.run(span)?;
        }
        Ok(())
    }

    /// A member takes changes without a quorum and loses its disk, and the new member in its slot takes some too. Single faults come
    /// in this order only seldom.
    fn write_before_and_after_replacement(&mut self) -> Verdict {
        let at = self.rng.below(self.seats.len() as u64) as usize;
        self.write_alone(at)?;
        self.lose_disk(at)?;
        self.heal();
        self.require_recovery(false)?;
        self.write_alone(at)
    }

    fn write_alone(&mut self, at: usize) -> Verdict {
        self.cut_off(at);
        self.run(1_000_000)?;
        self.ask_for_changes(at, false)
    }

    fn inject_one(&mut self, rates: [u64; 8]) -> Verdict {
        let members = self.seats.len();
        let any = self.rng.below(members as u64) as usize;
        let mut happens = self.rng.roll(120);
        if happens(2) {
            let sides = 2 + self.rng.below(2);
            let sides: Vec<_> = (0..members).map(|_| self.rng.below(sides)).collect();
            sides.iter().enumerate().for_each(|(at, side)| self.set_side(at, *side));
            self.oracle.marks.hit(Mark::Split);
            self.log(|| format!("the network splits: {sides:?}"));
        } else if happens(2) {
            self.cut_off(any);
        } else if happens(3) {
            self.heal();
            // Often a member then reaches all others but the leader, and its changes must go through them.
            let leader = self.leaders().next().filter(|it| *it != any);
            let broken = leader.filter(|_| self.rng.below(2) == 0).map(|it| [it, any]);
            if let Some([one, other]) = broken {
                self.sandbox.cuts.extend([Route::Frame(one, other), Route::Frame(other, one)]);
            }
            self.log(|| format!("the network is whole, except between {broken:?}"));
        } else if happens(rates[0]) {
            self.crash(any)?;
        } else if happens(rates[1]) {
            self.sandbox.hosts[any].fuse = Some(Fuse::After(self.rng.below(6) as u8));
        } else if happens(rates[2]) {
            let datagram = 500 + (1 << self.rng.below(17));
            let sync = 3 << self.rng.below(16);
            self.set_delays(datagram, sync);
            self.sandbox.faults.lost = self.rng.pick([0, 100, 100, 300]);
            self.sandbox.faults.doubled = self.rng.pick([0, 300]);
        } else if happens(rates[3]) {
            self.misset_clock(any);
        } else if happens(if self.settings.former > 0 { 4 } else { rates[4].min(2) }) {
            self.lose_disk(any)?;
        } else if happens(rates[5]) {
            let all = [Ambush::CutOff, Ambush::CutOff, Ambush::DiskLost, Ambush::LeaderCrashes];
            self.ambush = Some(self.rng.pick(all));
        } else if happens(rates[6].min(3)) {
            self.seats[any].hangs_until = self.now() + self.rng.below(3_000_000);
            self.log(|| format!("the disk of n{any} hangs"));
        } else if happens(rates[7].min(1)) {
            self.forge(any)?;
        } else if happens(8) {
            (0..members).try_for_each(|at| self.start(at))?;
        } else if happens(2) {
            self.ask_for_too_much(any)?;
        } else {
            self.ask_for_changes(any, rates[3] > 0)?;
        }
        Ok(())
    }

    /// A client asks for a change. A member without a quorum may get many, so that their merge needs many parts.
    fn ask_for_changes(&mut self, at: usize, has_wrong_clocks: bool) -> Verdict {
        let is_alone = self.seats[at].last.is_degraded;
        for _ in 0..if is_alone { self.rng.pick([1, 2, 12]) } else { 1 } {
            // A clock is a day off only for one request, so that the group's time seldom follows it.
            if has_wrong_clocks && is_alone && self.rng.below(20) == 0 {
                self.seats[at].ahead_once = Some(self.rng.pick([-DAY, DAY]));
            }
            self.call(at)?;
            for _ in 0..5 {
                if is_alone && self.users.waits(at) {
                    self.run(2_000)?;
                }
            }
        }
        Ok(())
    }

    fn cut_off(&mut self, at: usize) {
        self.set_side(at, 7);
        self.log(|| format!("n{at} is cut off"));
    }

    fn misset_clock(&mut self, at: usize) {
        let range = self.rng.pick([100_000, 20_000_000]);
        let offset = self.rng.below(range) as i64 - range as i64 / 2;
        self.set_clock(at, offset);
        self.oracle.marks.hit(Mark::ClockSet);
        self.log(|| format!("the clock of n{at} is off by {offset} microseconds"));
    }

    /// A leader has received a part that is not the last one.
    pub(super) fn interrupt(&mut self, leader: usize, sender: usize) -> Verdict {
        self.oracle.marks.reach(Limit::ManyParts);
        let Some(ambush) = self.ambush.take_if(|_| self.rng.below(3) == 0) else { return Ok(()) };
        match ambush {
            Ambush::CutOff => {
                self.cut_off(sender);
                self.oracle.marks.reach(Limit::CutOffInMerge);
            }
            Ambush::DiskLost if self.lose_disk(sender)? => {
                self.oracle.marks.reach(Limit::LostInMerge)
            }
            Ambush::DiskLost => {}
            Ambush::LeaderCrashes => self.crash(leader)?,
        }
        Ok(())
    }
}
