//! Why connections were refused or closed, with a counter for each reason.

use crate::tls::is_of_tls;
use crate::wire::frame::Error;
use quorate::time::{Instant, Span};
use std::io::ErrorKind;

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

/// The pause between two lines in the log about the same reason.
const BETWEEN_LINES: Span = Span::secs(1);

/// How many connections were refused or closed for each reason.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Refusals {
    counters: [u64; Reason::ALL.len()],
    /// For each reason, the time before which the log says nothing more about it.
    quiet_until: [Option<Instant>; Reason::ALL.len()],
}

impl Refusals {
    pub(crate) fn count(&mut self, why: Reason) {
        if let Some(counter) = self.counters.get_mut(why as usize) {
            *counter = counter.saturating_add(1);
        }
    }

    /// Counts an error, and returns whether the log should have a line about it.
    pub(crate) fn count_error(&mut self, now: Instant, error: &Error, is_stranger: bool) -> bool {
        let Some(why) = Reason::of(error, is_stranger) else { return false };
        self.count(why);
        let quiet = self.quiet_until.get_mut(why as usize).filter(|_| why != Reason::Silent);
        let quiet = quiet.filter(|quiet| quiet.is_none_or(|until| until <= now));
        quiet.map(|it| *it = Some(now.after(BETWEEN_LINES))).is_some()
    }

    /// The figures of a port that has so many connections open, and room for so many.
    pub(crate) fn figures(&self, open: usize, most: usize) -> Vec<(String, u64)> {
        let counts = [("connections", open), ("connections_limit", most)];
        let counts = counts.map(|(name, count)| (name.to_owned(), count as u64));
        let refused = Reason::ALL.iter().zip(self.counters);
        let refused =
            refused.map(|((_, name), count)| (format!("refused_connections_{name}"), count));
        counts.into_iter().chain(refused).collect()
    }
}
