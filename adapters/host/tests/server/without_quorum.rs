//! The groups of a cluster without a quorum.

use crate::placement::placed;
use quorate::data::Command;
use quorate::id::{ClientId, GroupId};
use quorate::lease::{Name, Table};
use quorate::time::Span;
use quorate::{StateMachine, replica};
use quorate_host::group::cluster::directory;
use quorate_host::service::Service;
use quorate_host::service::data::{Answer, Beside, Query};
use quorate_host::service::either::Extended;
use quorate_host::wire::degraded::{accepting, age_in};
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::protocol::{Ask, Reply, ReplyBody, Request};
use quorate_kit::simulated::peers::open_and;
use quorate_kit::simulated::{World, programs};

type State = Beside<Table>;
type AskOf = Ask<<State as StateMachine>::Command, <State as Service>::Query>;
type ReplyOf = Reply<<State as StateMachine>::Response, <State as Service>::Answer>;

const GROUPS: u64 = 6;

fn add(amount: i64) -> <State as StateMachine>::Command {
    Extended::Second(Command::Add { name: Name::new("visits").unwrap(), amount })
}

/// Idle groups, each of which has counted to 5.
fn cluster(founders: u8) -> World {
    let mut world = World::new(placed(founders)).with_program(programs::data);
    world.set_forward = 5_000;
    world.start_founders();
    world.pass(3_000);
    world.create(1, GROUPS);
    world.pass(2_000);
    for id in 1..=founders {
        let end = world.client(id);
        (1..=GROUPS).for_each(|group| end.put(&open_and(GroupId::new(group), 7, add(5)).concat()));
        world.pass(100);
    }
    world.pass(2_000);
    world
}

fn ask(world: &mut World, (id, group): (u8, u64), number: u64, ask: AskOf) -> Option<ReplyOf> {
    let (end, group) = (world.client(id), GroupId::new(group));
    end.send(Kind::Request, group, &Request { number, ask });
    world.pass(20);
    Some(frame::value_of(&end.frame()?, Kind::Reply, group).unwrap())
}

/// Whether a node answers that it has added this amount without a quorum.
fn add_alone(world: &mut World, at: (u8, u64), amount: i64) -> bool {
    let (client, command) = (ClientId::new(world.millis()), add(amount));
    let request = replica::Request::Command { client, sequence: 1, command };
    let reply = ask(world, at, accepting(1), Ask::Submit(request));
    reply.is_some_and(|it| age_in(it.number).is_some() && matches!(it.body, ReplyBody::Done(_)))
}

/// The counter, and the age of the answer.
fn read(world: &mut World, at: (u8, u64), number: u64) -> Option<(i64, Option<Span>)> {
    let query = Extended::Second(Query::One { name: Name::new("visits").unwrap() });
    match ask(world, at, number, Ask::Query(query))? {
        Reply { number, body: ReplyBody::Answer(Extended::Second(Answer::Entry(it))) } => {
            Some((it.count, age_in(number)))
        }
        _ => None,
    }
}

/// The counter of each group, as a quorum confirms it.
fn counts(world: &mut World) -> Vec<Option<i64>> {
    let count =
        |group| world.live().into_iter().find_map(|id| read(world, (id, group), 1)).map(|it| it.0);
    (1..=GROUPS).map(count).collect()
}

#[test]
fn all_sides_of_a_split_take_changes_in_idle_groups_and_merge_them() {
    let mut world = cluster(3);
    world.cut(1, [2, 3]);
    world.cut(2, [3]);
    world.pass(5_000);
    for (id, group) in (1..=3).flat_map(|id| (1..=GROUPS).map(move |group| (id, group))) {
        assert!(
            add_alone(&mut world, (id, group), 10_i64.pow(id.into())),
            "node {id}, group {group}"
        );
        let (count, age) = read(&mut world, (id, group), accepting(2)).unwrap();
        assert_eq!(count, 5 + 10_i64.pow(id.into()));
        assert!(age >= Some(Span::secs(5)), "{age:?}");
    }
    assert_eq!(world.figure_of(1, "degraded"), GROUPS);
    assert_eq!(world[1].said("this node takes changes without a quorum"), 1);
    world.cuts.clear();
    world.pass(5_000);
    assert_eq!(counts(&mut world), [Some(1_115); GROUPS as usize]);
    assert_eq!(["degraded", "unmerged_bytes"].map(|it| world.figure_of(1, it)), [0, 0]);
}

#[test]
fn a_change_and_the_state_before_it_outlast_a_power_cut() {
    let mut world = cluster(3);
    let others = [2, 3].map(|id| (id, world.kill(id)));
    world.pass(5_000);
    assert!(add_alone(&mut world, (1, 1), 2));
    let computer = world.kill(1);
    world.start_on(1, computer);
    world.pass(4_000);
    assert_eq!([1, 2].map(|it| read(&mut world, (1, it), accepting(1)).unwrap().0), [7, 5]);
    assert!(add_alone(&mut world, (1, 1), 1) && add_alone(&mut world, (1, 2), 1));
    world.pass(31_000);
    assert!(!add_alone(&mut world, (1, 3), 1), "max_divergence_duration_ms has passed");
    others.into_iter().for_each(|(id, computer)| world.start_on(id, computer));
    world.pass(5_000);
    assert_eq!(counts(&mut world)[..3], [Some(8), Some(6), Some(5)]);
}

#[test]
fn a_node_gives_its_changes_to_a_group_of_which_it_is_no_member_any_more() {
    let mut world = cluster(3);
    world.cut(3, [1, 2]);
    world.pass(5_000);
    assert!((1..=GROUPS).all(|group| add_alone(&mut world, (3, group), 2)));
    let computer = world.kill(3);
    world.cuts.clear();
    world.direct(directory::Command::SetReplicationFactor(2));
    world.pass(10_000);
    assert_eq!([1, 2].map(|id| world.figure_of(id, "replicas")), [GROUPS; 2]);
    assert!((1..=GROUPS).all(|group| world.members_in(group).unwrap().len() == 2));
    assert_eq!(counts(&mut world), [Some(5); GROUPS as usize]);
    world.start_on(3, computer);
    world.pass(10_000);
    assert_eq!(counts(&mut world), [Some(7); GROUPS as usize]);
    let computer = world.kill(3);
    world.start_on(3, computer);
    world.pass(100);
    world.stop(3);
    assert_eq!(world[3].said("ends with changes"), 0, "they are gone from its disk");
}

#[test]
fn a_repeated_change_counts_once_also_if_the_log_has_it_or_its_replica_has_moved() {
    let mut world = cluster(3);
    let repeat = |world: &mut World, client, amount| {
        world.cut(3, [1, 2]);
        world.pass(7_000);
        for group in 1..=GROUPS {
            let request = replica::Request::Command {
                client: ClientId::new(client),
                sequence: 1,
                command: add(amount),
            };
            let reply = ask(world, (3, group), accepting(1), Ask::Submit(request)).unwrap();
            assert!(matches!(reply.body, ReplyBody::Done(_)), "group {group}");
        }
    };
    repeat(&mut world, 7, 5);
    repeat(&mut world, 500, 10);
    for factor in [2, 3] {
        world.direct(directory::Command::SetReplicationFactor(factor));
        world.pass(10_000);
        world.cuts.clear();
        world.pass(10_000);
    }
    repeat(&mut world, 500, 10);
    world.cuts.clear();
    world.pass(10_000);
    assert_eq!(counts(&mut world), [Some(15); GROUPS as usize]);
}

#[test]
fn a_civil_clock_that_is_set_back_makes_no_answer_younger() {
    let mut world = cluster(3);
    world.cut(3, [1, 2]);
    world.pass(7_000);
    let before = read(&mut world, (3, 1), accepting(1)).unwrap().1.unwrap();
    world.kill_each([1, 2]);
    world.set_forward = 0;
    let after = read(&mut world, (3, 1), accepting(1)).unwrap().1.unwrap();
    assert!(before >= Span::secs(9) && after >= Span::secs(9), "{before:?} {after:?}");
}
