//! The client of a Byzantine fault-tolerant group (a [council](crate::council)). It sends each
//! request to all members, and accepts an answer once `f + 1` members have given it, since at least
//! one of these is correct.
//!
//! An answer includes the log position at which the request was executed, so answers from different
//! positions are never counted together. A command takes effect once, however often it is sent. A
//! read is ordered like a command. A *stale* read is not ordered: `f + 1` equal answers prove that
//! it was the group's state at that position, but not that it is the newest. Accepting only a
//! quorum of equal answers would not make such reads linearizable without blocking ordered requests
//! (Berger, Reiser and Bessani, *Making reads in BFT state machine replication fast, linearizable,
//! and live*, SRDS 2021).
//!
//! **State**: the present request, with the newest answer of each member.
//!
//! **Inputs** [`Input`]. **Outputs** [`Output`].
//!
//! **Invariants**: the client has one request at a time, and their sequence numbers rise; each
//! request ends in exactly one [`Outcome`]; only the newest answer of each member counts.

use crate::bounded::List;
use crate::event::{Event, Ignored};
use crate::id::{Members, Slot};
use crate::limits::{Limit, MOST};
use crate::machine::{Machine, Outbox, Refused, check_outbox};
use crate::pace::Retry;
use crate::quorum;
use crate::state_machine::Position;
use crate::time::{Instant, Now, Span};

/// The configuration of a client.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Config {
    /// The members of the group.
    pub members: Members,
    /// The sequence number after which this client begins. It must not be below that of any earlier
    /// request of this client, including those before a restart.
    pub first: u64,
    /// The shortest wait before a retransmission. The client waits longer after each one, and if its last requests have taken longer: at
    /// most 16 times as long, and at most for an eighth of `give_up`.
    pub resend: Span,
    /// The timeout for a request, including all retransmissions. It should be longer than a few
    /// view changes take.
    pub give_up: Span,
}

/// What a request does.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
pub enum Kind {
    /// Changes the state, exactly once.
    Command,
    /// Reads the state at a position in the order. The read is linearizable.
    Read,
    /// Reads the present state of the members, without ordering the read.
    StaleRead,
}

crate::impl_codec!(enum Kind { 0 => Command, 1 => Read, 2 => StaleRead });

/// A member's answer.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
pub struct Answer<R> {
    /// The log position at which the request was executed. For a stale read: the last position that
    /// the state includes.
    pub at: Position,
    /// The answer.
    pub answer: R,
}

crate::impl_codec!(struct Answer<R> { at, answer });

/// An input from the host.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
pub enum Input<W, R> {
    /// The [deadline](Machine::deadline) has passed. Early and late ticks do no harm.
    Tick,
    /// Start a request. Refused while another one is in progress.
    Ask {
        /// The content of the request. The host gets it back from [`Client::work`] to encode and
        /// sign it.
        work: W,
        /// What the request does.
        kind: Kind,
    },
    /// An answer arrived, and the host has verified the member's signature.
    Reply {
        /// The member that sent it.
        from: Slot,
        /// The sequence number of the request that it answers.
        sequence: u64,
        /// The answer.
        answer: Answer<R>,
    },
}

/// What the host must do.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum Output<R> {
    /// Sign [`Client::work`] with this sequence number, and send it to these members. It may be
    /// lost.
    Send {
        /// The receivers: always all members.
        to: Members,
        /// The sequence number of the request.
        sequence: u64,
        /// What the request does.
        kind: Kind,
    },
    /// The request has ended.
    Done(Outcome<R>),
}

/// The result of a request.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub enum Outcome<R> {
    /// `f + 1` members gave this answer, so it is correct.
    Done(Answer<R>),
    /// No answer was given by `f + 1` members in time. A command may have taken effect once, or may
    /// still do so. A read can be sent again, as a new request: members do not store answers to
    /// reads durably, so they may have lost this one in a restart.
    Unknown,
}

/// The present request.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct Request<W, R> {
    work: W,
    kind: Kind,
    is_sent: bool,
    give_up_at: Instant,
    answers: List<(Slot, Answer<R>), { MOST.members }>,
}

/// A client.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Client<W, R> {
    config: Config,
    now: Instant,
    sequence: u64,
    /// It measures the time until `f + 1` answers are alike, so no single member sets it.
    retry: Retry,
    request: Option<Request<W, R>>,
}

/// The timer of a request that may take `give_up`. It leaves room for eight transmissions.
pub(crate) const fn retry(resend: Span, give_up: Span) -> Retry {
    Retry::between(resend, longest_wait(resend, give_up))
}

/// A wait grows to at most so many times the shortest. So a client with a long timeout notices soon that an outage has ended.
const GROWTH: u64 = 16;

const fn longest_wait(resend: Span, give_up: Span) -> Span {
    let share = give_up.divided(8);
    let grown = resend.times(GROWTH);
    if share.as_micros() > grown.as_micros() {
        grown
    } else if share.as_micros() > resend.as_micros() {
        share
    } else {
        resend
    }
}

impl<W, R> Client<W, R> {
    /// Creates a client without a request.
    #[must_use]
    pub const fn new(config: Config) -> Self {
        let retry = retry(config.resend, config.give_up);
        Self { now: Instant::ORIGIN, sequence: config.first, retry, request: None, config }
    }

    /// Begins anew, without a request. The client keeps what it has measured.
    #[doc(hidden)]
    pub fn renew(&mut self, config: Config) {
        let retry = self.retry.within(config.resend, longest_wait(config.resend, config.give_up));
        *self = Self { retry, ..Self::new(config) };
    }

    /// The content of the present request, if there is one.
    #[must_use]
    pub fn work(&self) -> Option<&W> {
        self.request.as_ref().map(|request| &request.work)
    }
}

impl<W: 'static, R: Clone + Eq + 'static> Machine for Client<W, R> {
    type Input<'a> = Input<W, R>;
    type Output = Output<R>;

    fn step<X: Outbox<Output<R>> + ?Sized>(
        &mut self,
        now: Now,
        input: Input<W, R>,
        out: &mut X,
    ) -> Result<(), Refused> {
        check_outbox(out, self.max_outputs())?;
        if matches!(input, Input::Ask { .. }) && self.request.is_some() {
            return Err(Refused::Full(Limit::Requests));
        }
        self.now = self.now.max(now.mono);
        match input {
            Input::Tick => {}
            Input::Ask { work, kind } => self.begin(work, kind),
            Input::Reply { from, sequence, answer } => {
                if let Err(why) = self.on_reply(from, sequence, answer) {
                    out.event(Event::Ignored { from, why });
                }
            }
        }
        self.settle(out);
        Ok(())
    }

    fn deadline(&self) -> Option<Instant> {
        self.request.as_ref().map(|it| self.retry.due().min(it.give_up_at))
    }

    fn max_outputs(&self) -> usize {
        1
    }
}

impl<W, R: Clone + Eq> Client<W, R> {
    fn begin(&mut self, work: W, kind: Kind) {
        self.sequence = self.sequence.saturating_add(1);
        let give_up_at = self.now.after(self.config.give_up);
        let answers = List::new();
        self.request = Some(Request { work, kind, is_sent: false, give_up_at, answers });
    }

    /// Stores a member's answer in place of its last one.
    fn on_reply(&mut self, from: Slot, sequence: u64, answer: Answer<R>) -> Result<(), Ignored> {
        if !self.config.members.contains(from) {
            return Err(Ignored::Stranger);
        }
        let request = self.request.as_mut().filter(|_| sequence == self.sequence);
        let answers = &mut request.ok_or(Ignored::Stale)?.answers;
        match answers.iter_mut().find(|it| it.0 == from) {
            Some(known) => known.1 = answer,
            None => answers.push((from, answer)).map_err(|_| Ignored::NoRoom)?,
        }
        Ok(())
    }

    /// The answer that `f + 1` members have given, if there is one.
    fn accepted(&self) -> Option<&Answer<R>> {
        let answers = &self.request.as_ref()?.answers;
        let needed = quorum::liars(self.config.members.len()).saturating_add(1);
        let alike = |it: &Answer<R>| answers.iter().filter(|other| other.1 == *it).count();
        answers.iter().map(|it| &it.1).find(|it| alike(it) >= needed)
    }

    fn settle<X: Outbox<Output<R>> + ?Sized>(&mut self, out: &mut X) {
        let outcome = self.accepted().cloned().map(Outcome::Done);
        let Some(request) = &mut self.request else { return };
        if outcome.is_some() {
            self.retry.answered(self.now);
        }
        let is_late = self.now >= request.give_up_at;
        let outcome = outcome.or(is_late.then_some(Outcome::Unknown));
        if let Some(outcome) = outcome {
            self.request = None;
            out.push(Output::Done(outcome));
        } else if !request.is_sent || self.now >= self.retry.due() {
            if core::mem::replace(&mut request.is_sent, true) {
                self.retry.repeat(self.now);
            } else {
                self.retry.begin(self.now);
            }
            let (to, sequence, kind) = (self.config.members, self.sequence, request.kind);
            out.push(Output::Send { to, sequence, kind });
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::hlc::Stamp;
    use crate::id::{EntryId, Index, Term};
    use std::vec::Vec;

    type Broadcast = Client<(), u64>;

    fn client_with_request(count: usize) -> Broadcast {
        let config = Config {
            members: Members::first(count),
            first: 0,
            resend: Span::millis(500),
            give_up: Span::secs(5),
        };
        let mut client = Client::new(config);
        let outputs = step(&mut client, 0, Input::Ask { work: (), kind: Kind::Command });
        let to = Members::first(count);
        assert_eq!(outputs, [Output::Send { to, sequence: 1, kind: Kind::Command }]);
        client
    }

    fn step(client: &mut Broadcast, at: u64, input: Input<(), u64>) -> Vec<Output<u64>> {
        let mut out: List<Output<u64>, 1> = List::new();
        client.step(Now::mono(at), input, &mut out).unwrap();
        out.to_vec()
    }

    fn reply(client: &mut Broadcast, from: u8, at: u64, answer: u64) -> Vec<Output<u64>> {
        let entry = EntryId::new(Term::ZERO, Index::new(at));
        let answer = Answer { at: Position { entry, stamp: Stamp::ZERO }, answer };
        step(client, 1, Input::Reply { from: Slot::new(from), sequence: 1, answer })
    }

    #[test]
    fn repeated_answers_of_one_member_count_once() {
        let mut client = client_with_request(4);
        for _ in 0..5 {
            assert_eq!(reply(&mut client, 1, 7, 1), []);
        }
        assert_eq!(reply(&mut client, 2, 7, 1).len(), 1);
        assert_eq!(client.work(), None);
    }

    #[test]
    fn equal_answers_of_different_positions_are_not_counted_together() {
        let mut client = client_with_request(4);
        assert_eq!(reply(&mut client, 1, 7, 1), []);
        assert_eq!(reply(&mut client, 2, 8, 1), []);
        assert_eq!(reply(&mut client, 3, 7, 2), []);
        assert!(
            matches!(&reply(&mut client, 0, 7, 1)[..], [Output::Done(Outcome::Done(it))] if it.answer == 1)
        );
    }

    #[test]
    fn answers_of_other_nodes_and_to_other_requests_are_ignored() {
        let mut client = client_with_request(4);
        let before = client.clone();
        assert_eq!(reply(&mut client, 9, 7, 1), []);
        let entry = EntryId::ZERO;
        let answer = Answer { at: Position { entry, stamp: Stamp::ZERO }, answer: 1 };
        step(&mut client, 1, Input::Reply { from: Slot::new(1), sequence: 2, answer });
        assert_eq!(client.request, before.request);
    }

    #[test]
    fn a_request_is_retransmitted_and_finally_ends_with_an_unknown_outcome() {
        let mut client = client_with_request(4);
        assert_eq!(step(&mut client, 499_999, Input::Tick), []);
        assert_eq!(step(&mut client, 500_000, Input::Tick).len(), 1);
        assert_eq!(step(&mut client, 5_000_000, Input::Tick), [Output::Done(Outcome::Unknown)]);
        assert_eq!(client.deadline(), None);
    }
}
