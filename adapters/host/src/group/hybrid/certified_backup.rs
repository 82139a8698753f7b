//! Backups that no single node can forge.
//!
//! Such a [`Backup`] has the kind `certified KIND`. Its state is a snapshot, then a proof, then the length of the proof in four bytes. The proof
//! has a state of the council with a quorum's signatures. The charter in that state has the digest of the snapshot.

use super::Generation;
use super::generation::{End, trusted_in};
use crate::config::hybrid::Config;
use crate::service::Service;
use crate::storage::backup::Backup;
use crate::wire::generation::group_of;
use quorate::codec::Codec;
use quorate::id::{GroupId, Members};
use serde::{Deserialize, Serialize};

const CERTIFIED: &str = "certified ";

#[derive(Serialize, Deserialize)]
pub(super) struct Proof {
    /// The generation of the council that has signed.
    pub(super) generation: Vec<u8>,
    pub(super) signed: End,
}

/// Which keys prove a backup.
#[derive(Clone, Copy)]
pub(crate) enum Signers<'a> {
    /// The members of this file, and those that they have proved to follow them.
    From(&'a Config),
    /// The members of this configuration alone.
    Only(&'a Config),
}

impl Proof {
    /// The backup of a snapshot with this proof. The other arguments are those of [`Backup::from_state`].
    pub(super) fn with<S: Service>(
        &self,
        snapshot: &[u8],
        from: (u64, u64),
        settings: (u32, u64),
    ) -> Option<Backup> {
        let proof = postcard::to_stdvec(self).ok()?;
        let state = [snapshot, &proof, &u32::try_from(proof.len()).ok()?.to_le_bytes()].concat();
        Backup::from_state(format!("{CERTIFIED}{}", S::KIND), from, settings, state)
    }
}

/// The backup without its proof, if correct members have certified it. Otherwise what it is, in words that follow its name.
pub(crate) fn checked<S: Service<Command: Codec>>(
    backup: &Backup,
    signers: Signers<'_>,
) -> Result<Backup, String> {
    let (Signers::From(file) | Signers::Only(file)) = signers;
    let group = file.node.group.id;
    match backup.kind.strip_prefix(CERTIFIED) {
        None => return Err("has no signatures, because its group tolerated only crashes; restore it into such a group".to_owned()),
        Some(kind) if kind != S::KIND => return Err(format!("is of a group that replicates {kind:?}, and not {:?}", S::KIND)),
        Some(_) if backup.group != group => return Err(format!("is of group {}, and not of group {group}", backup.group)),
        Some(_) => {}
    }
    let snapshot = || {
        let (rest, length) = backup.state.split_last_chunk()?;
        let (snapshot, proof) =
            rest.split_at_checked(rest.len().checked_sub(u32::from_le_bytes(*length) as usize)?)?;
        let Proof { generation, signed } = postcard::from_bytes(proof).ok()?;
        let generation = Generation::from_bytes(&generation)?;
        let council = group_of(GroupId::new(group), generation.number());
        let (keys, liars) = match signers {
            Signers::From(_) if generation.number() > 0 => {
                trusted_in(&generation.proved::<S>(file, None)?.config::<S>(file).ok()?)
            }
            _ => trusted_in(file),
        };
        let is_certified = signed.is_signed_by(council, &keys, liars)
            && signed.rules::<S>(Members::first(4))?.charter().certifies(snapshot);
        let (from, settings) =
            ((group, backup.node), (backup.replication_factor, backup.election_timeout_ms));
        is_certified
            .then(|| Backup::from_state(S::KIND.to_owned(), from, settings, snapshot.to_vec()))?
    };
    snapshot().ok_or_else(|| "is not certified by the members in the file: it was changed, a node has lied, or the file is that of another group".to_owned())
}
