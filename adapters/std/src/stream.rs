//! A connection, with TLS or without. One thread can read from it while another one writes.

use quorate_host::tls::rustls::pki_types::ServerName;
use quorate_host::tls::rustls::{self, ClientConnection, ServerConnection};
use quorate_host::tls::{Guest, Identity, explain, explain_handshake};
use quorate_host::wire::frame;
use std::collections::VecDeque;
use std::io::{self, ErrorKind, IoSlice, Read, Write};
use std::iter;
use std::net::TcpStream;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

/// The pause before the first bytes of a connection are looked at again.
const LOOK: Duration = Duration::from_millis(5);

/// A connection.
#[derive(Debug)]
pub(crate) struct Stream {
    tcp: Arc<TcpStream>,
    tls: Option<Tls>,
}

#[derive(Debug)]
struct Tls {
    session: Mutex<rustls::Connection>,
    /// Held while encrypted bytes are written, so that they keep their order.
    writing: Mutex<()>,
}

impl Stream {
    /// A connection without TLS.
    pub(crate) fn plain(tcp: TcpStream) -> Self {
        Self { tcp: Arc::new(tcp), tls: None }
    }

    /// Opens TLS on a connection to a node with this name. Without an identity the connection stays plain. The timeouts of the
    /// socket apply to each step of the handshake.
    pub(crate) fn connect(
        tcp: TcpStream,
        identity: Option<&Identity>,
        name: ServerName<'static>,
    ) -> io::Result<Self> {
        let Some(identity) = identity else { return Ok(Self::plain(tcp)) };
        let session = ClientConnection::new(identity.client(), name).map_err(io::Error::other)?;
        Self::shake(Arc::new(tcp), session.into()).map_err(explain_handshake)
    }

    /// Opens TLS on a connection that this node has accepted, if it has an identity. Waits no longer than `patience` for each
    /// step.
    pub(crate) fn accept(
        tcp: Arc<TcpStream>,
        identity: Option<&Identity>,
        patience: Duration,
    ) -> Result<(Self, Guest), frame::Error> {
        let plain = |tcp| Ok((Self { tcp, tls: None }, Guest::Anybody));
        let Some(identity) = identity else { return plain(tcp) };
        if identity.allows_plain() && !begins_with_tls(&tcp, patience)? {
            return plain(tcp);
        }
        let session = ServerConnection::new(identity.server()).map_err(io::Error::other)?;
        let it = Self::shake(tcp, session.into()).map_err(explain)?;
        let guest = it
            .tls
            .as_ref()
            .map_or(Guest::Anybody, |tls| Guest::with(tls.session().peer_certificates()));
        Ok((it, guest))
    }

    fn shake(tcp: Arc<TcpStream>, mut session: rustls::Connection) -> io::Result<Self> {
        session.complete_io(&mut &*tcp)?;
        if session.is_handshaking() {
            return Err(ErrorKind::TimedOut.into());
        }
        let tls = Tls { session: Mutex::new(session), writing: Mutex::new(()) };
        Ok(Self { tcp, tls: Some(tls) })
    }

    /// The socket, for its settings, and to close it.
    pub(crate) fn tcp(&self) -> &TcpStream {
        &self.tcp
    }

    /// Writes as much as the socket takes without waiting. `Err` has the number of bytes that were taken: the caller must then
    /// write the others and flush, which also reports a broken connection.
    pub(crate) fn write_now(&self, bytes: &[u8]) -> Result<(), usize> {
        let mut tcp = NoWait(&self.tcp);
        let (taken, is_flushed) = match &self.tls {
            None => (tcp.write(bytes).unwrap_or(0), true),
            Some(tls) => {
                let _turn = tls.writing.try_lock().map_err(|_| 0_usize)?;
                let mut session = tls.session();
                let taken = session.writer().write(bytes).unwrap_or(0);
                while session.wants_write() && session.write_tls(&mut tcp).is_ok_and(|it| it > 0) {}
                (taken, !session.wants_write())
            }
        };
        if taken == bytes.len() && is_flushed { Ok(()) } else { Err(taken) }
    }

    /// The same connection, for a thread that serves many and never waits for one.
    pub(crate) fn into_socket(self) -> io::Result<Socket> {
        self.tcp.set_nonblocking(true)?;
        let session = |tls: Tls| tls.session.into_inner().unwrap_or_else(PoisonError::into_inner);
        Ok(Socket { tcp: self.tcp, session: self.tls.map(session), written: 0 })
    }
}

/// Writes to a blocking socket without waiting. Only Linux is trusted to do that; elsewhere nothing is written.
struct NoWait<'a>(&'a TcpStream);

impl Write for NoWait<'_> {
    #[cfg(target_os = "linux")]
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        use rustix::net::{SendFlags, send};
        Ok(send(self.0, bytes, SendFlags::DONTWAIT | SendFlags::NOSIGNAL)?)
    }

    #[cfg(not(target_os = "linux"))]
    fn write(&mut self, _: &[u8]) -> io::Result<usize> {
        Err(ErrorKind::WouldBlock.into())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

/// A connection, with TLS or without, whose reads and writes never wait.
#[derive(Debug)]
pub(crate) struct Socket {
    tcp: Arc<TcpStream>,
    session: Option<rustls::Connection>,
    /// How many bytes of the first frame are written.
    written: usize,
}

impl Socket {
    /// The most frames that are written at once.
    const FRAMES: usize = 64;

    pub(crate) fn tcp(&self) -> &TcpStream {
        &self.tcp
    }

    /// Whether the next read may find something, after one that found `count` bytes and had room for `room`.
    pub(crate) const fn may_have_more(&self, count: usize, room: usize) -> bool {
        self.session.is_some() || count == room
    }

    /// Whether TLS has something to write that is no frame.
    pub(crate) fn wants_write(&self) -> bool {
        self.session.as_ref().is_some_and(|session| session.wants_write())
    }

    pub(crate) fn read(&mut self, to: &mut [u8]) -> io::Result<usize> {
        let mut tcp = &*self.tcp;
        let Some(session) = &mut self.session else { return tcp.read(to) };
        loop {
            match session.reader().read(to) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                done => return done,
            }
            session.read_tls(&mut tcp)?;
            if let Err(error) = session.process_new_packets() {
                // The other end learns what was wrong.
                let _ = session.write_tls(&mut tcp);
                return Err(explain(io::Error::new(ErrorKind::InvalidData, error)));
            }
        }
    }

    /// Writes as many frames as the socket takes, and removes them. Returns whether nothing is left.
    pub(crate) fn write(&mut self, frames: &mut VecDeque<Vec<u8>>) -> io::Result<bool> {
        while !frames.is_empty() || self.wants_write() {
            match self.write_some(frames) {
                Ok(()) => {}
                Err(error) if error.kind() == ErrorKind::WouldBlock => return Ok(false),
                Err(error) if error.kind() == ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        Ok(true)
    }

    fn write_some(&mut self, frames: &mut VecDeque<Vec<u8>>) -> io::Result<()> {
        let written = iter::once(self.written).chain(iter::repeat(0));
        let rest = frames.iter().zip(written).take(Self::FRAMES);
        let slices = rest.map(|(frame, from)| IoSlice::new(frame.get(from..).unwrap_or(&[])));
        let slices: Vec<_> = slices.collect();
        let mut tcp = &*self.tcp;
        let taken = match &mut self.session {
            None => tcp.write_vectored(&slices)?,
            Some(session) => session.writer().write_vectored(&slices)?,
        };
        self.written = self.written.saturating_add(taken);
        while let Some(length) = frames.front().map(Vec::len)
            && length <= self.written
        {
            self.written = self.written.saturating_sub(length);
            frames.pop_front();
        }
        match &mut self.session {
            Some(session) => session.write_tls(&mut tcp).map(drop),
            None if taken == 0 => Err(ErrorKind::WriteZero.into()),
            None => Ok(()),
        }
    }
}

/// Whether the other end begins with TLS. Waits until it has sent enough to tell.
fn begins_with_tls(tcp: &TcpStream, patience: Duration) -> io::Result<bool> {
    let until = Instant::now() + patience;
    let mut first = [0; 3];
    loop {
        match tcp.peek(&mut first)? {
            0 => return Err(ErrorKind::UnexpectedEof.into()),
            1 | 2 if Instant::now() < until => thread::sleep(LOOK),
            1 | 2 => return Err(ErrorKind::TimedOut.into()),
            _ => return Ok(Identity::is_tls(first)),
        }
    }
}

pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Tls {
    fn session(&self) -> MutexGuard<'_, rustls::Connection> {
        lock(&self.session)
    }

    /// Only one thread may read at a time.
    fn read(&self, mut tcp: &TcpStream, to: &mut [u8]) -> io::Result<usize> {
        loop {
            match self.session().reader().read(to) {
                Err(error) if error.kind() == ErrorKind::WouldBlock => {}
                done => return done,
            }
            // Waits for bytes, while another thread may use the session to write.
            tcp.peek(&mut [0])?;
            let mut session = self.session();
            session.read_tls(&mut tcp)?;
            let processed = session.process_new_packets();
            let answers = session.wants_write();
            drop(session);
            if answers && let Ok(_turn) = self.writing.try_lock() {
                // If another thread writes, it takes these bytes with its next ones.
                self.write_sealed(tcp)?;
            }
            processed.map_err(|error| explain(io::Error::new(ErrorKind::InvalidData, error)))?;
        }
    }

    fn write(&self, tcp: &TcpStream, from: &[u8]) -> io::Result<usize> {
        let _turn = lock(&self.writing);
        let taken = self.session().writer().write(from)?;
        self.write_sealed(tcp)?;
        Ok(taken)
    }

    /// Writes the encrypted bytes that wait. The session is free meanwhile, so that a thread can read.
    fn write_sealed(&self, mut tcp: &TcpStream) -> io::Result<()> {
        let mut sealed = Vec::new();
        let mut session = self.session();
        while session.wants_write() {
            session.write_tls(&mut sealed)?;
        }
        drop(session);
        tcp.write_all(&sealed)
    }
}

impl Read for &Stream {
    fn read(&mut self, to: &mut [u8]) -> io::Result<usize> {
        match &self.tls {
            Some(tls) => tls.read(&self.tcp, to),
            None => (&*self.tcp).read(to),
        }
    }
}

impl Write for &Stream {
    fn write(&mut self, from: &[u8]) -> io::Result<usize> {
        match &self.tls {
            Some(tls) => tls.write(&self.tcp, from),
            None => (&*self.tcp).write(from),
        }
    }

    fn flush(&mut self) -> io::Result<()> {
        let Some(tls) = &self.tls else { return Ok(()) };
        let _turn = lock(&tls.writing);
        tls.write_sealed(&self.tcp)
    }
}
