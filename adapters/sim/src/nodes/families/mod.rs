//! The families of faults, which only some runs have. The simulator of `Member` draws from the same definitions.
//!
//! A run has its usual faults under the drawn [`Conditions`], and must heal. Then each family has an episode, and the run must heal again
//! after each. Without a family, nothing here draws a random number.

mod clocks;
mod disks;
mod links;
mod processors;
mod releases;
mod sizes;

pub(super) use links::Ports;
pub(super) use sizes::LOW_LIMIT;

use super::Kind;
use super::deployment::Deployment;
use crate::swarm::host::process::Call;
use crate::swarm::oracle::{Verdict, Violation};
use quorate::__private::sandbox::{Conditions, Families, Family};

/// The most nodes of a group, and the longest quiet time in election timeouts.
const MOST_NODES: u64 = 6;
const LONGEST_QUIET: u64 = 500;

impl Kind {
    const fn meets_family(self, family: Family) -> bool {
        match family {
            // A cluster with the first rules could not create its groups, and a council shows its rules only to a signed request.
            Family::Releases => matches!(self, Self::Raft | Self::Hybrid),
            Family::Changes => !matches!(self, Self::Council),
            _ => true,
        }
    }
}

impl Deployment {
    /// Draws the conditions of the run, and settings that suit them.
    pub(super) fn draw_conditions(&mut self, families: Families) {
        let met = families.iter().filter(|it| self.settings.kind.meets_family(*it));
        let met = met.fold(Families::NONE, Families::with);
        if met != Families::NONE {
            let conditions = Conditions::draw(met, MOST_NODES, self.world.rng.generator());
            self.settings = self.settings.under(conditions, &mut self.world.rng);
        }
    }

    pub(super) const fn has(&self, family: Family) -> bool {
        self.settings.conditions.families.has(family)
    }

    pub(super) fn has_families(&self) -> bool {
        self.settings.conditions.families != Families::NONE
    }

    /// Sometimes lets a fault of a family happen to a node. Call this at each moment of the usual faults.
    pub(super) fn disturb_by_families(&mut self, at: usize) -> Verdict {
        let one_in = self.settings.rarity;
        if self.has(Family::HungDisks) && self.world.rng.below(one_in / 8) == 0 {
            self.stall_disk(at);
        }
        if self.has(Family::WallClocks) && self.world.rng.below(one_in) == 0 {
            self.set_wall_clocks(at)?;
        }
        Ok(())
    }

    /// The episodes of all families that need no wrong clock. The first group must have healed.
    pub(super) fn meet_families(&mut self) -> Verdict {
        if self.has(Family::Limits) {
            self.pass_limit_of_state()?;
            self.reach_limit()?;
        }
        if self.has(Family::SlowLinks) {
            self.return_lagging()?;
        }
        if self.has(Family::HungDisks) {
            self.hang_disk_for_good()?;
        }
        Ok(())
    }

    /// The clients release their leases, and send nothing for some time. They stay quiet until the faults end.
    fn fall_quiet(&mut self) -> Verdict {
        self.console.is_quiet = true;
        let until = self.world.now + self.settings.patience();
        for caller in 0..self.callers.all.len() {
            self.wait(until, &|it| it.callers.all[caller].process.is_idle())?;
            self.call_as(caller, Call::Release)?;
        }
        let span = self.world.rng.scaled(1, LONGEST_QUIET) * self.settings.election;
        self.world.log(|| format!("the clients are quiet for {} ms", span / 1_000));
        self.sleep(span)
    }

    /// Lets the clients go on, and requires that all groups heal.
    fn end_episode(&mut self) -> Verdict {
        self.console.is_quiet = false;
        self.require_progress()
    }

    /// The place of a node that leads the first group, if one is seen to.
    fn leader(&self) -> Option<usize> {
        let leads = |at: &usize| {
            self.nodes[*at].raft_in(super::files::GROUP).is_some_and(quorate::raft::Raft::leads)
        };
        self.first_members().into_iter().find(leads)
    }

    /// A node without which the first group has a quorum. In half of the cases it is the leader.
    fn spare_node(&mut self) -> Result<Option<usize>, Violation> {
        let until = self.world.now + self.settings.patience();
        let is_too_small = self.settings.replicas < 3;
        let all_vote = |it: &Self| it.settings.kind.is_signed() || it.is_whole(0);
        if is_too_small || !self.wait(until, &all_vote)? {
            return Ok(None);
        }
        let any = self.any_first_member();
        let at = self.leader().filter(|_| self.world.rng.below(2) == 0).unwrap_or(any);
        Ok(self.may_lose(at, 0).then_some(at))
    }

    fn any_first_member(&mut self) -> usize {
        let all = self.first_members();
        all[self.world.rng.below(all.len() as u64) as usize]
    }
}
