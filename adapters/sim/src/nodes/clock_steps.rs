//! Sets all wall clocks forward, and says when leases may overlap because of that.
//!
//! `docs/operating.md` promises nothing for a step that the group's log lacks, once a node leads that has started since.

use super::Kind;
use super::coverage::Mark;
use super::deployment::Deployment;
use super::directory::USED;
use super::node::Damage;
use super::runtime::Process;
use quorate::id::{GroupId, Index};
use quorate_host::sorted::SortedMap;

/// The shortest step, in microseconds. Shorter ones may go unnoticed, and the errors of the clocks use up the guard time.
const SHORTEST: u64 = 600_000;
/// So often it is doubled at most, which makes almost a day.
const DOUBLINGS: u64 = 17;

/// The steps that a group's log may lack.
#[derive(Default)]
pub(super) struct Untold {
    /// The processes that have run through all of them. One that leads has the end of its log since the last step.
    witnesses: SortedMap<u64, Option<Index>>,
}

impl Deployment {
    /// The numbers of the groups that have leases, on each node.
    fn groups_with_leases(&self) -> std::ops::RangeInclusive<u64> {
        1..=if self.settings.kind == Kind::Cluster { USED } else { 1 }
    }

    pub(super) fn set_clocks_forward(&mut self) {
        let drawn = self.world.rng.below(100 * DOUBLINGS);
        let by = ((SHORTEST << (drawn / 100)) * (100 + drawn % 100) / 100) as i64;
        self.forward += by;
        // A process reads its clocks in its first step.
        let running =
            self.nodes.iter().filter_map(|it| it.process.as_ref().filter(|it| it.has_stepped));
        let witnesses = SortedMap::from_iter(running.map(|it| (it.number, None)));
        for number in self.groups_with_leases() {
            for node in &self.nodes {
                let untold = self
                    .untold
                    .entry((node.group, number))
                    .or_insert_with(|| Untold { witnesses: witnesses.clone() });
                untold.witnesses.values_mut().for_each(|it| *it = None);
            }
        }
        self.nodes.iter_mut().for_each(|it| it.clocks.ahead += by);
        self.marks.hit(Mark::ClocksForward);
        self.world.log(|| format!("all civil clocks are set forward by {} ms", by / 1_000));
    }

    /// Call this after each step of a process.
    pub(super) fn watch_clock_steps(&mut self, at: usize, process: &mut Process) {
        process.has_stepped = true;
        // A backup may be from before the step.
        self.is_wild |= self.forward > 0 && self.nodes[at].damage == Some(Damage::Restored);
        for number in self.groups_with_leases() {
            let (key, server) = ((self.nodes[at].group, number), &process.server);
            let Some(untold) = self.untold.get_mut(&key) else { continue };
            let raft = if self.settings.kind == Kind::Cluster {
                server.raft_in(GroupId::new(number))
            } else {
                server.raft()
            };
            match (raft.filter(|it| it.leads()), untold.witnesses.get_mut(&process.number)) {
                (Some(_), None) => self.is_wild = true,
                (Some(raft), Some(end)) => {
                    if raft.commit() > *end.get_or_insert(raft.log().last().index) {
                        self.untold.remove(&key);
                    }
                }
                (None, end) => end.into_iter().for_each(|it| *it = None),
            }
        }
    }
}
