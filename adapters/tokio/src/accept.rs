//! The task that accepts connections, and the tasks that serve them.

use crate::secure::Stream;
use crate::stream::{read, receive, write_hello};
use crate::task::boxed;
use quorate::id::Slot;
use quorate_host::connections::{AcceptLog, ConnectionTable, Ending, Peer, Reason, Visit};
use quorate_host::group::raft::driver;
use quorate_host::logging::tell;
use quorate_host::server::{HANDSHAKE, IDLE, PAUSE, REPLIES, ServerContext};
use quorate_host::service::Service;
use quorate_host::tls::{Guest, Identity, Role};
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::inbox::Inbox;
use quorate_host::wire::protocol::Welcome;
use quorate_host::work::Event;
use std::future::pending;
use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncWriteExt as _, ReadHalf, WriteHalf, split};
use tokio::net::{TcpListener, TcpStream};
use tokio::select;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

/// How long a node that stops waits until its clients have read their last replies.
const LAST_REPLIES: Duration = Duration::from_secs(1);

/// What all connections share.
pub(crate) struct Shared<S: Service> {
    pub(crate) server: ServerContext,
    /// None: connections are neither encrypted nor authenticated.
    pub(crate) identity: Option<Identity>,
    pub(crate) events: mpsc::Sender<Event<S>>,
}

/// Accepts connections until the node ends. Then closes the port and the connections to members at once, and
/// those to clients when they have their replies.
pub(crate) async fn run<S: Service>(
    shared: Arc<Shared<S>>,
    listener: TcpListener,
    mut ended: oneshot::Receiver<()>,
) {
    let mut serving = JoinSet::new();
    let (mut number, mut log) = (0_u64, AcceptLog::default());
    loop {
        let accepted = select! {
            accepted = listener.accept() => accepted,
            Some(_) = serving.join_next() => continue,
            _ = &mut ended => break,
        };
        let Some((mut stream, from)) = log.check(accepted) else {
            sleep(PAUSE).await;
            continue;
        };
        if !shared.server.door.make_room() {
            // With TLS that would take a handshake, for which there is no room either.
            if shared.identity.is_none() {
                let answer = write_hello(&mut stream, shared.server.group, &Welcome::Full);
                let _ = timeout(PAUSE, answer).await;
            }
            continue;
        }
        number = number.saturating_add(1);
        shared.server.door.enter(number, || {
            let task = serving.spawn(boxed(serve(Arc::clone(&shared), number, from, stream)));
            Box::new(move |how| {
                if how == Ending::AtOnce {
                    task.abort();
                }
            })
        });
    }
    drop(listener);
    shared.server.door.close();
    let _ = timeout(LAST_REPLIES, async { while serving.join_next().await.is_some() {} }).await;
    serving.shutdown().await;
}

/// Serves one connection until it ends. An invalid frame ends it with a line on standard error.
async fn serve<S: Service>(
    shared: Arc<Shared<S>>,
    number: u64,
    from: SocketAddr,
    stream: TcpStream,
) {
    // Created only when the task runs. A runtime that shuts down drops a new task at once, while the
    // connection table is still locked, and this value locks the table when it is dropped.
    let _visit = Visit { door: Arc::clone(&shared.server.door), number };
    match listen(&shared, number, stream).await {
        Ok(()) => {}
        Err(error) => {
            if shared.server.door.count_error(number, &error) {
                tell(format_args!("connection from {from} dropped: {error}"));
            }
        }
    }
}

/// Runs a future with a timeout.
pub(crate) async fn within<T>(
    time: Duration,
    future: impl Future<Output = Result<T, frame::Error>>,
) -> Result<T, frame::Error> {
    timeout(time, future)
        .await
        .unwrap_or_else(|_| Err(io::Error::from(io::ErrorKind::TimedOut).into()))
}

async fn listen<S: Service>(
    shared: &Shared<S>,
    number: u64,
    stream: TcpStream,
) -> Result<(), frame::Error> {
    stream.set_nodelay(true)?;
    let (server, mut inbox) = (&shared.server, Inbox::default());
    let (stream, guest) =
        within(HANDSHAKE, Stream::accept(stream, shared.identity.as_ref())).await?;
    let (mut from, mut to) = split(stream);
    let hello = read(&mut from, &mut inbox, Kind::Hello, server.group);
    let hello = within(HANDSHAKE, hello).await;
    if let Err(frame::Error::Group { .. }) = hello {
        // The client reads the right group from the header of this frame. Its content does not matter.
        within(HANDSHAKE, write_hello(&mut to, server.group, &Welcome::NotAMember)).await?;
    }
    let hello = hello?;
    guest.check(server.group, &hello)?;
    let received = server.receive_first(number, &hello);
    within(HANDSHAKE, write_hello(&mut to, server.group, &received.answer)).await?;
    match received.peer {
        Peer::Stranger => Ok(()),
        Peer::Member(slot, _) => {
            if let Some((id, address)) = received.introduced {
                let event = driver::Event::Introduced(slot, id, address);
                let _ = shared.events.send(Event::Driver(event)).await;
            }
            read_member(shared, slot, &mut from, &mut inbox).await
        }
        Peer::Client => {
            let (replies, outgoing) = mpsc::channel(REPLIES);
            // Weak, because the queue ends when the event loop drops its own end.
            let refusals = replies.downgrade();
            let replies = Box::new(move |frame| replies.try_send(frame).is_ok());
            if shared.events.send(Event::Opened(number, replies)).await.is_err() {
                return Ok(());
            }
            let ended = select! {
                ended = read_client(shared, number, &mut from, &mut inbox, (&guest, refusals)) => ended,
                ended = write_replies(&server.door, &mut to, outgoing) => ended,
            };
            let _ = shared.events.send(Event::Closed(number)).await;
            ended
        }
    }
}

async fn read_member<S: Service>(
    shared: &Shared<S>,
    slot: Slot,
    from: &mut ReadHalf<Stream>,
    inbox: &mut Inbox,
) -> Result<(), frame::Error> {
    loop {
        let Some(message) = inbox.take_message(shared.server.group)? else {
            receive(from, inbox).await?;
            continue;
        };
        let event = Event::Driver(driver::Event::Member(slot, message));
        if shared.events.send(event).await.is_err() {
            return Ok(());
        }
    }
}

async fn read_client<S: Service>(
    shared: &Shared<S>,
    number: u64,
    from: &mut ReadHalf<Stream>,
    inbox: &mut Inbox,
    (guest, refusals): (&Guest, mpsc::WeakSender<Vec<u8>>),
) -> Result<(), frame::Error> {
    let group = shared.server.group;
    let role = guest.role(group);
    loop {
        let request = within(IDLE, read(from, inbox, Kind::Request, group)).await?;
        if let Some(refusal) = Role::refuse::<S>(role, group, &request) {
            let replies = refusals.upgrade();
            if replies.is_none_or(|replies| replies.try_send(refusal).is_err()) {
                return Ok(()); // The client does not read its replies.
            }
            continue;
        }
        let event = Event::Driver(driver::Event::Request(number, request));
        if shared.events.send(event).await.is_err() {
            pending::<()>().await; // The node ends, but replies that wait must still be written.
        }
    }
}

/// Writes a client's replies. Replies that wait at the same time are written together.
async fn write_replies(
    door: &ConnectionTable,
    to: &mut WriteHalf<Stream>,
    mut replies: mpsc::Receiver<Vec<u8>>,
) -> Result<(), frame::Error> {
    while let Some(mut bytes) = replies.recv().await {
        while let Ok(more) = replies.try_recv() {
            bytes.extend(more);
        }
        let writing = async {
            to.write_all(&bytes).await?;
            Ok(to.flush().await?)
        };
        let written = within(HANDSHAKE, writing).await;
        if matches!(&written, Err(frame::Error::Io(error)) if error.kind() == io::ErrorKind::TimedOut)
        {
            door.count(Reason::Slow);
        }
        written?;
    }
    Ok(())
}
