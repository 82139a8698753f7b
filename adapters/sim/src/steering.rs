//! What a [fuzzer](crate::fuzz) gives a run, and what it gets back.

use crate::choices::Choices;
use crate::swarm::oracle::Violation;

/// What to run.
#[derive(Clone, Copy, Default, Debug)]
pub struct Input<'a> {
    /// The bytes of the fuzzer.
    pub bytes: &'a [u8],
    /// Whether two of the four members of [`council`](crate::fuzz::council) or [`group`](crate::fuzz::group) lie. Then the oracles must find violations.
    pub has_two_liars: bool,
    /// Whether to write the event log.
    pub with_story: bool,
}

impl Input<'_> {
    /// The seed of the settings, and the choices of the run.
    pub(crate) fn split(&self) -> (u64, Choices) {
        let (first, rest) = self.bytes.split_at(self.bytes.len().min(4));
        let seed = first.iter().fold(0, |seed, byte| seed << 8 | u64::from(*byte));
        (seed, Choices::steered(seed, rest))
    }
}

/// The result of a run.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Outcome {
    /// A hash of the outputs of all members.
    pub hash: u64,
    /// The first guarantee that was violated.
    pub violation: Option<Violation>,
    /// The event log, if it was requested.
    pub story: Option<String>,
}
