//! Signed messages and certificates, in the form in which they are sent and stored.
//!
//! A decoder stops at the limit of a list, whatever length the list claims. The signers of a certificate are
//! named once, as a set in the message itself. The certificate has one signature for each of them, in the
//! order of the set.

use crate::bounded::{List, apart};
use crate::codec::{Codec, Malformed, NoRoom, Sink, decode_length};
use crate::id::{Digest, Members, Slot, View};
use crate::impl_codec;
use crate::limits::{MOST, SLOTS};
use crate::pbft::{NewView, Prepared, Stable, ViewChange};

const MEMBERS: usize = MOST.members;

/// A message of a member, with its signature.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Signed<T, P> {
    /// The member.
    pub from: Slot,
    /// The message.
    pub what: T,
    /// The signature of the member.
    pub signature: P,
}

/// The signatures of the signers that a message names, in the order of their slots.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Certificate<P> {
    /// One signature for each signer.
    pub signatures: List<P, MEMBERS>,
}

impl<P: Clone> Certificate<P> {
    /// Each signer with its signature. `None` if there are more or fewer signatures than signers.
    #[must_use]
    pub fn of(&self, signers: Members) -> Option<impl Iterator<Item = (Slot, P)>> {
        let is_whole = self.signatures.len() == signers.len();
        is_whole.then(|| signers.iter().zip(self.signatures.iter().cloned()))
    }
}

/// A prepared value with its certificate. A member sends it in view-change messages and writes it to its
/// disk.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct SignedPrepared<P> {
    /// The value, its position, and the members that voted for it.
    pub prepared: Prepared,
    /// Their signatures.
    pub certificate: Certificate<P>,
}

/// A checkpoint with its proof. A receiver need not trust the sender.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct SignedStable<P> {
    /// The checkpoint, and the members that signed it.
    pub stable: Stable,
    /// Their signatures.
    pub certificate: Certificate<P>,
}

impl<P> SignedStable<P> {
    /// Whether an outsider may believe the state with this digest: more of the members that it trusts have signed than may lie. The
    /// caller checks their signatures.
    #[must_use]
    pub fn vouches_for(&self, state: Digest, trusted_signers: usize, liars: usize) -> bool {
        trusted_signers > liars && state == self.stable.checkpoint.state
    }
}

/// The certificates in a view-change message.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Proofs<P> {
    /// The proof of its checkpoint.
    pub stable: Certificate<P>,
    /// The certificate of each prepared value, in the same order.
    pub claims: List<Certificate<P>, SLOTS>,
}

/// A view-change message with its certificates.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct SignedViewChange<P> {
    /// The message.
    pub change: Signed<ViewChange, P>,
    /// Its certificates.
    pub proofs: Proofs<P>,
}

/// A new-view message. Its primary signs the digests of the view-change messages in it, without their
/// certificates: different sets of signatures can prove the same message.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct SignedNewView<P> {
    /// The primary.
    pub from: Slot,
    /// The view.
    pub view: View,
    /// The view-change messages, each with its sender.
    pub changes: List<(Slot, ViewChange), MEMBERS>,
    /// The senders' signatures and certificates, in the same order.
    pub proofs: List<(P, Proofs<P>), MEMBERS>,
    /// The primary's signature.
    pub signature: P,
}

/// The content of a new-view message, without certificates.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
#[cfg_attr(feature = "serde", derive(serde::Serialize, serde::Deserialize))]
pub struct Begun {
    /// The view.
    pub view: View,
    /// The view-change messages with which the view begins, each with its sender.
    pub changes: List<(Slot, ViewChange), MEMBERS>,
}

impl<P: Clone> SignedNewView<P> {
    /// The signed content, without certificates.
    #[must_use]
    pub fn alone(&self) -> Signed<Begun, P> {
        let Self { from, view, changes, signature, .. } = self;
        let what = Begun { view: *view, changes: changes.clone() };
        Signed { from: *from, what, signature: signature.clone() }
    }

    /// Adds the view-change message of another member.
    #[cfg_attr(not(feature = "alloc"), inline(never))]
    pub(super) fn add(&mut self, it: &SignedViewChange<P>) {
        // There is room for each member.
        let _ = self.changes.push((it.change.from, it.change.what.clone()));
        let _ = self.proofs.push((it.change.signature.clone(), it.proofs.clone()));
    }

    /// The content, as the machine receives it.
    #[must_use]
    pub fn said(&self) -> NewView<'_> {
        NewView { view: self.view, changes: &self.changes }
    }
}

impl<P> Default for Certificate<P> {
    fn default() -> Self {
        Self { signatures: List::new() }
    }
}

impl<P> Default for Proofs<P> {
    fn default() -> Self {
        Self { stable: Certificate::default(), claims: List::new() }
    }
}

impl_codec!(struct Signed<T, P> { from, what, signature });
impl_codec!(struct Certificate<P> { signatures });
impl_codec!(struct SignedStable<P> { stable, certificate });
impl_codec!(struct Proofs<P> { stable, claims });
impl_codec!(struct SignedViewChange<P> { change, proofs });

impl<P: Codec> Codec for SignedNewView<P> {
    #[inline]
    fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        self.from.encode(sink)?;
        self.view.encode(sink)?;
        self.changes.encode(sink)?;
        self.proofs.encode(sink)?;
        self.signature.encode(sink)
    }

    /// This is the longest message. Each list that a function returned would be on a board's stack three times.
    #[cfg_attr(not(feature = "alloc"), inline(never))]
    fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        let from = Slot::decode(bytes)?;
        let view = View::decode(bytes)?;
        let mut changes = List::new();
        changes.decode_in_place(bytes)?;
        let mut proofs = List::new();
        for _ in 0..decode_length(bytes)? {
            apart(|| proofs.push((P::decode(bytes)?, Proofs::default())).map_err(|_| Malformed))?;
            let (_, Proofs { stable, claims }) = proofs.last_mut().ok_or(Malformed)?;
            stable.signatures.decode_in_place(bytes)?;
            claims.decode_in_place(bytes)?;
        }
        let signature = P::decode(bytes)?;
        Ok(Self { from, view, changes, proofs, signature })
    }
}
