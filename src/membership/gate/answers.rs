//! Takes the answers of peers to this node's introduction, and decides whether their refusals end the node.

use super::{Book, Description, Gate, Objection, Refusal};
use crate::id::{EntryId, NodeId};
use crate::time::{Instant, Span};

/// Why a node does not accept a peer that has accepted it.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Misfit {
    /// It is of another group. That counts as if the peer had [refused](Gate::refused) this node.
    Foreign(Refusal),
    /// This founder has met another incarnation of the peer, and nothing shows that the present one takes part.
    TwoNodes,
    /// The peer has less than it had.
    Older,
}

/// After a start, the replica receives no message until all members have answered or an election timeout has passed: one of them may
/// remember that the node had more, and then it must not vote.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Quarantine {
    /// The node has not looked at the time yet.
    Begins,
    /// It ends at this time at the latest.
    Until(Instant),
    /// It has ended.
    Over,
}

impl Quarantine {
    /// Whether the replica may receive messages.
    #[inline]
    pub fn is_over(
        &mut self,
        now: Instant,
        election_timeout: Span,
        was_answered_by_all: impl FnOnce() -> bool,
    ) -> bool {
        let until = match *self {
            Self::Over => return true,
            Self::Begins => now.after(election_timeout),
            Self::Until(until) => until,
        };
        *self = if now >= until || was_answered_by_all() { Self::Over } else { Self::Until(until) };
        *self == Self::Over
    }
}

impl Gate {
    /// Whether all other members have answered the introductions of this run. One of them may remember that this
    /// node had more.
    pub fn was_answered_by_all<A>(&self, book: &Book<A>) -> bool {
        book.others().all(|(_, entry)| self.answered.contains(&entry.node))
    }

    /// Records that the introduction to a node was answered, whatever the answer is.
    pub fn note_answer<A>(&mut self, book: &Book<A>, to: NodeId, by: Option<&Description>) {
        if !self.answered.contains(&to) {
            let _ = self.answered.push(to);
        }
        if let Some(by) = by.filter(|by| by.node.node == to) {
            self.note_founder(book, by);
        }
    }

    /// Takes the acceptance of the introduction to a node. The answer to an old hello has no description.
    /// `has_applied` says whether the peer is known to have applied an entry.
    pub fn accepted<A>(
        &mut self,
        book: &Book<A>,
        to: NodeId,
        by: Option<&Description>,
        has_applied: bool,
    ) -> Result<(), Misfit> {
        if let Some(by) = by {
            self.doubt_first_leader(by);
            self.compare(book, Some(by), true).map_err(Misfit::Foreign)?;
            let known = self.kept.peers.get(&to);
            let is_other = known.is_some_and(|it| it.incarnation != by.node.incarnation);
            if is_other && !has_applied && !book.knows(by.node) {
                self.count_acceptance(to);
                return Err(Misfit::TwoNodes);
            }
            if self.check_run(book, by.slot, true, by.node, Some(by)) == Err(Refusal::Outdated) {
                return Err(Misfit::Older);
            }
            self.learn(by);
        }
        self.ends.remove(&to);
        self.count_acceptance(to);
        Ok(())
    }

    /// Takes the refusal of the introduction to a node, and returns whether it ends this node. The host must store a
    /// [final](Self::is_final) one. A founder that still asks gets an [objection](Self::objection) instead.
    pub fn refused<A>(
        &mut self,
        book: &Book<A>,
        to: NodeId,
        by: Option<&Description>,
        refusal: Refusal,
    ) -> bool {
        if self.asks() {
            let is_elsewhere = matches!(refusal, Refusal::NotThatNode { .. });
            // This node has just taken the identity of one first leader, and there is another one.
            let is_rival = refusal == Refusal::OtherGroup
                && by.is_some_and(|by| by.founders == self.me.founders);
            if by.is_none_or(|by| by.is_founded) && !is_elsewhere && !is_rival {
                self.refuse_to_found(Objection::Refused(refusal));
            }
            return false;
        }
        if !matches!(refusal, Refusal::Departed | Refusal::Outlived { .. } | Refusal::Outdated) {
            self.ends.remove(&to);
            return false;
        }
        let is_proved =
            by.is_some_and(|by| by.identity.is_some() && by.identity == self.me.identity);
        if self.ends.is_full() {
            self.ends.retain(|node, _| book.names(*node));
        }
        let _ = self.ends.insert(to, is_proved);
        // A founder without entries has no identity to compare. The member that refuses it has matched its incarnation.
        let is_behind = !self.me.is_founded && by.is_some_and(|by| by.is_founded);
        let has_forgotten = (is_proved || is_behind) && self.is_final(refusal);
        has_forgotten || self.is_over(book)
    }

    /// Whether one such refusal by a member of its group ends this node for good. A former founder without entries may be a copy that
    /// has forgotten its promises, and a member that lags would count its vote.
    pub fn is_final(&self, refusal: Refusal) -> bool {
        match refusal {
            Refusal::Outdated => true,
            Refusal::Departed | Refusal::Outlived { .. } => {
                self.is_blank() && self.me.last == EntryId::ZERO
            }
            _ => false,
        }
    }

    /// Whether the words of peers end this node.
    fn is_over<A>(&self, book: &Book<A>) -> bool {
        let said = || book.others().filter_map(|(_, it)| self.ends.get(&it.node));
        let (words, is_proved) = (said().count(), said().any(|it| *it));
        let leaves = book.entry(book.slot).is_some_and(|entry| entry.leaves);
        (words > book.others().count() / 2 && (words > 1 || is_proved)) || (leaves && words > 0)
    }
}
