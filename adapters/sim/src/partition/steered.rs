//! A short run of three or four members in which the bytes of a fuzzer make the choices.

use super::settings::Settings;
use super::site::Site;
use crate::choices::Choices;
use crate::fuzz::{Input, Outcome};
use crate::swarm::oracle::Verdict;

/// Runs a group whose members take changes without a quorum.
#[must_use]
pub fn degraded(input: Input<'_>) -> Outcome {
    let (seed, mut choices) = input.split();
    let mut rng = Choices::new(seed);
    let members = 3 + choices.below(2) as usize;
    let mut site = Site::new(Settings::choose(&mut rng), rng, members, input.with_story);
    let violation = steer(&mut site, choices).err();
    Outcome { hash: site.hash, violation, story: site.story }
}

fn steer(site: &mut Site, mut choices: Choices) -> Verdict {
    site.found()?;
    // A short run would seldom lose its quorum, so in most runs the bytes begin when the network has been split for a second.
    for at in 0..site.seats.len() {
        site.set_side(at, choices.below(3));
    }
    site.run(1_000_000)?;
    site.rng = choices;
    site.play()
}
