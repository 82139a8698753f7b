//! The threads that serve connections: one accepts them, one for each connection reads, and one for each client writes
//! the replies.

use super::Event;
use super::memory::Memory;
use crate::listening::Listener;
use crate::node::{boxed, put};
use quorate::id::GroupId;
use quorate::membership::roster::MemberId;
use quorate_host::connections::{AcceptLog, ConnectionTable, End, Ending, Peer, Visit};
use quorate_host::group::cluster::driver;
use quorate_host::group::cluster::known::{Answer, Hello};
use quorate_host::group::cluster::wire::{
    First, Item, NODES, read_batch, read_first, read_request,
};
use quorate_host::logging::tell;
use quorate_host::server::{HANDSHAKE, IDLE, PAUSE, REPLIES};
use quorate_host::service::Service;
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::introduction::FirstFrame;
use quorate_host::wire::protocol::Welcome;
use serde::Serialize;
use std::io::{BufReader, Read, Write as _};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, SyncSender, sync_channel};
use std::thread;

/// What all connections share.
pub(super) struct Server<S: Service> {
    /// What this node says about itself.
    pub(super) hello: Hello,
    pub(super) memory: Arc<Memory>,
    pub(super) connections: Arc<ConnectionTable>,
    pub(super) events: SyncSender<Event<S>>,
}

/// Accepts connections until the listener is closed.
pub(super) fn run<S: Service>(server: Server<S>, listener: &Listener) {
    let server = Arc::new(server);
    let connections = &server.connections;
    let mut log = AcceptLog::default();
    for (accepted, number) in std::iter::from_fn(|| listener.accept()).zip(1_u64..) {
        let Some((stream, from)) = log.check(accepted) else {
            thread::sleep(PAUSE);
            continue;
        };
        if connections.is_closed() {
            return;
        }
        let stream = Arc::new(stream);
        if !(connections.make_room() && connections.enter(number, || closer(Arc::clone(&stream)))) {
            let _ = send(&stream, GroupId::ZERO, &Welcome::Full);
            continue;
        }
        let shared = Arc::clone(&server);
        let serving = thread::Builder::new().spawn(boxed(move || {
            let _visit = Visit { door: Arc::clone(&shared.connections), number };
            serve(&shared, number, from, &stream);
        }));
        if serving.is_err() {
            connections.leave(number);
        }
    }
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

/// Sends the answer to the first frame.
fn send(
    mut stream: &TcpStream,
    group: GroupId,
    answer: &impl Serialize,
) -> Result<(), frame::Error> {
    Ok(stream.write_all(&frame::encode(Kind::Hello, group, answer)?)?)
}

/// Serves one connection until it ends. An invalid frame ends it with a line in the log.
fn serve<S: Service>(server: &Server<S>, number: u64, from: SocketAddr, stream: &Arc<TcpStream>) {
    match listen(server, number, stream) {
        Ok(()) | Err(frame::Error::Closed | frame::Error::Io(_)) => {}
        Err(error) => tell(format_args!("connection from {from} dropped: {error}")),
    }
}

fn listen<S: Service>(
    server: &Server<S>,
    number: u64,
    stream: &Arc<TcpStream>,
) -> Result<(), frame::Error> {
    stream.set_nodelay(true)?;
    stream.set_read_timeout(Some(HANDSHAKE))?;
    stream.set_write_timeout(Some(HANDSHAKE))?;
    let mut reader = BufReader::with_capacity(64 << 10, &**stream);
    match read_first(&mut reader, &mut Vec::new())? {
        First::Node(hello) => {
            let answer = match server.hello.check(&hello) {
                Ok(()) => server.memory.meet(hello.from, hello.life),
                Err(refusal) => Some(Err(refusal)),
            };
            let Some(answer) = answer else { return Ok(()) };
            if let Err(refusal) = answer {
                // The other node logs it.
                return send(stream, NODES, &Answer::Refused(refusal));
            }
            let life = MemberId { node: hello.from, incarnation: hello.life.incarnation };
            if !server.connections.identify(number, Peer::Member(hello.life.slot, life)) {
                return Ok(());
            }
            send(stream, NODES, &Answer::Accepted(server.hello.life))?;
            stream.set_read_timeout(None)?;
            read_node(server, &hello, &mut reader)
        }
        First::Other(group, FirstFrame::Client) => {
            if !server.connections.identify(number, Peer::Client) {
                return send(stream, group, &Welcome::Full);
            }
            stream.set_read_timeout(Some(IDLE))?;
            let (replies, outgoing) = sync_channel(REPLIES);
            let written = Arc::clone(stream);
            let writing =
                thread::Builder::new().spawn(boxed(move || write_replies(&written, &outgoing)));
            if writing.is_err() {
                return send(stream, group, &Welcome::Full);
            }
            send(stream, group, &Welcome::Here { node: server.hello.from })?;
            if server.events.send(Event::Opened(number, put(replies))).is_err() {
                return Ok(());
            }
            let ended = read_client(server, number, &mut reader);
            let _ = server.events.send(Event::Closed(number));
            ended
        }
        // A member of a single group, or a question that nodes with many groups do not answer.
        First::Other(group, FirstFrame::Member { .. }) => send(stream, group, &Welcome::NotAMember),
        _ => Ok(()),
    }
}

fn read_node<S: Service>(
    server: &Server<S>,
    hello: &Hello,
    reader: &mut impl Read,
) -> Result<(), frame::Error> {
    let (from, mut buffer) = (hello.from, Vec::new());
    loop {
        let batch = read_batch::<S>(reader, &mut buffer)?;
        if let Some(Item::Last(last)) = batch.last() {
            server.memory.hear(from, hello.life, *last);
        }
        let event = driver::Event::Node(from, hello.life, batch);
        if server.events.send(Event::Driver(event)).is_err() {
            return Ok(());
        }
    }
}

fn read_client<S: Service>(
    server: &Server<S>,
    number: u64,
    reader: &mut impl Read,
) -> Result<(), frame::Error> {
    let mut buffer = Vec::new();
    loop {
        let (group, request) = read_request::<S>(reader, &mut buffer)?;
        let event = driver::Event::Request(number, group, request);
        if server.events.send(Event::Driver(event)).is_err() {
            return Ok(());
        }
    }
}

/// Writes a client's replies. Replies that wait at the same time are written together.
fn write_replies(mut stream: &TcpStream, replies: &Receiver<Vec<u8>>) {
    while let Ok(mut bytes) = replies.recv() {
        replies.try_iter().for_each(|more| bytes.extend(more));
        if stream.write_all(&bytes).is_err() {
            break;
        }
    }
    let _ = stream.shutdown(Shutdown::Both);
}
