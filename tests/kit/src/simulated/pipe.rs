//! A connection in memory.

use quorate::id::GroupId;
use quorate_host::wire::frame::{self, Kind};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::cell::RefCell;
use std::collections::VecDeque;
use std::io::{self, ErrorKind, Read, Write};
use std::rc::{Rc, Weak};

/// The bytes that a socket takes before they are sent. Linux lets its buffer grow to this size.
const SOCKET: usize = 4 << 20;

/// One direction.
#[derive(Default)]
struct Way {
    bytes: VecDeque<u8>,
    /// On a slow way: the bytes that arrive in each of the next milliseconds.
    travelling: VecDeque<Vec<u8>>,
    /// On a way over [`Links`](super::Links): the bytes that wait in the socket, and those that are sent, with the time of their arrival.
    waiting: Option<VecDeque<u8>>,
    sent: VecDeque<(u64, Vec<u8>)>,
    /// Whether the last write has filled the socket.
    is_full: bool,
    /// How many more bytes it takes. `None`: any number.
    room: Option<usize>,
    is_shut: bool,
    /// What the next read fails with, and the next write.
    read_error: Option<ErrorKind>,
    write_error: Option<ErrorKind>,
}

/// The way of a connection over a link.
pub(super) struct Route(Weak<RefCell<Way>>);

impl Route {
    pub(super) fn is_open(&self) -> bool {
        self.0.strong_count() > 0
    }

    pub(super) fn has_waiting(&self) -> bool {
        self.0.upgrade().is_some_and(|it| it.borrow().waiting.iter().any(|it| !it.is_empty()))
    }

    /// Sends at most so many bytes, and returns their number.
    pub(super) fn send(&self, most: usize, arrival: u64) -> usize {
        let way = self.0.upgrade().unwrap();
        let way = &mut *way.borrow_mut();
        let waiting = way.waiting.as_mut().unwrap();
        let mut bytes = vec![0; most.min(waiting.len())];
        waiting.read_exact(&mut bytes).unwrap();
        let count = bytes.len();
        way.sent.push_back((arrival, bytes));
        count
    }

    pub(super) fn deliver(&self, now: u64) {
        let way = self.0.upgrade().unwrap();
        let way = &mut *way.borrow_mut();
        while way.sent.front().is_some_and(|it| it.0 <= now) {
            way.bytes.extend(&way.sent.pop_front().unwrap().1);
        }
    }
}

/// One end, which never blocks. Dropping it closes the connection.
pub struct End {
    incoming: Rc<RefCell<Way>>,
    outgoing: Rc<RefCell<Way>>,
    /// How many bytes this end has read and written.
    pub moved: usize,
    /// How often it has written.
    pub writes: usize,
    /// Whether the stream at this end has found nothing to do.
    pub is_idle: bool,
    /// What changes each frame that is written, and the bytes that are no whole frame yet.
    rewrite: Option<(Rewrite, VecDeque<u8>)>,
}

type Rewrite = Box<dyn Fn(Vec<u8>) -> Vec<u8>>;

fn take_frame(bytes: &mut VecDeque<u8>) -> Option<Vec<u8>> {
    let length = u32::from_le_bytes(*bytes.make_contiguous().first_chunk()?) as usize + 20;
    (length <= bytes.len()).then(|| bytes.drain(..length).collect())
}

pub(super) fn pipe() -> (End, End) {
    let one = Rc::<RefCell<Way>>::default();
    let other = Rc::<RefCell<Way>>::default();
    let end = |incoming, outgoing| End {
        incoming,
        outgoing,
        moved: 0,
        writes: 0,
        is_idle: false,
        rewrite: None,
    };
    (end(Rc::clone(&one), Rc::clone(&other)), end(other, one))
}

impl End {
    /// Whether the other end is dropped.
    pub fn is_closed(&self) -> bool {
        Rc::strong_count(&self.incoming) == 1
    }

    /// Whether a read would block, and a write would take all bytes.
    pub fn is_calm(&self) -> bool {
        let incoming = self.incoming.borrow();
        let outgoing = self.outgoing.borrow();
        let has_news =
            !incoming.bytes.is_empty() || incoming.is_shut || incoming.read_error.is_some();
        let takes_all =
            outgoing.room.is_none() && outgoing.write_error.is_none() && !outgoing.is_full;
        !has_news && !self.is_closed() && takes_all
    }

    /// Makes the bytes wait for a link: those that this end writes, and those that it reads.
    pub(super) fn routes(&self) -> [Route; 2] {
        [&self.outgoing, &self.incoming].map(|it| {
            it.borrow_mut().waiting = Some(VecDeque::new());
            Route(Rc::downgrade(it))
        })
    }

    /// Lets bytes take so many milliseconds in each direction.
    pub fn delay(&self, millis: usize) {
        [&self.incoming, &self.outgoing]
            .iter()
            .for_each(|it| it.borrow_mut().travelling.resize(millis, Vec::new()));
    }

    /// Changes each frame that this end writes.
    pub fn rewrite_with(&mut self, rewrite: impl Fn(Vec<u8>) -> Vec<u8> + 'static) {
        self.rewrite = Some((Box::new(rewrite), VecDeque::new()));
    }

    /// A millisecond has passed.
    pub fn tick(&self) {
        let way = &mut *self.incoming.borrow_mut();
        if let Some(arrived) = way.travelling.pop_front() {
            way.bytes.extend(arrived);
            way.travelling.push_back(Vec::new());
        }
    }

    /// Sends nothing more, and still reads.
    pub fn shut(&self) {
        self.outgoing.borrow_mut().is_shut = true;
    }

    /// Lets the other end write only so many more bytes.
    pub fn allow(&self, room: Option<usize>) {
        self.incoming.borrow_mut().room = room;
    }

    /// Makes the next read of the other end fail.
    pub fn fail_read(&self, error: ErrorKind) {
        self.outgoing.borrow_mut().read_error = Some(error);
    }

    /// Makes the next write of the other end fail. With `WriteZero` it succeeds, and takes no byte.
    pub fn fail_write(&self, error: ErrorKind) {
        self.incoming.borrow_mut().write_error = Some(error);
    }

    /// How many of the bytes that were sent the other end has not read.
    pub fn unread(&self) -> usize {
        self.outgoing.borrow().bytes.len()
    }

    pub fn put(&self, bytes: &[u8]) {
        self.outgoing.borrow_mut().bytes.extend(bytes);
    }

    pub fn send(&self, kind: Kind, group: GroupId, value: &impl Serialize) {
        self.put(&frame::encode(kind, group, value).unwrap());
    }

    /// Takes all bytes that have arrived.
    pub fn arrived(&self) -> Vec<u8> {
        std::mem::take(&mut self.incoming.borrow_mut().bytes).into()
    }

    /// Takes the next frame, if it is whole.
    pub fn frame(&self) -> Option<Vec<u8>> {
        take_frame(&mut self.incoming.borrow_mut().bytes)
    }

    /// Takes the next frame, which must have such a value.
    #[track_caller]
    pub fn take<T: DeserializeOwned>(&self, kind: Kind, group: GroupId) -> T {
        frame::value_of(&self.frame().expect("a frame has arrived"), kind, group).unwrap()
    }

    /// Removes the frames that have arrived and contain these bytes.
    pub fn lose(&self, part: &[u8]) {
        let frames = std::iter::from_fn(|| self.frame());
        let kept = frames.filter(|it| it.windows(part.len()).all(|it| it != part));
        let kept = [kept.flatten().collect(), self.arrived()].concat();
        self.incoming.borrow_mut().bytes = kept.into();
    }

    /// Takes all whole frames, and counts them.
    pub fn count(&self) -> usize {
        std::iter::from_fn(|| self.frame()).count()
    }
}

impl Read for End {
    fn read(&mut self, to: &mut [u8]) -> io::Result<usize> {
        let mut way = self.incoming.borrow_mut();
        if let Some(error) = way.read_error.take() {
            return Err(error.into());
        } else if way.bytes.is_empty() && !way.is_shut && !self.is_closed() {
            return Err(ErrorKind::WouldBlock.into());
        }
        way.bytes.read(to).inspect(|count| self.moved += count)
    }
}

impl Write for End {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let way = &mut *self.outgoing.borrow_mut();
        let free = way.waiting.as_ref().map(|it| SOCKET.saturating_sub(it.len()));
        way.is_full = free.is_some_and(|it| it < bytes.len());
        let count = way.room.or(free).map_or(bytes.len(), |room| room.min(bytes.len()));
        if let Some(error) = way.write_error.take() {
            return if error == ErrorKind::WriteZero { Ok(0) } else { Err(error.into()) };
        } else if self.is_closed() {
            return Err(ErrorKind::BrokenPipe.into());
        } else if count == 0 {
            return Err(ErrorKind::WouldBlock.into());
        }
        way.room = way.room.map(|room| room - count);
        let rewritten = self.rewrite.as_mut().map(|(rewrite, begun)| {
            begun.extend(&bytes[..count]);
            Vec::from_iter(std::iter::from_fn(|| take_frame(begun)).flat_map(rewrite))
        });
        let bytes = rewritten.as_deref().unwrap_or(&bytes[..count]);
        match way.travelling.back_mut() {
            Some(last) => last.extend(bytes),
            None => way.waiting.as_mut().unwrap_or(&mut way.bytes).extend(bytes),
        }
        self.moved += count;
        self.writes += 1;
        Ok(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
