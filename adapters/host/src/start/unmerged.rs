//! The changes that a stopped node of a cluster has taken without a quorum.

use super::cluster::FOLDER;
use crate::config::Config;
use crate::disk::folder::{self, Folder, Identity};
use crate::group::cluster::view::Stored;
use crate::group::cluster::wire::NODES;
use crate::group::degraded::{Merges as _, MergesOf};
use crate::service::Service;
use crate::storage::backup::Error;
use crate::storage::backup::overlay::Overlay;
use crate::storage::shared_log::{SharedLog, options};
use crate::storage::store::OpenError;
use crate::storage::unmerged::Unmerged;
use quorate::group::Mergeable;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Reads the changes of each group that has some. `config` is what [`Config::load`] reads from the node's file, and `state` the empty
/// state of a new group. The data folder stays locked.
///
/// # Errors
/// [`Error`] if the node runs, or its folder cannot be read.
pub fn in_cluster<S: Service + Mergeable>(
    config: &Config,
    state: &S,
) -> Result<Vec<Unmerged<S>>, Error> {
    let data = &config.node.data;
    if folder::check_empty(data).is_ok() {
        return Err(Error::Empty { folder: data.clone() });
    }
    let folder = Arc::new(Folder::open(data, Identity { group: FOLDER, node: config.node.id })?);
    let (_, contents) = SharedLog::open(Overlay::of(&data.join("log"))?, options())?;
    let stored = contents.view.and_then(|it| postcard::from_bytes::<Stored>(&it).ok());
    let nodes = stored.and_then(|it| it.map).into_iter().flat_map(|it| it.membership.nodes);
    let others = Vec::from_iter(
        nodes.filter(|it| it.0.number() != config.node.id).map(|it| it.1.description.address),
    );
    let mut copies = BTreeMap::<_, Vec<S>>::new();
    for ((group, _), records) in contents.asides.into_iter().filter(|it| it.0.0 != NODES) {
        if let Some(copy) = MergesOf.copy_in(&records, state.clone()).map_err(OpenError::Aside)? {
            copies.entry(group.number()).or_default().push(copy);
        }
    }
    let of_group = |(number, copies)| {
        let mut config = config.clone();
        config.group.id = number;
        Unmerged::of_group(config, copies, others.clone(), Arc::clone(&folder))
    };
    Ok(copies.into_iter().map(of_group).collect())
}
