//! The modules that earlier releases had at the top of the crate.

#![allow(missing_docs, reason = "each is hidden, and says where its items are")]

#[cfg(feature = "node")]
mod node;

#[cfg(feature = "node")]
pub use node::*;

#[deprecated(note = "moved to `disk::folder`")]
pub mod folder {
    pub use crate::disk::folder::*;
}

#[deprecated(note = "moved to `disk::log`")]
pub mod log {
    pub use crate::disk::log::*;
}

#[deprecated(note = "moved to `disk::transient`")]
pub mod passing {
    pub use crate::disk::transient::*;
}

#[deprecated(note = "moved to `disk::snapshot`")]
pub mod snapshot {
    pub use crate::disk::snapshot::*;
}
