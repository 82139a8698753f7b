//! Says how old an answer is that a node has given without a quorum.

use crate::output::{readable, show_json, tell};
use crate::verdict::Verdict;
use quorate::time::Span;
use serde::Serialize;
use std::time::Duration;

/// Says that the answer came from a node without a quorum, if it did.
pub(crate) fn tell_age(age: Option<Span>) {
    if let Some(age) = age {
        let age = readable(rounded_up(age));
        tell(&format!(
            "the group has no quorum; the answer is from a node that last had one {age} ago"
        ));
    }
}

/// The age, rounded up to the last digit that [`readable`] shows.
fn rounded_up(age: Span) -> Duration {
    let unit = match age.as_millis() {
        ..1_000 => 1,
        1_000..60_000 => 100,
        60_000..3_600_000 => 1_000,
        _ => 60_000,
    };
    Duration::from_millis(age.as_millis().next_multiple_of(unit))
}

/// Prints an object as JSON, with the age if there is one.
pub(crate) fn show_aged(value: &impl Serialize, age: Option<Span>) -> Verdict {
    #[derive(Serialize)]
    struct Aged<T> {
        #[serde(flatten)]
        value: T,
        #[serde(skip_serializing_if = "Option::is_none")]
        without_quorum_for_ms: Option<u64>,
    }
    show_json(&Aged { value, without_quorum_for_ms: age.map(Span::as_millis) })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_age_is_never_rounded_down() {
        let shown = [2_010, 61_001, 3_601_000].map(|it| readable(rounded_up(Span::millis(it))));
        assert_eq!(shown, ["2.1 s", "1 m 2 s", "1 h 1 m"]);
    }
}
