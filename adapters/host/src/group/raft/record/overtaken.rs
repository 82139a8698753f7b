//! A first leader whose entries have reached no majority.
//!
//! Such a leader has its identity for good, and so have the founders that got an entry from it. The other founders may go on with
//! another identity, for example after a restart. A founder that has applied no entry asks such a node for its roster. It takes
//! that node's identity if all of this holds:
//!
//! 1. The node has the same founders, and has applied a roster. So a majority of the founders has gone on with that identity.
//! 2. The roster lists a founder that this one has met. Otherwise it may be of a foreign group.
//! 3. Each founder that this one has met still has the same incarnation, by the roster or by its own word. So all that voted for
//!    its leader remember their votes, and no other leader has written entries of that term.

use super::{GroupRecord, written};
use crate::wire::address_book::Book;
use crate::wire::introduction::Description;
use quorate::id::{Index, NodeId};
use quorate::membership::roster::MemberId;

/// The members in the roster that a node has applied.
pub(super) fn roster_of(book: &Book) -> Vec<MemberId> {
    let entries = book.page().members.values().filter(|_| book.page().as_of > Index::ZERO);
    entries
        .filter_map(|it| Some(MemberId { node: it.node, incarnation: it.incarnation? }))
        .collect()
}

impl GroupRecord {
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

    /// Takes the identity of a node with this roster, if the rules of this module hold.
    pub(super) fn follow_founders(&mut self, book: &Book, by: &Description, roster: &[MemberId]) {
        let Some(theirs) = by.identity else { return };
        let met = || {
            let peers = self.kept.peers.iter();
            peers.map(|(node, it)| MemberId { node: *node, incarnation: it.incarnation })
        };
        let is_the_same = |id: MemberId| {
            let says = self.founders_said.get(&id.node).is_some_and(|it| it.node == id);
            let is_listed = roster.iter().any(|it| it.node == id.node);
            if is_listed { roster.contains(&id) } else { says }
        };
        let is_related = met().any(|it| roster.contains(&it));
        if self.may_be_overtaken(book)
            && self.has_other_identity(by)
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
