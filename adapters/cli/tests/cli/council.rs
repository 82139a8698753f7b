//! `council`: keys, leases of a Byzantine group, and errors in its configuration, in one line each.

use crate::groups::launch;
use crate::http::{await_ready, get};
use crate::program::quorate;
use quorate::id::ClientId;
use quorate::lease::{self, Name, Table};
use quorate::time::Span;
use quorate_host::config::council::Config;
use quorate_host::group::council::Asked;
use quorate_host::signing::Keys;
use quorate_host::tls::Identity;
use quorate_kit::processes::Ran;
use quorate_kit::{Kind, await_some, free_addresses};
use quorate_std::council::client::{Client, Failure};
use serde_json::Value;
use std::fmt::Write as _;
use std::fs;
use std::path::Path;
use std::time::Duration;
use tempfile::TempDir;

fn key(folder: &Path, file: &str) -> String {
    let out = quorate(&format!("council key {}", folder.join(file).display())).done();
    out.strip_suffix('\n').expect("a whole line").to_owned()
}

/// The valid configuration file of member 0 in a group of `count` members.
fn good(folder: &Path, count: u8) -> String {
    let mut text = String::from("[node]\nslot = 0\nlisten = \"127.0.0.1:0\"\ndata = \"data0\"\n");
    for slot in 0..count {
        let key = key(folder, &format!("data{slot}/key"));
        let address = format!("127.0.0.1:{}", 7_001 + u16::from(slot));
        write!(text, "[[member]]\nslot = {slot}\naddress = \"{address}\"\nkey = \"{key}\"\n")
            .unwrap();
    }
    text
}

/// The error of `council serve` for a configuration file.
fn refused(folder: &Path, text: &str) -> String {
    let file = folder.join("node.toml");
    fs::write(&file, text).unwrap();
    let line = quorate(&format!("council serve --config {}", file.display())).failed(2);
    line.strip_prefix(&format!("{}: ", file.display())).expect("the file is named").to_owned()
}

#[test]
fn a_key_is_created_once_and_printed_again() {
    let folder = TempDir::new().unwrap();
    let first = key(folder.path(), "new/key");
    assert_eq!(first.len(), 64);
    assert!(first.bytes().all(|byte| byte.is_ascii_hexdigit()), "{first}");
    assert_eq!(key(folder.path(), "new/key"), first);
    assert_ne!(key(folder.path(), "other/key"), first);
    fs::write(folder.path().join("new/key"), "short").unwrap();
    let line = quorate(&format!("council key {}", folder.path().join("new/key").display()));
    assert!(line.failed(1).contains("32 bytes"));
}

#[test]
fn a_byzantine_group_keeps_leases_and_refuses_unknown_clients() {
    let group = launch(Kind::Council, 4).start();
    let ask = |what: &str| group.ask(&format!("lease {what}"));
    let taken = ask("acquire db --holder ann --for 10m").done();
    // The raise of the rules number takes a position too, before or after this request.
    let is_token =
        |token: &u8| taken.starts_with(&format!("db is held by ann with token {token} for "));
    let token = [1, 2].into_iter().find(is_token).unwrap_or_else(|| panic!("{taken}"));
    assert!(ask("list").done().ends_with("1 lease\n"));
    assert!(ask("acquire db --holder bob --for 10m").failed(1).contains("held by ann"));
    assert_eq!(ask(&format!("release db --token {token}")).done(), "db is released\n");
    group.run("council key unlisted").done();
    assert!(ask("list --key unlisted").failed(1).contains("no client has the public key"));
    assert!(ask("list --key missing").failed(1).contains("there is no such file"));
}

#[test]
fn a_byzantine_group_with_certificates_serves_those_whose_certificate_allows_it() {
    let mut group = launch(Kind::Council, 4).secured().write();
    let http = free_addresses(1)[0];
    group.start_with(1, &format!("--http {http}"));
    (2..=4).for_each(|node| group.start(node));
    group.run("keys keys --client ann").done();
    group.ask("lease acquire db --holder ann --for 10m --identity keys/ann.pem").done();
    // The role `read` lets a listed key read, and nothing more.
    group.run("keys keys --client sue --role read").done();
    let config = Config::load(&group.config(2)).unwrap();
    let sue = Identity::load(&group.files.path("keys/sue.pem"), None).unwrap();
    let key = Keys::load(&group.files.path("keys/admin.key")).unwrap();
    let within = Duration::from_secs(2);
    let mut client =
        Client::secured(&config, Some(&sue), key, ClientId::new(1), 1, within).unwrap();
    let (scope, holder) = (Name::new("safe").unwrap(), Name::new("sue").unwrap());
    let acquire = lease::Command::Acquire { scope, holder, duration: Span::secs(600) };
    assert_eq!(client.ask::<Table>(&Asked::Command(acquire)).err(), Some(Failure::Unknown));
    let as_sue = |what: &str| group.ask(&format!("lease {what} --identity keys/sue.pem"));
    assert!(as_sue("list").done().ends_with("1 lease\n"));
    assert!(as_sue("acquire safe --holder sue --for 10m").failed(1).contains("role `lease`"));

    let answers = |ran: Ran| ran.rows().iter().filter(|row| row["view"].is_u64()).count();
    assert!(answers(group.ask("status --json --identity keys/ann.pem")) >= 3);
    let plain = "council status --json --config node2.toml --key keys/admin.key --timeout 2s";
    assert_eq!(answers(group.run(plain)), 0);
    // Its health and metrics need TLS, and no certificate of the client.
    group.await_line(1, "answers HTTPS");
    assert_eq!(get(http, "/livez"), None);
    let curl = "curl -sS --noproxy '*' --cacert keys/authority.pem";
    let answer = group.files.shell(&format!("{curl} https://localhost:{}/livez", http.port()));
    assert_eq!(answer, "ok\n");
}

#[test]
fn a_lie_leaves_evidence_that_convinces_whoever_has_the_public_keys() {
    let mut group = launch(Kind::Council, 4).write();
    group.start_with(1, "--lie-after 2");
    (2..=4).for_each(|node| group.start(node));
    let files = || {
        let folders =
            (1..=4).filter_map(|node| fs::read_dir(group.folder(node).join("evidence")).ok());
        let files = folders.flatten().map(|it| it.unwrap().path());
        files.filter(|it| it.extension().is_some_and(|it| it == "json")).collect::<Vec<_>>()
    };
    let mut count = 0;
    let proof = await_some("the evidence", || {
        count += 1;
        group.ask(&format!("lease acquire db{count} --holder ann --for 10m"));
        files().pop()
    });
    // The part of the configuration that all members have in common.
    let mut members = group.file(2);
    members.remove("node");
    group.files.write("members.toml", &members.to_string());
    let check = |file: &Path| {
        group.run(&format!("evidence check {} --council members.toml", file.display()))
    };
    let out = check(&proof).done();
    assert!(out.starts_with("member 0 of group 1 voted for two values at position "), "{out}");
    assert!(out.ends_with("\nevidence: proved\n"), "{out}");

    let text = fs::read_to_string(&proof).unwrap();
    let changed = group.files.path("changed.json");
    for (text, why) in [
        (text[..200].to_owned(), "it is cut off"),
        (text.replace("\"member\": 0", "\"member\": 1"), "its fields differ from the signed bytes"),
    ] {
        fs::write(&changed, text).unwrap();
        let line = check(&changed).failed(1);
        assert!(
            line.starts_with(&format!("{} proves nothing: {why}", changed.display())),
            "{line}"
        );
    }
    assert!(check(&group.files.path("missing")).failed(2).contains("name an evidence file"));
    let rows = group.status();
    let accuses = |row: &Value| row["accuses"] == Value::from(vec![0]);
    assert!(rows.iter().any(accuses), "{rows:?}");
}

#[test]
fn members_show_their_status_and_metrics() {
    let mut group = launch(Kind::Council, 4).write();
    let http = free_addresses(1)[0];
    group.start_with(2, &format!("--http {http}"));
    group.others(2).into_iter().for_each(|node| group.start(node));
    group.ask("lease acquire db --holder ann --for 10m").done();
    let rows = await_some("all members to have the lease", || {
        let ran = group.ask("status --json");
        let rows = ran.rows();
        let is_here = |row: &Value| {
            let (figures, has_primary) =
                (&row["figures"], row["view"].is_u64() && row["primary"].is_u64());
            has_primary
                && figures["leases"] == 1
                && row["lag"] == 0
                && figures["sync_us_count"].as_u64() > Some(0)
        };
        (ran.code == Some(0) && rows.iter().all(is_here)).then_some(rows)
    });
    assert_eq!(rows.len(), 4);

    await_ready(http, 200, "");
    let lines = [
        "quorate_up 1\n",
        "quorate_has_primary 1\n",
        "quorate_leases 1\n",
        "quorate_requests_waiting 0\n",
        "quorate_refused_messages_total{reason=\"forged\"} 0\n",
        "quorate_sync_seconds_count ",
        "quorate_views_left_total{reason=\"suspected\"} ",
    ];
    // On a slow machine the view changes now and then.
    let metrics = await_some(&format!("the metrics {lines:?}"), || {
        Some(get(http, "/metrics").unwrap().text)
            .filter(|all| lines.iter().all(|it| all.contains(it)))
    });
    assert!(!metrics.contains("A figure of a later version"), "{metrics}");
    let said = get(http, "/status").unwrap().text;
    assert!(said.contains("\"accuses\":[]") && said.contains("\"leases\":1"), "{said}");

    // Two of four members decide nothing.
    group.kill(3);
    group.kill(4);
    let ran = group.ask("status --json");
    assert_eq!(ran.code, Some(4));
    let rows = ran.rows();
    assert!(rows[2]["error"].is_string() && rows[1]["error"].is_null(), "{rows:?}");
    group.kill_all();
    assert_eq!(group.ask("status --json").code, Some(3));
}

#[test]
fn an_error_in_a_configuration_is_reported_in_one_line() {
    let folder = TempDir::new().unwrap();
    let folder = folder.path();
    let text = good(folder, 4);
    let (mine, other) = (key(folder, "data0/key"), key(folder, "data1/key"));
    let cases = [
        (
            good(folder, 3),
            "line 2: 3 members tolerate no liar: a Byzantine group has at least four",
        ),
        (
            text.replacen("slot = 2", "slot = 1", 1),
            "line 13: two members have one slot, or one is beyond 31; give each its own",
        ),
        (
            text.replacen("slot = 3", "slot = 200", 1),
            "line 17: two members have one slot, or one is beyond 31; give each its own",
        ),
        (
            text.replacen("slot = 0", "slot = 9", 1),
            "line 2: slot 9 is no member's; list this node too",
        ),
        (
            text.replacen("127.0.0.1:7002", "127.0.0.1", 1),
            "line 11: `127.0.0.1` has no port; write HOST:PORT, such as 127.0.0.1:7001",
        ),
        (
            text.replacen(":7003", ":7002", 1),
            "line 13: members 1 and 2 have one address, 127.0.0.1:7002; give each its own",
        ),
        (
            text.replacen(&other, "short", 1),
            "line 9: member 1: a public key has 64 hexadecimal digits",
        ),
        (
            text.replacen(&other, &"0".repeat(64), 1),
            "line 9: member 1: the bytes are not a usable public key",
        ),
        (
            format!("{text}[[client]]\nid = 7\nkey = \"x\"\n"),
            "line 21: client 7: a public key has 64 hexadecimal digits",
        ),
        (
            format!(
                "{text}[[client]]\nid = 7\nkey = \"{other}\"\n[[client]]\nid = 7\nkey = \"{mine}\"\n"
            ),
            "line 24: client 7 is listed twice; remove one",
        ),
    ];
    for (text, expected) in cases {
        assert_eq!(refused(folder, &text), expected);
    }
    let line = refused(folder, &text.replacen(&mine, &key(folder, "elsewhere/key"), 1));
    let words = "the key in this node's folder is not the one that its group knows it by";
    assert_eq!(line, format!("{}: {words}", folder.join("data0").display()));
    let line = refused(folder, &text.replacen("slot = 0", "slot = 0\ncolour = 3", 1));
    assert!(line.starts_with("line 3: unknown field `colour`"), "{line}");
    assert!(refused(folder, &text.replacen("[node]", "[node", 1)).starts_with("line 1: "));
    let line = quorate("council serve --config no/such.toml").failed(2);
    assert!(line.starts_with("no/such.toml: "), "{line}");
}
