//! Why a node has stopped.

use crate::service::vitals::Panicked;
use crate::storage::store::DiskFailed;
use quorate::event;
use quorate::id::GroupId;
use std::fmt;
use std::fmt::Display;

/// Why a node stopped without being asked to, in one line.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Stopped(pub String);

impl fmt::Display for Stopped {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl std::error::Error for Stopped {}

impl From<DiskFailed> for Stopped {
    fn from(failed: DiskFailed) -> Self {
        Self(format!("{failed}; the node stops, and everything that it acknowledged is on disk"))
    }
}

/// The last words of a [`Stopped`] that lasts. That type has room for nothing but its text.
pub(crate) const MARK: &str = "; a restart alone does not help";

impl Stopped {
    /// An end that [lasts](Lasting).
    #[doc(hidden)]
    #[must_use]
    pub fn for_good(why: impl Display) -> Self {
        Self(format!("{why}{MARK}"))
    }

    /// The end of a replica whose application has panicked.
    pub(crate) fn by_panic(group: GroupId, why: &Panicked) -> Self {
        Self::for_good(format!("group {group} has stopped on this node: {why}"))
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
