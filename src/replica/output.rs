//! What a replica tells its host to do.

use super::Header;
#[cfg(doc)]
use super::{Input, Replica};
use crate::id::{EntryId, Index, Members, Slot};
use crate::raft::{self, Read, Receipt, Write};

/// What a host must do. It may perform the outputs in any order once they are encoded, except that writes
/// keep their order.
///
/// ```
/// # use quorate::replica::{Input, Output};
/// /// The input with which the host answers an output, once that is durable.
/// fn confirmation(output: Output) -> Option<Input<'static, u64>> {
///     match output {
///         Output::Persist { receipt, .. } => Some(Input::Persisted(receipt)),
///         Output::Store { snapshot } => Some(Input::Stored(snapshot)),
///         _ => None,
///     }
/// }
/// ```
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Output {
    /// Make the write durable, with its entries, then return the receipt in [`Input::Persisted`].
    Persist {
        /// The receipt to return.
        receipt: Receipt,
        /// What to write.
        write: Write,
    },
    /// Send the message to each of these members, with its entries or chunk. The protocol tolerates its loss.
    Send {
        /// The receivers.
        to: Members,
        /// What to send.
        header: Header,
    },
    /// Make a snapshot's bytes durable, then send [`Input::Stored`].
    Store {
        /// The snapshot.
        snapshot: raft::Snapshot,
    },
    /// The requests of this step are in the log, beginning at this entry. Each is answered once
    /// [`Output::Applied`] reaches it. If [`Output::Following`] comes first, their results are unknown.
    Submitted {
        /// The first of them.
        first: EntryId,
        /// The number of requests.
        count: u32,
    },
    /// Every entry up to this index is applied: get the results from [`Replica::outcome`].
    Applied {
        /// The last of them.
        index: Index,
    },
    /// This member has become the leader.
    Leading,
    /// This member is not the leader. Requests and reads that it accepted and did not answer may or may not
    /// take effect: their clients must ask the new leader, in the same session.
    Following {
        /// The leader, if it is known.
        leader: Option<Slot>,
    },
    /// A leadership transfer timed out. This member accepts requests again.
    NotTransferred {
        /// The member that should have become the leader.
        to: Slot,
    },
    /// A read was accepted. [`Output::Readable`], [`Output::Unreadable`] or [`Output::Following`] ends it.
    Reading {
        /// The name of the read.
        read: Read,
    },
    /// Reads timed out: for an election timeout the leader did not reply, or the entries that its reply
    /// requires did not arrive. No read up to this one will be served, except those already reported as
    /// readable. Ask another member.
    Unreadable {
        /// The newest of these reads.
        read: Read,
    },
    /// Every read up to this one may be served now, from [`Replica::state`].
    Readable {
        /// The newest of these reads.
        read: Read,
    },
}
