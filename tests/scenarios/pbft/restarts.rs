//! What a PBFT member must write before it sends, and what it does after a restart.

use super::support::*;
use quorate::event::Stopped;
use std::collections::BTreeMap;

/// Three steps of a member: it receives a proposal, then enough prepare votes, then the view changes of
/// others. After each one it has a binding message to send.
const STEPS: [fn(&mut Alone); 3] = [
    |c| c.votes([0], Phase::Prepare, 0, 1, Alone::new(4, 1).value(1)),
    |c| c.votes([2, 3], Phase::Prepare, 0, 1, Alone::new(4, 1).value(1)),
    |c| {
        for from in [0, 2, 3] {
            let change = change(1, []);
            let _ = c.step(Input::ViewChange {
                change: Verified::attest(Slot::new(from), &change),
                is_here: true,
            });
        }
    },
];

// A host may append writes while it stores an image. A write that is in both must count once.
#[test]
fn a_write_that_is_both_in_the_image_and_in_the_log_counts_once() {
    let mut c = Alone::new(4, 0);
    let value = c.value(1);
    let changes = [1, 2, 3].map(|it| (Slot::new(it), change(1, [])));
    let new_view = NewView { view: View::new(1), changes: &changes };
    let _ = c.step(Input::NewView(Verified::attest(Slot::new(1), new_view)));
    c.votes([1, 2], Phase::Prepare, 1, 1, value);
    let entered = c.written.iter().find(|it| matches!(it, Write::Entered { .. })).copied();
    c.written.push(entered.expect("the view has begun"));
    let next = c.restarted(c.written.len()).machine;
    let is_kept = |it: Write| matches!(it, Write::Accepted { index, .. } if index == Index::new(1));
    assert!(next.image().any(is_kept), "{:?}", next.image().collect::<Vec<_>>());
}

/// How many binding messages the member has sent.
fn binding(c: &Alone) -> usize {
    let binds = |it: &&Output| {
        matches!(
            it,
            Output::Send { message: Message::Vote(_), .. }
                | Output::SendViewChange { .. }
                | Output::SendNewView { .. }
        )
    };
    c.outputs.iter().filter(binds).count()
}

// asonnino/hotstuff#15, sawtooth-pbft: a message was sent before it was written.
#[test]
fn binding_messages_are_sent_only_after_their_write_is_durable() {
    let mut c = Alone::new(4, 1);
    c.disk_is_fast = false;
    for (step, happens) in STEPS.into_iter().enumerate() {
        happens(&mut c);
        c.pass(Span::millis(300));
        assert_eq!(binding(&c), step, "before {step} is on disk");
        c.persisted();
        assert_eq!(binding(&c), step + 1, "after {step} is on disk");
    }
}

// A proposal is the primary's vote, so it must be durable first like any other vote.
#[test]
fn a_proposal_is_sent_only_after_its_write_is_durable() {
    let mut c = Alone::new(4, 0);
    c.disk_is_fast = false;
    c.step(Input::Propose(c.value(1))).expect("it leads");
    c.pass(Span::millis(300));
    assert_eq!(binding(&c), 0);
    let mut d = c.restarted(0);
    d.step(Input::Propose(d.value(2))).expect("it leads again, and is not binding");
    c.persisted();
    assert_eq!(c.voted().len(), 1);
}

// telcoin#934, autonity#969, bsc#2598, malachite PR#864: a member voted, crashed, and voted for another
// value.
#[test]
fn a_member_keeps_its_votes_after_a_restart() {
    let mut c = Alone::new(4, 1);
    let (first, other) = (c.value(1), c.value(2));
    c.votes([0], Phase::Prepare, 0, 1, first);
    let mut d = c.restarted(c.written.len());
    d.votes([0, 2, 3], Phase::Prepare, 0, 1, other);
    let votes: Vec<_> = d.voted().iter().map(|it| it.value).collect();
    assert_eq!(votes, [first], "it repeats its vote and casts no other");
    d.votes([2, 3], Phase::Prepare, 0, 1, first);
    assert!(d.voted().iter().all(|it| it.value == first));

    // A primary continues with the position after its last proposal.
    let mut c = Alone::new(4, 0);
    c.step(Input::Propose(first)).expect("it leads");
    let mut d = c.restarted(c.written.len());
    d.step(Input::Propose(other)).expect("it leads again");
    let votes: Vec<_> = d.voted().iter().map(|it| (it.index.number(), it.value)).collect();
    assert_eq!(votes, [(1, first), (2, other)]);
}

// malachite `process!`: a message was sent although the write before it had failed.
#[test]
fn a_member_sends_nothing_after_a_failed_write() {
    for steps in 1..=STEPS.len() {
        let mut c = Alone::new(4, 1);
        for (step, happens) in STEPS.into_iter().take(steps).enumerate() {
            c.disk_is_fast = step + 1 < steps;
            happens(&mut c);
        }
        let said = binding(&c);
        c.step(Input::PersistFailed).expect("it may fail");
        assert_eq!(c.machine.stopped(), Some(Stopped::WriteFailed));
        c.persisted();
        assert_eq!(c.step(Input::Tick), Err(Refused::Stopped));
        c.votes([0, 2, 3], Phase::Prepare, 0, 2, c.value(2));
        assert_eq!((binding(&c), c.machine.deadline()), (said, None), "{steps}");
    }
}

// A late confirmation from before a restart must not count for a write after it.
#[test]
fn a_confirmation_from_before_a_restart_is_ignored() {
    let mut c = Alone::new(4, 1);
    STEPS[0](&mut c);
    let receipt = c.outputs.iter().find_map(|it| match it {
        Output::Persist { receipt, .. } => Some(*receipt),
        _ => None,
    });
    let mut d = c.restarted(0);
    d.disk_is_fast = false;
    STEPS[0](&mut d);
    let _ = d.step(Input::Persisted(receipt.expect("it has written")));
    assert_eq!(binding(&d), 0);
    d.persisted();
    assert_eq!(binding(&d), 1);
}

// tendermint#8739, #3089: a guard against double signing also prevented a restarted member from repeating its
// vote, and the group got stuck.
#[test]
fn a_group_finishes_its_requests_after_all_members_have_restarted() {
    let mut c = group(4);
    request(&mut c, [1, 2]);
    for _ in 0..14 {
        c.deliver_at(0);
    }
    c.flights.clear();
    (0..4).for_each(|slot| c.restart(slot));
    c.pass(Span::millis(500));
    for slot in 0..4 {
        assert_eq!(c.executed(slot), payloads([1, 2]), "{slot}: {}", c.story());
        assert_eq!(c.machine(slot).machine.view(), View::ZERO, "no member has left the view");
    }
}

// bcos-pbft FIB-137, FIB-138: late messages of an earlier term were applied to a recovered state.
#[test]
fn late_messages_of_an_earlier_view_are_ignored_after_a_restart() {
    let mut c = group(4);
    request(&mut c, [1]);
    let late = c.hold(0, 3);
    c.settle();
    (1..4).for_each(|slot| c.ask(slot, Ask::Request(payload(2))).expect("there is room"));
    (1..4)
        .for_each(|slot| c.ask(slot, Ask::Suspect(Slot::new(0))).expect("a suspicion is accepted"));
    c.settle();
    c.restart(3);
    c.tick(3);
    assert_eq!(c.machine(3).machine.view(), View::new(1), "{}", c.story());
    let voted = c.machine(3).machine.voted();
    c.flights = late;
    c.settle();
    assert_eq!(c.machine(3).machine.voted(), voted);
}

/// All binding messages that members have sent, by subject.
#[derive(Clone, Default)]
struct Sent {
    votes: BTreeMap<(Slot, Phase, View, Index), Value>,
    states: BTreeMap<(Slot, Index), Checkpoint>,
    left: Vec<(Slot, ViewChange)>,
    begun: Vec<(View, Vec<(Slot, ViewChange)>)>,
}

impl Sent {
    /// Records the messages that were just sent. None may contradict an earlier one.
    fn record(&mut self, c: &Group, sent: usize) {
        let heard = c.flights.len() - (c.sent - sent);
        for flight in c.flights.iter().skip(heard) {
            let by = flight.packet.by;
            match &flight.packet.what {
                What::Message(Message::Vote(it), _) => {
                    let first = self.votes.entry((by, it.phase, it.view, it.index));
                    assert_eq!(*first.or_insert(it.value), it.value, "{by}: {it:?}");
                    let has_left = |old: &(Slot, ViewChange)| old.0 == by && old.1.view > it.view;
                    assert!(!self.left.iter().any(has_left), "{by} has left: {it:?}");
                }
                What::Message(Message::Checkpoint(it), _) => {
                    let first = self.states.entry((by, it.index));
                    assert_eq!(*first.or_insert(*it), *it, "{by}");
                }
                What::ViewChange(it) => {
                    let known = self.left.iter().find(|old| (old.0, old.1.view) == (by, it.view));
                    match known {
                        Some((_, known)) => assert_eq!(known, it, "{by}"),
                        None => self.left.push((by, it.clone())),
                    }
                }
                What::NewView(view, changes) => {
                    match self.begun.iter().find(|old| old.0 == *view) {
                        Some((_, known)) => assert_eq!(known, changes, "{by}"),
                        None => self.begun.push((*view, changes.clone())),
                    }
                }
                _ => {}
            }
        }
    }

    /// Delivers the oldest message, and makes the oldest write of the member with the slow disk durable.
    fn step(&mut self, c: &mut Group, slow: Slot) {
        let sent = c.sent;
        if !c.flights.is_empty() {
            c.deliver_at(0);
            self.record(c, sent);
        }
        let sent = c.sent;
        c.persist(slow, 1);
        self.record(c, sent);
    }

    fn pass(&mut self, c: &mut Group, slow: Slot, rounds: usize) {
        for _ in 0..rounds {
            while !c.flights.is_empty() || c.pending(slow.number()) > 0 {
                self.step(c, slow);
            }
            c.jump(Span::millis(50));
            for slot in c.living() {
                let sent = c.sent;
                c.tick(slot.number());
                self.record(c, sent);
            }
        }
    }
}

/// Crashes a member after each step of a run with view changes and stable checkpoints, with none or one of
/// its pending writes saved. Checks that no member contradicts itself and that all continue.
fn crash_at_every_point(victim: u8) {
    let slow = Slot::new(victim);
    let mut c = group(4);
    c.is_told(false);
    c.disk_is_fast(victim, false);
    let mut messages = Sent::default();
    let (mut points, mut next) = (0, 1);
    loop {
        for kept in [0, 1] {
            let (mut c, mut messages) = (c.clone(), messages.clone());
            c.crash(slow, kept);
            c.start(slow);
            messages.pass(&mut c, slow, 60);
            for slot in 0..4 {
                assert_eq!(c.executed(slot), c.executed(0), "{victim} {points} {kept}: {slot}");
                assert_eq!(c.executed(slot).len(), next - 1, "{victim} {points} {kept}: {slot}");
                assert_eq!(accused(&c, slot), Members::NONE);
            }
        }
        if c.flights.is_empty() && c.pending(victim) == 0 {
            if next > 10 {
                return;
            }
            let sent = c.sent;
            c.jump(Span::millis(10));
            request(&mut c, [next as u64]);
            let primary = c.machine(1).machine.primary();
            for slot in (0..4).filter(|it| next % 3 == 0 && Slot::new(*it) != primary) {
                let _ = c.ask(slot, Ask::Suspect(primary));
            }
            messages.record(&c, sent);
            next += 1;
        }
        messages.step(&mut c, slow);
        points += 1;
    }
}

// This is run for the first primary and for each of the next ones.
#[test]
fn no_member_contradicts_itself_after_a_crash_at_any_point() {
    (0..4).for_each(crash_at_every_point);
}

fn give_new_view(c: &mut Alone) {
    let changes = [1, 2, 3].map(|it| (Slot::new(it), change(1, [])));
    let new_view = NewView { view: View::new(1), changes: &changes };
    c.step(Input::NewView(Verified::attest(Slot::new(1), new_view))).unwrap();
}

/// A member that has prepared a value in view 1, half a timeout after its restart.
fn restarted_in_a_later_view() -> Alone {
    let mut c = Alone::new(4, 0);
    give_new_view(&mut c);
    c.votes([1, 2], Phase::Prepare, 1, 1, c.value(1));
    let mut c = c.restarted(c.written.len());
    c.pass(c.machine.config().timeout.divided(2));
    assert_eq!((c.machine.view(), c.machine.is_active()), (View::new(1), false));
    c
}

#[test]
fn a_restart_without_the_new_view_message_ends_in_a_view_change() {
    let mut c = restarted_in_a_later_view();
    c.pass(c.machine.config().timeout);
    assert!(c.outputs.iter().any(|it| matches!(it, Output::SendViewChange { .. })));
    let change = c.machine.view_change().unwrap();
    assert_eq!((change.view, change.claims.len()), (View::new(2), 1));
}

#[test]
fn a_restart_with_the_new_view_message_stays_in_the_view() {
    let mut c = restarted_in_a_later_view();
    give_new_view(&mut c);
    c.pass(c.machine.config().timeout.times(5));
    assert_eq!((c.machine.view(), c.machine.is_active()), (View::new(1), true));
}
