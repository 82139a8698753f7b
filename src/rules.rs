//! The rules number: which version of its commands' meaning a state applies.
//!
//! A correction that changes what a command does must not change the past, and must not make the replicas of two
//! programs differ. So a state keeps a [`RulesNumber`], and applies every command by the rules of that number. A command
//! in the log raises the number. The commands before it are applied by the old rules, for ever.
//!
//! | number | rules |
//! |---|---|
//! | 1 | Those of version 0.1.0. A snapshot without a number has these. |
//! | 2 | No normal command frees a lease that a critical one has granted, and a migration can name its token: see [`custody`](crate::lease::custody). Members report before the council has ordered a critical command. A snapshot contains the number, so version 0.1.0 refuses it. |
//! | 3 | The clients of a group with Raft and PBFT, and their holders, are part of its state: see [`Clients`](crate::group::Clients). The guard time of its leases is twice as long. A [document](crate::crdt) takes a merge whole or not at all, and has a limit of its own; its snapshot contains its removals. |
//! | 4 | The members of a group with Raft and PBFT, with their keys and addresses, are part of its state once the operator has named them: see [`Seat`](crate::group::Seat). |
//! | 5 | In a cluster of `quorate-host`, a new group is founded by the present nodes, also by those that have replaced others. No state of this crate changes. |
//! | 6 | The directory of such a cluster lists its nodes, and which of them have each group. Its councils accept requests that share a signature. In a group with Raft and PBFT, the limit of uncommitted entries counts proposals, and a [report](crate::group::Report) may have gaps. |
//! | 7 | A group with Raft and PBFT that has used all its [seats](crate::group::Seat) gives those of former members again. If too many of its members are [in doubt](crate::group::Group::with_time_in_doubt) about an outage, that does not count. The directory of a cluster of such groups does so for its nodes, and can cancel a move. A group with Raft alone can [reuse its founders' slots](crate::replica::Replica::reuse_founders_slots). An opening appoints the leader, and a request may be a [batch](crate::group::Decree::Batch). The directory of either kind of cluster can begin one lost group anew. That of a hybrid cluster also keeps the clients of all groups, and changes the addresses of nodes. Once it has these rules, the votes of all other groups on a node may share a signature. |
//! | 8 | A [`Member`](crate::member::Member) stops before a normal command that it cannot read, and its snapshot contains the version of the application and a raised limit of the state. A replica with [a reserve](crate::replica::Replica::with_reserve) leaves old responses out of its snapshots. A hybrid group of `quorate-host` compares a due critical command by its sorted bytes. A node that is added to a group with Raft and PBFT can be [pending](crate::group::Charter::pending) until it runs. Such a group refuses a critical command while those that wait fill eight openings, and hashes a leader's entries in blocks. An opening of `Member`s may have the bytes of 64 frames. A large state has [a longer log](crate::replica::Replica#the-length-of-the-log). |
//!
//! Rules 1 to 7 are released, and never change. All changes until the next release share the number 8.
//!
//! [`Custody`](crate::lease::Custody), [`Data`](crate::data::Data) and [`Charter`](crate::group::Charter) have a number.
//!
//! **What a host must do.** [`Member`](crate::member::Member) and the hosts in `quorate-host` do all of this.
//!
//! 1. Begin every replica of a log with the same number, also after a restart.
//! 2. Submit [`raise_rules`](crate::StateMachine::raise_rules) only when the programs of all members know the number.
//!    A program cannot decode a number above its [`RulesNumber::NEWEST`], so it never applies a command by the wrong rules.
//! 3. Refuse a client's command for which [`rules_raised_by`](crate::StateMachine::rules_raised_by) returns a number.
//!    Check the [commands inside a decree](crate::group::Decree::critical_commands) too.
//! 4. Let no command into a log whose number is below [`rules_needed_by`](crate::StateMachine::rules_needed_by).
//!
//! ```
//! use quorate::data::{Command, Data};
//! use quorate::rules::RulesNumber;
//! use quorate::{Position, StateMachine, hlc::Stamp, id::EntryId};
//!
//! let mut data = Data::with_rules(RulesNumber::FIRST);
//! let at = Position { entry: EntryId::ZERO, stamp: Stamp::ZERO };
//! data.apply(at, &Command::RaiseRules { to: RulesNumber::NEWEST });
//! assert_eq!(data.rules_number(), Some(RulesNumber::NEWEST));
//! ```

pub(crate) mod agreement;
mod edition;

use crate::codec::{Codec, Malformed, NoRoom, Sink};
use crate::id::ClientId;
use core::fmt;

/// The client in whose name the members of a group raise its rules number. No other client may use this ID.
pub const RAISER: ClientId = ClientId::new(u64::from_be_bytes(*b"quorules"));

/// When a member agrees to raise the rules number of its group, and the version of its application. After the raise, older programs
/// refuse the member's files.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
#[non_exhaustive]
pub enum Policy {
    /// Once the programs of all members know the newer ones.
    #[default]
    Raise,
    /// Never, so that every member can return to an older program.
    Keep,
    /// Once the programs of a quorum know the newer ones, for a group in which a member stays silent. A member with an
    /// older program cannot follow the log from then on. Where members may lie, `f + 1` members need this policy.
    Force,
}

/// A rules number that this program knows. See [the module](self).
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct RulesNumber(u8);

impl RulesNumber {
    /// The rules of version 0.1.0.
    pub const FIRST: Self = Self(1);
    /// The rules that followed them.
    pub(crate) const SECOND: Self = Self(2);
    /// The rules with which a group lists its clients.
    pub(crate) const THIRD: Self = Self(3);
    /// The rules with which a group lists its members.
    pub(crate) const FOURTH: Self = Self(4);
    /// The rules with which a report shows whole proposals.
    pub(crate) const SIXTH: Self = Self(6);
    /// The rules with which a group gives its seats again.
    pub(crate) const SEVENTH: Self = Self(7);
    /// The rules with which a [`Member`](crate::member::Member) skips no command.
    pub(crate) const EIGHTH: Self = Self(8);
    /// The newest rules that this program knows. A later version may have a higher number here, so store the number with
    /// which a log begins.
    pub const NEWEST: Self = Self(8);

    /// The rules of this number. `None` if this program does not know them.
    #[must_use]
    pub const fn new(number: u8) -> Option<Self> {
        if Self::FIRST.0 <= number && number <= Self::NEWEST.0 { Some(Self(number)) } else { None }
    }

    /// Returns the number.
    #[must_use]
    pub const fn number(self) -> u8 {
        self.0
    }

    /// Ends a snapshot with this number. [`FIRST`](Self::FIRST) takes no bytes, so that version 0.1.0 writes the same snapshot.
    ///
    /// # Errors
    /// [`NoRoom`] if the sink is full.
    pub fn encode_at_end<S: Sink + ?Sized>(self, sink: &mut S) -> Result<(), NoRoom> {
        if self == Self::FIRST { Ok(()) } else { self.encode(sink) }
    }

    /// Reads what [`encode_at_end`](Self::encode_at_end) has written, from all that is left of a snapshot.
    ///
    /// # Errors
    /// [`Malformed`] if `rest` is anything else, or a number that this program does not know.
    pub fn decode_at_end(rest: &[u8]) -> Result<Self, Malformed> {
        match *rest {
            [] => Ok(Self::FIRST),
            [number] => Self::new(number).filter(|it| *it > Self::FIRST).ok_or(Malformed),
            _ => Err(Malformed),
        }
    }
}

impl Default for RulesNumber {
    /// [`FIRST`](Self::FIRST), the number of a state that names none.
    fn default() -> Self {
        Self::FIRST
    }
}

impl fmt::Display for RulesNumber {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl Codec for RulesNumber {
    fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        self.0.encode(sink)
    }

    fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        Self::new(u8::decode(bytes)?).ok_or(Malformed)
    }
}

#[cfg(feature = "serde")]
impl serde::Serialize for RulesNumber {
    fn serialize<S: serde::Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_u8(self.0)
    }
}

#[cfg(feature = "serde")]
impl<'de> serde::Deserialize<'de> for RulesNumber {
    fn deserialize<D: serde::Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let unknown = || serde::de::Error::custom("the rules are those of a newer program");
        Self::new(u8::deserialize(from)?).ok_or_else(unknown)
    }
}

#[cfg(feature = "arbitrary")]
impl<'a> arbitrary::Arbitrary<'a> for RulesNumber {
    fn arbitrary(from: &mut arbitrary::Unstructured<'a>) -> arbitrary::Result<Self> {
        from.int_in_range(Self::FIRST.0..=Self::NEWEST.0).map(Self)
    }
}
