//! `council`: keys, leases of a Byzantine group, and errors in its configuration, in one line each.

use crate::ports::free_addresses;
use crate::program::{Ran, await_some, command, quorate};
use quorate::id::ClientId;
use quorate::lease::{self, Name, Table};
use quorate::time::Span;
use quorate_host::config::council::Config;
use quorate_host::group::council::Asked;
use quorate_host::signing::Keys;
use quorate_host::tls::Identity;
use quorate_std::council::client::{Client, Failure};
use serde_json::Value;
use std::fmt::Write as _;
use std::fs;
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpStream};
use std::path::Path;
use std::process::{Child, Command, Stdio};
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

/// The processes of four members, killed when the value is dropped.
struct Members(Vec<Child>);

impl Members {
    /// Starts four members whose files are `member0.toml` to `member3.toml`. The client 7 has the key in the file `client`.
    /// `options` are those of `council serve` for each member.
    fn start(folder: &Path, options: [&str; 4]) -> Self {
        let client = key(folder, "client");
        let ports: Vec<_> = free_addresses(4).iter().map(SocketAddr::port).collect();
        let mut text = format!("{}[[client]]\nid = 7\nkey = \"{client}\"\n", good(folder, 4));
        for (slot, port) in (0_u16..).zip(&ports) {
            text = text.replace(&format!(":{}", 7_001 + slot), &format!(":{port}"));
        }
        let serve = |slot: usize| {
            let text = text.replacen("slot = 0", &format!("slot = {slot}"), 1);
            let text = text.replacen("127.0.0.1:0", &format!("127.0.0.1:{}", ports[slot]), 1);
            let text = text.replacen("data0", &format!("data{slot}"), 1);
            let file = folder.join(format!("member{slot}.toml"));
            fs::write(&file, text).unwrap();
            let line = format!("council serve --config {} {}", file.display(), options[slot]);
            let mut serve = command(line.trim_end());
            serve.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap()
        };
        Self((0..4).map(serve).collect())
    }

    fn kill(&mut self, slot: usize) {
        let _ = self.0[slot].kill().and_then(|()| self.0[slot].wait());
    }
}

impl Drop for Members {
    fn drop(&mut self) {
        (0..4).for_each(|slot| self.kill(slot));
    }
}

/// Runs `lease` with a group of [`Members`], as the client with the key in the file `key`.
fn lease(folder: &Path, what: &str, key: &str) -> Ran {
    let (file, key) = (folder.join("member1.toml"), folder.join(key));
    let (file, key) = (file.display(), key.display());
    quorate(&format!("lease {what} --council {file} --key {key} --timeout 20s"))
}

#[test]
fn a_byzantine_group_keeps_leases_and_refuses_unknown_clients() {
    let folder = TempDir::new().unwrap();
    let folder = folder.path();
    let _members = Members::start(folder, [""; 4]);
    let ask = |what: &str, key: &str| lease(folder, what, key);
    let taken = await_some("a lease", || {
        let ran = ask("acquire db --holder ann --for 10m", "client");
        (ran.code == Some(0)).then(|| ran.done())
    });
    // The raise of the rules number takes a position too, before or after this request.
    let is_token =
        |token: &u8| taken.starts_with(&format!("db is held by ann with token {token} for "));
    let token = [1, 2].into_iter().find(is_token).unwrap_or_else(|| panic!("{taken}"));
    assert!(ask("list", "client").done().ends_with("1 lease\n"));
    assert!(ask("acquire db --holder bob --for 10m", "client").failed(1).contains("held by ann"));
    assert_eq!(ask(&format!("release db --token {token}"), "client").done(), "db is released\n");
    key(folder, "unlisted");
    assert!(ask("list", "unlisted").failed(1).contains("no client has the public key"));
    assert!(ask("list", "missing").failed(1).contains("there is no such file"));
}

#[test]
fn a_byzantine_group_with_certificates_serves_those_whose_certificate_allows_it() {
    let folder = TempDir::new().unwrap();
    let folder = folder.path();
    let keys = folder.join("keys").display().to_string();
    quorate(&format!("keys {keys} --nodes 1,2,3,4 --client ann")).done();
    let mut options = [1, 2, 3, 4].map(|node| format!("--identity {keys}/node-{node}.pem"));
    let port = free_addresses(1)[0].port();
    options[0] += &format!(" --http 127.0.0.1:{port}");
    let _members = Members::start(folder, options.each_ref().map(String::as_str));
    await_some("a lease", || {
        let what = format!("acquire db --holder ann --for 10m --identity {keys}/ann.pem");
        (lease(folder, &what, "client").code == Some(0)).then_some(())
    });
    // The role `read` lets a listed key read, and nothing more.
    quorate(&format!("keys {keys} --client sue --role read")).done();
    let sue = folder.join("keys/sue.pem");
    let config = Config::load(&folder.join("member1.toml")).unwrap();
    let (identity, key) =
        (Identity::load(&sue, None).unwrap(), Keys::load_or_create(&folder.join("client")));
    let (id, within) = (ClientId::new(7), Duration::from_secs(2));
    let mut client =
        Client::secured(&config, Some(&identity), key.unwrap(), id, 1, within).unwrap();
    let (scope, holder) = (Name::new("safe").unwrap(), Name::new("sue").unwrap());
    let acquire = lease::Command::Acquire { scope, holder, duration: Span::secs(600) };
    assert_eq!(client.ask::<Table>(&Asked::Command(acquire)).err(), Some(Failure::Unknown));
    let as_sue = |what: &str| lease(folder, &format!("{what} --identity {keys}/sue.pem"), "client");
    assert!(as_sue("list").done().ends_with("1 lease\n"));
    assert!(as_sue("acquire safe --holder sue --for 10m").failed(1).contains("role `lease`"));

    let identified = format!("--json --identity {keys}/ann.pem");
    let answers =
        |options: &str| status(folder, options).1.iter().filter(|row| row["view"].is_u64()).count();
    assert!(answers(&identified) >= 3);
    assert_eq!(answers("--json"), 0);
    // Its health and metrics need TLS, and no certificate of the client.
    assert_eq!(http(port, "/livez"), None);
    let mut curl = Command::new("curl");
    curl.args(["-sS", "--cacert", &format!("{keys}/authority.pem")]);
    let answer = curl.arg(format!("https://localhost:{port}/livez")).output().expect("curl runs");
    assert_eq!(String::from_utf8_lossy(&answer.stdout), "ok\n", "{answer:?}");
}

#[test]
fn a_lie_leaves_evidence_that_convinces_whoever_has_the_public_keys() {
    let folder = TempDir::new().unwrap();
    let folder = folder.path();
    let _members = Members::start(folder, ["--lie-after 2", "", "", ""]);
    let files = || {
        let folders =
            (0..4).filter_map(|n| fs::read_dir(folder.join(format!("data{n}/evidence"))).ok());
        let files = folders.flatten().map(|it| it.unwrap().path());
        files.filter(|it| it.extension().is_some_and(|it| it == "json")).collect::<Vec<_>>()
    };
    let mut count = 0;
    let proof = await_some("the evidence", || {
        count += 1;
        lease(folder, &format!("acquire db{count} --holder ann --for 10m"), "client");
        files().pop()
    });
    // The part of the configuration that all members have in common.
    let text = fs::read_to_string(folder.join("member1.toml")).unwrap();
    let members = folder.join("members.toml");
    fs::write(&members, &text[text.find("[[member]]").unwrap()..]).unwrap();
    let check = |file: &Path| {
        quorate(&format!("evidence check {} --council {}", file.display(), members.display()))
    };
    let out = check(&proof).done();
    assert!(out.starts_with("member 0 of group 1 voted for two values at position "), "{out}");
    assert!(out.ends_with("\nevidence: proved\n"), "{out}");

    let (text, changed) = (fs::read_to_string(&proof).unwrap(), folder.join("changed.json"));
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
    assert!(check(&folder.join("missing")).failed(2).contains("name an evidence file"));
    let status = status(folder, "--json");
    let accuses = |row: &Value| row["accuses"] == Value::from(vec![0]);
    assert!(status.1.iter().any(accuses), "{status:?}");
}

/// The exit code and the rows of `council status`.
fn status(folder: &Path, options: &str) -> (Option<i32>, Vec<Value>) {
    let (file, key) = (folder.join("member1.toml"), folder.join("client"));
    let line = format!("council status --config {} --key {}", file.display(), key.display());
    let ran = quorate(&format!("{line} --timeout 10s {options}"));
    (ran.code, ran.out.lines().map(|line| serde_json::from_str(line).unwrap()).collect())
}

/// What a member answers to a request by HTTP: the status code, and everything after it.
pub(crate) fn http(port: u16, path: &str) -> Option<(u16, String)> {
    let mut stream = TcpStream::connect(("127.0.0.1", port)).ok()?;
    write!(stream, "GET {path} HTTP/1.1\r\nHost: h\r\nConnection: close\r\n\r\n").ok()?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).ok()?;
    let (code, rest) = answer.strip_prefix("HTTP/1.1 ")?.split_at(3);
    Some((code.parse().ok()?, rest.to_owned()))
}

#[test]
fn members_show_their_status_and_metrics() {
    let folder = TempDir::new().unwrap();
    let folder = folder.path();
    let port = free_addresses(1)[0].port();
    let with_http = format!("--http 127.0.0.1:{port}");
    let mut members = Members::start(folder, ["", &with_http, "", ""]);
    await_some("a lease", || {
        (lease(folder, "acquire db --holder ann --for 10m", "client").code == Some(0)).then_some(())
    });
    let rows = await_some("all members to have the lease", || {
        let (code, rows) = status(folder, "--json");
        let is_here = |row: &Value| {
            let (figures, has_primary) =
                (&row["figures"], row["view"].is_u64() && row["primary"].is_u64());
            has_primary
                && figures["leases"] == 1
                && row["lag"] == 0
                && figures["sync_us_count"].as_u64() > Some(0)
        };
        (code == Some(0) && rows.iter().all(is_here)).then_some(rows)
    });
    assert_eq!(rows.len(), 4);

    await_some("a ready member", || (http(port, "/readyz").unwrap().0 == 200).then_some(()));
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
        Some(http(port, "/metrics").unwrap().1)
            .filter(|all| lines.iter().all(|it| all.contains(it)))
    });
    assert!(!metrics.contains("A figure of a later version"), "{metrics}");
    let said = http(port, "/status").unwrap().1;
    assert!(said.contains("\"accuses\":[]") && said.contains("\"leases\":1"), "{said}");

    // Two of four members decide nothing.
    members.kill(2);
    members.kill(3);
    let (code, rows) = await_some("an answer", || {
        Some(status(folder, "--json")).filter(|it| it.1[1]["error"].is_null())
    });
    assert_eq!(code, Some(4));
    assert!(rows[2]["error"].is_string() && rows[1]["error"].is_null(), "{rows:?}");
    members.kill(0);
    members.kill(1);
    assert_eq!(status(folder, "--json").0, Some(3));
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
