//! A member that has missed a step of the wall clocks becomes the leader.

use super::followers::assert_ann_holds;
use super::time::{Group, HOUR, is_granted, is_held};
use quorate::id::Slot;
use quorate::time::Span;

/// The leader first.
fn slots(group: &Group) -> [Slot; 3] {
    [0, 1, 2].map(|it| Slot::new((group.leader() + it) % 3))
}

fn set_clock(group: &mut Group, of: Slot, ahead: i64) {
    group.members.nodes[of.position()].wall_ahead_micros = Some(ahead);
}

/// Ann has a lease, and only the voter runs. It lacks an entry, so the candidate wins once it is started.
fn with_candidate_and_voter() -> (Group, Slot, Slot) {
    let mut group = Group::new([Some(0); 3]);
    assert!(is_granted(group.acquire("ann")));
    let [candidate, voter, third] = slots(&group);
    group.members.crash(voter, 0);
    assert!(is_held(group.acquire("bob")));
    group.members.crash(candidate, 0);
    group.members.crash(third, 0);
    group.members.start(voter);
    group.members.pass(Span::millis(500));
    (group, candidate, voter)
}

#[test]
fn a_voter_that_has_led_without_a_lease_tells_of_a_step() {
    let mut group = Group::new([Some(0); 3]);
    let [voter, second, third] = slots(&group);
    group.members.part(&[voter.number()], &[second.number(), third.number()]);
    group.members.pass(Span::millis(1_500));
    assert!(is_granted(group.acquire("ann")));
    group.members.crash(second, 0);
    group.members.crash(third, 0);
    group.set([Some(HOUR); 3]);
    group.members.heal();
    group.members.start(second);
    assert_ann_holds(&mut group);
}

#[test]
fn a_candidate_that_has_seen_only_the_second_of_two_steps_believes_its_voter() {
    let (mut group, candidate, voter) = with_candidate_and_voter();
    group.members.part(&[candidate.number()], &[voter.number()]);
    group.set([Some(HOUR); 3]);
    group.members.start(candidate);
    group.members.pass(Span::millis(500));
    group.set([Some(HOUR + 1_000_000); 3]);
    group.members.heal();
    assert_ann_holds(&mut group);
}

/// The leader's clock is never set, so only the followers can ask for the mark.
#[test]
fn followers_that_restart_after_only_their_clocks_were_set_end_no_lease() {
    let mut group = Group::new([Some(0); 3]);
    assert!(is_granted(group.acquire("ann")));
    let [leader, followers @ ..] = slots(&group);
    followers.into_iter().for_each(|it| set_clock(&mut group, it, HOUR));
    group.members.pass(Span::millis(200));
    assert!(is_held(group.acquire("bob")));
    for follower in followers {
        group.members.restart(follower.number());
        group.members.pass(Span::millis(200));
    }
    group.members.crash(leader, 0);
    assert_ann_holds(&mut group);
}
