//! What travels on the signed port of such a cluster. The header of each frame names group 0.

use crate::signing::{Reply, Request};
use crate::wire::frame::{self, Kind};
use quorate::id::{GroupId, Members};
use serde::{Deserialize, Serialize};

/// What an item between two nodes carries.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) enum Carried {
    /// A [packet](crate::group::hybrid::Packet) of the members of this generation.
    Packet(u32),
    /// No bytes. It asks for the [generation](crate::wire::diagnostics::GENERATION) under this number.
    Question(u64),
    /// The text that answers it. Empty if there is none.
    Answer(u64),
}

/// One item: its group, what it carries, and its bytes.
pub(crate) type Item<'a> = (GroupId, Carried, &'a [u8]);

/// Appends an item to the body of a frame. Its bytes are those of all parts.
pub(crate) fn push(body: &mut Vec<u8>, group: GroupId, carried: Carried, parts: &[&[u8]]) {
    let length: usize = parts.iter().map(|it| it.len()).sum();
    // Encoding into memory cannot fail.
    let _ = frame::append(&(group, carried, length), body);
    parts.iter().for_each(|it| body.extend_from_slice(it));
}

/// The items in the body of a frame. The bytes of an item are not looked at, so a bad one hides no other (K4).
pub(crate) fn items(mut body: &[u8]) -> impl Iterator<Item = Item<'_>> {
    std::iter::from_fn(move || {
        let ((group, carried, length), rest) = postcard::take_from_bytes(body).ok()?;
        let bytes;
        (bytes, body) = rest.split_at_checked(length)?;
        Some((group, carried, bytes))
    })
}

/// What a client sends to a node.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum ToNode {
    /// A request for the council of this generation.
    Request(u32, Box<Request>),
    /// A question under one of the [numbers](crate::wire::diagnostics) that a change of the members needs.
    Question(u64),
    /// Asks for the [`Standing`].
    Standing,
}

/// What a node sends to a client.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub enum FromNode {
    /// The reply of its member.
    Reply(Box<Reply>),
    /// The answer to the question of this number.
    Answer(u64, Option<String>),
    /// Also the answer to a request for a council that the node is no member of.
    Standing(Standing),
}

/// What a node says about its replica of a group. Nothing signs it.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Standing {
    /// The version of its directory.
    pub version: u64,
    /// The generation in which it takes part, if it does.
    pub generation: Option<u32>,
    /// Whether it holds the newest opening, and knows all clients.
    pub is_ready: bool,
    /// Whether it has changes that were taken without a quorum, and that the log may lack.
    pub has_unmerged: bool,
    /// The slots of the members that are proved to lie.
    pub accused: Members,
}

impl FromNode {
    /// The frame. `None` if it would be too long.
    pub(crate) fn frame(&self, group: GroupId) -> Option<Vec<u8>> {
        frame::encode(Kind::Reply, GroupId::ZERO, &(group, self)).ok()
    }
}
