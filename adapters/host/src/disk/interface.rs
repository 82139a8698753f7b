//! The trait for the files of one folder, and its errors.

#![warn(clippy::unwrap_used, clippy::expect_used, clippy::panic)]
#![warn(clippy::indexing_slicing, clippy::arithmetic_side_effects)]

use std::fmt;
use std::io;

/// A folder and the files in it. Names are plain file names, without a path.
pub trait Disk {
    /// An open file.
    type File;

    /// The names of all files, sorted.
    fn list(&self) -> Result<Vec<String>, Error>;

    /// Creates a file of `length` zeros, replacing a file of this name. The zeros are written, so the file
    /// has no holes.
    ///
    /// Later syncs are cheaper then, because overwriting the zeros changes no metadata.
    fn create(&self, name: &str, length: u64) -> Result<Self::File, Error>;

    /// Creates an empty file that is never read through the result, replacing a file of this name.
    #[doc(hidden)]
    fn create_to_write(&self, name: &str) -> Result<Self::File, Error> {
        self.create(name, 0)
    }

    /// Opens a file to read and write it.
    fn open(&self, name: &str) -> Result<Self::File, Error>;

    /// The file's length in bytes.
    fn length(&self, file: &Self::File) -> Result<u64, Error>;

    /// Fills `into` with the bytes from `offset` on. An error if the file ends before `into` is full.
    fn read_at(&self, file: &Self::File, offset: u64, into: &mut [u8]) -> Result<(), Error>;

    /// Writes all `bytes` at `offset`, and extends the file if they reach past its end.
    fn write_at(&self, file: &Self::File, offset: u64, bytes: &[u8]) -> Result<(), Error>;

    /// Makes the file's length and everything written to it durable.
    fn sync(&self, file: &Self::File) -> Result<(), Error>;

    /// Renames a file atomically, replacing a file of the new name.
    fn rename(&self, from: &str, to: &str) -> Result<(), Error>;

    /// Removes a file.
    fn remove(&self, name: &str) -> Result<(), Error>;

    /// Makes every creation, rename and removal so far durable.
    fn sync_folder(&self) -> Result<(), Error>;
}

/// Why a disk operation failed.
#[derive(Debug)]
#[non_exhaustive]
pub enum Error {
    /// The disk is full, or a quota is used up.
    Full {
        /// The file that was being written.
        file: String,
    },
    /// The file does not exist.
    Missing {
        /// Its name.
        file: String,
    },
    /// Any other error of the operating system.
    Io {
        /// The operation, such as `write`.
        action: &'static str,
        /// The file.
        file: String,
        /// The operating system's error.
        source: io::Error,
    },
}

impl Error {
    /// Sorts an error of the operating system into the three kinds.
    pub fn new(action: &'static str, file: impl Into<String>, source: io::Error) -> Self {
        let file = file.into();
        match source.kind() {
            io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded => Error::Full { file },
            io::ErrorKind::NotFound => Error::Missing { file },
            _ => Error::Io { action, file, source },
        }
    }
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Error::Full { file } => {
                write!(f, "no space left on the disk for {file}: free some and start again")
            }
            Error::Missing { file } => write!(f, "{file} does not exist"),
            Error::Io { action, file, source } => write!(f, "cannot {action} {file}: {source}"),
        }
    }
}

impl std::error::Error for Error {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        match self {
            Error::Io { source, .. } => Some(source),
            Error::Full { .. } | Error::Missing { .. } => None,
        }
    }
}

/// Zeros are written in pieces of this size.
pub(crate) static ZEROS: [u8; 64 * 1024] = [0; 64 * 1024];
