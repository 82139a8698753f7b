//! Random runs of groups that take changes without a quorum ([`quorate::group::Degraded`]), and merge them afterwards.
//!
//! A run has two phases. In the first, the network splits, packets are lost, doubled and reordered, members crash and lose
//! their disks, disks are full, and clocks are set. Clients write on every side. In the second the faults end, and everything
//! must be merged while the clients go on. The guarantees of `oracle` are checked after every step. Each seed also runs
//! [`Reconciler`](quorate::reconcile::Reconciler)s without a group.

mod clients;
pub mod coverage;
mod faults;
mod group;
mod member;
mod model;
mod oracle;
pub(crate) mod reconcilers;
mod recovery;
mod settings;
pub(crate) mod steered;
mod step;
#[cfg(test)]
mod tests;
mod traced;
mod workload;

#[doc(hidden)]
#[deprecated(note = "renamed to `coverage`")]
pub use coverage as marks;

use crate::choices::Choices;
use crate::swarm::hash::fold;
use crate::swarm::oracle::Violation;
use crate::world::World;
use coverage::Marks;
use group::DegradedGroup;
use reconcilers::Replicas;
use settings::Settings;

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
pub fn run(seed: u64, with_log: bool) -> Report {
    let members = 3 + (seed % 5) as usize;
    let mut rng = Choices::new(seed);
    let mut group = DegradedGroup::new(Settings::choose(&mut rng), rng, members, with_log);
    let violation = group.inject_faults().and_then(|()| group.require_merge()).err();
    let DegradedGroup { world, oracle, .. } = group;
    let World { now: span, events, hash, event_log: story, rng, .. } = world;
    let mut marks = oracle.marks;
    if violation.is_some() {
        return Report { seed, members, events, hash, span, marks, violation, story };
    }
    let (outcome, more) = Replicas::new(rng, false, story).run();
    marks.add(&more);
    let (hash, violation, story) = (fold(hash, &outcome.hash), outcome.violation, outcome.story);
    Report { seed, members, events, hash, span, marks, violation, story }
}
