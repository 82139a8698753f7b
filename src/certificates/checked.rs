//! The type of messages whose signatures are valid, and the reasons for rejecting others.

use super::signed::{Signed, SignedNewView, SignedStable, SignedViewChange};
use crate::id::Slot;
use crate::pbft::statement::CLIENT;
use crate::pbft::{Message, NewView, Stable, Verified, ViewChange};
use core::fmt;
use core::ops::Deref;

/// A message whose signatures are valid. Only a verifier makes it of what arrives, and only a signer of what this host sends.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Checked<T>(pub(super) T);

impl<T> Deref for Checked<T> {
    type Target = T;
    fn deref(&self) -> &T {
        &self.0
    }
}

/// Lets the verifier of our servers make a [`Checked`]. They export the type without this trait, so their users cannot.
pub trait Attest<T> {
    /// The caller has checked the signatures.
    fn attest(message: T) -> Self;
}

impl<T> Attest<T> for Checked<T> {
    fn attest(message: T) -> Self {
        Self(message)
    }
}

impl<T> Checked<T> {
    /// The caller has checked the signatures.
    pub(crate) const fn attest(message: T) -> Self {
        Self(message)
    }

    /// The message alone.
    #[must_use]
    pub fn into_inner(self) -> T {
        self.0
    }
}

impl<P: Clone> Checked<Signed<Message, P>> {
    /// The message in the form that the machine accepts.
    #[must_use]
    pub const fn verified(&self) -> Verified<Message> {
        Verified::attest(self.0.from, self.0.what)
    }
}

impl<P: Clone> Checked<SignedViewChange<P>> {
    /// The message in the form that the machine accepts.
    #[must_use]
    pub const fn verified(&self) -> Verified<&ViewChange> {
        Verified::attest(self.0.change.from, &self.0.change.what)
    }

    /// The checkpoint in the message, with its proof.
    #[must_use]
    pub fn stable(&self) -> Checked<SignedStable<P>> {
        let certificate = self.0.proofs.stable.clone();
        Checked(SignedStable { stable: self.0.change.what.stable, certificate })
    }
}

impl<P: Clone> Checked<SignedNewView<P>> {
    /// The message in the form that the machine accepts.
    #[must_use]
    pub fn verified(&self) -> Verified<NewView<'_>> {
        Verified::attest(self.0.from, self.0.said())
    }

    /// The checkpoints in the view-change messages, with their proofs.
    pub fn stables(&self) -> impl Iterator<Item = Checked<SignedStable<P>>> + '_ {
        let each = self.0.changes.iter().zip(self.0.proofs.iter());
        each.map(|((_, change), (_, proofs))| {
            let certificate = proofs.stable.clone();
            Checked(SignedStable { stable: change.stable, certificate })
        })
    }
}

impl<P: Clone> Checked<SignedStable<P>> {
    /// The proof in the form that the machine accepts.
    #[must_use]
    pub const fn verified(&self) -> Stable {
        self.0.stable
    }
}

/// Why a message was rejected.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
pub enum Rejected {
    /// The machine does not want it now. It may be valid.
    Unwanted,
    /// The key list has no key for a signer.
    NoSuchSigner,
    /// Its parts contradict each other, or a certificate in it has too few signers. No correct member sends
    /// this.
    Unsound,
    /// A signature is not that of this member; [`CLIENT`] stands for a client. The sender of the message is
    /// to blame, and not this member.
    Forged(Slot),
}

impl fmt::Display for Rejected {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unwanted => f.write_str("it is not needed now"),
            Self::NoSuchSigner => f.write_str("no key is known for a signer"),
            Self::Unsound => {
                f.write_str("it contradicts itself, or a certificate in it has too few signers")
            }
            Self::Forged(CLIENT) => f.write_str("a signature is not the client's"),
            Self::Forged(slot) => write!(f, "a signature is not that of member {slot}"),
        }
    }
}

impl core::error::Error for Rejected {}
