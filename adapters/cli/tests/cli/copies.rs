//! Data folders that were put back as files, or damaged.

use crate::group::Group;
use crate::program::{await_some, quorate};
use quorate::id::GroupId;
use quorate_host::disk::RealDisk;
use quorate_host::storage::shared_log::{SharedLog, Task, options};
use std::fs;
use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

/// A node that runs may rename a file meanwhile, and `cp` then fails.
pub(crate) fn copy(from: &Path, to: &Path) {
    let is_new = !to.exists();
    for _ in 0..if is_new { 5 } else { 1 } {
        if Command::new("cp").arg("-a").args([from, to]).status().expect("there is a cp").success()
        {
            return;
        }
        let _ = fs::remove_dir_all(to);
    }
    panic!("cannot copy {}", from.display());
}

/// Puts a copy in the place of a folder, as a program for backups does: into the inodes that the folder has freed.
pub(crate) fn put_back(data: &Path) {
    let saved = data.with_extension("saved");
    copy(data, &saved);
    fs::remove_dir_all(data).unwrap();
    copy(&saved, data);
    fs::remove_dir_all(saved).unwrap();
}

pub(crate) fn await_line(group: &Group, node: usize, text: &str) {
    await_some(text, || group.log(node).contains(text).then_some(()));
}

#[test]
fn a_copy_votes_only_after_all_members_or_the_operator_have_accepted_it() {
    let mut group = Group::start(3, "std");
    group.ask("lease acquire db --holder ann --for 1h").done();
    (1..=3).for_each(|node| group.kill(node));
    put_back(&group.data(2));
    // A folder that was moved is no copy.
    let moved = group.data(3).with_extension("moved");
    fs::rename(group.data(3), &moved).unwrap();
    fs::write(group.config(3), group.configuration(3).replace("data/3", "data/3.moved")).unwrap();
    [2, 3].into_iter().for_each(|node| group.spawn(node));
    await_line(
        &group,
        2,
        "is a copy, so this node takes no part until every member has accepted it, and waits for node 1;",
    );
    assert!(group.status().iter().all(|row| row["role"] != "leader"));
    group.spawn(1);
    await_line(&group, 2, "every other member has accepted it");
    assert!(!group.log(3).contains("copy"), "{}", group.log(3));

    // Node 2 needs no further acceptance, and node 3 has the operator's word.
    (1..=3).for_each(|node| group.kill(node));
    put_back(&moved);
    group.spawn(2);
    group.spawn_with(3, " --accept-copy");
    group.ask_without(1, "lease acquire door --holder ann --for 1h").done();
}

#[test]
fn a_copy_of_a_running_leader_waits_for_the_entries_that_it_has_forgotten() {
    let mut group = Group::start(3, "tokio");
    let leader = group.await_leader();
    let (other, absent) = (leader % 3 + 1, (leader + 1) % 3 + 1);
    await_some("all members in the roster", || {
        (!group.ask("members --json").done().contains("\"life\":null")).then_some(())
    });
    group.kill(absent);
    let (data, saved) = (group.data(leader), group.data(leader).with_extension("saved"));
    copy(&data, &saved);
    group.ask("lease acquire door --holder ann --for 1h").done();
    group.kill(leader);
    fs::remove_dir_all(&data).unwrap();
    fs::rename(saved, data).unwrap();
    group.spawn(leader);
    await_some("the copy to wait or end", || {
        let waits = group.log(leader).contains(&format!("waits for node {absent};"));
        (waits || group.has_ended(leader).is_some()).then_some(())
    });
    // Now only the copy and the node that was absent run. Neither has the lease.
    group.kill(other);
    group.spawn(absent);
    let nodes = group.addresses_without(other);
    let ran =
        quorate(&format!("lease acquire door --holder bob --for 1h --timeout 3s --nodes {nodes}"));
    assert_ne!(ran.code, Some(0), "{ran:?}");
    group.spawn(other);
    assert!(group.ask("lease get door").done().contains("ann"));
}

/// Begins three nodes with many groups, with empty data folders, and creates group 1.
pub(crate) fn begin_many(group: &mut Group) {
    begin_many_of(group, 3);
}

pub(crate) fn begin_many_of(group: &mut Group, nodes: usize) {
    for node in 1..=nodes {
        group.kill(node);
        fs::remove_dir_all(group.data(node)).unwrap();
        let text = group
            .configuration(node)
            .replace(&format!("[consensus_group]\nreplication_factor = {nodes}"), "[groups]");
        fs::write(group.config(node), text).unwrap();
    }
    (1..=nodes).for_each(|node| group.spawn(node));
    group.ask("group create 1").done();
    // It is refused until the cluster has its map.
    group.ask(&format!("group replicas {nodes}")).done();
}

#[test]
fn an_older_copy_among_many_groups_is_refused_however_often_it_starts() {
    let mut group = Group::start(3, "std");
    begin_many(&mut group);
    group.kill(3);
    group.ask_without(3, "lease acquire db --holder ann --for 1h").done();
    let (data, saved) = (group.data(2), group.data(2).with_extension("saved"));
    copy(&data, &saved);
    // A node writes down how much log the others have ten times a second at most.
    let began = Instant::now();
    while began.elapsed() < Duration::from_millis(300) {
        group.ask_without(3, "lease list").done();
    }
    group.ask_without(3, "lease acquire door --holder ann --for 1h").done();
    group.ask_without(3, "lease acquire gate --holder ann --for 1h").done();
    (1..=2).for_each(|node| group.kill(node));
    fs::remove_dir_all(&data).unwrap();
    fs::rename(saved, data).unwrap();
    for start in 1..=12 {
        group.spawn(2);
        await_some("the start", || {
            (group.log(2).matches("is a copy").count() == start).then_some(())
        });
        group.kill(2);
    }
    (1..=3).for_each(|node| group.spawn(node));
    await_line(&group, 2, "is an older copy");
    assert_eq!(group.ask_without(2, "lease acquire door --holder bob --for 1h").code, Some(1));
}

#[test]
fn an_older_copy_that_many_groups_accept_gives_no_lease_twice() {
    let mut group = Group::start(3, "std");
    begin_many(&mut group);
    for node in 1..=3 {
        let status = format!("status --json --nodes {}", group.address(node));
        await_some("group 1 on each node", || (quorate(&status).code == Some(0)).then_some(()));
    }
    group.kill(3);
    let (data, saved) = (group.data(2), group.data(2).with_extension("saved"));
    copy(&data, &saved);
    group.ask_without(3, "lease acquire door --holder ann --for 1h").done();
    (1..=2).for_each(|node| group.kill(node));
    fs::remove_dir_all(&data).unwrap();
    fs::rename(saved, &data).unwrap();
    // The copy gets enough records, as if node 1 had crashed before it wrote down the last ones.
    let disk = RealDisk::open(data.join("log")).unwrap();
    let (mut log, _) = SharedLog::open(disk, options()).unwrap();
    log.perform((0..1_000).map(|_| Task::Remove(GroupId::new(999)))).unwrap();
    drop(log);
    let starts = |group: &Group| group.log(1).matches(" listens on ").count();
    let before = starts(&group);
    group.spawn(1);
    await_some("the start of node 1", || (starts(&group) > before).then_some(()));
    // Each start says once for whom it waits.
    for start in 1.. {
        group.spawn(2);
        await_some("the line", || {
            (group.log(2).matches("; waits for ").count() >= start).then_some(())
        });
        if group.log(2).contains("; waits for 3") {
            break;
        }
        assert!(start < 10, "node 1 does not accept the copy:\n{}", group.log(2));
        group.kill(2);
    }

    // Now only the copy and the node that was absent run. Neither has the lease.
    group.kill(1);
    group.spawn(3);
    let nodes = group.addresses_without(1);
    let ran =
        quorate(&format!("lease acquire door --holder bob --for 1h --timeout 3s --nodes {nodes}"));
    assert_ne!(ran.code, Some(0), "{ran:?}");
    group.spawn(1);
    await_line(&group, 2, "now has all that the other nodes had");
    group.kill(1);
    assert!(group.ask_without(1, "lease get door").done().contains("ann"));
}

#[test]
fn starts_that_fail_do_not_make_an_older_log_among_many_groups_look_newer() {
    let mut group = Group::start(3, "std");
    begin_many(&mut group);
    group.kill(3);
    group.ask_without(3, "lease acquire db --holder ann --for 1h").done();
    let log = group.data(2).join("log/0000000000000001.segment");
    let older = fs::read(&log).unwrap();
    for scope in ["door", "gate"] {
        group.ask_without(3, &format!("lease acquire {scope} --holder ann --for 1h")).done();
    }
    group.kill(2);
    let newest = fs::read(&log).unwrap();
    // The file keeps its birth time, so only the other nodes can notice this.
    fs::write(&log, older).unwrap();
    // Each start opens the log before it finds its port taken.
    let port = std::net::TcpListener::bind(group.address(2)).unwrap();
    for _ in 0..12 {
        let (before, ran) = (
            fs::read(&log).unwrap(),
            quorate(&format!("serve --config {}", group.config(2).display())),
        );
        assert!(ran.code != Some(0) && fs::read(&log).unwrap() != before, "{ran:?}");
    }
    drop(port);
    group.spawn(2);
    await_line(&group, 2, "is an older copy");

    // The message advises this.
    group.kill(2);
    fs::write(&log, newest).unwrap();
    group.spawn(2);
    group.ask_without(3, "lease acquire window --holder ann --for 1h").done();
}

#[test]
fn a_copy_among_many_groups_learns_that_another_node_was_replaced() {
    let mut group = Group::start(5, "std");
    begin_many_of(&mut group, 5);
    [2, 3].into_iter().for_each(|node| group.kill(node));
    put_back(&group.data(2));
    fs::remove_dir_all(group.data(3)).unwrap();
    group.spawn(3);
    group.ask_without(2, "group replace 3").done();
    group.spawn(2);
    await_line(&group, 2, "was a copy");
    await_some("the successor votes", || {
        let votes =
            |it: &str| it.starts_with("3 ") && (it.contains("voter") || it.contains("leader"));
        group.ask("members").out.lines().any(votes).then_some(())
    });
    // The exchange is committed before this command.
    group.ask("data add visits 1").done();
    [4, 5].into_iter().for_each(|node| group.kill(node));
    group.ask("lease acquire db --holder ann --for 1h").done();
}

#[test]
fn two_of_five_nodes_with_many_groups_lose_their_disks_and_are_replaced() {
    let mut group = Group::start(5, "std");
    begin_many_of(&mut group, 5);
    for node in [2, 3] {
        group.kill(node);
        fs::remove_dir_all(group.data(node)).unwrap();
    }
    [2, 3].into_iter().for_each(|node| group.spawn(node));
    for node in [2, 3] {
        let replace = format!("group replace {node}");
        await_some("a replacement", || (group.ask(&replace).code == Some(0)).then_some(()));
    }
    group.ask("lease acquire db --holder ann --for 1h").done();
}

#[test]
fn a_copy_among_many_groups_waits_for_all_nodes() {
    let mut group = Group::start(3, "std");
    begin_many(&mut group);
    (1..=3).for_each(|node| group.kill(node));
    put_back(&group.data(2));
    let record = fs::read(group.data(2).join("origin")).unwrap();
    [2, 3].into_iter().for_each(|node| group.spawn(node));
    await_line(&group, 2, "is a copy");
    let ran =
        quorate(&format!("group create 2 --timeout 3s --nodes {}", group.addresses_without(1)));
    assert_ne!(ran.code, Some(0), "{ran:?}");
    group.spawn(1);
    await_some("a new record", || {
        (fs::read(group.data(2).join("origin")).ok()? != record).then_some(())
    });
}

#[test]
fn the_only_member_runs_with_a_copy_and_names_its_folder_when_that_is_damaged() {
    let mut group = Group::start(1, "tokio");
    group.kill(1);
    put_back(&group.data(1));
    group.spawn(1);
    group.ask("lease acquire db --holder ann --for 1h").done();
    await_line(&group, 1, "no other member can check it");
    group.kill(1);
    let segment = group.data(1).join("log/0000000000000001.segment");
    fs::write(&segment, [7; 4_096]).unwrap();
    for command in ["serve", "recover"] {
        let line = quorate(&format!("{command} --config {}", group.config(1).display())).failed(1);
        assert!(line.starts_with(&format!("{} is damaged", segment.display())), "{line}");
    }
}
