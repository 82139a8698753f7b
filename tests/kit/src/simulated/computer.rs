//! A platform in memory whose disks fail or panic on demand.

use crate::keys;
use quorate::limits::Limits;
use quorate::rng::Rng;
use quorate::time::Wall;
use quorate_host::disk::folder::{self, Folder, Identity};
use quorate_host::disk::{Disk, Error};
use quorate_host::signing::{Keys, KeysError};
use quorate_host::storage::platform::Platform;
use quorate_sim::__private::DataFolder;
use quorate_sim::disk::{SimDisk, SimFile};
use std::collections::BTreeMap;
use std::io;
use std::net::SocketAddr;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard};

#[derive(Clone)]
pub struct Computer(Arc<Mutex<State>>);

pub struct State {
    id: u8,
    rng: Rng,
    folders: DataFolder,
    /// Each open folder has a clone.
    handles: Arc<()>,
    pub connections: usize,
    pub counts_sleep: bool,
    /// Whether its folders are like those that an older release has begun.
    pub is_upgraded: bool,
    /// The number of this boot, and the wall clock less the uptime.
    pub boot: Option<(u64, Wall)>,
    /// Changes the limits of a replica.
    pub limits: fn(Limits) -> Limits,
    /// The bytes for the logs of all groups in memory, unless they are the usual ones.
    pub log_budget: Option<u64>,
    pub names: BTreeMap<String, Vec<SocketAddr>>,
    /// Writes to paths that contain this fail, or panic.
    pub fails: Option<&'static str>,
    pub panics: Option<&'static str>,
    /// A file, and how often it can still be opened before that fails once.
    pub unreadable: Option<(&'static str, usize)>,
    /// How many more folders can be opened before that fails once.
    pub opens: Option<usize>,
    /// The paths that the present job has written, or the name that it has resolved.
    pub touched: String,
    /// How many bytes were written in all.
    pub written: usize,
    /// How often a file or a folder was synced.
    pub syncs: usize,
    /// Whether the node has asked how fast this build signs.
    pub checks_signatures: bool,
}

/// Limits with which a log has room for 128 entries, and is compacted after about 64.
pub const fn short_log(usual: Limits) -> Limits {
    Limits { entries: 128, runs: 16, batch: 16, window: 32, ..usual }
}

impl Computer {
    /// An empty computer. Its random numbers and its keys follow from `id`.
    pub fn new(id: u8) -> Self {
        Self(Arc::new(Mutex::new(State {
            id,
            rng: Rng::new(id.into()),
            folders: DataFolder::default(),
            handles: Arc::default(),
            connections: usize::MAX,
            counts_sleep: true,
            is_upgraded: false,
            boot: None,
            limits: |it| it,
            log_budget: None,
            names: BTreeMap::new(),
            fails: None,
            panics: None,
            unreadable: None,
            opens: None,
            touched: String::new(),
            written: 0,
            syncs: 0,
            checks_signatures: false,
        })))
    }

    pub fn state(&self) -> MutexGuard<'_, State> {
        self.0.lock().unwrap()
    }

    /// A computer that has a copy of this one's files.
    pub fn copy(&self) -> Self {
        self.duplicate(true)
    }

    /// A copy that the platform does not notice, such as a snapshot of a volume.
    pub fn volume_snapshot(&self) -> Self {
        self.duplicate(false)
    }

    fn duplicate(&self, is_noticed: bool) -> Self {
        let it = Self::new(0);
        let mut own = self.state();
        let mut state = it.state();
        state.id = own.id;
        state.rng = Rng::new(own.rng.draw());
        state.folders = own.folders.copy(is_noticed);
        drop(state);
        it
    }

    /// Whether anything can still write to the disk.
    pub fn is_in_use(&self) -> bool {
        Arc::strong_count(&self.state().handles) > 1
    }

    /// The names of the files in a folder, in order.
    pub fn files(&self, folder: &str) -> Vec<String> {
        let mut names = self.state().folders.disk(Path::new(folder)).list().unwrap();
        names.sort();
        names
    }

    /// Loses all that is not synced.
    pub fn lose_power(&self) {
        self.state().folders.lose_unsynced();
    }

    /// Notes what a job uses, and fails or panics if it should.
    fn touch(&self, what: &str) -> io::Result<()> {
        let mut state = self.state();
        state.touched += what;
        let [fails, panics] =
            [state.fails, state.panics].map(|it| it.is_some_and(|it| what.contains(it)));
        drop(state);
        if panics {
            // Without a message, and without the hook by which a fuzzer ends the process.
            std::panic::resume_unwind(Box::new(()));
        }
        if fails { Err(io::Error::other("it is broken")) } else { Ok(()) }
    }
}

impl Platform for Computer {
    type Disk = Watched;

    fn open(&self, folder: &Path) -> Result<Watched, Error> {
        let mut state = self.state();
        let left = state.opens;
        state.opens = left.and_then(|it| it.checked_sub(1));
        if left == Some(0) {
            return Err(Error::new("open", "a folder", io::Error::other("it is broken")));
        }
        let disk = state.folders.disk(folder);
        let path = folder.display().to_string();
        let _handle = Arc::clone(&state.handles);
        Ok(Watched { disk, path, computer: self.clone(), _handle })
    }

    fn has(&self, folder: &Path) -> Result<bool, Error> {
        Ok(self.state().folders.has(folder))
    }

    fn subfolders(&self, folder: &Path) -> Result<Vec<String>, Error> {
        self.open(folder)?;
        Ok(self.state().folders.subfolders(folder))
    }

    fn remove_all(&self, folder: &Path) -> Result<(), Error> {
        let name = format!("remove {}", folder.display());
        self.touch(&name).map_err(|it| Error::new("remove", "a folder", it))?;
        self.state().folders.remove_all(folder);
        Ok(())
    }

    fn data_folder(&self, path: &Path, of: Identity) -> Result<Folder<Watched>, folder::Error> {
        Folder::open_on(self.open(path)?, of, self.random() >> 16)
    }

    fn keys(&self, _: &Path) -> Result<Keys, KeysError> {
        Ok(keys(self.state().id))
    }

    fn resolve(&self, address: &str) -> io::Result<Vec<SocketAddr>> {
        self.touch(address)?;
        self.state().names.get(address).cloned().ok_or(io::Error::other("no such name"))
    }

    fn random(&self) -> u64 {
        self.state().rng.draw()
    }

    fn check_signatures(&self) {
        self.state().checks_signatures = true;
    }

    fn check_copy(&self, _: &Path, _: bool) -> bool {
        self.state().folders.is_copy()
    }

    fn accept_copy(&self, _: &Path) {
        self.state().folders.accept_copy();
    }

    fn connections(&self) -> usize {
        self.state().connections
    }

    fn counts_sleep(&self) -> bool {
        self.state().counts_sleep
    }

    fn begins_folders_as_older_programs(&self) -> bool {
        self.state().is_upgraded
    }

    fn boot(&self) -> Option<(u64, Wall)> {
        self.state().boot
    }

    fn limits(&self, usual: Limits) -> Limits {
        (self.state().limits)(usual)
    }

    fn log_budget(&self, usual: u64) -> u64 {
        self.state().log_budget.unwrap_or(usual)
    }

    fn segment_bytes(&self, _: u64) -> u64 {
        64 << 10
    }
}

/// An open folder.
pub struct Watched {
    disk: SimDisk,
    path: String,
    computer: Computer,
    _handle: Arc<()>,
}

impl Watched {
    fn touch(&self, name: &str) -> Result<(), Error> {
        let path = format!("{}/{name}", self.path);
        self.computer.touch(&path).map_err(|error| Error::new("write", name, error))
    }
}

impl Disk for Watched {
    type File = (SimFile, String);

    fn list(&self) -> Result<Vec<String>, Error> {
        self.disk.list()
    }

    fn create(&self, name: &str, length: u64) -> Result<Self::File, Error> {
        self.touch(name)?;
        Ok((self.disk.create(name, length)?, name.to_owned()))
    }

    fn open(&self, name: &str) -> Result<Self::File, Error> {
        let mut state = self.computer.state();
        if let Some((file, left)) = state.unreadable.take_if(|it| it.0 == name) {
            let broken = || Error::new("open", name, io::Error::other("it is broken"));
            state.unreadable = Some((file, left.checked_sub(1).ok_or_else(broken)?));
        }
        Ok((self.disk.open(name)?, name.to_owned()))
    }

    fn length(&self, file: &Self::File) -> Result<u64, Error> {
        self.disk.length(&file.0)
    }

    fn read_at(&self, file: &Self::File, offset: u64, into: &mut [u8]) -> Result<(), Error> {
        self.disk.read_at(&file.0, offset, into)
    }

    fn write_at(&self, file: &Self::File, offset: u64, bytes: &[u8]) -> Result<(), Error> {
        self.touch(&file.1)?;
        self.computer.state().written += bytes.len();
        self.disk.write_at(&file.0, offset, bytes)
    }

    fn sync(&self, file: &Self::File) -> Result<(), Error> {
        self.touch(&file.1)?;
        self.computer.state().syncs += 1;
        self.disk.sync(&file.0)
    }

    fn rename(&self, from: &str, to: &str) -> Result<(), Error> {
        self.touch(from)?;
        self.disk.rename(from, to)
    }

    fn remove(&self, name: &str) -> Result<(), Error> {
        self.touch(name)?;
        self.disk.remove(name)
    }

    fn sync_folder(&self) -> Result<(), Error> {
        self.computer.state().syncs += 1;
        self.disk.sync_folder()
    }
}
