//! How much processor time and memory a process has used. `None` where the system does not tell.

use std::time::Duration;
use std::{fs, io};

/// The sum over all threads of the process, in nanoseconds, as Linux counts it.
pub(super) fn busy(process: u32) -> Option<Duration> {
    let threads = fs::read_dir(format!("/proc/{process}/task")).ok()?;
    let time = |thread: io::Result<fs::DirEntry>| {
        let text = fs::read_to_string(thread.ok()?.path().join("schedstat")).ok()?;
        text.split_whitespace().next()?.parse::<u64>().ok()
    };
    // A thread that ends meanwhile does not count.
    Some(Duration::from_nanos(threads.filter_map(time).sum()))
}

/// In bytes.
pub(super) fn memory(process: u32) -> Option<u64> {
    let text = fs::read_to_string(format!("/proc/{process}/status")).ok()?;
    let line = text.lines().find_map(|line| line.strip_prefix("VmRSS:"))?;
    let kilobytes: u64 = line.split_whitespace().next()?.parse().ok()?;
    Some(kilobytes * 1_024)
}
