//! What a server sees of its simulated machine: a tree of disks, names, keys and random numbers.

use super::Kind;
use super::data_folder::DataFolder;
use super::families::LOW_LIMIT;
use super::lines::FILES;
use crate::disk::SimDisk;
use quorate::limits::Limits;
use quorate::rng::Rng;
use quorate::time::Wall;
use quorate_host::disk::{self, folder};
use quorate_host::signing::{Keys, KeysError};
use quorate_host::storage::platform::Platform;
use std::io::{self, ErrorKind};
use std::net::SocketAddr;
use std::path::Path;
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

/// The platform of one process.
#[derive(Clone, Debug)]
pub(super) struct Computer {
    pub(super) data: DataFolder,
    pub(super) kind: Kind,
    pub(super) node: u64,
    pub(super) slots: Option<usize>,
    pub(super) has_low_limit: bool,
    /// Whether its folders are like those that an older release has begun.
    pub(super) is_upgraded: bool,
    /// The incarnation that a new data folder gets.
    pub(super) incarnation: u64,
    /// The number of the machine's boot, and its wall clock less its uptime.
    pub(super) boot: (u64, Wall),
    pub(super) names: Arc<Mutex<super::names::NameServer>>,
    pub(super) rng: Arc<Mutex<Rng>>,
    pub(super) databases: Option<super::database::Databases>,
}

impl Platform for Computer {
    type Disk = SimDisk;

    fn open(&self, folder: &Path) -> Result<SimDisk, disk::Error> {
        Ok(self.data.disk(folder))
    }

    fn has(&self, folder: &Path) -> Result<bool, disk::Error> {
        Ok(self.data.has(folder))
    }

    fn subfolders(&self, folder: &Path) -> Result<Vec<String>, disk::Error> {
        self.data.disk(folder);
        Ok(self.data.subfolders(folder))
    }

    fn remove_all(&self, folder: &Path) -> Result<(), disk::Error> {
        self.data.remove_all(folder);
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
        locked(&self.names).answer(address).ok_or_else(|| ErrorKind::NotFound.into())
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
        self.data.accept_copy();
    }

    fn boot(&self) -> Option<(u64, Wall)> {
        Some(self.boot)
    }

    fn connections(&self) -> usize {
        FILES
    }

    fn begins_folders_as_older_programs(&self) -> bool {
        self.is_upgraded
    }

    fn segment_bytes(&self, _: u64) -> u64 {
        SEGMENT
    }

    fn limits(&self, usual: Limits) -> Limits {
        let members = self.slots.unwrap_or(usual.members);
        let snapshot = if self.has_low_limit { LOW_LIMIT } else { usual.snapshot };
        // As with the usual limits, a whole batch fits the log until that is compacted.
        let low =
            Limits { members, snapshot, entries: 256, runs: 64, batch: 32, window: 64, ..usual };
        if self.databases.is_some() {
            return Limits { entries: 96, runs: 32, batch: 8, window: 32, chunk: 256, ..low };
        }
        // A hybrid group reserves entries for each run, and for some batches.
        if self.kind.is_hybrid() { Limits { runs: 32, batch: 8, ..low } } else { low }
    }
}
