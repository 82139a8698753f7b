//! A short run of four members in which the bytes of a fuzzer make the choices.

use super::group::HybridGroup;
use super::{inject_faults, require_progress};
use crate::fuzz::{Input, Outcome};
use quorate::rules::RulesNumber;

/// Runs a group with Raft and PBFT. One member lies in three of four runs.
#[must_use]
pub fn group(input: Input<'_>) -> Outcome {
    let (seed, mut choices) = input.split();
    let liars = choices.below(4).min(1) as usize;
    let mut group =
        HybridGroup::new(seed, 4, if input.has_two_liars { 2 } else { liars }, input.with_story);
    if choices.below(4) == 3 {
        group.rules = RulesNumber::FIRST;
    }
    group.world.rng = choices;
    group.clients.add(3, 2);
    let violation = (0..group.all.len())
        .try_for_each(|at| group.start(at))
        .and_then(|()| inject_faults(&mut group))
        .and_then(|()| require_progress(&mut group))
        .err();
    Outcome { hash: group.world.hash, violation, story: group.world.event_log }
}
