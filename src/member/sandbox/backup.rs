//! Groups that begin with a backup.

use super::{Sandbox, SandboxKeys};
use crate::id::GroupId;
use crate::member::backup::{Source, checksum_of};
use crate::member::{Config, Mode, RecoverError};
use alloc::vec::Vec;

/// The arguments of [`Start::from_backup`](crate::member::Start::from_backup).
#[derive(Clone)]
pub struct Backup(pub(super) Source);

impl Backup {
    /// A backup of the group with the former configuration.
    #[must_use]
    pub fn new(bytes: &[u8], former: &Config, floor: u64) -> Self {
        Self(Source { bytes: bytes.to_vec(), former: former.clone(), floor })
    }

    /// The bytes of a backup after a change, with a checksum that fits.
    #[must_use]
    pub fn changed(bytes: &[u8], change: impl FnOnce(&mut Vec<u8>)) -> Vec<u8> {
        let mut changed = bytes.split_last_chunk::<8>().map_or(Vec::new(), |it| it.0.to_vec());
        change(&mut changed);
        let checksum = checksum_of(&changed);
        changed.extend(checksum.to_le_bytes());
        changed
    }
}

impl<M: Mode<Keys: SandboxKeys>> Sandbox<M> {
    /// This configuration with the next id and the explicit founding.
    #[must_use]
    pub fn successor(config: &Config) -> Config {
        let mut next = config.clone().with_explicit_founding();
        next.group = GroupId::new(config.group.number().wrapping_add(1));
        next.contacts.clone_from(&config.founders);
        next
    }

    /// Starts the founders from a backup, and the clients. The group waits for its founding.
    ///
    /// # Errors
    /// Why one of them does not start.
    pub fn restored(
        config: &Config,
        state: M::State,
        backup: &Backup,
        seed: u64,
    ) -> Result<Self, RecoverError> {
        let mut it = Self::new(config, state, seed)?;
        it.hosts.iter_mut().for_each(|host| host.backup = Some(backup.clone()));
        (0..it.hosts.len()).try_for_each(|at| it.start(at))?;
        Ok(it)
    }
}
