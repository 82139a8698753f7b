//! Reads the records of a recording, and reports where it is damaged.

use super::MAGIC;
use crate::disk::checksum::{crc32c, crc32c_append};
use quorate::replica::RecoverError;
use std::fmt;
use std::io::{self, Read};

/// Why a recording cannot be replayed, or only in part.
#[derive(Debug)]
#[non_exhaustive]
pub enum Error {
    /// The file cannot be read.
    Read(io::Error),
    /// The file is not a recording.
    NotARecording,
    /// The recording has another version of the format.
    OtherVersion {
        /// The character that stands for its version.
        found: char,
    },
    /// The recording is of another kind of state machine.
    OtherKind {
        /// The recorded kind.
        found: String,
        /// The expected kind.
        wanted: &'static str,
    },
    /// The recording ends before the node began to serve.
    NoBeginning,
    /// A record was changed after it was written.
    Damaged {
        /// The offset of the record.
        at: u64,
        /// What is wrong with it.
        why: &'static str,
        /// How many steps before it are undamaged.
        steps: u64,
    },
    /// No replica can be recovered from the recorded disk, although the node could.
    Recover(RecoverError),
    /// The replica that is recovered from the recorded disk differs from the node's.
    OtherReplica,
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Read(error) => write!(f, "cannot be read ({error})"),
            Self::NotARecording => f.write_str("is no recording"),
            Self::OtherVersion { found } => {
                let ours = char::from(MAGIC[MAGIC.len() - 1]);
                write!(f, "is a recording of version {found}; this program reads version {ours}")
            }
            Self::OtherKind { found, wanted } => {
                write!(f, "is a recording of `{found}`, not of `{wanted}`")
            }
            Self::NoBeginning => f.write_str("ends before the node began to serve"),
            Self::Damaged { at, why, steps } => {
                write!(f, "is damaged at byte {at}, after step {steps}: {why}")
            }
            Self::Recover(error) => {
                write!(f, "holds a disk from which no replica recovers: {error}")
            }
            Self::OtherReplica => {
                f.write_str("gives another replica than the recorded one, before the first step; replay it with the version that has recorded it")
            }
        }
    }
}

impl std::error::Error for Error {}

/// What was read.
pub(super) enum Found {
    /// The offset of a record, and its content.
    Content(u64, Vec<u8>),
    /// The recording ends here, after a complete record.
    End,
    /// The recording ends within the record at this offset.
    Cut(u64),
}

pub(super) struct Reader<R> {
    from: R,
    /// How many bytes were read.
    at: u64,
}

impl<R: Read> Reader<R> {
    /// Checks the first bytes.
    pub(super) fn new(from: R) -> Result<Self, Error> {
        let mut reader = Self { from, at: 0 };
        let magic = reader.take(MAGIC.len() as u64)?;
        match (magic.strip_prefix(&MAGIC[..7]), magic == MAGIC) {
            (_, true) => Ok(reader),
            (Some([version]), false) => Err(Error::OtherVersion {
                found: char::from(*version).escape_default().next().unwrap_or('?'),
            }),
            _ => Err(Error::NotARecording),
        }
    }

    pub(super) fn next(&mut self) -> Result<Found, Error> {
        let from = self.at;
        let damaged = |why| Err(Error::Damaged { at: from, why, steps: 0 });
        let head = self.take(8)?;
        let Some((length, check)) = head.split_first_chunk::<4>() else {
            return Ok(if head.is_empty() { Found::End } else { Found::Cut(from) });
        };
        let Ok(check) = <[u8; 4]>::try_from(check) else { return Ok(Found::Cut(from)) };
        let checked = crc32c(length);
        if checked.to_le_bytes() != check {
            return damaged("its length has a wrong checksum");
        }
        let length = u64::from(u32::from_le_bytes(*length));
        let mut content = self.take(length.saturating_add(4))?;
        let Some((end, check)) = content.split_last_chunk::<4>() else {
            return Ok(Found::Cut(from));
        };
        if end.len() as u64 != length {
            return Ok(Found::Cut(from));
        }
        if crc32c_append(checked, end).to_le_bytes() != *check {
            return damaged("its content has a wrong checksum");
        }
        content.truncate(content.len().saturating_sub(4));
        Ok(Found::Content(from, content))
    }

    /// Reads `count` bytes, or as many as there are. Allocates only for bytes that exist.
    fn take(&mut self, count: u64) -> Result<Vec<u8>, Error> {
        let mut bytes = Vec::new();
        self.from.by_ref().take(count).read_to_end(&mut bytes).map_err(Error::Read)?;
        self.at = self.at.saturating_add(bytes.len() as u64);
        Ok(bytes)
    }
}
