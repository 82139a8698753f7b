//! Backups that no single node can forge.
//!
//! Such a [`Backup`] has the kind `certified KIND`. Its state is a snapshot, then a proof, then the length of the proof in four bytes. The proof
//! has a state of the council with a quorum's signatures. The charter in that state has the digest of the snapshot.

use super::Generation;
use super::generation::{End, trusted_in};
use crate::config::hybrid::Config;
use crate::service::Service;
use crate::signing::PublicKey;
use crate::storage::backup::Backup;
use crate::wire::generation::group_of;
use quorate::codec::Codec;
use quorate::id::{ClientId, GroupId, Index, Members};
use quorate::lease::Name;
use quorate::quorum;
use serde::{Deserialize, Serialize};

const CERTIFIED: &str = "certified ";
const CHANGED: &str =
    "is not certified by its signatures: it was changed, or a node has lied; use another backup";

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

/// A client as the operator has listed it: its key unless it is locked out, and its holder.
pub(crate) type Listed = (ClientId, Option<PublicKey>, Option<Name>);

/// The clients that the operator had listed in a state of the council.
pub(crate) struct Listings {
    /// The generation and the position of that state. Both rise, also through a restore of one group.
    pub(crate) as_of: (u32, Index),
    pub(crate) clients: Vec<Listed>,
}

impl Proof {
    /// Whether more of these members have signed it than may lie.
    pub(super) fn is_signed_by(&self, members: &Config) -> bool {
        let group = GroupId::new(members.node.group.id);
        let (keys, liars) = trusted_in(members);
        Generation::from_bytes(&self.generation)
            .is_some_and(|it| self.signed.is_signed_by(group_of(group, it.number()), &keys, liars))
    }

    pub(super) fn listings<S: Service<Command: Codec>>(&self) -> Option<Listings> {
        let rules = self.signed.rules::<S>(Members::first(4))?;
        let of_operator = rules.charter().clients().iter().filter(|it| it.1.is_from_operator);
        let clients = of_operator.map(|(id, it)| (id, it.key.map(PublicKey::new), it.holder));
        let as_of = (rules.charter().generation(), self.signed.stable.stable.checkpoint.index);
        Some(Listings { as_of, clients: clients.collect() })
    }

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

/// The snapshot and the proof.
fn split(backup: &Backup) -> Option<(&[u8], Proof)> {
    let (rest, length) = backup.state.split_last_chunk()?;
    let (snapshot, proof) =
        rest.split_at_checked(rest.len().checked_sub(u32::from_le_bytes(*length) as usize)?)?;
    Some((snapshot, postcard::from_bytes(proof).ok()?))
}

/// What the operator had listed at the time of a [checked] backup.
pub(crate) fn listings_in<S: Service<Command: Codec>>(backup: &Backup) -> Option<Listings> {
    split(backup)?.1.listings::<S>()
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
    let read = || {
        let (snapshot, Proof { generation, signed }) = split(backup)?;
        signed.rules::<S>(Members::first(4))?.charter().certifies(snapshot).then_some(())?;
        let (from, settings) =
            ((group, backup.node), (backup.replication_factor, backup.election_timeout_ms));
        let plain = Backup::from_state(S::KIND.to_owned(), from, settings, snapshot.to_vec())?;
        Some((plain, Generation::from_bytes(&generation)?, signed))
    };
    let (plain, generation, signed) = read().ok_or(CHANGED)?;
    let council = group_of(GroupId::new(group), generation.number());
    let vouches = |members: &Config| {
        let (keys, liars) = trusted_in(members);
        signed.is_signed_by(council, &keys, liars)
    };
    let later = match signers {
        Signers::From(_) if generation.number() > 0 => generation.proved::<S>(file, None),
        _ => None,
    };
    if vouches(later.and_then(|it| it.config::<S>(file).ok()).as_ref().unwrap_or(file)) {
        return Ok(plain);
    }
    let own = Vec::from_iter(signed.members.iter().map(|it| it.1));
    Err(match signers {
        _ if !signed.is_signed_by(council, &own, quorum::liars(own.len())) => CHANGED.to_owned(),
        Signers::From(_) => of_other_members(&own, file),
        Signers::Only(_) => "is signed by other members than the directory lists, so it may be older or newer than a move of the group; \
            use a backup that was taken with these members".to_owned(),
    })
}

/// Why a backup with valid signatures of these members is refused. Only the operator may trust a removed member, whose key may have leaked.
fn of_other_members(keys: &[PublicKey], file: &Config) -> String {
    let (ids, tables) = (file.ids(), || file.council.members.iter().chain(&file.removed));
    let name = |key: &PublicKey| {
        let table = tables().find(|it| it.key.parse().ok() == Some(*key));
        let id = table.and_then(|it| ids.get(usize::from(it.slot)));
        id.map_or_else(|| format!("the unknown key {key}"), |it| format!("node {it}"))
    };
    format!(
        "is signed by other members than the file has: {}. It may be older than a change of the members, and removed ones count no more. \
         If these were the members, and their keys have stayed secret, give --trust a file that has only them as its members",
        Vec::from_iter(keys.iter().map(name)).join(", ")
    )
}
