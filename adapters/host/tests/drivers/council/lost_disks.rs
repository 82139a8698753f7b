//! A member that has lost its disk takes no part, and a member with a new key replaces it.

use super::{acquire, acquire_each, leases, started, view_of, vote_for};
use quorate::id::Slot;
use quorate::lease::{Response, Table};
use quorate::pbft::Phase;
use quorate::time::Span;
use quorate_host::group::council::Packet;
use quorate_host::signing::Keys;
use quorate_kit::drivers::Council;

/// Deletes what a member has stored, except its key.
fn lose_disk(council: &mut Council<Table>, slot: u8) {
    council.kill(slot);
    let data = &council.config(slot).data;
    for folder in ["log", "states"] {
        std::fs::remove_dir_all(data.join(folder)).unwrap();
    }
}

// It could contradict its forgotten votes. If all members lost their disks one after the other, the group would
// forget what it has answered.
#[test]
fn a_member_that_lost_its_disk_does_not_take_part_with_its_old_key() {
    let mut council = started();
    assert!(matches!(acquire(&mut council, 1), Response::Granted { .. }));
    lose_disk(&mut council, 3);
    for round in 0..2 {
        council.start(3);
        council.lose(|from, _, packet| {
            assert!(from != 3 || !matches!(packet, Packet::Message(..)), "{packet:?}");
            false
        });
        council.pass(Span::secs(3));
        assert!(council.member(3).has_lost_disk(), "round {round}");
        assert!(matches!(acquire(&mut council, 2 + round), Response::Granted { .. }));
        council.kill(3);
    }
    assert_eq!(leases(&mut council), 3);
}

// The others have restarted since. Their disks have the votes that were counted.
#[test]
fn restarted_members_still_know_the_votes_of_a_lost_disk() {
    let mut council = started();
    acquire_each(&mut council, 1..=6);
    lose_disk(&mut council, 1);
    for slot in [0, 2, 3] {
        council.restart(slot);
    }
    council.start(1);
    council.pass(Span::secs(1));
    assert!(council.member(1).has_lost_disk());
}

// The others had their quorums before its votes arrived, so no certificate has them.
#[test]
fn restarted_members_also_know_votes_that_were_not_counted() {
    let mut council = started();
    council.lose(|from, _, _| from == 3);
    assert!(matches!(acquire(&mut council, 1), Response::Granted { .. }));
    let vote = *council.signer(3).message(vote_for(b"late", 1, Phase::Prepare));
    (0..3).for_each(|to| council.deliver(3, to, &Packet::Message(vote, None)));
    lose_disk(&mut council, 3);
    council.heal();
    for slot in 0..3 {
        council.restart(slot);
    }
    council.start(3);
    council.pass(Span::secs(1));
    assert!(council.member(3).has_lost_disk());
}

// Only its own signature stops a member.
#[test]
fn lying_members_cannot_stop_a_new_member() {
    let mut council = started();
    council.kill(3);
    std::fs::remove_dir_all(council.config(3).data.join("log")).unwrap();
    council.start(3);
    let flights: Vec<_> = council.flights.drain(..).collect();
    let question = flights.iter().find_map(|it| match &*it.packet {
        Packet::NeedPayload(question) => Some(*question),
        _ => None,
    });
    let vote = vote_for(b"forged", 1, Phase::Prepare);
    let mut forged = *council.signer(2).message(vote);
    forged.from = Slot::new(3);
    for signed in [forged, *council.signer(2).message(vote)] {
        let former: Vec<u8> = Vec::new();
        let answer = postcard::to_stdvec(&(Some(signed), former)).unwrap();
        council.deliver(2, 3, &Packet::Payload(question.unwrap(), answer));
    }
    assert!(!council.member(3).has_lost_disk());
    council.pass(Span::secs(1));
    council.kill(0);
    assert!(
        matches!(acquire(&mut council, 1), Response::Granted { .. }),
        "the new member is needed"
    );
}

// They ignore the question whether they know the new member.
#[test]
fn a_new_member_takes_part_beside_members_of_the_first_release() {
    let mut council = started();
    council.kill(3);
    std::fs::remove_dir_all(council.config(3).data.join("log")).unwrap();
    council.start(3);
    council.lose(|_, _, packet| matches!(packet, Packet::Payload(..)));
    council.pass(Span::secs(3));
    council.kill(2);
    assert!(matches!(acquire(&mut council, 1), Response::Granted { .. }));
}

/// Gives a member an empty disk and a new key, which all files list.
fn replace(council: &mut Council<Table>, slot: u8) {
    council.kill(slot);
    let data = &council.config(slot).data;
    std::fs::remove_dir_all(data).unwrap();
    std::fs::create_dir(data).unwrap();
    let keys = Keys::load_or_create(&data.join("key")).unwrap();
    let key = keys.public().to_string();
    council.settings[usize::from(slot)].keys = Some(keys);
    for config in &mut council.configs {
        config.members[usize::from(slot)].key.clone_from(&key);
    }
}

// It was the first primary, so the others are in a later view, whose beginning its former key has signed.
#[test]
fn a_lost_member_is_replaced_and_the_others_keep_what_they_know() {
    for known in [2, 6, 9] {
        let mut council = started();
        acquire_each(&mut council, 1..known);
        council.kill(1);
        council.kill(0);
        council.start(1);
        assert!(matches!(acquire(&mut council, known), Response::Granted { .. }));
        assert!(view_of(&council, 1) > 0);
        replace(&mut council, 0);
        for slot in 1..4 {
            council.restart(slot);
        }
        council.start(0);
        council.pass(Span::secs(3));
        assert_eq!(leases(&mut council) as u64, known);
        // The new member is needed now, also to change the view.
        let primary = view_of(&council, 1) % 4;
        council.kill(if primary == 0 { 2 } else { primary as u8 });
        assert!(matches!(acquire(&mut council, known + 1), Response::Granted { .. }));
        assert_eq!(leases(&mut council) as u64, known + 1);
        assert_eq!(council.accusations, 0);
    }
}

// Its votes were signed for the former keys of the members.
#[test]
fn a_lost_disk_is_known_although_another_member_was_replaced_since_it_ran() {
    let mut council = started();
    assert!(matches!(acquire(&mut council, 1), Response::Granted { .. }));
    lose_disk(&mut council, 3);
    replace(&mut council, 2);
    for slot in 0..4 {
        council.restart(slot);
    }
    council.pass(Span::secs(1));
    assert!(council.member(3).has_lost_disk() && !council.member(2).has_lost_disk());
}

// More new members than the group tolerates liars could outvote what the others know.
#[test]
fn the_next_member_can_be_replaced_only_when_the_first_has_caught_up() {
    let mut council = started();
    acquire_each(&mut council, 1..=3);
    replace(&mut council, 3);
    for slot in [0, 1, 2, 3] {
        council.restart(slot);
    }
    assert!(matches!(acquire(&mut council, 4), Response::Granted { .. }));
    let before = council.configs.clone();
    replace(&mut council, 2);
    council.kill(1);
    let Err(error) = council.open(1) else { panic!("two members are new") };
    assert!(error.to_string().contains("replace at most 1 at a time"), "{error}");
    council.configs = before;
    council.start(1);
    acquire_each(&mut council, 5..=30);
    replace(&mut council, 2);
    for slot in [0, 1, 3, 2] {
        council.restart(slot);
    }
    assert!(matches!(acquire(&mut council, 31), Response::Granted { .. }));
    assert_eq!(leases(&mut council), 31);
}
