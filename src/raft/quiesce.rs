//! Quiescing: an idle group sends no messages and runs no timers.
//!
//! When a heartbeat is due, the leader checks whether *every* member has acknowledged the whole log,
//! everything is committed, and no read or transfer waits. If so, it sends [`Message::Rest`] instead of the
//! heartbeat, and then nothing more. A follower that agrees stops its election timer. A follower that lacks
//! something, or has a waiting read, replies, and the reply wakes the leader. While the group is quiesced,
//! the leader keeps no progress of its followers. After it wakes up it presumes that they still hold the log, so
//! it sends each entry once. It probes only a follower that was late, or that rejects an entry.
//!
//! **What wakes a member:** every input except a tick, a completed write, a late answer to a heartbeat, a former member's pre-vote, or a
//! suspicion of a member that is not the leader. A quiesced leader has no timer, so a replica that still has a change of the roster to make
//! wakes it with a suspicion of the leader itself.
//! - The leader then begins a round at once, unless new entries wake the followers. It counts the time without
//!   messages against no follower.
//! - A follower sends a message to its leader, which wakes the leader too, unless that has sent it new entries.
//!   It restarts its election timer.
//!   It gives the leader one election timeout to answer before it votes for another. So a member that
//!   restarts and finds no leader wakes the group, but does not depose the leader.
//!
//! A quiesced group does not detect a dead leader: the host must send [`Input::Suspect`].

use super::byzantine::Quorums;
use super::{Input, Message, Output, Raft, Role};
use crate::id::{EntryId, Members, Slot, Term};
use crate::machine::Outbox;
use crate::time::Span;

impl Raft {
    /// Whether the group is quiesced, as far as this member knows: it sends no messages and runs no timer.
    #[must_use]
    pub const fn is_quiesced(&self) -> bool {
        match &self.role {
            Role::Leader(leading) => leading.quiesced,
            Role::Follower(following) => following.quiesced,
            Role::PreCandidate { .. } | Role::Candidate { .. } => false,
        }
    }

    /// The former name of [`is_quiesced`](Self::is_quiesced).
    #[deprecated(note = "renamed to `is_quiesced`")]
    #[must_use]
    pub const fn is_resting(&self) -> bool {
        self.is_quiesced()
    }

    /// Whether the leader may quiesce the group: a heartbeat is due, and it would bring no follower anything
    /// new.
    pub(super) fn may_quiesce(&self) -> bool {
        let Role::Leader(leading) = &self.role else { return false };
        let (last, configured) = (self.log.last().index, self.log.configured());
        self.config.rests
            && self.now >= leading.next_deadline()
            && leading.transfer.is_none()
            && !configured.configuration.is_joint()
            && last == self.commit
            && last == self.reported.commit
            && !leading.has_waiting_reads()
            && leading.all_have(last, self.awaited_followers())
    }

    /// The followers without which the group does not quiesce. Among liars these are not the ones that have long been silent, or that
    /// hold the log and only answer late, as long as the others are a quorum. Otherwise one node that is down or slow would keep all groups awake.
    fn awaited_followers(&self) -> Members {
        let all = self.log_receivers();
        let (Role::Leader(leading), true) = (&self.role, self.has_liars()) else { return all };
        let since = self.now.before(self.config.election_timeout.times(2));
        let heard: Members = all
            .iter()
            .filter(|it| leading.peers.get(it.position()).is_some_and(|it| it.heard >= since))
            .collect();
        let quorums = Quorums { configuration: self.configuration(), liars: self.liars };
        let holds_log = |it: &Slot| leading.matched(*it) == self.log.last().index;
        let awaited = heard.minus(self.late_followers().iter().filter(holds_log).collect());
        if quorums.are_in(awaited.with(self.config.me)) { awaited } else { all }
    }

    /// The followers that have not answered this leader's newest round.
    pub(crate) fn late_followers(&self) -> Members {
        let Role::Leader(leading) = &self.role else { return Members::NONE };
        let is_late = |it: &Slot| {
            leading.peers.get(it.position()).is_some_and(|it| it.round_heard < leading.round)
        };
        self.log_receivers().iter().filter(is_late).collect()
    }

    /// The followers without which this leader has quiesced, and that have not answered since.
    pub(crate) const fn left_behind(&self) -> Members {
        match &self.role {
            Role::Leader(leading) if leading.quiesced => leading.late,
            _ => Members::NONE,
        }
    }

    /// Whether this input only repeats that a late follower holds the log. If that woke the leader, the next answer would be late again.
    #[cold]
    pub(super) fn take_late_answer(&mut self, input: &Input) -> bool {
        let Role::Leader(leading) = &mut self.role else { return false };
        let Input::Message { from, message: Message::Matched { term, matched, round } } = *input
        else {
            return false;
        };
        let holds_log = term == self.term && matched == self.log.last().index;
        let is_late = leading.late.contains(from);
        if holds_log && round == leading.round {
            leading.late = leading.late.without(from);
        }
        is_late && holds_log
    }

    /// Whether this input is the pre-vote of a member that does not know that its removal is committed. A quiesced group needs no election.
    pub(super) fn is_canvass_of_former_member(&self, input: &Input) -> bool {
        let Input::Message { from, message: Message::PreVote { last, .. } } = *input else {
            return false;
        };
        !self.configuration().members().contains(from) && self.log.contains(last)
    }

    /// Quiesces the group.
    pub(super) fn quiesce<X: Outbox<Output> + ?Sized>(&mut self, out: &mut X) {
        let to = self.log_receivers();
        let last = self.log.last();
        let message = Message::Rest { term: self.term, last };
        let Role::Leader(leading) = &mut self.role else { return };
        let is_late = |it: &Slot| !leading.all_have(last.index, Members::only(*it));
        leading.late = to.iter().filter(is_late).collect();
        leading.quiesced = true;
        leading.drop_progress();
        if !to.is_empty() {
            out.push(Output::Send { to, message });
        }
    }

    /// Handles the leader's message that the group quiesces.
    pub(super) fn on_quiesce<X: Outbox<Output> + ?Sized>(
        &mut self,
        from: Slot,
        term: Term,
        last: EntryId,
        out: &mut X,
    ) -> Option<Message> {
        if let Err(answer) = self.follow(from, term, 0, out) {
            return answer;
        }
        if self.contradicts_commit(last) {
            return self.stop_on_conflict(from, out);
        }
        let is_all = self.log.last() == last && self.disk.has_all(last.index);
        if is_all {
            self.commit_to(last.index);
        }
        let may_quiesce = is_all && self.config.rests;
        if let Role::Follower(following) = &mut self.role {
            // The request for a read index is repeated only when the leader begins a round, so a follower
            // with a waiting read must not quiesce.
            following.quiesced = may_quiesce && !following.reads.are_waiting();
            if !following.quiesced {
                following.acknowledge_again();
            }
        }
        None
    }

    /// Wakes this quiesced member up, if the input requires it.
    #[cold]
    pub(super) fn unquiesce(&mut self, input: &Input) {
        match input {
            Input::Tick | Input::Persisted(_) => return,
            Input::Suspect(slot) if self.leader() != Some(*slot) => return,
            _ => {}
        }
        let now = self.now;
        let receivers = self.log_receivers();
        let last = self.log.last();
        let leader = self.leader();
        match &mut self.role {
            Role::Leader(leading) => {
                leading.quiesced = false;
                leading.track(receivers, now, last.index.next());
                leading.presume_log(receivers.minus(leading.late), last.index);
                let has_entries = matches!(input, Input::Propose { .. });
                let until_round = if has_entries { self.config.heartbeat } else { Span::ZERO };
                leading.restart_waits(now, until_round);
                leading.heartbeat_if_due(now, &self.config);
            }
            Role::Follower(following) => {
                following.quiesced = false;
                let has_entries = matches!(
                    input,
                    Input::Message { from, message: Message::Append { prev, count: 1.., .. } }
                        if Some(*from) == leader && *prev == last
                );
                if !has_entries {
                    following.acknowledge_again();
                }
                self.promised_until = now.after(self.config.election_timeout);
            }
            Role::PreCandidate { .. } | Role::Candidate { .. } => {}
        }
        self.reset_election_timer();
    }
}
