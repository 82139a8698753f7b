//! A node's data folder: locked by one process, and bound to one node.
//!
//! ```text
//! lock        exclusively locked while a process has the folder open
//! identity    a few lines of text: data format, group, node, incarnation, the node's membership in the group
//!             once it has one, and a checksum
//! members     the last known addresses of the other members, and the last applied entry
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

mod error;
mod identity;
mod lock;

pub use error::Error;
#[cfg(feature = "node")]
pub(crate) use error::REPLACE;
pub use identity::{Identity, Membership, StateLimits};
#[cfg(feature = "node")]
pub(crate) use identity::{incarnation_in, limits_in};
pub use lock::Lock;
pub(crate) use lock::lock;
#[cfg(feature = "node")]
pub(crate) use lock::lock_with;

use super::log::{self, Absence};
use super::{Disk, RealDisk};
use crate::disk;
use crate::disk::checksum::crc32c;
use identity::{Content, check, write};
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
/// The file that names the application.
#[cfg(feature = "node")]
pub(crate) const APPLICATION: &str = "application";
/// Everything in the folder that belongs to the node, but for the lock and temporary files.
#[cfg(feature = "node")]
pub(crate) const OWN: [&str; 12] = [
    APPLICATION,
    "database",
    "transfers",
    IDENTITY,
    MEMBERS,
    BEGUN,
    "origin",
    "group",
    "founded",
    "log",
    SNAPSHOTS,
    "aside",
];
/// Subfolders that say that the folder's content is being replaced ([`backup`](crate::storage::backup)).
pub(crate) const NEXT: &str = "next";
pub(crate) const ARRIVING: &str = "arriving";
/// The folder that a new file system has in its root.
const LOST: &str = "lost+found";
/// The empty file of a founder that an explicit founding has chosen.
pub(crate) const PREPARED: &str = "prepared";

/// The former name of [`Membership`].
#[deprecated(note = "renamed to `Membership`")]
pub type Seat = Membership;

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

    /// The disk with the files at the top of the folder.
    #[cfg(feature = "node")]
    pub(crate) const fn root(&self) -> &D {
        &self.disk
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
        if self.content.membership.is_some() || self.content.incarnation > incarnation {
            return Ok(());
        }
        self.begin_incarnation_after(incarnation)
    }

    /// Takes a later incarnation than this one, without a membership. One write does both, so a crash cannot separate them.
    pub(crate) fn begin_incarnation_after(&mut self, former: u64) -> Result<(), Error> {
        // Up to about a second is added, so that two new incarnations rarely get the same number.
        let incarnation =
            former.saturating_add(1).saturating_add(self.content.incarnation % (1 << 20));
        self.rewrite(Content { incarnation, membership: None, ..self.content })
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
        self.disk.write_at(&file, 0, &crc32c(bytes).to_le_bytes())?;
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
        (sum == crc32c(bytes).to_le_bytes()).then(|| bytes.to_vec())
    }

    /// The folder's path.
    pub fn path(&self) -> &Path {
        &self.path
    }
}

pub(crate) fn is_ours_or_empty(name: &str) -> bool {
    [LOCK, TEMPORARY, LOST, PREPARED, "next.tmp"].contains(&name)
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
