//! More work than a council can take makes no further work.

use crate::harness::five::Five;
use quorate::limits::REQUESTS;

fn waste(group: &mut Five) -> [u64; 3] {
    ["votes_resent", "council_view", "elections_started"].map(|it| group.world.of_five(it))
}

#[test]
fn requests_beyond_the_room_of_the_machine_get_their_outcomes_without_being_sent_again() {
    const CLIENTS: usize = REQUESTS + 40;
    let mut group = Five::with_clients(CLIENTS);
    let before = waste(&mut group);
    group.send_critical(0..CLIENTS);
    group.world.pass(140);
    assert_eq!((group.replies(), waste(&mut group)), (5 * CLIENTS, before));
}

/// Each status finds its sender behind the member that receives it.
#[test]
fn no_vote_is_sent_again_to_a_member_that_advances() {
    let mut group = Five::with_clients(64);
    let before = waste(&mut group);
    for nth in 0..200 {
        group.send_critical(nth % 64..nth % 64 + 1);
        group.world.pass(2);
    }
    group.world.pass(300);
    assert_eq!((group.replies(), waste(&mut group)), (5 * 200, before));
}

/// Node 5 stands still until the others have reported, or until they have the opening.
#[test]
fn a_late_report_takes_no_position_and_ends_no_view() {
    let mut group = Five::with_clients(1);
    for pause in 0..12 {
        let before = group.world.of_five("council_committed");
        group.world.suspended = Some(5);
        group.send_critical(0..1);
        group.world.pass(pause);
        group.world.suspended = None;
        group.world.pass(2_500);
        let positions = group.world.of_five("council_committed") - before;
        assert_eq!(
            (group.replies(), positions, group.world.of_five("council_view")),
            (5, 5, 0),
            "after {pause} ms"
        );
    }
}
