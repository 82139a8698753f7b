//! The epoch that is kept for normal commands, with long election timeouts. `times` multiplies 150 ms.

use super::states::{ANN, BOB, acquire, custody, is_granted};
use super::world::{SMALL, World};
use quorate::group::{Decree, Group};
use quorate::id::ClientId;
use quorate::lease::Custody;
use quorate::limits::SERVER;
use quorate::replica::{self, Outcome, Replica};

/// How many normal commands are applied in 37 epochs of critical commands without a pause. Each member leads one kept epoch.
fn normal_commands_under_a_stream(world: &mut World<Custody>) -> usize {
    let (mut done, mut tried) = (0, 0);
    for _ in 0..200_000 {
        let epoch = world.charter.opening().epoch;
        if epoch > 37 {
            return done;
        }
        if world.charter.queue().is_empty() {
            world.critical(ANN, acquire("door", "ann", 1));
        }
        if epoch > tried && world.submit(acquire("other", "carl", 1)) {
            tried = epoch;
            world.run(10);
            let replica = world.leader().map(|it| world.groups[it].replica());
            let outcome = replica.map(|it| it.outcome(ClientId::new(100), world.sequence));
            done += usize::from(matches!(outcome, Some(Outcome::Done(_))));
        }
        world.run(1);
    }
    panic!("only {} epochs", world.charter.opening().epoch);
}

#[test]
fn normal_commands_are_applied_under_a_stream_of_critical_ones() {
    for (times, down) in [(7, None), (7, Some(1)), (67, None), (67, Some(2)), (400, Some(3))] {
        let mut world = World::with_timeouts(SMALL, custody, 0, times);
        down.into_iter().for_each(|it: usize| world.is_up[it] = false);
        let done = normal_commands_under_a_stream(&mut world);
        assert!(done >= 4 - usize::from(down.is_some()), "{done} with {times} and {down:?}");
    }
}

/// `raft::Config` allows a heartbeat of half the election timeout.
#[test]
fn normal_commands_are_applied_with_the_longest_heartbeat() {
    let mut world = World::with_timeouts(SMALL, custody, 0, 7);
    for slot in 0..4 {
        let mut raft = world.groups[slot].replica().raft().config().clone();
        raft.heartbeat = raft.election_timeout.divided(2);
        let (clock, roster) = Default::default();
        let replica = Replica::new(replica::Config { raft, clock, roster }, custody());
        world.groups[slot] = Group::new(replica.unwrap()).unwrap();
    }
    world.flights.clear();
    world.tell_charter();
    world.run(7_000);
    assert!(world.leader().is_some());
    assert!(normal_commands_under_a_stream(&mut world) > 0, "no normal command in 37 epochs");
}

/// Returns how many milliseconds a critical command takes, and whether it is granted.
fn wait_for(world: &mut World<Custody>, client: ClientId, name: &str, secs: u64) -> (u64, bool) {
    let (start, at) = (world.millis, world.critical(client, acquire("door", name, secs)));
    while world.response(0, client, at).is_none() {
        assert!(world.millis < start + 100_000);
        world.run(1);
    }
    (world.millis - start, is_granted(world.response(0, client, at)))
}

#[test]
fn the_longest_election_timeout_delays_a_critical_command_by_a_second_at_most() {
    let mut world = World::with_timeouts(SMALL, custody, 0, 400);
    let waits: Vec<_> = (0..11).map(|_| wait_for(&mut world, ANN, "ann", 600).0).collect();
    assert!(waits.iter().all(|it| *it < 1_050), "{waits:?}");
}

/// No normal command waits, and the holder asks again after a third of its lease.
#[test]
fn a_holder_that_asks_in_time_is_answered_before_its_lease_ends() {
    let mut world = World::with_timeouts(SMALL, custody, 0, 67);
    let mut sent = world.millis;
    assert!(wait_for(&mut world, ANN, "ann", 3).1);
    for nth in 0..11 {
        world.run(1_000);
        let (next, (waited, _)) = (world.millis, wait_for(&mut world, ANN, "ann", 3));
        assert!(world.millis < sent + 3_000, "request {nth} took {waited} ms");
        sent = next;
    }
}

#[test]
fn a_lease_that_waited_for_the_kept_epoch_does_not_end_early() {
    let mut world = World::with_timeouts(SMALL, custody, 0, 67).electing();
    while world.charter.opening().epoch < 9 {
        world.critical(ANN, acquire("other", "ann", 1));
        world.run(150);
    }
    let sent = world.millis;
    let (waited, granted) = wait_for(&mut world, BOB, "bob", 10);
    assert!(waited > 500 && granted, "{waited} {granted}");
    world.run(sent + 9_800 - world.millis);
    assert!(!wait_for(&mut world, ANN, "ann", 10).1);
}

fn refused_of_500_a_second(times: u64) -> (usize, usize) {
    let mut world = World::with_timeouts(SERVER, custody, 0, times);
    let (mut refused, mut most) = (0, 0);
    while world.charter.opening().epoch < 10 {
        let before = world.charter.queue().len();
        world.order(ANN, &Decree::Critical(acquire("door", "ann", 1)));
        refused += usize::from(world.charter.queue().len() == before);
        most = most.max(before);
        world.run(2);
    }
    (refused, most)
}

#[test]
fn a_load_that_the_usual_timeout_takes_is_not_refused_with_a_long_one() {
    let refused = [1, 7, 67].map(refused_of_500_a_second);
    assert_eq!(refused.map(|it| it.0), [0; 3], "refused, and longest queue: {refused:?}");
}
