//! A document at its limits: bytes, actors and timestamps.

use super::world::{ALONE, World, add, delete, encode, name, write};
use quorate::Refused;
use quorate::codec::decode_all;
use quorate::crdt::{Actor, Document, Error, Wanted};
use quorate::data::{Command, Response};
use quorate::group::degraded::Config;
use quorate::group::{Degraded, Mergeable};
use quorate::hlc::Stamp;
use quorate::id::{Index, Slot};
use quorate::limits::{ACTORS, LARGEST_DOCUMENT};
use quorate::rules::RulesNumber;

const FULL: Response = Response::Refused(Error::Full);

fn limit(bytes: usize) -> Command {
    Command::SetLimit { bytes: u32::try_from(bytes).unwrap() }
}

#[test]
fn a_full_document_takes_what_does_not_make_it_larger_and_every_merge() {
    let mut world = World::new();
    world.commit(&limit(1_000));
    world.commit(&add("visits", 1));
    world.split();
    assert_eq!(world.write_alone(&write("theirs", &"x".repeat(1_000))), Ok(Response::Done));
    assert_eq!(world.write_alone(&write("more", "x")), Ok(FULL));
    world.commit(&write("ours", &"x".repeat(1_000)));
    world.merge();
    world.restore_log();
    assert!(world.log.text(name("theirs")).is_some());
    assert_eq!([write("more", "x"), add("more", 1)].map(|it| world.commit(&it)), [FULL; 2]);
    assert_eq!(world.commit(&add("visits", 1)), Response::Count(2));
    assert_eq!(world.commit(&write("ours", "shorter")), Response::Done);
    assert_eq!(world.commit(&write("ours", "much longer")), FULL);
    assert_eq!(world.commit(&delete("theirs")), Response::Done);
    assert_eq!(world.commit(&write("more", "x")), Response::Done);
}

#[test]
fn the_limit_needs_rules_3_and_has_a_highest_value() {
    assert_eq!(World::with_rules(RulesNumber::FIRST).commit(&limit(1_000)), FULL);
    let mut world = World::new();
    assert_eq!(world.commit(&limit(LARGEST_DOCUMENT)), Response::Done);
    assert_eq!(world.commit(&limit(LARGEST_DOCUMENT + 1)), FULL);
    assert_eq!(world.log.document().limit(), LARGEST_DOCUMENT);
}

#[test]
fn what_deleted_counters_leave_does_not_keep_a_document_full() {
    for is_added_alone in [true, false] {
        let mut world = World::new();
        world.commit(&limit(1_000));
        for (is_alone, command) in [(is_added_alone, 0), (!is_added_alone, 1)] {
            world.split();
            for counter in (0..30).map(|nth| format!("counter{nth}")) {
                let command = &[add(&counter, 1), delete(&counter)][command];
                if is_alone {
                    world.write_alone(command).unwrap();
                } else {
                    world.commit(command);
                }
            }
            world.merge();
        }
        assert_eq!((world.log.document().len(), world.log.document().bytes()), (0, 0));
        let before = encode(world.log.document()).len();
        assert_eq!(world.commit(&write("address", "x")), Response::Done);
        world.run(11_000);
        assert!(encode(world.log.document()).len() < before - 1_000, "their actor has removed it");
    }
}

#[test]
fn no_merge_command_ends_all_changes() {
    for actor in [Actor::LOG, Actor::new(Slot::new(1), Index::ZERO)] {
        for millis in [1 << 47, (1 << 47) - 1, (1 << 46) + 1] {
            let mut world = World::new();
            world.commit(&add("visits", 1));
            let part = world.log.document().missing(&Wanted::default(), 100).unwrap();
            let place = &part.delta.values().next().unwrap().1;
            let (mut other, mut dot) =
                (Document::default(), world.log.document().next(actor, Stamp::ZERO));
            dot.stamp = Stamp::at_millis(millis);
            let change = other.add(dot, place, 0).unwrap();
            other.join(&change).unwrap();
            let part =
                other.missing(&Document::<u8, u8>::with_rules(RulesNumber::NEWEST).wanted(), 100);
            world.commit(&Command::Merge(change));
            world.commit(&Command::Merge(part.unwrap().delta));
            assert_eq!(world.commit(&add("visits", 1)), Response::Count(2));
            world.split();
            world.write_alone(&add("visits", 1)).unwrap();
            world.merge();
            assert_eq!(world.log.count(name("visits")), 3);
        }
    }
}

#[test]
fn a_member_that_a_forged_merge_has_retired_goes_on() {
    let mut world = World::new();
    world.split();
    world.write_alone(&add("visits", 1)).unwrap();
    world.merge();
    replace_often(&mut world);
    world.split();
    assert_eq!(world.write_alone(&add("visits", 1)), Ok(Response::Count(2)));
    world.merge();
    assert_eq!(world.log.count(name("visits")), 2);
}

/// Merges one change of each of so many later members with slot 1 that the earlier ones retire.
fn replace_often(world: &mut World) {
    let part = world.log.document().missing(&Wanted::default(), 100).unwrap();
    let (place, other) = (&part.delta.values().next().unwrap().1, Document::default());
    for since in 1..=ACTORS as u64 {
        let dot = other.next(Actor::new(Slot::new(1), Index::new(since)), Stamp::ZERO);
        world.commit(&Command::Merge(other.add(dot, place, 0).unwrap()));
    }
}

#[test]
fn unmerged_changes_of_an_actor_that_retires_are_kept_apart_once() {
    for restarts in [false, true] {
        let mut world = World::new();
        world.commit(&add("visits", 1));
        world.split();
        world.write_alone(&add("visits", 7)).unwrap();
        replace_often(&mut world);
        if restarts {
            world.restart_from_records();
        }
        world.merge();
        let kept: Vec<_> = world.kept.iter().map(|it| (it.0, it.1.count(name("visits")))).collect();
        assert_eq!(kept, [(1, 8)]);
    }
}

#[test]
fn nothing_is_kept_of_an_actor_whose_changes_were_merged_before_it_retired() {
    let mut world = World::new();
    world.split();
    world.write_alone(&add("visits", 1)).unwrap();
    world.merge();
    world.split();
    // A refused change leaves the member with a copy, and with nothing of its own in it.
    assert_ne!(world.write_alone(&add("visits", i64::MAX)), Ok(Response::Count(i64::MAX)));
    replace_often(&mut world);
    world.merge();
    assert!(world.kept.is_empty());
}

/// It has crashed before it removed its records, and its log ends with entries that may not be committed.
#[test]
fn a_restarted_member_whose_records_were_merged_takes_changes() {
    let mut world = World::new();
    world.split();
    world.write_alone(&add("visits", 1)).unwrap();
    let records = world.degraded[ALONE].document().unwrap().clone();
    world.merge();
    let fresh = Degraded::new(Config::new(), Actor::new(Slot::new(1), Index::ZERO));
    world.degraded[ALONE] = fresh.restarted(Index::new(100)).restored(&world.log, records);
    world.split();
    assert_eq!(world.write_alone(&add("visits", 1)), Ok(Response::Count(2)));
    world.merge();
    assert_eq!(world.log.count(name("visits")), 2);
}

#[test]
fn a_leader_pauses_ever_longer_between_merges_that_have_no_effect() {
    let mut world = World::new();
    world.split();
    world.write_alone(&add("visits", 1)).unwrap();
    world.refuses_merges = true;
    world.heal();
    world.run(60_000);
    assert!((5..10).contains(&world.merges), "{}", world.merges);
    world.refuses_merges = false;
    world.run(20_000);
    assert_eq!(world.log.count(name("visits")), 1);
}

#[test]
fn the_records_say_how_long_a_member_has_taken_changes() {
    for rules in [RulesNumber::FIRST, RulesNumber::NEWEST] {
        for restart in [World::restart_alone, World::restart_from_records] {
            let mut world = World::with_rules(rules);
            world.split();
            for count in 1..=2 {
                assert_eq!(world.write_alone(&add("visits", 1)), Ok(Response::Count(count)));
                world.run(15_000);
                restart(&mut world);
                world.run(2_100);
            }
            assert_eq!(world.write_alone(&add("visits", 1)), Err(Refused::Diverged));
        }
    }
}

/// Version 0.1.2 has stored the log's document with the member's changes, and nothing else.
#[test]
fn records_that_do_not_say_how_long_leave_no_time_until_they_are_merged() {
    let mut world = World::new();
    world.commit(&add("visits", 1));
    let mut records = world.log.document().clone();
    let actor = Actor::new(Slot::new(1), Index::ZERO);
    let part = records.missing(&Wanted::default(), 100).unwrap();
    let place = &part.delta.values().next().unwrap().1;
    records.join(&records.add(records.next(actor, Stamp::ZERO), place, 1).unwrap()).unwrap();
    world.degraded[ALONE] = Degraded::new(Config::new(), actor).restored(&world.log, records);
    world.split();
    assert_eq!(world.write_alone(&add("visits", 1)), Err(Refused::Diverged));
    world.merge();
    world.split();
    assert_eq!(world.write_alone(&add("visits", 1)), Ok(Response::Count(3)));
}

/// Each incarnation leaves a share of a counter and an element. One replica follows every change, and one comes at the end.
#[test]
fn actors_retire_and_their_values_stay() {
    let [mut first, mut follower, mut last] =
        [(); 3].map(|()| Document::<u64, ()>::with_rules(RulesNumber::NEWEST));
    let send = |from: &Document<u64, ()>, to: &mut Document<u64, ()>| {
        while let Some(part) = from.missing(&to.wanted(), 500) {
            to.join(&decode_all(&encode(&part.delta)).unwrap()).unwrap();
        }
    };
    let incarnations = 4 * ACTORS as u64;
    for since in 1..=incarnations {
        let actor = Actor::new(Slot::new((since % 5) as u8), Index::new(since));
        first.join(&first.add(first.next(actor, Stamp::ZERO), &0, 1).unwrap()).unwrap();
        first.join(&first.insert(first.next(actor, Stamp::ZERO), &since).unwrap()).unwrap();
        if since % 7 == 0 {
            let removal =
                first.remove(first.next(actor, Stamp::ZERO), &(since / 7), |it| *it == since / 7);
            first.join(&removal.unwrap()).unwrap();
        }
        send(&first, &mut follower);
        assert_eq!(follower.digest(), first.digest());
    }
    assert_eq!(decode_all(&encode(&first)).as_ref(), Ok(&first));
    send(&follower, &mut last);
    assert_eq!((last.count(&0), last.digest()), (incarnations as i64, first.digest()));
    assert!(last.seen().iter().count() <= ACTORS / 2);
    let retired = last.next(Actor::new(Slot::new(1), Index::new(1)), Stamp::ZERO);
    assert_eq!(last.add(retired, &0, 1), Err(Error::UsedDot));
}
