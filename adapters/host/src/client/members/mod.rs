//! Changes the members of a group, without sockets.
//!
//! | the group | a node is added | a node is removed |
//! |---|---|---|
//! | Raft | by the request of a [`NewMember`] | by [`admin::leave`](super::admin::leave) |
//! | Raft and PBFT | by the operator, with a `MemberChange` | the same |
//! | PBFT alone, or one of many | never: see `FIXED_COUNCIL` and `FIXED_CLUSTER` | never |

mod change;
mod known;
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
