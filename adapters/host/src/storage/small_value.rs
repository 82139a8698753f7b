//! A small value in a subfolder of the council's data folder. A crash leaves the old value or the new one.

use crate::disk::RealDisk;
use crate::disk::snapshot::{Error, Key, Snapshots};
use std::path::Path;

/// The subfolder with the record of the clients' holders.
pub(crate) const HOLDERS: &str = "holders";

/// The value, if one was written.
pub(crate) fn read(folder: &Path) -> Result<Option<Vec<u8>>, Error> {
    if !folder.exists() {
        return Ok(None);
    }
    Ok(Snapshots::open(RealDisk::open(folder)?)?.newest()?.map(|it| it.1))
}

/// Replaces the value. It is durable when this returns.
pub(crate) fn write(folder: &Path, bytes: &[u8]) -> Result<(), Error> {
    let records = Snapshots::open(RealDisk::open(folder)?)?;
    let index = records.newest()?.map_or(1, |it| it.0.index.saturating_add(1));
    let key = Key { index, term: 0, digest: 0 };
    records.save(key, bytes)?;
    records.remove_older(key)
}
