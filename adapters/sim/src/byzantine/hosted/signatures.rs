//! The signatures that liars have overheard, and the certificates that a liar makes of them and of its own.

use crate::swarm::hash::fold;
use quorate::id::{Members, Slot, View};
use quorate::pbft::{Message, Stable, ViewChange};
use quorate_host::group::council::Packet;
use quorate_host::signing::{
    Certificate, Proofs, Signature, SignedNewView, SignedStable, SignedViewChange, Signer, Verifier,
};
use quorate_host::sorted::SortedMap;

/// Signatures, each under a hash of its signer and of what it signs.
#[derive(Default, Debug)]
pub(crate) struct Signatures {
    messages: SortedMap<u64, Signature>,
    changes: SortedMap<u64, SignedViewChange>,
}

impl Signatures {
    pub(crate) fn collect(&mut self, packet: &Packet) {
        match packet {
            Packet::Message(it, _) => {
                self.messages.insert(fold(1, &(it.from, it.what)), it.signature);
            }
            Packet::ViewChange(it) => {
                let key = fold(1, &(it.change.from, &it.change.what));
                self.changes.entry(key).or_insert_with(|| (**it).clone());
            }
            _ => {}
        }
    }

    /// The liar's own signature stands for each one that it has not overheard.
    fn certificate(&self, liar: &Signer, signers: Members, message: Message) -> Certificate {
        let mut certificate = Certificate::default();
        for by in signers.iter() {
            let known = self.messages.get(&fold(1, &(by, message))).copied();
            let signature = known.unwrap_or_else(|| liar.message(message).signature);
            let _ = certificate.signatures.push(signature);
        }
        certificate
    }

    pub(super) fn stable(&self, liar: &Signer, stable: Stable) -> SignedStable {
        let message = Message::Checkpoint(stable.checkpoint);
        SignedStable { stable, certificate: self.certificate(liar, stable.signers, message) }
    }

    /// A view-change message in the name of `from`. It is invalid if that is another member, which has not sent it.
    pub(super) fn change(&self, liar: &Signer, from: Slot, what: ViewChange) -> SignedViewChange {
        if let Some(known) = self.changes.get(&fold(1, &(from, &what))) {
            return known.clone();
        }
        let stable = self.stable(liar, what.stable).certificate;
        let mut proofs = Proofs { stable, ..Proofs::default() };
        for claim in what.claims.iter() {
            let message = Message::Vote(claim.vote());
            let _ = proofs.claims.push(self.certificate(liar, claim.signers, message));
        }
        let mut signed = liar.view_change(what, proofs).into_inner();
        signed.change.from = from;
        signed
    }

    /// A new-view message of the liar. A signer signs only view-change messages that were checked, so invalid ones are left out.
    pub(super) fn new_view(
        &self,
        liar: &Signer,
        verifier: &Verifier,
        view: View,
        changes: Vec<(Slot, ViewChange)>,
    ) -> Option<SignedNewView> {
        let signed = changes.into_iter().map(|(from, what)| self.change(liar, from, what));
        let most = quorate::limits::MOST.members;
        let valid: Vec<_> =
            signed.take(most).filter_map(|it| verifier.view_change(it, true).ok()).collect();
        Some(liar.new_view(view, &valid)?.into_inner())
    }
}
