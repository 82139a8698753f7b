//! The flash of a board, in a file beside the emulator, because QEMU forgets what a program writes to the flash of this chip. It
//! is all that a board has after a reset.

use crate::console::{self, File};
use core::sync::atomic::{AtomicU32, Ordering::Relaxed};
use embedded_storage::nor_flash::{
    ErrorType, NorFlash, NorFlashErrorKind, ReadNorFlash, check_erase, check_read, check_write,
};

const NAME: &[u8] = b"flash\0";

/// The bytes that were written since the start, and the pages that were erased.
pub static WRITTEN: AtomicU32 = AtomicU32::new(0);
pub static ERASED: AtomicU32 = AtomicU32::new(0);
/// If this is not zero, the power fails when so many bytes are written, also within a word.
pub static POWER_LASTS: AtomicU32 = AtomicU32::new(0);

/// The flash that the program leaves free. The usual sizes are those of an LM3S6965.
pub struct Flash<const SIZE: usize = { 64 << 10 }, const PAGE: usize = { 1 << 10 }>(File);

impl<const SIZE: usize, const PAGE: usize> Flash<SIZE, PAGE> {
    /// Opens the flash. A new one is erased.
    pub fn open() -> Option<Self> {
        if let Some(file) = File::open(NAME, File::UPDATE) {
            return Some(Self(file));
        }
        let mut flash = Self(File::open(NAME, File::CREATE)?);
        flash.erase(0, SIZE as u32).ok()?;
        Some(flash)
    }

    fn seek(&self, offset: u32) -> Result<File, NorFlashErrorKind> {
        if self.0.seek(offset) { Ok(self.0) } else { Err(NorFlashErrorKind::Other) }
    }

    fn put(&self, offset: u32, bytes: &[u8]) -> Result<(), NorFlashErrorKind> {
        if self.seek(offset)?.write(bytes) { Ok(()) } else { Err(NorFlashErrorKind::Other) }
    }
}

impl<const SIZE: usize, const PAGE: usize> ErrorType for Flash<SIZE, PAGE> {
    type Error = NorFlashErrorKind;
}

impl<const SIZE: usize, const PAGE: usize> ReadNorFlash for Flash<SIZE, PAGE> {
    const READ_SIZE: usize = 1;

    fn read(&mut self, offset: u32, bytes: &mut [u8]) -> Result<(), NorFlashErrorKind> {
        check_read(self, offset, bytes.len())?;
        let is_whole = self.seek(offset)?.read(bytes) == bytes.len();
        if is_whole { Ok(()) } else { Err(NorFlashErrorKind::Other) }
    }

    fn capacity(&self) -> usize {
        SIZE
    }
}

impl<const SIZE: usize, const PAGE: usize> NorFlash for Flash<SIZE, PAGE> {
    const WRITE_SIZE: usize = 4;
    const ERASE_SIZE: usize = PAGE;

    fn erase(&mut self, from: u32, to: u32) -> Result<(), NorFlashErrorKind> {
        check_erase(self, from, to)?;
        ERASED.fetch_add((to - from) / PAGE as u32, Relaxed);
        (from..to).step_by(PAGE).try_for_each(|page| self.put(page, &[0xff; PAGE]))
    }

    /// Clears bits, as flash does. Only an erase sets them.
    fn write(&mut self, offset: u32, bytes: &[u8]) -> Result<(), NorFlashErrorKind> {
        check_write(self, offset, bytes.len())?;
        for (word, at) in bytes.chunks(64).zip((offset..).step_by(64)) {
            let mut cleared = [0; 64];
            let Some(cleared) = cleared.get_mut(..word.len()) else { continue };
            self.read(at, cleared)?;
            cleared.iter_mut().zip(word).for_each(|(to, byte)| *to &= byte);
            let before = WRITTEN.fetch_add(word.len() as u32, Relaxed);
            let left = POWER_LASTS.load(Relaxed).saturating_sub(before);
            if let Some(part @ [_, ..]) = cleared.get(..left as usize) {
                self.put(at, part)?;
                console::exit(true);
            }
            self.put(at, cleared)?;
        }
        Ok(())
    }
}
