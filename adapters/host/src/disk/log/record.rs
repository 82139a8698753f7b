//! The format of a record: a header of 40 bytes, the payload, and zeros up to a multiple of 8.
//!
//! | offset | bytes | content |
//! |---|---|---|
//! | 0 | 4 | kind: `data`, `base`, `boot`, `mark`, `next` or `trim` |
//! | 4 | 4 | length of the payload |
//! | 8 | 8 | sequence number |
//! | 16 | 8 | synced: the sequence number of the last durable record when this one was encoded |
//! | 24 | 4 | boot: the boot number of the log when it wrote the record |
//! | 28 | 4 | chain: the header checksum of the record before |
//! | 32 | 4 | checksum of the payload |
//! | 36 | 4 | checksum of the 36 bytes before |
//!
//! The checksums are CRC-32C. Their seed is the checksum of the segment's header, so a record is valid only
//! in its own segment. The header has a checksum of its own. So its `synced` can be trusted even if the
//! payload is torn, and a search for headers reads each byte only once, whatever lengths the headers contain.

use crate::disk::ZEROS;
use crate::disk::checksum::crc32c_append;

/// The length of a record's header in bytes.
pub(super) const HEADER: usize = 40;

/// Records begin at multiples of this.
pub(super) const ALIGN: usize = 8;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// A batch of the caller.
    Batch,
    /// A full image of the caller's state.
    Base,
    /// Written when the log is opened, to record the boot number. Its payload is empty, or the log's length in eight bytes.
    Boot,
    /// An empty record whose header records what is synced.
    Mark,
    /// The end of a segment that another one follows. It has the sequence number of the next segment's first
    /// record. Older versions do not know it and ignore it.
    Next,
    /// The caller needs no record before the segment whose identity is the payload.
    Trim,
}

impl Kind {
    const ALL: [Kind; 6] =
        [Kind::Batch, Kind::Base, Kind::Boot, Kind::Mark, Kind::Next, Kind::Trim];

    fn code(self) -> [u8; 4] {
        *match self {
            Kind::Batch => b"data",
            Kind::Base => b"base",
            Kind::Boot => b"boot",
            Kind::Mark => b"mark",
            Kind::Next => b"next",
            Kind::Trim => b"trim",
        }
    }

    fn of(code: [u8; 4]) -> Option<Kind> {
        Kind::ALL.into_iter().find(|kind| kind.code() == code)
    }
}

/// The header of a record, without what follows from the payload.
#[derive(Clone, Copy, Debug)]
pub(super) struct Header {
    pub(super) kind: Kind,
    pub(super) sequence: u64,
    pub(super) synced: u64,
    pub(super) boot: u32,
    pub(super) chain: u32,
}

/// A record found in a segment.
#[derive(Clone, Copy, Debug)]
pub(super) struct Found<'a> {
    pub(super) header: Header,
    pub(super) payload: &'a [u8],
    /// The checksum of its header, which the next record contains as its chain.
    pub(super) checksum: u32,
}

/// How many bytes a record with a payload of this length takes.
pub(super) fn size(payload: usize) -> usize {
    let bytes = HEADER.saturating_add(payload);
    bytes.checked_next_multiple_of(ALIGN).unwrap_or(usize::MAX)
}

impl Header {
    /// Appends the record to `into` and returns the checksum of its header. [`super::Log`] ensures that the
    /// payload is at most
    /// [`u32::MAX`] bytes long.
    pub(super) fn encode(&self, seed: u32, payload: &[u8], into: &mut Vec<u8>) -> u32 {
        let start = into.len();
        let mut header = [0; HEADER];
        header[..4].copy_from_slice(&self.kind.code());
        header[4..8].copy_from_slice(&(payload.len() as u32).to_le_bytes());
        header[8..16].copy_from_slice(&self.sequence.to_le_bytes());
        header[16..24].copy_from_slice(&self.synced.to_le_bytes());
        header[24..28].copy_from_slice(&self.boot.to_le_bytes());
        header[28..32].copy_from_slice(&self.chain.to_le_bytes());
        header[32..36].copy_from_slice(&crc32c_append(seed, payload).to_le_bytes());
        let checksum = crc32c_append(seed, &header[..36]);
        header[36..].copy_from_slice(&checksum.to_le_bytes());
        into.reserve(size(payload.len()));
        into.extend_from_slice(&header);
        into.extend_from_slice(payload);
        into.resize(start.saturating_add(size(payload.len())), 0);
        checksum
    }
}

/// The record at `offset`, if there is one and it is undamaged.
pub(super) fn find(bytes: &[u8], offset: usize, seed: u32) -> Option<Found<'_>> {
    let (header, length, payload_checksum, checksum) = read(bytes, offset, seed)?;
    let start = offset.checked_add(HEADER)?;
    let payload = bytes.get(start..start.checked_add(length)?)?;
    let whole = crc32c_append(seed, payload) == payload_checksum;
    whole.then_some(Found { header, payload, checksum })
}

/// All valid record headers from `offset` on, even if their payloads are damaged.
pub(super) fn headers(bytes: &[u8], offset: usize, seed: u32) -> impl Iterator<Item = Header> {
    places(bytes, offset).filter_map(move |at| read(bytes, at, seed)).map(|(header, ..)| header)
}

/// Where a header may begin, judged by its first byte, from `offset` on.
///
/// A segment is 64 MiB long and mostly zeros. These are skipped a block at a time, because a build without
/// optimisation takes seconds to look at each multiple of [`ALIGN`].
fn places(bytes: &[u8], offset: usize) -> impl Iterator<Item = usize> {
    let blocks = bytes.get(offset..).unwrap_or_default().chunks(ZEROS.len());
    let blocks = (offset..).step_by(ZEROS.len()).zip(blocks);
    blocks.filter(|(_, block)| !ZEROS.starts_with(block)).flat_map(|(start, block)| {
        let words = (start..).step_by(ALIGN).zip(block.as_chunks::<ALIGN>().0);
        words
            .filter(|(_, word)| matches!(word, [b'd' | b'b' | b'm' | b'n' | b't', ..]))
            .map(|(at, _)| at)
    })
}

/// The length of `bytes` without the zeros at their end. Compares whole blocks, as [`places`] does.
pub(super) fn content(mut bytes: &[u8]) -> usize {
    while let Some((rest, last)) = bytes.split_last_chunk()
        && *last == ZEROS
    {
        bytes = rest;
    }
    bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last.saturating_add(1))
}

/// A record's header, the length and the checksum of its payload, and the checksum of the header.
fn read(bytes: &[u8], offset: usize, seed: u32) -> Option<(Header, usize, u32, u32)> {
    let (covered, checksum) = bytes.get(offset..)?.first_chunk::<HEADER>()?.split_last_chunk()?;
    let mut fields = Fields(covered);
    let kind = Kind::of(fields.take()?)?;
    let length = fields.u32()?;
    let sequence = fields.u64()?;
    let synced = fields.u64()?;
    let (boot, chain, payload_checksum) = (fields.u32()?, fields.u32()?, fields.u32()?);
    let checksum = u32::from_le_bytes(*checksum);
    let header = Header { kind, sequence, synced, boot, chain };
    let valid = crc32c_append(seed, covered) == checksum;
    valid.then_some((header, length as usize, payload_checksum, checksum))
}

/// Reads numbers from the front of a slice.
pub(super) struct Fields<'a>(pub(crate) &'a [u8]);

impl Fields<'_> {
    pub(super) fn take<const N: usize>(&mut self) -> Option<[u8; N]> {
        let (first, rest) = self.0.split_first_chunk::<N>()?;
        self.0 = rest;
        Some(*first)
    }

    pub(super) fn u32(&mut self) -> Option<u32> {
        self.take().map(u32::from_le_bytes)
    }

    pub(super) fn u64(&mut self) -> Option<u64> {
        self.take().map(u64::from_le_bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Without optimisation, what is done for each byte of a segment takes seconds.
    #[test]
    fn zeros_are_skipped_and_every_kind_of_record_is_found_among_them() {
        let mut bytes = vec![0; 64 * 1024 * 1024];
        assert_eq!((places(&bytes, 64).count(), content(&bytes)), (0, 0));
        for (kind, at) in Kind::ALL.into_iter().zip([
            64,
            65_600,
            1_000_000,
            2_000_000,
            3_000_000,
            bytes.len() - HEADER,
        ]) {
            let header = Header { kind, sequence: 1, synced: 0, boot: 1, chain: 0 };
            let mut record = Vec::new();
            header.encode(7, &[], &mut record);
            bytes[at..at + record.len()].copy_from_slice(&record);
            assert!(places(&bytes, 64).any(|place| place == at), "{kind:?}");
            assert_eq!(headers(&bytes, at, 7).count(), 1, "{kind:?}");
            let end = record.iter().rposition(|byte| *byte != 0).unwrap() + 1;
            assert_eq!(content(&bytes), at + end);
        }
    }
}
