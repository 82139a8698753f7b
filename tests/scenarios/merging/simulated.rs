//! Faults of merging that the simulator has found.

use super::world::{add, delete, encode, name, write};
use quorate::codec::decode_all;
use quorate::crdt::{Actor, Document, Part, Wanted};
use quorate::data::{Command, Data, Response};
use quorate::group::degraded::{self, Happened, Input, Output, Present};
use quorate::group::{Degraded, Mergeable};
use quorate::hlc::Stamp;
use quorate::id::{ClientId, EntryId, Index, Members, Slot, Term};
use quorate::limits::ACTORS;
use quorate::reconcile::{self, Reconciler};
use quorate::replica::{self, Replica};
use quorate::rules::RulesNumber;
use quorate::time::Now;
use quorate::{Machine, Position, StateMachine, raft};

const fn actor(slot: u8, since: u64) -> Actor {
    Actor::new(Slot::new(slot), Index::new(since))
}

fn commit(state: &mut Data, command: &Command) -> Response {
    state.apply(Position { entry: EntryId::ZERO, stamp: Stamp::at_millis(1) }, command)
}

/// A merge command that adds nothing to a counter, with this timestamp.
fn forged(stamp: Stamp) -> Command {
    let (mut state, empty) = (Data::default(), Document::default());
    commit(&mut state, &add("forged", 1));
    let part = state.document().missing(&Wanted::default(), 100).unwrap();
    let mut dot = empty.next(actor(9, 0), stamp);
    dot.stamp = stamp;
    Command::Merge(empty.add(dot, &part.delta.values().next().unwrap().1, 0).unwrap())
}

/// Rules 1 take such a command and then refuse every change, also after a raise. They must stay as they are, so hosts keep it out
/// of the log.
#[test]
fn a_merge_that_uses_up_the_timestamps_needs_the_rules_that_refuse_it() {
    let command = forged(Stamp::at_millis(1 << 47));
    let mut state = Data::with_rules(Data::rules_needed_by(&command));
    commit(&mut state, &command);
    assert_eq!(commit(&mut state, &add("visits", 1)), Response::Count(1));
    assert_eq!(Data::rules_needed_by(&forged(Stamp::at_millis(1 << 46))), RulesNumber::FIRST);
}

/// A member that was cut off just before the rules rose asks one that has rules 3.
#[test]
fn a_replica_with_old_rules_sees_no_half_of_a_transfer() {
    let mut new = Data::with_rules(RulesNumber::FIRST);
    commit(&mut new, &write("address", "old"));
    let old = new.document().clone();
    commit(&mut new, &Command::RaiseRules { to: RulesNumber::NEWEST });
    commit(&mut new, &write("address", "newer"));
    commit(&mut new, &write("other", &"x".repeat(200)));
    commit(&mut new, &write("address", "newest"));
    let mut config = reconcile::Config::new();
    config.bytes = 100;
    let replica = |it| Reconciler::new(config, Members::first(2), it);
    let (mut replicas, mut shown) = ([old, new.document().clone()].map(replica), Data::default());
    let mut message = None;
    for at in [0, 1].repeat(10) {
        let (from, mut out) = (Slot::new(1 - at), Vec::new());
        let input = message.as_ref().map(|message| reconcile::Input::Message { from, message });
        let input = input.unwrap_or(reconcile::Input::Tick);
        replicas[usize::from(at)].step(Now::mono(0), input, &mut out).unwrap();
        message = out.into_iter().find_map(|it| match it {
            reconcile::Output::Send { to, message } if to == from => Some(message),
            _ => None,
        });
        shown.document_mut().clone_from(replicas[0].document());
        assert!(shown.text(name("address")).is_some());
    }
    assert_eq!(shown.text(name("address")), new.text(name("address")));
}

/// The log takes the highest timestamp that it allows, and goes on from there. A member with older changes on its disk then gets these
/// entries in one step, and takes another change.
#[test]
fn the_records_can_be_read_after_the_timestamps_have_leapt() {
    let raft = raft::Config::lan(Slot::new(0), Members::first(3), 1);
    let (clock, roster) = Default::default();
    let blank = Replica::new(replica::Config { raft, clock, roster }, Data::default()).unwrap();
    let mut log = Data::with_rules(RulesNumber::NEWEST);
    let (mut member, mut out) = (Degraded::new(degraded::Config::new(), actor(0, 0)), Vec::new());
    for sequence in 1..=3 {
        let (client, command) = (ClientId::new(7), &add("visits", 1));
        let mut present = Present::of(&blank);
        present.state = &log;
        let now = sequence * 3_000_000;
        let happened = Happened::Write { client, sequence, command };
        for (now, happened) in [(now - 3_000_000, Happened::Nothing), (now, happened)] {
            let mut more = Vec::new();
            member.step(Now::mono(now), Input { present, happened }, &mut more).unwrap();
            out.extend(more);
        }
        assert_eq!(
            commit(&mut log, &forged(Stamp::at_millis(1 << 46).plus(1 << 32))),
            Response::Done
        );
        commit(&mut log, &add("others", 1));
    }
    let mut stored = Data::default();
    for output in out {
        match output {
            Output::StoreAll { document, .. } => *stored.document_mut() = document,
            Output::Store { delta, .. } => drop(stored.document_mut().join(&delta).unwrap()),
            _ => {}
        }
    }
    assert_eq!(stored.count(name("visits")), 3);
}

#[test]
fn every_question_gets_an_answer_that_can_be_decoded() {
    let mut sender = Document::<u8, u8>::with_rules(RulesNumber::NEWEST);
    let mut receiver = sender.clone();
    for place in 0..20 {
        let change = sender.write(sender.next(actor(0, 0), Stamp::ZERO), &place, 0).unwrap();
        sender.join(&change).unwrap();
    }
    receiver.join(&sender.missing(&receiver.wanted(), 30).unwrap().delta).unwrap();
    let question = encode(&receiver.wanted());
    for at in 0..question.len() {
        let mut wrong = question.clone();
        wrong[at] ^= 0x40;
        if let Some(part) = decode_all(&wrong).ok().and_then(|it| sender.missing(&it, 30)) {
            assert_eq!(decode_all::<Part<u8, u8>>(&encode(&part)), Ok(part), "byte {at}");
        }
    }
}

/// A record of a change that the document has not seen, or of a value that it has not, goes into parts that no replica can join.
#[test]
fn a_document_that_can_be_decoded_can_be_sent() {
    let mut document = Document::<u8, u8>::with_rules(RulesNumber::NEWEST);
    for _ in 0..4 {
        let change = document.write(document.next(actor(0, 0), Stamp::ZERO), &0, 0).unwrap();
        document.join(&change).unwrap();
    }
    let bytes = encode(&document);
    for at in 0..bytes.len() {
        let mut wrong = bytes.clone();
        wrong[at] ^= 0x10;
        let decoded = decode_all::<Document<u8, u8>>(&wrong).ok();
        if let Some(part) = decoded.and_then(|it| it.missing(&Wanted::default(), usize::MAX)) {
            assert_eq!(decode_all(&encode(&part)).as_ref(), Ok(&part), "byte {at}");
            assert!(Document::default().join(&part.delta).is_ok(), "byte {at}");
        }
    }
}

/// A founder takes a change, passes it to a member that stays cut off, and is replaced. In a group that has had many members, the
/// first merge of its successor retired it, and the change on the other member's disk was dropped.
#[test]
fn an_actor_does_not_retire_as_soon_as_it_is_replaced() {
    let count = |document: &mut Document<u8, u8>, actor, place| {
        let change = document.add(document.next(actor, Stamp::ZERO), &place, 1).unwrap();
        document.join(&change).unwrap();
    };
    let (mut log, many) = (Document::with_rules(RulesNumber::NEWEST), ACTORS as u64 / 2);
    count(&mut log, actor(0, 0), 0);
    (1..many).for_each(|since| count(&mut log, actor(1, since), 1));
    let mut cut_off = log.clone();
    count(&mut cut_off, actor(0, 0), 0);
    count(&mut log, actor(0, many), 1);
    assert!(log.seen().iter().count() < ACTORS / 2, "others have retired");
    log.catch_up(&cut_off).unwrap();
    assert_eq!(log.count(&0), 2);
}

/// A member is cut off just before the rules rise. It deletes a counter and begins it anew, while the group deletes it too. Shares
/// of old rules do not say when they were begun, so the group's deletion was taken from the new share.
#[test]
fn a_deletion_takes_nothing_from_a_share_that_old_rules_began_anew() {
    let alone = |state: &mut Data, command: &Command| {
        let entry = EntryId::new(Term::new(u64::MAX), Index::new(1));
        state.apply(Position { entry, stamp: Stamp::at_millis(1) }, command);
    };
    let mut member = Data::with_rules(RulesNumber::FIRST);
    alone(&mut member, &add("stock", 100));
    let mut log = member.clone();
    commit(&mut log, &Command::RaiseRules { to: RulesNumber::NEWEST });
    commit(&mut log, &delete("stock"));
    alone(&mut member, &delete("stock"));
    alone(&mut member, &add("stock", 5));
    log.document_mut().catch_up(member.document()).unwrap();
    assert_eq!(log.count(name("stock")), 5);
}
