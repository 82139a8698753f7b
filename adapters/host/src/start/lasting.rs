//! Which ends of a node last: starting it again with the same files gives the same end, until an operator acts.
//!
//! Whatever may pass by itself does not last: a full or failing disk, an address or a folder in use, a name that is not resolved
//! yet, a wrong clock, a crash.

use super::StartError;
use crate::client::join::NotJoined;
use crate::client::session::Failure;
use crate::disk::{folder, log, snapshot};
use crate::group::council::LOST_DISK;
use crate::group::stopped::MARK;
use crate::group::{Stopped, hybrid};
use crate::signing::KeysError;
use crate::storage::store::{OpenError, UNRESOLVED};

/// An error with which a node ends, or does not start.
pub trait Lasting {
    /// Whether only an operator can remove the cause. A supervisor should start the node again after every other error.
    fn lasts(&self) -> bool;
}

impl Lasting for Stopped {
    fn lasts(&self) -> bool {
        self.0.ends_with(MARK) || self.0 == LOST_DISK
    }
}

impl Lasting for StartError {
    fn lasts(&self) -> bool {
        match self {
            Self::Open(error) => error.lasts(),
            Self::Council(error) => error.lasts(),
            Self::Hybrid(error) => error.lasts(),
            Self::Join(error) => error.lasts(),
            Self::Settings(_) | Self::Unsupported(_) => true,
            Self::Listen { .. } | Self::Threads(_) => false,
        }
    }
}

impl Lasting for OpenError {
    fn lasts(&self) -> bool {
        match self {
            Self::Folder(folder::Error::InUse { .. } | folder::Error::Disk(_))
            | Self::Aside(crate::storage::divergence::OpenError::Thread(_))
            | Self::Database(_)
            | Self::Clock { .. }
            | Self::Positions { .. } => false,
            Self::Log(error) | Self::Aside(crate::storage::divergence::OpenError::Log(error)) => {
                is_damaged(error)
            }
            Self::Snapshot(error) => is_corrupt(error),
            Self::Address(why) => !why.starts_with(UNRESOLVED),
            Self::Folder(_)
            | Self::Record
            | Self::Aside(crate::storage::divergence::OpenError::Record)
            | Self::Recover(_)
            | Self::NotJoined
            | Self::Application(_)
            | Self::Groups(_) => true,
        }
    }
}

impl Lasting for NotJoined {
    fn lasts(&self) -> bool {
        match self {
            Self::Open(error) => error.lasts(),
            Self::Failed(failure) => matches!(failure, Failure::Refused(_)),
        }
    }
}

impl Lasting for crate::start::council::StartError {
    fn lasts(&self) -> bool {
        match self {
            Self::Open(error) => error.lasts(),
            Self::Hybrid(error) => error.lasts(),
            Self::Listen(..) | Self::Threads(_) => false,
        }
    }
}

impl Lasting for crate::storage::council::OpenError {
    fn lasts(&self) -> bool {
        match self {
            Self::Folder(_) | Self::Keys(KeysError::Io(_) | KeysError::NoRandomness) => false,
            Self::Log(error) => is_damaged(error),
            Self::State(error) => is_corrupt(error),
            Self::Keys(_)
            | Self::NotMine(_)
            | Self::Roll(_)
            | Self::Config(_)
            | Self::Machine(_)
            | Self::Record
            | Self::Copied(_) => true,
        }
    }
}

impl Lasting for hybrid::StartError {
    fn lasts(&self) -> bool {
        match self {
            Self::Node(error) => error.lasts(),
            Self::Council(error) => error.lasts(),
            Self::Generation(error) | Self::Holders(error) | Self::HeldBack(error) => {
                is_corrupt(error)
            }
            Self::Group(_)
            | Self::Record
            | Self::Members(_)
            | Self::NoMember
            | Self::Settings(_)
            | Self::Removed(_)
            | Self::LostLog(_)
            | Self::Restored(_)
            | Self::OtherHolder(..) => true,
        }
    }
}

const fn is_damaged(error: &log::Error) -> bool {
    matches!(error, log::Error::Corrupt { .. } | log::Error::Missing { .. })
}

const fn is_corrupt(error: &snapshot::Error) -> bool {
    matches!(error, snapshot::Error::Corrupt { .. })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::NodeConfig;
    use crate::disk;
    use crate::storage::store::{DiskFailed, address_of};
    use quorate::event;

    #[test]
    fn a_full_disk_and_an_unknown_name_may_pass() {
        let full = || disk::Error::Full { file: "f".to_owned() };
        assert!(
            !OpenError::Folder(full().into()).lasts() && !OpenError::Log(full().into()).lasts()
        );
        assert!(!crate::storage::council::OpenError::State(snapshot::Error::Disk(full())).lasts());
        assert!(!Stopped::from(DiskFailed(full().to_string())).lasts());
        assert!(!Stopped::of_machine("it", event::Stopped::WriteFailed).lasts());
        assert!(Stopped::of_machine("it", event::Stopped::CommittedConflict).lasts());
        // Without a port, the name fails before any resolver is asked.
        let node = NodeConfig { id: 1, listen: "host".into(), advertise: None, data: "d".into() };
        assert!(!address_of(&node).unwrap_err().lasts());
    }
}
