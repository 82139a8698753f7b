//! The type of node that earlier releases had for hybrid groups. It is a [`Node`](crate::Node) now.

#![allow(deprecated)]

#[deprecated(note = "use `quorate_tokio::Node::run` with `Builder::hybrid`")]
pub mod hybrid;
