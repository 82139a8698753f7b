//! `serve --join`, `leave` and `replace` with real processes: nodes join, the leader leaves, a node loses its
//! disk.

use crate::groups::{cluster, hello, on_each_runtime, raft};
use crate::timely::{timely, until_timely};
use quorate_kit::processes::{Group, NodeFile, Ran, patiently};
use quorate_kit::{Runtime, await_some};
use serde_json::Value;
use std::io::{Read as _, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::{fs, io, thread};

on_each_runtime!(
    a_lease_survives_joins_a_leaving_leader_and_a_lost_disk,
    a_refused_join_or_leave_says_why_in_one_line,
    a_spare_replaces_a_voter_that_stays_dead,
);

/// The objects that `members --json` prints, one for each member.
fn members(group: &Group) -> Vec<Value> {
    group.ask("members --json").rows()
}

/// Waits until exactly these nodes are voters.
pub(crate) fn await_voters(group: &Group, nodes: &[u8]) {
    await_some(&format!("{nodes:?} to be the voters"), || {
        are_voters(&members(group), nodes).then_some(())
    });
}

fn are_voters(rows: &[Value], nodes: &[u8]) -> bool {
    let votes = |row: &&Value| row["role"] == "voter" || row["role"] == "leader";
    let mut voters: Vec<_> =
        rows.iter().filter(votes).filter_map(|it| it["node"].as_u64()).collect();
    voters.sort_unstable();
    voters.into_iter().eq(nodes.iter().map(|it| u64::from(*it)))
}

/// Waits until the members are as wanted. `None` if the group has evicted a living node, which a busy machine can stall for that long.
fn await_unevicted(
    group: &Group,
    living: &[u8],
    is_wanted: impl Fn(&[Value]) -> bool,
) -> Option<()> {
    let has_living =
        |rows: &[Value]| living.iter().all(|it| rows.iter().any(|row| row["node"] == *it));
    let rows = await_some("the wanted members", || {
        let rows = members(group);
        (is_wanted(&rows) || !has_living(&rows)).then_some(rows)
    });
    timely(has_living(&rows), &rows)
}

/// The token of the only lease.
fn token(group: &Group) -> u64 {
    let ran = group.ask("lease list --json");
    let lease: Value = serde_json::from_str(ran.out.trim()).expect("one lease");
    lease["token"].as_u64().expect("a token")
}

fn a_lease_survives_joins_a_leaving_leader_and_a_lost_disk(runtime: Runtime) {
    let mut group = raft(3).on(runtime).set("replication_factor", 5).start();
    group.ask("lease acquire db --holder ann --for 1h").done();
    let held = token(&group);
    assert_eq!((group.join(), group.join()), (4, 5));
    await_voters(&group, &[1, 2, 3, 4, 5]);

    let leader = group.leader();
    let answer = group.ask(&format!("leave {leader}"));
    assert_eq!(answer.done().trim(), format!("node {leader} has left group 1"));
    assert_eq!(group.await_end(leader), Some(0));
    assert!(group.log(leader).contains("has left group 1 and stops"), "{}", group.log(leader));
    assert_eq!(token(&group), held);
    group.start(leader);
    assert_eq!(group.await_end(leader), Some(0));

    let leader_now = group.leader();
    let lost = (1..=5).find(|node| ![leader, leader_now].contains(node)).expect("five nodes");
    group.kill(lost);
    let kept = group.folder(lost).with_extension("kept");
    fs::rename(group.folder(lost), &kept).expect("its data");
    let replace = patiently(&format!("replace --join {}", group.listed(&group.others(lost))));
    group.run_on(lost, &replace).done();
    let again = group.run_on(lost, &replace);
    assert!(again.failed(2).contains("serve it, or move it away"));
    group.start(lost);
    await_voters(&group, &group.others(leader));
    await_some("the removal of the old incarnation", || (members(&group).len() == 4).then_some(()));
    assert_eq!(token(&group), held);

    // The old disk comes back. With it the node must not take part in the group.
    group.kill(lost);
    fs::rename(group.folder(lost), group.folder(lost).with_extension("new")).expect("its data");
    fs::rename(&kept, group.folder(lost)).expect("its data");
    group.start(lost);
    assert_ne!(group.await_end(lost), Some(0));
    assert!(group.log(lost).contains("a later incarnation of this node"), "{}", group.log(lost));
    assert_eq!(token(&group), held);
}

fn a_spare_replaces_a_voter_that_stays_dead(runtime: Runtime) {
    until_timely(|| {
        let mut group = raft(3).on(runtime).set("evict_after_ms", 2_000).start();
        group.ask("lease acquire db --holder ann --for 1h").done();
        let held = token(&group);
        assert_eq!(group.join(), 4);
        let learns = |row: &Value| row["node"] == 4 && row["role"] == "learner";
        await_unevicted(&group, &[1, 2, 3], |rows| rows.iter().any(learns))?;
        let leader = group.leader();
        let dead = (1..=3).find(|node| *node != leader).expect("three nodes");
        group.kill(dead);
        let living = group.others(dead);
        let replaced = await_unevicted(&group, &living, |rows| are_voters(rows, &living));
        assert_eq!(token(&group), held);
        replaced
    });
}

fn a_refused_join_or_leave_says_why_in_one_line(runtime: Runtime) {
    let mut group = raft(1).on(runtime).set("replication_factor", 3).start();
    let refused = |ran: Ran, code: i32, why: &str| {
        let line = ran.failed(code);
        assert!(line.contains(why), "{line}");
    };
    refused(group.ask("leave 9"), 1, "the node is no member");
    refused(group.ask("leave 1"), 1, "the node is the last member");

    // Each node has a data folder of its own, and never listens.
    let joiner = |name: &str, id: u8| {
        let mut file = group.file(1);
        file.remove("member");
        file.remove("consensus_group");
        file.table("node").set("id", id).set("listen", "127.0.0.1:1").set("data", name);
        file
    };
    let run = |file: NodeFile, arguments: &str| {
        group.files.write("joiner.toml", &file.to_string());
        group.run(&format!("{arguments} --config joiner.toml"))
    };
    let serve = |file, more: &str| run(file, &format!("serve --runtime {runtime} {more}"));
    let replace = |file, more: &str| run(file, &format!("replace {more}"));
    let join = patiently(&format!("--join {}", group.address(1)));
    refused(serve(joiner("a", 2), ""), 1, "has not joined yet");
    refused(serve(joiner("b", 1), &join), 1, "choose another id, or replace it");
    let mut other = joiner("c", 2);
    other.settings().set("id", 9);
    refused(serve(other, &join), 1, "serves group 1");
    let dead = "--timeout 1s --join 127.0.0.1:1";
    refused(serve(joiner("g", 2), dead), 3, "127.0.0.1:1 cannot be reached");
    refused(replace(joiner("d", 7), &join), 1, "node 7 is no member");
    refused(replace(joiner("e", 1), dead), 3, "cannot be reached");
    let mut everywhere = joiner("f", 2);
    everywhere.table("node").set("listen", "0.0.0.0:1");
    refused(serve(everywhere, &join), 2, "advertise = \"HOST:PORT\"");
    assert_eq!(members(&group).len(), 1, "none of the refused nodes is a member");
    assert!(group.runs(1));
}

#[test]
fn a_node_is_not_reported_as_added_on_the_word_of_members_that_have_missed_its_removal() {
    let mut group = raft(5).start();
    await_voters(&group, &[1, 2, 3, 4, 5]);
    assert_eq!(group.run_on(1, &patiently("node add 5")).done(), "node 5 is added\n");
    [4, 5].into_iter().for_each(|id| group.kill(id));
    group.ask("leave 5").done();
    group.kill_all();
    for id in [4, 5] {
        group.start(id);
        group.await_line(id, "listens on");
    }
    group.run_on(4, "node add 5 --timeout 3s").failed(3);
}

#[test]
fn a_removal_can_be_repeated_also_with_a_leader_that_has_never_met_the_node() {
    let mut group = raft(2).start();
    await_voters(&group, &[1, 2]);
    group.ask("leave 2").done();
    await_some("a free slot", || (members(&group).len() == 1).then_some(()));
    group.restart(1);
    assert_eq!(group.ask("leave 2").done(), "node 2 has left group 1\n");
    let new = group.join();
    for _ in 0..2 {
        group.ask(&format!("node replace 1 {new} --config node{new}.toml")).done();
    }
    group.ask("leave 2").done();
    assert!(group.ask("leave 9").failed(1).contains("the node is no member"));
}

#[test]
fn a_replacement_says_that_the_new_node_must_run_and_the_status_shows_it_afterwards() {
    let mut group = raft(3).start();
    group.kill(3);
    let new = group.add();
    group.write_file(new, &[]);
    let advice = group.run_on(new, &format!("node replace 3 {new} --timeout 1s")).failed(3);
    assert!(advice.contains("start it with `quorate serve --join`"), "{advice}");
    group.start_joining(new, &[1]);
    group.run_on(new, &format!("node replace 3 {new}")).done();
    await_some("a row for the new node", || {
        let status = group.ask_at(&[1, 2, 3], "status --timeout 1s").out;
        status.contains("3 of 4 nodes answer").then_some(())
    });
}

#[test]
fn a_removal_from_a_cluster_can_be_repeated() {
    let group = cluster(3, Runtime::Threads);
    group.ask("group replicas 2").done();
    for _ in 0..2 {
        let out = group.ask("node remove 3 --config node1.toml").done();
        assert_eq!(out, "node 3 has left the cluster\n");
    }
    assert!(group.ask("node remove 9 --config node1.toml").failed(1).contains("no node 9"));
}

/// Passes on the connections of clients, and closes those of members, as a firewall between the nodes would. Returns its address.
fn only_for_clients(node: String) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let pass_on = |mut client: TcpStream, node: String| {
        let hello = hello(crate::groups::GROUP);
        let mut first = vec![0; hello.len()];
        client.read_exact(&mut first)?;
        if first != hello {
            return Ok(());
        }
        let mut server = TcpStream::connect(node)?;
        server.write_all(&first)?;
        let mut from = client.try_clone()?;
        let mut to = server.try_clone()?;
        thread::spawn(move || {
            io::copy(&mut from, &mut to).and_then(|_| to.shutdown(Shutdown::Both))
        });
        io::copy(&mut server, &mut client).map(drop)
    };
    thread::spawn(move || {
        for client in listener.incoming().flatten() {
            let node = node.clone();
            thread::spawn(move || pass_on(client, node));
        }
    });
    address
}

#[test]
fn no_voter_is_replaced_by_a_node_that_the_leader_does_not_reach() {
    let mut group = raft(3).start();
    // Until its first commit, a group that founds itself may change its identity.
    group.await_line(1, "the group has rules 8");
    let new = group.add();
    group.write_file(new, &[]);
    group.set(new, "node", "advertise", only_for_clients(group.address(new)));
    group.start_joining(new, &[1]);
    group.ask_at(&[1], &format!("node add {new} --config node1.toml")).done();
    let replaced =
        group.ask_at(&[1], &format!("node replace 3 {new} --config node1.toml --timeout 5s"));
    assert!(replaced.failed(3).contains("has not received the log"));
    assert!(members(&group).iter().all(|it| it["leaves"] == false));
}

#[test]
fn a_node_of_a_full_group_is_replaced() {
    let mut group = raft(32).set("election_timeout_ms", 3_000).start();
    await_some("all founders", || {
        (members(&group).iter().filter(|it| it["life"].is_u64()).count() == 32).then_some(())
    });
    group.await_line(1, "the group has rules 8");
    group.kill(7);
    let new = group.add();
    group.write_file(new, &[]);
    let replace = format!("node replace 7 {new} --config node1.toml");
    let mut command = group.files.start(&format!("{replace} --timeout 2m"), "replace");
    await_some("a free slot", || (members(&group).len() == 31).then_some(()));
    group.start_joining(new, &[1]);
    assert_eq!(command.await_end(), Some(0));
}

/// The founder 3 loses its disk, and a new node takes its address. Then the group needs that node.
fn replace_in_place(mut group: Group) {
    group.ask("lease acquire db --holder ann --for 1h").done();
    group.lose_disk(3);
    let new = group.add();
    group.write_file(new, &[]);
    group.set(new, "node", "listen", group.address(3));
    group.start_joining(new, &[1]);
    group.ask_at(&[1, 2, 3], &format!("node replace 3 {new} --config node1.toml")).done();
    await_some("the successor to vote", || {
        are_voters(&group.ask_at(&[1], "members --json").rows(), &[1, 2, new]).then_some(())
    });
    group.restart(new);
    group.kill(2);
    group.ask_at(&[1, 2, 3], "lease acquire door --holder ann --for 1h").done();
}

#[test]
fn a_successor_may_have_the_address_of_a_dead_node() {
    replace_in_place(raft(3).start());
}

#[test]
fn a_successor_in_a_cluster_may_have_the_address_of_a_dead_node() {
    replace_in_place(cluster(3, Runtime::Threads));
}

/// The founder 1 is down while the other founders are replaced. It follows the new members, and so does a client that knows only that node.
fn return_after_replacements(mut group: Group) {
    group.ask("lease acquire db --holder ann --for 1h").done();
    group.kill(1);
    for old in [2, 3] {
        let new = group.join();
        group.ask(&format!("node replace {old} {new} --config node1.toml")).done();
    }
    group.kill(2);
    group.kill(3);
    group.ask_at(&[1, 2, 3], "lease list --timeout 2s").failed(3);
    group.start(1);
    assert!(group.ask_at(&[2, 3, 1], "lease list").done().contains("ann"));
}

#[test]
fn a_member_and_a_client_find_a_group_whose_other_founders_were_replaced() {
    return_after_replacements(raft(3).start());
}

#[test]
fn a_node_and_a_client_find_a_cluster_whose_other_founders_were_replaced() {
    return_after_replacements(cluster(3, Runtime::Threads));
}
