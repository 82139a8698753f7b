//! Gives the keys to the core's checks of certificates.

use super::{Verifier, wanted};
use crate::signing::hash::InScope;
use crate::signing::{
    Checked, Rejected, Signature, SignedNewView, SignedPrepared, SignedStable, SignedViewChange,
};
use quorate::__private::certificates::{Attestation, Bounds, Name, Verify};
use quorate::id::{Digest, Slot};
use quorate::pbft::Statement;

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
        wanted(wants).and_then(|()| self.check_view_change(it))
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
        wanted(wants).and_then(|()| self.check_new_view(it))
    }

    /// Checks the proof of a checkpoint. The checkpoint with which the group began needs none.
    ///
    /// # Errors
    /// [`Rejected`].
    pub fn stable(&self, it: SignedStable, wants: bool) -> Result<Checked<SignedStable>, Rejected> {
        wanted(wants).and_then(|()| self.check_stable(it))
    }

    /// Checks the certificate of a prepared value that this member has read from its disk.
    ///
    /// # Errors
    /// [`Rejected`].
    pub fn prepared(&self, it: SignedPrepared) -> Result<Checked<SignedPrepared>, Rejected> {
        self.check_prepared(it)
    }
}

impl Name for Verifier {
    fn name(&self, statement: &Statement<'_>, from: Slot) -> Digest {
        InScope(&self.scope).name(statement, from)
    }
}

impl Verify<Signature> for Verifier {
    fn bounds(&self) -> Bounds {
        Bounds { members: self.roll.members(), floor: self.floor, slots: self.slots }
    }

    fn check_sender(
        &self,
        (said, from, signature): Attestation<'_, Signature>,
    ) -> Result<(), Rejected> {
        self.member(&said, from, signature)
    }

    fn check_certified<'a>(
        &self,
        all: impl Iterator<Item = Attestation<'a, Signature>>,
    ) -> Result<(), Rejected> {
        self.are_right(&Vec::from_iter(all.map(|(said, from, it)| self.certified(&said, from, it))))
    }

    fn check_primary(&self, it: &SignedNewView) -> Result<(), Rejected> {
        let statement = Statement::NewView { view: it.view, changes: &self.names_of(&it.changes) };
        let mut own = self.claim_of(&statement, it.from, &it.signature);
        if let Ok(Some(own)) = &mut own {
            // The digests of the view-change messages depend on the keys too.
            own.former.extend(self.former().iter().filter_map(|former| {
                let named = InScope(&former.scope).names_of(&it.changes);
                former.member(&Statement::NewView { view: it.view, changes: &named }, it.from)
            }));
        }
        self.are_right(&[own])
    }
}
