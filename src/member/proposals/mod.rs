//! The commands of a member's own host. They travel in a session of that member, and the member reads their outcomes in its own log.
//!
//! | rule | what breaks without it |
//! |---|---|
//! | A proposal's number is its number in the session. The replica applies a number only if it is above all earlier ones. | A repeated proposal takes effect twice, or one overtakes another. |
//! | A leader opens a session only if its log shows that nobody has opened it before: `leader`. | A late copy opens an evicted session again, and its commands take effect twice. |
//! | A proposal moves to a new session only if the member has seen each entry of the old one, up to its eviction. | The same. |
//!
//! A follower sends its proposals to the leader in order, as fast as `flow` allows. It repeats only what the leader says that it lacks. The leader
//! says so when it sees a gap, and a follower whose proposals are late asks with a short message. A new leader gets all of them again.

mod flow;
mod leader;
mod proposer;
mod queue;

pub(super) use leader::hear;

use super::buffers::{Spare, bytes_in};
use super::client::Refusal;
use super::early::Order;
use super::growth::Room;
use super::mode::{CommandOf, Context, Own};
use super::requests::Unfit;
use super::{Member, Mode, Status};
use crate::bounded::List;
use crate::id::{ClientId, Index, Slot};
use crate::limits::MAY_PROPOSE;
use crate::time::{Instant, Now};
use proposer::Proposer;

/// What members say about proposals.
#[derive(Clone, Copy)]
enum Message {
    /// The commands follow. Without any, this only opens the session, or asks whether the leader has all before them.
    Offer(Offer),
    /// The answer to an offer that wants one, or that is behind a gap.
    Answer(Answer),
}

#[derive(Clone, Copy)]
struct Offer {
    session: ClientId,
    /// If the sender has not seen its session open: the last entry that it has applied.
    unopened_at: Option<Index>,
    /// The sender no longer waits for lower numbers.
    oldest: u64,
    /// The number of the first command.
    first: u64,
    wants_answer: bool,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
struct Answer {
    session: ClientId,
    /// The number that the leader takes next.
    next: u64,
    /// Whether the offer began with a higher one.
    has_gap: bool,
}

crate::impl_codec!(enum Message { 0 => Offer(offer), 1 => Answer(answer) });
crate::impl_codec!(struct Offer { session, unopened_at, oldest, first, wants_answer });
crate::impl_codec!(struct Answer { session, next, has_gap });

/// An answer, and who has given it.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub(super) struct Heard {
    leader: Slot,
    answer: Answer,
}

/// Has a proposer from the first proposal on.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub(super) struct Proposals(List<Proposer, { MAY_PROPOSE as usize }>);

impl Proposals {
    #[inline]
    pub(super) fn deadline(&self, own: &Own) -> Option<Instant> {
        self.0.first().filter(|_| MAY_PROPOSE)?.deadline(own)
    }

    #[inline]
    fn proposer(&mut self) -> Option<&mut Proposer> {
        self.0.first_mut().filter(|_| MAY_PROPOSE)
    }

    /// Gives the leader the proposals that are due.
    #[inline(always)]
    pub(super) fn send(&mut self, mode: &mut impl Mode, cx: &mut Context<'_>) {
        if let Some(proposer) = self.proposer() {
            proposer.send(mode, cx);
        }
    }

    /// Ends a step: reports the proposals that have ended. All end if the member no longer runs.
    #[inline]
    pub(super) fn follow(&mut self, mode: &mut impl Mode, is_usable: bool, cx: &mut Context<'_>) {
        if let Some(proposer) = self.proposer() {
            proposer.follow(mode, is_usable, cx);
        }
    }
}

impl<M: Mode> Member<M> {
    /// Proposes a normal command, and returns its number. The numbers rise by one, from 1 at each start. Any member takes proposals, and
    /// passes them on to the leader in its next step. That step is [due](crate::Machine::deadline) at once, so propose a batch first.
    ///
    /// Each proposal gets one [outcome](Self::outcomes), in their order, and takes effect at most once. The member repeats it through
    /// changes of the leader. A leader with version 0.1.2 ignores the proposals of followers, which then end as
    /// [too new](Refusal::TooNew) or as unknown.
    ///
    /// | outcome | meaning |
    /// |---|---|
    /// | `Done` | It has taken effect after all earlier ones that are `Done`, and [`state`](Self::state) contains it. |
    /// | `Refused` | It has no effect. |
    /// | `Unknown` | It may have taken effect, or may still do so. The member has stopped, has caught up by a snapshot, or has waited for 10 s, or 20 election timeouts if that is longer. |
    ///
    /// ```
    /// # use quorate::{Machine, lease::*, member::{*, client::Outcome}, time::Now};
    /// # fn example(member: &mut Member<Raft<Table>>, now: Now, command: Command) -> Result<(), Box<dyn std::error::Error>> {
    /// let number = member.propose(now, &command)?;
    /// // After each step that has an `Output::Outcomes`:
    /// for (ended, outcome) in member.outcomes() {
    ///     if let Outcome::Done(response) = outcome {
    ///         println!("proposal {ended} of {number} has the response {response:?}");
    ///     }
    /// }
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// Why the command has no effect. [`Refusal::Unavailable`] says that the member is not [running](Status::Running), that
    /// [`PROPOSALS`](crate::limits::PROPOSALS) or 64 MiB of them are under way, or that a state above its limit allows no
    /// [trial](crate::StateMachine::shrinks_state) yet.
    pub fn propose(&mut self, now: Now, command: &CommandOf<M>) -> Result<u64, Refusal> {
        const { assert!(MAY_PROPOSE, "build a board that proposes with QUORATE_PROPOSALS=1 or more") };
        self.take_proposal(now, command)
    }

    pub(super) fn take_proposal(
        &mut self,
        now: Now,
        command: &CommandOf<M>,
    ) -> Result<u64, Refusal> {
        if self.status != Status::Running {
            return Err(Refusal::Unavailable);
        }
        let longest = self.own.config.longest_command();
        let mut bytes = bytes_in(&mut self.buffers.frame, longest, encoding!(command))
            .ok_or(Refusal::TooLong)?;
        let result = self.take_encoded(now, &bytes);
        self.buffers.frame.keep(&mut bytes);
        result
    }

    #[inline]
    fn take_encoded(&mut self, now: Now, bytes: &[u8]) -> Result<u64, Refusal> {
        // Bytes that the members cannot read would stop all of them.
        self.mode.replica().state().admit(bytes).map_err(Unfit::refusal)?;
        let now = Now { mono: now.mono.max(self.now), ..now };
        if self.mode.replica().is_too_large() {
            self.check_growth(now, bytes)?;
        }
        let proposers = &mut self.proposals.0;
        if proposers.is_empty() {
            let _ = proposers.push(Proposer::new(&self.own));
        }
        let proposer = proposers.first_mut().ok_or(Refusal::Unavailable)?;
        proposer.take(now.mono, bytes, &mut self.mode)
    }

    #[cold]
    fn check_growth(&mut self, now: Now, bytes: &[u8]) -> Result<(), Refusal> {
        let Self { mode, own, journal, waiting, buffers, .. } = self;
        // A trial outputs nothing.
        let out = &mut |_| Spare::default();
        let mut cx = Context {
            now,
            own,
            journal,
            waiting,
            buffers,
            out,
            has_halted: false,
            order: Order::MustTake,
        };
        match cx.room_for_normal(mode.replica(), ClientId::ZERO, bytes) {
            Room::Enough => Ok(()),
            Room::Unknown => Err(Refusal::Unavailable),
            Room::Lacking => Err(Refusal::StateTooLarge),
        }
    }
}
