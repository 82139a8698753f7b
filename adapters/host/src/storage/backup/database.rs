//! The backup of a [`Database`] that no node uses, and a new group that begins with a backup.

use super::first_folder::FirstFolder;
use super::replacing::replace;
use super::{Basis, Begun, Error, empty_replica};
use crate::config::Config;
use crate::disk::folder::{self, StateLimits};
use crate::service::application::Hosted;
use crate::service::database::{self, Database, OnDisk};
use crate::storage::database::blocks::Reader;
use crate::storage::database::{FOLDER, Head, Kept, NotInstalled, Worker, export, head_of};
use crate::storage::platform::{Os, Platform as _};
use quorate::Position;
use quorate::id::Index;
use quorate::limits::Limits;
use quorate::time::Now;
use std::fs::File;
use std::io::{Read, Write};
use std::path::Path;

/// As [`restore`](super::restore), for the backup of a [`Database`], which it reads once from its beginning to its end. `open` is as for
/// [`Builder::database`](crate::server::Builder::database). It gets a folder that is moved afterwards.
///
/// # Errors
/// [`Error`].
pub fn restore_database<D: Database>(
    config: &Config,
    backup: impl Read,
    open: impl FnOnce(&Path) -> Result<D, database::Error>,
    now: Now,
) -> Result<Begun, Error> {
    folder::check_empty(&config.node.data)?;
    Export::of::<D>(backup)?.begin_group(config, open, 0, Basis::Clock(now.wall))
}

/// Writes the backup of a database whose node does not run, for a group that has lost its majority for good. The backup has what that
/// node has applied. A node that was not shut down may have lost the last second of it.
///
/// # Errors
/// [`Error::Database`], if the database or `to` has failed.
pub fn export_database<D: Database>(database: D, to: impl Write) -> Result<(), Error> {
    let unused = "it has no entry of any group; open the folder that a node has used";
    let write = || {
        let mut worker = Worker::read(database, Limits::default().sessions)?;
        if worker.progress().0 == Index::ZERO {
            return Err(unused.into());
        }
        export::<D>(&worker.head()?, &worker.view()?, to)
    };
    write().map_err(Error::Database)
}

/// Writes the backup of a database after the rest of its `log`, whether that was committed or not. A `copy` applies these entries, so
/// the node can still return to its group. Returns whether there is any entry.
pub(crate) fn export_with_log<D: Database>(
    database: D,
    (log, sessions): (Vec<Kept<D>>, usize),
    copy: impl FnOnce() -> Result<D, database::Error>,
    to: &Path,
) -> Result<bool, database::Error> {
    let mut worker = Worker::read(database, sessions)?;
    let (applied, _) = worker.progress();
    export::<D>(&worker.head()?, &worker.view()?, File::create(to)?)?;
    drop(worker);
    if !log.iter().any(|it| it.0.index == applied.next()) {
        return Ok(applied > Index::ZERO);
    }
    let (mut worker, mut from) = (Worker::read(copy()?, sessions)?, Reader::new(File::open(to)?));
    worker.import(&head_of(&mut from)?, &mut from).map_err(|it| match it {
        NotInstalled::File(why) => why.into(),
        NotInstalled::Database(why) => why,
    })?;
    worker.apply(log, false, |_, _| {})?;
    export::<D>(&worker.head()?, &worker.view()?, File::create(to)?).map(|()| true)
}

/// A backup whose head is read.
pub(crate) struct Export<R>(Head, Reader<R>);

impl Export<File> {
    pub(crate) fn in_file<D: Database>(path: &Path) -> Result<Self, Error> {
        Self::of::<D>(
            File::open(path).map_err(|it| Error::Export(format!("{}: {it}", path.display())))?,
        )
    }
}

impl<R: Read> Export<R> {
    pub(crate) fn of<D: Database>(backup: R) -> Result<Self, Error> {
        let mut backup = Reader::new(backup);
        match head_of(&mut backup).map_err(Error::Export)? {
            head if head.kind == D::KIND => Ok(Self(head, backup)),
            head => Err(Error::OtherKind { found: head.kind, wanted: D::KIND }),
        }
    }

    pub(crate) const fn position(&self) -> Position {
        Position { entry: self.0.last, stamp: self.0.stamp }
    }

    /// Replaces the data folder by that of a new group's first member. `former` is the last incarnation of the node.
    pub(crate) fn begin_group<D: Database>(
        self,
        config: &Config,
        open: impl FnOnce(&Path) -> Result<D, database::Error>,
        former: u64,
        basis: Basis,
    ) -> Result<Begun, Error> {
        let mut replica = empty_replica(config, Hosted::<OnDisk<D>>::new(false))?;
        replica.assume_applied(self.position());
        let first =
            FirstFolder::of(&Os, config, StateLimits::default(), replica, |_| Ok(()), basis)?;
        let former = replace(&config.node.data, |path| {
            first.write(&Os, path, former)?;
            self.import((path, &path.join(FOLDER)), open, Limits::default().sessions, first.at)
        })?;
        Ok(Begun { identity: first.identity, former, unmerged: None })
    }

    /// Fills the database in a `folder` of a new data folder, for a group whose positions begin after `at`.
    pub(crate) fn import<D: Database>(
        self,
        (data, folder): (&Path, &Path),
        open: impl FnOnce(&Path) -> Result<D, database::Error>,
        sessions: usize,
        at: Index,
    ) -> Result<(), Error> {
        let (Self(mut head, mut backup), owner) =
            (self, folder::incarnation_in(data).ok_or(Error::State)?);
        head.last.index = at;
        Os.open(folder)?;
        let worker = open(folder).and_then(|it| Worker::open(it, owner, sessions));
        worker.map_err(Error::Database)?.import(&head, &mut backup).map_err(|it| match it {
            NotInstalled::File(why) => Error::Export(why),
            NotInstalled::Database(why) => Error::Database(why),
        })
    }
}
