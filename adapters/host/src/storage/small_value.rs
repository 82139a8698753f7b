//! A small value in a subfolder of a data folder. A crash leaves the old value or the new one.

use super::platform::Platform;
use crate::disk::snapshot::{Error, Key, Snapshots};
use std::path::Path;

/// The subfolder with the record of the clients' holders.
pub(crate) const HOLDERS: &str = "holders";
/// The subfolder that says how far the group's time is held back.
pub(crate) const HELD_BACK: &str = "held-back";
/// The subfolder with the newest generation of the members.
pub(crate) const MEMBERS: &str = "members";
/// The subfolder with the election timeout that the node has promised for reads by lease, in microseconds.
pub(crate) const PROMISED: &str = "promised";

/// The value, if one was written.
pub(crate) fn read(platform: &impl Platform, folder: &Path) -> Result<Option<Vec<u8>>, Error> {
    Ok(read_tagged(platform, folder)?.map(|it| it.1))
}

/// The same with its tag: a number beside the value, which earlier releases ignore and write as zero.
pub(crate) fn read_tagged(
    platform: &impl Platform,
    folder: &Path,
) -> Result<Option<(u64, Vec<u8>)>, Error> {
    if !platform.has(folder)? {
        return Ok(None);
    }
    Ok(Snapshots::open(platform.open(folder)?)?.newest()?.map(|it| (it.0.digest, it.1)))
}

/// Writes the value with this number, or with the next one. The value with the highest number counts. It is durable when this returns.
pub(crate) fn write(
    platform: &impl Platform,
    folder: &Path,
    number: Option<u64>,
    bytes: &[u8],
) -> Result<(), Error> {
    write_tagged(platform, folder, number, (0, bytes))
}

/// The same with a [tag](read_tagged).
pub(crate) fn write_tagged(
    platform: &impl Platform,
    folder: &Path,
    number: Option<u64>,
    (tag, bytes): (u64, &[u8]),
) -> Result<(), Error> {
    let records = Snapshots::open(platform.open(folder)?)?;
    let index = match number {
        Some(number) => number,
        None => records.newest()?.map_or(1, |it| it.0.index.saturating_add(1)),
    };
    let key = Key { index, term: 0, digest: tag };
    records.save(key, bytes)?;
    records.remove_older(key)
}
