//! Asks for the bytes of one file at [the pace](quorate::__private::pace) of the link.

use super::wire::{Message, WINDOW};
use quorate::__private::pace::Window;
use quorate::time::{Instant, Span};

pub(super) struct Pull {
    pub(super) file: u64,
    pub(super) is_state: bool,
    pub(super) began: Instant,
    chunk: u64,
    /// None if the sender knows only whole chunks.
    window: Option<Window>,
    /// How many bytes were asked for, have arrived, and are written.
    asked: u64,
    pub(super) arrived: u64,
    pub(super) written: u64,
    pub(super) is_whole: bool,
    /// The end of the piece that was asked for again.
    probed: Option<u64>,
}

impl Pull {
    pub(super) fn new(
        now: Instant,
        file: u64,
        is_state: bool,
        chunk: u32,
        window: Option<Window>,
    ) -> Self {
        Self {
            file,
            is_state,
            began: now,
            chunk: u64::from(chunk).max(1),
            window,
            asked: 0,
            arrived: 0,
            written: 0,
            is_whole: false,
            probed: None,
        }
    }

    /// What this file has shown of the link. The next one begins with that, and spares the round trips in which a window grows.
    pub(super) fn window_for_next(&self) -> Window {
        let mut window = self.window.unwrap_or_default();
        window.renumber();
        window
    }

    /// The request for a piece of at most so many bytes, and the end of that piece.
    fn request(&self, offset: u64, most: u32) -> (Message, u64) {
        let file = self.file;
        if self.window.is_none() {
            return (Message::Pull { file, nth: offset / self.chunk }, offset + self.chunk);
        }
        let length = self.chunk.min(most.into());
        (Message::PullRange { file, offset, length: length as u32 }, offset + length)
    }

    /// The next request for which there is room.
    pub(super) fn next(&mut self, now: Instant) -> Option<Message> {
        let has_room = self.window.is_none_or(|it| self.asked - self.arrived < it.bytes().into());
        if self.is_whole || !has_room || self.asked >= self.written + WINDOW * self.chunk {
            return None;
        }
        let (request, end) = self.request(self.asked, self.window.map_or(0, |it| it.piece()));
        self.asked = end;
        self.window.iter_mut().for_each(|it| it.sent(now, end));
        Some(request)
    }

    /// The answers are late. A short request finds out whether they are lost: only then its answer comes first.
    pub(super) fn probe(&mut self) -> Option<Message> {
        if self.is_whole || self.asked == self.arrived {
            return None;
        }
        let (request, end) = self.request(self.arrived, Window::SHORT - 1);
        self.probed = Some(end);
        Some(request)
    }

    /// The sender may have started again with an earlier release, which ignores ranges. It answers this request with `Gone`.
    pub(super) fn for_earlier_release(&self) -> Option<Message> {
        self.window.map(|_| Message::Pull { file: self.file, nth: self.arrived / self.chunk })
    }

    /// Takes a message. Returns its bytes that follow those which have arrived.
    pub(super) fn take<'a>(&mut self, message: Message, bytes: &'a [u8]) -> Option<&'a [u8]> {
        let length = bytes.len() as u64;
        let (offset, is_last) = match message {
            Message::Range { file, offset, is_last } if file == self.file => (offset, is_last),
            Message::Chunk { file, nth, is_last }
                if file == self.file && (is_last || length == self.chunk) =>
            {
                (nth.checked_mul(self.chunk)?, is_last)
            }
            _ => return None,
        };
        let known = usize::try_from(self.arrived.checked_sub(offset)?).ok()?;
        let news = bytes.get(known..).filter(|it| !it.is_empty() && !self.is_whole)?;
        self.arrived = offset + length;
        self.is_whole = is_last;
        if self.probed.take() == Some(self.arrived) {
            self.window.iter_mut().for_each(Window::lost);
            self.asked = self.arrived;
        }
        self.asked = self.asked.max(self.arrived);
        Some(news)
    }

    /// So many bytes have arrived. Returns the round trip, if that ends a measurement.
    pub(super) fn measure(&mut self, now: Instant, bytes: usize, timeout: Span) -> Option<Span> {
        let window = self.window.as_mut()?;
        window.delivered(now, bytes as u64, timeout);
        window.answered(now, self.arrived, timeout)
    }
}
