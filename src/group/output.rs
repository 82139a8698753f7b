//! What a member of a group tells its host to do.

use super::{Checkpoint, Fetch, HeldBack, Segment};
#[cfg(doc)]
use super::{Group, Input, client_of};
use crate::id::{Members, Slot};
use crate::replica;

/// What a host must do.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
pub enum Output {
    /// An output of the replica. The host must keep the snapshot at the log start when it stores another one, until a
    /// [`Write::Rebase`](crate::raft::Write::Rebase) names the new one.
    Replica(replica::Output),
    /// Sign [`Group::decree`] as the council's client [`client_of`]`(me)`, with this number, and send it to all members
    /// of the council. It is repeated until the council has executed it.
    Decree {
        /// The number of the request.
        sequence: u64,
    },
    /// Ask this member for entries.
    Fetch {
        /// The member.
        to: Slot,
        /// What this member lacks.
        request: Fetch,
    },
    /// Send these entries, with [`Group::entries_of`].
    Segment {
        /// The member that asked for them.
        to: Slot,
        /// Which they are.
        segment: Segment,
    },
    /// Fetch the state of this checkpoint from any member, which has it from [`Group::state_at`], and give
    /// [`Input::State`].
    State(Checkpoint),
    /// Call [`Council::end_turn`](crate::council::Council::end_turn). The epoch does not end although this
    /// member has reported. A correct member may be alone in a later view, and learn nothing until the others follow.
    EndTurn,
    /// Send this word, which the receivers take as [`Input::HeldBack`]. Only a group
    /// below rules 8 [needs it](Group::asking_for_time).
    HeldBack {
        /// The members.
        to: Members,
        /// What this member says.
        word: HeldBack,
    },
}
