//! The operator replaces nodes, and no other node gets another file or a restart.

use super::nodes::{BYZANTINE, Nodes};

/// After so many no founder is left.
const REPLACEMENTS: usize = 4;

fn listed<T: ToString>(all: impl IntoIterator<Item = T>) -> String {
    Vec::from_iter(all.into_iter().map(|it| it.to_string())).join(",")
}

#[test]
fn all_founders_are_replaced_by_nodes_that_know_only_the_present_members() {
    let mut nodes = Nodes::new(4, BYZANTINE, "both");
    nodes.start_all("");
    nodes.await_clients();
    nodes.decide("lease acquire db --holder ann --for 1h").done();
    let mut members = nodes.ids();
    for round in 0..REPLACEMENTS {
        let (new, join) = (nodes.add(), listed(members.iter().map(|it| nodes.addresses[it][0])));
        members.push(new);
        nodes.write_file(new, &members);
        let (old, is_lost) = (members.remove(0), round % 2 == 1);
        if is_lost {
            nodes.kill(old);
        }
        nodes.start(new, &format!("--join {join} --timeout 5m"));
        let ids = listed(&members);
        nodes
            .run(&format!("council members {ids} --config {new}.toml --key operator --timeout 2m"))
            .done();
        nodes.await_line(new, "is a member of group");
        nodes.await_entries(new);
        if !is_lost {
            nodes.kill(old);
        }
    }

    // The two that start again are needed for a quorum. One keeps its file, and one gets the present members.
    nodes.write_file(members[1], &members);
    for id in [members[0], members[1]] {
        nodes.kill(id);
        nodes.start(id, "");
    }
    let (file, signed) = (format!("{}.toml", members[1]), "--key ann --timeout 2m");
    for file in [&file, &format!("{}.toml", members[0])] {
        let out = nodes.run(&format!("lease get db --council {file} {signed}")).done();
        assert!(out.contains("ann"), "{out}");
    }
    nodes.run(&format!("lease migrate db --to bob --for 1h --council {file} {signed}")).done();
    nodes.run(&format!("backup saved --council {file} {signed}")).done();
    let out = nodes.run(&format!("council status --config {file} {signed}")).out;
    let mut named = Vec::from_iter(
        out.lines().skip(1).take(4).filter_map(|it| it.split(' ').next()?.parse::<u64>().ok()),
    );
    named.sort_unstable();
    assert_eq!(named, members, "{out}");
}
