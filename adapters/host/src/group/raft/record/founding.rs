//! What a node that starts waits for, and the words for why a founder founds nothing.

use super::GroupRecord;
use crate::wire::address_book::Book;
use crate::wire::connect::longest_pause;
use crate::wire::introduction::Refusal;
use crate::wire::protocol::Welcome;
use quorate::__private::gate::{Objection, Verdict};
use quorate::id::{EntryId, NodeId};
use quorate::time::{Instant, Span};
use std::fmt::Debug;

/// After what time a founder that waits says for which others.
pub(super) const WARNING: Span = Span::secs(2);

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
        let own = book.members.entry(book.members.slot).filter(|_| book.others().next().is_none());
        self.gate.outwait(own.map_or(Span::ZERO, |it| longest_pause(&it.address)));
        match self.decide(|gate| gate.founding(now, &book.members)) {
            Verdict::TakesPart => Founding::TakesPart,
            Verdict::Refused(_) => Founding::Refused(self.objection.clone().unwrap_or_default()),
            Verdict::Asks { waited } => {
                if waited >= WARNING {
                    self.log_missing(book);
                }
                Founding::Asks
            }
        }
    }

    /// Logs which founders have not accepted this one yet.
    fn log_missing(&mut self, book: &Book) {
        let has_accepted = |node| self.gate.is_accepted_by(node);
        let missing: Vec<_> = book.others().filter(|(_, it)| !has_accepted(it.node)).collect();
        for (_, entry) in missing {
            let (node, address) = (entry.node, &entry.address);
            self.log(
                node,
                format!("waits for node {node} at {address}, to found the group or to learn of it"),
            );
        }
    }

    /// Words the gate's first objection, right after a frame of this node has raised it.
    pub(super) fn word_objection(&mut self, node: NodeId) {
        self.objection = Some(match self.gate.objection().filter(|_| self.objection.is_none()) {
            Some(Objection::KnownAs(known)) => {
                let why = self.explain(None, &Refusal::Hello(Welcome::OtherLife { known }));
                let said = format!("node {node}: {why}");
                // The answer of that member would be `Outlived`, and this node ends before it arrives.
                if known > self.gate.me.node.incarnation {
                    self.store_refusal(&said, false);
                }
                said
            }
            Some(Objection::Unnamed) => format!(
                "node {node} counts this node among the founders of its group, but the configuration file of this node does not \
                 name node {node}; make the files of all founders name the same members"
            ),
            Some(Objection::Refused(_)) | None => return,
        });
    }
}
