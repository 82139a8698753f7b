//! What a council member tells its host to do.

#[cfg(doc)]
use super::{Council, Input};
use crate::hlc::Stamp;
use crate::id::{ClientId, Digest, Index};
use crate::pbft::{self, Stable};

/// What the host must do. The host may do these in any order once it has encoded them, except that
/// it must keep the order of writes.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Output {
    /// An output of the protocol. Never a [`pbft::Output::Committed`] or [`pbft::Output::Fetch`]:
    /// the council handles these.
    Pbft(pbft::Output),
    /// Sign [`Council::answer`] and send it to the client.
    Reply {
        /// The client.
        client: ClientId,
    },
    /// Encode [`Council::snapshot`] before the next step, make it durable, and give
    /// [`Input::Stored`].
    Snapshot {
        /// The last position executed.
        index: Index,
        /// The highest stamp executed.
        stamp: Stamp,
    },
    /// Fetch the payload from any member, then give [`Input::Payload`]. It is committed, but not
    /// available here.
    Payload {
        /// The position.
        index: Index,
        /// The digest of the payload.
        digest: Digest,
    },
    /// Fetch the state of this checkpoint from any member, then give [`Input::Restore`].
    Fetch(Stable),
}
