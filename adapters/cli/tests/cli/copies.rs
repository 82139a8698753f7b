//! Data folders that were put back as files, or damaged.

use crate::group::Group;
use crate::program::{await_some, quorate};
use std::fs;
use std::path::Path;
use std::process::Command;

pub(crate) fn copy(from: &Path, to: &Path) {
    assert!(
        Command::new("cp").arg("-a").args([from, to]).status().expect("there is a cp").success()
    );
}

/// Puts a copy in the place of a folder, as a program for backups does: into the inodes that the folder has freed.
pub(crate) fn put_back(data: &Path) {
    let saved = data.with_extension("saved");
    copy(data, &saved);
    // While a record is open, its copy cannot get the same inode, which would pass for the original.
    let _records = ["origin", "council/origin"].map(|it| fs::File::open(data.join(it)));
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
fn a_copy_among_many_groups_waits_for_all_nodes() {
    let mut group = Group::start(3, "std");
    for node in 1..=3 {
        group.kill(node);
        fs::remove_dir_all(group.data(node)).unwrap();
        let text = group
            .configuration(node)
            .replace("[consensus_group]\nreplication_factor = 3", "[groups]");
        fs::write(group.config(node), text).unwrap();
    }
    (1..=3).for_each(|node| group.spawn(node));
    group.ask_without(1, "group create 1").done();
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
