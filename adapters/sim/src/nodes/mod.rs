//! Random runs of whole nodes, as `quorate serve` runs them: the shipped event loop, driver, store, address book
//! and introductions, on simulated disks, clocks and connections.
//!
//! [`swarm`](crate::swarm) tests the replica alone and inspects it after every step. These runs check what
//! clients and operators see while operators make mistakes:
//!
//! | name | guarantee |
//! |---|---|
//! | N1 | a scope has at most one holder at a time |
//! | N2 | a token is granted to one client |
//! | N3 | the history of the registers is linearizable: no answered write is lost |
//! | N4 | a node ends by itself only if its data folder or its configuration file is wrong |
//! | N5 | nodes understand each other, and their disks work |
//! | N6 | after the faults have ended and the operator has replaced damaged nodes, every group works again |
//!
//! Besides crashes, partitions and wrong clocks, these faults occur: a data folder is emptied, replaced by an
//! older copy, or copied to a second machine; a node moves to another address; a node of another group with the
//! same number takes over a member's former address; configuration files name different founders. At most one
//! node of a group has a damaged data folder at a time.

#![allow(deprecated)]

mod caller;
mod faults;
pub mod marks;
mod node;
mod operator;
mod site;

use crate::swarm::linear;
use crate::swarm::oracle::{Verdict, Violation};
use marks::{Mark, Marks};
use site::{Site, self_name};

/// How long a group may take to recover, in simulated microseconds.
const PROGRESS_LIMIT: u64 = 180_000_000;

/// The result of a run.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Report {
    /// The seed.
    pub seed: u64,
    /// How many events nodes and clients handled.
    pub events: u64,
    /// A hash of the states of the nodes after each event.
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
    let mut site = Site::new(seed, with_story);
    let violation = site
        .set_up()
        .and_then(|()| site.inject_faults())
        .and_then(|()| require_progress(&mut site))
        .err();
    let Site { now: span, events, hash, marks, story, .. } = site;
    Report { seed, events, hash, span, marks, violation, story }
}

/// The second phase: ends all faults, replaces damaged nodes, and checks that every group works.
fn require_progress(site: &mut Site) -> Verdict {
    site.end_faults()?;
    let before: Vec<_> = site.callers.all.iter().map(|client| client.answered).collect();
    let start = site.now;
    loop {
        site.run(50_000)?;
        site.operate()?;
        if let Some(at) = site.damaged().filter(|_| !site.is_operating()) {
            site.replace(at);
        }
        for caller in 0..site.callers.all.len() {
            if site.callers.all[caller].process.is_idle() {
                site.call_at_random(caller)?;
            }
        }
        let Some(missing) = missing(site, &before) else { break };
        if site.now >= start + PROGRESS_LIMIT {
            site.log_nodes();
            return Err(Violation { oracle: "N6", what: missing });
        }
    }
    site.marks.hit(Mark::Healed);
    let groups = site.callers.all.iter().map(|client| client.group).max().unwrap_or(0);
    (0..=groups).try_for_each(|group| {
        let processes: Vec<_> = site.clients(group).map(|it| it.process.clone()).collect();
        let checked = linear::check(&processes).map(drop);
        checked.map_err(|Violation { what, .. }| Violation {
            oracle: "N3",
            what: format!("group {group}: {what}"),
        })
    })
}

/// What does not work yet.
fn missing(site: &Site, before: &[u64]) -> Option<String> {
    for (at, node) in site.nodes.iter().enumerate().filter(|(_, node)| !node.is_gone) {
        let name = self_name(at);
        let Some(process) = &node.process else {
            return Some(format!("{name} does not run: {:?}", node.ended));
        };
        if node.damage.is_some() {
            return Some(format!("{name} is not replaced: {:?}", node.damage));
        }
        let committed = site.commit_of(node.group);
        let applied = process.work.replica().applied().entry.index;
        if committed.is_none_or(|committed| applied < committed) {
            return Some(format!("{name} has applied {applied:?} of {committed:?}"));
        }
    }
    let stuck = (0..before.len()).find(|it| site.callers.all[*it].answered < before[*it] + 3);
    stuck.map(|caller| format!("client {caller} receives no answers"))
}
