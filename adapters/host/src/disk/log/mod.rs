//! A write-ahead log of opaque batches, in files of fixed size.
//!
//! [`Log::append`] adds a batch. [`Log::sync`] makes all batches so far durable, with one write and one sync
//! (group commit). [`Log::rebase`] replaces everything before by a full image of the caller's state, and
//! removes the older files.
//! [`Log::trim`] removes old files of a caller that appends again what it still needs.
//! [`Log::open`] returns the newest image, and every batch after it in order.
//!
//! # Files
//!
//! The log consists of *segments*, the files `0000000000000001.segment` and so on, with sixteen hexadecimal
//! digits. A segment is filled with zeros when it is created, and gets its name only when it has its full
//! length and a durable header. So a segment that is too short, or has no valid header, was damaged; an
//! interrupted creation does not look like that. The files `new`, `ahead` and `spare` are not segments.
//!
//! The file `begun` says that there is a log, so that a folder whose segments were deleted is not taken for a
//! new one. Older versions called the segments `*.log`. Logs that began with these names keep them. In all
//! others the file `ffffffffffffffff.log` keeps such a version from beginning an empty log.
//!
//! All numbers are little-endian. A segment begins with a header of 64 bytes (see `segment.rs`). Then follow
//! records (see `record.rs`): a header of 40 bytes, the payload, and zeros up to a multiple of 8. Bytes after
//! the last record have no meaning.
//!
//! # Torn tail or damage
//!
//! A crash may cut off the last write, which was never acknowledged: a *torn tail*. Recovery drops it. If a
//! record is missing that was durable, the file is damaged, and the log must not be opened.
//!
//! To tell them apart, every record has a sequence number, and its header also says which record was the last
//! durable one when it was encoded: `synced`. A torn tail begins after the highest `synced` that recovery
//! finds. When the caller is idle,
//! [`Log::mark`] writes an empty record, so that `synced` also covers the last batches.
//!
//! # Invariants
//!
//! 1. Recovery accepts a record only if its checksums are right, it has the expected sequence number, and it
//!    names the checksum of the record before it. The checksum of the segment's header (identity, length,
//!    salt, boot) is the seed of these checksums. So a stale record is never accepted, whether it is from
//!    another segment, from an earlier use of this file, or at another place.
//! 2. A segment is created only after every record before it is durable, or replaced by an image in it, and
//!    its header says so. So only the last segment can have a torn tail. Whatever is missing in an earlier
//!    one was damaged.
//! 3. In the last segment the records end at the first one that is not accepted. If the segment's header, or
//!    any record header after that place, has a `synced` that covers the missing record, that record was
//!    durable: the log is damaged and not opened. Otherwise no sync has returned for it, so it was never
//!    acknowledged, and it is dropped.
//! 4. Before anything is appended, dropped records are overwritten with zeros, and accepted records that may
//!    not be durable are written again. The first, so that a dropped record can never follow a new one, even
//!    without invariant 1. The second, because after a failed sync the operating system may return bytes from
//!    its cache that never reached the disk. A crash during this leaves the accepted records unchanged and
//!    some of the dropped ones, and recovery can begin again.
//! 5. An image is written and synced before its segment gets its name, and older segments are removed only
//!    after that name is durable. So at every moment the newest image is complete, and either the image or
//!    everything that it replaces is on the disk.
//! 6. After the first failed write or sync, the log refuses every call. A failed sync is never tried again:
//!    the second could return `Ok` for bytes that the first one lost.
//!
//! The log assumes that a crash does not change bytes that were not being written, and that a folder whose
//! sync has failed fails again. It cannot detect that its last durable record is damaged if no later record
//! or mark has reached the disk. The last segment cannot tell that it is the last one, but the one before it
//! says that it has a successor. So a lost last file is detected unless a rebase created it and a crash kept
//! the older files, or a crash came between its creation and that record.
//!
//! # Errors of the disk
//!
//! - A failed sync stops the node and is never tried again: a second sync may report success for bytes that the first one lost.
//! - Only opening and listing are tried again, for ten seconds, if the error passes by itself: they have changed nothing.

#![warn(clippy::unwrap_used, clippy::expect_used, clippy::panic)]
#![warn(clippy::indexing_slicing, clippy::arithmetic_side_effects)]

mod append;
mod error;
mod record;
mod recovery;
mod reread;
mod segment;

pub use error::Error;
pub use recovery::{Record, Recovered};
pub(crate) use reread::Place;
pub use segment::prepare;
pub(crate) use segment::{Absence, absence};

use super::Disk;

/// The settings of a log.
#[derive(Clone, Copy, Debug)]
pub struct Options {
    /// The length of a segment in bytes. The default is 64 MiB. A record that does not fit gets a segment of
    /// its own size. Existing segments keep their length.
    pub segment_bytes: u64,
    /// A random number, which those who send the logged bytes must not be able to guess. It is part of every
    /// checksum. Otherwise a payload could contain bytes that look like records after a crash has torn it.
    pub salt: u64,
}

impl Default for Options {
    fn default() -> Self {
        Options { segment_bytes: 64 * 1024 * 1024, salt: 0 }
    }
}

/// A write-ahead log, open for appending.
#[derive(Debug)]
pub struct Log<D: Disk> {
    disk: D,
    options: Options,
    /// The last segment and its header.
    file: D::File,
    segment: segment::Header,
    /// The seed of that segment's checksums.
    seed: u32,
    /// Records that are encoded and not written yet. They belong at the offset `written` of the file.
    buffer: Vec<u8>,
    written: u64,
    /// The sequence number and the checksum of the last record.
    sequence: u64,
    chain: u32,
    /// The sequence number of the last durable record.
    synced: u64,
    /// The highest `synced` that a record or the segment's header contains.
    marked: u64,
    /// The sequence number of the last record that is not a mark.
    content: u64,
    boot: u32,
    /// Whether a write or sync has failed.
    poisoned: bool,
}

impl<D: Disk> Log<D> {
    /// The boot number: how often this log was opened, this time included. Each opening has another number,
    /// so it tells a completion of the current run from one of an earlier run.
    pub fn boots(&self) -> u64 {
        u64::from(self.boot)
    }
}
