//! The configuration file of each kind of node, and the server that it describes.

use super::Kind;
use super::liar::Liar;
use super::platform::{Computer, DATA, keys_of};
use super::signed::{CLIENT_KEYS, SIGNED};
use super::state;
use quorate::id::GroupId;
use quorate::time::Now;
use quorate_host::config::settings::Settings;
use quorate_host::config::{Config, GroupConfig, Member, NodeConfig, cluster, council, hybrid};
use quorate_host::server::{Builder, Listener, Server};
use std::fmt::Write as _;
use std::net::SocketAddr;
use std::path::Path;

/// The number of all single groups. Groups that were set up apart often have the same one.
pub(super) const GROUP: GroupId = GroupId::new(1);
/// The election timeout of Raft, in milliseconds.
const ELECTION_MS: u64 = 200;
/// The request timeout of PBFT, in milliseconds.
const REQUEST_MS: u64 = 1_000;

/// Recovers a node with one type of state. Its arguments are those of [`File::open`].
pub(super) type Opener =
    fn(&File, &Computer, Now, bool, Option<&Liar>) -> Result<(Server, Vec<Listener>), String>;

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
}

impl Kind {
    /// The first port of its nodes. The process remembers the files that it has read by their addresses, so no two kinds share one.
    pub(super) const fn port(self) -> u16 {
        7_000 + 100 * self as u16
    }

    /// The port with signatures of the node that has this address.
    pub(super) const fn signed_port(self, address: SocketAddr) -> SocketAddr {
        SocketAddr::new(address.ip(), self.port() + matches!(self, Self::Hybrid) as u16)
    }
}

impl File {
    /// The file of a founder. `written` gives the text for the address of another node.
    pub(super) fn new(
        kind: Kind,
        (id, address): (u64, SocketAddr),
        members: &[(u64, SocketAddr)],
        written: impl Fn(SocketAddr) -> String,
    ) -> Self {
        if kind == Kind::Raft {
            let member = |it: &(u64, SocketAddr)| Member { id: it.0, address: written(it.1) };
            let (listen, data) = (address.to_string(), DATA.into());
            return Self::Raft(Config {
                node: NodeConfig { id, listen, advertise: None, data },
                members: members.iter().map(member).collect(),
                group: GroupConfig {
                    id: GROUP.number(),
                    replication_factor: None,
                    heartbeat_timeout_ms: Some(ELECTION_MS),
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
        let _ = match kind {
            Kind::Council => {
                writeln!(text, "[group]\nrequest_timeout_ms = {REQUEST_MS}\nwindow = 16")
            }
            Kind::Hybrid => writeln!(
                text,
                "[consensus_group]\ntolerates = 'byzantine'\nheartbeat_timeout_ms = {ELECTION_MS}\nrequest_timeout_ms = {REQUEST_MS}"
            ),
            _ => writeln!(text, "[groups]\nelection_timeout_ms = {ELECTION_MS}"),
        };
        for &(id, address) in members {
            let _ = writeln!(text, "[[member]]\n{}\naddress = '{}'", named(id), written(address));
            if kind == Kind::Hybrid {
                let _ = writeln!(text, "council = '{}'", kind.signed_port(address));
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
            _ => Self::Cluster(
                cluster::Config::parse(name, &text, folder).expect(sound).expect(sound),
            ),
        }
    }

    /// The file of a Raft node. Operators change no other.
    pub(super) const fn of_raft(&mut self) -> Option<&mut Config> {
        if let Self::Raft(config) = self { Some(config) } else { None }
    }

    /// The part about PBFT.
    pub(super) fn council(&self) -> Option<&council::Config> {
        match self {
            Self::Hybrid(config) => Some(&config.council),
            Self::Council(config) => Some(config),
            Self::Raft(_) | Self::Cluster(_) => None,
        }
    }

    /// Recovers the node, as `quorate serve` does.
    pub(super) fn open(
        &self,
        computer: &Computer,
        now: Now,
        merges: bool,
        liar: Option<&Liar>,
    ) -> Result<(Server, Vec<Listener>), String> {
        self.open_with(Settings::default(), computer, now, merges, liar)
    }

    /// Recovers a Raft node that has reads by lease.
    pub(super) fn open_with_read_lease(
        &self,
        computer: &Computer,
        now: Now,
        merges: bool,
        liar: Option<&Liar>,
    ) -> Result<(Server, Vec<Listener>), String> {
        self.open_with(with_read_lease(), computer, now, merges, liar)
    }

    fn open_with(
        &self,
        settings: Settings,
        computer: &Computer,
        now: Now,
        merges: bool,
        liar: Option<&Liar>,
    ) -> Result<(Server, Vec<Listener>), String> {
        let slot = quorate::id::Slot::new(computer.node as u8 - 1);
        let builder = match self.clone() {
            Self::Raft(config) => Builder::raft(config, settings, state::empty()),
            Self::Hybrid(config) => Builder::hybrid(*config, settings, state::empty())
                .lying_in_hybrid(liar.map(|it| it.in_hybrid(slot))),
            Self::Council(config) => Builder::council(config, settings, state::empty())
                .lying_in_council(liar.map(|it| it.in_council::<state::AnyCommand>(slot))),
            Self::Cluster(config) => Builder::cluster(config, state::empty),
        };
        let builder = if merges { builder.mergeable() } else { builder };
        builder.open_on(computer, now).map_err(|error| error.to_string())
    }
}
