//! Why a change of the roster is refused.

use crate::id::Incarnation;
use core::fmt;

/// Why a change of the roster is refused. A refused change has no effect.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[non_exhaustive]
#[cfg_attr(feature = "defmt", derive(defmt::Format))]
pub enum Unfit {
    /// The node is a member with an earlier incarnation, and the change does not say that it
    /// replaces it.
    OtherLife {
        /// The incarnation that is a member.
        known: Incarnation,
    },
    /// A later incarnation of the node is a member.
    Outlived {
        /// The incarnation that is a member.
        by: Incarnation,
    },
    /// This member is leaving the group.
    Leaves,
    /// No slot is free, or the named one is not. For a dismissal: the only member that would stay does
    /// not answer, and the group lacks the slots to replace it.
    NoSeat,
    /// This incarnation of the node is not a member.
    NotHere,
    /// No other member would remain.
    LastMember,
}

impl fmt::Display for Unfit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::OtherLife { known } => write!(
                f,
                "the node is a member with another incarnation ({known}); choose another id, or replace \
                 it if its disk is lost"
            ),
            Self::Outlived { by } => write!(
                f,
                "a later incarnation of the node ({by}) is a member; this one is outdated and must not \
                 be used"
            ),
            Self::Leaves => {
                f.write_str("this member is leaving the group; join again with an empty disk")
            }
            Self::NoSeat => f.write_str(
                "no slot is free; let a member leave first, beginning with one that does not answer, or \
                 replace the one that has lost its disk; the slots of founders are reused only from rules 7 \
                 on and if the host allows it; if no slot can be freed, recover the group",
            ),
            Self::NotHere => f.write_str("the node is no member; ask for the list of members"),
            Self::LastMember => f.write_str(
                "the node is the last member; stop it instead, or let another join first",
            ),
        }
    }
}

impl core::error::Error for Unfit {}
