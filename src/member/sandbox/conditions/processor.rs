//! How long a computer is busy with a step.

use super::scaled;
use crate::rng::Rng;
use crate::time::Span;

/// The bytes of a page of flash.
pub(in crate::member::sandbox) const PAGE: u64 = 4_096;

/// What a computer has done in a step.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Work {
    /// The frames of other members that it has taken.
    pub frames: u64,
    /// The signatures that it has made.
    pub signatures: u64,
    /// The signatures that it has checked.
    pub checks: u64,
    /// The bytes that it has written.
    pub bytes: u64,
    /// The pages of flash that it has erased.
    pub pages: u64,
}

/// The time that each kind of [`Work`] takes. The computer does nothing else meanwhile.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
#[expect(missing_docs, reason = "see `Work`")]
pub struct Processor {
    /// For any step.
    pub step: Span,
    pub frame: Span,
    pub signature: Span,
    pub check: Span,
    pub byte: Span,
    pub page: Span,
    /// The datagrams that may wait for it. It drops further ones.
    pub queue: usize,
}

impl Processor {
    /// A processor that takes no time.
    pub const IDEAL: Self = Self {
        step: Span::ZERO,
        frame: Span::ZERO,
        signature: Span::ZERO,
        check: Span::ZERO,
        byte: Span::ZERO,
        page: Span::ZERO,
        queue: usize::MAX,
    };

    /// A Cortex-M4 with Ed25519, whose flash stops it.
    pub const BOARD: Self = Self {
        step: Span::micros(1_500),
        frame: Span::ZERO,
        signature: Span::millis(15),
        check: Span::millis(25),
        byte: Span::micros(10),
        page: Span::millis(85),
        queue: 30,
    };

    /// A processor from a server's to one that is half as fast as [`BOARD`](Self::BOARD). Its disk works beside it.
    pub fn draw(rng: &mut Rng) -> Self {
        let check = Span::micros(scaled(rng, 50, 50_000));
        Self {
            step: check.divided(25),
            signature: check.times(3).divided(5),
            check,
            queue: scaled(rng, 30, 1_000).try_into().unwrap_or(usize::MAX),
            ..Self::IDEAL
        }
    }

    /// How long a step with this work takes.
    #[must_use]
    pub fn time_for(&self, work: Work) -> Span {
        let parts = [
            self.frame.times(work.frames),
            self.signature.times(work.signatures),
            self.check.times(work.checks),
            self.byte.times(work.bytes),
            self.page.times(work.pages),
        ];
        parts.into_iter().fold(self.step, Span::plus)
    }
}
