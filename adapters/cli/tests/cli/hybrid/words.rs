//! Messages name nodes by the ids in the files, and their advice is for this kind of group.

use super::nodes::{BYZANTINE, Nodes};
use crate::program::await_some;
use std::fs;

#[test]
fn a_liar_is_named_by_its_id() {
    let mut nodes = Nodes::new(4, BYZANTINE, "both");
    for id in nodes.ids() {
        nodes.start(id, if id == 13 { "--lie-after 10" } else { "" });
    }
    let witness = await_some("a proof", || {
        nodes.run("lease migrate db --to bob --for 10m --council 11.toml --key ann");
        [11, 12, 14].into_iter().find(|id| nodes.log(*id).contains("proved to lie"))
    });
    assert!(nodes.await_line(witness, "proved to lie").ends_with("node 13 is proved to lie"));
    let line = nodes.await_line(witness, "the evidence against ");
    let (_, file) = line.split_once("against node 13 is in ").expect(&line);
    let out = nodes.run(&format!("evidence check {file} --council 11.toml")).done();
    assert!(out.starts_with("node 13 "), "{out}");
    let out = nodes.run("council status --config 11.toml --key ann --timeout 20s").out;
    let first_cells: Vec<_> = out.lines().filter_map(|it| it.split(' ').next()).take(5).collect();
    assert_eq!(first_cells, ["NODE", "11", "12", "13", "14"], "{out}");
    for log in [11, 12, 14].map(|id| nodes.log(id)) {
        assert!((0..4).all(|slot| !log.contains(&format!("member {slot}"))), "{log}");
    }
}

#[test]
fn a_mistake_in_the_file_names_the_nodes() {
    let nodes = Nodes::new(5, BYZANTINE, "std");
    let [one, other] = [12, 13].map(|id| nodes.addresses[&id][1].to_string());
    nodes.edit(11, |text| text.replace(&other, &one));
    let line = nodes.run("check --config 11.toml").failed(2);
    assert!(line.contains("nodes 12 and 13 have one address"), "{line}");
    nodes.edit(15, |text| text + "removed = true\n");
    let line = nodes.run("check --config 15.toml").failed(2);
    assert!(line.contains("node 15") && line.contains("`removed = true`"), "{line}");
}

#[test]
fn a_node_that_lost_its_log_is_not_sent_to_replace() {
    let mut nodes = Nodes::new(4, BYZANTINE, "std");
    nodes.start(11, "");
    nodes.await_line(11, "listens on");
    nodes.kill(11);
    fs::remove_dir_all(nodes.path("data11/node/log")).unwrap();
    let line = nodes.run("serve --config 11.toml").failed(1);
    assert!(line.contains("quorate node") && !line.contains("quorate replace"), "{line}");

    fs::remove_dir_all(nodes.path("data12")).unwrap();
    let line = nodes.run(&format!("replace --config 12.toml --join {}", nodes.addresses[&11][0]));
    assert!(line.failed(2).contains("quorate node"));
    assert!(!nodes.path("data12").exists());
}

#[test]
fn a_member_that_missed_a_removal_catches_up() {
    let mut nodes = Nodes::new(5, BYZANTINE, "both");
    nodes.start_all("");
    nodes.await_entries(13);
    nodes.kill(13);
    nodes.run("council members 11,12,13,14 --config 11.toml --key operator --timeout 40s").done();
    nodes.decide("lease acquire db --holder ann --for 10m").done();
    nodes.kill(15);

    // Without the key of the removed node, it cannot read its own log.
    let whole = fs::read_to_string(nodes.file(13)).unwrap();
    nodes.edit(13, |text| text[..text.rfind("key = ").unwrap()].to_owned() + "removed = true\n");
    nodes.start(13, "");
    let line = nodes.await_end(13);
    assert!(line.contains("node 15") && line.contains("`removed = true`"), "{line}");

    nodes.edit(13, |_| whole + "removed = true\n");
    nodes.start(13, "");
    nodes.await_line(13, "the members of the group have changed");
    nodes.kill(14);
    nodes.decide("lease acquire safe --holder ann --for 10m").done();
}

#[test]
fn leave_names_the_command_that_changes_the_members() {
    let mut nodes = Nodes::new(4, BYZANTINE, "both");
    nodes.start_all("");
    let line = nodes.ask("leave 14").failed(1);
    assert!(line.contains("quorate node"), "{line}");
}

#[test]
fn a_change_that_would_leave_no_running_quorum_is_refused() {
    let mut nodes = Nodes::new(7, BYZANTINE, "both");
    (11..=15).for_each(|id| nodes.start(id, ""));
    nodes.decide("lease acquire db --holder ann --for 10m").done();
    let line = nodes
        .run("council members 11,12,13,14,16,17 --config 11.toml --key operator --timeout 40s")
        .failed(1);
    assert!(line.contains("group 1 would have no quorum") && line.contains("16, 17"), "{line}");
    nodes.decide("lease acquire more --holder ann --for 10m").done();
}
