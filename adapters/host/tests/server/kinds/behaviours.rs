//! Each function tries one behaviour on running nodes, and returns the cell that describes what they did.

use super::Cell::{self, Because, Says};
use super::nodes::{Body, Data, Kind, Nodes, add, count_in, read, request};
use crate::harness::GROUP;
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
use std::time::Duration;

const YES: Cell = Says("yes");
const MAY_LIE: Cell = Because("no", "that node may lie");

fn running(kind: Kind) -> Nodes {
    Nodes::new(kind, Policy::Raise)
}

fn refuses(mut nodes: Nodes, command: Command, words: &str) -> Cell {
    let cell = match nodes.submit(command) {
        Some(Body::Rejected(why)) if why.contains(words) => YES,
        None => Because("without an answer", "Members drop the request"),
        Some(Body::Done(_)) => Because("none needs one", "begins with a feature version"),
        other => panic!("{other:?}"),
    };
    assert!(matches!(nodes.submit(add(1)), Some(Body::Done(_))), "the group goes on");
    cell
}

pub(super) fn reserved_commands(kind: Kind) -> Cell {
    let raise = Command::RaiseRules { to: RulesNumber::new(2).unwrap() };
    refuses(Nodes::new(kind, Policy::Keep), raise, "only the members raise")
}

pub(super) fn too_new_commands(kind: Kind) -> Cell {
    let command = || Command::SetLimit { bytes: 1 << 20 };
    assert!(matches!(running(kind).submit(command()), Some(Body::Done(_))));
    refuses(Nodes::new(kind, Policy::Keep), command(), "needs newer rules")
}

pub(super) fn linearizable_reads(kind: Kind) -> Cell {
    let mut nodes = running(kind);
    let leader = nodes.leader();
    assert_eq!([1, 2, 3, 4].map(|id| nodes.count_at(id)), [Some(5); 4]);
    if let Some(leader) = leader {
        // More than a group of a cluster takes in one turn.
        let replies = nodes.ask(leader, &Vec::from_iter((1..=200).flat_map(read)));
        let all = replies.into_iter().map(|it| (it.number, count_in(Some(it.body))));
        assert!(all.eq((1..=200).map(|it| (it, Some(5)))));
    }
    let id = leader.unwrap_or(1);
    nodes.isolate(id);
    assert_eq!(nodes.count_at(id), None, "no quorum confirms the read");
    nodes.world.pass(5_000);
    let refusal = nodes.reply(id, &read(1));
    assert_eq!(matches!(refusal, Some(Body::NotLeader { .. })), leader.is_some(), "{refusal:?}");
    YES
}

pub(super) fn reads_by_lease(kind: Kind) -> Cell {
    let mut nodes = running(kind);
    let Some(leader) = nodes.leader() else { return MAY_LIE };
    nodes.isolate(leader);
    match nodes.reply(leader, &read(marked(1))) {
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
    let mut nodes = running(kind);
    let Some(old) = nodes.leader() else { return Because("no", "take turns") };
    let Some(Body::Members(members)) = nodes.reply(old, &request(1, Ask::Members)) else {
        panic!("no members")
    };
    let new = old % 4 + 1;
    let asked = admin::transfer(&[], &members, NodeId::new(new.into()), Duration::ZERO).unwrap();
    let frame = asked.frame(GROUP, Ask::Status).unwrap();
    let replies = [new, old, new].map(|id| nodes.reply(id, &frame).unwrap());
    let [Body::NotLeader { leader: Some((named, _)) }, Body::Leaving, Body::Left] = replies else {
        panic!("{replies:?}")
    };
    assert_eq!(named.number(), u64::from(old));
    assert_eq!((nodes.leader(), nodes.count_at(new)), (Some(new), Some(5)));
    YES
}

pub(super) fn backups(kind: Kind) -> Cell {
    let mut nodes = running(kind);
    let Some(leader) = nodes.leader() else { return Because("no", "A restored group must begin") };
    let fetch = |nodes: &mut Nodes, mut download: Download| {
        let reply = nodes.ask(leader, &download.request(GROUP).unwrap()).remove(0);
        match reply.body {
            ReplyBody::Rejected(why) if why.contains("backups have signatures") => None,
            ReplyBody::Answer(part) => download.hear(ReplyBody::Answer(part)).unwrap(),
            other => panic!("{other:?}"),
        }
    };
    let (backup, cell) =
        fetch(&mut nodes, Download::default()).map(|it| (it, YES)).unwrap_or_else(|| {
            nodes.certify();
            (fetch(&mut nodes, Download::certified()).unwrap(), Says("with signatures"))
        });
    assert_eq!((backup.group, backup.node), (GROUP.number(), leader.into()));
    assert!(backup.to_bytes().windows(6).any(|it| it == b"visits"), "it has the counter");
    cell
}

pub(super) fn readiness(kind: Kind) -> Cell {
    let mut nodes = running(kind);
    for fails in [Some("/probe"), None] {
        nodes.world[1].computer.state().fails = fails;
        // The first question starts the probe.
        let [_, answer] = [(); 2].map(|()| match kind {
            // It pings the others too, which answer once they have probed their own disks.
            Kind::Byzantine => [(); 3].map(|()| nodes.monitor())[2].readiness().clone(),
            _ => Readiness::read(&nodes.inquire(READY)),
        });
        let is_broken = matches!(&answer, Readiness::NotReady(it) if it.contains("it is broken"));
        assert_eq!(is_broken, fails.is_some(), "{answer:?}");
        assert_eq!(answer == Readiness::Ready, fails.is_none(), "{answer:?}");
        nodes.world.pass(1_000);
    }
    YES
}

/// Which of these figures a node has above zero.
fn counts<const N: usize>(kind: Kind, names: [&str; N]) -> [bool; N] {
    let mut nodes = running(kind);
    let text =
        if kind == Kind::Byzantine { nodes.monitor().to_string() } else { nodes.inquire(FIGURES) };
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
    let mut nodes = running(kind);
    let Some(id) = nodes.leader() else { return Because("no", "would have to trust one node") };
    nodes.isolate(id);
    nodes.world.pass(7_000);
    let (client, command) = (ClientId::new(7), Data::Second(add(2)));
    let change = Ask::Submit(replica::Request::Command { client, sequence: 1, command });
    let refusal = nodes.reply(id, &request(1, change.clone()));
    assert!(matches!(refusal, Some(Body::NotLeader { .. })), "{refusal:?}");
    for _ in 0..2 {
        let reply = nodes.ask(id, &request(accepting(1), change.clone())).remove(0);
        assert!(matches!(reply.body, Body::Done(_)) && age_in(reply.number).is_some(), "{reply:?}");
    }
    assert_eq!(count_in(nodes.reply(id, &read(accepting(2)))), Some(7));
    assert_eq!(nodes.count_at(id % 4 + 1), Some(5));
    nodes.world.cuts.clear();
    nodes.world.pass(7_000);
    assert_eq!(nodes.count_at(id % 4 + 1), Some(7), "the change is merged once");
    YES
}
