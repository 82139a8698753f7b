//! The messages of the PBFT protocol.
//!
//! The sender of a message signs it. [`statement`](super::statement) defines the signed bytes. Two
//! things travel beside a message and are not part of these types: payloads, and the signatures of
//! certificates. A certificate here is what was signed and the set of its signers.

use crate::bounded::List;
use crate::hlc::Stamp;
use crate::id::{Digest, Index, Members, Slot, View};
use crate::limits::SLOTS;
use crate::quorum;

/// What is ordered at one position: the digest of a payload, and the time at which it takes effect.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
pub struct Value {
    /// The digest of the payload.
    pub digest: Digest,
    /// The time at which the primary proposed it: a hybrid logical clock timestamp.
    pub stamp: Stamp,
}

impl Value {
    /// The null request: a new view puts it at positions where nothing was prepared. It is executed
    /// as a no-op.
    pub const NULL: Self = Self { digest: Digest::NULL, stamp: Stamp::ZERO };

    /// Whether this is the null request, whatever its stamp.
    #[must_use]
    pub fn is_null(&self) -> bool {
        self.digest == Digest::NULL
    }
}

/// The phase of a vote.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
pub enum Phase {
    /// The sender accepts this value, and no other at this position in this view. The primary's
    /// `Prepare` is its proposal (the paper's pre-prepare), so the primary has one vote as every
    /// backup has.
    Prepare,
    /// The sender holds a prepared certificate: the `Prepare` votes of a quorum for this value.
    Commit,
}

/// A vote of one member.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
pub struct Vote {
    /// The phase.
    pub phase: Phase,
    /// The view in which the member votes.
    pub view: View,
    /// The position.
    pub index: Index,
    /// The value.
    pub value: Value,
}

/// A state that a member has made durable, after executing every position up to `index`.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
pub struct Checkpoint {
    /// The last position executed.
    pub index: Index,
    /// The digest of the state.
    pub state: Digest,
    /// The highest stamp executed.
    pub stamp: Stamp,
}

/// A stable checkpoint: a [`Checkpoint`] with its proof, the signatures of a quorum. Every correct
/// member that executed the same positions has the same state.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
pub struct Stable {
    /// The checkpoint.
    pub checkpoint: Checkpoint,
    /// The members that signed the checkpoint. The state that a group starts from has no signers.
    pub signers: Members,
}

/// A prepared certificate: a value for which a quorum sent [`Phase::Prepare`] votes in one view.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
pub struct Prepared {
    /// The view.
    pub view: View,
    /// The position.
    pub index: Index,
    /// The value.
    pub value: Value,
    /// The members that voted for it.
    pub signers: Members,
}

impl Prepared {
    /// The vote that each signer signed.
    #[must_use]
    pub const fn vote(&self) -> Vote {
        let Self { view, index, value, .. } = *self;
        Vote { phase: Phase::Prepare, view, index, value }
    }
}

/// Prepared certificates, in order of their positions.
pub type Claims = List<Prepared, SLOTS>;

/// A view-change message: its sender has left all views before `view`, and reports what it holds
/// proof of. A member makes one when it leaves a view, and never a second one for the same view.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
pub struct ViewChange {
    /// The view that the sender wants to enter.
    pub view: View,
    /// The newest stable checkpoint that the sender knows.
    pub stable: Stable,
    /// The sender's prepared certificates above that checkpoint: the newest for each position, in
    /// order of the positions.
    pub claims: Claims,
}

impl ViewChange {
    /// Whether the message is well-formed. Its certificates must be in order of their positions,
    /// inside the window above its checkpoint, from earlier views, and each signed by a quorum of
    /// `members`. `floor` is the checkpoint that the group started from, and `slots` the size of
    /// the window.
    ///
    /// This does not check signatures: the host has verified them before.
    #[must_use]
    pub fn is_sound(&self, members: Members, floor: &Checkpoint, slots: usize) -> bool {
        let low = self.stable.checkpoint.index;
        let high = low.plus(slots as u64);
        let follows = self.claims.iter().zip(self.claims.iter().skip(1));
        self.stable.is_sound(members, floor)
            && self.claims.iter().all(|it| {
                low < it.index
                    && it.index <= high
                    && it.view < self.view
                    && is_quorum(it.signers, members)
            })
            && follows.clone().all(|(one, next)| one.index < next.index)
    }
}

impl Stable {
    /// Whether a quorum of `members` has signed the checkpoint, or it is `floor`, the one that the
    /// group started from.
    #[must_use]
    pub fn is_sound(&self, members: Members, floor: &Checkpoint) -> bool {
        self.checkpoint == *floor
            || (self.checkpoint.index > floor.index && is_quorum(self.signers, members))
    }
}

/// Whether `signers` includes a quorum of `members`. Signers that are not members do not count.
#[must_use]
pub const fn is_quorum(signers: Members, members: Members) -> bool {
    signers.shared(members).len() >= quorum::byzantine(members.len())
}

/// A new-view message: the view-change messages of a quorum. Unlike in the paper, the message does
/// not include the proposals that follow from them: each member computes them with
/// [`select`](super::select).
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct NewView<'a> {
    /// The view.
    pub view: View,
    /// The view-change messages, each with its sender.
    pub changes: &'a [(Slot, ViewChange)],
}

/// The progress of a member. The receiver retransmits what the sender lacks.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
pub struct Status {
    /// The view that the member is in or wants to enter.
    pub view: View,
    /// Whether the member has the new-view message of that view.
    pub is_active: bool,
    /// The members whose view-change messages for that view the sender holds. Once the view has
    /// begun: the members whose messages the new-view message consisted of.
    pub changes: Members,
    /// The position of its stable checkpoint.
    pub stable: Index,
    /// The last position up to which everything is committed, as far as the sender knows.
    pub committed: Index,
    /// The last position up to which the sender holds prepared certificates of this view. It may be
    /// below `committed`, since a new view prepares again what an earlier view had committed.
    pub prepared: Index,
}

/// A message of fixed size.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
pub enum Message {
    /// A vote.
    Vote(Vote),
    /// A checkpoint.
    Checkpoint(Checkpoint),
    /// The sender's progress.
    Status(Status),
}

/// A message whose signatures the host has verified: the sender's, and all those in its
/// certificates.
///
/// The state machine has no keys and relies on the host for this. A host that attests a message
/// without checking it makes its own member as harmful as a faulty one.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "arbitrary", derive(arbitrary::Arbitrary))]
pub struct Verified<M> {
    from: Slot,
    message: M,
}

impl<M> Verified<M> {
    /// Marks a message as verified. The host thereby promises that `from` has signed the bytes of
    /// the message for this group, configuration and epoch, and that every signer that the message
    /// names has signed what the message says.
    pub const fn attest(from: Slot, message: M) -> Self {
        Self { from, message }
    }

    /// The sender.
    #[must_use]
    pub const fn from(&self) -> Slot {
        self.from
    }

    /// The message.
    pub const fn message(&self) -> &M {
        &self.message
    }
}
