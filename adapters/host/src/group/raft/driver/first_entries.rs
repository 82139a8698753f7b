//! A founder that has applied no entry acknowledges only entries that it has compared with those of its leader.
//!
//! Raft takes two entries of one term and index for the same. A founder that loses its disk before the others have met it can vote
//! twice in a term, and then that is wrong. The timestamps tell such entries apart. If one entry is the same, so are all before it.

use super::{Core, Driver, Io};
use crate::service::Service;
use quorate::id::{EntryId, Index, Members, Slot, Term};
use quorate::raft::Message;
use quorate::replica::{Entry, Header};

/// How often a follower asks for an earlier entry if its leader has led since before the follower's start. That leader sends no entry
/// again that the follower has acknowledged in its former run.
const QUESTIONS: u32 = 16;

/// What a follower knows about the log of one leader.
#[derive(Debug, Default)]
pub(super) struct Compared {
    /// The follower's term when it started.
    started_in: Term,
    leader: Option<(Slot, Term)>,
    /// Up to this index, entries with the same term are the same in both logs.
    up_to: Index,
    questions: u32,
    differs: bool,
}

impl<S: Service, M: Core<S>> Driver<S, M> {
    /// Makes the driver compare, until the node applies an entry.
    pub(crate) fn compare_first_entries(&mut self) {
        self.compared =
            Some(Compared { started_in: self.core.replica().raft().term(), ..Compared::default() });
    }

    /// Whether the replica may take this message. If only an earlier entry can tell, asks the leader for that.
    #[cold]
    pub(super) fn fits(
        &mut self,
        from: Slot,
        header: &Header,
        sent: &[Entry<S::Command>],
        io: &mut impl Io,
    ) -> bool {
        let (replica, raft) = (self.core.replica(), self.core.replica().raft());
        if self.book.page().as_of > Index::ZERO || raft.log().start().index > Index::ZERO {
            self.compared = None;
        }
        let (term, prev, of, count) = match header.message {
            Message::Append { term, prev, entries, count, .. } => (term, prev, entries, count),
            Message::Configure { term, prev, of, .. } => (term, prev, of, 1),
            _ => return true,
        };
        let Some(it) = self.compared.as_mut().filter(|_| term >= raft.term()) else { return true };
        if it.leader != Some((from, term)) {
            *it = Compared {
                started_in: it.started_in,
                leader: Some((from, term)),
                ..Compared::default()
            };
        }
        let first = prev.index.next();
        let has_first = raft.log().contains(EntryId::new(of, first));
        match replica.entries(first, first).next().filter(|_| has_first).zip(sent.first()) {
            _ if it.differs => return false,
            Some((own, theirs)) if own.stamp != theirs.stamp => {
                it.differs = true;
                io.warn(&format!(
                    "two leaders have written term {}, because a founder has lost its data; this node has other entries than the \
                     present leader, and does not follow it; stop this node, and run `quorate replace` with an empty data folder",
                    of.number()
                ));
                return false;
            }
            Some(_) => {}
            // Raft rejects the message.
            None if !raft.log().contains(prev) => return true,
            None if prev.index <= it.up_to || prev.term == term => {}
            None if it.questions >= QUESTIONS && term <= it.started_in => {}
            None => {
                it.questions = it.questions.saturating_add(1);
                let (rejected, hint) = (prev.index, prev);
                let message = Message::Conflict { term, rejected, hint, round: 0 };
                self.send(Members::only(from), &Header { message, early: false, bare: false }, io);
                return false;
            }
        }
        it.up_to = it.up_to.max(prev.index.plus(count.into()));
        true
    }
}
