//! How many files the process may open for connections.
//!
//! 64 files stay free for the disk and for connections to members. Each of a hybrid node's two ports may use half of the remaining files.

use rustix::process::{Resource, getrlimit};
use std::sync::atomic::{AtomicUsize, Ordering};

/// How many files of the process stay free for the disk and for connections to members.
const FILES: usize = 64;

/// How many files of the process are [reserved](reserve_files) for something else.
static RESERVED: AtomicUsize = AtomicUsize::new(0);

/// How many files the process may have open for the connections of others. Every connection needs one.
pub(crate) fn files_for_connections() -> usize {
    let limit = getrlimit(Resource::Nofile).current;
    let limit = limit.map_or(usize::MAX, |limit| usize::try_from(limit).unwrap_or(usize::MAX));
    files_within(limit).saturating_sub(RESERVED.load(Ordering::Relaxed))
}

/// Reserves files of this process for connections that no node counts, such as those of another server, and returns how
/// many: `most`, or a quarter of what is left if that is fewer. Nodes that start later leave them free.
pub fn reserve_files(most: usize) -> usize {
    let files = most.min(files_for_connections() / 4);
    RESERVED.fetch_add(files, Ordering::Relaxed);
    files
}

/// How many of so many files are for the connections of others.
pub(crate) fn files_within(limit: usize) -> usize {
    limit.saturating_sub(FILES.min(limit / 2))
}
