//! Random runs of groups that take changes without a quorum ([`quorate::group::Degraded`]), and merge them afterwards.
//!
//! A run has two phases. In the first, the network splits, packets are lost, doubled and reordered, members crash and lose
//! their disks, and clocks are set. Clients write on every side. In the second the faults end, and everything must be merged.
//! The guarantees of `oracle` are checked after every step.

mod clients;
pub mod marks;
mod member;
mod oracle;
pub(crate) mod reconcilers;
mod site;
pub(crate) mod steered;
mod step;
#[cfg(test)]
mod tests;

use crate::swarm::oracle::{Verdict, Violation, ensure};
use marks::{Mark, Marks};
use member::{Member, Tenure};
use site::{CALM, Delays, Site};

/// How long the group may take to merge everything, in simulated microseconds.
const MERGE_LIMIT: u64 = 60_000_000;

/// The result of a run.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Report {
    /// The seed.
    pub seed: u64,
    /// The number of members.
    pub members: usize,
    /// How many packets, writes and ticks the members handled.
    pub events: u64,
    /// A hash of the outputs of all members.
    pub hash: u64,
    /// How much time was simulated, in microseconds.
    pub span: u64,
    /// What happened.
    pub marks: Marks,
    /// The first guarantee that was violated.
    pub violation: Option<Violation>,
    /// The event log, if it was requested.
    pub story: Option<String>,
}

/// Runs a seed.
#[must_use]
pub fn run(seed: u64, with_story: bool) -> Report {
    let members = 3 + (seed % 5) as usize;
    let mut site = Site::new(seed, members, with_story);
    let violation = inject_faults(&mut site).and_then(|()| require_merge(&mut site)).err();
    let Site { now: span, events, hash, marks, story, .. } = site;
    Report { seed, members, events, hash, span, marks, violation, story }
}

fn inject_faults(site: &mut Site) -> Verdict {
    let members = site.all.len();
    for at in 0..members {
        site.start(at);
        site.clients.add(at);
    }
    site.run(500_000)?;
    // Each run has some of the faults, and some of them often.
    let rates: Vec<u64> = (0..7).map(|_| site.rng.below(3) * site.rng.below(6)).collect();
    for _ in 0..400 {
        if site.rng.is_spent() {
            break;
        }
        let any = site.rng.below(members as u64) as usize;
        let mut roll = site.rng.below(120);
        let mut happens = |rate: u64| {
            let is_meant = roll < rate;
            roll = roll.saturating_sub(rate);
            is_meant
        };
        if happens(2) {
            let sides = 1 + site.rng.below(3);
            site.sides = (0..members).map(|_| site.rng.below(sides)).collect();
            site.marks.hit(Mark::Split);
            let sides = site.sides.clone();
            site.log(|| format!("the network splits: {sides:?}"));
        } else if happens(1) {
            site.sides[any] = 9;
            site.log(|| format!("n{any} is alone"));
        } else if happens(rates[0]) {
            site.crash(any);
        } else if happens(rates[1]) {
            site.all[any].crashes_before = Some(site.rng.below(6) as usize);
        } else if happens(rates[2]) {
            site.delays = Delays {
                jitter: 1 << site.rng.below(17),
                disk: 1 << site.rng.below(17),
                lost: [0, 0, 50, 300][site.rng.below(4) as usize],
                doubled: [0, 300][site.rng.below(2) as usize],
            };
        } else if happens(rates[3]) {
            let range = [100_000, 20_000_000][site.rng.below(2) as usize];
            site.all[any].offset = site.rng.below(range) as i64 - range as i64 / 2;
            site.marks.hit(Mark::ClockSet);
        } else if happens(rates[4].min(2)) {
            site.lose_disk(any);
        } else if happens(8) {
            (0..members).for_each(|at| site.start(at));
        } else if happens(3) {
            site.ask_for_too_much(any)?;
        } else {
            site.call(any, true)?;
        }
        site.replace_members()?;
        let span = site.rng.below(100_000);
        site.run(span)?;
    }
    Ok(())
}

/// The second phase.
fn require_merge(site: &mut Site) -> Verdict {
    site.log(|| "the faults end".to_owned());
    site.sides.fill(0);
    site.delays = CALM;
    for at in 0..site.all.len() {
        site.all[at].offset = site.all[at].offset.clamp(-50_000, 50_000);
        site.all[at].crashes_before = None;
    }
    site.oracle.traffic = (0, 0);
    let start = site.now;
    while !is_merged(site) {
        for at in 0..site.all.len() {
            site.start(at);
            site.call(at, false)?;
        }
        site.replace_members()?;
        site.run(20_000)?;
        ensure(site.now < start + MERGE_LIMIT, "P5", || {
            let members = site.all.iter().map(|it| {
                let process = it.process.as_ref();
                let state = process.map(|it| {
                    let raft = it.replica.raft();
                    (raft.role(), raft.term(), raft.commit(), it.degraded.diverged())
                });
                format!("\n  n{}: {:?} {state:?}", it.slot, it.tenure)
            });
            format!("the changes are not merged{}", members.collect::<String>())
        })?;
    }
    site.oracle.merged(site.all.len())?;
    let traffic = site.oracle.traffic;
    site.run(1_000_000)?;
    ensure(site.oracle.traffic == traffic, "P5", || "the members go on to exchange".to_owned())?;
    site.marks.hit(Mark::Healed);
    match &site.all[0].process {
        Some(process) => site.oracle.finish(process.replica.state()),
        None => Ok(()),
    }
}

/// Whether all members are voters, and have everything in their logs.
fn is_merged(site: &Site) -> bool {
    let is_done = |it: &Member| {
        it.tenure == Tenure::Holds
            && it.process.as_ref().is_some_and(|it| {
                let voters = it.replica.raft().configuration().voters();
                voters.len() == site.all.len() && it.degraded.state().is_none()
            })
    };
    // Only a leader that has applied an entry of its own term knows what is committed.
    let is_current = |it: &Member| {
        it.process.as_ref().is_some_and(|it| {
            let raft = it.replica.raft();
            raft.leads() && it.replica.applied().entry.term == raft.term()
        })
    };
    // P2 says that equal indexes mean equal states.
    let mut applied = site.all.iter().filter_map(|it| Some(it.process.as_ref()?.replica.applied()));
    let first = applied.next();
    site.all.iter().all(is_done)
        && site.all.iter().any(is_current)
        && !site.clients.are_waiting()
        && applied.all(|it| Some(it) == first)
}
