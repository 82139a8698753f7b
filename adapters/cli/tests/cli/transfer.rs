//! `transfer`: leadership goes to the node that the operator names, or the command says why not.

use crate::groups::{acquire, four_with_rules_1, raft};
use crate::program::await_success;
use quorate_kit::processes::Ran;
use quorate_kit::{Kind, Runtime, await_some};

/// On a busy machine a node may miss an election timeout, so a refusal is tried again.
fn await_done(transfer: impl Fn() -> Ran) -> String {
    await_success("a transfer", transfer).done()
}

fn leadership_goes_to_each_node_that_runs(kind: Kind) {
    let mut group = four_with_rules_1(kind);
    for node in [2, 3, 1] {
        await_some("the chosen leader", || {
            let out = await_done(|| group.ask_at(&[1], &format!("transfer {node}")));
            assert_eq!(out, format!("node {node} leads group 1\n"));
            let rows = group.ask_at(&[1], "status --json").rows();
            assert_eq!(rows.len(), 4, "{rows:?}");
            (rows[node - 1]["role"] == "leader").then_some(())
        });
    }
    assert!(group.ask_at(&[1], "transfer 9").failed(1).contains("node 9 is no member"));
    group.kill(4);
    await_some("a leader that misses the node", || {
        let ran = group.ask_at(&[1], "transfer 4");
        assert_ne!(ran.code, Some(0), "{ran:?}");
        ran.err.contains("node 4 does not answer the leader").then_some(())
    });
    acquire(&group, 1);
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
    let mut group = raft(1).on(Runtime::Tokio).start();
    let learner = group.join();
    await_some("a learner", || group.ask("members").out.contains("learner").then_some(()));
    let line = group.ask(&format!("transfer {learner}")).failed(1);
    assert!(line.starts_with("node 2 is a learner"), "{line}");
}

#[test]
fn only_an_administrator_hands_leadership_over() {
    let group = raft(2).on(Runtime::Tokio).secured().start();
    let successor = 3 - group.leader();
    group.run("keys keys --client ann").done();
    let transfer = |who| group.ask(&format!("transfer {successor} --identity keys/{who}.pem"));
    let line = transfer("ann").failed(1);
    assert!(line.contains("needs the role `administer`"), "{line}");
    await_done(|| transfer("node-1"));
}
