//! What a node keeps in its data folder.

pub(crate) mod asides;
pub mod backup;
pub(crate) mod clock_file;
#[doc(hidden)]
pub mod council;
#[doc(hidden)]
pub(crate) mod database;
pub mod divergence;
pub(crate) mod evidence;
pub mod files;
pub(crate) mod group_file;
pub(crate) mod hybrid_replica;
#[doc(hidden)]
pub mod open_files;
pub mod platform;
pub(crate) mod records;
mod sealed;
pub(crate) mod shape_file;
#[doc(hidden)]
pub mod shared_log;
pub(crate) mod small_value;
pub(crate) mod steady_file;
#[doc(hidden)]
pub mod store;
pub mod unmerged;
