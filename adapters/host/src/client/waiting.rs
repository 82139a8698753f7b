//! How many requests of a handle are under way, and how long the others wait.

use super::group::SESSIONS;
use std::cmp::Ordering;
use std::time::Duration;

/// The most commands under way that need a quorum.
pub(crate) const COMMANDS: usize = 256;

/// After so many commands in a row that kept their sessions, one more may be under way. A faster rise keeps evicting sessions under overload.
const CALM: usize = 1_024;

/// How many commands may be under way. That falls while the group evicts sessions that are in use, and rises again afterwards.
#[derive(Default, Debug)]
pub(crate) struct CommandWindow {
    lost: usize,
    calm: usize,
}

impl CommandWindow {
    /// The number of commands.
    #[must_use]
    pub(crate) const fn size(&self) -> usize {
        COMMANDS - self.lost
    }

    /// Counts a command that has ended. Returns how the new size compares with the former; they differ by one at most.
    pub(crate) fn count(&mut self, was_crowded_out: bool) -> Ordering {
        let before = self.size();
        self.calm = if was_crowded_out { 0 } else { (self.calm + 1) % CALM };
        if was_crowded_out {
            self.lost += usize::from(before > SESSIONS);
        } else if self.calm == 0 {
            self.lost = self.lost.saturating_sub(1);
        }
        self.size().cmp(&before)
    }
}

/// What is left of the timeout of a request that has waited for its turn. `None` if that is less than a tenth: the request is then not sent.
/// Under overload every request would otherwise be sent just before its timeout, and the group would work for callers that have gone.
#[must_use]
pub(crate) fn time_left(within: Duration, waited: Duration) -> Option<Duration> {
    within.checked_sub(waited).filter(|left| *left >= within / 10)
}

#[test]
fn a_request_is_sent_only_with_a_tenth_of_its_time_left() {
    let millis = Duration::from_millis;
    let left = [0, 900, 901, 2_000].map(|waited| time_left(millis(1_000), millis(waited)));
    assert_eq!(left, [Some(millis(1_000)), Some(millis(100)), None, None]);
}

#[test]
fn the_window_is_whole_again_after_an_overload() {
    let mut window = CommandWindow::default();
    let sizes =
        [(true, 1_000), (false, CALM), (false, CALM * COMMANDS)].map(|(is_crowded, count)| {
            (0..count).for_each(|_| _ = window.count(is_crowded));
            window.size()
        });
    assert_eq!(sizes, [SESSIONS, SESSIONS + 1, COMMANDS]);
}
