//! The types of node that earlier releases had, one for each kind. Each is a [`Node`](crate::Node) now.

#![allow(deprecated)]

#[deprecated(note = "use `quorate_std::Node::run` with `Builder::council`")]
pub(crate) mod council;
#[deprecated(note = "use `quorate_std::Node::run` with `Builder::cluster`")]
pub mod groups;
#[deprecated(note = "use `quorate_std::Node::run` with `Builder::hybrid`")]
pub mod hybrid;
