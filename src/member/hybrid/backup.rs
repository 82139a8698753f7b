//! Backups that no single member can forge. The charter in a signed state of the council has the digest of the snapshot.

use super::Hybrid;
use super::constitution::Constitution;
use super::ends::End;
use crate::bounded::List;
use crate::codec::{Codec, Sink};
use crate::group::Checkpoint;
use crate::group::wiring::Governing;
use crate::member::backup::BackUp;
use crate::member::{BackupError, Config, Keys, State};
use crate::state_machine::Position;
#[cfg(feature = "alloc")]
use {
    super::council::Subject,
    super::keyring::{name_of_statement, state_digest},
    super::messages::Topic,
    crate::certificates::SignedStable,
    crate::codec::{Malformed, decode_all},
    crate::group::Input,
    crate::id::{Digest, Slot},
    crate::member::mode::Context,
    crate::member::requests::identity,
    crate::member::{ConfigError, PublicKey, RecoverError},
    crate::pbft::{Scope, Statement},
};

/// The epoch of a wish for a backup follows a request for the payload with this digest. A board and a program with rules 7 have no such
/// payload, and ignore the rest.
#[cfg(feature = "alloc")]
pub(super) const BACKUP: Digest = Digest::new(*b"quorate: certify this epoch, too");

/// A member heeds another one's wish for a backup once in so many election timeouts. Each costs a snapshot, and the other may lie.
#[cfg(feature = "alloc")]
const PAUSE: u64 = 32;

/// A state of a council, with the signatures of its checkpoint.
pub(super) struct Proof<P> {
    generation: u32,
    signed: End<P>,
}

crate::impl_codec!(struct Proof<P> { generation, signed });

/// A snapshot, with what proves it.
struct Certified<'a, P> {
    proof: Proof<P>,
    checkpoint: Checkpoint,
    snapshot: &'a [u8],
}

#[cfg(feature = "alloc")]
impl<P> Proof<P> {
    /// Whether more contacts of this configuration have signed it than may lie.
    fn is_signed<K: Keys<Proof = P>>(&self, config: &Config, keys: &K) -> bool {
        let SignedStable { stable, certificate } = &self.signed.proof;
        let configuration = identity::<K>(config);
        let scope =
            Scope { group: config.group, configuration, epoch: self.generation, attempt: 0 };
        let said = Statement::Checkpoint(stable.checkpoint);
        let has_signed = |key: &PublicKey| {
            let mut all = stable.signers.iter().zip(certificate.signatures.iter());
            all.any(|(slot, proof)| {
                keys.verify(key, name_of_statement::<K>(&scope, &said, slot).bytes(), proof)
            })
        };
        let signers = config.contacts.iter().filter_map(|it| it.key).filter(has_signed).count();
        stable.checkpoint.state == state_digest::<K>(&self.signed.state)
            && signers > crate::quorum::liars(config.contacts.len())
    }
}

impl<S: State, K: Keys> Hybrid<S, K> {
    /// A new council has no stable checkpoint at first. The end of the council before it takes that place.
    fn last_proof(&self) -> Option<Proof<K::Proof>> {
        if let Some((proof, state)) = self.council.stable_state() {
            let signed = End { proof: proof.clone(), state: List::copy_of(state)? };
            return Some(Proof { generation: self.host.ring.generation(), signed });
        }
        let last = self.generations.ends.all().last()?;
        Some(Proof { generation: last.begins.checked_sub(1)?, signed: last.end.clone() })
    }

    /// The last two certified states that this member can prove, the newer one first.
    pub(super) fn signed_checkpoints(
        &self,
        config: &Config,
    ) -> Option<(Proof<K::Proof>, [Checkpoint; 2])> {
        let proof = self.last_proof()?;
        let mut signed = Constitution::<K>::new(config);
        proof.signed.restore(&mut signed).ok()?;
        Some((proof, *signed.charter().checkpoints()))
    }

    fn state_at(&self, checkpoint: &Checkpoint) -> Option<&[u8]> {
        let state = self.group.state_at(checkpoint);
        #[cfg(feature = "alloc")]
        let state = state.or_else(|| self.former.as_ref()?.state_at(checkpoint));
        state
    }

    fn certified(&self, config: &Config) -> Option<Certified<'_, K::Proof>> {
        let (proof, known) = self.signed_checkpoints(config)?;
        let (checkpoint, snapshot) = known.iter().find_map(|it| Some((*it, self.state_at(it)?)))?;
        Some(Certified { proof, checkpoint, snapshot })
    }

    /// Takes another member's wish for a certified state of this epoch. One member alone ends no epoch.
    #[cfg(feature = "alloc")]
    #[cold]
    pub(super) fn hear_wish_for_backup(
        &mut self,
        from: Slot,
        bytes: &[u8],
        cx: &mut Context<'_>,
    ) -> Result<(), Malformed> {
        let epoch = decode_all(bytes)?;
        let node = self.host.ring.nodes.get(from.position()).ok_or(Malformed)?.id;
        let is_new = epoch > self.group.checkpoint().at.entry.term.epoch();
        let pause = cx.own.config.timeout.times(PAUSE);
        if is_new && self.generations.backups.take_turn_of(pause, node, cx) {
            let _ = self.step(Input::Certify { epoch }, cx);
        }
        Ok(())
    }
}

impl<S: State, K: Keys> BackUp<K> for Hybrid<S, K> {
    fn write_backup(&self, config: &Config, sink: &mut dyn Sink) -> Result<Position, BackupError> {
        let Certified { proof, checkpoint, snapshot } =
            self.certified(config).ok_or(BackupError::Empty)?;
        proof.encode(sink)?;
        sink.put(snapshot)?;
        Ok(Position { entry: checkpoint.at.entry, stamp: checkpoint.at.stamp })
    }

    /// Only this member vouches for the rest of its log.
    fn salvage(&mut self) {}

    #[cfg(feature = "alloc")]
    fn prepare_backup(&mut self, epoch: u32, cx: &mut Context<'_>) -> bool {
        if self
            .certified(&cx.own.config)
            .is_some_and(|it| it.checkpoint.at.entry.term.epoch() >= epoch)
        {
            return true;
        }
        let _ = self.step(Input::Certify { epoch }, cx);
        let topic = Topic::Council(self.host.ring.generation(), Subject::NeedPayload(BACKUP));
        self.constitution().send(self.council.others(), topic, encoding!(epoch), cx);
        false
    }

    #[cfg(feature = "alloc")]
    fn snapshot_in<'a>(
        mut bytes: &'a [u8],
        former: &Config,
        keys: Option<&K>,
    ) -> Result<&'a [u8], RecoverError> {
        former.check_keys()?;
        let keys = keys.ok_or(ConfigError::Keys)?;
        let proof = Proof::<K::Proof>::decode(&mut bytes).map_err(|_| BackupError::Unreadable)?;
        if !proof.is_signed(former, keys) {
            return Err(BackupError::Uncertified.into());
        }
        let mut signed = Constitution::<K>::new(former);
        proof.signed.restore(&mut signed).map_err(|_| BackupError::Unreadable)?;
        if signed.charter().certifies(bytes) {
            Ok(bytes)
        } else {
            Err(BackupError::Uncertified.into())
        }
    }
}
