//! The LAN9118 Ethernet controller, as QEMU emulates it. Its interrupt moves each frame into the RAM at once, as with a radio.

use super::register::{read, write};
use crate::packet::{Frame, Kind, Packet, STATION};
use crate::queue::Queue;
use core::cell::RefCell;
use core::sync::atomic::{AtomicU32, Ordering::Relaxed};
use embassy_sync::blocking_mutex::CriticalSectionMutex as Mutex;
use embassy_sync::{blocking_mutex::raw::CriticalSectionRawMutex, signal::Signal};

const RX_DATA: usize = 0x4020_0000;
const TX_DATA: usize = RX_DATA + 0x20;
const RX_STATUS: usize = RX_DATA + 0x40;
const IRQ_CFG: usize = RX_DATA + 0x54;
const INT_STS: usize = RX_DATA + 0x58;
const INT_EN: usize = RX_DATA + 0x5c;
const TX_CFG: usize = RX_DATA + 0x70;
const RX_FIFO_INF: usize = RX_DATA + 0x7c;
const MAC_CSR_CMD: usize = RX_DATA + 0xa4;
const MAC_CSR_DATA: usize = RX_DATA + 0xa8;
/// The interrupt for a frame that has arrived, and the bit of its status that says that it is damaged.
const HAS_ARRIVED: u32 = 1 << 3;
const IS_DAMAGED: u32 = 1 << 15;

/// The bytes of RAM for frames that wait.
const QUEUE: usize = 2 << 10;

static WAITING: Mutex<RefCell<Queue<QUEUE>>> = Mutex::new(RefCell::new(Queue::EMPTY));
/// The task may take one frame. Here each pulse says so, because the switch decides when the work on the last one has ended.
static TURN: Signal<CriticalSectionRawMutex, ()> = Signal::new();
/// The frames since the start.
pub(super) static RECEIVED: AtomicU32 = AtomicU32::new(0);

pub(super) fn start() {
    write(IRQ_CFG, 0x111); // On, and high while it is active.
    write(INT_EN, HAS_ARRIVED);
    write(TX_CFG, 0b110); // On, although the driver reads no status of sent frames.
    write(MAC_CSR_DATA, 1 << 18 | 0b1100); // Sends, and receives whatever the switch delivers.
    write(MAC_CSR_CMD, 1 << 31 | 1);
}

pub(super) fn interrupt() {
    write(INT_STS, HAS_ARRIVED);
    let frame = &mut Frame::new();
    while read(RX_FIFO_INF) >> 16 & 0xff != 0 {
        read_frame(frame);
        match Packet::decode(frame) {
            Some(Packet { from: STATION, kind: Kind::Pulse(micros), .. }) => {
                super::timer::advance_to(micros);
                TURN.signal(());
            }
            Some(_) => WAITING.lock(|it| it.borrow_mut().push(frame)),
            None => {}
        }
    }
}

/// A damaged frame is empty, and a long one is cut off.
fn read_frame(frame: &mut Frame) {
    frame.clear();
    let status = read(RX_STATUS);
    for _ in 0..(status >> 16 & 0x3fff).div_ceil(4) {
        let _ = frame.extend(&read(RX_DATA).to_le_bytes());
    }
    if status & IS_DAMAGED != 0 {
        frame.clear();
    }
    RECEIVED.fetch_add(1, Relaxed);
}

/// Waits for a frame. It may be empty.
pub async fn receive(frame: &mut Frame) {
    TURN.wait().await;
    WAITING.lock(|it| it.borrow_mut().pop(frame));
}

pub(super) fn has_frames() -> bool {
    WAITING.lock(|it| !it.borrow().is_empty())
}

/// The frames for which the queue had no room, since the start.
pub fn dropped() -> u32 {
    WAITING.lock(|it| it.borrow().dropped)
}

pub fn send(packet: &Packet<'_>) {
    let mut frame = Frame::new();
    let Ok(()) = packet.encode(&mut frame) else { return };
    write(TX_DATA, 0x3000 | frame.len() as u32); // The first and last part of a frame.
    write(TX_DATA, frame.len() as u32);
    for word in frame.chunks(4) {
        write(TX_DATA, word.iter().rfold(0, |word, byte| word << 8 | u32::from(*byte)));
    }
}
