//! The modules that earlier releases had at the top of the crate.
//!
//! Each is hidden by itself, because rustdoc shows what a hidden `pub use` with `*` exports.

#![allow(missing_docs, reason = "each is hidden, and says where its items are")]

#[cfg(feature = "node")]
mod node;

#[cfg(feature = "node")]
pub use node::*;

#[doc(hidden)]
#[deprecated(note = "moved to `disk::folder`")]
pub mod folder {
    pub use crate::disk::folder::*;
}

#[doc(hidden)]
#[deprecated(note = "moved to `disk::log`")]
pub mod log {
    pub use crate::disk::log::*;
}

#[doc(hidden)]
#[deprecated(note = "moved to `disk::transient`")]
pub mod passing {
    pub use crate::disk::transient::*;
}

#[doc(hidden)]
#[deprecated(note = "moved to `disk::snapshot`")]
pub mod snapshot {
    pub use crate::disk::snapshot::*;
}
