//! Groups whose members and clients show certificates.

use crate::group::{Group, on_each_runtime};
use crate::program::{await_some, quorate};
use crate::rules::{Kind, Nodes};
use std::fs;

on_each_runtime!(a_secured_group_serves_those_whose_certificate_allows_it);

fn a_secured_group_serves_those_whose_certificate_allows_it(runtime: &'static str) {
    let mut group = Group::start_secured(3, runtime);
    group.ask("lease acquire db --holder ann --for 1h").done();
    let nodes = group.addresses_without(0);
    let keys = group.identity("ann").parent().expect("a folder").display().to_string();
    let list =
        |identity: &str| quorate(&format!("lease list --timeout 40s --nodes {nodes}{identity}"));
    let is_unanswered = |identity: &str, cause: &str| {
        let list = format!("lease list --timeout 1s --nodes {nodes}{identity}");
        await_some(cause, || quorate(&list).failed(3).contains(cause).then_some(()));
    };

    // Without TLS there is no answer, and the message says what may be missing.
    is_unanswered("", "--identity");
    // A certificate of another authority.
    quorate(&format!("keys {keys}/other --client eve")).done();
    is_unanswered(&format!(" --identity {keys}/other/eve.pem"), "another authority");
    let refused = |rows: Vec<serde_json::Value>| {
        rows.iter()
            .filter_map(|row| row["figures"]["refused_connections_certificate"].as_u64())
            .sum::<u64>()
    };
    assert!(refused(group.status()) > 0);
    // Of another group with the same authority.
    quorate(&format!("keys {keys} --client bob --role administer --group 2")).done();
    let line = list(&format!(" --identity {keys}/bob.pem")).failed(1);
    assert!(line.contains("role `read` in group 1"), "{line}");
    // One that may only read.
    quorate(&format!("keys {keys} --client sue --role read")).done();
    assert!(list(&format!(" --identity {keys}/sue.pem")).done().contains("ann"));
    let release = format!("lease release db --token 1 --timeout 40s --nodes {nodes}");
    let line = quorate(&format!("{release} --identity {keys}/sue.pem")).failed(1);
    assert!(line.contains("role `lease`"), "{line}");
    let line = group.ask(&format!("backup {keys}/state")).failed(1);
    assert!(line.contains("role `administer`"), "{line}");

    // A node that is given the certificate of another one is refused by both others.
    group.kill(3);
    fs::copy(group.identity("node-2"), group.identity("node-3")).expect("room for a file");
    group.spawn(3);
    await_some("a refusal in the log of another node", || {
        let text = "its certificate is not that of node 3 of group 1";
        (group.log(1).contains(text) || group.log(2).contains(text)).then_some(())
    });
    assert!(group.log(3).contains("will refuse this node"), "{}", group.log(3));
    // It gets its own again while it runs.
    quorate(&format!("keys {keys} --nodes 3")).done();
    await_some("node 3 to follow", || {
        let rows = group.status();
        let applied = |node: u64| rows.iter().find(|row| row["node"] == node)?["applied"].as_u64();
        (applied(3)? > 0 && applied(3) == applied(1).max(applied(2))).then_some(())
    });
}

/// The members of a running group get TLS one after the other.
#[test]
fn a_group_changes_to_tls_while_it_runs() {
    let mut group = Group::start(3, "std");
    let keys = group.identity("ann").parent().expect("a folder").display().to_string();
    quorate(&format!("keys {keys} --nodes 1,2,3 --client ann")).done();
    group.ask("lease acquire db --holder ann --for 1h").done();
    for (node, plain) in [(1, true), (2, true), (3, true), (1, false), (2, false), (3, false)] {
        group.terminate(node);
        let tls = format!("[tls]\nidentity = \"{keys}/node-{node}.pem\"\nplain = {plain}\n");
        fs::write(group.config(node), group.configuration(node) + &tls).expect("room for a file");
        group.spawn(node);
        if plain || node == 1 {
            // Clients without TLS are still served by the others.
            assert!(group.ask_without(node, "lease list").done().contains("ann"));
        }
    }
    let nodes = group.addresses_without(0);
    let list = format!("lease list --timeout 40s --nodes {nodes} --identity {keys}/ann.pem");
    assert!(quorate(&list).done().contains("ann"));
}

/// Half of the members have TLS, so a quorum needs connections between both halves, on both runtimes.
#[test]
fn a_group_with_both_protocols_works_while_it_changes_to_tls() {
    let mut nodes = Nodes::start(Kind::Hybrid);
    let keys = nodes.path("keys");
    quorate(&format!("keys {keys} --nodes 1,2")).done();
    for (at, runtime) in [(0, "std"), (1, "tokio")] {
        let file = nodes.path(&format!("{at}.toml"));
        let tls = format!("[tls]\nidentity = \"{keys}/node-{}.pem\"\nplain = true\n", at + 1);
        fs::write(&file, fs::read_to_string(&file).unwrap() + &tls).unwrap();
        nodes.restart(at, &format!(" --keep-rules --runtime {runtime}"));
    }
    nodes.kill(3);
    nodes.acquire();
}
