//! A state in memory near its limit and beyond it, and snapshots that a job makes.

use crate::writer::{Asked, Said, change_of_texts, open_session, reply, send};
use quorate::id::Index;
use quorate::limits::Limits;
use quorate_host::service::application::Hosted;
use quorate_host::wire::diagnostics::FIGURES;
use quorate_host::wire::protocol::{Ask, ReplyBody};
use quorate_kit::Kind::Raft;
use quorate_kit::shop::{SAYS_WHAT_SHRINKS, Shop};
use quorate_kit::simulated::peers::figure_named;
use quorate_kit::simulated::{End, GROUP, World, programs, short_log};

/// Three nodes that take a snapshot after about 64 entries, and a client of their leader that has a session.
fn three(says: bool, limits: fn(Limits) -> Limits) -> (World, End) {
    SAYS_WHAT_SHRINKS.set(says);
    let mut world = World::new(Raft).with_program(programs::shop);
    world.limits = limits;
    let mut world = world.founded();
    let end = world.client(world.leader());
    assert!(matches!(ask(&mut world, &end, 1, open_session()), ReplyBody::Opened));
    (world, end)
}

/// The reply must come within a millisecond.
fn ask(world: &mut World, end: &End, number: u64, ask: Asked) -> Said {
    send(end, GROUP.number(), number, ask);
    world.pass(1);
    reply(end, GROUP.number()).expect("the leader replies at once").body
}

/// Adds a text of this length, or removes one. Returns whether the group has taken that.
fn change(world: &mut World, end: &End, length: Option<usize>) -> bool {
    match ask(world, end, 1, change_of_texts(world.millis(), length)) {
        ReplyBody::Done(_) => true,
        ReplyBody::Rejected(why) if why.contains("larger than its limit") => false,
        other => panic!("{other:?}"),
    }
}

fn figure(world: &mut World, end: &End, name: &str) -> u64 {
    let ReplyBody::Busy(all) = ask(world, end, FIGURES, Ask::Status) else { panic!("no figures") };
    figure_named(&all, name).unwrap()
}

fn start_of(world: &World, id: u8) -> Index {
    world[id].server.raft().unwrap().log().start().index
}

/// About 148 texts fill the limit. The nodes measure the state again before it has 130 % of that.
fn outgrows_its_limit(says: bool, length: usize, limits: fn(Limits) -> Limits) {
    let (mut world, end) = three(says, limits);
    let taken = (0..250).take_while(|_| change(&mut world, &end, Some(length))).count();
    assert!((145..200).contains(&taken), "{taken}");
    world.pass(100);
    for id in 1..=3 {
        assert!(world[id].said("remove something, or") > 0, "{:?}", world[id].log);
        assert_eq!(world[id].said("writes are refused"), 1, "{:?}", world[id].log);
    }
    assert_eq!(figure(&mut world, &end, "state_too_large"), 1);
    assert!(
        matches!(ask(&mut world, &end, 1, Ask::Query(None)), ReplyBody::Answer(it) if it.texts == taken)
    );
    assert_eq!(
        change(&mut world, &end, Some(1)),
        !says,
        "a short command counts as one that shrinks, unless the state says"
    );

    world.pass(4_000);
    assert!(
        !change(&mut world, &end, Some(length))
            && world[world.leader()].said("writes are refused") == 1
    );
    if says {
        (0..37).for_each(|_| assert!(change(&mut world, &end, None)));
        world.pass(4_000);
        assert!(
            figure(&mut world, &end, "state_too_large") == 0
                && change(&mut world, &end, Some(length))
        );
        world.pass(4_000);
        assert!((1..=3).all(|id| world[id].said("within its limit again") == 1));
    }
}

#[test]
fn a_state_beyond_its_limit_takes_only_what_shrinks_it() {
    outgrows_its_limit(true, 500, |it| Limits { snapshot: 74_900, ..short_log(it) });
    outgrows_its_limit(false, 500, |it| Limits { snapshot: 74_900, ..short_log(it) });
}

/// The log has room for 128 entries.
#[test]
fn a_state_that_stays_too_large_can_be_made_smaller_after_any_number_of_commands() {
    let (mut world, end) = three(false, |it| Limits { snapshot: 74_900, ..short_log(it) });
    let taken = (0..250).take_while(|_| change(&mut world, &end, Some(500))).count();
    let leader = world.leader();
    let away = leader % 3 + 1;
    let before = start_of(&world, leader);
    world.kill(away);
    for _ in 0..20 {
        (0..15).for_each(|_| {
            assert!(change(&mut world, &end, Some(0)) && change(&mut world, &end, None))
        });
        world.pass(4_000);
    }
    assert!(
        figure(&mut world, &end, "state_too_large") == 1
            && start_of(&world, leader) > before.plus(500)
    );
    world.start(away);
    world.pass(2_000);
    assert!(start_of(&world, away) > before.plus(500), "it has taken a snapshot above the limit");
    assert!(
        matches!(ask(&mut world, &end, 1, Ask::Query(None)), ReplyBody::Answer(it) if it.texts == taken)
    );
    (0..60).for_each(|_| assert!(change(&mut world, &end, None)));
    world.pass(4_000);
    assert!(
        figure(&mut world, &end, "state_too_large") == 0 && change(&mut world, &end, Some(500))
    );
}

#[test]
fn short_commands_get_only_a_part_of_the_reserve() {
    let (mut world, end) = three(false, |it| Limits { snapshot: 10_000, ..short_log(it) });
    let taken =
        (0..1_000).take_while(|_| (world.pass(150), change(&mut world, &end, Some(100))).1).count();
    let bytes = figure(&mut world, &end, "state_bytes");
    assert!(taken < 300 && (20_000..30_000).contains(&bytes), "{taken} commands, {bytes} bytes");
}

#[test]
fn the_same_holds_if_a_job_encodes_the_state() {
    outgrows_its_limit(true, 15_000, |it| Limits { snapshot: 2_220_000, ..short_log(it) });
}

#[test]
fn commands_go_on_while_a_job_saves_a_snapshot_and_a_crash_loses_none() {
    let (mut world, end) = three(true, short_log);
    (0..70).for_each(|_| assert!(change(&mut world, &end, Some(15_000))));
    let before = [1, 2, 3].map(|id| start_of(&world, id));
    (1..=3).for_each(|id| world[id].holds = |it| it.contains("new-beside"));
    (0..80).for_each(|_| assert!(change(&mut world, &end, Some(15_000))));
    assert_eq!(
        (figure(&mut world, &end, "snapshot_running"), [1, 2, 3].map(|id| start_of(&world, id))),
        (1, before)
    );

    let follower = world.leader() % 3 + 1;
    world.restart(follower);
    (1..=3).for_each(|id| world[id].release());
    world.pass(1_000);
    for id in 1..=3 {
        let state = world[id].server.replica::<Hosted<Shop>>().unwrap().state().state();
        assert!(
            state.texts.len() == 150 && start_of(&world, id) > before[usize::from(id) - 1],
            "node {id}"
        );
    }
}
