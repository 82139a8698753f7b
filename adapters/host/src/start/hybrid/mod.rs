//! Recovers a member of a hybrid group from its data folder: the node's replica, and the member of the council.

mod history;
mod holders;

use super::restored::First;
use crate::clock::random;
use crate::config::founders::NEEDS_SERVER;
use crate::config::hybrid::Config;
use crate::config::settings::Settings;
use crate::disk::{Disk, RealDisk};
use crate::group::council;
use crate::group::hybrid::core::GroupCore;
use crate::group::hybrid::generation::Generation;
use crate::group::hybrid::rules::Rules;
use crate::group::hybrid::{Search, StartError, seating};
use crate::service::Service;
use crate::service::rules::at_first;
use crate::signing::words::Names;
use crate::signing::{Keys, NotMine};
use crate::storage::clock_file::{ClockWatch, HeldBack};
use crate::storage::council::OpenError;
use crate::storage::platform::{Os, Platform};
use crate::storage::records::Outbox;
use crate::storage::small_value::{self, HELD_BACK, MEMBERS};
use crate::storage::steady_file;
use crate::storage::store::{self, AmongLiars, Store};
use crate::wire::address_book::{Book, Entry, Page};
use quorate::codec::Codec;
use quorate::group::Group;
use quorate::id::{EntryId, Index, Members, NodeId, Slot};
use quorate::limits::Limits;
use quorate::membership::Address;
use quorate::membership::roster::MemberId;
use quorate::time::Now;
use std::collections::BTreeMap;
use std::path::Path;

/// What was recovered from a data folder.
#[non_exhaustive]
pub struct Opened<S: Service<Command: Codec>, D: Disk = RealDisk> {
    /// The machine for the node's driver.
    pub core: GroupCore<S>,
    /// The node's disk.
    pub store: Store<D>,
    /// The node's address book.
    pub book: Book,
    /// The member of the council, and its disk.
    pub council: (council::Member<Rules<S>>, crate::storage::council::Store<D>),
    /// The configuration. Its council has the members that take part, and no others.
    pub config: Config,
    /// How often the members have changed.
    pub generation: u32,
    /// How far the group's time was held back.
    pub(crate) held_back: HeldBack,
    pub(crate) present: Generation,
}

/// Whether a node has taken part in its group before, or was entered with [`enter`].
///
/// # Errors
/// [`StartError`] if the disk fails.
pub fn has_entered(config: &Config) -> Result<bool, StartError> {
    let newest = newest_generation(&Os, config)?;
    // A node writes a later generation down only as its member. The charter decides its slot there, and the file may have another.
    Ok(newest.is_some_and(|it| it.number() > 0 || it.members().contains(config.council.me)))
}

/// Writes down that a node takes part in a generation. Call it before the node is started, or after it has stopped.
///
/// # Errors
/// [`StartError`] if the disk fails.
pub fn enter(config: &Config, generation: &Generation) -> Result<(), StartError> {
    save_generation(&Os, config, generation)
}

/// The keys of a node. Its own `[[member]]` must have the public one.
pub(crate) fn own_keys(
    platform: &impl Platform,
    config: &Config,
    settings: &Settings,
) -> Result<Keys, StartError> {
    let council = &config.council;
    let given = settings.keys.clone().or_else(|| config.keys.clone());
    let keys = given.map_or_else(|| platform.keys(&council.data.join("key")), Ok);
    let keys = keys.map_err(|it| StartError::Council(OpenError::Keys(it)))?;
    let own = council.members.iter().find(|it| it.slot == council.me.number());
    if own.and_then(|it| it.key.parse().ok()) != Some(keys.public()) {
        return Err(StartError::Council(OpenError::NotMine(NotMine)));
    }
    Ok(keys)
}

pub(crate) fn newest_generation(
    platform: &impl Platform,
    config: &Config,
) -> Result<Option<Generation>, StartError> {
    let bytes = small_value::read(platform, &config.council.data.join(MEMBERS));
    let newest = bytes.map_err(StartError::Generation)?;
    newest.map(|it| Generation::from_bytes(&it).ok_or(StartError::Record)).transpose()
}

fn save_generation(
    platform: &impl Platform,
    config: &Config,
    it: &Generation,
) -> Result<(), StartError> {
    let bytes = it.to_bytes();
    let (folder, number) = (config.council.data.join(MEMBERS), it.number().into());
    small_value::write(platform, &folder, Some(number), &bytes).map_err(StartError::Generation)
}

/// How far the group's time is behind this node's civil clock (C19). There is a record only if that clock was set, or was in doubt.
pub(crate) fn held_back(platform: &impl Platform, data: &Path) -> Result<HeldBack, StartError> {
    let read =
        small_value::read_tagged(platform, &data.join(HELD_BACK)).map_err(StartError::HeldBack)?;
    let Some((steps, bytes)) = read else { return Ok(HeldBack::default()) };
    HeldBack::from_bytes(steps.cast_signed(), &bytes).ok_or(StartError::Record)
}

/// The address book of a node, with these members. The log of such a group has no roster, and the book on the disk names
/// only the nodes that founded the group, so the others come from the configuration file.
pub(super) fn book_with(
    (members, names): (Members, &Names),
    config: &Config,
    (me, address): (MemberId, Address),
    applied: EntryId,
) -> Book {
    let ids = config.ids();
    let entry = |slot: Slot| {
        let id = ids.get(slot.position())?;
        let member = config.node.members.iter().find(|it| it.id == *id)?;
        let (node, address) = (NodeId::new(*names.0.get(slot.position())?), member.address.clone());
        let entry = Entry { node, incarnation: None, since: Index::ZERO, address, leaves: false };
        Some((slot, entry))
    };
    let entries = members.iter().filter_map(entry).collect();
    let page = Page { as_of: Index::ZERO, belong: members, members: entries };
    let mut book = Book::new((me, config.council.me, Index::ZERO), address, BTreeMap::new(), page);
    book.applied = applied;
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
    if settings.explicit_founding || config.source.has_explicit_founding() {
        return Err(StartError::Node(store::OpenError::Groups(NEEDS_SERVER.to_owned())));
    }
    let records = Outbox::Folder(config.council.data.clone());
    open_on(&Os, config, (settings.accept_copy, records), state, (now, &ClockWatch::default()))
}

/// Like [`open`], on any platform.
pub(crate) fn open_on<S: Service<Command: Codec>, P: Platform>(
    platform: &P,
    config: &Config,
    for_council: (bool, Outbox),
    state: S,
    (now, clock): (Now, &ClockWatch),
) -> Result<Opened<S, P::Disk>, StartError> {
    let is_new = history::is_new(platform, config)?;
    let has_steady_clock = steady_file::open(platform, &config.council.data, is_new)
        .map_err(|it| StartError::Council(OpenError::Folder(it.to_string())))?;
    // A new folder records the node's slot, which the group may have chosen.
    let known = newest_generation(platform, config)?;
    let entered = known.as_ref().filter(|_| is_new).map(|it| it.config::<S>(config)).transpose()?;
    let seat = entered
        .as_ref()
        .zip(known.as_ref())
        .map(|(config, it)| (config.council.me, it.since::<S>()));
    let AmongLiars { replica, store, newest } =
        store::open_among_liars(platform, (&entered.as_ref().unwrap_or(config).node, seat), state)
            .map_err(StartError::Node)?;
    let generation = match known {
        Some(generation) => generation,
        // It is written down when the group begins, so that nodes which are added to the file later do not count as founders.
        None => {
            let first = Generation::first(config);
            save_generation(platform, config, &first).map(|()| first)?
        }
    };
    let (file, seated) = (config, generation.config::<S>(config));
    if !generation.members().contains(seated.as_ref().unwrap_or(file).council.me) {
        return Err(StartError::NoMember);
    }
    let first = super::restored::read(platform, config)?
        .into_values()
        .next()
        .filter(|_| generation.number() == 0);
    let (members, limits) = (generation.members(), Limits::default());
    let rules = first
        .as_ref()
        .map_or_else(|| Ok(Rules::new(members, &limits)), |it| it.charter(members, &limits))?;
    // With rules 1 the states of the council would lack the clients.
    let has_clients = first.as_ref().is_some_and(|it| !it.clients.is_empty());
    let rules = if has_clients { rules } else { at_first(rules) };
    let is_empty = replica.raft().log().last() == EntryId::ZERO;
    let held_back = held_back(platform, &config.council.data)?;
    let group = Group::new(replica.with_reserve()).map_err(StartError::Group)?;
    let mut group = clock.start(now, held_back, group, has_steady_clock);
    if let Some(newest) = newest {
        group = group.with_snapshot(&newest);
    }
    let mut config = seated?;
    let names = Names(file.ids());
    let ids = config.ids();
    let is_member = |slot: &Slot| {
        let mut all = generation.members().iter().filter_map(|it| ids.get(it.position()));
        all.any(|it| Some(it) == names.0.get(slot.position()))
    };
    let removed = file.removed.iter().map(|it| Slot::new(it.slot));
    config.unused.extend(removed.filter(is_member).map(|slot| {
        format!(
            "`removed` has no effect until this node learns that {} was removed; if it was not, remove it with \
             `quorate council members`",
            names.of(slot)
        )
    }));
    config.unused.extend(seating::overruled(file, &config));
    let council = super::council::open_after(
        platform,
        &config.council,
        Some(generation.beginning(has_steady_clock)),
        for_council,
        config.keys.clone(),
        rules,
    );
    let mut council = council.map_err(StartError::Council)?;
    council.0.origin = first.as_ref().map(First::digest);
    let listed = council.0.council().state().charter().clients();
    holders::check(platform, &config, listed, group.replica().raft().log().start())?;
    if is_empty || is_new {
        council.0.doubt_node(is_new).map_err(|it| StartError::Council(OpenError::Folder(it.0)))?;
    }
    let (stored, members) = (store.book(), (generation.members(), &Names(config.ids())));
    let book = book_with(members, &config, (stored.me(), stored.address()), stored.applied);
    let core = GroupCore::new(group, &generation, config.ids())
        .naming_keys(&config)
        .restored(first.map(|it| it.snapshot));
    let (generation, present) = (generation.number(), generation);
    Ok(Opened { core, store, book, council, config, generation, held_back, present })
}

impl Config {
    /// The settings with which the node runs: these, and the file's `[tls]` and `max_divergence_duration_ms` where they have
    /// the default.
    ///
    /// # Errors
    /// `StartError::Settings` if the certificate cannot be read.
    pub fn complete(&self, settings: Settings) -> Result<Settings, StartError> {
        self.source
            .complete(settings)
            .map(|it| it.watched(&self.node))
            .map_err(StartError::Settings)
    }
}
impl Search {
    /// A search among all nodes in the file. `known` is the generation that this node takes part in, if it does.
    #[must_use]
    pub fn new(config: &Config, known: Option<u32>) -> Self {
        Self::beginning_at(config, known, random())
    }
}
