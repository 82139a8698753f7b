//! Clients that close half, pause, crowd the server, or wait while it ends.

use super::{ANN, BOB, Served, rest_of};
use axum::routing::get;
use quorate_http::{Router, serve_until};
use quorate_kit::{PATIENCE, succeeds_once};
use std::future::pending;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::{Notify, Semaphore};
use tokio::task::JoinHandle;
use tokio::time::{sleep, timeout};

const LARGE: usize = 16 << 20;

/// A server with eight connections. Requests for `/hang` are counted, and never end.
struct Server {
    address: SocketAddr,
    hanging: Arc<Semaphore>,
    stop: Arc<Notify>,
    task: JoinHandle<()>,
}

impl Server {
    async fn start() -> Self {
        let (hanging, stop) = (Arc::new(Semaphore::new(0)), Arc::new(Notify::new()));
        let (count, stopped) = (Arc::clone(&hanging), Arc::clone(&stop));
        let hang = move || {
            count.add_permits(1);
            pending::<()>()
        };
        let routes = Router::new()
            .route("/livez", get(|| async { "ok" }))
            .route("/large", get(|| async { "x".repeat(LARGE) }))
            .route("/hang", get(hang.clone()).post(hang));
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = listener.local_addr().unwrap();
        let stopped = async move { stopped.notified().await };
        let task = tokio::spawn(serve_until(listener, routes, 8, None, stopped));
        Self { address, hanging, stop, task }
    }

    async fn send(&self, request: &str) -> TcpStream {
        let mut stream = TcpStream::connect(self.address).await.unwrap();
        let text = format!("{request} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n");
        stream.write_all(text.as_bytes()).await.unwrap();
        stream
    }

    /// Returns when the request is under way.
    async fn hang(&self, method: &str) -> TcpStream {
        let stream = self.send(&format!("{method} /hang")).await;
        self.hanging.acquire().await.unwrap().forget();
        stream
    }
}

#[tokio::test]
async fn no_crowd_keeps_a_probe_out() {
    succeeds_once(probe_passes_the_crowd).await;
}

/// Whether the probe was answered before idle connections time out.
async fn probe_passes_the_crowd() -> bool {
    let server = Server::start().await;
    let mut crowd = Vec::new();
    for _ in 0..7 {
        crowd.push(server.hang("GET").await);
    }
    let refusal = rest_of(server.send("GET /hang").await).await;
    assert!(refusal.contains(" 503 ") && refusal.contains("retry-after: 1"), "{refusal}");
    let began = Instant::now();
    for _ in 0..4 {
        crowd.push(TcpStream::connect(server.address).await.unwrap());
    }
    assert!(rest_of(server.send("GET /livez").await).await.ends_with("ok"));
    began.elapsed() < Duration::from_secs(20)
}

#[cfg(target_os = "linux")]
#[tokio::test]
async fn a_reader_may_pause_for_longer_than_a_member_may_be_silent() {
    let server = Server::start().await;
    let stream = server.send("GET /large").await;
    sleep(quorate_host::wire::socket::SILENCE + Duration::from_secs(3)).await;
    assert!(rest_of(stream).await.len() > LARGE);
}

#[tokio::test]
async fn bytes_after_the_last_request_do_not_cut_its_answer() {
    let server = Server::start().await;
    let mut stream = server.send("GET /large").await;
    stream.peek(&mut [0]).await.unwrap();
    stream.write_all(b"\r\n").await.unwrap();
    assert!(rest_of(stream).await.len() > LARGE);
}

#[tokio::test]
async fn a_watch_for_which_there_is_no_room_is_told_when_to_return() {
    let (group, mut watches) = (Served::start().await, Vec::new());
    for _ in 0..64 {
        let watch = group.send("GET /v1/events", "", "").await;
        watch.peek(&mut [0]).await.unwrap();
        watches.push(watch);
    }
    let refusal = group.exchange("GET /v1/events", "", "").await;
    assert!(refusal.contains(" 503 ") && refusal.contains("retry-after: 1"), "{refusal}");
}

#[tokio::test]
async fn a_server_that_ends_answers_requests_that_do_not() {
    let server = Server::start().await;
    let (read, change) = (server.hang("GET").await, server.hang("POST").await);
    server.stop.notify_one();
    assert!(rest_of(read).await.starts_with("HTTP/1.1 503"));
    assert!(rest_of(change).await.starts_with("HTTP/1.1 504"));
    timeout(PATIENCE, server.task).await.unwrap().unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_client_that_has_closed_its_sending_side_is_answered() {
    succeeds_once(answers_half_closed_clients).await;
}

/// Whether each answer came long before the end of the wait that a request has asked for.
async fn answers_half_closed_clients() -> bool {
    let group = Served::start().await;
    let mut events = group.send("GET /v1/events", "", "").await;
    events.shutdown().await.unwrap();
    // A request that waits cannot tell such a client from one that has gone.
    for (query, body, code) in [("", ANN, " 200 "), ("?wait_ms=60000", BOB, " 409 ")] {
        let mut stream = group.send(&format!("PUT /v1/leases/db{query}"), "", body).await;
        stream.shutdown().await.unwrap();
        let Ok(answer) = timeout(Duration::from_secs(30), rest_of(stream)).await else {
            return false;
        };
        assert!(answer.contains(code), "{answer}");
    }
    let mut text = Vec::new();
    while !String::from_utf8_lossy(&text).contains("event: granted") {
        let read = timeout(PATIENCE, events.read_buf(&mut text)).await;
        assert!(read.unwrap().unwrap() > 0);
    }
    true
}
