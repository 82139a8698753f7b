//! What exists only for programs that were written against earlier releases: the event loops that came before the
//! [`Server`](crate::server::Server), and the former paths of everything else.
//!
//! Nothing else imports this folder, and the crate builds without it (`--cfg quorate_without_legacy`). A defect in a safety rule is
//! mended here too. Nothing is added.

#![allow(deprecated)]

#[cfg(feature = "node")]
pub mod connections;
#[cfg(feature = "node")]
pub(crate) mod context;
#[cfg(feature = "node")]
pub(crate) mod event_loop;
#[cfg(feature = "node")]
pub(crate) mod exports;
#[cfg(feature = "node")]
pub(crate) mod link_log;
pub(crate) mod paths;
#[cfg(feature = "node")]
pub(crate) mod pool;
#[cfg(feature = "node")]
pub mod runtime;
#[cfg(feature = "node")]
pub mod work;
#[cfg(feature = "node")]
pub mod writing;
