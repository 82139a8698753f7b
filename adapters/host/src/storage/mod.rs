//! What a node keeps in its data folder.

pub mod backup;
pub mod council;
pub mod divergence;
pub(crate) mod evidence;
pub mod files;
pub(crate) mod group_file;
pub mod open_files;
pub mod platform;
pub(crate) mod records;
pub mod shared_log;
pub(crate) mod small_value;
pub mod store;
pub mod unmerged;
