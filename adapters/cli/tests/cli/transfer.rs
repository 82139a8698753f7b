//! `transfer`: leadership goes to the node that the operator names, or the command says why not.

use crate::group::Group;
use crate::program::{Ran, await_some, quorate};
use crate::rules::{Kind, Nodes};
use serde_json::Value;

/// On a busy machine a node may miss an election timeout, so a refusal is tried again.
fn await_done(transfer: impl Fn() -> Ran) -> String {
    await_some("a transfer", || Some(transfer()).filter(|it| it.code == Some(0))).done()
}

fn leadership_goes_to_each_node_that_runs(kind: Kind) {
    let mut nodes = Nodes::start(kind);
    let first = nodes.addresses[0].clone();
    let ask = |what: &str| quorate(&format!("{what} --timeout 20s --nodes {first}"));
    for node in [2, 3, 1] {
        await_some("the chosen leader", || {
            let out = await_done(|| ask(&format!("transfer {node}")));
            assert_eq!(out, format!("node {node} leads group 1\n"));
            let out = ask("status --json").out;
            let rows: Vec<Value> =
                out.lines().map(|it| serde_json::from_str(it).unwrap()).collect();
            assert_eq!(rows.len(), 4, "{out}");
            (rows[node - 1]["role"] == "leader").then_some(())
        });
    }
    assert!(ask("transfer 9").failed(1).contains("node 9 is no member"));
    nodes.kill(3);
    await_some("a leader that misses the node", || {
        let ran = ask("transfer 4");
        assert_ne!(ran.code, Some(0), "{ran:?}");
        ran.err.contains("node 4 does not answer the leader").then_some(())
    });
    nodes.acquire();
}

#[test]
fn in_a_group_with_raft() {
    leadership_goes_to_each_node_that_runs(Kind::Raft);
}

#[test]
fn in_a_group_with_both_protocols() {
    leadership_goes_to_each_node_that_runs(Kind::Hybrid);
}

#[test]
fn in_one_of_many_groups() {
    leadership_goes_to_each_node_that_runs(Kind::Cluster);
}

#[test]
fn a_learner_does_not_lead() {
    let mut group = Group::start(1, "tokio");
    let learner = group.join();
    await_some("a learner", || group.ask("members").out.contains("learner").then_some(()));
    let line = group.ask(&format!("transfer {learner}")).failed(1);
    assert!(line.starts_with("node 2 is a learner"), "{line}");
}

#[test]
fn only_an_administrator_hands_leadership_over() {
    let group = Group::start_secured(2, "tokio");
    let successor = 3 - group.await_leader();
    let line = group.ask(&format!("transfer {successor}")).failed(1);
    assert!(line.contains("needs the role `administer`"), "{line}");
    let identity = group.identity("node-1").display().to_string();
    let nodes = group.addresses_without(0);
    await_done(|| quorate(&format!("transfer {successor} --nodes {nodes} --identity {identity}")));
}
