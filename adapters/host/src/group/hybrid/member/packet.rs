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

/// The number of [`Packet::Log`] among the variants. Nearly all packets are such, so they are written and read without a copy of their frame.
const LOG: u8 = 1;

/// Is encoded as [`Packet::Log`] is.
#[derive(Serialize, Deserialize)]
pub(crate) struct LogPacket<'a> {
    variant: u8,
    #[serde(serialize_with = "crate::wire::bytes::serialize")]
    pub(crate) frame: &'a [u8],
}

impl<'a> LogPacket<'a> {
    pub(crate) const fn of(frame: &'a [u8]) -> Self {
        Self { variant: LOG, frame }
    }

    /// The packet in these bytes, if it is such.
    pub(crate) fn from_bytes(bytes: &'a [u8]) -> Option<Self> {
        (bytes.first() == Some(&LOG)).then_some(())?;
        let (packet, rest) = postcard::take_from_bytes(bytes).ok()?;
        rest.is_empty().then_some(packet)
    }

    /// Passes on its bytes, in two parts.
    pub(crate) fn with_parts(&self, take: impl FnOnce(&[&[u8]])) {
        // The room suffices for any length.
        if let Ok(head) = postcard::to_slice(&(self.variant, self.frame.len()), &mut [0; 16]) {
            take(&[head, self.frame]);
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

#[test]
fn a_borrowed_frame_has_the_bytes_of_an_owned_one() {
    for length in [0, 1, 127, 128, 70_000] {
        let frame = vec![7; length];
        let bytes = Packet::<()>::Log(frame.clone()).to_bytes();
        assert_eq!(postcard::to_stdvec(&LogPacket::of(&frame)).unwrap(), bytes);
        let mut joined = Vec::new();
        LogPacket::of(&frame).with_parts(|it| joined = it.concat());
        assert_eq!(joined, bytes);
        assert_eq!(LogPacket::from_bytes(&bytes).unwrap().frame, frame);
        assert!(LogPacket::from_bytes(&Packet::<()>::State(frame).to_bytes()).is_none());
    }
}
