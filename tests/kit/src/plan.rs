//! What a group is, wherever it runs: its kind, its founders, their keys and its settings.

use quorate_host::config::{GroupSetup, NodeSetup};
use quorate_host::signing::Keys;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

/// The kinds of node of `docs/kinds.md`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Kind {
    Raft,
    Council,
    Hybrid,
    Cluster,
    HybridCluster,
}

impl Kind {
    pub const ALL: [Self; 5] =
        [Self::Raft, Self::Council, Self::Hybrid, Self::Cluster, Self::HybridCluster];

    /// Whether the members sign their messages.
    pub const fn signs(self) -> bool {
        matches!(self, Self::Council | Self::Hybrid | Self::HybridCluster)
    }

    /// Whether a node has a second address, for signed messages.
    pub const fn is_hybrid(self) -> bool {
        matches!(self, Self::Hybrid | Self::HybridCluster)
    }

    /// Whether a node has many groups.
    pub const fn has_many(self) -> bool {
        matches!(self, Self::Cluster | Self::HybridCluster)
    }

    /// A group of this kind with so many founders.
    pub const fn founders(self, count: u8) -> Plan {
        Plan::of(self).founders(count)
    }
}

/// What a node runs on. It is displayed as the value of `--runtime`.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Runtime {
    Threads,
    Tokio,
}

impl fmt::Display for Runtime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Threads => "std",
            Self::Tokio => "tokio",
        })
    }
}

/// The keys of the node or the client with this number. The operator has the number 0.
pub fn keys(id: u8) -> Keys {
    Keys::from_seed(&[id; 32])
}

type Setting = Arc<dyn Fn(GroupSetup) -> GroupSetup + Send + Sync>;

/// A group that a test starts. Its nodes are numbered from 1, and node N of a council has the slot N - 1.
#[derive(Clone)]
#[must_use]
pub struct Plan {
    pub kind: Kind,
    /// A node with a higher number joins later.
    pub founders: u8,
    settings: Vec<Setting>,
}

impl From<Kind> for Plan {
    fn from(kind: Kind) -> Self {
        Self::of(kind)
    }
}

impl From<&Self> for Plan {
    fn from(plan: &Self) -> Self {
        plan.clone()
    }
}

impl Plan {
    /// The smallest group of this kind that tolerates one fault.
    pub const fn of(kind: Kind) -> Self {
        let founders = if kind.signs() { 4 } else { 3 };
        Self { kind, founders, settings: Vec::new() }
    }

    pub const fn founders(mut self, count: u8) -> Self {
        self.founders = count;
        self
    }

    /// Changes settings of the group, or adds clients to it.
    pub fn with(mut self, set: impl Fn(GroupSetup) -> GroupSetup + Send + Sync + 'static) -> Self {
        self.settings.push(Arc::new(set));
        self
    }

    pub const fn has_settings(&self) -> bool {
        !self.settings.is_empty()
    }

    /// The group, at the addresses that the two functions give to each node. Only a hybrid node has a `council` address.
    pub fn group(
        &self,
        address: &dyn Fn(u8) -> String,
        council: &dyn Fn(u8) -> String,
    ) -> GroupSetup {
        let mut group = GroupSetup::new();
        for id in 1..=self.founders {
            group = match self.kind {
                Kind::Raft | Kind::Cluster => group.member(id.into(), address(id)),
                Kind::Council => group.council_member(id - 1, address(id), keys(id).public()),
                Kind::Hybrid | Kind::HybridCluster => {
                    group.signing_member(id.into(), address(id), council(id), keys(id).public())
                }
            };
        }
        if self.kind.is_hybrid() {
            group = group.operator(keys(0).public());
        }
        if self.kind.has_many() {
            group = group.many_groups();
        }
        self.settings.iter().fold(group, |group, set| set(group))
    }

    /// One node of this `group`, with its keys.
    pub fn node(&self, group: &GroupSetup, id: u8, data: impl Into<PathBuf>) -> NodeSetup {
        let number = if self.kind == Kind::Council { id - 1 } else { id };
        let node = group.node(number.into(), data);
        if self.kind.signs() { node.keys(keys(id)) } else { node }
    }
}
