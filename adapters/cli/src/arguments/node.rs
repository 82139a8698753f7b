//! The options of commands that run, restore or recover a node.

use super::number;
use clap::{Args, ValueEnum};
use quorate_host::service::rules::Policy;
use std::path::PathBuf;

/// When a node agrees to raise the rules number of its group.
#[derive(Args, Clone, Copy, Debug)]
pub(crate) struct RulesOption {
    /// Keep the group's feature version, so that every node can return to the older binary [default: raise it once all members
    /// know a newer one].
    #[arg(long)]
    keep_rules: bool,
    /// Raise the feature version once a quorum knows a newer one, although other members are silent. Where f may be Byzantine, set
    /// this on f + 1 nodes.
    #[arg(long, conflicts_with = "keep_rules")]
    force_rules: bool,
}

impl RulesOption {
    pub(crate) const fn policy(self) -> Policy {
        match (self.keep_rules, self.force_rules) {
            (true, _) => Policy::Keep,
            (_, true) => Policy::Force,
            _ => Policy::Raise,
        }
    }
}

/// The operator's word about a data folder that is a copy.
#[derive(Args, Clone, Copy, Debug)]
pub(crate) struct CopyOption {
    /// Use a data directory that was copied or put back as files, because the node has not run since the copy was made; give it for one
    /// start [default: wait until every other member has accepted the node; refuse if members may be Byzantine].
    #[arg(long)]
    pub(crate) accept_copy: bool,
}

/// How a node is recovered.
#[derive(Args, Debug)]
pub(crate) struct Recovery {
    /// Only show what the node has, to compare several that are left; this changes no byte.
    #[arg(long)]
    pub(crate) dry_run: bool,
    /// For a node with [groups]: only write a backup of each group into this directory, unless that has a later one.
    #[arg(long, value_name = "DIR", conflicts_with = "dry_run")]
    pub(crate) into: Option<PathBuf>,
    /// For a node with [groups]: let the groups begin empty of which the node has nothing.
    #[arg(long, conflicts_with_all = ["dry_run", "into"])]
    pub(crate) accept_missing: bool,
    #[command(flatten)]
    pub(crate) floor: Floor,
}

/// The option that says how high the fencing tokens of a lost group are.
#[derive(Args, Clone, Copy, Debug)]
pub(crate) struct Floor {
    /// The highest fencing token that any resource has seen. New tokens begin above it, and no date is used.
    #[arg(long, value_name = "N", value_parser = number)]
    pub(crate) tokens_above: Option<u64>,
}

/// The option that chooses what a node runs on.
#[derive(Args, Clone, Copy, Debug)]
pub(crate) struct RuntimeOption {
    /// What a node runs on; a group can have nodes of both kinds.
    #[arg(long, value_enum, default_value_t = Runtime::Std)]
    pub(crate) runtime: Runtime,
}

/// What a node runs on.
#[derive(ValueEnum, Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Runtime {
    /// Threads.
    Std,
    /// Tasks of the tokio runtime.
    Tokio,
}

impl Runtime {
    /// The runtime's name on the command line.
    pub(crate) const fn name(self) -> &'static str {
        match self {
            Self::Std => "std",
            Self::Tokio => "tokio",
        }
    }
}

/// The options of a restore where nodes may lie. It runs on every founder.
#[derive(Args, Clone, Debug)]
pub(crate) struct Signatures {
    /// Where nodes may be Byzantine: the configuration file of a former node, whose keys must prove the backup. Restore every founder then.
    #[arg(long, value_name = "FILE")]
    pub(crate) trust: Option<PathBuf>,
    /// With --trust, on each founder but the first: the position that the first has printed.
    #[arg(long, value_name = "N", requires = "trust", value_parser = number)]
    pub(crate) at: Option<u64>,
}
