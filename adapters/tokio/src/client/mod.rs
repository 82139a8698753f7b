//! The clients of a group.

pub(crate) mod ask;
pub(crate) mod blocking;
pub(crate) mod changes;
mod cluster;
pub mod council;
pub(crate) mod critical;
mod follower;
pub(crate) mod group;
pub(crate) mod handle;
pub(crate) mod lease;
mod members;
pub(crate) mod recovery;
mod secure;
pub(crate) mod service;
mod session;
mod shared;
mod stream;
