//! Membership: which nodes are alive, and which nodes belong to a group.
//!
//! These are two different questions. Each node finds out by itself which nodes are *alive*: at
//! once and without a quorum, but it may be wrong. Which nodes *belong* to a group is decided by a
//! log entry, and all members agree on it (see
//! [`raft::Configuration`](crate::raft::Configuration)).
//!
//! > **Failure detection advises and never decides.** No verdict of a detector changes a
//! > configuration. Systems in which detectors did that have removed live members one by one, until
//! > a minority was a quorum (consul#5922).
//!
//! [`Detector`] watches the nodes that a node works with anyway. The host tells it which ones. It
//! watches all of them, and relies only on messages that it receives from each node itself.
//!
//! [`Gossip`] discovers the nodes of a cluster, most of which never communicate otherwise. Starting
//! from a few addresses it finds all nodes, probes them one at a time, and passes on what it
//! learns.
//!
//! [`Roster`] is the replicated list of a group's members.
//!
//! [`placement`] plans which nodes of a cluster have each group.

mod address;
pub mod detector;
pub(crate) mod founding;
pub(crate) mod gate;
pub mod gossip;
pub mod placement;
pub mod roster;

pub use address::Address;
pub use detector::Detector;
pub use gossip::Gossip;
pub use roster::Roster;
