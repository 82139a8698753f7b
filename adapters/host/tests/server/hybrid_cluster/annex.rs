//! What the operator changes while the cluster runs: its clients, the address of a node, and a group that is lost.

use super::life::{node, start};
use super::rig::{
    ANN, BOB, Line, OPERATOR, Response, Rig, WITHIN, Wires, acquire, file, group, holder, parse,
};
use crate::harness::Computer;
use crate::harness::computer::keys;
use crate::harness::files::{Both, both};
use quorate::id::{ClientId, NodeId};
use quorate::lease::{self, custody};
use quorate::time::{Instant, Now, Span};
use quorate_host::__private::among_liars::{Restored, Source, certify, restore};
use quorate_host::client::backup::Download;
use quorate_host::client::group::SignedRequest;
use quorate_host::client::hybrid_cluster::operator::Operator;
use quorate_host::client::hybrid_cluster::{Client, Transport};
use quorate_host::client::session::Failure;
use quorate_host::group::hybrid_cluster::directory::{DIRECTORY, Directory};
use quorate_host::service::rules::Policy;
use quorate_host::start::certified::Trust;
use quorate_host::storage::backup::Backup;
use quorate_host::wire::frame::Kind;
use quorate_host::wire::protocol::{Hello, Reply};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

/// A client that no node's file has.
const EVE: u8 = 93;
const SHORT: Span = Span::secs(3);

#[track_caller]
pub(super) fn fails_with<T>(outcome: Result<T, Failure>, words: &str) {
    let why = outcome.map(drop).unwrap_err().to_string();
    assert!(why.contains(words), "{why}");
}

pub(super) fn set_client(rig: &mut Rig, id: u8, key: Option<u8>) -> Result<usize, Failure> {
    let (mut client, mut wires) = (rig.client(OPERATOR, 1), Wires::default());
    Operator::new(&mut client, &mut Line(&mut rig.world, &mut wires), SHORT).set_client(
        ClientId::new(id.into()),
        key.map(|it| keys(it).public()),
        key.map(holder),
    )
}

/// The token that a new program of this client gets.
fn token(rig: &mut Rig, id: u8, number: u64) -> Option<u64> {
    let eve = format!("[[client]]\nid = {EVE}\nkey = '{}'\n", keys(EVE).public());
    let config = parse(&(file(1, 1..=rig.founders, rig.replicas) + &eve));
    let mut client = Client::<Both>::new(&config, None, keys(id), rig.world.millis()).unwrap();
    let request = SignedRequest::critical::<Both>(acquire(id, Span::secs(3_600))).unwrap();
    let ticket = client.ask(rig.world.now(), group(number), (request.kind, request.asked), SHORT);
    let outcome = client.finish(&mut Line(&mut rig.world, &mut Wires::default()), ticket);
    match outcome.and_then(request.read).ok()? {
        Response::First(custody::Response::Lease(lease::Response::Granted { token, .. })) => {
            Some(token.index().number())
        }
        other => panic!("{other:?}"),
    }
}

pub(super) fn nodes_with(rig: &Rig, number: u64) -> Vec<u8> {
    let mut all = Vec::from_iter(
        rig.directory(1).groups[&group(number)].seats.iter().map(|it| it.number() + 1),
    );
    all.sort_unstable();
    all
}

pub(super) fn backup(rig: &mut Rig, id: u8, number: u64) -> Backup {
    rig.operate(1, |it| certify(it, group(number))).unwrap();
    let (end, mut download) = (rig.world.connect(7_000 + u16::from(id)), Download::certified());
    end.send(Kind::Hello, group(number), &Hello::Client);
    rig.world.pass(2_000);
    end.arrived();
    loop {
        end.put(&download.request(group(number)).unwrap());
        rig.world.pass(50);
        let reply = end.take::<Reply<_, _>>(Kind::Reply, group(number));
        if let Some(it) = download.hear(reply.body).unwrap() {
            return it;
        }
    }
}

pub(super) fn restore_first(
    rig: &mut Rig,
    source: Source<'_>,
    stopped: &[NodeId],
) -> Result<Restored, Failure> {
    rig.operate(1, |it| restore(it, (group(1), stopped), source, both()))
}

#[test]
fn clients_are_added_and_locked_out_in_present_and_later_groups() {
    let mut rig = Rig::with_groups(4, 4, 2);
    rig.world.pass(3_000);
    assert_eq!(set_client(&mut rig, EVE, Some(EVE)), Ok(2));
    assert_eq!(set_client(&mut rig, BOB, None), Ok(2));
    assert_eq!(rig.operate(1, |it| it.create(group(3), group(4))), Ok(2));
    for numbers in [[1, 3], [2, 4]] {
        assert_eq!(token(&mut rig, BOB, numbers[1]), None);
        assert!(numbers.iter().all(|it| token(&mut rig, EVE, *it).is_some()));
        assert_eq!(rig.world[1].said("client 9"), 0, "{:?}", rig.world[1].log);
        (1..=4).for_each(|id| rig.restart(id));
        rig.world.pass(2_000);
    }
}

#[test]
fn a_group_that_misses_a_new_key_is_named_by_the_command_and_in_the_log() {
    let mut rig = Rig::with_groups(7, 4, 2);
    rig.world.pass(3_000);
    let nodes = nodes_with(&rig, 1);
    let down = [nodes[2], nodes[3]].map(|id| (id, rig.world.crash(id)));
    rig.world.pass(2_000);
    fails_with(set_client(&mut rig, BOB, Some(EVE)), "group 1");
    for _ in 0..600 {
        rig.world.jump(100);
        rig.world.pass(2);
    }
    assert_eq!(rig.world[nodes[0]].said("client 92 is missing in group 1"), 1);
    down.into_iter().for_each(|(id, computer)| rig.start(id, computer));
    rig.world.pass(3_000);
    assert_eq!(token(&mut rig, BOB, 1), None);
    assert_eq!(set_client(&mut rig, BOB, Some(BOB)), Ok(2));
    assert!(token(&mut rig, BOB, 1).is_some());
}

#[test]
fn below_rules_7_clients_are_changed_in_each_group() {
    let mut rig = Rig::empty(4, 4);
    for id in 1..=4 {
        let config = rig.config(id);
        start(&mut rig, (id, config), None, (Computer::new(id), Policy::Keep));
    }
    fails_with(set_client(&mut rig, BOB, None), "--group N");
}

#[test]
fn nodes_and_clients_with_old_files_find_nodes_that_have_moved() {
    let mut rig = Rig::with_groups(4, 4, 1);
    rig.world.pass(3_000);
    for id in [3, 4] {
        let text = file(id, 1..=4, 4).replace(&format!(":700{id}"), &format!(":701{id}"));
        let config = parse(&text.replace(&format!(":710{id}"), &format!(":711{id}")));
        let computer = rig.world.crash(id);
        start(&mut rig, (10 + id, config.clone()), None, (computer, Policy::Raise));
        assert_eq!(rig.operate_with(&config, |it| it.add_node(node(id), &mut drop)), Ok(0));
    }
    assert_eq!(rig.operate(4, |it| it.create(group(2), group(2))), Ok(1));
    assert!(rig.directory(1).nodes.values().any(|it| it.addresses[0].ends_with(":7014")));
    assert!(rig.acquires(ANN, 1));
    rig.world.crash(2);
    rig.restart(1);
    assert!(rig.acquires(ANN, 2));
}

#[test]
fn k7_a_lost_group_is_restored_and_its_former_replicas_and_backups_count_for_nothing() {
    let mut rig = Rig::with_groups(7, 4, 2);
    let nodes = nodes_with(&rig, 1);
    let (saved, stopped) = (backup(&mut rig, nodes[0], 1), [nodes[2], nodes[3]].map(node));
    assert!(rig.acquires(ANN, 1));
    fails_with(restore_first(&mut rig, Source::Backup(&saved, None), &stopped), "has a quorum");
    let down = [nodes[2], nodes[3]].map(|id| (id, rig.world.crash(id)));
    fails_with(restore_first(&mut rig, Source::Backup(&saved, None), &stopped[1..]), "--stopped");
    let mut forged = saved.clone();
    forged.state[20] ^= 1;
    fails_with(restore_first(&mut rig, Source::Backup(&forged, None), &stopped), "not certified");
    let liars = Source::Survivors(&mut |_| Some(forged.clone()));
    fails_with(restore_first(&mut rig, liars, &stopped), "quorate group restore 1");

    let at = restore_first(&mut rig, Source::Backup(&saved, None), &stopped).unwrap().at;
    assert!(token(&mut rig, BOB, 1) > Some(at.number()) && rig.acquires(ANN, 2));
    assert!(restore_first(&mut rig, Source::Backup(&saved, None), &stopped).unwrap().is_repeated);
    down.into_iter().for_each(|(id, computer)| rig.start(id, computer));
    (1..=7).for_each(|id| rig.restart(id));
    rig.world.pass(3_000);
    assert_eq!([nodes[2], nodes[3]].map(|id| rig.replicas_on(id, 1)), [0; 2]);
    assert!(!rig.acquires(ANN, 1));

    let (trust, now) =
        (Trust::of_cluster(rig.config(1), &backup(&mut rig, 1, 0)).unwrap(), nodes_with(&rig, 1));
    assert_eq!(trust.check::<Both>(group(1), &backup(&mut rig, now[0], 1)), Ok(()));
    assert!(trust.check::<Both>(group(1), &saved).is_err());
    assert!(rig.remove(now[3]).unwrap() > 0 && !rig.acquires(ANN, 1));
}

/// Ends the operator's program once the directory has ended the former life.
struct Killed<'a>(Line<'a>);

impl Transport<Both> for Killed<'_> {
    fn now(&self) -> Now {
        self.0.0.now()
    }

    fn exchange(&mut self, client: &mut Client<Both>, until: Instant) {
        if self.0.0[1].server.state_in::<Directory>(DIRECTORY).unwrap().groups[&group(1)].generation
            > 0
        {
            resume_unwind(Box::new(()));
        }
        self.0.exchange(client, until);
    }
}

/// Three of five replicas are no quorum of the council, but they could still grant leases by Raft.
#[test]
fn k8_a_recovered_group_starts_only_when_the_former_one_has_ended() {
    let mut rig = Rig::with_groups(7, 5, 1);
    assert!(rig.acquires(ANN, 1));
    let nodes = nodes_with(&rig, 1);
    let (saved, stopped) = (backup(&mut rig, nodes[0], 1), [nodes[3], nodes[4]].map(node));
    rig.world.pass(1_000);
    nodes[3..].iter().for_each(|id| drop(rig.world.crash(*id)));
    let (mut client, mut wires) = (rig.client(OPERATOR, 1), Wires::default());
    let mut line = Killed(Line(&mut rig.world, &mut wires));
    let mut operator = Operator::new(&mut client, &mut line, WITHIN);
    let recover = || {
        restore(
            &mut operator,
            (group(1), &stopped),
            Source::Survivors(&mut |_| Some(saved.clone())),
            both(),
        )
    };
    assert!(catch_unwind(AssertUnwindSafe(recover)).is_err());
    rig.world.pass(500);
    let founders = nodes_with(&rig, 1);
    founders.iter().for_each(|id| rig.restart(*id));
    rig.world.pass(1_000);
    assert!(founders.iter().all(|id| rig.replicas_on(*id, 1) == 0));
    assert!(
        restore_first(&mut rig, Source::Survivors(&mut |_| None), &stopped).unwrap().is_repeated
    );
    assert!(!rig.acquires(BOB, 1));
}
