//! TLS on one connection, or none.

use super::Socket;
use super::inbox::Inbox;
use crate::tls::rustls::pki_types::ServerName;
use crate::tls::rustls::{ClientConnection, Connection, ServerConnection};
use crate::tls::{Guest, Identity, explain, explain_handshake};
use crate::wire::frame::Error;
use std::io::{self, ErrorKind, IoSlice, Read, Write as _};

pub(super) enum Security {
    /// Nothing is read yet. Without an identity there will be no TLS.
    Accepts(Option<Identity>),
    Dials(Option<(Identity, ServerName<'static>)>),
    Shakes(Box<Connection>),
    Tls(Box<Connection>),
    Plain,
}

/// Passes TLS what has arrived.
fn feed(session: &mut Connection, from: &mut dyn Read) -> io::Result<()> {
    if session.read_tls(from)? == 0 {
        return Err(ErrorKind::UnexpectedEof.into());
    }
    session.process_new_packets().map(drop).map_err(|it| io::Error::new(ErrorKind::InvalidData, it))
}

impl Security {
    /// The other end has sent nothing for so long that it has no TLS.
    pub(super) fn forgo_tls(&mut self) {
        if matches!(self, Self::Accepts(Some(identity)) if identity.allows_plain()) {
            *self = Self::Accepts(None);
        }
    }

    /// Goes on with the handshake. Returns the other end once, when the handshake is over. Until then the error is that of the socket.
    pub(super) fn establish(
        &mut self,
        socket: &mut dyn Socket,
        inbox: &mut Inbox,
    ) -> Result<Option<Guest>, Error> {
        loop {
            let session: Connection = match self {
                Self::Tls(_) | Self::Plain => return Ok(None),
                Self::Accepts(Some(identity))
                    if identity.allows_plain() && inbox.unread().len() < 3 =>
                {
                    inbox.fill(|room| socket.read(room))?;
                    continue;
                }
                Self::Accepts(Some(identity))
                    if inbox.unread().first_chunk().is_none_or(|it| Identity::is_tls(*it)) =>
                {
                    ServerConnection::new(identity.server()).map_err(io::Error::other)?.into()
                }
                Self::Dials(Some((identity, name))) => {
                    ClientConnection::new(identity.client(), name.clone())
                        .map_err(io::Error::other)?
                        .into()
                }
                Self::Accepts(_) | Self::Dials(None) => {
                    *self = Self::Plain;
                    return Ok(Some(Guest::Anybody));
                }
                Self::Shakes(session) => {
                    let shaken = shake(session, socket, inbox);
                    shaken.map_err(|error| Error::from(self.explain(error)))?;
                    let Self::Shakes(session) = std::mem::replace(self, Self::Plain) else {
                        continue;
                    };
                    let guest = Guest::with(session.peer_certificates());
                    *self = Self::Tls(session);
                    return Ok(Some(guest));
                }
            };
            *self = Self::Shakes(Box::new(session));
        }
    }

    /// An error in words for an operator.
    pub(super) fn explain(&self, error: io::Error) -> io::Error {
        match self {
            _ if error.kind() == ErrorKind::WouldBlock => error,
            Self::Shakes(session) if matches!(**session, Connection::Client(_)) => {
                explain_handshake(error)
            }
            _ => explain(error),
        }
    }

    pub(super) fn read(&mut self, socket: &mut dyn Socket, to: &mut [u8]) -> io::Result<usize> {
        let Self::Tls(session) = self else { return socket.read(to) };
        loop {
            match session.reader().read(to) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => {
                    feed(session, socket).map_err(explain)?
                }
                done => return done,
            }
        }
    }

    /// Whether TLS has bytes to write that are no longer in the outbox.
    pub(super) fn wants_write(&self) -> bool {
        matches!(self, Self::Shakes(session) | Self::Tls(session) if session.wants_write())
    }

    /// Tells the other end that nothing was cut off, if the socket takes that at once.
    pub(super) fn close(&mut self, socket: &mut dyn Socket) {
        if let Self::Tls(session) = self {
            session.send_close_notify();
            let _ = session.write_tls(socket);
        }
    }

    /// Writes once. Returns how many bytes of the frames were taken.
    pub(super) fn write(
        &mut self,
        socket: &mut dyn Socket,
        frames: &[IoSlice<'_>],
    ) -> io::Result<usize> {
        let some = |count| if count == 0 { Err(ErrorKind::WriteZero.into()) } else { Ok(count) };
        match (self, frames) {
            (Self::Shakes(it) | Self::Tls(it), _) if it.wants_write() => {
                it.write_tls(socket).and_then(some).map(|_| 0)
            }
            (Self::Tls(session), _) => session.writer().write_vectored(frames).and_then(some),
            (Self::Plain | Self::Accepts(None), [one]) => socket.write(one).and_then(some),
            (Self::Plain | Self::Accepts(None), _) => socket.write_vectored(frames).and_then(some),
            // No frame leaves a node with TLS before it is known how.
            _ => Err(ErrorKind::NotConnected.into()),
        }
    }
}

/// Reads until the handshake is over. The bytes in the inbox have shown that there is one.
fn shake(session: &mut Connection, socket: &mut dyn Socket, inbox: &mut Inbox) -> io::Result<()> {
    let mut first = inbox.unread();
    let fed = std::iter::from_fn(|| (!first.is_empty()).then(|| feed(session, &mut first)))
        .collect::<io::Result<()>>();
    inbox.clear();
    fed?;
    while session.is_handshaking() {
        feed(session, socket)?;
    }
    Ok(())
}
