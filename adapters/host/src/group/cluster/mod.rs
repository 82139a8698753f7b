//! Many groups in one process, without its threads and sockets.
//!
//! A process with a [`node::Node`](quorate::node::Node) has one log on the disk ([`shared_log`](crate::storage::shared_log)), one failure detector
//! and one connection to each other node ([`wire`]) for all of its groups. The [`driver`] feeds the node and replies
//! to clients.
//!
//! Which groups exist is the state of a group itself, the [`directory`]. So groups can be created and removed through
//! any node, and nodes that were down learn of it. From rules 6 on the directory also keeps a map of the nodes, and of the groups
//! that each one has. Until then all nodes of the configuration file have all groups. [`known`] tells how nodes notice that one of them has lost its data.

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
mod leftovers;
mod lifecycle;
mod liveness;
pub(crate) mod map;
mod members;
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
pub(crate) mod view;
pub mod wire;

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
    fn figures(&self) -> Vec<(String, u64)> {
        Vec::new()
    }
}
