//! What a server sees of its simulated machine: a tree of disks, names, keys and random numbers.

use super::Kind;
use super::lines::FILES;
use crate::disk::SimDisk;
use quorate::limits::Limits;
use quorate::rng::Rng;
use quorate::time::Wall;
use quorate_host::disk::{self, folder};
use quorate_host::signing::{Keys, KeysError};
use quorate_host::sorted::SortedMap;
use quorate_host::storage::platform::Platform;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// The path of every node's data folder.
pub(super) const DATA: &str = "data";
/// The length of a log's files, in bytes.
const SEGMENT: u64 = 16 << 10;
/// Follows the IP address in the name of a machine.
const DOMAIN: &str = ".invalid";

pub(super) fn locked<T>(it: &Mutex<T>) -> MutexGuard<'_, T> {
    it.lock().unwrap_or_else(PoisonError::into_inner)
}

/// The keys of the node with this number, or those of a [client](super::signers::CLIENT_KEYS).
pub(super) fn keys_of(number: u64) -> Keys {
    Keys::from_seed(&std::array::from_fn(|at| number.to_le_bytes()[at % 8]))
}

/// An address as `NAME:PORT`.
pub(super) fn name_of(address: SocketAddr) -> String {
    format!("{}{DOMAIN}:{}", address.ip(), address.port())
}

/// The address for a name or for an address.
pub(super) fn resolved(address: &str) -> Option<SocketAddr> {
    address.replace(DOMAIN, "").parse().ok()
}

/// A data folder with its subfolders. A clone refers to the same one.
#[derive(Clone, Default, Debug)]
pub(super) struct DataFolder(Arc<Mutex<Tree>>);

#[derive(Default, Debug)]
struct Tree {
    folders: SortedMap<PathBuf, SimDisk>,
    /// Whether the platform notices that it is a copy.
    is_copy: bool,
    /// How many bytes could be written to each folder when the disk began to fill up.
    room: Option<u64>,
    /// Whether syncs may fail.
    fails: bool,
}

impl DataFolder {
    /// A copy that changes on its own from now on. Of a running node it is what a backup program finds. A copy of the files is
    /// noticed, and a snapshot of the volume is not.
    pub(super) fn copy(&self, is_noticed: bool) -> Self {
        let tree = locked(&self.0);
        let folders = tree.folders.iter().map(|(path, disk)| (path.clone(), disk.fork())).collect();
        let copy = Tree { folders, is_copy: is_noticed || tree.is_copy, ..Tree::default() };
        let copy = Self(Arc::new(Mutex::new(copy)));
        copy.mend();
        copy
    }

    pub(super) fn is_copy(&self) -> bool {
        locked(&self.0).is_copy
    }

    /// How many writes, syncs and changes of names it has seen.
    pub(super) fn operations(&self) -> u64 {
        locked(&self.0).folders.values().map(SimDisk::operations).sum()
    }

    /// How many bytes its files have.
    pub(super) fn size(&self) -> u64 {
        locked(&self.0).folders.values().map(SimDisk::size).sum()
    }

    /// The power will fail at one of the next changes of each disk.
    pub(super) fn lose_power_during(&self, rng: &mut Rng) {
        locked(&self.0).folders.values().for_each(|disk| disk.lose_power_at(rng.below(8)));
    }

    /// The power fails: each disk keeps some of the writes that were not synced.
    pub(super) fn lose_power(&self, rng: &mut Rng) {
        locked(&self.0).folders.values().for_each(|disk| disk.crash(rng));
    }

    /// Lets each folder take only so many more bytes, or any number.
    pub(super) fn set_room(&self, bytes: Option<u64>) {
        let mut tree = locked(&self.0);
        tree.room = bytes;
        tree.folders.values().for_each(|disk| disk.set_room(bytes));
    }

    /// One of the next syncs in each folder fails, and loses its writes.
    pub(super) fn fail_syncs(&self, rng: &mut Rng) {
        let mut tree = locked(&self.0);
        tree.fails = true;
        tree.folders.values().for_each(|disk| disk.fail_sync_at(rng.below(8)));
    }

    /// Makes all writes and syncs succeed again.
    pub(super) fn mend(&self) {
        self.set_room(None);
        let mut tree = locked(&self.0);
        tree.fails = false;
        tree.folders.values().for_each(SimDisk::mend_syncs);
    }

    pub(super) fn is_faulty(&self) -> bool {
        let tree = locked(&self.0);
        tree.room.is_some() || tree.fails
    }

    pub(super) fn disk(&self, path: &Path) -> SimDisk {
        let Tree { folders, room, .. } = &mut *locked(&self.0);
        let new = || {
            let disk = SimDisk::new();
            disk.set_room(*room);
            disk
        };
        folders.entry(path.to_owned()).or_insert_with(new).clone()
    }
}

/// The platform of one process.
#[derive(Clone, Debug)]
pub(super) struct Computer {
    pub(super) data: DataFolder,
    pub(super) kind: Kind,
    pub(super) node: u64,
    /// The incarnation that a new data folder gets.
    pub(super) incarnation: u64,
    /// The number of the machine's boot, and its wall clock less its uptime.
    pub(super) boot: (u64, Wall),
    pub(super) rng: Arc<Mutex<Rng>>,
    pub(super) databases: Option<super::database::Databases>,
}

impl Platform for Computer {
    type Disk = SimDisk;

    fn open(&self, folder: &Path) -> Result<SimDisk, disk::Error> {
        Ok(self.data.disk(folder))
    }

    fn has(&self, folder: &Path) -> Result<bool, disk::Error> {
        Ok(locked(&self.data.0).folders.keys().any(|it| it.starts_with(folder)))
    }

    fn subfolders(&self, folder: &Path) -> Result<Vec<String>, disk::Error> {
        self.data.disk(folder);
        let name =
            |it: &PathBuf| Some(it.strip_prefix(folder).ok()?.iter().next()?.to_str()?.to_owned());
        Ok(locked(&self.data.0).folders.keys().filter_map(name).collect())
    }

    fn remove_all(&self, folder: &Path) -> Result<(), disk::Error> {
        locked(&self.data.0).folders.retain(|it, _| !it.starts_with(folder));
        Ok(())
    }

    fn data_folder(
        &self,
        path: &Path,
        of: folder::Identity,
    ) -> Result<folder::Folder<SimDisk>, folder::Error> {
        folder::Folder::open_on(self.data.disk(path), of, self.incarnation)
    }

    fn keys(&self, _: &Path) -> Result<Keys, KeysError> {
        Ok(keys_of(self.node))
    }

    fn resolve(&self, address: &str) -> io::Result<Vec<SocketAddr>> {
        resolved(address).map(|it| vec![it]).ok_or_else(|| ErrorKind::NotFound.into())
    }

    fn random(&self) -> u64 {
        locked(&self.rng).draw()
    }

    fn check_copy(&self, folder: &Path, accept: bool) -> bool {
        if accept {
            self.accept_copy(folder);
        }
        self.data.is_copy()
    }

    fn accept_copy(&self, _: &Path) {
        locked(&self.data.0).is_copy = false;
    }

    fn boot(&self) -> Option<(u64, Wall)> {
        Some(self.boot)
    }

    fn connections(&self) -> usize {
        FILES
    }

    fn segment_bytes(&self, _: u64) -> u64 {
        SEGMENT
    }

    fn limits(&self, usual: Limits) -> Limits {
        let low = Limits { entries: 256, batch: 32, window: 64, ..usual };
        if self.databases.is_some() {
            return Limits { entries: 96, runs: 32, batch: 8, window: 32, chunk: 256, ..low };
        }
        // A hybrid group reserves entries for each run, and for some batches.
        if self.kind.is_hybrid() { Limits { runs: 32, batch: 8, ..low } } else { low }
    }
}
