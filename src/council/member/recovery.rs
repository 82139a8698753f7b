//! Restores a member from its records. The host gives those of the log in the order of their writing, and then the states.

use super::payloads::is_needed;
use super::{CouncilMember, LastRequest, SignedRequest};
use crate::bounded::{List, Shared};
use crate::certificates::{
    Certificate, Checked, Rejected, Sign, SignedNewView, SignedPrepared, SignedStable, Verify,
};
use crate::codec::Malformed;
use crate::id::{Digest, Index};
use crate::limits::IS_INLINE;
use crate::pbft::{Checkpoint, Write};
use crate::state_machine::StateMachine;

/// Why a write of the log cannot be replayed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ReplayError {
    /// The window is smaller than before the restart.
    Window,
    /// Its proof is invalid.
    Proof(Rejected),
}

#[expect(
    clippy::missing_errors_doc,
    reason = "each error means that the records do not fit this member"
)]
impl<S: StateMachine, P: Clone, Q: SignedRequest> CouncilMember<S, P, Q> {
    /// Restores a payload. Its signatures are not checked again: it may be decided, so it counts even if one of its clients is no longer listed.
    pub fn replay_payload(
        &mut self,
        digest: Digest,
        at: Index,
        bytes: &[u8],
    ) -> Result<(), Malformed> {
        self.payloads
            .insert(digest, (at, List::copy_of(bytes).ok_or(Malformed)?))
            .map_err(|_| Malformed)?;
        self.logged = self.payloads.len();
        Ok(())
    }

    /// Restores the name of a client's last request.
    pub fn replay_executed(&mut self, last: LastRequest) {
        self.executed.restore(last);
    }

    /// The names of the executed requests, for the next council.
    pub(crate) fn legacy(&self) -> super::Executed {
        self.executed.clone()
    }

    pub(crate) fn inherit(&mut self, legacy: super::Executed) {
        self.executed = legacy;
        self.executed.follow(self.council.clients());
    }

    /// Restores a write of the machine, and puts its signatures back into the vault.
    pub fn replay(
        &mut self,
        record: (Write, Option<Certificate<P>>, Option<SignedNewView<P>>),
        signer: &impl Sign<P>,
        verifier: &impl Verify<P>,
    ) -> Result<(), ReplayError> {
        let (write, certificate, new_view) = record;
        self.replay_write(write, certificate, signer, verifier)?;
        if let (Write::Entered { .. }, Some(it)) = (write, new_view) {
            self.replay_new_view(verifier.check_new_view(it).map_err(ReplayError::Proof)?);
        }
        Ok(())
    }

    /// The same without the new-view message, which takes much of a board's stack.
    #[cfg_attr(not(feature = "alloc"), inline(never))]
    pub(crate) fn replay_write(
        &mut self,
        write: Write,
        certificate: Option<Certificate<P>>,
        signer: &impl Sign<P>,
        verifier: &impl Verify<P>,
    ) -> Result<(), ReplayError> {
        let at = match write {
            Write::Accepted { index, .. } => index,
            Write::Prepared(prepared) => prepared.index,
            _ => Index::ZERO,
        };
        if at > self.council.pbft().high() {
            return Err(ReplayError::Window);
        }
        self.council.replay(&write);
        // The vault refuses what is older than what it has, which does no harm.
        match (write, certificate) {
            (Write::Accepted { value, .. }, _) => _ = self.note_position(value.digest, at),
            (Write::Prepared(prepared), Some(certificate)) => {
                let it = verifier.check_prepared(SignedPrepared { prepared, certificate });
                let _ = self.vault.keep_prepared(it.map_err(ReplayError::Proof)?);
            }
            (Write::Stable(stable), Some(certificate)) => {
                let it = verifier.check_stable(SignedStable { stable, certificate });
                let _ = self.vault.keep_stable(it.map_err(ReplayError::Proof)?);
            }
            (Write::Left { view }, _) => {
                // Now, because a later checkpoint removes the certificates that this message needs.
                self.sign_view_change(signer);
                self.vault.enter(view);
            }
            _ => {}
        }
        Ok(())
    }

    /// Restores the message that belongs to a [`Write::Entered`].
    #[inline(always)]
    pub(crate) fn replay_new_view(&mut self, it: Checked<SignedNewView<P>>) {
        self.vault.enter(it.view);
        let _ = self.vault.keep_new_view(Shared::new(it));
    }

    /// Takes the stored states, and continues from the newest. That of the council's floor is among them.
    #[cfg_attr(not(feature = "alloc"), inline(never))]
    pub fn resume<B: AsRef<[u8]>>(
        &mut self,
        states: impl IntoIterator<Item = (Checkpoint, B)>,
    ) -> Result<(), Malformed> {
        for (checkpoint, bytes) in states {
            self.replay_state(checkpoint, bytes.as_ref())?;
        }
        self.resume_from_newest()
    }

    /// Takes one stored state, after the records of the log.
    #[cfg_attr(not(feature = "alloc"), inline(never))]
    pub(crate) fn replay_state(
        &mut self,
        checkpoint: Checkpoint,
        bytes: &[u8],
    ) -> Result<(), Malformed> {
        let stable = self.council.pbft().stable().checkpoint;
        // A state at the stable checkpoint's position with another digest is wrong. It was saved before the right one was fetched.
        if checkpoint.index != stable.index || checkpoint == stable {
            self.hold_state(checkpoint, List::copy_of(bytes).ok_or(Malformed)?);
        }
        Ok(())
    }

    /// Continues from the newest state that was [replayed](Self::replay_state).
    pub(crate) fn resume_from_newest(&mut self) -> Result<(), Malformed> {
        if let Some((checkpoint, bytes)) = self.states.values().next_back() {
            self.council.recover(*checkpoint, bytes)?;
        }
        self.executed.follow(self.council.clients());
        if IS_INLINE {
            self.drop_replayed_payloads();
        }
        Ok(())
    }

    /// A board's log also has the payloads that a stable checkpoint has removed since its last image. The image of this start would repeat
    /// them, and the file grows to three times that image. The machine has not got the new-view message yet, so what that claims stays.
    fn drop_replayed_payloads(&mut self) {
        let low = self.council.pbft().stable().checkpoint.index;
        let is_claimed = |digest: Digest| {
            let changes = self.vault.new_view().into_iter().flat_map(|it| it.changes.iter());
            let mut claims = changes.flat_map(|(_, change)| change.claims.iter());
            claims.any(|it| it.index > low && it.value.digest == digest)
        };
        self.payloads
            .retain(|it, (at, _)| *at > low || is_needed(&self.council, *it) || is_claimed(*it));
    }
}
