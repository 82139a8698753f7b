//! A short run of four members in which the bytes of a fuzzer make the choices.

use super::super::habits::Habits;
use super::super::options::{Lie, Options};
use super::group::HostedGroup;
use super::{inject_faults, require_progress};
use crate::fuzz::{Input, Outcome};
use crate::swarm::oracle::Violation;
use quorate::id::Slot;

/// Runs a council with its clients. One member lies.
#[must_use]
pub fn council(input: Input<'_>) -> Outcome {
    let (seed, mut choices) = input.split();
    let first = choices.below(4) as u8;
    let mut lies: Vec<_> = Lie::ALL.into_iter().filter(|_| choices.below(6) == 5).collect();
    if input.has_two_liars {
        lies = vec![Lie::Proposals, Lie::Votes];
    }
    let liar = |nth| (Slot::new((first + nth) % 4), lies.clone());
    let liars = (0..=u8::from(input.has_two_liars)).map(liar).collect();
    // The window is small, so that a short run has checkpoints.
    let options = Options {
        members: 4,
        liars,
        slots: 8,
        distance: 500,
        parts: 30,
        crashes: 60,
        ..Options::of(seed, Some(0))
    };
    let mut group = HostedGroup::new(seed, options, input.with_story);
    group.habits = (!input.has_two_liars).then(|| Habits::draw(&mut choices));
    group.world.rng = choices;
    let broken = inject_faults(&mut group).and_then(|()| require_progress(&mut group)).err();
    let violation = broken.map(|it| Violation { oracle: it.promise, what: it.what });
    Outcome { hash: group.world.hash, violation, story: group.world.event_log }
}
