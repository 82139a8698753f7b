//! What a host gives a council member.

use super::Request;
#[cfg(doc)]
use super::{Council, Output};
use crate::id::{Digest, Slot};
#[cfg(doc)]
use crate::pbft::{self, Pbft};
use crate::pbft::{Checkpoint, Message, NewView, Receipt, Stable, Verified, ViewChange};

/// An input from the host.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Input<'a, C> {
    /// The [deadline](crate::Machine::deadline) has passed. Early and late ticks do no harm.
    Tick,
    /// A message arrived, and the host has verified its signature.
    Message {
        /// The message.
        message: Verified<Message>,
        /// The payload, if it came with a proposal. The host has checked its digest and all client
        /// signatures in it, and has made it durable.
        payload: Option<&'a [Request<C>]>,
    },
    /// See [`pbft::Input::ViewChange`].
    ViewChange {
        /// The view-change message.
        change: Verified<&'a ViewChange>,
        /// Whether all payloads that its certificates name are available.
        is_here: bool,
    },
    /// See [`pbft::Input::NewView`].
    NewView(Verified<NewView<'a>>),
    /// See [`pbft::Input::Stable`].
    Stable(Stable),
    /// A client's request arrived, and the host has verified the client's signature.
    Request {
        /// The digest of its bytes.
        digest: Digest,
        /// The request.
        request: &'a Request<C>,
    },
    /// Propose the requests that [`Council::to_propose`] has returned, as one batch. Refused unless
    /// this member is the primary of a view that has begun.
    Propose {
        /// The digest of the batch, which the host has made durable.
        digest: Digest,
        /// The requests of the batch.
        requests: &'a [Request<C>],
    },
    /// A payload that this member requested has arrived. The host has checked it as for `Message`,
    /// or [at least one correct member has](Pbft::is_vouched_for).
    Payload {
        /// The digest of the payload.
        digest: Digest,
        /// The requests of the batch.
        requests: &'a [Request<C>],
    },
    /// The snapshot requested by [`Output::Snapshot`] is durable. The checkpoint holds its digest.
    Stored(Checkpoint),
    /// A state that was fetched. The host has checked that its digest is that of the checkpoint.
    Restore {
        /// The checkpoint that the state belongs to.
        checkpoint: Checkpoint,
        /// The encoded state.
        bytes: &'a [u8],
    },
    /// The write of this receipt and all writes before it are durable.
    Persisted(Receipt),
    /// A write failed. The member stops for good.
    PersistFailed,
    /// The host suspects that this member has failed.
    Suspect(Slot),
}
