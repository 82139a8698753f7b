//! What a node keeps in its data folder.

pub mod backup;
pub mod council;
pub mod divergence;
pub mod evidence;
pub mod files;
pub(crate) mod group_file;
pub(crate) mod held_back;
pub(crate) mod new_mark;
pub mod shared_log;
pub(crate) mod small_value;
pub mod store;
pub mod unmerged;
