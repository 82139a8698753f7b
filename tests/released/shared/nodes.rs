//! Opens the nodes of every kind. All releases use these functions, so each kind is compiled once.

use super::shop::{HostedShop, Ledger};
use super::world::{Computer, Opened, World};
use crate::a5e9f02::forms::{Hybrid, Plain};
use crate::leases::Leases;
use quorate::time::Now;
use quorate_host::config::ServerConfig;
use quorate_host::data::Beside;
use quorate_host::lease;
use quorate_host::server::Builder;
use std::fs;
use std::path::PathBuf;

pub fn plain() -> Plain {
    Beside::new(lease::table())
}

pub fn hybrid() -> Hybrid {
    Beside::new(lease::custody([]).unwrap())
}

/// Opens a node as the program does.
pub fn open(config: ServerConfig, on: &Computer, now: Now) -> Opened {
    match config {
        ServerConfig::Raft(it, more) => {
            Builder::raft(it, more, plain()).mergeable().open_on(on, now)
        }
        ServerConfig::Cluster(it) => Builder::cluster(it, plain).mergeable().open_on(on, now),
        ServerConfig::Council(it, more) => {
            Builder::council(it, more, Leases::new()).open_on(on, now)
        }
        ServerConfig::Hybrid(it, more) => {
            let state: Hybrid = Beside::new(lease::custody(it.holders.clone()).unwrap());
            Builder::hybrid(*it, more, state).mergeable().open_on(on, now)
        }
        ServerConfig::HybridCluster(it, more) => {
            Builder::hybrid_cluster(*it, more, hybrid).mergeable().open_on(on, now)
        }
        _ => unreachable!(),
    }
}

pub fn open_shop(config: ServerConfig, on: &Computer, now: Now) -> Opened {
    Builder::<HostedShop, _>::raft_application(config).open_on(on, now)
}

pub fn open_ledger(config: ServerConfig, on: &Computer, now: Now) -> Opened {
    let builder = match config {
        ServerConfig::Cluster(_) => Builder::databases(config, |_, folder| Ledger::open(folder)),
        _ => Builder::database(config, Ledger::open),
    };
    builder.open_on(on, now)
}

/// Leaves only the file of node 9, which has no data yet.
pub fn lose_all_nodes(world: &World, is_cluster: bool) -> PathBuf {
    for node in world.nodes_with_files() {
        fs::remove_file(world.file(node)).unwrap();
    }
    let text = "[node]\nid = 9\nlisten = '127.0.0.1:9'\ndata = 'data9'\n".to_owned();
    fs::write(world.file(9), text + if is_cluster { "[groups]" } else { "" }).unwrap();
    world.file(9)
}
