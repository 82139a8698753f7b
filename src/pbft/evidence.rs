//! Evidence that a member is faulty: two signed messages that no correct member signs both.

use super::message::{Checkpoint, Vote};
use crate::id::{Slot, View};

/// Evidence that a member is faulty. Together with the two signatures it is a proof.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
pub enum Evidence {
    /// The member voted twice in one phase, at one position, in one view, for different values.
    Votes {
        /// The faulty member.
        by: Slot,
        /// The vote that arrived first. It still counts.
        first: Vote,
        /// The contradicting vote.
        second: Vote,
    },
    /// The member signed two different states at one position.
    Checkpoints {
        /// The faulty member.
        by: Slot,
        /// The checkpoint that arrived first. It still counts.
        first: Checkpoint,
        /// The contradicting checkpoint.
        second: Checkpoint,
    },
    /// The member sent two different view-change messages for one view.
    ViewChanges {
        /// The faulty member.
        by: Slot,
        /// The view.
        view: View,
    },
    /// As primary, the member sent two new-view messages for one view, with the view-change
    /// messages of different quorums.
    NewViews {
        /// The faulty member.
        by: Slot,
        /// The view.
        view: View,
    },
}

crate::impl_codec!(enum Evidence {
    0 => Votes { by, first, second },
    1 => Checkpoints { by, first, second },
    2 => ViewChanges { by, view },
    3 => NewViews { by, view },
});

impl Evidence {
    /// The faulty member.
    #[must_use]
    pub const fn by(&self) -> Slot {
        match self {
            Self::Votes { by, .. }
            | Self::Checkpoints { by, .. }
            | Self::ViewChanges { by, .. }
            | Self::NewViews { by, .. } => *by,
        }
    }

    /// Whether the two messages contradict each other. A receiver of evidence must check this, and
    /// the two signatures, before it believes the evidence.
    #[must_use]
    pub fn is_sound(&self) -> bool {
        match self {
            Self::Votes { first, second, .. } => {
                let place = |vote: &Vote| (vote.phase, vote.view, vote.index);
                place(first) == place(second) && first.value != second.value
            }
            Self::Checkpoints { first, second, .. } => {
                first.index == second.index && first != second
            }
            // The evidence does not include these two messages. Its receiver gets them with the
            // signatures, and must compare them.
            Self::ViewChanges { .. } | Self::NewViews { .. } => true,
        }
    }
}
