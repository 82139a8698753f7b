//! The room in the log: for openings, and for the entries that a report must show.

use super::states::{ANN, BOB, Size, acquire, custody, is_granted, name};
use super::world::{LIAR, Packet, SMALL, Sip, World};
use quorate::group::{ConfigError, Group};
use quorate::id::{ClientId, Members, Slot};
use quorate::lease::Custody;
use quorate::limits::Limits;
use quorate::raft::{self, Message};
use quorate::replica::{Body, Config, Header, Outcome, Replica};

/// Without an opening no state is certified, and no log is shortened.
#[test]
fn one_long_append_does_not_stop_the_group() {
    let mut world = World::new(SMALL, custody);
    world.forge(vec![Body::Barrier; SMALL.entries], world.stamp());
    world.is_up[LIAR] = false;
    assert_answers_for_long(&mut world);
}

#[test]
fn many_short_terms_do_not_stop_the_group() {
    let mut world = World::new(SMALL, custody);
    for _ in 0..SMALL.runs {
        world.run(1);
        world.forge(vec![Body::Barrier; 2], world.stamp());
    }
    world.is_up[LIAR] = false;
    assert_answers_for_long(&mut world);
}

/// More epochs begin than room is reserved for.
fn assert_answers_for_long(world: &mut World<Custody>) {
    for nth in 0..8 {
        let sequence = world.critical(ANN, acquire(&format!("door{nth}"), "ann", 600));
        world.run(1_000);
        assert!(is_granted(world.response(0, ANN, sequence)), "{nth}: {:?}", world.modes());
    }
}

/// No leader can commit in the full log. Each epoch that the members wished for would use up room for openings.
#[test]
fn a_state_that_is_too_large_can_be_made_smaller_later() {
    let mut world = World::new(Limits { snapshot: 4_096, ..SMALL }, Size::default);
    for _ in 0..1_000 {
        world.submit(10_000);
        world.run(5);
    }
    world.critical(BOB, 10_001);
    world.run(120_000);
    let epoch = world.charter.opening().epoch;
    let sequence = world.critical(ANN, 10);
    world.run(30_000);
    let modes = world.modes();
    assert_eq!(world.response(0, ANN, sequence), Some(10), "{epoch} idle epochs, then {modes:?}");
}

/// A member is elected again and again, its appends are lost, and the council is stalled. If each term left `Expire` beside its no-op
/// entry, the member's report would not reach down to the last committed entry.
#[test]
fn leaders_that_fail_while_a_lease_is_due_lose_no_answered_command() {
    let mut world = World::new(SMALL, custody);
    let leader = world.leader().unwrap();
    let [first, second, lagging] = [1, 2, 3].map(|nth| (leader + nth) % 4);
    assert!(world.submit(acquire("short", "ann", 1)));
    world.run(100);
    world.passes = Box::new(move |_, to, _| to != lagging);
    assert!(world.submit(acquire("door", "ann", 3_600)));
    world.run(100);
    let holder = |world: &World<Custody>, at: usize| {
        world.groups[at].replica().state().table().lease(&name("door")).map(|it| it.holder)
    };
    assert_eq!(holder(&world, leader), Some(name("ann")), "committed, applied and answered");

    (world.is_up[leader], world.is_ordering) = (false, false);
    world.passes = Box::new(move |from, _, packet| match packet {
        Packet::Raft(Header { message: Message::Append { .. }, .. }, _) => false,
        Packet::Raft(Header { message: Message::PreVote { .. }, .. }, _) => from == first,
        _ => true,
    });
    world.run(200_000);
    world.passes = Box::new(|_, _, _| true);
    world.critical(BOB, acquire("other", "bob", 1));
    world.order_what_waits();
    world.run(5_000);
    assert_eq!(holder(&world, second), Some(name("ann")));
}

/// The state is too large at one checkpoint, and the next normal command makes it small.
#[test]
fn a_state_that_a_normal_command_has_made_smaller_does_not_stop_normal_commands() {
    let mut world = World::new(Limits { snapshot: 4_096, ..SMALL }, Size::default);
    while !world.charter.opening().is_checkpoint {
        world.submit(10_000);
        world.run(5);
    }
    world.run(500);
    let is_answered = |world: &mut World<Size>| {
        world.submit(10);
        world.run(10);
        let outcome = |it: &Group<Size, _>| {
            it.replica().outcome(ClientId::new(100), world.sequence) == Outcome::Done(&10)
        };
        world.groups.iter().any(outcome)
    };
    assert!(is_answered(&mut world), "the state is small again");
    for _ in 0..200 {
        is_answered(&mut world);
    }
    world.run(5_000);
    assert!(is_answered(&mut world), "epoch {}", world.charter.opening().epoch);
}

fn refusal(limits: Limits) -> Option<ConfigError> {
    let raft = raft::Config { limits, ..raft::Config::lan(Slot::new(0), Members::first(4), 1) };
    let (clock, roster) = Default::default();
    let replica = Replica::new(Config { raft, clock, roster }, Size::default()).unwrap();
    Group::<_, Sip>::new(replica).err()
}

#[test]
fn a_log_without_room_for_commands_is_refused_with_advice_that_works() {
    for (entries, runs, batch) in
        [(4_096, 1_024, 1_024), (16, 16, 8), (49, 16, 8), (256, 5, 8), (15, 6, 2)]
    {
        let mut limits = Limits { entries, runs, batch, ..SMALL };
        assert_eq!(refusal(limits), Some(ConfigError::LogTooShort), "{limits:?}");
        limits.runs = runs.max(16);
        limits.entries = limits.entries_for_group();
        let mut world = World::new(limits, Size::default);
        assert_eq!(world.charter.opening().epoch, 0, "an idle group keeps its epoch");
        world.delay = 3;
        let mut is_done = |_| {
            world.submit(1);
            world.run(200);
            world.groups[0].replica().outcome(ClientId::new(100), world.sequence)
                == Outcome::Done(&1)
        };
        // A client repeats a command that is refused between two epochs.
        for nth in 0..60 {
            assert!((0..5).any(&mut is_done), "command {nth} with {limits:?}");
        }
    }
}

#[test]
fn a_short_log_that_has_room_for_a_command_is_accepted() {
    for (entries, runs, batch) in [(26, 16, 2), (16, 8, 1), (256, 6, 8)] {
        assert_eq!(refusal(Limits { entries, runs, batch, ..SMALL }), None);
    }
    assert!(refusal(Limits { entries: 15, runs: 8, batch: 1, ..SMALL }).is_some());
}

/// Member 0 has missed a compaction, so its log is full before those of the others. The group needs its reports.
#[test]
fn a_member_with_a_longer_log_lets_the_others_shrink_a_state_that_fits_no_snapshot() {
    let mut world = World::new(Limits { snapshot: 4_096, chunk: 1_024, ..SMALL }, Size::default);
    let resizes = |world: &mut World<Size>, size| {
        let at = world.critical(ANN, size);
        world.run(1_500);
        world.response(1, ANN, at).is_some()
    };
    world.store_delay[0] = 1 << 40;
    while !world.charter.opening().is_checkpoint {
        assert!(resizes(&mut world, 1));
    }
    world.is_up[0] = false;
    assert!(resizes(&mut world, 10_000));
    world.flights.retain(|it| it.0 < 1 << 39);
    world.store_delay[0] = 0;
    world.is_up[0] = true;
    world.restart(0, Size::default());
    world.run(2_000);
    world.is_up[3] = false;

    (0..15).for_each(|_| _ = resizes(&mut world, 10_000));
    let at = world.critical(ANN, 1);
    world.run(60_000);
    assert!(world.response(1, ANN, at).is_some());
}

/// The others have room, so they do not wish to end the epoch. No opening comes at which the member would fetch the state.
#[test]
fn a_member_that_has_missed_a_compaction_catches_up_in_an_idle_group() {
    const LATE: usize = 3;
    let mut world = World::new(SMALL, Size::default);
    let submit = |world: &mut World<Size>, commands| {
        for _ in 0..commands {
            assert!(world.submit(1));
            world.run(10);
        }
    };
    // Its snapshots are still on their way to the disk when the others have certified theirs, and a restart loses them.
    world.store_delay[LATE] = 60_000;
    world.is_ordering = false;
    submit(&mut world, 70);
    world.order_what_waits();
    for _ in 0..2 {
        world.run(1_000);
        world.critical(ANN, 1);
    }
    world.run(1_000);
    world.store_delay[LATE] = 0;
    world.flights.retain(|it| !matches!(it.3, Packet::Stored(_)));
    world.restart(LATE, Size::default());
    world.run(1_000);
    let start = |at: usize| world.groups[at].replica().raft().log().start().index.number();
    assert!(start(LATE) == 0 && start(0) >= 140);
    let epoch = world.charter.opening().epoch;
    submit(&mut world, 35);
    world.run(5_000);
    assert_eq!(world.charter.opening().epoch, epoch);
    assert_eq!(world.groups[LATE].replica().applied(), world.groups[0].replica().applied());
    // The others need its report for the next opening.
    world.is_up[0] = false;
    let sequence = world.critical(ANN, 7);
    world.run(2_000);
    assert_eq!(world.response(LATE, ANN, sequence), Some(7));
}
