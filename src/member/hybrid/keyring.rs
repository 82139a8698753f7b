//! Signs and checks for one council.

use super::upgrade::decree_of_raiser;
use crate::certificates::{Attestation, Bounds, Name, Rejected, Sign, Verify};
use crate::codec::{Codec, Count, decode_all};
use crate::council::member::{CheckedRequest, Decoded, PayloadBytes, SignedRequest};
use crate::council::{Request, Work};
use crate::group::{Decree, OPERATOR, client_of};
use crate::id::{ClientId, Digest, NodeId, Slot};
use crate::limits::{MOST, PAYLOAD};
use crate::member::buffers::bytes_of;
use crate::member::config::{Nodes, slot_among};
use crate::member::encoded::Command;
use crate::member::keys::{hash, hash_of_bytes};
use crate::member::requests::{CRITICAL, SignedDecree};
use crate::member::{Config, Keys, PublicKey};
use crate::pbft::{Scope, Statement};
use crate::rules::RAISER;

pub(super) type Checked<K> = CheckedRequest<Decree<Command>, SignedDecree<<K as Keys>::Proof>>;

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Keyring<K> {
    pub(super) keys: K,
    /// Its configuration is the group's identity, and its epoch the council's generation.
    pub(super) scope: Scope,
    pub(super) me: Slot,
    pub(super) bounds: Bounds,
    /// By their slots.
    pub(super) nodes: Nodes,
}

pub(super) fn payload_digest<K: Keys>(bytes: &[u8]) -> Digest {
    hash_of_bytes::<K>("payload:", bytes)
}

pub(super) fn state_digest<K: Keys>(bytes: &[u8]) -> Digest {
    hash_of_bytes::<K>("state:", bytes)
}

/// What a member signs for a statement.
pub(super) fn name_of_statement<K: Keys>(
    scope: &Scope,
    said: &Statement<'_>,
    from: Slot,
) -> Digest {
    hash::<K>("", &|sink| said.signed_bytes(scope, from, sink))
}

impl<K: Keys> Keyring<K> {
    pub(super) const fn generation(&self) -> u32 {
        self.scope.epoch
    }

    pub(super) fn key_at(&self, slot: Slot) -> Option<PublicKey> {
        self.nodes.get(slot.position()).filter(|_| self.bounds.members.contains(slot))?.key
    }

    pub(super) fn is_member(&self, node: NodeId) -> bool {
        slot_among(&self.nodes, node).is_some_and(|it| self.bounds.members.contains(it))
    }

    fn name_in(&self, generation: u32, said: &Statement<'_>, from: Slot) -> Digest {
        name_of_statement::<K>(&Scope { epoch: generation, ..self.scope }, said, from)
    }

    /// Whether a key has signed something in any one council of this group.
    pub(super) fn has_signed(
        &self,
        key: &PublicKey,
        generation: u32,
        (said, from, proof): Attestation<'_, K::Proof>,
    ) -> bool {
        self.keys.verify(key, self.name_in(generation, &said, from).bytes(), proof)
    }

    pub(super) fn name_of(&self, it: &SignedDecree<K::Proof>) -> Digest {
        it.name::<K>(self.scope.configuration)
    }

    /// Whether the request with this name has the signature of its client.
    pub(super) fn is_genuine(
        &self,
        config: &Config,
        name: Digest,
        it: &SignedDecree<K::Proof>,
    ) -> bool {
        if it.client == RAISER {
            return self.is_agreed(it);
        }
        let of_member =
            || self.key_at(self.bounds.members.iter().find(|slot| client_of(*slot) == it.client)?);
        let key = if it.client == OPERATOR {
            config.operator
        } else {
            config.clients.get(&it.client).copied().or_else(of_member)
        };
        key.is_some_and(|key| self.keys.verify(&key, name.bytes(), &it.proof))
    }

    /// Decodes a request. The result depends only on what all members share, so they agree on which requests are valid.
    pub(super) fn decode(
        &self,
        config: &Config,
        signed: SignedDecree<K::Proof>,
    ) -> Option<Checked<K>> {
        let name = self.name_of(&signed);
        let decree = match signed.client {
            RAISER => decree_of_raiser(&signed)?,
            _ => decode_all(&signed.decree).ok()?,
        };
        let is_sound = match &decree {
            Decree::Critical(Command::Whole(it)) => {
                it.len() <= config.longest_command().min(CRITICAL)
            }
            Decree::Wish { .. }
            | Decree::AnnotatedReport { .. }
            | Decree::ReportForRequests { .. }
            | Decree::ReportWithNewcomers { .. } => true,
            _ => signed.client == RAISER,
        };
        let work = Work::Command(decree.named(u64::from_le_bytes(*name.bytes().first_chunk()?))?);
        let request = Request { client: signed.client, sequence: signed.sequence, work };
        (is_sound && signed.weight() <= super::recovery::sizes(config).payload)
            .then_some(CheckedRequest { name, signed, request })
    }

    /// Decodes the requests of a payload, and shows each to `each`.
    #[cfg_attr(not(feature = "alloc"), inline(never))]
    pub(super) fn decode_all(
        &self,
        config: &Config,
        mut bytes: &[u8],
        each: &mut dyn FnMut(&Checked<K>),
    ) -> Option<Decoded<Decree<Command>>> {
        let is_sound = (1..=PAYLOAD).contains(&bytes.len());
        let all = core::iter::from_fn(|| {
            (is_sound && !bytes.is_empty())
                .then(|| self.decode(config, Codec::decode(&mut bytes).ok()?))
        });
        let decoded = all
            .take(MOST.batch)
            .map(|it| it.inspect(&mut *each).map(|it| (it.name, it.request)))
            .collect::<Option<_>>();
        decoded.filter(|_| is_sound && bytes.is_empty())
    }
}

impl<K: Keys> Name for Keyring<K> {
    fn name(&self, statement: &Statement<'_>, from: Slot) -> Digest {
        self.name_in(self.generation(), statement, from)
    }
}

impl<K: Keys> Sign<K::Proof> for Keyring<K> {
    fn slot(&self) -> Slot {
        self.me
    }

    fn sign(&self, statement: &Statement<'_>) -> K::Proof {
        self.keys.sign(self.name(statement, self.me).bytes())
    }
}

impl<K: Keys> Verify<K::Proof> for Keyring<K> {
    fn bounds(&self) -> Bounds {
        self.bounds
    }

    fn check_sender(&self, it: Attestation<'_, K::Proof>) -> Result<(), Rejected> {
        let key = self.key_at(it.1).ok_or(Rejected::NoSuchSigner)?;
        if self.has_signed(&key, self.generation(), it) {
            Ok(())
        } else {
            Err(Rejected::Forged(it.1))
        }
    }
}

impl<P: Codec + Clone + Eq> SignedRequest for SignedDecree<P> {
    fn number(&self) -> (ClientId, u64) {
        (self.client, self.sequence)
    }

    fn weight(&self) -> usize {
        Count::of(self)
    }

    fn encode_all(all: &[&Self]) -> Option<PayloadBytes> {
        bytes_of(PAYLOAD, &|sink| all.iter().try_for_each(|it| it.encode(sink)))
    }

    fn decode_all(mut payload: &[u8]) -> impl Iterator<Item = Self> {
        core::iter::from_fn(move || Self::decode(&mut payload).ok())
    }
}
