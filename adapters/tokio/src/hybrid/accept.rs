//! The connections that other members and clients of critical commands open. [`Connections`] decides which of them stay
//! open.

use crate::accept::within;
use crate::secure::Stream;
use crate::stream::{read_whole, write_hello, write_steadily};
use crate::task::boxed;
use quorate::codec::Codec;
use quorate_host::client::links::{PATIENCE, PAUSE, Quota, Reservation, SendQueue, Waiting};
use quorate_host::connections::AcceptLog;
use quorate_host::council::runtime::{
    Access, BACKPRESSURE, Connections, FIRST_BYTE, quota_for_replies,
};
use quorate_host::group::council::Permit;
use quorate_host::hybrid::Event;
use quorate_host::service::Service;
use quorate_host::signing::{Request, Speaker, nonce};
use quorate_host::tls::Identity;
use quorate_host::wire::frame::Kind;
use serde::de::DeserializeOwned;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use tokio::io::{BufReader, ReadHalf, WriteHalf, split};
use tokio::net::{TcpListener, TcpStream};
use tokio::select;
use tokio::sync::{Notify, mpsc, oneshot};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

/// What all connections share.
pub(super) struct Shared<S: Service<Command: Codec>> {
    access: Access,
    identity: Option<Identity>,
    connections: Mutex<Connections>,
    events: mpsc::Sender<Event<S>>,
    log: mpsc::Sender<String>,
}

impl<S: Service<Command: Codec>> Shared<S> {
    pub(super) fn new(
        access: Access,
        identity: Option<Identity>,
        events: mpsc::Sender<Event<S>>,
        log: mpsc::Sender<String>,
    ) -> Self {
        Self { access, identity, connections: Mutex::default(), events, log }
    }

    fn connections(&self) -> MutexGuard<'_, Connections> {
        self.connections.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Accepts connections until the node ends. Then closes the port and all connections.
pub(super) async fn run<S: Service<Command: Codec>>(
    shared: Shared<S>,
    listener: TcpListener,
    mut ended: oneshot::Receiver<()>,
) {
    let (shared, mut serving) = (Arc::new(shared), JoinSet::new());
    let (mut number, mut log) = (0_u64, AcceptLog::default());
    loop {
        let accepted = select! {
            accepted = listener.accept() => accepted,
            Some(_) = serving.join_next() => continue,
            _ = &mut ended => break,
        };
        let Some((stream, _)) = log.check(accepted) else {
            sleep(PAUSE).await;
            continue;
        };
        while !shared.connections().has_room() {
            let _ = serving.join_next().await;
        }
        number = number.saturating_add(1);
        let closing = Arc::new(Notify::new());
        let end = Arc::clone(&closing);
        shared.connections().enter(number, Box::new(move || end.notify_one()));
        serving.spawn(boxed(serve(Arc::clone(&shared), number, stream, closing)));
    }
    drop(listener);
    serving.shutdown().await;
}

/// Removes a connection from the list when its task ends.
struct Visit<S: Service<Command: Codec>>(Arc<Shared<S>>, u64);

impl<S: Service<Command: Codec>> Drop for Visit<S> {
    fn drop(&mut self) {
        self.0.connections().remove(self.1);
    }
}

/// Serves a connection until it ends, sends an invalid frame, or is to be closed.
async fn serve<S: Service<Command: Codec>>(
    shared: Arc<Shared<S>>,
    number: u64,
    stream: TcpStream,
    closing: Arc<Notify>,
) {
    let _visit = Visit(Arc::clone(&shared), number);
    let identified = select! {
        identified = identify(&shared, stream) => identified,
        () = closing.notified() => None,
    };
    let Some((stream, who, quota, permit)) = identified else { return };
    shared.connections().identify(number, who);
    let (from, to) = split(stream);
    let client = match who {
        Speaker::Member(member) => {
            let packets = read_packets(&shared, Kind::Member, &quota, from, |packet, held| {
                Some(Event::Packet(member, packet, held))
            });
            return select! {
                () = packets => {}
                () = closing.notified() => {}
            };
        }
        Speaker::Client(client) => client,
    };
    // The quota of the queue limits how many replies wait.
    let (replies, waiting) = mpsc::unbounded_channel();
    let replies = Box::new(move |frame| replies.send(frame).is_ok());
    let replies = SendQueue::new(quota_for_replies(), replies);
    if shared.events.send(Event::Opened(number, client, replies)).await.is_err() {
        return;
    }
    let requests = read_packets(&shared, Kind::Request, &quota, from, |request: Request, held| {
        // A client may send only its own requests.
        let is_allowed = request.client == client && shared.access.allows(permit, &request);
        is_allowed.then(|| Event::Request(client, request, held))
    });
    select! {
        () = requests => {}
        () = write_replies(to, waiting) => {}
        () = closing.notified() => {}
    }
    let _ = shared.events.send(Event::Closed(number)).await;
}

/// Performs the handshake. Returns the peer and its quota, or none if the proof fails.
async fn identify<S: Service<Command: Codec>>(
    shared: &Shared<S>,
    stream: TcpStream,
) -> Option<(Stream, Speaker, Quota, Permit)> {
    let (nonce, group) = (nonce()?, shared.access.group());
    stream.set_nodelay(true).ok()?;
    let mut shown = shared.identity.as_ref();
    if shown.is_some_and(Identity::allows_plain)
        && timeout(FIRST_BYTE, stream.peek(&mut [0])).await.is_err()
    {
        shown = None;
    }
    let secured = Stream::accept(stream, shown);
    let note = |error: &_| shared.access.note_failure(error);
    let (mut stream, guest) = within(PATIENCE, secured).await.inspect_err(note).ok()?;
    // With TLS, the peer needs a certificate of the group.
    let permit = Permit::of(&guest, shared.identity.as_ref(), group)?;
    let connection = &mut stream;
    within(PATIENCE, write_hello(connection, group, &nonce)).await.ok()?;
    // Without a buffer, because packets follow at once.
    let mut bytes = Vec::new();
    let hello = within(PATIENCE, read_whole(connection, &mut bytes, Kind::Hello, group)).await;
    let hello = hello.inspect_err(note).ok()?;
    match shared.access.identify_with(permit, &hello, nonce) {
        Ok((who, quota)) => Some((stream, who, quota, permit)),
        Err(line) => {
            if let Some(line) = line {
                let _ = shared.log.send(line).await;
            }
            None
        }
    }
}

/// Reads packets until the connection ends, a frame is invalid, or `event` returns none.
async fn read_packets<S: Service<Command: Codec>, T: DeserializeOwned>(
    shared: &Shared<S>,
    kind: Kind,
    quota: &Quota,
    from: ReadHalf<Stream>,
    event: impl Fn(T, Reservation) -> Option<Event<S>>,
) {
    let (mut from, mut bytes) = (BufReader::new(from), Vec::new());
    while let Ok(packet) = read_whole(&mut from, &mut bytes, kind, shared.access.group()).await {
        let Some(reservation) = quota.take(bytes.len()) else {
            // The packet is dropped. The protocol retransmits it.
            sleep(BACKPRESSURE).await;
            continue;
        };
        let Some(event) = event(packet, reservation) else { return };
        if shared.events.send(event).await.is_err() {
            return;
        }
    }
}

/// Writes the replies to a client until the client stops reading.
async fn write_replies(mut to: WriteHalf<Stream>, mut waiting: mpsc::UnboundedReceiver<Waiting>) {
    while let Some((frame, _reservation)) = waiting.recv().await {
        if write_steadily(&mut to, &frame, PATIENCE).await.is_err() {
            // The client may have got a part of the reply, so the connection cannot be used any more.
            return;
        }
    }
}
