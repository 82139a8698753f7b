//! A member of a group that tolerates lying members, without its sockets and threads: the node that every group has, and
//! beside it a member of the [council] that governs its log. See [`quorate::group`] for the protocol.
//!
//! A runtime uses it in this order:
//!
//! 1. [`open`] recovers the node and the member of the council from the data folder.
//! 2. The runtime connects the members with authenticated connections, as it does for councils. All packets between two
//!    members go over one connection, in a [`Packet`]. [`Packet::Council`] goes through
//!    [`council::Member::sift`] and [`council::check`] to [`Member::hear`], everything else to [`Member::receive`].
//! 3. Clients of normal commands connect as in every group: their requests are events for [`Member::turn`].
//! 4. The runtime performs the [`Effect`]s, and what the node puts on its [`Wires`](crate::work::Wires).
//!
//! When the members of the group change, the node stops with [`MEMBERS_CHANGED`], and must be started again. A runtime also
//! lets a [`Search`] ask other nodes from time to time, in case this node has missed a change.
//!
//! [`EventLoop`] does the last three steps, except for the sockets, timers and threads, which are the runtime's.

mod chunks;
mod config;
mod core;
mod event_loop;
mod generation;
mod held_back;
mod history;
mod holders;
mod listing;
mod member;
mod pauses;
mod reads;
mod record;
mod rules;
pub(crate) mod words;

pub use config::Config;
pub use core::{GroupCore, GroupHolder};
pub use event_loop::{Channels, Event, EventLoop, PacketRewriter};
pub(crate) use generation::is_generation_of;
pub use generation::{Generation, MEMBERS_CHANGED, Present, Search, council_of, present_council};
pub use member::{Effect, Member, Packet};
pub use reads::Certified;
pub use rules::{Decided, Epoch, Rules};

use crate::book::{Book, Entry, Page};
use crate::council;
use crate::protocol::Service;
use crate::settings::Settings;
use crate::snapshot;
use crate::store::{self, AmongLiars, OpenError, Store};
use generation::Generations;
use held_back::HeldBack;
use quorate::codec::Codec;
use quorate::group::Group;
use quorate::id::{ClientId, EntryId, Index, Members, NodeId, Slot};
use quorate::lease::Name;
use quorate::limits::Limits;
use quorate::time::Now;
use std::collections::BTreeMap;
use std::fmt;
use std::path::PathBuf;
use words::{Names, REPLACE, with_own_advice};

/// The subfolder of the data folder that has the node's log.
pub(crate) const NODE: &str = "node";

/// Why a member cannot start.
#[derive(Debug)]
#[non_exhaustive]
pub enum StartError {
    /// The node's log or data folder cannot be used.
    Node(OpenError),
    /// The council's keys, log or data folder cannot be used.
    Council(council::OpenError),
    /// The configuration does not suit such a group.
    Group(quorate::group::ConfigError),
    /// The folder that says who the members are cannot be used.
    Generation(snapshot::Error),
    /// That folder was written by another program or version.
    Record,
    /// These members are not in the configuration file.
    Members(Members),
    /// The members have changed, and this node is not one of them.
    NoMember,
    /// The certificate that the configuration file names cannot be used.
    Settings(crate::config::Error),
    /// This member is removed in the configuration file and has no key there, but the node has not learned of the removal.
    Removed(NodeId),
    /// The council's data show that the node has run, but this folder, which had the node's log, has no data.
    LostLog(PathBuf),
    /// The record of the clients' holders cannot be used.
    Holders(snapshot::Error),
    /// The record of how far the group's time is held back cannot be used.
    HeldBack(snapshot::Error),
    /// This client has spoken for this holder or for none, and the configuration file says otherwise.
    OtherHolder(ClientId, Option<Name>),
}

impl fmt::Display for StartError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Node(error) => f.write_str(&with_own_advice(error)),
            Self::Council(error @ council::OpenError::NotMine(_)) => {
                write!(f, "{error}; compare `key` of its [[member]] with the key in `council/key`. If its data were lost, {REPLACE}")
            }
            Self::Council(error) => error.fmt(f),
            Self::Settings(error) => error.fmt(f),
            Self::Group(error) => error.fmt(f),
            Self::Generation(error) => write!(f, "the list of members: {error}"),
            Self::Record => f.write_str("a record in the folder `council` is of another program or version"),
            Self::Members(_) => f.write_str(
                "the group has members that the file does not list; add each [[member]] that the files of the other nodes have, \
                 also those of removed nodes",
            ),
            Self::Removed(node) => write!(
                f,
                "node {node} has `removed = true` in the file, but this node has not learned of the removal yet; put `council` \
                 and `key` back into that [[member]] until it has logged that the members have changed"
            ),
            Self::LostLog(folder) => write!(
                f,
                "this node has run before, but its data in {} are missing, so it no longer knows what it promised to its group; \
                 put that folder back if it was moved. If its data were lost, {REPLACE}",
                folder.display()
            ),
            Self::Holders(error) => write!(f, "the record of the clients' holders: {error}"),
            Self::HeldBack(error) => write!(f, "the record of the group's time: {error}"),
            Self::OtherHolder(client, holder) => write!(
                f,
                "client {} has had {}, and the log must be applied as it was; put that back into its [[client]], and change or \
                 remove the client with `quorate council client`. If it has never sent a command, delete the folder \
                 `council/{}` instead",
                client.number(),
                listing::holder_words(*holder),
                holders::FOLDER
            ),
            Self::NoMember => f.write_str(
                "this node is no member of the group; add it with `quorate council members`, then start it with --join",
            ),
        }
    }
}

impl std::error::Error for StartError {}

/// What was recovered from a data folder.
#[non_exhaustive]
pub struct Opened<S: Service<Command: Codec>> {
    /// The machine for the node's driver.
    pub core: GroupCore<S>,
    /// The node's disk.
    pub store: Store,
    /// The node's address book.
    pub book: Book,
    /// The member of the council, and its disk.
    pub council: (council::Member<Rules<S>>, council::Store),
    /// The configuration. Its council has the members that take part, and no others.
    pub config: Config,
    /// How often the members have changed.
    pub generation: u32,
}

/// Whether a node has taken part in its group before, or was entered with [`enter`].
///
/// # Errors
/// [`StartError`] if the disk fails.
pub fn has_entered(config: &Config) -> Result<bool, StartError> {
    let newest = Generations::open(&config.council.data)?.newest()?;
    Ok(newest.is_some_and(|it| it.members().contains(config.council.me)))
}

/// Writes down that a node takes part in a generation. Call it before the node is started, or after it has stopped.
///
/// # Errors
/// [`StartError`] if the disk fails.
pub fn enter(config: &Config, generation: &Generation) -> Result<(), StartError> {
    Generations::open(&config.council.data)?.save(generation)
}

/// The address book of a node, with these members. The log of such a group has no roster, and the book on the disk names
/// only the nodes that founded the group, so the others come from the configuration file.
fn book_with(members: Members, config: &Config, stored: &Book) -> Book {
    let ids = config.node.member_ids();
    let entry = |slot: Slot| {
        let id = ids.get(slot.position())?;
        let member = config.node.members.iter().find(|it| it.id == *id)?;
        let (node, address) = (NodeId::new(*id), member.address.clone());
        let entry = Entry { node, incarnation: None, since: Index::ZERO, address, leaves: false };
        Some((slot, entry))
    };
    let entries = members.iter().filter_map(entry).collect();
    let page = Page { as_of: Index::ZERO, belong: members, members: entries };
    let me = (stored.me(), stored.slot(), Index::ZERO);
    let mut book = Book::new(me, stored.address(), BTreeMap::new(), page);
    book.applied = stored.applied;
    book
}

/// Recovers a member from its data folder, or creates one there.
///
/// # Errors
/// [`StartError`].
pub fn open<S: Service<Command: Codec>>(
    config: &Config,
    state: S,
    now: Now,
) -> Result<Opened<S>, StartError> {
    open_with(config, &Settings::default(), state, now)
}

/// Like [`open`], with [`Settings::accept_copy`].
///
/// # Errors
/// As [`open`].
pub fn open_with<S: Service<Command: Codec>>(
    config: &Config,
    settings: &Settings,
    state: S,
    now: Now,
) -> Result<Opened<S>, StartError> {
    let mark = history::check(config)?;
    let AmongLiars { replica, store, newest } =
        store::open_among_liars(&config.node, state, now).map_err(StartError::Node)?;
    let generation = Generations::open(&config.council.data)?.newest_or_first(config)?;
    if !generation.members().contains(config.council.me) {
        return Err(StartError::NoMember);
    }
    let rules = Rules::new(generation.members(), &Limits::default());
    let is_empty = replica.raft().log().last() == EntryId::ZERO;
    let held_back = HeldBack::new(&config.council.data).read()?;
    let group = Group::new(replica).map_err(StartError::Group)?;
    let mut group = group.with_time_held_back(now, held_back);
    if let Some(newest) = newest {
        group = group.with_snapshot(&newest);
    }
    let council = council_of(config, generation.number(), generation.members())?;
    let mut config = config.clone();
    config.council = council;
    let names = Names(config.node.member_ids());
    let removed = config.removed.iter().map(|it| Slot::new(it.slot));
    config.unused.extend(removed.filter(|it| generation.members().contains(*it)).map(|slot| {
        format!(
            "`removed` has no effect until this node learns that {} was removed; if it was not, remove it with \
             `quorate council members`",
            names.of(slot)
        )
    }));
    let council =
        council::open_after(&config.council, generation.beginning(), settings.accept_copy, rules);
    let mut council = council.map_err(StartError::Council)?;
    let listed = council.0.council().state().charter().clients();
    holders::check(&config, listed, group.replica().raft().log().start())?;
    if is_empty || mark.is_some() {
        council.0.doubt_node(mark).map_err(history::failed)?;
    }
    let book = book_with(generation.members(), &config, store.book());
    let core = GroupCore::new(group, &generation, config.node.member_ids());
    let generation = generation.number();
    Ok(Opened { core, store, book, council, config, generation })
}
