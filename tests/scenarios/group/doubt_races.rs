//! Members in doubt about the time meet late answers, further restarts and a liar.

use super::clocks::{HOUR, assert_first_member_holds_back, grant_to_ann, has_door, is_bob_granted};
use super::states::{ANN, BOB, acquire, custody, is_granted};
use super::world::{LIAR, Packet, SMALL, World};
use quorate::group::{Decree, Input, client_of};
use quorate::hlc::Stamp;
use quorate::id::Slot;
use quorate::lease::Custody;
use quorate::time::Span;

fn telling() -> World<Custody> {
    World { has_notices: true, ..World::new(SMALL, custody) }
}

/// Ann has a lease for ten minutes, and all members have seen that the clocks were set forward.
fn holding_back() -> World<Custody> {
    let mut world = telling();
    grant_to_ann(&mut world, 600);
    world.clocks_set_by = HOUR;
    world.run(500);
    world
}

/// The member's time, in milliseconds.
fn time_of(world: &World<Custody>, at: usize) -> u64 {
    let now = world.now_of(at);
    now.wall.unwrap().as_millis() - world.groups[at].replica().held_back(now).as_millis()
}

/// The liar reports this time for the present epoch.
fn report_falsely(world: &mut World<Custody>, time: Stamp, is_in_doubt: bool) {
    let own = u64::from(world.groups[LIAR].opening().epoch);
    let Decree::AnnotatedReport { mut report, mut notes } = world.groups[LIAR].decree(2 * own + 2)
    else {
        panic!("no report")
    };
    (report.epoch, report.time) = (world.charter.opening().epoch, time);
    (notes.is_in_doubt, notes.is_idle) = (is_in_doubt, false);
    let decree = Decree::AnnotatedReport { report, notes };
    world.order(client_of(Slot::new(LIAR as u8)), &decree);
}

fn silence_liar(world: &mut World<Custody>) {
    world.passes = Box::new(|from, _, it| from != LIAR || !it.is_word());
}

#[test]
fn clocks_that_are_set_while_the_answers_travel_end_no_lease() {
    let mut world = telling();
    grant_to_ann(&mut world, 600);
    world.delay = 10;
    [0, 1].into_iter().for_each(|at| world.reboot(at, custody()));
    world.run(15);
    world.clocks_set_by = HOUR;
    world.run(10);
    // No member lies. One stops, so that no two notices correct the time.
    world.is_up[3] = false;
    world.run(1_000);
    assert!(!is_bob_granted(&mut world));
}

/// Ann counts on her lease until 600 s after her request.
fn assert_lease_lasts(world: &mut World<Custody>, sent_at: u64) {
    world.run(sent_at + 599_000 - world.millis);
    assert!(!is_bob_granted(world), "Bob has the lease after 599.5 s");
}

#[test]
fn reboots_in_turn_do_not_add_up_the_difference_between_two_clocks() {
    let mut world = telling();
    world.first_clock_set_by = 200;
    let sent_at = world.millis;
    grant_to_ann(&mut world, 600);
    world.clocks_set_by = HOUR;
    for at in (0..4).cycle().take(60) {
        world.run(500);
        world.flights.clear();
        world.reboot(at, custody());
    }
    assert_lease_lasts(&mut world, sent_at);
}

#[test]
fn an_entry_that_was_replaced_does_not_make_a_restarted_member_forget_the_time() {
    let mut world = telling();
    world.keep_journals();
    grant_to_ann(&mut world, 600);
    world.run(60_000);
    // Two members get an entry, which is not committed.
    let leader = world.leader().unwrap();
    let (second, third) = ((leader + 1) % 4, (leader + 2) % 4);
    world.passes = Box::new(move |_, to, _| to == second);
    assert!(world.submit(acquire("other", "ann", 600)));
    world.run(1);
    (world.clocks_set_by, world.is_heard[second]) = (HOUR, false);
    world.passes = Box::new(|_, _, _| true);
    (0..4).for_each(|at| world.reboot(at, custody()));
    world.run(2_000);
    assert!(time_of(&world, leader).abs_diff(time_of(&world, third)) <= 2);

    (world.is_heard, world.is_up[third]) = ([true; 4], false);
    [leader, second].into_iter().for_each(|at| world.restart(at, custody()));
    world.run(1_000);
    assert!(!is_bob_granted(&mut world));
}

#[test]
fn a_member_that_still_fetches_keeps_the_time_that_it_was_told() {
    let mut world = telling();
    world.is_up[0] = false;
    world.clocks_set_by = 1_000;
    world.run(3_000);
    assert_eq!(time_of(&world, 1), world.stamp().millis(), "the group has returned to civil time");
    let anns = world.critical(ANN, acquire("door", "ann", 600));
    world.run(1_000);
    assert!(is_granted(world.response(1, ANN, anns)));
    world.clocks_set_by += HOUR;
    world.run(500);

    (world.is_up[0], world.segment_delay) = (true, [50; 4]);
    world.reboot(0, custody());
    world.run(5);
    assert!(time_of(&world, 0).abs_diff(time_of(&world, 1)) <= 2);
    (1..4).for_each(|at| world.step(at, Input::Wish));
    // The words of one correct member are lost, and the liar sends none.
    world.passes = Box::new(|from, to, it| !it.is_word() || to != 0 || from == 1);
    world.run(1_000);
    assert_first_member_holds_back(&mut world);
}

#[test]
fn a_founder_that_starts_late_does_not_trust_its_wall_clock() {
    let mut world = World::founded(SMALL, custody, 0, Span::millis(150));
    world.is_up[0] = false;
    world.run(1_000);
    assert!(world.submit(acquire("door", "ann", 600)));
    world.run(100);
    (world.clocks_set_by, world.is_up[0]) = (HOUR, true);
    world.reboot(0, custody());
    world.run(1_000);
    assert!(has_door(&world));
    assert_first_member_holds_back(&mut world);
}

#[test]
fn a_liar_ends_no_lease_with_the_report_of_one_member_in_doubt() {
    let mut world = holding_back();
    silence_liar(&mut world);
    world.flights.clear();
    [0, 1].into_iter().for_each(|at| world.reboot(at, custody()));
    // The liar is the council's primary, and orders the second member's report last.
    world.is_heard = [true, false, true, false];
    let (bobs, civil) = (world.critical(BOB, acquire("door", "bob", 600)), world.stamp());
    report_falsely(&mut world, civil, false);
    world.run(400);
    world.is_heard = [true; 4];
    world.run(2_000);
    assert!(!is_granted(Some(world.response(2, BOB, bobs).expect("an answer"))));
}

/// The first member learns each decision of the council at once, and the others after `lag` milliseconds.
fn run_with_lag(world: &mut World<Custody>, lag: u64, millis: u64) {
    let mut late = std::collections::VecDeque::new();
    world.is_ordering = false;
    for _ in 0..millis {
        world.run(1);
        let (before, is_up) = (world.position, world.is_up);
        world.is_up = [true, false, false, false];
        world.order_what_waits();
        if !world.charter.reported().contains(Slot::new(LIAR as u8)) {
            // The time stands still exactly if the epoch is to end although no member wishes that.
            let is_stopped = world.charter.is_closing() && world.charter.wishes().is_empty();
            report_falsely(world, Stamp::ZERO, !is_stopped);
        }
        (world.is_up, world.is_ordering) = (is_up, false);
        if world.position != before {
            late.push_back((world.millis + lag, world.charter.clone()));
        }
        for (_, charter) in late.drain(..late.partition_point(|it| it.0 <= world.millis)) {
            [1, 2].into_iter().for_each(|at| world.step(at, Input::Charter(&charter)));
        }
    }
}

#[test]
fn a_liar_does_not_keep_the_time_stopped_if_members_learn_of_the_stop_at_different_times() {
    for (ahead, lag) in [(0, 0), (0, 300), (-200, 100)] {
        let mut world = World::with_first_clock(SMALL, custody, ahead);
        grant_to_ann(&mut world, 5);
        (world.clocks_set_by, world.is_up[LIAR]) = (HOUR, false);
        (0..3).for_each(|at| world.reboot(at, custody()));
        run_with_lag(&mut world, lag, 30_000);
        let epochs = world.charter.opening().epoch;
        assert!(!has_door(&world), "{ahead} ms ahead, {lag} ms late, {epochs} epochs");
    }
}

/// No host passes questions on, and no clock is set.
#[test]
fn a_member_that_has_missed_a_pause_and_cannot_ask_lets_no_lease_end_early() {
    let mut world = World { asks_for_time: false, ..World::new(SMALL, custody) };
    world.passes = Box::new(|_, _, it| !matches!(it, Packet::Word(_)));
    (0..4).for_each(|at| world.restart(at, custody()));
    world.run(1_000);

    // The liar stops the time: it claims a doubt, and two correct reports are 500 ms apart.
    (world.is_up[0], world.is_heard) = (false, [true, true, false, false]);
    world.critical(BOB, acquire("other", "bob", 600));
    world.run(500);
    report_falsely(&mut world, Stamp::ZERO, true);
    world.is_heard = [true; 4];
    world.run(20_000);
    world.is_up[0] = true;
    world.restart(0, custody());
    world.run(2_000);

    let sent_at = world.millis;
    world.is_heard = [true, true, false, false];
    let anns = world.critical(ANN, acquire("door", "ann", 10));
    report_falsely(&mut world, Stamp::ZERO, false);
    world.run(100);
    world.is_heard = [true; 4];
    world.run(1_000);
    assert!(is_granted(world.response(1, ANN, anns)));
    let has_bob = is_bob_granted(&mut world);
    assert!(!has_bob, "Bob has Ann's lease of 10 s after {} ms", world.millis - sent_at);
}
