//! What a host gives a replica.

use super::{Entry, Header, Request};
#[cfg(doc)]
use super::{Output, Replica};
use crate::id::{Incarnation, Slot};
use crate::membership::Address;
use crate::membership::roster::MemberId;
use crate::raft::{self, Receipt};

/// What a host gives a replica.
///
/// ```
/// # use quorate::{id::Slot, replica::{Entry, Header, Input}};
/// fn received(from: Slot, header: Header, entries: &[Entry<u64>]) -> Input<'_, u64> {
///     Input::Message { from, header, entries, chunk: &[] }
/// }
/// ```
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Input<'a, C> {
    /// The deadline has passed. Early and late ticks do no harm.
    Tick,
    /// A message from another member. The host must have verified the sender.
    Message {
        /// Who sent it.
        from: Slot,
        /// The header.
        header: Header,
        /// The entries in the message.
        entries: &'a [Entry<C>],
        /// The snapshot chunk in the message.
        chunk: &'a [u8],
    },
    /// Requests of clients. All of them are refused unless this member is the leader.
    Submit {
        /// The requests.
        requests: &'a [Request<C>],
    },
    /// Begin a linearizable read. Refused unless this member is the leader or knows the leader.
    Read,
    /// The write with this receipt, and every write before it, are durable.
    Persisted(Receipt),
    /// A write failed. The replica stops for good.
    PersistFailed,
    /// The snapshot of [`Output::Store`] is durable.
    Stored(raft::Snapshot),
    /// The host suspects that this member has failed. A follower of a quiesced group wakes up if that is its
    /// leader.
    Suspect(Slot),
    /// Stop leading. Refused unless this member is the leader.
    StepDown,
    /// Transfer leadership to this member. Refused unless this member is the leader and the other can become
    /// it.
    Transfer(Slot),
    /// Admit a node to the group. Refused unless this member is the leader and the roster allows it. A
    /// repeated request does no harm, and updates the node's address. Once the entry of [`Output::Submitted`]
    /// is applied, [`Replica::roster`] has the node's slot. If it has none, the host asks again: another request
    /// was faster, or the leader has first vacated a slot for this replacement.
    Admit {
        /// The node, with its incarnation.
        life: MemberId,
        /// The address at which other nodes reach it.
        address: Address,
        /// Its slot in the configuration, if it founded the group and is not in the roster yet.
        founder: Option<Slot>,
        /// The incarnation of the same node that it replaces.
        replaces: Option<Incarnation>,
    },
    /// Remove this incarnation of a node from the group. Refused unless this member is the leader and the
    /// roster allows it. The node has left once a configuration without it ([`raft::Configuration::members`])
    /// is committed.
    Dismiss(MemberId),
    /// Change the configuration to this one, by one of the transitions of [`raft::Configuration`]. Refused
    /// unless this member is the leader and earlier changes are committed.
    Reconfigure(raft::Configuration),
}
