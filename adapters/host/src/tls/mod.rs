//! TLS between members and for clients: who is at the other end of a connection, and what a client may do.
//!
//! Everybody in a group has a certificate, signed by the group's authority, and shows it (TLS 1.3). The DNS names in a
//! certificate say what it is good for. They contain the number of the group, here 1:
//!
//! | name | who has it |
//! |---|---|
//! | `node-2.group-1.quorate.internal` | node 2 |
//! | `node.group-1.quorate.internal` | all nodes; clients look for it |
//! | `read.group-1.quorate.internal` | a client that may [read](Role::Read) |
//! | `lease.group-1.quorate.internal` | a client that may also [change](Role::Lease) leases and data |
//! | `administer.group-1.quorate.internal` | a client that may do everything |
//!
//! The nodes of a cluster have the names of group 0, and are nodes of every group for clients. A role in group 0 counts in all groups
//! of a cluster.
//!
//! `quorate keys` makes such certificates, and so does `Authority` in memory. Any other authority can, too.
//!
//! A node is told of its [`Identity`] in its configuration file:
//!
//! ```toml
//! [tls]
//! identity = "node-1.pem"       # its certificate and its private key, relative to the folder of this file
//! authority = "authority.pem"   # optional; default: the file of this name beside the identity
//! plain = true                  # optional: also talk to others without TLS, until all members have it
//! ```
//!
//! Without this section a node neither encrypts nor authenticates. A host adds the sockets: it wraps each connection with
//! [`Identity::server`] or [`Identity::client`], and asks [`Guest`] about the other end.

#[cfg(feature = "authority")]
mod authority;
mod chain;
mod cluster;
mod expiry;
pub(crate) mod file;
mod guest;
mod identity;
mod loaded;
mod reason;

#[cfg(feature = "authority")]
pub use authority::Authority;
pub use chain::Chain;
pub use expiry::Expiry;
pub use file::read_file;
#[doc(hidden)]
pub use file::warn_if_shared;
pub use guest::{Guest, Role};
pub use identity::{Error, Identity, earliest_expiry};
pub(crate) use reason::is_timeout;
pub use reason::{MARK, explain, explain_handshake, is_mismatch, is_of_tls};
pub use rustls;

use crate::wire::generation::is_generation_of;
use quorate::id::{GroupId, NodeId};
use rustls::pki_types::ServerName;

/// The name that all nodes of a group have.
#[must_use]
pub fn any_node(group: GroupId) -> ServerName<'static> {
    name("node", group)
}

/// The name that all members of a council have, for a peer with this identity.
#[must_use]
pub fn any_member(identity: Option<&Identity>, council: GroupId) -> ServerName<'static> {
    any_node(group_of_council(identity, council))
}

/// The group that the certificates of a council name. The council of a [hybrid](crate::group::hybrid) group gets another number with
/// each change of the members, and the certificates keep that of the group.
pub(crate) fn group_of_council(identity: Option<&Identity>, council: GroupId) -> GroupId {
    let mut named = identity.into_iter().flat_map(|it| it.as_guest().groups());
    named.find(|group| is_generation_of(*group, council)).unwrap_or(council)
}

/// The name of one node of a group.
#[must_use]
pub fn one_node(group: GroupId, node: NodeId) -> ServerName<'static> {
    name(&format!("node-{node}"), group)
}

/// A name in certificates of a group, as text.
#[must_use]
pub fn name_in(group: GroupId, what: &str) -> String {
    format!("{what}.group-{group}.quorate.internal")
}

fn name(what: &str, group: GroupId) -> ServerName<'static> {
    // Numbers and these words always make a valid name.
    let name = ServerName::try_from(name_in(group, what));
    name.unwrap_or(ServerName::IpAddress(std::net::Ipv4Addr::UNSPECIFIED.into()))
}
