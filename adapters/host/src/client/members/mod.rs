//! Changes the members of a group, without sockets.
//!
//! | the group | a node is added | a node is removed |
//! |---|---|---|
//! | Raft | by the request of a [`NewMember`] | by [`admin::leave`](super::admin::leave) |
//! | Raft and PBFT | by the operator, with a `MemberChange` | the same |
//! | PBFT alone, or one of many | never: see `FIXED_COUNCIL` and `FIXED_CLUSTER` | never |
//!
//! In a hybrid group:
//!
//! - The new node's configuration has the group's `operator` and clients, its own `[[member]]`, and those of the founders or of the
//!   present members. It trusts these keys, and not the node that it asks. Prefer the present members: more than `f`
//!   stolen keys of the founders could deceive the node, and nodes keep only the proofs of the last 256 changes.
//! - A node or a handle believes a change if more members that it trusts have signed it than may lie. Then it trusts the new members, and
//!   checks the next change. So a member that was away catches up while one of the members that it knew still runs.
//! - A member compares its proofs of earlier changes with those of the others, and takes those that it lacks.
//! - `remove_member` refuses while so many of the other members are silent that they would have no quorum. Remove those first.
//! - From rules 8 on, a new node is [pending](quorate::group::Charter::pending) until it has shown `f + 1` members that it runs with its
//!   key. `add_member` waits for that if the node runs, and otherwise leaves it pending. `remove_member` also removes a pending node.
//! - Below rules 8, a new member counts for the quorum at once. So `add_member` refuses while the group would have no quorum of nodes that answer. If a
//!   member is down, start the new node with `Node::join` first. `add_member` also refuses if that node would not believe the members.
//! - `add_member` and `remove_member` refuse if the handle's configuration has other ids than the members have.
//! - A handle remembers the newest members. It goes on when all members in its configuration have left, if it has sent requests meanwhile.
//! - A node that knows of its removal refuses mergeable commands. The group does not merge what a node has taken without a quorum
//!   and has not handed in before its removal.
//! - The group's list decides ids and keys. An address in a node's configuration counts before the listed one.
//! - A critical command that is under way during a change takes effect once. Members keep its answer in memory for the next council. So its outcome
//!   is unknown only if too many of them were restarted or replaced meanwhile.

mod change;
pub(crate) mod known;
mod listing;
mod new;
pub(crate) mod program;

pub use change::{MemberChange, Step};
pub use known::KnownMembers;
pub use new::NewMember;

/// Why a group with PBFT alone refuses a change of its members.
pub(crate) const FIXED_COUNCIL: &str = "a group with PBFT alone cannot change its members, because all its signatures depend on the keys in \
    its configuration; to change them, found the group with `tolerates = \"byzantine\"` and call every command critical";

/// Why it refuses requests about its leader and its list of members.
pub(crate) const NO_LEADER: &str = "the members of a group with PBFT alone are those of its configuration, and take turns as the primary; \
    `Node::monitor` shows the present one. To choose a leader or follow changes, found the group with `tolerates = \"byzantine\"`";

/// Why one of many groups refuses a change of its members.
pub(crate) const FIXED_CLUSTER: &str = "nodes with many groups cannot change their members one group at a time, because the cluster \
    chooses the members; change its nodes with `quorate node add` and `quorate node remove`. To choose \
    the members yourself, run the application in a single group";
