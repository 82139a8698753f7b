//! The operator replaces nodes, and no other node gets another file or a restart.

use super::{await_clients, hybrid};
use crate::groups::await_entries;
use quorate_kit::processes::patiently;

/// After so many no founder is left.
const REPLACEMENTS: usize = 4;

#[test]
fn all_founders_are_replaced_by_nodes_that_know_only_the_present_members() {
    let mut group = hybrid(4).on_both().start();
    await_clients(&group);
    group.decide("lease acquire db --holder ann --for 1h").done();
    let mut members = group.ids();
    for round in 0..REPLACEMENTS {
        let new = group.add();
        let present = members.clone();
        members.push(new);
        group.write_file(new, &members);
        let old = members.remove(0);
        let is_lost = round % 2 == 1;
        if is_lost {
            group.kill(old);
        }
        group.start_joining(new, &present);
        let ids = Vec::from_iter(members.iter().map(u8::to_string)).join(",");
        group.operate(&format!("council members {ids} --config node{new}.toml")).done();
        group.await_line(new, "is a member of group");
        await_entries(&group, new);
        if !is_lost {
            group.kill(old);
        }
    }

    // The two that start again are needed for a quorum. One keeps its file, and one gets the present members.
    group.write_file(members[1], &members);
    for id in [members[0], members[1]] {
        group.restart(id);
    }
    let [old_file, file] = [0, 1].map(|at| format!("node{}.toml", members[at]));
    for file in [&file, &old_file] {
        let out = group.decide(&format!("lease get db --council {file}")).done();
        assert!(out.contains("ann"), "{out}");
    }
    group.decide(&format!("lease migrate db --to bob --for 1h --council {file}")).done();
    group.decide(&format!("backup saved --council {file}")).done();
    let status = format!("council status --config {file} --key keys/admin.key");
    let out = group.run(&patiently(&status)).out;
    let mut named = Vec::from_iter(
        out.lines().skip(1).take(4).filter_map(|it| it.split(' ').next()?.parse::<u8>().ok()),
    );
    named.sort_unstable();
    assert_eq!(named, members, "{out}");
}

/// The command of version 0.1.1 can add no node to a group that lists its nodes.
#[test]
fn a_group_lists_its_nodes_only_once_a_file_lacks_a_new_one() {
    let mut group = hybrid(4).on_both().start();
    await_clients(&group);
    // With a list, a file needs only some of the members.
    let is_listed = |group: &quorate_kit::processes::Group| {
        group.decide("lease list --council founders.toml --timeout 5s").code == Some(0)
    };
    group.files.write("founders.toml", &group.file(11).to_string());
    let fifth = group.join();
    for id in group.others(fifth) {
        group.write_file(id, &group.ids());
        group.restart(id);
        await_entries(&group, id);
    }
    group.operate(&format!("node add {fifth} --config node{fifth}.toml")).done();
    await_entries(&group, fifth);
    assert!(!is_listed(&group));

    let sixth = group.join();
    group.operate(&format!("node add {sixth} --config node{sixth}.toml")).done();
    await_entries(&group, sixth);
    quorate_kit::await_some("the list", || is_listed(&group).then_some(()));
}
