//! When a node votes whose data folder [is a copy](crate::origin).
//!
//! 1. It takes no part until *every* other member has accepted it: only then does none of them remember that it had more.
//! 2. A member that crashed may have forgotten the last acknowledgements of this node, but it has the entries. So the node
//!    votes only for a log that is as new as that of each member at its start, and campaigns only with such a log.

use super::{Founding, GroupRecord, WARNING};
use crate::book::Book;
use crate::origin::{self, IF_NEWEST};
use quorate::id::{EntryId, Index, Members, NodeId};
use quorate::time::Instant;
use std::path::PathBuf;

/// What the members have answered to a node whose folder is a copy.
#[derive(Debug)]
pub(super) struct Copied {
    folder: PathBuf,
    began: Option<Instant>,
    accepted: Vec<NodeId>,
    /// The newest entry with which one of them has started.
    newest: EntryId,
}

impl Copied {
    /// A member has accepted this node. `last` is from its description.
    pub(super) fn accepted_by(&mut self, node: NodeId, last: EntryId) {
        if !self.accepted.contains(&node) && self.accepted.len() < Members::MOST {
            self.accepted.push(node);
        }
        // Index zero stands for a term without entries, which no log can reach.
        if last.index > Index::ZERO {
            self.newest = self.newest.max(last);
        }
    }
}

impl GroupRecord {
    /// Says that the data folder is a copy.
    pub(crate) fn doubt_folder(&mut self, folder: PathBuf) {
        let (began, accepted) = (None, Vec::new());
        self.copied = Some(Copied { folder, began, accepted, newest: EntryId::ZERO });
    }

    /// How far a node may take part whose log ends with `last`.
    pub(super) fn admit_copy(&mut self, now: Instant, book: &Book, last: EntryId) -> Founding {
        let Some(copied) = &mut self.copied else { return Founding::TakesPart };
        let missing =
            book.others().map(|(_, it)| it.node).filter(|it| !copied.accepted.contains(it));
        let missing: Vec<_> = missing.map(|it| it.to_string()).collect();
        let (verdict, until) = if !missing.is_empty() {
            (
                Founding::Asks,
                format!("every member has accepted it, and waits for node {}", missing.join(", ")),
            )
        } else if last < copied.newest {
            (
                Founding::Follows(copied.newest),
                format!("a leader has sent it entry {}", copied.newest.index),
            )
        } else {
            origin::accept(&copied.folder);
            let why = match book.others().next() {
                Some(_) => "is used because every other member has accepted it",
                None => {
                    "no other member can check it; if the node has run since the copy was made, stop it and run `quorate recover`, \
                     or fencing tokens are given twice"
                }
            };
            let line = format!("{} is a copy, and {why}", copied.folder.display());
            self.copied = None;
            self.say(&line);
            return Founding::TakesPart;
        };
        if now.since(*copied.began.get_or_insert(now)) >= WARNING {
            let folder = copied.folder.display();
            let line = format!(
                "{folder} is a copy, so this node takes no part until {until}; {IF_NEWEST}"
            );
            self.log(self.me.node.node, line);
        }
        verdict
    }
}
