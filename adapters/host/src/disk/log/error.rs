//! The errors of the log.

use crate::disk;
use std::fmt;

/// Why a log was not opened, or did not accept a record.
#[derive(Debug)]
#[non_exhaustive]
pub enum Error {
    /// A file was changed after it had become durable. The log is not opened and nothing is changed: the
    /// missing records may have been acknowledged.
    Corrupt {
        /// The file's name.
        file: String,
        /// The offset of the first wrong byte.
        offset: u64,
        /// What is wrong.
        why: &'static str,
    },
    /// Files of the log were deleted. The log is not opened and nothing is changed.
    Missing {
        /// The name of the first missing file, unless all are missing.
        file: Option<String>,
    },
    /// The disk failed or is full. The log refuses everything from now on. What it reported as durable is
    /// still there.
    Disk(disk::Error),
    /// An earlier operation failed, so nothing was done.
    Poisoned,
    /// The payload is too long for a record. The log is unchanged.
    TooLarge {
        /// The payload's length in bytes.
        length: usize,
    },
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Error::Corrupt { file, offset, why } => {
                write!(f, "{file} is damaged at byte {offset}: {why}")
            }
            Error::Missing { file: Some(file) } => write!(f, "the log lacks its file {file}"),
            Error::Missing { file: None } => f.write_str("the log is missing"),
            Error::Disk(error) => error.fmt(f),
            Error::Poisoned => {
                write!(f, "the log accepts nothing more after an earlier disk error")
            }
            Error::TooLarge { length } => write!(f, "{length} bytes do not fit into a record"),
        }
    }
}

impl std::error::Error for Error {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        match self {
            Error::Disk(error) => Some(error),
            Error::Corrupt { .. }
            | Error::Missing { .. }
            | Error::Poisoned
            | Error::TooLarge { .. } => None,
        }
    }
}

impl From<disk::Error> for Error {
    fn from(error: disk::Error) -> Self {
        Error::Disk(error)
    }
}
