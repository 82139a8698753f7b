//! Groups whose members and clients show certificates.

use crate::groups::{KEEP, acquire, four_with_rules_1, on_each_runtime, raft};
use quorate_kit::processes::Group;
use quorate_kit::{Kind, Runtime, await_some};

on_each_runtime!(a_secured_group_serves_those_whose_certificate_allows_it);

fn a_secured_group_serves_those_whose_certificate_allows_it(runtime: Runtime) {
    let mut group = raft(3).on(runtime).secured().start();
    group.run("keys keys --client ann").done();
    group.ask("lease acquire db --holder ann --for 1h --identity keys/ann.pem").done();
    let ask = |who: &str, what: &str| group.ask(&format!("{what} --identity keys/{who}.pem"));
    let is_unanswered = |identity: &str, cause: &str| {
        let list =
            format!("lease list --timeout 1s --nodes {} {identity}", group.listed(&[1, 2, 3]));
        await_some(cause, || group.run(&list).failed(3).contains(cause).then_some(()));
    };

    // Without TLS there is no answer, and the message says what may be missing.
    is_unanswered("", "--identity");
    // A certificate of another authority.
    group.run("keys other --client eve").done();
    is_unanswered("--identity other/eve.pem", "another authority");
    let refused = |rows: Vec<serde_json::Value>| {
        rows.iter()
            .filter_map(|row| row["figures"]["refused_connections_certificate"].as_u64())
            .sum::<u64>()
    };
    assert!(refused(group.status()) > 0);
    // Of another group with the same authority.
    group.run("keys keys --client bob --role administer --group 2").done();
    let line = ask("bob", "lease list").failed(1);
    assert!(line.contains("role `read` in group 1"), "{line}");
    // One that may only read.
    group.run("keys keys --client sue --role read").done();
    assert!(ask("sue", "lease list").done().contains("ann"));
    let line = ask("sue", "lease release db --token 1").failed(1);
    assert!(line.contains("role `lease`"), "{line}");
    let line = ask("ann", "backup state").failed(1);
    assert!(line.contains("role `administer`"), "{line}");

    // A node that is given the certificate of another one is refused by both others.
    group.kill(3);
    group.files.write("keys/node-3.pem", &group.files.read("keys/node-2.pem"));
    group.start(3);
    await_some("a refusal in the log of another node", || {
        let text = "its certificate is not that of node 3 of group 1";
        (group.log(1).contains(text) || group.log(2).contains(text)).then_some(())
    });
    assert!(group.log(3).contains("will refuse this node"), "{}", group.log(3));
    // It gets its own again while it runs.
    group.run("keys keys --nodes 3").done();
    await_some("node 3 to follow", || {
        let [one, two, three] = [1, 2, 3].map(|node| group.status_of(node).map(|it| it.applied));
        (three? > 0 && three == one.max(two)).then_some(())
    });
}

/// With `plain`, the node also takes connections without TLS.
fn give_certificate(group: &Group, node: u8, plain: bool) {
    group.edit(node, |file| {
        file.table("tls").set("identity", format!("keys/node-{node}.pem")).set("plain", plain);
    });
}

/// The members of a running group get TLS one after the other.
#[test]
fn a_group_changes_to_tls_while_it_runs() {
    let mut group = raft(3).start();
    group.run("keys keys --nodes 1,2,3 --client ann").done();
    group.ask("lease acquire db --holder ann --for 1h").done();
    for (node, plain) in [(1, true), (2, true), (3, true), (1, false), (2, false), (3, false)] {
        group.stop(node);
        give_certificate(&group, node, plain);
        group.start(node);
        if plain || node == 1 {
            // Clients without TLS are still served by the others.
            assert!(group.ask_without(node, "lease list").done().contains("ann"));
        }
    }
    assert!(group.ask("lease list --identity keys/ann.pem").done().contains("ann"));
}

/// Half of the members have TLS, so a quorum needs connections between both halves, on both runtimes.
#[test]
fn a_group_with_both_protocols_works_while_it_changes_to_tls() {
    let mut group = four_with_rules_1(Kind::Hybrid);
    group.run("keys keys --nodes 1,2").done();
    for (node, runtime) in [(1, Runtime::Threads), (2, Runtime::Tokio)] {
        give_certificate(&group, node, true);
        group.set_runtime(node, runtime);
        group.restart_with(node, KEEP);
    }
    group.kill(4);
    acquire(&group, 1);
}
