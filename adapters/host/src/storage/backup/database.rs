//! Begins a new group with the backup of a [`Database`].

use super::first_folder::FirstFolder;
use super::replacing::replace;
use super::{Begun, Error, empty_replica};
use crate::config::Config;
use crate::disk::folder::{self, StateLimits};
use crate::service::application::Hosted;
use crate::service::database::{self, Database, OnDisk};
use crate::storage::database::blocks::Reader;
use crate::storage::database::{FOLDER, NotInstalled, Worker, head_of};
use crate::storage::platform::{Os, Platform as _};
use quorate::Position;
use quorate::id::Index;
use quorate::limits::Limits;
use quorate::time::{Now, Wall};
use std::io::Read;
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
    let mut backup = Reader::new(backup);
    let mut head = head_of(&mut backup).map_err(Error::Export)?;
    if head.kind != D::KIND {
        return Err(Error::OtherKind { found: head.kind, wanted: D::KIND });
    }
    let mut replica = empty_replica(config, Hosted::<OnDisk<D>>::new(false))?;
    replica.assume_applied(Position { entry: head.last, stamp: head.stamp });
    let first = FirstFolder::of(&Os, config, StateLimits::default(), replica, |_| Ok(()), now)?;
    head.last.index = Index::new(now.wall.map_or(0, Wall::as_micros));
    let former = replace(&config.node.data, |path| {
        first.write(&Os, path, 0)?;
        let (owner, folder) =
            (folder::incarnation_in(path).ok_or(Error::State)?, path.join(FOLDER));
        Os.open(&folder)?;
        let worker =
            open(&folder).and_then(|it| Worker::open(it, owner, Limits::default().sessions));
        worker.map_err(Error::Database)?.import(&head, &mut backup).map_err(|it| match it {
            NotInstalled::File(why) => Error::Export(why),
            NotInstalled::Database(why) => Error::Database(why),
        })
    })?;
    Ok(Begun { identity: first.identity, former, unmerged: None })
}
