//! A short run of replicas in which the bytes of a fuzzer make the choices.

use super::faults::schedule::Schedule;
use super::options::Options;
use super::oracle::Verdict;
use super::run::lanes_of;
use super::workload::Vault;
use crate::steering::{Input, Outcome};
use crate::trace::Trace;
use quorate::replica::Replica;

/// Runs replicas with their clients.
#[must_use]
pub fn replica(input: Input<'_>) -> Outcome {
    let (seed, choices) = input.split();
    let options = options(seed);
    let title = options.to_string();
    let mut schedule = Schedule::<Replica<Vault>>::with_choices(seed, options, choices);
    let lanes = lanes_of(&schedule.world);
    schedule.world.trace = input.with_story.then(|| Trace { title, lanes, moments: Vec::new() });
    let violation = run(&mut schedule).err();
    let story = schedule.world.trace.map(|it| it.to_string());
    Outcome { hash: schedule.world.hash, violation, story }
}

/// The options of the seed, with faults so frequent that a short run has them and one byte can cause them.
fn options(seed: u64) -> Options {
    let drawn = Options::of(seed).with_roster(true);
    let often = 8 * drawn.timeout;
    Options {
        lost: drawn.lost.max(8),
        twice: drawn.twice.max(8),
        replayed: drawn.replayed.max(8),
        cut: drawn.cut.max(2_000),
        crash: often,
        partition: often,
        isolate: drawn.isolate.min(often),
        one_way: drawn.one_way.min(often),
        pause: drawn.pause.min(often),
        civil: drawn.civil.min(often),
        transfer: drawn.transfer.min(often),
        churn: drawn.churn.min(often),
        ..drawn
    }
}

fn run(schedule: &mut Schedule<Replica<Vault>>) -> Verdict {
    while !schedule.rng.is_spent() {
        let before = schedule.world.counts.events;
        schedule.run(u64::MAX, before + 1, |world| world.members.iter().all(|it| it.is_lost))?;
        if schedule.world.counts.events == before {
            break;
        }
    }
    schedule.settle()?;
    super::oracle::linear::check(&schedule.world.processes).map(drop)
}
