//! Keys and signatures of a Byzantine group. The PBFT machine has none, so its host checks and signs for it.
//!
//! [`Keys`] is a private key, and [`Roll`] the list of all public keys. A [`Signer`] signs what the machine
//! outputs. A [`Verifier`] checks what arrives, and turns it into the [`Verified`](quorate::pbft::Verified)
//! messages that the machine accepts. A [`Vault`] stores the signatures from which certificates and
//! accusations are made. The server's jobs check signatures in batches.
//!
//! # Why signatures and not MACs, which are a hundred times as fast
//!
//! A message authentication code (MAC) convinces one receiver, which cannot know whether it convinces others
//! too. So a client could send a request whose MAC only the primary accepts. The other members would refuse
//! the primary's proposal and change the view, again and again: one client would stop the group (the big-MAC
//! attack of Clement et al., *Making Byzantine Fault Tolerant Systems Tolerate Byzantine Faults*, 2009, which
//! is why Aardvark signs requests). A signature is valid for all members or for none.
//!
//! Members can also pass signatures on. A view-change message carries the votes of others as certificates. A
//! member that fell behind can check the proof of a checkpoint without trusting its sender. Two signed votes
//! that contradict each other convict their signer before anybody. With MACs each of these would need a
//! protocol of its own.
//!
//! # Why the rules of ZIP 215
//!
//! Some Ed25519 signatures are accepted by one way of checking and rejected by another. The owner of a key
//! can give `R` a component of small order. Most libraries reject such a signature when they check it alone.
//! A batch check, which adds up the equations of many signatures, accepts it whenever the components cancel
//! (Chalkias, Garillot and Nikolaenko, *Taming the Many EdDSAs*, 2020). This does not allow anybody to forge
//! the signature of another member. But correct members would disagree about which votes are valid. If one of
//! them accepted such a vote in a batch, the vote would be in its certificates, and the others would reject
//! its view-change messages. So a lying member could silence a correct one, in every view.
//!
//! ZIP 215 gives one answer everywhere: it multiplies the equation by the cofactor, requires a canonical `S`,
//! and accepts every encoding of a point, in a batch and alone. So a host may check in whatever batches
//! arrive together. The rules allow keys of small order, which have signatures that fit every message;
//! [`Roll`] refuses those keys.
//!
//! A signature that was checked once is remembered, because a view-change message consists mostly of votes
//! that its receiver has already checked. Many requests of one key, and many replies of one member, can share a signature (`shared`).
//! So can all that a node with many groups says in one turn (`draft`).

#![warn(clippy::unwrap_used, clippy::expect_used, clippy::panic)]
#![warn(clippy::indexing_slicing, clippy::arithmetic_side_effects)]

mod cache;
mod claim;
mod decree;
pub(crate) mod deferred;
mod draft;
pub mod evidence;
mod former_keys;
mod hash;
mod hello;
mod keys;
pub(crate) mod queues;
mod roll;
mod roots;
pub(crate) mod shared;
pub(crate) mod signer;
pub(crate) mod speed;
mod validity;
mod verifier;
mod wire;
pub(crate) mod words;

#[cfg(test)]
mod tests;

pub(crate) use claim::Claim;
pub(crate) use draft::Draft;
pub use former_keys::FormerKeys;
pub use hash::{LogHash, LogHasher};
pub use hash::{command_digest, payload_digest, result_digest, state_digest, statement_digest};
pub use hello::{Hello, Speaker, nonce};
pub use keys::{Keys, KeysError, PublicKey};
pub use quorate::__private::certificates::{Accusation, Checked, Kept, Rejected};
pub use roll::{Roll, RollError};
pub(crate) use roots::{Paths, Roots};
pub(crate) use signer::Unsigned;
pub use signer::{NotMine, Signer};
pub use verifier::{Checks, Verifier};
pub(crate) use verifier::{Single, Verdict};
pub use wire::{
    Begun, Certificate, MOST_COMMAND, Proofs, Reply, Request, Signature, Signed, SignedNewView,
    SignedPrepared, SignedStable, SignedViewChange,
};

/// The store of signatures from which certificates and accusations are made.
pub type Vault = quorate::__private::certificates::Vault<Signature>;

#[cfg(not(quorate_without_legacy))]
#[doc(hidden)]
#[allow(deprecated)]
pub use crate::legacy::exports::signing::Pool;
