//! The fault that sets the wall clocks of all members forward at once, as a wrong time server does. No lease
//! may end early because of it.

use super::action::Act;
use super::schedule::Schedule;
use crate::swarm::group::SimulatedGroup;
use crate::swarm::hash::fold;
use crate::swarm::hosted::Hosted;
use crate::swarm::oracle::Verdict;

/// How far the clocks are set forward: much further than any clock is wrong in these runs.
const BY: i64 = 3_600_000_000;

/// How far a clock that is this far ahead was set forward by this fault. The rest is its own error.
const fn forward(ahead: i64) -> i64 {
    (ahead + BY / 2).div_euclid(BY) * BY
}

impl<H: Hosted> Schedule<H> {
    /// Whether this fault is due. It happens once, in half of the runs.
    pub(crate) fn is_time_to_set_forward(&self) -> bool {
        self.world.forward() == 0 && fold(self.seed, &"forward").is_multiple_of(2)
    }

    pub(crate) fn set_all_forward(&mut self) -> Verdict {
        for slot in 0..self.world.members.len() as u8 {
            let ahead = self.world.clocks(slot).ahead + BY;
            self.act(Act::Step(slot, ahead), None, slot)?;
        }
        Ok(())
    }
}

impl<H: Hosted> SimulatedGroup<H> {
    /// How far the clocks of the members were set forward.
    pub(crate) fn forward(&self) -> i64 {
        self.members.iter().map(|member| forward(member.clocks.ahead)).max().unwrap_or(0)
    }
}
