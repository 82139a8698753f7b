//! Keys and signatures of a Byzantine group. The PBFT machine has none, so its host checks and signs for it.
//!
//! [`Keys`] is a private key, and [`Roll`] the list of all public keys. A [`Signer`] signs what the machine
//! outputs. A [`Verifier`] checks what arrives, and turns it into the [`Verified`](quorate::pbft::Verified)
//! messages that the machine accepts. A [`Vault`] stores the signatures from which certificates and
//! accusations are made. The server's jobs check signatures in batches.
//!
//! # What a host does, in order
//!
//! The machine names signers, and the host must have their signatures. So it keeps this order:
//!
//! - **A message arrives.** Ask the machine whether it wants the message. If so, check the signature, then
//!   store it in the vault. Pass the message to the machine only if the vault stored it.
//! - **The machine outputs a message.** Sign it and store the signature in the vault too, in the order of the
//!   outputs: this member's own vote comes before the certificate that contains it.
//! - **The machine outputs a write.** Write the certificate together with it: [`Vault::hold`] returns the one
//!   of a prepared value, [`Vault::hold_stable`] the one of a stable checkpoint. A full image can contain a
//!   value whose certificate includes this member's own vote before that vote is sent. Then the host signs
//!   the vote for it.
//! - **The machine leaves a view.** Call [`Vault::enter`], then sign the view-change message and store it at
//!   once. Do the same while reading the log after a restart, because later records may remove the
//!   certificates that it needs.
//! - **The machine writes that a view has begun.** Call [`Vault::enter`]. The primary signs the new-view
//!   message and stores it now, from the view-change messages that the machine has chosen: the vault may have
//!   newer ones by the time the write is durable.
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

#![warn(clippy::unwrap_used, clippy::expect_used, clippy::panic)]
#![warn(clippy::indexing_slicing, clippy::arithmetic_side_effects)]

mod accusation;
mod cache;
mod checked;
mod decree;
pub mod evidence;
mod former_keys;
mod hash;
mod hello;
mod keys;
pub(crate) mod queues;
mod roll;
mod share;
pub(crate) mod shared;
mod signer;
pub(crate) mod speed;
mod validity;
mod vault;
mod verifier;
mod wire;
pub(crate) mod words;

#[cfg(test)]
mod tests;

pub use accusation::Accusation;
pub use checked::{Checked, Checks, Rejected};
pub use former_keys::FormerKeys;
pub use hash::{LogHash, LogHasher};
pub use hash::{command_digest, payload_digest, result_digest, state_digest, statement_digest};
pub use hello::{Hello, Speaker, nonce};
pub use keys::{Keys, KeysError, PublicKey};
pub use roll::{Roll, RollError};
pub(crate) use signer::Unsigned;
pub use signer::{NotMine, Signer};
pub use vault::{Kept, Vault};
pub use verifier::Verifier;
pub(crate) use verifier::{Single, Verdict};
pub use wire::{
    Begun, Certificate, MOST_COMMAND, Proofs, Reply, Request, Signature, Signed, SignedNewView,
    SignedPrepared, SignedStable, SignedViewChange,
};

#[cfg(not(quorate_without_legacy))]
#[doc(hidden)]
#[allow(deprecated)]
pub use crate::legacy::exports::signing::Pool;
