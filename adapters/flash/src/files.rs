//! The two files of a member, each in one area of the region.
//!
//! An area has two slots with a *mark*, and then the bytes of its file in one piece, so a member can read them where they are. A mark has
//! the layout of the [start of an area](crate::record), with `M`, the version 1, and zeros for both numbers.
//!
//! 1. A sync fills the last slot with zeros, which a member skips. So no word is written twice.
//! 2. The first sync of a file writes the marks. Without one the file is empty, whatever a power cut has left. One mark suffices, so a
//!    damaged one loses nothing.
//! 3. Erasing a file erases its marks. Each further sector is erased when the file reaches it. So the processor seldom stops for more than
//!    one sector, and nothing relies on a sector that only looks erased.
//! 4. No length is stored. The member's checksums end a file before a torn word, and before the rest of an older file.
//!
//! **Rejected designs**
//!
//! - *A header for each write.* A start would need RAM for a copy of the files.
//! - *Writing the last word again.* Flash with error correction forbids that.

use crate::Error;
use crate::record::{HEADER, begins_area, mark};
use crate::region::{Chunk, Region, region_of};
use core::ops::RangeBounds;
use embedded_storage::nor_flash::NorFlash;
use quorate::member::{Input, Output, Receipt};

/// The two files of one [`Member`](quorate::member::Member), on NOR flash.
#[derive(Debug)]
pub struct Files<D> {
    region: Region<D>,
    files: [File; 2],
    synced: Option<Receipt>,
    has_failed: bool,
}

#[derive(Debug, Default)]
struct File {
    area: u32,
    /// The offset of a whole mark.
    mark: Option<u32>,
    /// Up to where this start has erased the area, and has written it.
    erased: u32,
    end: u32,
    /// The bytes that do not fill a slot yet, and zeros.
    tail: Chunk,
    filled: usize,
}

impl<D: NorFlash> Files<D> {
    /// The offsets of the marks, and that of the file.
    const MARKS: [u32; 2] = [0, Region::<D>::SLOT];
    const FIRST: u32 = Region::<D>::SLOT.saturating_mul(2);

    /// Opens a region of the device, or all of it (`..`). A region that was never used must be erased.
    ///
    /// # Errors
    /// [`Error::Range`], [`Error::TooSmall`], [`Error::NotErased`], [`Error::OtherLayout`] or [`Error::Device`]. The region is unchanged.
    pub fn open(device: D, range: impl RangeBounds<u32>) -> Result<Self, Error<D::Error>> {
        let mut region = region_of(device, range)?;
        if region.length <= Self::FIRST {
            return Err(region.too_small(Self::FIRST.saturating_add(1)));
        }
        let mut files = [0, 1].map(|area| File { area, ..File::default() });
        for file in &mut files {
            for offset in Self::MARKS {
                if region.slot(file.area, offset)? == Some(mark()) {
                    file.mark = Some(offset);
                }
            }
        }
        if files.iter().all(|it| it.mark.is_none()) {
            check_new(&mut region)?;
        }
        Ok(Self { region, files, synced: None, has_failed: false })
    }

    /// The files for [`Member::recover`](quorate::member::Member::recover), without a copy. `region` is the memory at which the
    /// processor sees the region.
    ///
    /// # Errors
    /// [`Error::NotTheRegion`].
    pub fn contents<'a>(&'a self, region: &'a [u8]) -> Result<[&'a [u8]; 2], Error<D::Error>> {
        let length = self.region.length as usize;
        let content = |file: &File| {
            let area = region.get(length.saturating_mul(file.area as usize)..)?.get(..length)?;
            let Some(at) = file.mark else { return Some(&[][..]) };
            let is_marked = area.get(at as usize..)?.starts_with(&mark());
            area.get(Self::FIRST as usize..).filter(|_| is_marked)
        };
        let [first, second] = &self.files;
        let both = content(first).zip(content(second)).map(Into::into);
        both.ok_or(Error::NotTheRegion { length: self.region.length.saturating_mul(2) })
    }

    /// As [`contents`](Self::contents), through the driver and a buffer of the region's size. Use it if the flash is not in the
    /// processor's memory, or if reading a torn word there is a fault.
    ///
    /// # Errors
    /// [`Error::NotTheRegion`] or [`Error::Device`].
    pub fn read<'a>(&'a mut self, buffer: &'a mut [u8]) -> Result<[&'a [u8]; 2], Error<D::Error>> {
        let size = Region::<D>::SLOT as usize;
        let offsets = (0..self.region.length.saturating_mul(2)).step_by(size);
        let Chunk(found) = &mut Chunk::default();
        let found = found.get_mut(..size).unwrap_or_default();
        for (slot, offset) in buffer.chunks_exact_mut(size).zip(offsets) {
            if !self.region.read_if_whole(0, offset, found)? {
                found.fill(0xff);
            }
            slot.iter_mut().zip(&*found).for_each(|(to, from)| *to = *from);
        }
        self.contents(buffer)
    }

    /// Performs an output if it is for the files. After the step, give the member what [`done`](Self::done) returns.
    ///
    /// # Errors
    /// [`Error::Full`], [`Error::Worn`] or [`Error::Device`], and from then on [`Error::NotReady`]. Drop the member. What was confirmed is
    /// still there when the files are opened again.
    pub fn perform(&mut self, output: &Output) -> Result<(), Error<D::Error>> {
        if core::mem::replace(&mut self.has_failed, true) {
            return Err(Error::NotReady);
        }
        let Self { region, files, .. } = self;
        match output {
            Output::Erase { file } => {
                let file = files.get_mut(*file).ok_or(Error::NotReady)?;
                *file = File { area: file.area, end: Files::<D>::FIRST, ..File::default() };
                file.erase_to_end(region)?;
            }
            Output::Append { file, bytes } => {
                // After a start, a member erases a file before it appends to it.
                let file = files.get_mut(*file).filter(|it| it.erased > 0);
                file.ok_or(Error::NotReady)?.append(region, bytes)?;
            }
            Output::Sync(receipt) => {
                files.iter_mut().try_for_each(|it| it.sync(region))?;
                self.synced = Some(*receipt);
            }
            _ => {}
        }
        self.has_failed = false;
        Ok(())
    }

    /// The input that tells the member what is durable. None if it knows everything.
    pub fn done(&mut self) -> Option<Input<'static>> {
        self.synced.take().map(Input::Synced)
    }
}

/// Refuses a region without marks that has more than a first start may leave, which writes only to the first area.
fn check_new<D: NorFlash>(region: &mut Region<D>) -> Result<(), Error<D::Error>> {
    for offset in (0..region.length.saturating_mul(2)).step_by(D::ERASE_SIZE) {
        if region.slot(0, offset)?.is_some_and(|it| begins_area(&it)) {
            return Err(Error::OtherLayout { address: region.address(0, offset) });
        }
    }
    if region.is_erased(1)? { Ok(()) } else { Err(Error::NotErased) }
}

type Done<D> = Result<(), Error<<D as embedded_storage::nor_flash::ErrorType>::Error>>;

impl File {
    fn erase_to_end<D: NorFlash>(&mut self, region: &mut Region<D>) -> Done<D> {
        if self.end > region.length {
            return Err(Error::Full { given: region.length.saturating_mul(2) });
        }
        while self.erased < self.end {
            let from = region.address(self.area, self.erased);
            self.erased = self.erased.saturating_add(D::ERASE_SIZE as u32);
            let to = region.address(self.area, self.erased);
            region.device.erase(from, to).map_err(Error::Device)?;
        }
        Ok(())
    }

    fn append<D: NorFlash>(&mut self, region: &mut Region<D>, bytes: &[u8]) -> Done<D> {
        for byte in bytes {
            *self.tail.0.get_mut(self.filled).ok_or(Error::NotReady)? = *byte;
            self.filled = self.filled.saturating_add(1);
            if self.filled == Region::<D>::SLOT as usize {
                self.write_tail(region)?;
            }
        }
        Ok(())
    }

    fn sync<D: NorFlash>(&mut self, region: &mut Region<D>) -> Done<D> {
        if self.filled > 0 {
            self.write_tail(region)?;
        }
        if self.mark.is_none() && self.end > Files::<D>::FIRST {
            let mut slot = Chunk::default();
            slot.0[..HEADER].copy_from_slice(&mark());
            Files::<D>::MARKS.iter().try_for_each(|at| self.write(region, *at, &slot))?;
            self.mark = Some(0);
        }
        Ok(())
    }

    fn write_tail<D: NorFlash>(&mut self, region: &mut Region<D>) -> Done<D> {
        let (offset, slot) = (self.end, core::mem::take(&mut self.tail));
        (self.end, self.filled) = (offset.saturating_add(Region::<D>::SLOT), 0);
        self.erase_to_end(region)?;
        self.write(region, offset, &slot)
    }

    /// Writes a slot, and reads it again.
    fn write<D: NorFlash>(&self, region: &mut Region<D>, at: u32, slot: &Chunk) -> Done<D> {
        let address = region.address(self.area, at);
        let Chunk(found) = &mut Chunk::default();
        let slot = slot.0.get(..Region::<D>::SLOT as usize).unwrap_or_default();
        let found = found.get_mut(..slot.len()).unwrap_or_default();
        region.device.write(address, slot).map_err(Error::Device)?;
        let is_right = region.read_if_whole(self.area, at, found)? && found == slot;
        if is_right { Ok(()) } else { Err(Error::Worn { address }) }
    }
}
