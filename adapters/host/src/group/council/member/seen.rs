//! One signed message of each other member, kept across restarts: the proof for a member that [lost its disk](super::joining)
//! that it has taken part. Certificates have only the votes that came first, and a group may have none at all.
//!
//! Each message is in a file of its own, whose name is the member's slot. It is kept with its scope, so it stays a proof after a change
//! of the members. The member does not wait for these files, and goes on if one cannot be read or written: it gets another message
//! after the next start of either member.

use crate::disk::{Disk as _, Error, RealDisk};
use crate::signing::Signed;
use quorate::id::{Digest, GroupId, Members, Slot};
use quorate::pbft::{Message, Scope};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::fs::File;
use std::io::Read as _;
use std::path::{Path, PathBuf};
use std::thread::{self, JoinHandle};

/// The most bytes that are read of a file. Every message is shorter.
const MOST: u64 = 1_024;

/// A message, and the scope in which it was signed.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Scoped {
    pub(super) signed: Signed<Message>,
    scope: (GroupId, Digest, u32, u32),
}

impl Scoped {
    pub(super) const fn new(signed: Signed<Message>, scope: &Scope) -> Self {
        Self { signed, scope: (scope.group, scope.configuration, scope.epoch, scope.attempt) }
    }

    pub(super) const fn scope(&self) -> Scope {
        let (group, configuration, epoch, attempt) = self.scope;
        Scope { group, configuration, epoch, attempt }
    }
}

/// The messages. Their signatures are not checked: a member that sends a wrong one only loses its own protection.
#[derive(Default)]
pub(crate) struct Seen {
    /// `None` if the member has no data folder of its own.
    folder: Option<PathBuf>,
    messages: BTreeMap<Slot, Scoped>,
    /// The thread that writes the newest file. It waits for the one before.
    writing: Option<JoinHandle<()>>,
}

impl Seen {
    /// Reads the messages of these members from a folder, which is created with the first file.
    pub(crate) fn open(folder: PathBuf, members: Members) -> Self {
        let read = |slot: Slot| {
            let (file, mut bytes) = (File::open(folder.join(slot.to_string())).ok()?, Vec::new());
            file.take(MOST).read_to_end(&mut bytes).ok()?;
            Some((slot, postcard::from_bytes(&bytes).ok()?))
        };
        let messages = members.iter().filter_map(read).collect();
        Self { folder: Some(folder), messages, writing: None }
    }

    pub(super) fn of(&self, from: Slot) -> Option<Scoped> {
        self.messages.get(&from).copied()
    }

    /// Keeps a message in the place of its sender's former one.
    pub(super) fn keep(&mut self, message: Scoped) {
        let from = message.signed.from;
        self.messages.insert(from, message);
        let (Some(folder), Ok(bytes)) = (self.folder.clone(), postcard::to_stdvec(&message)) else {
            return;
        };
        let before = self.writing.take();
        let writing = thread::Builder::new().name("seen".to_owned()).spawn(move || {
            let _ = before.map(JoinHandle::join);
            let _ = write(&folder, &from.to_string(), &bytes);
        });
        self.writing = writing.ok();
    }
}

impl Drop for Seen {
    fn drop(&mut self) {
        let _ = self.writing.take().map(JoinHandle::join);
    }
}

fn write(folder: &Path, name: &str, bytes: &[u8]) -> Result<(), Error> {
    let (disk, unfinished) = (RealDisk::open(folder)?, "unfinished");
    let file = disk.create(unfinished, 0)?;
    disk.write_at(&file, 0, bytes)?;
    disk.sync(&file)?;
    disk.rename(unfinished, name)?;
    disk.sync_folder()
}
