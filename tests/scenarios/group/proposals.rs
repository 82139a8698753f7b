//! How many commands a group takes: normal ones that are not committed yet, and critical ones in a second.

use super::states::{ANN, acquire, custody};
use super::world::{Packet, SMALL, World};
use quorate::StateMachine as _;
use quorate::group::{Decree, Input};
use quorate::id::{ClientId, Index};
use quorate::lease::Custody;
use quorate::limits::SERVER;
use quorate::raft::Message;
use quorate::replica::{self, Header, Request};
use quorate::rules::RulesNumber;

/// Gives the leader a proposal of so many requests. Returns its last entry, if the leader has taken it.
fn propose(world: &mut World<Custody>, count: usize) -> Option<Index> {
    let (leader, requests) =
        (world.leader().unwrap(), vec![Request::Open { client: ClientId::new(100) }; count]);
    let last = |world: &World<Custody>| world.groups[leader].replica().raft().log().last().index;
    let before = last(world);
    world.step(leader, Input::Replica(replica::Input::Submit { requests: &requests }));
    Some(last(world)).filter(|it| *it > before)
}

fn taken_without_a_commit(state: fn() -> Custody, each: usize) -> usize {
    let mut world = World::new(SERVER, state);
    std::iter::from_fn(|| propose(&mut world, each)).count() * each
}

#[test]
fn a_leader_takes_128_proposals_or_8192_requests_without_a_commit() {
    assert_eq!(
        [1, 64, 1_024].map(|each| taken_without_a_commit(custody, each)),
        [128, 8_192, 8_192]
    );
}

#[test]
fn below_rules_6_it_takes_128_requests() {
    let older = || {
        let mut it = custody();
        it.set_rules_number(RulesNumber::new(5).unwrap());
        it
    };
    assert_eq!(taken_without_a_commit(older, 64), 128);
}

/// The followers hold parts of the second proposal, as after a write that a crash has cut short.
#[test]
fn a_leader_commits_no_part_of_a_proposal() {
    let mut world = World::new(SERVER, custody);
    let (leader, first) = (world.leader().unwrap(), propose(&mut world, 10).unwrap());
    propose(&mut world, 10).unwrap();
    world.rewrite = Box::new(move |_, packet| {
        if let Packet::Raft(Header { message: Message::Matched { matched, .. }, .. }, _) = packet {
            *matched = first.plus(5);
        }
        true
    });
    world.run(5);
    assert_eq!(world.groups[leader].replica().raft().commit(), first);
}

/// Of the members that report, one lacks the committed proposal, one has nothing after it, and one has thousands of entries more. All have
/// restarted, and do not know what was committed.
#[test]
fn a_committed_proposal_stays_however_many_entries_follow_it() {
    let mut world = World::new(SERVER, custody);
    let leader = world.leader().unwrap();
    let [long, short, lagging] = [1, 2, 3].map(|nth| (leader + nth) % 4);
    world.passes = Box::new(move |_, to, _| to != lagging);
    let committed = propose(&mut world, 333).unwrap();
    world.run(5);
    assert_eq!(world.groups[leader].replica().raft().commit(), committed);
    world.passes = Box::new(move |_, to, _| to == long || to == leader);
    while propose(&mut world, 60).is_some() {}
    world.run(5);
    assert_eq!(world.groups[long].replica().raft().log().last().index, committed.plus(128 * 60));
    world.is_up[leader] = false;
    world.passes = Box::new(|_, _, it| !matches!(it, Packet::Raft(..)));
    [long, short, lagging].into_iter().for_each(|it| world.restart(it, custody()));
    world.critical(ANN, acquire("door", "ann", 1));
    world.run(300);
    assert_eq!(
        (world.charter.opening().epoch, world.charter.opening().base.entry.index),
        (1, committed)
    );
}

/// An opening holds three commands here, so epochs of 100 ms would allow 30 in a second.
#[test]
fn full_openings_follow_each_other_at_once_and_still_leave_time_for_normal_commands() {
    let mut world = World::new(SMALL, custody);
    let (mut accepted, mut led) = (0, 0);
    for _ in 0..1_000 {
        while world.charter.queue().len() < 6 {
            accepted += 1;
            world.order(ANN, &Decree::Critical(acquire("door", "ann", 1)));
        }
        world.run(1);
        led += usize::from(world.leader().is_some());
    }
    assert!(accepted > 150 && led > 200, "{accepted} commands, and a leader for {led} ms");
}
