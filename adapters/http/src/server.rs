//! An HTTP server with limits: of connections, of the time for the head of a request, and of its length.

use crate::answer::Refusal;
use crate::peer::{Peer, Socket, Work};
use crate::room::{FRESH, Room};
use axum::Router;
use axum::body::{Body, Bytes};
use axum::http::HeaderValue;
use axum::http::header::{CONNECTION, CONTENT_TYPE};
use axum::response::{IntoResponse as _, Response};
use futures_util::stream::unfold;
use futures_util::{FutureExt as _, StreamExt as _};
use hyper::Request;
use hyper::body::{Body as _, Incoming};
use hyper::server::conn::http1;
use hyper::service::{Service as _, service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use quorate_host::logging::tell;
use quorate_host::tls::{Guest, Identity, explain};
use std::convert::Infallible;
use std::future::pending;
use std::io;
use std::pin::pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpListener;
use tokio::select;
use tokio::time::{sleep, timeout};
use tokio_rustls::TlsAcceptor;

/// How long a client may take to send the head of a request, also of the next one on the same connection.
const HEAD: Duration = Duration::from_secs(30);
/// The pause after a connection could not be accepted, for example because too many files are open.
const PAUSE: Duration = Duration::from_millis(50);
/// How long requests may go on once the server is to end.
const FINISH: Duration = Duration::from_secs(5);
/// How long a client has to take its last answer.
const TAKE: Duration = Duration::from_secs(1);
/// How often a stream of events looks whether its client has gone.
const LOOK: Duration = Duration::from_millis(100);

/// Serves these routes until the future is dropped, with at most so many open connections. When all are taken, the server closes
/// the one that has been without a request for the longest. An eighth of them has no request but `/livez`: further requests get
/// status 503.
pub async fn serve(listener: TcpListener, routes: Router, connections: usize) {
    serve_until(listener, routes, connections, None, pending()).await;
}

/// Serves these routes over HTTPS, as [`serve`] does without. The [routes of a gateway](crate::Gateway::routes) then ask what the
/// certificate of a client allows. Clients without a certificate see only the health and the metrics of the nodes.
pub async fn serve_securely(
    listener: TcpListener,
    routes: Router,
    connections: usize,
    identity: Identity,
) {
    serve_until(listener, routes, connections, Some(identity), pending()).await;
}

/// Serves as [`serve`] does, or with an identity as [`serve_securely`] does, until `stop` is ready. Then the server closes the
/// port, ends streams of events and waits for leases, answers the requests under way, and returns within six seconds.
pub async fn serve_until(
    listener: TcpListener,
    routes: Router,
    connections: usize,
    identity: Option<Identity>,
    stop: impl Future<Output = ()>,
) {
    let (mut room, log) = (Room::new(connections), Arc::<HandshakeLog>::default());
    let begin = |peer| {
        tokio::spawn(attend(peer, routes.clone(), identity.clone(), Arc::clone(&log)));
    };
    let accept = async {
        loop {
            match listener.accept().await {
                Ok((stream, _)) => begin(room.admit(stream).await),
                Err(_) => sleep(PAUSE).await,
            }
        }
    };
    select! {
        () = accept => {}
        () = stop => {}
    }
    // Clients in the queue of the operating system have sent their requests too.
    let queued = || listener.accept().now_or_never()?.ok();
    while let Some(peer) = queued().and_then(|(stream, _)| room.try_admit(stream)) {
        begin(peer);
    }
    drop(listener);
    room.end().await;
}

/// Serves one connection. One that fails concerns only its client.
async fn attend(peer: Arc<Peer>, routes: Router, tls: Option<Identity>, log: Arc<HandshakeLog>) {
    let socket = Socket(Arc::clone(&peer));
    let served = async {
        let Some(identity) = tls else {
            return answer(Box::new(socket), &peer, routes, Guest::Anybody).await;
        };
        let shaken = timeout(HEAD, TlsAcceptor::from(identity.open_server()).accept(socket));
        let stream = select! {
            shaken = shaken => match shaken {
                Ok(Ok(stream)) => stream,
                Ok(Err(error)) if error.kind() == io::ErrorKind::InvalidData => return log.say(&explain(error)),
                // Browsers open connections that they do not use, and checks of a port close or reset theirs.
                Ok(Err(_)) | Err(_) => return,
            },
            () = peer.ending_for(FRESH) => return,
        };
        let guest = Guest::with(stream.get_ref().1.peer_certificates());
        answer(Box::new(stream), &peer, routes, guest).await;
    };
    select! {
        // A request that has arrived is read first, and keeps the connection.
        biased;
        () = served => {}
        () = peer.displaced() => {}
        () = peer.ending_for(FINISH + TAKE) => {}
    }
}

/// Says why clients get no TLS connection, once a second at most.
#[derive(Default)]
struct HandshakeLog(Mutex<Option<Instant>>);

impl HandshakeLog {
    fn say(&self, error: &io::Error) {
        let mut said = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if said.is_none_or(|at| at.elapsed() >= Duration::from_secs(1)) {
            *said = Some(Instant::now());
            tell(format_args!("a client of HTTPS was not served: {error}"));
        }
    }
}

/// A connection with or without TLS. It is a trait object, so that hyper is compiled once.
trait Stream: AsyncRead + AsyncWrite + Unpin + Send {}

impl<S: AsyncRead + AsyncWrite + Unpin + Send> Stream for S {}

/// Answers the requests of one connection. Each request carries who sends it.
async fn answer(stream: Box<dyn Stream>, peer: &Arc<Peer>, routes: Router, guest: Guest) {
    let mut http = http1::Builder::new();
    http.timer(TokioTimer::new()).header_read_timeout(HEAD).max_buf_size(64 << 10);
    // A client that closes its sending side still wants its answer (RFC 9112, section 9.6).
    http.half_close(true);
    let (routes, of) = (TowerToHyperService::new(routes), Arc::clone(peer));
    let service = service_fn(move |mut request: Request<Incoming>| {
        request.extensions_mut().insert(guest.clone());
        request.extensions_mut().insert(Arc::clone(&of));
        respond(request, Arc::clone(&of), routes.clone()).map(Ok::<_, Infallible>)
    });
    let mut connection = pin!(http.serve_connection(TokioIo::new(stream), service));
    select! {
        biased;
        _ = &mut connection => {}
        () = peer.ending_for(FRESH) => {
            connection.as_mut().graceful_shutdown();
            let _ = connection.await;
        }
    }
    let _ = timeout(TAKE, peer.discard_rest()).await;
}

/// Answers one request, if there is room for it.
async fn respond(
    request: Request<Incoming>,
    peer: Arc<Peer>,
    routes: TowerToHyperService<Router>,
) -> Response {
    let is_safe = request.method().is_safe();
    // A request with a body can keep its connection for long.
    let is_probe = request.uri().path() == "/livez" && request.body().is_end_stream();
    let mut response = match peer.work(is_probe) {
        None => {
            let message =
                "this node works on as many requests as it can; the request had no effect";
            Refusal::unavailable("busy", message).into_response()
        }
        Some(work) => select! {
            Ok(response) = routes.call(request) => keep_if_stream(response, work),
            () = peer.ending_for(FINISH) => unfinished(is_safe).into_response(),
        },
    };
    peer.note_answer(response.status());
    if peer.is_ending() || !is_stream(&response) && peer.gives_way() {
        response.headers_mut().insert(CONNECTION, HeaderValue::from_static("close"));
    }
    response
}

/// The answer to a request that the server has given up. A change may have reached the group.
fn unfinished(is_safe: bool) -> Refusal {
    if is_safe {
        return Refusal::unavailable("busy", "this node ends; ask another one");
    }
    Refusal::unknown("this node ends; the request took effect once or not at all; ask another node")
}

fn is_stream(response: &Response) -> bool {
    response.headers().get(CONTENT_TYPE).is_some_and(|it| it == "text/event-stream")
}

/// A stream of events counts as a request under way. It ends when the server does, or when its client has gone.
fn keep_if_stream(response: Response, work: Work) -> Response {
    if !is_stream(&response) {
        return response;
    }
    let next = |(mut events, work, probes): (axum::body::BodyDataStream, Work, u8)| async move {
        while !work.peer().is_ending() {
            match timeout(LOOK, events.next()).await {
                Ok(event) => return Some((event?, (events, work, probes))),
                // Only writing tells a client that has gone from one that has closed its sending side: the second write fails.
                Err(_) if probes > 0 && work.peer().has_closed() => {
                    return Some((Ok(Bytes::from_static(b":\n")), (events, work, probes - 1)));
                }
                Err(_) => {}
            }
        }
        None
    };
    response.map(|body| Body::from_stream(unfold((body.into_data_stream(), work, 3), next)))
}
