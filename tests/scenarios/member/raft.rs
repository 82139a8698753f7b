//! Members with Raft alone.

use super::*;

#[test]
fn a_member_that_was_down_gets_a_snapshot_and_all_restart_from_theirs() {
    let group = &mut founded::<Plain>(3, 1);
    group.crash(leader(group));
    (1..=600).for_each(|it| assert_eq!(stock(group, 1), Outcome::Done(it)));
    for _ in 0..2 {
        restart_all(group);
        assert_reaches(group, 3, [600, 0, 0]);
    }
}
