//! How many requests of a handle are under way, and how long the others wait.

use std::time::Duration;

/// The most commands under way that need a quorum.
pub const COMMANDS: usize = 256;

/// What is left of the timeout of a request that has waited for its turn. `None` if that is less than a tenth: the request is then not sent.
/// Under overload every request would otherwise be sent just before its timeout, and the group would work for callers that have gone.
#[must_use]
pub fn time_left(within: Duration, waited: Duration) -> Option<Duration> {
    within.checked_sub(waited).filter(|left| *left >= within / 10)
}

#[test]
fn a_request_is_sent_only_with_a_tenth_of_its_time_left() {
    let millis = Duration::from_millis;
    let left = [0, 900, 901, 2_000].map(|waited| time_left(millis(1_000), millis(waited)));
    assert_eq!(left, [Some(millis(1_000)), Some(millis(100)), None, None]);
}
