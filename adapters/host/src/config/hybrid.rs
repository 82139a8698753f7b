//! The configuration of a node whose group tolerates lying members.
//!
//! ```toml
//! [node]
//! id = 1
//! listen = "127.0.0.1:7001"      # for clients of normal commands, as in every group
//! data = "data/1"                # the member's key is in it: `quorate council key data/1/council/key`
//!
//! [consensus_group]
//! tolerates = "byzantine"        # a new group needs only one of these two keys
//! bft_threshold = "lease_migration"
//! operator = "(64 hexadecimal digits)"   # optional: who may change the members and the clients
//!
//! [[member]]                     # at least four
//! id = 1
//! address = "127.0.0.1:7001"
//! council = "127.0.0.1:7101"     # for the other members, and for clients of critical commands
//! key = "(64 hexadecimal digits)"
//! removed = false                # true for a member that has left: its table keeps the places of the others
//!
//! [[client]]                     # a client of critical commands
//! id = 1                         # below 4294967296
//! key = "(64 hexadecimal digits)"
//! holder = "ann"                 # the lease holder for which it speaks
//! ```

use super::council::{Client, Config as CouncilConfig, Member, check_key};
use super::{Error, File, Source, Tolerance, read_address, unused, wrong};
use crate::config;
use crate::signing::words::Names;
use crate::signing::{Keys, PublicKey};
use crate::wire::address_book::is_name;
use quorate::group::{OPERATOR, client_of};
use quorate::id::{ClientId, GroupId, Slot};
use quorate::lease::Name;
use quorate::time::Span;
use std::net::SocketAddr;
use std::path::Path;

/// The window of the council. A quarter of it, one position, is the interval of its checkpoints, as a group requires
/// ([`quorate::group::council_interval`]).
const WINDOW: u32 = quorate::__private::council::SHORT_WINDOW;
/// The clients of critical commands have numbers below this one.
const CLIENTS: u64 = 1 << 32;

/// The configuration of such a node.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Config {
    /// The node, as in every group.
    pub node: config::Config,
    /// The council. Its clients include its members.
    pub council: CouncilConfig,
    /// The lease holders for which clients speak.
    pub holders: Vec<(ClientId, Name)>,
    /// The keys of the file that have no effect on such a node, in lines that say why. The node logs them, and shows them in
    /// its status.
    pub unused: Vec<String>,
    /// The removed members whose tables still have `council` and `key`. They count until this node has learned of the removal.
    pub(crate) removed: Vec<Member>,
    /// The clients that come from the directory of a cluster and not from the file, in rising order.
    pub(crate) of_cluster: Vec<ClientId>,
    pub(crate) source: Source,
    /// The node's key, if it is in no file.
    pub(crate) keys: Option<Keys>,
    /// Whether `node.members` has the charter's seats, in the order of their slots.
    pub(crate) is_seated: bool,
}

impl Config {
    /// Reads a configuration file. `None` if the group tolerates only crashes.
    ///
    /// Without `tolerates`, a group tolerates lying members if the file has `bft_threshold` and the keys of at least four
    /// members, unless the node's data folder was founded otherwise.
    ///
    /// # Errors
    /// [`Error`], as [`config::Config::load`].
    pub fn load(path: &Path) -> Result<Option<Self>, Error> {
        config::load_with(path, Self::parse)
    }

    /// Reads a configuration from `text`, as [`config::Config::parse`] does.
    ///
    /// # Errors
    /// As [`load`](Self::load).
    pub fn parse(file: &str, text: &str, folder: &Path) -> Result<Option<Self>, Error> {
        config::parse_with(file, text, folder, |node, tables, text| {
            read(node, tables, Source::new(file, text, folder))
        })
    }

    /// The same configuration for a node that takes no changes without a quorum. It names the keys that have no effect then.
    #[must_use]
    pub fn without_merging(mut self) -> Self {
        self.unused.extend(self.source.tables().as_ref().and_then(unused::without_merging));
        self
    }

    /// The id of the node at each slot. They ascend until a seat is given again.
    pub(crate) fn ids(&self) -> Vec<u64> {
        if self.is_seated {
            self.node.members.iter().map(|it| it.id).collect()
        } else {
            self.node.member_ids()
        }
    }

    /// The clients of critical commands, with their keys.
    pub(crate) fn clients(&self) -> impl Iterator<Item = (ClientId, PublicKey)> {
        let clients = self.council.clients.iter().filter(|it| it.id < CLIENTS);
        clients.filter_map(|it| Some((ClientId::new(it.id), it.key.parse().ok()?)))
    }

    pub(crate) fn holder_of(&self, client: ClientId) -> Option<Name> {
        self.holders.iter().find(|it| it.0 == client).map(|it| it.1)
    }

    /// The client of critical commands that has this key. A member is no such client.
    #[must_use]
    pub fn client_with(&self, key: &PublicKey) -> Option<ClientId> {
        self.clients().find(|it| it.1 == *key).map(|it| it.0)
    }
}

/// Members send their decrees as clients of the council.
pub(crate) fn as_client(member: &Member) -> Client {
    Client { id: client_of(Slot::new(member.slot)).number(), key: member.key.clone() }
}

fn read_key(key: &toml::Spanned<String>) -> Result<String, config::Wrong> {
    check_key(key.get_ref()).map_err(|what| wrong(key, what))?;
    Ok(key.get_ref().clone())
}

/// Where the council listens if both ports have one host name, and the first listens on all addresses. On its own machine a name
/// often stands for loopback.
fn beside_first_port(config: &config::Config, council: &str) -> Option<String> {
    let (host, port) = council.rsplit_once(':').filter(|_| is_name(council))?;
    let first = config.members.iter().find(|it| it.id == config.node.id)?;
    let mut listen: SocketAddr = config.node.listen.parse().ok()?;
    listen.set_port(port.parse().ok()?);
    (listen.ip().is_unspecified() && first.address.rsplit_once(':')?.0 == host)
        .then(|| listen.to_string())
}

pub(super) fn read(
    mut node: config::Config,
    file: &File,
    source: Source,
) -> Result<Option<Config>, config::Wrong> {
    if Tolerance::of(file, &node.node.data)? != Tolerance::Liars {
        return Ok(None);
    }
    super::read_lease::refuse(file)?;
    let ids = node.member_ids();
    let slot_of = |id: u64| ids.iter().position(|it| *it == id).unwrap_or_default() as u8;
    let (mut members, mut removed) = (Vec::new(), Vec::new());
    for table in &file.member {
        let member = table.get_ref();
        if member.removed && *member.id.get_ref() == node.node.id {
            let what = format!(
                "node {} has `removed = true` in its own file; a removed node is not started again, and a member must not have that line",
                node.node.id
            );
            return Err(wrong(table, what));
        }
        let slot = slot_of(*member.id.get_ref());
        if member.removed {
            let address = member.council.as_ref().and_then(|it| read_address(it).ok());
            let key = member.key.as_ref().and_then(|it| read_key(it).ok());
            removed.extend(address.zip(key).map(|(address, key)| Member { slot, address, key }));
            continue;
        }
        let (Some(council), Some(key)) = (&member.council, &member.key) else {
            let what = "a member of a Byzantine-tolerant group needs `council`, its address for the other members, \
                        and `key`, its public key; add them";
            return Err(wrong(table, what));
        };
        members.push(Member { slot, address: read_address(council)?, key: read_key(key)? });
    }
    let (mut clients, mut holders) = (Vec::new(), Vec::new());
    for table in &file.client {
        let client = table.get_ref();
        let id = *client.id.get_ref();
        if !(1..CLIENTS).contains(&id) {
            let what =
                format!("a client has id {id}; give one from 1 to {}", CLIENTS.saturating_sub(1));
            return Err(wrong(&client.id, what));
        }
        if let Some(holder) = &client.holder {
            let name = crate::service::names::fit(holder.get_ref())
                .map_err(|error| wrong(holder, error.to_string()))?;
            holders.push((ClientId::new(id), name));
        }
        clients.push(Client { id, key: read_key(&client.key)? });
    }
    clients.extend(members.iter().map(as_client));
    let group = file.consensus_group.as_ref().map(toml::Spanned::get_ref);
    // A critical request waits in the council for up to four round trips.
    let preset = group.and_then(|it| it.preset.as_ref()).and(node.group.heartbeat_timeout_ms);
    let usual = preset.map_or(0, |it| it.saturating_mul(3)).max(1_000);
    let timeout =
        group.and_then(|it| it.request_timeout_ms.as_ref()).map_or(usual, |it| *it.get_ref());
    if let Some(operator) = group.and_then(|it| it.operator.as_ref()) {
        clients.push(Client { id: OPERATOR.number(), key: read_key(operator)? });
    }
    let timeout = Span::millis(timeout);
    let me = slot_of(node.node.id);
    let own = members.iter().find(|it| it.slot == me).map_or("", |it| &it.address);
    let listen = match &file.node.get_ref().council_listen {
        Some(given) => read_address(given)?,
        None => beside_first_port(&node, own).unwrap_or_else(|| own.to_owned()),
    };
    let unused = unused::among_liars(file, &node.node.data);
    let data = node.node.data.join("council");
    node.node.data.push(NODE);
    let council = CouncilConfig {
        me: Slot::new(me),
        listen,
        data,
        group: GroupId::new(node.group.id),
        members,
        clients,
        timeout,
        turn: Some(timeout.times(60)),
        depth: 8,
        window: WINDOW,
    };
    // A successor may have the address of the member that it replaces.
    let mut after = council.clone();
    let own_first = node.members.iter().find(|it| it.id == node.node.id).map(|it| &it.address);
    let is_at_own = |slot: u8| {
        let id = ids.get(usize::from(slot));
        node.members.iter().any(|it| Some(&it.id) == id && Some(&it.address) == own_first)
    };
    after.members.retain(|it| it.slot >= me || !is_at_own(it.slot));
    if let Err(error) = after.check() {
        let table = file.member.first();
        return Err(table.map_or_else(
            || {
                config::Wrong::at_start(
                    "a Byzantine-tolerant group has at least four members; list them",
                )
            },
            |table| wrong(table, Names(ids).in_line(&error.0)),
        ));
    }
    Ok(Some(Config {
        node,
        council,
        holders,
        unused,
        removed,
        source,
        keys: None,
        is_seated: false,
        of_cluster: Vec::new(),
    }))
}

/// The subfolder of the data folder that has the node's log.
pub(crate) const NODE: &str = "node";
