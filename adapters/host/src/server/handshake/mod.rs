//! The three ways in which a connection begins. They differ because each kind of group knows its members in another way, and must
//! talk to the nodes of earlier releases.

pub(super) mod cluster;
pub(super) mod roster;
pub(super) mod signed;
pub(super) mod signed_links;
