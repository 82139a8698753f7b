//! What the log says about the connection to a council's member, for a member that runs without a server.

use crate::tls::is_of_tls;
use crate::wire::frame;
use quorate::id::Slot;
use std::time::{Duration, Instant};

/// A connection that lasts this long was accepted by the member.
const ACCEPTED: Duration = Duration::from_secs(2);

/// How many connections in a row a member closes at once before that is reported.
const REFUSALS: u32 = 3;

/// How long a member cannot be reached before that is reported.
const UNREACHABLE: Duration = Duration::from_secs(10);

/// What the log must say about the connection to a member. A wrong address or key in one file would otherwise go
/// unnoticed, because the group works without this connection.
#[derive(Debug)]
pub struct LinkHealth {
    to: Slot,
    address: String,
    /// When the present connection was opened. None if there is none, or the member has accepted it.
    opened_at: Option<Instant>,
    /// How many connections in a row the member has closed at once.
    refusals: u32,
    /// Since when the member cannot be reached.
    failing_since: Option<Instant>,
    is_reported: bool,
    /// When the log said that there is no connection, until it says that there is one again.
    reported_at: Option<Instant>,
}

impl LinkHealth {
    /// Before the first connection.
    #[must_use]
    pub const fn new(to: Slot, address: String) -> Self {
        let (opened_at, failing_since) = (None, None);
        let (is_reported, reported_at) = (false, None);
        Self { to, address, opened_at, refusals: 0, failing_since, is_reported, reported_at }
    }

    /// A connection was opened.
    pub fn opened(&mut self) {
        self.opened_at = Some(Instant::now());
        if self.failing_since.take().is_some() {
            self.is_reported = false;
        }
    }

    /// Whether the member may still refuse the present connection. It does so by closing it.
    #[must_use]
    pub const fn is_new(&self) -> bool {
        self.opened_at.is_some()
    }

    /// The connection was open until now.
    pub fn lasted(&mut self) {
        if self.opened_at.is_some_and(|at| at.elapsed() >= ACCEPTED) {
            (self.opened_at, self.refusals, self.is_reported) = (None, 0, false);
        }
    }

    /// A frame was sent. Returns a line for the log if the member has accepted the connection after the log said that there
    /// was none.
    pub fn sent(&mut self) -> Option<String> {
        let is_accepted = self.opened_at.is_none_or(|at| at.elapsed() >= ACCEPTED);
        let seconds = self.reported_at.take_if(|_| is_accepted)?.elapsed().as_secs();
        Some(format!(
            "member {} at {} is connected again; the log said {seconds} s ago that it is not",
            self.to, self.address
        ))
    }

    /// The member has closed a [new](Self::is_new) connection. Returns a line for the log, if there is one.
    pub fn refused(&mut self) -> Option<String> {
        self.refusals = self.refusals.saturating_add(1);
        let (to, address) = (self.to, &self.address);
        let line = format!(
            "member {to} at {address} refuses the connections of this member; compare the addresses and keys \
             in the files of both"
        );
        self.report(self.refusals >= REFUSALS, line)
    }

    /// A connection could not be opened. Returns a line for the log, if there is one.
    pub fn failed(&mut self, error: &frame::Error) -> Option<String> {
        let since = *self.failing_since.get_or_insert_with(Instant::now);
        let line = format!("member {} at {} cannot be reached: {error}", self.to, self.address);
        // A member that starts is soon reached. One that disagrees about TLS is not.
        let is_mismatch = matches!(error, frame::Error::Io(error) if is_of_tls(error));
        self.report(is_mismatch || since.elapsed() >= UNREACHABLE, line)
    }

    /// Returns a line once, until the member accepts a connection.
    fn report(&mut self, is_due: bool, line: String) -> Option<String> {
        let is_new = is_due && !self.is_reported;
        self.is_reported |= is_due;
        if is_new {
            self.reported_at = Some(Instant::now());
        }
        is_new.then_some(line)
    }
}
