//! The faults end, the operator replaces damaged nodes, and every group must work again.

use super::Kind;
use super::coverage::ServerMark;
use super::deployment::{Deployment, self_name};
use super::signers::SIGNED;
use crate::swarm::oracle::linear;
use crate::swarm::oracle::{Verdict, Violation};
use quorate::id::GroupId;
use quorate::raft::Raft;

/// How many answers each client must get once the faults have ended.
const ANSWERS: u64 = 3;

impl Deployment {
    pub(super) fn require_progress(&mut self) -> Verdict {
        self.end_faults();
        let before: Vec<_> = self.callers.all.iter().map(|client| client.answered).collect();
        let start = self.world.now;
        self.measure_lag();
        if self.has_families() {
            // A distant member of a busy group never has the newest entry.
            self.callers.all.iter_mut().for_each(|it| it.rests_after = it.answered + ANSWERS);
        }
        loop {
            // A node that has ended for a reason that is over starts again. N4 allows no other end.
            for at in 0..self.nodes.len() {
                if self.nodes[at].damage.is_none() {
                    self.start(at)?;
                }
            }
            self.run(self.settings.election.max(200_000) / 4)?;
            self.act(true)?;
            self.replace_damaged();
            self.read_counter();
            let Some(violation) = self.missing(&before) else { break };
            if self.world.now >= start + self.settings.patience() {
                return Err(violation);
            }
        }
        self.callers.all.iter_mut().for_each(|it| it.rests_after = u64::MAX);
        let is_true = self.history_exception().is_none();
        let histories = self.callers.all.iter().map(|it| it.history + 1).max();
        (0..histories.filter(|_| is_true).unwrap_or(0)).try_for_each(|group| {
            let processes: Vec<_> = self.clients(group).map(|it| it.process.clone()).collect();
            linear::check(&processes).map(drop).map_err(|Violation { what, .. }| Violation {
                oracle: "N3",
                what: format!("group {group}: {what}"),
            })
        })
    }

    /// Ends all faults, and writes the present addresses into all configuration files. Copies of data folders are removed; the
    /// operator replaces their originals later. A node whose file stays as it is goes on running, so that no restart hides its state.
    pub(super) fn end_faults(&mut self) {
        self.world.log(|| "the faults end".to_owned());
        self.databases.iter_mut().for_each(|it| it.1 = 0);
        self.mend_machines();
        self.marks.note_times(ServerMark::Lied, self.liar.as_ref().map_or(0, |it| it.end()));
        self.notebook.answered.clear();
        self.signers.executing.clear();
        // In a lifetime no file is wrong.
        for at in (0..self.nodes.len()).filter(|_| self.life.is_none()).collect::<Vec<_>>() {
            if self.nodes[at].is_copy { self.switch_off(at) } else { self.correct(at) }
        }
    }

    /// Lets the network, the disks and the processes work again.
    pub(super) fn mend_machines(&mut self) {
        self.world.splits.heal();
        for node in &mut self.nodes {
            (node.absent_until, node.frozen_until, node.hangs_until) = (0, 0, 0);
            node.data.mend();
        }
        (0..self.nodes.len()).for_each(|at| self.release_disk(at));
    }

    /// A node that does not run, or a group that lacks a replica or has one too many.
    pub(super) fn incomplete(&self) -> Option<String> {
        let (all, settings) = (self.members(), self.settings);
        let is_down = |at: &&usize| self.nodes[**at].process.as_ref().is_none_or(|it| it.must_stop);
        if let Some(at) = all.iter().find(is_down) {
            return Some(format!("{} does not run: {:?}", self_name(*at), self.nodes[*at].ended));
        }
        self.all_groups().into_iter().filter(|_| self.lag_exception().is_none()).find_map(|group| {
            let size = if group == GroupId::ZERO { settings.nodes } else { settings.replicas };
            let replicas =
                Vec::from_iter(all.iter().filter_map(|at| self.nodes[*at].raft_in(group)));
            let Some(newest) = replicas.iter().max_by_key(|it| (it.commit(), it.log().last()))
            else {
                return Some(format!("group {group} has no replica"));
            };
            let wanted = newest.configuration();
            let has_all = |it: &&&Raft| {
                it.configuration() == wanted
                    && wanted.voters().contains(it.config().me)
                    && it.durable() >= newest.commit()
            };
            let count = replicas.iter().filter(has_all).count();
            let is_complete = !wanted.is_joint()
                && [wanted.voters().len(), count, replicas.len()] == [usize::from(size); 3];
            (!is_complete).then(|| {
                format!(
                    "group {group} has {wanted} and {count} complete replicas of {}, not {size}",
                    replicas.len()
                )
            })
        })
    }

    /// What does not work yet.
    fn missing(&self, before: &[u64]) -> Option<Violation> {
        let stuck =
            (0..before.len()).find(|it| self.callers.all[*it].answered < before[*it] + ANSWERS);
        let kind = self.settings.kind;
        let has_replicas =
            kind == Kind::HybridCluster || kind == Kind::Cluster && self.has_families();
        // Its replicas are checked once its disk works again.
        let counts_replicas = has_replicas && self.hung_for_good.is_none();
        let what = (0..self.nodes.len())
            .find_map(|at| Some(format!("{} {}", self_name(at), self.lacks(at)?)))
            .or_else(|| counts_replicas.then(|| self.incomplete())?)
            .or_else(|| stuck.map(|it| format!("client {it} receives no answers")))
            .or_else(|| {
                let (signer, group) =
                    (0..SIGNED as usize).find_map(|it| Some((it, self.silent_group(it)?)))?;
                Some(format!("signed client {signer} receives no answers from group {group}"))
            })
            .or_else(|| self.is_operating().then(|| "the operator receives no answer".to_owned()));
        what.map(|what| Violation { oracle: "N6", what }).or_else(|| {
            let what =
                format!("change {} of the counter was answered, and is lost", self.unmerged()?);
            Some(Violation { oracle: "N8", what })
        })
    }

    /// What is still wrong with a correct node whose disk works.
    fn lacks(&self, at: usize) -> Option<String> {
        let node = Some(&self.nodes[at]).filter(|it| !it.is_gone && !it.lies && !it.is_stalled)?;
        let Some(process) = &node.process else {
            return Some(format!("does not run: {:?}", node.ended));
        };
        let (applied, committed) = (node.applied(), self.commit_of(node.group));
        Some(if node.damage.is_some() {
            format!("is not replaced: {:?}", node.damage)
        } else if process.must_stop {
            "does not stop".to_owned()
        } else if self.keeps_idler(at) {
            "keeps the connection of a client that reads nothing".to_owned()
        } else if self.settings.kind == Kind::HybridCluster {
            // Its directory is idle, and it need not have a replica.
            return None;
        } else if applied.is_some() && (committed.is_none() || applied < committed) {
            format!("has applied {applied:?} of {committed:?}")
        } else if self.settings.kind.is_signed() && !self.signers.executing.contains(&at) {
            "executes no signed request".to_owned()
        } else {
            return None;
        })
    }
}
