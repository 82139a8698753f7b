//! Timestamps, and the clocks that create them: C1, C2, C3, C5.

use super::assert_breaks;
use super::stage::{CIVIL, Stage, append, entry};
use quorate::hlc::Stamp;
use quorate::id::Index;
use quorate::raft::Input;
use quorate::replica::Output;

/// The largest difference between two clocks that the group tolerates.
const OFFSET: u64 = 250;

/// Lets a leader append an entry with this timestamp, and returns the verdict on its write and on
/// those of its followers.
fn next_is_stamped(stamp: Stamp) -> super::Verdict {
    let mut stage = Stage::led();
    stage.stamped(5, stamp);
    stage.tell(0, Input::Propose { count: 1 })?;
    stage.settle()
}

#[test]
fn a_timestamp_that_does_not_increase_is_detected() {
    assert_eq!(next_is_stamped(Stamp::at_millis(CIVIL + 4).plus(1)), Ok(()));
    assert_breaks(next_is_stamped(Stamp::at_millis(CIVIL + 4)), "C1", "5@1 has stamp");
}

#[test]
fn a_timestamp_behind_its_creators_clock_is_detected() {
    let mut stage = Stage::new();
    stage.stamped(1, Stamp::at_millis(CIVIL - 1));
    assert_breaks(stage.run_to_deadline(0), "C2", "stamps 1@1 behind its own clock");
}

#[test]
fn a_timestamp_too_far_ahead_is_detected() {
    assert_eq!(next_is_stamped(Stamp::at_millis(CIVIL + OFFSET)), Ok(()));
    let ahead = next_is_stamped(Stamp::at_millis(CIVIL + OFFSET + 1));
    assert_breaks(ahead, "C3", "n0 takes 5@1, whose stamp is 1 ms ahead");
}

#[test]
fn a_follower_may_accept_a_timestamp_too_far_ahead_only_if_it_is_committed() {
    let far = Stamp::at_millis(CIVIL + 1_000);
    for commit in [0, 1] {
        let mut stage = Stage::new();
        // A no-op entry has the timestamp that follows from the entry before it, even if that is
        // far ahead.
        stage.stamped(1, far);
        stage.apart = Some(2);
        stage.slow = Some(1);
        assert_breaks(
            stage.run_to_deadline(0).and_then(|()| {
                stage.persist(1)?;
                stage.settle()?;
                stage.persist(1)?;
                stage.settle()
            }),
            "C3",
            "n1 takes 1@1",
        );
        assert!(stage.members[0].raft.leads(), "the leader's own write is accepted");
        let told = stage.deliver(2, 0, append(1, entry(0, 0), (1, 1), commit));
        match commit {
            0 => assert_breaks(told, "C3", "n2 takes 1@1"),
            _ => assert!(!matches!(told, Err(violation) if violation.oracle == "C3")),
        }
    }
}

#[test]
fn a_clock_that_goes_back_is_detected() {
    let mut stage = Stage::led();
    let says = |stage: &mut Stage| stage.says(1, Output::Applied { index: Index::new(4) });
    stage.members[1].clock = Stamp::at_millis(CIVIL + 9);
    assert_eq!(says(&mut stage), Ok(()));
    stage.members[1].clock = Stamp::at_millis(CIVIL + 8);
    assert_breaks(says(&mut stage), "C5", "n1's clock fell");
}
