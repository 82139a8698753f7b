//! What happens to data folders, and when a group must survive it.

use super::Kind;
use super::coverage::{Mark, ServerMark};
use super::data_folder::DataFolder;
use super::deployment::{Deployment, self_name};
use super::node::{Damage, Node};
use crate::swarm::oracle::{Verdict, Violation, ensure};
use quorate::id::Index;
use quorate::raft::Raft;

/// How long the others need to refuse a node that has started, in microseconds.
const REFUSAL: u64 = 500_000;
/// How long they may need to refuse one of two machines that run as one node, in microseconds.
const MEETING: u64 = 20_000_000;
/// How long a leader needs to note what its followers have, and how long the nodes of a cluster need, even after a partition.
const NOTED: (u64, u64) = (300_000, 3_000_000);
/// A copy that lacks so many writes and syncs lacks more records than a start adds.
const OUTDATED: u64 = 64;

impl Deployment {
    /// Makes a copy of the data folder of a node that runs.
    pub(super) fn back_up(&mut self, at: usize) {
        // Members that may lie cannot vouch for a copy, so their safety rests on the platform.
        let is_noticed = self.settings.kind.is_signed() || self.world.rng.below(3) == 0;
        let node = &mut self.nodes[at];
        if node.process.is_some() {
            node.backed_up = node.raft().map_or(Index::ZERO, |it| it.log().last().index);
            node.backup = Some(node.data.copy(is_noticed));
            self.world.log(|| format!("{} is backed up (noticed: {is_noticed})", self_name(at)));
        }
    }

    /// Damages the data folder of a node, if its group must survive that. It avoids three
    /// [exceptions](quorate::__private::sandbox::Exception): `LostQuorum`, `FoundsByItself` and `OlderVolume`.
    pub(super) fn damage(&mut self, at: usize) -> Verdict {
        let (kind, is_whole) = (self.settings.kind, self.is_whole(self.nodes[at].group));
        match kind {
            Kind::Raft if self.tolerates_damage(at) => {}
            // The simulator cannot see when all groups have taken in a replacement, so there is one in a run.
            Kind::Cluster if is_whole && self.directory.replaced.is_none() => {}
            Kind::Hybrid | Kind::Council | Kind::HybridCluster => return self.try_copy(at),
            _ => return Ok(()),
        }
        // Only a member that runs and knows what this node acknowledged can refuse an older copy that the platform does not notice.
        // So the node starts at once, and the leader has room for its connection.
        let has_room = !(0..self.nodes.len()).any(|it| self.keeps_idler(it));
        let is_refused = has_room && (is_whole || self.follows_a_leader(at));
        let backup = self.nodes[at].backup.take_if(|it| is_refused || it.is_copy());
        if backup.is_none() && self.world.rng.below(8) > 0 {
            // An older copy is harder to refuse than an empty folder, so most damage waits for one.
            if self.nodes[at].backup.is_none() {
                self.back_up(at);
            }
            return Ok(());
        }
        let mut is_known = false;
        let damage = match (self.world.rng.below(4), backup) {
            (0, Some(_)) if kind == Kind::Raft => Damage::Copied,
            (choice, Some(backup)) => {
                if !backup.is_copy() && (choice > 1 || kind == Kind::Cluster) {
                    is_known = self.let_others_note(at, &backup)?;
                    if !is_known {
                        return Ok(());
                    }
                }
                self.stop(at, false);
                self.nodes[at].data = backup;
                Damage::RolledBack
            }
            (_, None) => {
                self.stop(at, false);
                self.nodes[at].data = DataFolder::default();
                Damage::Emptied
            }
        };
        self.nodes[at].damage = Some(damage);
        self.counter.forget_changes_of(at);
        self.world.log(|| format!("the data folder of {} is damaged: {damage:?}", self_name(at)));
        self.marks.hit(match damage {
            Damage::RolledBack => Mark::RolledBack,
            Damage::Copied => Mark::Copied,
            _ => Mark::Emptied,
        });
        match damage {
            Damage::RolledBack if self.nodes[at].data.is_copy() => {
                self.marks.note(ServerMark::NoticedCopy);
            }
            Damage::RolledBack => {
                // With a former address of the leader it would meet only members that remember less.
                self.correct(at);
                (self.nodes[at].absent_until, self.nodes[at].hangs_until) = (0, 0);
                self.release_disk(at);
                let leader =
                    self.leader_of(self.nodes[at].group).map(|it| (it.config().me, it.term()));
                self.start(at)?;
                self.run(REFUSAL * self.settings.stretch)?;
                let follows = self.nodes[at].raft().and_then(|it| Some((it.leader()?, it.term())));
                ensure(!is_known || follows.is_none() || follows != leader, "N4", || {
                    format!("{} takes part with an older copy of its data", self_name(at))
                })?;
                self.marks.note_times(ServerMark::CopyKeptOut, is_known.into());
            }
            Damage::Copied => return self.run_copy(at, has_room && is_whole),
            _ => {}
        }
        Ok(())
    }

    /// Lets time pass without a fault. Returns whether the leader must know by then that a node has had more than this copy.
    fn let_others_note(&mut self, at: usize, backup: &DataFolder) -> Result<bool, Violation> {
        let (node, group) = (&self.nodes[at], self.nodes[at].group);
        let Some((leader, own)) = self.leader_of(group).zip(node.raft()) else { return Ok(false) };
        let term = leader.term();
        if self.settings.kind == Kind::Cluster {
            let is_older = node.data.operations() > backup.operations() + OUTDATED;
            self.run(NOTED.1 * self.settings.stretch)?;
            return Ok(is_older && self.is_whole(group));
        }
        let matched = leader.peers().find(|it| it.0 == own.config().me).map(|it| it.1.matched);
        let is_older =
            matched.is_some_and(|it| it > node.backed_up && leader.log().term_at(it) == Some(term));
        self.run(NOTED.0 * self.settings.stretch)?;
        let stays = self.leader_of(group).is_some_and(|it| it.term() == term);
        Ok(is_older && stays && self.tolerates_damage(at) && self.follows_a_leader(at))
    }

    /// Starts a second machine with a copy of a node's data folder.
    ///
    /// If the platform does not notice the copy, only a member that meets both machines can refuse one. A member that meets only one
    /// sees a node that has restarted, and must let it vote, or the group would not survive the loss of another member. So the platform
    /// misses a copy only if both `can_meet` the others, and then one of the two must end.
    fn run_copy(&mut self, at: usize, can_meet: bool) -> Verdict {
        let (address, is_noticed) = (self.new_address(), self.world.rng.below(3) == 0 || !can_meet);
        let node = &self.nodes[at];
        let mut copy = Node::new(node.group, node.id, address, node.file.clone());
        copy.file.of_raft().into_iter().for_each(|it| it.node.listen = address.to_string());
        (copy.data, copy.clocks) = (node.data.copy(is_noticed), node.clocks.clone());
        (copy.damage, copy.is_copy) = (Some(Damage::Copied), true);
        self.nodes.push(copy);
        let copy = self.nodes.len() - 1;
        self.correct(copy);
        self.start(copy)?;
        let is_noticed = self.nodes[copy].data.is_copy();
        let until = self.world.now + MEETING * self.settings.stretch;
        while !is_noticed && [at, copy].iter().all(|it| self.nodes[*it].process.is_some()) {
            ensure(self.world.now < until, "N4", || {
                format!("{} and its copy both go on, although they meet the others", self_name(at))
            })?;
            self.run(REFUSAL)?;
        }
        Ok(())
    }

    /// Starts a member of a council with an older copy, which it must refuse. Then its newest data folder is put back.
    fn try_copy(&mut self, at: usize) -> Verdict {
        let Some(backup) = self.nodes[at].backup.take() else { return Ok(()) };
        self.stop(at, false);
        let newest = std::mem::replace(&mut self.nodes[at].data, backup);
        let starts = self.open(at).is_ok();
        self.nodes[at].data = newest;
        self.marks.note(ServerMark::NoticedCopy);
        ensure(!starts, "N4", || format!("{} starts with a copy of its data", self_name(at)))?;
        self.start(at)
    }

    /// Switches off a machine that runs a copy of a node.
    pub(super) fn switch_off(&mut self, at: usize) {
        self.stop(at, false);
        self.nodes[at].is_gone = true;
    }

    /// Whether a node runs, has what the leader of its group has, and can reach it.
    fn follows_a_leader(&self, at: usize) -> bool {
        let node = &self.nodes[at];
        let last = |it: &Node| Some(it.raft()?.log().last());
        let is_leader = |it: &&Node| {
            let raft = it.raft();
            let leads = raft.is_some_and(|raft| {
                Some(raft.commit()) == self.commit_of(it.group) && raft.leads()
            });
            leads && it.is_prompt(self.world.now) && it.group == node.group && it.id != node.id
        };
        let leader = self.nodes.iter().find(is_leader);
        leader.is_some_and(|leader| {
            last(node) == last(leader)
                && self.world.splits.connects(node.address.ip(), leader.address.ip())
        })
    }

    /// Whether a group survives that this node's data folder is damaged. Other members may be down or lag, but each
    /// must have met this node: otherwise it would take the node for a founder that starts for the first time.
    fn tolerates_damage(&self, at: usize) -> bool {
        let group = self.nodes[at].group;
        let nodes = || self.nodes.iter().filter(|it| it.group == group && !it.is_gone);
        let count = nodes().count();
        let others = nodes().filter(|node| node.id != self.nodes[at].id);
        let leader = others.filter_map(Node::replica).find(|it| it.raft().leads());
        count > 2
            && nodes().all(|node| node.damage.is_none())
            && self.nodes[at].incarnation.is_some_and(|id| nodes().all(|node| node.knows(id)))
            && leader.is_some_and(|leader| {
                let raft = leader.raft();
                let voters = raft.configuration().voters();
                // During a change, a majority of the former voters is needed too.
                let is_settled =
                    !raft.configuration().is_joint() && raft.log().configured().at <= raft.commit();
                let slot = |id| leader.roster().find(id).map(|(slot, _)| slot);
                let is_voter = |node: &Node| node.incarnation.and_then(slot);
                is_settled
                    && voters.len() == count
                    && nodes().all(|it| is_voter(it).is_some_and(|it| voters.contains(it)))
            })
    }

    /// Whether all members of a group run, know each other, and have everything that is committed.
    pub(super) fn is_whole(&self, group: usize) -> bool {
        let nodes = || self.nodes.iter().filter(|it| it.group == group && !it.is_gone);
        let count = nodes().count();
        let committed = self.commit_of(group);
        count > 2
            && committed.is_some()
            && nodes().all(|node| {
                // With fewer voters the group may tolerate no loss.
                let has_all =
                    node.raft().is_some_and(|it| it.configuration().voters().len() == count)
                        && node.applied() >= committed
                        && node
                            .process
                            .as_ref()
                            .and_then(super::runtime::Process::roster)
                            .is_none_or(|it| it.members().count() == count)
                        && node.is_prompt(self.world.now);
                has_all
                    && node.damage.is_none()
                    && !self.world.splits.isolated.contains(&node.address.ip())
            })
    }

    /// The newest leader of a group.
    fn leader_of(&self, group: usize) -> Option<&Raft> {
        let nodes = self.nodes.iter().filter(|it| it.group == group && !it.is_copy);
        nodes.filter_map(Node::raft).filter(|it| it.leads()).max_by_key(|it| it.term())
    }

    /// How far the leader of a group has committed.
    pub(super) fn commit_of(&self, group: usize) -> Option<Index> {
        self.leader_of(group).map(Raft::commit)
    }
}
