//! Accepts connections. Each has a thread of its own until it has introduced itself. A member keeps this thread, which reads
//! its messages; [`clients`](crate::clients) serves a client.

use crate::clients::{Letter, Mailbox, Newcomer};
use crate::listening::Listener;
use crate::node::boxed;
use crate::stream::{Socket, Stream};
use crate::turns::Turns;
use quorate::id::{GroupId, Slot};
use quorate_host::connections::{AcceptLog, End, Ending, Peer, Visit};
use quorate_host::group::raft::driver;
use quorate_host::logging::tell;
use quorate_host::server::{HANDSHAKE, PAUSE, ServerContext};
use quorate_host::service::Service;
use quorate_host::tls::{Identity, Role};
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::inbox::Inbox;
use quorate_host::wire::protocol::Welcome;
use quorate_host::work::Event;
use serde::Serialize;
use std::io::{BufRead as _, BufReader, ErrorKind, Write as _};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::sync::Arc;
use std::thread;

/// Takes the events of connections.
pub(crate) trait Events<S: Service>: Clone + Send + Sync + 'static {
    /// Waits until there is room. Returns `false` once the node has ended.
    fn put(&self, events: impl IntoIterator<Item = Event<S>>) -> bool;
}

impl<S: Service> Events<S> for Arc<Turns<Event<S>>> {
    fn put(&self, events: impl IntoIterator<Item = Event<S>>) -> bool {
        self.bring(events)
    }
}

/// What all connections share.
pub(crate) struct Shared<E> {
    pub(crate) server: ServerContext,
    /// None: connections are neither encrypted nor authenticated.
    pub(crate) identity: Option<Identity>,
    pub(crate) events: E,
    pub(crate) mailbox: Arc<Mailbox>,
}

/// The function that closes a connection, or only its reading side.
fn closer(stream: Arc<TcpStream>) -> End {
    Box::new(move |how| {
        let _ = stream.shutdown(match how {
            Ending::AtOnce => Shutdown::Both,
            Ending::Politely => Shutdown::Read,
        });
    })
}

/// Accepts connections until the listener is closed. Says [`Welcome::Full`] to a peer for which there is no room
/// or no thread.
pub(crate) fn run<S: Service, E: Events<S>>(shared: Shared<E>, listener: &Listener) {
    let shared = Arc::new(shared);
    let door = &shared.server.door;
    let mut log = AcceptLog::default();
    for (accepted, number) in std::iter::from_fn(|| listener.accept()).zip(1_u64..) {
        let Some((stream, from)) = log.check(accepted) else {
            thread::sleep(PAUSE);
            continue;
        };
        if door.is_closed() {
            return;
        }
        let stream = Arc::new(stream);
        if !(door.make_room() && door.enter(number, || closer(Arc::clone(&stream)))) {
            refuse(&shared, &stream);
            continue;
        }
        let (context, served) = (Arc::clone(&shared), Arc::clone(&stream));
        let serving = thread::Builder::new().spawn(boxed(move || {
            let visit = Visit { door: Arc::clone(&context.server.door), number };
            serve(&context, visit, from, served);
        }));
        if serving.is_err() {
            refuse(&shared, &stream);
            door.leave(number);
        }
    }
}

/// Tells a peer that there is no room. With TLS that would take a handshake, for which there is no room either: the
/// connection is just closed.
fn refuse<E>(shared: &Shared<E>, mut stream: &TcpStream) {
    let answer = frame::encode(Kind::Hello, shared.server.group, &Welcome::Full);
    if let (None, Ok(answer)) = (&shared.identity, answer) {
        let _ = stream.write_all(&answer);
    }
}

/// Writes the answer to the first frame.
fn welcome(
    mut stream: &Stream,
    group: GroupId,
    answer: &impl Serialize,
) -> Result<(), frame::Error> {
    Ok(stream.write_all(&frame::encode(Kind::Hello, group, answer)?)?)
}

/// Serves one connection until it ends, or hands it over. An invalid frame ends it with a line on standard error.
fn serve<S: Service, E: Events<S>>(
    shared: &Shared<E>,
    visit: Visit,
    from: SocketAddr,
    stream: Arc<TcpStream>,
) {
    match listen(shared, visit.number, stream) {
        Ok(None) => {}
        Ok(Some((socket, rest, role))) => {
            let newcomer = Newcomer { socket, rest, role, from, visit };
            shared.mailbox.put(Letter::Serve(Box::new(newcomer)));
            shared.mailbox.ring();
        }
        Err(error) => {
            if visit.door.count_error(visit.number, &error) {
                tell(format_args!("connection from {from} dropped: {error}"));
            }
        }
    }
}

/// The connection of a client, the bytes that have arrived after its first frame, and what it may do.
type Accepted = (Socket, Vec<u8>, Option<Role>);

/// Serves a connection until it ends, or until its peer has said that it is a client.
fn listen<S: Service, E: Events<S>>(
    shared: &Shared<E>,
    number: u64,
    stream: Arc<TcpStream>,
) -> Result<Option<Accepted>, frame::Error> {
    stream.set_nodelay(true)?;
    stream.set_read_timeout(Some(HANDSHAKE))?;
    stream.set_write_timeout(Some(HANDSHAKE))?;
    let (stream, guest) = Stream::accept(stream, shared.identity.as_ref(), HANDSHAKE)?;
    let mut reader = BufReader::with_capacity(64 << 10, &stream);
    let server = &shared.server;
    let hello = frame::read(&mut reader, &mut Vec::new(), Kind::Hello, server.group);
    if let Err(frame::Error::Group { .. }) = hello {
        // The client reads the right group from the header of this frame. Its content does not matter.
        welcome(&stream, server.group, &Welcome::NotAMember)?;
    }
    let hello = hello?;
    guest.check(server.group, &hello)?;
    let received = server.receive_first(number, &hello);
    welcome(&stream, server.group, &received.answer)?;
    match received.peer {
        Peer::Stranger => Ok(None),
        Peer::Member(slot, _) => {
            stream.tcp().set_read_timeout(None)?;
            let event = received
                .introduced
                .map(|(id, address)| driver::Event::Introduced(slot, id, address));
            if event.is_some_and(|event| !shared.events.put([Event::Driver(event)])) {
                return Ok(None);
            }
            read_member(shared, slot, &mut reader).map(|()| None)
        }
        Peer::Client => {
            let rest = reader.buffer().to_vec();
            Ok(Some((stream.into_socket()?, rest, guest.role(server.group))))
        }
    }
}

fn read_member<S: Service, E: Events<S>>(
    shared: &Shared<E>,
    slot: Slot,
    reader: &mut BufReader<&Stream>,
) -> Result<(), frame::Error> {
    let (mut inbox, mut events) = (Inbox::default(), Vec::new());
    loop {
        match reader.fill_buf() {
            Ok([]) => return Err(frame::Error::Closed),
            Ok(bytes) => inbox.room().extend_from_slice(bytes),
            Err(error) if error.kind() == ErrorKind::Interrupted => continue,
            Err(error) => return Err(error.into()),
        }
        reader.consume(reader.buffer().len());
        while let Some(message) = inbox.take_message(shared.server.group)? {
            events.push(Event::Driver(driver::Event::Member(slot, message)));
        }
        if !events.is_empty() && !shared.events.put(events.drain(..)) {
            return Ok(());
        }
    }
}
