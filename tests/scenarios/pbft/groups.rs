//! PBFT groups as a whole: requests, checkpoints, a silent primary, and restarts.

use super::support::*;

#[test]
fn all_members_execute_the_requests_in_the_same_order() {
    let mut c = group(4);
    request(&mut c, 1..=5);
    c.settle();
    for slot in 0..4 {
        assert_eq!(c.executed(slot), payloads(1..=5), "{slot}: {}", c.story());
    }
}

#[test]
fn a_stable_checkpoint_moves_the_window() {
    let mut c = group(4);
    request(&mut c, 1..=100);
    c.settle();
    c.pass(Span::secs(1));
    for slot in 0..4 {
        assert_eq!(c.executed(slot).len(), 100, "{slot}: {}", c.story());
        assert_eq!(c.machine(slot).machine.stable().checkpoint.index, Index::new(96));
    }
}

#[test]
fn a_silent_primary_is_replaced() {
    let mut c = group(4);
    request(&mut c, 1..=3);
    c.settle();
    c.crash(Slot::new(0), 0);
    request(&mut c, 4..=6);
    c.pass(Span::secs(5));
    for slot in 1..4 {
        assert_eq!(c.executed(slot), payloads(1..=6), "{slot}: {}", c.story());
        assert_eq!(c.machine(slot).machine.view(), View::new(1));
    }
    c.start(Slot::new(0));
    c.pass(Span::secs(3));
    assert_eq!(c.executed(0), payloads(1..=6), "{}", c.story());
}

#[test]
fn a_group_continues_after_all_members_have_restarted() {
    let mut c = group(4);
    request(&mut c, 1..=20);
    c.settle();
    (0..4).for_each(|slot| c.restart(slot));
    request(&mut c, 21..=30);
    c.pass(Span::secs(5));
    for slot in 0..4 {
        assert_eq!(c.executed(slot), payloads(1..=30), "{slot}: {}", c.story());
    }
}
