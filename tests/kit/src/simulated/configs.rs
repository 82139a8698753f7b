//! The configuration of each simulated node, and the clients that it lists.

use crate::{Kind, Plan, keys};
use quorate::lease::Name;
use quorate_host::config::settings::Settings;
use quorate_host::config::{
    Config, GroupSetup, ServerConfig, cluster, council, hybrid, hybrid_cluster,
};

/// The data folder of each node, on its own computer.
pub const FOLDER: &str = "/memory/data";

/// The number of the operator's keys.
pub const OPERATOR: u8 = 0;
/// The clients of a council or a hybrid group. From the second one on they have the key [`SHARED`].
pub const CLIENTS: std::ops::RangeInclusive<u8> = 11..=80;
pub const SHARED: u8 = 12;
/// The clients of a hybrid cluster. Each has the keys with its number.
pub const ANN: u8 = 91;
pub const BOB: u8 = 92;

/// The holder of leases for which a client of a hybrid cluster speaks.
pub fn holder(client: u8) -> Name {
    Name::new(if client == ANN { "ann" } else { "bob" }).unwrap()
}

pub fn port(id: u8) -> u16 {
    7_000 + u16::from(id)
}

pub fn address(id: u8) -> String {
    format!("127.0.0.1:{}", port(id))
}

fn council_address(id: u8) -> String {
    format!("127.0.0.1:{}", port(id) + 100)
}

/// The founders, the settings and the clients.
pub fn group_of(plan: &Plan) -> GroupSetup {
    let group = plan.group(&address, &council_address);
    match plan.kind {
        Kind::Raft | Kind::Cluster => group,
        Kind::Council | Kind::Hybrid => {
            let first = *CLIENTS.start();
            let shared = keys(SHARED).public();
            let group = group.client(first.into(), keys(first).public());
            CLIENTS.skip(1).fold(group, |group, id| group.client(id.into(), shared))
        }
        Kind::HybridCluster => [ANN, BOB].into_iter().fold(group, |group, id| {
            group.holder(id.into(), keys(id).public(), holder(id).as_str())
        }),
    }
}

/// The configuration of a node. A hybrid node that joins lists the founders and itself, and any other that joins lists no member.
pub fn config_of(plan: impl Into<Plan>, id: u8) -> ServerConfig {
    build(&plan.into(), id)
}

fn build(plan: &Plan, id: u8) -> ServerConfig {
    if id <= plan.founders {
        plan.node(&group_of(plan), id, FOLDER).build().unwrap()
    } else if plan.kind.is_hybrid() {
        let members = Vec::from_iter((1..=plan.founders).chain([id]).map(Listed::of));
        config_listing(plan, id, &members)
    } else {
        let group = group_of(&plan.clone().founders(0));
        plan.node(&group, id, FOLDER).listen(address(id)).build().unwrap()
    }
}

/// What the configuration of a hybrid node says of one member.
#[derive(Clone, Copy)]
pub struct Listed {
    pub id: u8,
    /// The member has the addresses of the node with this number.
    pub place: u8,
    /// The number of its keys.
    pub key: u8,
}

impl Listed {
    pub const fn of(id: u8) -> Self {
        Self { id, place: id, key: id }
    }

    pub fn all(ids: impl IntoIterator<Item = u8>) -> Vec<Self> {
        ids.into_iter().map(Self::of).collect()
    }
}

/// A hybrid group or cluster that has these members in place of the plan's founders.
pub fn group_listing(plan: &Plan, members: &[Listed]) -> GroupSetup {
    members.iter().fold(group_of(&plan.clone().founders(0)), |group, it| {
        let key = keys(it.key).public();
        group.signing_member(it.id.into(), address(it.place), council_address(it.place), key)
    })
}

/// The configuration of one of these members.
pub fn config_listing(plan: &Plan, id: u8, members: &[Listed]) -> ServerConfig {
    let own = members.iter().find(|it| it.id == id).expect("the node is among the members");
    group_listing(plan, members).node(id.into(), FOLDER).keys(keys(own.key)).build().unwrap()
}

/// The parts of a configuration whose kind the test knows. Each method panics for another kind.
pub trait Parts {
    fn into_raft(self) -> Config;
    fn into_hybrid(self) -> hybrid::Config;
    fn into_cluster(self) -> cluster::Config;
    fn into_hybrid_cluster(self) -> hybrid_cluster::Config;
    /// The council of a hybrid node, or one with PBFT alone.
    fn into_council(self) -> council::Config;
    /// Every kind but a cluster has them.
    fn settings(&mut self) -> &mut Settings;
    /// A cluster has its settings here.
    fn cluster(&mut self) -> &mut cluster::Config;
}

impl Parts for ServerConfig {
    fn into_raft(self) -> Config {
        let Self::Raft(config, _) = self else { panic!("{self:?}") };
        config
    }

    fn into_hybrid(self) -> hybrid::Config {
        let Self::Hybrid(config, _) = self else { panic!("{self:?}") };
        *config
    }

    fn into_cluster(self) -> cluster::Config {
        let Self::Cluster(config) = self else { panic!("{self:?}") };
        config
    }

    fn into_hybrid_cluster(self) -> hybrid_cluster::Config {
        let Self::HybridCluster(config, _) = self else { panic!("{self:?}") };
        *config
    }

    fn into_council(self) -> council::Config {
        match self {
            Self::Council(config, _) => config,
            other => other.into_hybrid().council,
        }
    }

    fn settings(&mut self) -> &mut Settings {
        match self {
            Self::Raft(_, settings)
            | Self::Council(_, settings)
            | Self::Hybrid(_, settings)
            | Self::HybridCluster(_, settings) => settings,
            other => panic!("{other:?}"),
        }
    }

    fn cluster(&mut self) -> &mut cluster::Config {
        let Self::Cluster(config) = self else { panic!("{self:?}") };
        config
    }
}
