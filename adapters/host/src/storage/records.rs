//! The small files of a data folder, which a running node writes beside its logs.

use super::platform::{Os, Platform, create_empty_file, replace_file};
use super::small_value::{self, HELD_BACK, MEMBERS, PROMISED};
use super::store::DiskFailed;
use super::{clock_file, evidence, group_file, shape_file};
use crate::disk::folder::PREPARED;
use crate::disk::{self, Disk as _};
use crate::logging::Line;
use crate::service::application::shape::Stored;
use crate::signing::evidence::Evidence;
use quorate::id::Slot;
use quorate::time::Span;
use std::fmt::Display;
use std::path::PathBuf;

/// The file in the council's data folder of a hybrid node that has created its data, and that the others have not accepted yet. The
/// logs cannot say that: a node signs its status before either log is durable, and the council's log begins anew with each change of
/// the members.
pub(crate) const NEW: &str = "new";
/// The subfolder with one signed message of each other member. The name of a file is the member's slot.
pub(crate) const SEEN: &str = "seen";

/// A change of a small file.
#[derive(Clone, Debug)]
pub(crate) enum Record {
    /// The file `group`, with a peer's run or the group's identity that is new.
    Group(Vec<u8>),
    /// The same file, in which only the last entries of the peers are new.
    Progress(Vec<u8>),
    /// The same when the node ends. Its last replies wait for this one.
    Last(Vec<u8>),
    /// The data folder is no copy any more.
    CopyAccepted,
    /// The file [`PREPARED`].
    Prepared,
    /// Removes the file [`NEW`].
    Joined,
    /// A message that another member has signed.
    Seen(Slot, Vec<u8>),
    /// The proof of a lie, and what the log calls the liar.
    Evidence(Box<Evidence>, String),
    /// The file `clock`.
    Clock(clock_file::Reading),
    /// How far the group's time is behind this node's civil clock.
    HeldBack(clock_file::HeldBack),
    /// For how long after a start the node must grant no vote, because a leader may read by its lease.
    Promised(Span),
    /// The generation of the members with this number.
    Generation(u32, Vec<u8>),
    /// The file `application`, with shapes that a new example has shown.
    Shapes(Box<Stored>),
}

impl Record {
    /// Whether the node must say nothing until this is written, because others would rely on it.
    pub(crate) const fn is_promise(&self) -> bool {
        !matches!(self, Self::Progress(_) | Self::Seen(..) | Self::Evidence(..))
    }
}

/// Writes the records of one data folder.
pub(crate) struct Records<P: Platform> {
    platform: P,
    folder: PathBuf,
    disk: P::Disk,
}

impl<P: Platform> Records<P> {
    pub(crate) fn open(platform: P, folder: PathBuf) -> Result<Self, disk::Error> {
        Ok(Self { disk: platform.open(&folder)?, platform, folder })
    }

    /// Writes a record. Returns a line for the log, if there is one.
    pub(crate) fn write(&self, record: Record) -> Result<Option<Line>, DiskFailed> {
        let Self { platform, folder, disk } = self;
        let failed = |what: &str, error: &dyn Display| DiskFailed(format!("{what}: {error}"));
        let remove = |name| disk.remove(name).and_then(|()| disk.sync_folder());
        match record {
            Record::Group(bytes) => group_file::write(disk, &bytes)
                .map_err(|error| failed("the record of the group", &error))?,
            // No peer relies on these.
            Record::Progress(bytes) | Record::Last(bytes) => drop(group_file::write(disk, &bytes)),
            Record::CopyAccepted => platform.accept_copy(folder),
            Record::Prepared => create_empty_file(disk, PREPARED)
                .map_err(|error| failed("the record of the founding", &error))?,
            Record::Joined => remove(NEW).map_err(|error| DiskFailed(error.to_string()))?,
            // After a failure the member gets another message when one of the two starts again.
            Record::Seen(from, bytes) => {
                let names = (&*from.to_string(), "unfinished");
                let seen = platform.open(&folder.join(SEEN));
                let _ = seen.and_then(|it| replace_file(&it, names, &bytes));
            }
            Record::Evidence(it, liar) => return Ok(evidence::keep(platform, folder, &it, &liar)),
            Record::Clock(it) => it.write(disk).map_err(|error| DiskFailed(error.to_string()))?,
            Record::HeldBack(it) => {
                let value = (it.steps.cast_unsigned(), &it.to_bytes()[..]);
                small_value::write_tagged(platform, &folder.join(HELD_BACK), None, value)
                    .map_err(|error| failed("the record of the group's time", &error))?;
            }
            Record::Promised(span) => {
                let bytes = span.as_micros().to_le_bytes();
                small_value::write(platform, &folder.join(PROMISED), None, &bytes)
                    .map_err(|error| failed("the promise for reads by lease", &error))?;
            }
            Record::Generation(number, bytes) => {
                small_value::write(platform, &folder.join(MEMBERS), Some(number.into()), &bytes)
                    .map_err(|error| failed("the list of members", &error))?;
            }
            Record::Shapes(it) => shape_file::write(disk, &it)
                .map_err(|error| failed("the shapes of the application", &error))?,
        }
        Ok(None)
    }
}

/// Where a member puts its records.
#[derive(Clone, Debug, Default)]
pub(crate) enum Outbox {
    /// The member has no data folder of its own.
    #[default]
    Nowhere,
    /// They wait for the server.
    Queue(Vec<Record>),
    /// The member runs without a server, and writes them into this data folder at once.
    Folder(PathBuf),
}

impl Outbox {
    pub(crate) fn put(&mut self, record: Record) -> Result<(), DiskFailed> {
        match self {
            Self::Nowhere => {}
            Self::Queue(queue) => queue.push(record),
            Self::Folder(folder) => {
                let records = Records::open(Os, folder.clone());
                let line = records.map_err(|error| DiskFailed(error.to_string()))?.write(record)?;
                line.iter().for_each(Line::log);
            }
        }
        Ok(())
    }

    /// The records that wait.
    pub(crate) fn take(&mut self) -> Vec<Record> {
        match self {
            Self::Queue(queue) => std::mem::take(queue),
            Self::Nowhere | Self::Folder(_) => Vec::new(),
        }
    }
}
