//! Sets all wall clocks forward, and says when leases may overlap because of that.
//!
//! `docs/operating.md` promises nothing for a step that the group's log lacks, once a node leads that has started since.

use super::Kind;
use super::coverage::Mark;
use super::deployment::Deployment;
use super::node::Damage;
use super::runtime::Process;
use quorate::id::{GroupId, Index};
use quorate_host::sorted::SortedMap;

/// The shortest step, in microseconds. Shorter ones may go unnoticed, and the errors of the clocks use up the guard time.
const SHORTEST: u64 = 600_000;
const LONGEST: u64 = 86_400_000_000;

/// The steps that a group's log may lack.
#[derive(Default)]
pub(super) struct Untold {
    /// The processes that have run through all of them. One that leads has the end of its log since the last step.
    witnesses: SortedMap<u64, Option<Index>>,
}

impl Deployment {
    /// Sets all wall clocks forward by so many microseconds.
    pub(super) fn step_clocks(&mut self, by: u64) {
        self.forward += by as i64;
        self.nodes.iter_mut().for_each(|it| it.clocks.ahead += by as i64);
        self.marks.hit(Mark::ClocksForward);
        self.world.log(|| format!("all civil clocks are set forward by {} ms", by / 1_000));
    }

    /// The same at any moment, also while all members are down.
    pub(super) fn set_clocks_forward(&mut self) {
        let by = self.world.rng.scaled(SHORTEST, LONGEST);
        self.step_clocks(by);
        // A process reads its clocks in its first step.
        let running =
            self.nodes.iter().filter_map(|it| it.process.as_ref().filter(|it| it.has_stepped));
        let witnesses = SortedMap::from_iter(running.map(|it| (it.number, None)));
        for number in 1..=self.settings.used {
            for node in &self.nodes {
                let untold = self
                    .untold
                    .entry((node.group, number))
                    .or_insert_with(|| Untold { witnesses: witnesses.clone() });
                untold.witnesses.values_mut().for_each(|it| *it = None);
            }
        }
    }

    /// Call this after each step of a process.
    pub(super) fn watch_clock_steps(&mut self, at: usize, process: &mut Process) {
        process.has_stepped = true;
        // A backup may be from before the step.
        self.is_wild |= self.forward > 0 && self.nodes[at].damage == Some(Damage::Restored);
        for number in 1..=self.settings.used {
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
