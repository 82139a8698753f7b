//! Backups, and the new groups that begin with one.
//!
//! | bytes | content |
//! |---|---|
//! | 8 | `QUORMEM1`. The last byte names the format. |
//! | 1 | the number of the mode, without the bit for merging |
//! | 8 | the fingerprint of the group's `Config` |
//! | | only from a hybrid group: the generation of a council, the signatures of its stable checkpoint, and its state there |
//! | | a snapshot of the replica |
//! | 8 | a checksum of all earlier bytes. Every later format ends with the same one. |
//!
//! **Rules of a restore**
//!
//! | rule | without it |
//! |---|---|
//! | The new group has another id. That id is part of each frame, request and signature. | Former members would count, and a signed request would take effect in both groups. |
//! | Only the [act](super::founding) lets a founder begin, and only if all founders have the same [`Origin`]. | Founders would have different states at one index. |
//! | A backup replaces only files that no act has chosen. | A host that passes its backup at each start would undo commands. |
//! | The log begins [above](crate::replica::backup::first_position_above) the floor and the backup. | Fencing tokens would fall. |
//! | A member's [actor](Origin::index) is later than all actors of the former group. | The document would take new changes for known ones, or for those of a retired actor. |
//! | A hybrid group takes only a state whose digest `f + 1` former members have signed. | One liar could choose the state. |
//!
//! The log of a restored founder is never empty, so the gate's strict founding does not apply. The act alone ensures that one disk of each
//! founder takes part.

mod error;
mod origin;
#[cfg(feature = "alloc")]
mod request;
#[cfg(feature = "alloc")]
mod restore;

pub use error::BackupError;
pub(super) use origin::Origin;
#[cfg(feature = "alloc")]
pub(super) use request::Asked;
#[cfg(feature = "alloc")]
pub(super) use restore::Source;

use super::mode::{Drive, MERGES};
use super::{Config, Member, Mode, NoKeys, Raft, State};
#[cfg(feature = "alloc")]
use super::{RecoverError, mode::Context};
use crate::codec::{Codec, Digester, NoRoom, Sink};
use crate::id::{Index, Members};
use crate::state_machine::Position;

const MAGIC: [u8; 8] = *b"QUORMEM1";

/// What differs between the backups of the modes.
pub(super) trait BackUp<K> {
    /// Writes the snapshot with its proof, and returns the position of its last entry.
    fn write_backup(&self, config: &Config, sink: &mut dyn Sink) -> Result<Position, BackupError>;

    /// Lets the next backup have all that this member knows and a restore may believe. The member takes no step afterwards.
    fn salvage(&mut self);

    /// Asks for a backup with a state of this epoch or a later one. Returns whether the member has one.
    #[cfg(feature = "alloc")]
    fn prepare_backup(&mut self, epoch: u32, cx: &mut Context<'_>) -> bool;

    /// The snapshot in what [`write_backup`](Self::write_backup) has written, if its proof holds.
    #[cfg(feature = "alloc")]
    fn snapshot_in<'a>(
        bytes: &'a [u8],
        former: &Config,
        keys: Option<&K>,
    ) -> Result<&'a [u8], RecoverError>;
}

impl<S: State> BackUp<NoKeys> for Raft<S> {
    /// No client of this group reaches the new one, so the snapshot needs no sessions.
    fn write_backup(&self, _: &Config, sink: &mut dyn Sink) -> Result<Position, BackupError> {
        let replica = self.replica();
        if replica.applied().entry.index == Index::ZERO {
            return Err(BackupError::Empty);
        }
        replica.write_backup_as(|_| None::<()>, (0, Members::first(1)), sink)?;
        Ok(replica.applied())
    }

    fn salvage(&mut self) {
        self.replica_mut().apply_whole_log();
    }

    #[cfg(feature = "alloc")]
    fn prepare_backup(&mut self, _: u32, _: &mut Context<'_>) -> bool {
        self.replica().applied().entry.index > Index::ZERO
    }

    #[cfg(feature = "alloc")]
    fn snapshot_in<'a>(
        bytes: &'a [u8],
        _: &Config,
        _: Option<&NoKeys>,
    ) -> Result<&'a [u8], RecoverError> {
        Ok(bytes)
    }
}

/// Passes bytes on, and makes their checksum.
struct Summing<'a, K: ?Sized> {
    sink: &'a mut K,
    sum: Digester,
}

impl<K: Sink + ?Sized> Sink for Summing<'_, K> {
    fn put(&mut self, bytes: &[u8]) -> Result<(), NoRoom> {
        self.sum.put(bytes)?;
        self.sink.put(bytes)
    }
}

/// The checksum with which a backup ends, of the bytes before it.
#[cfg(feature = "alloc")]
pub(super) fn checksum_of(bytes: &[u8]) -> u64 {
    let mut sum = Digester::new(0);
    // A digester takes any number of bytes.
    let _ = sum.put(bytes);
    sum.finish()
}

impl<M: Mode> Member<M> {
    /// Writes a backup, from which a [new group](super::Start::from_backup) can begin. Returns the position of the last entry in it.
    ///
    /// With [`Raft`] the backup has the member's [state](Self::state). With [`Hybrid`](super::Hybrid) it has the last state that the
    /// group has certified, and the signatures for that. Changes that a [`Merging`](super::Merging) group has not merged are not in it.
    ///
    /// For a backup with every command that was answered before, give [`Input::Read`](super::Input::Read). Once that is readable, give
    /// [`Input::Backup`](super::Input::Backup). Call this at its outcome.
    ///
    /// A backup has a checksum, and is not encrypted.
    ///
    /// # Errors
    /// [`BackupError`]. The sink may have some bytes then, which no member restores.
    pub fn backup<K: Sink + ?Sized>(&self, sink: &mut K) -> Result<Position, BackupError> {
        if self
            .mode
            .replica()
            .state()
            .why_unusable()
            .or(self.waiting.trials.why_unusable())
            .is_some()
        {
            return Err(BackupError::Unusable);
        }
        let mut summing = Summing { sink, sum: Digester::new(0) };
        summing.put(&MAGIC)?;
        (M::NUMBER & !MERGES, self.own.fingerprint).encode(&mut summing)?;
        let position = self.mode.write_backup(&self.own.config, &mut summing)?;
        summing.sum.finish().encode(summing.sink)?;
        Ok(position)
    }

    /// As [`backup`](Self::backup), for a survivor of a group that has lost its quorum for good. [Recover](Self::recover) the member from
    /// its files first. It needs no step, and the files stay unchanged. Of several survivors, take the backup with the highest
    /// [`Position::entry`].
    ///
    /// | mode | what the backup has |
    /// |---|---|
    /// | [`Raft`] | the whole log. An entry that was not committed takes effect, as it may after any election. |
    /// | [`Merging<Raft>`](super::Merging) | also the survivor's [unmerged](Self::unmerged) changes, if the document has room for them |
    /// | [`Hybrid`](super::Hybrid), also with merging | only the last certified state, because the survivor may be the liar |
    ///
    /// ```
    /// # use quorate::{lease::Table, member::{Member, Raft, Start}, time::Now};
    /// fn salvage(now: Now, start: Start<Table>, files: [&[u8]; 2]) -> Result<Vec<u8>, Box<dyn std::error::Error>> {
    ///     let mut backup = Vec::new();
    ///     Member::<Raft<_>>::recover(now, start, files)?.into_backup(&mut backup)?;
    ///     Ok(backup)
    /// }
    /// ```
    ///
    /// # Errors
    /// As [`backup`](Self::backup).
    pub fn into_backup<K: Sink + ?Sized>(mut self, sink: &mut K) -> Result<Position, BackupError> {
        self.mode.salvage();
        self.backup(sink)
    }
}
