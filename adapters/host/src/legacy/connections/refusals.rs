//! Why connections were refused or closed, with a counter for each reason.

use crate::tls::is_of_tls;
use crate::wire::frame::Error;
use std::io::ErrorKind;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

/// The pause between two lines in the log about the same reason.
const BETWEEN_LINES: Duration = Duration::from_secs(1);

/// Why this node refused or closed a connection.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Reason {
    /// There was no room for it.
    Full,
    /// The peer did not say in time who it is.
    Silent,
    /// The peer did not read its replies.
    Slow,
    /// The peer's certificate is missing, invalid, or does not allow what it wanted.
    Certificate,
    /// A frame was too long for its kind.
    Oversized,
    /// A frame was damaged, or no frame.
    Malformed,
    /// A frame was for another group.
    OtherGroup,
    /// The peer uses another version of the format.
    OtherVersion,
}

impl Reason {
    /// All reasons in their order, with their names.
    const ALL: [(Self, &'static str); 8] = [
        (Self::Full, "full"),
        (Self::Silent, "silent"),
        (Self::Slow, "slow"),
        (Self::Certificate, "certificate"),
        (Self::Oversized, "oversized"),
        (Self::Malformed, "malformed"),
        (Self::OtherGroup, "other_group"),
        (Self::OtherVersion, "other_version"),
    ];

    /// The reason in an error, unless the peer has just gone. `is_stranger`: it has not said who it is.
    fn of(error: &Error, is_stranger: bool) -> Option<Self> {
        Some(match error {
            Error::Io(error) if is_of_tls(error) => Self::Certificate,
            Error::Io(error)
                if is_stranger
                    && matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) =>
            {
                Self::Silent
            }
            Error::Closed | Error::Io(_) => return None,
            Error::Forbidden(_) => Self::Certificate,
            Error::Oversize { .. } => Self::Oversized,
            Error::Group { .. } => Self::OtherGroup,
            Error::Version { .. } => Self::OtherVersion,
            _ => Self::Malformed,
        })
    }
}

/// How many connections were refused or closed for each reason.
#[derive(Debug, Default)]
pub(super) struct Refusals {
    counters: [AtomicU64; Reason::ALL.len()],
    /// For each reason, the time before which the log says nothing more about it.
    quiet_until: Mutex<[Option<Instant>; Reason::ALL.len()]>,
}

impl Refusals {
    pub(super) fn count(&self, why: Reason) {
        if let Some(counter) = self.counters.get(why as usize) {
            counter.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// Counts an error, and returns whether the log should have a line about it.
    pub(super) fn count_error(&self, error: &Error, is_stranger: bool) -> bool {
        let Some(why) = Reason::of(error, is_stranger) else { return false };
        self.count(why);
        let mut quiet = self.quiet_until.lock().unwrap_or_else(PoisonError::into_inner);
        let now = Instant::now();
        let quiet = quiet.get_mut(why as usize).filter(|_| why != Reason::Silent);
        let Some(quiet) = quiet.filter(|quiet| quiet.is_none_or(|until| until <= now)) else {
            return false;
        };
        *quiet = Some(now + BETWEEN_LINES);
        true
    }

    pub(super) fn figures(&self) -> impl Iterator<Item = (String, u64)> {
        let counters = Reason::ALL.iter().zip(&self.counters);
        counters.map(|((_, name), counter)| {
            (format!("refused_connections_{name}"), counter.load(Ordering::Relaxed))
        })
    }
}
