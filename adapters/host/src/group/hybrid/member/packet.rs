//! What the members of a hybrid group send to each other.

use crate::group::council;
use quorate::group::{Checkpoint, Fetch, Segment};
use quorate::id::Members;
use quorate::replica::Entry;
use serde::{Deserialize, Serialize};

/// A packet between members. The sender is known by its connection.
#[derive(Clone, Debug, Serialize, Deserialize)]
#[serde(bound(deserialize = "C: serde::de::DeserializeOwned"))]
#[allow(
    clippy::large_enum_variant,
    reason = "most are messages, whose signatures have room for a path"
)]
pub enum Packet<C> {
    /// A packet of the council.
    Council(council::Packet),
    /// A frame with a message of Raft.
    Log(#[serde(with = "crate::wire::bytes")] Vec<u8>),
    /// Asks for entries.
    Fetch(Fetch),
    /// Entries that were asked for.
    Segment(Segment, Vec<Entry<C>>),
    /// Asks for the state of the log at a checkpoint.
    NeedState(Checkpoint),
    /// The state that was asked for.
    State(#[serde(with = "crate::wire::bytes")] Vec<u8>),
}

impl<C> Packet<C> {
    /// Whether the packet may be long and is useful only to a member that has asked for it.
    #[must_use]
    pub const fn is_bulk(&self) -> bool {
        match self {
            Self::Council(packet) => packet.is_bulk(),
            Self::Segment(..) | Self::State(_) => true,
            Self::Log(_) | Self::Fetch(_) | Self::NeedState(_) => false,
        }
    }
}

impl<C: Serialize + serde::de::DeserializeOwned> Packet<C> {
    /// Its bytes in an item between the nodes of a cluster.
    #[doc(hidden)]
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        crate::wire::frame::bytes_of(self)
    }

    /// The packet in these bytes.
    #[doc(hidden)]
    #[must_use]
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        crate::wire::frame::decode(bytes).ok()
    }
}

/// Replaces each packet that a member sends by any number of others: makes a lying member for demonstrations and tests.
pub type PacketRewriter<C> = Box<dyn FnMut(Members, Packet<C>) -> Vec<(Members, Packet<C>)> + Send>;
