//! What the answers to an acquire promise, and requests that wait for a lease.

use super::{ANN, BOB, Served, number, rest_of};
use quorate::lease::{Command, Response, Table};
use quorate_host::client::session::{Asking, Heard, Next, Work};
use quorate_host::clock::Clock;
use quorate_host::service::lease::Query;
use quorate_host::wire::frame::{Kind, value_of};
use quorate_host::wire::protocol::{Reply, ReplyBody, Request};
use quorate_kit::{PATIENCE, succeeds_once};
use quorate_tokio::GroupId;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::SeqCst};
use std::time::{Duration, Instant};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::sleep;

const KEY: &str = "Idempotency-Key: job-7\r\n";
const BRIEFLY: &str = r#"{"holder": "ann", "duration_ms": 1500}"#;

/// Stands between a gateway and its node.
#[derive(Default)]
struct Relay {
    connections: AtomicU64,
    /// How often the gateway has sent something.
    writes: AtomicU64,
    /// How long it keeps the bytes of the gateway, in milliseconds.
    delay: AtomicU64,
    /// Whether it keeps the bytes of the gateway until the test says otherwise.
    holds: AtomicBool,
    /// Whether it closes everything for good after the reply to a request that names the holder `ann`.
    breaks: AtomicBool,
}

impl Relay {
    /// A group whose gateway reaches the node through a relay.
    async fn start() -> (Served, Arc<Self>) {
        let direct = Served::start().await;
        assert_eq!(direct.get("/v1/leases").await.0, 200);
        let relay = Arc::<Self>::default();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let addresses = [listener.local_addr().unwrap().to_string()];
        tokio::spawn(Arc::clone(&relay).run(listener, direct.nodes.address(1)));
        (Served::through(direct.nodes, &addresses, PATIENCE).await, relay)
    }

    async fn run(self: Arc<Self>, listener: TcpListener, node: String) {
        let mut open = tokio::task::JoinSet::new();
        loop {
            tokio::select! {
                Ok((gateway, _)) = listener.accept() => {
                    open.spawn(Arc::clone(&self).pass(gateway, TcpStream::connect(&node).await.unwrap()));
                }
                Some(Ok(last)) = open.join_next() => if let Some((gateway, reply)) = last {
                    // The gateway has no thread of its own, so it finds both closed before it sends again.
                    return drop(gateway.try_write(&reply));
                },
            }
        }
    }

    /// Passes on one connection. Returns it with the last reply, if the relay breaks.
    async fn pass(
        self: Arc<Self>,
        mut gateway: TcpStream,
        mut node: TcpStream,
    ) -> Option<(TcpStream, Vec<u8>)> {
        self.connections.fetch_add(1, SeqCst);
        let (mut up, mut down, mut is_last) = ([0; 4_096], [0; 4_096], false);
        loop {
            tokio::select! {
                read = gateway.read(&mut up) => {
                    let Ok(read @ 1..) = read else { return None };
                    self.writes.fetch_add(1, SeqCst);
                    is_last |= self.breaks.load(SeqCst) && up[..read].windows(4).any(|it| it == b"\x03ann");
                    sleep(Duration::from_millis(self.delay.load(SeqCst))).await;
                    while self.holds.load(SeqCst) {
                        sleep(Duration::from_millis(10)).await;
                    }
                    node.write_all(&up[..read]).await.unwrap();
                }
                read = node.read(&mut down) => {
                    let Ok(read @ 1..) = read else { return None };
                    if is_last {
                        return Some((gateway, down[..read].to_vec()));
                    }
                    let _ = gateway.write_all(&down[..read]).await;
                }
            }
        }
    }
}

#[tokio::test]
async fn eighty_changes_at_once_share_a_connection_and_each_gets_its_own_answer() {
    let ((group, relay), mut all) = (Relay::start().await, tokio::task::JoinSet::new());
    for amount in 1..=80 {
        let body = format!("{{\"amount\": {amount}}}");
        let stream = group.send(&format!("POST /v1/data/n{amount}/count"), "", &body).await;
        all.spawn(async move { assert_eq!(number(&rest_of(stream).await, "count"), amount) });
    }
    all.join_all().await;
    assert_eq!(relay.connections.load(SeqCst), 1);
}

#[tokio::test]
async fn requests_with_keys_share_a_connection() {
    let (group, relay) = Relay::start().await;
    for count in [1, 2, 2, 3] {
        let key = format!("Idempotency-Key: {count}\r\n");
        let (_, body) = group.ask("POST /v1/data/n/count", &key, r#"{"amount": 1}"#).await;
        assert_eq!(number(&body, "count"), count);
    }
    let (_, body) = group.ask("POST /v1/data/n/count", "", r#"{"amount": 1}"#).await;
    assert_eq!((number(&body, "count"), relay.connections.load(SeqCst)), (4, 1));
}

#[test]
fn a_late_reply_to_one_key_is_no_reply_to_the_next_on_the_same_connection() {
    let (nodes, group, now) = (["node:1".to_owned()], GroupId::new(1), Clock::default().now());
    let mut asking = Asking::<Table>::new(&nodes, group, Duration::from_secs(5)).unwrap();
    let reply = |number, body| Heard::Reply(Reply { number, body });
    let number_in = |next| {
        let Next::Send { frame, .. } = next else { panic!("{next:?}") };
        value_of::<Request<Command, Query>>(&frame, Kind::Request, group).unwrap().number
    };
    let send = |asking: &mut Asking<Table>, key: &[u8]| {
        let own = asking.enter_key(key).unwrap();
        let open = number_in(asking.begin(now, &Work::Command(Command::Expire)));
        (own, number_in(asking.hear(now, 0, reply(open, ReplyBody::Opened))))
    };
    let (own, first) = send(&mut asking, b"one");
    asking.leave_key(own);
    let (_, second) = send(&mut asking, b"two");
    let done = |number| reply(number, ReplyBody::Done(Response::Released));
    assert!(matches!(asking.hear(now, 0, done(first)), Next::Hear { .. }));
    assert!(matches!(asking.hear(now, 0, done(second)), Next::Done(Ok(_))));
}

#[tokio::test]
async fn a_grant_that_cannot_be_confirmed_is_not_said_to_have_had_no_effect() {
    // On a slow machine the timeout may end before the grant.
    succeeds_once(async || {
        let (group, relay) = Relay::start().await;
        relay.breaks.store(true, SeqCst);
        let (code, body) = group.ask("PUT /v1/leases/db?timeout_ms=5000", KEY, ANN).await;
        println!("{body}");
        assert!(code == 503 || code == 504, "{body}");
        code == 504 && body.contains("same key")
    })
    .await;
}

#[tokio::test]
async fn a_grant_that_leaves_no_time_is_no_success() {
    let (group, relay) = Relay::start().await;
    relay.delay.store(150, SeqCst);
    let short = r#"{"holder": "ann", "duration_ms": 100}"#;
    let (code, body) = group.ask("PUT /v1/leases/db", "", short).await;
    assert!(code == 409 && body.contains("too late"), "{body}");
    assert_eq!(group.get("/v1/leases/db").await.0, 404);
    // The renewal arrives in time, but the client counts from before three commands.
    let short = r#"{"holder": "ann", "duration_ms": 450}"#;
    let (code, body) = group.ask("PUT /v1/leases/db", KEY, short).await;
    assert!(code == 504 || code == 409, "{body}");
}

#[tokio::test]
async fn a_slow_grant_is_released_if_its_client_has_given_up_and_not_if_it_has_closed_half() {
    let (group, relay) = Relay::start().await;
    assert_eq!(group.ask("PUT /v1/leases/first", "", ANN).await.0, 200);
    for (scope, gives_up, answer, found) in [("a", false, " 200 ", 200), ("b", true, " 409 ", 404)]
    {
        relay.holds.store(true, SeqCst);
        relay.writes.store(0, SeqCst);
        let mut stream = group.send(&format!("PUT /v1/leases/{scope}"), "", ANN).await;
        if !gives_up {
            stream.shutdown().await.unwrap();
        }
        while relay.writes.load(SeqCst) == 0 {
            sleep(Duration::from_millis(10)).await;
        }
        // The gateway looks at the client a quarter of a second after its first write. It shares the test's thread, so it has looked
        // before the second of these timers ends, however slow the machine is.
        sleep(Duration::from_millis(500)).await;
        sleep(Duration::from_millis(10)).await;
        if gives_up {
            stream.shutdown().await.unwrap();
        }
        relay.holds.store(false, SeqCst);
        let text = rest_of(stream).await;
        assert!(text.contains(answer), "{text}");
        assert_eq!(group.get(&format!("/v1/leases/{scope}")).await.0, found);
    }
}

#[tokio::test]
async fn a_page_of_shortened_names_does_not_read_all_of_them() {
    let (group, relay) = Relay::start().await;
    for number in 0..20 {
        let request = format!("PUT /v1/leases/{}{number}", "n".repeat(60));
        assert_eq!(group.ask(&request, "", ANN).await.0, 200);
    }
    relay.writes.store(0, SeqCst);
    let (_, body) = group.get(&format!("/v1/leases?limit=1&prefix={}~", "n".repeat(24))).await;
    assert_eq!(body.matches("scope").count(), 1, "{body}");
    assert!(relay.writes.load(SeqCst) < 10);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lease_is_free_when_the_refusal_says_so() {
    let group = Served::start().await;
    let refusal = loop {
        group.ask("PUT /v1/leases/db", "", BRIEFLY).await;
        let (_, body) = group.ask("PUT /v1/leases/db", "", BRIEFLY).await;
        if body.contains(r#""error":"held""#) {
            break body;
        }
    };
    sleep(Duration::from_millis(number(&refusal, "retry_in_ms"))).await;
    assert_eq!(group.ask("PUT /v1/leases/db", "", BOB).await.0, 200);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_waits_for_a_lease_and_says_from_when_it_counts() {
    succeeds_once(says_how_long_it_waited).await;
}

/// Whether the grant names most of the wait. On a slow machine the gateway may read the request late.
async fn says_how_long_it_waited() -> bool {
    let group = Served::start().await;
    let token = number(&group.ask("PUT /v1/leases/db", "", ANN).await.1, "token");
    let gone = group.send("PUT /v1/leases/db?wait_ms=60000", "", ANN).await;
    let sent = Instant::now();
    let waiting = group.send("PUT /v1/leases/db?wait_ms=60000", KEY, BOB).await;
    let (code, body) = group.ask("PUT /v1/leases/db?wait_ms=1000", "", BOB).await;
    assert!(code == 409 && sent.elapsed() >= Duration::from_secs(1), "{body}");
    drop(gone);
    assert_eq!(group.ask(&format!("DELETE /v1/leases/db?token={token}"), "", "").await.0, 204);
    let grant = rest_of(waiting).await;
    let waited = u128::from(number(&grant, "waited_ms"));
    assert!(waited <= sent.elapsed().as_millis(), "{grant}");
    let (code, again) = group.ask("PUT /v1/leases/db?wait_ms=60000", KEY, BOB).await;
    assert!(code == 200 && number(&again, "token") == number(&grant, "token"), "{again}");
    waited > 500
}

#[tokio::test(flavor = "multi_thread")]
async fn requests_that_wait_leave_room_for_others() {
    let group = Arc::new(Served::start().await);
    let token = number(&group.ask("PUT /v1/leases/db", "", ANN).await.1, "token");
    let mut waiting = tokio::task::JoinSet::new();
    for _ in 0..60 {
        waiting.spawn(rest_of(group.send("PUT /v1/leases/db?wait_ms=50000", "", BOB).await));
    }
    let first = waiting.join_next().await.unwrap().unwrap();
    assert!(first.contains(" 503 ") && first.contains("too many requests wait"), "{first}");
    let renew = format!("{{\"token\": {token}}}");
    assert_eq!(group.ask("POST /v1/leases/db/renew", "", &renew).await.0, 200);
}
