//! The clients of a group.

pub(crate) mod ask;
pub(crate) mod changes;
mod cluster;
pub mod council;
pub(crate) mod critical;
mod follower;
pub(crate) mod group;
pub(crate) mod handle;
pub(crate) mod lease;
mod members;
mod secure;
mod session;
mod shared;
mod stream;
