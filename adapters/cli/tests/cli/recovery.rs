//! Groups that lost a majority for good, and backups.

use crate::groups::{await_applied, raft};
use crate::program::await_success;
use quorate_kit::processes::Group;
use quorate_kit::{Runtime, await_some};
use serde_json::Value;
use std::collections::BTreeMap;
use std::fs;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

/// The leases of a group by scope: holder and fencing token.
fn leases(group: &Group, nodes: &[u8]) -> BTreeMap<String, (String, u64)> {
    let listed = group.ask_at(nodes, "lease list --json").done();
    let text = |value: &Value| value.as_str().expect("a text").to_owned();
    let lease = |line: &str| {
        let row: Value = serde_json::from_str(line).expect("JSON");
        (text(&row["scope"]), (text(&row["holder"]), row["token"].as_u64().expect("a number")))
    };
    listed.lines().map(lease).collect()
}

#[test]
fn the_survivor_of_a_group_begins_a_new_one_that_refuses_the_former_members() {
    let mut group = raft(3).start();
    for scope in ["red", "green", "blue"] {
        group.ask(&format!("lease acquire {scope} --holder ann --for 1h")).done();
    }
    await_applied(&group);
    let before = leases(&group, &[1]);

    group.kill(3);
    group.kill(2);
    // Without a quorum, node 1 takes a change that its log lacks.
    let add = "data add visits 3 --without-quorum";
    await_success("a change without a quorum", || group.ask_at(&[1], add));
    let line = group.run_on(1, "recover").failed(1);
    assert!(line.contains("in use"), "{line}");
    group.kill(1);
    group.start(2);
    await_some("node 2", || group.status().iter().any(|row| row["node"] == 2).then_some(()));
    let line = group.run_on(1, "recover").failed(1);
    assert!(line.contains("node 2"), "{line}");
    group.lose_disk(2);

    let out = group.run_on(1, "recover --dry-run").done();
    assert!(out.contains("3 leases"), "{out}");
    let out = group.run_on(1, "recover").done();
    assert!(out.contains("lost: "), "{out}");
    group.start(1);
    assert_eq!(leases(&group, &[1]), before);
    let visits = group.ask_at(&[1], "data show visits").done();
    assert!(visits.contains('3'), "{visits}");

    // Node 3 still has the data of the former group. The new one takes no word from it.
    group.start(3);
    group.await_line(3, "another group");
    group.ask_at(&[1], "lease acquire more --holder ann --for 1h").done();
    let after = leases(&group, &[1]);
    assert!(after["more"].1 > before.values().map(|(_, token)| *token).max().unwrap_or(0));
    let members = group.ask_at(&[1], "members --json").done();
    assert_eq!(members.lines().count(), 1, "{members}");

    // A node with an empty data folder joins.
    group.start_joining(2, &[1]);
    await_some("node 2 with the same state", || {
        let rows = group.status();
        let row = rows.iter().find(|row| row["node"] == 2 && row["role"] == "follower")?;
        (row["applied"].as_u64()? > 1_000_000).then_some(())
    });
    assert_eq!(leases(&group, &[2]), after);
}

#[test]
fn a_backup_under_load_restores_to_a_group_that_answers_the_same() {
    let group = raft(3).on(Runtime::Tokio).start();
    for number in 0..5 {
        group.ask(&format!("lease acquire before-{number} --holder ann --for 1h")).done();
    }
    let before = leases(&group, &[1, 2, 3]);
    let file = group.files.path("group.backup").display().to_string();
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
            leases(&group, &[1, 2, 3]).contains_key("during-0").then_some(())
        });
        group.ask(&format!("backup {file}")).done();
        is_over.store(true, Ordering::Relaxed);
    });
    let after = leases(&group, &[1, 2, 3]);

    let mut restored = raft(1).start();

    restored.kill(1);
    let line = restored.run_on(1, &format!("restore {file}")).failed(2);
    assert!(line.contains("use an empty folder"), "{line}");
    fs::remove_dir_all(restored.folder(1)).expect("it was there");
    restored.run_on(1, &format!("restore {file}")).done();
    restored.start(1);
    let now = leases(&restored, &[1]);
    assert!(now.contains_key("during-0"));
    assert!(before.iter().all(|(scope, lease)| now.get(scope) == Some(lease)));
    assert!(now.iter().all(|(scope, lease)| after.get(scope) == Some(lease)));

    let mut bytes = fs::read(&file).expect("a file");
    bytes.pop();
    fs::write(&file, bytes).expect("room for a file");
    let line = restored.run_on(1, &format!("restore {file}")).failed(2);
    assert!(line.contains("cut off"), "{line}");
}
