//! Tests of changes of the members of a group that tolerates lying members.

mod liar;
mod load;
mod nodes;

use load::{Load, acquire, check_leases};
use nodes::{GROUP, PATIENCE, Running, Site, change, find, join, present, wait_for};
use quorate::group::Answer;
use quorate::id::{Members, Slot};
use quorate::lease::{Name, Response, Table};
use quorate_host::config::hybrid::Config;
use quorate_host::start::hybrid::{enter, has_entered};
use quorate_host::wire::diagnostics;
use quorate_std::{Client, ask};

#[test]
fn a_node_joins_and_another_leaves_and_no_lease_is_lost() {
    let site = Site::found(5);
    let configs = site.configs(5);
    let mut nodes: Vec<_> = configs[..4].iter().cloned().map(Running::start).collect();
    let clients: Vec<_> = configs[0].node.members.iter().map(|it| it.address.clone()).collect();
    let mut client = Client::<Table>::new(&clients, GROUP, PATIENCE).unwrap();
    let mut acquire = |scope| {
        let granted = client.command(acquire(Name::new(scope).unwrap())).unwrap();
        assert!(matches!(granted, Response::Granted { .. }), "{granted:?}");
    };
    acquire("one");

    let new = &configs[4];
    assert_eq!(find(new, &clients[0], |_, it| it), None, "it is no member yet");
    assert!(!has_entered(new).unwrap());
    let few = Members::first(3);
    assert_eq!(change(new, &site, few), Answer::TooManyNew);
    assert_eq!(change(new, &site, Members::first(5)), Answer::Noted);
    let found = wait_for(|| find(new, &clients[0], |_, it| it));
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
        assert_eq!(find(new, &clients[0], spoil), None, "character {place}");
    }
    enter(new, &found).unwrap();
    assert!(has_entered(new).unwrap());
    nodes.push(Running::start(new.clone()));
    acquire("two");

    // The first node leaves, and the second one stops. So the fifth one is needed for a quorum.
    let rest = Members::first(5).without(Slot::new(0));
    assert_eq!(change(new, &site, rest), Answer::Noted);
    wait_for(|| present(new).filter(|it| it.members.len() == 4));
    nodes.remove(1).end();
    acquire("three");
    nodes.into_iter().for_each(Running::end);
}

/// Waits until all these nodes take part in the newest epoch.
fn wait_until_equal(configs: &[&Config]) {
    let epoch = |config: &&Config| {
        let line = ask::epoch(&config.node.node.listen, GROUP, PATIENCE).ok().flatten()?;
        line.starts_with("takes part").then_some(line)
    };
    wait_for(|| {
        let epochs: Option<Vec<_>> = configs.iter().map(epoch).collect();
        epochs.filter(|it| it.windows(2).all(|pair| pair[0] == pair[1]))
    });
}

#[test]
fn a_group_with_a_liar_grows_to_seven_and_shrinks_under_load() {
    let site = Site::found(8);
    let configs = site.configs(8);
    let slot = |id: u8| Slot::new(id - 1);
    let start = |id: usize| Some(Running::start(configs[id - 1].clone()));
    let mut nodes =
        vec![Some(Running::start_liar(configs[0].clone())), start(2), start(3), start(4)];
    let load = Load::start(&site, &configs[0]);
    load.wait();
    let change_to = |members: Members| {
        assert_eq!(change(&configs[0], &site, members), Answer::Noted);
    };
    for count in 5..=7 {
        change_to(Members::first(count));
        nodes.push(Some(join(&configs[count - 1], &configs[1].node.node.listen)));
        load.wait();
    }
    // The eighth node replaces the second.
    let members = Members::first(8).without(slot(2));
    change_to(members);
    nodes.push(Some(join(&configs[7], &configs[2].node.node.listen)));
    load.wait();
    nodes[1].take().into_iter().for_each(Running::end);

    // Seven members tolerate two that are stopped. The liar is one of them.
    for id in [1, 3] {
        nodes[id - 1].take().into_iter().for_each(Running::end);
    }
    load.wait();
    let addresses: Vec<_> = configs.iter().map(|it| it.node.node.listen.clone()).collect();
    let mut client = Client::<Table>::new(&addresses, GROUP, PATIENCE).unwrap();
    let granted = client.command(acquire(Name::new("normal").unwrap())).unwrap();
    assert!(matches!(granted, Response::Granted { .. }), "{granted:?}");
    nodes[0] = Some(Running::start_liar(configs[0].clone()));
    nodes[2] = start(3);
    load.wait();

    let members = members.without(slot(4));
    change_to(members);
    wait_for(|| present(&configs[0]).filter(|it| it.members.len() == 6));
    load.wait();
    let leases = load.end();
    let configs: Vec<_> = members.iter().map(|it| &configs[it.position()]).collect();
    wait_until_equal(&configs);
    nodes.into_iter().flatten().for_each(Running::end);
    configs.iter().for_each(|config| check_leases(config, &leases));
}
