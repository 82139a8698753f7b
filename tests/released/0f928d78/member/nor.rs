//! NOR flash in memory, and its image as text.

use crate::data::{from_hex, to_hex};
use embedded_storage::nor_flash::{ErrorType, NorFlash, NorFlashErrorKind, ReadNorFlash};
use embedded_storage::nor_flash::{check_erase, check_read, check_write};
use std::cell::RefCell;
use std::rc::Rc;

/// The bytes in a line of an image.
const LINE: usize = 64;

/// The content of a chip. Clones share it.
#[derive(Clone)]
pub struct Cells(pub Rc<RefCell<Vec<u8>>>);

impl Cells {
    pub fn erased(size: usize) -> Self {
        Self(Rc::new(RefCell::new(vec![0xff; size])))
    }

    /// Each line has a name, an address and bytes. Lines that are erased are left out.
    pub fn image(&self, name: &str) -> String {
        let bytes = self.0.borrow();
        let written = bytes.chunks(LINE).enumerate().filter(|it| it.1 != [0xff; LINE]);
        written.map(|(nth, line)| format!("{name} {:05x} {}\n", nth * LINE, to_hex(line))).collect()
    }

    /// The chip with the lines of this name.
    pub fn of_image(image: &str, name: &str, size: usize) -> Self {
        let cells = Self::erased(size);
        for line in image.lines().filter_map(|it| it.strip_prefix(name)?.strip_prefix(' ')) {
            let (address, hex) = line.split_once(' ').unwrap();
            let address = usize::from_str_radix(address, 16).unwrap();
            cells.0.borrow_mut()[address..address + LINE].copy_from_slice(&from_hex(hex));
        }
        cells
    }
}

pub struct Nor<const WORD: usize, const SECTOR: usize>(pub Cells);

impl<const WORD: usize, const SECTOR: usize> ErrorType for Nor<WORD, SECTOR> {
    type Error = NorFlashErrorKind;
}

impl<const WORD: usize, const SECTOR: usize> ReadNorFlash for Nor<WORD, SECTOR> {
    const READ_SIZE: usize = 1;

    fn read(&mut self, offset: u32, bytes: &mut [u8]) -> Result<(), NorFlashErrorKind> {
        check_read(self, offset, bytes.len())?;
        bytes.copy_from_slice(&self.0.0.borrow()[offset as usize..][..bytes.len()]);
        Ok(())
    }

    fn capacity(&self) -> usize {
        self.0.0.borrow().len()
    }
}

impl<const WORD: usize, const SECTOR: usize> NorFlash for Nor<WORD, SECTOR> {
    const WRITE_SIZE: usize = WORD;
    const ERASE_SIZE: usize = SECTOR;

    fn erase(&mut self, from: u32, to: u32) -> Result<(), NorFlashErrorKind> {
        check_erase(self, from, to)?;
        self.0.0.borrow_mut()[from as usize..to as usize].fill(0xff);
        Ok(())
    }

    fn write(&mut self, offset: u32, bytes: &[u8]) -> Result<(), NorFlashErrorKind> {
        check_write(self, offset, bytes.len())?;
        let mut cells = self.0.0.borrow_mut();
        let words = &mut cells[offset as usize..][..bytes.len()];
        assert!(words.iter().all(|it| *it == 0xff), "{offset:x} is written twice");
        words.copy_from_slice(bytes);
        Ok(())
    }
}
