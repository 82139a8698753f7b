//! The keys that count beside those of the roll: replaced keys of clients, and former keys of members.

use super::Verifier;
use crate::signing::former_keys::{Former, FormerKeys};
use crate::signing::hello::Speaker;
use crate::signing::keys::PublicKey;
use crate::signing::roll::{RollError, usable};
use ed25519_zebra::VerificationKey;
use quorate::id::{ClientId, Index};
use std::sync::PoisonError;

impl Verifier {
    /// Whether both clients are listed, with the same key.
    pub(crate) fn have_same_key(&self, one: ClientId, other: ClientId) -> bool {
        let keys = self.client_key(one).zip(self.client_key(other));
        keys.is_some_and(|(one, other)| one.as_ref() == other.as_ref())
    }

    pub(super) fn client_key(&self, client: ClientId) -> Option<VerificationKey> {
        let replaced = self.replaced.read().unwrap_or_else(PoisonError::into_inner);
        replaced.get(&client).map_or_else(|| self.roll.client(client), Option::as_deref).copied()
    }

    /// From now on the requests of these clients are valid with these keys, unless a client has another key here.
    /// Otherwise this member would vote against a request that others wait for.
    pub(crate) fn accept_foreign_clients(&self, keys: impl Iterator<Item = (ClientId, PublicKey)>) {
        let keys = keys.filter(|it| self.roll.client(it.0).is_none());
        let keys = keys.filter_map(|(client, key)| Some((client, usable(key).ok()?))).collect();
        *self.foreign.write().unwrap_or_else(PoisonError::into_inner) = keys;
    }

    /// From now on these clients have these keys, or none. A weak key counts as none. Returns the clients for which that is new.
    pub(crate) fn replace_client_keys(
        &self,
        keys: &[(ClientId, Option<PublicKey>)],
    ) -> Vec<ClientId> {
        let mut changed = Vec::new();
        for &(client, key) in keys {
            let mut replaced = self.replaced.write().unwrap_or_else(PoisonError::into_inner);
            if replaced.get(&client).map(|it| it.as_deref().map(|it| PublicKey::new((*it).into())))
                != Some(key)
            {
                replaced.insert(
                    client,
                    key.and_then(|it| usable(it).ok()).map(|it| self.roots.share(it)),
                );
                self.known().forget(Speaker::Client(client));
                changed.push(client);
            }
        }
        changed
    }

    /// The keys from before replacements of members, which still count in certificates.
    #[must_use]
    pub fn former_keys(&self) -> Vec<FormerKeys> {
        self.former().iter().map(|it| it.keys.clone()).collect()
    }

    /// From now on, former keys count in certificates.
    ///
    /// # Errors
    /// [`RollError`] if a key is invalid.
    pub fn accept_former_keys(&self, keys: FormerKeys) -> Result<(), RollError> {
        let former = Former::new(keys, &self.scope)?;
        let mut all = self.former.write().unwrap_or_else(PoisonError::into_inner);
        all.retain(|it| it.keys.members != former.keys.members);
        all.push(former);
        Ok(())
    }

    /// Forgets the former keys that count only up to a stable checkpoint.
    pub(crate) fn forget_former_keys(&self, stable: Index) {
        let mut all = self.former.write().unwrap_or_else(PoisonError::into_inner);
        all.retain(|it| stable < it.keys.until);
    }

    pub(super) fn former(&self) -> std::sync::RwLockReadGuard<'_, Vec<Former>> {
        self.former.read().unwrap_or_else(PoisonError::into_inner)
    }
}
