//! `quorate init`: its files pass `check`, and the commands that it prints work.

use crate::groups::slow_down_council;
use crate::program::PROGRAM;
use quorate_kit::processes::{Folder, NodeFile, Process, patiently};
use quorate_kit::{await_some, free_addresses};

/// What the commands that `init` prints have started, and what they have said.
struct Followed {
    nodes: Vec<Process>,
    said: Vec<String>,
}

/// Runs `init` for so many nodes, checks their files, and returns what it has printed. Each node has an address on loopback that no
/// other test uses, so the ports above its own are free too.
pub(crate) fn init(folder: &Folder, count: usize, options: &str) -> String {
    let ports = (1..).zip(free_addresses(count));
    let addresses: Vec<_> = ports
        .map(|(n, it)| format!("127.{}.{}.{n}:{}", it.port() >> 8, it.port() & 255, it.port()))
        .collect();
    let out = folder.run(&format!("init --addresses {}{options}", addresses.join(","))).done();
    for node in 1..=count {
        let said = folder.run(&format!("check --config node{node}.toml")).done();
        assert!(!said.contains("no effect") && !said.contains("not checked"), "{said}");
    }
    out
}

/// Runs `init`, and starts its group. Hybrid nodes get a longer request timeout first.
pub(crate) fn start(folder: &Folder, count: usize, options: &str) -> Vec<Process> {
    let out = init(folder, count, options);
    if options.contains("byzantine") {
        for name in (1..=count).map(|node| format!("node{node}.toml")) {
            let mut file = NodeFile::parse(&folder.read(&name));
            slow_down_council(&mut file);
            folder.write(&name, &file.to_string());
        }
    }
    follow(folder, &out).nodes
}

/// Runs every command that `init` has printed.
fn follow(folder: &Folder, out: &str) -> Followed {
    let mut nodes = Vec::new();
    let mut said = Vec::new();
    for line in out.lines().filter_map(|line| line.strip_prefix("  quorate ")) {
        match line.split_once(" 2>>") {
            Some((serve, log)) => {
                let log = log.trim_end_matches(" &");
                nodes.push(folder.start(serve, log));
                folder.await_line(log, " listens on ");
            }
            // An election may be under way.
            None if line.starts_with("status") => {
                assert_ne!(folder.run(&patiently(line)).code, Some(3))
            }
            None if line.starts_with("group") => assert_eq!(folder.run(line).code, Some(0)),
            None => said.push(folder.run(line).done()),
        }
    }
    for line in out.lines().filter(|line| line.starts_with("  openssl ")) {
        folder.shell(line);
    }
    said.extend(out.split([' ', '\n']).filter(|it| it.starts_with("http")).map(str::to_owned));
    Followed { nodes, said }
}

#[test]
fn a_new_group_shows_its_leases_to_the_certificate_of_a_browser() {
    let folder = Folder::new(PROGRAM);
    let Followed { nodes: _nodes, said } = follow(&folder, &init(&folder, 3, ""));
    assert!(said[0].starts_with("db is held by admin"), "{said:?}");
    for secret in ["authority.key", "node-1.pem", "admin.pem"] {
        assert_eq!(folder.mode(&format!("keys/{secret}")), 0o600, "{secret}");
    }
    let curl = "curl -fsS --noproxy '*' --retry 5 --cacert keys/authority.pem --cert-type P12 --cert keys/admin.p12:quorate";
    let leases = folder.shell(&format!("{curl} {}/v1/leases", said[1].trim_end_matches('.')));
    assert!(leases.contains("admin"), "{leases}");
}

#[test]
fn a_new_group_that_tolerates_liars_migrates_a_lease() {
    let folder = Folder::new(PROGRAM);
    let Followed { nodes: _nodes, said } =
        follow(&folder, &init(&folder, 4, " --tolerates byzantine"));
    assert!(said[1].contains("bob"), "{said:?}");
    let list = "lease list --council node1.toml --key keys/admin.key --timeout 1s";
    await_some("the cause", || folder.run(list).failed(3).contains("demands TLS").then_some(()));
    folder.await_line("node1.log", "keys/node-1.pem is valid until ");
}

#[test]
fn the_defaults_are_three_nodes_on_this_machine() {
    let folder = Folder::new(PROGRAM);
    folder.run("init").done();
    assert_eq!(folder.shell("echo *"), "keys node1.toml node2.toml node3.toml\n");
    let said = folder.run("check --config node3.toml").done();
    assert!(said.starts_with("node 3 of group 1 listens on 127.0.0.1:7003\n"), "{said}");
    let out = folder.run("init it's --nodes 1 --port 9000 --no-tls").done();
    assert!(out.contains("  cd 'it'\\''s'\n") && out.contains("--nodes 127.0.0.1:9000\n"), "{out}");
    assert_eq!(folder.shell("ls it*"), "node1.toml\n");
    folder.run("init far --addresses A.example:1,[::1]:2").done();
    let text = folder.read("far/node1.toml");
    assert!(text.contains("listen = \"0.0.0.0:1\"\nadvertise = \"a.example:1\""), "{text}");
    folder.run("check --config far/node2.toml").done();
}

#[test]
fn a_refusal_leaves_the_folder_as_it_was() {
    let folder = Folder::new(PROGRAM);
    for (options, expected) in [
        ("--nodes 0", "give 1 to 32"),
        ("--nodes 3 --tolerates byzantine", "give 4 to 32"),
        ("--port 65535", "above 65535"),
        ("--nodes 2 --addresses a:1", "leave out --nodes"),
        ("--addresses a:1,A:1", "two nodes"),
        ("--addresses a:1,a:101,b:1,c:1 --tolerates byzantine", "two nodes"),
        ("--addresses a\"b:1", "host name"),
    ] {
        let line = folder.run(&format!("init {options}")).failed(2);
        assert!(line.contains(expected), "{line}");
    }
    for (obstacle, expected) in [
        ("node3.toml", "overwrites nothing"),
        ("keys/admin.pem", "overwrites nothing"),
        ("data/2/log", "overwrites nothing"),
        // This is noticed only after other files were written.
        ("data", "cannot write"),
    ] {
        let list = "find . | sort";
        let before =
            folder.shell(&format!("mkdir -p $(dirname {obstacle}); echo mine >{obstacle}; {list}"));
        let line = folder.run("init --tolerates byzantine").failed(1);
        assert!(line.contains(expected), "{line}");
        assert_eq!((folder.shell(list), folder.read(obstacle)), (before, "mine\n".to_owned()));
        folder.shell("rm -r ./*");
    }
}
