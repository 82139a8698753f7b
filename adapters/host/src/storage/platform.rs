//! What a server needs of the computer when it starts, and in its jobs.

use super::open_files::files_for_connections;
use crate::clock::random;
use crate::disk::folder::{self, Folder, Identity, Lock};
use crate::disk::transient::repeat;
use crate::disk::{self, Disk, RealDisk, origin};
use crate::signing::{Keys, KeysError, speed};
use quorate::limits::Limits;
use quorate::time::Wall;
use std::fs::{File, TryLockError};
use std::io;
use std::net::{SocketAddr, ToSocketAddrs as _};
use std::path::Path;

/// Folders, names and random numbers: those of the operating system ([`Os`]), or those of a simulator.
pub trait Platform: Clone + Send + Sync + 'static {
    /// An open folder.
    type Disk: Disk<File: Send> + Send + 'static;

    /// Opens a folder. If it does not exist, creates it durably.
    ///
    /// # Errors
    /// The disk has failed.
    fn open(&self, folder: &Path) -> Result<Self::Disk, disk::Error>;

    /// Whether a folder exists.
    ///
    /// # Errors
    /// The disk has failed.
    fn has(&self, folder: &Path) -> Result<bool, disk::Error>;

    /// Opens a node's data folder, as [`Folder::open`] does.
    ///
    /// # Errors
    /// As [`Folder::open`].
    fn data_folder(&self, path: &Path, of: Identity) -> Result<Folder<Self::Disk>, folder::Error>;

    /// Reads a member's keys.
    ///
    /// # Errors
    /// As [`Keys::load`].
    fn keys(&self, file: &Path) -> Result<Keys, KeysError>;

    /// The socket addresses for `HOST:PORT`.
    ///
    /// # Errors
    /// The name is unknown.
    fn resolve(&self, address: &str) -> io::Result<Vec<SocketAddr>>;

    /// A random number that others cannot guess.
    fn random(&self) -> u64;

    /// Whether a data folder is a copy. With `accept`, the operator says that it may be used, and it is no copy afterwards.
    fn check_copy(&self, _folder: &Path, _accept: bool) -> bool {
        false
    }

    /// Records that a data folder is no copy any more.
    fn accept_copy(&self, _folder: &Path) {}

    /// How many connections of others the process can hold open.
    fn connections(&self) -> usize {
        usize::MAX
    }

    /// The length of a log's files. A simulator would spend most of its time filling long ones with zeros.
    fn segment_bytes(&self, usual: u64) -> u64 {
        usual
    }

    /// The limits of a replica. With lower ones, a short run has snapshots.
    fn limits(&self, usual: Limits) -> Limits {
        usual
    }

    /// The bytes that the logs of all groups may take in memory. With fewer, a short run reaches them.
    #[doc(hidden)]
    fn log_budget(&self, usual: u64) -> u64 {
        usual
    }

    /// Whether a new folder lacks the file `steady`, so that a simulator reaches the code for upgraded groups.
    #[doc(hidden)]
    fn begins_folders_as_older_programs(&self) -> bool {
        false
    }

    /// Called before a member starts that signs. The operating system warns if signatures are slow.
    #[doc(hidden)]
    fn check_signatures(&self) {}

    /// Whether the monotonic clock goes on while the computer is suspended. Reads by lease need that.
    #[doc(hidden)]
    fn counts_sleep(&self) -> bool {
        true
    }

    /// A number that differs for each boot of the computer, and the wall clock less the uptime. Without them a node does not notice
    /// that its wall clock was set while it was down.
    fn boot(&self) -> Option<(u64, Wall)> {
        None
    }

    /// Does long work so that it takes little processor time from the node's other threads.
    #[doc(hidden)]
    fn in_background<T: Send>(&self, work: impl FnOnce() -> T + Send) -> T {
        work()
    }

    /// Lets the thread of a job sleep for a millisecond.
    #[doc(hidden)]
    fn pause(&self) {}

    /// The names in a folder that has only subfolders.
    #[doc(hidden)]
    fn subfolders(&self, folder: &Path) -> Result<Vec<String>, disk::Error> {
        self.open(folder)?.list()
    }

    /// Removes a folder with all that it has, if it exists. That need not be durable.
    #[doc(hidden)]
    fn remove_all(&self, folder: &Path) -> Result<(), disk::Error> {
        let disk = self.open(folder)?;
        disk.list()?.iter().try_for_each(|it| disk.remove(it))
    }

    /// Keeps other processes out of a council's data folder.
    #[doc(hidden)]
    fn lock(&self, _folder: &Path) -> Result<Option<Lock>, String> {
        Ok(None)
    }
}

/// The most bytes of a log's file in a debug build.
const DEBUG_SEGMENT: u64 = 2 << 20;

/// The operating system.
#[derive(Clone, Copy, Debug)]
pub struct Os;

impl Platform for Os {
    type Disk = RealDisk;

    fn open(&self, folder: &Path) -> Result<RealDisk, disk::Error> {
        RealDisk::open(folder)
    }

    fn has(&self, folder: &Path) -> Result<bool, disk::Error> {
        folder.try_exists().map_err(|it| disk::Error::new("find", folder.display().to_string(), it))
    }

    fn data_folder(&self, path: &Path, of: Identity) -> Result<Folder, folder::Error> {
        Folder::open(path, of)
    }

    fn pause(&self) {
        std::thread::sleep(std::time::Duration::from_millis(1));
    }

    /// Tests start thousands of nodes, so a debug build makes shorter files. Each build opens files of any length.
    fn segment_bytes(&self, usual: u64) -> u64 {
        if cfg!(debug_assertions) { usual.min(DEBUG_SEGMENT) } else { usual }
    }

    fn remove_all(&self, folder: &Path) -> Result<(), disk::Error> {
        match repeat(|| std::fs::remove_dir_all(folder)) {
            Err(it) if it.kind() != io::ErrorKind::NotFound => {
                Err(disk::Error::new("remove", folder.display().to_string(), it))
            }
            _ => Ok(()),
        }
    }

    fn keys(&self, file: &Path) -> Result<Keys, KeysError> {
        Keys::load(file)
    }

    fn resolve(&self, address: &str) -> io::Result<Vec<SocketAddr>> {
        address.to_socket_addrs().map(Iterator::collect)
    }

    fn random(&self) -> u64 {
        random()
    }

    fn counts_sleep(&self) -> bool {
        crate::clock::COUNTS_SLEEP
    }

    /// Only Linux names its boots. Elsewhere each step of the wall clock is taken for a reboot.
    fn boot(&self) -> Option<(u64, Wall)> {
        let name = repeat(|| std::fs::read_to_string("/proc/sys/kernel/random/boot_id")).ok();
        let id = name.and_then(|it| u128::from_str_radix(&it.trim().replace('-', ""), 16).ok());
        Some((id.map_or_else(random, |it| it as u64), crate::clock::boot_time()?))
    }

    fn check_signatures(&self) {
        if cfg!(debug_assertions) {
            speed::warn_if_slow();
        }
    }

    fn check_copy(&self, folder: &Path, accept: bool) -> bool {
        origin::check(folder, accept)
    }

    fn accept_copy(&self, folder: &Path) {
        origin::accept(folder);
    }

    fn connections(&self) -> usize {
        files_for_connections()
    }

    /// Only Linux has a priority for each thread. No thread may raise its own again, so the work gets a new one.
    #[cfg(target_os = "linux")]
    fn in_background<T: Send>(&self, work: impl FnOnce() -> T + Send) -> T {
        let mut work = Some(work);
        let ended = std::thread::scope(|scope| {
            let nicely = || (rustix::process::nice(19), work.take().map(|it| it())).1;
            std::thread::Builder::new().spawn_scoped(scope, nicely).map_or(Ok(None), |it| it.join())
        });
        let done = ended.unwrap_or_else(|panic| std::panic::resume_unwind(panic));
        // At the limit of threads, this one does the work.
        done.or_else(|| work.map(|it| it())).expect("one of the two threads has done the work")
    }

    fn lock(&self, folder: &Path) -> Result<Option<Lock>, String> {
        // The folder's name must be durable before the key, and before any vote.
        RealDisk::open(folder).map_err(|error| error.to_string())?;
        let lock =
            repeat(|| File::create(folder.join("lock"))).map_err(|error| error.to_string())?;
        match lock.try_lock() {
            Ok(()) => Ok(Some(Lock(lock))),
            Err(TryLockError::WouldBlock) => Err("another process uses this folder".to_owned()),
            Err(TryLockError::Error(error)) => Err(error.to_string()),
        }
    }
}

/// The content of a file, but not more than `most` bytes.
pub(crate) fn read_file(disk: &impl Disk, name: &str, most: u64) -> Result<Vec<u8>, disk::Error> {
    let file = disk.open(name)?;
    let mut bytes = vec![0; usize::try_from(disk.length(&file)?.min(most)).unwrap_or(0)];
    disk.read_at(&file, 0, &mut bytes).map(|()| bytes)
}

/// The same for a file that may be missing. One that exists and cannot be read is an error.
pub(crate) fn read_if_present(
    disk: &impl Disk,
    name: &str,
    most: u64,
) -> Result<Option<Vec<u8>>, disk::Error> {
    disk.list()?.iter().any(|it| it == name).then(|| read_file(disk, name, most)).transpose()
}

/// Durably creates a file whose name is all that it says.
pub(crate) fn create_empty_file(disk: &impl Disk, name: &str) -> Result<(), disk::Error> {
    disk.sync(&disk.create(name, 0)?)?;
    disk.sync_folder()
}

/// Replaces a file durably. A crash may leave the `draft`, which the next call replaces.
pub(crate) fn replace_file(
    disk: &impl Disk,
    (name, draft): (&str, &str),
    bytes: &[u8],
) -> Result<(), disk::Error> {
    let file = disk.create(draft, 0)?;
    disk.write_at(&file, 0, bytes)?;
    disk.sync(&file)?;
    disk.rename(draft, name)?;
    disk.sync_folder()
}
