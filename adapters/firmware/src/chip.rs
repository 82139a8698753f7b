//! The timer and the serial line of an LM3S6965, as QEMU emulates them. On a real one the pins and the baud rate must be set too.

use crate::register::{read, write};
use core::sync::atomic::{AtomicU8, AtomicU32, AtomicUsize, Ordering::Relaxed};
use quorate::time::{Instant, Wall};

/// The system timer, and its cycles in a millisecond.
const TIMER: usize = 0xe000_e010;
const CYCLES: u32 = 12_500;
/// The interrupts that are let through.
const INTERRUPTS: usize = 0xe000_e100;
/// The first serial line, and its interrupt.
const SERIAL: usize = 0x4000_c000;
const SERIAL_INTERRUPT: i16 = 5;
/// Its registers.
const DATA: usize = SERIAL;
const FLAGS: usize = SERIAL + 0x18;
const FORMAT: usize = SERIAL + 0x2c;
const CONTROL: usize = SERIAL + 0x30;
const MASK: usize = SERIAL + 0x38;
/// Bits of the flags: nothing was received; there is no room to send.
const IS_EMPTY: u32 = 1 << 4;
const IS_FULL: u32 = 1 << 5;

/// The milliseconds since the start.
static TICKS: AtomicU32 = AtomicU32::new(0);

/// Bytes that were received and not read yet. The interrupt adds them, and the main loop takes them.
static RECEIVED: [AtomicU8; 2_048] = [const { AtomicU8::new(0) }; 2_048];
static ADDED: AtomicUsize = AtomicUsize::new(0);
static TAKEN: AtomicUsize = AtomicUsize::new(0);
/// Bytes for which there was no room.
static LOST: AtomicU32 = AtomicU32::new(0);

/// Starts the timer and the serial line.
pub fn start() {
    write(TIMER, 0b100); // From the processor's clock.
    write(TIMER + 4, CYCLES - 1);
    write(TIMER + 8, 0);
    write(TIMER, 0b111); // On, with interrupts.
    write(FORMAT, 0b111_0000); // Bytes of eight bits, through the queues.
    write(CONTROL, 0x301); // On, in both directions.
    write(MASK, 0b101_0000); // Interrupts when bytes have arrived.
    write(INTERRUPTS, 1 << SERIAL_INTERRUPT);
}

/// Called by the timer's interrupt.
pub fn tick() {
    TICKS.store(TICKS.load(Relaxed).wrapping_add(1), Relaxed);
}

/// Called by every other interrupt.
pub fn interrupt(number: i16) {
    while number == SERIAL_INTERRUPT && read(FLAGS) & IS_EMPTY == 0 {
        let (byte, added) = (read(DATA) as u8, ADDED.load(Relaxed));
        if added.wrapping_sub(TAKEN.load(Relaxed)) < RECEIVED.len() {
            RECEIVED[added % RECEIVED.len()].store(byte, Relaxed);
            ADDED.store(added.wrapping_add(1), Relaxed);
        } else {
            LOST.store(LOST.load(Relaxed).wrapping_add(1), Relaxed);
        }
    }
}

/// The next byte that was received.
pub fn receive() -> Option<u8> {
    let taken = TAKEN.load(Relaxed);
    (taken != ADDED.load(Relaxed)).then(|| {
        let byte = RECEIVED[taken % RECEIVED.len()].load(Relaxed);
        TAKEN.store(taken.wrapping_add(1), Relaxed);
        byte
    })
}

/// The number of bytes that were lost because the main loop was too slow.
pub fn lost() -> u32 {
    LOST.load(Relaxed)
}

pub fn send(byte: u8) {
    while read(FLAGS) & IS_FULL != 0 {}
    write(DATA, u32::from(byte));
}

/// Stops the processor until the next interrupt.
pub fn rest() {
    // SAFETY: changes nothing.
    unsafe { core::arch::asm!("wfi", options(nomem, nostack)) };
}

/// The time since the start, and civil time once the board has been told it.
#[derive(Default)]
pub struct Clock {
    ticks: u32,
    millis: u64,
    /// Civil time at the start.
    began: Option<u64>,
}

impl Clock {
    /// Never zero, because a replica treats the origin as a deadline that is due at once.
    pub fn now(&mut self) -> Instant {
        let ticks = TICKS.load(Relaxed);
        self.millis += u64::from(ticks.wrapping_sub(self.ticks));
        self.ticks = ticks;
        Instant::from_micros(1_000 * (self.millis + 1))
    }

    pub fn set(&mut self, wall: Wall) {
        self.began = wall.as_micros().checked_sub(self.now().as_micros());
    }

    pub fn wall(&mut self) -> Option<Wall> {
        let now = self.now().as_micros();
        self.began.map(|began| Wall::from_micros(began + now))
    }
}
