//! Random runs of PBFT groups with network, disk and clock faults and with Byzantine members, which
//! are called *liars* here. One seed gives one run.
//!
//! A run has two phases. In the first, packets are lost, duplicated and delayed, links are cut in
//! one or both directions, correct members crash in the middle of a step and lose what was not
//! durable, clocks are off and drift, faulty clients send a request to one member only, repeat it,
//! or send two different requests as one, and at most `f` members lie. In the second phase only the
//! liars continue, and in some runs one of them has stopped for good.
//! The guarantees of [`oracle`] are checked after every step. In the second phase, all correct
//! members must execute all requests and include them in a stable checkpoint.
//!
//! | module | purpose |
//! |---|---|
//! | [`options`] | the settings that are drawn from the seed |
//! | `group`, `network`, `step` | the members with their disks and clocks; the network; one step of a member |
//! | `liar` | the scripts of liars |
//! | `unscripted`, `habits` | lies without a script, and how often liars tell them |
//! | [`oracle`], `received` | the guarantees |
//! | [`coverage`] | counters of situations that should occur in some run |
//! | [`hosted`] | the same groups with everything that a server runs |
//! | [`twins`] | all partitions of a group in which one member runs twice |

pub mod coverage;
mod group;
pub(crate) mod habits;
pub mod hosted;
mod liar;
mod network;
pub mod options;
pub mod oracle;
mod received;
mod step;
#[cfg(test)]
mod tests;
pub mod twins;
mod unscripted;

#[doc(hidden)]
#[deprecated(note = "renamed to `coverage`")]
pub use coverage as marks;

use crate::world::SECOND;
use coverage::{Mark, Marks};
use group::ByzantineGroup;
use options::Options;
use oracle::{Broken, Verdict, broken};
use quorate::id::Members;
use quorate::rng::Rng;

/// After the last fault, all requests must be executed within this time. It is enough for some
/// views with the longest timeout, a minute, each of which first forwards a request.
const PROGRESS_LIMIT: u64 = 400 * SECOND;

/// The result of a run.
#[derive(Clone, Debug)]
pub struct Report {
    /// The seed.
    pub seed: u64,
    /// The number of steps.
    pub events: u64,
    /// A hash of all outputs of the members, in order.
    pub hash: u64,
    /// The simulated time, in microseconds.
    pub span: u64,
    /// How often each situation occurred.
    pub marks: Marks,
    /// The settings of the run.
    pub options: Options,
    /// The guarantee that was violated, if any.
    pub broken: Option<Broken>,
    /// The event log, one line for each event, if it was requested.
    pub story: Option<String>,
}

/// Runs a seed with `liars` liars; `None` means as many as the group tolerates.
pub fn run(seed: u64, liars: Option<usize>, with_log: bool) -> Report {
    let (options, habits) = habits::settings(seed, liars);
    let mut group = ByzantineGroup::new(seed, options, with_log);
    group.habits = habits;
    let broken = inject_faults(&mut group, seed).and_then(|()| require_progress(&mut group)).err();
    group.report(seed, broken)
}

/// The first phase: sends requests and injects faults.
fn inject_faults(group: &mut ByzantineGroup, seed: u64) -> Verdict {
    let mut rng = Rng::new(seed ^ 0x00d1_5712);
    let end = group.world.now + group.options.span;
    let death = group.world.now + rng.below(group.options.span);
    let (mut number, mut next) = (0, group.world.now);
    while group.world.now < end {
        if let Some(mortal) = group.options.mortal.filter(|_| group.world.now >= death) {
            group.kill(mortal);
        }
        if group.world.now >= next {
            number += 1;
            request(group, number, &mut rng);
            next = group.world.now + rng.below(2 * group.options.load);
        }
        group.let_liars_act()?;
        let at = rng.below(group.processes.len() as u64) as usize;
        let Options { parts, crashes, .. } = group.options;
        match rng.below(1_000) {
            draw if draw < parts => {
                let some = Members::from_bits(rng.draw() as u32);
                if rng.below(2) == 0 {
                    group.partition(some)
                } else {
                    group.cut_link(group.processes[at].slot, some)
                }
            }
            draw if draw < 3 * parts => group.heal(),
            draw if draw < 3 * parts + crashes => {
                if rng.below(2) == 0 {
                    group.crash(at)
                } else {
                    group.crash_in_next_step(at)
                }
            }
            draw if draw < 3 * parts + 3 * crashes => group.start(at),
            990.. => group.repeat_requests(),
            980.. => group.compact(at),
            975.. => group.pause(at, rng.below(6 * SECOND)),
            _ => {}
        }
        group.run(rng.below(50_000))?;
    }
    Ok(())
}

/// Sends a client's request: to all members, unless the client is faulty.
fn request(group: &mut ByzantineGroup, number: u64, rng: &mut Rng) {
    let all = group.members();
    if rng.below(1_000) >= group.options.faulty {
        return group.request(number, all);
    }
    let some = Members::from_bits(rng.draw() as u32);
    match rng.below(3) {
        0 => group.request(number, Members::only(quorate::id::Slot::new(rng.below(4) as u8))),
        1 => (0..5).for_each(|_| group.request(number / 2, some)),
        _ => {
            group.request(number, some);
            group.request(number | 1 << 56, all.minus(some));
        }
    }
}

/// The second phase: ends all faults except the liars, and checks that all requests are executed.
fn require_progress(group: &mut ByzantineGroup) -> Verdict {
    group.end_faults();
    let (start, enough) = (group.world.now, u64::from(group.options.interval) + 1);
    (0..enough).for_each(|it| group.request((1 << 40) + it, group.members()));
    let mut turn = 0_u64;
    loop {
        group.let_liars_act()?;
        if turn.is_multiple_of(20) {
            group.repeat_requests();
        }
        group.run(50_000)?;
        turn += 1;
        if turn.is_multiple_of(400) {
            // A member that has left a view alone stays there until it receives another request.
            group.request((1 << 41) + turn, group.members());
        }
        let Some(missing) = group.missing() else { break };
        if group.world.now > start + PROGRESS_LIMIT {
            return broken("V5", missing);
        }
    }
    group.marks.hit(Mark::Healed);
    Ok(())
}

impl ByzantineGroup {
    /// The first guarantee of progress that does not hold yet.
    fn missing(&self) -> Option<String> {
        let is_open = |it: &&quorate::id::Digest| !self.oracle.is_executed(**it);
        if let Some(open) = self.asked.iter().find(is_open) {
            return Some(format!("{open:?} is not executed"));
        }
        let all = self.oracle.executed().len() as u64;
        let due = all / u64::from(self.options.interval) * u64::from(self.options.interval);
        for (at, process) in self.processes.iter().enumerate().filter(|it| self.is_correct(it.0)) {
            let peer = process.peer.as_ref()?;
            let (slot, executed) = (self.processes[at].slot, peer.executed.len() as u64);
            let stable = peer.machine.stable().checkpoint.index;
            // A correct member that has left a view alone may not return to it. It then executes
            // requests only up to each checkpoint, until the others leave the view too.
            let needed = if peer.machine.is_active() { all } else { due };
            if executed < needed || stable.number() < due {
                return Some(format!("{slot} has {executed} of {all}, stable {stable} of {due}"));
            }
        }
        None
    }
}
