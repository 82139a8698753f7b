//! A first leader whose entries have reached no majority.
//!
//! Such a leader has its identity for good, and so have the founders that got an entry from it. The other founders may go on with
//! another identity, for example after a restart. The founder takes that one if all of this holds:
//!
//! 1. It has applied no entry, as far as it knows.
//! 2. A majority of the founders gives that identity, and the same list of founders.
//! 3. It has met one of these before. Otherwise they may be a foreign group.
//! 4. Each founder that it has met still has the same incarnation. So all that voted for its leader remember their votes, and
//!    no other leader has written entries of that term.

use super::{GroupRecord, written};
use crate::wire::address_book::Book;
use crate::wire::introduction::Description;
use quorate::id::{Index, NodeId};

impl GroupRecord {
    /// Takes into account what a member says about itself. Returns whether this node has taken the identity of that member.
    pub(super) fn gives_way(&mut self, book: &Book, by: &Description) -> bool {
        if !self.me.is_founded || self.me.identity.is_none() || book.page().as_of > Index::ZERO {
            self.founders_said.clear();
            return false;
        }
        self.founders_said.insert(by.node.node, by.clone());
        let Some(theirs) = by.identity.filter(|it| Some(*it) != self.me.identity) else {
            return false;
        };
        let has_theirs = |node: &NodeId| {
            self.founders_said.get(node).is_some_and(|it| {
                it.is_founded && it.identity == Some(theirs) && it.founders == self.me.founders
            })
        };
        let count = book.others().filter(|(_, it)| has_theirs(&it.node)).count();
        let is_majority = count * 2 > book.others().count() + 1;
        let are_the_same = self.kept.peers.iter().all(|(node, met)| {
            self.founders_said.get(node).is_some_and(|it| it.node.incarnation == met.incarnation)
        });
        if !(is_majority && are_the_same && self.kept.peers.keys().any(has_theirs)) {
            return false;
        }
        (self.me.identity, self.has_changed) = (Some(theirs), true);
        self.keep_identity();
        self.say(&format!(
            "the other founders went on without the first entries of this node, so it takes their identity {}",
            written(theirs)
        ));
        true
    }
}
