//! The rules number during a rolling upgrade, for each kind of group.
//!
//! A node with `--keep-rules` stands for one with the older program here. `tests/upgrade.sh` runs the older program itself.

use crate::groups::{KEEP, acquire, four_with_rules_1};
use quorate::data::Command;
use quorate::id::GroupId;
use quorate::lease::{Custody, Name, Table};
use quorate::rules::RulesNumber;
use quorate_host::config::hybrid::Config;
use quorate_host::service::data::Beside;
use quorate_host::service::either::Extended;
use quorate_host::signing::Keys;
use quorate_kit::processes::Group;
use quorate_kit::{Kind, PATIENCE, await_some};
use quorate_std::client::Client;
use quorate_tokio::CriticalHandle;
use serde_json::{Value, json};
use std::time::Duration;

const FORCE: &str = "--force-rules";
const NEWEST: u8 = RulesNumber::NEWEST.number();

/// Waits until the nodes that run say this in a field of their status.
#[track_caller]
fn await_all(group: &mut Group, field: &str, value: impl Fn(u8) -> Value) {
    await_some(field, || {
        let rows = group.status();
        let says =
            |node| rows.get(usize::from(node - 1)).is_some_and(|it| it[field] == value(node));
        (1..=4).all(|node| !group.runs(node) || says(node)).then_some(())
    });
}

#[track_caller]
fn await_rules(group: &mut Group, number: u8) {
    await_all(group, "rules", |_| json!(number));
}

/// Waits until all nodes that run name the last one as the one that holds the number back. A council names it by its slot.
fn await_held_by_the_last(group: &mut Group, kind: Kind) {
    let (noun, last) = if kind == Kind::Council { ("member", 3) } else { ("node", 4) };
    await_all(group, "rules_held_by", |_| json!([last]));
    let line = format!("; rules 1, held back by {noun} {last} (");
    await_some(&line, || group.ask("status").out.contains(&line).then_some(()));
    await_rules(group, 1);
}

/// The number rises when the last node is upgraded, and no earlier. It stays, whatever the nodes are started with afterwards.
fn upgrade(kind: Kind) -> Group {
    let mut group = four_with_rules_1(kind);
    for node in 1..=3 {
        group.restart(node);
        acquire(&group, node.into());
    }
    await_held_by_the_last(&mut group, kind);
    await_all(&mut group, "knows_rules", |node| json!(if node < 4 { NEWEST } else { 1 }));
    group.restart(4);
    acquire(&group, 4);
    await_rules(&mut group, NEWEST);
    group.await_line(1, &format!("the group has rules {NEWEST}"));

    group.kill_all();
    group.start_all_with(KEEP);
    acquire(&group, 5);
    await_rules(&mut group, NEWEST);
    group
}

/// A silent node holds the number back until so many others force it. It follows when it returns.
fn force(kind: Kind, forcing: u8) {
    let mut group = four_with_rules_1(kind);
    group.kill(4);
    for node in 1..=3 {
        group.restart_with(node, if node < forcing { FORCE } else { "" });
    }
    await_held_by_the_last(&mut group, kind);
    acquire(&group, 1);
    await_rules(&mut group, 1);
    group.restart_with(3, FORCE);
    await_rules(&mut group, NEWEST);
    group.start_with(4, KEEP);
    acquire(&group, 2);
    await_rules(&mut group, NEWEST);
}

#[test]
fn a_raft_group_is_upgraded() {
    upgrade(Kind::Raft);
}

#[test]
fn a_hybrid_group_is_upgraded() {
    upgrade(Kind::Hybrid);
}

#[test]
fn a_council_is_upgraded() {
    upgrade(Kind::Council);
}

#[test]
fn a_cluster_is_upgraded_and_its_new_groups_get_the_number() {
    let group = upgrade(Kind::Cluster);
    group.ask("group create 2").done();
    await_some("the number in the new group", || {
        let out = group.ask("status --group 2").out;
        out.ends_with(&format!("; rules {NEWEST}\n")).then_some(())
    });
}

#[test]
fn one_node_forces_the_number_of_a_raft_group_or_a_cluster() {
    force(Kind::Raft, 1);
    force(Kind::Cluster, 1);
}

#[test]
fn two_of_four_members_force_the_number_where_one_may_lie() {
    force(Kind::Council, 2);
    force(Kind::Hybrid, 2);
}

#[test]
fn a_client_can_neither_raise_the_number_nor_send_a_newer_command() {
    for kind in [Kind::Raft, Kind::Hybrid, Kind::Cluster] {
        let mut group = four_with_rules_1(kind);
        let nodes = [1, 2, 3, 4].map(|node| group.address(node));
        let mut client = Client::<Beside<Table>>::new(&nodes, GroupId::new(1), PATIENCE).unwrap();
        let raise = Extended::Second(Command::RaiseRules { to: RulesNumber::NEWEST });
        let refused = client.command(raise).unwrap_err().to_string();
        assert!(refused.contains("only the members raise the rules number"), "{refused}");
        let refused = client
            .command(Extended::Second(Command::SetLimit { bytes: 7_654_321 }))
            .unwrap_err()
            .to_string();
        assert!(refused.contains("needs newer rules"), "{refused}");
        await_rules(&mut group, 1);
    }
}

#[test]
fn with_rules_2_only_the_holder_frees_a_critical_lease_and_a_migration_names_its_token() {
    let mut group = four_with_rules_1(Kind::Hybrid);
    let migrate = |token: &str| format!("lease migrate n0 --token {token} --to bob --for 1h");
    // A group with rules 1 may leave the client without an answer.
    await_some("the reason for the refusal", || {
        let ran = group.decide(&format!("{} --timeout 1s", migrate("1")));
        assert_ne!(ran.code, Some(0), "{ran:?}");
        (ran.err.contains("rules 2") || ran.err.contains("who the members are")).then_some(())
    });
    (1..=4).for_each(|node| group.restart(node));
    await_rules(&mut group, NEWEST);

    assert!(group.decide(&migrate("1")).err.contains("there is no lease of n0 with token 1"));
    let listed: Value = serde_json::from_str(&group.ask("lease list --json").done()).unwrap();
    let moved = group.decide(&migrate(&listed["token"].to_string())).done();
    assert!(moved.contains("n0 belongs to bob"));

    tokio::runtime::Runtime::new().unwrap().block_on(async {
        let config = Config::load(&group.config(1)).unwrap().unwrap();
        let keys = Keys::load(&group.files.path("keys/admin.key")).unwrap();
        let handle = CriticalHandle::<Custody>::new(&config, keys, PATIENCE).unwrap();
        let [door, ann] = ["door", "ann"].map(|it| Name::new(it).unwrap());
        let lease = handle.lease(door, ann, Duration::from_secs(3_600)).await.unwrap();
        let refused = group.ask(&format!("lease release door --token {}", lease.token()));
        assert!(
            refused.err.contains("a critical command has granted door to ann"),
            "{}",
            refused.err
        );
        assert_eq!(lease.release().await, Ok(()));
    });
}
