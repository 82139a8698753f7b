//! Snapshot files. Each holds a complete state as of one log index.
//!
//! A snapshot file is called `INDEX-TERM-DIGEST.snapshot`, each part as sixteen hexadecimal digits. It is
//! written as `new`, synced and renamed, and then the folder is synced. So a file with a final name
//! is complete, or was damaged later.
//!
//! | offset | bytes | content |
//! |---|---|---|
//! | 0 | 8 | `QUORSNP1` |
//! | 8 | 8 | index |
//! | 16 | 8 | term |
//! | 24 | 8 | digest |
//! | 32 | 8 | length of the content |
//! | 40 | 4 | CRC-32C of the 40 bytes before and the content |
//! | 44 | | the content |
//!
//! This module does not interpret the content or the digest. The caller computes the digest and can check it.

#![warn(clippy::unwrap_used, clippy::expect_used, clippy::panic)]
#![warn(clippy::indexing_slicing, clippy::arithmetic_side_effects)]

use super::Disk;
use crate::disk;
use crate::disk::checksum::{crc32c, crc32c_append};
use std::fmt;

const HEADER: usize = 44;
const MAGIC: &[u8; 8] = b"QUORSNP1";
const TEMPORARY: &str = "new";
/// The name of that file in older versions.
const FORMER_TEMPORARY: &str = "snapshot.tmp";

/// The identity of a snapshot. The order is by age: by index, then by term.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Key {
    /// The last log index it includes.
    pub index: u64,
    /// The term of that entry.
    pub term: u64,
    /// The caller's digest of the content.
    pub digest: u64,
}

impl Key {
    fn name(&self) -> String {
        format!("{:016x}-{:016x}-{:016x}.snapshot", self.index, self.term, self.digest)
    }

    fn of(name: &str) -> Option<Key> {
        let mut parts = name.strip_suffix(".snapshot")?.split('-');
        let mut next = || u64::from_str_radix(parts.next()?, 16).ok();
        let key = Key { index: next()?, term: next()?, digest: next()? };
        (key.name() == name).then_some(key)
    }

    fn header(&self, content: &[u8]) -> Vec<u8> {
        let mut bytes = MAGIC.to_vec();
        for number in [self.index, self.term, self.digest, content.len() as u64] {
            bytes.extend_from_slice(&number.to_le_bytes());
        }
        let checksum = crc32c_append(crc32c(&bytes), content);
        bytes.extend_from_slice(&checksum.to_le_bytes());
        bytes
    }
}

/// Why a snapshot was not saved or loaded.
#[derive(Debug)]
#[non_exhaustive]
pub enum Error {
    /// The file was changed after it had become durable.
    Corrupt {
        /// The file's name.
        file: String,
        /// What is wrong.
        why: &'static str,
    },
    /// The disk failed or is full, or there is no such snapshot. Snapshots saved before are still there.
    Disk(disk::Error),
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Error::Corrupt { file, why } => write!(f, "snapshot {file} is damaged: {why}"),
            Error::Disk(error) => error.fmt(f),
        }
    }
}

impl std::error::Error for Error {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        match self {
            Error::Corrupt { .. } => None,
            Error::Disk(error) => Some(error),
        }
    }
}

impl From<disk::Error> for Error {
    fn from(error: disk::Error) -> Self {
        Error::Disk(error)
    }
}

/// The snapshots in a folder.
#[derive(Debug)]
pub struct Snapshots<D> {
    disk: D,
}

impl<D: Disk> Snapshots<D> {
    /// Opens the snapshots in a folder. Ignores files that are not its own.
    pub fn open(disk: D) -> Result<Self, Error> {
        // The names of existing snapshots may not be durable yet.
        disk.sync_folder()?;
        if disk.list()?.iter().any(|name| name == FORMER_TEMPORARY) {
            disk.remove(FORMER_TEMPORARY)?;
        }
        Ok(Snapshots { disk })
    }

    /// Saves a snapshot, durably. After an error no snapshot of this key exists.
    pub fn save(&self, key: Key, content: &[u8]) -> Result<(), Error> {
        let file = self.disk.create(TEMPORARY, 0)?;
        self.disk.write_at(&file, 0, &key.header(content))?;
        self.disk.write_at(&file, HEADER as u64, content)?;
        self.disk.sync(&file)?;
        self.disk.rename(TEMPORARY, &key.name())?;
        self.disk.sync_folder()?;
        Ok(())
    }

    /// As [`save`](Self::save), beside another call of that. It writes and syncs in small pieces, so that the log waits for no long one.
    #[cfg(feature = "node")]
    pub(crate) fn save_gently(&self, key: Key, content: &[u8]) -> Result<(), Error> {
        const NAME: &str = "new-beside";
        const SYNCED: usize = 1 << 20;
        const WRITTEN: usize = 64 << 10;
        let file = self.disk.create(NAME, 0)?;
        self.disk.write_at(&file, 0, &key.header(content))?;
        let mut offsets = (HEADER as u64..).step_by(WRITTEN);
        for synced in content.chunks(SYNCED) {
            for (written, offset) in synced.chunks(WRITTEN).zip(&mut offsets) {
                self.disk.write_at(&file, offset, written)?;
            }
            self.disk.sync(&file)?;
        }
        self.disk.rename(NAME, &key.name())?;
        Ok(self.disk.sync_folder()?)
    }

    /// All snapshots, oldest first.
    pub fn list(&self) -> Result<Vec<Key>, Error> {
        let names = self.disk.list()?;
        let mut keys: Vec<Key> = names.iter().filter_map(|name| Key::of(name)).collect();
        keys.sort();
        Ok(keys)
    }

    /// The newest snapshot. If it is damaged, this returns an error instead of the one before: only the
    /// caller knows whether its log reaches back far enough for an older one, which it can
    /// [load](Self::load).
    pub fn newest(&self) -> Result<Option<(Key, Vec<u8>)>, Error> {
        let Some(key) = self.list()?.pop() else { return Ok(None) };
        Ok(Some((key, self.load(key)?)))
    }

    /// A snapshot's content.
    pub fn load(&self, key: Key) -> Result<Vec<u8>, Error> {
        let corrupt = |why| Err(Error::Corrupt { file: key.name(), why });
        let file = self.disk.open(&key.name())?;
        let Some(length) = self.disk.length(&file)?.checked_sub(HEADER as u64) else {
            return corrupt("the file is shorter than a header");
        };
        let Ok(length) = usize::try_from(length) else {
            return corrupt("the file is larger than this machine's memory");
        };
        let mut header = [0; HEADER];
        self.disk.read_at(&file, 0, &mut header)?;
        let mut content = vec![0; length];
        self.disk.read_at(&file, HEADER as u64, &mut content)?;
        // The expected header follows from the file's name and the content.
        if key.header(&content) == header {
            Ok(content)
        } else {
            corrupt("the header does not belong to this name and this content")
        }
    }

    /// Removes all snapshots older than this one.
    pub fn remove_older(&self, than: Key) -> Result<(), Error> {
        let mut older = self.list()?;
        older.retain(|key| (key.index, key.term) < (than.index, than.term));
        for key in older {
            match self.disk.remove(&key.name()) {
                // Another thread was faster.
                Err(disk::Error::Missing { .. }) => {}
                other => other?,
            }
        }
        Ok(self.disk.sync_folder()?)
    }
}
