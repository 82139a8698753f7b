//! A group is lost as a whole, and the operator restores its newest backup on several nodes, as one does with etcd.

use super::coverage::ServerMark;
use super::data_folder::DataFolder;
use super::deployment::{Deployment, self_name};
use super::faults::Fault;
use super::files::GROUP;
use super::node::{Damage, Node};
use super::state;
use crate::swarm::oracle::{Verdict, Violation, ensure};
use quorate_host::sorted::SortedSet;
use quorate_host::storage::backup::{Backup, Error, restore_above_on, restore_on};

/// For how long nodes are started, and after how long one group must be left, in microseconds.
const STARTS: u64 = 6_000_000;
const SETTLED: u64 = 30_000_000;

/// What the restored nodes have done.
#[derive(Default)]
pub(super) struct Restores {
    /// The places of those that have led their new group.
    pub(super) leaders: SortedSet<usize>,
}

impl Restores {
    /// Whether two groups have served the same clients. They do so while they cannot reach each other.
    pub(super) fn have_forked(&self) -> bool {
        self.leaders.len() > 1
    }
}

impl Deployment {
    /// Restores the first group. Afterwards one restored node leads, and the operator must let the others join it.
    pub(super) fn restore(&mut self) -> Verdict {
        let is_of_group = |it: &usize| self.nodes[*it].group == 0 && !self.nodes[*it].is_gone;
        let all = Vec::from_iter((0..self.nodes.len()).filter(is_of_group));
        self.hold_before_backup()?;
        let restored = self.lose_group(&all)?;
        let starts = STARTS * self.settings.stretch;
        let is_calm = self.world.rng.below(2) == 0;
        // Random faults hardly ever part two restored nodes for long enough that both lead.
        if !is_calm && self.world.rng.below(3) == 0 {
            self.fault_for(Fault::CutOff, restored[0], starts)?;
        }
        let mut waiting = restored.clone();
        let end = self.world.now + starts;
        while self.world.now < end {
            self.pause()?;
            if !waiting.is_empty() && self.world.rng.below(20) == 0 {
                // Some start within a round trip of each other.
                for _ in 0..=self.world.rng.below(waiting.len() as u64) {
                    let nth = self.world.rng.below(waiting.len() as u64) as usize;
                    self.start(waiting.swap_remove(nth))?;
                    let pause = self.world.rng.below(2) * self.about(self.settings.network);
                    self.run(pause)?;
                }
            }
            if !is_calm {
                let at = restored[self.world.rng.below(restored.len() as u64) as usize];
                self.disturb(at)?;
            }
        }
        self.end_faults();
        let survivor = self.await_survivor(&restored)?;
        self.marks.note_times(ServerMark::GaveWay, restored.len() as u64 - 1);
        self.marks.note_times(ServerMark::Forked, self.restores.have_forked().into());
        ensure(!is_calm || !self.restores.have_forked(), "N9", || {
            format!("nodes {:?} reach each other, and each has led a group", self.restores.leaders)
        })?;
        self.nodes[survivor].damage = None;
        self.claim_after_restore()?;
        self.correct_wall_clocks();
        Ok(())
    }

    /// Stops all nodes, and restores some. A minority may go on with the data of the lost group. Returns the restored ones.
    fn lose_group(&mut self, all: &[usize]) -> Result<Vec<usize>, Violation> {
        let backup = self.newest_backup(all);
        let mut may_keep = if self.is_whole(0) { (all.len() - 1) / 2 } else { 0 };
        all.iter().for_each(|at| self.stop(*at, true));
        self.misset_before_restore();
        let (first, mut restored) =
            (all[self.world.rng.below(all.len() as u64) as usize], Vec::new());
        for &at in all {
            self.pause()?;
            (self.nodes[at].damage, self.nodes[at].backup) = (Some(Damage::OfLostGroup), None);
            match self.world.rng.below(5) {
                0 if at != first => self.nodes[at].data = DataFolder::default(),
                1 if at != first && may_keep > 0 => {
                    may_keep -= 1;
                    self.start(at)?;
                }
                _ => {
                    self.restore_on(at, &backup)?;
                    restored.push(at);
                }
            }
        }
        Ok(restored)
    }

    /// A backup of the newest state that these Raft nodes have.
    pub(super) fn newest_backup(&self, all: &[usize]) -> Backup {
        let replicas = all.iter().filter_map(|at| self.nodes[*at].replica());
        let newest = replicas.max_by_key(|it| it.applied().entry.index);
        newest
            .and_then(|it| Backup::of(it, (GROUP.number(), 1)))
            .expect("the group has just worked")
    }

    pub(super) fn restore_on(&mut self, at: usize, backup: &Backup) -> Verdict {
        self.nodes[at].data = DataFolder::default();
        let computer = self.computer(at);
        let node = &mut self.nodes[at];
        let now = node.now(self.world.now);
        let config = node.file.of_raft().expect("only Raft nodes are restored");
        let outcome = match restore_on(&computer, config, backup, state::empty(), now) {
            // The operator is asked for a floor. The backup is the newest state, so it has the highest token.
            Err(Error::Clock) => restore_above_on(
                &computer,
                config,
                backup,
                state::empty(),
                backup.last.index.number(),
            ),
            outcome => outcome,
        };
        outcome.map_err(|error| Violation {
            oracle: "N9",
            what: format!("{} is not restored: {error}", self_name(at)),
        })?;
        node.damage = Some(Damage::Restored);
        self.marks.note(ServerMark::Restored);
        self.world.log(|| format!("{} is restored", self_name(at)));
        Ok(())
    }

    /// Starts all these nodes, as a supervisor does, until one leads and the others have given way.
    fn await_survivor(&mut self, restored: &[usize]) -> Result<usize, Violation> {
        let end = self.world.now + SETTLED * self.settings.stretch;
        loop {
            restored.iter().try_for_each(|at| self.start(*at))?;
            (0..30).try_for_each(|_| self.pause())?;
            let has_given_way = |it: &Node| {
                it.ended.as_ref().is_some_and(|why| why.contains("was restored or recovered, but"))
            };
            let left = restored.iter().copied().filter(|at| !has_given_way(&self.nodes[*at]));
            match Vec::from_iter(left)[..] {
                [at] if self.nodes[at].raft().is_some_and(|it| it.leads()) => return Ok(at),
                ref left => ensure(!left.is_empty() && self.world.now < end, "N9", || {
                    format!("of the restored nodes {restored:?}, {left:?} have not given way")
                })?,
            }
        }
    }

    /// Lets a moment pass, in which the clients go on.
    fn pause(&mut self) -> Verdict {
        let pause = self.world.rng.below(60_000);
        self.run(pause * self.settings.stretch)?;
        self.act(false)
    }
}
