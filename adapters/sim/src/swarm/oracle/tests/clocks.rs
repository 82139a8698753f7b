//! Timestamps, and the clocks that create them: C1, C2, C3, C5.

use super::assert_breaks;
use super::stage::{CIVIL, Stage};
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
    assert_breaks(ahead, "C3", "n0 stamps 5@1 1 ms ahead of all clocks");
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
