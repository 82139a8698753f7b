//! The bytes that have arrived and are not passed on yet.

use crate::wire::frame::{self, Error, Frames, Kind};
use quorate::id::GroupId;
use std::io;

/// The first length of the buffer. It doubles whenever a read fills it, so it grows as bytes arrive, and not by what a header claims.
const FIRST: usize = 2 << 10;
/// It grows beyond this only for a frame that does not fit.
const USUAL: usize = 128 << 10;
/// A longer buffer is freed once it is empty.
const KEPT: usize = 4 << 20;
/// The most frames of one peer in one step.
const SHARE: usize = 64;
/// The same for a client of a cluster, whose one connection serves all groups. These take turns anyway.
const SHARE_OF_ALL_GROUPS: usize = 1_024;

#[derive(Default)]
pub(super) struct Inbox {
    buffer: Vec<u8>,
    /// Where the bytes that are not passed on begin, and where they end.
    from: usize,
    to: usize,
    /// The length of the first frame's body, if that is a long request which the server has admitted. Otherwise zero.
    pub(super) admitted: usize,
}

/// The length and the group of the first frame in these bytes, if it is whole. Its header is checked as soon as it is there.
#[inline]
fn first(
    bytes: &[u8],
    kind: (Kind, usize),
    group: Option<GroupId>,
) -> Result<Option<(usize, GroupId)>, Error> {
    let Some(head) = bytes.first_chunk() else { return Ok(None) };
    let group = group.unwrap_or(frame::group_in(head));
    let length = frame::head_within(head, kind, group)?;
    Ok((length <= bytes.len()).then_some((length, group)))
}

impl Inbox {
    pub(super) fn unread(&self) -> &[u8] {
        self.buffer.get(self.from..self.to).unwrap_or_default()
    }

    pub(super) const fn clear(&mut self) {
        (self.from, self.to) = (0, 0);
    }

    #[inline]
    pub(super) fn has_frame(&self, kind: Kind, group: Option<GroupId>) -> Result<bool, Error> {
        first(self.unread(), (kind, kind.most().max(self.admitted)), group).map(|it| it.is_some())
    }

    /// Removes one hello, one long request, or a share of other frames. An invalid frame is reported once those before it are taken.
    pub(super) fn take(&mut self, kind: Kind, group: Option<GroupId>) -> Result<Frames, Error> {
        let (unread, mut taken) = (self.unread(), 0);
        let count = match (kind, group) {
            _ if kind == Kind::Hello || self.admitted > 0 => 1,
            (Kind::Request, None) => SHARE_OF_ALL_GROUPS,
            _ => SHARE,
        };
        let kind = (kind, kind.most().max(self.admitted));
        for _ in 0..count {
            let rest = unread.get(taken..).unwrap_or_default();
            let checked = first(rest, kind, group).and_then(|whole| {
                let Some((length, group)) = whole else { return Ok(None) };
                frame::body_within(rest.get(..length).unwrap_or_default(), kind, group)
                    .map(|_| Some(length))
            });
            match checked {
                Ok(Some(length)) => taken += length,
                Err(error) if taken == 0 => return Err(error),
                Ok(None) | Err(_) => break,
            }
        }
        let frames = Frames(unread.get(..taken).unwrap_or_default().to_vec());
        self.from += taken;
        if self.admitted > 0 {
            // Its room goes to another connection.
            let buffer = self.unread().to_vec();
            *self = Self { from: 0, to: buffer.len(), buffer, admitted: 0 };
        } else if self.from == self.to && self.buffer.len() > KEPT {
            *self = Self::default();
        }
        Ok(frames)
    }

    /// Reads once. The end of the stream is an error.
    #[inline]
    pub(super) fn fill(
        &mut self,
        read: impl FnOnce(&mut [u8]) -> io::Result<usize>,
    ) -> io::Result<()> {
        let was_full = self.to == self.buffer.len();
        if self.from == self.to {
            self.clear();
        } else if self.from > 0 {
            self.buffer.copy_within(self.from..self.to, 0);
            (self.from, self.to) = (0, self.to - self.from);
        }
        if self.to == self.buffer.len() || was_full && self.buffer.len() < USUAL {
            let most =
                if self.admitted > 0 { USUAL.max(self.admitted + FIRST) } else { usize::MAX };
            let length = (2 * self.buffer.len()).min(most).max(FIRST);
            self.buffer.reserve_exact(length.saturating_sub(self.buffer.len()));
            self.buffer.resize(length, 0);
        }
        match read(self.buffer.get_mut(self.to..).unwrap_or_default())? {
            0 => return Err(io::ErrorKind::UnexpectedEof.into()),
            count => self.to += count,
        }
        Ok(())
    }
}
