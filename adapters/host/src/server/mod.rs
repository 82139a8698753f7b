//! The server.

#[cfg(not(quorate_without_legacy))]
#[doc(hidden)]
pub use crate::legacy::exports::server::*;
