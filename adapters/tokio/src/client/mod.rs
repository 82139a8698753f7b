//! The clients of a group.

pub(crate) mod ask;
pub mod council;
pub(crate) mod critical;
pub(crate) mod group;
pub(crate) mod handle;
pub(crate) mod lease;
mod secure;
mod session;
mod stream;
