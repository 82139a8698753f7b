//! The members replace a primary, and keep what was prepared.

use super::{acquire, acquire_each, ask, leases, list, payload_of, started, view_of, vote_for};
use quorate::id::{Incarnation, Index, Members, Slot, View};
use quorate::lease::Response;
use quorate::membership::detector::Message as Sign;
use quorate::pbft::{Claims, Message, Phase, Prepared, Stable, ViewChange, Vote};
use quorate::time::Span;
use quorate_host::group::council::{Asked, Packet};
use quorate_host::signing::{Certificate, Proofs};

#[test]
fn a_dead_primary_is_replaced_and_catches_up_when_it_returns() {
    let mut council = started();
    assert!(matches!(acquire(&mut council, 1), Response::Granted { .. }));
    council.kill(0);
    for scope in 2..=10 {
        assert!(matches!(acquire(&mut council, scope), Response::Granted { .. }), "{scope}");
    }
    assert_eq!(view_of(&council, 1), 1);
    council.start(0);
    council.pass(Span::secs(5));
    assert_eq!(leases(&mut council), 10);
    // Two of the others are no quorum without the restarted member, so it must have caught up.
    council.kill(1);
    assert_eq!(leases(&mut council), 10);
}

// Without the failure detector, a request would be forwarded after one timeout, and the view left after
// another.
#[test]
fn the_failure_detector_replaces_a_dead_primary_before_a_request_times_out() {
    let mut council = started();
    assert!(matches!(acquire(&mut council, 1), Response::Granted { .. }));
    council.kill(0);
    let since = council.micros;
    let timeout = council.config(1).timeout;
    assert!(matches!(acquire(&mut council, 2), Response::Granted { .. }));
    assert!(council.micros - since < timeout.as_micros(), "{} us", council.micros - since);
    assert_eq!((view_of(&council, 1), council.accusations), (1, 0));
}

// A detector that learns that others doubt it waits longer. A lying member could make it wait for ever.
#[test]
fn doubts_of_a_lying_member_do_not_delay_the_replacement_of_a_dead_primary() {
    let mut council = started();
    assert!(matches!(acquire(&mut council, 1), Response::Granted { .. }));
    let incarnation = Incarnation::new(1);
    for number in 1..=20 {
        let doubts = Some(incarnation).filter(|_| number % 2 == 0);
        let ping = Packet::Sign(Sign::Ping { incarnation, number, doubts });
        (0..3).for_each(|slot| council.deliver(3, slot, &ping));
    }
    council.kill(0);
    let since = council.micros;
    let timeout = council.config(1).timeout;
    assert!(matches!(acquire(&mut council, 2), Response::Granted { .. }));
    assert!(council.micros - since < timeout.as_micros(), "{} us", council.micros - since);
}

#[test]
fn a_group_in_a_later_view_recovers_when_all_members_crash() {
    let mut council = started();
    acquire(&mut council, 1);
    council.kill(0);
    acquire_each(&mut council, 2..=3);
    assert!(view_of(&council, 1) > 0);
    (1..4).for_each(|slot| council.kill(slot));
    council.flights.clear();
    council.start_all();
    assert!(matches!(acquire(&mut council, 4), Response::Granted { .. }));
    assert_eq!(leases(&mut council), 4);
}

// A primary may begin its view in the same step in which it adopts a checkpoint. The full image of that step
// says that the view has begun, so the new-view message must be on the disk before it. Without that message
// the member could neither continue nor leave the view after a crash.
#[test]
fn a_primary_that_crashes_after_an_image_still_has_its_new_view_message() {
    let mut council = started();
    council.lose(|_, to, _| to == 1);
    acquire_each(&mut council, 1..=5);
    council.kill(0);
    // It learns of the checkpoint only from view-change messages.
    council.lose(|_, to, it| to == 1 && !matches!(it, Packet::ViewChange(_)));
    council.doomed = Some(1);
    assert_eq!(ask(&mut council, &Asked::Read(list())), None);
    assert!(!council.runs(1), "its power failed");
    council.heal();
    council.start(1);
    assert_eq!(leases(&mut council), 5);
}

// Members may drop a payload that they voted for and did not prepare. A lying member that kept the votes can
// claim it in each view change. No view may begin with a payload that no correct member has, because the
// group could not continue.
#[test]
fn no_view_begins_with_a_payload_that_no_correct_member_has() {
    let mut council = started();
    council.kill(0);
    let Message::Vote(vote) = vote_for(b"what nobody has", 1, Phase::Prepare) else { return };
    let signers: Members = [0, 2, 3].into_iter().map(Slot::new).collect();
    let mut certificate = Certificate::default();
    for signer in signers.iter() {
        let signed = council.signer(signer.number()).message(Message::Vote(vote));
        certificate.signatures.push(signed.signature).unwrap();
    }
    let Vote { view, index, value, .. } = vote;
    let mut proofs = Proofs::default();
    proofs.claims.push(certificate).unwrap();
    let checkpoint = council.pbft(1).stable().checkpoint;
    let mut claims = Claims::new();
    claims.push(Prepared { view, index, value, signers }).unwrap();
    let stable = Stable { checkpoint, signers: Members::NONE };
    let change = ViewChange { view: View::new(1), stable, claims };
    let change = (*council.signer(0).view_change(change, proofs)).clone();
    let change = Packet::ViewChange(Box::new(change));
    (1..4).for_each(|to| council.deliver(0, to, &change));
    assert!(matches!(acquire(&mut council, 1), Response::Granted { .. }));
    assert_eq!(view_of(&council, 1), 1, "the first new view works");
}

// The second of two contradicting view-change messages may be the only source of a checkpoint's proof. The
// machine moves its window to that checkpoint, so the vault must keep the proof. Otherwise the member could
// prove nothing afterwards.
#[test]
fn the_checkpoint_proof_in_a_contradicting_view_change_message_is_kept() {
    for view in [0, 1].map(View::new) {
        let mut council = started();
        council.lose(|from, to, _| to == 3 || from == 3);
        acquire_each(&mut council, 1..=4);
        let proved = council.member(1).vault().stable().cloned().unwrap();
        let checkpoint = council.config(3).machine(0).floor;
        let nothing = Stable { checkpoint, signers: Members::NONE };
        let with_proof = Proofs { stable: proved.certificate, ..Proofs::default() };
        for (stable, proofs) in [(nothing, Proofs::default()), (proved.stable, with_proof)] {
            let change = ViewChange { view, stable, claims: Claims::new() };
            let change = (*council.signer(0).view_change(change, proofs)).clone();
            council.deliver(0, 3, &Packet::ViewChange(Box::new(change)));
        }
        council.pass(Span::secs(1));
        let rests = council.pbft(3).stable();
        let proved = council.member(3).vault().stable();
        assert_eq!(rests.checkpoint.index, Index::new(4));
        assert_eq!(proved.map(|it| it.stable), Some(rests));
    }
}

#[test]
fn a_member_ignores_its_own_view_change_message_from_others() {
    let council = started();
    let checkpoint = council.config(1).machine(0).floor;
    let stable = Stable { checkpoint, signers: Members::NONE };
    let change = ViewChange { view: View::new(1), stable, claims: Claims::new() };
    let change = (*council.signer(1).view_change(change, Proofs::default())).clone();
    let change = Packet::ViewChange(Box::new(change));
    let hears = |slot| council.member(slot).sift(Slot::new(1), change.clone()).is_some();
    assert_eq!([1, 2].map(hears), [false, true]);
}

#[test]
fn a_vote_is_accepted_only_from_the_member_that_signed_it() {
    let council = started();
    let payload = payload_of(&council, 1);
    let vote = *council.signer(3).message(vote_for(&payload, 1, Phase::Prepare));
    let member = council.member(1);
    let packet = || Packet::Message(vote, None);
    assert!(member.sift(Slot::new(2), packet()).is_none());
    assert!(member.sift(Slot::new(3), packet()).is_some());
}

#[test]
fn repeated_view_changes_keep_what_was_prepared() {
    let mut council = started();
    for dead in [0, 1, 2, 3, 0, 1] {
        let scope = u64::from(dead) + council.sequence * 10;
        assert!(matches!(acquire(&mut council, scope), Response::Granted { .. }));
        council.kill(dead);
        let scope = council.sequence * 10 + 5;
        assert!(matches!(acquire(&mut council, scope), Response::Granted { .. }));
        council.start(dead);
    }
    assert_eq!(leases(&mut council), 12);
}
