//! What a node with many busy groups lets wait, and what it must not.

use super::slow::SlowCluster;
use super::with_groups;
use quorate::__private::wiring::missing_acknowledgements;
use quorate::Machine as _;
use quorate::raft::{Input, Message, Raft};
use quorate::time::Now;
use quorate_kit::simulated::hybrid_cluster::{Command, baton, group};
use quorate_kit::simulated::peers::open_and;
use quorate_kit::simulated::{ANN, World};
use std::collections::BTreeSet;

const GROUPS: u64 = 40;

fn members_on(world: &World, id: u8) -> impl Iterator<Item = &Raft> {
    (1..=GROUPS).filter_map(move |number| world.raft(id, group(number)))
}

/// After how many acknowledgements of its whole log a copy of this leader commits it.
fn acknowledgements_until_commit(leader: &Raft, now: Now) -> Option<usize> {
    let (mut copy, matched) = (leader.clone(), leader.log().last().index);
    let message = Message::Matched { term: leader.term(), matched, round: 0 };
    let lagging = leader.peers().filter(|it| it.1.matched < matched);
    (1..).zip(lagging).find_map(|(count, (from, _))| {
        copy.step(now, Input::Message { from, message }, &mut Vec::new()).unwrap();
        (copy.commit() > leader.commit()).then_some(count)
    })
}

#[test]
fn a_leader_misses_no_more_acknowledgements_than_let_it_commit() {
    let (mut it, mut seen) = (SlowCluster::new(20, 0), BTreeSet::new());
    it.costs = [100, 200, 300, 400, 500];
    for _ in 0..400 {
        it.run(20, 1);
        for leader in (1..=5).flat_map(|id| members_on(&it.world, id)).filter(|it| it.leads()) {
            let missing = missing_acknowledgements(leader);
            assert!(missing <= leader.peers().count());
            if let Some(enough) = acknowledgements_until_commit(leader, it.world.now()) {
                assert!(missing <= enough, "it misses {missing}, and {enough} are enough");
                seen.insert((missing, enough));
            }
        }
    }
    assert!((1..=3).all(|count| seen.contains(&(count, count))), "{seen:?}");
}

#[test]
fn a_follower_acknowledges_its_write_without_another_message() {
    let mut world = with_groups(4, 4, 1);
    world.pass(3_000);
    let leader = world.leader_in(group(1)).unwrap();
    let (follower, end) = (leader % 4 + 1, world.client(leader));
    let slot = world.raft(follower, group(1)).unwrap().config().me;
    let lag = |world: &World| {
        let raft = world.raft(leader, group(1)).unwrap();
        raft.log().last().index.above(raft.peers().find(|it| it.0 == slot).unwrap().1.matched)
    };
    let command = Command::Second(quorate::data::Command::Add { name: baton(), amount: 1 });
    for request in open_and(group(1), 7, command) {
        world[follower].holds = |_| true;
        end.put(&request);
        world.pass(3);
        assert!(lag(&world) > 0);
        world[follower].release();
        world.pass(1);
        assert_eq!(lag(&world), 0);
    }
}

/// Node 1 has just begun a pause when a write ends that has taken at least this time. Returns whether its groups learn that at once.
fn write_ends_the_pause(it: &mut SlowCluster, millis: u64) -> bool {
    let sum =
        |it: &SlowCluster, of: fn(&Raft) -> u64| members_on(&it.world, 1).map(of).sum::<u64>();
    let entries = |it: &SlowCluster| sum(it, |it| it.log().last().index.number());
    let durable = |it: &SlowCluster| sum(it, |it| it.durable().number());
    it.run(GROUPS, 100);
    it.world[1].holds = |_| true;
    it.run(GROUPS, millis);
    // A pause follows a turn in which more than four groups have had work.
    assert!((0..100).any(|_| {
        let before = entries(it);
        it.run(GROUPS, 1);
        entries(it) > before + 4 && !it.world[1].held.is_empty()
    }));
    let before = durable(it);
    it.world[1].release();
    it.world.turn(1);
    durable(it) > before
}

#[test]
fn only_a_slow_write_ends_the_pause_between_two_turns() {
    let mut it = SlowCluster::new(GROUPS, 0);
    assert!(!write_ends_the_pause(&mut it, 0));
    assert!(write_ends_the_pause(&mut it, 24));
}

/// A follower wishes its epoch to end after 1,500 ms without a commit. Here the receipt of its write is its first input after that time.
#[test]
fn a_follower_whose_write_ends_together_with_its_patience_goes_on() {
    let mut world = with_groups(4, 4, 1);
    world.pass(3_000);
    let leader = world.leader_in(group(1)).unwrap();
    let (follower, end) = (leader % 4 + 1, world.client(leader));
    (1..=4).filter(|id| *id != leader).for_each(|id| world[id].holds = |_| true);
    end.put(&open_and(group(1), 7, ())[0]);
    world.pass(1_490);
    world.jump(30);
    world[follower].release();
    world.turn(follower);
    (1..=4).for_each(|id| world[id].release());
    assert!(world.acquires(ANN, 1));
}
