//! The roster: the replicated list of a group's members, and how nodes join and leave.
//!
//! Raft identifies members by slot. The roster says which node has which slot. It is replicated
//! with the state: its [`Command`]s are log entries, every replica applies them, and snapshots
//! include it.
//!
//! **State**: a [`Member`] for each occupied slot: the node and its incarnation, its address, the
//! entry that gave it the slot, and whether it must leave.
//!
//! **Invariants**: an incarnation of a node has at most one slot; a slot is given again only after
//! it was vacated; a member that was told to leave cannot stay.
//!
//! The roster says who *should* belong to the group, and Raft's
//! [`Configuration`](crate::raft::Configuration) who *does*. At each heartbeat the leader takes the
//! next step from the configuration to the roster (see `plan`). The step depends only on these two
//! and on what the leader observes. So a step may be repeated, lost, or left to the next leader.
//!
//! **To join**:
//!
//! 1. The node asks any member, which names the leader.
//! 2. The leader gives it a slot ([`Command::Admit`]).
//! 3. The new member becomes a learner.
//! 4. The leader sends it the log, or a snapshot and then the log.
//! 5. When it keeps up, and the group has fewer voters than wanted, it becomes a voter. Otherwise
//!    it stays a learner and is a *spare*.
//!
//! **To leave**:
//!
//! 1. A [`Command::Dismiss`] marks the member as leaving.
//! 2. If it is the leader, it first transfers leadership. If no member takes over in time, the
//!    leader removes itself, and the remaining members elect another leader.
//! 3. If a spare keeps up, it replaces the leaving voter in one joint configuration change, so the
//!    group never gets smaller. Otherwise the leader removes the voter as soon as the remaining
//!    voters that are alive form a quorum.
//! 4. When all remaining members have that configuration on disk, the slot is vacated
//!    ([`Command::Vacate`]).
//!
//! **To replace a disk**: a node that lost its disk joins with a higher incarnation, as a new
//! member. The old incarnation leaves. The group must not take the two for the same member, because
//! the new one has forgotten what the old one promised (consul#405 shows what happens when nodes
//! are identified only by address).
//!
//! The only member that stays cannot be dismissed. If it has lost its disk, it never learns of a
//! removal, and no slot is vacated. So while it may not know the configuration, the last free slot
//! is kept for its replacement. If none is free, the replacement's first request vacates one, and
//! its second request gets it. The old incarnation may still take that slot for its former owner's,
//! so a host must drop all messages between two incarnations of one node.
//!
//! That needs a slot whose member the group can remove, and a founder's slot serves only if the host
//! [allows that](crate::replica::Replica::reuse_founders_slots). If such slots
//! are scarce, the leader dismisses the last member but one only when all others have left and the
//! last one answers. A learner does not wait for the others. A silent member is dismissed at once,
//! unless it is a founder and the last one is silent too and is no founder (`Replica::check_dismissal`).
//! A quiesced leader takes every member for one that answers, so a host should let a quiesced group
//! commit a command before it asks for such a dismissal.

mod plan;
#[cfg(test)]
mod tests;

pub use crate::unfit::Unfit;
pub use plan::Config;
pub(crate) use plan::Step;

use super::Address;
use crate::bounded::Map;
use crate::codec::{Codec, Malformed, NoRoom, Sink};
use crate::id::{Incarnation, Index, Members, NodeId, Slot};
use crate::limits::MOST;
use core::fmt;

/// The identity of a member: a node and its incarnation. A node that lost its disk gets a higher
/// incarnation and is a new member. (The incarnations of the failure detector are different: they
/// count the starts of the process.)
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
pub struct MemberId {
    /// The node.
    pub node: NodeId,
    /// Its incarnation: higher than every earlier one.
    pub incarnation: Incarnation,
}

impl fmt::Display for MemberId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "node {} (incarnation {})", self.node, self.incarnation)
    }
}

/// The former name of [`MemberId`].
#[deprecated(note = "renamed to `MemberId`")]
pub type Life = MemberId;

/// A member of the group: a node that has a slot.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Member {
    /// The identity of the member.
    pub life: MemberId,
    /// Its address.
    pub address: Address,
    /// The log entry that gave it the slot. Slot and entry together identify this member uniquely
    /// for all time.
    pub since: Index,
    /// Whether it must leave the group, or has left it.
    pub leaves: bool,
}

/// The former name of [`Member`].
#[deprecated(note = "renamed to `Member`")]
pub type Seat = Member;

/// A change of the roster, as a log entry. An invalid or outdated change has no effect.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
pub enum Command {
    /// Gives a node a slot. If this incarnation of the node has one already, only updates its
    /// address.
    Admit {
        /// The identity of the member.
        life: MemberId,
        /// Its address.
        address: Address,
        /// The slot.
        slot: Slot,
        /// The incarnation of the same node that it replaces, and that must leave.
        replaces: Option<Incarnation>,
    },
    /// Tells a member to leave.
    Dismiss(MemberId),
    /// Frees a slot after its member has left and all remaining members know.
    Vacate {
        /// The slot.
        slot: Slot,
        /// The entry that gave the slot to that member.
        since: Index,
    },
}

/// The list of members.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Roster {
    members: Map<Slot, Member, { MOST.members }>,
    /// The log entry that last changed the roster.
    changed: Index,
}

impl Roster {
    /// Creates an empty roster.
    #[must_use]
    pub(crate) const fn new() -> Self {
        Self { members: Map::new(), changed: Index::ZERO }
    }

    pub(crate) fn len(&self) -> usize {
        self.members.len()
    }

    /// The members with their slots, in order of the slots.
    pub fn members(&self) -> impl Iterator<Item = (Slot, &Member)> {
        self.members.iter().map(|(slot, member)| (*slot, member))
    }

    /// The member that has a slot.
    #[must_use]
    pub fn member(&self, slot: Slot) -> Option<&Member> {
        self.members.get(&slot)
    }

    /// The member with this identity, and its slot.
    #[must_use]
    pub fn find(&self, life: MemberId) -> Option<(Slot, &Member)> {
        self.members().find(|(_, member)| member.life == life)
    }

    /// The former name of [`members`](Self::members).
    #[deprecated(note = "renamed to `members`")]
    pub fn seats(&self) -> impl Iterator<Item = (Slot, &Member)> {
        self.members()
    }

    /// The former name of [`member`](Self::member).
    #[deprecated(note = "renamed to `member`")]
    #[must_use]
    pub fn seat(&self, slot: Slot) -> Option<&Member> {
        self.member(slot)
    }

    /// The former name of [`find`](Self::find).
    #[deprecated(note = "renamed to `find`")]
    #[must_use]
    pub fn seat_of(&self, life: MemberId) -> Option<(Slot, &Member)> {
        self.find(life)
    }

    /// The member with the highest incarnation of a node, and its slot.
    #[must_use]
    pub fn latest(&self, node: NodeId) -> Option<(Slot, &Member)> {
        self.members()
            .filter(|(_, member)| member.life.node == node)
            .max_by_key(|(_, member)| member.life)
    }

    /// Whether the roster has no members. Then it does not influence the configuration.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    /// The log entry that last changed the roster.
    #[must_use]
    pub const fn changed(&self) -> Index {
        self.changed
    }

    fn slots(&self, of: impl Fn(&Member) -> bool) -> Members {
        self.members().filter(|(_, member)| of(member)).map(|(slot, _)| slot).collect()
    }

    /// Checks whether a change is valid now.
    ///
    /// # Errors
    /// [`Unfit`] if it is not.
    pub fn check(&self, command: &Command) -> Result<(), Unfit> {
        match *command {
            Command::Admit { life, slot, replaces, .. } => {
                self.check_admission(life, slot, replaces)
            }
            Command::Dismiss(life) => {
                self.find(life).ok_or(Unfit::NotHere)?;
                let stays = |other: &Member| other.life != life && !other.leaves;
                let is_last = self.slots(stays).is_empty();
                if is_last { Err(Unfit::LastMember) } else { Ok(()) }
            }
            Command::Vacate { slot, since } => {
                let member =
                    self.member(slot).filter(|member| member.since == since && member.leaves);
                member.map(|_| ()).ok_or(Unfit::NotHere)
            }
        }
    }

    fn check_admission(
        &self,
        life: MemberId,
        slot: Slot,
        replaces: Option<Incarnation>,
    ) -> Result<(), Unfit> {
        match self.latest(life.node).map(|(_, member)| member) {
            Some(member) if member.life == life && member.leaves => return Err(Unfit::Leaves),
            Some(member) if member.life == life => return Ok(()),
            Some(member) if member.life > life => {
                return Err(Unfit::Outlived { by: member.life.incarnation });
            }
            // An incarnation that is leaving already need not be named.
            Some(member) if !member.leaves && replaces != Some(member.life.incarnation) => {
                return Err(Unfit::OtherLife { known: member.life.incarnation });
            }
            _ => {}
        }
        let is_free = slot.position() < MOST.members && self.member(slot).is_none();
        if is_free { Ok(()) } else { Err(Unfit::NoSeat) }
    }

    /// Applies a change from the log entry `at` if it is valid. Returns whether it was.
    pub(crate) fn apply(&mut self, at: Index, command: &Command) -> bool {
        if self.check(command).is_err() {
            return false;
        }
        match *command {
            Command::Admit { life, address, slot, .. } => {
                let current_slot = self.find(life).map(|(slot, _)| slot);
                if let Some(member) = current_slot.and_then(|slot| self.members.get_mut(&slot)) {
                    member.address = address;
                } else {
                    self.mark_leaving(|member| member.life.node == life.node);
                    let member = Member { life, address, since: at, leaves: false };
                    // There is room for a member in each slot, and this slot is free.
                    let _ = self.members.insert(slot, member);
                }
            }
            Command::Dismiss(life) => self.mark_leaving(|member| member.life == life),
            Command::Vacate { slot, .. } => {
                self.members.remove(&slot);
            }
        }
        self.changed = at;
        true
    }

    fn mark_leaving(&mut self, who: impl Fn(&Member) -> bool) {
        for slot in self.slots(who).iter() {
            if let Some(member) = self.members.get_mut(&slot) {
                member.leaves = true;
            }
        }
    }
}

crate::impl_codec!(struct MemberId { node, incarnation });

crate::impl_codec!(enum Command {
    0 => Admit { life, address, slot, replaces },
    1 => Dismiss(life),
    2 => Vacate { slot, since },
});

impl Codec for Roster {
    fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        self.changed.encode(sink)?;
        self.slots(|_| true).encode(sink)?;
        self.members().try_for_each(|(_, member)| {
            member.life.encode(sink)?;
            member.address.encode(sink)?;
            member.since.encode(sink)?;
            u8::from(member.leaves).encode(sink)
        })
    }

    fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        let mut roster = Self { members: Map::new(), changed: Index::decode(bytes)? };
        for slot in Members::decode(bytes)?.iter() {
            let life = MemberId::decode(bytes)?;
            let (address, since) = (Address::decode(bytes)?, Index::decode(bytes)?);
            let leaves = match u8::decode(bytes)? {
                0 => false,
                1 => true,
                _ => return Err(Malformed),
            };
            if roster.find(life).is_some() {
                return Err(Malformed);
            }
            let member = Member { life, address, since, leaves };
            roster.members.insert(slot, member).map_err(|_| Malformed)?;
        }
        Ok(roster)
    }
}
