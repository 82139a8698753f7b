//! The record of a node, and the order of records.

use crate::id::{Incarnation, NodeId};
use crate::membership::Address;
use core::cmp::Ordering;

/// The state of a node in one of its incarnations. Of two states, the later in this order counts.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
pub enum State {
    /// The node answers.
    Alive,
    /// The node did not answer another node, and has some time to refute the suspicion.
    Suspect,
    /// The node did not refute the suspicion.
    Down,
    /// The node has left the cluster.
    Left,
}

impl State {
    /// Whether the node is down or has left.
    #[must_use]
    pub const fn is_departed(self) -> bool {
        matches!(self, Self::Down | Self::Left)
    }
}

/// The record of a node.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
pub struct Record {
    /// The incarnation.
    pub incarnation: Incarnation,
    /// The state of the node in this incarnation.
    pub state: State,
    /// The node's address.
    pub address: Address,
}

crate::impl_codec!(struct Record { incarnation, state, address });

impl Record {
    /// Merges two records: the higher incarnation counts, and in the same incarnation the later
    /// state (SWIM, section 4.2). So a report about an earlier incarnation than the known one has
    /// no effect. Returns `None` if the two have different addresses for the same incarnation: then
    /// two nodes use the same id, and neither record counts.
    #[must_use]
    pub fn merge(self, other: Self) -> Option<Self> {
        match self.incarnation.cmp(&other.incarnation) {
            Ordering::Less => Some(other),
            Ordering::Greater => Some(self),
            Ordering::Equal if self.address != other.address => None,
            Ordering::Equal => Some(Self { state: self.state.max(other.state), ..self }),
        }
    }
}

/// An update about a node, sent together with messages.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
pub struct Update {
    /// The node.
    pub node: NodeId,
    /// Its record.
    pub record: Record,
}

crate::impl_codec!(enum State { 0 => Alive, 1 => Suspect, 2 => Down, 3 => Left });

crate::impl_codec!(struct Update { node, record });

#[cfg(test)]
mod tests {
    use super::*;
    use std::vec::Vec;

    /// All states of three incarnations, each incarnation with an address of its own.
    fn consistent_records() -> Vec<Record> {
        let states = [State::Alive, State::Suspect, State::Down, State::Left];
        let of = |number: u64, state| Record {
            incarnation: Incarnation::new(number),
            state,
            address: Address::new([u8::try_from(number).unwrap(); 24]),
        };
        (0..3).flat_map(|number| states.map(|state| of(number, state))).collect()
    }

    #[test]
    fn merging_is_commutative_associative_and_idempotent() {
        let all = consistent_records();
        for a in &all {
            assert_eq!(a.merge(*a), Some(*a));
            for b in &all {
                let both = a.merge(*b).unwrap();
                assert_eq!(b.merge(*a), Some(both));
                assert!(both == *a || both == *b, "the order is total");
                for c in &all {
                    assert_eq!(both.merge(*c), a.merge(b.merge(*c).unwrap()));
                }
            }
        }
    }

    #[test]
    fn conflicts_do_not_depend_on_the_order() {
        let elsewhere = |record: Record| Record { address: Address::new([9; 24]), ..record };
        for a in consistent_records() {
            for b in consistent_records().into_iter().map(elsewhere) {
                assert_eq!(a.merge(b), b.merge(a));
                assert_eq!(a.merge(b).is_none(), a.incarnation == b.incarnation);
            }
        }
    }
}
