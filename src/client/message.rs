//! The messages between a client and a node, without the content of requests and answers.

use crate::id::ClientId;

/// A request to a node.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
pub enum What {
    /// Opens a session.
    Open {
        /// The session's id.
        client: ClientId,
    },
    /// Applies [`Client::work`](super::Client::work), exactly once.
    Command {
        /// The session's id.
        client: ClientId,
        /// The sequence number of the command in the session.
        sequence: u64,
    },
    /// Reads [`Client::work`](super::Client::work) from a state that includes everything that was
    /// done before the request was sent (a linearizable read).
    Query,
}

crate::impl_codec!(enum What {
    0 => Open { client },
    1 => Command { client, sequence },
    2 => Query,
});

/// A node's answer to one attempt at a request.
///
/// `NotLeader`, `Busy`, `NoSession` and `Rejected` are refusals: *this attempt has no effect and
/// never will*. A node that is not certain of that must answer `Unknown`.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
pub enum Reply<R> {
    /// The session is open.
    Opened,
    /// The command took effect, or the query was read. This is the response.
    Done(R),
    /// The session has executed a command with a higher sequence number. The node no longer knows
    /// whether this one took effect.
    Superseded,
    /// The node does not know the session, or has forgotten it.
    NoSession,
    /// The node is not the leader.
    NotLeader {
        /// The leader, if the node knows it, as a position in the client's list of nodes.
        leader: Option<u8>,
    },
    /// The node has reached a limit, or its clock permits no stamp at present. Try again later.
    Busy,
    /// The request is invalid.
    Rejected,
    /// The node accepted the request and then stopped being the leader. The request may still take
    /// effect.
    Unknown,
}

crate::impl_codec!(enum Reply<R> {
    0 => Opened,
    1 => Done(response),
    2 => Superseded,
    3 => NoSession,
    4 => NotLeader { leader },
    5 => Busy,
    6 => Rejected,
    7 => Unknown,
});
