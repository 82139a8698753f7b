//! Keeps a node with the explicit founding from founding a group with a folder that no act has chosen.

use crate::disk::folder::PREPARED;
use crate::disk::{self, Disk as _};
use crate::storage::platform::Platform;
use crate::storage::store::OpenError;
use std::path::Path;

/// For a node that is about to found a group. A join that has failed leaves a folder that is not empty, and so does a start without the key.
pub(super) fn require_act(platform: &impl Platform, data: &Path) -> Result<(), OpenError> {
    let failed = |error: disk::Error| OpenError::Folder(error.into());
    let names = platform.open(data).and_then(|it| it.list()).map_err(failed)?;
    if names.iter().any(|it| it == PREPARED) {
        return Ok(());
    }
    Err(OpenError::Groups(format!(
        "{} has not taken part in a group, and `quorate found` has not chosen it; start the node with --join, or empty the folder",
        data.display()
    )))
}
