//! Clients of a Byzantine group, which sign their requests.

pub mod client;
pub mod cluster;
mod handshake;
mod links;
pub(super) mod sender;
pub mod status;

#[cfg(not(quorate_without_legacy))]
#[doc(hidden)]
#[allow(deprecated)]
pub use crate::legacy::council::{Logger, Node, PacketRewriter, Tell, Tongue, hybrid};
pub use quorate_host::start::council::StartError;

use super::boxed;
use std::thread::{self, JoinHandle};

fn spawn<T: Send + 'static>(
    name: &str,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<JoinHandle<T>, StartError> {
    thread::Builder::new().name(name.to_owned()).spawn(boxed(work)).map_err(StartError::Threads)
}
