//! An HTTP server with limits: of connections, of the time for the head of a request, and of its length.

use axum::Router;
use hyper::Request;
use hyper::body::Incoming;
use hyper::server::conn::http1;
use hyper::service::{Service as _, service_fn};
use hyper_util::rt::{TokioIo, TokioTimer};
use hyper_util::service::TowerToHyperService;
use quorate_host::console::tell;
use quorate_host::server::break_when_cut;
use quorate_host::tls::{Guest, Identity, explain};
use std::io;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpListener;
use tokio::sync::Semaphore;
use tokio::time::timeout;
use tokio_rustls::TlsAcceptor;

/// How long a client may take to send the head of a request, also of the next one on the same connection.
const HEAD: Duration = Duration::from_secs(30);
/// The pause after a connection could not be accepted, for example because too many files are open.
const PAUSE: Duration = Duration::from_millis(50);

/// Serves these routes until the future is dropped, with at most so many open connections. Further clients wait in the queue of
/// the operating system.
pub async fn serve(listener: TcpListener, routes: Router, connections: usize) {
    run(listener, routes, connections, None).await;
}

/// Serves these routes over HTTPS, as [`serve`] does without. The [routes of a gateway](crate::Gateway::routes) then ask what the
/// certificate of a client allows. Clients without a certificate see only the health and the metrics of the nodes.
pub async fn serve_securely(
    listener: TcpListener,
    routes: Router,
    connections: usize,
    identity: Identity,
) {
    run(listener, routes, connections, Some(identity)).await;
}

async fn run(
    listener: TcpListener,
    routes: Router,
    connections: usize,
    identity: Option<Identity>,
) {
    let log = Arc::<HandshakeLog>::default();
    let room = Arc::new(Semaphore::new(connections.max(1)));
    loop {
        // The semaphore is never closed.
        let place = Arc::clone(&room).acquire_owned().await;
        let Ok((stream, _)) = listener.accept().await else {
            tokio::time::sleep(PAUSE).await;
            continue;
        };
        // Otherwise the connection of a client that has lost its network stays open.
        break_when_cut(&stream);
        let (routes, identity, log) = (routes.clone(), identity.clone(), Arc::clone(&log));
        tokio::spawn(async move {
            // A connection that fails concerns only its client.
            let _ = match identity {
                None => answer(Box::new(stream), routes, Guest::Anybody).await,
                Some(identity) => {
                    let shaken = TlsAcceptor::from(identity.open_server()).accept(stream);
                    let stream = match timeout(HEAD, shaken).await {
                        Ok(Ok(stream)) => stream,
                        Ok(Err(error)) => return log.say(&explain(error)),
                        Err(_) => return,
                    };
                    let guest = Guest::with(stream.get_ref().1.peer_certificates());
                    answer(Box::new(stream), routes, guest).await
                }
            };
            drop(place);
        });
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
async fn answer(stream: Box<dyn Stream>, routes: Router, guest: Guest) -> Result<(), hyper::Error> {
    let mut http = http1::Builder::new();
    http.timer(TokioTimer::new()).header_read_timeout(HEAD).max_buf_size(64 << 10);
    let routes = TowerToHyperService::new(routes);
    let service = service_fn(move |mut request: Request<Incoming>| {
        request.extensions_mut().insert(guest.clone());
        routes.call(request)
    });
    http.serve_connection(TokioIo::new(stream), service).await
}
