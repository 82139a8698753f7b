//! The family `hung-disks`: a disk takes writes, and confirms none. The other jobs of its node go on.

use crate::nodes::deployment::{Deployment, self_name};
use crate::swarm::oracle::Verdict;

impl Deployment {
    pub(super) fn stall_disk(&mut self, at: usize) {
        self.nodes[at].is_stalled = true;
        self.world.log(|| format!("the disk of {} confirms nothing", self_name(at)));
    }

    /// Lets a disk confirm all that it has taken, unless it hangs for good.
    pub(in crate::nodes) fn release_disk(&mut self, at: usize) {
        if !self.nodes[at].is_stalled || self.hung_for_good == Some(at) {
            return;
        }
        self.nodes[at].is_stalled = false;
        self.world.log(|| format!("the disk of {} confirms again", self_name(at)));
        let Some(process) = &mut self.nodes[at].process else { return };
        let number = process.number;
        for result in std::mem::take(&mut process.unconfirmed) {
            self.end_job(number, result);
        }
    }

    /// A disk hangs while the group is idle. The others must heal without it, and its node must catch up once it works again.
    pub(super) fn hang_disk_for_good(&mut self) -> Verdict {
        self.fall_quiet()?;
        if let Some(at) = self.spare_node()? {
            self.stall_disk(at);
            self.hung_for_good = Some(at);
            self.world.log(|| format!("the disk of {} hangs for good", self_name(at)));
            self.fall_quiet()?;
            self.end_episode()?;
            self.hung_for_good = None;
        }
        self.end_episode()
    }
}
