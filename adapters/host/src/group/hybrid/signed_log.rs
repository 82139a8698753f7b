//! The log that a survivor of a lost group signs.
//!
//! A certified state may be old. The entries after it count if more survivors have signed them than may lie, because one of these is
//! correct. The charter chooses the base of an epoch by the same rule.
//!
//! A log travels as a [`Backup`] of the kind `log`. Its state is the entry after which the log begins, a timestamp of zero, the
//! signature, and the [`Log`].

use super::certified_backup::{Listings, Proof};
use crate::config::hybrid::Config;
use crate::service::Service;
use crate::signing::{Claim, PublicKey, Signature, Signer};
use crate::storage::backup::Backup;
use quorate::codec::Codec;
use quorate::hlc::Stamp;
use quorate::id::{EntryId, GroupId, Term};
use quorate::replica::{Entry, Replica};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

/// An entry with its term.
pub(crate) type Logged<C> = (Term, Entry<C>);

/// All entries of a replica, committed or not, and the last stable state of its council.
#[derive(Serialize, Deserialize)]
pub(crate) struct Log<C> {
    start: EntryId,
    entries: Vec<Logged<C>>,
    proof: Option<Proof>,
}

impl<C: Codec + Clone + PartialEq + Serialize + DeserializeOwned> Log<C> {
    pub(super) fn of<S: Service<Command = C>>(replica: &Replica<S>, proof: Option<Proof>) -> Self {
        let log = replica.raft().log();
        let mut entries = Vec::new();
        let mut index = log.start().index;
        for entry in replica.entries(index.next(), log.last().index) {
            index = index.next();
            entries.extend(log.term_at(index).map(|term| (term, entry.clone())));
        }
        Self { start: log.start(), entries, proof }
    }

    /// The other arguments are those of [`Backup::from_state`].
    pub(super) fn signed(
        &self,
        signer: &Signer,
        (from, settings): ((u64, u64), (u32, u64)),
    ) -> Option<Backup> {
        let mut state = Vec::new();
        let log = postcard::to_stdvec(self).ok()?;
        (self.start, Stamp::ZERO).encode(&mut state).ok()?;
        let signature = signer.claim(Claim::Log(GroupId::new(from.0), &log));
        state.extend(postcard::to_stdvec(&signature).ok()?);
        state.extend(log);
        Backup::from_state("log".to_owned(), from, settings, state)
    }

    /// The log, if the node with this key has signed it for this group.
    pub(crate) fn checked(backup: &Backup, group: GroupId, key: PublicKey) -> Option<Self> {
        let mut rest = backup.state.as_slice();
        <(EntryId, Stamp)>::decode(&mut rest).ok()?;
        let (signature, log) = postcard::take_from_bytes::<Signature>(rest).ok()?;
        Claim::Log(group, log)
            .is_signed_by(key, &signature)
            .then(|| postcard::from_bytes(log).ok())?
    }

    /// What the operator has listed, if these members have certified the state of the council.
    pub(crate) fn listings<S: Service<Command = C>>(&self, members: &Config) -> Option<Listings> {
        self.proof.as_ref().filter(|it| it.is_signed_by(members))?.listings::<S>()
    }

    /// The entries that follow this one. None if the log does not have it.
    pub(crate) fn after(&self, entry: EntryId) -> &[Logged<C>] {
        let count = entry.index.number().checked_sub(self.start.index.number());
        let split = count.and_then(|it| self.entries.split_at_checked(usize::try_from(it).ok()?));
        match split {
            Some((before, rest))
                if before.last().map_or(self.start.term, |it| it.0) == entry.term =>
            {
                rest
            }
            _ => &[],
        }
    }
}

/// The longest beginning that more than `liars` of these logs share.
pub(crate) fn agreed<'a, T: PartialEq>(logs: &[&'a [T]], liars: usize) -> &'a [T] {
    let agreed_in = |log: &&'a [T]| {
        let shared = |other: &&[T]| log.iter().zip(*other).take_while(|it| it.0 == it.1).count();
        let mut lengths = Vec::from_iter(logs.iter().map(shared));
        lengths.sort_unstable();
        log.get(..*lengths.iter().rev().nth(liars)?)
    };
    logs.iter().filter_map(agreed_in).max_by_key(|it| it.len()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::agreed;

    #[test]
    fn entries_count_as_far_as_more_logs_share_them_than_may_lie() {
        let logs: [&[u8]; 3] = [&[1, 2, 3, 4], &[1, 9, 3, 4, 5], &[1, 2, 3]];
        assert_eq!(agreed(&logs, 1), [1, 2, 3]);
        assert_eq!(agreed(&logs[..2], 1), [1]);
        assert_eq!(agreed(&logs, 2), [1]);
        assert_eq!(agreed(&logs[..1], 1), [0; 0]);
    }
}
