//! `serve --join`, `leave` and `replace` with real processes: nodes join, the leader leaves, a node loses its
//! disk.

use crate::group::{Group, on_each_runtime};
use crate::program::{await_some, quorate};
use serde_json::Value;
use std::fs;

on_each_runtime!(
    a_lease_survives_joins_a_leaving_leader_and_a_lost_disk,
    a_refused_join_or_leave_says_why_in_one_line,
    a_spare_replaces_a_voter_that_stays_dead,
);

/// The objects that `members --json` prints, one for each member.
fn members(group: &Group) -> Vec<Value> {
    let ran = group.ask("members --json");
    ran.out.lines().map(|line| serde_json::from_str(line).expect("JSON")).collect()
}

/// Waits until exactly these nodes are voters.
pub(crate) fn await_voters(group: &Group, nodes: &[u64]) {
    await_some(&format!("{nodes:?} to be the voters"), || {
        let rows = members(group);
        let votes = |row: &&Value| row["role"] == "voter" || row["role"] == "leader";
        let mut voters: Vec<_> =
            rows.iter().filter(votes).filter_map(|it| it["node"].as_u64()).collect();
        voters.sort_unstable();
        (voters == nodes).then_some(())
    });
}

/// The token of the only lease.
fn token(group: &Group) -> u64 {
    let ran = group.ask("lease list --json");
    let lease: Value = serde_json::from_str(ran.out.trim()).expect("one lease");
    lease["token"].as_u64().expect("a token")
}

fn a_lease_survives_joins_a_leaving_leader_and_a_lost_disk(runtime: &'static str) {
    let mut group = Group::start_wanting(3, 5, runtime);
    group.ask("lease acquire db --holder ann --for 1h").done();
    let held = token(&group);
    assert_eq!((group.join(), group.join()), (4, 5));
    await_voters(&group, &[1, 2, 3, 4, 5]);

    let leader = group.await_leader();
    let answer = group.ask(&format!("leave {leader}"));
    assert_eq!(answer.done().trim(), format!("node {leader} has left group 1"));
    assert!(await_some("the end of the process that has left", || group.has_ended(leader)));
    assert!(group.log(leader).contains("has left group 1 and stops"), "{}", group.log(leader));
    assert_eq!(token(&group), held);
    group.spawn(leader);
    assert!(
        await_some("the end of the process when it is started again", || group.has_ended(leader))
    );

    let leader_now = group.await_leader();
    let lost = (1..=5).find(|node| ![leader, leader_now].contains(node)).expect("five nodes");
    group.kill(lost);
    let kept = group.data(lost).with_extension("kept");
    fs::rename(group.data(lost), &kept).expect("its data");
    let nodes = group.addresses_without(lost);
    let replace = format!("replace --timeout 40s --join {nodes} --config");
    let config = group.config(lost).display().to_string();
    quorate(&format!("{replace} {config}")).done();
    let again = quorate(&format!("{replace} {config}"));
    assert!(again.failed(2).contains("serve it, or move it away"));
    group.spawn(lost);
    let rest: Vec<u64> = (1..=5).filter(|node| *node != leader as u64).collect();
    await_voters(&group, &rest);
    await_some("the removal of the old incarnation", || (members(&group).len() == 4).then_some(()));
    assert_eq!(token(&group), held);

    // The old disk comes back. With it the node must not take part in the group.
    group.kill(lost);
    fs::rename(group.data(lost), group.data(lost).with_extension("new")).expect("its data");
    fs::rename(&kept, group.data(lost)).expect("its data");
    group.spawn(lost);
    assert!(!await_some("the end of the earlier incarnation", || group.has_ended(lost)));
    assert!(group.log(lost).contains("a later incarnation of this node"), "{}", group.log(lost));
    assert_eq!(token(&group), held);
}

fn a_spare_replaces_a_voter_that_stays_dead(runtime: &'static str) {
    let mut group = Group::start_evicting(3, 2_000, runtime);
    group.ask("lease acquire db --holder ann --for 1h").done();
    let held = token(&group);
    assert_eq!(group.join(), 4);
    let learns = |row: &Value| row["node"] == 4 && row["role"] == "learner";
    await_some("the fourth node to be a learner", || {
        members(&group).iter().any(learns).then_some(())
    });
    let leader = group.await_leader();
    let dead = (1..=3).find(|node| *node != leader).expect("three nodes");
    group.kill(dead);
    let rest: Vec<u64> = (1..=4).filter(|node| *node != dead as u64).collect();
    await_voters(&group, &rest);
    assert_eq!(token(&group), held);
}

fn a_refused_join_or_leave_says_why_in_one_line(runtime: &'static str) {
    let mut group = Group::start_wanting(1, 3, runtime);
    let refused = |ran: crate::program::Ran, code: i32, why: &str| {
        let line = ran.failed(code);
        assert!(line.contains(why), "{line}");
    };
    refused(group.ask("leave 9"), 1, "the node is no member");
    refused(group.ask("leave 1"), 1, "the node is the last member");

    let joiner = |id: u64, name: &str, more: &str| {
        let folder = group.data(1).with_extension(name);
        fs::create_dir_all(&folder).expect("a folder");
        let file = folder.join("node.toml");
        let text = format!("[node]\nid = {id}\nlisten = \"127.0.0.1:1\"\ndata = \"data\"\n{more}");
        fs::write(&file, text).expect("room for a file");
        file.display().to_string()
    };
    let serve = |file: &str, more: &str| {
        quorate(format!("serve --runtime {runtime} --config {file} {more}").trim_end())
    };
    let join = format!("--timeout 40s --join {}", group.address(1));
    refused(serve(&joiner(2, "a", ""), ""), 1, "has not joined yet");
    refused(serve(&joiner(1, "b", ""), &join), 1, "choose another id, or replace it");
    let other = joiner(2, "c", "[consensus_group]\nid = 9\n");
    refused(serve(&other, &join), 1, "serves group 1");
    let dead = "--timeout 1s --join 127.0.0.1:1";
    refused(serve(&joiner(2, "g", ""), dead), 3, "127.0.0.1:1 cannot be reached");
    let replace = |file: &str, more: &str| quorate(&format!("replace --config {file} {more}"));
    refused(replace(&joiner(7, "d", ""), &join), 1, "node 7 is no member");
    refused(replace(&joiner(1, "e", ""), dead), 3, "cannot be reached");
    let everywhere = joiner(2, "f", "").replace("node.toml", "every.toml");
    fs::write(&everywhere, "[node]\nid = 2\nlisten = \"0.0.0.0:1\"\ndata = \"data\"\n")
        .expect("room");
    refused(serve(&everywhere, &join), 2, "advertise = \"HOST:PORT\"");
    assert_eq!(members(&group).len(), 1, "none of the refused nodes is a member");
    assert!(group.has_ended(1).is_none());
}
