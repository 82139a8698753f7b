//! Why a data folder was not opened.

use super::IDENTITY;
use super::identity::{Identity, StateLimits};
use crate::disk;
use std::fmt;

/// What to do with a node that lost a part of its data.
pub(crate) const REPLACE: &str = "the node no longer knows what it promised to its group; \
    empty its data folder and run quorate replace";

/// Why a data folder was not opened.
#[derive(Debug)]
#[non_exhaustive]
pub enum Error {
    /// Another process has the folder open.
    InUse {
        /// The folder.
        folder: String,
    },
    /// It belongs to another node.
    OtherIdentity {
        /// The folder.
        folder: String,
        /// The node that it belongs to.
        found: Identity,
        /// The node that wanted to open it.
        wanted: Identity,
    },
    /// It has another data format.
    OtherFormat {
        /// The folder.
        folder: String,
        /// The format of the folder.
        found: u32,
        /// The format of this program.
        wanted: u32,
    },
    /// It has files in it, but no identity.
    NotOurs {
        /// The folder.
        folder: String,
        /// One of the files.
        file: String,
    },
    /// The node has begun with other limits of the group's state.
    OtherLimits {
        /// The folder.
        folder: String,
        /// The limits with which the node has begun.
        found: StateLimits,
        /// The limits in its configuration file.
        wanted: StateLimits,
    },
    /// It has had a log, and has none.
    NoLog {
        /// The folder.
        folder: String,
    },
    /// It must be empty, and has files in it.
    NotEmpty {
        /// The folder.
        folder: String,
        /// One of the files.
        file: String,
    },
    /// Its content was to be replaced, and that was interrupted.
    Unfinished {
        /// The folder.
        folder: String,
    },
    /// The identity cannot be read.
    Damaged {
        /// The folder.
        folder: String,
    },
    /// The disk failed, or is full.
    Disk(disk::Error),
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Error::InUse { folder } => {
                write!(f, "{folder} is in use by another process: stop it, or use another folder")
            }
            Error::OtherIdentity { folder, found, wanted } => write!(
                f,
                "{folder} belongs to {found}, not to {wanted}: \
                 start {found} here, or give {wanted} a folder of its own"
            ),
            Error::OtherFormat { folder, found, wanted } => write!(
                f,
                "{folder} has format {found}, this program reads format {wanted}: \
                 use the program that wrote it, or an empty folder"
            ),
            Error::NotOurs { folder, file } => write!(
                f,
                "{folder} has {file} in it, but no {IDENTITY}: \
                 use an empty folder, or restore its {IDENTITY}"
            ),
            Error::OtherLimits { folder, found, wanted } => write!(
                f,
                "{folder} was begun {found}, and would now start {wanted}; put the former values into the \
                 configuration file, because all members keep those with which the group began"
            ),
            Error::NoLog { folder } => write!(
                f,
                "the log in {folder}/log is missing: \
                 {REPLACE}"
            ),
            Error::NotEmpty { folder, file } => write!(
                f,
                "{folder} has {file} in it: use an empty folder, or move its content away"
            ),
            Error::Unfinished { folder } => write!(
                f,
                "`quorate recover` or `quorate restore` was interrupted in {folder}: run it again, without --dry-run"
            ),
            Error::Damaged { folder } => write!(
                f,
                "{folder}/{IDENTITY} is damaged: restore it if you are sure whose folder it is, \
                 or let the node join again with an empty one"
            ),
            Error::Disk(error) => error.fmt(f),
        }
    }
}

impl std::error::Error for Error {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        match self {
            Error::Disk(error) => Some(error),
            _ => None,
        }
    }
}

impl From<disk::Error> for Error {
    fn from(error: disk::Error) -> Self {
        Error::Disk(error)
    }
}
