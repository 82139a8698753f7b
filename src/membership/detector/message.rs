//! The messages, inputs and outputs of the failure detector.

use crate::id::{Incarnation, NodeId};

/// A message from one detector to another. Any other traffic is a sign of life too, see
/// [`Input::Heard`].
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
pub enum Message {
    /// Asks the receiver for an answer.
    Ping {
        /// The sender's incarnation.
        incarnation: Incarnation,
        /// The number of the ping. It rises within an incarnation of the sender.
        number: u64,
        /// The receiver's incarnation that the sender suspects, if it does. This tells a suspected
        /// node that it is suspected (Lifeguard's buddy system).
        doubts: Option<Incarnation>,
    },
    /// Answers a ping.
    Pong {
        /// The sender's incarnation.
        incarnation: Incarnation,
        /// The number of the ping.
        number: u64,
    },
}

crate::impl_codec!(enum Message { 0 => Ping { incarnation, number, doubts }, 1 => Pong { incarnation, number } });

/// The detector's verdict on a peer.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
pub enum Verdict {
    /// The peer was heard recently, or has been watched for too short a time to be suspected.
    Alive,
    /// The peer has been silent for a timeout although it was pinged. Act on this only where a
    /// wrong verdict does little harm.
    Suspect,
    /// The peer has been silent for another timeout. It may still be alive but disconnected.
    Down,
}

/// An input from the host.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Input<'a> {
    /// The [deadline](crate::Machine::deadline) has passed. Early and late ticks do no harm.
    Tick,
    /// Any traffic other than a [`Message`] arrived from a peer. The host has authenticated the
    /// sender.
    Heard {
        /// The node that sent it.
        from: NodeId,
        /// The sender's incarnation. A host may transmit it once for each connection.
        incarnation: Incarnation,
    },
    /// A message arrived. The host has authenticated the sender.
    Message {
        /// The node that sent it.
        from: NodeId,
        /// The message.
        message: Message,
    },
    /// Watch exactly these nodes from now on. The detector keeps its verdicts on nodes that it
    /// watched before. New nodes count as alive for at least one timeout. Duplicates and this node
    /// itself are ignored. Refused as [`Full`](crate::Refused::Full) if there are more than
    /// [`Config::peers`](super::Config::peers).
    Peers(&'a [NodeId]),
}

/// What the host must do, or may want to know.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Output {
    /// Send a message. It may be lost, duplicated or late.
    Send {
        /// The receiver.
        to: NodeId,
        /// The message.
        message: Message,
    },
    /// The verdict on a peer has changed. New peers are alive without a report.
    Verdict {
        /// The peer.
        peer: NodeId,
        /// The peer's incarnation; zero if it was never heard.
        incarnation: Incarnation,
        /// The new verdict.
        verdict: Verdict,
    },
    /// The detector's local health has changed (Lifeguard). A score of 0 is good health, and
    /// [`Detector::WORST`](super::Detector::WORST) the worst. Timeouts are `1 + score` times as
    /// long.
    Health {
        /// The score.
        score: u8,
    },
    /// A peer knows a later incarnation of this node, and ignores this one. Restart with a later
    /// one. Either the host has lost its incarnation number, or two processes use the same node id.
    Outlived {
        /// The latest incarnation that a peer knows.
        by: Incarnation,
    },
}
