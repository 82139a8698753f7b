//! A member of a group that tolerates lying members: the member that every Raft group has, and beside it a member of the
//! [council](super::council) that governs its log. See [`quorate::group`] for the protocol.
//!
//! All packets between two members go over one signed connection, in a [`Packet`]. Clients of normal commands connect as in every
//! group. When the members change, the node is recovered anew: by its server, or by its owner after [`MEMBERS_CHANGED`]. A [`Search`] asks other nodes
//! from time to time, in case this node has missed a change.

pub(crate) mod batch;
pub(crate) mod certified_backup;
mod chunks;
pub(crate) mod core;
mod council_clock;
mod error;
pub(crate) mod generation;
mod lifecycle;
pub(crate) mod listing;
mod member;
mod reads;
pub(crate) mod rules;
pub(crate) mod seating;
pub(crate) mod served;

pub use core::{GroupCore, GroupHolder};
pub(crate) use council_clock::CouncilClock;
pub use error::StartError;
pub use generation::{Generation, MEMBERS_CHANGED, Present, Search, council_of, present_council};
pub(crate) use lifecycle::Lifecycle;
pub(crate) use member::{AllAccepted, HybridMember};
pub use member::{Effect, Packet, PacketRewriter};
pub use reads::Certified;
pub use rules::{Decided, Epoch, Rules};
