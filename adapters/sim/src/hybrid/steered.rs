//! A short run of four members in which the bytes of a fuzzer make the choices.

use super::site::Site;
use super::{inject_faults, require_progress};
use crate::fuzz::{Input, Outcome};
use quorate::rules::RulesNumber;

/// Runs a group with Raft and PBFT. One member lies in three of four runs.
#[must_use]
pub fn group(input: Input<'_>) -> Outcome {
    let (seed, mut choices) = input.split();
    let liars = choices.below(4).min(1) as usize;
    let mut site =
        Site::new(seed, 4, if input.has_two_liars { 2 } else { liars }, input.with_story);
    if choices.below(4) == 3 {
        site.rules = RulesNumber::FIRST;
    }
    site.world.rng = choices;
    site.clients.add(3, 2);
    let violation = (0..site.all.len())
        .try_for_each(|at| site.start(at))
        .and_then(|()| inject_faults(&mut site))
        .and_then(|()| require_progress(&mut site))
        .err();
    Outcome { hash: site.world.hash, violation, story: site.world.event_log }
}
