//! Reads by the leader's lease, among members whose settings and programs may differ.
//!
//! Raft's lease assumes that a follower votes for no other candidate for the *leader's* election timeout. But each node has its own
//! file. So these rules stand beside those of [`Raft::lease_index`](quorate::raft::Raft::lease_index):
//!
//! 1. A node asks each member that connects for its *promise*: its election timeout and its drift. Only the answer to the newest
//!    question counts, because the member may have started anew. Older programs do not answer.
//! 2. A promise *suffices* if its timeout is not shorter than this node's, and its drift not higher.
//! 3. After a message from a member whose promise does not suffice, a leader uses no lease for an election timeout. A lease is
//!    shorter than that, so it never rests on such a message.
//! 4. A node stores its timeout before it promises it. If it starts with a shorter one, it takes part in no election until the
//!    stored one has passed.
//! 5. A leader that has removed itself uses no lease. The only voter that is left would elect itself without a message, despite (4).
//!
//! The leader also asks a quorum in these cases:
//!
//! - No quorum has answered a heartbeat within the lease. So round trips between members must be shorter than about a third of the timeout.
//! - The leader is new, hands leadership over, or is replacing a voter. After a transfer has failed, it also waits until the successor has
//!   acknowledged another entry.
//! - The leader has not applied all committed entries.

use super::{Core, Driver, Io};
use crate::group::raft_member::Caller;
use crate::service::Service;
use crate::sorted::SortedMap;
use crate::storage::records::Record;
use crate::wire::protocol::ReplyBody;
use crate::wire::read_lease::{AMONG_LIARS, IS_OFF};
use quorate::id::Slot;
use quorate::raft::Message;
use quorate::time::{Instant, Span};
use serde::{Deserialize, Serialize};

/// Begins every message. Older programs ignore bytes that begin like this.
pub(super) const MARK: &[u8] = b"read lease";
/// What a driver says whose host stores no promise.
pub(super) const NO_SERVER: &str = "`read_lease_drift_ppm` has no effect: this host steps a `Driver` itself; it must run a `Server`";
/// After so many questions without an answer, the log says that the member gives no promise.
const UNANSWERED: u32 = 10;

/// A message between members. It may be lost.
#[derive(Debug, Serialize, Deserialize)]
enum Word {
    Question { number: u64 },
    Answer { number: u64, promise: Option<Promise> },
}

#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
struct Promise {
    timeout_ms: u64,
    drift_ppm: u32,
}

/// The newest question to a member.
#[derive(Debug)]
struct Question {
    number: u64,
    sent_at: Instant,
    repetitions: u32,
    /// Whether the member's promise suffices. `None` until it has answered.
    suffices: Option<bool>,
}

/// What a node knows about the promises on which a lease rests.
#[derive(Debug)]
pub(super) struct ReadLease {
    /// This node's promise. `None` if reads by lease are off.
    promise: Option<Promise>,
    /// At most one for each slot.
    questions: SortedMap<Slot, Question>,
    /// Until when no lease is used (3).
    doubts_until: Instant,
    /// The timeout in the data folder, and until when the node takes part in no election (4).
    stored: Span,
    abstains_until: Instant,
    /// How many reads were answered by the lease, and how many waited for a quorum instead.
    served: u64,
    missed: u64,
}

impl ReadLease {
    pub(super) const OFF: Self = Self {
        promise: None,
        questions: SortedMap::new(),
        doubts_until: Instant::ORIGIN,
        stored: Span::ZERO,
        abstains_until: Instant::ORIGIN,
        served: 0,
        missed: 0,
    };

    pub(super) const fn is_on(&self) -> bool {
        self.promise.is_some()
    }

    /// Whether the node must drop this message, because of a promise from before its start.
    pub(super) fn abstains(&self, now: Instant, message: &Message) -> bool {
        use Message::{Campaign, PreVote, PreVoteReply, Vote, VoteReply};
        now < self.abstains_until
            && matches!(
                message,
                PreVote { .. }
                    | PreVoteReply { .. }
                    | Vote { .. }
                    | VoteReply { .. }
                    | Campaign { .. }
            )
    }

    pub(super) fn figures(&self) -> impl Iterator<Item = (&'static str, u64)> {
        let both = [("reads_by_lease", self.served), ("reads_without_lease", self.missed)];
        self.promise.map(|_| both).into_iter().flatten()
    }
}

impl<S: Service, M: Core<S>> Driver<S, M> {
    /// Turns reads by lease on, if there is a `drift`. `stored` is the timeout in the data folder. The host must write each
    /// [record](Self::read_lease_record).
    pub(crate) fn with_read_lease(
        mut self,
        now: Instant,
        drift: Option<u32>,
        stored: Span,
    ) -> Self {
        let timeout = self.election_timeout();
        let promise = drift.map(|drift_ppm| Promise { timeout_ms: timeout.as_millis(), drift_ppm });
        // After a start, Raft itself keeps a promise for the present timeout.
        let abstains_until = if stored > timeout { now.after(stored) } else { Instant::ORIGIN };
        self.read_lease = ReadLease { promise, stored, abstains_until, ..ReadLease::OFF };
        self
    }

    /// The timeout to store, if the data folder has another one and no earlier promise needs that any more.
    pub(crate) fn read_lease_record(&mut self, now: Instant) -> Option<Record> {
        let it = &mut self.read_lease;
        let wanted = it.promise.map_or(Span::ZERO, |it| Span::millis(it.timeout_ms));
        // Without the setting the stored timeout stays, unless it delays elections: a restart may follow at once, with a shorter one.
        let is_due =
            wanted > it.stored || it.abstains_until > Instant::ORIGIN && now >= it.abstains_until;
        is_due.then(|| {
            (it.stored, it.abstains_until) = (wanted, Instant::ORIGIN);
            Record::Promised(wanted)
        })
    }

    fn election_timeout(&self) -> Span {
        self.core.replica().raft().config().election_timeout
    }

    /// Answers or refuses a query that accepts the lease. Returns it if it must wait for a quorum instead.
    pub(super) fn read_by_lease(
        &mut self,
        now: Instant,
        from: Caller,
        query: S::Query,
        io: &mut impl Io,
    ) -> Option<S::Query> {
        let replica = self.core.replica();
        let body = match self.read_lease.promise {
            None if self.has_epochs => ReplyBody::Rejected(AMONG_LIARS.to_owned()),
            // The client stays with the leader, so its next read takes one round trip.
            _ if !replica.raft().leads() => self.member(io).redirection(),
            None => ReplyBody::Rejected(IS_OFF.to_owned()),
            Some(Promise { drift_ppm, .. }) => {
                // A follower may have applied, and shown, what this node's own disk still lacks.
                let index = replica.raft().lease_index(now, drift_ppm);
                let is_current = index.is_some_and(|it| it <= replica.applied().entry.index);
                let is_voter = replica.raft().configuration().voters().contains(self.book.slot());
                if !is_current || !is_voter || now < self.read_lease.doubts_until {
                    self.read_lease.missed += 1;
                    return Some(query);
                }
                self.read_lease.served += 1;
                let applied = replica.applied().entry.index;
                self.member(io).answer(from, query, applied);
                return None;
            }
        };
        self.reply(from, body, io);
        None
    }

    /// Forgets the promise of a member that has connected, and asks for it.
    pub(super) fn ask_for_promise(&mut self, now: Instant, member: Slot, io: &mut impl Io) {
        if !self.read_lease.is_on() || member == self.book.slot() {
            return;
        }
        let last = self.read_lease.questions.get(&member).map_or(0, |it| it.number);
        let number = now.as_micros().max(last.saturating_add(1));
        let question = Question { number, sent_at: now, repetitions: 0, suffices: None };
        self.read_lease.questions.insert(member, question);
        self.send_word(member, &Word::Question { number }, io);
    }

    /// Notes that the replica receives a message of this member. Asks again if the member has not answered.
    pub(super) fn rely_on(&mut self, now: Instant, member: Slot, io: &mut impl Io) {
        let timeout = self.election_timeout();
        let question = self.read_lease.questions.get_mut(&member);
        if question.as_ref().is_some_and(|it| it.suffices == Some(true)) {
            return;
        }
        self.read_lease.doubts_until = now.after(timeout);
        let is_due = |it: &&mut Question| it.suffices.is_none() && now >= it.sent_at.after(timeout);
        let Some(question) = question.filter(is_due) else { return };
        (question.sent_at, question.repetitions) = (now, question.repetitions.saturating_add(1));
        let (number, repetitions) = (question.number, question.repetitions);
        self.send_word(member, &Word::Question { number }, io);
        if repetitions == UNANSWERED {
            self.warn_of(member, "does not say what it promises; upgrade it", io);
        }
    }

    /// Takes the bytes that follow the [`MARK`].
    pub(super) fn hear_of_promise(&mut self, from: Slot, bytes: &[u8], io: &mut impl Io) {
        match (postcard::from_bytes(bytes), self.read_lease.promise) {
            (Ok(Word::Question { number }), promise) => {
                self.send_word(from, &Word::Answer { number, promise }, io);
            }
            (Ok(Word::Answer { number, promise }), Some(own)) => {
                let question = self.read_lease.questions.get_mut(&from);
                let is_open = |it: &&mut Question| it.number == number && it.suffices.is_none();
                let Some(question) = question.filter(is_open) else { return };
                let lack = match promise {
                    None => Some("has no `read_lease_drift_ppm`; set it there too"),
                    Some(it) if it.timeout_ms < own.timeout_ms => {
                        Some("has a shorter `election_timeout_ms`; give all members the same")
                    }
                    Some(it) if it.drift_ppm > own.drift_ppm => {
                        Some("has a higher `read_lease_drift_ppm`; give all members the same")
                    }
                    Some(_) => None,
                };
                question.suffices = Some(lack.is_none());
                lack.into_iter().for_each(|lack| self.warn_of(from, lack, io));
            }
            _ => {}
        }
    }

    fn warn_of(&self, member: Slot, lack: &str, io: &mut impl Io) {
        if let Some(node) = self.node(member) {
            io.warn(&format!(
                "while this node leads, reads by lease wait for a quorum, because node {node} {lack}"
            ));
        }
    }

    fn send_word(&self, to: Slot, word: &Word, io: &mut impl Io) {
        if let Ok(bytes) = postcard::to_stdvec(word) {
            self.send_beside(to, &[MARK, &bytes].concat(), io);
        }
    }
}
