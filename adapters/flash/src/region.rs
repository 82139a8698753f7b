//! Reads, writes and erases the two areas of the region, in slots.

use crate::Error;
use crate::record::{HEADER, Header, Kind, Measure, Start};
use core::ops::{Bound, RangeBounds};
use embedded_storage::nor_flash::{NorFlash, NorFlashError, NorFlashErrorKind};
use quorate::codec::{NoRoom, Sink};

/// How many bytes are read or written at a time. Each is on the stack.
pub(crate) const CHUNK: usize = 32;
/// How often a word must fail to read before it counts as torn.
const ATTEMPTS: usize = 3;

/// The buffer for each call of the driver. Some drivers need one at a multiple of four bytes, such as that of the nRF52840's QSPI.
#[derive(Debug, Default)]
#[repr(align(4))]
pub(crate) struct Chunk(pub(crate) [u8; CHUNK]);

/// The region of the device. Its areas have the numbers 0 and 1.
#[derive(Debug)]
pub(crate) struct Region<D> {
    pub(crate) device: D,
    /// The address of the first area.
    pub(crate) start: u32,
    /// The length of each area.
    pub(crate) length: u32,
}

/// Checks the range, and divides it into two areas of whole sectors.
pub(crate) fn region_of<D: NorFlash>(
    device: D,
    range: impl RangeBounds<u32>,
) -> Result<Region<D>, Error<D::Error>> {
    let capacity = u32::try_from(device.capacity()).unwrap_or(u32::MAX);
    let sector = D::ERASE_SIZE as u32;
    let start = match range.start_bound() {
        Bound::Included(start) => *start,
        Bound::Excluded(before) => before.saturating_add(1),
        Bound::Unbounded => 0,
    };
    let end = match range.end_bound() {
        Bound::Included(last) => last.saturating_add(1),
        Bound::Excluded(end) => *end,
        Bound::Unbounded => capacity,
    };
    if start > end || end > capacity || !start.is_multiple_of(sector) || !end.is_multiple_of(sector)
    {
        return Err(Error::Range { start, end, sector, capacity });
    }
    let given = end.saturating_sub(start);
    let sectors = given.checked_div(sector).unwrap_or(0) / 2;
    // The length of a record has three bytes.
    let length = sectors.saturating_mul(sector).min(1 << 24);
    if length == 0 {
        return Err(Error::TooSmall { needed: sector.saturating_mul(2), given });
    }
    Ok(Region { device, start, length })
}

/// A record, and where it is in its area.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Record {
    pub(crate) area: u32,
    pub(crate) offset: u32,
    pub(crate) header: Header,
}

/// The place in an area where the next record is written.
#[derive(Clone, Copy, Debug)]
pub(crate) struct End {
    pub(crate) area: u32,
    pub(crate) generation: u32,
    pub(crate) offset: u32,
    pub(crate) number: u32,
}

/// Writes the payload of a record into a sink. Called twice: to measure, and to write.
pub(crate) type Payload<'a> = &'a dyn Fn(&mut dyn Sink) -> Result<(), NoRoom>;

/// The length and the checksum of a payload. None if it cannot be encoded.
pub(crate) fn measure(payload: Payload<'_>) -> Option<(u32, u32)> {
    let mut measure = Measure::new();
    payload(&mut measure).ok()?;
    Some(measure.finish())
}

impl<D: NorFlash> Region<D> {
    /// The length of a slot. Reads and writes begin and end at multiples of it.
    pub(crate) const SLOT: u32 = {
        let mut slot = HEADER;
        if slot < D::WRITE_SIZE {
            slot = D::WRITE_SIZE;
        }
        if slot < D::READ_SIZE {
            slot = D::READ_SIZE;
        }
        assert!(
            CHUNK.is_multiple_of(slot)
                && slot.is_multiple_of(D::WRITE_SIZE)
                && slot.is_multiple_of(D::READ_SIZE)
                && D::ERASE_SIZE.is_multiple_of(slot),
            "the device must read and write powers of two up to 32 bytes"
        );
        slot as u32
    };

    /// How many bytes a record with a payload of this length takes.
    pub(crate) const fn size(length: u32) -> u32 {
        let slots = length.div_ceil(Self::SLOT).saturating_add(1);
        slots.saturating_mul(Self::SLOT)
    }

    pub(crate) const fn address(&self, area: u32, offset: u32) -> u32 {
        self.start.saturating_add(area.saturating_mul(self.length)).saturating_add(offset)
    }

    fn read(&mut self, area: u32, offset: u32, into: &mut [u8]) -> Result<(), Error<D::Error>> {
        self.device.read(self.address(area, offset), into).map_err(Error::Device)
    }

    /// Reads what a power cut may have torn. Returns false if a word cannot be read, as on chips with error correction.
    ///
    /// A failure that passes, or one of the whole device, must not pass for a torn word: a confirmed record would be dropped. So the
    /// read must fail again after another one has worked. A power cut leaves the start of at least one area readable.
    pub(crate) fn read_if_whole(
        &mut self,
        area: u32,
        offset: u32,
        into: &mut [u8],
    ) -> Result<bool, Error<D::Error>> {
        for _ in 0..ATTEMPTS {
            match self.device.read(self.address(area, offset), into) {
                Ok(()) => return Ok(true),
                Err(error) if error.kind() == NorFlashErrorKind::Other => {}
                Err(error) => return Err(Error::Device(error)),
            }
            let other = into.get_mut(..Self::SLOT as usize).unwrap_or_default();
            self.read(0, 0, other).or_else(|_| self.read(1, 0, other))?;
        }
        Ok(false)
    }

    /// Reads the front of a slot. A torn one has zeros. None if the whole slot is erased.
    pub(crate) fn slot(
        &mut self,
        area: u32,
        offset: u32,
    ) -> Result<Option<[u8; HEADER]>, Error<D::Error>> {
        let Chunk(bytes) = &mut Chunk([0xff; CHUNK]);
        let slot = bytes.get_mut(..Self::SLOT as usize).unwrap_or_default();
        if !self.read_if_whole(area, offset, slot)? {
            slot.fill(0);
        }
        let is_erased = slot.iter().all(|byte| *byte == 0xff);
        Ok(bytes.first_chunk().copied().filter(|_| !is_erased))
    }

    /// Reads the start of an area. None if it has none.
    pub(crate) fn start_of(&mut self, area: u32) -> Result<Option<Start>, Error<D::Error>> {
        Ok(self.slot(area, 0)?.and_then(|bytes| Start::decode(&bytes)))
    }

    pub(crate) fn is_erased(&mut self, area: u32) -> Result<bool, Error<D::Error>> {
        let mut offset = 0;
        while offset < self.length {
            if self.slot(area, offset)?.is_some() {
                return Ok(false);
            }
            offset = offset.saturating_add(Self::SLOT);
        }
        Ok(true)
    }

    /// Erases an area and writes its start.
    pub(crate) fn begin(&mut self, area: u32, start: Start) -> Result<End, Error<D::Error>> {
        let (from, to) = (self.address(area, 0), self.address(area, self.length));
        self.device.erase(from, to).map_err(Error::Device)?;
        self.write_slot(area, 0, &start.encode())?;
        Ok(End { area, generation: start.generation, offset: Self::SLOT, number: 1 })
    }

    fn write_slot(
        &mut self,
        area: u32,
        offset: u32,
        header: &[u8; HEADER],
    ) -> Result<(), Error<D::Error>> {
        let Chunk(bytes) = &mut Chunk::default();
        bytes.iter_mut().zip(header).for_each(|(to, from)| *to = *from);
        let slot = bytes.get(..Self::SLOT as usize).unwrap_or_default();
        self.device.write(self.address(area, offset), slot).map_err(Error::Device)
    }

    /// How many bytes are left after the end.
    pub(crate) const fn room(&self, end: &End) -> u32 {
        self.length.saturating_sub(end.offset)
    }

    /// Appends a record, and reads it again.
    pub(crate) fn append(
        &mut self,
        end: &mut End,
        kind: Kind,
        payload: Payload<'_>,
    ) -> Result<Record, Error<D::Error>> {
        let (length, checksum) = measure(payload).unwrap_or((u32::MAX, 0));
        let header = Header { kind, length, number: end.number, checksum };
        self.append_from(end, header, |stream| {
            let _ = payload(stream);
        })
    }

    /// Appends a copy of a record from the other area.
    #[inline(never)] // As `check`.
    pub(crate) fn copy(&mut self, end: &mut End, from: &Record) -> Result<Record, Error<D::Error>> {
        let header = Header { number: end.number, ..from.header };
        self.append_from(end, header, |stream| {
            let Chunk(buffer) = &mut Chunk::default();
            let mut offset = from.offset.saturating_add(Self::SLOT);
            let mut left = from.header.length as usize;
            while left > 0 && stream.failed.is_none() {
                let part = buffer.get_mut(..padded::<D>(left)).unwrap_or_default();
                if let Err(error) = stream.region.read(from.area, offset, part) {
                    stream.failed = Some(error);
                }
                let _ = stream.put(part.get(..left).unwrap_or(part));
                offset = offset.saturating_add(CHUNK as u32);
                left = left.saturating_sub(CHUNK);
            }
        })
    }

    /// The header is on the flash before the payload begins. So if the power fails, either the header tells how far
    /// the record may reach, or nothing was written after it.
    fn append_from(
        &mut self,
        end: &mut End,
        header: Header,
        write: impl FnOnce(&mut Stream<'_, D>),
    ) -> Result<Record, Error<D::Error>> {
        let size = Self::size(header.length);
        if size > self.room(end) {
            return Err(self.too_small(size));
        }
        self.write_slot(end.area, end.offset, &header.encode(end.generation))?;
        let mut stream = Stream::new(self, end.area, end.offset.saturating_add(Self::SLOT));
        write(&mut stream);
        stream.finish()?;
        let record = Record { area: end.area, offset: end.offset, header };
        self.check(&record, end.generation)?;
        end.offset = end.offset.saturating_add(size);
        end.number = end.number.saturating_add(1);
        Ok(record)
    }

    /// The error if an area needs this many bytes.
    pub(crate) fn too_small(&self, area: u32) -> Error<D::Error> {
        let sector = D::ERASE_SIZE as u32;
        let needed = area.div_ceil(sector).saturating_mul(sector).saturating_mul(2);
        Error::TooSmall { needed, given: self.length.saturating_mul(2) }
    }

    /// Reads a record that was just written.
    #[inline(never)] // The stack need not hold this while a record is written.
    fn check(&mut self, record: &Record, generation: u32) -> Result<(), Error<D::Error>> {
        let header = self.slot(record.area, record.offset)?;
        let header = header.and_then(|bytes| Header::decode(&bytes, generation));
        let is_right = header == Some(record.header) && self.is_whole(record)?;
        let address = self.address(record.area, record.offset);
        if is_right { Ok(()) } else { Err(Error::Damaged { address }) }
    }

    /// Passes the payload of a record to `take`, in parts.
    pub(crate) fn payload(
        &mut self,
        record: &Record,
        take: &mut dyn FnMut(&[u8]),
    ) -> Result<(), Error<D::Error>> {
        let address = self.address(record.area, record.offset);
        self.read_payload(record, take)?.then_some(()).ok_or(Error::Damaged { address })
    }

    /// The same up to the first word that is torn. Returns whether there is none.
    fn read_payload(
        &mut self,
        record: &Record,
        take: &mut dyn FnMut(&[u8]),
    ) -> Result<bool, Error<D::Error>> {
        let Chunk(buffer) = &mut Chunk::default();
        let mut offset = record.offset.saturating_add(Self::SLOT);
        let mut left = record.header.length as usize;
        while left > 0 {
            let part = buffer.get_mut(..padded::<D>(left)).unwrap_or_default();
            if !self.read_if_whole(record.area, offset, part)? {
                return Ok(false);
            }
            take(part.get(..left).unwrap_or(part));
            offset = offset.saturating_add(CHUNK as u32);
            left = left.saturating_sub(CHUNK);
        }
        Ok(true)
    }

    /// Whether the payload is the one that was written.
    fn is_whole(&mut self, record: &Record) -> Result<bool, Error<D::Error>> {
        let mut measure = Measure::new();
        // What cannot be read is missing in the length.
        self.read_payload(record, &mut |bytes| measure.add(bytes))?;
        Ok(measure.finish() == (record.header.length, record.header.checksum))
    }

    /// The next record of a walk. None at the end of the area.
    pub(crate) fn next(&mut self, walk: &mut Walk) -> Result<Option<Record>, Error<D::Error>> {
        let End { area, generation, .. } = walk.end;
        while walk.offset < self.length {
            let offset = walk.offset;
            let slot = self.slot(area, offset)?;
            let header = slot.and_then(|bytes| Header::decode(&bytes, generation));
            let size = header.map_or(Self::SLOT, |header| Self::size(header.length));
            let header = header.filter(|_| size <= self.length.saturating_sub(offset));
            let size = if header.is_some() { size } else { Self::SLOT };
            walk.offset = offset.saturating_add(size);
            if slot.is_some() {
                walk.end.offset = walk.offset;
            }
            let torn = *walk.torn.get_or_insert(offset);
            let Some(header) = header else { continue };
            if header.number != walk.end.number {
                walk.damage.get_or_insert(torn);
                walk.end.number = header.number;
            }
            let record = Record { area, offset, header };
            if self.is_whole(&record)? {
                walk.torn = None;
                walk.end.number = header.number.saturating_add(1);
                return Ok(Some(record));
            }
        }
        Ok(None)
    }
}

/// How much to read if so many bytes are left: whole slots, at most a chunk.
fn padded<D: NorFlash>(left: usize) -> usize {
    let slot = Region::<D>::SLOT as usize;
    left.div_ceil(slot).saturating_mul(slot).min(CHUNK)
}

/// Reads the records of an area in order.
///
/// A power cut leaves a record that is not whole. The next record is written after it and has the same number, because
/// the torn one was never confirmed. So if a record that is not whole is followed by one with a higher number, it was
/// confirmed, and damaged later.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Walk {
    /// Where the next record is read.
    offset: u32,
    /// The end of what is written so far, and the number of the next record.
    pub(crate) end: End,
    /// The first place after the last whole record that was read.
    torn: Option<u32>,
    /// The place of the first record that was damaged.
    pub(crate) damage: Option<u32>,
}

impl Walk {
    /// A walk that begins at this record.
    pub(crate) const fn from(end: End) -> Self {
        Self { offset: end.offset, end, torn: None, damage: None }
    }

    /// A walk through a whole area.
    pub(crate) const fn through<D: NorFlash>(area: u32, generation: u32) -> Self {
        Self::from(End { area, generation, offset: Region::<D>::SLOT, number: 1 })
    }
}

/// Writes to the flash in order, in chunks.
pub(crate) struct Stream<'a, D: NorFlash> {
    region: &'a mut Region<D>,
    area: u32,
    offset: u32,
    buffer: Chunk,
    filled: usize,
    failed: Option<Error<D::Error>>,
}

impl<'a, D: NorFlash> Stream<'a, D> {
    fn new(region: &'a mut Region<D>, area: u32, offset: u32) -> Self {
        Self { region, area, offset, buffer: Chunk::default(), filled: 0, failed: None }
    }

    fn write(&mut self) {
        let bytes = self.buffer.0.get(..padded::<D>(self.filled)).unwrap_or_default();
        let address = self.region.address(self.area, self.offset);
        if self.failed.is_none() && !bytes.is_empty() {
            self.failed = self.region.device.write(address, bytes).map_err(Error::Device).err();
        }
        self.offset = self.offset.saturating_add(CHUNK as u32);
        self.buffer.0.fill(0);
        self.filled = 0;
    }

    /// Writes the rest, with zeros up to a whole slot.
    fn finish(&mut self) -> Result<(), Error<D::Error>> {
        self.write();
        self.failed.take().map_or(Ok(()), Err)
    }
}

impl<D: NorFlash> Sink for Stream<'_, D> {
    fn put(&mut self, mut bytes: &[u8]) -> Result<(), NoRoom> {
        while !bytes.is_empty() {
            let free = self.buffer.0.get_mut(self.filled..).unwrap_or_default();
            let (now, later) = bytes.split_at(free.len().min(bytes.len()));
            free.iter_mut().zip(now).for_each(|(to, from)| *to = *from);
            self.filled = self.filled.saturating_add(now.len());
            bytes = later;
            if self.filled == CHUNK {
                self.write();
            }
        }
        if self.failed.is_some() { Err(NoRoom) } else { Ok(()) }
    }
}
