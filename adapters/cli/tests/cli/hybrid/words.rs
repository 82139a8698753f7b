//! Messages name nodes by the ids in the files, and their advice is for this kind of group.

use super::hybrid;
use crate::groups::{await_entries, await_failure};
use quorate_kit::await_some;
use quorate_kit::processes::patiently;
use std::fs;

#[test]
fn a_liar_is_named_by_its_id() {
    let mut group = hybrid(4).on_both().write();
    for id in group.ids() {
        group.start_with(id, if id == 13 { "--lie-after 10" } else { "" });
    }
    let witness = await_some("a proof", || {
        group.decide("lease migrate db --to bob --for 10m");
        [11, 12, 14].into_iter().find(|id| group.log(*id).contains("proved to lie"))
    });
    assert!(group.await_line(witness, "proved to lie").ends_with("node 13 is proved to lie"));
    let line = group.await_line(witness, "the evidence against ");
    let (_, file) = line.split_once("against node 13 is in ").expect(&line);
    let out = group.run(&format!("evidence check {file} --council node11.toml")).done();
    assert!(out.starts_with("node 13 "), "{out}");
    let out = group.run(&patiently("council status --config node11.toml --key keys/admin.key")).out;
    let first_cells: Vec<_> = out.lines().filter_map(|it| it.split(' ').next()).take(5).collect();
    assert_eq!(first_cells, ["NODE", "11", "12", "13", "14"], "{out}");
    for log in [11, 12, 14].map(|id| group.log(id)) {
        assert!((0..4).all(|slot| !log.contains(&format!("member {slot}"))), "{log}");
    }
}

#[test]
fn a_mistake_in_the_file_names_the_nodes() {
    let group = hybrid(5).write();
    group.edit(11, |file| {
        file.member(13).set("council", group.council_address(12));
    });
    let line = group.run("check --config node11.toml").failed(2);
    assert!(line.contains("nodes 12 and 13 have one address"), "{line}");
    group.edit(15, |file| {
        file.member(15).set("removed", true);
    });
    let line = group.run("check --config node15.toml").failed(2);
    assert!(line.contains("node 15") && line.contains("`removed = true`"), "{line}");
}

#[test]
fn a_node_that_lost_its_log_is_not_sent_to_replace() {
    let mut group = hybrid(4).write();
    group.start(11);
    group.await_line(11, "listens on");
    group.kill(11);
    fs::remove_dir_all(group.files.path("data/11/node/log")).unwrap();
    let line = group.run("serve --config node11.toml").failed(1);
    assert!(line.contains("quorate node") && !line.contains("quorate replace"), "{line}");

    fs::remove_dir_all(group.files.path("data/12")).unwrap();
    let line = group.run(&format!("replace --config node12.toml --join {}", group.address(11)));
    assert!(line.failed(2).contains("quorate node"));
    assert!(!group.files.path("data/12").exists());
}

#[test]
fn a_member_that_missed_a_removal_catches_up() {
    let mut group = hybrid(5).on_both().start();
    await_entries(&group, 13);
    group.kill(13);
    group.operate("council members 11,12,13,14").done();
    group.decide("lease acquire db --holder ann --for 10m").done();
    group.kill(15);

    // Without the key of the removed node, it cannot read its own log.
    let mut whole = group.file(13);
    whole.member(15).set("removed", true);
    group.edit(13, |file| {
        file.member(15).unset("key").set("removed", true);
    });
    group.start(13);
    let line = await_failure(&mut group, 13);
    assert!(line.contains("node 15") && line.contains("`removed = true`"), "{line}");

    group.edit(13, |file| *file = whole);
    group.start(13);
    group.await_line(13, "the members of the group have changed");
    group.kill(14);
    group.decide("lease acquire safe --holder ann --for 10m").done();
}

#[test]
fn leave_names_the_command_that_changes_the_members() {
    let group = hybrid(4).on_both().start();
    let line = group.ask("leave 14").failed(1);
    assert!(line.contains("quorate node"), "{line}");
}

#[test]
fn a_change_that_would_leave_no_running_quorum_is_refused() {
    let mut group = hybrid(7).on_both().write();
    (11..=15).for_each(|id| group.start(id));
    group.decide("lease acquire db --holder ann --for 10m").done();
    let line = group.operate("council members 11,12,13,14,16,17").failed(1);
    assert!(line.contains("group 1 would have no quorum") && line.contains("16, 17"), "{line}");
    group.decide("lease acquire more --holder ann --for 10m").done();
}
