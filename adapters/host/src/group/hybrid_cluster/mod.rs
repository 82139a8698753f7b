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
//!
//! **Scheduling**
//!
//! - **Idle groups** send nothing and have no timer. That is safe: a leader gains nothing by it that it would not gain by empty heartbeats. A
//!   follower wakes when it gets a request, or when its leader's node is silent. A group also becomes idle while up to `f` members are silent.
//! - **Overload.** At most 48 idle groups of a node begin a critical command at a time, and the others wait in line. While more councils
//!   have work, their timeouts grow in proportion. So overload causes few changes of view. The council of a group without a quorum rests.
//!   Requests of one other node start work in at most 96 groups at a time. Below rules 7 these limits are 16 and 32.
//! - **Normal requests** begin in at most 64 groups in one turn of a node, and in fewer after slow turns. Those of other groups wait in line for
//!   about a second at most, and are then refused as busy. Meanwhile a follower that has redirected a client may stay quiesced for up to 5 s.
//! - **Elections** are held in at most 8 groups of a node at a time, or 48 with the timeout of a WAN.
//! - **Timers follow round trips** once a council has work or 17 groups are awake. The election timeout is at least four round trips to a quorum,
//!   and at most 32 times the configured one. A heartbeat waits for the answers to the last one.
//! - **Shared signatures.** A node signs the votes, checkpoints, statuses, reports and answers of one turn together: one Merkle root for up
//!   to 32 of them, over all groups but the directory. A client does so with its requests. Each statement carries its path of at most
//!   194 bytes, so evidence and backups can be checked alone. A node remembers the last 512 roots of each signer.
//! - **Busy nodes** tell a commit with the next entries, and send half as many heartbeats.
//! - **Leaders** are spread again after replicas have moved, and 5 s after a node has returned. That time doubles with each further return, up to
//!   320 s, so a liar cannot keep pulling its groups back.
//! - **Primaries** change after a minute as in a single group, but only at every 32nd position. So idle groups keep theirs.
//! - **Batches.** On a busy node, PBFT's primary waits for the reports of all members, and orders them at one position with the command. It
//!   waits for at most a tenth of its timeout.
//!
//! While several groups have requests, they share 256 of them in one turn of a node, and each takes at least 16.
//! The node waits between its turns only if more than four groups have work, or if one waits to ask for votes.
//!
//! A client of critical commands has one connection to each node, for all groups. It believes the members of a group only if `f + 1` members
//! of the directory have signed them. The number of a removed group is never used again, because its old signatures would count.
//!
//! The directory remembers the last 16 addresses that each node has left.

pub(crate) mod annex;
pub mod directory;
pub(crate) mod site;
#[doc(hidden)]
pub mod wire;
