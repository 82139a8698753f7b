//! A merge command on its way into the log, in pieces that fit a command.
//!
//! The end of a term or an epoch loses the pieces that were not committed. The committed ones are in the state. A leader compares them with
//! the beginning of its own command, and submits only the bytes after the part that matches. An earlier leader may have submitted that part.

use crate::bounded::List;
use crate::codec::digest;
use crate::group::Mergeable;
use crate::group::degraded::Present;
use crate::group::degraded::hosting::Session;
use crate::id::{Index, Term};
use crate::machine::Refused;
use crate::member::encoded::{Command, Encoded, LongBytes};
use crate::member::mode::Context;
use crate::member::{Mode, State};
use crate::replica::{Input, Outcome, Replica};

/// What a leader does next.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
enum Next {
    /// It opens its session, and goes on at this offset.
    Open(usize),
    Piece(usize),
    /// It waits until this entry, the last piece, is applied.
    Wait(Index),
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Pieces {
    whole: LongBytes,
    digest: u64,
    /// The [progress](crate::crdt::Document::progress) of the log's document that the command continues.
    progress: u64,
    /// The term for which `next` holds.
    term: Term,
    next: Next,
}

/// How many of the first bytes of a command are in the state.
fn arrived<S: State>(whole: &[u8], replica: &Replica<Encoded<S>>) -> usize {
    whole.iter().zip(replica.state().pieces.iter()).take_while(|(own, other)| own == other).count()
}

impl Pieces {
    /// For the encoding of a merge command, at a leader.
    #[inline(always)]
    pub(super) fn new<S: State + Mergeable>(
        whole: LongBytes,
        replica: &Replica<Encoded<S>>,
    ) -> Self {
        Self {
            digest: digest(&whole),
            progress: replica.state().inner.document().progress(),
            term: replica.raft().term(),
            next: Next::Open(arrived(&whole, replica)),
            whole,
        }
    }

    /// Follows the log into a new term. Returns whether this member still has to submit the command, or to wait for it.
    pub(super) fn follow<S: State + Mergeable>(
        &mut self,
        replica: &Replica<Encoded<S>>,
        session: &Session,
    ) -> bool {
        let present = Present::of(replica);
        // The member that hands out an opening need not be the leader of that epoch.
        let is_opening = replica.raft().term().is_certified();
        let is_led_by_other = !is_opening && present.leader.is_some_and(|it| it != present.me);
        if is_led_by_other || replica.state().inner.document().progress() != self.progress {
            return false;
        }
        if present.leads && self.term != replica.raft().term() {
            let offset = arrived(&self.whole, replica);
            if offset == 0 && matches!(self.next, Next::Wait(_)) {
                // The state may have refused the merge. `Degraded` says when to repeat it.
                return false;
            }
            // A short epoch has no entry to spare.
            let is_open = matches!(replica.outcome(session.client(), 0), Outcome::Opened);
            self.next = if is_open { Next::Piece(offset) } else { Next::Open(offset) };
            self.term = replica.raft().term();
        }
        !matches!(self.next, Next::Wait(last) if present.leads && present.applied >= last)
    }

    /// Submits pieces, as far as there is room. Returns false if the log will not take them.
    pub(super) fn submit(
        &mut self,
        mode: &mut impl Mode,
        session: &mut Session,
        cx: &mut Context<'_>,
    ) -> bool {
        if mode.replica().awaits_ceiling() {
            return true;
        }
        while mode.room() > 0 && mode.replica().raft().term() == self.term {
            let (request, next) = match self.next {
                Next::Open(offset) => (session.open(), Next::Piece(offset)),
                Next::Piece(offset) => {
                    let end = offset.saturating_add(cx.own.config.longest_command());
                    let Some(piece) = self.piece(offset, end) else { return false };
                    let index = mode.replica().raft().log().last().index.plus(1);
                    let is_last = end >= self.whole.len();
                    let next = if is_last { Next::Wait(index) } else { Next::Piece(end) };
                    (session.request(piece), next)
                }
                Next::Wait(_) => break,
            };
            match mode.feed(Input::Submit { requests: &[request] }, cx) {
                Ok(()) => self.next = next,
                Err(Refused::Full(_) | Refused::NotLeader { .. }) => break,
                Err(_) => return false,
            }
        }
        true
    }

    /// The piece from one offset to another, or to the end.
    fn piece(&self, offset: usize, end: usize) -> Option<Command> {
        Some(Command::Piece {
            of: self.digest,
            offset: offset.try_into().ok()?,
            is_last: end >= self.whole.len(),
            bytes: List::copy_of(self.whole.get(offset..end.min(self.whole.len()))?)?,
        })
    }
}
