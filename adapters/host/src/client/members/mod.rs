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

pub use change::{MemberChange, Step};
pub use known::KnownMembers;
pub use new::NewMember;

/// Why a group with PBFT alone refuses a change of its members.
#[doc(hidden)]
pub const FIXED_COUNCIL: &str = "the members of a group with PBFT alone are those of its configuration, and take turns as the primary; \
    found the group with `tolerates = \"byzantine\"` to change its members or to choose its leader";

/// Why one of many groups refuses it.
#[doc(hidden)]
pub const FIXED_CLUSTER: &str = "the members of a node's many groups are the nodes of its configuration, which do not change; \
    start a node with an empty data folder to replace one that has lost its data";
