//! Groups that lost a majority for good, and backups.

use crate::group::Group;
use crate::program::{await_some, quorate};
use std::collections::BTreeMap;
use std::fs;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

/// The leases of a group by scope: holder and fencing token.
fn leases(nodes: &str) -> BTreeMap<String, (String, u64)> {
    let listed = quorate(&format!("lease list --json --timeout 40s --nodes {nodes}")).done();
    let text = |value: &serde_json::Value| value.as_str().expect("a text").to_owned();
    listed
        .lines()
        .map(|line| serde_json::from_str::<serde_json::Value>(line).expect("JSON"))
        .map(|row| {
            (text(&row["scope"]), (text(&row["holder"]), row["token"].as_u64().expect("a number")))
        })
        .collect()
}

fn await_applied(group: &Group) {
    await_some("nodes that have applied everything", || {
        let rows = group.status();
        let applied: Vec<_> = rows.iter().map(|row| row["applied"].as_u64()).collect();
        applied.iter().all(|it| it.is_some() && *it == applied[0]).then_some(())
    });
}

#[test]
fn the_survivor_of_a_group_begins_a_new_one_that_refuses_the_former_members() {
    let mut group = Group::start(3, "std");
    for scope in ["red", "green", "blue"] {
        group.ask(&format!("lease acquire {scope} --holder ann --for 1h")).done();
    }
    await_applied(&group);
    let before = leases(&group.address(1));
    let config = group.config(1).display().to_string();
    group.kill(3);
    group.kill(2);
    // Without a quorum, node 1 takes a change that its log lacks.
    let first = group.address(1);
    let add = format!("data add visits 3 --without-quorum --timeout 40s --nodes {first}");
    await_some("a change without a quorum", || (quorate(&add).code == Some(0)).then_some(()));
    let line = quorate(&format!("recover --config {config}")).failed(1);
    assert!(line.contains("in use"), "{line}");
    group.kill(1);
    group.spawn(2);
    await_some("node 2", || group.status().iter().any(|row| row["node"] == 2).then_some(()));
    let line = quorate(&format!("recover --config {config}")).failed(1);
    assert!(line.contains("node 2"), "{line}");
    group.kill(2);
    fs::remove_dir_all(group.data(2)).expect("it was there");

    let out = quorate(&format!("recover --dry-run --config {config}")).done();
    assert!(out.contains("3 leases"), "{out}");
    let out = quorate(&format!("recover --config {config}")).done();
    assert!(out.contains("lost: "), "{out}");
    group.spawn(1);
    assert_eq!(leases(&first), before);
    let visits = quorate(&format!("data show visits --timeout 40s --nodes {first}")).done();
    assert!(visits.contains('3'), "{visits}");

    // Node 3 still has the data of the former group. The new one takes no word from it.
    group.spawn(3);
    await_some("a refusal in the log of node 3", || {
        group.log(3).contains("another group").then_some(())
    });
    quorate(&format!("lease acquire more --holder ann --for 1h --timeout 40s --nodes {first}"))
        .done();
    let after = leases(&first);
    assert!(after["more"].1 > before.values().map(|(_, token)| *token).max().unwrap_or(0));
    let members = quorate(&format!("members --json --timeout 5s --nodes {first}")).done();
    assert_eq!(members.lines().count(), 1, "{members}");

    // A node with an empty data folder joins.
    group.spawn_joining(2, &first);
    await_some("node 2 with the same state", || {
        let rows = group.status();
        let row = rows.iter().find(|row| row["node"] == 2 && row["role"] == "follower")?;
        (row["applied"].as_u64()? > 1_000_000).then_some(())
    });
    assert_eq!(leases(&group.address(2)), after);
}

#[test]
fn a_backup_under_load_restores_to_a_group_that_answers_the_same() {
    let group = Group::start(3, "tokio");
    for number in 0..5 {
        group.ask(&format!("lease acquire before-{number} --holder ann --for 1h")).done();
    }
    let before = leases(&group.addresses_without(0));
    let folder = tempfile::tempdir().expect("a temporary folder");
    let file = folder.path().join("group.backup").display().to_string();
    let is_over = AtomicBool::new(false);
    thread::scope(|scope| {
        scope.spawn(|| {
            for number in 0.. {
                if is_over.load(Ordering::Relaxed) {
                    return;
                }
                group.ask(&format!("lease acquire during-{number} --holder bob --for 1h")).done();
            }
        });
        await_some("a lease during the load", || {
            leases(&group.addresses_without(0)).contains_key("during-0").then_some(())
        });
        group.ask(&format!("backup {file}")).done();
        is_over.store(true, Ordering::Relaxed);
    });
    let after = leases(&group.addresses_without(0));

    let mut restored = Group::start(1, "std");
    let config = restored.config(1).display().to_string();
    restored.kill(1);
    let line = quorate(&format!("restore {file} --config {config}")).failed(2);
    assert!(line.contains("use an empty folder"), "{line}");
    fs::remove_dir_all(restored.data(1)).expect("it was there");
    quorate(&format!("restore {file} --config {config}")).done();
    restored.spawn(1);
    let now = leases(&restored.address(1));
    assert!(now.contains_key("during-0"));
    assert!(before.iter().all(|(scope, lease)| now.get(scope) == Some(lease)));
    assert!(now.iter().all(|(scope, lease)| after.get(scope) == Some(lease)));

    let mut bytes = fs::read(&file).expect("a file");
    bytes.pop();
    fs::write(&file, bytes).expect("room for a file");
    let line = quorate(&format!("restore {file} --config {config}")).failed(2);
    assert!(line.contains("cut off"), "{line}");
}
