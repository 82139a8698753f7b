//! Keeps commands that grow the state out of the log while the state is [too large](crate::replica::Replica::with_reserve).
//!
//! The state machine [says](crate::StateMachine::shrinks_state) which commands do that. If it does not, the member tries the command on a
//! clone. A guess would not do: if it were wrong often enough, it would use up the reserve, and nothing could shrink the state any more.
//!
//! A leader sees what a command does only when it applies it. So its log gets no more commands at once than the reserve has room for.
//!
//! Only the member that a client asks decides this. Members measure at different times, so none holds another one to its own view.
//! What passes the reserve of a board all the same meets the [ceiling](super::ceiling).

use super::encoded::Encoded;
use super::frames::Checksum;
use super::mode::Context;
use super::requests::{Ask, Caller, Reply, Unfit};
use super::{Mode, State, Stop};
use crate::bounded::List;
use crate::codec::{Count, Sink};
use crate::id::{ClientId, EntryId, Term};
use crate::limits::{COMMAND, IS_INLINE, LONGEST_SNAPSHOT};
use crate::replica::{Outcome, Replica};
use crate::state_machine::{Position, StateMachine};
use crate::time::{Instant, Span};
use core::cmp::Ordering;

/// After a trial, the next one waits so long for each MiB of the state. So trials leave time for heartbeats.
const PAUSE: Span = Span::millis(20);

/// A command that is under way is assumed to grow the state by the longest command and so many bytes. In a group for streams
/// that is [`COMMAND`] while no longer one is under way, or the group would take fewer than a thousand commands at once. On a board it is
/// at least the whole reserve, which is so small that one short command can fill it.
const AROUND_COMMAND: usize = 32;

/// What the trials of a member have left.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub(super) struct Trials {
    next_at: Instant,
    /// Whether a trial has changed the state through a clone that shares its memory, and the member could not undo the change.
    has_spoiled_state: bool,
}

impl Trials {
    pub(super) fn why_unusable(self) -> Option<Stop> {
        self.has_spoiled_state.then_some(Stop::SharedState)
    }
}

/// Whether the log may get a command.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Room {
    Enough,
    /// The client must ask again.
    Unknown,
    Lacking,
}

/// The bytes of a state's encoding. One that cannot be encoded counts as the longest.
pub(super) fn size_of_state(state: &impl StateMachine) -> usize {
    let mut count = Count::default();
    state.snapshot(&mut count).map_or(usize::MAX, |()| count.0)
}

pub(super) fn checksum_of(state: &impl State) -> u64 {
    let mut sum = Checksum::NEW;
    // With a trait object, a board needs no further copy of the code that encodes the state.
    let _ = state.snapshot::<dyn Sink>(&mut sum);
    sum.0
}

impl Context<'_> {
    /// Whether a state that is too large has room for a client's command in an entry of this term.
    #[cold]
    pub(super) fn room_for<S: State>(
        &mut self,
        replica: &Replica<Encoded<S>>,
        (client, term): (ClientId, Term),
        bytes: &[u8],
    ) -> Room {
        let Some(command) = &Encoded::<S>::decode(bytes) else {
            // Such bytes have no effect, but they take an entry.
            return if replica.is_full() { Room::Lacking } else { Room::Enough };
        };
        let change = match S::shrinks_state(command) {
            Some(true) => Ordering::Less,
            Some(false) => Ordering::Greater,
            None if self.now.mono < self.waiting.trials.next_at => return Room::Unknown,
            None => {
                let last = replica.applied();
                let entry = EntryId::new(term, last.entry.index.next());
                let stamp = replica.time(self.now).plus(1);
                let at = Position { entry, stamp };
                self.try_out(replica, (client, at), command)
            }
        };
        match change {
            Ordering::Less => Room::Enough,
            Ordering::Equal if !replica.is_full() => Room::Enough,
            _ => Room::Lacking,
        }
    }

    /// The same for a normal command.
    pub(super) fn room_for_normal<S: State>(
        &mut self,
        replica: &Replica<Encoded<S>>,
        client: ClientId,
        bytes: &[u8],
    ) -> Room {
        let term = replica.raft().term();
        let term = if term.is_certified() { term.next().unwrap_or(term) } else { term };
        self.room_for(replica, (client, term), bytes)
    }

    /// How many requests the log may get before this member has seen what the former ones do. The others wait in their order, so that a
    /// busy host cannot take all room as soon as it is free.
    #[inline]
    pub(super) fn room_in_reserve<S: State>(&self, replica: &Replica<Encoded<S>>) -> usize {
        if !replica.raft().leads() {
            usize::MAX
        } else if replica.awaits_ceiling() {
            0
        } else {
            replica.room_for_commands(self.growth_of_each(replica))
        }
    }

    /// Whether the next command could pass the rest of the reserve. The state may have grown since that command has arrived.
    #[inline]
    pub(super) fn must_check_again<S: State>(&self, replica: &Replica<Encoded<S>>) -> bool {
        replica.is_too_large()
            && replica.raft().leads()
            && !replica.has_room_for(self.growth_of_each(replica))
    }

    #[inline]
    fn growth_of_each<S: State>(&self, replica: &Replica<Encoded<S>>) -> usize {
        let longest = self.own.config.longest_command();
        let are_short = !IS_INLINE && !self.waiting.has_long && replica.leads_and_is_current();
        let command = if are_short { longest.min(COMMAND) } else { longest };
        let reserve = if IS_INLINE { replica.least_reserve() } else { 0 };
        command.saturating_add(AROUND_COMMAND).max(reserve)
    }

    /// Compares the size of a state after a command with its size before.
    #[inline(never)]
    fn try_out<S: State>(
        &mut self,
        replica: &Replica<Encoded<S>>,
        (client, at): (ClientId, Position),
        command: &S::Command,
    ) -> Ordering {
        let state = &replica.state().inner;
        let before = size_of_state(state);
        let checksum = checksum_of(state);
        let mut saved = List::<u8, LONGEST_SNAPSHOT>::new();
        let is_saved = state.snapshot(&mut saved).is_ok();
        let mut clone = state.clone();
        clone.apply_for(client, at, command);
        let after = size_of_state(&clone);
        // If the state has changed, the clone shares its memory. Restoring the clone then restores the state too.
        if is_saved && checksum_of(state) != checksum && clone.restore(&saved).is_ok() {
            clone.set_group_version(replica.state().edition().version);
        }
        let mebibytes = if before == usize::MAX { replica.state_limit() } else { before } >> 20;
        self.waiting.trials = Trials {
            next_at: self.now.mono.after(PAUSE.times(mebibytes as u64)),
            has_spoiled_state: checksum_of(state) != checksum,
        };
        if self.waiting.trials.has_spoiled_state {
            return Ordering::Greater;
        }
        after.cmp(&before)
    }

    /// Answers a normal request that the log must not get now. Returns whether it has.
    #[inline]
    pub(super) fn refuses_for_size(
        &mut self,
        mode: &impl Mode,
        (from, ask): (Caller, Ask),
        bytes: &[u8],
    ) -> bool {
        let replica = mode.replica();
        // Between two epochs a member holds requests, and may submit them as the next leader.
        if !replica.raft().leads() && mode.room() > 0 {
            return false;
        }
        let (client, sequence) = match ask {
            // The sessions of clients that are refused would fill the log.
            Ask::Open(_, client) if replica.is_full() => (client, 0),
            Ask::Command(_, client, sequence) if replica.is_too_large() => (client, sequence),
            _ => return false,
        };
        if let Outcome::Done(response) = replica.outcome(client, sequence) {
            self.respond(from, response.clone());
            return true;
        }
        match self.room_for_normal(replica, client, bytes) {
            Room::Enough => return false,
            Room::Unknown => self.reply(from, Reply::Busy),
            // The client sends its command with the next attempt.
            Room::Lacking if sequence == 0 && bytes.is_empty() => {
                self.answer(from, encoding!(Reply::Busy, Unfit::Grows));
            }
            Room::Lacking => _ = self.answer(from, encoding!(Reply::Rejected, Unfit::Grows)),
        }
        true
    }
}
