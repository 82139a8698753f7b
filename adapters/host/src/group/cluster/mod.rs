//! Many groups in one process, without its threads and sockets.
//!
//! A process with a [`node::Node`](quorate::node::Node) has one log on the disk ([`shared_log`](crate::storage::shared_log)), one failure detector
//! and one connection to each other node ([`wire`]) for all of its groups. The [`driver`] feeds the node and replies
//! to clients.
//!
//! Which groups exist is the state of a group itself, the [`directory`]. So groups can be created and removed through
//! any node, and nodes that were down learn of it. From rules 6 on the directory also keeps a map of the nodes, and of the groups
//! that each one has. Until then all nodes of the configuration file have all groups. [`known`] tells how nodes notice that one of them has lost its data.
//!
//! - A founder of a cluster votes only after *every* other one has accepted it: only then does none remember an earlier folder.
//! - The leader of the directory plans the moves, and the log only checks them. A node stores its copy of the map before it acts on it.
//! - A message names the epoch of its group's placement, so a replica that returns to a node is never taken for the earlier one.
//! - With one replica of each group, a node whose data folder is a copy starts only with `--accept-copy`: no other node can check it.
//! - A group's log has at most 2,048 entries in memory, or more if [its state is large](quorate::replica::Replica#the-length-of-the-log).
//!   It makes a snapshot after half of them, or after 16 MiB.
//! - A data folder has either many groups or a single one. To move a lease table into a running cluster, create a group and acquire the leases there.
//! - A group is idle only while all its members answer. So while a node is down, each of its groups sends heartbeats, until the node
//!   returns or has left.
//! - If a leader restarts faster than the others notice, its idle groups may have no leader for about a second.
//! - **Network.** All messages of one turn of the event loop to one node are one frame.
//! - **Elections.** When a thousand groups lose their leader at once, one surviving member of each asks for votes first, and the
//!   others wait. So votes are rarely split.
//! - **Leaders.** The map names a *home* for each group, which leads it if it can. A node that has joined or returned gets its share
//!   after 5 s.
//! - The failure detector pings each node about 10 times a second. In a cluster of more than eight, gossip takes the place of most pings.
//!
//! The cluster refuses to let a node leave if fewer nodes than `replication_factor` would stay. It evicts a node only if so many
//! others answer, and if no node reaches it or its disk hangs. The data folder of a node that has left is never accepted again: to return, the node joins with an empty one. A node that
//! was evicted while it was down ends when the others tell it so. If all nodes that it knew have left too, it waits; stop it.
//!
//! A node may move to another address: change `listen`, and `advertise` or its own `[[member]]`, and start it again. It tells the others,
//! and they tell each other by gossip, also while the directory has no majority. If it knows none of their present addresses, give it
//! one with `--join`.
//!
//! Nodes compare their clocks once a second, and less often in a cluster of more than eight. If two differ by more than 250 ms, the logs and `quorate status` name them. A node whose
//! clock differs from those of a majority is not ready, campaigns after the others, and is handed no leadership.
//!
//! Without a quorum:
//!
//! - The age of an answer counts from the last entry of the group, because an idle group sends no heartbeats.
//! - If a replica moves away before its changes are merged, the node keeps them and gives them to the group later. It remembers
//!   the answers of its last 256 such replicas, for clients that repeat a change.
//! - A node that has left or was evicted gives its changes to their groups when it learns of that, and ends. If that fails, or the node does
//!   not start, run `quorate data merge --config FILE --nodes A,B,C`. In a program of your own, use `start::unmerged::in_cluster`.
//! - The changes are in the node's one log. So a full disk stops the node.
//! - The metrics `quorate_degraded` and `quorate_degraded_overdue` count the groups that a client has asked for a change without a quorum.

pub mod admission;
pub(crate) mod alone;
pub(crate) mod anew;
mod answering;
mod application;
pub(crate) mod backup;
mod clients;
mod clocks;
pub(crate) mod databases;
pub mod directory;
pub mod driver;
mod ends;
mod exchange;
mod fetching;
mod first_candidate;
pub(crate) mod floors;
mod following;
pub(crate) mod hints;
mod identity;
mod jobs;
pub mod known;
mod lateness;
mod leftovers;
mod lifecycle;
mod liveness;
pub(crate) mod map;
mod members;
mod memory;
mod moves;
mod node_view;
mod observing;
mod planner;
mod preconditions;
mod queues;
pub(crate) mod refounding;
pub(crate) mod refusals;
mod report;
mod routing;
pub(crate) mod rules;
pub(crate) mod settings;
mod spreading;
pub mod state;
pub(crate) mod throttle;
pub(crate) mod view;
pub mod wire;

use crate::service::sealed::Sealed;
use quorate::id::{NodeId, Slot};

/// Why a node ends that has to be started again: it has got another slot, or the others must check its data folder.
pub const HAS_MOVED: &str = "the node starts again, because it or another one was replaced, or because its data folder is in doubt";

/// The node that has or had each slot. Slots are the same in every group: first those of all nodes in the order of the list, then
/// one for each replacement.
pub(crate) fn owners(nodes: &[NodeId], replaced: &[NodeId]) -> Vec<NodeId> {
    let known = replaced.iter().filter(|node| nodes.contains(node));
    nodes.iter().chain(known).copied().collect()
}

/// The node that has each slot now. No node gets the former slots of a replaced one.
pub(crate) fn slots(nodes: &[NodeId], replaced: &[NodeId]) -> Vec<Option<NodeId>> {
    let all = owners(nodes, replaced);
    let is_latest =
        |at: usize, node: &NodeId| !all.iter().skip(at.saturating_add(1)).any(|it| it == node);
    all.iter().enumerate().map(|(at, node)| is_latest(at, node).then_some(*node)).collect()
}

/// The slot of a node.
pub(crate) fn slot_of(nodes: &[NodeId], replaced: &[NodeId], node: NodeId) -> Option<Slot> {
    let at = slots(nodes, replaced).iter().position(|it| *it == Some(node))?;
    u8::try_from(at).ok().map(Slot::new)
}

/// The effects that a runtime performs. None of these calls may block for long.
pub trait Io {
    /// Sends a frame to another node. It may be lost.
    fn send(&mut self, to: NodeId, frame: Vec<u8>);
    /// Sends a frame to a client, if it is still connected.
    fn reply(&mut self, connection: u64, frame: Vec<u8>);
    /// Hands a task to the disk. Tasks must be performed in this order.
    fn disk(&mut self, task: crate::storage::shared_log::Task);
    /// Nodes were replaced: all that ever were, in order. To be remembered in [`known::Known::replaced`].
    fn replaced(&mut self, nodes: &[NodeId]);
    /// Logs a line.
    fn log(&mut self, line: &crate::logging::Line);
    /// What the runtime counts, for the figures of the node.
    fn figures(&self, _: Sealed) -> Vec<(String, u64)> {
        Vec::new()
    }
}
