//! The configuration of each kind of node. Node N listens on port 7000 + N, and a hybrid one also on 7100 + N.

use super::computer::{Computer, keys};
use quorate::lease::custody;
use quorate::time::Now;
use quorate_host::config::settings::Settings;
use quorate_host::config::{Config, cluster, council, hybrid};
use quorate_host::server::{Builder, Listener, Server};
use quorate_host::service::{data::Beside, lease};
use quorate_host::start::StartError;
use std::path::Path;
use std::sync::LazyLock;

/// A kind of node, with the number of members. Groups that tolerate liars have four.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Of {
    Raft(u8),
    Cluster(u8),
    /// A cluster whose groups have three replicas. A node with a higher number than the founders joins.
    Placed(Placed),
    Council,
    Hybrid,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Placed {
    pub(crate) founders: u8,
    /// Node N is in the zone N modulo this. Zero: the files name no zones.
    pub(crate) zones: u8,
    pub(crate) evict_after_ms: Option<u64>,
    /// The nodes through which this one joins, as bits. If there are none, a node that is no founder knows the first ten.
    pub(crate) seeds: u64,
    /// Added to the port of this node, which other files do not know.
    pub(crate) moved_by: u16,
}

impl Placed {
    pub(crate) const fn of(founders: u8) -> Self {
        Self { founders, zones: 0, evict_after_ms: None, seeds: 0, moved_by: 0 }
    }

    pub(crate) fn config(self, id: u8) -> cluster::Config {
        let address = |it: u8| {
            format!(
                "127.0.0.1:{}",
                7_000 + u16::from(it) + if it == id { self.moved_by } else { 0 }
            )
        };
        let member = |id| format!("[[member]]\nid = {id}\naddress = '{}'\n", address(id));
        let members: String =
            (1..=self.founders).filter(|_| id <= self.founders).map(member).collect();
        let zone =
            id.checked_rem(self.zones).map_or(String::new(), |it| format!("zone = 'rack {it}'"));
        let evicts =
            self.evict_after_ms.map_or(String::new(), |it| format!("evict_after_ms = {it}"));
        let file = format!(
            "[node]\nid = {id}\nlisten = '{}'\ndata = 'data'\n{zone}\n[groups]\n[consensus_group]\nreplication_factor = 3\n{evicts}\n{members}",
            address(id)
        );
        let mut config =
            cluster::Config::parse("node.toml", &file, Path::new("/memory")).unwrap().unwrap();
        let is_seed = |it: &u8| {
            if self.seeds == 0 {
                *it <= 10 && id > self.founders
            } else {
                self.seeds >> it & 1 == 1
            }
        };
        config.join = (1..64).filter(|it| *it != id).filter(is_seed).map(address).collect();
        config
    }
}

/// The clients with keys. From the second one on they have the key [`SHARED`].
pub(crate) const CLIENTS: std::ops::RangeInclusive<u8> = 11..=80;
pub(crate) const SHARED: u8 = 12;

fn clients() -> String {
    let keys = [*CLIENTS.start(), SHARED].map(|it| keys(it).public());
    let table =
        |id| format!("[[client]]\nid = {id}\nkey = '{}'\n", keys[usize::from(id >= SHARED)]);
    CLIENTS.map(table).collect()
}

/// The file of a Raft node.
pub(crate) fn raft_file(id: u8, members: u8) -> String {
    let member = |id| format!("[[member]]\nid = {id}\naddress = '127.0.0.1:700{id}'\n");
    let members: String = (1..=members).map(member).collect();
    format!("[node]\nid = {id}\nlisten = '127.0.0.1:700{id}'\ndata = 'data'\n{members}")
}

pub(crate) fn raft_config(file: &str) -> Config {
    Config::parse("node.toml", file, Path::new("/memory")).unwrap()
}

/// Node N has the slot N - 1.
pub(crate) fn council_config(id: u8) -> council::Config {
    let member = |id| {
        let (slot, key) = (id - 1, keys(id).public());
        format!("[[member]]\nslot = {slot}\naddress = '127.0.0.1:700{id}'\nkey = '{key}'\n")
    };
    let node = format!("[node]\nslot = {}\nlisten = '127.0.0.1:700{id}'\ndata = 'data'\n", id - 1);
    let file = node + &(1..=4).map(member).collect::<String>() + &clients();
    council::Config::parse(&file, Path::new("/memory")).unwrap()
}

pub(crate) fn hybrid_config(id: u8) -> hybrid::Config {
    static ALL: LazyLock<[hybrid::Config; 4]> =
        LazyLock::new(|| [1, 2, 3, 4].map(|id| parse_hybrid(&hybrid_file(id, 4))));
    ALL[usize::from(id) - 1].clone()
}

/// The operator has the keys with the number 0.
pub(crate) fn hybrid_file(id: u8, members: u8) -> String {
    let member = |id| {
        let addresses = format!("address = '127.0.0.1:700{id}'\ncouncil = '127.0.0.1:710{id}'");
        format!("[[member]]\nid = {id}\n{addresses}\nkey = '{}'\n", keys(id).public())
    };
    let group =
        format!("[consensus_group]\ntolerates = 'byzantine'\noperator = '{}'\n", keys(0).public());
    raft_file(id, 0) + &group + &(1..=members).map(member).collect::<String>() + &clients()
}

pub(crate) fn parse_hybrid(file: &str) -> hybrid::Config {
    hybrid::Config::parse("node.toml", file, Path::new("/memory")).unwrap().unwrap()
}

/// The state of a hybrid group.
pub(crate) type Both = Beside<custody::Custody>;

pub(crate) fn both() -> Both {
    Beside::new(lease::custody([]).unwrap())
}

pub(crate) fn cluster_config(id: u8, members: u8) -> cluster::Config {
    let file = raft_file(id, members) + "[groups]\n";
    cluster::Config::parse("node.toml", &file, Path::new("/memory")).unwrap().unwrap()
}

pub(crate) fn open(
    (kind, id): (Of, u8),
    settings: Settings,
    computer: &Computer,
    now: Now,
) -> Result<(Server, Vec<Listener>), StartError> {
    match kind {
        Of::Raft(members) => {
            let config = raft_config(&raft_file(id, members));
            Builder::raft(config, settings, lease::table()).open_on(computer, now)
        }
        Of::Cluster(members) => {
            Builder::cluster(cluster_config(id, members), lease::table).open_on(computer, now)
        }
        Of::Placed(it) => Builder::cluster(it.config(id), lease::table).open_on(computer, now),
        Of::Council => {
            Builder::council(council_config(id), settings, lease::table()).open_on(computer, now)
        }
        Of::Hybrid => {
            Builder::hybrid(hybrid_config(id), settings, both()).mergeable().open_on(computer, now)
        }
    }
}
