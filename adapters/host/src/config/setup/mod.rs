//! The configuration of a node in code. It fills the tables of a file, so both are checked by the same rules.

mod council;

use super::council::ConfigError;
use super::schema::NodeTable;
use super::settings::Settings;
use super::validation::read;
use super::{
    ClientTable, File, GroupTable, GroupsTable, MemberTable, ServerConfig, Source, Wrong, cluster,
    hybrid, read_state_limits, unused,
};
use crate::signing::{Keys, PublicKey};
use crate::tls::Identity;
use quorate::id::GroupId;
use quorate::time::Span;
use std::path::{Path, PathBuf};
use std::time::Duration;
use toml::Spanned;

/// What all nodes and clients of a group know of it. Each method has the name of its key in a [file](super), and errors use that name.
///
/// ```
/// use quorate_host::config::GroupSetup;
/// use std::time::Duration;
///
/// let group = GroupSetup::new()
///     .member(1, "10.0.0.1:7000")
///     .member(2, "10.0.0.2:7000")
///     .member(3, "10.0.0.3:7000")
///     .election_timeout(Duration::from_millis(300));
/// let config = group.node(2, "/var/lib/shop").build()?; // For `Builder::application`.
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug, Default)]
#[must_use]
pub struct GroupSetup {
    group: GroupTable,
    members: Vec<MemberTable>,
    clients: Vec<ClientTable>,
    has_many: bool,
    council: council::Council,
}

/// One node of a group. [`GroupSetup::node`] makes it.
///
/// ```no_run
/// use quorate_host::{config::GroupSetup, signing::Keys, tls::Identity};
///
/// # let group = GroupSetup::new();
/// let config = group
///     .node(2, "/var/lib/shop")
///     .listen("0.0.0.0:7000")
///     .keys(Keys::load("/etc/shop/node-2.key".as_ref())?)
///     .identity(Identity::load("/etc/shop/node-2.pem".as_ref(), None)?)
///     .build()?;
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Clone, Debug)]
#[must_use]
pub struct NodeSetup {
    group: GroupSetup,
    id: u64,
    data: PathBuf,
    listen: Option<String>,
    council_listen: Option<String>,
    advertise: Option<String>,
    zone: Option<String>,
    settings: Settings,
}

/// A value that has no place in a text.
fn given<T>(value: T) -> Spanned<T> {
    Spanned::new(0..0, value)
}

fn millis(span: Duration) -> Spanned<u64> {
    given(u64::try_from(span.as_millis()).unwrap_or(u64::MAX))
}

impl GroupSetup {
    /// A group without members, with the default of each setting.
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a founder of a group that tolerates crashes. Members and clients reach it at `address`, which is `HOST:PORT`.
    pub fn member(mut self, id: u64, address: impl Into<String>) -> Self {
        let (id, address) = (given(id), given(address.into()));
        self.members.push(MemberTable {
            id,
            address,
            council: None,
            key: None,
            removed: false,
            zone: None,
        });
        self
    }

    /// Adds a founder of a group that tolerates lying members, which needs at least four. Raft orders its normal commands, and PBFT its
    /// critical ones. The member takes signed messages at `council`, a second `HOST:PORT`, and its node needs [`NodeSetup::keys`].
    pub fn signing_member(
        mut self,
        id: u64,
        address: impl Into<String>,
        council: impl Into<String>,
        key: PublicKey,
    ) -> Self {
        let (id, address) = (given(id), given(address.into()));
        let (council, key) = (Some(given(council.into())), Some(given(key.to_string())));
        self.members.push(MemberTable { id, address, council, key, removed: false, zone: None });
        self.group.tolerates = Some(given("byzantine".to_owned()));
        self
    }

    /// Adds a client that may sign critical commands. Its `id` is from 1 to 4,294,967,295.
    pub fn client(self, id: u64, key: PublicKey) -> Self {
        self.with_client(id, key, None)
    }

    /// Adds a [client](Self::client) that speaks for this holder of leases.
    pub fn holder(self, id: u64, key: PublicKey, holder: impl Into<String>) -> Self {
        self.with_client(id, key, Some(given(holder.into())))
    }

    fn with_client(mut self, id: u64, key: PublicKey, holder: Option<Spanned<String>>) -> Self {
        self.clients.push(ClientTable { id: given(id), key: given(key.to_string()), holder });
        self
    }

    /// The key that may change the members and the clients, where members may lie.
    pub fn operator(mut self, key: PublicKey) -> Self {
        self.group.operator = Some(given(key.to_string()));
        self
    }

    /// The number of the group, which its frames and certificates carry. The default is 1.
    pub fn id(mut self, id: u64) -> Self {
        self.group.id = Some(given(id));
        self
    }

    /// How many voters the group should have. The default is the number of founders.
    pub fn replication_factor(mut self, voters: usize) -> Self {
        self.group.replication_factor = Some(given(voters));
        self
    }

    /// For how long a follower hears no leader before it campaigns. The default is 150 ms; between regions, give 1 s.
    pub fn election_timeout(mut self, timeout: Duration) -> Self {
        self.group.election_timeout_ms = Some(millis(timeout));
        self
    }

    /// For how long a critical command waits before the members choose another primary. The default is 1 s.
    pub fn request_timeout(mut self, timeout: Duration) -> Self {
        self.group.request_timeout_ms = Some(millis(timeout));
        self
    }

    /// The leader removes a voter that was silent for so long. By default it never does.
    pub fn evict_after(mut self, silence: Duration) -> Self {
        self.group.evict_after_ms = Some(millis(silence));
        self
    }

    /// For how long a node without a quorum takes mergeable commands. The default is 30 s.
    pub fn max_divergence_duration(mut self, longest: Duration) -> Self {
        self.group.max_divergence_duration_ms = Some(millis(longest));
        self
    }

    /// Lets the leader answer reads with `Guarantee::Lease` in one round trip. By default
    /// it refuses them. Only a group that tolerates crashes has this setting, and all its members need it.
    ///
    /// It assumes a **bounded clock drift**: while one member's monotonic clock counts an election timeout, that of every other member
    /// loses at most `drift` parts per million on it. `drift` is from 1 to 500,000; 200,000 also covers `chrony` at its highest slew
    /// rate. If a leader's clock loses more, or stands still in a paused virtual machine, such a read can miss a command that another
    /// leader has acknowledged. No other request rests on this assumption.
    pub fn read_lease_drift_ppm(mut self, drift: u32) -> Self {
        self.group.read_lease_drift_ppm = Some(given(drift));
        self
    }

    /// The longest encoded command that a node takes from a client, from 1,024 bytes to the default of 1 MiB. Commands that are signed
    /// have a [fixed limit](crate::signing::MOST_COMMAND).
    pub fn max_command_bytes(mut self, bytes: usize) -> Self {
        self.group.max_command_bytes = Some(given(bytes));
        self
    }

    /// The most sessions and leases of a group that has microcontrollers among its members.
    pub fn state_limits(mut self, sessions: u32, leases: u32) -> Self {
        (self.group.sessions, self.group.leases) = (Some(given(sessions)), Some(given(leases)));
        self
    }

    /// Makes the members nodes with many groups. Of the other settings they have only the election timeout,
    /// `max_command_bytes`, `replication_factor` and `evict_after`. Their certificates name group 0.
    ///
    /// With [signing members](Self::signing_member) and an operator, each group has Raft and PBFT, and the settings of such a group.
    pub const fn many_groups(mut self) -> Self {
        self.has_many = true;
        self
    }

    /// The node with this number, whose data are in this folder.
    pub fn node(&self, id: u64, data: impl Into<PathBuf>) -> NodeSetup {
        let (group, data, settings) = (self.clone(), data.into(), Settings::default());
        NodeSetup {
            group,
            id,
            data,
            listen: None,
            council_listen: None,
            advertise: None,
            zone: None,
            settings,
        }
    }

    /// The addresses of the members, the number of the group, and the configuration of its first member.
    pub(crate) fn for_clients(&self) -> Result<(Vec<String>, GroupId, ServerConfig), ConfigError> {
        let members = self.members.iter().map(|it| (*it.id.get_ref(), it.address.get_ref()));
        let members = members.chain(self.council.members.iter().map(|it| (it.0.into(), &it.1)));
        let lacking = || ConfigError("the group has no member; add one".to_owned());
        let (first, _) = members.clone().next().ok_or_else(lacking)?;
        // A client has no folder, and nothing is written to this one.
        let config = self.node(first, "client").check()?;
        let id = GroupId::new(self.group.id.as_ref().map_or(1, |it| *it.get_ref()));
        Ok((members.map(|it| it.1.clone()).collect(), id, config))
    }
}

impl NodeSetup {
    /// Lets this founder of a Raft group [wait for all others](Settings::needs_all_founders).
    pub const fn needs_all_founders(mut self) -> Self {
        self.settings.needs_all_founders = true;
        self
    }

    /// Lets this founder [wait for the founding](Settings::explicit_founding) while its data folder is empty.
    pub const fn explicit_founding(mut self) -> Self {
        self.settings.explicit_founding = true;
        self
    }

    /// The address to listen on, as `HOST:PORT`. The default is the node's address as a member.
    pub fn listen(mut self, address: impl Into<String>) -> Self {
        self.listen = Some(address.into());
        self
    }

    /// Where a [signing member](GroupSetup::signing_member) listens for its council, if the others reach that port at another address.
    pub fn council_listen(mut self, address: impl Into<String>) -> Self {
        self.council_listen = Some(address.into());
        self
    }

    /// The address at which others reach a node that joins, if that is not the one on which it listens.
    pub fn advertise(mut self, address: impl Into<String>) -> Self {
        self.advertise = Some(address.into());
        self
    }

    /// The zone of a node with [many groups](GroupSetup::many_groups). The replicas of each group are in as many zones as possible.
    pub fn zone(mut self, zone: impl Into<String>) -> Self {
        self.zone = Some(zone.into());
        self
    }

    /// The private key of a [signing member](GroupSetup::signing_member), or of a [council's](GroupSetup::council_member).
    pub fn keys(mut self, keys: Keys) -> Self {
        self.settings.keys = Some(keys);
        self
    }

    /// The node's certificate. With one, all its connections use TLS.
    pub fn identity(mut self, identity: Identity) -> Self {
        self.settings.identity = Some(identity);
        self
    }

    /// Says for this start that the node has not run since its data folder was [copied](Settings::accept_copy).
    pub const fn accept_copy(mut self) -> Self {
        self.settings.accept_copy = true;
        self
    }

    /// Checks the settings. Those that have no effect on this kind of node are named in its log when it starts.
    ///
    /// # Errors
    /// [`ConfigError`], which says what is wrong and what to do.
    pub fn build(self) -> Result<ServerConfig, ConfigError> {
        let (id, given) = (self.id, self.settings.keys.as_ref().map(|it| it.public().to_string()));
        let own = self.group.members.iter().find(|it| *it.id.get_ref() == id);
        let listed = own.and_then(|it| it.key.clone()).map(Spanned::into_inner);
        let seated = self.group.council.members.iter().find(|it| u64::from(it.0) == id);
        let listed = listed.or(seated.map(|it| it.2.to_string()));
        let config = self.check()?;
        if listed.is_some() && given != listed {
            return Err(ConfigError(format!(
                "the setup of node {id}: give `keys` the private key whose public key the group has for this member"
            )));
        }
        if let ServerConfig::Raft(config, _) = &config {
            // A file that the process has read for this folder counts no longer.
            Source::none().remember(&config.node);
        }
        Ok(config)
    }

    fn check(self) -> Result<ServerConfig, ConfigError> {
        let id = self.id;
        self.read().map_err(|wrong| ConfigError(format!("the setup of node {id}: {}", wrong.what)))
    }

    fn read(self) -> Result<ServerConfig, Wrong> {
        if let Some(config) = self.in_council()? {
            return Ok(ServerConfig::Council(config, self.settings));
        }
        let (file, mut settings) = (self.tables()?, self.settings);
        let config = read(&file, Path::new(""))?;
        if let Some(longest) = &self.group.group.max_divergence_duration_ms {
            settings.degraded.longest = Span::millis(*longest.get_ref());
        }
        if let Some(config) = super::hybrid_cluster::read(config.clone(), &file, Source::none())? {
            settings.max_command_bytes = super::command_bytes::read(&file)?;
            return Ok(ServerConfig::HybridCluster(Box::new(config), settings));
        }
        if self.group.has_many {
            let what = "a node with many groups signs nothing; leave out its keys, or add the members with `signing_member`";
            if settings.keys.is_some() {
                return Err(Wrong::at_start(what));
            }
            let config = cluster::read(config, &file)?.ok_or_else(|| Wrong::at_start(what))?;
            let Settings { accept_copy, identity, pulse, .. } = settings;
            return Ok(ServerConfig::Cluster(cluster::Config {
                accept_copy,
                identity,
                pulse,
                ..config
            }));
        }
        settings.state = read_state_limits(&file)?;
        settings.read_lease_drift_ppm = super::read_lease::read(&file)?;
        settings.max_command_bytes = super::command_bytes::read(&file)?;
        if let Some(hybrid) = hybrid::read(config.clone(), &file, Source::none())? {
            return Ok(ServerConfig::Hybrid(Box::new(hybrid), settings));
        }
        if settings.keys.is_some() {
            let what = "only a signing member has keys; leave them out, or add the members with `signing_member`";
            return Err(Wrong::at_start(what));
        }
        settings.unused = unused::in_plain_group(&file, &config.node.data);
        Ok(ServerConfig::Raft(config, settings))
    }

    fn tables(&self) -> Result<File, Wrong> {
        let GroupSetup { mut group, members, clients, has_many, .. } = self.group.clone();
        let own = members.iter().find(|it| *it.id.get_ref() == self.id);
        let listen = self.listen.clone().map(given).or_else(|| own.map(|it| it.address.clone()));
        let node = NodeTable {
            id: given(self.id),
            listen: listen.ok_or_else(|| {
                Wrong::at_start("the node is no member; add it, or give its address to `listen`")
            })?,
            council_listen: self.council_listen.clone().map(given),
            advertise: self.advertise.clone().map(given),
            zone: self.zone.clone().map(given),
            data: given(self.data.clone()),
            needs_all_founders: self.settings.needs_all_founders,
            explicit_founding: self.settings.explicit_founding,
        };
        let timeout = || GroupsTable {
            election_timeout_ms: group.election_timeout_ms.take(),
            max_command_bytes: group.max_command_bytes.take(),
            tolerates: None,
            operator: None,
        };
        let groups = has_many.then(timeout).map(given);
        Ok(File {
            node: given(node),
            member: members.into_iter().map(given).collect(),
            client: clients.into_iter().map(given).collect(),
            consensus_group: (group != GroupTable::default()).then(|| given(group)),
            lease: None,
            tls: None,
            groups,
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(seed: u64) -> Keys {
        Keys::from_seed(&[seed as u8; 32])
    }

    fn three() -> GroupSetup {
        (1..=3).fold(GroupSetup::new(), |it, id| it.member(id, format!("host{id}:7000")))
    }

    fn signing(count: u64) -> GroupSetup {
        (1..=count).fold(GroupSetup::new(), |it, id| {
            it.signing_member(
                id,
                format!("host{id}:7000"),
                format!("host{id}:7100"),
                key(id).public(),
            )
        })
    }

    fn refusal(node: NodeSetup) -> String {
        node.build().unwrap_err().to_string()
    }

    #[test]
    fn code_and_a_file_with_the_same_keys_give_the_same_configuration() {
        let folder = tempfile::tempdir().unwrap();
        let mut text = "[node]\nid = 2\nlisten = '0.0.0.0:7000'\nadvertise = 'host2:7000'\ndata = 'data'\n[consensus_group]\nid = 9\n\
            replication_factor = 5\nelection_timeout_ms = 300\nevict_after_ms = 5000\nmax_divergence_duration_ms = 7000\n\
            sessions = 8\nleases = 16\n"
            .to_owned();
        text.extend(
            (1..=3).map(|id| format!("[[member]]\nid = {id}\naddress = 'host{id}:7000'\n")),
        );
        std::fs::write(folder.path().join("node.toml"), text).unwrap();
        let group = three().id(9).replication_factor(5).state_limits(8, 16);
        let group = group.election_timeout(Duration::from_millis(300));
        let group = group.evict_after(Duration::from_secs(5));
        let group = group.max_divergence_duration(Duration::from_secs(7));
        let node = group.node(2, folder.path().join("data")).listen("0.0.0.0:7000");
        let both = (
            ServerConfig::load(&folder.path().join("node.toml")).unwrap(),
            node.advertise("host2:7000").build().unwrap(),
        );
        let (ServerConfig::Raft(a, b), ServerConfig::Raft(c, d)) = both else { panic!("{both:?}") };
        assert_eq!((a, b), (c, d));
    }

    #[test]
    fn signing_members_make_a_group_with_raft_and_pbft() {
        let group = signing(4).holder(7, key(7).public(), "ann").operator(key(8).public());
        let node = group.request_timeout(Duration::from_secs(3)).node(2, "data").keys(key(2));
        let ServerConfig::Hybrid(config, settings) = node.build().unwrap() else { panic!() };
        assert_eq!((config.council.listen.as_str(), settings.keys), ("host2:7100", Some(key(2))));
        assert_eq!(config.council.timeout, Span::secs(3));
        assert_eq!(config.client_with(&key(7).public()), Some(config.holders[0].0));
    }

    #[test]
    fn many_groups_take_only_the_election_timeout() {
        let many = three().many_groups().election_timeout(Duration::from_secs(1));
        let ServerConfig::Cluster(config) = many.node(1, "data").build().unwrap() else { panic!() };
        assert_eq!((config.nodes.len(), config.election_timeout), (3, Span::secs(1)));
        assert!(refusal(many.node(1, "data").keys(key(1))).contains("signs nothing"));
        assert!(refusal(many.id(2).node(1, "data")).contains("has many ids"));
    }

    #[test]
    fn a_mistake_is_refused_with_the_node_and_what_to_do() {
        let refused = refusal(three().member(2, "other:7000").node(1, "data"));
        assert_eq!(
            refused,
            "the setup of node 1: a second member has id 2; give each member its own"
        );
        assert!(refusal(three().node(4, "data")).contains("give its address to `listen`"));
        assert!(refusal(three().node(1, "data").keys(key(1))).contains("only a signing member"));
        assert!(
            refusal(three().election_timeout(Duration::MAX).node(1, "data")).contains("from 20")
        );
        assert!(refusal(signing(3).node(1, "data")).contains("at least four"));
        for node in [signing(4).node(1, "data"), signing(4).node(1, "data").keys(key(2))] {
            assert!(refusal(node).contains("give `keys` the private key"));
        }
        assert!(
            refusal(signing(4).member(5, "host5:7000").node(1, "data")).contains("needs `council`")
        );
    }
}
