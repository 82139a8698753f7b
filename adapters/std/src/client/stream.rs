//! A connection, with TLS or without. One thread can read from it while another one writes.

use crate::workers::lock;
use quorate_host::tls::rustls::pki_types::ServerName;
use quorate_host::tls::rustls::{self, ClientConnection};
use quorate_host::tls::{Identity, explain, explain_handshake};
use std::io::{self, ErrorKind, Read, Write};
use std::net::TcpStream;
use std::sync::{Arc, Mutex, MutexGuard};

/// A connection.
#[derive(Debug)]
pub struct Stream {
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
    fn plain(tcp: TcpStream) -> Self {
        Self { tcp: Arc::new(tcp), tls: None }
    }

    /// Opens TLS on a connection to a node with this name. Without an identity the connection stays plain. The timeouts of the
    /// socket apply to each step of the handshake.
    ///
    /// # Errors
    /// The handshake has failed.
    pub fn connect(
        tcp: TcpStream,
        identity: Option<&Identity>,
        name: ServerName<'static>,
    ) -> io::Result<Self> {
        let Some(identity) = identity else { return Ok(Self::plain(tcp)) };
        let session = ClientConnection::new(identity.client(), name).map_err(io::Error::other)?;
        Self::shake(Arc::new(tcp), session.into()).map_err(explain_handshake)
    }

    fn shake(tcp: Arc<TcpStream>, mut session: rustls::Connection) -> io::Result<Self> {
        session.complete_io(&mut &*tcp)?;
        if session.is_handshaking() {
            return Err(ErrorKind::TimedOut.into());
        }
        let tls = Tls { session: Mutex::new(session), writing: Mutex::new(()) };
        Ok(Self { tcp, tls: Some(tls) })
    }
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
