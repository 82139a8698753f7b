//! Restores and recoveries as operators get them wrong: on every node, with a wrong clock, and through pipes.

use crate::copies::copy;
use crate::groups::{await_entries, await_failure, raft};
use crate::program::{await_success, command};
use quorate::time::Wall;
use quorate_host::clock::Clock;
use quorate_host::config::Config;
use quorate_host::service::data::Beside;
use quorate_host::service::lease;
use quorate_host::storage::backup::{Backup, restore};
use quorate_kit::processes::{Group, Launch, Ran, patiently};
use quorate_kit::{Runtime, await_some};
use std::fs::File;
use std::os::unix::fs::FileTypeExt as _;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::thread;

/// Takes a backup, and then all nodes lose their data.
fn lose_all(group: &mut Group) -> PathBuf {
    let file = group.config(1).with_extension("backup");
    group.ask(&format!("backup {}", file.display())).done();
    group.ids().into_iter().for_each(|node| group.lose_disk(node));
    file
}

fn assert_gives_way(group: &mut Group, node: u8) {
    let line = await_failure(group, node);
    assert!(line.contains("both would grant the same leases"), "{line}");
}

#[test]
fn of_nodes_that_were_each_restored_one_goes_on() {
    let mut group = raft(3).start();
    let file = lose_all(&mut group);
    for node in 1..=3 {
        group.run_on(node, &format!("restore {}", file.display())).done();
    }
    group.start_all();
    let ended = await_some("the end of two nodes", || {
        let ended: Vec<_> = (1..=3).filter(|node| !group.runs(*node)).collect();
        (ended.len() > 1).then_some(ended)
    });
    ended.into_iter().for_each(|node| assert_gives_way(&mut group, node));
    group.ask("lease acquire door --holder ann --for 1h").done();
}

#[test]
fn a_recovered_node_that_starts_later_ends_for_good() {
    let mut group = raft(2).on(Runtime::Tokio).secured().start();
    group.ask("lease acquire db --holder ann --for 1h").done();
    group.kill_all();
    (1..=2).for_each(|node| drop(group.run_on(node, "recover").done()));
    group.start(1);
    group.ask("lease acquire door --holder ann --for 1h").done();
    group.start(2);
    assert_gives_way(&mut group, 2);
    assert!(group.runs(1));
    group.kill(1);
    group.start(2);
    assert_gives_way(&mut group, 2);
}

#[test]
fn of_two_nodes_that_have_run_alone_the_one_with_lower_tokens_ends() {
    let mut group = raft(2).start();
    let file = lose_all(&mut group);
    // Tokens follow the order of the first starts, not that of the restores.
    for node in [2, 1] {
        group.run_on(node, &format!("restore {}", file.display())).done();
    }
    for node in 1..=2 {
        group.start(node);
        group.leader();
        group.ask(&format!("lease acquire of-{node} --holder ann --for 1h")).done();
        group.kill(node);
    }
    group.start_all();
    assert_gives_way(&mut group, 1);
    assert!(group.ask("lease list").done().contains("of-2"));
}

/// Restores nodes 1 and 2 one after the other, and lets 3 and 4 join them. Then starts all four.
fn start_two_restored_groups(group: &mut Group) {
    let file = lose_all(group);
    for (first, second) in [(1, 3), (2, 4)] {
        group.run_on(first, &format!("restore {}", file.display())).done();
        group.start(first);
        group.start_joining(second, &[first]);
        group.await_line(second, "was installed");
        group.ask(&format!("lease acquire of-{first} --holder ann --for 1h")).done();
        [first, second].into_iter().for_each(|node| group.kill(node));
    }
    group.start_all();
}

#[test]
fn of_two_restored_groups_with_second_members_the_one_with_lower_tokens_ends() {
    let mut group = raft(4).on(Runtime::Tokio).start();
    start_two_restored_groups(&mut group);
    [1, 3].into_iter().for_each(|node| assert_gives_way(&mut group, node));
    assert!(group.ask("lease list").done().contains("of-2"));
    assert!(group.runs(2) && group.runs(4));
}

#[test]
fn members_whose_files_name_no_others_do_not_end_both_restored_groups() {
    let mut group = raft(4).start();
    for node in [3, 4] {
        group.write_file(node, &[]);
    }
    start_two_restored_groups(&mut group);
    assert_gives_way(&mut group, 1);
    group.kill(3);
    assert!(group.ask("lease list").done().contains("of-2"));
    assert!(group.runs(2) && group.runs(4));
}

fn with_limits() -> Launch {
    raft(1).set("sessions", 64).set("leases", 100)
}

#[test]
fn only_an_empty_node_with_the_same_limits_joins_a_restored_group() {
    let mut group = with_limits().start();
    group.ask("lease acquire db --holder ann --for 1h").done();
    let restore = format!("restore {}", lose_all(&mut group).display());
    group.run_on(1, &restore).done();
    group.start(1);
    group.leader();
    let second = group.join();
    await_entries(&group, second);

    let restored = group.add();
    group.write_file(restored, &[]);
    group.run_on(restored, &restore).done();
    let ran = group.run_on(restored, &patiently(&format!("serve --join {}", group.address(1))));
    assert!(ran.code == Some(2) && ran.err.contains("has a group of its own"), "{ran:?}");

    let unlimited = group.add();
    group.write_file(unlimited, &[]);
    group.edit(unlimited, |file| file.remove("consensus_group"));
    group.start_joining(unlimited, &[1]);
    group.await_line(unlimited, " listens on ");
    group.await_line(
        unlimited,
        "it runs with sessions = 64 and leases = 100, and this node without",
    );
}

#[test]
fn a_restore_with_a_clock_that_was_ahead_warns_and_the_next_one_asks_for_a_floor() {
    let mut group = raft(1).start();
    let backup = Backup::load(&lose_all(&mut group)).unwrap();
    let mut now = Clock::default().now();
    now.wall = now.wall.map(|it| Wall::from_micros(it.as_micros() + 7_200_000_000));
    restore(&Config::load(&group.config(1)).unwrap(), &backup, Beside::new(lease::table()), now)
        .unwrap();
    group.start(1);
    group.await_line(1, "ahead of the wall clock");
    let token = |printed: String| -> u64 {
        let row: serde_json::Value = serde_json::from_str(&printed).unwrap();
        row["token"].as_u64().unwrap()
    };
    let first = token(group.ask("lease acquire door --holder ann --for 1h --json").done());
    group.kill(1);
    let asked = group.run_on(1, "recover");
    assert!(asked.code != Some(0) && asked.err.contains("--tokens-above N"), "{asked:?}");
    group.run_on(1, &format!("recover --tokens-above {first}")).done();
    group.start(1);
    assert!(token(group.ask("lease acquire gate --holder bob --for 1h --json").done()) > first);
}

#[test]
fn the_limits_of_a_group_survive_and_a_dry_run_changes_no_byte() {
    let of_file = (with_limits(), &[][..], "leases 1 of 100;");
    let of_state =
        (raft(1), &["lease limit 77", "data limit 70000"][..], "of 70000 bytes; leases 1 of 77;");
    for (launch, commands, shown) in [of_file, of_state] {
        let mut group = launch.start();
        group.ask("lease acquire db --holder ann --for 1h").done();
        for command in commands {
            await_success("the rules for the command", || group.ask(command));
        }
        let file = lose_all(&mut group);
        for command in [&format!("restore {}", file.display()), "recover"] {
            group.run_on(1, command).done();
            group.start(1);
            group.ask("lease list").done();
            let status = group.ask("status").done().replace('\n', ";");
            assert!(status.contains(shown), "{status}");
            group.kill(1);
        }
        let (data, before) = (group.folder(1), file.with_extension("before"));
        copy(&data, &before);
        assert!(group.run_on(1, "recover --dry-run").done().contains("1 leases"));
        assert!(Command::new("diff").arg("-r").args([data, before]).status().unwrap().success());
    }
}

#[test]
fn a_backup_goes_through_pipes() {
    let mut group = raft(1).start();
    group.ask("lease acquire db --holder ann --for 1h").done();
    let pipe = group.config(1).with_extension("pipe");
    assert!(Command::new("mkfifo").arg(&pipe).status().unwrap().success());
    let reading = thread::spawn({
        let pipe = pipe.clone();
        move || Backup::load(&pipe)
    });
    group.ask(&format!("backup {}", pipe.display())).done();
    assert!(pipe.metadata().unwrap().file_type().is_fifo());
    reading.join().unwrap().unwrap();

    let address = group.address(1);
    let backup = |to| command(&patiently(&format!("backup {to} --nodes {address}")));
    Backup::from_bytes(&backup("/dev/stdout").output().unwrap().stdout).unwrap();
    let (closed, open) = std::io::pipe().unwrap();
    drop(closed);
    assert_eq!(backup("-").stdout(open).output().unwrap().status.code(), Some(1));

    let empty = raft(1).write();
    empty.write_file(1, &[]);
    let mut writer = backup("-").stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
    let restore = format!("restore - --config {}", empty.config(1).display());
    Ran::of(command(&restore).stdin(writer.stdout.take().unwrap())).done();
    assert!(writer.wait().unwrap().success());
    assert!(empty.run_on(1, "recover --dry-run").done().contains("1 leases"));

    let file = lose_all(&mut group);
    File::options().write(true).open(&file).unwrap().set_len((1 << 30) + 1).unwrap();
    let line = group.run_on(1, &format!("restore {}", file.display())).failed(2);
    assert!(line.contains("more than 1024 MiB"), "{line}");
    assert!(group.run_on(1, "restore /dev/zero").failed(2).contains("is no backup"));
}
