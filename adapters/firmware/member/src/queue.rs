//! The frames that have arrived while the member was busy. An interrupt adds them, and the task takes them.

use crate::packet::Frame;

/// A ring of `N` bytes, in which each frame follows its length. So a short frame takes little room.
pub struct Queue<const N: usize> {
    bytes: [u8; N],
    first: usize,
    used: usize,
    /// The frames for which there was no room. Their senders repeat them.
    pub dropped: u32,
}

impl<const N: usize> Queue<N> {
    pub const EMPTY: Self = Self { bytes: [0; N], first: 0, used: 0, dropped: 0 };

    pub fn is_empty(&self) -> bool {
        self.used == 0
    }

    /// Adds a frame, or drops it.
    pub fn push(&mut self, frame: &Frame) {
        let length = (frame.len() as u16).to_le_bytes();
        if self.used + length.len() + frame.len() > N {
            self.dropped = self.dropped.saturating_add(1);
            return;
        }
        for byte in length.iter().chain(frame.iter()) {
            self.bytes[(self.first + self.used) % N] = *byte;
            self.used += 1;
        }
    }

    /// Moves the oldest frame into `frame`, which is empty if none waits.
    pub fn pop(&mut self, frame: &mut Frame) {
        frame.clear();
        if self.is_empty() {
            return;
        }
        for _ in 0..u16::from_le_bytes([self.take_byte(), self.take_byte()]) {
            // These bytes were a frame before, so they fit.
            let _ = frame.push(self.take_byte());
        }
    }

    fn take_byte(&mut self) -> u8 {
        let byte = self.bytes[self.first % N];
        self.first = (self.first + 1) % N;
        self.used -= 1;
        byte
    }
}
