//! Begins a new group on the disk of one node: from a backup, or from what the node still has.

use super::file::Backup;
use super::first_folder::{FirstFolder, first_member};
use super::overlay::Overlay;
use super::positions::{Basis, HIGHEST};
use super::replacing::{finish, replace};
use crate::config::Config;
use crate::disk::folder::{self, Folder, Identity, LOCK, Lock, StateLimits};
use crate::disk::log::Options;
use crate::service::Service;
use crate::service::sealed::SEALED;
use crate::storage::database::refuse_database;
use crate::storage::platform::{Os, Platform};
use crate::storage::store::{self, Disks, OpenError, replica_config};
use crate::storage::unmerged::Changes;
use crate::wire::address_book::{Book, written};
use quorate::crdt::Document;
use quorate::group::Mergeable;
use quorate::id::{Index, NodeId};
use quorate::limits::Limits;
use quorate::replica::{Replica, base_of};
use quorate::time::Now;
use std::fmt;
use std::fs::File;
use std::path::PathBuf;

/// Why no new group began. The data folder is unchanged.
#[derive(Debug)]
#[non_exhaustive]
pub enum Error {
    /// The data folder cannot be used.
    Folder(folder::Error),
    /// The node's state could not be recovered.
    Open(OpenError),
    /// The data folder holds nothing, or its node never took part in a group.
    Empty {
        /// The folder.
        folder: PathBuf,
    },
    /// A part of the data folder is a link or on another file system, so it cannot be moved.
    Elsewhere {
        /// The part.
        path: PathBuf,
    },
    /// The backup is of a group that replicates something else.
    OtherKind {
        /// What it replicates.
        found: String,
        /// What this program replicates.
        wanted: &'static str,
    },
    /// The state in the backup cannot be read, or is too large.
    State,
    /// The backup of a database cannot be read, for this reason.
    Export(String),
    /// The database has failed.
    Database(crate::service::database::Error),
    /// The wall clock does not show how high earlier fencing tokens are. Repeat the call with a floor for them.
    Clock,
    /// The floor for the fencing tokens leaves no room for new ones.
    Floor,
    /// The group can no longer merge changes that a node has taken without a quorum, because their actors have retired.
    Retired {
        /// How many values these actors have written in the node's document.
        values: usize,
        /// Where the changes stay.
        folder: PathBuf,
    },
}

impl fmt::Display for Error {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Folder(error) => error.fmt(f),
            Self::Open(error) => error.fmt(f),
            Self::Empty { folder } => write!(
                f,
                "{} holds no data of a group; give the configuration file of a node that has taken part in it",
                folder.display()
            ),
            Self::Elsewhere { path } => write!(
                f,
                "{} is a link or on another file system; move it into the data folder, and try again",
                path.display()
            ),
            Self::OtherKind { found, wanted } => {
                write!(f, "the backup is of a group that replicates {found:?}, and this program replicates {wanted:?}")
            }
            Self::State => {
                f.write_str("the state cannot be read, or is too large; use the program that wrote it, and the group's `sessions` and `leases`")
            }
            Self::Retired { values, folder } => {
                write!(f, "{}; they stay in {}", crate::storage::divergence::kept::words(*values), folder.display())
            }
            Self::Export(why) => write!(f, "the backup cannot be read: {why}; use another one"),
            Self::Database(error) => write!(f, "the database has failed: {error}"),
            Self::Clock => f.write_str(
                "the wall clock of this machine is not set, is behind the data or is far ahead, so it does not show how high earlier \
                 fencing tokens are; give --tokens-above N (in code, `tokens_above`), where N is the highest token that any resource \
                 has seen, or 0 if none checks tokens",
            ),
            Self::Floor => write!(
                f,
                "fencing tokens cannot begin above {HIGHEST}; give --tokens-above the highest token that a resource has really seen"
            ),
        }
    }
}

impl std::error::Error for Error {}

impl From<folder::Error> for Error {
    fn from(error: folder::Error) -> Self {
        Self::Folder(error)
    }
}

impl From<OpenError> for Error {
    fn from(error: OpenError) -> Self {
        Self::Open(error)
    }
}

impl From<crate::disk::Error> for Error {
    fn from(error: crate::disk::Error) -> Self {
        Self::Folder(error.into())
    }
}

/// A new group that has begun.
#[derive(Clone, PartialEq, Eq, Debug)]
#[non_exhaustive]
pub struct Begun {
    /// The identity of the group.
    pub identity: u64,
    /// The folder with the former data of the node, if it had any. No node may use it again.
    pub former: Option<PathBuf>,
    /// The changes from a time without a quorum for which the state had no room. They stay with the former data.
    pub unmerged: Option<Changes>,
}

/// Finishes what [`restore`] or [`Survivor::begin_group`] was doing in the data folder when it was interrupted. Returns whether
/// there was something to finish. Then the node is the only member of the new group.
///
/// # Errors
/// [`Error`].
pub fn finish_interrupted(config: &Config) -> Result<bool, Error> {
    finish(&config.node.data)
}

/// The limits of the group's state with which a node has begun. The usual ones if its data folder does not say.
#[must_use]
pub fn limits_of(config: &Config) -> StateLimits {
    folder::limits_in(&config.node.data).unwrap_or_default()
}

/// The identity of the group that a node has begun alone, as long as it has met no other member.
#[doc(hidden)]
#[must_use]
pub fn begun_alone(config: &Config) -> Option<u64> {
    crate::storage::group_file::identity_if_alone(&config.node.data, NodeId::new(config.node.id))
}

/// A node with data, whose group has lost its majority for good. Its data folder stays locked, and no byte in it changes before
/// [`begin_group`](Self::begin_group).
#[derive(Debug)]
pub struct Survivor<S: Service + Mergeable> {
    config: Config,
    pub(crate) replica: Replica<S>,
    /// The changes that the node has taken without a quorum.
    aside: Option<Document<S::Place, S::Data>>,
    book: Book,
    /// The limits of the new group.
    limits: StateLimits,
    /// The highest fencing token that the operator knows.
    floor: Option<u64>,
    /// None if the folder has no file for the lock. Then no node uses it.
    pub(super) lock: Option<Lock>,
}

impl<S: Service + Mergeable> Survivor<S> {
    /// Opens the data folder of a node that does not run, and applies everything in its log, whether it was committed or
    /// not. `state` is the empty state of a new group, with the [limits](limits_of) of the lost one.
    ///
    /// # Errors
    /// [`Error`].
    pub fn open(config: &Config, state: S, now: Now) -> Result<Self, Error> {
        let data = &config.node.data;
        let is_empty = || Error::Empty { folder: data.clone() };
        if folder::check_empty(data).is_ok() {
            return Err(is_empty());
        }
        refuse_database(&Os, data)?;
        let mut it = Self::read(config, state, now)?;
        it.replica.apply_whole_log();
        if let Some(why) = it.replica.state().vitals(SEALED).and_then(|it| it.panic.as_ref()) {
            return Err(OpenError::Groups(why.to_string()).into());
        }
        if it.replica.applied().entry.index == Index::ZERO { Err(is_empty()) } else { Ok(it) }
    }

    /// Opens the data folder, and applies nothing.
    pub(crate) fn read(config: &Config, state: S, now: Now) -> Result<Self, Error> {
        let data = &config.node.data;
        let lock =
            || folder::lock_with(data, &data.display().to_string(), File::options().read(true));
        let lock = data.join(LOCK).exists().then(lock).transpose()?;
        let identity = Identity { group: config.group.id, node: config.node.id };
        let folder = Folder::open_at(data.clone(), Overlay::of(data)?, identity, 0)?;
        let (log, snapshots) =
            (Overlay::of(&data.join("log"))?, Overlay::of(&data.join("snapshots"))?);
        let (limits, options) = (folder.limits(), Options::default());
        let disks = Disks {
            folder,
            log,
            snapshots,
            options,
            limits: limits.and(Limits::default()),
            seed: 0,
        };
        let (replica, store) = store::open_on(config, disks, state, now, None)?;
        let aside = crate::storage::divergence::read(data).map_err(OpenError::Aside)?;
        Ok(Self {
            config: config.clone(),
            replica,
            aside,
            book: store.book().clone(),
            limits,
            floor: None,
            lock,
        })
    }

    /// Gives the new group the usual limits of the state, in place of those of the lost group.
    #[must_use]
    pub fn with_usual_limits(self) -> Self {
        Self { limits: StateLimits::default(), ..self }
    }

    /// With the highest fencing token that any resource has seen, the new tokens are above it, and no date is used.
    #[must_use]
    pub fn tokens_above(self, floor: Option<u64>) -> Self {
        Self { floor, ..self }
    }

    /// The replica, with everything applied that was in its log.
    #[must_use]
    pub const fn replica(&self) -> &Replica<S> {
        &self.replica
    }

    /// The changes that the node has taken without a quorum, and that its log lacks.
    #[must_use]
    pub fn unmerged(&self) -> Option<Changes> {
        Changes::between(self.replica.state().document(), self.aside.as_ref()?)
    }

    /// The identity of the lost group, if the node had learned it.
    #[must_use]
    pub fn identity(&self) -> Option<u64> {
        crate::storage::group_file::identity_in(&self.config.node.data)
    }

    /// The other members, with each address at which they may be.
    pub fn others(&self) -> impl Iterator<Item = (NodeId, String)> {
        let book = &self.book;
        book.others().flat_map(|(_, entry)| {
            let moved = book.roster_address(entry.node).map(written);
            let moved = moved.filter(|address| *address != entry.address);
            [Some(entry.address.clone()), moved].into_iter().flatten().map(|it| (entry.node, it))
        })
    }

    /// Begins a new group with this state, whose only member is this node. Changes that the node has taken without a quorum
    /// belong to the state, if it has room for them. The former data moves to a subfolder.
    ///
    /// # Errors
    /// [`Error`].
    pub fn begin_group(self, now: Now) -> Result<Begun, Error> {
        let mut unmerged = self.unmerged();
        let Self { config, replica, aside, book, limits, floor, lock } = self;
        let former = book.me().incarnation.number();
        drop(lock);
        let merge = |state: &mut S| {
            let mut merged = state.document().clone();
            if let Some(aside) = aside.filter(|aside| merged.catch_up(aside).is_ok()) {
                unmerged = Changes::retired(&merged, &aside);
                *state.document_mut() = merged;
            }
            Ok(())
        };
        let begun = begin(&config, limits, replica, merge, former, Basis::of(now, floor))?;
        Ok(Begun { unmerged, ..begun })
    }
}

/// Begins a new group from a backup, in the empty data folder of one node. `state` is the empty state of a new group.
///
/// # Errors
/// [`Error`].
pub fn restore<S: Service>(
    config: &Config,
    backup: &Backup,
    state: S,
    now: Now,
) -> Result<Begun, Error> {
    restore_within(config, StateLimits::default(), backup, state, now)
}

/// Like [`restore`], for a node whose [settings](crate::config::settings::Settings::state) have these limits. `state` must have the same.
///
/// # Errors
/// [`Error`].
pub fn restore_within<S: Service>(
    config: &Config,
    limits: StateLimits,
    backup: &Backup,
    state: S,
    now: Now,
) -> Result<Begun, Error> {
    restore_from(config, limits, backup, state, Basis::Clock(now.wall))
}

/// Like [`restore_within`], without a date. The new fencing tokens are above `floor`: the highest that any resource has seen.
///
/// # Errors
/// [`Error`].
pub fn restore_above<S: Service>(
    config: &Config,
    limits: StateLimits,
    backup: &Backup,
    state: S,
    floor: u64,
) -> Result<Begun, Error> {
    restore_from(config, limits, backup, state, Basis::Floor(floor))
}

pub(crate) fn restore_from<S: Service>(
    config: &Config,
    limits: StateLimits,
    backup: &Backup,
    state: S,
    basis: Basis,
) -> Result<Begun, Error> {
    folder::check_empty(&config.node.data)?;
    begin(config, limits, replica_of(config, limits, backup, state)?, |_| Ok(()), 0, basis)
}

/// Like [`restore`], on the disks of a simulator. It writes the folder in place, so the disks must not fail meanwhile.
///
/// # Errors
/// [`Error`].
#[doc(hidden)]
pub fn restore_on<S: Service>(
    platform: &impl Platform,
    config: &Config,
    backup: &Backup,
    state: S,
    now: Now,
) -> Result<(), Error> {
    write_in_place(platform, config, backup, state, Basis::Clock(now.wall))
}

/// Like [`restore_on`], with a floor as for [`restore_above`].
///
/// # Errors
/// [`Error`].
#[doc(hidden)]
pub fn restore_above_on<S: Service>(
    platform: &impl Platform,
    config: &Config,
    backup: &Backup,
    state: S,
    floor: u64,
) -> Result<(), Error> {
    write_in_place(platform, config, backup, state, Basis::Floor(floor))
}

fn write_in_place<S: Service>(
    platform: &impl Platform,
    config: &Config,
    backup: &Backup,
    state: S,
    basis: Basis,
) -> Result<(), Error> {
    let limits = StateLimits::default();
    let replica = replica_of(config, limits, backup, state)?;
    let first = FirstFolder::of(platform, config, limits, replica, |_| Ok(()), basis)?;
    first.write(platform, &config.node.data, 0)
}

/// A replica with the state in a backup.
pub(crate) fn replica_of<S: Service>(
    config: &Config,
    limits: StateLimits,
    backup: &Backup,
    state: S,
) -> Result<Replica<S>, Error> {
    if backup.kind != S::KIND {
        return Err(Error::OtherKind { found: backup.kind.clone(), wanted: S::KIND });
    }
    let base = base_of(&backup.state).map_err(|_| Error::State)?;
    let membership = first_member(backup.replication_factor, backup.election_timeout_ms);
    let setup = replica_config(config, membership, limits.and(Limits::default()), 0);
    let replica = Replica::recover(setup, state, Some((base.snapshot, &backup.state)));
    replica.map_err(|_| Error::State)
}

/// A replica that has applied nothing.
pub(crate) fn empty_replica<S: Service>(config: &Config, state: S) -> Result<Replica<S>, Error> {
    let setup =
        replica_config(config, first_member(u32::MAX, crate::config::LAN_MS), Limits::default(), 0);
    Replica::recover(setup, state, None).map_err(|_| Error::State)
}

/// Replaces the data folder by that of the first member of a new group, with the state of this replica. `former` is the
/// last incarnation of the node.
fn begin<S: Service>(
    config: &Config,
    limits: StateLimits,
    replica: Replica<S>,
    prepare: impl FnOnce(&mut S) -> Result<(), Error>,
    former: u64,
    basis: Basis,
) -> Result<Begun, Error> {
    let first = FirstFolder::of(&Os, config, limits, replica, prepare, basis)?;
    let former = replace(&config.node.data, |path| first.write(&Os, path, former))?;
    Ok(Begun { identity: first.identity, former, unmerged: None })
}
