//! Whom a node asks how they stand, beside its connections to the members: [suspects](super::rivals), founders that may have
//! gone on without it or that have another disk now, and all members while its data folder is a [copy](super::copy).

use super::{Ends, GroupRecord, NoLink, RUNS_WITH_OLDER, written};
use crate::sorted::SortedMap;
use crate::wire::address_book::Book;
use crate::wire::introduction::{Answer, Description, Refusal, Standing};
use crate::wire::protocol::Welcome;
use quorate::__private::gate::Progress;
use quorate::id::{Index, NodeId};

impl GroupRecord {
    /// The nodes to ask, with their addresses.
    pub(crate) fn inquiries(&self, book: &Book) -> SortedMap<NodeId, String> {
        let members = book
            .others()
            .filter(|it| self.copied.is_some() || self.doubted.contains_key(&it.1.node));
        let members = members.map(|(_, it)| (it.node, it.address.clone()));
        let ahead = self.gate.overtaking(&book.members).map(|it| (it.node, it.address.clone()));
        members.chain(self.suspects(book)).chain(ahead).collect()
    }

    /// Whether these may have changed, although the members have not.
    pub(crate) fn take_change_of_inquiries(&mut self) -> bool {
        std::mem::take(&mut self.gate.asks_others)
    }

    /// What this node answers to another one that only asks. It records nothing, but tells a copy that it would refuse it.
    pub(super) fn answer_inquiry(&mut self, book: &Book, peer: &Description) -> Refusal {
        let node = peer.node.node;
        let peer = peer.for_gate();
        if self.gate.is_of_group(&peer) && self.gate.remembers_more(&peer) {
            self.log(node, format!("node {node} is refused: it {RUNS_WITH_OLDER}"));
            return Refusal::Outdated;
        }
        let known = self.gate.known_members(&book.members).collect();
        Refusal::OnlyAsked(Box::new(self.standing(book)), known)
    }

    /// What the answer to an inquiry means. The connection is of no further use.
    pub(super) fn hear_inquired(&mut self, book: &Book, ends: &Ends, answer: &Answer) -> NoLink {
        let peer = &answer.by;
        let standing = match &answer.refusal {
            Some(Refusal::OnlyAsked(standing, known)) => {
                let Standing { last, has_applied, applied_term, first_terms, .. } = **standing;
                if let Some(doubted) = self.doubted.get_mut(&peer.node.node) {
                    *doubted = (peer.node.incarnation, has_applied);
                }
                let by =
                    (&peer.for_gate(), &Progress { last, has_applied, applied_term, first_terms });
                if peer.node.node == ends.to
                    && self.decide(|gate| gate.follow_founders(&book.members, by, known))
                {
                    let why = match self.gate.progress(&book.members).has_applied {
                        true => "other founders have the same log as this node",
                        false => {
                            "the other founders went on without the first entries of this node"
                        }
                    };
                    self.say(&format!(
                        "{why}, so it takes their identity {}",
                        written(peer.identity.unwrap_or_default())
                    ));
                }
                Some(**standing)
            }
            _ => None,
        };
        let is_member = peer.node.node == ends.to && peer.identity == self.gate.me.identity;
        if let Some(copied) = self.copied.as_mut().filter(|_| is_member) {
            let last = self.gate.progress(&book.members).last;
            if standing.is_some_and(|it| it.last > last && has_unknown_member(book, it)) {
                let why = "it has a member that joined after this copy was made; the copy waits until that member connects";
                return NoLink::Misfit(why.to_owned());
            }
            // An older program says only where its log ended when it started.
            copied.told_by(ends.to, standing.map_or(peer.last, |it| it.last));
            // The log must not say that there is no connection to it.
            self.away.remove(&ends.to);
        }
        match self.hear_suspect(book, ends, (peer, standing)) {
            NoLink::Silent if self.is_on_trial() && book.members.names(ends.to) => {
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
            Some(Refusal::OnlyAsked(..)) | None => self
                .gate
                .compare(&book.members, Some(&peer.for_gate()), true)
                .err()
                .map(Refusal::of),
            refusal => refusal.clone(),
        };
        if let Some(Err(why)) = refusal.map(|it| self.refused(book, ends, Some(peer), &it)) {
            return why;
        }
        // The copy would refuse that member after the trial, and then wait for it.
        if self.gate.remembers_more(&peer.for_gate()) {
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
