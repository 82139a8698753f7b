//! The format of records.
//!
//! An area consists of slots: 16 bytes, or one write of the device if that is more. The first slot is the start of
//! the area. Then follow records, each with a slot for its header, and its payload with zeros up to a whole slot. All
//! numbers are little-endian.
//!
//! | offset | bytes | start of an area | header of a record |
//! |---|---|---|---|
//! | 0 | 1 | `Q` | kind |
//! | 1 | 3 | version of the format: 1 | length of the payload |
//! | 4 | 4 | generation: one more than that of the area before | number: the first record of an area has 1 |
//! | 8 | 4 | how often the areas were erased, both together | checksum of the payload |
//! | 12 | 4 | checksum of the 12 bytes before | checksum of the generation and the 12 bytes before |
//!
//! The checksums are CRC-32C, as in the log on disk.

use crc::{CRC_32_ISCSI, Crc, Digest};
use quorate::codec::{NoRoom, Sink};
use quorate::id::Incarnation;

static CRC: Crc<u32> = Crc::<u32>::new(&CRC_32_ISCSI);

/// The bytes of a header.
pub(crate) const HEADER: usize = 16;

const VERSION: u32 = 1;

/// What a record is.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[repr(u8)]
pub(crate) enum Kind {
    /// A snapshot: its name, then its bytes.
    Snapshot = b's',
    /// A write of an image, with its entry if it has one.
    Image = b'i',
    /// The image before it is whole, and replaces everything that was written earlier. Holds a [`Life`].
    Seal = b'e',
    /// A write of the replica, with its entry if it has one.
    Write = b'w',
    /// The replica has started, or got its incarnation. Holds a [`Life`].
    Life = b'l',
}

/// The boot number, and the incarnation.
pub(crate) type Life = (u64, Incarnation);

impl Kind {
    const ALL: [Self; 5] = [Self::Snapshot, Self::Image, Self::Seal, Self::Write, Self::Life];
}

/// The header of a record.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Header {
    pub(crate) kind: Kind,
    /// The length of the payload.
    pub(crate) length: u32,
    pub(crate) number: u32,
    /// The checksum of the payload.
    pub(crate) checksum: u32,
}

impl Header {
    pub(crate) fn encode(&self, generation: u32) -> [u8; HEADER] {
        encode([tag(self.kind as u8, self.length), self.number, self.checksum], generation)
    }

    pub(crate) fn decode(bytes: &[u8; HEADER], generation: u32) -> Option<Self> {
        let [tag, number, checksum] = decode(bytes, generation)?;
        let [code, ..] = tag.to_le_bytes();
        let kind = Kind::ALL.into_iter().find(|kind| *kind as u8 == code)?;
        Some(Self { kind, length: tag >> 8, number, checksum })
    }
}

/// The start of an area.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Start {
    pub(crate) generation: u32,
    pub(crate) erases: u32,
}

impl Start {
    pub(crate) fn encode(&self) -> [u8; HEADER] {
        encode([tag(b'Q', VERSION), self.generation, self.erases], 0)
    }

    pub(crate) fn decode(bytes: &[u8; HEADER]) -> Option<Self> {
        let [found, generation, erases] = decode(bytes, 0)?;
        (found == tag(b'Q', VERSION)).then_some(Self { generation, erases })
    }
}

/// What begins an area with a [file](crate::files).
pub(crate) fn mark() -> [u8; HEADER] {
    encode([tag(b'M', VERSION), 0, 0], 0)
}

/// Whether these bytes begin an area of any format and version.
pub(crate) fn begins_area(bytes: &[u8; HEADER]) -> bool {
    decode(bytes, 0).is_some()
}

/// One byte and a number of three bytes.
const fn tag(code: u8, number: u32) -> u32 {
    number << 8 | code as u32
}

fn encode(numbers: [u32; 3], generation: u32) -> [u8; HEADER] {
    let [a, b, c] = numbers;
    let all = [a, b, c, checksum(numbers, generation)];
    let mut bytes = [0; HEADER];
    for (to, number) in bytes.as_chunks_mut::<4>().0.iter_mut().zip(all) {
        *to = number.to_le_bytes();
    }
    bytes
}

fn decode(bytes: &[u8; HEADER], generation: u32) -> Option<[u32; 3]> {
    let (words, _) = bytes.as_chunks::<4>();
    let [a, b, c, found] = <[[u8; 4]; 4]>::try_from(words).ok()?.map(u32::from_le_bytes);
    (found == checksum([a, b, c], generation)).then_some([a, b, c])
}

fn checksum(numbers: [u32; 3], generation: u32) -> u32 {
    let mut digest = CRC.digest();
    digest.update(&generation.to_le_bytes());
    numbers.iter().for_each(|number| digest.update(&number.to_le_bytes()));
    digest.finalize()
}

/// The length and the checksum of bytes.
pub(crate) struct Measure {
    length: u32,
    digest: Digest<'static, u32>,
}

impl Measure {
    pub(crate) fn new() -> Self {
        Self { length: 0, digest: CRC.digest() }
    }

    pub(crate) fn add(&mut self, bytes: &[u8]) {
        let length = u32::try_from(bytes.len()).unwrap_or(u32::MAX);
        self.length = self.length.saturating_add(length);
        self.digest.update(bytes);
    }

    /// The length and the checksum.
    pub(crate) fn finish(self) -> (u32, u32) {
        (self.length, self.digest.finalize())
    }
}

impl Sink for Measure {
    fn put(&mut self, bytes: &[u8]) -> Result<(), NoRoom> {
        self.add(bytes);
        Ok(())
    }
}
