//! More work than a council can take makes no further work.

use crate::signers::five_with;
use quorate::limits::REQUESTS;
use quorate_kit::simulated::World;

fn waste(world: &mut World) -> [u64; 3] {
    ["votes_resent", "council_view", "elections_started"].map(|it| world.sum_of(it))
}

#[test]
fn requests_beyond_the_room_of_the_machine_get_their_outcomes_without_being_sent_again() {
    const CLIENTS: usize = REQUESTS + 40;
    let (mut world, mut signers) = five_with(CLIENTS);
    let before = waste(&mut world);
    signers.send_critical(0..CLIENTS);
    world.pass(140);
    assert_eq!((signers.replies(), waste(&mut world)), (5 * CLIENTS, before));
}

#[test]
fn a_repeated_critical_command_costs_no_second_signature_and_no_second_check() {
    let (mut world, mut signers) = five_with(1);
    signers.send_critical(0..1);
    world.pass(2_000);
    let costs =
        |world: &mut World| ["signatures_made", "signatures_checked"].map(|it| world.sum_of(it));
    let before = costs(&mut world);
    for _ in 0..10 {
        signers.repeat_critical(0..1);
        world.pass(5);
    }
    assert_eq!((signers.replies(), costs(&mut world)), (5 * 11, before));
}

/// Each status finds its sender behind the member that receives it.
#[test]
fn no_vote_is_sent_again_to_a_member_that_advances() {
    let (mut world, mut signers) = five_with(64);
    let before = waste(&mut world);
    for nth in 0..200 {
        signers.send_critical(nth % 64..nth % 64 + 1);
        world.pass(2);
    }
    world.pass(300);
    assert_eq!((signers.replies(), waste(&mut world)), (5 * 200, before));
}

/// Node 5 stands still until the others have reported, or until they have the opening.
#[test]
fn a_late_report_takes_no_position_and_ends_no_view() {
    let (mut world, mut signers) = five_with(1);
    for pause in 0..12 {
        let before = world.sum_of("council_committed");
        world.suspended = Some(5);
        signers.send_critical(0..1);
        world.pass(pause);
        world.suspended = None;
        world.pass(2_500);
        let positions = world.sum_of("council_committed") - before;
        assert_eq!(
            (signers.replies(), positions, world.sum_of("council_view")),
            (5, 5, 0),
            "after {pause} ms"
        );
    }
}
