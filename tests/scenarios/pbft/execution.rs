//! Execution, checkpoints and evidence in PBFT.
//!
//! The number of replies that a client needs is tested with the client. The machine has no fast path, and the
//! members of a group are fixed.

use super::support::*;
use quorate::rng::Rng;

// fabric PR#1485 and others: a request was ordered at two positions and executed twice.
#[test]
fn a_request_that_is_ordered_twice_is_executed_once() {
    let mut c = group(4);
    c.crash(Slot::new(0), 0);
    for (index, number) in [(1, 1), (2, 1), (3, 2)] {
        let value = Value { digest: payload(number), ..value(&c, index) };
        for phase in [Phase::Prepare, Phase::Commit] {
            c.lie(0, members([1, 2, 3]), vote(phase, 0, index, value));
        }
    }
    c.settle();
    for slot in 1..4 {
        assert_eq!(c.executed(slot), payloads([1, 2]), "{slot}: {}", c.story());
        assert_eq!(c.machine(slot).executed.len(), 3, "the second time counts as a no-op");
    }
}

// bcos-pbft FIB-128: values were executed in the order in which they were committed.
#[test]
fn committed_values_are_output_in_the_order_of_positions() {
    let mut c = Alone::new(4, 1);
    let value = |number| Alone::new(4, 1).value(number);
    for index in [3, 2] {
        c.votes([0, 2, 3], Phase::Commit, 0, index, value(index));
    }
    assert_eq!(c.decided(), []);
    c.votes([0, 2, 3], Phase::Commit, 0, 1, value(1));
    assert_eq!(c.decided(), [(1, value(1)), (2, value(2)), (3, value(3))]);
}

/// A member of a group of four that has committed eight positions and executed none.
fn has_decided() -> Alone {
    let mut c = Alone::new(4, 1);
    for index in 1..=8 {
        let value = c.value(index);
        c.votes([0, 2, 3], Phase::Commit, 0, index, value);
    }
    c
}

// BFT-SMaRt#73: a member whose state differed from all others never learned of it.
#[test]
fn a_member_is_told_when_f_plus_1_others_have_another_state() {
    let mut c = has_decided();
    let told = |c: &Alone| {
        let of = |it: &Output| match it {
            Output::Diverged { mine, theirs } => Some((*mine, *theirs)),
            _ => None,
        };
        c.outputs.iter().filter_map(of).collect::<Vec<_>>()
    };
    c.step(Input::Checkpointed(checkpoint(8, 1))).expect("it is due");
    c.receive(2, Message::Checkpoint(checkpoint(8, 2)));
    c.receive(3, Message::Checkpoint(checkpoint(8, 3)));
    assert_eq!(told(&c), [], "one of them may be faulty");
    c.receive(0, Message::Checkpoint(checkpoint(8, 2)));
    assert_eq!(told(&c), [(checkpoint(8, 1), checkpoint(8, 2))]);
    assert_eq!(
        c.machine.stable().checkpoint.index,
        Index::ZERO,
        "no quorum has signed either state"
    );
}

// The same, but the certificate arrives from elsewhere.
#[test]
fn a_member_is_told_when_a_certificate_proves_another_state() {
    let mut c = has_decided();
    c.step(Input::Checkpointed(checkpoint(8, 1))).expect("it is due");
    c.step(Input::Stable(stable(8, 2, [0, 2, 3]))).expect("it may come");
    assert!(c.outputs.iter().any(|it| matches!(it, Output::Diverged { .. })));
    assert_eq!(c.machine.stable().checkpoint, checkpoint(8, 2));
}

// CometBFT GHSA-g5xx-c4hv-9ccc, bcos-pbft FIB-127: a state without a certificate was accepted.
#[test]
fn a_checkpoint_needs_the_signatures_of_a_quorum() {
    let mut c = has_decided();
    for proof in [stable(8, 1, [0, 2]), stable(8, 1, [3]), stable(8, 1, [2, 3, 9])] {
        c.step(Input::Stable(proof)).expect("it may come");
    }
    for from in [2, 3] {
        c.receive(from, Message::Checkpoint(checkpoint(8, 1)));
    }
    c.pass(Span::secs(1));
    assert_eq!(c.machine.stable().checkpoint.index, Index::ZERO);
    c.step(Input::Checkpointed(checkpoint(8, 1))).expect("it is due");
    assert_eq!(c.machine.stable(), stable(8, 1, [1, 2, 3]));
}

// concord-bft PR#1489: a certificate named a member that had not signed, so the others refused it.
#[test]
fn every_signer_of_a_checkpoint_certificate_has_sent_its_checkpoint() {
    let mut c = has_decided();
    for from in [2, 3] {
        c.receive(from, Message::Checkpoint(checkpoint(8, 1)));
    }
    c.step(Input::Checkpointed(checkpoint(8, 1))).expect("it is due");
    assert_eq!(c.machine.stable(), stable(8, 1, [1, 2, 3]));
    let message = Message::Checkpoint(checkpoint(8, 1));
    assert!(c.outputs.contains(&Output::Send { to: members([0, 2, 3]), message }));
}

// concord-bft PR#927, fabric PR#1877: a member that needed entries that the others had discarded was refused
// forever.
#[test]
fn a_member_that_needs_discarded_entries_receives_the_state() {
    let mut c = group(4);
    c.part(&[3], &[0, 1, 2]);
    request(&mut c, 1..=40);
    c.settle();
    assert_eq!(c.machine(0).machine.stable().checkpoint.index, Index::new(40));
    c.heal();
    c.pass(Span::secs(3));
    assert_eq!(c.executed(3), payloads(1..=40), "{}", c.story());
    assert_eq!(c.machine(3).machine.stable().checkpoint.index, Index::new(40));
}

// A member that reports an old stable checkpoint receives the newest checkpoint's certificate.
#[test]
fn a_member_that_reports_an_old_checkpoint_receives_the_newest_certificate() {
    let mut c = has_decided();
    let proof = stable(8, 1, [0, 2, 3]);
    c.step(Input::Stable(proof)).expect("it may come");
    c.votes([0], Phase::Prepare, 0, 3, c.value(3));
    assert_eq!(c.ignored(), Some(Ignored::Stale), "positions below the checkpoint are discarded");
    let status = Status {
        view: View::ZERO,
        is_active: true,
        changes: Members::NONE,
        stable: Index::ZERO,
        committed: Index::ZERO,
        prepared: Index::ZERO,
    };
    c.receive(3, Message::Status(status));
    let answer = Output::SendStable { to: members([3]), stable: proof };
    assert!(c.outputs.contains(&answer));
    let said = c.outputs.len();
    (0..100).for_each(|_| c.receive(3, Message::Status(status)));
    assert_eq!(c.outputs.len(), said, "a repeated status is answered once per interval");
    let answers = |c: &Alone| c.outputs.iter().filter(|it| **it == answer).count();
    for (millis, expected) in [(49, 1), (1, 2)] {
        c.pass(Span::millis(millis));
        c.receive(3, Message::Status(status));
        assert_eq!(answers(&c), expected, "half of the retransmission interval");
    }
}

// The asking member may lack exactly this member's checkpoint message for its certificate.
#[test]
fn a_status_is_answered_with_this_members_own_checkpoint_only() {
    let mut c = has_decided();
    let (own, other) = (checkpoint(8, 1), checkpoint(16, 1));
    c.receive(2, Message::Checkpoint(other));
    c.step(Input::Checkpointed(own)).expect("it is durable");
    c.outputs.clear();
    let (stable, changes) = (Index::ZERO, Members::NONE);
    let status = Status {
        view: View::ZERO,
        is_active: true,
        changes,
        stable,
        committed: stable,
        prepared: stable,
    };
    c.receive(3, Message::Status(status));
    let told = |it| Output::Send { to: members([3]), message: Message::Checkpoint(it) };
    assert!(c.outputs.contains(&told(own)) && !c.outputs.contains(&told(other)), "{:?}", c.outputs);
}

// A new view may begin with an older checkpoint. The member must not forget the newer certificate.
#[test]
fn a_newer_checkpoint_certificate_is_kept_when_a_view_begins_with_an_older_one() {
    let mut c = Alone::new(4, 0);
    c.step(Input::Stable(stable(16, 1, [1, 2, 3]))).expect("it may come");
    let left = ViewChange { stable: stable(8, 1, [1, 2, 3]), ..change(1, []) };
    let changes = [1, 2, 3].map(|it| (Slot::new(it), left.clone()));
    let new_view = NewView { view: View::new(1), changes: &changes };
    c.step(Input::NewView(Verified::attest(Slot::new(1), new_view))).expect("it may begin");
    assert_eq!(c.machine.stable(), left.stable);
    c.pass(Span::secs(2));
    assert_eq!(c.machine.stable(), stable(16, 1, [1, 2, 3]));
}

#[test]
fn the_number_of_outputs_of_a_step_is_bounded_tightly() {
    let c = Alone::new(4, 0);
    let for_each = 5 * c.machine.config().slots as usize + quorate::limits::REQUESTS;
    assert_eq!(c.machine.max_outputs(), for_each + 56, "outputs that a step contains at most once");
}

// Checkpoints of different positions must not be compared.
#[test]
fn checkpoints_of_different_positions_are_not_compared() {
    let mut c = Alone::new(4, 1);
    c.step(Input::Checkpointed(checkpoint(8, 1))).expect("it is due");
    for from in [2, 3] {
        c.receive(from, Message::Checkpoint(checkpoint(16, 2)));
    }
    assert!(!c.outputs.iter().any(|it| matches!(it, Output::Diverged { .. })), "{:?}", c.outputs);
    // Checkpoint messages for the next position are kept when the window moves.
    let _ = c.step(Input::Stable(stable(8, 1, [0, 2, 3])));
    assert_eq!(c.machine.stable().checkpoint, checkpoint(8, 1));
    c.step(Input::Checkpointed(checkpoint(16, 2))).expect("it is due");
    assert_eq!(c.machine.stable(), stable(16, 2, [1, 2, 3]));
}

// CometBFT#1749: invalid evidence had correct members punished.
#[test]
fn evidence_consists_of_two_statements_that_no_correct_member_signs() {
    let value = |number| Alone::new(4, 0).value(number);
    let vote = |phase, view, index, number| Vote {
        phase,
        view: View::new(view),
        index: Index::new(index),
        value: value(number),
    };
    let by = Slot::new(3);
    let first = vote(Phase::Prepare, 1, 1, 1);
    for (second, is_sound) in [
        (vote(Phase::Prepare, 1, 1, 2), true),
        (vote(Phase::Prepare, 1, 1, 1), false),
        (vote(Phase::Commit, 1, 1, 2), false),
        (vote(Phase::Prepare, 2, 1, 2), false),
        (vote(Phase::Prepare, 1, 2, 2), false),
    ] {
        assert_eq!(Evidence::Votes { by, first, second }.is_sound(), is_sound, "{second:?}");
    }
    let first = checkpoint(8, 1);
    for (second, is_sound) in
        [(checkpoint(8, 2), true), (checkpoint(8, 1), false), (checkpoint(16, 2), false)]
    {
        assert_eq!(Evidence::Checkpoints { by, first, second }.is_sound(), is_sound);
    }
}

// A correct member may vote for different values in different views. That is not evidence.
#[test]
fn a_vote_for_another_value_in_another_view_is_no_evidence() {
    let mut c = Alone::new(4, 1);
    for view in [0, 4] {
        let value = c.value(view);
        if view > 0 {
            let changes = [0, 2, 3].map(|it| (Slot::new(it), change(view, [])));
            let new_view = NewView { view: View::new(view), changes: &changes };
            let _ = c.step(Input::NewView(Verified::attest(Slot::new(0), new_view)));
        }
        c.votes([0, 2], Phase::Prepare, view, 1, value);
        c.votes([2, 2], Phase::Commit, view, 1, value);
    }
    c.receive(2, Message::Checkpoint(checkpoint(8, 1)));
    c.receive(2, Message::Checkpoint(checkpoint(16, 2)));
    assert_eq!(c.voted().len(), 4);
    assert_eq!((c.evidence(), c.machine.accused()), (vec![], Members::NONE));
}

// tari-ootle PR#2649: a second, contradicting vote removed the first one from the count.
#[test]
fn the_first_of_two_contradicting_votes_counts_and_the_member_is_accused_once() {
    let mut c = Alone::new(4, 1);
    let (one, other) = (c.value(1), c.value(2));
    c.votes([0], Phase::Prepare, 0, 1, one);
    c.votes([3], Phase::Commit, 0, 1, one);
    (0..100).for_each(|_| c.votes([3], Phase::Commit, 0, 1, other));
    assert_eq!(c.evidence().len(), 1);
    c.votes([0, 2], Phase::Commit, 0, 1, one);
    assert_eq!(c.decided(), [(1, one)]);
}

// The first checkpoint message of a faulty member still counts, and its two states are evidence.
#[test]
fn the_first_of_two_contradicting_checkpoints_counts_and_the_member_is_accused() {
    let mut c = has_decided();
    c.receive(3, Message::Checkpoint(checkpoint(8, 1)));
    c.receive(3, Message::Checkpoint(checkpoint(8, 2)));
    let by = Slot::new(3);
    let (first, second) = (checkpoint(8, 1), checkpoint(8, 2));
    assert_eq!(c.evidence(), [Evidence::Checkpoints { by, first, second }]);
    c.receive(2, Message::Checkpoint(checkpoint(8, 2)));
    c.receive(0, Message::Checkpoint(checkpoint(8, 2)));
    assert_eq!(c.machine.stable().checkpoint.index, Index::ZERO);
}

// CometBFT GHSA-p7mv-53f2-4cwj, GHSA-hrhf-2vcr-ghch, GHSA-qr8r-m495-7hc4: messages of a peer caused a panic.
#[test]
fn random_messages_of_three_byzantine_members_cause_no_panic() {
    let mut rng = Rng::new(49);
    let numbers = [0, 1, 2, 3, 7, 8, 9, 16, 17, 24, 1 << 32, u64::MAX - 1, u64::MAX];
    let mut c = Alone::new(4, 1);
    for round in 0..20_000 {
        let mut any = || numbers[rng.below(numbers.len() as u64) as usize];
        let (view, index, other) = (View::new(any()), Index::new(any()), Index::new(any()));
        let value = Value { digest: payload(any() % 3), stamp: c.value(any() % 4).stamp };
        let state = checkpoint(any(), any() as u8);
        let signers = Members::from_bits(any() as u32);
        let proof = Stable { checkpoint: state, signers };
        let mut left = change(view.number(), []);
        left.stable = if any() % 2 == 0 { proof } else { left.stable };
        for _ in 0..any() % 4 {
            let claim = prepared(any(), any(), value, [0, 2, 3]);
            let _ = left.claims.push(claim);
        }
        let from = Slot::new(any() as u8);
        let phase = if any() % 2 == 0 { Phase::Prepare } else { Phase::Commit };
        let message = match any() % 4 {
            0 => Message::Checkpoint(state),
            1 => {
                let (is_active, changes) = (any() % 2 == 0, signers);
                Message::Status(Status {
                    view,
                    is_active,
                    changes,
                    stable: index,
                    committed: other,
                    prepared: index,
                })
            }
            _ => Message::Vote(Vote { phase, view, index, value }),
        };
        let changes = [0, 2, 3].map(|it| (Slot::new(it), left.clone()));
        let _ = match round % 6 {
            0 => c.step(Input::ViewChange { change: Verified::attest(from, &left), is_here: true }),
            1 => {
                let new_view = NewView { view, changes: &changes };
                c.step(Input::NewView(Verified::attest(c.machine.primary_of(view), new_view)))
            }
            2 if round % 60 == 2 => c.step(Input::Stable(proof)),
            _ => c.step(Input::Message { message: Verified::attest(from, message), is_here: true }),
        };
        if round % 7 == 0 {
            c.pass(Span::millis(40));
        }
        c.outputs.clear();
        c.events.clear();
        if round % 500 == 499 {
            c = Alone::new(4, (round / 500 % 4) as u8);
        }
    }
}

#[test]
fn the_newest_checkpoint_message_of_a_member_counts_in_any_order() {
    let mut c = Alone::new(4, 1);
    for (from, index) in [(2, 16), (2, 8), (0, 16), (3, 16)] {
        c.receive(from, Message::Checkpoint(checkpoint(index, 1)));
    }
    c.pass(Span::secs(1));
    assert_eq!(c.machine.stable(), stable(16, 1, [0, 2, 3]));
}
