//! What a node starts with, from its configuration and its data folder: its membership, its address book and its replica's settings.

use super::error::{OpenError, UNRESOLVED};
use crate::config::{Config, LAN_MS, Member, NodeConfig};
use crate::disk::Disk;
use crate::disk::folder::{Folder, Membership};
use crate::wire::address_book::{self, Book, Entry, HostNames, Page};
use quorate::id::{EntryId, Incarnation, Index, Members, NodeId, Slot};
use quorate::limits::Limits;
use quorate::membership::Address;
use quorate::membership::roster::{self, MemberId};
use quorate::time::Span;
use quorate::{hlc, raft, replica};
use std::net::{Ipv4Addr, ToSocketAddrs};

/// The node's membership in its group. That of a founder is written into its data folder at the first start:
/// its slot is its place among the members of the configuration file, in the order of their ids. A charter may have given it
/// another `seat`, since that log entry.
pub(super) fn membership_of<D: Disk>(
    config: &Config,
    folder: &mut Folder<D>,
    seat: Option<(Slot, Index)>,
) -> Result<Membership, OpenError> {
    let ids = config.member_ids();
    if let (None, Some(place)) =
        (folder.membership(), ids.iter().position(|id| *id == config.node.id))
    {
        let membership = Membership {
            slot: seat.map_or(u8::try_from(place).unwrap_or(u8::MAX), |it| it.0.number()),
            since: seat.map_or(0, |it| it.1.number()),
            founders: Members::first(ids.len()).bits(),
            replication_factor: config.group.replication_factor.unwrap_or(u32::MAX),
            heartbeat_timeout_ms: config.group.heartbeat_timeout_ms.unwrap_or(LAN_MS),
        };
        folder.set_membership(membership).map_err(OpenError::Folder)?;
    }
    folder.membership().ok_or(OpenError::NotJoined)
}

/// The address at which others reach a node, as a socket address. Members try it after the node's host name.
///
/// # Errors
/// [`OpenError::Address`].
pub fn address_of(node: &NodeConfig) -> Result<Address, OpenError> {
    let text = node.advertise.as_ref().unwrap_or(&node.listen);
    let sockets = text.to_socket_addrs();
    let unknown = |why: String| OpenError::Address(format!("{UNRESOLVED} {text}: {why}"));
    let socket = sockets.map_err(|error| unknown(error.to_string()))?.next();
    let socket = socket.ok_or_else(|| unknown("it has no address; give another".to_owned()))?;
    if socket.ip().is_unspecified() {
        let what = format!(
            "{text} stands for every address of this machine, so others cannot connect to it; give them one in [node]: advertise = \"HOST:PORT\""
        );
        return Err(OpenError::Address(what));
    }
    Ok(address_book::address_of(socket))
}

/// The same for a node that starts. A name server may list a container only once it is ready, so a node that `has_run` does without
/// its own name. Its introductions replace the loopback address by that of their connection.
pub(crate) fn address_at_start(node: &NodeConfig, has_run: bool) -> Result<Address, OpenError> {
    let port = node.advertise.as_ref().and_then(|it| it.rsplit_once(':')?.1.parse::<u16>().ok());
    match (address_of(node), port) {
        (Err(OpenError::Address(why)), Some(port)) if has_run && why.starts_with(UNRESOLVED) => {
            Ok(address_book::address_of((Ipv4Addr::LOCALHOST, port).into()))
        }
        (found, _) => found,
    }
}

/// The address book at the start of a node.
pub(super) fn book_of<D: Disk>(
    config: &Config,
    folder: &Folder<D>,
    membership: Membership,
    address: Address,
    kept: Option<Vec<u8>>,
) -> Book {
    let me = MemberId {
        node: NodeId::new(config.node.id),
        incarnation: Incarnation::new(folder.incarnation()),
    };
    let mut founders = config.members.clone();
    founders.sort_by_key(|member| member.id);
    let entry = |member: &Member| Entry {
        node: NodeId::new(member.id),
        incarnation: None,
        since: Index::ZERO,
        address: member.address.clone(),
        leaves: false,
    };
    let given = founders.iter().map(|it| (NodeId::new(it.id), it.address.clone())).collect();
    let founded = || Page {
        as_of: Index::ZERO,
        belong: Members::from_bits(membership.founders),
        members: (0..).map(Slot::new).zip(founders.iter().map(entry)).collect(),
    };
    let kept = kept.as_deref().and_then(|bytes| postcard::take_from_bytes(bytes).ok());
    let (page, rest) = kept.unwrap_or_else(|| (founded(), &[]));
    let me = (me, Slot::new(membership.slot), Index::new(membership.since));
    let mut book = Book::new(me, address, given, page);
    let (applied, names) = postcard::take_from_bytes(rest).unwrap_or((EntryId::ZERO, &[]));
    let listed = founders.iter().find(|it| it.id == config.node.id).map(|it| &it.address);
    let own = config.node.advertise.as_ref().or(listed).unwrap_or(&config.node.listen);
    (book.applied, book.names) = (applied, HostNames::new(book.me(), own));
    book.learn_names(names);
    book
}

/// The configuration of the replica. Settings that the file omits are those that the node received when it
/// joined.
pub(crate) fn replica_config(
    config: &Config,
    membership: Membership,
    limits: Limits,
    seed: u64,
) -> replica::Config {
    let timeout = config.group.heartbeat_timeout_ms.unwrap_or(membership.heartbeat_timeout_ms);
    let election_timeout = Span::millis(timeout);
    let wanted = config.group.replication_factor.unwrap_or(membership.replication_factor);
    replica::Config {
        raft: raft::Config {
            me: Slot::new(membership.slot),
            voters: Members::from_bits(membership.founders),
            since: Index::new(membership.since),
            boot: 0,
            seed,
            election_timeout,
            heartbeat: election_timeout.divided(5),
            clock_drift: None,
            promotion_lag: Some(limits.batch as u32),
            rests: false,
            limits,
        },
        clock: hlc::Config::default(),
        roster: roster::Config {
            replication_factor: wanted,
            evict_after: config.group.evict_after_ms.map(Span::millis),
            ..roster::Config::default()
        },
    }
}
