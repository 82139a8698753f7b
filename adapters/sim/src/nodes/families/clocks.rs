//! The family `wall-clocks`: each machine's wall clock is wrong by itself, or all are together. No oracle excuses that.

use crate::nodes::deployment::{Deployment, self_name};
use crate::nodes::files::GROUP;
use crate::nodes::tenants::Tenancy;
use crate::swarm::oracle::Verdict;
use crate::world::SECOND;
use quorate::__private::sandbox::{Family, Setting};

const HOUR: u64 = 3_600 * SECOND;
/// How often a tenant asks for the lease of the other one.
const CLAIMS: u64 = 3;
/// The lease that a backup has.
const HEIRLOOM: Tenancy = Tenancy { tenant: 0, group: GROUP, scope: "heirloom" };

impl Deployment {
    /// Corrects all wall clocks or one, or makes one or all wrong. A wrong clock may come with a boot, and be corrected soon.
    pub(super) fn set_wall_clocks(&mut self, at: usize) -> Verdict {
        match self.world.rng.below(10) {
            0 => self.correct_wall_clocks(),
            1 => self.correct_wall_clock(at),
            2..=5 => self.misset_together(),
            6 | 7 => self.misset(at),
            _ => {
                self.stop(at, true);
                self.misset(at);
                self.start(at)?;
                let span = self.world.rng.scaled(1, 20) * self.settings.election;
                self.run(span)?;
                self.correct_wall_clock(at);
            }
        }
        Ok(())
    }

    /// A server always has a wall clock.
    fn wrong_setting(&mut self) -> Setting {
        loop {
            let setting = Setting::wrong(self.world.rng.generator());
            if setting != Setting::Absent {
                return setting;
            }
        }
    }

    fn misset(&mut self, at: usize) {
        let setting = self.wrong_setting();
        self.set_wall_clock(at, setting);
    }

    fn misset_together(&mut self) {
        let setting = self.wrong_setting();
        self.members().into_iter().for_each(|at| self.set_wall_clock(at, setting));
    }

    fn correct_wall_clock(&mut self, at: usize) {
        let setting = Setting::right(self.world.rng.generator());
        self.set_wall_clock(at, setting);
    }

    pub(in crate::nodes) fn correct_wall_clocks(&mut self) {
        if self.has(Family::WallClocks) {
            self.members().into_iter().for_each(|at| self.correct_wall_clock(at));
        }
    }

    fn set_wall_clock(&mut self, at: usize, setting: Setting) {
        // No wall clock shows less than the uptime, so only a boot leads to 1970.
        if setting == Setting::In1970 {
            self.stop(at, true);
            self.nodes[at].booted_at = self.world.now;
        }
        self.nodes[at].set_wall_clock(setting, self.world.now);
        self.world.log(|| format!("the wall clock of {} is set: {setting:?}", self_name(at)));
    }

    /// A tenant takes a long lease, which the next backup has.
    pub(in crate::nodes) fn hold_before_backup(&mut self) -> Verdict {
        if self.has(Family::WallClocks) {
            self.hold(HEIRLOOM, HOUR)?;
        }
        Ok(())
    }

    /// The machines on which a backup is restored may have wrong clocks.
    pub(in crate::nodes) fn misset_before_restore(&mut self) {
        if self.has(Family::WallClocks) && self.world.rng.below(4) > 0 {
            self.misset_together();
        }
    }

    pub(in crate::nodes) fn claim_after_restore(&mut self) -> Verdict {
        if self.has(Family::WallClocks) {
            self.try_to_hold(HEIRLOOM.rival(), SECOND)?;
        }
        Ok(())
    }

    /// The tenants contend for leases while clocks are set and leaders die. In one run of three the clocks then stay wrong.
    pub(in crate::nodes) fn contend_under_wrong_clocks(&mut self) -> Verdict {
        if !self.has(Family::WallClocks) {
            return Ok(());
        }
        for scope in ["mace", "orb", "ring"] {
            if self.world.rng.below(3) > 0 {
                self.correct_wall_clocks();
            }
            self.fall_quiet()?;
            self.console.is_quiet = self.world.rng.below(2) == 0;
            self.contend_for(Tenancy { tenant: 0, group: GROUP, scope })?;
        }
        if self.world.rng.below(3) == 0 {
            self.world.log(|| "the wall clocks stay as they are".to_owned());
        } else {
            self.correct_wall_clocks();
        }
        self.end_episode()
    }

    /// Clocks are set before the lease is granted, or while it is held.
    fn contend_for(&mut self, of: Tenancy) -> Verdict {
        let election = self.settings.election;
        let at = self.any_first_member();
        let is_set_before = self.world.rng.below(2) == 0;
        if is_set_before {
            self.set_wall_clocks(at)?;
            self.sleep(10 * election)?;
            self.stop_leader();
        }
        let watched = self.world.rng.scaled(30, 120) * election;
        let duration = self.world.rng.pick([watched, watched, HOUR]);
        let until = self.world.now + watched;
        self.try_to_hold(of, duration)?;
        if !is_set_before {
            self.set_wall_clocks(at)?;
        }
        if self.world.rng.below(2) == 0 {
            self.stop_leader();
        }
        for left in (1..=CLAIMS).rev() {
            // The last one comes shortly before the end.
            self.sleep(until.saturating_sub(self.world.now + 2 * election) / left)?;
            self.try_to_hold(of.rival(), SECOND)?;
        }
        Ok(())
    }

    fn stop_leader(&mut self) {
        if let Some(at) = self.leader() {
            self.stop(at, false);
            self.nodes[at].absent_until = self.world.now + 5 * self.settings.election;
        }
    }
}
