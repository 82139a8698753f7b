//! A gateway beside a real node, asked over real sockets.

mod application;
mod connections;
mod grants;
mod names;
mod readiness;
mod served;

use quorate_host::service::lease::table;
use quorate_kit::{PATIENCE, succeeds_once};
use served::{Served, alone, rest_of, start_node};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

const ANN: &str = r#"{"holder": "ann", "duration_ms": 60000}"#;
const BOB: &str = r#"{"holder": "bob", "duration_ms": 60000}"#;

/// The number that follows a name in a JSON object.
fn number(body: &str, name: &str) -> u64 {
    let rest =
        body.split_once(&format!("\"{name}\":")).unwrap_or_else(|| panic!("{name} in {body}")).1;
    rest.split(|c: char| !c.is_ascii_digit()).next().unwrap().parse().unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lease_is_acquired_renewed_and_released() {
    let group = Served::start().await;
    let (code, body) = group.ask("PUT /v1/leases/db", "", ANN).await;
    assert_eq!(code, 200, "{body}");
    let token = number(&body, "token");
    let (code, body) = group.ask("PUT /v1/leases/db", "", BOB).await;
    assert!(
        code == 409 && body.contains(r#""error":"held""#) && body.contains(r#""holder":"ann""#),
        "{body}"
    );
    let (code, body) = group.get("/v1/leases/db").await;
    assert!(code == 200 && number(&body, "expires_in_ms") > 30_000, "{body}");
    let renew = format!("{{\"token\": {token}}}");
    assert_eq!(group.ask("POST /v1/leases/db/renew", "", &renew).await.0, 200);
    let (code, body) = group.ask("POST /v1/leases/db/renew", "", r#"{"token": 1}"#).await;
    assert!(code == 404 && body.contains("not_held"), "{body}");
    assert_eq!(group.ask(&format!("DELETE /v1/leases/db?token={token}"), "", "").await.0, 204);
    assert_eq!(group.get("/v1/leases").await, (200, "[]".to_owned()));
    let answer = group.exchange("GET /v1/leases/db", "", "").await;
    assert!(answer.contains(" 404 ") && answer.contains("cache-control: no-store"), "{answer}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_repeated_request_with_a_key_takes_effect_once() {
    let group = Served::start().await;
    let key = "Idempotency-Key: start-of-job-7\r\n";
    let first = group.ask("PUT /v1/leases/db", key, ANN).await;
    assert_eq!(first.0, 200, "{}", first.1);
    assert_eq!(group.ask("PUT /v1/leases/db", key, ANN).await, first);
    assert_eq!(
        group.ask("PUT /v1/leases/db", "", ANN).await.0,
        409,
        "without the key it is a new request"
    );
    assert_eq!(
        group.ask("PUT /v1/leases/db", key, BOB).await.0,
        409,
        "the key belongs to the command"
    );
    let release = format!("DELETE /v1/leases/db?token={}", number(&first.1, "token"));
    assert_eq!(group.ask(&release, "", "").await.0, 204);
    let (code, refusal) = group.ask("PUT /v1/leases/db", key, ANN).await;
    assert!(code == 409 && refusal.contains("has ended; use another key"), "{refusal}");
    for _ in 0..2 {
        let answer = group.ask("POST /v1/data/visits/count", key, r#"{"amount": 1}"#).await;
        assert_eq!(answer, (200, r#"{"count":1}"#.to_owned()));
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn data_are_counted_written_and_collected() {
    let group = Served::start().await;
    assert_eq!(
        group.ask("POST /v1/data/page/count", "", r#"{"amount": -3}"#).await.1,
        r#"{"count":-3}"#
    );
    let script = r#"{"text": "<script>alert(1)</script>"}"#;
    assert_eq!(group.ask("PUT /v1/data/page/text", "", script).await.0, 200);
    assert_eq!(group.ask("POST /v1/data/page/elements", "", r#"{"element": "a"}"#).await.0, 200);
    let (code, body) = group.get("/v1/data/page?without_quorum=true").await;
    assert!(
        code == 200 && body.contains("<script>") && body.contains(r#""elements":["a"]"#),
        "{body}"
    );
    assert_eq!(group.get("/v1/data?prefix=pa").await.1, r#"{"names":["page"]}"#);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_watch_continues_after_the_last_event() {
    let group = Served::start().await;
    for scope in ["one", "two"] {
        assert_eq!(group.ask(&format!("PUT /v1/leases/{scope}"), "", ANN).await.0, 200);
    }
    let mut stream = TcpStream::connect(&group.http).await.unwrap();
    let index = number(&group.get("/v1/leases/one").await.1, "token");
    let request = format!("GET /v1/events HTTP/1.1\r\nHost: x\r\nLast-Event-ID: {index}\r\n\r\n");
    stream.write_all(request.as_bytes()).await.unwrap();
    let (mut text, mut bytes) = (String::new(), [0; 4_096]);
    while !text.contains("\"two\"") {
        let read = timeout(PATIENCE, stream.read(&mut bytes)).await.unwrap().unwrap();
        text += str::from_utf8(&bytes[..read]).unwrap();
    }
    assert!(text.contains("event: granted") && !text.contains("\"one\""), "{text}");
}

#[tokio::test(flavor = "multi_thread")]
async fn health_metrics_and_the_page_are_shown() {
    let group = Served::start().await;
    assert_eq!(group.ask("PUT /v1/leases/db", "", ANN).await.0, 200);
    assert_eq!(group.get("/livez").await.0, 200);
    assert_eq!(group.get("/readyz").await.0, 200);
    let (code, status) = group.get("/status").await;
    assert!(code == 200 && status.contains(r#""role":"leader""#), "{status}");
    let open = "Accept: application/openmetrics-text;version=1.0.0";
    for accept in ["Accept: */*", &format!("{open};q=0"), &format!("{open};q=0.2, text/plain")] {
        let plain = group.exchange("GET /metrics", &format!("{accept}\r\n"), "").await;
        for part in [
            "text/plain; version=0.0.4",
            "# HELP quorate_ignored_total ",
            "# TYPE quorate_ignored_total counter",
        ] {
            assert!(plain.contains(part) && !plain.contains("# EOF"), "{part} in {plain}");
        }
    }
    let accept = format!("{open};q=0.5,text/plain;q=0.3,*/*;q=0.1\r\n");
    let (code, metrics) = group.ask("GET /metrics", &accept, "").await;
    assert_eq!(code, 200);
    for line in [
        "quorate_up 1\n",
        "quorate_leases 1\n",
        "quorate_is_leader 1\n",
        "quorate_leader_changes_total 1\n",
        "# TYPE quorate_ignored counter\n",
        "quorate_ignored_total{reason=\"stale\"} 0\n",
        "quorate_step_downs_total{reason=\"higher_term\"} 0\n",
        "quorate_views_left_total{reason=\"suspected\"} 0\n",
        "# TYPE quorate_sync_seconds histogram\n",
        "quorate_commit_seconds_bucket{le=\"0.0001\"} ",
        "quorate_clock_ahead_seconds 0.0\n",
    ] {
        assert!(metrics.contains(line), "{line} in {metrics}");
    }
    for name in ["quorate_commit_seconds", "quorate_sync_seconds"] {
        let value = |what: &str| {
            let mut lines = metrics.lines().filter_map(|it| it.strip_prefix(name));
            let line = lines.find_map(|it| it.strip_prefix(what)).expect(what);
            line.trim().parse::<f64>().unwrap()
        };
        assert!(value("_sum") > 0.0 && value("_count") >= 2.0, "{metrics}");
        assert_eq!(value("_bucket{le=\"+Inf\"}"), value("_count"), "{metrics}");
        assert_eq!(value("_bucket{le=\"10.0\"}"), value("_count"), "{metrics}");
    }
    assert!(!metrics.contains("_us_") && !metrics.contains("_ms"), "{metrics}");
    assert!(metrics.ends_with("# EOF\n"), "{metrics}");
    for line in metrics.lines().filter(|line| line.starts_with("# HELP")) {
        let help = line.splitn(4, ' ').nth(3);
        assert!(help.is_some_and(|it| it.len() > 9 && !it.contains("later version")), "{line}");
    }
    assert!(group.get("/").await.1.starts_with("<!doctype html>"));
}

/// A founder that has left is still in the configuration files.
#[tokio::test(flavor = "multi_thread")]
async fn the_status_has_only_members() {
    // The gateway shows all its addresses if the node is slow to list the members.
    succeeds_once(async || {
        let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
        let nodes = start_node(alone(), table());
        let addresses = [nodes.address(1), silent.local_addr().unwrap().to_string()];
        let group = Served::through(nodes, &addresses, PATIENCE).await;
        assert_eq!(group.ask("PUT /v1/leases/db", "", ANN).await.0, 200);
        let rows: Vec<serde_json::Value> =
            serde_json::from_str(&group.get("/status").await.1).unwrap();
        println!("{} rows", rows.len());
        rows.len() == 1 && rows[0]["node"] == 1
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn wrong_requests_are_refused_with_a_reason() {
    let group = Served::start().await;
    let long = format!("PUT /v1/leases/{}", "x".repeat(256));
    let large = " ".repeat(17 << 10);
    for (request, headers, body, code) in [
        ("PUT /v1/leases/db", "", "", 400),
        ("PUT /v1/leases/db", "", r#"{"holder": "ann"}"#, 400),
        ("PUT /v1/leases/db", "", r#"{"holder": "ann", "duration_ms": 1}"#, 400),
        ("PUT /v1/leases/db", "Idempotency-Key: \r\n", ANN, 400),
        (&long, "", ANN, 400),
        ("DELETE /v1/leases/db?token=x", "", "", 400),
        ("GET /v1/leases/%FF", "", "", 400),
        ("PUT /v1/leases/db", "", &large, 413),
        ("PATCH /v1/leases/db", "", "", 405),
        ("GET /v2/leases", "", "", 404),
        ("PUT /v1/leases/db/", "", ANN, 404),
        ("PUT /v1/leases/db/renew", "", ANN, 405),
        ("PUT /v1/leases/db?wait_ms=60001", "", ANN, 400),
        ("GET /v1/leases?limit=0", "", "", 400),
        ("DELETE /v1/data/page/elements", "", "", 400),
        (
            "POST /v1/data/page/count",
            "Origin: https://elsewhere.example\r\n",
            r#"{"amount": 1}"#,
            403,
        ),
    ] {
        let (found, text) = group.ask(request, headers, body).await;
        assert_eq!(found, code, "{request} {headers} {text}");
        let refusal: serde_json::Value = serde_json::from_str(&text).expect(&text);
        assert!(refusal["message"].as_str().is_some_and(|it| it.len() > 9), "{request} {text}");
    }
    assert_eq!(group.get("/v1/leases").await, (200, "[]".to_owned()));
}

/// The description names exactly the requests that are answered.
#[tokio::test(flavor = "multi_thread")]
async fn the_description_has_every_request() {
    let group = Served::start().await;
    let description: serde_json::Value =
        serde_json::from_str(&group.get("/openapi.json").await.1).unwrap();
    let paths = description["paths"].as_object().unwrap();
    assert!(paths.len() > 8);
    for (path, methods) in paths {
        let path = path.replace("{scope}", "x").replace("{name}", "x");
        for method in ["get", "put", "post", "delete", "patch"] {
            if path == "/v1/events" {
                continue; // It does not end.
            }
            let request = format!("{} {path}", method.to_uppercase());
            let is_described = methods.get(method).is_some();
            let is_answered = group.ask(&request, "", "").await.0 != 405;
            assert_eq!(is_described, is_answered, "{request}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_request_that_needs_no_quorum_waits_behind_none_that_does() {
    // The second member accepts connections, and says nothing.
    let silent = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = silent.local_addr().unwrap().to_string();
    let nodes = start_node(alone().with(move |group| group.member(2, &address)), table());
    let addresses = [nodes.address(1)];
    let group = std::sync::Arc::new(Served::through(nodes, &addresses, 2 * PATIENCE).await);
    for group in std::iter::repeat_n(group.clone(), 40) {
        tokio::spawn(async move { group.get("/v1/data/visits").await });
    }
    let asked = async {
        let (code, body) = group.get("/v1/data/visits?without_quorum=true").await;
        assert!(code == 200 && number(&body, "without_quorum_for_ms") >= 2_000, "{body}");
        let answer = group.exchange("GET /v1/leases?without_quorum=true", "", "").await;
        assert!(
            answer.contains("\r\nwithout-quorum-for-ms: ") && answer.ends_with("[]"),
            "{answer}"
        );
        let (code, body) =
            group.ask("POST /v1/data/n/count?without_quorum=true", "", r#"{"amount": 1}"#).await;
        assert!(code == 503 && body.contains("no_quorum"), "{body}");
        assert_eq!(group.ask("PUT /v1/leases/db?timeout_ms=100", "", ANN).await.0, 503);
        for wrong in ["0", "60001", "soon"] {
            assert_eq!(group.get(&format!("/v1/data?timeout_ms={wrong}")).await.0, 400);
        }
    };
    timeout(PATIENCE, asked).await.expect("sooner than the gateway's timeout");
}
