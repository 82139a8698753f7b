//! The frames that wait for the socket, and how many may.

use crate::server::io::{Bytes, Lane};
use crate::wire::frame;
use std::collections::VecDeque;
use std::io::{self, IoSlice};

/// The most frames that one call writes.
const AT_ONCE: usize = 64;
/// The most replies that wait for a client that does not read them. The server disconnects one that has more.
const REPLIES: usize = 4_096;
/// The most frames in each other lane, however short they are.
const FRAMES: usize = 4_096;

impl Lane {
    /// How many bytes may wait. A longer frame waits alone.
    const fn most(self) -> usize {
        match self {
            Self::Reply | Self::Signed => frame::MOST,
            Self::Message => 2 * frame::MOST,
            Self::Request => usize::MAX,
            Self::Bulk => 2 << 20,
        }
    }
}

#[derive(Default)]
pub(super) struct Outbox {
    frames: VecDeque<(Bytes, Lane)>,
    /// How many bytes of the first frame are written.
    written: usize,
    /// How many frames wait in each lane, and how many bytes.
    taken: [(usize, usize); 5],
}

impl Outbox {
    /// Adds a frame, or drops it if its lane has no room. Replies and requests are never dropped.
    #[inline]
    pub(super) fn push(&mut self, frame: Bytes, lane: Lane) {
        let (length, (frames, bytes)) = (frame.as_ref().len(), &mut self.taken[lane as usize]);
        let has_room = *frames == 0 || *frames < FRAMES && *bytes + length <= lane.most();
        if has_room || matches!(lane, Lane::Reply | Lane::Request) {
            (*frames, *bytes) = (*frames + 1, *bytes + length);
            self.frames.push_back((frame, lane));
        }
    }

    pub(super) fn is_empty(&self) -> bool {
        self.frames.is_empty()
    }

    /// Whether the server should send no more replies or bulk data.
    pub(super) fn is_full(&self) -> bool {
        let is_full = |lane: Lane| {
            let (frames, bytes) = self.taken[lane as usize];
            frames >= FRAMES || bytes > lane.most() / 2
        };
        self.taken[Lane::Reply as usize].0 > REPLIES || is_full(Lane::Signed) || is_full(Lane::Bulk)
    }

    /// Whether so many bytes of replies wait that no further request is read.
    pub(super) const fn is_crowded(&self) -> bool {
        self.taken[Lane::Reply as usize].1 > Lane::Reply.most()
    }

    /// Writes once, and removes the frames that are written.
    pub(super) fn write(
        &mut self,
        write: impl FnOnce(&[IoSlice<'_>]) -> io::Result<usize>,
    ) -> io::Result<()> {
        let first =
            self.frames.front().and_then(|it| it.0.as_ref().get(self.written..)).map(IoSlice::new);
        self.written += if self.frames.len() <= 1 {
            write(first.as_slice())?
        } else {
            let rest =
                self.frames.iter().take(AT_ONCE).skip(1).map(|it| IoSlice::new(it.0.as_ref()));
            write(&Vec::from_iter(first.into_iter().chain(rest)))?
        };
        while let Some((length, lane)) = self.frames.front().map(|it| (it.0.as_ref().len(), it.1))
            && length <= self.written
        {
            let (frames, bytes) = &mut self.taken[lane as usize];
            (*frames, *bytes, self.written) = (*frames - 1, *bytes - length, self.written - length);
            self.frames.pop_front();
        }
        Ok(())
    }
}
