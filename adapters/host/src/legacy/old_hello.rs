//! When a node that runs without a server sends the old hello.

use std::time::{Duration, Instant};

/// How long a node sends the old hello to a member that did not understand an introduction.
const OLD: Duration = Duration::from_secs(60);

/// Whether to send a member the old hello, because its program does not understand an introduction.
#[derive(Clone, Copy, Debug, Default)]
pub struct OldHello {
    since: Option<Instant>,
    /// How many introductions in a row the member has not answered.
    unanswered: u32,
}

impl OldHello {
    /// Whether to send the old hello now.
    #[must_use]
    pub fn is_needed(&self) -> bool {
        self.since.is_some_and(|since| since.elapsed() < OLD)
    }

    /// Records that the member closed the connection instead of answering an introduction. A member that does so
    /// twice in a row has an older program; once, it may have been stopped, or had no room.
    pub fn need(&mut self) {
        self.unanswered += 1;
        if self.unanswered > 1 {
            (self.since, self.unanswered) = (Some(Instant::now()), 0);
        }
    }

    /// Records that the member answered an introduction.
    pub fn answered(&mut self) {
        self.unanswered = 0;
    }
}
