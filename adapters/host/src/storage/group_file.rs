//! The file `group`: the identity of a group, and what a node remembers of the other members.

use crate::disk::transient::repeat;
use crate::disk::{self, Disk as _, RealDisk};
use crate::logging::{Line, tell};
use crate::wire::introduction::Run;
use quorate::id::{EntryId, Incarnation, NodeId};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::path::{Path, PathBuf};

/// The name of the file in the data folder, and of the one that replaces it.
pub(crate) const FILE: &str = "group";

const TEMPORARY: &str = "group.tmp";

/// What a node's record needs from its host: a file, and a place for the lines that it logs.
pub trait Surroundings: Debug + Send {
    /// The content of the file, if there is one.
    fn read(&self) -> Option<Vec<u8>>;
    /// Replaces the content of the file. If that fails, the next start of the node knows less, which does no
    /// harm.
    fn write(&self, bytes: &[u8]);
    /// Logs one line.
    fn log(&self, line: &str);
    /// Logs one line with its level, term and reason.
    fn put(&self, line: &Line) {
        self.log(&line.text);
    }
}

/// The surroundings of a node that is a process: a file in its data folder, and standard error.
#[derive(Debug)]
pub(crate) struct DataFolder(pub(crate) PathBuf);

impl Surroundings for DataFolder {
    fn read(&self) -> Option<Vec<u8>> {
        // It may say that this data folder is outdated, so try again if too many files are open.
        repeat(|| std::fs::read(self.0.join(FILE))).ok()
    }

    fn write(&self, bytes: &[u8]) {
        let temporary = self.0.join(TEMPORARY);
        let written = std::fs::write(&temporary, bytes);
        let _ = written.and_then(|()| std::fs::rename(&temporary, self.0.join(FILE)));
    }

    fn log(&self, line: &str) {
        tell(format_args!("{line}"));
    }

    fn put(&self, line: &Line) {
        line.log();
    }
}

/// What the file holds.
#[derive(Clone, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
pub(crate) struct Kept {
    pub(crate) identity: Option<u64>,
    /// The founders of the group, in rising order.
    pub(crate) founders: Vec<NodeId>,
    pub(crate) peers: BTreeMap<NodeId, Remembered>,
    /// Set for good once a member has said that this data folder is a copy or was replaced by older data, or the node has given
    /// way to another group.
    pub(crate) outdated: Option<String>,
}

/// What a node remembers of a peer.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Remembered {
    pub(crate) incarnation: Incarnation,
    /// Its greatest run.
    pub(crate) run: Run,
    /// The last entry that it is known to have stored.
    pub(crate) last: EntryId,
}

/// Writes the file of a node that begins a new group with this identity.
pub(crate) fn begin(data: &Path, identity: u64, founders: Vec<NodeId>) -> Result<(), disk::Error> {
    let kept = Kept { identity: Some(identity), founders, ..Kept::default() };
    let disk = RealDisk::open(data)?;
    let file = disk.create(FILE, 0)?;
    disk.write_at(&file, 0, &encode(&kept))?;
    disk.sync(&file)
}

/// The identity of the group in the file of a data folder, if the node has learned it.
pub(crate) fn identity_in(data: &Path) -> Option<u64> {
    DataFolder(data.to_path_buf()).read().and_then(decode)?.identity
}

/// Whether the file of a data folder says that its node must not start again.
pub(crate) fn is_outdated(data: &Path) -> bool {
    DataFolder(data.to_path_buf()).read().and_then(decode).is_some_and(|it| it.outdated.is_some())
}

/// The identity in that file, if this node is the only founder of the group and has met no other member.
pub(crate) fn identity_if_alone(data: &Path, me: NodeId) -> Option<u64> {
    let kept = DataFolder(data.to_path_buf()).read().and_then(decode)?;
    let is_alone =
        kept.peers.is_empty() && crate::wire::state_limits::nodes(&kept.founders).eq([me]);
    kept.identity.filter(|_| is_alone)
}

/// The bytes of the file.
pub(crate) fn encode(kept: &Kept) -> Vec<u8> {
    // Encoding into memory cannot fail. An empty file counts as lost.
    let mut bytes = postcard::to_stdvec(kept).unwrap_or_default();
    let sum = crc32c::crc32c(&bytes);
    bytes.extend_from_slice(&sum.to_le_bytes());
    bytes
}

/// The content of the file, if it is whole.
pub(crate) fn decode(bytes: Vec<u8>) -> Option<Kept> {
    let (kept, sum) = bytes.split_last_chunk()?;
    let is_whole = crc32c::crc32c(kept) == u32::from_le_bytes(*sum);
    is_whole.then(|| postcard::from_bytes(kept).ok())?
}
