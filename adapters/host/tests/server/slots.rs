//! A slot of a Raft group gets its next owner while a member is down.

use quorate::id::{ClientId, Incarnation, NodeId};
use quorate::lease::Table;
use quorate::limits::Limits;
use quorate::membership::roster::MemberId;
use quorate_host::client::admin::{self, AdminRequest, Next};
use quorate_host::client::session::Failure;
use quorate_host::disk::Disk as _;
use quorate_host::storage::platform::Platform as _;
use quorate_host::wire::protocol::{Ask, ReplyBody};
use quorate_kit::Kind::Raft;
use quorate_kit::Plan;
use quorate_kit::simulated::{Computer, FOLDER, GROUP, World, config_of, short_log};
use std::time::Duration;

/// Three founders, none of which runs yet. Only their configurations say that four nodes vote.
fn unfounded() -> World {
    let mut world = World::new(Plan::of(Raft).with(|it| it.replication_factor(4)));
    world.adjust(|id, config| {
        if id > 3 {
            *config = config_of(Raft, id);
        }
    });
    world
}

/// Returns the node's slot.
fn join(world: &mut World, id: u8) -> u8 {
    world.join(id);
    slot_of(world, id)
}

fn join_on(world: &mut World, id: u8, computer: Computer) -> u8 {
    world.admit(id, &computer);
    world.start_on(id, computer);
    slot_of(world, id)
}

/// Lets a node that has just started catch up.
fn slot_of(world: &mut World, id: u8) -> u8 {
    world.pass(3_000);
    world[id].server.raft().unwrap().config().me.number()
}

/// The member crashes at each of several moments of the removal. Then it is started twice, and hears only the new owner.
#[test]
fn a_member_that_was_down_follows_the_next_owner_of_a_slot() {
    let mut reused = 0;
    for after in [0, 50, 100, 200, 500, 2_000] {
        let mut world = unfounded().founded();
        assert_eq!(join(&mut world, 4), 3);
        let away = (1..=3).find(|it| *it != world.leader()).unwrap();
        world.ask_leader(Ask::Leave { node: NodeId::new(4) });
        world.pass(after);
        let computer = world.kill(away);
        world.pass(3_000);
        world.kill(4);
        reused += usize::from(join(&mut world, 5) == 3);

        // Only node 5 reaches a quorum.
        let founders = Vec::from_iter((1..=3).filter(|it| *it != away));
        world.cut(founders[0], [founders[1]]);
        world.pass(10_000);
        assert_eq!(world.leader(), 5);

        world.cut(away, founders);
        world.start_on(away, computer);
        world.settle();
        world.restart(away);
        world.pass(5_000);
        let [back, leader] = [away, world.leader()].map(|id| world[id].server.raft().unwrap());
        assert_eq!((back.commit(), &world[away].stopped), (leader.commit(), &None), "{after} ms");
    }
    assert!(reused > 0);
}

fn with_slots<const N: usize>(seed: u8) -> Computer {
    let computer = Computer::new(seed);
    computer.state().limits = |it| Limits { members: N, ..it };
    computer
}

fn remove(world: &mut World, id: u8) {
    world.ask_leader(Ask::Leave { node: NodeId::new(id.into()) });
    world.pass(3_000);
}

fn lose_hints(computer: &Computer) {
    let folder = computer.open(FOLDER.as_ref()).unwrap();
    folder.remove("members").and_then(|()| folder.sync_folder()).unwrap();
}

/// A group with three slots and the lease 7 has removed founder 3, whose computer does not know that.
fn without_third_founder() -> (World, Computer) {
    let mut world = unfounded();
    (1..=3).for_each(|id| world.start_on(id, with_slots::<3>(id)));
    world.pass(3_000);
    let removed = world.kill(3);
    world.pass(3_000);
    assert!(world.grants(world.leader(), 7, 7));
    remove(&mut world, 3);
    (world, removed)
}

#[test]
fn a_removed_founder_that_returns_does_not_disturb_the_next_owner_of_its_slot() {
    let (mut world, removed) = without_third_founder();
    assert_eq!(join_on(&mut world, 4, with_slots::<3>(4)), 2);
    let [first, _, joiner] = [1, 2, 4].map(|id| world.kill(id));
    [&first, &joiner].into_iter().for_each(lose_hints);
    world.start_on(1, first);
    world.start_on(3, removed);
    world.pass(3_000);
    assert!(world.live().iter().all(|id| !world[*id].server.raft().unwrap().leads()));
    world.start_on(4, joiner);
    world.pass(5_000);
    assert!(world.has_lease(GROUP, 7));
}

#[test]
fn a_removed_founder_joins_at_its_old_slot_with_an_empty_disk() {
    let (mut world, _) = without_third_founder();
    assert_eq!(join_on(&mut world, 3, with_slots::<3>(33)), 2);
    world.kill(1);
    world.kill(3);
    world.start_with(3, config_of(Raft, 3));
    world.pass(5_000);
    assert!(world.has_lease(GROUP, 7));
}

#[test]
fn the_next_owner_of_the_only_founders_slot_does_not_lead_alone() {
    let mut world = World::new(Raft.founders(1));
    world.start_on(1, with_slots::<2>(1));
    world.pass(3_000);
    assert!(world.grants(1, 7, 7));
    assert_eq!(join_on(&mut world, 4, with_slots::<2>(4)), 1);
    remove(&mut world, 1);
    let computer = with_slots::<2>(5);
    world.admit(5, &computer);
    world.cut(5, [4]);
    world.start_on(5, computer);
    world.pass(3_000);
    assert!(!world[5].server.raft().unwrap().leads());
    world.cuts.clear();
    world.pass(5_000);
    remove(&mut world, 4);
    assert!(world.has_lease_at(5, GROUP, 7));
}

/// Founder 1 is down while node 5 takes the slot of founder 4. Then the group needs both for a quorum.
fn serves_with_a_member_that_missed_the_next_owner(damage: fn(&Computer)) {
    let mut world = World::new(Raft.founders(4));
    (1..=4).for_each(|id| world.start_on(id, with_slots::<4>(id)));
    world.pass(3_000);
    remove(&mut world, 4);
    let [away, _] = [1, 4].map(|id| world.kill(id));
    world.pass(3_000);
    assert_eq!(join_on(&mut world, 5, with_slots::<4>(5)), 3);

    // Only node 5 reaches a quorum, so it leads and has the longest log.
    world.cut(2, [3]);
    world.pass(10_000);
    assert_eq!(world.leader(), 5);
    let [second, _] = [2, 3].map(|id| world.kill(id));
    assert!(!world.grants(5, 7, 7));

    damage(&away);
    world.start_on(1, away);
    world.start_on(2, second);
    world.pass(30_000);
    let serves = [1, 2, 5].into_iter().any(|id| world.grants(id, 8, 8));
    assert!(serves, "{:#?}", world[1].log);
}

#[test]
fn a_member_that_was_down_follows_the_next_owner_of_a_founders_slot() {
    serves_with_a_member_that_missed_the_next_owner(|_| {});
}

#[test]
fn a_member_that_has_lost_its_hints_follows_the_next_owner_of_a_founders_slot() {
    serves_with_a_member_that_missed_the_next_owner(lose_hints);
}

/// Node 4 was admitted, and has never run. Messages take 10 ms, so a new leader needs a moment to apply its log.
fn with_absent_fourth() -> (World, AdminRequest) {
    let mut world = unfounded();
    world.delay_ms = 10;
    world.limits = short_log;
    world.start_founders();
    world.pass(3_000);
    world.admit(4, &Computer::new(4));
    world.pass(3_000);
    (world, admin::leave(&["leader".to_owned()], NodeId::new(4), Duration::from_secs(10)))
}

/// Goes on with a request as soon as a node leads.
fn finish(world: &mut World, mut request: AdminRequest) -> Result<(), Failure> {
    let began = world.millis();
    loop {
        let is_led = (1..=3).any(|id| world[id].server.raft().is_some_and(|it| it.leads()));
        match request.next(Duration::from_millis(world.millis() - began)) {
            Next::Ask { ask, .. } if is_led => request.hear(Ok(world.ask_leader(ask))),
            Next::Done(outcome) => return outcome.map(drop),
            _ => world.pass(1),
        }
    }
}

#[test]
fn a_removal_is_not_refused_by_a_leader_that_has_just_restarted() {
    let (mut world, request) = with_absent_fourth();
    (1..=3).for_each(|id| world.restart(id));
    assert_eq!(finish(&mut world, request), Ok(()));
}

#[test]
fn a_removal_is_not_reported_early_by_a_leader_that_has_just_restarted() {
    let (mut world, mut request) = with_absent_fourth();
    request.hear(Ok(world.ask_leader(Ask::Leave { node: NodeId::new(4) })));
    (1..=3).for_each(|id| world.restart(id));
    finish(&mut world, request).unwrap();
    let raft = world[world.leader()].server.raft().unwrap();
    assert_eq!(raft.configuration().members().len(), 3);
}

/// The snapshots have the former disk of node 4, and only the logs have the new one.
#[test]
fn a_replaced_node_whose_removal_has_succeeded_is_no_member() {
    let ((mut world, request), node) = (with_absent_fourth(), NodeId::new(4));
    let latest = |world: &World| {
        let replica = world[world.leader()].server.replica::<Table>().unwrap();
        replica.roster().latest(node).map(|it| (it.1.life.incarnation, it.1.address))
    };
    let admitted = world[1].server.raft().unwrap().commit();
    while (1..=3).any(|id| world[id].server.raft().unwrap().log().start().index < admitted) {
        let client = ClientId::new(world.millis());
        world.ask_leader(Ask::Submit(quorate::replica::Request::Open { client }));
    }
    let (lost, address) = latest(&world).unwrap();
    let life = MemberId { node, incarnation: Incarnation::new(lost.number() + 1) };
    let seated = world.ask_leader(Ask::Join { life, address, replaces: Some(lost) });
    assert!(matches!(seated, ReplyBody::Seated { .. }), "{seated:?}");
    world.pass(3_000);

    (1..=3).for_each(|id| world.restart(id));
    finish(&mut world, request).unwrap();
    world.pass(30_000);
    assert_eq!(latest(&world).map(|it| it.0), None);
}
