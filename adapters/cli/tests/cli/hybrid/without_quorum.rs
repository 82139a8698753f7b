//! A node of such a group without a quorum.

use super::{await_clients, hybrid};
use crate::groups::await_applied;
use crate::without_quorum::AT_ONCE;
use quorate_kit::await_some;
use quorate_kit::processes::Group;
use std::fs;

/// Waits until every node has applied all entries, and has saved that it has.
fn await_saved(group: &Group) {
    await_some("nodes that have saved their last entry", || {
        let last = u8::try_from(await_applied(group)).expect("a short log");
        // The hints of a node end with the index of that entry.
        let hints = |id| fs::read(group.folder(id).join("node/members")).unwrap_or_default();
        group.ids().into_iter().all(|id| hints(id).ends_with(&[last])).then_some(())
    });
}

#[test]
fn a_restarted_node_answers_alone_and_the_group_merges_its_change() {
    let mut group = hybrid(4).on_both().start();
    await_clients(&group);
    group.decide("lease acquire db --holder ann --for 1h").done();
    group.ask("data add visits 1").done();
    await_saved(&group);
    group.kill_all();
    // One on each runtime.
    for id in [11, 12] {
        group.start(id);

        let listed = group.ask(&format!("lease list {AT_ONCE}"));
        assert!(listed.out.contains("1 lease") && listed.err.contains("no quorum"), "{listed:?}");
        assert_eq!(group.ask(&format!("data add visits 2 {AT_ONCE}")).out, "3\n");

        group.kill(id);
    }
    group.start_all();
    await_some("the merge", || (group.ask("data show visits").out == "count: 5\n").then_some(()));
    group.decide("lease acquire more --holder ann --for 1h").done();
}

#[test]
fn the_change_of_a_node_that_was_replaced_is_handed_in() {
    let mut group = hybrid(4).start();
    await_clients(&group);
    group.ask("data add visits 1").done();
    await_saved(&group);
    group.kill_all();
    group.start(14);
    assert_eq!(group.ask(&format!("data add visits 2 {AT_ONCE}")).out, "3\n");
    group.kill(14);
    [11, 12, 13].into_iter().for_each(|id| group.start(id));
    let new = group.add();
    group.write_file(new, &[11, 12, 13, 14, new]);
    group.start_joining(new, &[11]);
    group.operate(&format!("node replace 14 {new} --config node{new}.toml")).done();
    assert!(group.ask("data merge --config node14.toml").done().contains("has merged"));
    assert_eq!(group.ask("data show visits").out, "count: 3\n");
}
