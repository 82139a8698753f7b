//! What exists only for programs of earlier releases: a type of node for each kind, and the former ways to start one.

#![allow(deprecated)]

#[deprecated(note = "use `quorate_std::Node::run` with `Builder::council`")]
pub(crate) mod council;
#[deprecated(note = "use `quorate_std::Node::run` with `Builder::cluster`")]
pub mod groups;
#[deprecated(note = "use `quorate_std::Node::run` with `Builder::hybrid`")]
pub mod hybrid;
mod start;

pub use quorate_host::app::{App, Replicated};
