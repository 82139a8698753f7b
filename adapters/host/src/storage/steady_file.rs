//! The empty file `steady`, which says that a program with the steady clock has begun a member's folder. Earlier releases ignore it.
//!
//! A hybrid or PBFT group begins below rules 8, and one silent or lying founder can keep it there. Programs up to version 0.1.2 take their
//! timestamps from wall clocks, so a member that was upgraded from one does the same until the raise. A member with this file never does.
//! Without the file, a step of the wall clocks could make a new group grant a lease twice.

use super::platform::{Platform, create_empty_file};
use crate::disk::{self, Disk};
use std::path::Path;

const FILE: &str = "steady";

/// Whether the member has the steady clock under any rules. Call this before its log is created, and say whether that is about to happen.
pub(crate) fn open(
    platform: &impl Platform,
    folder: &Path,
    is_new: bool,
) -> Result<bool, disk::Error> {
    open_on(&platform.open(folder)?, is_new && !platform.begins_folders_as_older_programs())
}

/// The same for a folder that is open.
pub(crate) fn open_on(folder: &impl Disk, is_new: bool) -> Result<bool, disk::Error> {
    if is_new {
        create_empty_file(folder, FILE)?;
    }
    Ok(folder.list()?.iter().any(|it| it == FILE))
}
