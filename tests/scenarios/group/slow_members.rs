//! The epoch that is kept for normal commands, with the usual election timeout and members that are slow or silent.

use super::states::{ANN, acquire, custody};
use super::world::{Packet, SMALL, World};
use quorate::Machine;
use quorate::group::Mode;
use quorate::id::{ClientId, Index};
use quorate::lease::Custody;
use quorate::raft::Message;
use quorate::replica::Outcome;
use quorate::time::Span;
use std::cell::Cell;
use std::rc::Rc;

/// With four members, one of so many epochs is kept.
const PERIOD: u32 = 9;

/// A millisecond in which critical commands come without a pause.
fn stream(world: &mut World<Custody>) {
    assert!(world.millis < 100_000, "only {} epochs", world.charter.opening().epoch);
    if world.charter.queue().is_empty() {
        world.critical(ANN, acquire("door", "ann", 1));
    }
    world.run(1);
}

/// A group whose openings appoint a leader, and one that elects it.
fn both() -> [World<Custody>; 2] {
    [World::new(SMALL, custody), World::new(SMALL, custody).electing()]
}

/// A group that has just begun a kept epoch.
fn in_a_kept_epoch() -> World<Custody> {
    until_epoch(World::new(SMALL, custody), PERIOD)
}

/// Sends critical commands until this epoch has just begun.
fn until_epoch(mut world: World<Custody>, wanted: u32) -> World<Custody> {
    while world.charter.opening().epoch < wanted {
        world.critical(ANN, acquire("door", "ann", 1));
        let epoch = world.charter.opening().epoch;
        while world.charter.opening().epoch == epoch {
            world.run(1);
        }
    }
    world
}

/// How many milliseconds pass until a critical command has ended the epoch. No member may ask for a tick that it does not use.
fn time_to_close(world: &mut World<Custody>) -> u64 {
    let (start, epoch) = (world.millis, world.charter.opening().epoch);
    world.critical(ANN, acquire("door", "ann", 1));
    while world.charter.opening().epoch == epoch {
        assert!(world.millis < start + 10_000);
        world.run(1);
        let open = (0..4).filter(|it| world.is_up[*it] && world.groups[*it].mode() == Mode::Open);
        let mut deadlines = open.filter_map(|it| world.groups[it].deadline());
        assert!(deadlines.all(|it| it > world.now().mono));
    }
    world.millis - start
}

/// The client needs three message delays to reach a new leader: it asks another member first. With longer delays, a round trip
/// exceeds the election timeout, and Raft keeps no leader even without critical commands.
#[test]
fn slow_members_apply_normal_commands_under_a_stream_of_critical_ones() {
    let applied = [30, 50, 70].map(|delay| {
        let mut world = World::new(SMALL, custody);
        world.delay = delay;
        let (mut led_for, mut done) = (0, std::collections::BTreeSet::new());
        while world.charter.opening().epoch <= 4 * PERIOD {
            stream(&mut world);
            let leader = world.leader().filter(|_| world.charter.opening().epoch > 0);
            led_for = leader.map_or(0, |_| led_for + 1);
            if led_for == 3 * delay {
                world.submit(acquire("other", "carl", 1));
            }
            let replica = leader.map(|it| world.groups[it].replica());
            let outcome = replica.map(|it| it.outcome(ClientId::new(100), world.sequence));
            if matches!(outcome, Some(Outcome::Done(_))) {
                done.insert(world.sequence);
            }
        }
        done.len()
    });
    assert_eq!(applied, [4; 3], "one in each kept epoch");
}

#[test]
fn the_kept_epoch_of_fast_members_lasts_100_ms_only_if_it_begins_with_an_election() {
    let waited = both().map(|it| time_to_close(&mut until_epoch(it, PERIOD)));
    assert!(waited[0] < 10 && (100..105).contains(&waited[1]), "{waited:?}");
}

#[test]
fn a_critical_command_that_comes_late_in_the_kept_epoch_does_not_wait() {
    for late in [100, 115, 400] {
        let mut world = in_a_kept_epoch();
        world.run(late);
        let waited = time_to_close(&mut world);
        assert!(waited < 5, "{waited} after {late}");
    }
}

#[test]
fn a_first_leader_that_is_down_costs_one_election() {
    for mut world in both().map(|it| until_epoch(it, PERIOD - 1)) {
        // So that no member has to fetch entries from that leader.
        world.run(200);
        let mut world = until_epoch(world, PERIOD);
        world.is_up[world.leader().unwrap_or(1)] = false;
        world.flights.retain(|it| !matches!(it.3, Packet::Raft(..)));
        let waited = time_to_close(&mut world);
        assert!(waited < 350, "{waited}");
    }
}

#[test]
fn a_leader_that_commits_late_or_never_delays_a_critical_command_by_a_second_at_most() {
    for withholds_for in [100, 500, 950, 2_000] {
        let mut world = in_a_kept_epoch();
        let start = world.millis;
        world.passes = Box::new(|_, _, it| !matches!(it, Packet::Raft(_, it) if !it.is_empty()));
        world.critical(ANN, acquire("door", "ann", 1));
        while world.charter.opening().epoch == PERIOD {
            assert!(world.millis < start + 1_005, "{withholds_for}");
            if world.millis == start + withholds_for {
                world.passes = Box::new(|_, _, _| true);
            }
            world.run(1);
        }
    }
}

/// Only the next opening makes room, so normal commands would wait too.
#[test]
fn a_kept_epoch_that_begins_with_a_full_log_does_not_wait_for_a_commit() {
    let mut world = until_epoch(World::new(SMALL, custody), PERIOD - 1);
    while world.charter.opening().epoch < PERIOD {
        for _ in 0..4 {
            world.submit(acquire("other", "carl", 1));
        }
        world.run(1);
    }
    let waited = time_to_close(&mut world);
    assert!(waited < 105, "{waited}");
}

/// No member leads first in the first epoch, so a whole election timeout would have to pass.
#[test]
fn the_first_critical_command_of_a_new_group_waits_for_no_election() {
    let waited = [150, 1_000]
        .map(|it| time_to_close(&mut World::founded(SMALL, custody, 0, Span::millis(it))));
    assert!(waited[0] < 105 && waited[1] < 505, "{waited:?}");
}

/// One member is down, so the opening needs the report of the one that returns.
#[test]
fn a_member_that_returns_after_the_others_have_left_does_not_wait_for_a_commit() {
    let mut world = until_epoch(World::new(SMALL, custody), PERIOD - 1);
    world.run(10);
    world.is_up[3] = false;
    let mut world = until_epoch(world, PERIOD);
    world.is_up[2] = false;
    world.critical(ANN, acquire("door", "ann", 1));
    world.run(1_100);
    assert_eq!(world.modes()[..2], [Mode::Closed; 2]);
    world.is_up[3] = true;
    world.restart(3, custody());
    let waited = time_to_close(&mut world);
    assert!(waited < 150, "{waited}");
}

/// The leader shows its commit to one member only, and never reports.
#[test]
fn a_member_that_leaves_the_kept_epoch_first_does_not_blame_the_council() {
    let mut world = until_epoch(World::founded(SMALL, custody, 0, Span::millis(30)), PERIOD);
    world.is_heard[1] = false;
    let receiver = Rc::new(Cell::new(0));
    let noted = Rc::clone(&receiver);
    world.passes = Box::new(move |_, to, _| {
        noted.set(to);
        true
    });
    world.rewrite = Box::new(move |from, packet| {
        let (1, 2.., Packet::Raft(header, _)) = (from, receiver.get(), packet) else { return true };
        if let Message::Append { commit, .. } = &mut header.message {
            *commit = Index::ZERO;
        }
        true
    });
    let waited = time_to_close(&mut world);
    assert_eq!(world.turns_ended, [0; 4], "after {waited} ms");
}
