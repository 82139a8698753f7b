//! PBFT's signed messages and certificates, and the store from which a member makes them.
//!
//! `P` is a proof that a member has said something: a signature, or a signature with a Merkle path. The host supplies keys and hashes
//! through [`Sign`] and [`Verify`].
//!
//! - `Verified` messages are made in one folder, `src/certificates`. The host first asks the machine whether it `wants` a message,
//!   because a vote that changes nothing need not be checked: 16 signature checks a position in a group of four, not 24.
#![expect(clippy::missing_errors_doc, reason = "each check fails with `Rejected`")]

mod accusation;
mod checked;
mod share;
mod sign;
mod signature;
mod signed;
mod tree;
mod vault;
mod verify;

pub use accusation::{Accusation, try_each_statement};
pub use checked::{Attest, Checked, Rejected};
pub use sign::{Name, Sign};
pub use signature::{Path, Plain, Signature};
pub use signed::{
    Begun, Certificate, Proofs, Signed, SignedNewView, SignedPrepared, SignedStable,
    SignedViewChange,
};
pub use tree::{Parent, Tree};
pub use vault::{Kept, Vault};
pub use verify::{Attestation, Bounds, Verify};
