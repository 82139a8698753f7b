//! Tests of changes of the members of a group that tolerates lying members.

mod changes;
mod liar;
mod load;

use crate::clients::{acquire, client, until};
use changes::{GROUP, change, find, join, present, start, start_liar};
use load::{Load, check_leases};
use quorate::group::Answer;
use quorate::id::{Members, Slot};
use quorate::lease::{Response, Table};
use quorate_host::start::hybrid::{enter, has_entered};
use quorate_host::wire::diagnostics;
use quorate_kit::sockets::{Nodes, State, with_clerk};
use quorate_kit::{Kind, PATIENCE, Plan, await_some};
use quorate_std::ask;
use std::time::Duration;

/// Four nodes found a group, and stop. From then on each configuration lists all nodes up to the number `most`.
fn found(most: u8) -> Nodes {
    let plan = Plan::of(Kind::Hybrid)
        .with(|group| with_clerk(group).id(9).request_timeout(Duration::from_millis(500)));
    let mut nodes = Nodes::new(plan).holding(State::Leases);
    // The first start writes down who has founded the group.
    for id in 1..=4 {
        nodes.start(id);
        nodes.stop(id);
    }
    nodes.plan.founders = most;
    nodes
}

#[test]
fn a_node_joins_and_another_leaves_and_no_lease_is_lost() {
    let mut nodes = found(5);
    (1..=4).for_each(|id| start(&mut nodes, id));
    let mut client = client::<Table>(&nodes);
    let mut acquire = |scope| {
        let granted = client.command(acquire(scope, "ann")).unwrap();
        assert!(matches!(granted, Response::Granted { .. }), "{granted:?}");
    };
    acquire("one");

    let new = &nodes.hybrid_config(5);
    let first = nodes.address(1);
    assert_eq!(find(new, &first, |_, it| it), None, "it is no member yet");
    assert!(!has_entered(new).unwrap());
    let few = Members::first(3);
    assert_eq!(change(new, few), Answer::TooManyNew);
    assert_eq!(change(new, Members::first(5)), Answer::Noted);
    let found = await_some("the generation", || find(new, &first, |_, it| it));
    assert_eq!((found.number(), found.members()), (1, Members::first(5)));
    // The proof counts only as a whole.
    for place in [10, 100, 200, 400, 800] {
        let spoil = |number, mut it: String| {
            if number != diagnostics::GENERATION && place < it.len() {
                let other = if it.as_bytes()[place] == b'0' { "1" } else { "0" };
                it.replace_range(place..=place, other);
            }
            it
        };
        assert_eq!(find(new, &first, spoil), None, "character {place}");
    }
    enter(new, &found).unwrap();
    assert!(has_entered(new).unwrap());
    start(&mut nodes, 5);
    acquire("two");

    // The first node leaves, and the second one stops. So the fifth one is needed for a quorum.
    let rest = Members::first(5).without(Slot::new(0));
    assert_eq!(change(new, rest), Answer::Noted);
    until("four members", || present(new).is_some_and(|it| it.members.len() == 4));
    nodes.stop(2);
    acquire("three");
}

/// Waits until all these nodes take part in the newest epoch.
fn wait_until_equal(nodes: &Nodes, ids: &[u8]) {
    let epoch = |id: &u8| {
        let line = ask::epoch(&nodes.address(*id), GROUP, PATIENCE).ok().flatten()?;
        line.starts_with("takes part").then_some(line)
    };
    until("one epoch", || {
        let epochs: Option<Vec<_>> = ids.iter().map(epoch).collect();
        epochs.is_some_and(|it| it.windows(2).all(|pair| pair[0] == pair[1]))
    });
}

#[test]
fn a_group_with_a_liar_grows_to_seven_and_shrinks_under_load() {
    let mut nodes = found(8);
    let config = nodes.hybrid_config(1);
    let slot = |id: u8| Slot::new(id - 1);
    start_liar(&mut nodes, 1);
    (2..=4).for_each(|id| start(&mut nodes, id));
    let load = Load::start(config.clone());
    load.wait();
    let change_to = |members: Members| assert_eq!(change(&config, members), Answer::Noted);
    for count in 5..=7 {
        change_to(Members::first(count.into()));
        join(&mut nodes, count, 2);
        load.wait();
    }
    // The eighth node replaces the second.
    let members = Members::first(8).without(slot(2));
    change_to(members);
    join(&mut nodes, 8, 3);
    load.wait();
    nodes.stop(2);

    // Seven members tolerate two that are stopped. The liar is one of them.
    nodes.stop(1);
    nodes.stop(3);
    load.wait();
    let granted = client::<Table>(&nodes).command(acquire("normal", "ann")).unwrap();
    assert!(matches!(granted, Response::Granted { .. }), "{granted:?}");
    start_liar(&mut nodes, 1);
    start(&mut nodes, 3);
    load.wait();

    change_to(members.without(slot(4)));
    until("six members", || present(&config).is_some_and(|it| it.members.len() == 6));
    load.wait();
    let leases = load.end();
    let rest = [1, 3, 5, 6, 7, 8];
    wait_until_equal(&nodes, &rest);
    nodes.stop_all();
    for id in rest {
        check_leases(&nodes.hybrid_config(id), &leases);
    }
}
