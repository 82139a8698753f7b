//! Whether the data folder of such a node is new, has taken part before, or has lost the node's log.

use crate::config::hybrid::Config;
use crate::disk::folder::IDENTITY;
use crate::disk::{self, Disk as _};
use crate::group::hybrid::StartError;
use crate::storage::platform::{Platform, create_empty_file};
use crate::storage::records::NEW;
use crate::storage::store::OpenError;

/// Whether the others have not accepted this data folder yet. Call this before the node's folder is opened, which creates it.
pub(super) fn is_new(platform: &impl Platform, config: &Config) -> Result<bool, StartError> {
    let failed = |error: disk::Error| StartError::Node(OpenError::Folder(error.into()));
    let (node, council) = (&config.node.node.data, &config.council.data);
    let disk = platform.open(council).map_err(failed)?;
    let names = disk.list().map_err(failed)?;
    if names.iter().any(|it| it == NEW) {
        return Ok(true);
    }
    if platform.has(node).map_err(failed)?
        && platform
            .open(node)
            .and_then(|it| it.list())
            .map_err(failed)?
            .iter()
            .any(|it| it == IDENTITY)
    {
        return Ok(false);
    }
    // The first log of the council, or one in the folder of a later generation. The node's log is created before them.
    let folders = names.iter().map(|it| council.join(it)).chain([council.clone()]);
    if folders.into_iter().any(|it| platform.has(&it.join("log")).unwrap_or(false)) {
        return Err(StartError::LostLog(node.clone()));
    }
    create_empty_file(&disk, NEW).map(|()| true).map_err(failed)
}
