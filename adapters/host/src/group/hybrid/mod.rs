//! A member of a group that tolerates lying members: the member that every Raft group has, and beside it a member of the
//! [council](super::council) that governs its log. See [`quorate::group`] for the protocol.
//!
//! All packets between two members go over one signed connection, in a [`Packet`]. Clients of normal commands connect as in every
//! group. When the members change, the node is recovered anew: by its server, or by its owner after [`MEMBERS_CHANGED`]. A [`Search`] asks other nodes
//! from time to time, in case this node has missed a change.
//!
//! - An opening appoints the leader, and all members act as if they had voted for it (`src/group/leader.rs`). The host lets normal requests wait
//!   meanwhile, and submits again those whose entries the opening has replaced (`host/src/group/raft/driver/interrupted.rs`).
//! - With rules 7 a report names a request by its digest, because two programs with one key can use one number (`Decree::named`).
//! - What `apply` uses comes from the log. The charter lists the clients, and tells the replicas by critical commands of client zero.
//!
//! Nodes let normal commands and reads wait while an epoch ends, so clients notice only a delay. If that takes more than 750 ms, a node refuses the
//! requests that wait, and says of those in its log that the outcome is unknown. The libraries' clients then ask again in the same session.
//!
//! A handle has one signed request under way. The critical commands that wait for it share the next one as a *batch*, up to 64 commands and about
//! 15,600 bytes. They take effect in the order of the calls. A handle first asks the members whether the group has rules 7, so its first commands go singly.
//!
//! A node whose file has other clients than the group says so in its log and in `quorate status`. It takes the holder from the group. It lets a
//! client connect with the key in its own file, until the operator has changed that client.
//!
//! A node whose data were lost ends when it is started with its old key, and says so: the others keep one of its signed messages in
//! `data/N/council/seen`, also across changes of the members. The node is not recognised if none of the first members that answer it has
//! ever heard it, or if only liars have. So never give an empty data folder an old key. A node that has lost only `data/N/node` refuses to start.
//!
//! For the lease table or another `Service`, pass `Builder::hybrid` to `quorate_tokio::Node::run`. The node has a
//! handle for normal commands and one for critical ones. `quorate_std::node::Node::run` runs it on threads.
//! The clients of both have `read_certified` and `read_newest`. For these a node keeps a second state from the first read on, if the service has
//! `Service::duplicate`. Without it, each signed read ends an epoch.
//! When the members have changed, such a node ends with the error `MEMBERS_CHANGED`: start it again. A node from `Builder::application`
//! goes on by itself.
//!
//! # Limits
//!
//! - An epoch can begin with 511 critical commands.
//! - A leader has at most 128 uncommitted *proposals*, with 8,192 commands in all. A proposal is the commands that have arrived together. Below
//!   rules 6, or with a state that has no rules number, it has at most 128 uncommitted commands.
//! - Normal clients, or a lying leader, can open so many sessions that the group evicts the session of a critical client. Each member then
//!   keeps that client's last response in memory only. A member that restarts from a later snapshot, or fetches one, cannot repeat the answer.
//!   If fewer than `f + 1` members can, a client that missed the answers learns that the outcome is unknown. The command has taken effect once.
//! - The same holds for each command of a batch but the last. The responses to a batch may have 16 MiB together; the outcome of a command whose
//!   response does not fit is unknown too. Members drop a whole batch if they cannot decode one of its commands.

pub(crate) mod batch;
pub(crate) mod certified_backup;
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
pub(crate) mod signed_log;
pub(crate) mod waiting;

pub use core::{GroupCore, GroupHolder};
pub(crate) use council_clock::CouncilClock;
pub use error::StartError;
pub use generation::{Generation, MEMBERS_CHANGED, Present, Search, council_of, present_council};
pub(crate) use lifecycle::Lifecycle;
pub(crate) use member::{AllAccepted, HybridMember, LogPacket};
pub use member::{Effect, Packet, PacketRewriter};
pub use reads::Certified;
pub use rules::{Decided, Epoch, Rules};
