//! The nodes that are or were members, as the charter lists them.

use super::opening::{decode_list, encode_list};
use crate::bounded::List;
use crate::codec::{Codec, Malformed, NoRoom, Sink};
use crate::id::{Digest, Members, NodeId, Slot};
use crate::limits::MOST;

/// The most bytes of an address: the longest host name with a port. Members with a short log have room for IPv4 with a port.
const ADDRESS: usize = if MOST.entries < 8 * 256 { 21 } else { 259 };

/// The nodes that are or were members. The place of a node in the list is its slot. The ids ascend until the list is full.
pub type Seats = List<Seat, { MOST.members }>;

/// The node that has a slot, in a group with [rules](crate::rules) 4.
///
/// Only the operator lists nodes, with [`Decree::Seat`](super::Decree::Seat). A member's entry never changes, so within a generation a
/// slot means one node and one key (C22). With rules 7, a new member takes the entry of a former one once the list is full. Its id is above
/// all others, or that of the entry. It inherits nothing: each generation signs under its own number, and the council forgets the
/// slot's sessions.
///
/// ```
/// use quorate::{group::Seat, id::NodeId};
///
/// let seat = Seat::new(NodeId::new(5), [7; 32], ["10.0.0.5:7001", "10.0.0.5:7101"]).unwrap();
/// assert_eq!(seat.addresses()[1], "10.0.0.5:7101");
/// ```
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
#[non_exhaustive]
pub struct Seat {
    /// The node.
    pub node: NodeId,
    /// Its public key. It means nothing if the node was no member when it was listed.
    pub key: [u8; 32],
    addresses: [List<u8, ADDRESS>; 2],
}

impl Seat {
    /// A node with its address for normal commands, and that of its member of the council. `None` if one is too long.
    #[must_use]
    pub fn new(node: NodeId, key: [u8; 32], addresses: [&str; 2]) -> Option<Self> {
        let mut seat = Self { node, key, addresses: [List::new(), List::new()] };
        for (list, text) in seat.addresses.iter_mut().zip(addresses) {
            list.extend(text.as_bytes()).ok()?;
        }
        Some(seat)
    }

    /// The addresses, in the order of [`new`](Self::new).
    #[must_use]
    pub fn addresses(&self) -> [&str; 2] {
        self.addresses.each_ref().map(|it| core::str::from_utf8(it).unwrap_or_default())
    }
}

/// The list after the operator has named `named`, if it suits a change from the `present` members to the `next` ones.
pub(super) fn extended(
    listed: &Seats,
    named: &Seats,
    present: Members,
    next: Members,
    reuses_from: Option<usize>,
) -> Option<Seats> {
    let mut all = listed.clone();
    let mut highest = listed.iter().map(|it| it.node).max();
    let mut is_new = |seat: &Seat| highest.replace(seat.node) < Some(seat.node);
    for seat in named.get(listed.len()..).unwrap_or_default() {
        is_new(seat).then(|| all.push(seat.clone()).ok())??;
    }
    let may_reuse = reuses_from.is_some_and(|count| all.len() >= count);
    for place in next.minus(present).iter().map(Slot::position).filter(|it| *it < listed.len()) {
        let (former, seat) = (all.get_mut(place)?, named.get(place)?);
        (may_reuse && (seat.node == former.node || is_new(seat)))
            .then(|| former.clone_from(seat))?;
    }
    let key_of = |slot: Slot| all.get(slot.position()).map(|it| it.key);
    let has_own_key = |slot: Slot| {
        key_of(slot).is_some()
            && present.and(next).without(slot).iter().all(|other| key_of(other) != key_of(slot))
    };
    let is_sound = all.iter().zip(named.iter()).all(|(one, other)| one.node == other.node)
        && present.and(next).iter().all(has_own_key);
    is_sound.then_some(all)
}

impl Codec for Seat {
    fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        (self.node, Digest::new(self.key)).encode(sink)?;
        self.addresses.iter().try_for_each(|it| encode_list(it, sink))
    }

    fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        let (node, key): (_, Digest) = Codec::decode(bytes)?;
        Ok(Self { node, key: *key.bytes(), addresses: [decode_list(bytes)?, decode_list(bytes)?] })
    }
}
