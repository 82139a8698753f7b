//! Members that cannot tell an outage from a step of their wall clocks.

use super::clocks::{HOUR, assert_first_member_holds_back, grant_to_ann, has_door, is_bob_granted};
use super::states::{acquire, custody};
use super::world::{LIAR, SMALL, World};
use quorate::group::{Charter, Group};
use quorate::id::Members;
use quorate::lease::{self, Custody, custody::Command};
use quorate::replica::Body;
use quorate::rules::RulesNumber;
use quorate::time::Span;

/// Ann has a lease for ten minutes. Then all clocks are set forward, and these members reboot without having seen that.
fn rebooted(members: &[usize], by: i64) -> World<Custody> {
    let mut world = World::new(SMALL, custody);
    grant_to_ann(&mut world, 600);
    world.clocks_set_by = by;
    members.iter().for_each(|at| world.reboot(*at, custody()));
    world
}

fn in_doubt(world: &World<Custody>) -> Vec<bool> {
    world.groups.iter().map(Group::is_time_in_doubt).collect()
}

#[test]
fn members_that_reboot_together_end_no_lease_early_and_let_it_run_out() {
    for by in [0, 700, 8_000, HOUR] {
        let mut world = rebooted(&[0, 1, 2, 3], by);
        world.run(2_000);
        assert_eq!(in_doubt(&world), [false; 4]);
        assert!(world.submit(acquire("other", "ann", 1)));
        world.run(596_000);
        assert!(!is_bob_granted(&mut world), "{by} ms");
        world.run(5_000);
        assert!(is_bob_granted(&mut world), "{by} ms");
    }
}

#[test]
fn members_that_reboot_take_the_time_of_two_others_without_an_opening() {
    for members in [&[0][..], &[0, 2]] {
        let mut world = rebooted(members, HOUR);
        let epoch = world.charter.opening().epoch;
        world.run(1_000);
        assert_eq!((in_doubt(&world), world.charter.opening().epoch), (vec![false; 4], epoch));
        assert_first_member_holds_back(&mut world);
    }
}

#[test]
fn one_answer_ends_no_doubt() {
    let mut world = World::new(SMALL, custody);
    world.passes = Box::new(|from, to, it| !it.is_word() || to != 0 || from == LIAR);
    world.reboot(0, custody());
    world.run(5_000);
    assert_eq!(in_doubt(&world), [true, false, false, false]);
}

#[test]
fn two_members_in_doubt_and_one_that_is_not_go_on_with_the_same_time() {
    let mut world = World::new(SMALL, custody);
    grant_to_ann(&mut world, 600);
    (world.clocks_set_by, world.is_up[3]) = (HOUR, false);
    [0, 1].into_iter().for_each(|at| world.reboot(at, custody()));
    world.run(2_000);
    let lags = [0, 1, 2].map(|at| world.groups[at].replica().held_back(world.now()).as_millis());
    assert!(lags.iter().all(|it| it.abs_diff(lags[0]) <= 500 && *it > 3_599_000), "{lags:?}");
    assert!(world.submit(acquire("other", "ann", 600)) && !is_bob_granted(&mut world));

    world.is_up[3] = true;
    world.tell_charter();
    world.run(1_000);
    assert!(world.groups[3].replica().held_back(world.now()).as_millis().abs_diff(lags[0]) <= 500);
}

#[test]
fn a_liar_cannot_end_a_lease_while_the_others_are_in_doubt() {
    let mut world = rebooted(&[0, 1, 2], HOUR);
    world.forge(vec![Body::Due(Command::Lease(lease::Command::Expire))], world.stamp());
    world.is_up[LIAR] = false;
    world.run(1_000);
    assert!(has_door(&world) && !is_bob_granted(&mut world));
}

#[test]
fn a_second_reboot_at_any_moment_ends_no_lease() {
    for millis in (0..400).step_by(10) {
        let mut world = rebooted(&[0, 1, 2, 3], HOUR);
        world.delay = 5;
        world.run(millis);
        world.flights.clear();
        world.clocks_set_by += HOUR;
        (0..4).for_each(|at| world.reboot(at, custody()));
        world.run(2_000);
        assert_eq!(in_doubt(&world), [false; 4], "after {millis} ms");
        assert!(!is_bob_granted(&mut world), "after {millis} ms");
    }
}

#[test]
fn a_member_whose_clock_alone_is_set_across_a_reboot_holds_its_time_back() {
    let mut world = World::new(SMALL, custody);
    grant_to_ann(&mut world, 600);
    world.first_clock_set_by = HOUR;
    world.reboot(0, custody());
    world.run(1_000);
    let by = world.groups[0].replica().held_back(world.now_of(0));
    assert!(by.as_millis().abs_diff(HOUR.unsigned_abs()) <= 250, "{by:?}");
}

#[test]
fn below_rules_7_a_member_trusts_its_wall_clock() {
    let mut world = World::founded(SMALL, custody, 0, Span::millis(150));
    world.charter = Charter::with_rules(Members::first(4), &SMALL, RulesNumber::new(6).unwrap());
    world.tell_charter();
    world.run(1_000);
    grant_to_ann(&mut world, 600);
    (0..4).for_each(|at| world.reboot(at, custody()));
    assert_eq!(in_doubt(&world), [false; 4]);
}
