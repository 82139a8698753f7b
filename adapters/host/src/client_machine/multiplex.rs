//! Lets many sessions use one connection.
//!
//! A reply names only its group and the number of its request, and each session counts its requests from 1. So the connection puts a *tag* of its
//! own into the lower half of each number, and restores that half in the reply. The upper half has the marks of a request and the age of an answer.

use crate::wire::frame::{self, Error, Kind};
use quorate::id::GroupId;
use std::collections::BTreeMap;

/// A request that awaits its reply. The requests for [diagnostics](crate::wire::diagnostics) keep their numbers, and are answered in order.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct Pending {
    name: u64,
    group: GroupId,
    count: u64,
}

/// A reply whose body is not decoded yet.
#[derive(Clone, Copy)]
pub(super) struct Reply<'a> {
    /// The request, if the connection is shared.
    pub(super) to: Option<Pending>,
    /// The number that the session has given it.
    pub(super) number: u64,
    pub(super) body: &'a [u8],
}

impl<'a> Reply<'a> {
    /// Reads the body of a frame.
    pub(super) fn read(frame: &'a [u8]) -> Result<Self, Error> {
        let (number, body) = postcard::take_from_bytes(frame).map_err(|_| Error::Malformed)?;
        Ok(Self { to: None, number, body })
    }
}

struct Awaiting<R> {
    lower_half: u32,
    receiver: R,
}

/// The pending requests of a connection, each with the receiver of its reply. A session must [forget](Self::forget) those that it gives up.
pub(super) struct Multiplexer<R> {
    pending: BTreeMap<Pending, Awaiting<R>>,
    count: u64,
    frame: Vec<u8>,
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

impl<R> Multiplexer<R> {
    pub(super) const fn new() -> Self {
        Self { pending: BTreeMap::new(), count: 0, frame: Vec::new() }
    }

    /// Appends the frame to send for the body of a session's request.
    pub(super) fn request(
        &mut self,
        group: GroupId,
        body: &[u8],
        receiver: R,
        out: &mut Vec<u8>,
    ) -> Result<Pending, Error> {
        let Reply { number: own, body: rest, .. } = Reply::read(body)?;
        self.count += 1;
        let number = if is_diagnostic(own) { own } else { with_lower_half(own, self.count as u32) };
        frame::begin(&mut self.frame);
        frame::append(&number, &mut self.frame)?;
        self.frame.extend_from_slice(rest);
        // The session has checked that only a command is long.
        frame::finish_within((Kind::Request, frame::MOST_LONG_REQUEST), group, &mut self.frame)?;
        out.extend_from_slice(&self.frame);
        self.frame.clear();
        self.frame.shrink_to(frame::MOST_REQUEST);
        let pending = Pending { name: name_of(number), group, count: self.count };
        self.pending.insert(pending, Awaiting { lower_half: own as u32, receiver });
        Ok(pending)
    }

    /// Returns the receiver of a reply, and the reply with its own number, unless the request was given up.
    pub(super) fn reply<'a>(&mut self, group: GroupId, reply: Reply<'a>) -> Option<(R, Reply<'a>)> {
        let named = |count| Pending { name: name_of(reply.number), group, count };
        let first = *self.pending.range(named(0)..=named(u64::MAX)).next()?.0;
        let Awaiting { lower_half, receiver } = self.pending.remove(&first)?;
        let number = with_lower_half(reply.number, lower_half);
        Some((receiver, Reply { to: Some(first), number, body: reply.body }))
    }

    /// Drops the reply to this request, if it still comes.
    pub(super) fn forget(&mut self, request: Pending) {
        self.pending.remove(&request);
    }

    /// The same for all requests of some receivers.
    pub(super) fn forget_all(&mut self, is_gone: impl Fn(&R) -> bool) {
        self.pending.retain(|_, it| !is_gone(&it.receiver));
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
        let mut frame = Vec::new();
        let pending = it.request(GROUP, &frame::bytes_of(&number), from, &mut frame).unwrap();
        (pending, frame::value_of(&frame, Kind::Request, GROUP).unwrap())
    }

    fn reply(it: &mut Multiplexer<char>, number: u64) -> Option<(char, u64)> {
        let (to, reply) = it.reply(GROUP, Reply { to: None, number, body: &[] })?;
        Some((to, reply.number))
    }

    #[test]
    fn sessions_with_equal_numbers_get_their_own_replies() {
        let it = &mut Multiplexer::new();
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
        let (it, age) = (&mut Multiplexer::new(), Span::secs(5));
        let sent = send(it, 'a', accepting(9)).1;
        assert_eq!(reply(it, answered(sent, age)), Some(('a', answered(accepting(9), age))));
        let sent = ['b', 'c'].map(|from| send(it, from, IDENTITY).1);
        assert_eq!(
            sent.map(|number| reply(it, number)),
            [Some(('b', IDENTITY)), Some(('c', IDENTITY))]
        );
    }
}
