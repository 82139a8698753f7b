//! The folders of a simulated machine, for seeds and for the scripted tests of the host.

use super::platform::locked;
use crate::disk::SimDisk;
use quorate::rng::Rng;
use quorate_host::sorted::SortedMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex};

/// A data folder with its subfolders. A clone refers to the same one.
#[derive(Clone, Default, Debug)]
pub struct DataFolder(Arc<Mutex<Tree>>);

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
    pub fn copy(&self, is_noticed: bool) -> Self {
        let tree = locked(&self.0);
        let folders = tree.folders.iter().map(|(path, disk)| (path.clone(), disk.fork())).collect();
        let copy = Tree { folders, is_copy: is_noticed || tree.is_copy, ..Tree::default() };
        let copy = Self(Arc::new(Mutex::new(copy)));
        copy.mend();
        copy
    }

    pub fn is_copy(&self) -> bool {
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

    /// The power fails, and no write survives that was not synced.
    pub fn lose_unsynced(&self) {
        locked(&self.0).folders.values().for_each(SimDisk::crash_losing_all);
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

    pub fn disk(&self, path: &Path) -> SimDisk {
        let Tree { folders, room, .. } = &mut *locked(&self.0);
        let new = || {
            let disk = SimDisk::new();
            disk.set_room(*room);
            disk
        };
        folders.entry(path.to_owned()).or_insert_with(new).clone()
    }

    pub fn has(&self, folder: &Path) -> bool {
        locked(&self.0).folders.keys().any(|it| it.starts_with(folder))
    }

    pub fn subfolders(&self, folder: &Path) -> Vec<String> {
        let name =
            |it: &PathBuf| Some(it.strip_prefix(folder).ok()?.iter().next()?.to_str()?.to_owned());
        locked(&self.0).folders.keys().filter_map(name).collect()
    }

    pub fn remove_all(&self, folder: &Path) {
        locked(&self.0).folders.retain(|it, _| !it.starts_with(folder));
    }

    pub fn accept_copy(&self) {
        locked(&self.0).is_copy = false;
    }
}
