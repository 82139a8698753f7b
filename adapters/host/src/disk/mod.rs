//! The disk operations that durability needs, for the files of one folder.
//!
//! The log and the snapshots use the trait [`Disk`]. [`RealDisk`] implements it with the operating system's
//! files. The trait promises little, so that a simulated disk can break everything that it does not promise:
//!
//! - A written byte survives a crash only once [`Disk::sync`] of its file has returned `Ok`. Until then any
//!   part of any write may be on the disk, in any order.
//! - A file that was created, renamed or removed stays so only once [`Disk::sync_folder`] has returned `Ok`.
//!   Until then a crash may undo any of these changes. A rename is atomic.
//! - After a failed sync the content of the file is unknown, and the next sync may return `Ok` without having
//!   written anything. So the caller must stop after the first failure.

#[cfg(feature = "node")]
pub(crate) mod access;
pub(crate) mod checksum;
pub mod folder;
mod interface;
pub mod log;
#[cfg(feature = "node")]
pub(crate) mod origin;
mod real;
pub mod snapshot;
pub mod transient;

pub(crate) use interface::ZEROS;
pub use interface::{Disk, Error};
#[cfg(feature = "node")]
pub(crate) use real::GONE;
pub use real::{RealDisk, RealFile};
