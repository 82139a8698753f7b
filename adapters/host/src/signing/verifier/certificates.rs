//! Checks the messages that contain certificates: view changes, new views, stable checkpoints and prepared positions.

use super::claims::Open;
use super::{Verifier, wanted};
use crate::signing::checked::{Checked, Rejected};
use crate::signing::hash::statement_digest;
use crate::signing::wire::{
    Certificate, Proofs, Signed, SignedNewView, SignedPrepared, SignedStable, SignedViewChange,
};
use quorate::id::{Digest, Members, Slot};
use quorate::pbft::{Scope, Stable, Statement, ViewChange, is_quorum};

impl Verifier {
    /// Checks a view-change message and its certificates.
    ///
    /// # Errors
    /// [`Rejected`].
    pub fn view_change(
        &self,
        it: SignedViewChange,
        wants: bool,
    ) -> Result<Checked<SignedViewChange>, Rejected> {
        wanted(wants)?;
        let Signed { from, what, signature } = &it.change;
        self.is_sound(what, &it.proofs)?;
        self.member(&Statement::ViewChange(what), *from, signature)?;
        self.proofs(what, &it.proofs)?;
        Ok(Checked(it))
    }

    /// Checks a new-view message, which only the primary of its view may send.
    ///
    /// # Errors
    /// [`Rejected`].
    pub fn new_view(
        &self,
        it: SignedNewView,
        wants: bool,
    ) -> Result<Checked<SignedNewView>, Rejected> {
        wanted(wants)?;
        if self.primary_of(it.view) != Some(it.from) {
            return Err(Rejected::Unsound);
        }
        let mut senders = Members::NONE;
        for ((from, change), (_, proofs)) in it.changes.iter().zip(it.proofs.iter()) {
            let is_second = senders.contains(*from);
            senders = senders.with(*from);
            if is_second || change.view != it.view {
                return Err(Rejected::Unsound);
            }
            self.is_sound(change, proofs)?;
        }
        if it.proofs.len() != it.changes.len() {
            return Err(Rejected::Unsound);
        }
        self.are_enough(senders)?;
        let named = named(&it.changes, &self.scope);
        let statement = Statement::NewView { view: it.view, changes: &named };
        let mut own = self.claim_of(&statement, it.from, &it.signature);
        if let Ok(Some(own)) = &mut own {
            // The digests of the view-change messages depend on the keys too.
            let former = self.former();
            let signed = former.iter().filter_map(|former| {
                let named = crate::signing::verifier::named(&it.changes, &former.scope);
                former.member(&Statement::NewView { view: it.view, changes: &named }, it.from)
            });
            own.former = signed.collect();
        }
        self.are_right(&[own])?;
        for ((from, change), (signature, proofs)) in it.changes.iter().zip(it.proofs.iter()) {
            self.are_right(&[self.certified(&Statement::ViewChange(change), *from, signature)])?;
            self.proofs(change, proofs)?;
        }
        Ok(Checked(it))
    }

    /// Checks the proof of a checkpoint. The checkpoint with which the group began needs none.
    ///
    /// # Errors
    /// [`Rejected`].
    pub fn stable(&self, it: SignedStable, wants: bool) -> Result<Checked<SignedStable>, Rejected> {
        wanted(wants)?;
        self.is_proved(&it.stable, &it.certificate)?;
        let said = Statement::Checkpoint(it.stable.checkpoint);
        self.certificate(&said, it.stable.signers, &it.certificate)?;
        Ok(Checked(it))
    }

    /// Checks the certificate of a prepared value that this member has read from its disk.
    ///
    /// # Errors
    /// [`Rejected`].
    pub fn prepared(&self, it: SignedPrepared) -> Result<Checked<SignedPrepared>, Rejected> {
        self.are_enough(it.prepared.signers)?;
        let said = Statement::Vote(it.prepared.vote());
        self.certificate(&said, it.prepared.signers, &it.certificate)?;
        Ok(Checked(it))
    }

    pub(super) fn is_sound(&self, change: &ViewChange, proofs: &Proofs) -> Result<(), Rejected> {
        let is_sound = change.is_sound(self.roll.members(), &self.floor, self.slots)
            && proofs.claims.len() == change.claims.len();
        if !is_sound {
            return Err(Rejected::Unsound);
        }
        self.is_proved(&change.stable, &proofs.stable)?;
        let mut claims = change.claims.iter().zip(proofs.claims.iter());
        claims.try_for_each(|(claim, proof)| self.names_signers(claim.signers, proof))
    }

    fn is_proved(&self, stable: &Stable, proof: &Certificate) -> Result<(), Rejected> {
        if !stable.is_sound(self.roll.members(), &self.floor) {
            return Err(Rejected::Unsound);
        }
        self.names_signers(stable.signers, proof)
    }

    /// Checks that the signers are members, with one signature for each.
    fn names_signers(&self, signers: Members, proof: &Certificate) -> Result<(), Rejected> {
        if !signers.minus(self.roll.members()).is_empty() {
            Err(Rejected::NoSuchSigner)
        } else if proof.signatures.len() != signers.len() {
            Err(Rejected::Unsound)
        } else {
            Ok(())
        }
    }

    fn are_enough(&self, senders: Members) -> Result<(), Rejected> {
        let members = self.roll.members();
        if !senders.minus(members).is_empty() {
            Err(Rejected::NoSuchSigner)
        } else if !is_quorum(senders, members) {
            Err(Rejected::Unsound)
        } else {
            Ok(())
        }
    }

    fn proofs(&self, change: &ViewChange, proofs: &Proofs) -> Result<(), Rejected> {
        let stable = Statement::Checkpoint(change.stable.checkpoint);
        let mut claims = self.claims(&stable, change.stable.signers, &proofs.stable)?;
        for (claim, proof) in change.claims.iter().zip(proofs.claims.iter()) {
            claims.extend(self.claims(&Statement::Vote(claim.vote()), claim.signers, proof)?);
        }
        self.are_right(&claims)
    }

    fn certificate(
        &self,
        said: &Statement<'_>,
        signers: Members,
        proof: &Certificate,
    ) -> Result<(), Rejected> {
        self.are_right(&self.claims(said, signers, proof)?)
    }

    fn claims(
        &self,
        statement: &Statement<'_>,
        signers: Members,
        proof: &Certificate,
    ) -> Result<Vec<Open>, Rejected> {
        let signed = proof.of(signers).ok_or(Rejected::Unsound)?;
        Ok(signed.map(|(signer, it)| self.certified(statement, signer, &it)).collect())
    }
}

/// The part of a new-view message that its primary signs: the digests of the view-change messages, with their
/// senders.
pub(in crate::signing) fn named(
    changes: &[(Slot, ViewChange)],
    scope: &Scope,
) -> Vec<(Slot, Digest)> {
    let name = |(from, change): &(Slot, ViewChange)| {
        (*from, statement_digest(&Statement::ViewChange(change), scope, *from))
    };
    changes.iter().map(name).collect()
}
