//! Starts a node as one release of the shop.

use super::shop::{APPLIED, PROGRAMS, Program, Shop, Store};
use quorate::id::GroupId;
use quorate_host::server::Builder;
use quorate_host::service::application::Hosted;
use quorate_host::start::StartError;
use quorate_kit::Kind;
use quorate_kit::simulated::{GROUP, World, short_log};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};

/// A kind of node with the shop in memory, or one of the two that have it in a database.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Setup {
    Raft,
    Hybrid,
    Council,
    Cluster,
    HybridCluster,
    Database,
    Databases,
}

/// A world of four founders with short logs. No node runs yet.
pub(super) fn with_shop(setup: Setup) -> World {
    APPLIED.take();
    let plan = match setup {
        Setup::Raft | Setup::Database => Kind::Raft.founders(4),
        Setup::Hybrid => Kind::Hybrid.founders(4),
        Setup::Council => Kind::Council.founders(4),
        Setup::Cluster | Setup::Databases => Kind::Cluster.founders(4),
        Setup::HybridCluster => crate::hybrid_cluster::plan(4, 4),
    };
    let stores = Arc::new(Mutex::new(BTreeMap::<(u8, GroupId), Store>::new()));
    let mut world = World::new(plan).with_program(move |launch| {
        let id = launch.id;
        let stores = Arc::clone(&stores);
        let open = move |group| Ok(stores.lock().unwrap().entry((id, group)).or_default().reopen());
        match setup {
            Setup::Database => launch.open(|it| Builder::database(it, move |_| open(GROUP))),
            Setup::Databases => {
                launch.open(|it| Builder::databases(it, move |group, _| open(group)))
            }
            _ => launch.open(Builder::<Hosted<Shop>, _>::application),
        }
    });
    world.limits = short_log;
    world
}

/// Starts a node anew.
pub(super) fn run_as(world: &mut World, id: u8, program: Program) -> Result<(), StartError> {
    if !world.is_down(id) {
        world.kill(id);
    }
    PROGRAMS.with_borrow_mut(|it| it.insert(id, program));
    world.try_start_as(world.launch(id))
}
