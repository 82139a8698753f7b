//! The members of a group and their roles, and how these change (Ongaro's dissertation, chapter 4).
//!
//! **State:** a [`Configuration`] has the voters; the *outgoing* voters, who still vote while a change is in
//! progress; the learners; the outgoing voters that will be learners after the change; and the witnesses,
//! which are voters that store no payloads.
//!
//! **Transitions:** [`simple`](Configuration::simple) changes at most one voter, in one step.
//! [`enter_joint`](Configuration::enter_joint) begins a change of any size, during which both the old and the
//! new majority must agree, and [`leave_joint`](Configuration::leave_joint) ends it. These functions are
//! pure. They refuse every change after which two majorities might not overlap.
//!
//! **Invariants** ([`is_coherent`](Configuration::is_coherent)): there is a voter. No voter is also a
//! learner, but an outgoing voter may become one. A witness is a voter, and will not become a learner. Only a
//! joint configuration can have automatic leave.
//!
//! An outgoing voter that will become a learner is kept in the same set as the learners.
//!
//! This module only computes configurations. The Raft machine decides when one may be proposed, and from when
//! on it is used.

use crate::codec::{Codec, Malformed, NoRoom, Sink};
use crate::id::{Index, Members, Slot};
use crate::quorum::{self, Vote};
use core::fmt;

/// The members of a group and their roles.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
pub struct Configuration {
    voters: Members,
    outgoing: Members,
    /// Learners, and outgoing voters that will be learners.
    learning: Members,
    witnesses: Members,
    auto_leave: bool,
}

/// A change of one member's role.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
pub enum Change {
    /// Make the member a voter, whatever its role was.
    AddVoter(Slot),
    /// Make the member a learner. A voter is demoted.
    AddLearner(Slot),
    /// Make the member a witness: a voter that stores no payloads.
    AddWitness(Slot),
    /// Remove the member. A slot that is not in the group stays out of it.
    Remove(Slot),
}

impl Change {
    /// The slot that changes.
    #[must_use]
    pub const fn slot(self) -> Slot {
        match self {
            Self::AddVoter(slot)
            | Self::AddLearner(slot)
            | Self::AddWitness(slot)
            | Self::Remove(slot) => slot,
        }
    }
}

/// Why a configuration refuses a change. The configuration is unchanged.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
pub enum Unchangeable {
    /// It is already joint: leave that first.
    Joint,
    /// It is not joint, so there is nothing to leave.
    NotJoint,
    /// It has no voters, so the old and the new majority might not overlap: begin with a simple change.
    NobodyVotes,
    /// It would have no voters.
    NobodyWouldVote,
    /// More than one voter would change at once: enter a joint configuration.
    SeveralVoters,
    /// The slot number is too high: use one below [`Members::MOST`].
    NoSuchSlot(Slot),
    /// The member is a witness and cannot begin to store payloads: remove it first.
    Witness(Slot),
    /// The member stores payloads that others rely on, and cannot become a witness: remove it first.
    NoWitness(Slot),
}

impl fmt::Display for Unchangeable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Joint => f.write_str("the configuration is joint already; leave that first"),
            Self::NotJoint => {
                f.write_str("the configuration is not joint; there is nothing to leave")
            }
            Self::NobodyVotes => {
                f.write_str("nobody votes yet; add a voter by a simple change first")
            }
            Self::NobodyWouldVote => f.write_str("nobody would vote any more; keep a voter"),
            Self::SeveralVoters => {
                f.write_str("more than one voter would change; enter a joint configuration")
            }
            Self::NoSuchSlot(slot) => {
                write!(f, "there is no slot {slot}; take one below {}", Members::MOST)
            }
            Self::Witness(slot) => {
                write!(f, "slot {slot} is a witness and has no payloads; remove it first")
            }
            Self::NoWitness(slot) => {
                write!(f, "slot {slot} keeps payloads that others count on; remove it first")
            }
        }
    }
}

impl core::error::Error for Unchangeable {}

impl Configuration {
    /// The configuration with these voters and no other members.
    #[must_use]
    pub const fn of(voters: Members) -> Self {
        Self {
            voters,
            outgoing: Members::NONE,
            learning: Members::NONE,
            witnesses: Members::NONE,
            auto_leave: false,
        }
    }

    /// The voters. A majority of them is needed for every decision.
    #[must_use]
    pub const fn voters(&self) -> Members {
        self.voters
    }

    /// The outgoing voters. While the configuration is joint, a majority of them is needed as well. Otherwise
    /// empty.
    #[must_use]
    pub const fn outgoing(&self) -> Members {
        self.outgoing
    }

    /// The learners: they receive the log and do not vote.
    #[must_use]
    pub const fn learners(&self) -> Members {
        self.learning.minus(self.outgoing)
    }

    /// The outgoing voters that will be learners after the change.
    #[must_use]
    pub const fn learners_next(&self) -> Members {
        self.learning.shared(self.outgoing)
    }

    /// The voters, incoming or outgoing, that store the log without its payloads, and so are never leaders.
    #[must_use]
    pub const fn witnesses(&self) -> Members {
        self.witnesses
    }

    /// Whether the leader leaves the joint configuration automatically, as soon as it may.
    #[must_use]
    pub const fn leaves_by_itself(&self) -> bool {
        self.auto_leave
    }

    /// Whether the configuration is joint, so that two majorities are needed.
    #[must_use]
    pub const fn is_joint(&self) -> bool {
        !self.outgoing.is_empty()
    }

    /// All voters, incoming and outgoing.
    #[must_use]
    pub const fn electorate(&self) -> Members {
        self.voters.and(self.outgoing)
    }

    /// All members: everyone who receives the log.
    #[must_use]
    pub const fn members(&self) -> Members {
        self.electorate().and(self.learning)
    }

    const fn halves(&self) -> [Members; 2] {
        [self.voters, self.outgoing]
    }

    /// The highest value that the needed majorities have reached. None without voters.
    #[must_use]
    pub fn reached<T: Copy + Ord>(&self, value: impl Fn(Slot) -> T) -> Option<T> {
        quorum::joint::reached(self.halves(), value)
    }

    /// The highest index up to which the needed majorities hold the log.
    #[must_use]
    pub fn committed(&self, acked: impl Fn(Slot) -> Option<Index>) -> Index {
        quorum::joint::committed(self.halves(), acked)
    }

    /// Whether these members include the needed majorities.
    pub(super) fn has_quorum_in(&self, members: Members) -> bool {
        self.halves().into_iter().all(|voters| quorum::majority::is_in(voters, members))
    }

    /// The result of a vote so far.
    #[must_use]
    pub fn vote(&self, says: impl Fn(Slot) -> Option<bool>) -> Vote {
        quorum::joint::vote(self.halves(), says)
    }

    /// Whether every invariant holds. Configurations from outside must be checked with this.
    #[must_use]
    pub const fn is_coherent(&self) -> bool {
        let Self { voters, outgoing, learning, witnesses, auto_leave } = *self;
        !voters.is_empty()
            && learning.shared(voters).is_empty()
            && witnesses.minus(voters.and(outgoing)).is_empty()
            && witnesses.shared(learning).is_empty()
            && (!auto_leave || !outgoing.is_empty())
    }

    /// Changes at most one voter, and any number of learners, in one step. The old and the new majority
    /// always overlap (dissertation 4.2).
    ///
    /// # Errors
    /// [`Unchangeable`].
    pub fn simple(&self, changes: &[Change]) -> Result<Self, Unchangeable> {
        if self.is_joint() {
            return Err(Unchangeable::Joint);
        }
        let next = self.changed(changes)?;
        let (gone, new) = (self.voters.minus(next.voters), next.voters.minus(self.voters));
        if gone.and(new).len() > 1 {
            return Err(Unchangeable::SeveralVoters);
        }
        Ok(next)
    }

    /// Begins a change of any size. Until it is left, majorities of the old and of the new voters must both
    /// agree (dissertation 4.3).
    ///
    /// # Errors
    /// [`Unchangeable`].
    pub fn enter_joint(&self, auto_leave: bool, changes: &[Change]) -> Result<Self, Unchangeable> {
        if self.is_joint() {
            return Err(Unchangeable::Joint);
        }
        if self.voters.is_empty() {
            return Err(Unchangeable::NobodyVotes);
        }
        Self { outgoing: self.voters, auto_leave, ..*self }.changed(changes)
    }

    /// Ends a joint configuration. A member that is only an outgoing voter becomes a learner if that was
    /// requested, and otherwise leaves the group.
    ///
    /// # Errors
    /// [`Unchangeable::NotJoint`].
    pub fn leave_joint(&self) -> Result<Self, Unchangeable> {
        if !self.is_joint() {
            return Err(Unchangeable::NotJoint);
        }
        let (voters, learning) = (self.voters, self.learning);
        Ok(Self { learning, witnesses: self.witnesses.shared(voters), ..Self::of(voters) })
    }

    /// Whether one of the three transitions leads from this configuration to `other`.
    #[must_use]
    pub fn leads_to(&self, other: &Self) -> bool {
        if self.is_joint() {
            return self.leave_joint() == Ok(*other);
        }
        let (gone, new) = (self.voters.minus(other.voters), other.voters.minus(self.voters));
        let is_joint = other.outgoing == self.voters && !self.voters.is_empty();
        let is_simple = !other.is_joint() && gone.and(new).len() <= 1;
        (is_joint || is_simple) && other.is_coherent() && other.keeps_payloads_as(self).is_ok()
    }

    /// The configuration after these changes, applied in order.
    fn changed(&self, changes: &[Change]) -> Result<Self, Unchangeable> {
        let mut next = *self;
        for change in changes {
            let slot = change.slot();
            if Members::only(slot).is_empty() {
                return Err(Unchangeable::NoSuchSlot(slot));
            }
            next.clear_role(slot);
            if !matches!(change, Change::Remove(_)) {
                next.witnesses = next.witnesses.without(slot);
            }
            match change {
                Change::AddVoter(_) => next.voters = next.voters.with(slot),
                Change::AddWitness(_) => {
                    next.voters = next.voters.with(slot);
                    next.witnesses = next.witnesses.with(slot);
                }
                Change::AddLearner(_) => next.learning = next.learning.with(slot),
                Change::Remove(_) => {}
            }
        }
        if next.voters.is_empty() {
            return Err(Unchangeable::NobodyWouldVote);
        }
        next.keeps_payloads_as(self)?;
        Ok(next)
    }

    /// Refuses a change in which a remaining member begins or stops storing payloads.
    fn keeps_payloads_as(&self, before: &Self) -> Result<(), Unchangeable> {
        let stays = before.members().shared(self.members());
        let begins = before.witnesses.minus(self.witnesses).shared(stays);
        let ceases = self.witnesses.minus(before.witnesses).shared(stays);
        match (begins.iter().next(), ceases.iter().next()) {
            (Some(slot), _) => Err(Unchangeable::Witness(slot)),
            (_, Some(slot)) => Err(Unchangeable::NoWitness(slot)),
            (None, None) => Ok(()),
        }
    }

    /// Removes a slot from every role except outgoing voter.
    const fn clear_role(&mut self, slot: Slot) {
        self.voters = self.voters.without(slot);
        self.learning = self.learning.without(slot);
        if !self.outgoing.contains(slot) {
            self.witnesses = self.witnesses.without(slot);
        }
    }
}

/// For example `(1 2 3)&&(1 2) learners (4)`: the voters, the outgoing voters, then the other roles.
impl fmt::Display for Configuration {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let list = |f: &mut fmt::Formatter<'_>, before: &str, set: Members| {
            for (place, slot) in set.iter().enumerate() {
                write!(f, "{}{slot}", if place == 0 { before } else { " " })?;
            }
            if set.is_empty() { Ok(()) } else { f.write_str(")") }
        };
        list(f, "(", self.voters)?;
        list(f, "&&(", self.outgoing)?;
        list(f, " learners (", self.learners())?;
        list(f, " learners next (", self.learners_next())?;
        list(f, " witnesses (", self.witnesses)?;
        f.write_str(if self.auto_leave { " autoleave" } else { "" })
    }
}

impl Codec for Configuration {
    fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        for set in [self.voters, self.outgoing, self.learning, self.witnesses] {
            set.encode(sink)?;
        }
        u8::from(self.auto_leave).encode(sink)
    }
    fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        let configuration = Self {
            voters: Codec::decode(bytes)?,
            outgoing: Codec::decode(bytes)?,
            learning: Codec::decode(bytes)?,
            witnesses: Codec::decode(bytes)?,
            auto_leave: match u8::decode(bytes)? {
                0 => false,
                1 => true,
                _ => return Err(Malformed),
            },
        };
        if configuration.is_coherent() { Ok(configuration) } else { Err(Malformed) }
    }
}

#[cfg(test)]
mod tests;
