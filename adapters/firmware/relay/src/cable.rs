//! The direction of a serial line from the relay to a board, and the count of the frames that are damaged on it.

use crate::line::{self, Message};
use quorate::codec::Codec;
use std::sync::mpsc::{Receiver, Sender, channel};

/// Carries frames to a board in order. Every frame arrives, however long the emulator waits for a processor.
pub struct Cable {
    frames: Sender<Vec<u8>>,
    /// How many frames were damaged.
    damaged: u32,
    /// How many of them precede the last question for the board's figures.
    damaged_before_question: u32,
}

impl Cable {
    /// Returns the cable, and the end at which its frames arrive.
    pub fn new() -> (Self, Receiver<Vec<u8>>) {
        let (frames, end) = channel();
        (Self { frames, damaged: 0, damaged_before_question: 0 }, end)
    }

    /// Sends a message, with the bytes that follow it. `damage` chooses a bit that changes on the way.
    pub fn send(&mut self, message: &Message, rest: &[u8], damage: Option<usize>) {
        let (mut bytes, mut frame) = (Vec::new(), Vec::new());
        // A vector has room.
        let _ = message.encode(&mut bytes);
        bytes.extend_from_slice(rest);
        line::send(&bytes, |byte| frame.push(byte));
        if let Some(bit) = damage {
            let at = bit / 8 % (frame.len() - 1);
            let changed = frame[at] ^ 1 << (bit % 8);
            // A zero would end the frame there, and make two damaged ones of it.
            frame[at] = if changed == 0 { 0xff } else { changed };
            self.damaged += 1;
        }
        // Only an emulator that has ended takes no frames.
        let _ = self.frames.send(frame);
    }

    /// Asks the board for its figures.
    pub fn ask(&mut self) {
        self.damaged_before_question = self.damaged;
        self.send(&Message::Measure {}, &[], None);
    }

    /// How many damaged frames the board must name in its answer. The board answers before it reads the frames that follow the
    /// question.
    pub fn expected(&self) -> u32 {
        self.damaged_before_question
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate::id::Incarnation;

    const TIME: Message = Message::Time { micros: 1 << 40, incarnation: Incarnation::ZERO };

    /// Reads the frames as a board does, and returns the counts with which it answers the questions.
    fn answers(end: &Receiver<Vec<u8>>) -> Vec<u32> {
        let (mut receiver, mut answers) = (line::Receiver::new(), Vec::new());
        for byte in end.try_iter().flatten() {
            let message = receiver.take(byte).map(|mut bytes| Message::decode(&mut bytes));
            if message == Some(Ok(Message::Measure {})) {
                answers.push(receiver.damaged);
            }
        }
        answers
    }

    #[test]
    fn a_frame_that_is_damaged_after_the_question_is_not_expected_in_the_answer() {
        let (mut cable, end) = Cable::new();
        (0..7).for_each(|bit| cable.send(&TIME, &[], Some(bit)));
        cable.ask();
        cable.send(&TIME, &[], Some(7));
        assert_eq!(answers(&end), [7]);
        assert_eq!(cable.expected(), 7);
    }

    #[test]
    fn a_board_that_reads_late_gets_every_damaged_frame_and_the_question() {
        let (mut cable, end) = Cable::new();
        (0..1_000).for_each(|bit| cable.send(&TIME, &[], Some(bit)));
        cable.ask();
        assert_eq!(answers(&end), [1_000]);
        assert_eq!(cable.expected(), 1_000);
    }

    #[test]
    fn a_board_notices_the_damage_of_any_bit_exactly_once() {
        // With the checksum, 250 bytes are the longest run without a zero that one byte can describe.
        for length in [0, 249, 250, 251, 254] {
            for byte in [0, 1] {
                let (mut cable, end) = Cable::new();
                for bit in 0..8 * (length + 30) {
                    cable.send(&TIME, &vec![byte; length], Some(bit));
                    cable.ask();
                    assert_eq!(answers(&end), [1], "{length} bytes of {byte}, bit {bit}");
                }
            }
        }
    }
}
