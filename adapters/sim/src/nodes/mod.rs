//! Random runs of whole nodes, as `quorate serve` runs them. The simulator is a runtime around the shipped
//! [`Server`](quorate_host::server::Server), with simulated disks, clocks and TCP.
//!
//! [`swarm`](crate::swarm) tests the replica alone and inspects it after every step. These runs check what
//! clients and operators see while operators make mistakes:
//!
//! | name | guarantee |
//! |---|---|
//! | N1 | a scope has at most one holder at a time |
//! | N2 | a token is granted to one client |
//! | N3 | the history of the registers is linearizable: no answered write is lost |
//! | N4 | a node ends by itself only if its data folder or its configuration file is wrong, or its disk is full or fails; it takes no part with data that the others know to be older |
//! | N5 | nodes understand each other, their disks work, and they pause between their steps |
//! | N6 | each request of a client ends within its timeout; after the faults have ended and the operator has replaced damaged nodes, every group works again |
//! | N7 | signed requests take effect in one order that fits their answers, and only a liar is accused |
//! | N8 | a change that was answered without a quorum is merged, once |
//! | N9 | of several restored nodes exactly one goes on; if they reach each other, no other one ever leads |
//! | N10 | a group refuses to remove a node that is no member, and a command that its rules do not know |
//! | N11 | no move of a replica lowers the number of faults that its group tolerates |
//! | N12 | a group does not raise its rules while a member keeps them |
//! | N13 | a group whose state is above its limit refuses long commands, and takes them again once short ones have shrunk the state |
//!
//! A lying leader can forge normal commands, so with a liar N1 holds only for critical commands, and N2, N3 and N8 do not hold. At most one node of a group has a
//! damaged data folder at a time. This crate's `README.md` lists the faults, and all cases in which an oracle asks for less.
//!
//! [`application`] runs your own state in these nodes.

#[cfg(feature = "applications")]
pub mod application;
// The compiler makes no code for what is private and unused.
#[cfg(not(feature = "applications"))]
#[allow(dead_code, unused_imports, unreachable_pub, unfulfilled_lint_expectations)]
mod application;
mod caller;
#[doc(hidden)]
pub(crate) mod client_loop;
mod console;
mod counter;
pub mod coverage;
mod damage;
#[doc(hidden)]
pub(crate) mod data_folder;
mod database;
mod deployment;
mod directory;
#[doc(hidden)]
pub(crate) mod event_loop;
mod exceptions;
mod families;
mod faults;
mod files;
mod founding;
mod liar;
mod lifetime;
mod lines;
mod names;
mod node;
mod notes;
mod offices;
mod operator;
mod platform;
mod recovery;
mod restores;
#[doc(hidden)]
pub(crate) mod run;
mod runtime;
mod settings;
mod signers;
mod state;
mod tcp;
mod tenants;
#[cfg(test)]
mod tests;
mod turnover;

#[doc(hidden)]
#[deprecated(note = "renamed to `coverage`")]
pub use coverage as marks;

use crate::swarm::oracle::Violation;
use coverage::Marks;
use deployment::Deployment;
use quorate::__private::sandbox::Families;
use run::{report, report_of, run_nodes_with};
use settings::Settings;
use std::fmt;

/// The kind of the nodes in a run.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub enum Kind {
    /// Two groups that tolerate crashes.
    Raft,
    /// A group with Raft and PBFT.
    Hybrid,
    /// A group with PBFT alone.
    Council,
    /// Nodes with many groups.
    Cluster,
    /// Nodes with many groups, each with Raft and PBFT.
    HybridCluster,
}

impl Kind {
    /// All kinds.
    pub const ALL: &[Self] =
        &[Self::Raft, Self::Hybrid, Self::Council, Self::Cluster, Self::HybridCluster];

    /// The kind that [`run`] chooses for a seed. Seeds take the kinds in turn.
    #[must_use]
    pub const fn of(seed: u64) -> Self {
        Self::ALL[(seed % Self::ALL.len() as u64) as usize]
    }

    /// The kind that is displayed with this name.
    #[must_use]
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|it| it.to_string() == name)
    }

    const fn is_signed(self) -> bool {
        matches!(self, Self::Hybrid | Self::Council | Self::HybridCluster)
    }

    const fn is_hybrid(self) -> bool {
        matches!(self, Self::Hybrid | Self::HybridCluster)
    }

    const fn is_cluster(self) -> bool {
        matches!(self, Self::Cluster | Self::HybridCluster)
    }
}

impl fmt::Display for Kind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Raft => "raft",
            Self::Hybrid => "hybrid",
            Self::Council => "council",
            Self::Cluster => "cluster",
            Self::HybridCluster => "hybrid-cluster",
        })
    }
}

/// The result of a run.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Report {
    /// The seed.
    pub seed: u64,
    /// The kind of its nodes.
    pub kind: Kind,
    /// How many events nodes and clients handled.
    pub events: u64,
    /// A hash of the states of the nodes after each event, and of all bytes that were sent.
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

/// Runs a seed, which also chooses the kind of the nodes.
#[must_use]
pub fn run(seed: u64, with_log: bool) -> Report {
    run_kind(seed, Kind::of(seed), with_log)
}

/// Runs a seed with nodes of this kind. In every third run of a cluster, nodes come and go during the faults.
#[must_use]
pub fn run_kind(seed: u64, kind: Kind, with_log: bool) -> Report {
    run_nodes_with(Families::NONE, seed, kind, with_log)
}

/// Runs the long life of a group or a cluster, whose nodes are replaced until no founder is left. The seed draws the timeouts, the
/// delays and the size of each fault on a logarithmic scale.
///
/// Without a number of `replacements`, the seed chooses 12 to 40. With one, a group has the fewest nodes that tolerate a fault. A kind
/// that is not [replaceable](Kind::REPLACEABLE) has the run of [`run_kind`].
#[must_use]
pub fn run_lifetime(seed: u64, kind: Kind, replacements: Option<u32>, with_log: bool) -> Report {
    let mut deployment = Deployment::new(seed, kind, with_log);
    if !Kind::REPLACEABLE.contains(&kind) {
        return report(seed, deployment);
    }
    deployment.settings =
        Settings::of_life(kind, replacements.is_some(), &mut deployment.world.rng);
    let replacements = replacements.unwrap_or_else(|| deployment.world.rng.scaled(12, 40) as u32);
    report_of(seed, deployment, &|it| it.live_through(replacements))
}

/// Runs a seed with Raft nodes whose clients read by the leader's lease. The nodes send more messages, so the run differs from that of
/// [`run_kind`].
#[must_use]
pub fn run_with_read_lease(seed: u64, with_log: bool) -> Report {
    let mut deployment = Deployment::new(seed, Kind::Raft, with_log);
    (deployment.reads_by_lease, deployment.opener) = (true, files::File::open_with_read_lease);
    report(seed, deployment)
}

/// Runs a seed with nodes whose states are [`Database`](quorate_host::service::database::Database)s: single Raft groups if it is even, and
/// else a cluster. A command takes a database up to 400 ms, and the power may fail between any two of its writes. All nodes must apply the
/// same commands, each once. The other guarantees hold too, except N1: a database has no clock by which leases could be measured.
#[must_use]
#[inline] // So that only a program that calls it compiles nodes with databases.
pub fn run_with_database(seed: u64, with_log: bool) -> Report {
    let kind = if seed.is_multiple_of(2) { Kind::Raft } else { Kind::Cluster };
    let mut deployment = Deployment::new(seed, kind, with_log);
    let each = [0, 0, 1_000, 1_000, 10_000, 10_000, 50_000, 400_000]
        [deployment.world.rng.below(8) as usize];
    (deployment.databases, deployment.opener) =
        (Some((database::Databases::default(), each)), database::open);
    // A database takes no changes without a quorum.
    deployment.settings.merges = false;
    report(seed, deployment)
}
