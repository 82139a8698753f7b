//! Recovery: reads the log, and tells a torn tail from damage.

use super::record::{self, Found, Kind};
use super::segment::Absence;
use super::{Error, Log, Options, Place, segment};
use crate::disk::Disk;
use std::collections::VecDeque;

/// What [`Log::open`] returns, one after the other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Record<'a> {
    /// The image of the last [`Log::rebase`]. If there is one, it comes first.
    Base(&'a [u8]),
    /// A batch, in the order in which they were appended.
    Batch(&'a [u8]),
}

/// A summary of what [`Log::open`] found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Recovered {
    /// How many batches there were.
    pub batches: u64,
    /// Whether there was an image before them.
    pub base: bool,
    /// How many records of an interrupted write were dropped, as far as their headers are left.
    pub dropped: u64,
}

impl<D: Disk> Log<D> {
    /// Opens the log in a folder, or creates one if the folder is empty. Passes the newest image and every
    /// batch after it to `replay`: everything that was reported as durable, and possibly more that was
    /// appended after that. When this returns, all of it is durable.
    ///
    /// # Errors
    /// [`Error::Corrupt`] if a durable record is missing or a file was changed, [`Error::Missing`] if a file
    /// is missing. Then no file has been changed by this call, and the caller must discard what `replay`
    /// received. [`Error::Disk`] if the disk fails;
    /// opening the log again may succeed.
    pub fn open(
        disk: D,
        options: Options,
        mut replay: impl FnMut(Record<'_>),
    ) -> Result<(Self, Recovered), Error> {
        Self::open_located(disk, options, |_, record| replay(record))
    }

    /// Like [`open`](Self::open), and also passes the identity of the [segment](Self::segment) that has the record.
    ///
    /// # Errors
    /// As [`open`](Self::open).
    pub fn open_located(
        disk: D,
        options: Options,
        mut replay: impl FnMut(u64, Record<'_>),
    ) -> Result<(Self, Recovered), Error> {
        let mut replay = |at: Place, record: Record<'_>| (replay(at.segment, record), true).1;
        Self::recover(disk, options, &mut replay, false).map(|(log, found, _)| (log, found))
    }

    /// Like [`open`](Self::open), and also passes where each record is. Also returns the log's *length*, which is the number of a record.
    ///
    /// `replay` says whether a record *counts*. If one that counts was written since the log was last opened, the length is the number of
    /// the last record. Otherwise it is the length that the last opening returned. So opening a log does not make it longer.
    #[allow(dead_code, reason = "only the feature `node` uses it")]
    pub(crate) fn open_measuring(
        disk: D,
        options: Options,
        mut replay: impl FnMut(Place, Record<'_>) -> bool,
    ) -> Result<(Self, u64), Error> {
        Self::recover(disk, options, &mut replay, true).map(|(log, _, length)| (log, length))
    }

    /// Takes a trait object, so that recovery is compiled once for each kind of disk.
    fn recover(
        disk: D,
        options: Options,
        mut replay: &mut dyn FnMut(Place, Record<'_>) -> bool,
        notes_length: bool,
    ) -> Result<(Self, Recovered, u64), Error> {
        // The names of existing segments may not be durable yet, and everything that follows depends on them.
        disk.sync_folder()?;
        match segment::absence(&disk)? {
            Absence::None => {}
            Absence::New | Absence::Interrupted => start(&disk, options)?,
            Absence::Lost => return Err(Error::Missing { file: None }),
        }
        let segments = since_start(&disk)?;
        let oldest = segments.first.1.identity;
        let tail = read(&disk, segments, &mut replay)?;
        repair(&disk, &tail)?;
        segment::mark_begun(&disk, tail.header.ending)?;
        segment::clear(&disk)?;
        segment::retire(&disk, oldest, options.segment_bytes)?;

        let Some(boot) = tail.reader.boot.checked_add(1) else {
            return Err(tail.corrupt("the boot number has reached its limit"));
        };
        let Tail { file, header: segment, reader, .. } = tail;
        let synced = reader.sequence.saturating_sub(1);
        let mut log = Log {
            disk,
            options,
            file,
            seed: segment.seed(),
            segment,
            buffer: Vec::new(),
            written: reader.offset as u64,
            sequence: synced,
            chain: reader.chain,
            synced,
            marked: reader.synced,
            content: synced,
            boot,
            poisoned: false,
        };
        // The mark makes damage to the boot record detectable. Otherwise this boot number could be given out
        // again.
        let length = reader.length.unwrap_or(synced);
        let note = length.to_le_bytes();
        log.add(Kind::Boot, if notes_length { &note } else { &[] })?;
        log.make_durable()?;
        log.mark()?;
        log.make_durable()?;
        Ok((log, reader.recovered, length))
    }
}

/// Creates the first segment. Like every segment at which recovery can start, it gets its name only with its
/// first record.
fn start<D: Disk>(disk: &D, options: Options) -> Result<(), Error> {
    let mark = record::Header { kind: Kind::Mark, sequence: 1, synced: 0, boot: 0, chain: 0 };
    let needed = segment::HEADER.saturating_add(record::HEADER) as u64;
    let header = segment::Header {
        identity: 1,
        length: options.segment_bytes.max(needed),
        first: 1,
        synced: 1,
        salt: options.salt,
        chain: 0,
        boot: 0,
        ending: segment::list(disk)?.ending,
    };
    let mut bytes = header.encode();
    mark.encode(header.seed(), &[], &mut bytes);
    segment::create(disk, &header, &bytes).map(|_| ())
}

/// A segment file and its header.
type Segment<F> = (F, segment::Header);

/// A segment at which recovery can start, and those after it.
struct Chain<F> {
    first: Segment<F>,
    later: Vec<Segment<F>>,
    /// The error if the segments before these were not [trimmed](Log::trim), which only a later record tells.
    unless_trimmed: Option<Error>,
}

/// The newest segment at which recovery can start, and all after it in order. Does not read those before it:
/// a rebase was about to remove them.
fn since_start<D: Disk>(disk: &D) -> Result<Chain<D::File>, Error> {
    let mut found = Vec::new();
    let segment::Names { ending, identities } = segment::list(disk)?;
    let missing = |identity| Error::Missing { file: Some(segment::name(identity, ending)) };
    let mut unless_trimmed = Some(Error::Missing { file: None });
    for identity in identities.into_iter().rev() {
        let above = found.last().map(|(_, header): &Segment<D::File>| header.identity);
        if above.is_some_and(|above| above != identity.saturating_add(1)) {
            unless_trimmed = Some(missing(identity.saturating_add(1)));
            break;
        }
        let segment = segment::open(disk, identity, ending)?;
        unless_trimmed = (!segment.1.starts()).then(|| missing(identity.saturating_sub(1)));
        found.push(segment);
        if unless_trimmed.is_none() {
            break;
        }
    }
    found.reverse();
    let mut found = found.into_iter();
    let first = found.next().ok_or(Error::Missing { file: None })?;
    Ok(Chain { first, later: found.collect(), unless_trimmed })
}

/// The content of the last segment.
struct Tail<F> {
    file: F,
    header: segment::Header,
    bytes: Vec<u8>,
    /// The reader after the last accepted record.
    reader: Reader,
}

impl<F> Tail<F> {
    fn corrupt(&self, why: &'static str) -> Error {
        let offset = self.reader.offset as u64;
        Error::Corrupt { file: self.header.name(), offset, why }
    }
}

/// Reads all segments. Fails if a durable record is missing.
fn read<D: Disk>(
    disk: &D,
    Chain { first, later, unless_trimmed }: Chain<D::File>,
    replay: &mut impl FnMut(Place, Record<'_>) -> bool,
) -> Result<Tail<D::File>, Error> {
    let oldest = first.1.identity;
    let reader = Reader::at(&first.1);
    let mut tail = read_segment(disk, first, reader, replay)?;
    for segment in later {
        // A segment is created when all records before it are durable, and names the last of them.
        if segment.1.chain != tail.reader.chain {
            return Err(tail.corrupt("the next segment does not continue from here"));
        }
        let reader = tail.reader.go_on();
        tail = read_segment(disk, segment, reader, replay)?;
    }

    if let Some(missing) = unless_trimmed.filter(|_| tail.reader.needed < oldest) {
        return Err(missing);
    }
    if tail.reader.continues {
        return Err(Error::Missing { file: Some(tail.header.next_name()) });
    }
    let mut known = tail.header.synced;
    for header in record::headers(&tail.bytes, tail.reader.offset, tail.header.seed()) {
        known = known.max(header.synced);
        tail.reader.recovered.dropped = tail.reader.recovered.dropped.saturating_add(1);
    }
    if known >= tail.reader.sequence {
        return Err(tail.corrupt("a durable record is missing"));
    }
    Ok(tail)
}

fn read_segment<D: Disk>(
    disk: &D,
    (file, header): Segment<D::File>,
    mut reader: Reader,
    replay: &mut impl FnMut(Place, Record<'_>) -> bool,
) -> Result<Tail<D::File>, Error> {
    let Ok(length) = usize::try_from(header.length) else {
        let why = "the file is larger than this machine's memory";
        return Err(Error::Corrupt { file: header.name(), offset: 0, why });
    };
    let (mut bytes, end) = read_content(disk, &file, length)?;
    reader.read(&bytes, &header, replay);
    // Behind this are only zeros, and they are not the end of a header.
    bytes.truncate(end.max(reader.offset).saturating_add(record::HEADER));
    Ok(Tail { file, header, bytes, reader })
}

/// How much of a file is read at a time.
const PIECE: usize = 64 << 10;

/// Reads a file of this length. Also returns where the zeros at its end begin, rounded up to a whole piece.
///
/// A segment is mostly zeros until it is full. These are not copied, so the system need not provide memory for them.
fn read_content<D: Disk>(
    disk: &D,
    file: &D::File,
    length: usize,
) -> Result<(Vec<u8>, usize), Error> {
    let (mut bytes, mut end) = (vec![0; length], 0);
    let (mut piece, zeros) = (vec![0; PIECE.min(length)], vec![0; PIECE.min(length)]);
    for (nth, into) in bytes.chunks_mut(PIECE).enumerate() {
        let offset = nth.saturating_mul(PIECE);
        let found = piece.get_mut(..into.len()).unwrap_or_default();
        disk.read_at(file, offset as u64, found)?;
        if Some(&*found) != zeros.get(..into.len()) {
            into.copy_from_slice(found);
            end = offset.saturating_add(into.len());
        }
    }
    Ok((bytes, end))
}

/// A position between two records: what the next record must contain, and what was learned from those before.
struct Reader {
    offset: usize,
    sequence: u64,
    chain: u32,
    boot: u32,
    synced: u64,
    /// The sequence numbers and offsets of the records in this segment that no `synced` covers so far.
    unsynced: VecDeque<(u64, usize)>,
    /// Whether another segment follows this one.
    continues: bool,
    /// The first segment that the caller needs, if it has trimmed the log.
    needed: u64,
    /// The length that the last boot record notes, unless a record that counts follows it.
    length: Option<u64>,
    recovered: Recovered,
}

impl Reader {
    fn at(start: &segment::Header) -> Self {
        Reader {
            offset: segment::HEADER,
            sequence: start.first,
            chain: start.chain,
            boot: 0,
            synced: 0,
            unsynced: VecDeque::new(),
            continues: false,
            needed: 0,
            length: None,
            recovered: Recovered { batches: 0, base: false, dropped: 0 },
        }
    }

    fn go_on(&self) -> Self {
        Reader { offset: segment::HEADER, unsynced: VecDeque::new(), continues: false, ..*self }
    }

    /// Reads the records of a segment, up to the first one that is not accepted.
    fn read(
        &mut self,
        bytes: &[u8],
        segment: &segment::Header,
        replay: &mut impl FnMut(Place, Record<'_>) -> bool,
    ) {
        let seed = segment.seed();
        self.synced = self.synced.max(segment.synced);
        while let Some(found) = record::find(bytes, self.offset, seed) {
            if found.header.sequence != self.sequence || found.header.chain != self.chain {
                break;
            }
            if found.header.kind == Kind::Next {
                self.continues = true;
                break;
            }
            self.take(segment.identity, &found, replay);
        }
    }

    fn take(
        &mut self,
        segment: u64,
        found: &Found<'_>,
        replay: &mut impl FnMut(Place, Record<'_>) -> bool,
    ) {
        let header = found.header;
        self.boot = self.boot.max(header.boot);
        self.synced = self.synced.max(header.synced);
        self.unsynced.push_back((header.sequence, self.offset));
        while self.unsynced.front().is_some_and(|(sequence, _)| *sequence <= self.synced) {
            self.unsynced.pop_front();
        }
        let length = found.payload.len() as u32;
        let place = Place { segment, offset: self.offset as u64, length };
        match header.kind {
            Kind::Batch => {
                let counts = replay(place, Record::Batch(found.payload));
                self.length = self.length.filter(|_| !counts);
                self.recovered.batches = self.recovered.batches.saturating_add(1);
            }
            Kind::Base => {
                replay(place, Record::Base(found.payload));
                self.length = None;
                self.recovered.base = true;
            }
            Kind::Trim => {
                let needed = found.payload.first_chunk().map_or(0, |it| u64::from_le_bytes(*it));
                self.needed = self.needed.max(needed);
            }
            // A program that notes no length may have told others a greater one, so its record resets it.
            Kind::Boot => {
                self.length = found.payload.first_chunk().map(|it| u64::from_le_bytes(*it))
            }
            Kind::Mark | Kind::Next => {}
        }
        self.offset = self.offset.saturating_add(record::size(found.payload.len()));
        self.sequence = self.sequence.saturating_add(1);
        self.chain = found.checksum;
    }
}

/// Makes the last segment durable as it was read: writes the records again that may not be on the disk, and
/// overwrites the bytes after them with zeros.
fn repair<D: Disk>(disk: &D, tail: &Tail<D::File>) -> Result<(), Error> {
    let end = tail.reader.offset;
    let from = tail.reader.unsynced.front().map_or(end, |(_, offset)| *offset);
    let (kept, dropped) = tail.bytes.split_at_checked(end).unwrap_or_default();
    let mut bytes = kept.get(from..).unwrap_or_default().to_vec();
    bytes.append(&mut vec![0; record::content(dropped)]);
    if !bytes.is_empty() {
        disk.write_at(&tail.file, from as u64, &bytes)?;
        disk.sync(&tail.file)?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_with_another_number_is_not_the_next() {
        let segment = segment::Header {
            identity: 1,
            length: 0,
            first: 5,
            synced: 4,
            salt: 0,
            chain: 9,
            boot: 1,
            ending: "",
        };
        let record =
            record::Header { kind: Kind::Batch, sequence: 5, synced: 4, boot: 1, chain: 9 };
        for (sequence, taken) in [(4, 0), (5, 1), (6, 0)] {
            let mut bytes = segment.encode();
            record::Header { sequence, ..record }.encode(segment.seed(), b"batch", &mut bytes);
            let mut reader = Reader::at(&segment);
            reader.read(&bytes, &segment, &mut |_, _| true);
            assert_eq!(reader.recovered.batches, taken, "number {sequence}");
        }
    }

    #[test]
    fn only_a_record_that_counts_or_an_older_program_makes_a_log_longer() {
        let folder = tempfile::tempdir().unwrap();
        let options = Options { segment_bytes: 1 << 16, ..Options::default() };
        let disk = || crate::disk::RealDisk::open(folder.path()).unwrap();
        let start = |batch: &[u8]| {
            let counts = |_, record: Record<'_>| record == Record::Batch(b"counts");
            let (mut log, length) = Log::open_measuring(disk(), options, counts).unwrap();
            log.append(batch).and_then(|_| log.sync()).unwrap();
            (length, log.last())
        };
        let (_, written) = start(b"counts");
        assert_eq!([b"other"; 3].map(|it| start(it).0), [written; 3]);
        let (length, later) = start(b"counts");
        assert_eq!((length, start(b"other").0), (written, later));
        let told = Log::open(disk(), options, |_| {}).unwrap().0.last();
        assert_eq!(start(b"other").0, told);
    }
}
