//! Serves all clients of a node in one thread: reads the requests that have arrived, and writes the replies that wait.
//!
//! Connections between members have threads of their own. So the members hear from a leader in time, however many requests
//! its clients send.

mod connection;
mod mailbox;

pub(crate) use connection::Newcomer;
pub(crate) use mailbox::{Letter, Mailbox};

use crate::accept::Events;
use crate::node::boxed;
use connection::Connection;
use mio::unix::SourceFd;
use mio::{Interest, Poll, Token, Waker};
use quorate::id::GroupId;
use quorate_host::connections::{ConnectionTable, Reason};
use quorate_host::logging::tell;
use quorate_host::service::Service;
use quorate_host::work::{AT_ONCE, Event};
use std::collections::{BTreeMap, VecDeque};
use std::io::{self, ErrorKind};
use std::mem;
use std::net::Shutdown;
use std::os::fd::AsRawFd as _;
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::{Duration, Instant};

/// The most bytes that are read from a connection at once.
const CHUNK: usize = 64 << 10;
/// How often the thread looks for clients that are idle, and for those that do not read.
const CHECK: Duration = Duration::from_secs(1);
/// How long a node that ends lets its clients read the replies that wait.
const FAREWELL: Duration = Duration::from_secs(1);
/// The token of the bell. Connections have their numbers, which are above zero.
const BELL: Token = Token(0);

/// The thread that serves the clients. When this is dropped, it writes the replies that wait, and ends.
pub(crate) struct Serving {
    mailbox: Arc<Mailbox>,
    thread: Option<JoinHandle<()>>,
}

impl Drop for Serving {
    fn drop(&mut self) {
        self.mailbox.put(Letter::End);
        self.mailbox.ring();
    }
}

impl Serving {
    /// Starts the thread.
    pub(crate) fn start<S: Service>(
        group: GroupId,
        door: Arc<ConnectionTable>,
        node: impl Events<S>,
    ) -> io::Result<Self> {
        let clients = Clients::new(group, door)?;
        let mailbox = Arc::clone(&clients.mailbox);
        let thread = thread::Builder::new().name("clients".to_owned());
        let thread = thread.spawn(boxed(move || clients.run(&node)))?;
        Ok(Self { mailbox, thread: Some(thread) })
    }

    /// Where other threads leave clients and replies.
    pub(crate) fn mailbox(&self) -> Arc<Mailbox> {
        Arc::clone(&self.mailbox)
    }

    /// Ends the thread, after the [table](ConnectionTable::close) of connections was closed.
    pub(crate) fn end(mut self) {
        let thread = self.thread.take();
        drop(self);
        let _ = thread.map(JoinHandle::join);
    }
}

/// The connections of all clients.
struct Clients {
    group: GroupId,
    door: Arc<ConnectionTable>,
    poll: Poll,
    polled: mio::Events,
    mailbox: Arc<Mailbox>,
    connections: BTreeMap<u64, Connection>,
    /// The connections that are read next. Each is in the queue once.
    reading: VecDeque<u64>,
    /// The connections on which something is to be written.
    writing: Vec<u64>,
    buffer: Vec<u8>,
    checked: Instant,
}

impl Drop for Clients {
    fn drop(&mut self) {
        self.mailbox.close();
    }
}

impl Clients {
    fn new(group: GroupId, door: Arc<ConnectionTable>) -> io::Result<Self> {
        let poll = Poll::new()?;
        let waker = Waker::new(poll.registry(), BELL)?;
        Ok(Self {
            group,
            door,
            poll,
            polled: mio::Events::with_capacity(1_024),
            mailbox: Arc::new(Mailbox::new(waker)),
            connections: BTreeMap::new(),
            reading: VecDeque::new(),
            writing: Vec::new(),
            buffer: vec![0; CHUNK],
            checked: Instant::now(),
        })
    }

    /// Serves the clients until the node has ended, and then writes the replies that still wait.
    fn run<S: Service>(mut self, node: &impl Events<S>) {
        let mut events = Vec::new();
        let mut until: Option<Instant> = None;
        loop {
            let left = until.map(|until| until.saturating_duration_since(Instant::now()));
            let is_over = left.is_some_and(|left| left.is_zero() || self.connections.is_empty());
            if is_over {
                return;
            }
            if let Err(error) = self.wait(left.unwrap_or(CHECK)) {
                return tell(format_args!(
                    "clients are no longer served, because this node cannot wait for them: {error}"
                ));
            }
            let mut goes_on = self.open_letters(&mut events);
            self.check();
            self.write();
            self.read(&mut events);
            goes_on &= events.is_empty() || node.put(events.drain(..));
            if !goes_on {
                until.get_or_insert_with(|| Instant::now() + FAREWELL);
            }
        }
    }

    /// Waits until a client can be served, the bell rings, or this time has passed.
    fn wait(&mut self, longest: Duration) -> io::Result<()> {
        let is_busy = !self.reading.is_empty() || !self.writing.is_empty();
        let has_letters = self.mailbox.begin_sleep();
        let longest = if is_busy || has_letters { Duration::ZERO } else { longest };
        let polled = self.poll.poll(&mut self.polled, Some(longest));
        match polled {
            Err(error) if error.kind() == ErrorKind::Interrupted => return Ok(()),
            polled => polled?,
        }
        for event in &self.polled {
            let number = u64::try_from(event.token().0).unwrap_or(u64::MAX);
            let Some(connection) = self.connections.get_mut(&number) else { continue };
            if event.is_writable() && connection.is_stuck() {
                self.writing.push(number);
            }
            let is_shut = event.is_read_closed() || event.is_error();
            if event.is_readable() || is_shut {
                connection.wake(is_shut);
                queue(&mut self.reading, number, connection);
            }
        }
        Ok(())
    }

    /// Returns `false` if the node has ended.
    fn open_letters<S: Service>(&mut self, events: &mut Vec<Event<S>>) -> bool {
        let mut goes_on = true;
        for letter in self.mailbox.take() {
            match letter {
                Letter::Serve(newcomer) => events.extend(self.admit(*newcomer)),
                Letter::Reply(number, reply) => self.add(number, reply),
                Letter::End => goes_on = false,
            }
        }
        goes_on
    }

    fn admit<S: Service>(&mut self, newcomer: Newcomer) -> Option<Event<S>> {
        let number = newcomer.visit.number;
        let socket = newcomer.socket.tcp().as_raw_fd();
        let token = Token(usize::try_from(number).unwrap_or(usize::MAX));
        let both = Interest::READABLE | Interest::WRITABLE;
        if let Err(error) = self.poll.registry().register(&mut SourceFd(&socket), token, both) {
            self.door.count(Reason::Full);
            tell(format_args!("a connection is closed, because it cannot be served: {error}"));
            return None;
        }
        let mut connection = Connection::new(newcomer);
        queue(&mut self.reading, number, &mut connection);
        self.connections.insert(number, connection);
        let mailbox = Arc::clone(&self.mailbox);
        let put = move |reply| {
            mailbox.put(Letter::Reply(number, reply));
            true // If too many wait, the connection is closed when they are counted.
        };
        Some(Event::Opened(number, Box::new(put)))
    }

    /// Adds a reply to those that wait for a client. One that has gone needs none.
    fn add(&mut self, number: u64, reply: Vec<u8>) {
        if self.connections.get(&number).is_some_and(|it| it.is_full() && it.wants_write()) {
            self.write_one(number);
        }
        let Some(connection) = self.connections.get_mut(&number) else { return };
        if connection.is_full() {
            self.door.count(Reason::Slow);
            return self.fail(number);
        }
        let had_work = connection.wants_write();
        connection.add(reply);
        if !had_work && connection.wants_write() {
            self.writing.push(number);
        }
    }

    /// Reads the requests that have arrived, but not more than the node handles at once.
    fn read<S: Service>(&mut self, events: &mut Vec<Event<S>>) {
        for _ in 0..self.reading.len() {
            if events.len() >= AT_ONCE {
                return;
            }
            let next = self.reading.pop_front();
            next.into_iter().for_each(|number| self.read_one(number, events));
        }
    }

    fn read_one<S: Service>(&mut self, number: u64, events: &mut Vec<Event<S>>) {
        let Some(connection) = self.connections.get_mut(&number) else { return };
        connection.is_queued = false;
        if connection.is_ending {
            return;
        }
        let read = connection.read(self.group, &mut self.buffer, events);
        if connection.wants_write() {
            self.writing.push(number);
        }
        match read {
            Ok(true) => queue(&mut self.reading, number, connection),
            Ok(false) => {}
            Err(error) => {
                if self.door.count_error(number, &error) {
                    let from = connection.client.from;
                    tell(format_args!("connection from {from} dropped: {error}"));
                }
                events.push(Event::Closed(number));
                connection.is_ending = true;
                if connection.has_written_all() {
                    self.remove(number);
                }
            }
        }
    }

    /// Writes the replies that wait. Those for one client are written together.
    fn write(&mut self) {
        mem::take(&mut self.writing).into_iter().for_each(|number| self.write_one(number));
    }

    fn write_one(&mut self, number: u64) {
        let Some(connection) = self.connections.get_mut(&number) else { return };
        if connection.write().is_err() {
            self.fail(number);
        } else if connection.is_ending && connection.has_written_all() {
            self.remove(number);
        }
    }

    /// Closes a connection without writing the replies that wait.
    fn fail(&mut self, number: u64) {
        let Some(connection) = self.connections.get_mut(&number) else { return };
        connection.shut();
        if connection.is_ending {
            self.remove(number);
        } else {
            queue(&mut self.reading, number, connection); // The node learns that the client has gone.
        }
    }

    /// Closes the connections of clients that are idle, and of those that do not read.
    fn check(&mut self) {
        let now = Instant::now();
        if now.saturating_duration_since(self.checked) < CHECK {
            return;
        }
        self.checked = now;
        let is_late = |it: &Connection| it.is_slow(now) || it.is_idle(now);
        let late = self.connections.iter().filter(|(_, connection)| is_late(connection));
        for (number, is_slow) in late.map(|(it, late)| (*it, late.is_slow(now))).collect::<Vec<_>>()
        {
            if is_slow {
                self.door.count(Reason::Slow);
            }
            self.fail(number);
        }
    }

    fn remove(&mut self, number: u64) {
        if let Some(connection) = self.connections.remove(&number) {
            let tcp = connection.client.socket.tcp();
            let _ = self.poll.registry().deregister(&mut SourceFd(&tcp.as_raw_fd()));
            // The table of connections may still have the socket, to close it.
            let _ = tcp.shutdown(Shutdown::Both);
        }
    }
}

/// Adds a client to those that are read next, unless it is among them.
fn queue(reading: &mut VecDeque<u64>, number: u64, connection: &mut Connection) {
    if !mem::replace(&mut connection.is_queued, true) {
        reading.push_back(number);
    }
}
