//! The options of `quorate torture`.

use super::{RuntimeOption, count, number};
use clap::{Args, ValueEnum};
use std::path::PathBuf;

#[derive(Args, Debug)]
pub(crate) struct Torture {
    /// The kind of nodes.
    #[arg(long, value_enum, default_value_t = Kind::Raft)]
    pub(crate) kind: Kind,
    /// Write what the clients have seen into this directory, also if the run fails: a file for about every 100 kills, which `quorate
    /// sim check-history` reads [default: only a history that is not linearizable, into the temporary directory].
    #[arg(long, value_name = "DIR")]
    pub(crate) histories: Option<PathBuf>,
    /// How many times to kill.
    #[arg(long, value_name = "N", default_value = "100", value_parser = count)]
    pub(crate) cycles: u32,
    /// Which nodes to kill, and when; the group itself does not repeat a run [default: a random number].
    #[arg(long, value_name = "N", value_parser = number)]
    pub(crate) seed: Option<u64>,
    /// Give each node a network namespace of its own, with cables that are cut or narrow: Linux, with `ip` and `tc`
    /// [default: all nodes on loopback, with relays between them].
    #[arg(long)]
    pub(crate) namespaces: bool,
    /// Set by the program when it runs itself inside its own network.
    #[arg(long, hide = true, requires = "namespaces")]
    pub(crate) entered: bool,
    #[command(flatten)]
    pub(crate) runtime: RuntimeOption,
}

/// A kind of node.
#[derive(ValueEnum, Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Kind {
    /// One group with Raft.
    Raft,
    /// One group with PBFT alone, as `quorate council serve` runs it.
    Byzantine,
    /// One group with Raft for normal commands and PBFT for critical ones.
    Hybrid,
    /// Many groups with Raft.
    Cluster,
    /// Many hybrid groups.
    HybridCluster,
}

impl Kind {
    /// Whether its groups have both Raft and PBFT. Such a node has two ports.
    pub(crate) const fn is_hybrid(self) -> bool {
        matches!(self, Self::Hybrid | Self::HybridCluster)
    }
}
