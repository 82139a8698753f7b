//! A group with few slots besides those of its founders shrinks to one member, which may lose its disk.

use super::last_member::{NO_SLOT, dismiss, join, with_slots};
use super::*;

/// A full group of voters, in which node n has slot n - 1.
fn full(founders: u8, slots: u8) -> Group {
    let (mut c, _) =
        founded(founders, slots, Config::default(), with_slots(slots.into(), founders));
    join(&mut c, u64::from(founders) + 1..=slots.into());
    assert_eq!(voters(&c), Members::first(slots.into()));
    c
}

fn ask_to_dismiss(c: &mut Group, node: u64) -> Result<(), Refused> {
    c.ask(leader(c), Ask::Dismiss(first_of(node)))
}

/// Asserts that the group gets rid of the lost node in the last slot, by its dismissal or its replacement.
fn assert_escapes(c: &mut Group, node: u8) {
    c.pass(Span::secs(2));
    let _ = ask_to_dismiss(c, node.into());
    for _ in 0..3 {
        c.pass(Span::secs(2));
        let _ = c.ask(leader(c), replace(member_id(node.into(), 2), 1));
    }
    assert_eq!(slot_of(c, first_of(node.into())), None, "voters: {:?}", voters(c));
}

#[test]
fn the_group_is_not_left_to_a_lost_member_that_no_slot_can_replace() {
    for founders in [2, 3] {
        let mut c = full(founders, 4);
        c.crash(Slot::new(3), 0);
        c.pass(Span::secs(1));
        dismiss(&mut c, [1, 2]);
        let answer = ask_to_dismiss(&mut c, 3);
        assert_escapes(&mut c, 4);
        assert_eq!(answer, NO_SLOT);
    }
}

#[test]
fn the_last_member_may_be_lost_right_after_the_dismissals() {
    for are_applied in [false, true] {
        let mut c = full(3, 4);
        let answers = [1, 2, 3].map(|node| {
            let answer = ask_to_dismiss(&mut c, node);
            if are_applied {
                c.settle();
            }
            answer
        });
        c.crash(Slot::new(3), 0);
        assert_escapes(&mut c, 4);
        assert_eq!(answers, [Ok(()), Ok(()), Err(Refused::Changing)]);
    }
}

#[test]
fn the_only_voter_does_not_leave_the_group_to_a_lost_learner() {
    let (mut c, _) = founded(1, 2, wanting(1), with_slots(2, 1));
    join(&mut c, [2]);
    c.crash(Slot::new(1), 0);
    c.pass(Span::secs(1));
    let answer = ask_to_dismiss(&mut c, 1);
    assert_escapes(&mut c, 2);
    assert_eq!(answer, NO_SLOT);
}

#[test]
fn a_healthy_group_still_shrinks_to_one_member() {
    for (founders, wanted) in [(4, 4), (3, 4), (1, 1)] {
        let (mut c, _) = founded(founders, 4, wanting(wanted), with_slots(4, founders));
        join(&mut c, u64::from(founders) + 1..=4);
        dismiss(&mut c, 1..=3);
        assert_eq!((voters(&c), learners(&c)), (members(&[3]), Members::NONE));
    }
}

/// The member that leaves cannot be removed before the lost one is.
#[test]
fn a_silent_member_is_dismissed_while_another_one_waits_to_leave() {
    let mut c = full(3, 3);
    let (stays, leaves) = (leader(&c), follower(&c));
    let lost = 3 - stays - leaves;
    c.crash(Slot::new(lost), 0);
    c.pass(Span::secs(1));
    dismiss(&mut c, [leaves, lost].map(|slot| u64::from(slot) + 1));
    assert_eq!(voters(&c), members(&[stays]));
}

#[test]
fn a_group_whose_slots_all_belong_to_founders_says_that_no_node_can_join() {
    let mut c = full(3, 3);
    dismiss(&mut c, [3]);
    let refused = c.ask(leader(&c), admit(first_of(4))).unwrap_err();
    assert!(refused.to_string().contains("recover"), "{refused}");
}

/// The voter that leaves waits for the spare for as long as that answers.
#[test]
fn a_spare_that_answers_but_never_catches_up_can_be_dismissed() {
    let (mut c, leads) = founded(2, 3, wanting(2), with_slots(4, 2));
    join(&mut c, [3]);
    c.disk_is_fast(2, false);
    (1..12).for_each(|client| submit(&mut c, leads, &[open(client)]));
    dismiss(&mut c, [2 - u64::from(leads)]);
    assert_eq!((voters(&c), learners(&c)), (members(&[0, 1]), members(&[2])));
    dismiss(&mut c, [3]);
    assert_eq!((voters(&c), learners(&c)), (members(&[leads]), Members::NONE));
}

/// Only the slot of the one that is no founder can serve to replace the other.
#[test]
fn of_two_lost_last_members_the_founder_is_not_dismissed_first() {
    let (mut c, _) = founded(3, 4, wanting(3), with_slots(4, 3));
    join(&mut c, [4]);
    [2, 3].into_iter().for_each(|it| c.crash(Slot::new(it), 0));
    c.pass(Span::secs(1));
    dismiss(&mut c, [1, 2]);
    let answer = ask_to_dismiss(&mut c, 3);
    let _ = ask_to_dismiss(&mut c, 4);
    for node in [3, 3, 4, 4] {
        c.pass(Span::secs(2));
        let _ = c.ask(leader(&c), replace(member_id(node, 2), 1));
    }
    let replaced = [3, 4].map(|node| slot_of(&c, member_id(node, 2)));
    assert_eq!((replaced, answer), ([Some(3), None], NO_SLOT));
}
