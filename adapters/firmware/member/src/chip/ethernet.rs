//! The LAN9118 Ethernet controller, as QEMU emulates it. It drops frames when its queue of 10 KB is full.

use super::register::{read, write};
use crate::packet::{Frame, Kind, Packet, STATION};
use core::sync::atomic::{AtomicU32, Ordering::Relaxed};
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

static ARRIVED: Signal<CriticalSectionRawMutex, ()> = Signal::new();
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
    ARRIVED.signal(());
}

/// Waits for a frame. A damaged one is empty, and a long one is cut off.
pub async fn receive(frame: &mut Frame) {
    frame.clear();
    while read(RX_FIFO_INF) >> 16 & 0xff == 0 {
        ARRIVED.wait().await;
    }
    let status = read(RX_STATUS);
    for _ in 0..(status >> 16 & 0x3fff).div_ceil(4) {
        let _ = frame.extend(&read(RX_DATA).to_le_bytes());
    }
    if status & IS_DAMAGED != 0 {
        frame.clear();
    }
    RECEIVED.fetch_add(1, Relaxed);
    if let Some(Packet { from: STATION, kind: Kind::Pulse(micros), .. }) = Packet::decode(frame) {
        super::timer::advance_to(micros);
    }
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
