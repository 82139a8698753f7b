//! Tests that some seeds pass, that each oracle detects a violation of its guarantee, and that more
//! liars than tolerated cause one.

use super::coverage::{Mark, Marks};
use super::group::ByzantineGroup;
use super::options::{Lie, Options};
use super::oracle::{Oracle, Verdict};
use super::received::Received;
use super::{SECOND, run};
use crate::__private::{few_or_all, is_thorough};
use crate::pbft::{Book, What, payload};
use quorate::Machine;
use quorate::hlc::Stamp;
use quorate::id::{Index, Members, Slot, View};
use quorate::pbft::{
    Checkpoint, Claims, Config, Evidence, Message, Pbft, Phase, Prepared, Stable, Status, Value,
    Verified, ViewChange, Vote,
};
use quorate::time::Now;

#[test]
fn some_seeds_violate_no_guarantee() {
    let mut marks = Marks::default();
    for seed in 0..few_or_all(1, 12) {
        let report = run(seed, None, false);
        assert_eq!(report.broken, None, "{seed}");
        marks.add(&report.marks);
    }
    let faults = [Mark::Crash, Mark::LostWrites, Mark::Part, Mark::ViewEntered, Mark::Carried];
    let lied = [Mark::Lied, Mark::Forged, Mark::TwoVotes, Mark::TwoChanges, Mark::Fetch];
    for mark in faults.into_iter().chain(lied) {
        assert!(marks.count(mark) > 0 || !is_thorough(), "{mark:?}");
    }
    assert_eq!(marks.count(Mark::Healed), few_or_all(1, 12));
}

#[test]
fn a_seed_always_gives_the_same_run() {
    let [first, second, other] = [7, 7, 8].map(|seed| run(seed, None, false));
    assert_eq!((first.events, first.hash), (second.events, second.hash));
    assert_ne!(first.hash, other.hash);
}

/// The number of requests, sent one after the other, that are executed in twelve seconds in which the
/// first primary is slow.
fn executed_with_a_slow_primary(turn: Option<u64>) -> u64 {
    let calm = Options::of(0, Some(0));
    let options = Options {
        members: 4,
        liars: vec![(Slot::new(0), vec![Lie::Slow])],
        mortal: None,
        latency: 500,
        jitter: 500,
        disk: 500,
        lost: 0,
        doubled: 0,
        late: 0,
        turn,
        ..calm
    };
    let mut group = ByzantineGroup::new(0, options, false);
    let (end, all, mut served) = (group.world.now + 12 * SECOND, group.members(), 0);
    while group.world.now < end {
        group.request(served, all);
        while group.world.now < end && !group.oracle.is_executed(payload(served)) {
            group.run(1_000).expect("no violation");
        }
        served += 1;
    }
    served
}

#[test]
fn a_slow_primary_slows_its_turn_only() {
    let [always, in_turn] = [None, Some(5 * SECOND)].map(executed_with_a_slow_primary);
    assert!(always < 24, "each request takes at least half a second: {always}");
    assert!(in_turn > 20 * always, "{in_turn} and {always}");
}

/// The negative control: with too many liars, the oracles must find a violation.
#[test]
fn one_liar_more_than_tolerated_makes_correct_members_disagree() {
    let mut found = (0..NEGATIVE).filter_map(|seed| run(seed, Some(2), false).broken);
    assert!(found.any(|it| it.promise == "B1"));
}

/// The number of seeds for the negative control.
const NEGATIVE: u64 = 40;

const LIAR: Slot = Slot::new(3);

fn oracle() -> (Oracle, Book) {
    let book = Book::default();
    book.is_strict();
    for number in 1..=4 {
        book.ask(payload(number));
    }
    (Oracle::new(Members::first(4), Members::only(LIAR), book.clone()), book)
}

fn value(number: u64) -> Value {
    Value { digest: payload(number), stamp: Stamp::at_millis(number) }
}

fn vote(phase: Phase, view: u64, index: u64, number: u64) -> Vote {
    Vote { phase, view: View::new(view), index: Index::new(index), value: value(number) }
}

fn vote_message(vote: Vote) -> What {
    What::Message(Message::Vote(vote), false)
}

fn violates<T: std::fmt::Debug>(verdict: Result<T, super::oracle::Broken>, promise: &str) {
    assert_eq!(verdict.expect_err("it is broken").promise, promise);
}

/// The view-change messages of the first three members. The first one claims `claim`.
fn changes(view: u64, claim: Option<Prepared>) -> Vec<(Slot, ViewChange)> {
    let floor = Config::lan(Slot::new(0), Members::first(4), 1).floor;
    let stable = Stable { checkpoint: floor, signers: Members::NONE };
    let change = |slot: u8| {
        let mut claims = Claims::new();
        claim.filter(|_| slot == 0).into_iter().for_each(|it| claims.push(it).unwrap());
        (Slot::new(slot), ViewChange { view: View::new(view), stable, claims })
    };
    (0..3).map(change).collect()
}

fn proof(number: u64, signers: Members) -> Prepared {
    let Vote { view, index, value, .. } = vote(Phase::Prepare, 0, 1, number);
    Prepared { view, index, value, signers }
}

/// An oracle of a group whose first three members have voted for both values, so that proofs of
/// both are valid.
fn prepared() -> Oracle {
    let (oracle, book) = oracle();
    for (slot, number) in Members::first(3).iter().flat_map(|it| [(it, 1), (it, 2)]) {
        book.sign(slot, Message::Vote(vote(Phase::Prepare, 0, 1, number)));
    }
    oracle
}

#[test]
fn b1_detects_two_decisions_at_one_position() {
    let (mut oracle, _) = oracle();
    oracle.decides(Slot::new(0), Index::new(1), value(1)).unwrap();
    oracle.decides(Slot::new(1), Index::new(1), value(1)).unwrap();
    violates(oracle.decides(Slot::new(1), Index::new(1), value(2)), "B1");
}

#[test]
fn b2_detects_a_value_that_no_client_requested() {
    let (mut oracle, _) = oracle();
    oracle.executes(Slot::new(0), 0, &[value(1), Value::NULL]).unwrap();
    violates(oracle.executes(Slot::new(0), 2, &[value(9)]), "B2");
}

#[test]
fn b3_detects_another_order_and_a_second_execution() {
    let (mut oracle, book) = oracle();
    oracle.executes(Slot::new(0), 0, &[value(1), value(2)]).unwrap();
    violates(oracle.clone().executes(Slot::new(1), 0, &[value(2)]), "B3");
    violates(oracle.clone().executes(Slot::new(0), 2, &[value(1)]), "B3");
    let variant = 2 | 1 << 56;
    book.ask(payload(variant));
    violates(oracle.executes(Slot::new(0), 2, &[value(variant)]), "B3");
}

#[test]
fn b4_detects_two_quorums_and_an_invalid_proof() {
    let (mut oracle, book) = oracle();
    let votes = |oracle: &mut Oracle, number, voters: [u8; 3]| -> Verdict {
        voters.into_iter().try_for_each(|it| {
            oracle.says(Slot::new(it), &vote_message(vote(Phase::Prepare, 0, 1, number)))
        })
    };
    votes(&mut oracle, 1, [3, 0, 1]).unwrap();
    // Some members vote for both values. B4 is checked before B8, so B4 is reported.
    violates(votes(&mut oracle, 2, [3, 2, 0]), "B4");

    let all = Members::first(4);
    let three = Members::first(3);
    violates(oracle.proves(Slot::new(0), &proof(1, three)), "B4");
    three.iter().for_each(|it| book.sign(it, Message::Vote(vote(Phase::Prepare, 0, 1, 1))));
    oracle.proves(Slot::new(0), &proof(1, three)).unwrap();
    violates(oracle.proves(Slot::new(0), &proof(1, Members::first(2))), "B4");
    violates(oracle.proves(Slot::new(0), &proof(1, all)), "B4");

    let checkpoint = Checkpoint { index: Index::new(64), state: payload(1), stamp: Stamp::ZERO };
    three.iter().for_each(|it| book.sign(it, Message::Checkpoint(checkpoint)));
    let rests_on = |signers| oracle.rests_on(LIAR, &Stable { checkpoint, signers });
    rests_on(three).unwrap();
    violates(rests_on(Members::first(2)), "B4");
    violates(rests_on(all), "B4");
}

#[test]
fn b5_detects_a_view_that_drops_a_committed_value() {
    let mut oracle = prepared();
    let commit = vote_message(vote(Phase::Commit, 0, 1, 1));
    let three = Members::first(3);
    for slot in three.iter() {
        oracle.says(slot, &commit).unwrap();
    }
    let me = Slot::new(0);
    let claim = |number| changes(1, Some(proof(number, three)));
    assert_eq!(oracle.clone().begins(me, View::new(1), &claim(1)), Ok(false));
    violates(oracle.clone().begins(me, View::new(1), &claim(2)), "B5");
    violates(oracle.clone().begins(me, View::new(1), &changes(1, None)), "B5");
    violates(oracle.clone().begins(me, View::new(2), &claim(1)), "B5");
    violates(oracle.clone().begins(me, View::new(1), &claim(1)[..2]), "B5");
    let doubled = [claim(1), claim(1)].concat();
    violates(oracle.clone().begins(me, View::new(1), &doubled[..4]), "B5");
    // A vote for a value that the view did not begin with is a violation too.
    oracle.begins(me, View::new(1), &claim(1)).unwrap();
    violates(oracle.says(me, &vote_message(vote(Phase::Prepare, 1, 1, 2))), "B5");
}

#[test]
fn b5_detects_a_dropped_value_whose_votes_arrive_later() {
    let mut oracle = prepared();
    oracle
        .begins(Slot::new(0), View::new(1), &changes(1, Some(proof(2, Members::first(3)))))
        .unwrap();
    let commit = vote_message(vote(Phase::Commit, 0, 1, 1));
    oracle.says(Slot::new(0), &commit).unwrap();
    oracle.says(Slot::new(1), &commit).unwrap();
    violates(oracle.says(Slot::new(2), &commit), "B5");
}

#[test]
fn b6_detects_votes_outside_the_window_and_too_many_stored_statements() {
    let (low, high) = (Index::new(8), Index::new(24));
    let at = |index| {
        Oracle::stays_within(
            Slot::new(0),
            &vote_message(vote(Phase::Commit, 0, index, 1)),
            low,
            high,
        )
    };
    at(9).and(at(24)).unwrap();
    violates(at(8), "B6");
    violates(at(25), "B6");
    Oracle::holds(Slot::new(0), 10, 10).unwrap();
    violates(Oracle::holds(Slot::new(0), 11, 10), "B6");
}

#[test]
fn b7_detects_a_wrong_accusation() {
    let (oracle, book) = oracle();
    let (first, second) = (vote(Phase::Commit, 0, 1, 1), vote(Phase::Commit, 0, 1, 2));
    let accuse = |by, second| oracle.accuses(Slot::new(0), &Evidence::Votes { by, first, second });
    violates(accuse(LIAR, second), "B7");
    for by in [LIAR, Slot::new(1)] {
        book.sign(by, Message::Vote(first));
        book.sign(by, Message::Vote(second));
    }
    accuse(LIAR, second).unwrap();
    violates(accuse(LIAR, first), "B7");
    violates(accuse(Slot::new(1), second), "B7");
}

#[test]
fn b7_detects_when_a_member_must_accuse() {
    let machine = Pbft::new(Config::lan(Slot::new(0), Members::first(4), 1)).unwrap();
    let mut received = Received::default();
    let mut is_contradiction = |what: What| received.contradicts(&machine, LIAR, &what);
    assert!(!is_contradiction(vote_message(vote(Phase::Commit, 0, 1, 1))));
    assert!(!is_contradiction(vote_message(vote(Phase::Commit, 0, 1, 1))), "the same again");
    assert!(!is_contradiction(vote_message(vote(Phase::Prepare, 0, 1, 2))), "another phase");
    assert!(!is_contradiction(vote_message(vote(Phase::Commit, 7, 1, 2))), "another view");
    assert!(is_contradiction(vote_message(vote(Phase::Commit, 0, 1, 2))));

    let state = |number| {
        let index = Index::new(64);
        let it = Checkpoint { index, state: payload(number), stamp: Stamp::ZERO };
        What::Message(Message::Checkpoint(it), false)
    };
    assert!(!is_contradiction(state(1)) && !is_contradiction(state(1)));
    assert!(is_contradiction(state(2)));

    let left = |claim| What::ViewChange(changes(1, claim)[0].1.clone());
    assert!(!is_contradiction(left(None)) && !is_contradiction(left(None)));
    assert!(is_contradiction(left(Some(proof(1, Members::first(3))))));
}

#[test]
fn b8_detects_a_correct_member_that_contradicts_itself() {
    let (mut oracle, _) = oracle();
    for by in [LIAR, Slot::new(0)] {
        oracle.says(by, &vote_message(vote(Phase::Commit, 0, 1, 1))).unwrap();
        oracle.says(by, &vote_message(vote(Phase::Commit, 0, 1, 1))).unwrap();
    }
    oracle.says(LIAR, &vote_message(vote(Phase::Commit, 0, 1, 2))).unwrap();
    violates(oracle.says(Slot::new(0), &vote_message(vote(Phase::Commit, 0, 1, 2))), "B8");
    for claim in [None, Some(proof(1, Members::first(3)))] {
        let left = What::ViewChange(changes(1, claim)[0].1.clone());
        let verdict = oracle.says(Slot::new(0), &left);
        if claim.is_none() { verdict.unwrap() } else { violates(verdict, "B8") }
    }
}

#[test]
fn b9_detects_a_change_of_the_machine() {
    let mut machine = Pbft::new(Config::lan(Slot::new(0), Members::first(4), 1)).unwrap();
    let mut step = |message| {
        let before = machine.clone();
        let message = Verified::attest(LIAR, message);
        let input = quorate::pbft::Input::Message { message, is_here: true };
        let mut out = crate::raft::Outputs::with_room(machine.max_outputs());
        machine.step(Now::mono(1), input, &mut out).unwrap();
        Oracle::unmoved(Slot::new(0), &before, &machine)
    };
    let status = Status {
        view: View::ZERO,
        is_active: true,
        changes: Members::NONE,
        stable: Index::ZERO,
        committed: Index::ZERO,
        prepared: Index::ZERO,
    };
    // The first step starts the timers, which changes the machine.
    let _ = step(Message::Status(status));
    step(Message::Status(status)).unwrap();
    violates(step(Message::Vote(vote(Phase::Commit, 0, 1, 1))), "B9");
}
