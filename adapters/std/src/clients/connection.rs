//! The connection of one client: the bytes that have arrived, and the replies that wait to be written.

use crate::stream::Socket;
use quorate::id::GroupId;
use quorate_host::connections::Visit;
use quorate_host::group::raft::driver;
use quorate_host::server::{HANDSHAKE, IDLE, REPLIES};
use quorate_host::service::Service;
use quorate_host::tls::Role;
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::inbox::Inbox;
use quorate_host::work::Event;
use std::collections::VecDeque;
use std::io::{self, ErrorKind};
use std::net::{Shutdown, SocketAddr};
use std::time::Instant;

/// The most requests of one client that are taken before it is the next one's turn.
const QUANTUM: usize = 64;

/// A client that was accepted.
pub(crate) struct Newcomer {
    pub(crate) socket: Socket,
    /// The bytes that have arrived after the first frame.
    pub(crate) rest: Vec<u8>,
    /// What it may do.
    pub(crate) role: Option<Role>,
    pub(crate) from: SocketAddr,
    pub(crate) visit: Visit,
}

/// The connection of a client.
pub(super) struct Connection {
    pub(super) client: Newcomer,
    inbox: Inbox,
    /// Whether the socket may have more bytes.
    is_readable: bool,
    /// Whether the socket has an end, which is still to be read.
    is_shut: bool,
    /// Whether this node has closed it.
    is_closed: bool,
    /// Whether it is in the queue of those that are read next.
    pub(super) is_queued: bool,
    /// Whether nothing more is read: the connection is closed once all replies are written.
    pub(super) is_ending: bool,
    /// When the last bytes arrived.
    heard: Instant,
    unwritten: VecDeque<Vec<u8>>,
    /// Since when the client has taken nothing, if something waits for it.
    stuck: Option<Instant>,
}

impl Connection {
    pub(super) fn new(mut client: Newcomer) -> Self {
        let mut inbox = Inbox::default();
        inbox.room().append(&mut client.rest);
        Self {
            client,
            inbox,
            is_readable: true,
            is_shut: false,
            is_closed: false,
            is_queued: false,
            is_ending: false,
            heard: Instant::now(),
            unwritten: VecDeque::new(),
            stuck: None,
        }
    }

    /// Notes that bytes have arrived, or that the client has closed the connection.
    pub(super) const fn wake(&mut self, is_shut: bool) {
        self.is_readable = true;
        self.is_shut |= is_shut;
    }

    /// Takes the requests that have arrived, but not more than a share. Returns whether there may be more.
    pub(super) fn read<S: Service>(
        &mut self,
        group: GroupId,
        buffer: &mut [u8],
        events: &mut Vec<Event<S>>,
    ) -> Result<bool, frame::Error> {
        if self.is_closed {
            return Err(frame::Error::Closed);
        }
        for _ in 0..QUANTUM {
            while !self.take(group, events)? {
                if !self.is_readable {
                    return Ok(false);
                }
                match self.client.socket.read(buffer) {
                    Ok(0) => return Err(frame::Error::Closed),
                    Ok(count) => {
                        let may_have_more = self.client.socket.may_have_more(count, buffer.len());
                        self.is_readable = self.is_shut || may_have_more;
                        self.heard = Instant::now();
                        self.inbox.room().extend_from_slice(buffer.get(..count).unwrap_or(&[]));
                    }
                    Err(error) if error.kind() == ErrorKind::WouldBlock => self.is_readable = false,
                    Err(error) if error.kind() == ErrorKind::Interrupted => {}
                    Err(error) => return Err(error.into()),
                }
            }
        }
        Ok(true)
    }

    /// Takes one request. Returns `false` if none has arrived completely.
    fn take<S: Service>(
        &mut self,
        group: GroupId,
        events: &mut Vec<Event<S>>,
    ) -> Result<bool, frame::Error> {
        let Some(request) = self.inbox.take(Kind::Request, group)? else { return Ok(false) };
        if let Some(refusal) = Role::refuse::<S>(self.client.role, group, &request) {
            if self.is_full() {
                return Err(frame::Error::Closed); // The client does not read its replies.
            }
            self.unwritten.push_back(refusal);
        } else {
            let number = self.client.visit.number;
            events.push(Event::Driver(driver::Event::Request(number, request)));
        }
        Ok(true)
    }

    /// Whether as many replies wait as may.
    pub(super) fn is_full(&self) -> bool {
        self.unwritten.len() >= REPLIES
    }

    pub(super) fn add(&mut self, reply: Vec<u8>) {
        self.unwritten.push_back(reply);
    }

    /// Whether something can probably be written now.
    pub(super) fn wants_write(&self) -> bool {
        self.stuck.is_none() && (!self.unwritten.is_empty() || self.client.socket.wants_write())
    }

    pub(super) fn has_written_all(&self) -> bool {
        self.unwritten.is_empty() && self.stuck.is_none()
    }

    pub(super) const fn is_stuck(&self) -> bool {
        self.stuck.is_some()
    }

    /// Writes as much as the client takes now.
    pub(super) fn write(&mut self) -> io::Result<()> {
        let is_done = self.client.socket.write(&mut self.unwritten)?;
        self.stuck = (!is_done).then(Instant::now);
        Ok(())
    }

    /// Whether the client has not read the replies that wait for too long.
    pub(super) fn is_slow(&self, now: Instant) -> bool {
        self.stuck.is_some_and(|since| now.saturating_duration_since(since) >= HANDSHAKE)
    }

    /// Whether the client has sent nothing for so long that its machine may have lost power.
    pub(super) fn is_idle(&self, now: Instant) -> bool {
        now.saturating_duration_since(self.heard) >= IDLE
    }

    /// Closes the connection without writing the replies that wait. The next read fails.
    pub(super) fn shut(&mut self) {
        let _ = self.client.socket.tcp().shutdown(Shutdown::Both);
        self.unwritten.clear();
        (self.stuck, self.is_closed) = (None, true);
    }
}
