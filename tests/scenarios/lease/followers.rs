//! Only the wall clocks of followers are set.

use super::time::{Group, HOUR, is_granted, is_held};
use quorate::id::{ClientId, Index, Slot};
use quorate::lease::{Config, Table};
use quorate::limits::BOARD;
use quorate::replica::Request;
use quorate::time::Span;
use quorate_sim::cluster::Cluster;
use quorate_sim::raft::Setup as RaftSetup;
use quorate_sim::replica::{Ask, Setup};

/// The leader first.
fn slots(group: &Group) -> [u8; 3] {
    [0, 1, 2].map(|it| (group.leader() + it) % 3)
}

fn set_clock(group: &mut Group, of: u8, ahead: i64) {
    group.members.nodes[usize::from(of)].wall_ahead_micros = Some(ahead);
}

fn last(group: &Group, of: u8) -> Index {
    group.members.machine(of).raft().log().last().index
}

fn open(group: &mut Group, client: u64) {
    let request = Request::Open { client: ClientId::new(client) };
    group.members.ask(group.leader(), Ask::Submit(vec![request])).unwrap();
    group.members.settle();
}

/// Ann has a lease in a group that has quiesced.
fn quiesced() -> Group {
    let mut group = Group::new([Some(0); 3]);
    let (clock, roster) = Default::default();
    let raft = RaftSetup { seed: 1, rests: true, ..RaftSetup::of(3) };
    let state = Table::new(Config::default(), BOARD);
    group.members = Cluster::new(3, Setup { raft, clock, roster, state });
    group.set([Some(0); 3]);
    group.members.pass(Span::millis(1_000));
    open(&mut group, 7);
    assert!(is_granted(group.acquire("ann")));
    group.members.pass(Span::millis(1_000));
    assert!(is_quiesced(&group));
    group
}

fn is_quiesced(group: &Group) -> bool {
    (0..3).all(|it| group.members.machine(it).raft().is_quiesced())
}

#[track_caller]
pub(super) fn assert_ann_holds(group: &mut Group) {
    group.members.pass(Span::millis(2_000));
    let response = group.acquire("bob");
    assert!(is_held(response), "Ann's lease has ended early: {response:?}");
}

#[test]
fn a_step_in_a_quiesced_group_ends_no_lease() {
    let mut group = quiesced();
    let [leader, followers @ ..] = slots(&group);
    for follower in followers {
        set_clock(&mut group, follower, HOUR);
    }
    group.members.pass(Span::millis(1_000));
    group.members.crash(Slot::new(leader), 0);
    followers.into_iter().for_each(|it| group.members.restart(it));
    assert_ann_holds(&mut group);
}

#[test]
fn a_wrong_clock_costs_no_entry_and_lets_the_group_quiesce() {
    let mut group = quiesced();
    let [leader, follower, _] = slots(&group);
    let before = last(&group, leader);
    set_clock(&mut group, follower, HOUR);
    assert!(is_held(group.acquire("bob")));
    group.members.pass(Span::millis(3_000));
    assert_eq!(last(&group, leader), before.next());
    assert!(is_quiesced(&group));
}

#[test]
fn a_quiesced_group_sends_no_word_whatever_the_wall_clocks_show() {
    let mut group = quiesced();
    group.set([Some(HOUR), Some(-HOUR), None]);
    for _ in 0..8 {
        group.members.jump(Span::secs(1));
        for from in 0..3 {
            group.members.tick(from);
            assert!((0..3).all(|to| !group.members.deliver(from, to)));
        }
    }
}
