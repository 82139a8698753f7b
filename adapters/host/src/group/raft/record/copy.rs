//! When a node votes whose data folder [is a copy](crate::disk::origin).
//!
//! 1. It takes no part until *every* other member has accepted it: only then does none of them remember that it had more. It
//!    introduces itself only after its [trial](crate::group::trial).
//! 2. The members may not know of the last acknowledgements of this node, but one of them has the entries. So the node asks each
//!    where its log ends, votes only for a log that is as new as all of these, and campaigns only with such a log. It follows
//!    no leader of an earlier term than that of the newest entry.
//! 3. A copy that knows no other member may be from before they joined. So it waits [`ALONE`] for them to connect.
//! 4. A member that joined after the copy was made may be the only one with an entry. So the answer of a node that has such a member
//!    counts only once that member has connected, and the copy asks it too.
//!
//! A node with many groups asks every other node for the term and the last entry of each group. It takes part in no group until all have
//! answered and it has the current list of groups. Its folder stays a copy, also after a restart, until leaders have sent it these entries in every
//! group. After 2 s its log says what it waits for. A node with an older program does not answer: upgrade that node, or use `--accept-copy`.
//!
//! A copy first asks all other nodes whether they would accept it. They record nothing of that, so you can stop a copy that waits, and
//! return to the original folder. Once all have agreed, the log of the copy says so, and from then on they refuse the original.
//! The consent of a node that has lost its data does not count.

use super::{Founding, GroupRecord, WARNING};
use crate::disk::origin::IF_NEWEST;
use crate::group::trial::{PASSED, Trial};
use crate::sorted::SortedMap;
use crate::storage::records::Record;
use crate::wire::address_book::Book;
use quorate::id::{EntryId, Index, Members, NodeId};
use quorate::time::{Instant, Span};
use std::path::PathBuf;

/// How long a node waits whose copy knows no other member.
const ALONE: Span = Span::secs(2);

/// What the members have answered to a node whose folder is a copy.
#[derive(Debug)]
pub(super) struct Copied {
    folder: PathBuf,
    began: Option<Instant>,
    /// When the node has last checked the answers.
    checked: Instant,
    /// `None` once it is passed.
    trial: Option<Trial>,
    accepted: Vec<NodeId>,
    /// The earliest end of its log that each member has told. Later entries were written without this node, or will be replaced.
    ends: SortedMap<NodeId, EntryId>,
}

impl Copied {
    /// A member would accept this node.
    pub(super) fn consent(&mut self, node: NodeId) {
        self.trial.iter_mut().for_each(|it| it.consent(node, self.checked));
    }

    /// A member has accepted this node.
    pub(super) fn accepted_by(&mut self, node: NodeId) {
        if !self.accepted.contains(&node) && self.accepted.len() < Members::MOST {
            self.accepted.push(node);
        }
    }

    /// A member has told where its log ends. That counts only once it has accepted this node, and so is of its group.
    pub(super) fn told_by(&mut self, node: NodeId, last: EntryId) {
        // Index zero stands for a term without entries, which no log can reach.
        let last = if last.index > Index::ZERO { last } else { EntryId::ZERO };
        if self.accepted.contains(&node) {
            self.ends.entry(node).and_modify(|it| *it = last.min(*it)).or_insert(last);
        }
    }
}

impl GroupRecord {
    /// Says that the data folder is a copy.
    pub(crate) fn doubt_folder(&mut self, folder: PathBuf) {
        self.copied = Some(Copied {
            folder,
            began: None,
            checked: Instant::ORIGIN,
            trial: Some(Trial::default()),
            accepted: Vec::new(),
            ends: SortedMap::new(),
        });
    }

    /// Whether the data folder is a copy that the node has not accepted yet.
    pub(crate) const fn is_copy(&self) -> bool {
        self.copied.is_some()
    }

    /// Whether the node must neither introduce itself to a member nor accept one, because the member would record its run.
    pub(crate) fn is_on_trial(&self) -> bool {
        self.copied.as_ref().is_some_and(|it| it.trial.is_some())
    }

    /// How far a node may take part whose durable log ends with `last`.
    pub(super) fn admit_copy(&mut self, now: Instant, book: &Book, last: EntryId) -> Founding {
        let Some(copied) = &mut self.copied else { return Founding::TakesPart };
        let waited = now.since(*copied.began.get_or_insert(now));
        copied.checked = now;
        let (others, is_alone) = (book.others().map(|(_, it)| it.node), book.others().count() == 0);
        if is_alone && waited < ALONE {
            return Founding::Asks;
        }
        let missing = match &copied.trial {
            Some(trial) => trial.missing(others, now),
            None => others.filter(|it| !copied.ends.contains_key(it)).collect(),
        };
        if missing.is_empty() && !is_alone && copied.trial.take().is_some() {
            let line = format!("{} {PASSED}", copied.folder.display());
            // The wait for the introductions begins.
            (copied.began, self.gate.has_changed) = (Some(now), true);
            self.say(&line);
            return Founding::Asks;
        }
        let missing: Vec<_> = missing.iter().map(ToString::to_string).collect();
        let newest = copied.ends.values().copied().max().unwrap_or(EntryId::ZERO);
        let (verdict, until) = if !missing.is_empty() {
            (
                Founding::Asks,
                format!("every member has accepted it, and waits for node {}", missing.join(", ")),
            )
        } else if last < newest {
            (Founding::Follows(newest), format!("a leader has sent it entry {}", newest.index))
        } else {
            self.to_write.push(Record::CopyAccepted);
            let why = match book.others().next() {
                Some(_) => {
                    "is used because every other member has accepted it; if older folders were put back on most nodes, run \
                     `quorate recover` on one, or fencing tokens are given twice"
                }
                None => {
                    "no other member can check it; if the node has run since the copy was made, stop it and run `quorate recover`, \
                     or fencing tokens are given twice"
                }
            };
            let line = format!("{} is a copy, and {why}", copied.folder.display());
            (self.copied, self.gate.asks_others) = (None, true);
            self.say(&line);
            return Founding::TakesPart;
        };
        if waited >= WARNING {
            let folder = copied.folder.display();
            let line = format!(
                "{folder} is a copy, so this node takes no part until {until}; {IF_NEWEST}"
            );
            self.log(self.gate.me.node.node, line);
        }
        verdict
    }
}
