//! A simulated disk in memory. From a seed, it loses writes in every way that a real disk may.
//!
//! Each file has visible content and durable content. They differ by the writes since the last
//! sync. [`SimDisk::crash`] keeps any of these writes, in any order, whole or torn at a sector or a
//! byte, and any of the changes to file names since the last sync of the folder. To simulate `kill
//! -9`, drop the user of the disk without a crash: then no write is lost.
//!
//! A test requests each fault: syncs that fail and lose their writes, a power failure at the n-th
//! operation, a full disk, flipped bits and truncated files.

#[doc(no_inline)]
pub use quorate::rng::Rng;
use quorate_host::disk::{Disk, Error};
use quorate_host::sorted::SortedMap;
use std::io;
use std::mem;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// The size of a sector in bytes. A torn write is most often torn between sectors.
pub const SECTOR: usize = 512;

/// A folder in memory. A clone refers to the same folder; [`SimDisk::fork`] makes an independent
/// copy.
#[derive(Clone, Debug, Default)]
pub struct SimDisk {
    state: Arc<Mutex<State>>,
}

/// An open file of a [`SimDisk`]. It becomes invalid in a crash.
#[derive(Clone, Debug)]
pub struct SimFile {
    name: String,
    node: u64,
    crashes: u64,
}

#[derive(Clone, Debug, Default)]
struct State {
    /// The contents of files, by number. Names refer to these numbers.
    nodes: SortedMap<u64, Node>,
    made: u64,
    names: SortedMap<String, u64>,
    durable_names: SortedMap<String, u64>,
    /// Changes of names since the last sync of the folder.
    renamed: Vec<Rename>,
    /// The number of crashes.
    crashes: u64,
    /// The number of changing operations so far, and the one during which the power fails.
    operations: u64,
    power: Option<u64>,
    /// Syncs until one fails.
    syncs: Option<u64>,
    /// How many more bytes can be written.
    room: Option<u64>,
}

/// The content of a file.
#[derive(Clone, Debug, Default)]
struct Node {
    visible: Vec<u8>,
    durable: Vec<u8>,
    /// Offset and bytes of each write since the last sync.
    written: Vec<(usize, Vec<u8>)>,
}

/// A change of file names: removes a name, adds one, or both for a rename.
#[derive(Clone, Debug)]
struct Rename {
    removed: Option<String>,
    added: Option<(String, u64)>,
}

impl SimDisk {
    /// An empty folder without faults.
    pub fn new() -> Self {
        SimDisk::default()
    }

    /// An independent copy of the disk.
    pub fn fork(&self) -> Self {
        SimDisk { state: Arc::new(Mutex::new(self.state().clone())) }
    }

    /// Simulates a power failure. Any part of the unsynced writes may survive. Open files become
    /// invalid, and all requested faults are cleared.
    pub fn crash(&self, rng: &mut Rng) {
        let mut state = self.state();
        for node in state.nodes.values_mut() {
            node.crash(rng);
        }
        for rename in mem::take(&mut state.renamed) {
            if below(rng, 2) == 0 {
                rename.apply(&mut state.durable_names);
            }
        }
        state.restart();
    }

    /// Simulates a power failure in which all unsynced writes are lost.
    pub fn crash_losing_all(&self) {
        let mut state = self.state();
        for node in state.nodes.values_mut() {
            node.written.clear();
        }
        state.renamed.clear();
        state.restart();
    }

    /// The number of operations that change something: writes, syncs, and changes of names.
    pub fn operations(&self) -> u64 {
        self.state().operations
    }

    /// Makes the power fail during the n-th changing operation from now, counted from 0. That
    /// operation and all later ones fail until the next crash. If it is a write, its bytes may
    /// survive.
    pub fn lose_power_at(&self, n: u64) {
        let mut state = self.state();
        state.power = Some(state.operations + n);
    }

    /// Restores the power without a crash. All visible content stays.
    pub fn restore_power(&self) {
        self.state().power = None;
    }

    /// Makes the n-th file sync from now fail, counted from 0. The unsynced writes stay visible,
    /// but no later sync makes them durable, as on systems that mark the pages as clean after an
    /// error.
    pub fn fail_sync_at(&self, n: u64) {
        self.state().syncs = Some(n);
    }

    /// Makes all syncs succeed again. What a failed sync lost stays lost.
    pub fn mend_syncs(&self) {
        self.state().syncs = None;
    }

    /// Sets how many more bytes can be written; `None` is no limit. Overwriting counts too, as on a
    /// copy-on-write file system.
    pub fn set_room(&self, bytes: Option<u64>) {
        self.state().room = bytes;
    }

    /// The durable content of a file, if its name is durable.
    pub fn durable(&self, name: &str) -> Option<Vec<u8>> {
        let state = self.state();
        state.durable_names.get(name).map(|node| state.nodes[node].durable.clone())
    }

    /// Flips one bit of a file, in its visible and its durable content.
    ///
    /// # Panics
    /// If there is no such file or bit.
    pub fn flip(&self, name: &str, bit: usize) {
        self.damage(name, |bytes| bytes[bit / 8] ^= 1 << (bit % 8));
    }

    /// Truncates a file, in its visible and its durable content.
    ///
    /// # Panics
    /// If there is no such file.
    pub fn cut(&self, name: &str, length: usize) {
        self.damage(name, |bytes| bytes.truncate(length));
    }

    /// Overwrites bytes of a file, in its visible and its durable content.
    ///
    /// # Panics
    /// If there is no such file, or if it is too short.
    pub fn overwrite(&self, name: &str, offset: usize, with: &[u8]) {
        self.damage(name, |bytes| bytes[offset..offset + with.len()].copy_from_slice(with));
    }

    /// How many bytes its files have.
    #[cfg(feature = "swarm")]
    pub(crate) fn size(&self) -> u64 {
        let state = self.state();
        let files = state.names.values().filter_map(|it| state.nodes.get(it));
        files.map(|it| it.visible.len() as u64).sum()
    }

    fn damage(&self, name: &str, mut act: impl FnMut(&mut Vec<u8>)) {
        let mut state = self.state();
        let node = state.find(name).expect("the file to damage exists");
        let node = state.nodes.get_mut(&node).expect("a name has a content");
        act(&mut node.visible);
        act(&mut node.durable);
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl State {
    /// Makes the durable content visible after a crash.
    fn restart(&mut self) {
        self.names = self.durable_names.clone();
        self.forget();
        for node in self.nodes.values_mut() {
            node.visible.clone_from(&node.durable);
        }
        self.crashes += 1;
        self.power = None;
        self.syncs = None;
    }

    /// Deletes contents that no name refers to.
    fn forget(&mut self) {
        let names = &self.names;
        self.nodes.retain(|node, _| names.values().any(|named| named == node));
    }

    /// Counts an operation. Returns an error if the power fails before it is complete.
    fn operate(&mut self, action: &'static str, file: &str) -> Result<(), Error> {
        self.operations += 1;
        match self.power {
            Some(power) if self.operations > power => Err(failed(action, file, "the power is off")),
            _ => Ok(()),
        }
    }

    /// Whether the power failed during the last operation, not before it.
    fn is_losing_power(&self) -> bool {
        self.power.is_some_and(|power| self.operations == power + 1)
    }

    fn node(&mut self, file: &SimFile) -> Result<&mut Node, Error> {
        if file.crashes != self.crashes {
            return Err(failed("use", &file.name, "it was opened before a crash"));
        }
        let removed = || failed("use", &file.name, "it was removed");
        self.nodes.get_mut(&file.node).ok_or_else(removed)
    }

    fn rename(&mut self, removed: Option<&str>, added: Option<(&str, u64)>) {
        let added = added.map(|(name, node)| (name.to_string(), node));
        let rename = Rename { removed: removed.map(str::to_string), added };
        rename.apply(&mut self.names);
        self.renamed.push(rename);
    }

    fn find(&self, name: &str) -> Result<u64, Error> {
        let missing = || Error::Missing { file: name.to_string() };
        self.names.get(name).copied().ok_or_else(missing)
    }

    /// Writes as many bytes as there is room for. Returns an error if those are not all.
    fn write(&mut self, file: &SimFile, offset: usize, bytes: &[u8]) -> Result<(), Error> {
        let room = self.room.map_or(bytes.len(), |room| bytes.len().min(room as usize));
        self.room = self.room.map(|left| left - room as u64);
        self.node(file)?.write(offset, &bytes[..room]);
        if room < bytes.len() {
            return Err(Error::Full { file: file.name.clone() });
        }
        Ok(())
    }
}

impl Rename {
    fn apply(&self, names: &mut SortedMap<String, u64>) {
        if let Some(removed) = &self.removed {
            names.remove(removed);
        }
        if let Some((name, node)) = &self.added {
            names.insert(name.clone(), *node);
        }
    }
}

impl Node {
    fn write(&mut self, offset: usize, bytes: &[u8]) {
        put(&mut self.visible, offset, bytes);
        self.written.push((offset, bytes.to_vec()));
    }

    fn sync(&mut self) {
        for (offset, bytes) in mem::take(&mut self.written) {
            put(&mut self.durable, offset, &bytes);
        }
    }

    /// Keeps any of the unsynced writes, in any order, each whole or torn.
    fn crash(&mut self, rng: &mut Rng) {
        let mut written = mem::take(&mut self.written);
        while !written.is_empty() {
            let (offset, bytes) = written.swap_remove(below(rng, written.len()));
            match below(rng, 5) {
                0 => {}
                1 => put(&mut self.durable, offset, &bytes),
                2 => put(&mut self.durable, offset, &bytes[..below(rng, bytes.len() + 1)]),
                3 => self.keep(offset, &bytes, 1 + below(rng, SECTOR), rng),
                _ => self.keep(offset, &bytes, SECTOR, rng),
            }
        }
    }

    /// Splits a write at the multiples of `unit` and keeps any of the pieces.
    fn keep(&mut self, offset: usize, bytes: &[u8], unit: usize, rng: &mut Rng) {
        let mut start = 0;
        while start < bytes.len() {
            let end = bytes.len().min(start + unit - (offset + start) % unit);
            if below(rng, 2) == 0 {
                put(&mut self.durable, offset + start, &bytes[start..end]);
            }
            start = end;
        }
    }
}

pub(crate) fn put(into: &mut Vec<u8>, offset: usize, bytes: &[u8]) {
    let end = offset + bytes.len();
    if into.len() < end && !bytes.is_empty() {
        // A build for tests would `resize` byte by byte.
        into.append(&mut vec![0; end - into.len()]);
    }
    if !bytes.is_empty() {
        into[offset..end].copy_from_slice(bytes);
    }
}

fn below(rng: &mut Rng, bound: usize) -> usize {
    rng.below(bound as u64) as usize
}

fn failed(action: &'static str, file: &str, why: &'static str) -> Error {
    Error::new(action, file, io::Error::other(why))
}

impl Disk for SimDisk {
    type File = SimFile;

    fn list(&self) -> Result<Vec<String>, Error> {
        Ok(self.state().names.keys().cloned().collect())
    }

    fn create(&self, name: &str, length: u64) -> Result<SimFile, Error> {
        let mut state = self.state();
        let powered = state.operate("create", name);
        if powered.is_err() && !state.is_losing_power() {
            return Err(failed("create", name, "the power is off"));
        }
        let file = SimFile { name: name.to_string(), node: state.made, crashes: state.crashes };
        state.made += 1;
        state.nodes.insert(file.node, Node::default());
        state.rename(None, Some((name, file.node)));
        let written = state.write(&file, 0, &vec![0; length as usize]);
        if written.is_err() {
            state.rename(Some(name), None);
        }
        powered.and(written).map(|()| file)
    }

    fn open(&self, name: &str) -> Result<SimFile, Error> {
        let state = self.state();
        let node = state.find(name)?;
        Ok(SimFile { name: name.to_string(), node, crashes: state.crashes })
    }

    fn length(&self, file: &SimFile) -> Result<u64, Error> {
        Ok(self.state().node(file)?.visible.len() as u64)
    }

    fn read_at(&self, file: &SimFile, offset: u64, into: &mut [u8]) -> Result<(), Error> {
        let mut state = self.state();
        let offset = offset as usize;
        match state.node(file)?.visible.get(offset..offset + into.len()) {
            Some(bytes) => into.copy_from_slice(bytes),
            None => return Err(failed("read", &file.name, "it ends before that")),
        }
        Ok(())
    }

    fn write_at(&self, file: &SimFile, offset: u64, bytes: &[u8]) -> Result<(), Error> {
        let mut state = self.state();
        let powered = state.operate("write", &file.name);
        if powered.is_err() && !state.is_losing_power() {
            return powered;
        }
        powered.and(state.write(file, offset as usize, bytes))
    }

    fn sync(&self, file: &SimFile) -> Result<(), Error> {
        let mut state = self.state();
        state.operate("sync", &file.name)?;
        let failing = state.syncs == Some(0);
        state.syncs = state.syncs.and_then(|n| n.checked_sub(1));
        let node = state.node(file)?;
        if failing {
            node.written.clear();
            return Err(failed("sync", &file.name, "the disk did not take it"));
        }
        node.sync();
        Ok(())
    }

    fn rename(&self, from: &str, to: &str) -> Result<(), Error> {
        let mut state = self.state();
        state.operate("rename", from)?;
        let node = state.find(from)?;
        state.rename(Some(from), Some((to, node)));
        Ok(())
    }

    fn remove(&self, name: &str) -> Result<(), Error> {
        let mut state = self.state();
        state.operate("remove", name)?;
        state.find(name)?;
        state.rename(Some(name), None);
        Ok(())
    }

    fn sync_folder(&self) -> Result<(), Error> {
        let mut state = self.state();
        state.operate("sync", "the folder")?;
        state.renamed.clear();
        state.durable_names = state.names.clone();
        state.forget();
        Ok(())
    }
}

// The playground includes this file by its path, and then a module without a path is not found.
#[cfg(test)]
#[path = "disk/tests.rs"]
mod tests;
