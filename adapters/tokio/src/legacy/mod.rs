//! What exists only for programs of earlier releases: a type of node for hybrid groups, and the former ways to start and ask a node.

#![allow(deprecated)]

#[deprecated(note = "use the function of `Asker::default()` with this name")]
mod ask;
#[deprecated(note = "use `quorate_tokio::Node::run` with `Builder::hybrid`")]
pub mod hybrid;
mod start;

pub use ask::{answer, status};
pub use quorate_host::app::{App, Replicated};
