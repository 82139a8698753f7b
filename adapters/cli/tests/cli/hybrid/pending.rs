//! A new node counts only once it has shown its key.

use super::hybrid;
use crate::groups::{await_entries, await_failure, launch};
use quorate_kit::processes::{Group, Launch};
use quorate_kit::{Kind, await_some};

/// A group with rules 8.
fn raised(launch: Launch) -> Group {
    let group = launch.on_both().start();
    group.ids().into_iter().for_each(|id| drop(group.await_line(id, "the group has rules 8")));
    group
}

/// Gives one more node a file with the nodes so far, and returns its id and that file's option.
fn prepared(group: &mut Group) -> (u8, String) {
    let id = group.add();
    group.write_file(id, &group.ids());
    (id, format!("--config node{id}.toml"))
}

fn members(group: &Group, options: &str) -> Vec<u64> {
    let rows = group.ask(&format!("members --json {options}")).rows();
    let mut all = Vec::from_iter(rows.iter().filter_map(|it| it["node"].as_u64()));
    all.sort_unstable();
    all
}

/// Writes `mistyped.toml`, which has another key for this node.
fn mistype(group: &Group, id: u8) {
    let [own, other] = [format!("data/{id}/council/key"), "other".to_owned()]
        .map(|it| group.run(&format!("council key {it}")).done());
    group
        .files
        .write("mistyped.toml", &group.file(id).to_string().replace(own.trim(), other.trim()));
}

#[test]
fn a_node_with_a_mistyped_key_stays_pending_beside_a_dead_member_and_can_be_corrected() {
    let mut group = raised(hybrid(4));
    let (new, file) = prepared(&mut group);
    mistype(&group, new);
    let out = group.operate(&format!("node add {new} --config mistyped.toml")).out;
    assert!(out.starts_with("the members are 11, 12, 13, 14\nnode 15 is pending"), "{out}");
    group.start_joining(new, &[11]);
    group.await_line(new, "waits to become a member");
    group.kill(14);
    group.decide("lease acquire db --holder ann --for 1h").done();
    assert!(group.ask_at(&[11], "members").done().contains("node 15 is pending"));
    assert!(group.ask_at(&[11], "status").out.contains("node 15 is pending"));

    assert_eq!(group.operate(&format!("node replace 14 {new} {file}")).code, Some(0));
    await_entries(&group, new);
    await_some("the members", || (members(&group, "") == [11, 12, 13, 15]).then_some(()));
}

#[test]
fn a_pending_node_is_removed_or_becomes_a_member_when_it_starts() {
    let mut group = raised(hybrid(4));
    let (dead, file) = prepared(&mut group);
    assert_eq!(group.operate(&format!("node add {dead} {file}")).code, Some(0));
    assert_eq!(group.operate(&format!("node remove {dead}")).code, Some(0));
    await_some("an empty list", || {
        (!group.ask_at(&[11], "members").out.contains("pending")).then_some(())
    });
    let never = group.operate("node remove 99");
    assert!(never.code == Some(1) && never.err.contains("node 99 is no member"), "{never:?}");

    let (late, file) = prepared(&mut group);
    let unfinished = group.operate(&format!("node replace 11 {late} {file} --timeout 4s"));
    assert!(unfinished.code == Some(3) && unfinished.err.contains("is pending"), "{unfinished:?}");
    group.start_joining(late, &[12]);
    await_entries(&group, late);
    let again = group.operate(&format!("node replace 11 {late} {file}"));
    assert_eq!(again.out, "the members are 12, 13, 14, 16\n");
}

#[test]
fn a_node_whose_file_has_another_key_for_it_does_not_wait() {
    let mut group = hybrid(4).write();
    let (new, _) = prepared(&mut group);
    mistype(&group, new);
    group.files.write("node15.toml", &group.files.read("mistyped.toml"));
    group.start_joining(new, &[11]);
    assert!(await_failure(&mut group, new).contains("the key in this node's folder"));
}

fn take_addresses(group: &Group, new: u8, old: u8) {
    let text = group.file(new).to_string().replace(&group.address(new), &group.address(old));
    let text = text.replace(&group.council_address(new), &group.council_address(old));
    group.files.write(&format!("node{new}.toml"), &text);
}

#[test]
fn the_answer_of_a_successor_at_the_old_address_counts_once() {
    let mut group = hybrid(4).write();
    let (new, _) = prepared(&mut group);
    take_addresses(&group, new, 14);
    group.start(new);
    group.await_line(new, " listens on ");
    let asked = group.decide(&format!("lease list --council node{new}.toml --timeout 3s"));
    assert!(asked.failed(3).contains("have answered who the members are"));
}

/// The last of four nodes loses its disk, and a new one takes its addresses. Then the group needs that one.
fn replace_in_place(mut group: Group, options: &str) {
    let [first, second, _, old] = group.ids()[..] else { panic!("four nodes") };
    let (new, file) = prepared(&mut group);
    group.lose_disk(old);
    take_addresses(&group, new, old);
    group.start_joining(new, &[first]);
    let replaced = group.operate(&format!("node replace {old} {new} {file}"));
    assert_eq!(replaced.code, Some(0), "{replaced:?}");
    group.restart(new);
    group.kill(second);
    let council = format!("--council node{new}.toml {options}");
    assert_eq!(
        group.decide(&format!("lease acquire db --holder ann --for 1h {council}")).code,
        Some(0)
    );
}

#[test]
fn a_successor_may_have_the_old_addresses() {
    replace_in_place(raised(hybrid(4)), "");
}

#[test]
fn a_successor_in_a_cluster_may_have_the_old_addresses() {
    let group = raised(launch(Kind::HybridCluster, 4));
    assert_eq!(group.operate("group create 1").code, Some(0));
    replace_in_place(group, "--group 1");
}

#[test]
fn a_node_with_a_mistyped_key_does_not_end_the_directory_of_a_cluster() {
    let mut group = raised(launch(Kind::HybridCluster, 4));
    let (new, file) = prepared(&mut group);
    mistype(&group, new);
    let added = group.operate(&format!("node add {new} --config mistyped.toml --timeout 15s"));
    assert!(added.err.contains("pending"), "{added:?}");
    group.kill(4);
    assert_eq!(group.operate(&format!("node remove {new}")).code, Some(0));
    group.start_joining(new, &[1]);
    assert_eq!(group.operate(&format!("node replace 4 {new} {file}")).code, Some(0));
    await_some("the members", || (members(&group, "--group 0") == [1, 2, 3, 5]).then_some(()));
}

#[test]
fn mistakes_with_pending_nodes_are_refused_and_a_removal_can_be_repeated() {
    let mut group = raised(hybrid(4));
    let (new, file) = prepared(&mut group);
    assert_eq!(group.operate(&format!("node add {new} {file}")).code, Some(0));
    let (next, file) = prepared(&mut group);
    let replaced = group.operate(&format!("node replace {new} {next} {file}"));
    assert!(replaced.err.contains("is pending, and no member"), "{replaced:?}");
    for _ in 0..2 {
        assert_eq!(group.operate(&format!("node remove {new}")).code, Some(0));
    }
    assert!(group.operate("node remove 99").err.contains("is no member"));
    mistype(&group, 14);
    let added = group.operate("node add 14 --config mistyped.toml");
    assert!(added.err.contains("is a member with another key"), "{added:?}");
}

/// A client asks a pending node first, and has that node's file. Then a later node takes the slot that this file gives the pending one.
fn follow_beside_a_pending_node(mut group: Group, options: &str) {
    let first = group.ids()[0];
    let founders = group.ids();
    let (pending, _) = prepared(&mut group);
    mistype(&group, pending);
    let added = group.operate(&format!("node add {pending} --config mistyped.toml --timeout 15s"));
    assert!(added.out.contains("pending") || added.err.contains("pending"), "{added:?}");
    group.start_joining(pending, &[first]);
    group.await_line(pending, " waits to be");
    let is_served = |group: &Group| {
        group.ask_at(&[pending, first], &format!("lease list {options}")).done();
        group.ask_at(&[pending, first], &format!("members {options}")).done();
        group.decide(&format!("lease list --council node{pending}.toml {options}")).done();
    };
    is_served(&group);

    let new = group.add();
    group.write_file(new, &[founders.as_slice(), &[new]].concat());
    group.start_joining(new, &[pending, first]);
    let old = founders[3];
    let replaced = group.operate(&format!("node replace {old} {new} --config node{new}.toml"));
    assert_eq!(replaced.code, Some(0), "{replaced:?}");
    group.kill(old);
    is_served(&group);
}

#[test]
fn a_client_that_knows_a_pending_node_follows_a_replacement() {
    follow_beside_a_pending_node(raised(hybrid(4)), "");
}

#[test]
fn a_client_that_knows_a_pending_node_follows_a_replacement_in_a_cluster() {
    let group = raised(launch(Kind::HybridCluster, 4));
    assert_eq!(group.operate("group create 1").code, Some(0));
    follow_beside_a_pending_node(group, "--group 1");
}
