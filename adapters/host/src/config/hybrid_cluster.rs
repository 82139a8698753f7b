//! The configuration of a node with many groups, each with Raft and PBFT.
//!
//! It is the file of a [hybrid node](super::hybrid) with a table `[groups]`:
//!
//! ```toml
//! [groups]
//! operator = "(64 hexadecimal digits)"   # who may create groups, and add and remove nodes
//!
//! [consensus_group]                      # the settings of every group
//! bft_threshold = "lease_migration"      # or: tolerates = "byzantine"
//! replication_factor = 5                 # how many nodes have each group; 4 to 8
//!
//! [[member]]                             # as for a hybrid node, and optionally:
//! zone = "rack-1"
//! ```

use super::cluster::{NODES, read_factor, read_shared, read_zone};
use super::council::{Client, Member};
use super::hybrid::{self, as_client};
use super::{Error, File, GroupTable, Source, Tolerance, Wrong, unused, wrong};
use crate::config;
use crate::signing::PublicKey;
use crate::sorted::SortedMap;
use quorate::group::OPERATOR;
use quorate::id::{ClientId, GroupId, Slot};
use std::path::Path;
use toml::Spanned;

/// The client under whose number the operator changes the directory. The charter takes no critical command under [`OPERATOR`].
pub(crate) const CLERK: ClientId = ClientId::new(u32::MAX as u64);

/// The fewest members that tolerate a liar.
pub(crate) const LEAST: usize = 4;

/// The configuration of such a node. Its clients and its operator read the same file.
///
/// ```no_run
/// use quorate_host::config::hybrid_cluster::Config;
///
/// let config = Config::load("node1.toml".as_ref())?.expect("the file is that of such a node");
/// println!("each group has {} replicas", config.replication_factor);
/// # Ok::<(), quorate_host::config::Error>(())
/// ```
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Config {
    /// The node as a member of the directory, which is group 0.
    pub directory: hybrid::Config,
    /// How many nodes get each group, when the operator plans with this file.
    pub replication_factor: u8,
    /// Whether the file names that number. Otherwise groups that exist keep theirs.
    pub(crate) names_factor: bool,
    /// The zones that the file names, by the id of the node.
    pub(crate) zones: SortedMap<u64, String>,
}

impl Config {
    /// Reads a configuration file. `None` if it is that of another kind of node.
    ///
    /// # Errors
    /// As [`config::Config::load`].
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

    /// The configuration of a group whose seats have these addresses and keys, for the member at `me`.
    ///
    /// The id of a seat is its slot plus one. The ids of the nodes would not do: a charter's ids ascend, and a replica may move to any node.
    pub(crate) fn of_group<'a>(
        &self,
        group: GroupId,
        seats: impl Iterator<Item = ([&'a str; 2], PublicKey)>,
        me: Slot,
    ) -> hybrid::Config {
        let (mut nodes, mut members) = (Vec::new(), Vec::new());
        for (slot, ([address, council], key)) in (0..).zip(seats) {
            nodes
                .push(config::Member { id: seat_id(Slot::new(slot)), address: address.to_owned() });
            members.push(Member { slot, address: council.to_owned(), key: key.to_string() });
        }
        let (mut node, mut council) = (self.directory.node.clone(), self.directory.council.clone());
        (node.node.id, node.members, node.group.id) = (seat_id(me), nodes, group.number());
        council.clients.retain(|it| may_connect(ClientId::new(it.id)));
        council.clients.extend(members.iter().map(as_client));
        (council.me, council.group, council.members) = (me, group, members);
        let (holders, unused, removed) = (self.directory.holders.clone(), Vec::new(), Vec::new());
        hybrid::Config {
            node,
            council,
            holders,
            unused,
            removed,
            source: Source::none(),
            keys: None,
            is_seated: true,
            of_cluster: Vec::new(),
        }
    }
}

/// Whether this is a client of the file, or the operator. The other clients of a council are its members.
pub(crate) fn may_connect(client: ClientId) -> bool {
    client == OPERATOR || client < CLERK
}

/// The id under which the charter of a group lists this slot.
pub(crate) const fn seat_id(slot: Slot) -> u64 {
    (slot.number() as u64).saturating_add(1)
}

/// Moves `tolerates` and `operator` from `[groups]` to `[consensus_group]`, where a single group has them.
pub(super) fn with_shared_keys(mut file: File) -> Result<File, Wrong> {
    let Some(groups) = &mut file.groups else { return Ok(file) };
    let (span, own) = (groups.span(), groups.get_mut());
    if own.tolerates.is_some() || own.operator.is_some() {
        let shared = file
            .consensus_group
            .get_or_insert_with(|| Spanned::new(span, GroupTable::default()))
            .get_mut();
        let keys = [
            ("tolerates", &mut own.tolerates, &mut shared.tolerates),
            ("operator", &mut own.operator, &mut shared.operator),
        ];
        for (key, own, shared) in keys {
            if let Some(twice) = own.take().and_then(|it| shared.replace(it)) {
                return Err(wrong(
                    &twice,
                    format!("{key} is given in [groups] and here; keep one of them"),
                ));
            }
        }
    }
    Ok(file)
}

/// Whether the file is that of such a node. With `bft_threshold` alone, a cluster tolerates only crashes.
pub(super) fn is_meant(file: &File, data: &Path) -> Result<bool, Wrong> {
    let group =
        file.consensus_group.as_ref().filter(|_| file.groups.is_some()).map(Spanned::get_ref);
    let asks = group.is_some_and(|it| {
        it.tolerates.is_some() || it.operator.is_some() || data.join(hybrid::NODE).exists()
    });
    Ok(asks && Tolerance::of(file, data)? == Tolerance::Liars)
}

pub(super) fn read(
    mut node: config::Config,
    file: &File,
    source: Source,
) -> Result<Option<Config>, Wrong> {
    let Some(groups) = &file.groups else { return Ok(None) };
    if !is_meant(file, &node.node.data)? {
        return Ok(None);
    }
    if super::tolerance::is_plain(&node.node.data) {
        let why = "the data folder was founded by nodes that tolerate only crashes; write `tolerates = \"crash\"`, or found a new \
                   cluster with empty data folders";
        return Err(wrong(groups, why));
    }
    let timeout = read_shared(file, groups.get_ref())?;
    let named = read_factor(file)?;
    let factor = named.unwrap_or(LEAST as u8);
    node.group.heartbeat_timeout_ms = timeout.or(node.group.heartbeat_timeout_ms);
    (node.group.id, node.group.replication_factor, node.group.evict_after_ms) = (0, None, None);
    let Some(mut directory) = hybrid::read(node, file, source)? else { return Ok(None) };
    if usize::from(factor) < LEAST {
        return Err(wrong(
            groups,
            format!(
                "replication_factor is {factor}, which tolerates no liar; give one from {LEAST} to {NODES}"
            ),
        ));
    }
    if let Some(table) = file.client.iter().find(|it| *it.get_ref().id.get_ref() == CLERK.number())
    {
        return Err(wrong(
            table,
            format!("in a cluster, client {CLERK} is the operator; give a lower id"),
        ));
    }
    let clients = &mut directory.council.clients;
    let Some(operator) = clients.iter().find(|it| it.id == OPERATOR.number()) else {
        let why = "only the operator creates groups where nodes may lie; add `operator`, the public key that `quorate council key` prints";
        return Err(wrong(groups, why));
    };
    clients.push(Client { id: CLERK.number(), key: operator.key.clone() });
    directory.unused = unused::in_hybrid_cluster(file);
    let zone = |it: &Spanned<super::MemberTable>| {
        let (id, zone) = (*it.get_ref().id.get_ref(), it.get_ref().zone.as_ref()?);
        Some(read_zone(zone).map(|zone| (id, zone)))
    };
    let zones = file.member.iter().filter_map(zone).collect::<Result<_, _>>()?;
    Ok(Some(Config { directory, replication_factor: factor, names_factor: named.is_some(), zones }))
}
