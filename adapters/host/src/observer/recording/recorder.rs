//! Writes a recording while a node runs.

use super::digester::Digester;
use super::{Head, MAGIC, Record, Sum, Times};
use crate::disk::checksum::{crc32c, crc32c_append};
use crate::service::Service;
use quorate::Refused;
use quorate::raft::{Snapshot, Write};
use quorate::replica::{Entry, Input, Output, Replica};
use quorate::time::Now;
use serde::Serialize;
use std::fmt;

/// The destination of a recording, which the runtime provides: a file, for example.
pub trait Tape: Send {
    /// Appends bytes. May block until [`serve`](Tape::serve) is called, and must not block afterwards.
    /// Returns `false` if the recording ends here; then the implementation has logged the reason if it
    /// matters.
    fn put(&mut self, bytes: &[u8]) -> bool;

    /// The replica is recovered, and the node begins to serve.
    fn serve(&mut self);

    /// Logs in one line why the recording ends here.
    fn end(&mut self, why: &str);
}

/// Records a node. If recording fails, the node continues without it.
pub struct Recorder {
    tape: Box<dyn Tape>,
    /// How many more bytes may be written.
    room: u64,
    is_over: bool,
    digester: Digester,
    times: Times,
    /// Complete records that are not written yet.
    whole: Vec<u8>,
    /// The record of the current step, without its digest. Empty between steps.
    open: Vec<u8>,
}

impl fmt::Debug for Recorder {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Recorder").field("is_over", &self.is_over).finish_non_exhaustive()
    }
}
/// The bytes that are reserved for the record that says that the limit was reached.
const RESERVED: u64 = 32;

impl Recorder {
    /// A recorder that writes at most `limit` bytes.
    #[must_use]
    pub fn new(tape: Box<dyn Tape>, limit: u64) -> Self {
        Self {
            tape,
            room: limit.saturating_sub(RESERVED),
            is_over: false,
            digester: Digester::default(),
            times: Times::default(),
            whole: Vec::new(),
            open: Vec::new(),
        }
    }

    /// Records the node's configuration and its snapshot. Writes nothing before this: until then the data
    /// folder may turn out to be another node's, and so may the recording.
    pub(crate) fn head(&mut self, head: Head, snapshot: Option<(Snapshot, &[u8])>) {
        self.whole.extend_from_slice(&MAGIC);
        self.record(&Record::<()>::Head(head));
        if let Some((snapshot, bytes)) = snapshot {
            self.record(&Record::<()>::Snapshot(snapshot, bytes.into()));
        }
    }

    /// Records a write that was in the log when the node started.
    pub(crate) fn write<C: Clone + Serialize>(&mut self, write: &Write, entries: &[Entry<C>]) {
        self.record(&Record::Write(*write, entries.into()));
        self.flush();
    }

    /// Records that the replica is recovered.
    pub(crate) fn begin<S: Service>(&mut self, replica: &Replica<S>) {
        let sum = self.digester.begin(replica);
        self.record(&Record::<()>::Begun(sum));
        self.flush();
        if !self.is_over {
            self.tape.serve();
        }
    }

    /// Records that the replica takes an entry from before its restart as committed.
    pub(crate) fn recall_commit(&mut self, entry: quorate::id::EntryId) {
        self.record(&Record::<()>::Recalled(entry));
    }

    /// Records an input before its step, because the step may panic.
    pub(crate) fn before<C: Clone + Serialize>(&mut self, now: Now, input: &Input<'_, C>) {
        if self.is_over {
            return;
        }
        let elapsed = self.times.encode(now);
        let Some(form) = self.digester.form(input) else {
            return self.end("the disk confirms what was not written");
        };
        match postcard::to_stdvec(&Record::Step(elapsed, form)) {
            Ok(open) => self.open = open,
            Err(_) => self.end("a command has no form in bytes"),
        }
    }

    /// Records the digest of the step.
    pub(crate) fn after<S: Service>(
        &mut self,
        stepped: Result<(), Refused>,
        outputs: &[Output],
        replica: &Replica<S>,
    ) {
        if self.is_over {
            return;
        }
        let sum = self.digester.step(stepped, outputs, replica);
        self.seal(Some(sum));
    }

    /// Writes the complete records. To be called now and then.
    pub(crate) fn flush(&mut self) {
        if !self.is_over && !self.whole.is_empty() {
            self.is_over = !self.tape.put(&self.whole);
            self.whole.clear();
        }
    }

    /// Completes the record of the current step.
    fn seal(&mut self, sum: Option<Sum>) {
        let open = std::mem::take(&mut self.open);
        match postcard::to_extend(&sum, open) {
            Ok(content) => self.append(&content),
            Err(_) => self.end("a sum has no form in bytes"),
        }
    }

    fn record<C: Clone + Serialize>(&mut self, record: &Record<'_, C>) {
        if self.is_over {
            return;
        }
        match postcard::to_stdvec(record) {
            Ok(content) => self.append(&content),
            Err(_) => self.end("a command has no form in bytes"),
        }
    }

    /// Appends a record if there is room for it.
    fn append(&mut self, content: &[u8]) {
        let before = self.whole.len();
        if !frame(content, &mut self.whole) {
            return self.end("a record is too large");
        }
        let needs = self.whole.len().saturating_sub(before) as u64;
        if needs > self.room {
            self.whole.truncate(before);
            if let Ok(full) = postcard::to_stdvec(&Record::<()>::Full) {
                frame(&full, &mut self.whole);
            }
            return self.end("it has reached its limit");
        }
        self.room = self.room.saturating_sub(needs);
    }

    fn end(&mut self, why: &str) {
        self.flush();
        if !self.is_over {
            self.is_over = true;
            self.tape.end(why);
        }
    }
}

/// Records the input of the current step even if the step panics.
impl Drop for Recorder {
    fn drop(&mut self) {
        if !self.is_over && !self.open.is_empty() {
            self.seal(None);
        }
        self.flush();
    }
}

/// Adds length and checksums to a record. Returns `false` if the record is too long.
pub(super) fn frame(content: &[u8], into: &mut Vec<u8>) -> bool {
    let Ok(length) = u32::try_from(content.len()) else { return false };
    let length = length.to_le_bytes();
    let checked = crc32c(&length);
    into.extend_from_slice(&length);
    into.extend_from_slice(&checked.to_le_bytes());
    into.extend_from_slice(content);
    into.extend_from_slice(&crc32c_append(checked, content).to_le_bytes());
    true
}
