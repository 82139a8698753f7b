//! How much log a node with many groups says that it has when it starts.
//!
//! The other nodes notice an older copy of its data folder because it has fewer records than they remember. But each start adds
//! records, also one that fails. So until the node takes part in its groups, it gives the number that it had before its first attempt.
//! The file `copied` keeps that number.

use crate::disk::{self, Disk};
use crate::storage::platform::{read_file, replace_file};
use crate::storage::records::COPIED;

/// How many records a log gets at least when it is opened.
const OPENING: u64 = 2;

/// The number of the last record before the first start since the node took part. `start` is the number of this start, and `now` that
/// of the last record.
pub(super) fn last_before_starts(
    data: &impl Disk,
    start: u64,
    now: u64,
) -> Result<u64, disk::Error> {
    let kept = || {
        // The number of the last start, and that of the record, in eight bytes each.
        let bytes = read_file(data, COPIED, 17).ok()?;
        let ([starts, last], []) = bytes.as_chunks() else { return None };
        // In a start between the two, a program that knows no copies may have taken part.
        let was_last_start = u64::from_le_bytes(*starts).checked_add(1) == Some(start);
        was_last_start.then(|| u64::from_le_bytes(*last))
    };
    let last = kept().unwrap_or(now.saturating_sub(OPENING));
    let bytes = [start, last].map(u64::to_le_bytes);
    replace_file(data, (COPIED, "copied.tmp"), bytes.as_flattened()).map(|()| last)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::RealDisk;
    use crate::disk::log::{Log, Options};

    #[test]
    fn opening_a_log_adds_so_many_records() {
        let folder = tempfile::tempdir().unwrap();
        let options = Options { segment_bytes: 1 << 16, ..Options::default() };
        let last =
            || Log::open(RealDisk::open(folder.path()).unwrap(), options, |_| {}).unwrap().0.last();
        assert_eq!(last() + OPENING, last());
    }
}
