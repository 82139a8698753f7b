//! A replica's disk: the data folder, the write-ahead log and the snapshots in it.
//!
//! [`open`] recovers a replica from the folder, or creates one there. From then on:
//!
//! 1. The host passes [`Task`]s to [`Store::perform`], in the order in which the replica output them.
//! 2. `perform` returns a [`Done`] for what has become durable, and the host passes that to the replica.
//!
//! One job of the server does this at a time. Tasks that wait together become durable with one
//! sync. The same jobs save snapshots, and log writes wait for that: a write after a snapshot may depend
//! on it, and there is only one in tens of thousands of entries. Another job fills the log's next file
//! with zeros, through [`Store::ahead`], because that would delay writes more often.

use super::backup::positions;
use super::files;
use super::platform::{Os, Platform};
use crate::clock::random;
use crate::config::settings::Settings;
use crate::config::{Config, LAN_MS, Member, NodeConfig, Source, unused};
use crate::disk::folder::{self, Folder, Identity, Membership, StateLimits};
use crate::disk::log::{self, Log, Options};
use crate::disk::snapshot::{self, Snapshots};
use crate::disk::{Disk, RealDisk, origin};
use crate::logging::{Level, Line};
use crate::observer::recording::{Head, Recorder};
use crate::observer::{Durations, readable};
use crate::service::{Service, rules};
use crate::wire::address_book::{self, Book, Entry, Page};
use crate::wire::protocol::LogWrite;
use quorate::hlc;
use quorate::id::{EntryId, Incarnation, Index, Members, NodeId, Slot};
use quorate::limits::Limits;
use quorate::membership::Address;
use quorate::membership::roster::{self, MemberId};
use quorate::raft::{self, Receipt, Snapshot, Write};
use quorate::replica::{self, RecoverError, Replica};
use quorate::time::{Now, Span};
use serde::de::DeserializeOwned;
use std::fmt;
use std::net::ToSocketAddrs;
use std::path::{Path, PathBuf};
use std::sync::Arc;

/// The first words of an [`OpenError::Address`] whose name may be resolved later.
pub(crate) const UNRESOLVED: &str = "cannot find";

/// Work for the disk.
#[derive(Debug)]
pub enum Task {
    /// Append a record to the log, or replace the log by it.
    Write {
        /// What to report to the replica once the record is durable.
        receipt: Receipt,
        /// The record.
        record: Vec<u8>,
        /// Whether the record is a full image, so that nothing before it is needed any more.
        rebase: bool,
    },
    /// Save a snapshot.
    Snapshot {
        /// Its identity.
        snapshot: Snapshot,
        /// Its bytes.
        bytes: Vec<u8>,
    },
    /// Save the addresses of the members, as hints for the next start.
    Members(Vec<u8>),
}

/// What has become durable.
#[derive(Clone, Copy, Debug)]
pub enum Done {
    /// This write and all before it are durable.
    Persisted(Receipt),
    /// This snapshot is durable.
    Stored(Snapshot),
}

/// Why a replica could not be recovered. Nothing on the disk was changed.
#[derive(Debug)]
#[non_exhaustive]
pub enum OpenError {
    /// The data folder belongs to another node, or another process uses it.
    Folder(folder::Error),
    /// The log is damaged, or the disk failed.
    Log(log::Error),
    /// A snapshot is damaged, or the disk failed.
    Snapshot(snapshot::Error),
    /// A record of the log has the right checksum but cannot be decoded: another program wrote it.
    Record,
    /// The log and the snapshot contradict each other or the configuration.
    Recover(RecoverError),
    /// The node is no founder of the group and has not joined it.
    NotJoined,
    /// The node's own address cannot be resolved, or others cannot connect to it.
    Address(String),
    /// The changes that the node has taken without a quorum cannot be read.
    Aside(crate::storage::divergence::OpenError),
    /// The data of a node with many groups is damaged, or another node has refused it. The text says what to do.
    Groups(String),
    /// The node's database cannot be used.
    Database(crate::service::database::Error),
    /// The clock is behind the newest entry of the log.
    Clock {
        /// By how much.
        behind: Span,
    },
    /// The group was restored, recovered or first started by a clock that was ahead of the present one, and has given no token yet.
    Positions {
        /// The data folder.
        folder: PathBuf,
        /// By how much.
        ahead: Span,
    },
}

impl fmt::Display for OpenError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Folder(error) => error.fmt(f),
            Self::Log(error @ (log::Error::Missing { .. } | log::Error::Corrupt { .. })) => {
                write!(f, "{error}: {}", folder::REPLACE)
            }
            Self::Log(error) => error.fmt(f),
            Self::Snapshot(error @ snapshot::Error::Corrupt { .. }) => {
                write!(f, "{error}: {}", folder::REPLACE)
            }
            Self::Snapshot(error) => error.fmt(f),
            Self::Record => f.write_str("the log holds records of another program or version"),
            Self::Recover(error @ RecoverError::SnapshotMissing { .. }) => {
                write!(f, "{error}: {}", folder::REPLACE)
            }
            Self::Recover(error @ RecoverError::Snapshot) => write!(
                f,
                "{error}; if the type of the state has changed, start the program that wrote this data folder"
            ),
            Self::Recover(error) => error.fmt(f),
            Self::NotJoined => f.write_str(
                "the node is not among the members of its configuration file and has not joined yet; \
                 name a member to join through (serve --join HOST:PORT)",
            ),
            Self::Address(what) | Self::Groups(what) => f.write_str(what),
            Self::Aside(error) => error.fmt(f),
            Self::Database(error) => write!(f, "cannot open the database: {error}"),
            Self::Clock { behind } => write!(
                f,
                "the clock is {} ms behind the newest entry of the log; set it right and start again",
                behind.as_millis()
            ),
            Self::Positions { folder, ahead } => write!(
                f,
                "{} was restored, recovered or first started by a clock that was at least {} ahead of the present one, so a later restore would \
                 give lower fencing tokens; set the clock right if it is wrong now. Otherwise restore again into an empty folder, or \
                 recover again with the content of the subfolder before-N",
                folder.display(),
                readable(*ahead)
            ),
        }
    }
}

impl std::error::Error for OpenError {}

/// The log and the snapshots of a replica, open for writing.
pub struct Store<D: Disk = RealDisk> {
    pub(crate) log: Log<D>,
    snapshots: Snapshots<D>,
    book: Book,
    /// Holds the lock on the folder for as long as the store exists.
    folder: Folder<D>,
    /// Whether a snapshot replaces the older ones only once the log begins there. Otherwise it does at once.
    has_uncertified: bool,
    pub(crate) syncs: Arc<Durations>,
}

impl<D: Disk> fmt::Debug for Store<D> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Store(boot {})", self.log.boots())
    }
}

/// The disks of a node's data folder, and the settings that a simulator chooses for a run.
#[derive(Debug)]
pub struct Disks<D: Disk> {
    /// The data folder itself.
    pub folder: Folder<D>,
    /// The subfolder with the log.
    pub log: D,
    /// The subfolder with the snapshots.
    pub snapshots: D,
    /// The settings of the log.
    pub options: Options,
    /// The limits of the replica.
    pub limits: Limits,
    /// The seed from which the replica draws its election timeouts. It must differ between nodes.
    pub seed: u64,
}

/// Prepares the log's next file on another thread than the one that writes.
#[derive(Debug)]
pub struct Ahead(RealDisk);

impl Ahead {
    /// Creates that file if it does not exist. Call this about once a second, and drop this value before the
    /// [`Store`], which holds the lock on the folder.
    ///
    /// # Errors
    /// [`DiskFailed`]. Do not call it again then: on a full disk another attempt would take the space that
    /// the log and the snapshots need. Without a prepared file the log is as safe, but some writes are slow.
    pub fn prepare(&self) -> Result<(), DiskFailed> {
        log::prepare(&self.0, &Options::default()).map_err(|error| DiskFailed(error.to_string()))
    }
}

/// Why the disk failed, in one line. The store must not be used any more.
#[derive(Debug)]
pub struct DiskFailed(pub String);

impl fmt::Display for DiskFailed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl std::error::Error for DiskFailed {}

/// Recovers a node's replica from its data folder, or creates one there. Logs the keys of its file that have no effect on a node
/// without [`Settings`].
///
/// # Errors
/// [`OpenError`]; nothing on the disk was changed.
pub fn open<S: Service>(
    config: &Config,
    state: S,
    now: Now,
) -> Result<(Replica<S>, Store), OpenError> {
    open_recorded(config, state, now, None)
}

/// Like [`open`], and begins a recording of this run of the node.
///
/// # Errors
/// As [`open`].
pub fn open_recorded<S: Service>(
    config: &Config,
    state: S,
    now: Now,
    recorder: Option<&mut Recorder>,
) -> Result<(Replica<S>, Store), OpenError> {
    if let Some(file) = Source::of(config).and_then(|it| it.tables()) {
        let lines = unused::in_plain_group(&file, &config.node.data);
        for line in lines.into_iter().chain(unused::without_settings(&file)) {
            Line::new(Level::Warn, line).by(NodeId::new(config.node.id)).log();
        }
    }
    open_to_run(config, (disks_of(&Os, config, None)?, false), state, now, recorder)
}

/// Like [`open_recorded`], with the limits of the group's state that the settings have. `state` must have the same.
///
/// # Errors
/// As [`open`].
pub fn open_with<S: Service>(
    config: &Config,
    settings: &Settings,
    state: S,
    now: Now,
    recorder: Option<&mut Recorder>,
) -> Result<(Replica<S>, Store), OpenError> {
    let disks = disks_of(&Os, config, Some(settings.state))?;
    open_to_run(config, (disks, settings.accept_copy), state, now, recorder)
}

/// Like [`open_on`], with the checks that need a real folder and a real clock.
fn open_to_run<S: Service>(
    config: &Config,
    (disks, accept_copy): (Disks<RealDisk>, bool),
    state: S,
    now: Now,
    recorder: Option<&mut Recorder>,
) -> Result<(Replica<S>, Store), OpenError> {
    let (replica, store) = open_on(config, disks, state, now, recorder)?;
    positions::check(&replica, now, &config.node.data)?;
    // A copy opens. The record of the group keeps its node from voting.
    origin::check(&config.node.data, accept_copy);
    Ok((replica, store))
}

/// The disks of a node's data folder. Without `limits`, those count with which the node has begun.
pub(crate) fn disks_of<P: Platform>(
    platform: &P,
    config: &Config,
    limits: Option<StateLimits>,
) -> Result<Disks<P::Disk>, OpenError> {
    let (data, identity) =
        (&config.node.data, Identity { group: config.group.id, node: config.node.id });
    let mut folder = platform.data_folder(data, identity).map_err(OpenError::Folder)?;
    membership_of(config, &mut folder)?;
    if let Some(limits) = limits {
        folder.expect_limits(limits).map_err(OpenError::Folder)?;
    }
    let disk =
        |name| platform.open(&data.join(name)).map_err(|error| OpenError::Folder(error.into()));
    // In this order: a folder with snapshots is not a new one.
    let log = disk("log")?;
    folder.expect_log(&log).map_err(OpenError::Folder)?;
    let snapshots = disk("snapshots")?;
    let segment_bytes = platform.segment_bytes(Options::default().segment_bytes);
    let options = Options { segment_bytes, salt: platform.random() };
    let limits = folder.limits().and(platform.limits(Limits::default()));
    Ok(Disks { folder, log, snapshots, options, limits, seed: platform.random() })
}

/// Like [`open`], on disks of the caller: simulated ones, for example.
///
/// # Errors
/// As [`open`].
pub fn open_on<S: Service, D: Disk>(
    config: &Config,
    disks: Disks<D>,
    state: S,
    now: Now,
    recorder: Option<&mut Recorder>,
) -> Result<(Replica<S>, Store<D>), OpenError> {
    let settings = (disks.limits, disks.seed);
    let (mut store, contents) = Store::read::<LogWrite<S::Command>>(config, disks)?;
    let replica = recover(config, &mut store, contents, settings, state, now, recorder)?;
    Ok((replica, store))
}

/// Recovers a replica from what its data folder holds.
fn recover<S: Service, D: Disk>(
    config: &Config,
    store: &mut Store<D>,
    contents: Contents<LogWrite<S::Command>>,
    (limits, seed): (Limits, u64),
    state: S,
    now: Now,
    mut recorder: Option<&mut Recorder>,
) -> Result<Replica<S>, OpenError> {
    let membership = store.folder.membership().ok_or(OpenError::NotJoined)?;
    let Contents { boot, snapshot, writes } = contents;
    let named = snapshot.as_ref().map(|(snapshot, bytes)| (*snapshot, &bytes[..]));
    let mut setup = replica_config(config, membership, limits, seed);
    setup.raft.boot = boot;
    let max_offset = setup.clock.max_offset;
    if let Some(recorder) = &mut recorder {
        recorder.head(head_of::<S>(config, &setup), named);
    }
    let mut replica =
        Replica::recover(setup, rules::at_first(state), named).map_err(OpenError::Recover)?;
    for (write, entries) in writes {
        if let Some(recorder) = &mut recorder {
            recorder.write(&write, &entries);
        }
        replica.replay(&write, &entries).map_err(OpenError::Recover)?;
    }
    if let Some(behind) = replica.clock().ahead_by(now).filter(|ahead| *ahead > max_offset) {
        return Err(OpenError::Clock { behind });
    }
    store.book.follow(&replica, true);
    if let Some(recorder) = recorder {
        recorder.begin(&replica);
    }
    Ok(replica)
}

/// What the data folder of such a node holds.
pub(crate) struct AmongLiars<S: Service, D: Disk> {
    pub(crate) replica: Replica<S>,
    pub(crate) store: Store<D>,
    /// The newest snapshot, if the log does not begin at it.
    pub(crate) newest: Option<Vec<u8>>,
}

/// Like [`open`], for a group whose members may lie. Such a node has snapshots that are not certified yet. It recovers
/// from the one at which its log begins.
pub(crate) fn open_among_liars<S: Service, P: Platform>(
    platform: &P,
    config: &Config,
    state: S,
    now: Now,
) -> Result<AmongLiars<S, P::Disk>, OpenError> {
    let disks = disks_of(platform, config, None)?;
    let (limits, seed) = (disks.limits, disks.seed);
    let (mut store, mut contents) = Store::read::<LogWrite<S::Command>>(config, disks)?;
    store.has_uncertified = true;
    let newest = contents.snapshot.take();
    let base = contents.writes.iter().find_map(|(write, _)| match write {
        Write::Rebase { base, .. } => Some(base.snapshot),
        _ => None,
    });
    contents.snapshot = match base {
        Some(snapshot) => {
            let bytes = store
                .snapshots
                .load(files::key_of(&snapshot))
                .map_err(|it| in_snapshots(store.folder.path(), it))?;
            Some((snapshot, bytes))
        }
        None => None,
    };
    let replica = recover(config, &mut store, contents, (limits, seed), state, now, None)?;
    let newest = newest.filter(|it| Some(it.0) != base).map(|it| it.1);
    Ok(AmongLiars { replica, store, newest })
}

/// The snapshot after which a log continues, from the record that began it.
pub(super) fn base_of(record: &[u8]) -> Option<Snapshot> {
    // A record is a list of writes with their entries. The first is the rebase.
    match postcard::take_from_bytes::<(usize, Write)>(record).ok()?.0.1 {
        Write::Rebase { base, .. } => Some(base.snapshot),
        _ => None,
    }
}

/// Opens the log of a data folder, and decodes the writes in it.
pub(crate) fn open_log<W: DeserializeOwned, D: Disk>(
    folder: &mut Folder<D>,
    disk: D,
    options: Options,
) -> Result<(Log<D>, Vec<W>), OpenError> {
    folder.expect_log(&disk).map_err(OpenError::Folder)?;
    let mut writes = Ok(Vec::new());
    let (log, _) = Log::open(disk, options, |record| {
        let (log::Record::Base(bytes) | log::Record::Batch(bytes)) = record;
        if let Ok(known) = &mut writes {
            match postcard::from_bytes::<Vec<W>>(bytes) {
                Ok(more) => known.extend(more),
                Err(_) => writes = Err(OpenError::Record),
            }
        }
    })
    .map_err(|error| OpenError::Log(in_log(&folder.path().join("log"), error)))?;
    folder.record_log().map_err(OpenError::Folder)?;
    Ok((log, writes?))
}

/// The error with the path of its file, of which a log knows only the name.
pub(crate) fn in_log(log: &Path, mut error: log::Error) -> log::Error {
    if let log::Error::Corrupt { file, .. } | log::Error::Missing { file: Some(file) } = &mut error
    {
        *file = log.join(&file).display().to_string();
    }
    error
}

/// The same for the snapshots of a data folder.
fn in_snapshots(data: &Path, mut error: snapshot::Error) -> OpenError {
    if let snapshot::Error::Corrupt { file, .. } = &mut error {
        *file = data.join("snapshots").join(&file).display().to_string();
    }
    OpenError::Snapshot(error)
}

/// The node's membership in its group. That of a founder is written into its data folder at the first start:
/// its slot is its place among the members of the configuration file, in the order of their ids.
fn membership_of<D: Disk>(
    config: &Config,
    folder: &mut Folder<D>,
) -> Result<Membership, OpenError> {
    let ids = config.member_ids();
    if let (None, Some(place)) =
        (folder.membership(), ids.iter().position(|id| *id == config.node.id))
    {
        let membership = Membership {
            slot: u8::try_from(place).unwrap_or(u8::MAX),
            since: 0,
            founders: Members::first(ids.len()).bits(),
            replication_factor: config.group.replication_factor.unwrap_or(u32::MAX),
            heartbeat_timeout_ms: config.group.heartbeat_timeout_ms.unwrap_or(LAN_MS),
        };
        folder.set_membership(membership).map_err(OpenError::Folder)?;
    }
    folder.membership().ok_or(OpenError::NotJoined)
}

/// The bytes that [`Folder::keep_members`] stores.
#[must_use]
pub fn bytes_of_page(page: &Page) -> Vec<u8> {
    postcard::to_stdvec(page).unwrap_or_default()
}

/// The same, followed by the last applied entry if there is one. Older programs ignore what follows the page.
pub(crate) fn bytes_of_hints(page: &Page, applied: EntryId) -> Vec<u8> {
    if applied == EntryId::ZERO {
        return bytes_of_page(page);
    }
    postcard::to_stdvec(&(page, applied)).unwrap_or_default()
}

/// The address at which others reach a node, as a socket address. A host name is resolved once, here.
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

/// The address book at the start of a node.
fn book_of<D: Disk>(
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
    book.applied = postcard::from_bytes(rest).unwrap_or(EntryId::ZERO);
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

/// The first record of a recording.
fn head_of<S: Service>(config: &Config, setup: &replica::Config) -> Head {
    Head {
        program: env!("CARGO_PKG_VERSION").to_owned(),
        kind: S::KIND.to_owned(),
        group: config.group.id,
        node: config.node.id,
        members: config.member_ids(),
        setup: setup.clone(),
    }
}

/// The former name of [`random`].
#[deprecated(note = "renamed to `random`")]
#[must_use]
pub fn chance() -> u64 {
    random()
}

/// What a node's data folder holds when the node starts.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct Contents<W> {
    /// How often the log was opened, this time included.
    pub boot: u64,
    /// The newest snapshot and its bytes.
    pub snapshot: Option<(Snapshot, Vec<u8>)>,
    /// The writes in the log, in order.
    pub writes: Vec<W>,
}

impl<D: Disk> Store<D> {
    /// Opens the disks of a node without a replica, for a host that recovers another machine from them. `W` is a
    /// write with its entries, such as [`LogWrite`].
    ///
    /// # Errors
    /// As [`open`].
    pub fn read<W: DeserializeOwned>(
        config: &Config,
        disks: Disks<D>,
    ) -> Result<(Self, Contents<W>), OpenError> {
        let Disks { mut folder, log, snapshots, options, .. } = disks;
        let mut membership = membership_of(config, &mut folder)?;
        let address = address_of(&config.node)?;
        let (log, writes) = open_log(&mut folder, log, options)?;
        let is_new = membership.since == 0 && writes.is_empty();
        if is_new && !config.members.is_empty() {
            // The node has promised nothing yet, so a corrected configuration file counts.
            folder.forget_membership().map_err(OpenError::Folder)?;
            membership = membership_of(config, &mut folder)?;
        }
        let kept = if is_new { None } else { folder.members() };
        let book = book_of(config, &folder, membership, address, kept);
        let snapshots = Snapshots::open(snapshots).map_err(OpenError::Snapshot)?;
        let newest = snapshots.newest().map_err(|error| in_snapshots(folder.path(), error))?;
        let snapshot = newest.map(|(key, bytes)| (files::name_of(&key, &bytes), bytes));
        let contents = Contents { boot: log.boots(), snapshot, writes };
        let syncs = Arc::default();
        Ok((Self { log, snapshots, book, folder, has_uncertified: false, syncs }, contents))
    }

    /// The address book at the start of the node.
    #[must_use]
    pub fn book(&self) -> &Book {
        &self.book
    }

    /// How long it takes until log writes are durable that [`writing::run`](crate::legacy::writing::run) performs together. The
    /// time to save a snapshot between them counts too, because the writes wait for that.
    #[must_use]
    pub fn syncs(&self) -> Arc<Durations> {
        Arc::clone(&self.syncs)
    }

    /// Performs the tasks in order, and makes their writes durable with one sync.
    ///
    /// # Errors
    /// [`DiskFailed`]: the log accepts no more writes, and the host must tell the replica.
    pub fn perform(&mut self, tasks: impl Iterator<Item = Task>) -> Result<Vec<Done>, DiskFailed> {
        let mut done = Vec::new();
        let (mut newest, mut base) = (None, None);
        for task in tasks {
            match task {
                Task::Write { receipt, record, rebase } => {
                    let written =
                        if rebase { self.log.rebase(&record) } else { self.log.append(&record) };
                    written.map_err(|error| DiskFailed(error.to_string()))?;
                    newest = Some(receipt);
                    base = if rebase { base_of(&record) } else { base };
                }
                Task::Snapshot { snapshot, bytes } => {
                    let kept = if self.has_uncertified {
                        self.snapshots.save(files::key_of(&snapshot), &bytes)
                    } else {
                        files::keep(&self.snapshots, &snapshot, &bytes)
                    };
                    kept.map_err(|error| DiskFailed(error.to_string()))?;
                    done.push(Done::Stored(snapshot));
                }
                // If this fails, the next start has older hints, which does no harm.
                Task::Members(bytes) => drop(self.folder.keep_members(&bytes)),
            }
        }
        if let Some(receipt) = newest {
            self.log.sync().map_err(|error| DiskFailed(error.to_string()))?;
            done.push(Done::Persisted(receipt));
        }
        if let Some(base) = base.filter(|_| self.has_uncertified) {
            let removed = self.snapshots.remove_older(files::key_of(&base));
            removed.map_err(|error| DiskFailed(error.to_string()))?;
        }
        Ok(done)
    }

    /// Marks in the log what is durable. Call this when no task waits: see [`Log::mark`].
    ///
    /// # Errors
    /// As [`perform`](Store::perform).
    pub fn idle(&mut self) -> Result<(), DiskFailed> {
        self.log.mark().map_err(|error| DiskFailed(error.to_string()))
    }
}

impl Store {
    /// What another thread needs to prepare the log's next file: see [`Ahead`].
    ///
    /// # Errors
    /// [`DiskFailed`], if the folder cannot be opened.
    pub fn ahead(&self) -> Result<Ahead, DiskFailed> {
        self.folder.disk("log").map(Ahead).map_err(|error| DiskFailed(error.to_string()))
    }
}
