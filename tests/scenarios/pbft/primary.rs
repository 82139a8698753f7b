//! What a faulty primary can and cannot do to the others.

use super::support::*;
use quorate::limits::Limit;

/// A member of a group of four that has left for this view, either as its primary or to follow it.
fn left_for(me: u8, view: u64) -> Alone {
    let mut c = Alone::new(4, me);
    for from in [2, 3] {
        let change = change(view, []);
        let _ = c.step(Input::ViewChange {
            change: Verified::attest(Slot::new(from), &change),
            is_here: true,
        });
    }
    assert_eq!(c.machine.view(), View::new(view));
    c
}

/// Delivers the new-view message of this view's primary.
fn new_view(c: &mut Alone, view: u64, changes: &[(Slot, ViewChange)]) {
    let view = View::new(view);
    let from = c.machine.primary_of(view);
    let _ = c.step(Input::NewView(Verified::attest(from, NewView { view, changes })));
}

/// Delivers a new-view message without any prepared value.
fn new_empty_view(c: &mut Alone, view: u64) {
    let changes = [1, 2, 3].map(|it| (Slot::new(it), change(view, [])));
    new_view(c, view, &changes);
    assert!(c.machine.is_active());
}

// commonware monorepo#2075, tempo#1579: a leader that proposed two values made the voters panic.
#[test]
fn a_primary_that_proposes_two_values_is_accused_and_replaced() {
    let mut c = Alone::new(4, 1);
    let (one, other) = (c.value(1), c.value(2));
    c.votes([0], Phase::Prepare, 0, 1, one);
    c.votes([0], Phase::Prepare, 0, 1, other);
    let vote =
        |value| Vote { phase: Phase::Prepare, view: View::ZERO, index: Index::new(1), value };
    let proof = Evidence::Votes { by: Slot::new(0), first: vote(one), second: vote(other) };
    assert_eq!(c.evidence(), [proof]);
    assert!(proof.is_sound());
    assert_eq!((c.machine.view(), c.machine.is_active()), (View::new(1), false));
    assert!(c.voted().iter().all(|it| it.value == one), "the first proposal counts");
}

// ava-labs/Simplex#37: a member that had received the losing value never recovered.
#[test]
fn a_member_that_received_the_losing_proposal_executes_the_winning_one() {
    let mut c = group(4);
    c.crash(Slot::new(0), 0);
    let (winning, losing) = (value(&c, 1), value(&c, 2));
    for phase in [Phase::Prepare, Phase::Commit] {
        c.lie(0, members([1, 2]), vote(phase, 0, 1, winning));
    }
    c.lie(0, members([3]), vote(Phase::Prepare, 0, 1, losing));
    c.settle();
    assert_eq!(c.executed(1), payloads([1]), "{}", c.story());
    assert_eq!(c.executed(3), [], "{}", c.story());
    request(&mut c, [3]);
    c.pass(Span::secs(20));
    for slot in 1..4 {
        assert_eq!(c.executed(slot), payloads([1, 3]), "{slot}: {}", c.story());
    }
}

// The same without a new view: commit votes of a quorum are enough, whatever was proposed here.
#[test]
fn commit_votes_of_a_quorum_commit_a_value_whatever_was_proposed_here() {
    let mut c = Alone::new(4, 1);
    let (winning, losing) = (c.value(1), c.value(2));
    c.votes([0], Phase::Prepare, 0, 1, losing);
    c.votes([2, 3, 0], Phase::Commit, 0, 1, winning);
    assert_eq!(c.decided(), [(1, winning)]);
}

// sawtooth-pbft, raijin#8, dedis/cothority#2080 (a real fork): the view change lost prepared values.
#[test]
fn a_value_that_one_member_has_committed_survives_the_view_change() {
    let mut c = group(4);
    // Only the primary has these requests, so no later primary would propose them on its own.
    for number in [1, 2] {
        c.ask(0, Ask::Request(payload(number))).expect("there is room");
    }
    let is_sure = |what: &What| {
        matches!(what, What::Message(Message::Vote(Vote { phase: Phase::Commit, .. }), _))
    };
    while !c.flights.is_empty() {
        c.deliver_at(0);
        // Only member 1 receives the commit votes of the others.
        c.flights.retain(|it| it.to == Slot::new(1) || !is_sure(&it.packet.what));
    }
    assert_eq!((c.executed(1), c.executed(2)), (payloads([1, 2]), vec![]), "{}", c.story());
    c.crash(Slot::new(0), 0);
    c.crash(Slot::new(1), 0);
    for slot in [2, 3] {
        c.ask(slot, Ask::Suspect(Slot::new(0))).expect("a suspicion is accepted");
    }
    c.start(Slot::new(0));
    request(&mut c, [9]);
    c.pass(Span::secs(10));
    for slot in [0, 2, 3] {
        assert_eq!(c.executed(slot), payloads([1, 2, 9]), "{slot}: {}", c.story());
    }
}

// bcos-pbft FIB-124: the proposals in a new-view message were accepted unchecked. Here each member derives
// them from the view changes.
#[test]
fn a_new_view_begins_with_the_newest_prepared_value_of_each_position() {
    let mut c = left_for(0, 3);
    let (old, new) = (c.value(1), c.value(2));
    let changes = [
        (Slot::new(1), change(3, [prepared(0, 1, old, [0, 1, 2]), prepared(0, 3, old, [0, 1, 2])])),
        (Slot::new(2), change(3, [prepared(2, 1, new, [1, 2, 3])])),
        (Slot::new(3), change(3, [prepared(1, 1, old, [0, 1, 2])])),
    ];
    new_view(&mut c, 3, &changes);
    let _ = c.step(Input::Available(new.digest));
    let _ = c.step(Input::Available(old.digest));
    let voted: Vec<Value> = c.voted().iter().map(|it| it.value).collect();
    assert_eq!(voted, [new, Value::NULL, old]);
}

// bcos-pbft FIB-124; sawtooth-pbft: the new primary replaced a prepared value.
#[test]
fn a_primary_cannot_replace_the_values_with_which_its_view_begins() {
    let mut c = left_for(0, 1);
    let (true_one, other) = (c.value(1), c.value(2));
    let changes = [
        (Slot::new(1), change(1, [])),
        (Slot::new(2), change(1, [prepared(0, 1, true_one, [0, 2, 3])])),
        (Slot::new(3), change(1, [])),
    ];
    new_view(&mut c, 1, &changes);
    c.votes([1, 2, 3], Phase::Prepare, 1, 1, other);
    assert_eq!(c.voted(), [], "even votes of a quorum do not prepare it");
    let _ = c.step(Input::Available(true_one.digest));
    assert_eq!(c.voted().iter().map(|it| it.value).collect::<Vec<_>>(), [true_one]);
}

// concord-bft#50: because of one forged certificate, the primary ignored the valid ones.
#[test]
fn a_forged_certificate_makes_a_new_view_message_invalid() {
    let mut c = left_for(0, 3);
    let (true_one, forged) = (c.value(1), c.value(2));
    let claim = prepared(0, 1, true_one, [0, 1, 2]);
    for signers in [members([]), members([3]), members([2, 3]), members([3, 8, 9])] {
        let lie = Prepared { signers, ..prepared(2, 1, forged, []) };
        let changes = [(1, claim), (2, claim), (3, lie)];
        let changes = changes.map(|(it, claim)| (Slot::new(it), change(3, [claim])));
        new_view(&mut c, 3, &changes);
        assert_eq!(c.ignored(), Some(Ignored::Malformed));
        let alone = Verified::attest(Slot::new(3), &changes[2].1);
        let mut d = left_for(1, 1);
        let _ = d.step(Input::ViewChange { change: alone, is_here: true });
        assert_eq!(d.ignored(), Some(Ignored::Malformed));
    }
    assert!(!c.machine.is_active());
}

// A valid certificate for view 0 must not be accepted as one for a later view.
#[test]
fn a_certificate_is_valid_only_for_the_view_of_its_votes() {
    let mut c = group(4);
    request(&mut c, [1]);
    c.settle();
    let book = c.setup.book.clone();
    let value = c.machine(1).executed[0];
    let of_view = |view| change(5, [prepared(view, 1, value, [0, 1, 2])]);
    assert!(book.bears_out_all(&of_view(0)));
    assert!(!book.bears_out_all(&of_view(4)));
}

// bft-smart PR#121: messages of different views were combined so that the new leader could propose anything.
#[test]
fn a_new_view_needs_a_quorum_of_view_changes_for_it_and_its_own_primary() {
    let mut c = left_for(0, 2);
    let of = |views: [u64; 3]| {
        let all = [1, 2, 3].into_iter().zip(views);
        all.map(|(it, view)| (Slot::new(it), change(view, []))).collect::<Vec<_>>()
    };
    for views in [[1, 2, 2], [2, 2, 3], [1, 1, 1]] {
        new_view(&mut c, 2, &of(views));
        assert_eq!(c.ignored(), Some(Ignored::Malformed), "{views:?}");
    }
    new_view(&mut c, 2, &of([2, 2, 2])[..2]);
    assert_eq!(c.ignored(), Some(Ignored::Malformed), "two of four members");
    let changes = of([2, 2, 2]);
    let by_another = NewView { view: View::new(2), changes: &changes };
    let _ = c.step(Input::NewView(Verified::attest(Slot::new(3), by_another)));
    assert_eq!(c.ignored(), Some(Ignored::Stranger));
    assert!(!c.machine.is_active());
    new_view(&mut c, 2, &changes);
    assert!(c.machine.is_active());
}

// Aardvark: a timer that measures only progress does not detect a primary that ignores one client.
#[test]
fn a_primary_that_ignores_one_client_is_replaced() {
    let mut c = group(4);
    c.setup.proposes = false;
    c.crash(Slot::new(0), 0);
    (1..4).for_each(|slot| c.ask(slot, Ask::Request(payload(99))).expect("there is room"));
    for index in 1..=11 {
        let value = value(&c, index);
        for phase in [Phase::Prepare, Phase::Commit] {
            c.lie(0, members([1, 2, 3]), vote(phase, 0, index, value));
        }
        c.pass(Span::millis(250));
    }
    assert!(c.machine(1).machine.view() > View::ZERO, "{}", c.story());
    c.pass(Span::secs(5));
    assert!(c.executed(1).contains(&payload(99)), "{}", c.story());
}

// Castro and Liskov: a faulty primary could exhaust the range of positions by proposing at a very high one.
#[test]
fn a_proposal_above_a_skipped_position_gets_no_vote() {
    let mut c = Alone::new(4, 1);
    let value = c.value(1);
    c.votes([0], Phase::Prepare, 0, 16, value);
    c.votes([0], Phase::Prepare, 0, 2, value);
    assert_eq!(c.voted(), []);
    let before = c.machine.clone();
    for index in [17, 1_000, u64::MAX] {
        c.votes([0, 2, 3], Phase::Prepare, 0, index, value);
        assert_eq!(c.ignored(), Some(Ignored::NoRoom));
    }
    assert_eq!(c.machine, before, "proposals above the window are not stored");
}

// The window limits a correct primary as well, and its host receives an error.
#[test]
fn a_primary_cannot_propose_beyond_the_window() {
    let mut c = Alone::new(4, 0);
    for number in 1..=16 {
        c.step(Input::Propose(c.value(number))).expect("it is within");
    }
    let refused = c.step(Input::Propose(c.value(17)));
    assert_eq!(refused, Err(Refused::Full(quorate::limits::Limit::Slots)));
}

// hyperledger/fabric#1119: a proposal that arrived before the checkpoint that makes room for it was lost.
#[test]
fn a_proposal_that_arrived_before_its_window_is_sent_again() {
    let mut c = group(4);
    request(&mut c, 1..=7);
    c.settle();
    c.part(&[3], &[0, 1, 2]);
    request(&mut c, 8..=24);
    c.settle();
    c.heal();
    let views: Vec<_> = (0..4).map(|slot| c.machine(slot).machine.view()).collect();
    c.pass(Span::millis(900));
    assert_eq!(c.executed(3), payloads(1..=24), "{}", c.story());
    assert_eq!(views, [View::ZERO; 4], "no member has left the view");
}

// If members voted for a payload that no member has, the group could commit a value and never execute it.
#[test]
fn a_member_votes_only_for_a_payload_that_it_has() {
    let mut c = Alone::new(4, 1);
    let value = c.value(1);
    let vote = Vote { phase: Phase::Prepare, view: View::ZERO, index: Index::new(1), value };
    let proposal = Verified::attest(Slot::new(0), Message::Vote(vote));
    let _ = c.step(Input::Message { message: proposal, is_here: false });
    assert_eq!(c.voted(), []);
    let wanted =
        |c: &Alone| c.outputs.iter().filter(|it| matches!(it, Output::Want { .. })).count();
    assert_eq!(wanted(&c), 1, "it requests the payload");
    c.pass(Span::millis(500));
    assert!(wanted(&c) > 1, "it repeats the request, because the answer may be lost");
    let _ = c.step(Input::Available(value.digest));
    assert_eq!(c.voted(), [vote]);
}

// sawtooth-pbft and others: a gap was left open, or filled with a value that had the digest of a real
// payload.
#[test]
fn a_no_op_is_accepted_only_where_a_new_view_has_a_gap() {
    let mut c = Alone::new(4, 1);
    let dressed = Value { stamp: c.value(1).stamp, ..Value::NULL };
    for nothing in [Value::NULL, dressed] {
        c.votes([0, 2, 3], Phase::Prepare, 0, 1, nothing);
        c.votes([0, 2, 3], Phase::Commit, 0, 1, nothing);
        assert_eq!(c.ignored(), Some(Ignored::Malformed));
        let mut primary = Alone::new(4, 0);
        assert_eq!(primary.step(Input::Propose(nothing)), Err(Refused::Meaningless));
    }
    assert_eq!((c.voted(), c.decided()), (vec![], vec![]));
}

// All members execute a gap below a prepared value as a no-op.
#[test]
fn a_gap_in_a_new_view_is_committed_as_a_no_op() {
    let mut c = left_for(0, 1);
    let value = c.value(1);
    let changes =
        [1, 2, 3].map(|it| (Slot::new(it), change(1, [prepared(0, 2, value, [0, 2, 3])])));
    new_view(&mut c, 1, &changes);
    let _ = c.step(Input::Available(value.digest));
    for (index, value) in [(1, Value::NULL), (2, value)] {
        c.votes([1, 2, 3], Phase::Prepare, 1, index, value);
        c.votes([1, 2, 3], Phase::Commit, 1, index, value);
    }
    assert_eq!(c.decided(), [(1, Value::NULL), (2, value)]);
}

// A faulty primary could otherwise choose the time at which commands take effect.
#[test]
fn a_proposal_with_an_implausible_timestamp_gets_no_vote() {
    let fresh = || Alone::new(4, 1);
    let now = fresh().value(0).stamp;
    for (millis, is_allowed) in [(0, true), (250, true), (252, false), (1 << 40, false)] {
        let mut c = fresh();
        let value = Value { digest: payload(1), stamp: Stamp::at_millis(TODAY + millis).plus(1) };
        c.votes([0], Phase::Prepare, 0, 1, value);
        assert_eq!(!c.voted().is_empty(), is_allowed, "{millis} ms ahead");
        let _ = c.step(Input::Tick);
        let told = |it: &&Event| matches!(it, Event::StampTooEarly { .. });
        let expected = usize::from(!is_allowed);
        assert_eq!(
            c.events.iter().filter(told).count(),
            expected,
            "{millis} ms ahead, reported once"
        );
    }
    for (millis, is_allowed) in [(1_000, true), (1_240, true), (1_300, false)] {
        let mut c = fresh();
        let value = Value { digest: payload(1), stamp: Stamp::at_millis(TODAY - millis) };
        c.votes([0], Phase::Prepare, 0, 1, value);
        assert_eq!(!c.voted().is_empty(), is_allowed, "{millis} ms behind");
    }
    let mut c = fresh();
    for (index, stamp) in [(1, now.plus(5)), (2, now.plus(5))] {
        c.votes([0], Phase::Prepare, 0, index, Value { digest: payload(index), stamp });
    }
    assert_eq!(c.voted().len(), 1, "a timestamp must be later than the one before");
}

// A member without a clock cannot check a timestamp. If such members accepted any, one proposal could raise
// the group's time to its maximum.
#[test]
fn a_member_without_a_clock_votes_after_f_plus_1_others() {
    let mut c = Alone::new(7, 1);
    c.has_clock = false;
    let last = Value { digest: payload(1), stamp: Stamp::MAX };
    c.votes([0, 2], Phase::Prepare, 0, 1, last);
    assert_eq!(c.voted(), [], "both may be faulty");
    c.votes([3], Phase::Prepare, 0, 1, last);
    assert_eq!(c.voted().len(), 1);
}

// A timestamp that was never committed must not prevent votes for the next primary's values.
#[test]
fn a_timestamp_that_was_never_committed_does_not_bind_the_next_view() {
    let mut c = Alone::new(4, 0);
    let mut d = Alone::new(4, 2);
    let ahead = Value { digest: payload(1), stamp: Stamp::at_millis(TODAY + 200) };
    d.votes([0], Phase::Prepare, 0, 1, ahead);
    assert_eq!(d.voted().len(), 1);
    for c in [&mut c, &mut d] {
        new_empty_view(c, 1);
        let value = c.value(2);
        c.votes([1], Phase::Prepare, 1, 1, value);
        assert_eq!(c.voted().last().map(|it| it.value), Some(value));
    }
}

// The new primary must use later timestamps than those of the values with which its view begins.
#[test]
fn a_primary_uses_later_timestamps_than_the_values_of_its_new_view() {
    let mut c = Alone::new(4, 1);
    let ahead = Value { digest: payload(1), stamp: Stamp::at_millis(TODAY + 200) };
    for from in [0, 2, 3] {
        let claim = prepared(0, 1, ahead, [0, 2, 3]);
        let _ = c.step(Input::ViewChange {
            change: Verified::attest(Slot::new(from), &change(1, [claim])),
            is_here: true,
        });
    }
    assert!(c.machine.leads());
    assert_eq!(c.step(Input::Propose(c.value(2))), Err(Refused::Meaningless));
    let above = Value { digest: payload(2), stamp: ahead.stamp.plus(1) };
    assert_eq!(c.step(Input::Propose(above)), Ok(()));
}

// bcos-pbft FIB-129, FIB-131: invalid proposals had effects before they were refused.
#[test]
fn many_invalid_proposals_change_nothing() {
    let mut c = Alone::new(4, 1);
    c.votes([0], Phase::Prepare, 0, 1, c.value(1));
    let before = c.machine.clone();
    for round in 0..1_000 {
        let value = c.value(round);
        c.votes([0], Phase::Prepare, 0, 1, before_value(&c));
        c.votes([0], Phase::Prepare, 0, 2, Value::NULL);
        c.votes([0], Phase::Prepare, 0, 0, value);
        c.votes([0], Phase::Prepare, 0, 17 + round, value);
        c.votes([0], Phase::Prepare, 1 + round, 2, value);
    }
    assert_eq!(c.machine, before);
}

/// The value that this member voted for first.
fn before_value(c: &Alone) -> Value {
    c.voted()[0].value
}

// Aardvark (Clement et al. 2009): a primary that stays just below the timeout makes the whole group slow. The
// simulator's test `a_slow_primary_slows_its_turn_only` measures what that costs if each primary leads for
// one turn.
#[test]
fn a_primary_leads_for_one_turn_once_it_commits_and_without_limit_while_idle() {
    let mut c = Alone::new(4, 2);
    c.pass(Span::secs(600));
    assert_eq!(c.machine.view(), View::ZERO, "the primary has had no work");
    for (index, pause) in [(1, 30_000), (2, 29_999)] {
        let value = c.value(index);
        for phase in [Phase::Prepare, Phase::Commit] {
            c.votes([0, 1], phase, 0, index, value);
        }
        assert_eq!(c.decided().len(), index as usize);
        c.pass(Span::millis(pause));
    }
    assert_eq!(c.machine.view(), View::ZERO);
    c.pass(Span::millis(1));
    assert_eq!((c.machine.view(), c.machine.is_active()), (View::new(1), false));
    let why = ViewLeft::TurnOver;
    assert!(c.events.contains(&Event::ViewLeft { next: View::new(1), why }));
    new_empty_view(&mut c, 1);
    c.pass(Span::secs(600));
    assert_eq!(c.machine.view(), View::new(1), "the next primary has a turn of its own");

    let mut c = left_for(0, 1);
    let value = c.value(1);
    let changes =
        [1, 2, 3].map(|it| (Slot::new(it), change(1, [prepared(0, 1, value, [0, 2, 3])])));
    new_view(&mut c, 1, &changes);
    let _ = c.step(Input::Available(value.digest));
    for phase in [Phase::Prepare, Phase::Commit] {
        c.votes([1, 2, 3], phase, 1, 1, value);
    }
    assert_eq!(c.decided(), [(1, value)]);
    c.pass(Span::secs(600));
    assert_eq!(c.machine.view(), View::new(1), "values from an earlier view begin no turn");
}

#[test]
fn a_request_is_forwarded_exactly_when_its_timeout_ends() {
    let mut c = Alone::new(4, 1);
    c.pass(Span::millis(37));
    c.step(Input::Request(payload(1))).expect("there is room");
    c.outputs.clear();
    let is_forwarded = |c: &Alone| c.outputs.iter().any(|it| matches!(it, Output::Forward { .. }));
    c.pass(Span::micros(999_999));
    assert!(!is_forwarded(&c));
    c.pass(Span::micros(1));
    assert!(is_forwarded(&c));
}

#[test]
fn an_invalid_input_of_the_host_is_refused_and_changes_nothing() {
    let refused = |c: &mut Alone, input: Input<'_>, why: Refused| {
        let before = c.machine.clone();
        assert_eq!((c.step(input), &c.machine), (Err(why), &before));
    };
    let mut backup = Alone::new(4, 1);
    let value = backup.value(1);
    let leader = Some(Slot::new(0));
    refused(&mut backup, Input::Propose(value), Refused::NotLeader { leader });
    let mut primary = Alone::new(4, 0);
    for number in 1..=16 {
        assert!(primary.machine.may_propose());
        let value = primary.value(number);
        primary.step(Input::Propose(value)).expect("there is room");
    }
    assert!(!primary.machine.may_propose());
    let next = primary.value(17);
    refused(&mut primary, Input::Propose(next), Refused::Full(Limit::Slots));
    let most = quorate::limits::REQUESTS as u64;
    (0..most).for_each(|it| backup.step(Input::Request(payload(it))).expect("there is room"));
    refused(&mut backup, Input::Request(payload(most)), Refused::Full(Limit::Watched));
    assert_eq!(backup.step(Input::Request(payload(1))), Ok(()), "this request is watched already");
    refused(&mut backup, Input::Checkpointed(checkpoint(17, 1)), Refused::Meaningless);
    backup.step(Input::Suspect(Slot::new(0))).expect("a suspicion is accepted");
    refused(&mut backup, Input::Propose(value), Refused::NotLeader { leader: None });
}
