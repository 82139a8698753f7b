//! A connection, with TLS or without.

use quorate_host::tls::rustls::pki_types::ServerName;
use quorate_host::tls::{Guest, Identity, explain, explain_handshake};
use quorate_host::wire::frame;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::time::sleep;
use tokio_rustls::{TlsAcceptor, TlsConnector, TlsStream};

/// The pause before the first bytes of a connection are looked at again.
const LOOK: Duration = Duration::from_millis(5);

/// A connection.
#[derive(Debug)]
pub(crate) enum Stream {
    Plain(TcpStream),
    Tls(Box<TlsStream<TcpStream>>),
}

impl Stream {
    /// Opens TLS on a connection to a node with this name. Without an identity the connection stays plain.
    pub(crate) async fn connect(
        tcp: TcpStream,
        identity: Option<&Identity>,
        name: ServerName<'static>,
    ) -> io::Result<Self> {
        let Some(identity) = identity else { return Ok(Self::Plain(tcp)) };
        let shaken = TlsConnector::from(identity.client()).connect(name, tcp).await;
        Ok(Self::Tls(Box::new(shaken.map_err(explain_handshake)?.into())))
    }

    /// Opens TLS on a connection that this node has accepted, if it has an identity.
    pub(crate) async fn accept(
        tcp: TcpStream,
        identity: Option<&Identity>,
    ) -> Result<(Self, Guest), frame::Error> {
        let Some(identity) = identity else { return Ok((Self::Plain(tcp), Guest::Anybody)) };
        if identity.allows_plain() && !begins_with_tls(&tcp).await? {
            return Ok((Self::Plain(tcp), Guest::Anybody));
        }
        let shaken = TlsAcceptor::from(identity.server()).accept(tcp).await.map_err(explain)?;
        let guest = Guest::with(shaken.get_ref().1.peer_certificates());
        Ok((Self::Tls(Box::new(shaken.into())), guest))
    }

    /// The socket, for its addresses.
    pub(crate) fn tcp(&self) -> &TcpStream {
        match self {
            Self::Plain(tcp) => tcp,
            Self::Tls(tls) => tls.get_ref().0,
        }
    }
}

/// Whether the other end begins with TLS. Waits until it has sent enough to tell.
async fn begins_with_tls(tcp: &TcpStream) -> io::Result<bool> {
    let mut first = [0; 3];
    loop {
        match tcp.peek(&mut first).await? {
            0 => return Err(io::ErrorKind::UnexpectedEof.into()),
            1 | 2 => sleep(LOOK).await,
            _ => return Ok(Identity::is_tls(first)),
        }
    }
}

impl AsyncRead for Stream {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        to: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Plain(stream) => Pin::new(stream).poll_read(context, to),
            // The other end refuses a certificate only after the handshake.
            Self::Tls(stream) => Pin::new(stream).poll_read(context, to).map_err(explain),
        }
    }
}

impl AsyncWrite for Stream {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        from: &[u8],
    ) -> Poll<io::Result<usize>> {
        match self.get_mut() {
            Self::Plain(stream) => Pin::new(stream).poll_write(context, from),
            Self::Tls(stream) => Pin::new(stream).poll_write(context, from),
        }
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Plain(stream) => Pin::new(stream).poll_flush(context),
            Self::Tls(stream) => Pin::new(stream).poll_flush(context),
        }
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match self.get_mut() {
            Self::Plain(stream) => Pin::new(stream).poll_shutdown(context),
            Self::Tls(stream) => Pin::new(stream).poll_shutdown(context),
        }
    }
}
