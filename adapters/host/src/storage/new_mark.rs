//! The file `new` in the council's data folder of a [hybrid](crate::group::hybrid) node. It says that the node has created its data, and that
//! the others have not [accepted](crate::group::council::member) it yet.
//!
//! The logs cannot say that. A node signs its status before either log is durable, and the council's log begins anew with each change
//! of the members.

use crate::disk::{Disk as _, Error, RealDisk};
use std::path::{Path, PathBuf};

const NAME: &str = "new";

/// The file, while it exists.
#[derive(Debug)]
pub(crate) struct NewMark(PathBuf);

impl NewMark {
    pub(crate) fn find(folder: &Path) -> Result<Option<Self>, Error> {
        let names = RealDisk::open(folder)?.list()?;
        Ok(names.iter().any(|it| it == NAME).then(|| Self(folder.to_owned())))
    }

    /// Creates the file durably.
    pub(crate) fn create(folder: &Path) -> Result<Self, Error> {
        let disk = RealDisk::open(folder)?;
        disk.sync(&disk.create(NAME, 0)?)?;
        disk.sync_folder().map(|()| Self(folder.to_owned()))
    }

    /// Removes the file durably.
    pub(crate) fn remove(&self) -> Result<(), Error> {
        let disk = RealDisk::open(&self.0)?;
        disk.remove(NAME)?;
        disk.sync_folder()
    }
}
