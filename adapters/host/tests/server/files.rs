//! Configuration files, for the tests whose subject is the file.

use quorate_host::config::{Config, hybrid, hybrid_cluster};
use quorate_kit::keys;
use quorate_kit::simulated::{OPERATOR, address};
use std::path::Path;

/// The process remembers a file by its data folder. So these files have another folder than the nodes that other tests start.
pub(crate) fn folder() -> &'static Path {
    Path::new("/files")
}

pub(crate) fn raft_file(id: u8, members: u8) -> String {
    let member = |id| format!("[[member]]\nid = {id}\naddress = '{}'\n", address(id));
    let members: String = (1..=members).map(member).collect();
    format!("[node]\nid = {id}\nlisten = '{}'\ndata = 'data'\n{members}", address(id))
}

fn signing_member(id: u8) -> String {
    let addresses = format!("address = '{}'\ncouncil = '{}'", address(id), address(100 + id));
    format!("[[member]]\nid = {id}\n{addresses}\nkey = '{}'\n", keys(id).public())
}

pub(crate) fn hybrid_file(id: u8, members: u8) -> String {
    let operator = keys(OPERATOR).public();
    let group = format!("[consensus_group]\ntolerates = 'byzantine'\noperator = '{operator}'\n");
    raft_file(id, 0) + &group + &(1..=members).map(signing_member).collect::<String>()
}

/// The file of a hybrid cluster's last node. It lists the nodes from `first` on, and says that those up to `removed` have left.
pub(crate) fn hybrid_cluster_file(first: u8, last: u8, removed: u8) -> String {
    let operator = keys(OPERATOR).public();
    let group = "[consensus_group]\nbft_threshold = 'lease_migration'\nreplication_factor = 4\n";
    let member = |id| signing_member(id) + if id <= removed { "removed = true\n" } else { "" };
    let members: String = (first..=last).map(member).collect();
    format!("{}[groups]\noperator = '{operator}'\n{group}{members}", raft_file(last, 0))
}

pub(crate) fn parse_raft(file: &str) -> Config {
    Config::parse("node.toml", file, folder()).unwrap()
}

pub(crate) fn parse_hybrid(file: &str) -> hybrid::Config {
    hybrid::Config::parse("node.toml", file, folder()).unwrap().unwrap()
}

pub(crate) fn parse_hybrid_cluster(file: &str) -> hybrid_cluster::Config {
    hybrid_cluster::Config::parse("node.toml", file, folder()).unwrap().unwrap()
}
