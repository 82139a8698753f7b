//! The changes that a stopped node of a cluster has taken without a quorum.

use super::cluster::FOLDER;
use crate::config::{Config, hybrid_cluster};
use crate::disk::folder::{self, Folder, Identity};
use crate::group::cluster::view::Stored;
use crate::group::cluster::wire::NODES;
use crate::group::degraded::{DocumentMerges, Merges as _};
use crate::service::Service;
use crate::sorted::SortedMap;
use crate::storage::backup::Error;
use crate::storage::backup::overlay::Overlay;
use crate::storage::hybrid_replica::{Store, by_replica};
use crate::storage::shared_log::{Contents, SharedLog, options};
use crate::storage::store::OpenError;
use crate::storage::unmerged::Unmerged;
use quorate::group::Mergeable;
use quorate::id::GroupId;
use std::sync::Arc;

/// As [`in_cluster`], for a node whose groups have Raft and PBFT.
///
/// # Errors
/// As [`in_cluster`].
pub fn in_hybrid_cluster<S: Service + Mergeable>(
    config: &hybrid_cluster::Config,
    state: &S,
) -> Result<Vec<Unmerged<S>>, Error> {
    let config = &config.directory.node;
    let (folder, contents) = read(config, super::hybrid_cluster::FOLDER)?;
    let nodes = super::hybrid_cluster::directory_in(&contents.asides)?.nodes.into_values();
    let others = nodes
        .filter(|it| it.id.number() != config.node.id)
        .map(|it| it.addresses[0].clone())
        .collect();
    let of_replica = |((group, slot), records)| {
        Ok((group, Store::open(group, slot, records).ok_or(OpenError::Record)?.1.divergence))
    };
    let lists = by_replica(contents.asides)
        .into_iter()
        .map(of_replica)
        .collect::<Result<Vec<_>, OpenError>>()?;
    unmerged((config, &folder), lists.into_iter(), others, state)
}

fn read(config: &Config, group: u64) -> Result<(Arc<Folder>, Contents), Error> {
    let data = &config.node.data;
    if folder::check_empty(data).is_ok() {
        return Err(Error::Empty { folder: data.clone() });
    }
    let folder = Arc::new(Folder::open(data, Identity { group, node: config.node.id })?);
    Ok((folder, SharedLog::open(Overlay::of(&data.join("log"))?, options())?.1))
}

/// Reads the changes of each group that has some. `config` is what [`Config::load`] reads from the node's file, and `state` the empty
/// state of a new group. The data folder stays locked.
///
/// # Errors
/// [`Error`] if the node runs, or its folder cannot be read.
pub fn in_cluster<S: Service + Mergeable>(
    config: &Config,
    state: &S,
) -> Result<Vec<Unmerged<S>>, Error> {
    let (folder, contents) = read(config, FOLDER)?;
    let stored = contents.view.and_then(|it| postcard::from_bytes::<Stored>(&it).ok());
    let nodes = stored.and_then(|it| it.map).into_iter().flat_map(|it| it.membership.nodes);
    let others = Vec::from_iter(
        nodes.filter(|it| it.0.number() != config.node.id).map(|it| it.1.description.address),
    );
    let lists = contents
        .asides
        .into_iter()
        .filter(|it| it.0.0 != NODES)
        .map(|((group, _), records)| (group, records));
    unmerged((config, &folder), lists, others, state)
}

/// The changes in the records of each replica.
fn unmerged<S: Service + Mergeable>(
    (config, folder): (&Config, &Arc<Folder>),
    lists: impl Iterator<Item = (GroupId, Vec<Vec<u8>>)>,
    others: Vec<String>,
    state: &S,
) -> Result<Vec<Unmerged<S>>, Error> {
    let mut copies = SortedMap::<_, Vec<S>>::new();
    for (group, records) in lists {
        if let Some(copy) =
            DocumentMerges.copy_in(&records, state.clone()).map_err(OpenError::Aside)?
        {
            copies.entry(group.number()).or_default().push(copy);
        }
    }
    let of_group = |(number, copies)| {
        let mut config = config.clone();
        config.group.id = number;
        Unmerged::of_group(config, copies, others.clone(), Arc::clone(folder))
    };
    Ok(copies.into_iter().map(of_group).collect())
}
