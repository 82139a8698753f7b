//! Whether the data folder of such a node is new, has taken part before, or has lost the node's log.

use crate::config::hybrid::Config;
use crate::disk::folder::IDENTITY;
use crate::disk::{self, Disk as _, RealDisk};
use crate::group::hybrid::StartError;
use crate::storage::new_mark::NewMark;
use crate::storage::store::OpenError;
use std::path::Path;

/// The mark of a data folder that the others have not accepted yet. Call this before the node's folder is opened, which creates it.
pub(crate) fn check(config: &Config) -> Result<Option<NewMark>, StartError> {
    let (node, council) = (&config.node.node.data, &config.council.data);
    let mark = NewMark::find(council).map_err(failed)?;
    let identity = node.join(IDENTITY);
    let has_node = identity.try_exists();
    let has_node = has_node
        .map_err(|it| failed(disk::Error::new("find", identity.display().to_string(), it)))?;
    if mark.is_some() || has_node {
        return Ok(mark);
    }
    if has_log(council).map_err(failed)? {
        return Err(StartError::LostLog(node.clone()));
    }
    NewMark::create(council).map(Some).map_err(failed)
}

/// Whether the council has a log: the first one, or one in the folder of a later generation. The node's log is created before them.
fn has_log(council: &Path) -> Result<bool, disk::Error> {
    let names = RealDisk::open(council)?.list()?;
    Ok(names.iter().any(|it| it == "log" || council.join(it).join("log").is_dir()))
}

pub(crate) fn failed(error: disk::Error) -> StartError {
    StartError::Node(OpenError::Folder(error.into()))
}
