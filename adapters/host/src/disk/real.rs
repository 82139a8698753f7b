//! The disk that the operating system offers.

#![warn(clippy::unwrap_used, clippy::expect_used, clippy::panic)]
#![warn(clippy::indexing_slicing, clippy::arithmetic_side_effects)]

use super::transient::repeat;
use super::{Disk, Error, ZEROS};
use std::fs::{self, File, OpenOptions};
use std::io;
use std::os::unix::fs::{FileExt, MetadataExt as _};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

/// A folder of the operating system.
///
/// Opening or listing is tried again for ten seconds while it fails for a [passing](crate::disk::transient) reason, such as too
/// many open files, because it has changed nothing; a failed write or sync is never tried again. The sync of a file fails once something
/// else than this value has deleted the file.
#[derive(Debug)]
pub struct RealDisk {
    path: PathBuf,
    /// Kept open, so that a sync reaches this folder even if its path is renamed.
    folder: File,
    /// The inodes of the open files that must have a link: they had one when they were opened, and this disk has not removed it.
    linked: Mutex<Vec<Weak<u64>>>,
}

/// Why the sync of a deleted file fails. It still takes writes, but the node cannot read them after a restart.
pub(crate) const GONE: &str = "the data folder was deleted or emptied while the node ran, so the node can store nothing; treat it as a \
    node that has lost its disk";

/// An open file of a [`RealDisk`], with its path for error messages.
#[derive(Debug)]
pub struct RealFile {
    path: PathBuf,
    file: File,
    inode: Arc<u64>,
}

impl RealDisk {
    /// Opens a folder. If it does not exist, creates it and those above it, durably.
    pub fn open(path: impl AsRef<Path>) -> Result<Self, Error> {
        let path = path.as_ref().to_path_buf();
        make_folder(&path)?;
        let folder =
            repeat(|| File::open(&path)).map_err(|e| Error::new("open", show(&path), e))?;
        Ok(RealDisk { path, folder, linked: Mutex::default() })
    }

    fn open_with(&self, name: &str, options: &OpenOptions) -> Result<RealFile, Error> {
        let path = self.path.join(name);
        let failed = |error| Error::new("open", show(&path), error);
        let file = repeat(|| options.open(&path)).map_err(failed)?;
        let metadata = file.metadata().map_err(failed)?;
        let inode = Arc::new(metadata.ino());
        let mut linked = self.linked();
        linked.retain(|it| it.strong_count() > 0);
        // Some file systems count no links.
        linked.extend((metadata.nlink() > 0).then(|| Arc::downgrade(&inode)));
        Ok(RealFile { path, file, inode })
    }

    fn linked(&self) -> MutexGuard<'_, Vec<Weak<u64>>> {
        self.linked.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// This disk is about to unlink the file with this path, if there is one.
    fn give_up(&self, path: &Path) {
        if let Ok(metadata) = fs::symlink_metadata(path) {
            self.linked().retain(|it| it.upgrade().is_some_and(|it| *it != metadata.ino()));
        }
    }

    /// Whether something else has deleted this file.
    fn has_lost(&self, file: &RealFile) -> bool {
        links_of(&file.file).is_ok_and(|it| it == 0)
            && self.linked().iter().any(|it| it.ptr_eq(&Arc::downgrade(&file.inode)))
    }
}

impl Disk for RealDisk {
    type File = RealFile;

    fn list(&self) -> Result<Vec<String>, Error> {
        let listed = repeat(|| fs::read_dir(&self.path)?.collect::<io::Result<Vec<_>>>());
        let listed = listed.map_err(|e| Error::new("list", show(&self.path), e))?;
        // Names that are not Unicode are not ours.
        let names = listed.into_iter().filter_map(|entry| entry.file_name().into_string().ok());
        let mut names: Vec<_> = names.collect();
        names.sort();
        Ok(names)
    }

    fn create(&self, name: &str, length: u64) -> Result<RealFile, Error> {
        let mut options = OpenOptions::new();
        let new = options.read(true).write(true).create(true).truncate(true);
        let file = self.open_with(name, new)?;
        let mut filled: u64 = 0;
        while filled < length {
            let piece = usize::try_from(length.saturating_sub(filled)).unwrap_or(usize::MAX);
            let zeros = ZEROS.get(..piece).unwrap_or(&ZEROS);
            if let Err(error) = self.write_at(&file, filled, zeros) {
                // Free the space: half a file is useless, and the disk is probably full. If removing it fails
                // too, the first error is the one to report.
                let _ = self.remove(name);
                return Err(error);
            }
            filled = filled.saturating_add(zeros.len() as u64);
        }
        Ok(file)
    }

    fn create_to_write(&self, name: &str) -> Result<RealFile, Error> {
        self.open_with(name, OpenOptions::new().write(true).create(true).truncate(true))
    }

    fn open(&self, name: &str) -> Result<RealFile, Error> {
        self.open_with(name, OpenOptions::new().read(true).write(true))
    }

    fn length(&self, file: &RealFile) -> Result<u64, Error> {
        let metadata = file.file.metadata();
        metadata.map(|it| it.len()).map_err(|e| Error::new("measure", show(&file.path), e))
    }

    fn read_at(&self, file: &RealFile, offset: u64, into: &mut [u8]) -> Result<(), Error> {
        let read = file.file.read_exact_at(into, offset);
        read.map_err(|e| Error::new("read", show(&file.path), e))
    }

    fn write_at(&self, file: &RealFile, offset: u64, bytes: &[u8]) -> Result<(), Error> {
        let written = file.file.write_all_at(bytes, offset);
        written.map_err(|e| Error::new("write", show(&file.path), e))
    }

    fn sync(&self, file: &RealFile) -> Result<(), Error> {
        file.file.sync_data().map_err(|e| Error::new("sync", show(&file.path), e))?;
        if self.has_lost(file) {
            let source = io::Error::new(io::ErrorKind::NotFound, GONE);
            return Err(Error::Io { action: "sync", file: show(&file.path), source });
        }
        Ok(())
    }

    fn rename(&self, from: &str, to: &str) -> Result<(), Error> {
        let path = self.path.join(from);
        let target = self.path.join(to);
        self.give_up(&target);
        let renamed = fs::rename(&path, target);
        renamed.map_err(|e| Error::new("rename", show(&path), e))
    }

    fn remove(&self, name: &str) -> Result<(), Error> {
        let path = self.path.join(name);
        self.give_up(&path);
        fs::remove_file(&path).map_err(|e| Error::new("remove", show(&path), e))
    }

    fn sync_folder(&self) -> Result<(), Error> {
        self.folder.sync_all().map_err(|e| Error::new("sync", show(&self.path), e))
    }
}

/// The number of a file's links.
///
/// A node on Linux asks for nothing else. Once a process has read a file's timestamps, Linux 6.13 and later renew them with the next write
/// (`Documentation/filesystems/multigrain-ts.rst`). That makes a short write and its fsync a third slower.
fn links_of(file: &File) -> io::Result<u64> {
    #[cfg(all(target_os = "linux", feature = "node"))]
    {
        use rustix::fs::{AtFlags, StatxFlags, statx};
        if let Ok(it) = statx(file, c"", AtFlags::EMPTY_PATH, StatxFlags::NLINK)
            && StatxFlags::from_bits_retain(it.stx_mask).contains(StatxFlags::NLINK)
        {
            return Ok(it.stx_nlink.into());
        }
    }
    file.metadata().map(|it| it.nlink())
}

/// Creates a folder, and makes its name durable before anything is written into it.
fn make_folder(path: &Path) -> Result<(), Error> {
    let above = path.parent().filter(|it| *it != Path::new("")).unwrap_or(Path::new("."));
    let failed = |error| Error::new("make", show(path), error);
    if !path.is_dir() {
        make_folder(above)?;
        fs::create_dir_all(path).map_err(failed)?;
    }
    match repeat(|| File::open(above)) {
        // A process that may not read the folder above did not create this one.
        Err(error) if error.kind() == io::ErrorKind::PermissionDenied => Ok(()),
        // Sync even if the folder exists: the process that created it may have been killed before its sync.
        opened => match opened.and_then(|it| it.sync_all()) {
            Err(error) if is_mounted_on_image(path, above, &error) => Ok(()),
            synced => synced.map_err(failed),
        },
    }
}

/// Whether the folder above is on another file system, which has no syncs, such as squashfs. No node has created a name there.
fn is_mounted_on_image(path: &Path, above: &Path, error: &io::Error) -> bool {
    use io::ErrorKind::{InvalidInput, ReadOnlyFilesystem, Unsupported};
    let device = |it| fs::metadata(it).map(|it| it.dev());
    matches!(error.kind(), InvalidInput | ReadOnlyFilesystem | Unsupported)
        && matches!((device(path), device(above)), (Ok(own), Ok(other)) if own != other)
}

fn show(path: &Path) -> String {
    path.display().to_string()
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn a_sync_fails_only_if_something_else_has_deleted_the_file() {
        let folder = tempfile::tempdir().unwrap();
        let disk = RealDisk::open(folder.path()).unwrap();
        let [removed, replaced, moved] = ["a", "b", "c"].map(|it| disk.create(it, 8).unwrap());
        disk.remove("a").unwrap();
        disk.rename("c", "b").unwrap();
        [&removed, &replaced, &moved].into_iter().for_each(|it| disk.sync(it).unwrap());
        fs::remove_file(folder.path().join("b")).unwrap();
        assert!(disk.sync(&moved).unwrap_err().to_string().contains(GONE));
    }
}
