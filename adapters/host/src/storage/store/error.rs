//! Why a replica could not be recovered from its data folder.

use crate::disk::folder;
use crate::disk::log;
use crate::disk::snapshot;
use crate::observer::readable;
use quorate::replica::RecoverError;
use quorate::time::Span;
use std::fmt;
use std::path::{Path, PathBuf};

/// The first words of an [`OpenError::Address`] whose name may be resolved later.
pub(crate) const UNRESOLVED: &str = "cannot find";

/// Why a replica could not be recovered. Nothing on the disk was changed.
#[derive(Debug)]
#[non_exhaustive]
pub enum OpenError {
    /// The data folder belongs to another node, or another process uses it.
    Folder(folder::Error),
    /// The log is damaged, or the disk failed.
    Log(log::Error),
    /// A snapshot is damaged, or the disk failed.
    Snapshot(snapshot::Error),
    /// A record of the log has the right checksum but cannot be decoded: another program wrote it.
    Record,
    /// The log and the snapshot contradict each other or the configuration.
    Recover(RecoverError),
    /// The node is no founder of the group and has not joined it.
    NotJoined,
    /// The node's own address cannot be resolved, or others cannot connect to it.
    Address(String),
    /// The changes that the node has taken without a quorum cannot be read.
    Aside(crate::storage::divergence::OpenError),
    /// The data of a node with many groups is damaged, or another node has refused it. The text says what to do.
    Groups(String),
    /// The node's database cannot be used.
    Database(crate::service::database::Error),
    /// Earlier releases refused a wall clock that was behind the log. No start returns this.
    Clock {
        /// By how much.
        behind: Span,
    },
    /// Earlier releases refused a first start with positions ahead of the wall clock. No start returns this.
    Positions {
        /// The data folder.
        folder: PathBuf,
        /// By how much.
        ahead: Span,
    },
    /// The data folder is of another application, of other types or of a later version. The text says what to do.
    Application(String),
}

impl fmt::Display for OpenError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Folder(error) => error.fmt(f),
            Self::Log(error @ (log::Error::Missing { .. } | log::Error::Corrupt { .. })) => {
                write!(f, "{error}: {}", folder::REPLACE)
            }
            Self::Log(error) => error.fmt(f),
            Self::Snapshot(error @ snapshot::Error::Corrupt { .. }) => {
                write!(f, "{error}: {}", folder::REPLACE)
            }
            Self::Snapshot(error) => error.fmt(f),
            Self::Record => f.write_str("the log holds records of another program or version"),
            Self::Recover(error @ RecoverError::SnapshotMissing { .. }) => {
                write!(f, "{error}: {}", folder::REPLACE)
            }
            Self::Recover(error @ RecoverError::Snapshot) => write!(
                f,
                "{error}; if the type of the state has changed, start the program that wrote this data folder"
            ),
            Self::Recover(error) => error.fmt(f),
            Self::NotJoined => f.write_str(
                "the node is not among the members of its configuration file and has not joined yet; \
                 name a member to join through (serve --join HOST:PORT)",
            ),
            Self::Address(what) | Self::Groups(what) | Self::Application(what) => f.write_str(what),
            Self::Aside(error) => error.fmt(f),
            Self::Database(error) => write!(f, "cannot open the database: {error}"),
            Self::Clock { behind } => write!(
                f,
                "the clock is {} ms behind the newest entry of the log; set it right and start again",
                behind.as_millis()
            ),
            Self::Positions { folder, ahead } => write!(
                f,
                "{} was restored, recovered or first started by a clock that was at least {} ahead of the present one, so a later restore would \
                 give lower fencing tokens; set the clock right if it is wrong now. Otherwise restore again into an empty folder, or \
                 recover again with the content of the subfolder before-N",
                folder.display(),
                readable(*ahead)
            ),
        }
    }
}

impl std::error::Error for OpenError {}

/// The error with the path of its file, of which a log knows only the name.
pub(crate) fn in_log(log: &Path, mut error: log::Error) -> log::Error {
    if let log::Error::Corrupt { file, .. } | log::Error::Missing { file: Some(file) } = &mut error
    {
        *file = log.join(&file).display().to_string();
    }
    error
}

/// The same for the snapshots of a data folder.
pub(super) fn in_snapshots(data: &Path, mut error: snapshot::Error) -> OpenError {
    if let snapshot::Error::Corrupt { file, .. } = &mut error {
        *file = data.join("snapshots").join(&file).display().to_string();
    }
    OpenError::Snapshot(error)
}
