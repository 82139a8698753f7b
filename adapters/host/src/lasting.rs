//! Which ends of a node last: starting it again with the same files gives the same end, until an operator acts.
//!
//! Whatever may pass by itself does not last: a full or failing disk, an address or a folder in use, a name that is not resolved
//! yet, a wrong clock, a crash.

use crate::asking::Failure;
use crate::council::runtime::LOST_DISK;
use crate::joining::NotJoined;
use crate::lifecycle::{StartError, Stopped};
use crate::signing::KeysError;
use crate::store::{OpenError, UNRESOLVED};
use crate::{council, degraded, folder, hybrid, log, snapshot};
use quorate::event;
use std::fmt::Display;

/// The last words of a [`Stopped`] that lasts. That type has room for nothing but its text.
const MARK: &str = "; a restart alone does not help";

/// An error with which a node ends, or does not start.
pub trait Lasting {
    /// Whether only an operator can remove the cause. A supervisor should start the node again after every other error.
    fn lasts(&self) -> bool;
}

impl Stopped {
    /// An end that [lasts](Lasting).
    #[doc(hidden)]
    #[must_use]
    pub fn for_good(why: impl Display) -> Self {
        Self(format!("{why}{MARK}"))
    }

    /// The end of a node whose machine has stopped. Only a failed write may pass: after a conflict, a restart would forget what was
    /// committed.
    #[doc(hidden)]
    #[must_use]
    pub fn of_machine(machine: &str, why: event::Stopped) -> Self {
        let line = format!("{machine} has stopped: {why:?}");
        if why == event::Stopped::WriteFailed { Self(line) } else { Self::for_good(line) }
    }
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
            Self::Settings(_) => true,
            Self::Listen { .. } | Self::Threads(_) => false,
        }
    }
}

impl Lasting for OpenError {
    fn lasts(&self) -> bool {
        match self {
            Self::Folder(folder::Error::InUse { .. } | folder::Error::Disk(_))
            | Self::Aside(degraded::OpenError::Thread(_))
            | Self::Clock { .. }
            | Self::Positions { .. } => false,
            Self::Log(error) | Self::Aside(degraded::OpenError::Log(error)) => is_damaged(error),
            Self::Snapshot(error) => is_corrupt(error),
            Self::Address(why) => !why.starts_with(UNRESOLVED),
            Self::Folder(_)
            | Self::Record
            | Self::Aside(degraded::OpenError::Record)
            | Self::Recover(_)
            | Self::NotJoined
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

impl Lasting for council::runtime::StartError {
    fn lasts(&self) -> bool {
        match self {
            Self::Open(error) => error.lasts(),
            Self::Hybrid(error) => error.lasts(),
            Self::Listen(..) | Self::Threads(_) => false,
        }
    }
}

impl Lasting for council::OpenError {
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
    use crate::store::{DiskFailed, address_of};

    #[test]
    fn a_full_disk_and_an_unknown_name_may_pass() {
        let full = || disk::Error::Full { file: "f".to_owned() };
        assert!(
            !OpenError::Folder(full().into()).lasts() && !OpenError::Log(full().into()).lasts()
        );
        assert!(!council::OpenError::State(snapshot::Error::Disk(full())).lasts());
        assert!(!Stopped::from(DiskFailed(full().to_string())).lasts());
        assert!(!Stopped::of_machine("it", event::Stopped::WriteFailed).lasts());
        assert!(Stopped::of_machine("it", event::Stopped::CommittedConflict).lasts());
        // Without a port, the name fails before any resolver is asked.
        let node = NodeConfig { id: 1, listen: "host".into(), advertise: None, data: "d".into() };
        assert!(!address_of(&node).unwrap_err().lasts());
    }
}
