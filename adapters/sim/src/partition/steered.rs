//! A short run of three or four members in which the bytes of a fuzzer make the choices.

use super::site::Site;
use super::{inject_faults, require_merge};
use crate::fuzz::{Input, Outcome};

/// Runs a group whose members take changes without a quorum.
#[must_use]
pub fn degraded(input: Input<'_>) -> Outcome {
    let (seed, mut choices) = input.split();
    let mut site = Site::new(seed, 3 + choices.below(2) as usize, input.with_story);
    // A short run would seldom lose its quorum, so most runs begin with a split network.
    site.sides.fill_with(|| choices.below(3));
    site.rng = choices;
    let violation = inject_faults(&mut site).and_then(|()| require_merge(&mut site)).err();
    Outcome { hash: site.hash, violation, story: site.story }
}
