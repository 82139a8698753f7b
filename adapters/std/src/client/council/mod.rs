//! Clients of a Byzantine group, which sign their requests.

pub mod client;
pub mod cluster;
pub mod status;

#[cfg(not(quorate_without_legacy))]
#[doc(hidden)]
#[allow(deprecated)]
pub use crate::legacy::council::{Logger, Node, PacketRewriter, Tell, Tongue, hybrid};
pub use quorate_host::start::council::StartError;
