//! Whom a node asks how they stand, beside its connections to the members: [suspects](super::rivals), founders that may have
//! [gone on without it](super::overtaken), and all members while its data folder is a [copy](super::copy).

use super::{Ends, GroupRecord, NoLink, RUNS_WITH_OLDER, is_older, names};
use crate::sorted::SortedMap;
use crate::wire::address_book::Book;
use crate::wire::introduction::{Answer, Description, Refusal, Standing};
use crate::wire::protocol::Welcome;
use quorate::id::{EntryId, Index, NodeId};

impl GroupRecord {
    /// Records the end of the node's log, and whether the node knows a leader.
    pub(crate) fn follow(&mut self, last: EntryId, has_leader: bool) {
        self.reached = self.reached.max(last.index);
        (self.last, self.has_leader) = (last, has_leader);
    }

    /// The nodes to ask, with their addresses.
    pub(crate) fn inquiries(&self, book: &Book) -> SortedMap<NodeId, String> {
        let members = book.others().filter(|_| self.copied.is_some());
        let members = members.map(|(_, it)| (it.node, it.address.clone()));
        members.chain(self.suspects(book)).chain(self.overtaking(book)).collect()
    }

    /// Whether these may have changed, although the members have not.
    pub(crate) fn take_change_of_inquiries(&mut self) -> bool {
        std::mem::take(&mut self.asks_others)
    }

    /// What this node answers to another one that only asks. It records nothing, but tells a copy that it would refuse it.
    pub(super) fn answer_inquiry(&mut self, book: &Book, peer: &Description) -> Refusal {
        let node = peer.node.node;
        let known = self.kept.peers.get(&node).filter(|it| it.incarnation == peer.node.incarnation);
        if self.is_of_group(peer) && known.is_some_and(|it| is_older(peer, it)) {
            self.log(node, format!("node {node} is refused: it {RUNS_WITH_OLDER}"));
            return Refusal::Outdated;
        }
        Refusal::OnlyAsked(Box::new(self.standing(book)), self.known_members(book))
    }

    /// What the answer to an inquiry means. The connection is of no further use.
    pub(super) fn hear_inquired(&mut self, book: &Book, ends: &Ends, answer: &Answer) -> NoLink {
        let peer = &answer.by;
        let standing = match &answer.refusal {
            Some(Refusal::OnlyAsked(standing, known)) => {
                if peer.node.node == ends.to {
                    self.follow_founders(book, (peer, standing), known);
                }
                Some(**standing)
            }
            _ => None,
        };
        let is_member = peer.node.node == ends.to && peer.identity == self.me.identity;
        if let Some(copied) = self.copied.as_mut().filter(|_| is_member) {
            if standing.is_some_and(|it| it.last > self.last && has_unknown_member(book, it)) {
                let why = "it has a member that joined after this copy was made; the copy waits until that member connects";
                return NoLink::Misfit(why.to_owned());
            }
            // An older program says only where its log ended when it started.
            copied.told_by(ends.to, standing.map_or(peer.last, |it| it.last));
            // The log must not say that there is no connection to it.
            self.away.remove(&ends.to);
        }
        match self.hear_suspect(book, ends, (peer, standing)) {
            NoLink::Silent if self.is_on_trial() && names(book, ends.to) => {
                self.hear_on_trial(book, ends, answer)
            }
            other => other,
        }
    }

    /// Notes whether the node at a member's address would accept this copy. An older program cannot tell, and counts as if it would.
    fn hear_on_trial(&mut self, book: &Book, ends: &Ends, answer: &Answer) -> NoLink {
        let peer = &answer.by;
        let is_meant = book.others().any(|(slot, _)| book.is_member(slot, peer.node));
        let refusal = match &answer.refusal {
            _ if peer.node.node != ends.to || !is_meant => {
                Some(Refusal::Hello(Welcome::NotThatNode { life: peer.node }))
            }
            Some(Refusal::OnlyAsked(..)) | None => self.compare(book, Some(peer), true).err(),
            refusal => refusal.clone(),
        };
        if let Some(Err(why)) = refusal.map(|it| self.refused(book, ends, Some(peer), &it)) {
            return why;
        }
        // The copy would refuse that member after the trial, and then wait for it.
        let known = self.kept.peers.get(&ends.to);
        if known.is_some_and(|it| it.incarnation == peer.node.incarnation && is_older(peer, it)) {
            return NoLink::Misfit(format!("it {RUNS_WITH_OLDER}"));
        }
        self.copied.iter_mut().for_each(|it| it.consent(ends.to));
        NoLink::Silent
    }
}

/// Whether another node has a member that this address book lacks.
fn has_unknown_member(book: &Book, theirs: Standing) -> bool {
    // A founder that the roster does not contain yet keeps its slot.
    let is_reassigned = |(slot, since)| {
        book.entry(slot).is_some_and(|it| Index::ZERO < it.since && it.since < since)
    };
    theirs.others.iter().any(|slot| book.entry(slot).is_none())
        || theirs.newest.is_some_and(is_reassigned)
}
