//! Why a node did not start.

use crate::disk::folder;
use crate::storage::store::OpenError;
use std::fmt;

/// Why a node did not start, in one line.
#[non_exhaustive]
pub enum StartError {
    /// The replica could not be recovered.
    Open(OpenError),
    /// The operating system refused to listen on the address.
    Listen {
        /// The address.
        address: String,
        /// The operating system's error.
        error: std::io::Error,
    },
    /// The operating system could not start a thread.
    Threads(std::io::Error),
    /// The certificate that the configuration file names cannot be used.
    Settings(crate::config::Error),
    /// The member of a council could not be recovered.
    Council(crate::storage::council::OpenError),
    /// The member of a hybrid group could not be recovered.
    Hybrid(crate::group::hybrid::StartError),
    /// This kind of node cannot do what was asked for. The text says what to leave out.
    Unsupported(&'static str),
    /// The node could not join its group.
    Join(Box<crate::client::join::NotJoined>),
}

impl StartError {
    /// Whether the error is in the configuration, rather than in the state of the machine.
    #[must_use]
    pub const fn is_usage(&self) -> bool {
        matches!(
            self,
            Self::Open(OpenError::Folder(
                folder::Error::OtherIdentity { .. }
                    | folder::Error::OtherFormat { .. }
                    | folder::Error::NotOurs { .. }
                    | folder::Error::OtherLimits { .. }
            )) | Self::Settings(_)
                | Self::Unsupported(_)
        )
    }
}

impl fmt::Display for StartError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Open(error) => error.fmt(f),
            Self::Settings(error) => error.fmt(f),
            Self::Council(error) => error.fmt(f),
            Self::Hybrid(error) => error.fmt(f),
            Self::Join(error) => error.fmt(f),
            Self::Unsupported(what) => f.write_str(what),
            Self::Listen { address, error } => {
                write!(f, "cannot listen on {address}: {error}; choose another address or port")
            }
            Self::Threads(error) => write!(
                f,
                "cannot start a thread: {error}; raise the limit on the tasks of this user or container"
            ),
        }
    }
}

/// The same line, because `unwrap` and a `main` that returns the error print this form.
impl fmt::Debug for StartError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl std::error::Error for StartError {}
