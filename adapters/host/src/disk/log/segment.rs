//! Segment files: their names and headers, and how they are created and removed.
//!
//! | offset | bytes | content |
//! |---|---|---|
//! | 0 | 8 | `QUORLOG1` |
//! | 8 | 8 | identity: the file's name in hexadecimal, one more than that of the segment before |
//! | 16 | 8 | length of the file |
//! | 24 | 8 | sequence number of the first record |
//! | 32 | 8 | synced: the sequence number of the last durable record when the file got its name |
//! | 40 | 8 | salt |
//! | 48 | 4 | chain: the header checksum of the record before the first |
//! | 52 | 4 | boot: the boot number of the log when it created the segment |
//! | 56 | 4 | zero |
//! | 60 | 4 | CRC-32C of the 60 bytes before: the seed of every checksum in the segment |
//!
//! If `synced` includes the first record, the segment got its name with that record in it. Then the log can
//! start here: the record is an image, or the first record of all. In any other segment `synced` is the last
//! record of the segment before.
//!
//! # Names
//!
//! Clean-up jobs delete files such as `*.log` and `*.tmp`, so no file that the log needs has such a name.
//! Older versions called the segments `0000000000000001.log`. A log that began with these names keeps them, so
//! that such a version can still open it.

use super::Error;
use super::record::Fields;
use crate::disk::checksum::crc32c;
use crate::disk::{self, Disk};

/// The length of a segment's header in bytes.
pub(super) const HEADER: usize = 64;

const MAGIC: &[u8; 8] = b"QUORLOG1";

/// How the names of segments end, and how they ended in older versions.
const ENDING: &str = ".segment";
const FORMER_ENDING: &str = ".log";

/// Segments that are being created: `NEW` when the log needs one, `AHEAD` in advance. If recovery finds one,
/// it is incomplete, or a failed sync may have lost a part of it, so it is removed.
const NEW: &str = "new";
const AHEAD: &str = "ahead";

/// A durable file of full length whose content has no meaning. It becomes the next segment. It was prepared
/// for that, or is an old segment to be reused.
const SPARE: &str = "spare";

/// The names that these files had in older versions.
const FORMER_NEW: &str = "new.tmp";
const FORMER_AHEAD: &str = "ahead.tmp";
const FORMER_SPARE: &str = "spare.tmp";

/// A file that is created after the first segment. If it exists and no segment does, the log was lost.
const BEGUN: &str = "begun";
const BEGUN_TEXT: &[u8] = b"There is a log in this folder.\n";

/// A file that keeps older versions from beginning an empty log beside this one: they take it for a damaged
/// segment and refuse to start.
const GUARD: &str = "ffffffffffffffff.log";
const GUARD_TEXT: &[u8] =
    b"The log in this folder was begun by a newer version of Quorate, which calls its \
files *.segment.\nThis file keeps older versions from starting here with an empty log.\n";

/// The spare is filled in pieces of this size, so that a sync of the log never waits for more than one of
/// them.
const PIECE: usize = 1024 * 1024;

#[derive(Clone, Copy, Debug)]
pub(super) struct Header {
    pub(super) identity: u64,
    pub(super) length: u64,
    pub(super) first: u64,
    pub(super) synced: u64,
    pub(super) salt: u64,
    pub(super) chain: u32,
    pub(super) boot: u32,
    /// How the file's name ends. Not a part of the file's header.
    pub(super) ending: &'static str,
}

impl Header {
    /// Whether recovery can start at this segment, without those before it.
    pub(super) fn starts(&self) -> bool {
        self.synced >= self.first
    }

    pub(super) fn name(&self) -> String {
        name(self.identity, self.ending)
    }

    /// The name of the segment after this one.
    pub(super) fn next_name(&self) -> String {
        name(self.identity.saturating_add(1), self.ending)
    }

    /// The seed of every checksum in this segment. No other segment has the same.
    pub(super) fn seed(&self) -> u32 {
        crc32c(&self.covered())
    }

    /// The bytes of the header.
    pub(super) fn encode(&self) -> Vec<u8> {
        let mut bytes = self.covered();
        bytes.extend_from_slice(&self.seed().to_le_bytes());
        bytes
    }

    fn covered(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(HEADER);
        bytes.extend_from_slice(MAGIC);
        for number in [self.identity, self.length, self.first, self.synced, self.salt] {
            bytes.extend_from_slice(&number.to_le_bytes());
        }
        for number in [self.chain, self.boot, 0] {
            bytes.extend_from_slice(&number.to_le_bytes());
        }
        bytes
    }

    fn decode(bytes: &[u8; HEADER], ending: &'static str) -> Option<Header> {
        let mut fields = Fields(bytes);
        fields.take::<8>()?;
        let header = Header {
            identity: fields.u64()?,
            length: fields.u64()?,
            first: fields.u64()?,
            synced: fields.u64()?,
            salt: fields.u64()?,
            chain: fields.u32()?,
            boot: fields.u32()?,
            ending,
        };
        // Comparing all bytes also checks what is not decoded: the magic, the zero and the checksum.
        (header.encode() == bytes).then_some(header)
    }
}

/// The segments of a log.
pub(super) struct Names {
    /// How their names end.
    pub(super) ending: &'static str,
    /// Their identities, in order.
    pub(super) identities: Vec<u64>,
}

/// Finds the segments.
pub(super) fn list<D: Disk>(disk: &D) -> Result<Names, Error> {
    let names = disk.list()?;
    let with = |ending| {
        let identity = |found: &String| {
            let identity = u64::from_str_radix(found.strip_suffix(ending)?, 16).ok()?;
            (found != GUARD && name(identity, ending) == *found).then_some(identity)
        };
        Names { ending, identities: names.iter().filter_map(identity).collect() }
    };
    let (current, former) = (with(ENDING), with(FORMER_ENDING));
    match former.identities.first() {
        None => Ok(current),
        Some(_) if current.identities.is_empty() => Ok(former),
        Some(first) => {
            let why = "an older version of this program has begun another log in the same folder";
            Err(Error::Corrupt { file: name(*first, FORMER_ENDING), offset: 0, why })
        }
    }
}

/// What a folder without segments is.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Absence {
    /// There are segments.
    None,
    /// There never was a log.
    New,
    /// An older version was creating its first segment. Or it was creating a later one, and all were lost.
    Interrupted,
    /// There was a log.
    Lost,
}

/// Whether the log is missing from a folder.
pub(crate) fn absence<D: Disk>(disk: &D) -> Result<Absence, Error> {
    let names = disk.list()?;
    let has = |name: &str| names.iter().any(|it| it == name);
    Ok(if !list(disk)?.identities.is_empty() {
        Absence::None
    } else if [BEGUN, SPARE, FORMER_SPARE].into_iter().any(has) {
        Absence::Lost
    } else if has(FORMER_NEW) {
        Absence::Interrupted
    } else {
        Absence::New
    })
}

/// Creates the files that say that there is a log, if they are missing. They may only follow the first
/// segment.
pub(super) fn mark_begun<D: Disk>(disk: &D, ending: &str) -> Result<(), disk::Error> {
    let names = disk.list()?;
    let guard = (ending == ENDING).then_some((GUARD, GUARD_TEXT));
    for (name, text) in guard.into_iter().chain([(BEGUN, BEGUN_TEXT)]) {
        if !names.iter().any(|it| it == name) {
            let file = disk.create(name, 0)?;
            disk.write_at(&file, 0, text)?;
            disk.sync(&file)?;
            disk.sync_folder()?;
        }
    }
    Ok(())
}

/// Creates a segment that begins with `bytes`: its header, and the first record if there is one. The segment
/// gets its name when all of it is durable.
pub(super) fn create<D: Disk>(disk: &D, header: &Header, bytes: &[u8]) -> Result<D::File, Error> {
    let file = match claim_spare(disk, header.length)? {
        Some(file) => file,
        None => disk.create(NEW, header.length)?,
    };
    disk.write_at(&file, 0, bytes)?;
    disk.sync(&file)?;
    disk.rename(NEW, &header.name())?;
    disk.sync_folder()?;
    Ok(disk.open(&header.name())?)
}

/// Takes the spare as the new segment, if it has this length. The renaming must be durable before anything is
/// written to the file. Otherwise it could be taken for a spare again after a crash.
fn claim_spare<D: Disk>(disk: &D, length: u64) -> Result<Option<D::File>, disk::Error> {
    if !has_spare(disk, length)? {
        return Ok(None);
    }
    disk.rename(SPARE, NEW)?;
    disk.sync_folder()?;
    let file = disk.open(NEW)?;
    Ok((disk.length(&file)? == length).then_some(file))
}

fn has_spare<D: Disk>(disk: &D, length: u64) -> Result<bool, disk::Error> {
    match disk.open(SPARE) {
        Ok(file) => Ok(disk.length(&file)? == length),
        Err(disk::Error::Missing { .. }) => Ok(false),
        Err(error) => Err(error),
    }
}

/// Creates the file for the next segment if there is none, so that the log need not fill one with zeros when
/// it needs it.
///
/// Call this about once a second; it costs almost nothing if the file exists. It may run on another thread
/// than the log, with a disk of its own for the same folder, once the log is open. Only one call may run at a
/// time. Without a prepared file the log is as safe, but some writes are slow.
///
/// # Errors
/// The disk failed or is full. The log itself is not affected.
pub fn prepare<D: Disk>(disk: &D, options: &super::Options) -> Result<(), disk::Error> {
    if has_spare(disk, options.segment_bytes)? {
        return Ok(());
    }
    if let Err(error) = fill_ahead(disk, options.segment_bytes) {
        // Free the space: half a file is useless. If removing it fails too, the first error is the one to
        // report.
        let _ = disk.remove(AHEAD);
        return Err(error);
    }
    disk.rename(AHEAD, SPARE)
}

fn fill_ahead<D: Disk>(disk: &D, length: u64) -> Result<(), disk::Error> {
    let file = disk.create(AHEAD, 0)?;
    let mut filled: u64 = 0;
    while filled < length {
        let left = length.saturating_sub(filled);
        let piece = usize::try_from(left).unwrap_or(PIECE).min(PIECE);
        disk.write_at(&file, filled, &vec![0; piece])?;
        disk.sync(&file)?;
        filled = filled.saturating_add(piece as u64);
    }
    Ok(())
}

/// Reads and checks a segment's header.
pub(super) fn open<D: Disk>(
    disk: &D,
    identity: u64,
    ending: &'static str,
) -> Result<(D::File, Header), Error> {
    let file = disk.open(&name(identity, ending))?;
    let length = disk.length(&file)?;
    let corrupt = |offset, why| Err(Error::Corrupt { file: name(identity, ending), offset, why });
    if length < HEADER as u64 {
        return corrupt(length, "the file is shorter than a header");
    }
    let mut bytes = [0; HEADER];
    disk.read_at(&file, 0, &mut bytes)?;
    match Header::decode(&bytes, ending) {
        None => corrupt(0, "the header is not valid"),
        Some(header) if header.identity != identity => {
            corrupt(8, "the header is that of another segment")
        }
        Some(header) if header.length != length => {
            corrupt(length.min(header.length), "the file does not have the length it was made with")
        }
        Some(header) => Ok((file, header)),
    }
}

/// Removes segments whose creation was interrupted, and what older versions have prepared.
pub(super) fn clear<D: Disk>(disk: &D) -> Result<(), Error> {
    let useless = [NEW, AHEAD, FORMER_NEW, FORMER_AHEAD, FORMER_SPARE];
    for name in disk.list()?.iter().filter(|name| useless.contains(&name.as_str())) {
        disk.remove(name)?;
    }
    Ok(())
}

/// Removes all segments before `start`. One of length `keep` becomes the spare instead: a sync is cheaper
/// where the file was written before.
pub(super) fn retire<D: Disk>(disk: &D, start: u64, keep: u64) -> Result<(), Error> {
    let mut has_spare = has_spare(disk, keep)?;
    let Names { ending, identities } = list(disk)?;
    for identity in identities.into_iter().take_while(|it| *it < start) {
        let name = name(identity, ending);
        if !has_spare && disk.length(&disk.open(&name)?)? == keep {
            disk.rename(&name, SPARE)?;
            has_spare = true;
        } else {
            disk.remove(&name)?;
        }
    }
    Ok(disk.sync_folder()?)
}

pub(super) fn name(identity: u64, ending: &str) -> String {
    format!("{identity:016x}{ending}")
}
