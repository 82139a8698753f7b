//! A short run of three or four members in which the bytes of a fuzzer make the choices.

use super::group::DegradedGroup;
use super::settings::Settings;
use crate::choices::Choices;
use crate::fuzz::{Input, Outcome};

/// Runs a group whose members take changes without a quorum.
#[must_use]
pub fn degraded(input: Input<'_>) -> Outcome {
    let (seed, mut choices) = input.split();
    let (mut rng, members) = (Choices::new(seed), 3 + choices.below(2) as usize);
    let mut group = DegradedGroup::new(Settings::choose(&mut rng), rng, members, input.with_story);
    // A short run would seldom lose its quorum, so most runs begin with a split network.
    group.world.splits.sides = (0..members).map(|at| (at, choices.below(3))).collect();
    group.world.rng = choices;
    let violation = group.inject_faults().and_then(|()| group.require_merge()).err();
    Outcome { hash: group.world.hash, violation, story: group.world.event_log }
}
