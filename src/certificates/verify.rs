//! Checks the messages that contain certificates: view changes, new views, stable checkpoints and prepared positions.
//!
//! The structure of a message is checked first, then the sender's own signature, and the certificates last. So only a member can make a
//! host check certificates.

use super::{
    Certificate, Checked, Name, Proofs, Rejected, Signed, SignedNewView, SignedPrepared,
    SignedStable, SignedViewChange,
};
use crate::id::{Members, Slot};
use crate::pbft::{Checkpoint, Stable, Statement, ViewChange, is_quorum, primary_among};

/// That a member has signed a statement.
pub type Attestation<'a, P> = (Statement<'a>, Slot, &'a P);

/// The part of a council's configuration that says which certificates are sound.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Bounds {
    /// The members.
    pub members: Members,
    /// The checkpoint with which the council began.
    pub floor: Checkpoint,
    /// The positions in a window.
    pub slots: usize,
}

/// The public keys of a council.
pub trait Verify<P>: Name {
    /// The council.
    fn bounds(&self) -> Bounds;

    /// Checks the signature of a message's sender.
    fn check_sender(&self, it: Attestation<'_, P>) -> Result<(), Rejected>;

    /// Checks signatures from certificates. A host may do that in batches, and may accept former keys here.
    fn check_certified<'a>(
        &self,
        mut all: impl Iterator<Item = Attestation<'a, P>>,
    ) -> Result<(), Rejected>
    where
        P: 'a,
    {
        all.try_for_each(|it| self.check_sender(it))
    }

    /// Checks the primary's signature of a new-view message.
    fn check_primary(&self, it: &SignedNewView<P>) -> Result<(), Rejected> {
        self.check_sender((
            Statement::NewView { view: it.view, changes: &self.names_of(&it.changes) },
            it.from,
            &it.signature,
        ))
    }

    /// Checks a view-change message and its certificates.
    fn check_view_change(
        &self,
        it: SignedViewChange<P>,
    ) -> Result<Checked<SignedViewChange<P>>, Rejected> {
        let Signed { from, what, signature } = &it.change;
        self.bounds().is_sound(what, &it.proofs)?;
        self.check_sender((Statement::ViewChange(what), *from, signature))?;
        self.check_certified(all_in(what, &it.proofs))?;
        Ok(Checked(it))
    }

    /// Checks a new-view message, which only the primary of its view may send.
    fn check_new_view(&self, it: SignedNewView<P>) -> Result<Checked<SignedNewView<P>>, Rejected> {
        self.verify_new_view(&it)?;
        Ok(Checked(it))
    }

    /// The same check, which leaves the message where it is.
    fn verify_new_view(&self, it: &SignedNewView<P>) -> Result<(), Rejected> {
        let (bounds, mut senders) = (self.bounds(), Members::NONE);
        if primary_among(bounds.members, it.view) != Some(it.from)
            || it.proofs.len() != it.changes.len()
        {
            return Err(Rejected::Unsound);
        }
        for ((from, change), (_, proofs)) in it.changes.iter().zip(it.proofs.iter()) {
            if senders.contains(*from) || change.view != it.view {
                return Err(Rejected::Unsound);
            }
            senders = senders.with(*from);
            bounds.is_sound(change, proofs)?;
        }
        bounds.are_enough(senders)?;
        self.check_primary(it)?;
        for ((from, change), (signature, proofs)) in it.changes.iter().zip(it.proofs.iter()) {
            self.check_certified([(Statement::ViewChange(change), *from, signature)].into_iter())?;
            self.check_certified(all_in(change, proofs))?;
        }
        Ok(())
    }

    /// Checks the proof of a checkpoint. The checkpoint with which the council began needs none.
    fn check_stable(&self, it: SignedStable<P>) -> Result<Checked<SignedStable<P>>, Rejected> {
        self.bounds().is_proved(&it.stable, &it.certificate)?;
        self.check_certified(each_in(
            Statement::Checkpoint(it.stable.checkpoint),
            it.stable.signers,
            &it.certificate,
        ))?;
        Ok(Checked(it))
    }

    /// Checks the certificate of a prepared value.
    fn check_prepared(
        &self,
        it: SignedPrepared<P>,
    ) -> Result<Checked<SignedPrepared<P>>, Rejected> {
        self.bounds().are_enough(it.prepared.signers)?;
        self.bounds().names_signers(it.prepared.signers, &it.certificate)?;
        self.check_certified(each_in(
            Statement::Vote(it.prepared.vote()),
            it.prepared.signers,
            &it.certificate,
        ))?;
        Ok(Checked(it))
    }
}

fn each_in<'a, P>(
    said: Statement<'a>,
    signers: Members,
    proof: &'a Certificate<P>,
) -> impl Iterator<Item = Attestation<'a, P>> {
    signers.iter().zip(proof.signatures.iter()).map(move |(by, it)| (said, by, it))
}

fn all_in<'a, P>(
    change: &'a ViewChange,
    proofs: &'a Proofs<P>,
) -> impl Iterator<Item = Attestation<'a, P>> {
    let claims = change.claims.iter().zip(proofs.claims.iter());
    each_in(Statement::Checkpoint(change.stable.checkpoint), change.stable.signers, &proofs.stable)
        .chain(
            claims.flat_map(|(it, proof)| each_in(Statement::Vote(it.vote()), it.signers, proof)),
        )
}

impl Bounds {
    fn is_sound<P>(&self, change: &ViewChange, proofs: &Proofs<P>) -> Result<(), Rejected> {
        let is_sound = change.is_sound(self.members, &self.floor, self.slots)
            && proofs.claims.len() == change.claims.len();
        if !is_sound {
            return Err(Rejected::Unsound);
        }
        self.is_proved(&change.stable, &proofs.stable)?;
        let mut claims = change.claims.iter().zip(proofs.claims.iter());
        claims.try_for_each(|(claim, proof)| self.names_signers(claim.signers, proof))
    }

    fn is_proved<P>(&self, stable: &Stable, proof: &Certificate<P>) -> Result<(), Rejected> {
        if !stable.is_sound(self.members, &self.floor) {
            return Err(Rejected::Unsound);
        }
        self.names_signers(stable.signers, proof)
    }

    /// Checks that the signers are members, with one signature for each.
    fn names_signers<P>(&self, signers: Members, proof: &Certificate<P>) -> Result<(), Rejected> {
        if !signers.minus(self.members).is_empty() {
            Err(Rejected::NoSuchSigner)
        } else if proof.signatures.len() != signers.len() {
            Err(Rejected::Unsound)
        } else {
            Ok(())
        }
    }

    fn are_enough(&self, senders: Members) -> Result<(), Rejected> {
        let members = self.members;
        if !senders.minus(members).is_empty() {
            Err(Rejected::NoSuchSigner)
        } else if !is_quorum(senders, members) {
            Err(Rejected::Unsound)
        } else {
            Ok(())
        }
    }
}
