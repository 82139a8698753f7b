//! The configuration file of each kind of node, and the server that it describes.

use super::Kind;
use super::liar::{Command, Liar};
use super::platform::{Computer, DATA, keys_of};
use super::settings::MOST_VOTERS;
use super::signers::{CLIENT_KEYS, SIGNED};
use super::state;
use quorate::__private::sandbox::Family;
use quorate::id::GroupId;
use quorate::time::Now;
use quorate_host::config::settings::Settings;
use quorate_host::config::{Config, GroupConfig, Member, NodeConfig, ServerConfig};
use quorate_host::config::{cluster, council, hybrid, hybrid_cluster};
use quorate_host::server::{Builder, Listener, Server};
use quorate_host::service::Service;
use quorate_host::service::rules::Policy;
use std::fmt::Write as _;
use std::net::SocketAddr;
use std::path::Path;

/// The number of all single groups. Groups that were set up apart often have the same one.
pub(super) const GROUP: GroupId = GroupId::new(1);

/// Recovers a node with one type of state.
pub(super) type Opener =
    fn(&File, &Computer, Now, Flags<'_>) -> Result<(Server, Vec<Listener>), String>;

/// How a node is started.
#[derive(Clone, Copy)]
pub(super) struct Flags<'a> {
    pub(super) merges: bool,
    pub(super) rules: Policy,
    pub(super) join: &'a [String],
    /// The liar of the run, and whether this node is the one that lies. In a single group the liar overhears all members.
    pub(super) liar: Option<&'a Liar>,
    pub(super) lies: bool,
}

impl Flags<'_> {
    /// Lets a node among liars lie and join as the flags say.
    pub(super) fn applied_to<S: Service<Command: Command>>(
        self,
        builder: Builder<S, Computer>,
        computer: &Computer,
    ) -> Builder<S, Computer> {
        let Self { liar, lies, .. } = self;
        let builder = match computer.kind {
            Kind::Hybrid => builder.lying_in_hybrid(liar.map(|it| it.in_hybrid(lies))),
            Kind::Council => {
                builder.lying_in_council(liar.map(|it| it.in_council::<S::Command>(lies)))
            }
            Kind::HybridCluster => {
                let liar = liar.filter(|_| lies);
                builder
                    .lying_in_all_groups(liar.map(|it| it.in_cluster::<S::Command>(computer.node)))
            }
            Kind::Raft | Kind::Cluster => return builder,
        };
        self.join.iter().fold(builder, |builder, it| builder.joining(it))
    }
}

/// Settings with reads by lease. The monotonic clocks of simulated nodes are exact, so the lease is as long as it can be.
pub(super) fn with_read_lease() -> Settings {
    let mut settings = Settings::default();
    settings.read_lease_drift_ppm = Some(1);
    settings
}

/// What a node's configuration file says.
#[derive(Clone, Debug)]
pub(super) enum File {
    Raft(Config),
    Hybrid(Box<hybrid::Config>),
    Council(council::Config),
    Cluster(cluster::Config),
    HybridCluster(Box<hybrid_cluster::Config>),
}

impl Kind {
    /// The first port of its nodes. The process remembers the files that it has read by their addresses, so no two kinds share one.
    pub(super) const fn port(self) -> u16 {
        7_000 + 100 * self as u16
    }

    /// The port with signatures of the node that has this address.
    pub(super) const fn signed_port(self, address: SocketAddr) -> SocketAddr {
        SocketAddr::new(address.ip(), self.port() + self.is_hybrid() as u16)
    }
}

impl File {
    /// The file of a node that lists these members.
    pub(super) fn new(
        settings: super::Settings,
        (id, address): (u64, SocketAddr),
        members: &[(u64, SocketAddr)],
        names_factor: bool,
    ) -> Self {
        let (kind, written) = (settings.kind, |it| settings.written(it));
        let (election, request) = (settings.election / 1_000, settings.request / 1_000);
        if kind == Kind::Raft {
            let member = |it: &(u64, SocketAddr)| Member { id: it.0, address: written(it.1) };
            let grows = settings.conditions.families.has(Family::Changes);
            let (listen, data) = (address.to_string(), DATA.into());
            return Self::Raft(Config {
                node: NodeConfig { id, listen, advertise: None, data },
                members: members.iter().map(member).collect(),
                group: GroupConfig {
                    id: GROUP.number(),
                    replication_factor: grows.then_some(MOST_VOTERS.into()),
                    heartbeat_timeout_ms: Some(election),
                    evict_after_ms: None,
                },
            });
        }
        let named = |id: u64| match kind {
            Kind::Council => format!("slot = {}", id - 1),
            _ => format!("id = {id}"),
        };
        // A folder of its own for the same reason as the port.
        let mut text = format!("[node]\n{}\nlisten = '{address}'\ndata = '{kind}'\n", named(id));
        if let Some(zone) = id.checked_rem(settings.zones) {
            let _ = writeln!(text, "zone = 'rack {zone}'");
        }
        let operator = keys_of(CLIENT_KEYS).public();
        let _ = match kind {
            Kind::Council => writeln!(text, "[group]\nrequest_timeout_ms = {request}\nwindow = 16"),
            Kind::Cluster => {
                writeln!(text, "[groups]\n[consensus_group]\nelection_timeout_ms = {election}")
            }
            _ => writeln!(
                text,
                "{}[consensus_group]\ntolerates = 'byzantine'\nelection_timeout_ms = {election}\nrequest_timeout_ms = {request}\n\
                 operator = '{operator}'",
                if kind.is_cluster() { "[groups]\n" } else { "" }
            ),
        };
        if kind.is_cluster() && names_factor {
            let _ = writeln!(text, "replication_factor = {}", settings.replicas);
        }
        if settings.evicts {
            let _ = writeln!(text, "evict_after_ms = {}", 20 * election);
        }
        for &(id, address) in members {
            let _ = writeln!(text, "[[member]]\n{}\naddress = '{}'", named(id), written(address));
            if kind.is_hybrid() {
                let _ = writeln!(text, "council = '{}'", written(kind.signed_port(address)));
            }
            if kind.is_signed() {
                let _ = writeln!(text, "key = '{}'", keys_of(id).public());
            }
        }
        for id in (1..=SIGNED).filter(|_| kind.is_signed()) {
            let key = keys_of(CLIENT_KEYS + id).public();
            let _ = writeln!(text, "[[client]]\nid = {id}\nkey = '{key}'");
        }
        let (name, folder, sound) = ("node.toml", Path::new(""), "the simulator's file is sound");
        match kind {
            Kind::Council => Self::Council(council::Config::parse(&text, folder).expect(sound)),
            Kind::Hybrid => {
                let config = hybrid::Config::parse(name, &text, folder).expect(sound);
                Self::Hybrid(Box::new(config.expect(sound)))
            }
            Kind::HybridCluster => {
                let config = hybrid_cluster::Config::parse(name, &text, folder).expect(sound);
                Self::HybridCluster(Box::new(config.expect(sound)))
            }
            _ => Self::Cluster(
                cluster::Config::parse(name, &text, folder).expect(sound).expect(sound),
            ),
        }
    }

    /// The file of a Raft node. Operators change no other.
    pub(super) const fn of_raft(&mut self) -> Option<&mut Config> {
        if let Self::Raft(config) = self { Some(config) } else { None }
    }

    /// The part about PBFT, if the node has a single council.
    pub(super) fn council(&self) -> Option<&council::Config> {
        match self {
            Self::Hybrid(config) => Some(&config.council),
            Self::Council(config) => Some(config),
            Self::Raft(_) | Self::Cluster(_) | Self::HybridCluster(_) => None,
        }
    }

    /// The configuration of the node, with these settings and its flags.
    pub(super) fn with(&self, mut settings: Settings, flags: Flags<'_>) -> ServerConfig {
        settings.rules = flags.rules;
        match self.clone() {
            Self::Raft(it) => ServerConfig::Raft(it, settings),
            Self::Hybrid(it) => ServerConfig::Hybrid(it, settings),
            Self::Council(it) => ServerConfig::Council(it, settings),
            Self::HybridCluster(it) => ServerConfig::HybridCluster(it, settings),
            Self::Cluster(mut it) => {
                (it.rules, it.join) = (flags.rules, flags.join.to_vec());
                ServerConfig::Cluster(it)
            }
        }
    }

    /// Recovers the node, as `quorate serve` does.
    pub(super) fn open(
        &self,
        computer: &Computer,
        now: Now,
        flags: Flags<'_>,
    ) -> Result<(Server, Vec<Listener>), String> {
        open(self.with(Settings::default(), flags), computer, now, flags)
    }

    /// Recovers a Raft node that has reads by lease.
    pub(super) fn open_with_read_lease(
        &self,
        computer: &Computer,
        now: Now,
        flags: Flags<'_>,
    ) -> Result<(Server, Vec<Listener>), String> {
        open(self.with(with_read_lease(), flags), computer, now, flags)
    }
}

fn open(
    config: ServerConfig,
    computer: &Computer,
    now: Now,
    flags: Flags<'_>,
) -> Result<(Server, Vec<Listener>), String> {
    let builder = match config {
        ServerConfig::Raft(it, settings) => Builder::raft(it, settings, state::empty()),
        ServerConfig::Hybrid(it, settings) => Builder::hybrid(*it, settings, state::empty()),
        ServerConfig::Council(it, settings) => Builder::council(it, settings, state::empty()),
        ServerConfig::Cluster(it) => Builder::cluster(it, state::empty),
        ServerConfig::HybridCluster(it, settings) => {
            Builder::hybrid_cluster(*it, settings, state::empty)
        }
        _ => return Err("the simulator does not know this kind of node".to_owned()),
    };
    let builder = if flags.merges { builder.mergeable() } else { builder };
    flags.applied_to(builder, computer).open_on(computer, now).map_err(|error| error.to_string())
}
