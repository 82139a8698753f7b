//! How much log a node says that it has while its data folder is a [copy](crate::disk::origin).
//!
//! The other nodes notice an older copy because it has fewer records than they remember. But each start adds records. So until all
//! have accepted the copy, the node gives the number that it had before its first start. The file `copied` keeps that number.

use super::known::Life;
use crate::disk::{Disk as _, RealDisk};
use crate::storage::store::OpenError;
use std::fs;
use std::path::Path;

/// The name of the file. It has the number of the last start, and that of the record, in eight bytes each.
const FILE: &str = "copied";
const TEMPORARY: &str = "copied.tmp";

/// How many records a log gets at least when it is opened.
const OPENING: u64 = 2;

/// The number of the last record before the first start with this copy.
pub(super) fn last_when_found(data: &Path, life: Life) -> Result<u64, OpenError> {
    let kept = || {
        let bytes = fs::read(data.join(FILE)).ok()?;
        let ([starts, last], []) = bytes.as_chunks() else { return None };
        // In a start between the two, a program that knows no copies may have taken part.
        let was_last_start = u64::from_le_bytes(*starts).checked_add(1) == Some(life.run.starts);
        was_last_start.then(|| u64::from_le_bytes(*last))
    };
    let last = kept().unwrap_or(life.last.saturating_sub(OPENING));
    let written = RealDisk::open(data).and_then(|disk| {
        let _ = disk.remove(TEMPORARY);
        let file = disk.create(TEMPORARY, 0)?;
        disk.write_at(&file, 0, [life.run.starts, last].map(u64::to_le_bytes).as_flattened())?;
        disk.sync(&file)?;
        disk.rename(TEMPORARY, FILE)?;
        disk.sync_folder()
    });
    written.map(|()| last).map_err(|error| OpenError::Folder(error.into()))
}

/// Removes the file. If it came back after a power failure, the node would give less than the others remember, and be refused.
pub(super) fn forget(data: &Path) {
    // Most folders have none.
    let _ = fs::remove_file(data.join(FILE)).and_then(|()| fs::File::open(data)?.sync_all());
}

#[cfg(test)]
mod tests {
    use super::*;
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
