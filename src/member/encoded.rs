//! The user's state machine behind commands that are bytes. So a queue needs no room for the largest command of any type.
//!
//! A merge enters the log in pieces that fit a command, and takes effect with the last one.

use super::config::RULES;
use crate::bounded::List;
use crate::codec::{Codec, Count, Malformed, NoRoom, Sink, decode_all, digest};
use crate::hlc::Stamp;
use crate::id::ClientId;
use crate::limits::{COMMAND, DOCUMENT};
use crate::rules::RulesNumber;
use crate::state_machine::{Position, StateMachine};

/// A [`StateMachine`] that can be cloned, and whose commands have a [`Codec`]. Every such type has this trait.
pub trait State: StateMachine<Command: Codec> + Clone + 'static {}

impl<S: StateMachine<Command: Codec> + Clone + 'static> State for S {}

pub(super) type CommandBytes = List<u8, COMMAND>;
/// The encoding of a merge.
pub(super) type LongBytes = List<u8, { 2 * DOCUMENT }>;

/// What the log holds.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[allow(clippy::large_enum_variant, reason = "without an allocator, bytes must be inline")]
pub(super) enum Command {
    /// A client's command.
    Whole(CommandBytes),
    /// A part of a merge, whose bytes together have this digest.
    Piece { of: u64, offset: u32, is_last: bool, bytes: CommandBytes },
    /// The command that is due, whatever its length.
    Due,
}

crate::impl_codec!(enum Command { 0 => Whole(bytes), 1 => Piece { of, offset, is_last, bytes }, 2 => Due });

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Encoded<S> {
    pub(super) inner: S,
    /// The pieces of the merge that is under way.
    pub(super) pieces: LongBytes,
}

impl<S: State> Encoded<S> {
    #[inline(always)]
    pub(super) const fn new(inner: S) -> Self {
        Self { inner, pieces: List::new() }
    }

    /// The command in these bytes, if a client may send it.
    pub(super) fn decode(bytes: &[u8]) -> Option<S::Command> {
        decode_all(bytes)
            .ok()
            .filter(|it| S::rules_raised_by(it).is_none() && S::rules_needed_by(it) <= RULES)
    }

    /// The user's command that takes effect with this entry.
    fn complete(&mut self, at: Position, command: &Command) -> Option<S::Command> {
        match *command {
            Command::Whole(ref bytes) => Self::decode(bytes),
            Command::Due => self.inner.due().filter(|it| it.0 <= at.stamp).map(|it| it.1),
            Command::Piece { of, offset, is_last, ref bytes } => {
                self.pieces.truncate(offset as usize);
                self.pieces.extend(bytes).ok()?;
                // If a piece was lost, the leader sends the whole merge again.
                let whole = is_last
                    .then(|| core::mem::take(&mut self.pieces))
                    .filter(|it| digest(it) == of)?;
                Self::decode(&whole)
            }
        }
    }
}

impl<S: State> StateMachine for Encoded<S> {
    type Command = Command;
    /// `None` if no command of the user was applied.
    type Response = Option<S::Response>;

    const MEASURES_TIME: bool = S::MEASURES_TIME;

    fn apply(&mut self, at: Position, command: &Command) -> Self::Response {
        self.complete(at, command).map(|it| self.inner.apply(at, &it))
    }

    fn apply_for(&mut self, client: ClientId, at: Position, command: &Command) -> Self::Response {
        self.complete(at, command).map(|it| self.inner.apply_for(client, at, &it))
    }

    fn weight(command: &Command) -> u64 {
        Count::of(command) as u64
    }

    fn leader_changed(&mut self, at: Position) {
        self.inner.leader_changed(at);
    }

    fn due(&self) -> Option<(Stamp, Command)> {
        self.inner.due().map(|it| (it.0, Command::Due))
    }

    fn rules_number(&self) -> Option<RulesNumber> {
        Some(RULES)
    }

    fn snapshot<K: Sink + ?Sized>(&self, sink: &mut K) -> Result<(), NoRoom> {
        self.pieces.encode(sink)?;
        self.inner.snapshot(sink)
    }

    fn restore(&mut self, mut bytes: &[u8]) -> Result<(), Malformed> {
        let pieces = Codec::decode(&mut bytes)?;
        self.inner.restore(bytes).map(|()| self.pieces = pieces)
    }
}
