//! One connection of a [`Server`](crate::server::Server): turns the bytes of a socket into checked frames, and frames into bytes.
//!
//! TLS and checksums are here, outside the step. So the server stays deterministic, which TLS is not. A stream has no rule and no
//! timeout: it reads what the server expects, writes what the server sends, and reports the rest.

mod inbox;
mod outbox;
mod security;
#[cfg(test)]
mod tests;

use crate::server::io::{Happened, Report, Told};
use crate::server::{ConnectionId, Dial, Input, Listener, Order};
use crate::wire::frame::{self, Kind};
use crate::wire::socket::break_when_cut;
use inbox::Inbox;
use outbox::Outbox;
use quorate::id::GroupId;
use security::Security;
use socket2::SockRef;
use std::fmt;
use std::io::{self, ErrorKind, Read, Write};
use std::net::SocketAddr;
use std::os::fd::AsFd;

/// How an alert of TLS begins. A node that demands TLS sends one when it receives a frame.
const ALERT: [u8; 2] = [0x15, 3];

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Phase {
    /// The runtime still opens the connection.
    Connects,
    Open,
    /// Nothing more is read. The server decides what is still written.
    Ended,
    /// It ends when all is written.
    Closes,
    Aborts,
    Over,
}

/// The state of one connection. The runtime keeps it beside the socket, which must not block.
///
/// Call [`exchange`](Self::exchange) whenever the socket is ready, and after [`obey`](Self::obey). Close the socket once the stream
/// [is over](Self::is_over).
pub struct Stream {
    id: ConnectionId,
    phase: Phase,
    security: Security,
    /// `None` while the server wants nothing. So a stranger cannot make the node buffer more than a hello.
    expected: Option<(Kind, Option<GroupId>)>,
    is_of_member: bool,
    inbox: Inbox,
    outbox: Outbox,
    /// Whether a lane was full, if the server was last told that the socket takes nothing.
    stuck: Option<bool>,
}

impl fmt::Debug for Stream {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Stream({:?}, {:?})", self.id, self.phase)
    }
}

impl Stream {
    fn new(id: ConnectionId, phase: Phase, security: Security) -> Self {
        let (inbox, outbox, is_of_member) =
            (Inbox::default(), Outbox::default(), phase == Phase::Connects);
        Self { id, phase, security, expected: None, is_of_member, inbox, outbox, stuck: None }
    }

    /// The stream of a connection that this listener has accepted from `remote`.
    pub fn accepted(listener: &mut Listener, remote: SocketAddr, inputs: &mut Vec<Input>) -> Self {
        let it = Self::new(
            listener.last.advance(),
            Phase::Open,
            Security::Accepts(listener.identity.clone()),
        );
        it.report(Report::Accepted(remote), inputs);
        it
    }

    /// The stream of a connection that the server has asked for. It does nothing until it is [`connected`](Self::connected).
    #[must_use]
    pub fn dialed(dial: Dial) -> Self {
        Self::new(dial.connection, Phase::Connects, Security::Dials(dial.tls))
    }

    /// The number of the connection.
    #[must_use]
    pub const fn id(&self) -> ConnectionId {
        self.id
    }

    /// Gives a new TCP socket its settings.
    pub fn configure(&self, socket: &impl AsFd) {
        // Fails only for a socket that is broken, which the first read shows.
        let _ = SockRef::from(socket).set_tcp_nodelay(true);
        if self.is_connecting() {
            break_when_cut(socket);
        }
    }

    /// Whether the stream waits for [`connected`](Self::connected).
    #[must_use]
    pub fn is_connecting(&self) -> bool {
        self.phase == Phase::Connects
    }

    /// Says how the attempt to connect has ended: with the address of this end, or with an error. After an error the stream is over.
    pub fn connected(&mut self, local: io::Result<SocketAddr>, inputs: &mut Vec<Input>) {
        match local {
            Ok(local) if self.is_connecting() => {
                self.phase = Phase::Open;
                self.report(Report::Connected(local), inputs);
            }
            Ok(_) => {}
            Err(error) => self.fail(frame::Error::Io(error), inputs),
        }
    }

    /// Whether the other end is a member. Serve those first, so that clients delay no heartbeat.
    #[must_use]
    pub const fn is_of_member(&self) -> bool {
        self.is_of_member
    }

    /// Whether the connection has ended.
    #[must_use]
    pub fn is_over(&self) -> bool {
        self.phase == Phase::Over
    }

    /// Takes an order of the server.
    pub fn obey(&mut self, order: Order) {
        match (order.0, self.phase) {
            (_, Phase::Aborts | Phase::Over) => {}
            (Told::Abort, _) | (Told::Close, Phase::Connects) => self.phase = Phase::Aborts,
            (_, Phase::Closes) => {}
            (Told::Close, _) => self.phase = Phase::Closes,
            (Told::Expect(kind, group), _) => {
                self.expected = Some((kind, group));
                self.is_of_member |= kind == Kind::Member;
            }
            (Told::Admit(length, group), _) => {
                (self.expected, self.inbox.admitted) = (Some((Kind::Request, group)), length);
            }
            (Told::Pause, _) => self.expected = None,
            (Told::Plain, _) if self.inbox.unread().is_empty() => self.security.forgo_tls(),
            (Told::Plain, _) => {}
            (Told::Send(bytes, lane), _) => self.outbox.push(bytes, lane),
        }
    }

    /// Reads and writes until the socket would block, and appends what the server must know to `inputs`. One peer gets only its share
    /// of a step: if this returns `true`, call it again after the next step, without waiting for the socket.
    pub fn exchange(&mut self, socket: &mut (impl Read + Write), inputs: &mut Vec<Input>) -> bool {
        self.exchange_with(socket, inputs)
    }

    fn exchange_with(&mut self, socket: &mut dyn Socket, inputs: &mut Vec<Input>) -> bool {
        // A client that does not read its replies gets no further requests through.
        let is_crowded = self.outbox.is_crowded();
        let mut has_more = false;
        if self.phase == Phase::Open && !is_crowded {
            match self.read(socket, inputs) {
                Ok(more) => has_more = more,
                Err(frame::Error::Io(error)) if error.kind() == ErrorKind::WouldBlock => {}
                Err(frame::Error::Io(error)) if error.kind() == ErrorKind::Interrupted => {
                    has_more = true
                }
                Err(error) => {
                    self.phase = Phase::Ended;
                    if self.is_of_member && self.inbox.unread().starts_with(&ALERT) {
                        self.report(Report::Alerted, inputs);
                    }
                    self.report(Report::Ended(error), inputs);
                }
            }
        }
        match self.phase {
            Phase::Connects | Phase::Over => {}
            Phase::Aborts => self.close(socket, inputs),
            Phase::Open | Phase::Ended | Phase::Closes => self.write(socket, inputs),
        }
        self.phase == Phase::Open && (has_more || is_crowded && !self.outbox.is_crowded())
    }

    /// Passes on one share of frames. Returns whether another one has arrived.
    fn read(
        &mut self,
        socket: &mut dyn Socket,
        inputs: &mut Vec<Input>,
    ) -> Result<bool, frame::Error> {
        let Some((kind, group)) = self.expected else { return Ok(false) };
        if let Some(guest) = self.security.establish(socket, &mut self.inbox)? {
            self.report(Report::Secured(guest), inputs);
        }
        let mut has_taken = false;
        loop {
            let has_frame = match self.inbox.has_frame(kind, group) {
                Err(frame::Error::Oversize { length })
                    if kind == Kind::Request && self.inbox.admitted == 0 =>
                {
                    self.expected = None;
                    self.report(Report::Long(length), inputs);
                    return Ok(false);
                }
                other => other?,
            };
            if !has_frame {
                match self.inbox.fill(|room| self.security.read(socket, room)) {
                    Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(false),
                    filled => filled?,
                }
            } else if has_taken {
                return Ok(true);
            } else {
                let frames = self.inbox.take(kind, group)?;
                self.report(Report::Frames(frames), inputs);
                has_taken = true;
                if kind == Kind::Hello {
                    self.expected = None;
                    return Ok(false);
                }
            }
        }
    }

    fn write(&mut self, socket: &mut dyn Socket, inputs: &mut Vec<Input>) {
        let mut has_advanced = false;
        while !self.outbox.is_empty() || self.security.wants_write() {
            match self.outbox.write(|slices| self.security.write(socket, slices)) {
                Ok(()) => has_advanced = true,
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock => {
                    let is_full = self.outbox.is_full();
                    if self.stuck.replace(is_full) != Some(is_full) || has_advanced {
                        self.report(Report::Stuck { has_advanced, is_full }, inputs);
                    }
                    return;
                }
                Err(error) => return self.fail(self.security.explain(error).into(), inputs),
            }
        }
        if self.phase == Phase::Closes {
            self.close(socket, inputs);
        } else if self.stuck.take().is_some() {
            self.report(Report::Drained, inputs);
        }
    }

    fn close(&mut self, socket: &mut dyn Socket, inputs: &mut Vec<Input>) {
        if self.outbox.is_empty() && !self.security.wants_write() {
            self.security.close(socket);
        }
        self.end(inputs);
    }

    fn fail(&mut self, error: frame::Error, inputs: &mut Vec<Input>) {
        if matches!(self.phase, Phase::Connects | Phase::Open) {
            self.report(Report::Ended(error), inputs);
        }
        self.end(inputs);
    }

    fn end(&mut self, inputs: &mut Vec<Input>) {
        if std::mem::replace(&mut self.phase, Phase::Over) != Phase::Over {
            self.report(Report::Gone, inputs);
        }
    }

    fn report(&self, report: Report, inputs: &mut Vec<Input>) {
        inputs.push(Input(Happened::Stream(self.id, report)));
    }
}

/// Any socket, so that the stream is compiled once.
trait Socket: Read + Write {}

impl<T: Read + Write> Socket for T {}
