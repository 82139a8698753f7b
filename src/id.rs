//! Identifiers. Each kind of number has a type of its own, so that one cannot be passed for another.

use core::fmt;

macro_rules! number {
    ($(#[$doc:meta])* $name:ident) => {
        $(#[$doc])*
        #[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
        #[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
        #[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
        #[cfg_attr(feature = "defmt", derive(defmt::Format))]
        pub struct $name(u64);

        impl $name {
            /// The number zero, which identifies nothing.
            pub const ZERO: Self = Self(0);

            /// Makes an identifier from its number.
            #[must_use]
            pub const fn new(number: u64) -> Self {
                Self(number)
            }

            /// Returns the number.
            #[must_use]
            pub const fn number(self) -> u64 {
                self.0
            }
        }

        impl fmt::Display for $name {
            fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                self.0.fmt(f)
            }
        }
    };
}

number! {
    /// A node. It has the same number in every group that it belongs to.
    ///
    /// ```
    /// # use quorate::id::NodeId;
    /// assert_eq!(NodeId::new(2).number(), 2); // The node with `id = 2`.
    /// ```
    NodeId
}
number! {
    /// A consensus group. Frames carry it, so that messages of one group never reach another.
    GroupId
}
number! {
    /// A client: a random number that it draws itself and that no other client has drawn.
    ///
    /// ```
    /// # use quorate::{id::ClientId, replica::Request};
    /// # let random = 0x9e37_79b9_7f4a_7c15;
    /// let open = Request::<u64>::Open { client: ClientId::new(random) };
    /// ```
    ClientId
}
number! {
    /// The incarnation of a node: higher than every earlier one of the same node. For the failure detector
    /// and gossip, a new one begins with every start of the node, and when the node refutes a suspicion. For
    /// the roster, a new one begins when the node gets a new disk. The number is a count of starts that is
    /// kept on disk, or the wall-clock second of the start.
    Incarnation
}
number! {
    /// A position in the log. The first entry has index 1.
    Index
}
number! {
    /// A term: `epoch << 32 | count`. Within an epoch the count rises from 1. A switch to another protocol
    /// begins the next epoch, so entry identities never repeat across the switch.
    Term
}

number! {
    /// A view of a Byzantine group: the period in which one member is the primary. The first view is 0.
    View
}

impl View {
    /// The view that follows; saturates.
    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }
}

/// A cryptographic hash of some bytes. The host computes it; the machines only compare it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
pub struct Digest([u8; 32]);

impl Digest {
    /// The null digest. No bytes are expected to have it.
    pub const NULL: Self = Self([0; 32]);

    /// A digest with these bytes.
    #[must_use]
    pub const fn new(bytes: [u8; 32]) -> Self {
        Self(bytes)
    }

    /// The bytes of the digest.
    #[must_use]
    pub const fn bytes(&self) -> &[u8; 32] {
        &self.0
    }
}

impl fmt::Debug for Digest {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.iter().take(4).try_for_each(|byte| write!(f, "{byte:02x}"))
    }
}

impl Incarnation {
    /// The highest incarnation. A node that has reached it can refute no further suspicion.
    pub const MAX: Self = Self(u64::MAX);

    /// How far ahead of the last known incarnation a new one may be: 136 years of seconds. Without this
    /// limit, one corrupted number would make all later incarnations look outdated.
    pub const FURTHEST: u64 = 1 << 32;

    /// Whether this incarnation is plausible for a node whose last known one is `known`. If that is zero, any
    /// is.
    #[must_use]
    pub const fn may_follow(self, known: Self) -> bool {
        known.0 == 0 || self.0.saturating_sub(known.0) <= Self::FURTHEST
    }

    /// The next incarnation; saturates.
    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }
}

impl Index {
    /// The highest index. No entry has it.
    pub const MAX: Self = Self(u64::MAX);

    /// The next index; saturates.
    #[must_use]
    pub const fn next(self) -> Self {
        Self(self.0.saturating_add(1))
    }

    /// The previous index; zero stays zero.
    #[must_use]
    pub const fn previous(self) -> Self {
        Self(self.0.saturating_sub(1))
    }

    /// The index `count` higher; saturates.
    #[must_use]
    pub const fn plus(self, count: u64) -> Self {
        Self(self.0.saturating_add(count))
    }

    /// How many entries there are after `start`, up to and including this index.
    #[must_use]
    pub const fn above(self, start: Self) -> u64 {
        self.0.saturating_sub(start.0)
    }
}

impl Term {
    /// The epoch that this term belongs to.
    #[must_use]
    pub const fn epoch(self) -> u32 {
        (self.0 >> 32) as u32
    }

    /// The first term of an epoch. No leader has it: entries of this term were ordered by PBFT.
    #[must_use]
    pub const fn of_epoch(epoch: u32) -> Self {
        Self((epoch as u64) << 32)
    }

    /// Whether entries of this term were ordered by PBFT: it is the first term of an epoch after the first.
    #[must_use]
    pub const fn is_certified(self) -> bool {
        self.0 > 0 && self.0.trailing_zeros() >= 32
    }

    /// The next term within the epoch, or none after the epoch's last term.
    #[must_use]
    pub const fn next(self) -> Option<Self> {
        if self.0 & 0xffff_ffff == 0xffff_ffff { None } else { Some(Self(self.0.wrapping_add(1))) }
    }
}

/// The identity of a log entry. Two entries with the same identity are the same entry.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
#[cfg_attr(feature = "defmt", derive(defmt::Format))]
pub struct EntryId {
    /// The term of the leader that made the entry.
    pub term: Term,
    /// The entry's index.
    pub index: Index,
}

impl EntryId {
    /// The position before the first entry.
    pub const ZERO: Self = Self { term: Term::ZERO, index: Index::ZERO };

    /// The identity of the entry of `term` at `index`.
    #[must_use]
    pub const fn new(term: Term, index: Index) -> Self {
        Self { term, index }
    }
}

impl fmt::Display for EntryId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}@{}", self.index, self.term)
    }
}

/// A member's slot in its group: a small number that the configuration assigns.
///
/// ```
/// # use quorate::id::Slot;
/// let addresses = ["10.0.0.1:7000", "10.0.0.2:7000"];
/// assert_eq!(addresses[Slot::new(1).position()], "10.0.0.2:7000");
/// ```
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
#[cfg_attr(feature = "defmt", derive(defmt::Format))]
pub struct Slot(u8);

impl Slot {
    /// The slot with that number. A group uses numbers below [`Members::MOST`].
    #[must_use]
    pub const fn new(number: u8) -> Self {
        Self(number)
    }

    /// The slot's number.
    #[must_use]
    pub const fn number(self) -> u8 {
        self.0
    }

    /// The slot's number as an index into a list.
    #[must_use]
    pub const fn position(self) -> usize {
        self.0 as usize
    }
}

impl fmt::Display for Slot {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

/// A set of slots, as a bit mask.
///
/// ```
/// # use quorate::id::{Members, Slot};
/// let others = Members::first(3).without(Slot::new(1));
/// assert!(others.iter().eq([Slot::new(0), Slot::new(2)]));
/// ```
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
pub struct Members(u32);

impl Members {
    /// The empty set.
    pub const NONE: Self = Self(0);

    /// The largest number of members in a set. No set contains a slot with this number or a higher one.
    pub const MOST: usize = 32;

    const fn bit(slot: Slot) -> u32 {
        match 1_u32.checked_shl(slot.0 as u32) {
            Some(bit) => bit,
            None => 0,
        }
    }

    /// The set with this slot only.
    #[must_use]
    pub const fn only(slot: Slot) -> Self {
        Self(Self::bit(slot))
    }

    /// The first `count` slots.
    #[must_use]
    pub const fn first(count: usize) -> Self {
        if count >= Self::MOST { Self(u32::MAX) } else { Self((1_u32 << count).wrapping_sub(1)) }
    }

    /// Whether the slot is in the set.
    #[must_use]
    pub const fn contains(self, slot: Slot) -> bool {
        self.0 & Self::bit(slot) != 0
    }

    /// The set with the slot.
    #[must_use]
    pub const fn with(self, slot: Slot) -> Self {
        Self(self.0 | Self::bit(slot))
    }

    /// The set without the slot.
    #[must_use]
    pub const fn without(self, slot: Slot) -> Self {
        Self(self.0 & !Self::bit(slot))
    }

    /// The union of both sets.
    #[must_use]
    pub const fn and(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    /// The intersection of both sets.
    #[must_use]
    pub const fn shared(self, other: Self) -> Self {
        Self(self.0 & other.0)
    }

    /// The slots of this set that are not in the other.
    #[must_use]
    pub const fn minus(self, other: Self) -> Self {
        Self(self.0 & !other.0)
    }

    /// The set as a bit mask: slot n is the bit of value 2^n.
    #[must_use]
    pub const fn bits(self) -> u32 {
        self.0
    }

    /// The set with this bit mask.
    #[must_use]
    pub const fn from_bits(bits: u32) -> Self {
        Self(bits)
    }

    /// The number of slots in the set.
    #[must_use]
    pub const fn len(self) -> usize {
        self.0.count_ones() as usize
    }

    /// Whether the set is empty.
    #[must_use]
    pub const fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// The slots in ascending order.
    pub fn iter(self) -> impl Iterator<Item = Slot> + Clone {
        let mut remaining = self.0;
        core::iter::from_fn(move || {
            if remaining == 0 {
                return None;
            }
            let lowest = u8::try_from(remaining.trailing_zeros()).ok()?;
            remaining &= remaining.wrapping_sub(1);
            Some(Slot(lowest))
        })
    }
}

impl FromIterator<Slot> for Members {
    fn from_iter<I: IntoIterator<Item = Slot>>(slots: I) -> Self {
        slots.into_iter().fold(Self::NONE, Self::with)
    }
}

impl fmt::Debug for Members {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.iter().map(|slot| slot.0)).finish()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slot_beyond_the_highest_is_in_no_set() {
        for number in 32..=u8::MAX {
            assert!(Members::only(Slot::new(number)).is_empty());
            assert!(!Members::first(32).contains(Slot::new(number)));
        }
    }

    #[test]
    fn sets_list_their_slots_in_order() {
        let set: Members = [31, 0, 7].into_iter().map(Slot::new).collect();
        let listed: [u8; 3] = core::array::from_fn(|i| set.iter().nth(i).unwrap().number());
        assert_eq!(listed, [0, 7, 31]);
        assert_eq!(std::format!("{set:?}"), "{0, 7, 31}");
        assert_eq!(set.with(Slot::new(7)), set, "adding a slot twice changes nothing");
        assert_eq!(set.without(Slot::new(7)).len(), 2);
        assert_eq!(Members::first(3).iter().count(), 3);
    }

    #[test]
    fn the_last_term_of_an_epoch_has_no_successor() {
        let last = Term::new((3 << 32) | 0xffff_ffff);
        assert_eq!(last.next(), None);
        assert_eq!(Term::new(3 << 32).next(), Some(Term::new((3 << 32) | 1)));
        assert_eq!(last.epoch(), 3);
    }
}
