//! The messages, inputs and outputs of gossip.

use super::Update;
use crate::bounded::List;
use crate::codec::{Codec, Malformed, NoRoom, Sink};
use crate::id::{Incarnation, NodeId};
use crate::limits::UPDATES;
use crate::membership::Address;

/// The updates sent with a message, at most [`UPDATES`].
pub type Updates = List<Update, UPDATES>;

/// A message. Its sender and incarnation are news of the sender by themselves.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
pub struct Message {
    /// The sender.
    pub sender: NodeId,
    /// The sender's incarnation.
    pub incarnation: Incarnation,
    /// The content of the message.
    pub kind: Kind,
}

/// The content of a message. Section numbers refer to SWIM (Das, Gupta, Motivala, DSN 2002). The
/// numbers of a node's probes rise, from a random one on. Zero belongs to no probe, and its
/// acknowledgement is not waited for.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
pub enum Kind {
    /// Asks the receiver for an acknowledgement (3.1).
    Ping {
        /// The probe's number.
        probe: u32,
        /// The node that started the probe: the sender, or the node that the sender relays for.
        origin: NodeId,
    },
    /// Acknowledges a ping. A relay also sends it at once in answer to a
    /// [`PingReq`](Self::PingReq). It has the purpose of Lifeguard's nack: it proves that the node
    /// that started the probe is not disconnected itself.
    Ack {
        /// The probe's number.
        probe: u32,
        /// The node that started the probe.
        origin: NodeId,
    },
    /// Asks the receiver to probe another node as a relay (ping-req, 3.1).
    PingReq {
        /// The probe's number.
        probe: u32,
        /// The node that did not answer.
        target: NodeId,
    },
    /// A relay reports that the probed node has answered.
    ForwardedAck {
        /// The probe's number.
        probe: u32,
        /// The node that answered.
        target: NodeId,
    },
    /// Only carries updates.
    News,
    /// Requests the next page of the list of nodes.
    Sync {
        /// The last node of the previous page; zero for the first page.
        after: NodeId,
    },
    /// A page of the list of live nodes. The nodes are in the updates of the message.
    Page {
        /// Where the next page starts; zero if this was the last one.
        next: NodeId,
    },
}

/// An input from the host.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Input<'a> {
    /// Join the cluster through the nodes at these addresses. If repeated, contact the seeds again.
    Join {
        /// The addresses, at most [`SEEDS`](crate::limits::SEEDS). The first node of a cluster has
        /// none.
        seeds: &'a [Address],
    },
    /// Leave the cluster.
    Leave,
    /// A message arrived.
    Message {
        /// The sender's address.
        from: Address,
        /// The message.
        message: Message,
        /// The updates that were sent with it.
        updates: &'a [Update],
    },
    /// The [deadline](crate::Machine::deadline) has passed.
    Tick,
}

/// What the host must do, or may want to know.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[allow(clippy::large_enum_variant, reason = "without an allocator, updates have no other place")]
pub enum Output {
    /// Send a message.
    Send {
        /// The receiver's address.
        to: Address,
        /// The message.
        message: Message,
        /// The updates to send with it.
        updates: Updates,
    },
    /// A node has appeared, or has another address than before.
    Up(Update),
    /// A node is down: it does not answer, and has not refuted the suspicion.
    Down(Update),
    /// A node has left the cluster. If it is this node, the host may now stop it.
    Left(Update),
    /// Other nodes ignore this node: another node uses its id, or it was declared down in the
    /// highest possible incarnation. If that was this same node before a restart, restart it with a
    /// later incarnation. Otherwise, or if there is no later one, give it another id.
    Outlived {
        /// The incarnation that a new one must exceed.
        by: Incarnation,
    },
}

impl Kind {
    /// The code of the kind, the probe's number, and the node that it names. Missing fields are
    /// zero.
    const fn parts(self) -> (u8, u32, NodeId) {
        match self {
            Self::Ping { probe, origin } => (0, probe, origin),
            Self::Ack { probe, origin } => (1, probe, origin),
            Self::PingReq { probe, target } => (2, probe, target),
            Self::ForwardedAck { probe, target } => (3, probe, target),
            Self::News => (4, 0, NodeId::ZERO),
            Self::Sync { after } => (5, 0, after),
            Self::Page { next } => (6, 0, next),
        }
    }
}

/// All messages have the same length.
impl Codec for Message {
    fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        let (code, probe, node) = self.kind.parts();
        self.sender.encode(sink)?;
        self.incarnation.encode(sink)?;
        code.encode(sink)?;
        probe.encode(sink)?;
        node.encode(sink)
    }

    fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        let (sender, incarnation) = (Codec::decode(bytes)?, Codec::decode(bytes)?);
        let parts = (u8::decode(bytes)?, u32::decode(bytes)?, NodeId::decode(bytes)?);
        let (_, probe, node) = parts;
        let kinds = [
            Kind::Ping { probe, origin: node },
            Kind::Ack { probe, origin: node },
            Kind::PingReq { probe, target: node },
            Kind::ForwardedAck { probe, target: node },
            Kind::News,
            Kind::Sync { after: node },
            Kind::Page { next: node },
        ];
        // Missing fields must be zero, so that each message has exactly one encoding.
        let kind = kinds.into_iter().find(|kind| kind.parts() == parts).ok_or(Malformed)?;
        Ok(Self { sender, incarnation, kind })
    }
}
