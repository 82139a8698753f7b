//! What a member recovers from its disk, and the states that it fetches.

use super::{acquire, acquire_each, ask, lease_of, leases, reached, started};
use quorate::id::Index;
use quorate::lease::{Response, Table};
use quorate::pbft::{Checkpoint, Message, Prepared, Write};
use quorate::time::Span;
use quorate_host::group::council::{Answered, Asked, Packet};
use quorate_host::service::lease::{Answer, Query};
use quorate_host::signing::state_digest;
use quorate_host::storage::council::Task;
use quorate_kit::drivers::{Council, Flight, carrying};

#[test]
fn nothing_is_lost_when_all_members_crash_repeatedly() {
    let mut council = started();
    for round in 0..2 {
        for scope in 1..=3 {
            assert!(matches!(acquire(&mut council, round * 100 + scope), Response::Granted { .. }));
        }
        council.kill_all();
        council.flights.clear();
        council.start_all();
        assert_eq!(leases(&mut council), 3 * (round as usize + 1));
    }
    assert_eq!(council.accusations, 0);
}

const fn prepared(write: Write) -> Option<Prepared> {
    if let Write::Prepared(it) = write { Some(it) } else { None }
}

// A full image contains the state at the end of the step. A prepared value in it may depend on this member's
// own vote, which is signed later in the step. The image must contain that signature too. Otherwise the
// member could never send a valid view-change message after a crash.
#[test]
fn a_full_image_contains_the_certificate_of_a_value_prepared_in_the_same_step() {
    let mut council = started();
    let mut late = Vec::new();
    for scope in 1..=5 {
        let request = council.request(&lease_of(scope));
        [0, 2, 3].into_iter().for_each(|slot| council.deliver(slot, slot, &carrying(&request)));
        while let Some(flight) = council.flights.pop_front() {
            if flight.to == 1 {
                late.push(flight);
            } else {
                council.deliver(flight.from, flight.to, &flight.packet);
            }
        }
    }
    let is_last = |it: &Flight| {
        let Packet::Message(it, _) = &*it.packet else { return false };
        matches!(it.what, Message::Vote(it) if it.index == Index::new(5))
    };
    let (last, first): (Vec<_>, Vec<_>) = late.into_iter().partition(is_last);
    council.slow = Some(1);
    first.iter().for_each(|it| council.deliver(it.from, 1, &it.packet));
    let wrote = |council: &mut Council<Table>| {
        let done = council.unreported.pop_front().unwrap();
        council.report(1, done);
    };
    while council.pbft(1).committed() < Index::new(3) {
        wrote(&mut council);
    }
    last.iter().for_each(|it| council.deliver(it.from, 1, &it.packet));
    wrote(&mut council);
    assert_eq!(council.pbft(1).committed(), Index::new(4));
    assert_eq!(council.pbft(1).stable().checkpoint.index, Index::ZERO);
    council.doomed = Some(1);
    wrote(&mut council);
    assert!(!council.runs(1), "its power failed");

    council.slow = None;
    council.kill(0);
    council.flights.clear();
    council.start(1);
    let member = council.member(1);
    let claims: Vec<_> = member.council().pbft().image().filter_map(prepared).collect();
    assert_ne!(claims.len(), 0);
    assert!(claims.iter().all(|it| member.vault().certificate(it).is_some()), "{claims:?}");
    assert!(matches!(acquire(&mut council, 6), Response::Granted { .. }));
    assert_eq!(leases(&mut council), 6);
}

// Positions that do not fit into a smaller window would be forgotten, with results that clients have
// received.
#[test]
fn a_window_smaller_than_what_is_in_the_log_is_refused() {
    let mut council = started();
    council.lose(|_, _, packet| {
        let Packet::Message(signed, _) = packet else { return false };
        matches!(signed.what, Message::Checkpoint(_))
    });
    acquire_each(&mut council, 1..=6);
    council.kill(1);
    let window = std::mem::replace(&mut council.configs[1].window, 4);
    let Err(error) = council.open(1) else { panic!("it would forget two positions") };
    assert!(error.to_string().starts_with("the window is smaller"), "{error}");
    council.configs[1].window = window;
    council.start(1);
    assert_eq!(leases(&mut council), 6);
}

// A member that lacks the state of the stable checkpoint can continue only with that state. The others may
// need that member for the next checkpoint.
#[test]
fn the_state_of_the_stable_checkpoint_is_available_after_restarts() {
    let mut council = started();
    council.kill(3);
    council.lose(|_, _, packet| {
        let Packet::Message(signed, _) = packet else { return false };
        matches!(signed.what, Message::Checkpoint(it) if it.index > Index::new(4))
    });
    acquire_each(&mut council, 1..=12);
    assert!((0..3).all(|slot| reached(&council, slot) == (Index::new(4), Index::new(12))));
    (0..3).for_each(|slot| council.kill(slot));
    council.flights.clear();
    council.heal();
    for slot in [0, 1, 3] {
        council.start(slot);
    }
    assert!(matches!(acquire(&mut council, 13), Response::Granted { .. }));
    council.pass(Span::secs(2));
    assert_eq!(leases(&mut council), 13);
    assert!(reached(&council, 3).1 >= Index::new(13));
}

/// The position of the state of which a packet has bytes. Those of a chunk follow the length of the state.
fn state_in(packet: &Packet) -> Option<Index> {
    match packet {
        Packet::State(it, _) => Some(it.index),
        Packet::Payload(name, bytes) if bytes.len() > 8 => {
            let index = name.bytes().strip_prefix(b"statebyt")?.first_chunk()?;
            Some(Index::new(u64::from_le_bytes(*index)))
        }
        _ => None,
    }
}

/// The last member is fetching the state at 8, and has received nothing when the checkpoint at 16 becomes
/// stable.
fn fetching_for_long() -> Council<Table> {
    let mut council = started();
    council.kill(3);
    acquire_each(&mut council, 1..=8);
    council.start(3);
    council.lose(|_, _, packet| state_in(packet).is_some());
    council.pass(Span::secs(2));
    assert_eq!(reached(&council, 3), (Index::new(8), Index::ZERO));
    acquire_each(&mut council, 9..=17);
    assert_eq!(reached(&council, 3), (Index::new(16), Index::ZERO));
    council
}

// Under load, the next checkpoint may become stable before a large state has arrived.
#[test]
fn a_state_that_arrives_after_the_next_checkpoint_is_still_used() {
    let mut council = fetching_for_long();
    // Only the state at 8 arrives.
    council.lose(|_, _, packet| state_in(packet).is_some_and(|it| it > Index::new(8)));
    council.pass(Span::secs(10));
    assert_eq!(reached(&council, 3), (Index::new(16), Index::new(17)));
}

// The others have restarted since, and have only the newest state.
#[test]
fn a_member_fetches_a_newer_state_if_no_other_member_has_the_old_one() {
    let mut council = fetching_for_long();
    for slot in 0..3 {
        council.restart(slot);
    }
    council.heal();
    council.pass(Span::secs(10));
    assert_eq!(reached(&council, 3), (Index::new(16), Index::new(17)));
}

// A restarted table has forgotten earlier events, each member from another checkpoint on.
#[test]
fn members_that_restarted_at_different_checkpoints_answer_a_watch_alike() {
    let mut council = started();
    for slot in 1..4 {
        (1..=5).for_each(|nth| _ = acquire(&mut council, 10 * u64::from(slot) + nth));
        council.restart(slot);
    }
    let asked = Asked::Read(Query::Watch { after: Index::ZERO });
    let answer = ask(&mut council, &asked);
    assert!(matches!(answer, Some(Answered::Read(Answer::Forgotten(_)))), "{answer:?}");
}

#[test]
fn a_wrong_state_on_the_disk_is_not_used_after_a_restart() {
    let mut council = started();
    acquire_each(&mut council, 1..=5);
    let stable = council.pbft(1).stable().checkpoint;
    assert_eq!(stable.index, Index::new(4));
    council.kill(1);
    for nonce in 0..4 {
        let (_, mut store) = council.open(1).unwrap();
        let bytes = vec![nonce; 100];
        let checkpoint = Checkpoint { state: state_digest(&bytes), ..stable };
        store.perform([Task::State { checkpoint, bytes, from: stable.index }]).unwrap();
    }
    council.start(1);
    council.kill(2);
    assert!(matches!(acquire(&mut council, 6), Response::Granted { .. }));
    assert_eq!(leases(&mut council), 6);
}
