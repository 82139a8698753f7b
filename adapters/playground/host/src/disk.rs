//! The log, the snapshots and the data folder, on any disk.

#[path = "checksum.rs"]
pub(crate) mod checksum;
#[path = "../../../host/src/disk/folder/mod.rs"]
pub mod folder;
#[path = "../../../host/src/disk/interface.rs"]
mod interface;
#[path = "../../../host/src/disk/log/mod.rs"]
pub mod log;
#[path = "real_disk.rs"]
mod real;
#[path = "../../../host/src/disk/snapshot.rs"]
pub mod snapshot;
#[path = "../../../host/src/disk/transient.rs"]
pub mod transient;

pub(crate) use interface::ZEROS;
pub use interface::{Disk, Error};
pub use real::{RealDisk, RealFile};
