//! Whatever is on a flash, a replica continues from it or refuses it. The checksums are right, so that the fuzzer gets past them.
#![no_main]

use crc_fast::crc32_iscsi as crc32c;
use embedded_storage::nor_flash::{ErrorType, NorFlash, NorFlashErrorKind, ReadNorFlash};
use libfuzzer_sys::fuzz_target;
use quorate::id::{Members, Slot};
use quorate::lease::Table;
use quorate::limits::BOARD;
use quorate::replica::{Config, Replica};
use quorate::{hlc, raft};
use quorate_flash::Flash;

const SIZE: usize = 64 << 10;

struct Device(Vec<u8>);

impl ErrorType for Device {
    type Error = NorFlashErrorKind;
}

impl ReadNorFlash for Device {
    const READ_SIZE: usize = 1;
    fn read(&mut self, offset: u32, bytes: &mut [u8]) -> Result<(), NorFlashErrorKind> {
        bytes.copy_from_slice(&self.0[offset as usize..][..bytes.len()]);
        Ok(())
    }
    fn capacity(&self) -> usize {
        SIZE
    }
}

impl NorFlash for Device {
    const WRITE_SIZE: usize = 1;
    const ERASE_SIZE: usize = 4_096;
    fn erase(&mut self, from: u32, to: u32) -> Result<(), NorFlashErrorKind> {
        self.0[from as usize..to as usize].fill(0xff);
        Ok(())
    }
    fn write(&mut self, offset: u32, bytes: &[u8]) -> Result<(), NorFlashErrorKind> {
        self.0[offset as usize..][..bytes.len()].copy_from_slice(bytes);
        Ok(())
    }
}

/// A slot as `adapters/flash/src/record.rs` describes it.
fn slot(code: u8, number: u32, second: u32, third: u32, generation: u32) -> [u8; 16] {
    let numbers = [generation, number << 8 | u32::from(code), second, third];
    let bytes = numbers.map(u32::to_le_bytes).concat();
    let slot = [&bytes[4..], &crc32c(&bytes).to_le_bytes()].concat();
    slot.try_into().expect("16 bytes")
}

fuzz_target!(|records: Vec<(u8, Vec<u8>)>| {
    let mut area = slot(b'Q', 1, 1, 1, 0).to_vec();
    for ((kind, payload), number) in records.iter().zip(1..) {
        let kind = b"wsiel"[usize::from(*kind) % 5];
        area.extend(slot(kind, payload.len() as u32, number, crc32c(payload), 1));
        area.extend(payload);
        area.resize(area.len().next_multiple_of(16), 0);
    }
    let mut device = Device(vec![0xff; SIZE]);
    device.0[SIZE / 2..].iter_mut().zip(area).for_each(|(to, byte)| *to = byte);

    let Ok(mut flash) = Flash::open(device, ..) else { return };
    let raft = raft::Config::lan(Slot::new(0), Members::first(3), flash.boot());
    let raft = raft::Config { limits: BOARD, ..raft };
    let config = Config { raft, clock: hlc::Config::default(), roster: Default::default() };
    let table = Table::new(Default::default(), BOARD);
    let mut member = Replica::new(config, table).expect("a good configuration");
    let _ = flash.resume(&mut member);
});
