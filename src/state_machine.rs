//! The [`StateMachine`] trait: the application state that a group replicates.

use crate::codec::{Codec, Malformed, NoRoom, Sink};
use crate::hlc::Stamp;
use crate::id::{ClientId, EntryId, Index, Members, Term};
use crate::rules::RulesNumber;
use core::fmt::Debug;
use core::hash::Hash;

/// The position of a command in the log, and its timestamp. `apply` has no other source of time.
///
/// ```
/// # use quorate::Position;
/// /// A part of `apply`: whether an offer is still open.
/// fn is_open(at: Position, ends_at_millis: u64) -> bool {
///     at.stamp.millis() < ends_at_millis
/// }
/// ```
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
pub struct Position {
    /// The entry's identity. Its index rises by one with every entry and never repeats.
    pub entry: EntryId,
    /// The group's time when the leader appended the entry. It rises with every entry, and can be far from the wall clocks.
    pub stamp: Stamp,
}

crate::impl_codec!(struct Position { entry, stamp });

impl Position {
    /// The term of commands that have no place in the log.
    pub(crate) const ASIDE: Term = Term::new(u64::MAX);

    /// Whether a member applies the command without a quorum, to a copy of the state
    /// ([`Mergeable`](crate::group::Mergeable)). The command then has no place in the log.
    #[must_use]
    pub fn is_aside(&self) -> bool {
        self.entry.term == Self::ASIDE
    }

    /// Whether the command was ordered by PBFT, in a group that tolerates lying members ([`group`](crate::group)).
    /// Then the client's signature was checked, and no lying leader can have made the command. Always false in a
    /// group with Raft alone.
    #[must_use]
    pub const fn is_certified(&self) -> bool {
        self.entry.term.is_certified()
    }
}

/// A replicated state machine: equal states given equal commands become equal states.
///
/// An implementation must not read a clock. A replica that applies an entry later must reach the same state,
/// so the time to use is [`Position::stamp`]. A state that wraps another one passes every call and constant on to it.
///
/// ```
/// use quorate::codec::{Codec, Malformed, NoRoom, Sink, decode_all};
/// use quorate::{Position, StateMachine};
///
/// struct Sum(u64);
///
/// impl StateMachine for Sum {
///     type Command = u64;
///     type Response = u64;
///
///     fn apply(&mut self, _: Position, amount: &u64) -> u64 {
///         self.0 = self.0.saturating_add(*amount);
///         self.0
///     }
///     fn snapshot<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
///         self.0.encode(sink)
///     }
///     fn restore(&mut self, bytes: &[u8]) -> Result<(), Malformed> {
///         decode_all(bytes).map(|sum| self.0 = sum)
///     }
/// }
/// ```
pub trait StateMachine {
    /// What clients send.
    type Command: Clone + Eq + Hash + Debug + 'static;
    /// What clients receive for a command. Each client's last response is stored in its session, and so is
    /// part of snapshots.
    type Response: Clone + Eq + Hash + Debug + Codec;

    /// Whether the state measures how long something lasts, such as a lease, by the timestamps of entries.
    ///
    /// If so, no wall clock may make the time between two entries seem longer. While [`due`](Self::due) returns a command, timestamps
    /// then advance with monotonic time, and an outage of all members does not count. They rise to the wall clocks afterwards. A
    /// [`Council`](crate::council::Council) does that [with a steady clock](crate::council::Council::with_steady_clock).
    /// Leave it false for a state that needs the time of day.
    const MEASURES_TIME: bool = false;

    /// Whether the state never looks at timestamps. A [`Council`](crate::council::Council) then goes on while the wall clocks are behind
    /// its last timestamp, and accepts a proposal however late it arrives.
    const IGNORES_TIME: bool = false;

    /// Whether this type only stands for a state that the host owns. A replica then applies nothing to it: see
    /// [`Detached`](crate::replica::detached::Detached).
    #[doc(hidden)]
    const IS_DETACHED: bool = false;

    /// The same for a type of which only some values stand for such a state.
    #[doc(hidden)]
    #[inline]
    fn is_detached(&self) -> bool {
        Self::IS_DETACHED
    }

    /// Applies a committed command. An invalid command must get a response that says so; it cannot be refused
    /// any more, because it is in the log of every replica.
    fn apply(&mut self, at: Position, command: &Self::Command) -> Self::Response;

    /// Like [`apply`](Self::apply), with the client that sent the command. Override it if the effect of a command
    /// depends on the client. The client is authenticated in a Byzantine group and where
    /// [`Position::is_certified`] is true; elsewhere it is whatever the sender wrote.
    #[inline]
    fn apply_for(
        &mut self,
        client: ClientId,
        at: Position,
        command: &Self::Command,
    ) -> Self::Response {
        let _ = client;
        self.apply(at, command)
    }

    /// Like [`apply_for`](Self::apply_for), with the number that the client gave its request. A
    /// [`Council`](crate::council::Council) calls this one.
    fn apply_request(
        &mut self,
        (client, _): (ClientId, u64),
        at: Position,
        command: &Self::Command,
    ) -> Self::Response {
        self.apply_for(client, at, command)
    }

    /// Answers a command that only reads the state, for a client of a [`Member`](crate::member::Member) that sends it as a
    /// [query](crate::member::client#queries). `None` refuses it, so return that for each command that changes the state.
    ///
    /// Equal states must give equal answers. A client can also send the same value as a command, so [`apply`](Self::apply) must handle it.
    /// For certified queries a member applies each command to a clone too, so `apply` must then have no effect outside the state.
    fn answer_query(&self, _query: &Self::Command) -> Option<Self::Response> {
        None
    }

    /// Roughly how many bytes a command takes in a message. The limits in bytes use this. Override it for
    /// commands that own heap memory: a node takes a command above 16,000 bytes only if this returns at least half of its size.
    #[must_use]
    fn weight(_: &Self::Command) -> u64 {
        size_of::<Self::Command>() as u64
    }

    /// The no-op entry of a new leader has been committed. Requests that were in flight may have been
    /// delayed.
    fn leader_changed(&mut self, _: Position) {}

    /// A new group begins with this state, which is that of a former one at some time. The entries of the new group come
    /// after `at`. What the former group did after that time is undone, so a state that remembers its changes for watchers
    /// must let them begin anew.
    fn group_begins(&mut self, _: Index) {}

    /// A command that the leader should propose by itself once the group's time has passed the timestamp. In a
    /// Byzantine group every member applies it, before the first request with a later timestamp.
    fn due(&self) -> Option<(Stamp, Self::Command)> {
        None
    }

    /// Changes how much the state may hold, from this entry on. `room` counts what the state machine counts, such as leases.
    /// Returns whether that is possible.
    fn resize(&mut self, _room: usize) -> bool {
        false
    }

    /// Whether a command can only make the state smaller. While the state is larger than its limit, the group takes no command for which
    /// this returns `Some(false)`. A session keeps its last response, so that should be shorter than what such a command removes.
    ///
    /// With `None`, a [`Member`](crate::member::Member) applies the command to a clone, and takes it unless the clone has grown. A server
    /// guesses: it takes a command of at most 128 bytes, as long as there is room for a wrong guess. So answer for every command if
    /// `apply` has an effect outside the state, if clones share memory, or if the state has many MiB.
    #[must_use]
    fn shrinks_state(_: &Self::Command) -> Option<bool> {
        None
    }

    /// The limit to which the group has raised the bytes of its snapshots, or zero.
    #[doc(hidden)]
    #[inline]
    fn raised_limit(&self) -> u32 {
        0
    }

    /// By how many bytes commands may still grow the state. The responses in a snapshot take no more than that.
    #[doc(hidden)]
    #[inline]
    fn room_below_ceiling(&self) -> usize {
        usize::MAX
    }

    /// Whether a command that is due waits until the state is smaller.
    #[doc(hidden)]
    #[inline]
    fn waits_for_room(&self) -> bool {
        false
    }

    /// The members of the council that replicates this state, if the state itself decides them. A council executes
    /// nothing more once they are not its own members. Others ignore this.
    fn council(&self) -> Option<Members> {
        None
    }

    /// The [epoch](crate::council::Config::epoch) of the council that replicates this state, if a slot can get another owner. A council with
    /// another epoch has ended, although its slots are the same.
    #[doc(hidden)]
    fn council_epoch(&self) -> Option<u32> {
        None
    }

    /// Whether the next council must not know this client's last request, because the number has another owner there. A council asks when
    /// it ends.
    fn has_new_owner(&self, _client: ClientId) -> bool {
        false
    }

    /// How many entries a [`Council`](crate::council::Council) counts for this command, at least one. The command is applied at the last of them. A state
    /// machine that contains a [`Charter`](crate::group::Charter) passes this call on, because the commands of a batch need a number each.
    fn entries_taken_by(_command: &Self::Command) -> u64 {
        1
    }

    /// The [rules](crate::rules) by which the state applies commands. `None` if it has no rules number. A state machine that
    /// contains one with a number passes this call and the next four on to it.
    fn rules_number(&self) -> Option<RulesNumber> {
        None
    }

    /// Replaces the rules number. Call this only before the first command, or within [`apply`](Self::apply).
    fn set_rules_number(&mut self, _: RulesNumber) {}

    /// The command that raises the rules number to this one. It changes nothing if the number is as high already.
    #[must_use]
    fn raise_rules(_: RulesNumber) -> Option<Self::Command> {
        None
    }

    /// The rules number to which this command raises the state, if it is such a command.
    #[must_use]
    fn rules_raised_by(_: &Self::Command) -> Option<RulesNumber> {
        None
    }

    /// The lowest rules number whose programs can read this command. It must not enter a log that has a lower one.
    #[must_use]
    fn rules_needed_by(_: &Self::Command) -> RulesNumber {
        RulesNumber::FIRST
    }

    /// The version of the application in this program. Raise it in each release that has a new command, or applies one differently.
    /// The [`Member`](crate::member::Member)s of a group raise its version once all of them have this one.
    #[must_use]
    fn newest_version() -> u32 {
        1
    }

    /// The version of the application that the group has. It rises like the rules number, by a command that also raises that.
    fn group_version(&self) -> u32 {
        1
    }

    /// The group has this version from the present entry on. A [`Member`](crate::member::Member) says so when the version rises, and
    /// after each [`restore`](Self::restore).
    fn set_group_version(&mut self, _: u32) {}

    /// The lowest version whose programs can read this command. A group with a lower version refuses the command.
    #[must_use]
    fn command_version(_: &Self::Command) -> u32 {
        1
    }

    /// Whether the last command has left the state unusable. Its entry then counts as not applied, and the member stops.
    #[inline]
    fn has_failed(&self) -> bool {
        false
    }

    /// Writes the state. Equal states must write equal bytes.
    ///
    /// # Errors
    /// [`NoRoom`] if the sink is too small.
    fn snapshot<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom>;

    /// Replaces the state with the one that `bytes` encode.
    ///
    /// # Errors
    /// [`Malformed`] if they are not a valid state; then the state is unchanged.
    fn restore(&mut self, bytes: &[u8]) -> Result<(), Malformed>;
}
