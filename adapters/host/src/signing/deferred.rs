//! Lets a member leave the signing of its messages to its node, which signs those of all groups together.
//!
//! The member keeps a *blank* in the place of its own signature, in its vault and in its log. No verifier accepts a blank, so the
//! member signs that statement alone when a certificate with it must convince somebody.

use super::{Certificate, Checked, Proofs, Signature, SignedStable, SignedViewChange, Signer};
use quorate::__private::certificates::{Name, Sign};
use quorate::id::{Digest, Members, Slot};
use quorate::pbft::{Statement, ViewChange, Write};
use std::sync::Arc;

pub(crate) fn blank() -> Signature {
    Signature::from_bytes(&[0; 64])
}

/// Whether the signature of a statement may have a path. Requests and replies have theirs in their bytes.
pub(super) const fn is_message(it: &Statement<'_>) -> bool {
    matches!(it, Statement::Vote(_) | Statement::Checkpoint(_) | Statement::Status(_))
}

/// The key as the core's member sees it.
pub(crate) struct Deferring {
    pub(crate) signer: Arc<Signer>,
    pub(crate) defers: bool,
}

impl Name for Deferring {
    fn name(&self, statement: &Statement<'_>, from: Slot) -> Digest {
        self.signer.name(statement, from)
    }
}

impl Sign<Signature> for Deferring {
    fn slot(&self) -> Slot {
        self.signer.slot()
    }

    fn sign(&self, statement: &Statement<'_>) -> Signature {
        if self.defers && is_message(statement) { blank() } else { self.signer.sign(statement) }
    }

    fn sign_view_change(&self, what: ViewChange, mut proofs: Proofs) -> Checked<SignedViewChange> {
        self.signer.complete(&Write::Stable(what.stable), &mut proofs.stable);
        for (claim, proof) in what.claims.iter().zip(proofs.claims.iter_mut()) {
            self.signer.complete(&Write::Prepared(*claim), proof);
        }
        self.signer.sign_view_change(what, proofs)
    }
}

impl Signer {
    /// Fills this member's blank in a certificate from its own vault or log (K13).
    pub(crate) fn complete(&self, of: &Write, certificate: &mut Certificate) {
        let (said, signers): (_, Members) = match of {
            Write::Prepared(it) => (Statement::Vote(it.vote()), it.signers),
            Write::Stable(it) => (Statement::Checkpoint(it.checkpoint), it.signers),
            _ => return,
        };
        for (by, signature) in signers.iter().zip(certificate.signatures.iter_mut()) {
            if by == self.slot() && *signature == blank() {
                *signature = self.sign(&said);
            }
        }
    }

    /// The same for the proof of a checkpoint.
    pub(crate) fn completed(&self, proof: &SignedStable) -> SignedStable {
        let mut proof = proof.clone();
        self.complete(&Write::Stable(proof.stable), &mut proof.certificate);
        proof
    }
}
