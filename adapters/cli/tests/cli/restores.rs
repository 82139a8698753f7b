//! Restores and recoveries as operators get them wrong: on every node, with a wrong clock, and through pipes.

use crate::copies::{await_line, copy};
use crate::folder::Folder;
use crate::group::Group;
use crate::ports::free_addresses;
use crate::program::{Ran, await_some, command, quorate};
use quorate::time::Wall;
use quorate_host::clock::Clock;
use quorate_host::config::Config;
use quorate_host::service::data::Beside;
use quorate_host::service::lease;
use quorate_host::storage::backup::{Backup, restore};
use serde_json::Value;
use std::fs::{self, File};
use std::os::unix::fs::FileTypeExt as _;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::thread;

fn on(group: &Group, node: usize, arguments: &str) -> Ran {
    quorate(&format!("{arguments} --config {}", group.config(node).display()))
}

/// Takes a backup, and then all nodes lose their data.
fn lose_all(group: &mut Group, nodes: usize) -> PathBuf {
    let file = group.config(1).with_extension("backup");
    group.ask(&format!("backup {}", file.display())).done();
    for node in 1..=nodes {
        group.kill(node);
        fs::remove_dir_all(group.data(node)).unwrap();
    }
    file
}

fn assert_gives_way(group: &mut Group, node: usize) {
    assert!(!await_some("the end of the node", || group.has_ended(node)));
    let log = group.log(node);
    assert!(log.lines().last().unwrap().contains("both would grant the same leases"), "{log}");
}

#[test]
fn of_nodes_that_were_each_restored_one_goes_on() {
    let mut group = Group::start(3, "std");
    let file = lose_all(&mut group, 3);
    for node in 1..=3 {
        on(&group, node, &format!("restore {}", file.display())).done();
    }
    (1..=3).for_each(|node| group.spawn(node));
    let ended = await_some("the end of two nodes", || {
        let ended: Vec<_> = (1..=3).filter(|node| group.has_ended(*node).is_some()).collect();
        (ended.len() > 1).then_some(ended)
    });
    ended.into_iter().for_each(|node| assert_gives_way(&mut group, node));
    group.ask("lease acquire door --holder ann --for 1h").done();
}

#[test]
fn a_recovered_node_that_starts_later_ends_for_good() {
    let mut group = Group::start_secured(2, "tokio");
    group.ask("lease acquire db --holder ann --for 1h").done();
    (1..=2).for_each(|node| group.kill(node));
    (1..=2).for_each(|node| drop(on(&group, node, "recover").done()));
    group.spawn(1);
    group.ask("lease acquire door --holder ann --for 1h").done();
    group.spawn(2);
    assert_gives_way(&mut group, 2);
    assert_eq!(group.has_ended(1), None);
    group.kill(1);
    group.spawn(2);
    assert_gives_way(&mut group, 2);
}

#[test]
fn of_two_nodes_that_have_run_alone_the_one_with_lower_tokens_ends() {
    let mut group = Group::start(2, "std");
    let file = lose_all(&mut group, 2);
    // Tokens follow the order of the first starts, not that of the restores.
    for node in [2, 1] {
        on(&group, node, &format!("restore {}", file.display())).done();
    }
    for node in 1..=2 {
        group.spawn(node);
        group.await_leader();
        group.ask(&format!("lease acquire of-{node} --holder ann --for 1h")).done();
        group.kill(node);
    }
    (1..=2).for_each(|node| group.spawn(node));
    assert_gives_way(&mut group, 1);
    assert!(group.ask("lease list").done().contains("of-2"));
}

/// Restores nodes 1 and 2 one after the other, and lets 3 and 4 join them. Then starts all four.
fn start_two_restored_groups(group: &mut Group) {
    let file = lose_all(group, 4);
    for (first, second) in [(1, 3), (2, 4)] {
        on(group, first, &format!("restore {}", file.display())).done();
        group.spawn(first);
        group.spawn_with(second, &format!(" --timeout 40s --join {}", group.address(first)));
        await_line(group, second, "was installed");
        group.ask(&format!("lease acquire of-{first} --holder ann --for 1h")).done();
        [first, second].into_iter().for_each(|node| group.kill(node));
    }
    (1..=4).for_each(|node| group.spawn(node));
}

#[test]
fn of_two_restored_groups_with_second_members_the_one_with_lower_tokens_ends() {
    let mut group = Group::start(4, "tokio");
    start_two_restored_groups(&mut group);
    [1, 3].into_iter().for_each(|node| assert_gives_way(&mut group, node));
    assert!(group.ask("lease list").done().contains("of-2"));
    assert_eq!([2, 4].map(|node| group.has_ended(node)), [None, None]);
}

#[test]
fn members_whose_files_name_no_others_do_not_end_both_restored_groups() {
    let mut group = Group::start(4, "std");
    for node in [3, 4] {
        let config = fs::read_to_string(group.config(node)).unwrap();
        fs::write(group.config(node), config.split_once("[[member]]").unwrap().0).unwrap();
    }
    start_two_restored_groups(&mut group);
    assert_gives_way(&mut group, 1);
    group.kill(3);
    assert!(group.ask("lease list").done().contains("of-2"));
    assert_eq!([2, 4].map(|node| group.has_ended(node)), [None, None]);
}

#[test]
fn only_an_empty_node_with_the_same_limits_joins_a_restored_group() {
    let keys = "sessions = 64\nleases = 100";
    let mut group = Group::start_with(1, keys, "std", false);
    group.ask("lease acquire db --holder ann --for 1h").done();
    let restore = format!("restore {}", lose_all(&mut group, 1).display());
    on(&group, 1, &restore).done();
    group.spawn(1);
    group.await_leader();
    let node = group.join();
    await_some("the lease at the second node", || {
        let status = quorate(&format!("status --json --nodes {}", group.address(node))).out;
        let rows = status.lines().map(|it| serde_json::from_str::<Value>(it).unwrap());
        rows.filter(|row| row["node"] == node).find(|row| row["applied"].as_u64() > Some(0))
    });

    let (other, join) = (group.config(1).with_extension("other"), group.address(1));
    let file = |id, keys| {
        let listen = free_addresses(1)[0];
        let node = format!("[node]\nid = {id}\nlisten = \"{listen}\"\ndata = \"data/{id}\"\n");
        fs::write(&other, format!("{node}[consensus_group]\n{keys}\n")).unwrap();
    };
    let serve = format!("serve --timeout 40s --join {join} --config {}", other.display());
    file(8, keys);
    quorate(&format!("{restore} --config {}", other.display())).done();
    let ran = quorate(&serve);
    assert!(ran.code == Some(2) && ran.err.contains("has a group of its own"), "{ran:?}");

    file(9, "");
    let mut folder = Folder::new();
    folder.start(&serve, "log");
    folder.await_line("log", "it runs with sessions = 64 and leases = 100, and this node without");
}

#[test]
fn a_restore_with_a_clock_that_was_ahead_gives_no_token() {
    let mut group = Group::start(1, "std");
    let backup = Backup::load(&lose_all(&mut group, 1)).unwrap();
    let mut now = Clock::default().now();
    now.wall = now.wall.map(|it| Wall::from_micros(it.as_micros() + 7_200_000_000));
    restore(&Config::load(&group.config(1)).unwrap(), &backup, Beside::new(lease::table()), now)
        .unwrap();
    group.spawn(1);
    await_line(&group, 1, "a later restore would give lower fencing tokens");
    assert!(!await_some("the end of the node", || group.has_ended(1)));
}

#[test]
fn the_limits_of_a_group_survive_and_a_dry_run_changes_no_byte() {
    let of_file = ("sessions = 64\nleases = 100", &[][..], "leases 1 of 100;");
    let of_state =
        ("", &["lease limit 77", "data limit 70000"][..], "of 70000 bytes; leases 1 of 77;");
    for (settings, commands, shown) in [of_file, of_state] {
        let mut group = Group::start_with(1, settings, "std", false);
        group.ask("lease acquire db --holder ann --for 1h").done();
        for command in commands {
            await_some("the rules for the command", || {
                (group.ask(command).code == Some(0)).then_some(())
            });
        }
        let file = lose_all(&mut group, 1);
        for command in [&format!("restore {}", file.display()), "recover"] {
            on(&group, 1, command).done();
            group.spawn(1);
            group.ask("lease list").done();
            let status = group.ask("status").done().replace('\n', ";");
            assert!(status.contains(shown), "{status}");
            group.kill(1);
        }
        let (data, before) = (group.data(1), file.with_extension("before"));
        copy(&data, &before);
        assert!(on(&group, 1, "recover --dry-run").done().contains("1 leases"));
        assert!(Command::new("diff").arg("-r").args([data, before]).status().unwrap().success());
    }
}

#[test]
fn a_backup_goes_through_pipes() {
    let mut group = Group::start(1, "std");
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

    let backup = |to| command(&format!("backup {to} --timeout 40s --nodes {}", group.address(1)));
    Backup::from_bytes(&backup("/dev/stdout").output().unwrap().stdout).unwrap();
    let (closed, open) = std::io::pipe().unwrap();
    drop(closed);
    assert_eq!(backup("-").stdout(open).output().unwrap().status.code(), Some(1));

    let other = pipe.with_extension("other");
    fs::write(&other, "[node]\nid = 1\nlisten = \"127.0.0.1:1\"\ndata = \"other\"\n").unwrap();
    let mut writer = backup("-").stdout(Stdio::piped()).stderr(Stdio::null()).spawn().unwrap();
    let restore = format!("restore - --config {}", other.display());
    Ran::of(command(&restore).stdin(writer.stdout.take().unwrap())).done();
    assert!(writer.wait().unwrap().success());
    assert!(
        quorate(&format!("recover --dry-run --config {}", other.display()))
            .done()
            .contains("1 leases")
    );

    let file = lose_all(&mut group, 1);
    File::options().write(true).open(&file).unwrap().set_len((1 << 30) + 1).unwrap();
    let line = on(&group, 1, &format!("restore {}", file.display())).failed(2);
    assert!(line.contains("more than 1024 MiB"), "{line}");
    assert!(on(&group, 1, "restore /dev/zero").failed(2).contains("is no backup"));
}
