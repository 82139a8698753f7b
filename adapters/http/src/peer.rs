//! One connection of a server: its socket, whether it has a request under way, and whether its client or the server ends.

use crate::room::{FRESH, Requests};
use axum::http::StatusCode;
use futures_util::FutureExt as _;
use quorate_host::wire::socket::break_when_cut;
use std::future::{pending, poll_fn};
use std::io::{self, IoSlice};
use std::pin::{Pin, pin};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Context, Poll};
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite, Interest, ReadBuf};
use tokio::net::TcpStream;
use tokio::sync::{Notify, OwnedSemaphorePermit, watch};
use tokio::time::{Instant, sleep_until, timeout};

/// How long a client may take no byte of its answer, or be cut off, before the operating system closes the connection.
#[cfg(any(target_os = "linux", target_os = "android"))]
const READER_PAUSE: Duration = Duration::from_secs(60);

/// How soon after its request a client closes its sending side, if it does that and still reads.
const HALF_CLOSE: Duration = Duration::from_millis(250);

/// A connection. Each of its requests has it as an extension.
#[derive(Debug)]
pub(crate) struct Peer {
    stream: Mutex<TcpStream>,
    /// Since when it has no request under way.
    idle: Mutex<Option<Instant>>,
    /// Whether the last request was refused, perhaps before its body was read.
    was_refused: AtomicBool,
    displace: Notify,
    requests: Requests,
    ending: watch::Receiver<Option<Instant>>,
    _place: OwnedSemaphorePermit,
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

impl Peer {
    pub(crate) fn new(
        stream: TcpStream,
        place: OwnedSemaphorePermit,
        requests: Requests,
        ending: watch::Receiver<Option<Instant>>,
    ) -> Self {
        let peer = Self {
            stream: Mutex::new(stream),
            idle: Mutex::new(Some(Instant::now())),
            was_refused: AtomicBool::new(false),
            displace: Notify::new(),
            requests,
            ending,
            _place: place,
        };
        peer.allow_no_pause();
        peer.allow_pause();
        peer
    }

    /// Closes the connection within seconds if its client loses the network. That also closes it if the client reads nothing.
    pub(crate) fn allow_no_pause(&self) {
        break_when_cut(&*lock(&self.stream));
    }

    /// Lets the client pause while it reads.
    pub(crate) fn allow_pause(&self) {
        // Fails only for sockets that are not TCP.
        #[cfg(any(target_os = "linux", target_os = "android"))]
        let _ =
            socket2::SockRef::from(&*lock(&self.stream)).set_tcp_user_timeout(Some(READER_PAUSE));
    }

    /// Whether the client has gone, or has closed its sending side. Both look the same.
    pub(crate) fn has_closed(&self) -> bool {
        let ready = lock(&self.stream).ready(Interest::READABLE).now_or_never();
        ready.is_some_and(|ready| ready.map_or(true, |ready| ready.is_read_closed()))
    }

    /// Begins a request. `None` if the server has no room for it. A probe needs none.
    pub(crate) fn work(self: &Arc<Self>, is_probe: bool) -> Option<Work> {
        let free = Arc::clone(&self.requests.free);
        let place = if is_probe { None } else { Some(free.try_acquire_owned().ok()?) };
        *lock(&self.idle) = None;
        Some(Work { peer: Arc::clone(self), _place: place })
    }

    /// Whether more than half of the server's places for requests are taken.
    pub(crate) fn is_crowded(&self) -> bool {
        self.requests.free.available_permits() < self.requests.most / 2
    }

    /// Since when the connection has no request under way, if that is long enough to close it.
    pub(crate) fn idle_since(&self) -> Option<Instant> {
        lock(&self.idle).filter(|since| since.elapsed() >= FRESH)
    }

    /// Whether the connection must give its place to one that waits, after the answer that it is about to send.
    pub(crate) fn gives_way(&self) -> bool {
        self.requests.is_awaited.swap(false, Ordering::Relaxed)
    }

    /// Asks the connection to give its place to another.
    pub(crate) fn displace(&self) {
        self.displace.notify_one();
    }

    /// Waits until the connection is asked for its place while it has no request.
    pub(crate) async fn displaced(&self) {
        loop {
            self.displace.notified().await;
            if self.idle_since().is_some() {
                return;
            }
        }
    }

    pub(crate) fn is_ending(&self) -> bool {
        self.ending.borrow().is_some()
    }

    /// Waits until the server has been ending for this long.
    pub(crate) async fn ending_for(&self, time: Duration) {
        let since = self.ending.clone().wait_for(Option::is_some).await.ok().and_then(|it| *it);
        match since {
            Some(since) => sleep_until(since + time).await,
            None => pending().await,
        }
    }

    pub(crate) fn note_answer(&self, status: StatusCode) {
        self.was_refused.store(!status.is_success(), Ordering::Relaxed);
    }

    /// Reads the rest of a refused request, or what the client has sent after its last one. Closing with unread bytes resets the
    /// connection, and the client may then lose the answer (RFC 9112, section 9.6).
    pub(crate) async fn discard_rest(&self) {
        let read = |context: &mut Context<'_>| {
            let mut bytes = [0; 4_096];
            let mut bytes = ReadBuf::new(&mut bytes);
            let read = Pin::new(&mut *lock(&self.stream)).poll_read(context, &mut bytes);
            read.map(|read| read.is_ok() && !bytes.filled().is_empty())
        };
        if self.was_refused.load(Ordering::Relaxed) || poll_fn(read).now_or_never() == Some(true) {
            while poll_fn(read).await {}
        }
    }
}

/// Does the work of a request, and says whether its client has given up meanwhile. That looks the same as closing the sending
/// side, so the time decides. A caller must still answer, and the answer must be true for a client that reads it.
pub(crate) async fn noting_departure<T>(
    peer: Option<&Peer>,
    work: impl Future<Output = T>,
) -> (T, bool) {
    let mut work = pin!(work);
    if let Ok(done) = timeout(HALF_CLOSE, &mut work).await {
        return (done, false);
    }
    let open = peer.filter(|peer| !peer.has_closed());
    (work.await, open.is_some_and(Peer::has_closed))
}

/// A request under way. Its connection is not closed for another.
pub(crate) struct Work {
    peer: Arc<Peer>,
    _place: Option<OwnedSemaphorePermit>,
}

impl Work {
    pub(crate) fn peer(&self) -> &Peer {
        &self.peer
    }
}

impl Drop for Work {
    fn drop(&mut self) {
        *lock(&self.peer.idle) = Some(Instant::now());
    }
}

/// The socket of a connection, for reading and writing.
pub(crate) struct Socket(pub(crate) Arc<Peer>);

impl AsyncRead for Socket {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut *lock(&self.0.stream)).poll_read(context, bytes)
    }
}

impl AsyncWrite for Socket {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut *lock(&self.0.stream)).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut *lock(&self.0.stream)).poll_write_vectored(context, parts)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *lock(&self.0.stream)).poll_flush(context)
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut *lock(&self.0.stream)).poll_shutdown(context)
    }
}
