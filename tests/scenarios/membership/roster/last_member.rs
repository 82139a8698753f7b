//! A group without a free slot replaces the only member that stays.

use super::*;

/// A full group whose leader leaves. Its only staying member is a learner that has stopped, so the slots of removed members
/// are not vacated. Returns that learner's identity.
fn full_with_a_lost_last_member() -> (Group, MemberId) {
    let limits = quorate::limits::Limits { members: 4, ..BOARD };
    let (mut c, _) = founded(1, 4, wanting(3), RaftSetup { limits, ..RaftSetup::of(1) });
    for node in 2..=4 {
        c.ask(leader(&c), admit(first_of(node))).unwrap();
        c.pass(Span::millis(500));
    }
    assert_eq!((voters(&c), learners(&c)), (members(&[0, 1, 2]), members(&[3])));
    c.crash(Slot::new(3), 0);
    c.pass(Span::secs(1));
    for node in 1..=3 {
        c.ask(leader(&c), Ask::Dismiss(first_of(node))).unwrap();
        c.pass(Span::secs(2));
    }
    assert_eq!((voters(&c).len(), learners(&c)), (1, members(&[3])), "{}", c.story());
    assert_eq!(c.machine(leader(&c)).roster().members().count(), 4);
    (c, first_of(4))
}

#[test]
fn a_full_group_vacates_a_slot_for_the_replacement_of_its_last_member() {
    let (mut c, lost) = full_with_a_lost_last_member();
    let (leads, new) = (leader(&c), member_id(4, 2));
    let no_slot = Err(Refused::Unfit(Unfit::NoSeat));
    assert_eq!(c.ask(leads, Ask::Dismiss(lost)), Err(Refused::Unfit(Unfit::LastMember)));
    assert_eq!(c.ask(leads, admit(first_of(5))), no_slot);
    assert_eq!(c.ask(leads, admit(new)), no_slot, "it must name what it replaces");

    c.ask(leads, replace(new, 1)).unwrap();
    c.settle();
    assert_eq!((slot_of(&c, new), c.machine(leads).roster().members().count()), (None, 3));
    assert_eq!(c.ask(leads, admit(first_of(5))), no_slot, "the old member may still know the slot");

    c.ask(leads, replace(new, 1)).unwrap();
    c.settle();
    let slot = slot_of(&c, new).expect("the second request gets the slot");
    c.pass(Span::secs(5));
    assert_eq!((voters(&c), learners(&c)), (members(&[slot]), Members::NONE), "{}", c.story());
    assert_eq!(c.machine(slot).roster().members().count(), 1);
}

pub(super) const NO_SLOT: Result<(), Refused> = Err(Refused::Unfit(Unfit::NoSeat));

pub(super) fn with_slots(members: usize, founders: u8) -> RaftSetup {
    RaftSetup { limits: quorate::limits::Limits { members, ..BOARD }, ..RaftSetup::of(founders) }
}

pub(super) fn join(c: &mut Group, nodes: impl IntoIterator<Item = u64>) {
    for node in nodes {
        c.ask(leader(c), admit(first_of(node))).unwrap();
        c.pass(Span::millis(500));
    }
}

pub(super) fn dismiss(c: &mut Group, nodes: impl IntoIterator<Item = u64>) {
    for node in nodes {
        c.ask(leader(c), Ask::Dismiss(first_of(node))).unwrap();
        c.pass(Span::secs(2));
    }
}

/// Asserts that node 9 has no slot that the member at `stale` still counts as its last owner's.
fn assert_no_confusion(c: &mut Group, stale: u8) {
    let Some(given) = slot_of(c, first_of(9)) else { return };
    c.start(Slot::new(stale));
    let known = c.machine(stale).raft().configuration().voters();
    assert!(!known.contains(Slot::new(given)), "node 9 has slot {given}, a voter for n{stale}");
}

// Until it has committed an entry, a restarted leader has the roster of its snapshot.
#[cfg(feature = "alloc")] // Without it no log keeps so many configurations.
#[test]
fn a_restarted_leader_keeps_the_vacated_slot_for_the_replacement() {
    let limits = quorate::limits::Limits { members: 4, configurations: 64, ..BOARD };
    let (mut c, _) = founded(1, 4, wanting(3), RaftSetup { limits, ..RaftSetup::of(1) });
    join(&mut c, 2..=4);
    c.crash(Slot::new(3), 0);
    c.pass(Span::secs(1));
    dismiss(&mut c, 1..=3);
    let leads = leader(&c);
    c.ask(leads, replace(member_id(4, 2), 1)).unwrap();
    c.settle();
    assert_eq!(c.ask(leads, admit(first_of(9))), NO_SLOT);
    c.disk_is_fast(leads, false);
    c.restart(leads);
    for _ in 0..20 {
        if !c.machine(leads).raft().leads() {
            if c.pending(leads) == 0 { c.ring(leads) } else { c.persist(Slot::new(leads), 1) }
        }
    }
    assert!(c.machine(leads).raft().leads());
    let _ = c.ask(leads, admit(first_of(9)));
    c.disk_is_fast(leads, true);
    c.pass(Span::millis(500));
    assert_no_confusion(&mut c, 3);
}

#[test]
fn a_founder_that_enters_the_roster_late_does_not_release_the_vacated_slot() {
    let raft = RaftSetup { voters: Members::first(1), promotion_lag: Some(8), ..with_slots(4, 1) };
    let mut c = Group::new(4, setup(raft));
    c.pass(Span::millis(400));
    join(&mut c, 2..=4);
    assert_eq!(voters(&c), Members::first(4));
    c.crash(Slot::new(3), 0);
    c.pass(Span::secs(1));
    dismiss(&mut c, [2]);
    dismiss(&mut c, [3]);
    assert_eq!(voters(&c), members(&[0, 2, 3]));
    let _ = c.ask(leader(&c), replace(member_id(4, 2), 1));
    c.settle();
    assert_eq!(c.ask(leader(&c), admit(first_of(9))), NO_SLOT);
    let founder = Some(Slot::new(0));
    let _ = c
        .ask(leader(&c), Ask::Admit { life: first_of(1), address: at(1), founder, replaces: None });
    c.settle();
    let _ = c.ask(leader(&c), admit(first_of(9)));
    c.settle();
    assert_no_confusion(&mut c, 3);
}

/// A group with three slots whose founder leaves. Its successor has never started, and the last slot was never used.
fn with_an_absent_successor() -> Group {
    let (mut c, _) = founded(1, 3, Config::default(), with_slots(3, 1));
    c.crash(Slot::new(1), 0);
    join(&mut c, [2]);
    dismiss(&mut c, [1]);
    c
}

#[test]
fn the_last_free_slot_is_kept_for_the_replacement_of_an_absent_successor() {
    let mut c = with_an_absent_successor();
    assert_eq!(c.ask(0, admit(first_of(3))), NO_SLOT);
    c.ask(0, replace(member_id(2, 2), 1)).unwrap();
    c.pass(Span::secs(3));
    assert_eq!(voters(&c), members(&[2]));
}

#[test]
fn a_wrong_incarnation_is_told_so_while_a_slot_is_free() {
    let mut c = with_an_absent_successor();
    let known = Incarnation::new(1);
    let answers = [admit(member_id(2, 5)), replace(member_id(2, 5), 3), admit(member_id(2, 0))];
    let (other, outlived) = (Unfit::OtherLife { known }, Unfit::Outlived { by: known });
    assert_eq!(
        answers.map(|it| c.ask(0, it)),
        [other, other, outlived].map(|it| Err(Refused::Unfit(it)))
    );
}

/// A full group of five voters, in which node 5 is lost and all others leave.
fn full_with_a_lost_last_voter(rests: bool) -> Group {
    let (mut c, _) = founded(1, 5, Config::default(), RaftSetup { rests, ..with_slots(5, 1) });
    join(&mut c, 2..=5);
    c.pass(Span::secs(1));
    c.crash(Slot::new(4), 0);
    c.pass(Span::secs(1));
    dismiss(&mut c, [2, 3, 4, 1]);
    assert_eq!(voters(&c), members(&[0, 3, 4]));
    c
}

#[test]
fn a_lost_last_voter_is_replaced_across_changes_of_the_leader() {
    for rests in [false, true] {
        let (mut c, new) = (full_with_a_lost_last_voter(rests), member_id(5, 2));
        for _ in 0..2 {
            assert_eq!(c.ask(leader(&c), admit(first_of(9))), NO_SLOT);
            c.ask(leader(&c), replace(new, 1)).unwrap();
            c.settle();
            c.restart(leader(&c));
            c.pass(Span::secs(3));
        }
        c.pass(Span::secs(5));
        assert_eq!((slot_of(&c, new), voters(&c)), (Some(1), members(&[1])));
    }
}

#[test]
fn simultaneous_replacements_vacate_one_slot() {
    let mut c = full_with_a_lost_last_voter(false);
    let leads = leader(&c);
    for incarnation in [2, 2, 3] {
        c.ask(leads, replace(member_id(5, incarnation), 1)).unwrap();
    }
    c.pass(Span::secs(1));
    assert_eq!(c.machine(leads).roster().members().count(), 4);
    assert_eq!(c.ask(leads, admit(first_of(9))), NO_SLOT);
}

#[test]
fn a_replacement_that_is_lost_too_is_replaced() {
    let mut c = full_with_a_lost_last_voter(false);
    c.crash(Slot::new(1), 0);
    for incarnation in [2, 2, 3, 3] {
        c.ask(leader(&c), replace(member_id(5, incarnation), incarnation - 1)).unwrap();
        c.pass(Span::secs(2));
    }
    assert!(slot_of(&c, member_id(5, 3)).is_some());
}

#[test]
fn a_refused_replacement_changes_nothing() {
    let (mut c, _) = full_with_a_lost_last_member();
    let leads = leader(&c);
    for _ in 0..2 {
        let before = c.machine(leads).clone();
        let wrong =
            [replace(member_id(4, 0), 1), replace(member_id(4, 3), 2), replace(member_id(9, 2), 1)];
        for request in wrong {
            assert!(c.ask(leads, request).is_err());
            assert!(*c.machine(leads) == before && c.flights.is_empty());
        }
        c.ask(leads, replace(member_id(4, 2), 1)).unwrap();
        c.settle();
    }
}

#[test]
fn the_slot_is_kept_at_every_moment_of_a_restart_of_all() {
    for rests in [false, true] {
        let mut c = full_with_a_lost_last_voter(rests);
        c.ask(leader(&c), replace(member_id(5, 2), 1)).unwrap();
        c.settle();
        for millis in 0..3_000 {
            if millis == 1_000 {
                [0, 3].into_iter().for_each(|it| c.restart(it));
            }
            for slot in [0, 3] {
                assert!(c.ask(slot, admit(first_of(9))).is_err(), "{millis} {rests}");
            }
            c.pass(Span::millis(1));
        }
    }
}

/// The successor is healthy, and has only just been admitted.
#[test]
fn a_join_is_not_told_that_the_group_is_full_while_a_healthy_successor_has_not_answered_yet() {
    let (mut c, _) = founded(1, 3, Config::default(), with_slots(3, 1));
    c.ask(0, admit(first_of(2))).unwrap();
    c.settle();
    c.ask(0, Ask::Dismiss(first_of(1))).unwrap();
    c.settle();
    let early = c.ask(0, admit(first_of(3)));
    c.pass(Span::secs(2));
    c.ask(leader(&c), admit(first_of(3))).expect("the slot was free all the time");
    assert_eq!(early, Err(Refused::Changing));
}
