//! The file `group`: the identity of a group, and what a node remembers of the other members.
//!
//! The file `founded` repeats the identity and the founders. An operator may remove a damaged `group`, and a node can
//! learn the rest of it again. It cannot safely learn the identity again, because no comparison of rosters proves that a peer is of its group.

use super::platform::{read_if_present, replace_file};
use super::sealed;
use crate::disk::folder::IDENTITY;
use crate::disk::transient::repeat;
use crate::disk::{self, Disk};
use crate::sorted::SortedMap;
use quorate::__private::gate::{self, Remembered};
use quorate::id::NodeId;
use serde::{Deserialize, Serialize};
use std::fmt::Debug;
use std::io;
use std::path::Path;

/// The name of the file in the data folder, and of the one that replaces it.
pub(crate) const FILE: &str = "group";

const TEMPORARY: &str = "group.tmp";
const FOUNDED: &str = "founded";
const FOUNDED_TEMPORARY: &str = "founded.tmp";
/// The most bytes that are read of the file. A whole one is shorter.
const LONGEST: u64 = 1 << 20;
const DAMAGED: &str = "the file is damaged; if no member has ever refused this data folder, remove the file, and otherwise empty the \
    folder and replace the node";

/// What the file holds.
#[derive(Clone, PartialEq, Eq, Default, Debug, Serialize, Deserialize)]
pub(crate) struct Kept {
    pub(crate) identity: Option<u64>,
    /// The founders of the group, in rising order.
    pub(crate) founders: Vec<NodeId>,
    pub(crate) peers: SortedMap<NodeId, Remembered>,
    /// Set for this incarnation once a member has said that this data folder is a copy or was replaced by older data, or the node has given
    /// way to another group. A founder without entries also stores here that it was removed or replaced.
    pub(crate) outdated: Option<String>,
}

/// What the file `founded` holds.
#[derive(Serialize, Deserialize)]
struct Founded {
    /// The bytes of the file `identity`, which names the node's incarnation. An earlier release leaves `founded` in place when it begins
    /// another group in the folder.
    owner: Option<Vec<u8>>,
    identity: Option<u64>,
    founders: Vec<NodeId>,
}

impl Kept {
    pub(crate) fn of(kept: &gate::Kept, outdated: Option<String>) -> Self {
        let peers = kept.peers.iter().map(|(node, it)| (*node, *it)).collect();
        Self { identity: kept.identity, founders: kept.founders.to_vec(), peers, outdated }
    }

    pub(crate) fn for_gate(&self) -> gate::Kept {
        let mut kept = gate::Kept { identity: self.identity, ..gate::Kept::default() };
        let _ = kept.founders.extend(&self.founders);
        for (node, it) in &self.peers {
            let _ = kept.peers.insert(*node, *it);
        }
        kept
    }
}

/// Writes the file of a node that begins a new group with this identity.
pub(crate) fn begin(
    disk: &impl Disk,
    identity: u64,
    founders: Vec<NodeId>,
) -> Result<(), disk::Error> {
    let kept = Kept { identity: Some(identity), founders, ..Kept::default() };
    let file = disk.create(FILE, 0)?;
    disk.write_at(&file, 0, &encode(&kept))?;
    disk.sync(&file)
}

/// The identity of the group in the file of a data folder, if the node has learned it.
pub(crate) fn identity_in(data: &Path) -> Option<u64> {
    kept_in(data)?.identity
}

/// Whether the file of a data folder says that its node must not start again.
pub(crate) fn is_outdated(data: &Path) -> bool {
    kept_in(data).is_some_and(|it| it.outdated.is_some())
}

/// The same for an open folder.
pub(crate) fn has_refusal(disk: &impl Disk) -> Result<bool, disk::Error> {
    Ok(read(disk)?.and_then(decode).is_some_and(|it| it.outdated.is_some()))
}

/// Removes that refusal, once the group has accepted a later incarnation.
pub(crate) fn clear_refusal(disk: &impl Disk) -> Result<(), disk::Error> {
    let refused = read(disk)?.and_then(decode).filter(|it| it.outdated.is_some());
    refused.map_or(Ok(()), |it| write(disk, &encode(&Kept { outdated: None, ..it })))
}

/// The identity in that file, if this node is the only founder of the group and has met no other member.
pub(crate) fn identity_if_alone(data: &Path, me: NodeId) -> Option<u64> {
    // The file `founded` does not say whom the node has met.
    let kept = decode(read_file_in(data, FILE).ok()??)?;
    let is_alone = kept.peers.keys().all(|it| *it == me)
        && crate::wire::state_limits::nodes(&kept.founders).eq([me]);
    kept.identity.filter(|_| is_alone)
}

/// The bytes of the file.
pub(crate) fn encode(kept: &Kept) -> Vec<u8> {
    sealed::encode(kept)
}

/// The content of the file, if it is whole.
pub(crate) fn decode(bytes: Vec<u8>) -> Option<Kept> {
    sealed::decode(&bytes)
}

/// The content of the file, or else the part of it that `founded` has. A node does not start after an error, because the file may
/// hold a refusal.
pub(crate) fn read(disk: &impl Disk) -> Result<Option<Vec<u8>>, disk::Error> {
    read_with(|name| read_if_present(disk, name, LONGEST))
}

/// The same for a node that starts. The node also rewrites `founded` if that differs, as it may after a crash or an earlier release.
pub(crate) fn open(disk: &impl Disk) -> Result<Option<Vec<u8>>, disk::Error> {
    let bytes = read(disk)?;
    if let Some(bytes) = &bytes {
        repeat_identity(disk, bytes)?;
    }
    Ok(bytes)
}

/// As [`read`], without opening the folder.
pub(crate) fn read_in(data: &Path) -> Result<Option<Vec<u8>>, disk::Error> {
    read_with(|name| read_file_in(data, name))
}

fn read_file_in(data: &Path, name: &str) -> Result<Option<Vec<u8>>, disk::Error> {
    use io::ErrorKind::{NotADirectory, NotFound};
    let path = data.join(name);
    match repeat(|| std::fs::read(&path)) {
        Ok(bytes) => Ok(Some(bytes)),
        Err(error) if matches!(error.kind(), NotFound | NotADirectory) => Ok(None),
        Err(error) => Err(disk::Error::new("read", path.display().to_string(), error)),
    }
}

fn read_with(
    read: impl Fn(&str) -> Result<Option<Vec<u8>>, disk::Error>,
) -> Result<Option<Vec<u8>>, disk::Error> {
    if let Some(bytes) = checked(read(FILE)?)? {
        return Ok(Some(bytes));
    }
    let Some(founded) = read(FOUNDED)?.and_then(|it| sealed::decode(&it)) else { return Ok(None) };
    let Founded { owner, identity, founders } = founded;
    let is_own = owner == read(IDENTITY)?;
    Ok(is_own.then(|| encode(&Kept { identity, founders, ..Kept::default() })))
}

fn checked(bytes: Option<Vec<u8>>) -> Result<Option<Vec<u8>>, disk::Error> {
    // An earlier release wrote the file without fsync, so a loss of power could leave it empty or full of zeros.
    let bytes = bytes.filter(|it| it.iter().any(|byte| *byte != 0));
    if bytes.as_deref().is_some_and(|it| sealed::decode::<Kept>(it).is_none()) {
        return Err(disk::Error::new(
            "read",
            FILE,
            io::Error::new(io::ErrorKind::InvalidData, DAMAGED),
        ));
    }
    Ok(bytes)
}

/// What the file of a data folder holds, if it can be read.
fn kept_in(data: &Path) -> Option<Kept> {
    decode(read_in(data).ok()??)
}

/// Replaces the content durably, so that a loss of power takes neither the identity nor a refusal. If that fails, the former content
/// stays.
pub(crate) fn write(disk: &impl Disk, bytes: &[u8]) -> Result<(), disk::Error> {
    repeat_identity(disk, bytes)?;
    replace_file(disk, (FILE, TEMPORARY), bytes)
}

/// Writes the identity and the founders of this content to `founded`, unless that file has them.
fn repeat_identity(disk: &impl Disk, bytes: &[u8]) -> Result<(), disk::Error> {
    let Kept { identity, founders, .. } = sealed::decode(bytes).unwrap_or_default();
    let owner = read_if_present(disk, IDENTITY, LONGEST)?;
    let wanted = sealed::encode(&Founded { owner, identity, founders });
    let is_current = match read_if_present(disk, FOUNDED, LONGEST) {
        Ok(Some(stored)) => stored == wanted,
        Ok(None) => identity.is_none(),
        // The node replaces a copy that it cannot read.
        Err(_) => false,
    };
    if is_current { Ok(()) } else { replace_file(disk, (FOUNDED, FOUNDED_TEMPORARY), &wanted) }
}
