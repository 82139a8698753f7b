//! A NOR flash in memory that enforces the rules of a real one, and loses its power when it is told to.

use embedded_storage::nor_flash::{
    ErrorType, NorFlash, NorFlashError, NorFlashErrorKind, ReadNorFlash, check_erase, check_read,
    check_write,
};
use quorate::rng::Rng;
use std::cell::RefCell;
use std::ops::Range;
use std::rc::Rc;

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Fault {
    /// The power is off.
    Off,
    /// The power failed while this word was written or erased. It must be erased first, as on chips with error correction.
    Torn,
    /// The arguments are wrong.
    Misused(NorFlashErrorKind),
}

impl NorFlashError for Fault {
    fn kind(&self) -> NorFlashErrorKind {
        match self {
            Self::Misused(kind) => *kind,
            Self::Off | Self::Torn => NorFlashErrorKind::Other,
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Word {
    Erased,
    Written,
    Torn,
}

/// A flash that reads and writes words of `WORD` bytes and erases sectors of `SECTOR` bytes.
#[derive(Clone, Debug)]
pub(crate) struct Nor<const WORD: usize, const SECTOR: usize> {
    pub(crate) bytes: Vec<u8>,
    words: Vec<Word>,
    /// How often each sector was erased.
    pub(crate) erases: Vec<u32>,
    /// How many words were written and sectors erased.
    pub(crate) steps: u64,
    /// The step during which the power fails.
    fails_at: Option<u64>,
    is_off: bool,
    /// A byte that is worn out: it stays as an erase has left it.
    worn: Option<usize>,
    /// Whether a torn word fails to read. Every other device is such a one.
    corrects_errors: bool,
    /// How many reads there were, and which ones fail although their words are whole.
    reads: u64,
    failing_reads: Range<u64>,
    rng: Rng,
}

impl<const WORD: usize, const SECTOR: usize> Nor<WORD, SECTOR> {
    fn new(sectors: usize, seed: u64) -> Self {
        let length = sectors * SECTOR;
        Self {
            bytes: vec![0xff; length],
            words: vec![Word::Erased; length / WORD],
            erases: vec![0; sectors],
            steps: 0,
            fails_at: None,
            is_off: false,
            worn: None,
            corrects_errors: Rng::new(!seed).below(2) == 0,
            reads: 0,
            failing_reads: 0..0,
            rng: Rng::new(seed),
        }
    }

    /// Counts a step. Whether the power fails during it.
    fn fails(&mut self) -> bool {
        self.is_off = self.fails_at == Some(self.steps);
        self.steps += 1;
        self.is_off
    }

    /// Changes bytes as an interrupted operation may leave them: as before, as after, some bits of each, or arbitrary.
    fn tear(&mut self, offset: usize, after: &[u8]) {
        let way = self.rng.below(4);
        for (byte, after) in self.bytes[offset..].iter_mut().zip(after) {
            let random = self.rng.draw() as u8;
            *byte = match way {
                0 => *byte,
                1 => *after,
                2 => *byte & random | *after & !random,
                _ => random,
            };
        }
        self.words[offset / WORD..(offset + after.len()) / WORD].fill(Word::Torn);
    }

    fn when_on(&self) -> Result<(), Fault> {
        if self.is_off { Err(Fault::Off) } else { Ok(()) }
    }
}

impl<const WORD: usize, const SECTOR: usize> ErrorType for Nor<WORD, SECTOR> {
    type Error = Fault;
}

impl<const WORD: usize, const SECTOR: usize> ReadNorFlash for Nor<WORD, SECTOR> {
    const READ_SIZE: usize = WORD;

    fn read(&mut self, offset: u32, bytes: &mut [u8]) -> Result<(), Fault> {
        check_read(self, offset, bytes.len()).map_err(Fault::Misused)?;
        assert_aligned(bytes);
        self.when_on()?;
        let offset = offset as usize;
        self.reads += 1;
        let is_torn = self.words[offset / WORD..][..bytes.len() / WORD].contains(&Word::Torn);
        if is_torn && self.corrects_errors || self.failing_reads.contains(&self.reads) {
            return Err(Fault::Torn);
        }
        bytes.copy_from_slice(&self.bytes[offset..offset + bytes.len()]);
        Ok(())
    }

    fn capacity(&self) -> usize {
        self.bytes.len()
    }
}

impl<const WORD: usize, const SECTOR: usize> NorFlash for Nor<WORD, SECTOR> {
    const WRITE_SIZE: usize = WORD;
    const ERASE_SIZE: usize = SECTOR;

    fn erase(&mut self, from: u32, to: u32) -> Result<(), Fault> {
        check_erase(self, from, to).map_err(Fault::Misused)?;
        for sector in from as usize / SECTOR..to as usize / SECTOR {
            self.when_on()?;
            self.erases[sector] += 1;
            if self.fails() {
                self.tear(sector * SECTOR, &[0xff; SECTOR]);
                return Err(Fault::Off);
            }
            self.bytes[sector * SECTOR..][..SECTOR].fill(0xff);
            self.words[sector * SECTOR / WORD..][..SECTOR / WORD].fill(Word::Erased);
        }
        Ok(())
    }

    fn write(&mut self, offset: u32, bytes: &[u8]) -> Result<(), Fault> {
        check_write(self, offset, bytes.len()).map_err(Fault::Misused)?;
        assert_aligned(bytes);
        for (nth, word) in bytes.chunks(WORD).enumerate() {
            let offset = offset as usize + nth * WORD;
            self.when_on()?;
            match self.words[offset / WORD] {
                Word::Erased => {}
                Word::Torn => return Err(Fault::Torn),
                Word::Written => panic!("the word at {offset:#x} is written twice"),
            }
            if self.fails() {
                self.tear(offset, word);
                return Err(Fault::Off);
            }
            self.bytes[offset..][..WORD].copy_from_slice(word);
            self.words[offset / WORD] = Word::Written;
            if let Some(worn) = self.worn.filter(|worn| worn / WORD == offset / WORD) {
                self.bytes[worn] = 0xff;
            }
        }
        Ok(())
    }
}

/// As the QSPI of an nRF52840 demands.
fn assert_aligned(buffer: &[u8]) {
    assert!(buffer.as_ptr().addr().is_multiple_of(4), "the buffer is not at a multiple of four");
}

/// A flash that a driver and a test share.
#[derive(Clone, Debug)]
pub(crate) struct Device<const WORD: usize, const SECTOR: usize>(Rc<RefCell<Nor<WORD, SECTOR>>>);

impl<const WORD: usize, const SECTOR: usize> Device<WORD, SECTOR> {
    pub(crate) fn new(sectors: usize, seed: u64) -> Self {
        Self(Rc::new(RefCell::new(Nor::new(sectors, seed))))
    }

    /// The power returns, and fails again after so many steps.
    pub(crate) fn switch_on(&self, fails_after: Option<u64>) {
        let mut nor = self.0.borrow_mut();
        nor.is_off = false;
        nor.fails_at = fails_after.map(|steps| nor.steps + steps);
    }

    pub(crate) fn is_off(&self) -> bool {
        self.0.borrow().is_off
    }

    /// Another device with the same content.
    pub(crate) fn copy(&self) -> Self {
        Self(Rc::new(RefCell::new(self.0.borrow().clone())))
    }

    /// Changes bits of a byte, as time may do.
    pub(crate) fn change(&self, offset: usize, bits: u8) {
        self.0.borrow_mut().bytes[offset] ^= bits;
    }

    /// A byte cannot be written any more.
    pub(crate) fn wear_out(&self, offset: usize) {
        self.0.borrow_mut().worn = Some(offset);
    }

    /// These of the next reads fail. The first one has the number 1.
    pub(crate) fn fail_reads(&self, reads: Range<u64>) {
        let mut nor = self.0.borrow_mut();
        (nor.reads, nor.failing_reads) = (0, reads);
    }

    pub(crate) fn reads(&self) -> u64 {
        self.0.borrow().reads
    }

    /// Writes bytes as another program did.
    pub(crate) fn fill(&self, offset: usize, bytes: &[u8]) {
        let mut nor = self.0.borrow_mut();
        nor.bytes[offset..][..bytes.len()].copy_from_slice(bytes);
        nor.words[offset / WORD..][..bytes.len() / WORD].fill(Word::Written);
    }

    /// What a processor sees that has this flash in its memory. None if reading it there could fault.
    pub(crate) fn mapped(&self) -> Option<Vec<u8>> {
        let nor = self.0.borrow();
        (!nor.corrects_errors).then(|| nor.bytes.clone())
    }

    pub(crate) fn steps(&self) -> u64 {
        self.0.borrow().steps
    }

    /// How often each sector was erased.
    pub(crate) fn erases(&self) -> Vec<u32> {
        self.0.borrow().erases.clone()
    }
}

impl<const WORD: usize, const SECTOR: usize> ErrorType for Device<WORD, SECTOR> {
    type Error = Fault;
}

impl<const WORD: usize, const SECTOR: usize> ReadNorFlash for Device<WORD, SECTOR> {
    const READ_SIZE: usize = WORD;

    fn read(&mut self, offset: u32, bytes: &mut [u8]) -> Result<(), Fault> {
        self.0.borrow_mut().read(offset, bytes)
    }

    fn capacity(&self) -> usize {
        self.0.borrow().capacity()
    }
}

impl<const WORD: usize, const SECTOR: usize> NorFlash for Device<WORD, SECTOR> {
    const WRITE_SIZE: usize = WORD;
    const ERASE_SIZE: usize = SECTOR;

    fn erase(&mut self, from: u32, to: u32) -> Result<(), Fault> {
        self.0.borrow_mut().erase(from, to)
    }

    fn write(&mut self, offset: u32, bytes: &[u8]) -> Result<(), Fault> {
        self.0.borrow_mut().write(offset, bytes)
    }
}
