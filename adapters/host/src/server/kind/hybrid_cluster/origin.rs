//! What a replica knows of its members before it starts.

use crate::config::hybrid::Config;
use crate::group::hybrid_cluster::site::Site;
use quorate::id::{Members, Slot};

/// Where the configuration of a replica comes from.
pub(super) enum Origin {
    /// That of the directory is the file. The node founds the cluster unless it joins.
    File {
        config: Box<Config>,
        joins: bool,
    },
    Directory(Box<Site>),
}

/// What each turn needs of the origin. Among thousands of groups the origin itself is in no cache.
pub(super) struct Seating {
    /// The node at each slot.
    pub(super) nodes: [Option<Slot>; Members::MOST],
    /// The newest generation that the directory has planned. `None` for the directory itself.
    pub(super) planned: Option<u32>,
}

impl Seating {
    pub(super) fn of(origin: &Origin) -> Self {
        let slots = std::array::from_fn(|at| Slot::new(at as u8));
        match origin {
            Origin::File { .. } => Self { nodes: slots.map(Some), planned: None },
            Origin::Directory(site) => Self {
                nodes: slots.map(|it| site.placement.node_at(it)),
                planned: Some(site.newest()),
            },
        }
    }
}
