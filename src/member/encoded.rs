//! The user's state machine behind commands that are bytes. So a queue needs no room for the largest command of any type.
//!
//! A merge enters the log in pieces that fit a command, and takes effect with the last one.
//!
//! **A member skips no command whose version is declared.** A leader logs a normal command only if it [admits](Encoded::admit) the command.
//! A hybrid member does not help to order a critical command that is too new. A member [stops](Stop::OlderProgram) at a version that its
//! program lacks. If it went on without a command, its state would lack that command for good, and its reads would show it.
//!
//! A release may have a new command without a new version. From rules 8 on, a member therefore also stops before a normal command that it
//! cannot read, because a correct member has admitted that command. In three places a liar may have written the bytes, so a member does not
//! stop there. It applies such bytes only if it reads them as a command of the group's version, and skips them otherwise:
//!
//! - entries before the raise to rules 8;
//! - critical commands, because a council orders any bytes that a client has signed;
//! - the merges of a leader that may lie, because no follower can check a piece.

use super::Stop;
use super::ceiling::{Effect, Undone};
use super::config::FIRST_RULES;
use super::effects::Effects;
use super::growth::size_of_state;
use super::requests::Unfit;
use crate::bounded::{List, SharedBytes};
use crate::codec::{Codec, Count, Malformed, NoRoom, Sink, decode_length, digest, take};
use crate::hlc::Stamp;
use crate::id::{ClientId, Index, Members};
use crate::limits::{DOCUMENT, IS_INLINE, LONG_COMMAND};
use crate::rules::RulesNumber;
use crate::rules::agreement::{Edition, Numbers};
use crate::state_machine::{Position, StateMachine};

/// A [`StateMachine`] that can be cloned, and whose commands have a [`Codec`]. Every such type has this trait. A command that is applied to
/// a clone must leave the original unchanged.
pub trait State: StateMachine<Command: Codec> + Clone + 'static {}

impl<S: StateMachine<Command: Codec> + Clone + 'static> State for S {}

pub(super) type CommandBytes = List<u8, LONG_COMMAND>;
/// The same in the log, where a proposal, a request and an entry share them.
pub(super) type SharedCommand = SharedBytes<LONG_COMMAND>;
/// The encoding of a merge.
pub(super) type LongBytes = List<u8, LONG>;
const LONG: usize = 2 * DOCUMENT;

/// Begins a snapshot with an edition. No list of pieces begins like this, so a program with rules 7 refuses the snapshot.
const NUMBERED: [u8; 5] = [0xff, 0, 0, 0, 0];

/// What the log holds.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[allow(clippy::large_enum_variant, reason = "without an allocator, bytes must be inline")]
pub(super) enum Command {
    /// A client's command.
    Whole(SharedCommand),
    /// A part of a merge, whose bytes together have this digest.
    Piece { of: u64, offset: u32, is_last: bool, bytes: CommandBytes },
    /// The command that is due, whatever its length.
    Due,
    /// The members have agreed on this edition.
    Raise(Numbers),
}

impl Command {
    /// Takes the place of bytes that are no command. It uses the client's number, and has no effect in any release.
    pub(super) const NOTHING: Self =
        Self::Piece { of: 0, offset: u32::MAX, is_last: false, bytes: List::new() };
}

impl Codec for Command {
    #[cfg_attr(feature = "alloc", inline(always))]
    fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        match self {
            Self::Whole(bytes) => 0_u8.encode(sink).and_then(|()| bytes.encode(sink)),
            _ => self.encode_rare(sink),
        }
    }

    #[cfg_attr(feature = "alloc", inline(always))]
    fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        match u8::decode(bytes)? {
            0 => SharedCommand::decode(bytes).map(Self::Whole),
            kind => Self::decode_rare(kind, bytes),
        }
    }
}

/// Nearly all commands are whole, so only that case is inlined.
impl Command {
    #[cold]
    fn encode_rare<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        match self {
            Self::Whole(_) => Err(NoRoom),
            Self::Piece { of, offset, is_last, bytes } => {
                (1_u8, *of, *offset, *is_last).encode(sink)?;
                bytes.encode(sink)
            }
            Self::Due => 2_u8.encode(sink),
            Self::Raise(to) => (3_u8, *to).encode(sink),
        }
    }

    #[cfg_attr(feature = "alloc", cold)]
    #[cfg_attr(not(feature = "alloc"), inline(always))]
    fn decode_rare(kind: u8, bytes: &mut &[u8]) -> Result<Self, Malformed> {
        match kind {
            1 => {
                let (of, offset, is_last) = Codec::decode(bytes)?;
                Ok(Self::Piece { of, offset, is_last, bytes: Codec::decode(bytes)? })
            }
            2 => Ok(Self::Due),
            3 => Codec::decode(bytes).map(Self::Raise),
            _ => Err(Malformed),
        }
    }
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Encoded<S: StateMachine> {
    pub(super) inner: S,
    /// The pieces of the merge that is under way.
    pub(super) pieces: LongBytes,
    edition: Edition,
    /// Whether a leader may lie.
    pub(super) has_liars: bool,
    /// Whether this program has met an entry or a snapshot that it cannot read.
    is_outdated: bool,
    pub(super) undone: Undone,
    pub(super) effects: Effects<S::Command, S::Response>,
}

impl<S: State> Encoded<S> {
    #[inline(always)]
    pub(super) const fn new(inner: S) -> Self {
        Self {
            inner,
            pieces: List::new(),
            edition: Edition::new(FIRST_RULES, 1),
            has_liars: false,
            is_outdated: false,
            undone: Undone::NOTHING,
            effects: Effects::new(),
        }
    }

    pub(super) const fn edition(&self) -> Edition {
        self.edition
    }

    /// For the state with which a group begins.
    pub(super) const fn set_ceiling(&mut self, ceiling: u32) {
        self.edition.ceiling = ceiling;
    }

    /// Whether each normal command from here on is one that a correct member has admitted.
    pub(super) fn skips_nothing(&self) -> bool {
        self.edition.rules >= RulesNumber::EIGHTH
    }

    /// Why the member must not go on with this state.
    pub(super) fn why_unusable(&self) -> Option<Stop> {
        if self.is_outdated {
            Some(Stop::OlderProgram)
        } else {
            self.inner.has_failed().then_some(Stop::StateFailed)
        }
    }

    /// The command in these bytes, if a client may send it to some group.
    pub(super) fn decode(mut bytes: &[u8]) -> Option<S::Command> {
        // A command may be large, so it stays where it was decoded.
        let mut command = S::Command::decode(&mut bytes).ok();
        if !bytes.is_empty() || command.as_ref().and_then(S::rules_raised_by).is_some() {
            command = None;
        }
        command
    }

    /// Checks that these bytes are a command, and that the programs of all members can read it.
    #[cfg_attr(not(feature = "alloc"), inline(never))]
    pub(super) fn admit(&self, bytes: &[u8]) -> Result<(), Unfit> {
        match &Self::decode(bytes) {
            Some(command) if self.allows(command) => Ok(()),
            Some(_) => Err(Unfit::TooNew),
            None => Err(Unfit::Invalid),
        }
    }

    /// Whether the group has the rules and the version for a command. A program that declares no version could never raise it, so all its
    /// commands count as those of version 1.
    fn allows(&self, command: &S::Command) -> bool {
        S::rules_needed_by(command) <= self.edition.rules
            && S::command_version(command).min(S::newest_version()) <= self.group_version()
    }

    /// Reads a command of the log. `is_checked` says that from rules 8 on a correct member has admitted these bytes.
    #[cfg_attr(feature = "alloc", inline(always))]
    fn read(&mut self, bytes: &[u8], is_checked: bool) -> Option<S::Command> {
        self.accept(Self::decode(bytes), is_checked)
    }

    /// The same with the result of decoding them.
    #[cfg_attr(feature = "alloc", inline(always))]
    fn accept(&mut self, command: Option<S::Command>, is_checked: bool) -> Option<S::Command> {
        if !(is_checked && self.skips_nothing()) {
            return command.filter(|it| self.allows(it));
        }
        self.is_outdated |= command.is_none();
        command
    }

    /// Gives the user's state the command of an entry, if that has one.
    #[inline(always)]
    fn apply_with(
        &mut self,
        at: Position,
        command: &Command,
        apply: impl Fn(&mut S, &S::Command) -> S::Response,
    ) -> Effect<S::Response> {
        if IS_INLINE || self.has_ceiling() {
            return self.apply_below_ceiling(at, command, &apply);
        }
        let Some(command) = self.complete(at, command) else { return Effect::Skipped };
        let response = apply(&mut self.inner, &command);
        self.effects.note_command(at, command);
        Effect::Done(response)
    }

    /// The user's command that takes effect with this entry.
    #[inline]
    pub(super) fn complete(&mut self, at: Position, command: &Command) -> Option<S::Command> {
        match command {
            Command::Whole(bytes) if !IS_INLINE => self.read(bytes, !at.is_certified()),
            _ => self.complete_any(at, command),
        }
    }

    #[inline(never)]
    fn complete_any(&mut self, at: Position, command: &Command) -> Option<S::Command> {
        match *command {
            Command::Whole(ref bytes) => self.read(bytes, !at.is_certified()),
            Command::Due => self.due_command().filter(|it| it.0 <= at.stamp).map(|it| it.1),
            Command::Piece { of, offset, is_last, ref bytes } => {
                self.pieces.truncate(offset as usize);
                self.pieces.extend(bytes).ok()?;
                if is_last { self.take_merge(of) } else { None }
            }
            Command::Raise(to) => self.raise(to),
        }
    }

    /// The merge in the pieces, if they have this digest. If a piece was lost, the leader sends the whole merge again.
    #[inline(never)]
    fn take_merge(&mut self, of: u64) -> Option<S::Command> {
        let command = if digest(&self.pieces) == of {
            self.accept(Self::decode(&self.pieces), !self.has_liars)
        } else {
            None
        };
        self.pieces.clear();
        self.pieces.shrink();
        command
    }

    fn due_command(&self) -> Option<(Stamp, S::Command)> {
        self.inner.due().filter(|it| self.allows(&it.1))
    }

    /// The edition with these numbers, if this program can work with it.
    fn follow(&mut self, numbers: Numbers) -> Option<Edition> {
        let edition = numbers.known().filter(|it| it.version <= S::newest_version().max(1));
        self.is_outdated |= edition.is_none();
        edition
    }

    /// Raises the edition. Returns the command that raises the rules number of the user's state, if that has one.
    #[cold]
    fn raise(&mut self, to: Numbers) -> Option<S::Command> {
        let before = self.edition;
        let mut after = self.follow(to)?.join(before);
        // A ceiling never falls. The members may have decreed this one before they had applied the last raise.
        if self.has_ceiling() {
            after.ceiling = after.ceiling.max(before.ceiling);
        }
        self.edition = after;
        let Edition { rules, version, .. } = self.edition;
        if version > before.version {
            self.inner.set_group_version(version);
        }
        if rules == before.rules {
            return None;
        }
        S::raise_rules(rules).or_else(|| {
            self.inner.set_rules_number(rules);
            None
        })
    }

    /// The edition with which a snapshot begins.
    fn edition_in(&mut self, bytes: &mut &[u8]) -> Result<Edition, Malformed> {
        let Some(rest) = bytes.strip_prefix(&NUMBERED) else { return Ok(FIRST_RULES.into()) };
        *bytes = rest;
        self.follow(Numbers::decode(bytes)?).ok_or(Malformed)
    }
}

impl<S: State> StateMachine for Encoded<S> {
    type Command = Command;
    type Response = Effect<S::Response>;

    const MEASURES_TIME: bool = S::MEASURES_TIME;
    const IGNORES_TIME: bool = S::IGNORES_TIME;

    fn apply(&mut self, at: Position, command: &Command) -> Self::Response {
        self.apply_with(at, command, |state, it| state.apply(at, it))
    }

    fn apply_for(&mut self, client: ClientId, at: Position, command: &Command) -> Self::Response {
        let effect = self.apply_with(at, command, |state, it| state.apply_for(client, at, it));
        self.effects.note_response(client, at.entry.index, &effect);
        effect
    }

    fn apply_request(
        &mut self,
        request: (ClientId, u64),
        at: Position,
        command: &Command,
    ) -> Self::Response {
        self.apply_with(at, command, |state, it| state.apply_request(request, at, it))
    }

    /// Exact, so the user's estimate is not needed.
    fn weight(command: &Command) -> u64 {
        Count::of(command) as u64
    }

    fn leader_changed(&mut self, at: Position) {
        self.inner.leader_changed(at);
    }

    fn group_begins(&mut self, after: Index) {
        self.inner.group_begins(after);
    }

    fn due(&self) -> Option<(Stamp, Command)> {
        self.due_command().map(|it| (it.0, Command::Due))
    }

    fn resize(&mut self, room: usize) -> bool {
        self.inner.resize(room)
    }

    fn shrinks_state(command: &Command) -> Option<bool> {
        match command {
            Command::Whole(bytes) => S::shrinks_state(&Self::decode(bytes)?),
            _ => None,
        }
    }

    fn raised_limit(&self) -> u32 {
        self.edition.state_limit
    }

    #[inline]
    fn room_below_ceiling(&self) -> usize {
        if !self.has_ceiling() {
            return usize::MAX;
        }
        (self.edition.ceiling as usize).saturating_sub(size_of_state(self))
    }

    fn waits_for_room(&self) -> bool {
        self.undone.due_waits
    }

    fn council(&self) -> Option<Members> {
        self.inner.council()
    }

    fn has_new_owner(&self, client: ClientId) -> bool {
        self.inner.has_new_owner(client)
    }

    fn entries_taken_by(command: &Command) -> u64 {
        match command {
            Command::Whole(bytes) => Self::decode(bytes).map_or(1, |it| S::entries_taken_by(&it)),
            _ => 1,
        }
    }

    /// The user's state follows this number.
    fn rules_number(&self) -> Option<RulesNumber> {
        Some(self.edition.rules)
    }

    fn set_rules_number(&mut self, rules: RulesNumber) {
        self.edition.rules = rules;
        self.inner.set_rules_number(rules);
    }

    fn raise_rules(to: RulesNumber) -> Option<Command> {
        Some(Command::Raise(Edition::from(to).into()))
    }

    fn rules_raised_by(command: &Command) -> Option<RulesNumber> {
        let Command::Raise(to) = command else { return None };
        Some(RulesNumber::new(to.rules).unwrap_or(RulesNumber::NEWEST))
    }

    /// Every program stores any bytes, and an old log may hold any. [`admit`](Self::admit) asks the user's state.
    fn rules_needed_by(_: &Command) -> RulesNumber {
        RulesNumber::FIRST
    }

    fn newest_version() -> u32 {
        S::newest_version()
    }

    fn group_version(&self) -> u32 {
        self.edition.version.max(self.inner.group_version())
    }

    fn set_group_version(&mut self, version: u32) {
        self.edition.version = version;
        self.inner.set_group_version(version);
    }

    /// As [`rules_needed_by`](Self::rules_needed_by).
    fn command_version(_: &Command) -> u32 {
        1
    }

    fn has_failed(&self) -> bool {
        self.is_outdated || self.inner.has_failed()
    }

    fn snapshot<K: Sink + ?Sized>(&self, sink: &mut K) -> Result<(), NoRoom> {
        if self.edition != FIRST_RULES.into() {
            sink.put(&NUMBERED)?;
            Numbers::from(self.edition).encode(sink)?;
        }
        self.pieces.encode(sink)?;
        self.inner.snapshot(sink)
    }

    /// The replica has checked the digest of these bytes. So if the user's state refuses them, another program has written them.
    fn restore(&mut self, mut bytes: &[u8]) -> Result<(), Malformed> {
        let edition = self.edition_in(&mut bytes)?;
        let length = Some(decode_length(&mut bytes)?).filter(|it| *it <= LONG).ok_or(Malformed)?;
        let pieces = take(&mut bytes, length)?;
        self.inner.restore(bytes).inspect_err(|Malformed| self.is_outdated = true)?;
        self.inner.set_group_version(edition.version);
        self.effects.note_restore();
        self.edition = edition;
        self.undone.due_waits = false;
        self.pieces.clear();
        self.pieces.shrink();
        self.pieces.extend(pieces).map_err(|_| Malformed)
    }
}
