//! A cluster whose nodes may lie. Each of its groups is a [hybrid](super::hybrid) one, and so is the [directory], which has all nodes as
//! members. A node is known by its slot in the directory.
//!
//! **Rules,** each in one place:
//!
//! - **K1** The directory takes only critical commands of the operator: `Directory::apply_for`.
//! - **K2** A node gives up a replica, or takes a seat, only as its own replica of the directory says. It enters a generation only with the
//!   signatures of `f + 1` nodes that the directory names as members: `Site::trusted`.
//! - **K3** The number under which a council signs names one group and one generation: `directory::HIGHEST`.
//! - **K4** Each item of a frame has its own length, so a bad one costs no other group a message: `wire::items`. The quota for
//!   signatures counts for each peer, over all groups.
//! - **K5** The command that creates a group names its founders, and their seats are never given again: `Site::founders`.
//! - **K6** A request, or the silence of its leader's node, wakes a quiesced member: `ScheduledMember::watch` in the server. So Raft may let an idle
//!   group quiesce.
//! - **K7** A restored group signs, sends and stores under generations that it has never had: `Placement::next_life`.
//! - **K8** Its replicas start only when each former one has ended durably, or is declared stopped: `Life::is_open`.
//! - **K9** After a start, a replica does not run while `f + 1` nodes say that its group has a later life, or may be about to:
//!   `RollCall::clearance` in the server.
//! - **K10** A member takes no key that the directory has replaced, even if its group still lists it: `Tables::overrules`.
//! - **K11** A statement enters a signed root only when it may be sent, because a leaf can be guessed: `Replica::say` in the server.
//! - **K12** A message has a path only once the node's directory has rules 7, and never in the directory, from which a node that is behind
//!   learns that: `Verifier::takes_paths`.
//! - **K13** A member fills only its own blank, and only in a certificate from its own vault or log: `Signer::complete`.

pub(crate) mod annex;
pub mod directory;
pub(crate) mod site;
#[doc(hidden)]
pub mod wire;
