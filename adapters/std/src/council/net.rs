//! The connections that other members and clients open. [`Connections`] decides which of them stay open.

use super::{Event, StartError, handshake, requests, spawn};
use crate::listening::{self, Closer, Listener};
use crate::stream::Stream;
use quorate::id::{ClientId, GroupId, Slot};
use quorate_host::client::links::{PATIENCE, PAUSE, Quota, Reservation, SendQueue};
use quorate_host::config::council::Config;
use quorate_host::connections::AcceptLog;
use quorate_host::council::runtime::{Access, BACKPRESSURE, Connections, FIRST_BYTE};
use quorate_host::group::council::{Packet, Permit};
use quorate_host::service::Service;
use quorate_host::signing::{Request, Speaker, Verifier, nonce};
use quorate_host::tls::Identity;
use quorate_host::wire::frame::{self, Kind};
use serde::de::DeserializeOwned;
use std::io::{BufReader, Write as _};
use std::net::{Shutdown, SocketAddr, TcpStream};
use std::sync::mpsc::Sender;
use std::sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError};
use std::thread::{self, JoinHandle};
use std::time::Instant;

/// How many bytes are read from a connection at once.
pub(super) const READ: usize = 16 << 10;

/// Takes what arrives. The functions return `false` once the member has ended.
pub(super) trait Inbox: Clone + Send + 'static {
    /// What members send.
    type Packet: DeserializeOwned;

    fn packet(&self, from: Slot, packet: Self::Packet, reservation: Reservation) -> bool;
    fn requests(&self, requests: Vec<(Request, Reservation)>) -> bool;
    /// A client has connected. The queue is for its replies.
    fn opened(&self, connection: u64, client: ClientId, replies: SendQueue) -> bool;
    fn closed(&self, connection: u64);
    /// Takes a line for the log.
    fn note(&self, line: String);
}

impl<S: Service> Inbox for Sender<Event<S>> {
    type Packet = Packet;

    fn packet(&self, from: Slot, packet: Packet, reservation: Reservation) -> bool {
        self.send(Event::Packets(vec![(Speaker::Member(from), packet, reservation)])).is_ok()
    }

    fn requests(&self, requests: Vec<(Request, Reservation)>) -> bool {
        let packet = |(request, reservation): (Request, _)| {
            (Speaker::Client(request.client), Packet::Request(Box::new(request)), reservation)
        };
        self.send(Event::Packets(requests.into_iter().map(packet).collect())).is_ok()
    }

    fn opened(&self, connection: u64, client: ClientId, replies: SendQueue) -> bool {
        self.send(Event::Opened(connection, client, replies)).is_ok()
    }

    fn closed(&self, connection: u64) {
        let _ = self.send(Event::Closed(connection));
    }

    fn note(&self, line: String) {
        let _ = self.send(Event::Note(line));
    }
}

/// The open connections, of which each has a thread.
#[derive(Default)]
struct Open {
    connections: Mutex<Connections>,
    changed: Condvar,
}

impl Open {
    fn lock(&self) -> MutexGuard<'_, Connections> {
        self.connections.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn wait<'a>(&self, connections: MutexGuard<'a, Connections>) -> MutexGuard<'a, Connections> {
        self.changed.wait(connections).unwrap_or_else(PoisonError::into_inner)
    }

    /// Adds a connection whose peer is not known yet, once there is room.
    fn enter(&self, number: u64, stream: Arc<TcpStream>) {
        let mut connections = self.lock();
        while !connections.has_room() {
            connections = self.wait(connections);
        }
        // The thread of the connection ends when it notices this.
        connections.enter(number, Box::new(move || drop(stream.shutdown(Shutdown::Both))));
    }

    fn remove(&self, number: u64) {
        self.lock().remove(number);
        self.changed.notify_all();
    }
}

/// Performs the handshake. Returns the peer and its quota, or none if the proof fails. Passes a line for the
/// log to `report` if the peer may be a member whose file is wrong.
fn identify(
    access: &Access,
    mut stream: &Stream,
    permit: Permit,
    report: impl FnOnce(String),
) -> Option<(Speaker, Quota)> {
    let nonce = nonce()?;
    stream.write_all(&frame::encode(Kind::Hello, access.group(), &nonce).ok()?).ok()?;
    let hello = handshake::read(stream, Kind::Hello, access.group(), Instant::now() + PATIENCE);
    let hello = hello.inspect_err(|error| access.note_failure(error)).ok()?;
    access.identify_with(permit, &hello, nonce).map_err(|line| line.map(report)).ok()
}

/// The listener and its connections. Dropping it closes them and waits for their threads. The receiver of the
/// events must be dropped before, or the threads would not end.
pub(super) struct Server {
    address: SocketAddr,
    /// None once the listener is closed.
    closer: Option<Closer>,
    open: Arc<Open>,
    accepting: Option<JoinHandle<()>>,
}

impl Server {
    pub(super) fn start(
        config: &Config,
        identity: Option<Identity>,
        verifier: Arc<Verifier>,
        events: &impl Inbox,
    ) -> Result<Self, StartError> {
        let failed = |error| StartError::Listen(config.listen.clone(), error);
        let (listener, closer) = listening::listen(&config.listen).map_err(failed)?;
        let address = listener.address().map_err(failed)?;
        let open = Arc::<Open>::default();
        let access = Arc::new(Access::new(config, verifier));
        let (events, all) = (events.clone(), Arc::clone(&open));
        let accepting =
            spawn("accept", move || accept(&listener, identity.as_ref(), &access, &all, &events))?;
        Ok(Self { address, closer: Some(closer), open, accepting: Some(accepting) })
    }

    pub(super) fn address(&self) -> SocketAddr {
        self.address
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        drop(self.closer.take());
        let _ = self.accepting.take().map(JoinHandle::join);
        let mut connections = self.open.lock();
        while !connections.close_all() {
            connections = self.open.wait(connections);
        }
    }
}

fn accept(
    listener: &Listener,
    identity: Option<&Identity>,
    access: &Arc<Access>,
    open: &Arc<Open>,
    events: &impl Inbox,
) {
    let mut log = AcceptLog::default();
    for (accepted, number) in std::iter::from_fn(|| listener.accept()).zip(0..) {
        let Some((stream, _)) = log.check(accepted) else {
            thread::sleep(PAUSE);
            continue;
        };
        let stream = Arc::new(stream);
        open.enter(number, Arc::clone(&stream));
        let (events, access, all) = (events.clone(), Arc::clone(access), Arc::clone(open));
        let identity = identity.cloned();
        let serving = spawn("serve", move || {
            let report = |line| events.note(line);
            if let Some((stream, permit)) = secure(stream, identity.as_ref(), &access)
                && let Some((who, quota)) = identify(&access, &stream, permit, report)
            {
                all.lock().identify(number, who);
                match who {
                    Speaker::Member(from) => {
                        read_member(&stream, from, access.group(), &quota, &events)
                    }
                    Speaker::Client(client) => {
                        requests::serve(&stream, number, (client, permit), &access, &events)
                    }
                }
            }
            all.remove(number);
        });
        if serving.is_err() {
            open.remove(number);
        }
    }
}

/// Opens TLS, if this member has an identity. The peer then needs a certificate of the group.
fn secure(
    stream: Arc<TcpStream>,
    identity: Option<&Identity>,
    access: &Access,
) -> Option<(Arc<Stream>, Permit)> {
    stream.set_nodelay(true).ok()?;
    stream.set_write_timeout(Some(PATIENCE)).ok()?;
    stream.set_read_timeout(Some(FIRST_BYTE)).ok()?;
    let shown = identity.filter(|it| !it.allows_plain() || stream.peek(&mut [0]).is_ok());
    stream.set_read_timeout(Some(PATIENCE)).ok()?;
    let accepted = Stream::accept(stream, shown, PATIENCE);
    let (stream, guest) = accepted.inspect_err(|error| access.note_failure(error)).ok()?;
    Some((Arc::new(stream), Permit::of(&guest, identity, access.group())?))
}

/// Reads a member's packets until the connection ends, a frame is invalid, or this member has ended.
fn read_member(stream: &Stream, from: Slot, group: GroupId, quota: &Quota, events: &impl Inbox) {
    let (mut stream, mut bytes) = (BufReader::with_capacity(READ, stream), Vec::new());
    while let Ok(packet) = frame::read(&mut stream, &mut bytes, Kind::Member, group) {
        match quota.take(bytes.len()).map(|reservation| events.packet(from, packet, reservation)) {
            Some(true) => {}
            Some(false) => return,
            // The packet is dropped. The protocol retransmits it.
            None => thread::sleep(BACKPRESSURE),
        }
    }
}
