//! Whether a founder with an empty log may found the group, or take part in it.

use super::GroupRecord;
use crate::wire::address_book::Book;
use quorate::id::{EntryId, NodeId};
use quorate::time::{Instant, Span};
use std::fmt::Debug;

/// How long a founder waits for the other founders once a majority of them has accepted it.
pub(super) const PATIENCE: Span = Span::secs(3);
/// After what time a founder that waits says for which others.
pub(super) const WARNING: Span = Span::secs(2);
/// How long the only founder of a group waits for nodes that count it as a founder of theirs.
pub(super) const ALONE: Span = Span::millis(400);

/// Whether a founder may found the group or take part in it.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum Founding {
    /// It still asks the others.
    Asks,
    /// It follows a leader. It does not campaign, and votes only for a log with this entry or a newer one.
    Follows(EntryId),
    /// It takes part.
    TakesPart,
    /// It must end, for this reason.
    Refused(String),
}

/// The answers to a founder that asks.
#[derive(Default, Debug)]
pub(super) struct Poll {
    pub(super) began: Option<Instant>,
    pub(super) accepted: Vec<NodeId>,
    refused: Option<String>,
}

impl GroupRecord {
    /// How far a node that has started may take part in its group now. Its durable log ends with `last`.
    pub(crate) fn admission(&mut self, now: Instant, book: &Book, last: EntryId) -> Founding {
        let mut verdict = self.founding(now, book);
        if verdict == Founding::TakesPart {
            verdict = self.admit_copy(now, book, last);
        }
        if verdict == Founding::TakesPart { self.await_rivals(now) } else { verdict }
    }

    /// Whether a founder may take part in its group now.
    pub(super) fn founding(&mut self, now: Instant, book: &Book) -> Founding {
        let Some(asks) = &mut self.asks else { return Founding::TakesPart };
        if let Some(why) = &asks.refused {
            return Founding::Refused(why.clone());
        }
        if self.me.is_founded {
            // A member of an existing group has accepted this node.
            self.asks = None;
            return Founding::TakesPart;
        }
        let waited = now.since(*asks.began.get_or_insert(now));
        let others = book.others().count();
        let is_majority = (asks.accepted.len() + 1) * 2 > others + 1;
        let may = match others {
            0 => waited >= ALONE,
            _ => asks.accepted.len() >= others || (is_majority && waited >= PATIENCE),
        };
        if !may {
            if waited >= WARNING {
                self.log_missing(book);
            }
            return Founding::Asks;
        }
        self.asks = None;
        Founding::TakesPart
    }

    /// Logs which founders have not accepted this one yet.
    fn log_missing(&mut self, book: &Book) {
        let has_accepted = |node| self.asks.as_ref().is_some_and(|it| it.accepted.contains(&node));
        let missing: Vec<_> = book.others().filter(|(_, it)| !has_accepted(it.node)).collect();
        for (_, entry) in missing {
            let (node, address) = (entry.node, &entry.address);
            self.log(
                node,
                format!("waits for node {node} at {address}, to found the group or to learn of it"),
            );
        }
    }

    pub(super) fn refuse_to_found(&mut self, why: String) {
        if let Some(asks) = &mut self.asks {
            asks.refused.get_or_insert(why);
        }
    }
}

/// Why a founder does not found a group.
pub(super) fn two_nodes(node: NodeId) -> String {
    format!(
        "two nodes are node {node} of this group; check the addresses in the configuration files, or give \
         each group a number of its own"
    )
}
