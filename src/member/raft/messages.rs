//! What members with Raft alone send each other. The head of each frame names the sender's incarnation and run.

use super::links::Token;
use super::roster::Removal;
use crate::bounded::List;
use crate::id::{EntryId, Index, NodeId, Slot};
use crate::impl_codec;
use crate::limits::MOST;
use crate::membership::gate::{Description, Greeting, Page, Progress, Refusal};
use crate::membership::roster::MemberId;
use crate::replica::Header;

/// Begins a message that counts only between members that have met. An [`Envelope`] and a [`Content`] follow.
pub(super) const LINKED: u8 = 0;

/// The other messages.
#[allow(clippy::large_enum_variant, reason = "without an allocator, lists must be inline")]
pub(super) enum Message {
    /// Asks for a challenge.
    Knock,
    /// Asks the receiver who it is. A member introduces itself, and any other node asks to join.
    Challenge(Token),
    Introduction {
        challenge: Token,
        name: Token,
        greeting: Greeting,
        by: Description,
    },
    Answer(Answer),
    /// Asks for a challenge of the leader.
    Apply,
    Join {
        challenge: Token,
        name: Token,
    },
    /// Answers the `Join` with this name.
    Seated(Token, Result<Seat, Refusal>),
}

#[derive(Clone, Copy)]
pub(super) struct Envelope {
    /// The number of the receiver's run.
    pub(super) to: u64,
    /// The identity of the sender's group.
    pub(super) identity: Option<u64>,
    /// The sender's last durable entry.
    pub(super) stored: EntryId,
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Content {
    /// Its entries or its chunk follow.
    Raft(Header),
    /// A message about changes without a quorum follows.
    Merging,
    /// Tells the leader that this node has applied.
    Applicant(NodeId),
    /// Asks the leader to remove a node from the roster that this entry has changed last.
    Remove(NodeId, Index),
    /// Tells the leader that a node which may apply soon is to replace a member.
    Succession(Removal),
    /// A message about [proposals](crate::member::proposals) follows. A program with rules 7 ignores it as malformed.
    Proposals,
}

/// A message of the [agreement](crate::rules::agreement) follows this. A program with rules 7 takes it for a late request, and ignores it.
pub(super) const UPGRADE: Content = Content::Remove(NodeId::ZERO, Index::new(u64::MAX));

pub(super) struct Answer {
    /// The name of the introduction.
    pub(super) to: Token,
    pub(super) by: Description,
    pub(super) refusal: Option<Refusal>,
    pub(super) has_applied: bool,
    /// For a member with another identity: how far the sender's log has come, and which members it knows.
    pub(super) standing: Option<(Progress, List<MemberId, { MOST.members }>)>,
}

/// Follows an [`Answer`] that refuses a node as departed. A program with rules 7 ignores it.
#[derive(PartialEq, Eq)]
pub(super) enum HasLeft {
    /// The sender has applied the removal.
    ForGood,
}

/// What a node that joins needs to become a member.
pub(super) struct Seat {
    pub(super) identity: u64,
    pub(super) slot: Slot,
    pub(super) since: Index,
    pub(super) page: Page<()>,
}

impl_codec!(struct Envelope { to, identity, stored });
impl_codec!(struct Answer { to, by, refusal, has_applied, standing });
impl_codec!(enum HasLeft { 0 => ForGood });
impl_codec!(struct Seat { identity, slot, since, page });
impl_codec!(enum Content { 0 => Raft(header), 1 => Merging, 2 => Applicant(node), 3 => Remove(node, roster), 4 => Succession(removal), 5 => Proposals });
impl_codec!(enum Message {
    1 => Knock,
    2 => Challenge(token),
    3 => Introduction { challenge, name, greeting, by },
    4 => Answer(answer),
    5 => Apply,
    6 => Join { challenge, name },
    7 => Seated(to, seat),
});
