//! Lets many sessions use one connection.
//!
//! A reply names only its group and the number of its request, and each session counts its requests from 1. So the connection puts a *tag* of its
//! own into the lower half of each number, and restores that half in the reply. The upper half has the marks of a request and the age of an answer.

use crate::wire::frame::{self, Error, Kind};
use quorate::id::GroupId;
use std::collections::BTreeSet;
use std::{iter, mem};

/// A connection begins with so many places for requests.
const FEW: usize = 8;
/// It frees more places than these when no request is pending.
const MANY: usize = 4_096;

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
    request: Pending,
    lower_half: u32,
    receiver: R,
}

/// The pending requests of a connection, each with the receiver of its reply. A session must [forget](Self::forget) those that it gives up.
pub(super) struct Multiplexer<R> {
    /// The place of a request is its count modulo the length. That is a power of two, and at least twice the number of requests.
    places: Vec<Option<Awaiting<R>>>,
    len: usize,
    diagnostics: BTreeSet<Pending>,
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
        let diagnostics = BTreeSet::new();
        Self { places: Vec::new(), len: 0, diagnostics, count: 0, frame: Vec::new() }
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
        let count = self.next_count();
        let number = if is_diagnostic(own) { own } else { with_lower_half(own, count as u32) };
        frame::begin(&mut self.frame);
        frame::append(&number, &mut self.frame)?;
        self.frame.extend_from_slice(rest);
        // The session has checked that only a command is long.
        frame::finish_within((Kind::Request, frame::MOST_LONG_REQUEST), group, &mut self.frame)?;
        out.extend_from_slice(&self.frame);
        self.frame.clear();
        self.frame.shrink_to(frame::MOST_REQUEST);
        let request = Pending { name: name_of(number), group, count };
        self.diagnostics.extend(is_diagnostic(own).then_some(request));
        self.put(Awaiting { request, lower_half: own as u32, receiver });
        self.len += 1;
        Ok(request)
    }

    /// The next count whose place is free.
    fn next_count(&mut self) -> u64 {
        if 2 * self.len >= self.places.len() {
            let length = FEW.max(2 * self.places.len());
            let doubled = iter::repeat_with(|| None).take(length).collect();
            mem::replace(&mut self.places, doubled)
                .into_iter()
                .flatten()
                .for_each(|it| self.put(it));
        }
        loop {
            self.count += 1;
            if self.places[self.place_of(self.count)].is_none() {
                return self.count;
            }
        }
    }

    const fn place_of(&self, count: u64) -> usize {
        count as usize & self.places.len().wrapping_sub(1)
    }

    fn put(&mut self, awaiting: Awaiting<R>) {
        let place = self.place_of(awaiting.request.count);
        self.places[place] = Some(awaiting);
    }

    /// Removes the request at the place of this count, if it is the one that is meant.
    fn take(&mut self, count: u64, is_meant: impl Fn(Pending) -> bool) -> Option<Awaiting<R>> {
        let place = self.place_of(count);
        let taken = self.places.get_mut(place)?.take_if(|it| is_meant(it.request))?;
        self.diagnostics.remove(&taken.request);
        self.len -= 1;
        if self.len == 0 && self.places.len() > MANY {
            self.places = Vec::new();
        }
        Some(taken)
    }

    /// Returns the receiver of a reply, and the reply with its own number, unless the request was given up.
    pub(super) fn reply<'a>(&mut self, group: GroupId, reply: Reply<'a>) -> Option<(R, Reply<'a>)> {
        let name = name_of(reply.number);
        let count = if is_diagnostic(name) {
            let named = |count| Pending { name, group, count };
            self.diagnostics.range(named(0)..=named(u64::MAX)).next()?.count
        } else {
            name
        };
        let awaiting = self.take(count, |it| it.name == name && it.group == group)?;
        let number = with_lower_half(reply.number, awaiting.lower_half);
        Some((awaiting.receiver, Reply { to: Some(awaiting.request), number, body: reply.body }))
    }

    /// Drops the reply to this request, if it still comes.
    pub(super) fn forget(&mut self, request: Pending) {
        self.take(request.count, |it| it == request);
    }

    /// The same for all requests of some receivers.
    pub(super) fn forget_all(&mut self, is_gone: impl Fn(&R) -> bool) {
        let gone = self.places.iter().flatten().filter(|it| is_gone(&it.receiver));
        Vec::from_iter(gone.map(|it| it.request)).into_iter().for_each(|it| self.forget(it));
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
        assert_eq!(it.len, 0);
    }

    #[test]
    fn a_request_keeps_its_place_while_thousands_pass_it() {
        let it = &mut Multiplexer::new();
        let slow = send(it, 'a', 1);
        let given_up = send(it, 'b', 1);
        it.forget(given_up.0);
        for burst in [1, FEW, FEW, 3, MANY, MANY] {
            let sent = Vec::from_iter((0..burst as u64).map(|own| (own, send(it, 'c', own).1)));
            assert_eq!(reply(it, given_up.1), None);
            it.forget(given_up.0);
            sent.iter().for_each(|&(own, number)| assert_eq!(reply(it, number), Some(('c', own))));
        }
        assert_eq!(reply(it, slow.1), Some(('a', 1)));
        assert!(it.places.is_empty());
        assert_eq!(reply(it, slow.1), None);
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
