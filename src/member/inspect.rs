//! What a host can ask a member between two steps.

#[cfg(doc)]
use super::{Config, Output};
use super::{Member, Mode, Status};
use crate::id::{Index, NodeId, Term};
use crate::rules::RulesNumber;
use crate::rules::agreement::HeldBy;
use crate::state_machine::Position;
use crate::time::Now;

impl<M: Mode> Member<M> {
    /// Whether the member takes part.
    pub const fn status(&self) -> Status {
        self.status
    }

    /// The state with the commands that this member has applied. It may be old, except after [`Output::Readable`].
    pub fn state(&self) -> &M::State {
        &self.mode.replica().state().inner
    }

    /// The last entry that this member has applied.
    pub fn applied(&self) -> Position {
        self.mode.replica().applied()
    }

    /// The [group's time](crate::replica::Replica::time) at present, as this member knows it. Compare timestamps with this, and not with a
    /// wall clock.
    pub fn time(&self, now: Now) -> crate::hlc::Stamp {
        self.mode.replica().time(now)
    }

    /// The leader of Raft, if this member knows one.
    pub fn leader(&self) -> Option<NodeId> {
        self.mode.node_at(self.mode.replica().raft().leader()?)
    }

    /// The primary of PBFT, if the group has one and this member takes part in its view.
    pub fn primary(&self) -> Option<NodeId> {
        self.mode.node_at(self.mode.primary()?)
    }

    /// The group's [rules number](crate::rules), as of the last entry that this member has applied.
    pub fn rules_number(&self) -> RulesNumber {
        self.mode.replica().state().edition().rules
    }

    /// The group's [version](crate::StateMachine::newest_version) of the application, as of that entry.
    pub fn group_version(&self) -> u32 {
        self.mode.replica().state().edition().version
    }

    /// The limit of the state in bytes, as of that entry. On a board its last eighth may be a reserve. See [`Config::with_state_limit`].
    pub fn state_limit(&self) -> usize {
        self.mode.replica().state_limit()
    }

    /// The members that keep the group from the rules, the version or the limit of this program. Each is silent, has an older program, or
    /// [keeps](crate::rules::Policy::Keep) what the group has.
    pub fn upgrade_held_by(&self) -> impl Iterator<Item = NodeId> {
        let HeldBy { rules, version, state_limit } = self.mode.held_by();
        rules.and(version).and(state_limit).iter().filter_map(|it| self.mode.node_at(it))
    }

    /// The nodes that are added and do not vote yet, as far as this member knows. One that stays here does not run, cannot reach the members,
    /// or has another key than the operator has named. It counts toward no quorum, and is removed like a member.
    pub fn pending(&self) -> impl Iterator<Item = NodeId> {
        let all = self.mode.pending();
        (0..all.len()).filter_map(move |it| all.get(it).copied())
    }

    /// The members that vote, as far as this one knows. A hybrid group can rely on a new one once `f + 1` members name it here.
    pub fn voters(&self) -> impl Iterator<Item = NodeId> {
        let raft = self.mode.replica().raft();
        let mut voters = raft.configuration().electorate();
        if !raft.is_meant_by(raft.log().configured()) {
            voters = voters.without(raft.config().me);
        }
        let pending = self.mode.pending();
        let nodes = voters.iter().filter_map(|it| self.mode.node_at(it));
        nodes.filter(move |it| !pending.contains(it))
    }

    /// The members that receive the log and do not vote, as far as this one knows.
    pub fn learners(&self) -> impl Iterator<Item = NodeId> {
        let learners = self.mode.replica().raft().configuration().learners();
        learners.iter().filter_map(|it| self.mode.node_at(it))
    }

    /// Whether the [voters](Self::voters) and [learners](Self::learners) may still be undone or are in a transition, as far as this member knows.
    pub fn is_changing(&self) -> bool {
        let raft = self.mode.replica().raft();
        let is_uncommitted = raft.log().configured().at > raft.commit();
        is_uncommitted || raft.configuration().is_joint() || self.mode.is_between_councils()
    }

    /// The present term of Raft.
    pub fn term(&self) -> Term {
        self.mode.replica().raft().term()
    }

    /// The last entry that this member knows to be committed.
    pub fn commit_index(&self) -> Index {
        self.mode.replica().raft().commit()
    }

    /// Each follower, with the number of the leader's entries that it has not acknowledged. It is empty unless this member leads.
    pub fn lags(&self) -> impl Iterator<Item = (NodeId, u64)> {
        let raft = self.mode.replica().raft();
        let last = raft.log().last().index;
        raft.peers()
            .filter_map(move |(slot, it)| Some((self.mode.node_at(slot)?, last.above(it.matched))))
    }
}
