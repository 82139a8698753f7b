//! Each function tries one behaviour on running nodes, and returns the cell that describes what they did.

use super::Cell::{self, Because, Says};
use super::client::{
    Body, Data, add, ask, certify, count_at, count_in, counted_to_five, find_leader, inquire,
    isolate, monitor, read, reply, request, submit,
};
use quorate::data::Command;
use quorate::id::{ClientId, NodeId};
use quorate::replica;
use quorate::rules::RulesNumber;
use quorate_host::client::admin;
use quorate_host::client::backup::Download;
use quorate_host::observer::health::Readiness;
use quorate_host::service::rules::Policy;
use quorate_host::wire::degraded::{accepting, age_in};
use quorate_host::wire::diagnostics::{FIGURES, READY};
use quorate_host::wire::protocol::{Ask, ReplyBody};
use quorate_host::wire::read_lease::marked;
use quorate_kit::Kind;
use quorate_kit::simulated::{GROUP, World};
use std::time::Duration;

const YES: Cell = Says("yes");
const MAY_LIE: Cell = Because("no", "that node may lie");

fn running(kind: Kind) -> World {
    counted_to_five(kind, Policy::Raise)
}

fn refuses(world: &mut World, command: Command, words: &str) -> Cell {
    let cell = match submit(world, command) {
        Some(Body::Rejected(why)) if why.contains(words) => YES,
        None => Because("without an answer", "Members drop the request"),
        Some(Body::Done(_)) => Because("none needs one", "begins with a feature version"),
        other => panic!("{other:?}"),
    };
    assert!(matches!(submit(world, add(1)), Some(Body::Done(_))), "the group goes on");
    cell
}

pub(super) fn reserved_commands(kind: Kind) -> Cell {
    let raise = Command::RaiseRules { to: RulesNumber::new(2).unwrap() };
    refuses(&mut counted_to_five(kind, Policy::Keep), raise, "only the members raise")
}

pub(super) fn too_new_commands(kind: Kind) -> Cell {
    let command = || Command::SetLimit { bytes: 1 << 20 };
    assert!(matches!(submit(&mut running(kind), command()), Some(Body::Done(_))));
    refuses(&mut counted_to_five(kind, Policy::Keep), command(), "needs newer rules")
}

pub(super) fn linearizable_reads(kind: Kind) -> Cell {
    let world = &mut running(kind);
    let leader = find_leader(world);
    assert_eq!([1, 2, 3, 4].map(|id| count_at(world, id)), [Some(5); 4]);
    if let Some(leader) = leader {
        // More than a group of a cluster takes in one turn.
        let replies = ask(world, leader, &Vec::from_iter((1..=200).flat_map(read)));
        let all = replies.into_iter().map(|it| (it.number, count_in(Some(it.body))));
        assert!(all.eq((1..=200).map(|it| (it, Some(5)))));
    }
    let id = leader.unwrap_or(1);
    isolate(world, id);
    assert_eq!(count_at(world, id), None, "no quorum confirms the read");
    world.pass(5_000);
    let refusal = reply(world, id, &read(1));
    assert_eq!(matches!(refusal, Some(Body::NotLeader { .. })), leader.is_some(), "{refusal:?}");
    YES
}

pub(super) fn reads_by_lease(kind: Kind) -> Cell {
    let world = &mut running(kind);
    let Some(leader) = find_leader(world) else { return MAY_LIE };
    isolate(world, leader);
    match reply(world, leader, &read(marked(1))) {
        Some(Body::Rejected(why)) if why.contains("a liar keeps no promise") => MAY_LIE,
        Some(Body::Rejected(why))
            if why.contains("a node with many groups has no reads by lease") =>
        {
            Because("no", "sends no heartbeats")
        }
        other => {
            assert_eq!(count_in(other), Some(5));
            YES
        }
    }
}

pub(super) fn transfer(kind: Kind) -> Cell {
    let world = &mut running(kind);
    let Some(old) = find_leader(world) else { return Because("no", "take turns") };
    let Some(Body::Members(members)) = reply(world, old, &request(1, Ask::Members)) else {
        panic!("no members")
    };
    let new = old % 4 + 1;
    let asked = admin::transfer(&[], &members, NodeId::new(new.into()), Duration::ZERO).unwrap();
    let frame = asked.frame(GROUP, Ask::Status).unwrap();
    let replies = [new, old, new].map(|id| reply(world, id, &frame).unwrap());
    let [Body::NotLeader { leader: Some((named, _)) }, Body::Leaving, Body::Left] = replies else {
        panic!("{replies:?}")
    };
    assert_eq!(named.number(), u64::from(old));
    assert_eq!((find_leader(world), count_at(world, new)), (Some(new), Some(5)));
    YES
}

pub(super) fn backups(kind: Kind) -> Cell {
    let world = &mut running(kind);
    let Some(leader) = find_leader(world) else {
        return Because("no", "A restored group must begin");
    };
    let fetch = |world: &mut World, mut download: Download| {
        let reply = ask(world, leader, &download.request(GROUP).unwrap()).remove(0);
        match reply.body {
            ReplyBody::Rejected(why) if why.contains("backups have signatures") => None,
            ReplyBody::Answer(part) => download.hear(ReplyBody::Answer(part)).unwrap(),
            other => panic!("{other:?}"),
        }
    };
    let (backup, cell) =
        fetch(world, Download::default()).map(|it| (it, YES)).unwrap_or_else(|| {
            certify(world);
            (fetch(world, Download::certified()).unwrap(), Says("with signatures"))
        });
    assert_eq!((backup.group, backup.node), (GROUP.number(), leader.into()));
    assert!(backup.to_bytes().windows(6).any(|it| it == b"visits"), "it has the counter");
    cell
}

pub(super) fn readiness(kind: Kind) -> Cell {
    let world = &mut running(kind);
    for fails in [Some("/probe"), None] {
        world[1].computer.state().fails = fails;
        // The first question starts the probe.
        let [_, answer] = [(); 2].map(|()| match kind {
            // It pings the others too, which answer once they have probed their own disks.
            Kind::Council => [(); 3].map(|()| monitor(world))[2].readiness().clone(),
            _ => Readiness::read(&inquire(world, READY)),
        });
        let is_broken = matches!(&answer, Readiness::NotReady(it) if it.contains("it is broken"));
        assert_eq!(is_broken, fails.is_some(), "{answer:?}");
        assert_eq!(answer == Readiness::Ready, fails.is_none(), "{answer:?}");
        world.pass(1_000);
    }
    YES
}

/// Which of these figures a node has above zero.
fn counts<const N: usize>(kind: Kind, names: [&str; N]) -> [bool; N] {
    let world = &mut running(kind);
    let text =
        if kind == Kind::Council { monitor(world).to_string() } else { inquire(world, FIGURES) };
    let all = || text.lines().filter_map(|it| it.split_once(' '));
    names.map(|name| all().any(|it| it.0 == name && it.1 != "0"))
}

pub(super) fn metrics(kind: Kind) -> Cell {
    match counts(kind, ["rules", "data_bytes", "groups"]) {
        [true, true, false] => YES,
        [true, true, true] => Says("of the node, not of each group"),
        other => panic!("{other:?}"),
    }
}

pub(super) fn metrics_of_syncs(kind: Kind) -> Cell {
    assert_eq!(counts(kind, ["sync_us_count"]), [true]);
    YES
}

pub(super) fn changes_without_quorum(kind: Kind) -> Cell {
    let world = &mut running(kind);
    let Some(id) = find_leader(world) else { return Because("no", "would have to trust one node") };
    isolate(world, id);
    world.pass(7_000);
    let (client, command) = (ClientId::new(7), Data::Second(add(2)));
    let change = Ask::Submit(replica::Request::Command { client, sequence: 1, command });
    let refusal = reply(world, id, &request(1, change.clone()));
    assert!(matches!(refusal, Some(Body::NotLeader { .. })), "{refusal:?}");
    for _ in 0..2 {
        let reply = ask(world, id, &request(accepting(1), change.clone())).remove(0);
        assert!(matches!(reply.body, Body::Done(_)) && age_in(reply.number).is_some(), "{reply:?}");
    }
    assert_eq!(count_in(reply(world, id, &read(accepting(2)))), Some(7));
    assert_eq!(count_at(world, id % 4 + 1), Some(5));
    world.cuts.clear();
    world.pass(7_000);
    assert_eq!(count_at(world, id % 4 + 1), Some(7), "the change is merged once");
    YES
}
