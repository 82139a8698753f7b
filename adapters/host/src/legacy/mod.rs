//! What exists only for programs that were written against earlier releases: the event loops that came before the
//! [`Server`](crate::server::Server), and the former paths of everything else.
//!
//! Nothing else imports this folder, and the crate builds without it (`--cfg quorate_without_legacy`). A defect in a safety rule is
//! mended here too. Nothing is added.

#![allow(deprecated)]

#[cfg(feature = "node")]
#[cfg_attr(
    not(test),
    deprecated(
        note = "implement `Application`, and start nodes with `Builder::application`; that needs a new group, because the log differs"
    )
)]
pub(crate) mod app;
#[cfg(feature = "node")]
#[cfg_attr(not(test), deprecated(note = "use `server::Builder` and a runtime"))]
pub(crate) mod aside;
#[cfg(feature = "node")]
#[cfg_attr(not(test), deprecated(note = "use `server::Builder` and a runtime"))]
#[doc(hidden)]
pub mod connections;
#[cfg(feature = "node")]
#[cfg_attr(not(test), deprecated(note = "use `server::Builder` and a runtime"))]
pub(crate) mod context;
#[cfg(feature = "node")]
#[cfg_attr(not(test), deprecated(note = "use `server::Builder` and a runtime"))]
pub(crate) mod event_loop;
#[cfg(feature = "node")]
#[cfg_attr(not(test), deprecated(note = "use `server::Builder` and a runtime"))]
pub(crate) mod evidence;
#[cfg(feature = "node")]
pub(crate) mod exports;
#[cfg(feature = "node")]
#[cfg_attr(not(test), deprecated(note = "use `server::Builder` and a runtime"))]
pub(crate) mod hybrid_member;
#[cfg(feature = "node")]
#[cfg_attr(not(test), deprecated(note = "use `server::Builder` and a runtime"))]
pub(crate) mod link_log;
#[cfg(feature = "node")]
#[cfg_attr(not(test), deprecated(note = "use `server::Builder` and a runtime"))]
pub(crate) mod old_hello;
pub(crate) mod paths;
#[cfg(feature = "node")]
#[cfg_attr(not(test), deprecated(note = "use `server::Builder` and a runtime"))]
pub(crate) mod pool;
#[cfg(feature = "node")]
#[cfg_attr(not(test), deprecated(note = "use `server::Builder` and a runtime"))]
#[doc(hidden)]
pub mod runtime;
#[cfg(feature = "node")]
#[cfg_attr(not(test), deprecated(note = "use `server::Builder` and a runtime"))]
#[doc(hidden)]
pub mod work;
#[cfg(feature = "node")]
#[cfg_attr(not(test), deprecated(note = "use `server::Builder` and a runtime"))]
#[doc(hidden)]
pub mod writing;
