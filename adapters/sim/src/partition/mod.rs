//! Random runs of [members](quorate::member::Merging) that take changes without a quorum, and merge them afterwards.
//!
//! A run has two phases. In the first, the network splits, packets are lost, doubled and reordered, members crash and lose
//! their disks, disks hang, and clocks are set. Clients write on every side. In the second the faults end, and everything
//! must be merged while the clients go on. The guarantees of `oracle` are checked after every step. Each seed also runs
//! [`Reconciler`](quorate::reconcile::Reconciler)s without a group.

pub mod coverage;
mod faults;
mod model;
mod observer;
mod oracle;
pub(crate) mod reconcilers;
mod recovery;
mod settings;
mod site;
pub(crate) mod steered;
#[cfg(test)]
mod tests;
mod traced;
mod users;
mod workload;

#[doc(hidden)]
#[deprecated(note = "renamed to `coverage`")]
pub use coverage as marks;

use crate::choices::Choices;
use crate::swarm::hash::fold;
use crate::swarm::oracle::Violation;
use coverage::Marks;
use reconcilers::Replicas;
use settings::Settings;
use site::Site;

/// The result of a run.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Report {
    /// The seed.
    pub seed: u64,
    /// The number of members.
    pub members: usize,
    /// How many datagrams, syncs and ticks the members handled.
    pub events: u64,
    /// A hash of the datagrams that arrived.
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
    let mut site = Site::new(Settings::choose(&mut rng), rng, members, with_log);
    let violation = site.found().and_then(|()| site.play()).err();
    let span = site.now();
    let Site { events, hash, story, rng, oracle, .. } = site;
    let mut marks = oracle.marks;
    if violation.is_some() {
        return Report { seed, members, events, hash, span, marks, violation, story };
    }
    let (outcome, more) = Replicas::new(rng, false, story).run();
    marks.add(&more);
    let (hash, violation, story) = (fold(hash, &outcome.hash), outcome.violation, outcome.story);
    Report { seed, members, events, hash, span, marks, violation, story }
}
