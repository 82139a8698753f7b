//! Checks the votes and acknowledgements that members send, and the elections that they win.

use super::{LeaderRecord, RaftOracle};
use crate::swarm::oracle::configuration::is_quorum;
use crate::swarm::oracle::{Verdict, ensure};
use quorate::id::{EntryId, Index, Members, Slot, Term};
use quorate::raft::Message;

impl<E: Clone + std::hash::Hash + std::fmt::Debug> RaftOracle<E> {
    pub(super) fn sent(&mut self, slot: usize, to: Option<Slot>, message: &Message) -> Verdict {
        match *message {
            Message::Vote { term, .. } => self.voted(slot, term, Slot::new(slot as u8)),
            Message::VoteReply { term, granted: true } => match to {
                Some(candidate) => self.voted(slot, term, candidate),
                None => Ok(()),
            },
            Message::Matched { term, matched, .. } => self.acknowledged(slot, term, matched),
            // One of term zero tells the time.
            Message::Conflict { term, .. } if term > Term::ZERO => self.answered(slot, term),
            _ => Ok(()),
        }
    }

    /// Checks a reply that the leader counts as a sign of life. The member does not store it
    /// durably. Therefore the reply must agree with earlier votes, but later votes need not agree
    /// with the reply.
    fn answered(&self, slot: usize, term: Term) -> Verdict {
        let promised_term = self.members[slot].promised_term;
        ensure(term >= promised_term, "R8", || {
            format!("n{slot} answers in {term} after it spoke in {promised_term}")
        })
    }

    /// Checks a vote, for the member itself or for another.
    fn voted(&mut self, slot: usize, term: Term, candidate: Slot) -> Verdict {
        let member = &mut self.members[slot];
        let other = member.vote.filter(|vote| member.promised_term == term && *vote != candidate);
        ensure(term >= member.promised_term && other.is_none(), "R8", || {
            let (promised_term, other) = (member.promised_term, other);
            format!("n{slot} votes for n{candidate} in {term} after {other:?} in {promised_term}")
        })?;
        let on_disk = (member.disk.term, member.disk.vote);
        ensure(on_disk == (term, Some(candidate)), "R8", || {
            format!("n{slot} votes for n{candidate} in {term}, but on its disk is {on_disk:?}")
        })?;
        (member.promised_term, member.vote) = (term, Some(candidate));
        let votes = self.votes.entry((term, candidate)).or_insert(Members::NONE);
        *votes = votes.with(Slot::new(slot as u8));
        Ok(())
    }

    /// Checks an acknowledgement that a member's log matches the leader's up to an index.
    fn acknowledged(&mut self, slot: usize, term: Term, matched: Index) -> Verdict {
        let index = matched.number();
        let leaders = self.leader_link(term, index);
        let member = &mut self.members[slot];
        ensure(term >= member.promised_term, "R8", || {
            format!("n{slot} acknowledges in {term} after it spoke in {}", member.promised_term)
        })?;
        ensure(member.disk.term >= term, "R9", || {
            format!("n{slot} acknowledges in {term} and has {} on its disk", member.disk.term)
        })?;
        if term > member.promised_term {
            (member.promised_term, member.vote) = (term, None);
        }
        let is_covered = index <= member.disk.covered.max(member.disk.trail.floor());
        let is_there = leaders.is_some() && member.disk.trail.at(index) == leaders;
        let is_so = is_there || is_covered && self.canon.committed(index) == leaders;
        ensure(index == 0 || is_so, "R9", || {
            let (last, here) = (member.disk.trail.last(), member.disk.trail.at(index));
            format!(
                "n{slot} acknowledges {index} in {term}: its disk reaches {last}, \
                 and holds {here:x?} where the leader has {leaders:x?}"
            )
        })
    }

    /// The hash at an index in the log of a term's leader.
    fn leader_link(&self, term: Term, index: u64) -> Option<u64> {
        let leader = self.leaders.get(&term)?;
        if index < leader.trail.floor() {
            self.canon.committed(index)
        } else if index <= leader.trail.last() {
            leader.trail.at(index)
        } else {
            self.canon.link(EntryId::new(term, Index::new(index)))
        }
    }

    pub(super) fn elected(&mut self, slot: usize, term: Term) -> Verdict {
        let leader = Slot::new(slot as u8);
        let trail = self.members[slot].trail.clone();
        let earlier_owners = self.members[slot].earlier_owners;
        if let Some(other) = self.leaders.get(&term) {
            let is_same = (other.leader, other.earlier_owners) == (leader, earlier_owners);
            return ensure(is_same, "R1", || {
                format!("n{} and n{slot} both lead in term {term}", other.leader)
            });
        }
        // A leader votes for itself. If it is the only voter, it sends no message that shows the
        // vote.
        self.voted(slot, term, leader)?;
        let votes = self.votes.get(&(term, leader)).copied().unwrap_or(Members::NONE);
        // A new leader's first entry is a no-op entry and not a configuration. So this is the
        // configuration by which it counted votes.
        let configuration = self.in_force(slot);
        ensure(is_quorum(&configuration, votes), "R1", || {
            format!("n{slot} leads term {term} by {} votes in {configuration}", votes.len())
        })?;
        ensure(!configuration.witnesses().contains(leader), "R10", || {
            format!("n{slot} leads term {term} and is a witness in {configuration}")
        })?;
        let needs = self.committed_in.range(..term).map(|(_, index)| *index).max().unwrap_or(0);
        let is_complete = needs <= trail.floor() || trail.at(needs) == self.canon.committed(needs);
        ensure(is_complete, "R4", || {
            format!("n{slot} leads term {term} without the committed entry {needs}")
        })?;
        self.leaders.insert(term, LeaderRecord { leader, earlier_owners, trail });
        Ok(())
    }
}
