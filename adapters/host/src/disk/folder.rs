//! A node's data folder: locked by one process, and bound to one node.
//!
//! ```text
//! lock        exclusively locked while a process has the folder open
//! identity    a few lines of text: data format, group, node, incarnation, the node's membership in the group
//!             once it has one, and a checksum
//! members     the last known addresses of the other members: only hints, losing them does no harm
//! begun       says that the node has a log
//! origin      tells the folder from a copy of it
//! <name>/     one subfolder for each disk that the node uses
//! ```
//!
//! The identity is written when the folder is first opened: to a temporary file, which is synced and renamed
//! before any subfolder is created. So a folder that has files but no identity is not a new one. It belongs
//! to another program, or its identity was lost. It is refused, because a node that started with it would
//! forget the votes and acknowledgements that it has given. For the same reason a folder that has had a log,
//! and has none, is refused.
//!
//! # Formats
//!
//! A folder keeps the data format in which its log was begun. Format 3 differs from format 2 in the names of
//! the log's files (see [`log`]). A version that only knows format 2 would not find them, and
//! refuses the folder because of the format.

#![warn(clippy::unwrap_used, clippy::expect_used, clippy::panic)]
#![warn(clippy::indexing_slicing, clippy::arithmetic_side_effects)]

use super::log::{self, Absence};
use super::transient::repeat;
use super::{Disk, RealDisk};
use crate::disk;
use quorate::limits::Limits;
use std::fmt::{self, Write as _};
use std::fs::{File, OpenOptions, TryLockError};
use std::path::{Path, PathBuf};

/// The version of the data format, of everything in a new data folder.
pub const FORMAT: u32 = 3;

/// The format of older versions, which this one reads and writes too.
const FORMER_FORMAT: u32 = 2;

pub(crate) const LOCK: &str = "lock";
pub(crate) const IDENTITY: &str = "identity";
const TEMPORARY: &str = "identity.tmp";
const MEMBERS: &str = "members";
const MEMBERS_TEMPORARY: &str = "members.tmp";
const BEGUN: &str = "begun";
/// The subfolder that a node creates together with its log.
const SNAPSHOTS: &str = "snapshots";
/// The most bytes that are read of the file `members`. The hints about a full group take less.
const MOST_MEMBERS: usize = 64 << 10;
/// Everything in the folder that belongs to the node, but for the lock and temporary files.
#[cfg(feature = "node")]
pub(crate) const OWN: [&str; 10] = [
    "database",
    "transfers",
    IDENTITY,
    MEMBERS,
    BEGUN,
    "origin",
    "group",
    "log",
    SNAPSHOTS,
    "aside",
];
/// Subfolders that say that the folder's content is being replaced ([`backup`](crate::storage::backup)).
pub(crate) const NEXT: &str = "next";
pub(crate) const ARRIVING: &str = "arriving";
/// The folder that a new file system has in its root.
const LOST: &str = "lost+found";

/// The node that a data folder belongs to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Identity {
    /// The group's number.
    pub group: u64,
    /// The node's number in it.
    pub node: u64,
}

impl fmt::Display for Identity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "node {} of group {}", self.node, self.group)
    }
}

/// A node's membership in its group. It stays the same for as long as the data folder exists.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Membership {
    /// The node's slot.
    pub slot: u8,
    /// The log entry that assigned the slot; zero for a founder.
    pub since: u64,
    /// The slots of the group's founders, as a set.
    pub founders: u32,
    /// How many voters the group should have, as the node was told when it joined.
    pub replication_factor: u32,
    /// The election timeout in milliseconds, as the node was told when it joined.
    pub heartbeat_timeout_ms: u64,
}

/// The former name of [`Membership`].
#[deprecated(note = "renamed to `Membership`")]
pub type Seat = Membership;

/// How much the state of a group may hold, if that is not [`Limits::default`]. All members must have the same limits from the
/// beginning of the group. Otherwise they would evict different sessions, or refuse different leases. A group with
/// microcontrollers needs the limits of these.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[non_exhaustive]
pub struct StateLimits {
    /// [`Limits::sessions`].
    pub sessions: Option<u32>,
    /// [`Limits::leases`].
    pub leases: Option<u32>,
}

impl StateLimits {
    /// These limits, and the others from `limits`.
    #[must_use]
    pub fn and(self, limits: Limits) -> Limits {
        let or = |own: Option<u32>, other| own.map_or(other, |it| it as usize);
        let (sessions, leases) =
            (or(self.sessions, limits.sessions), or(self.leases, limits.leases));
        Limits { sessions, leases, ..limits }
    }
}

impl fmt::Display for StateLimits {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let keys = [("sessions", self.sessions), ("leases", self.leases)];
        let given = keys.into_iter().filter_map(|(key, value)| Some(format!("{key} = {}", value?)));
        match &*given.collect::<Vec<_>>() {
            [] => f.write_str("without `sessions` and `leases`"),
            given => write!(f, "with {}", given.join(" and ")),
        }
    }
}

/// An open data folder. No other process can open it until this is dropped.
#[derive(Debug)]
pub struct Folder<D: Disk = RealDisk> {
    path: PathBuf,
    disk: D,
    content: Content,
    log: HadLog,
    /// The operating system releases the lock when the file is closed, however the process ends.
    _lock: Option<Lock>,
}

/// What to do with a node that lost a part of its data.
pub(crate) const REPLACE: &str = "the node no longer knows what it promised to its group; \
    empty its data folder and run quorate replace";

/// Whether a folder has had a log when it was opened, judged by everything but the log.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum HadLog {
    /// It never had one.
    No,
    /// It had one, or an older version was interrupted while it created the first file.
    Probably,
    /// It had one.
    Yes,
}

impl HadLog {
    /// Folders of older versions have no file `begun`. There, a founder saves the addresses of the members
    /// when it has a leader, and a node that joined has them from the beginning.
    fn of(names: &[String], content: &Content) -> Self {
        let has = |name: &str| names.iter().any(|it| it == name);
        match content.membership {
            _ if has(BEGUN) => Self::Yes,
            Some(membership) if content.format == FORMER_FORMAT => match membership.since {
                0 if has(MEMBERS) => Self::Yes,
                0 => Self::No,
                _ if has(SNAPSHOTS) => Self::Probably,
                _ => Self::No,
            },
            _ => Self::No,
        }
    }
}

/// Why a data folder was not opened.
#[derive(Debug)]
#[non_exhaustive]
pub enum Error {
    /// Another process has the folder open.
    InUse {
        /// The folder.
        folder: String,
    },
    /// It belongs to another node.
    OtherIdentity {
        /// The folder.
        folder: String,
        /// The node that it belongs to.
        found: Identity,
        /// The node that wanted to open it.
        wanted: Identity,
    },
    /// It has another data format.
    OtherFormat {
        /// The folder.
        folder: String,
        /// The format of the folder.
        found: u32,
        /// The format of this program.
        wanted: u32,
    },
    /// It has files in it, but no identity.
    NotOurs {
        /// The folder.
        folder: String,
        /// One of the files.
        file: String,
    },
    /// The node has begun with other limits of the group's state.
    OtherLimits {
        /// The folder.
        folder: String,
        /// The limits with which the node has begun.
        found: StateLimits,
        /// The limits in its configuration file.
        wanted: StateLimits,
    },
    /// It has had a log, and has none.
    NoLog {
        /// The folder.
        folder: String,
    },
    /// It must be empty, and has files in it.
    NotEmpty {
        /// The folder.
        folder: String,
        /// One of the files.
        file: String,
    },
    /// Its content was to be replaced, and that was interrupted.
    Unfinished {
        /// The folder.
        folder: String,
    },
    /// The identity cannot be read.
    Damaged {
        /// The folder.
        folder: String,
    },
    /// The disk failed, or is full.
    Disk(disk::Error),
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Error::InUse { folder } => {
                write!(f, "{folder} is in use by another process: stop it, or use another folder")
            }
            Error::OtherIdentity { folder, found, wanted } => write!(
                f,
                "{folder} belongs to {found}, not to {wanted}: \
                 start {found} here, or give {wanted} a folder of its own"
            ),
            Error::OtherFormat { folder, found, wanted } => write!(
                f,
                "{folder} has format {found}, this program reads format {wanted}: \
                 use the program that wrote it, or an empty folder"
            ),
            Error::NotOurs { folder, file } => write!(
                f,
                "{folder} has {file} in it, but no {IDENTITY}: \
                 use an empty folder, or restore its {IDENTITY}"
            ),
            Error::OtherLimits { folder, found, wanted } => write!(
                f,
                "{folder} was begun {found}, and would now start {wanted}; put the former values into the \
                 configuration file, because all members keep those with which the group began"
            ),
            Error::NoLog { folder } => write!(
                f,
                "the log in {folder}/log is missing: \
                 {REPLACE}"
            ),
            Error::NotEmpty { folder, file } => write!(
                f,
                "{folder} has {file} in it: use an empty folder, or move its content away"
            ),
            Error::Unfinished { folder } => write!(
                f,
                "`quorate recover` or `quorate restore` was interrupted in {folder}: run it again, without --dry-run"
            ),
            Error::Damaged { folder } => write!(
                f,
                "{folder}/{IDENTITY} is damaged: restore it if you are sure whose folder it is, \
                 or let the node join again with an empty one"
            ),
            Error::Disk(error) => error.fmt(f),
        }
    }
}

impl std::error::Error for Error {
    fn source(&self) -> Option<&(dyn std::error::Error + 'static)> {
        match self {
            Error::Disk(error) => Some(error),
            _ => None,
        }
    }
}

impl From<disk::Error> for Error {
    fn from(error: disk::Error) -> Self {
        Error::Disk(error)
    }
}

impl Folder {
    /// Opens a node's folder. If it does not exist or is empty, creates it, and a new incarnation of the node
    /// begins. The number of the incarnation is the civil time in microseconds. So a later incarnation has a
    /// higher number, and two almost never have the same one, even if the clock starts at the same time after
    /// each boot.
    ///
    /// # Errors
    /// [`Error`], which says what was found and what to do. The content of the folder is unchanged.
    pub fn open(path: impl AsRef<Path>, identity: Identity) -> Result<Self, Error> {
        let path = path.as_ref().to_path_buf();
        let disk = RealDisk::open(&path)?;
        let lock = lock(&path, &path.display().to_string())?;
        Ok(Folder { _lock: Some(lock), ..Self::open_at(path, disk, identity, micros())? })
    }

    /// Opens a subfolder as a disk, and creates it if it does not exist.
    pub fn disk(&self, name: &str) -> Result<RealDisk, disk::Error> {
        let disk = RealDisk::open(self.path.join(name))?;
        self.disk.sync_folder()?;
        Ok(disk)
    }
}

impl<D: Disk> Folder<D> {
    /// Like [`open`](Folder::open), on a disk of the caller: a simulated one, for example. The caller ensures
    /// that the disk is used once at a time. If it is empty, this incarnation of the node begins.
    ///
    /// # Errors
    /// [`Error`]. The content of the folder is unchanged.
    pub fn open_on(disk: D, identity: Identity, incarnation: u64) -> Result<Self, Error> {
        Self::open_at(PathBuf::from("the data folder"), disk, identity, incarnation)
    }

    pub(crate) fn open_at(
        path: PathBuf,
        disk: D,
        identity: Identity,
        incarnation: u64,
    ) -> Result<Self, Error> {
        let folder = path.display().to_string();
        let names = disk.list()?;
        if names.iter().any(|name| [NEXT, ARRIVING].contains(&&**name)) {
            return Err(Error::Unfinished { folder });
        }
        let content = if names.iter().any(|name| name == IDENTITY) {
            check(&disk, &folder, identity)?
        } else if let Some(file) = names.iter().find(|name| !is_ours_or_empty(name)) {
            return Err(Error::NotOurs { folder, file: file.clone() });
        } else {
            let limits = StateLimits::default();
            let content =
                Content { format: FORMAT, identity, incarnation, membership: None, limits };
            write(&disk, &content)?;
            content
        };
        // The name of an identity file that exists may not be durable yet.
        disk.sync_folder()?;
        let log = HadLog::of(&names, &content);
        Ok(Folder { path, disk, content, log, _lock: None })
    }

    /// The number of the node's incarnation: each new data folder begins another one.
    pub fn incarnation(&self) -> u64 {
        self.content.incarnation
    }

    /// The node's membership in its group, once it has one.
    pub fn membership(&self) -> Option<Membership> {
        self.content.membership
    }

    /// The former name of [`membership`](Folder::membership).
    #[deprecated(note = "renamed to `membership`")]
    pub fn seat(&self) -> Option<Membership> {
        self.membership()
    }

    /// Records the node's membership in its group, durably and for as long as this folder exists.
    ///
    /// # Errors
    /// The disk failed. The folder still has its former identity.
    pub fn set_membership(&mut self, membership: Membership) -> Result<(), Error> {
        self.rewrite(Content { membership: Some(membership), ..self.content })
    }

    /// The former name of [`set_membership`](Folder::set_membership).
    #[deprecated(note = "renamed to `set_membership`")]
    pub fn settle(&mut self, membership: Membership) -> Result<(), Error> {
        self.set_membership(membership)
    }

    /// The limits of the group's state with which the node has begun.
    pub fn limits(&self) -> StateLimits {
        self.content.limits
    }

    /// Records the limits of the group's state. They stay the same once the folder has a log.
    ///
    /// # Errors
    /// [`Error::OtherLimits`], or the disk failed.
    pub fn expect_limits(&mut self, limits: StateLimits) -> Result<(), Error> {
        if limits == self.content.limits {
            return Ok(());
        }
        if self.log != HadLog::No {
            let folder = self.path.display().to_string();
            return Err(Error::OtherLimits { folder, found: self.content.limits, wanted: limits });
        }
        self.rewrite(Content { limits, ..self.content })
    }

    /// Forgets the membership of a founder that took no part in its group, so that the node can join one.
    ///
    /// # Errors
    /// As [`set_membership`](Folder::set_membership).
    pub fn forget_membership(&mut self) -> Result<(), Error> {
        self.rewrite(Content { membership: None, ..self.content })
    }

    /// Raises the number of the node's incarnation above `incarnation`, unless it is higher already or the
    /// node has a membership. Of two incarnations of one node the later must have the higher number, whatever
    /// the clocks said.
    ///
    /// # Errors
    /// As [`set_membership`](Folder::set_membership).
    pub fn raise_incarnation(&mut self, incarnation: u64) -> Result<(), Error> {
        let own = self.content.incarnation;
        if self.content.membership.is_some() || own > incarnation {
            return Ok(());
        }
        // Up to about a second is added, so that two new incarnations rarely get the same number.
        let incarnation = incarnation.saturating_add(1).saturating_add(own % (1 << 20));
        self.rewrite(Content { incarnation, ..self.content })
    }

    /// The former name of [`raise_incarnation`](Folder::raise_incarnation).
    #[deprecated(note = "renamed to `raise_incarnation`")]
    pub fn outlive(&mut self, incarnation: u64) -> Result<(), Error> {
        self.raise_incarnation(incarnation)
    }

    fn rewrite(&mut self, content: Content) -> Result<(), Error> {
        write(&self.disk, &content)?;
        self.disk.sync_folder()?;
        self.content = content;
        Ok(())
    }

    /// Checks that a folder that has had a log still has it, in the subfolder `log`. Call this before
    /// [`Log::open`](crate::disk::log::Log::open), which takes an empty subfolder for that of a new node.
    ///
    /// If no log was begun so far, the folder gets the current format. From then on older versions refuse it.
    ///
    /// # Errors
    /// [`Error::NoLog`], or the disk failed.
    pub fn expect_log(&mut self, log: &D) -> Result<(), Error> {
        // `Log::open` fails with the same error, and reports it better.
        let Ok(absence) = log::absence(log) else { return Ok(()) };
        let is_lost = match absence {
            Absence::None => return Ok(()),
            Absence::New => self.log != HadLog::No,
            Absence::Interrupted => self.log == HadLog::Yes,
            Absence::Lost => true,
        };
        if is_lost {
            return Err(Error::NoLog { folder: self.path.display().to_string() });
        }
        if self.content.format != FORMAT {
            self.rewrite(Content { format: FORMAT, ..self.content })?;
        }
        Ok(())
    }

    /// Records that the folder has a log. Call this once the log is open, and before the node promises
    /// anything to its group.
    ///
    /// # Errors
    /// The disk failed.
    pub fn record_log(&mut self) -> Result<(), Error> {
        if !self.disk.list()?.iter().any(|name| name == BEGUN) {
            let file = self.disk.create(BEGUN, 0)?;
            self.disk.write_at(&file, 0, b"This node has a log.\n")?;
            self.disk.sync(&file)?;
            self.disk.sync_folder()?;
        }
        self.log = HadLog::Yes;
        Ok(())
    }

    /// Saves the addresses of the other members, as hints for the next start.
    ///
    /// # Errors
    /// The disk failed. The hints saved before are still there.
    pub fn keep_members(&self, bytes: &[u8]) -> Result<(), disk::Error> {
        let file = self.disk.create(MEMBERS_TEMPORARY, 0)?;
        self.disk.write_at(&file, 0, &crc32c::crc32c(bytes).to_le_bytes())?;
        self.disk.write_at(&file, 4, bytes)?;
        self.disk.sync(&file)?;
        self.disk.rename(MEMBERS_TEMPORARY, MEMBERS)?;
        self.disk.sync_folder()
    }

    /// The hints that [`keep_members`](Folder::keep_members) saved, if they are there and undamaged.
    pub fn members(&self) -> Option<Vec<u8>> {
        let file = self.disk.open(MEMBERS).ok()?;
        let length = usize::try_from(self.disk.length(&file).ok()?).ok()?;
        let mut bytes = vec![0; length.min(MOST_MEMBERS)];
        self.disk.read_at(&file, 0, &mut bytes).ok()?;
        let (sum, bytes) = bytes.split_at_checked(4)?;
        (sum == crc32c::crc32c(bytes).to_le_bytes()).then(|| bytes.to_vec())
    }

    /// The folder's path.
    pub fn path(&self) -> &Path {
        &self.path
    }
}

/// A file that is locked until this is dropped.
#[derive(Debug)]
#[doc(hidden)]
pub struct Lock(pub(crate) File);

impl Drop for Lock {
    /// Closing the file is not enough: a child process that another thread is starting has it open too.
    fn drop(&mut self) {
        // If this fails, the lock ends when the last copy of the file is closed.
        let _ = self.0.unlock();
    }
}

/// Locks a folder.
pub(crate) fn lock(path: &Path, folder: &str) -> Result<Lock, Error> {
    lock_with(path, folder, File::options().create(true).truncate(false).write(true))
}

/// Locks a folder with its file opened in this way.
pub(crate) fn lock_with(path: &Path, folder: &str, options: &OpenOptions) -> Result<Lock, Error> {
    let path = path.join(LOCK);
    let failed = |e| disk::Error::new("lock", path.display().to_string(), e);
    let file = repeat(|| options.open(&path));
    let file = file.map_err(failed)?;
    match file.try_lock() {
        Ok(()) => Ok(Lock(file)),
        Err(TryLockError::WouldBlock) => Err(Error::InUse { folder: folder.to_string() }),
        Err(TryLockError::Error(error)) => Err(failed(error).into()),
    }
}

/// The incarnation in a folder's identity, if it has a valid one.
#[cfg(feature = "node")]
pub(crate) fn incarnation_in(folder: &Path) -> Option<u64> {
    content_of(folder).map(|content| content.incarnation)
}

/// The limits of the group's state in a folder's identity, if it has a valid one.
#[cfg(feature = "node")]
pub(crate) fn limits_in(folder: &Path) -> Option<StateLimits> {
    content_of(folder).map(|content| content.limits)
}

#[cfg(feature = "node")]
fn content_of(folder: &Path) -> Option<Content> {
    parse(&std::fs::read_to_string(folder.join(IDENTITY)).ok()?)
}

fn is_ours_or_empty(name: &str) -> bool {
    [LOCK, TEMPORARY, LOST, "next.tmp"].contains(&name)
}

/// Checks that a folder is empty or does not exist, but for what an interrupted attempt to use it can leave.
#[cfg(feature = "node")]
pub(crate) fn check_empty(path: &Path) -> Result<(), Error> {
    if !path.exists() {
        return Ok(());
    }
    let names = RealDisk::open(path)?.list()?;
    match names.into_iter().find(|name| !is_ours_or_empty(name)) {
        Some(file) => Err(Error::NotEmpty { folder: path.display().to_string(), file }),
        None => Ok(()),
    }
}

/// The civil time in microseconds, at least one. Readers of JSON represent numbers of this size exactly.
fn micros() -> u64 {
    let now = std::time::SystemTime::now().duration_since(std::time::SystemTime::UNIX_EPOCH);
    now.map_or(1, |since| u64::try_from(since.as_micros()).unwrap_or(u64::MAX).max(1))
}

/// The content of an identity file.
#[derive(Clone, Copy, Debug)]
struct Content {
    format: u32,
    identity: Identity,
    incarnation: u64,
    membership: Option<Membership>,
    /// Only in folders where they are not the default. Versions that do not know them refuse such a folder.
    limits: StateLimits,
}

fn write<D: Disk>(disk: &D, content: &Content) -> Result<(), disk::Error> {
    let file = disk.create(TEMPORARY, 0)?;
    disk.write_at(&file, 0, text(content).as_bytes())?;
    disk.sync(&file)?;
    disk.rename(TEMPORARY, IDENTITY)
}

fn check<D: Disk>(disk: &D, folder: &str, wanted: Identity) -> Result<Content, Error> {
    let folder = folder.to_string();
    match read(disk)? {
        None => Err(Error::Damaged { folder }),
        Some(Content { format, .. }) if !is_known(format) => {
            Err(Error::OtherFormat { folder, found: format, wanted: FORMAT })
        }
        Some(Content { identity: found, .. }) if found != wanted => {
            Err(Error::OtherIdentity { folder, found, wanted })
        }
        Some(content) => Ok(content),
    }
}

/// The longest identity file, in bytes. A longer one is damaged.
const LONGEST: usize = 320;

fn is_known(format: u32) -> bool {
    [FORMER_FORMAT, FORMAT].contains(&format)
}

fn read<D: Disk>(disk: &D) -> Result<Option<Content>, disk::Error> {
    let file = disk.open(IDENTITY)?;
    let length = usize::try_from(disk.length(&file)?).unwrap_or(usize::MAX);
    if length > LONGEST {
        return Ok(None);
    }
    let mut bytes = vec![0; length];
    disk.read_at(&file, 0, &mut bytes)?;
    Ok(str::from_utf8(&bytes).ok().and_then(parse))
}

/// The text of an identity file.
fn text(Content { format, identity, incarnation, membership, limits }: &Content) -> String {
    let Identity { group, node } = identity;
    let mut lines =
        format!("quorate format {format}\ngroup {group}\nnode {node}\nlife {incarnation}\n");
    if let Some(Membership { slot, since, founders, replication_factor, heartbeat_timeout_ms }) =
        membership
    {
        let _ = write!(
            lines,
            "slot {slot}\nsince {since}\nfounders {founders}\n\
             replication_factor {replication_factor}\nheartbeat_timeout_ms {heartbeat_timeout_ms}\n"
        );
    }
    for (label, limit) in [("sessions", limits.sessions), ("leases", limits.leases)] {
        if let Some(limit) = limit {
            let _ = writeln!(lines, "{label} {limit}");
        }
    }
    let checksum = crc32c::crc32c(lines.as_bytes());
    format!("{lines}checksum {checksum:08x}\n")
}

/// The content of an identity file, unless the file is damaged. Of another data format only the number is
/// read: the rest of such a file may look different.
fn parse(found: &str) -> Option<Content> {
    let mut lines = found.lines();
    let format = u32::try_from(number(lines.next()?, "quorate format ")?).ok()?;
    if !is_known(format) {
        let identity = Identity { group: 0, node: 0 };
        let limits = StateLimits::default();
        return Some(Content { format, identity, incarnation: 0, membership: None, limits });
    }
    let mut next = |label| number(lines.next()?, label);
    let identity = Identity { group: next("group ")?, node: next("node ")? };
    let incarnation = next("life ")?;
    let membership = match next("slot ") {
        None => None,
        Some(slot) => Some(Membership {
            slot: u8::try_from(slot).ok()?,
            since: next("since ")?,
            founders: u32::try_from(next("founders ")?).ok()?,
            replication_factor: u32::try_from(next("replication_factor ")?).ok()?,
            heartbeat_timeout_ms: next("heartbeat_timeout_ms ")?,
        }),
    };
    let find = |label| found.lines().find_map(|line| number(line, label)?.try_into().ok());
    let limits = StateLimits { sessions: find("sessions "), leases: find("leases ") };
    let content = Content { format, identity, incarnation, membership, limits };
    (text(&content) == found).then_some(content)
}

fn number(line: &str, label: &str) -> Option<u64> {
    line.strip_prefix(label)?.parse().ok()
}
