//! What the operator changes while the cluster runs: its clients, the address of a node, and a group that is lost.

use super::life::node;
use super::{with_groups, with_rules_6};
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
use quorate_host::start::certified::Trust;
use quorate_host::storage::backup::Backup;
use quorate_host::wire::frame::Kind;
use quorate_host::wire::protocol::{Hello, Reply};
use quorate_kit::keys;
use quorate_kit::simulated::hybrid_cluster::{Response, WITHIN, acquire, group};
use quorate_kit::simulated::programs::{Both, both};
use quorate_kit::simulated::{
    ANN, BOB, Launch, Line, Listed, OPERATOR, Parts as _, Wires, World, config_listing, config_of,
    holder, port,
};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

/// A client that no node's file has.
const EVE: u8 = 93;
const SHORT: Span = Span::secs(3);

#[track_caller]
pub(super) fn fails_with<T>(outcome: Result<T, Failure>, words: &str) {
    let why = outcome.map(drop).unwrap_err().to_string();
    assert!(why.contains(words), "{why}");
}

pub(super) fn set_client(world: &mut World, id: u8, key: Option<u8>) -> Result<usize, Failure> {
    let (mut client, mut wires) = (world.signing_client(OPERATOR, 1), Wires::default());
    Operator::new(&mut client, &mut Line(world, &mut wires), SHORT).set_client(
        ClientId::new(id.into()),
        key.map(|it| keys(it).public()),
        key.map(holder),
    )
}

/// The token that a new program of this client gets.
pub(super) fn token(world: &mut World, id: u8, number: u64) -> Option<u64> {
    let plan = world.plan.clone().with(|it| it.client(EVE.into(), keys(EVE).public()));
    let config = config_of(plan, 1).into_hybrid_cluster();
    let mut client = Client::<Both>::new(&config, None, keys(id), world.millis()).unwrap();
    let request = SignedRequest::critical::<Both>(acquire(id, Span::secs(3_600))).unwrap();
    let ticket = client.ask(world.now(), group(number), (request.kind, request.asked), SHORT);
    let outcome = client.finish(&mut Line(world, &mut Wires::default()), ticket);
    match outcome.and_then(request.read).ok()? {
        Response::First(custody::Response::Lease(lease::Response::Granted { token, .. })) => {
            Some(token.index().number())
        }
        other => panic!("{other:?}"),
    }
}

pub(super) fn nodes_with(world: &World, number: u64) -> Vec<u8> {
    let mut all = Vec::from_iter(
        world.directory(1).groups[&group(number)].seats.iter().map(|it| it.number() + 1),
    );
    all.sort_unstable();
    all
}

pub(super) fn backup(world: &mut World, id: u8, number: u64) -> Backup {
    world.operate(1, |it| certify(it, group(number))).unwrap();
    fetch(world, id, number, Download::certified()).unwrap()
}

pub(super) fn fetch(
    world: &mut World,
    id: u8,
    number: u64,
    mut download: Download,
) -> Option<Backup> {
    let end = world.connect(port(id));
    end.send(Kind::Hello, group(number), &Hello::Client);
    world.pass(2_000);
    end.arrived();
    loop {
        end.put(&download.request(group(number)).unwrap());
        world.pass(50);
        let reply = end.take::<Reply<_, _>>(Kind::Reply, group(number));
        if let Some(it) = download.hear(reply.body).ok()? {
            return Some(it);
        }
    }
}

pub(super) fn restore_first(
    world: &mut World,
    source: Source<'_>,
    stopped: &[NodeId],
) -> Result<Restored, Failure> {
    world.operate(1, |it| restore(it, (group(1), stopped), (source, &mut |_| None), both))
}

#[test]
fn clients_are_added_and_locked_out_in_present_and_later_groups() {
    let mut world = with_groups(4, 4, 2);
    world.pass(3_000);
    assert_eq!(set_client(&mut world, EVE, Some(EVE)), Ok(2));
    assert_eq!(set_client(&mut world, BOB, None), Ok(2));
    assert_eq!(world.operate(1, |it| it.create(group(3), group(4))), Ok(2));
    for numbers in [[1, 3], [2, 4]] {
        assert_eq!(token(&mut world, BOB, numbers[1]), None);
        assert!(numbers.iter().all(|it| token(&mut world, EVE, *it).is_some()));
        assert_eq!(world[1].said("client 9"), 0, "{:?}", world[1].log);
        world.restart_each(1..=4);
        world.pass(2_000);
    }
}

#[test]
fn a_group_that_misses_a_new_key_is_named_by_the_command_and_in_the_log() {
    let mut world = with_groups(7, 4, 2);
    world.pass(3_000);
    let nodes = nodes_with(&world, 1);
    world.kill_each([nodes[2], nodes[3]]);
    world.pass(2_000);
    fails_with(set_client(&mut world, BOB, Some(EVE)), "group 1");
    for _ in 0..600 {
        world.jump(100);
        world.pass(2);
    }
    assert_eq!(world[nodes[0]].said("client 92 is missing in group 1"), 1);
    world.start_each([nodes[2], nodes[3]]);
    world.pass(3_000);
    assert_eq!(token(&mut world, BOB, 1), None);
    assert_eq!(set_client(&mut world, BOB, Some(BOB)), Ok(2));
    assert!(token(&mut world, BOB, 1).is_some());
}

#[test]
fn below_rules_7_clients_are_changed_in_each_group() {
    let mut world = with_rules_6(4);
    fails_with(set_client(&mut world, BOB, None), "--group N");
}

#[test]
fn nodes_and_clients_with_old_files_find_nodes_that_have_moved() {
    let mut world = with_groups(4, 4, 1);
    world.pass(3_000);
    for id in [3, 4] {
        let place = |it| if it == id { 10 + id } else { it };
        let members = [1, 2, 3, 4].map(|it| Listed { place: place(it), ..Listed::of(it) });
        let config = config_listing(&world.plan, id, &members);
        world.kill(id);
        world.start_as(Launch { id: 10 + id, config: config.clone(), ..world.launch(id) });
        let config = config.into_hybrid_cluster();
        assert_eq!(world.operate_with(&config, |it| it.add_node(node(id), &mut drop)), Ok(0));
    }
    assert_eq!(world.operate(4, |it| it.create(group(2), group(2))), Ok(1));
    assert!(world.directory(1).nodes.values().any(|it| it.addresses[0].ends_with(":7014")));
    assert!(world.acquires(ANN, 1));
    world.kill(2);
    world.restart(1);
    assert!(world.acquires(ANN, 2));
}

#[test]
fn k7_a_lost_group_is_restored_and_its_former_replicas_and_backups_count_for_nothing() {
    let mut world = with_groups(7, 4, 2);
    let nodes = nodes_with(&world, 1);
    let (saved, stopped) = (backup(&mut world, nodes[0], 1), [nodes[2], nodes[3]].map(node));
    assert!(world.acquires(ANN, 1));
    fails_with(restore_first(&mut world, Source::Backup(&saved, None), &stopped), "has a quorum");
    world.kill_each([nodes[2], nodes[3]]);
    fails_with(restore_first(&mut world, Source::Backup(&saved, None), &stopped[1..]), "--stopped");
    let mut forged = saved.clone();
    forged.state[20] ^= 1;
    fails_with(restore_first(&mut world, Source::Backup(&forged, None), &stopped), "not certified");
    let liars = Source::Survivors(&mut |_| Some(forged.clone()));
    fails_with(restore_first(&mut world, liars, &stopped), "quorate group restore 1");

    let at = restore_first(&mut world, Source::Backup(&saved, None), &stopped).unwrap().at;
    assert!(token(&mut world, BOB, 1) > Some(at.number()) && world.acquires(ANN, 2));
    assert!(restore_first(&mut world, Source::Backup(&saved, None), &stopped).unwrap().is_repeated);
    world.start_each([nodes[2], nodes[3]]);
    world.restart_each(1..=7);
    world.pass(3_000);
    assert_eq!([nodes[2], nodes[3]].map(|id| world.replicas_on(id, 1)), [0; 2]);
    assert!(!world.acquires(ANN, 1));

    let (trust, now) = (
        Trust::of_cluster(world.file_of(1), &backup(&mut world, 1, 0)).unwrap(),
        nodes_with(&world, 1),
    );
    assert_eq!(trust.check::<Both>(group(1), &backup(&mut world, now[0], 1)), Ok(()));
    assert!(trust.check::<Both>(group(1), &saved).is_err());
    assert!(world.remove_node(now[3]).unwrap() > 0 && !world.acquires(ANN, 1));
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
    let mut world = with_groups(7, 5, 1);
    assert!(world.acquires(ANN, 1));
    let nodes = nodes_with(&world, 1);
    let (saved, stopped) = (backup(&mut world, nodes[0], 1), [nodes[3], nodes[4]].map(node));
    world.pass(1_000);
    nodes[3..].iter().for_each(|id| drop(world.kill(*id)));
    let (mut client, mut wires) = (world.signing_client(OPERATOR, 1), Wires::default());
    let mut line = Killed(Line(&mut world, &mut wires));
    let mut operator = Operator::new(&mut client, &mut line, WITHIN);
    let recover = || {
        restore(
            &mut operator,
            (group(1), &stopped),
            (Source::Survivors(&mut |_| Some(saved.clone())), &mut |_| None),
            both,
        )
    };
    assert!(catch_unwind(AssertUnwindSafe(recover)).is_err());
    world.pass(500);
    let founders = nodes_with(&world, 1);
    founders.iter().for_each(|id| world.restart(*id));
    world.pass(1_000);
    assert!(founders.iter().all(|id| world.replicas_on(*id, 1) == 0));
    assert!(
        restore_first(&mut world, Source::Survivors(&mut |_| None), &stopped).unwrap().is_repeated
    );
    assert!(!world.acquires(BOB, 1));
}
