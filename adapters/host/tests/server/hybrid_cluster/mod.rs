//! Clusters whose nodes may lie: their groups are created, take all three kinds of command, and move.

mod annex;
mod batches;
mod clock_steps;
mod intake;
mod life;
mod load;
mod overload;
mod restored;
mod review;
pub(crate) mod rig;
mod round_trips;
mod rules;
mod seats;
mod signatures;
mod slow;

use crate::harness::Computer;
use quorate_host::client::session::Failure;
use rig::{ANN, BOB, Rig, acquire, group};

#[test]
fn each_group_grants_its_own_lease_and_keeps_it_through_a_restart_of_all_nodes() {
    let mut rig = Rig::with_groups(5, 5, 3);
    assert!(rig.acquires(ANN, 1) && rig.acquires(BOB, 2) && !rig.acquires(BOB, 1));
    (1..=5).for_each(|id| rig.restart(id));
    assert!(!rig.acquires(BOB, 1) && !rig.acquires(ANN, 2) && rig.acquires(ANN, 3));
}

#[test]
fn a_request_for_a_group_that_does_not_exist_or_was_removed_is_refused() {
    let mut rig = Rig::with_groups(4, 4, 2);
    assert_eq!(rig.operate(1, |it| it.remove(group(2), group(9))), Ok(1));
    for (number, why) in [(3, "does not exist"), (2, "was removed")] {
        let refusal = rig.critical(ANN, group(number), acquire(ANN, rig::WITHIN));
        assert!(matches!(&refusal, Err(Failure::Refused(it)) if it.contains(why)), "{refusal:?}");
    }
    assert!(
        matches!(rig.operate(1, |it| it.create(group(1), group(3))), Err(Failure::Refused(it)) if it.contains("never used again"))
    );
    assert_eq!(rig.operate(1, |it| it.create(group(3), group(3))), Ok(1));
    assert!(rig.acquires(ANN, 3));
    assert_eq!([1, 2, 3, 4].map(|id| rig.replicas_on(id, 3)), [2; 4]);
}

#[test]
fn a_node_that_joins_gets_its_share_and_gives_it_back_when_it_is_removed() {
    let mut rig = Rig::with_groups(4, 4, 5);
    (1..=5).for_each(|number| assert!(rig.acquires(ANN, number)));
    assert_eq!(rig.add(5), Ok(4));
    rig.world.pass(1_000);
    assert_eq!([1, 2, 3, 4, 5].map(|id| rig.replicas_on(id, 5)), [4; 5]);
    (1..=5).for_each(|number| assert!(!rig.acquires(BOB, number)));
    assert_eq!(rig.remove(5), Ok(4));
    rig.world.pass(6_000);
    assert_eq!([1, 2, 3, 4, 5].map(|id| rig.replicas_on(id, 5)), [5, 5, 5, 5, 0]);
    assert_eq!(rig.world[5].said("no member any more"), 1, "{:?}", rig.world[5].log);
    rig.world.crash(5);
    (1..=4).for_each(|id| rig.restart(id));
    (1..=5).for_each(|number| assert!(!rig.acquires(BOB, number)));
    assert!(
        matches!(rig.remove(4), Err(Failure::Refused(it)) if it.contains("fewer than 4 nodes"))
    );
}

#[test]
fn a_node_that_lost_its_disk_ends_and_a_new_one_takes_its_place() {
    let mut rig = Rig::with_groups(4, 4, 3);
    (1..=3).for_each(|number| assert!(rig.acquires(ANN, number)));
    rig.world.crash(2);
    rig.start(2, Computer::new(2));
    rig.world.pass(3_000);
    assert!(rig.world[2].failure().contains("its data were lost"));
    rig.add(5).unwrap();
    rig.remove(2).unwrap();
    rig.world.crash(3);
    (1..=3).for_each(|number| assert!(!rig.acquires(BOB, number)));
}

#[test]
fn idle_groups_send_nothing() {
    let traffic = |groups| {
        let mut rig = Rig::with_groups(5, 5, groups);
        rig.world.pass(3_000);
        let before = rig.world.traffic();
        rig.world.pass(4_000);
        rig.world.traffic().saturating_sub(before)
    };
    let (one, many) = (traffic(1), traffic(20));
    assert!(one > 0 && many < one * 11 / 10, "{one} and {many} bytes");
}

#[test]
fn critical_commands_go_on_while_the_clocks_are_set_back() {
    let mut rig = Rig::with_groups(4, 4, 1);
    for ahead in [3_600_000, 0] {
        (1..=4).for_each(|id| rig.world[id].clock_ahead = ahead);
        rig.world.pass(100);
        assert_eq!(rig.acquires(ANN, 1), ahead > 0);
    }
}
