//! The clients of a group. The client machine of `quorate-host` decides, and these handles wait.

pub(crate) mod ask;
pub(crate) mod blocking;
pub(crate) mod changes;
pub mod council;
pub(crate) mod critical;
mod event_loop;
pub(crate) mod group;
pub(crate) mod handle;
pub(crate) mod lease;
mod members;
pub(crate) mod recovery;
pub(crate) mod service;
