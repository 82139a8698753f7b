//! Lets many sessions use one connection.
//!
//! A reply names only its group and the number of its request, and each session counts its requests from 1. So the connection puts a *tag* of its
//! own into the lower half of each number, and restores that half in the reply. The upper half has the marks of a request and the age of an answer.

use crate::wire::frame::{self, Error, HEAD, Kind};
use quorate::id::GroupId;
use std::collections::BTreeMap;

/// With which sessions a session shares its connection.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Sharing {
    /// With all. For commands that need a quorum.
    All,
    /// Never with another such session of its group. Answers to reads may be long, and a change without a quorum may need a new connection.
    OtherGroups,
}

/// A request that awaits its reply. The requests for [diagnostics](crate::wire::diagnostics) keep their numbers, and are answered in order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Pending {
    group: GroupId,
    name: u64,
    count: u64,
}

/// The pending requests of a connection, each with the receiver of its reply. A session must [forget](Self::forget) those that it gives up.
#[derive(Debug)]
pub struct Multiplexer<R> {
    pending: BTreeMap<Pending, (u32, R)>,
    count: u64,
}

const fn is_diagnostic(number: u64) -> bool {
    number >> 62 == 0b11
}

const fn name_of(number: u64) -> u64 {
    if is_diagnostic(number) { number } else { number as u32 as u64 }
}

const fn with_lower_half(number: u64, half: u32) -> u64 {
    number >> 32 << 32 | half as u64
}

/// A session has checked that only a command is long.
fn limit_of(kind: Kind) -> (Kind, usize) {
    (kind, kind.most().max(frame::MOST_LONG_REQUEST))
}

/// The number of a request or a reply, and the rest of its body.
fn parts(frame: &[u8], kind: Kind, group: GroupId) -> Result<(u64, &[u8]), Error> {
    postcard::take_from_bytes(frame::body_within(frame, limit_of(kind), group)?)
        .map_err(|_| Error::Malformed)
}

fn whole((number, rest): (u64, &[u8]), kind: Kind, group: GroupId) -> Result<Vec<u8>, Error> {
    let mut frame = Vec::with_capacity(rest.len() + 2 * HEAD);
    frame::begin(&mut frame);
    frame::append(&number, &mut frame)?;
    frame.extend_from_slice(rest);
    frame::finish_within(limit_of(kind), group, &mut frame).map(|()| frame)
}

impl<R> Default for Multiplexer<R> {
    fn default() -> Self {
        Self { pending: BTreeMap::new(), count: 0 }
    }
}

impl<R> Multiplexer<R> {
    /// Takes the first request out of a session's frames, and returns the frame to send for it.
    ///
    /// # Errors
    /// [`Error`] if these are no frames of requests to the group.
    pub fn request(
        &mut self,
        group: GroupId,
        frames: &mut &[u8],
        receiver: R,
    ) -> Result<(Pending, Vec<u8>), Error> {
        let length = frame::head_within(
            frames.first_chunk().ok_or(Error::Malformed)?,
            limit_of(Kind::Request),
            group,
        )?;
        let (own, rest) =
            parts(frames.split_off(..length).ok_or(Error::Malformed)?, Kind::Request, group)?;
        self.count += 1;
        let number = if is_diagnostic(own) { own } else { with_lower_half(own, self.count as u32) };
        let frame = whole((number, rest), Kind::Request, group)?;
        let pending = Pending { group, name: name_of(number), count: self.count };
        self.pending.insert(pending, (own as u32, receiver));
        Ok((pending, frame))
    }

    /// Returns the receiver of a reply and the frame for it, unless the request was given up.
    ///
    /// # Errors
    /// [`Error`] if this is no frame of a reply. Close the connection.
    pub fn reply(&mut self, group: GroupId, frame: &[u8]) -> Result<Option<(R, Vec<u8>)>, Error> {
        let (number, rest) = parts(frame, Kind::Reply, group)?;
        let named = |count| Pending { group, name: name_of(number), count };
        let first = self.pending.range(named(0)..=named(u64::MAX)).next().map(|it| *it.0);
        let Some((half, receiver)) = first.and_then(|it| self.pending.remove(&it)) else {
            return Ok(None);
        };
        Ok(Some((receiver, whole((with_lower_half(number, half), rest), Kind::Reply, group)?)))
    }

    /// Drops the reply to this request, if it still comes.
    pub fn forget(&mut self, request: Pending) {
        self.pending.remove(&request);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::degraded::{accepting, answered};
    use crate::wire::diagnostics::IDENTITY;
    use quorate::time::Span;

    const GROUP: GroupId = GroupId::new(3);

    fn send(it: &mut Multiplexer<char>, from: char, number: u64) -> (Pending, u64) {
        let frame = frame::encode(Kind::Request, GROUP, &number).unwrap();
        let (pending, frame) = it.request(GROUP, &mut &frame[..], from).unwrap();
        (pending, frame::value_of(&frame, Kind::Request, GROUP).unwrap())
    }

    fn reply(it: &mut Multiplexer<char>, number: u64) -> Option<(char, u64)> {
        let (to, frame) =
            it.reply(GROUP, &frame::encode(Kind::Reply, GROUP, &number).unwrap()).unwrap()?;
        Some((to, frame::value_of(&frame, Kind::Reply, GROUP).unwrap()))
    }

    #[test]
    fn sessions_with_equal_numbers_get_their_own_replies() {
        let it = &mut Multiplexer::default();
        let [a, b, c] = ['a', 'b', 'c'].map(|from| send(it, from, 7));
        it.forget(c.0);
        assert_eq!(
            [c, b, a, a].map(|sent| reply(it, sent.1)),
            [None, Some(('b', 7)), Some(('a', 7)), None]
        );
        assert!(it.pending.is_empty());
    }

    #[test]
    fn ages_and_diagnostics_pass_unchanged() {
        let (it, age) = (&mut Multiplexer::default(), Span::secs(5));
        let sent = send(it, 'a', accepting(9)).1;
        assert_eq!(reply(it, answered(sent, age)), Some(('a', answered(accepting(9), age))));
        let sent = ['b', 'c'].map(|from| send(it, from, IDENTITY).1);
        assert_eq!(
            sent.map(|number| reply(it, number)),
            [Some(('b', IDENTITY)), Some(('c', IDENTITY))]
        );
    }
}
