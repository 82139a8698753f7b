//! Checks only the signatures that the vault lacks.
//!
//! A view-change message is repeated until its view begins, and its certificates are mostly those of the other members and of the view
//! before. A slow processor that checked them all each time would fall behind, and so cause the next view change.

use crate::certificates::{Attestation, Bounds, Certificate, Name, Rejected, Vault, Verify};
use crate::id::{Digest, Members, Slot};
use crate::pbft::{Message, Statement};

/// Accepts exactly what `ring` accepts: the vault is of the same council, and holds only valid signatures.
pub(super) struct Recall<'a, V, P> {
    pub(super) ring: &'a V,
    pub(super) vault: &'a Vault<P>,
}

impl<V: Verify<P>, P: Clone + Eq> Recall<'_, V, P> {
    /// Whether the vault has this very signature, of this signer and for this statement.
    #[inline(never)]
    fn knows(&self, (said, from, proof): Attestation<'_, P>) -> bool {
        let is_kept = |it| self.vault.said(from, it).is_some_and(|it| it.signature == *proof);
        let is_in = |signers: Members, all: &Certificate<P>| {
            signers.iter().zip(all.signatures.iter()).any(|it| it == (from, proof))
        };
        let mut changes = self.bounds().members.iter().filter_map(|it| self.vault.view_change(it));
        match said {
            Statement::Vote(vote) => {
                is_kept(Message::Vote(vote))
                    || changes.any(|it| {
                        let mut claims = it.change.what.claims.iter().zip(it.proofs.claims.iter());
                        claims.any(|(claim, all)| claim.vote() == vote && is_in(claim.signers, all))
                    })
            }
            Statement::Checkpoint(at) => {
                is_kept(Message::Checkpoint(at))
                    || changes.any(|it| {
                        let stable = &it.change.what.stable;
                        stable.checkpoint == at && is_in(stable.signers, &it.proofs.stable)
                    })
            }
            Statement::ViewChange(what) => self
                .vault
                .view_change(from)
                .is_some_and(|it| it.change.what == *what && it.change.signature == *proof),
            _ => false,
        }
    }
}

impl<V: Name, P> Name for Recall<'_, V, P> {
    fn name(&self, statement: &Statement<'_>, from: Slot) -> Digest {
        self.ring.name(statement, from)
    }
}

impl<V: Verify<P>, P: Clone + Eq> Verify<P> for Recall<'_, V, P> {
    fn bounds(&self) -> Bounds {
        self.ring.bounds()
    }

    fn check_sender(&self, it: Attestation<'_, P>) -> Result<(), Rejected> {
        if self.knows(it) { Ok(()) } else { self.ring.check_sender(it) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::bounded::{List, Shared};
    use crate::certificates::{Checked, Proofs, Signed, SignedViewChange};
    use crate::id::{Index, View};
    use crate::pbft::{Checkpoint, Config, Phase, Prepared, Stable, Value, ViewChange, Vote};

    const CONFIG: Config = Config::lan(Slot::new(0), Members::first(4), 1);

    struct RejectsAll;

    impl Name for RejectsAll {
        fn name(&self, _: &Statement<'_>, _: Slot) -> Digest {
            Digest::NULL
        }
    }

    impl Verify<u8> for RejectsAll {
        fn bounds(&self) -> Bounds {
            Bounds { members: CONFIG.members, floor: CONFIG.floor, slots: 4 }
        }
        fn check_sender(&self, it: Attestation<'_, u8>) -> Result<(), Rejected> {
            Err(Rejected::Forged(it.1))
        }
    }

    #[test]
    fn only_the_same_signature_of_the_same_signer_and_statement_is_recalled() {
        let (from, signers) = (Slot::new(1), Members::only(Slot::new(1)));
        let at = |it| Checkpoint { index: Index::new(it), ..CONFIG.floor };
        let claim =
            |it| Prepared { view: View::ZERO, index: Index::new(it), value: Value::NULL, signers };
        let stable = Stable { checkpoint: at(1), signers };
        let change = ViewChange { view: View::new(1), stable, claims: List::first_of([claim(2)]) };
        let proof = Certificate { signatures: List::first_of([7]) };
        let mut vault = Vault::new(&CONFIG);
        let _ = vault.keep_view_change(&Shared::new(Checked::attest(SignedViewChange {
            change: Signed { from, what: change.clone(), signature: 7 },
            proofs: Proofs { stable: proof.clone(), claims: List::first_of([proof]) },
        })));
        for what in [Message::Vote(claim(3).vote()), Message::Checkpoint(at(3))] {
            let _ = vault.keep(&Checked::attest(Signed { from, what, signature: 7 }));
        }
        let later = ViewChange { view: View::new(2), ..change.clone() };
        let vote = |it, phase| Statement::Vote(Vote { phase, ..claim(it).vote() });
        let recall = Recall { ring: &RejectsAll, vault: &vault };
        for (known, other) in [
            (Statement::ViewChange(&change), Statement::ViewChange(&later)),
            (vote(2, Phase::Prepare), vote(2, Phase::Commit)),
            (vote(3, Phase::Prepare), vote(4, Phase::Prepare)),
            (Statement::Checkpoint(at(1)), Statement::Checkpoint(at(2))),
            (Statement::Checkpoint(at(3)), Statement::Checkpoint(at(4))),
        ] {
            assert_eq!(recall.check_sender((known, from, &7)), Ok(()));
            for it in [(other, from, &7), (known, Slot::new(2), &7), (known, from, &8)] {
                assert_eq!(recall.check_sender(it), Err(Rejected::Forged(it.1)));
            }
        }
    }
}
