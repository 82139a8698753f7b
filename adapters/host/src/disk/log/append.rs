//! Appending batches and making them durable.

use super::record::{self, Kind};
use super::{Error, Log, segment};
use crate::disk::Disk;

/// The bytes that stay free after the records of a segment: for a mark, and for the record that says that
/// another segment follows.
pub(super) const END: usize = 2 * record::HEADER;

/// When this many bytes of encoded records wait, they are written, without a sync.
const BUFFER: usize = 1024 * 1024;

impl<D: Disk> Log<D> {
    /// Appends a batch and returns its sequence number. The batch is durable once [`Log::sync`] has returned
    /// that number or a higher one.
    ///
    /// This writes to the disk only if the segment is full or many bytes wait.
    ///
    /// # Errors
    /// [`Error::TooLarge`] changes nothing. After [`Error::Disk`] the log refuses every call.
    pub fn append(&mut self, payload: &[u8]) -> Result<u64, Error> {
        check_length(payload)?;
        self.unless_poisoned(|log| log.add(Kind::Batch, payload))
    }

    /// Makes everything appended so far durable, with one write and one sync. Returns the sequence number of
    /// the last durable record.
    ///
    /// # Errors
    /// [`Error::Disk`]. Then only the next [`Log::open`] shows whether these records are on the disk.
    pub fn sync(&mut self) -> Result<u64, Error> {
        self.unless_poisoned(Self::make_durable)
    }

    /// Records in the log what is durable, unless that is recorded already. Without it, later damage to the
    /// last batches could look like a torn tail. To be called when the caller is idle. Writes without a sync.
    ///
    /// # Errors
    /// [`Error::Disk`]. Then the log refuses every call.
    pub fn mark(&mut self) -> Result<(), Error> {
        self.unless_poisoned(|log| {
            if log.marked < log.content && log.content <= log.synced {
                log.encode(Kind::Mark, &[]);
            }
            log.write()
        })
    }

    /// Replaces everything appended before by `image`, which is the first that recovery returns. When this
    /// returns the image's sequence number, the image is durable and the older files are removed.
    ///
    /// # Errors
    /// [`Error::TooLarge`] changes nothing. After [`Error::Disk`] the log refuses every call. Everything that
    /// was durable, or the image in its place, is still on the disk.
    pub fn rebase(&mut self, image: &[u8]) -> Result<u64, Error> {
        check_length(image)?;
        self.unless_poisoned(|log| {
            // The image contains the batches that wait to be written.
            log.buffer.clear();
            let sequence = log.sequence.saturating_add(1);
            let segment = segment::Header { synced: sequence, ..log.next_segment(image.len()) };
            let mut bytes = segment.encode();
            let record = log.next_record(Kind::Base);
            log.chain = record.encode(segment.seed(), image, &mut bytes);
            log.start_segment(segment, &bytes)?;
            log.sequence = sequence;
            log.content = sequence;
            log.synced = sequence;
            segment::retire(&log.disk, segment.identity, log.options.segment_bytes)?;
            Ok(sequence)
        })
    }

    /// Removes the segments before `first`, in which the caller needs nothing any more: everything that it still
    /// needs was appended again and is durable. For callers that never [`rebase`](Self::rebase), because their
    /// whole state is too large to be written at once.
    ///
    /// # Errors
    /// [`Error::Disk`]. Then the log refuses every call.
    pub fn trim(&mut self, first: u64) -> Result<(), Error> {
        self.unless_poisoned(|log| {
            let first = first.min(log.segment.identity);
            // Recovery needs this record to tell a removed segment from a lost one.
            log.add(Kind::Trim, &first.to_le_bytes())?;
            log.make_durable()?;
            segment::retire(&log.disk, first, log.options.segment_bytes)
        })
    }

    /// The sequence number of the last durable record. It rises with each record, also across restarts.
    pub fn last(&self) -> u64 {
        self.synced
    }

    /// The identity of the segment that has the last record. It rises by one with each segment.
    pub fn segment(&self) -> u64 {
        self.segment.identity
    }

    /// Does `act`, unless an earlier call has failed.
    fn unless_poisoned<T>(
        &mut self,
        act: impl FnOnce(&mut Self) -> Result<T, Error>,
    ) -> Result<T, Error> {
        if self.poisoned {
            return Err(Error::Poisoned);
        }
        self.poisoned = true;
        let result = act(self);
        self.poisoned = result.is_err();
        result
    }

    /// Encodes a record into the current segment, or into a new one if it does not fit.
    pub(super) fn add(&mut self, kind: Kind, payload: &[u8]) -> Result<u64, Error> {
        let bytes = record::size(payload.len()).saturating_add(END) as u64;
        let end = self.written.saturating_add(self.buffer.len() as u64);
        if end.saturating_add(bytes) > self.segment.length {
            self.make_durable()?;
            self.continue_in_next(payload.len())?;
        }
        self.encode(kind, payload);
        if self.buffer.len() >= BUFFER {
            self.write()?;
        }
        Ok(self.sequence)
    }

    /// Continues in a new segment, and then records in the old one that another follows. So recovery detects
    /// that the new one is lost.
    fn continue_in_next(&mut self, payload: usize) -> Result<(), Error> {
        let (end, full) = (self.written, self.segment);
        let mut next = Vec::new();
        self.next_record(Kind::Next).encode(full.seed(), &[], &mut next);
        let segment = self.next_segment(payload);
        let file = self.start_segment(segment, &segment.encode())?;
        // A segment of an older version may have no room left.
        if end.saturating_add(next.len() as u64) <= full.length {
            self.disk.write_at(&file, end, &next)?;
            self.disk.sync(&file)?;
        }
        Ok(())
    }

    fn encode(&mut self, kind: Kind, payload: &[u8]) {
        let record = self.next_record(kind);
        self.chain = record.encode(self.seed, payload, &mut self.buffer);
        self.sequence = record.sequence;
        self.marked = record.synced;
        if kind != Kind::Mark {
            self.content = record.sequence;
        }
    }

    fn next_record(&self, kind: Kind) -> record::Header {
        record::Header {
            kind,
            sequence: self.sequence.saturating_add(1),
            synced: self.synced,
            boot: self.boot,
            chain: self.chain,
        }
    }

    /// The header of the next segment, which is long enough for a payload of this length.
    fn next_segment(&self, payload: usize) -> segment::Header {
        let needed = record::size(payload).saturating_add(segment::HEADER + END);
        segment::Header {
            identity: self.segment.identity.saturating_add(1),
            length: self.options.segment_bytes.max(needed as u64),
            first: self.sequence.saturating_add(1),
            synced: self.synced,
            salt: self.options.salt,
            chain: self.chain,
            boot: self.boot,
            ending: self.segment.ending,
        }
    }

    /// Continues in a new segment that begins with `bytes`, and returns the old one. Everything before must be
    /// durable, or contained in `bytes`.
    fn start_segment(&mut self, header: segment::Header, bytes: &[u8]) -> Result<D::File, Error> {
        let file = segment::create(&self.disk, &header, bytes)?;
        let former = std::mem::replace(&mut self.file, file);
        (self.segment, self.seed) = (header, header.seed());
        self.written = bytes.len() as u64;
        self.marked = header.synced;
        Ok(former)
    }

    pub(super) fn make_durable(&mut self) -> Result<u64, Error> {
        self.write()?;
        if self.synced < self.sequence {
            self.disk.sync(&self.file)?;
            self.synced = self.sequence;
        }
        Ok(self.synced)
    }

    fn write(&mut self) -> Result<(), Error> {
        if self.buffer.is_empty() {
            return Ok(());
        }
        self.disk.write_at(&self.file, self.written, &self.buffer)?;
        self.written = self.written.saturating_add(self.buffer.len() as u64);
        self.buffer.clear();
        // Free the memory that a single large record needed.
        self.buffer.shrink_to(2 * BUFFER);
        Ok(())
    }
}

fn check_length(payload: &[u8]) -> Result<(), Error> {
    let length = payload.len();
    u32::try_from(length).map(|_| ()).map_err(|_| Error::TooLarge { length })
}
