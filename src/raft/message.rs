//! The messages between members of a group. Every message is small, of fixed size and `Copy`. Payloads and
//! snapshot bytes travel beside it, and the layer above adds them.

use super::Configuration;
use crate::id::{EntryId, Index, Term};

/// Identifies a snapshot: its last entry, size and digest.
///
/// ```
/// # use quorate::{lease::{Command, Table}, raft::Snapshot, replica::{Input, Replica}};
/// # fn write_and_sync(_: &[u8]) {}
/// fn store(replica: &Replica<Table>, snapshot: Snapshot) -> Input<'static, Command> {
///     write_and_sync(replica.bytes_of(&snapshot));
///     Input::Stored(snapshot)
/// }
/// ```
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
pub struct Snapshot {
    /// The last entry that it covers.
    pub boundary: EntryId,
    /// The number of its bytes: at least one.
    pub size: u32,
    /// The digest of the bytes.
    pub digest: u64,
}

/// A snapshot with its configuration: what a log continues after.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
pub struct Base {
    /// The durable snapshot.
    pub snapshot: Snapshot,
    /// The configuration at the snapshot's last entry.
    pub configuration: Configuration,
}

impl Base {
    /// Whether this is valid for a member in `term`.
    pub(super) const fn is_coherent(&self, term: Term) -> bool {
        self.snapshot.is_coherent(term) && self.configuration.is_coherent()
    }
}

impl Snapshot {
    /// Whether this is valid for a member in `term`.
    pub(super) const fn is_coherent(&self, term: Term) -> bool {
        let EntryId { term: of, index } = self.boundary;
        let is_position = 0 < index.number() && index.number() <= LAST_POSITION.number();
        of.number() <= term.number() && is_position && self.size > 0
    }
}

/// The highest index of an entry. There is always an index after it.
pub(super) const LAST_POSITION: Index = Index::new(u64::MAX).previous();

/// A message from one member to another. Section numbers refer to Ongaro's dissertation.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
pub enum Message {
    /// A pre-vote: asks whether the receiver would vote for the sender. The answer is not a promise (9.6).
    PreVote {
        /// The term in which the sender would campaign.
        term: Term,
        /// The last entry of its log.
        last: EntryId,
    },
    /// The reply to a pre-vote. If the sender of the pre-vote has a lower term, it adopts this one, whether
    /// the vote was granted or not.
    PreVoteReply {
        /// The term of the member that replies.
        term: Term,
        /// The term of the pre-vote.
        proposed: Term,
        /// Whether it would vote for the receiver.
        granted: bool,
    },
    /// Requests a vote (3.4).
    Vote {
        /// The term in which the sender campaigns.
        term: Term,
        /// The last entry of its log.
        last: EntryId,
        /// Whether the leader asked the sender to campaign (leadership transfer, 3.10). Then voters ignore
        /// their promise to the leader.
        asked_to: bool,
    },
    /// Asks the receiver to campaign at once (`TimeoutNow` in 3.10).
    Campaign {
        /// The leader's term.
        term: Term,
        /// The last entry of its log, which must be the receiver's last entry too.
        last: EntryId,
    },
    /// The reply to a vote request.
    VoteReply {
        /// The term of the member that replies.
        term: Term,
        /// Whether it has voted for the receiver in that term.
        granted: bool,
    },
    /// Entries of one term (3.5). Without entries it is a heartbeat, begins a round for reads, or brings a
    /// new commit index.
    Append {
        /// The leader's term.
        term: Term,
        /// The entry before the first one.
        prev: EntryId,
        /// The term of all entries.
        entries: Term,
        /// The number of entries.
        count: u32,
        /// The leader's commit index.
        commit: Index,
        /// The leader's newest round. A follower replies to a new round at once (6.4).
        round: u64,
    },
    /// One entry that changes the configuration. It is always sent alone.
    Configure {
        /// The leader's term.
        term: Term,
        /// The entry before it.
        prev: EntryId,
        /// The term of the entry.
        of: Term,
        /// The new configuration.
        configuration: Configuration,
        /// Whether the leader has committed the entry.
        committed: bool,
    },
    /// Acknowledges entries: the sender's log agrees with the leader's up to this index, and is on disk up to
    /// there.
    Matched {
        /// The leader's term.
        term: Term,
        /// The index.
        matched: Index,
        /// The newest round received.
        round: u64,
    },
    /// Rejects entries, because the sender's log does not contain the entry before the first one.
    Conflict {
        /// The leader's term.
        term: Term,
        /// The index of the missing entry.
        rejected: Index,
        /// The highest entry of the sender's log that the leader's log could contain too.
        hint: EntryId,
        /// The newest round received.
        round: u64,
    },
    /// A chunk of a snapshot (5.3). Without bytes it is a heartbeat to a member that is receiving a snapshot.
    Chunk {
        /// The leader's term.
        term: Term,
        /// The last entry that the snapshot covers.
        boundary: EntryId,
        /// The digest of the snapshot.
        digest: u64,
        /// The size of the snapshot in bytes.
        size: u32,
        /// The offset of the chunk in the snapshot.
        offset: u32,
        /// The number of bytes in the chunk.
        length: u32,
        /// The leader's newest round.
        round: u64,
    },
    /// Acknowledges a chunk, and says where the next one must begin.
    Received {
        /// The leader's term.
        term: Term,
        /// The digest of the snapshot.
        digest: u64,
        /// The number of bytes received so far.
        received: u32,
        /// The newest round received.
        round: u64,
    },
    /// Tells a former leader that there is a higher term. The receiver adopts it.
    Stale {
        /// The term of the sender.
        term: Term,
    },
    /// Asks the leader for a read index (6.4): the index that the sender must apply before it may serve its
    /// reads up to this number.
    ReadIndex {
        /// The leader's term.
        term: Term,
        /// The boot number of the sender, so that it can ignore a reply to a read from before its restart.
        life: u64,
        /// The number of the newest read.
        number: u64,
    },
    /// The reply to a read index request.
    ReadIndexReply {
        /// The leader's term.
        term: Term,
        /// The boot number in the request.
        life: u64,
        /// The number in the request.
        number: u64,
        /// The index that must be applied first.
        index: Index,
    },
    /// Tells a follower that the group quiesces: everything is committed, and the leader stops its
    /// heartbeats.
    Rest {
        /// The leader's term.
        term: Term,
        /// The last entry of its log.
        last: EntryId,
    },
}

impl Message {
    /// The term of the sender. For a pre-vote, the term in which it would campaign.
    #[must_use]
    pub const fn term(&self) -> Term {
        match *self {
            Self::PreVote { term, .. }
            | Self::PreVoteReply { term, .. }
            | Self::Vote { term, .. }
            | Self::VoteReply { term, .. }
            | Self::Append { term, .. }
            | Self::Configure { term, .. }
            | Self::Matched { term, .. }
            | Self::Conflict { term, .. }
            | Self::Chunk { term, .. }
            | Self::Received { term, .. }
            | Self::Campaign { term, .. }
            | Self::ReadIndex { term, .. }
            | Self::ReadIndexReply { term, .. }
            | Self::Rest { term, .. }
            | Self::Stale { term } => term,
        }
    }

    /// Whether the fields agree with each other. A correct member sends no message that fails this.
    pub(super) const fn is_coherent(&self) -> bool {
        match *self {
            // There was no leader yet in the term that a candidate asks for, so its log has no entry of that
            // term.
            Self::PreVote { term, last } | Self::Vote { term, last, .. } => {
                last.term.number() < term.number()
            }
            Self::Append { term, prev, entries, count, .. } => {
                can_follow(term, prev, entries, count)
            }
            Self::Configure { term, prev, of, configuration, .. } => {
                can_follow(term, prev, of, 1) && configuration.is_coherent()
            }
            Self::Chunk { term, boundary, digest, size, offset, length, .. } => {
                Snapshot { boundary, size, digest }.is_coherent(term)
                    && match offset.checked_add(length) {
                        Some(end) => end <= size,
                        None => false,
                    }
            }
            _ => true,
        }
    }
}

/// Whether `count` entries of the term `entries` can follow the entry `prev` in the log of a leader of
/// `term`.
const fn can_follow(term: Term, prev: EntryId, entries: Term, count: u32) -> bool {
    let (term, before, entries) = (term.number(), prev.term.number(), entries.number());
    before <= term
        && (before == 0) == (prev.index.number() == 0)
        && (count == 0 || (before <= entries && entries <= term && entries > 0))
        && prev.index.plus(count as u64).number() <= LAST_POSITION.number()
}

const _: () = assert!(size_of::<Message>() == 56);

#[cfg(test)]
mod tests {
    use super::*;

    const fn entry(term: u64, index: u64) -> EntryId {
        EntryId::new(Term::new(term), Index::new(index))
    }

    #[test]
    fn a_snapshot_has_bytes_and_its_last_entry_is_of_a_term_that_has_begun() {
        let last = LAST_POSITION.number();
        let is_coherent =
            |boundary, size| Snapshot { boundary, size, digest: 7 }.is_coherent(Term::new(3));
        assert!([entry(3, 1), entry(1, 9), entry(3, last)].iter().all(|at| is_coherent(*at, 1)));
        assert!(
            ![entry(4, 1), entry(3, 0), entry(3, u64::MAX)].iter().any(|at| is_coherent(*at, 1))
        );
        assert!(!is_coherent(entry(3, 1), 0));
    }

    #[test]
    fn a_candidate_has_no_entry_of_the_term_in_which_it_asks_for_votes() {
        let asks = |last| {
            let term = Term::new(3);
            let requests =
                [Message::PreVote { term, last }, Message::Vote { term, last, asked_to: false }];
            requests.map(|message| message.is_coherent())
        };
        assert_eq!(asks(entry(2, 5)), [true, true]);
        assert_eq!(asks(entry(3, 5)), [false, false]);
        assert_eq!(asks(entry(4, 5)), [false, false]);
    }

    #[test]
    fn entries_follow_the_one_before_them_and_have_no_future_term() {
        let is_valid = |prev, entries, count| {
            let (term, entries, commit) = (Term::new(3), Term::new(entries), Index::ZERO);
            Message::Append { term, prev, entries, count, commit, round: 0 }.is_coherent()
        };
        assert!(
            is_valid(EntryId::ZERO, 1, 1)
                && is_valid(entry(1, 1), 3, 2)
                && is_valid(entry(3, 1), 3, 1)
        );
        assert!(is_valid(entry(3, 1), 0, 0), "without entries their term does not matter");
        assert!(!is_valid(entry(4, 1), 4, 0), "the entry before has a future term");
        assert!(!is_valid(entry(0, 1), 1, 1), "the entry before has no term");
        assert!(!is_valid(entry(1, 0), 1, 1), "the entry before has a term but no index");
        assert!(!is_valid(entry(2, 1), 1, 1), "the term falls along the log");
        assert!(!is_valid(entry(2, 1), 4, 1), "a future term");
        assert!(!is_valid(EntryId::ZERO, 0, 1), "no term");
        let last = LAST_POSITION.number();
        assert!(
            is_valid(entry(1, last - 1), 1, 1) && !is_valid(entry(1, last), 1, 1),
            "the end of the log"
        );
    }

    #[test]
    fn a_chunk_lies_within_its_snapshot() {
        let is_valid = |index, offset, length| {
            let (term, boundary, round) = (Term::new(3), entry(3, index), 0);
            let part = Message::Chunk { term, boundary, digest: 7, size: 9, offset, length, round };
            part.is_coherent()
        };
        assert!(is_valid(1, 0, 9) && is_valid(1, 4, 5) && is_valid(1, 9, 0));
        assert!(!is_valid(1, 4, 6) && !is_valid(1, 10, 0) && !is_valid(1, u32::MAX, 9));
        assert!(!is_valid(0, 0, 9), "the snapshot itself is invalid");
    }
}
