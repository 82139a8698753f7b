//! Reads and writes frames on a socket, and opens a client's connection to a node.

use crate::client::secure::Stream;
use crate::client::shared::{Connections, Lane};
use quorate::id::{GroupId, NodeId};
use quorate_host::__private::Sharing;
use quorate_host::client::session::{Trouble, welcomed};
use quorate_host::disk::transient::{PAUSE, is_passing};
use quorate_host::tls::rustls::pki_types::ServerName;
use quorate_host::tls::{Identity, any_node, explain_handshake};
use quorate_host::wire::diagnostics::{IDENTITY, request_under};
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::inbox::Inbox;
use quorate_host::wire::protocol::{Hello, Reply, ReplyBody, Welcome};
use quorate_std::__private::{Steps, pass_over, tcp, timed_out};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::io;
use std::net::SocketAddr;
use std::pin::pin;
use std::task::{Context, Poll, Waker};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, timeout, timeout_at};

/// How many bytes one read from the socket can return at least.
const PIECE: usize = 16 << 10;
/// How often a connection is read to find out whether it has ended.
const LOOKS: usize = 4;

/// Reads a frame. If the future is dropped, the bytes that have arrived stay in the inbox.
pub(crate) async fn read<T: DeserializeOwned>(
    from: &mut (impl AsyncRead + Unpin),
    inbox: &mut Inbox,
    kind: Kind,
    group: GroupId,
) -> Result<T, frame::Error> {
    loop {
        if let Some(value) = inbox.take(kind, group)? {
            return Ok(value);
        }
        receive(from, inbox).await?;
    }
}

/// Waits for more bytes, and adds them to the inbox.
pub(crate) async fn receive(
    from: &mut (impl AsyncRead + Unpin),
    inbox: &mut Inbox,
) -> Result<(), frame::Error> {
    let room = inbox.room();
    room.reserve(PIECE);
    if from.read_buf(room).await? == 0 { Err(frame::Error::Closed) } else { Ok(()) }
}

/// Writes bytes. Fails if the peer takes none of them for some time.
pub(crate) async fn write_steadily(
    to: &mut (impl AsyncWrite + Unpin),
    mut bytes: &[u8],
    patience: Duration,
) -> io::Result<()> {
    while !bytes.is_empty() {
        match timeout(patience, to.write(bytes)).await? {
            Ok(0) => return Err(io::ErrorKind::WriteZero.into()),
            Ok(length) => bytes = bytes.get(length..).unwrap_or_default(),
            Err(error) => return Err(error),
        }
    }
    timeout(patience, to.flush()).await?
}

/// Writes a frame of the handshake: a hello, or the answer to one.
pub(crate) async fn write_hello<T: Serialize>(
    to: &mut (impl AsyncWrite + Unpin),
    group: GroupId,
    what: &T,
) -> Result<(), frame::Error> {
    to.write_all(&frame::encode(Kind::Hello, group, what)?).await?;
    Ok(to.flush().await?)
}

/// Sends the first frame on a new connection, and waits for the answer.
pub(crate) async fn greet<T: DeserializeOwned>(
    stream: &mut Stream,
    inbox: &mut Inbox,
    group: GroupId,
    hello: &impl Serialize,
) -> Result<T, frame::Error> {
    write_hello(stream, group, hello).await?;
    read(stream, inbox, Kind::Hello, group).await
}

/// Connects to a node whose certificate has this name, over TLS if there is an identity.
pub(crate) async fn connect(
    address: &str,
    steps: Steps,
    (identity, name): (Option<&Identity>, ServerName<'static>),
    configure: fn(&TcpStream),
) -> io::Result<Stream> {
    let open = || async {
        let stream = connect_tcp(address, steps).await?;
        configure(&stream);
        stream.set_nodelay(true).map(|()| stream)
    };
    let secured = Stream::connect(open().await?, identity, name);
    let secured = timeout_at(steps.until().into(), secured).await;
    match secured.unwrap_or_else(|late| Err(explain_handshake(late.into()))) {
        // The node may have no TLS yet.
        Err(_) if identity.is_some_and(Identity::allows_plain) => open().await.map(Stream::Plain),
        secured => secured,
    }
}

/// Tries again while this process has, for example, too many open files.
async fn connect_tcp(address: &str, steps: Steps) -> io::Result<TcpStream> {
    let Ok(number) = address.parse::<SocketAddr>() else {
        // A look-up blocks anyway, so the blocking client connects to names.
        let name = address.to_owned();
        let connecting = super::blocking::CALLS.spawn(move || tcp(&name, steps));
        // That ends in time and says more, unless all threads are busy.
        let late = Instant::from(steps.end) + PAUSE;
        let stream = timeout_at(late, connecting).await.map_err(|_| timed_out())???;
        stream.set_nonblocking(true)?;
        return TcpStream::from_std(stream);
    };
    let until = Instant::from(steps.until());
    loop {
        let connected = timeout_at(until, TcpStream::connect(number)).await;
        let has_time = until.saturating_duration_since(Instant::now()) > PAUSE;
        match connected.unwrap_or_else(|_| Err(timed_out())) {
            Err(error) if is_passing(&error) && has_time => sleep(PAUSE).await,
            done => return done,
        }
    }
}

/// A client's connection to a node, after the handshake.
#[derive(Debug)]
pub(crate) struct Connection {
    way: Way,
    group: GroupId,
}

#[derive(Debug)]
enum Way {
    Own(Stream, Inbox),
    Shared(Lane),
}

/// Connects to a node as a client. The node sends nothing more until it gets a request.
pub(super) async fn open(
    address: &str,
    group: GroupId,
    steps: Steps,
    identity: Option<&Identity>,
) -> Result<(Stream, Inbox, NodeId), Trouble> {
    let opened = async {
        let connected = connect(address, steps, (identity, any_node(group)), |_| {}).await;
        let mut stream = connected.map_err(|error| Trouble::unreachable(&error))?;
        let mut inbox = Inbox::default();
        let greeted =
            timeout_at(steps.until().into(), greet(&mut stream, &mut inbox, group, &Hello::Client));
        let welcome = greeted.await.map_err(|_| Trouble::silence())?;
        let welcome: Welcome = welcome.map_err(|error| Trouble::unwelcomed(&error, group))?;
        Ok((stream, inbox, welcomed(&welcome)?))
    };
    opened.await.inspect_err(|_| pass_over(address))
}

impl Connection {
    pub(crate) async fn open(
        address: &str,
        group: GroupId,
        steps: Steps,
        identity: Option<&Identity>,
    ) -> Result<(Self, NodeId), Trouble> {
        let (stream, inbox, node) = open(address, group, steps, identity).await?;
        Ok((Self { way: Way::Own(stream, inbox), group }, node))
    }

    /// The same, on one of these connections.
    pub(super) async fn shared(
        (all, sharing): &(Connections, Sharing),
        address: &str,
        group: GroupId,
        steps: Steps,
        identity: Option<&Identity>,
    ) -> Result<(Self, NodeId), Trouble> {
        let (lane, node) = all.lane(address, (group, *sharing), steps, identity).await?;
        Ok((Self { way: Way::Shared(lane), group }, node))
    }

    /// Asks the node for the identity of its group. Late replies to earlier attempts are dropped.
    pub(crate) async fn identify<R: DeserializeOwned, A: DeserializeOwned>(
        &mut self,
        until: Instant,
    ) -> Result<ReplyBody<R, A>, Trouble> {
        let lost = |error| Trouble::lost(&error);
        let question = request_under(IDENTITY, self.group).map_err(lost)?;
        self.write(&question, until).await.map_err(lost)?;
        loop {
            let reply = self.reply(until).await.map_err(lost)?;
            if let Reply { number: IDENTITY, body } = reply.ok_or_else(Trouble::silence)? {
                return Ok(body);
            }
        }
    }

    /// Whether the node has closed the connection. The outcome of a request that is sent on it would be unknown. Does not wait.
    pub(crate) fn is_closed(&mut self) -> bool {
        let (stream, inbox) = match &mut self.way {
            Way::Own(stream, inbox) => (stream, inbox),
            Way::Shared(lane) => return lane.is_closed(),
        };
        let mut context = Context::from_waker(Waker::noop());
        let mut look = || pin!(receive(&mut *stream, &mut *inbox)).poll(&mut context);
        // Late replies may come before the end.
        let mut found = (0..LOOKS).map(|_| look()).take_while(Poll::is_ready);
        found.any(|it| matches!(it, Poll::Ready(Err(_))))
    }

    pub(crate) async fn write(&mut self, frame: &[u8], until: Instant) -> Result<(), frame::Error> {
        // A TLS stream may keep bytes until it is flushed.
        let writing = async {
            match &mut self.way {
                Way::Own(stream, _) => {
                    stream.write_all(frame).await?;
                    Ok(stream.flush().await?)
                }
                Way::Shared(lane) => lane.write(self.group, frame).await,
            }
        };
        let written = timeout_at(until, writing).await;
        written.map_err(|_| io::Error::from(io::ErrorKind::TimedOut))?
    }

    /// Waits for a reply. None if it has not arrived completely in time.
    pub(crate) async fn reply<T: DeserializeOwned>(
        &mut self,
        until: Instant,
    ) -> Result<Option<T>, frame::Error> {
        let reply = async {
            match &mut self.way {
                Way::Own(stream, inbox) => read(stream, inbox, Kind::Reply, self.group).await,
                Way::Shared(lane) => frame::value_of(&lane.read().await?, Kind::Reply, self.group),
            }
        };
        timeout_at(until, reply).await.map_or(Ok(None), |reply| reply.map(Some))
    }
}
