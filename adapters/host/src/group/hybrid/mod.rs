//! A member of a group that tolerates lying members, without its sockets and threads: the node that every group has, and
//! beside it a member of the [council] that governs its log. See [`quorate::group`] for the protocol.
//!
//! A runtime uses it in this order:
//!
//! 1. [`open`] recovers the node and the member of the council from the data folder.
//! 2. The runtime connects the members with authenticated connections, as it does for councils. All packets between two
//!    members go over one connection, in a [`Packet`]. [`Packet::Council`] goes through
//!    [`council::Member::sift`] and [`council::check`] to [`Member::hear`], everything else to [`Member::receive`].
//! 3. Clients of normal commands connect as in every group: their requests are events for [`Member::turn`].
//! 4. The runtime performs the [`Effect`]s, and what the node puts on its [`Wires`](crate::legacy::work::Wires).
//!
//! When the members of the group change, the node stops with [`MEMBERS_CHANGED`], and must be started again. A runtime also
//! lets a [`Search`] ask other nodes from time to time, in case this node has missed a change.
//!
//! [`EventLoop`] does the last three steps, except for the sockets, timers and threads, which are the runtime's.

mod chunks;
pub(crate) mod core;
mod error;
pub(crate) mod generation;
pub(crate) mod listing;
mod member;
mod pauses;
mod reads;
pub(crate) mod rules;

pub use core::{GroupCore, GroupHolder};
pub use error::StartError;
pub use generation::{Generation, MEMBERS_CHANGED, Present, Search, council_of, present_council};
pub use member::{Effect, Member, Packet, PacketRewriter};
pub use reads::Certified;
pub use rules::{Decided, Epoch, Rules};
