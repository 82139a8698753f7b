//! The lock that keeps other processes out of a data folder.

use super::LOCK;
use super::error::Error;
use crate::disk;
use crate::disk::transient::repeat;
use std::fs::{File, OpenOptions, TryLockError};
use std::path::Path;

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
