//! A first leader whose entries have reached no majority.
//!
//! Such a leader has its identity for good, and so have the founders that it has accepted. The other founders may go on with
//! another identity, for example after a restart. A founder that has applied no entry asks such a node which members it knows. It
//! takes that node's identity if all of this holds:
//!
//! 1. The node has the same founders and is ahead: it has applied an entry, or its log ends in a later term. So two nodes never
//!    exchange their identities.
//! 2. The node knows this founder, or one that this founder has met. Otherwise it may be of a foreign group.
//! 3. No founder that this one has met has another incarnation now. Such a founder has forgotten its votes, so two leaders may have
//!    written entries of one term. If nobody can tell about a founder, the two logs must have no term in common.

use super::{GroupRecord, written};
use crate::wire::address_book::Book;
use crate::wire::introduction::{Description, Standing};
use quorate::id::{Index, NodeId};
use quorate::membership::roster::MemberId;

impl GroupRecord {
    /// The members in this node's roster, and the other founders that it has met.
    pub(super) fn known_members(&self, book: &Book) -> Vec<MemberId> {
        let known = book.page().members.values().filter_map(|entry| {
            let met = self.kept.peers.get(&entry.node).map(|it| it.incarnation);
            let own = Some(self.me.node).filter(|it| it.node == entry.node);
            let incarnation = entry.incarnation.or(met).or(own.map(|it| it.incarnation))?;
            Some(MemberId { node: entry.node, incarnation })
        });
        known.collect()
    }

    fn may_be_overtaken(&self, book: &Book) -> bool {
        self.me.is_founded && self.me.identity.is_some() && book.page().as_of == Index::ZERO
    }

    fn has_other_identity(&self, peer: &Description) -> bool {
        let differs = peer.identity.is_some() && peer.identity != self.me.identity;
        differs && peer.is_founded && peer.founders == self.me.founders
    }

    /// Records what another founder says about itself.
    pub(super) fn note_founder(&mut self, book: &Book, by: &Description) {
        let asked = self.overtaking(book).count();
        if self.may_be_overtaken(book) {
            self.founders_said.insert(by.node.node, by.clone());
        } else {
            self.asks_others |= self.founders_said.values().any(|it| self.has_other_identity(it));
            self.founders_said.clear();
        }
        self.asks_others |= self.overtaking(book).count() != asked;
    }

    /// The founders that may have gone on without this one, with their addresses.
    pub(super) fn overtaking(&self, book: &Book) -> impl Iterator<Item = (NodeId, String)> {
        let differs =
            |node| self.founders_said.get(node).is_some_and(|it| self.has_other_identity(it));
        let others =
            book.others().filter(move |(_, it)| self.may_be_overtaken(book) && differs(&it.node));
        others.map(|(_, it)| (it.node, it.address.clone()))
    }

    /// Takes the identity of a node that knows these members, if the rules of this module hold.
    pub(super) fn follow_founders(
        &mut self,
        book: &Book,
        (by, standing): (&Description, &Standing),
        known: &[MemberId],
    ) {
        let Some(theirs) = by.identity else { return };
        let met = || {
            let peers = self.kept.peers.iter();
            peers.map(|(node, it)| MemberId { node: *node, incarnation: it.incarnation })
        };
        let is_ahead = standing.has_applied || standing.last.term > self.last.term;
        let is_related = known.contains(&self.me.node) || met().any(|it| known.contains(&it));
        let shares_no_term = standing.first_term > self.last.term;
        let is_the_same = |id: MemberId| {
            let says = self.founders_said.get(&id.node).map(|it| &it.node);
            let now = known.iter().find(|it| it.node == id.node).or(says);
            now.map_or(shares_no_term, |it| *it == id)
        };
        if self.may_be_overtaken(book)
            && self.has_other_identity(by)
            && is_ahead
            && is_related
            && met().all(is_the_same)
        {
            (self.me.identity, self.has_changed, self.asks_others) = (Some(theirs), true, true);
            self.keep_identity();
            self.say(&format!(
                "the other founders went on without the first entries of this node, so it takes their identity {}",
                written(theirs)
            ));
        }
    }
}
