//! A founder that has applied no entry acknowledges only entries that it has compared with those of its leader.
//!
//! Raft takes two entries of one term and index for the same. A founder that loses its disk before the others have met it can vote
//! twice in a term, and then that is wrong. The timestamps tell such entries apart. If one entry is the same, so are all before it.

use super::Book;
use crate::StateMachine;
use crate::id::{EntryId, Index, Slot, Term};
use crate::raft::Message;
use crate::replica::{Entry, Header, Replica};

/// How often a follower asks for an earlier entry if its leader has led since before the follower's start. That leader sends no entry
/// again that the follower has acknowledged in its former run.
const QUESTIONS: u32 = 16;

/// What a follower knows about the log of one leader.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub struct Compared {
    /// The follower's term when it started.
    started_in: Term,
    leader: Option<(Slot, Term)>,
    /// Up to this index, entries with the same term are the same in both logs.
    up_to: Index,
    questions: u32,
    differs: bool,
}

/// How a message fits the log of its receiver.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Fit {
    /// The node has applied an entry, so it need not compare any more.
    Settled,
    /// Nothing in the message contradicts the log.
    Same,
    /// Only an earlier entry can tell. This message asks the leader for it.
    Ask(Header),
    /// Two leaders have written this term.
    Differs(Term),
    /// An earlier message of this leader has shown that.
    StillDiffers,
}

impl Fit {
    /// Whether the replica may take the message.
    pub const fn may_take(&self) -> bool {
        matches!(self, Self::Settled | Self::Same)
    }
}

impl Compared {
    /// What a follower knows that starts in this term.
    pub fn new(started_in: Term) -> Self {
        Self { started_in, ..Self::default() }
    }

    /// Compares the entries of a message with the log.
    pub fn fit<S: StateMachine, A>(
        &mut self,
        replica: &Replica<S>,
        book: &Book<A>,
        (from, header): (Slot, &Header),
        sent: &[Entry<S::Command>],
    ) -> Fit {
        let raft = replica.raft();
        if book.page.as_of > Index::ZERO || raft.log().start().index > Index::ZERO {
            return Fit::Settled;
        }
        let (term, prev, of, count) = match header.message {
            Message::Append { term, prev, entries, count, .. } => (term, prev, entries, count),
            Message::Configure { term, prev, of, .. } => (term, prev, of, 1),
            _ => return Fit::Same,
        };
        if term < raft.term() {
            return Fit::Same;
        }
        if self.leader != Some((from, term)) {
            *self =
                Self { started_in: self.started_in, leader: Some((from, term)), ..Self::default() };
        }
        let first = prev.index.next();
        let has_first = raft.log().contains(EntryId::new(of, first));
        match replica.entries(first, first).next().filter(|_| has_first).zip(sent.first()) {
            _ if self.differs => return Fit::StillDiffers,
            Some((own, theirs)) if own.stamp != theirs.stamp => {
                self.differs = true;
                return Fit::Differs(of);
            }
            Some(_) => {}
            // Raft rejects the message.
            None if !raft.log().contains(prev) => return Fit::Same,
            None if prev.index <= self.up_to || prev.term == term => {}
            None if self.questions >= QUESTIONS && term <= self.started_in => {}
            None => {
                self.questions = self.questions.saturating_add(1);
                let (rejected, hint) = (prev.index, prev);
                let message = Message::Conflict { term, rejected, hint, round: 0 };
                return Fit::Ask(Header { message, early: false, bare: false });
            }
        }
        self.up_to = self.up_to.max(prev.index.plus(count.into()));
        Fit::Same
    }
}
