//! Data folders that were put back as files, or damaged.

use crate::groups::{cluster, raft};
use crate::program::await_success;
use quorate::id::GroupId;
use quorate_host::disk::RealDisk;
use quorate_host::storage::shared_log::{SharedLog, Task, options};
use quorate_kit::{Runtime, await_some};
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

#[test]
fn a_copy_votes_only_after_all_members_or_the_operator_have_accepted_it() {
    let mut group = raft(3).start();
    group.ask("lease acquire db --holder ann --for 1h").done();
    group.kill_all();
    put_back(&group.folder(2));
    // A folder that was moved is no copy.
    let moved = group.folder(3).with_extension("moved");
    fs::rename(group.folder(3), &moved).unwrap();
    group.set(3, "node", "data", "data/3.moved");
    [2, 3].into_iter().for_each(|node| group.start(node));
    group.await_line(2,
        "is a copy, so this node takes no part until every member has accepted it, and waits for node 1;",
    );
    assert!(group.status().iter().all(|row| row["role"] != "leader"));
    group.start(1);
    group.await_line(2, "every other member has accepted it");
    assert!(!group.log(3).contains("copy"), "{}", group.log(3));

    // Node 2 needs no further acceptance, and node 3 has the operator's word.
    group.kill_all();
    put_back(&moved);
    group.start(2);
    group.start_with(3, "--accept-copy");
    group.ask_without(1, "lease acquire door --holder ann --for 1h").done();
}

#[test]
fn a_copy_of_a_running_leader_waits_for_the_entries_that_it_has_forgotten() {
    let mut group = raft(3).on(Runtime::Tokio).start();
    let leader = group.leader();
    let (other, absent) = (leader % 3 + 1, (leader + 1) % 3 + 1);
    await_some("all members in the roster", || {
        (!group.ask("members --json").done().contains("\"life\":null")).then_some(())
    });
    group.kill(absent);
    let (data, saved) = (group.folder(leader), group.folder(leader).with_extension("saved"));
    copy(&data, &saved);
    group.ask("lease acquire door --holder ann --for 1h").done();
    group.kill(leader);
    fs::remove_dir_all(&data).unwrap();
    fs::rename(saved, data).unwrap();
    group.start(leader);
    await_some("the copy to wait or end", || {
        let waits = group.log(leader).contains(&format!("waits for node {absent};"));
        (waits || !group.runs(leader)).then_some(())
    });
    // Now only the copy and the node that was absent run. Neither has the lease.
    group.kill(other);
    group.start(absent);
    let ran = group.ask_without(other, "lease acquire door --holder bob --for 1h --timeout 3s");
    assert_ne!(ran.code, Some(0), "{ran:?}");
    group.start(other);
    assert!(group.ask("lease get door").done().contains("ann"));
}

#[test]
fn an_older_copy_among_many_groups_is_refused_however_often_it_starts() {
    let mut group = cluster(3, Runtime::Threads);
    group.kill(3);
    group.ask_without(3, "lease acquire db --holder ann --for 1h").done();
    let (data, saved) = (group.folder(2), group.folder(2).with_extension("saved"));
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
    for _ in 0..12 {
        group.start(2);
        group.await_line(2, "is a copy");
        group.kill(2);
    }
    group.start_all();
    group.await_line(2, "is an older copy");
    assert_eq!(group.ask_without(2, "lease acquire door --holder bob --for 1h").code, Some(1));
}

#[test]
fn an_older_copy_that_many_groups_accept_gives_no_lease_twice() {
    let mut group = cluster(3, Runtime::Threads);
    for node in 1..=3 {
        await_success("group 1 on each node", || group.ask_at(&[node], "status --json"));
    }
    group.kill(3);
    let (data, saved) = (group.folder(2), group.folder(2).with_extension("saved"));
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
    group.start(1);
    group.await_line(1, " listens on ");
    // Each start says once for whom it waits.
    for start in 1.. {
        group.start(2);
        if group.await_line(2, "; waits for ").contains("; waits for 3") {
            break;
        }
        assert!(start < 10, "node 1 does not accept the copy:\n{}", group.log(2));
        group.kill(2);
    }

    // Now only the copy and the node that was absent run. Neither has the lease.
    group.kill(1);
    group.start(3);
    let ran = group.ask_without(1, "lease acquire door --holder bob --for 1h --timeout 3s");
    assert_ne!(ran.code, Some(0), "{ran:?}");
    group.start(1);
    group.await_line(2, "now has all that the other nodes had");
    group.kill(1);
    assert!(group.ask_without(1, "lease get door").done().contains("ann"));
}

#[test]
fn starts_that_fail_do_not_make_an_older_log_among_many_groups_look_newer() {
    let mut group = cluster(3, Runtime::Threads);
    group.kill(3);
    group.ask_without(3, "lease acquire db --holder ann --for 1h").done();
    let log = group.folder(2).join("log/0000000000000001.segment");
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
        let before = fs::read(&log).unwrap();
        let ran = group.run_on(2, "serve");
        assert!(ran.code != Some(0) && fs::read(&log).unwrap() != before, "{ran:?}");
    }
    drop(port);
    group.start(2);
    group.await_line(2, "is an older copy");

    // The message advises this.
    group.kill(2);
    fs::write(&log, newest).unwrap();
    group.start(2);
    group.ask_without(3, "lease acquire window --holder ann --for 1h").done();
}

#[test]
fn a_copy_among_many_groups_learns_that_another_node_was_replaced() {
    let mut group = cluster(5, Runtime::Threads);
    group.kill(2);
    group.lose_disk(3);
    put_back(&group.folder(2));
    group.start(3);
    group.ask_without(2, "group replace 3").done();
    group.start(2);
    group.await_line(2, "was a copy");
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
    let mut group = cluster(5, Runtime::Threads);
    [2, 3].into_iter().for_each(|node| group.lose_disk(node));
    [2, 3].into_iter().for_each(|node| group.start(node));
    for node in [2, 3] {
        let replace = format!("group replace {node}");
        await_success("a replacement", || group.ask(&replace));
    }
    group.ask("lease acquire db --holder ann --for 1h").done();
}

#[test]
fn a_copy_among_many_groups_waits_for_all_nodes() {
    let mut group = cluster(3, Runtime::Threads);
    group.kill_all();
    put_back(&group.folder(2));
    let record = fs::read(group.folder(2).join("origin")).unwrap();
    [2, 3].into_iter().for_each(|node| group.start(node));
    group.await_line(2, "is a copy");
    let ran = group.ask_without(1, "group create 2 --timeout 3s");
    assert_ne!(ran.code, Some(0), "{ran:?}");
    group.start(1);
    await_some("a new record", || {
        (fs::read(group.folder(2).join("origin")).ok()? != record).then_some(())
    });
}

#[test]
fn the_only_member_runs_with_a_copy_and_names_its_folder_when_that_is_damaged() {
    let mut group = raft(1).on(Runtime::Tokio).start();
    group.kill(1);
    put_back(&group.folder(1));
    group.start(1);
    group.ask("lease acquire db --holder ann --for 1h").done();
    group.await_line(1, "no other member can check it");
    group.kill(1);
    let segment = group.folder(1).join("log/0000000000000001.segment");
    fs::write(&segment, [7; 4_096]).unwrap();
    for command in ["serve", "recover"] {
        let line = group.run_on(1, command).failed(1);
        assert!(line.starts_with(&format!("{} is damaged", segment.display())), "{line}");
    }
}
