//! Sends answers to clients.

use super::Output;
use super::buffers::{Encoding, bytes_in};
use super::ceiling::Effect;
use super::mode::Context;
use super::requests::{Caller, Reply, Verdict};

impl Context<'_> {
    pub(super) fn reply(&mut self, to: Caller, reply: Reply) {
        if to != Caller::PROPOSER {
            self.answer(to, encoding!(reply));
        }
    }

    /// Answers with the response of the state machine.
    pub(super) fn respond(&mut self, to: Caller, response: Effect<impl crate::codec::Codec>) {
        let verdict = Verdict::Applied(response);
        if !self.answer(to, encoding!(Reply::Done, verdict)) {
            self.answer(to, encoding!(Reply::Done, Verdict::<()>::TooLong));
        }
    }

    /// Returns whether the answer has fitted into a frame.
    pub(super) fn answer(&mut self, to: Caller, answer: Encoding<'_>) -> bool {
        let whole: Encoding<'_> = encoding!(to.attempt; |sink| answer(sink));
        let Some(bytes) = bytes_in(&mut self.buffers.frame, self.own.config.frame, whole) else {
            return false;
        };
        self.buffers.frame = self.lend(Output::Answer { to: to.address, bytes });
        true
    }
}
