//! Followers ask their leader for marked timestamps: the request must arrive, must outlast the leader, and must end with its reason.

use super::time::{Group, HOUR, is_granted, is_held};
use quorate::id::{ClientId, Incarnation, Index, NodeId, Slot};
use quorate::lease::{Command, Config, Name, Table};
use quorate::limits::BOARD;
use quorate::membership::Address;
use quorate::membership::roster::MemberId;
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

#[track_caller]
fn assert_an_outage_counts(group: &mut Group) {
    let living = group.members.living();
    living.iter().for_each(|it| group.members.crash(*it, 0));
    group.members.pass(Span::secs(600));
    living.iter().for_each(|it| group.members.start(*it));
    group.members.pass(Span::millis(2_000));
    let leader = group.leader();
    let lag = group.members.machine(leader).held_back(group.members.now_of(Slot::new(leader)));
    assert!(is_granted(group.acquire("bob")), "the lease goes on, and the time lags by {lag:?}");
}

#[test]
fn followers_of_a_quiesced_group_tell_of_a_step() {
    let mut group = quiesced();
    let [leader, followers @ ..] = slots(&group);
    for follower in followers {
        set_clock(&mut group, follower, HOUR);
        // The most that a node's sweep can do.
        group.members.tick(follower);
    }
    group.members.pass(Span::millis(1_000));
    group.members.crash(Slot::new(leader), 0);
    followers.into_iter().for_each(|it| group.members.restart(it));
    assert_ann_holds(&mut group);
}

#[test]
fn a_follower_that_keeps_asking_costs_one_entry_and_lets_the_group_quiesce() {
    let mut group = quiesced();
    let [leader, follower, _] = slots(&group);
    let before = last(&group, leader);
    set_clock(&mut group, follower, HOUR);
    assert!(is_held(group.acquire("bob")));
    group.members.pass(Span::millis(3_000));
    assert_eq!(last(&group, leader), before.plus(2));
    assert!(is_quiesced(&group));
}

#[test]
fn the_first_entry_of_a_new_term_does_not_undo_the_mark() {
    let mut group = Group::new([Some(0); 3]);
    assert!(is_granted(group.acquire("ann")));
    let [leader, followers @ ..] = slots(&group);
    followers.into_iter().for_each(|it| set_clock(&mut group, it, HOUR));
    group.members.pass(Span::millis(1_000));
    let marked = last(&group, leader);

    // The same member is elected again, and all crash when the followers have its first entry.
    group.members.ask(leader, Ask::StepDown).unwrap();
    group.members.settle();
    group.members.jump(Span::millis(400));
    for _ in 0..100 {
        for follower in followers {
            group.members.deliver(leader, follower);
        }
        if followers.iter().all(|it| last(&group, *it) > marked) {
            break;
        }
        if followers.map(|it| group.members.deliver(it, leader)) == [false; 2] {
            group.members.ring(leader);
        }
    }
    assert_eq!(followers.map(|it| last(&group, it)), [marked.next(); 2]);
    group.members.crash(Slot::new(leader), 0);
    followers.into_iter().for_each(|it| group.members.restart(it));
    assert_ann_holds(&mut group);
}

/// No clock is set. The follower takes an old entry that is not committed for a new one.
#[test]
fn an_entry_that_has_waited_for_a_quorum_does_not_stop_the_time_in_the_next_outage() {
    let mut group = Group::new([Some(0); 3]);
    let [leader, followers @ ..] = slots(&group);
    open(&mut group, 8);
    let [scope, holder] = ["door", "ann"].map(|it| Name::new(it).unwrap());
    let command = Command::Acquire { scope, holder, duration: Span::secs(60) };
    let request = Request::Command { client: ClientId::new(8), sequence: 1, command };
    group.members.ask(leader, Ask::Submit(vec![request])).unwrap();
    group.members.settle();
    assert!(is_held(group.acquire("bob")));

    followers.into_iter().for_each(|it| group.members.crash(Slot::new(it), 0));
    open(&mut group, 9);
    group.members.pass(Span::secs(15));
    group.members.start(Slot::new(followers[0]));
    // The leader meets its deadlines between two messages.
    for _ in 0..100 {
        let delivered = [(leader, followers[0]), (followers[0], leader)];
        if delivered.map(|(from, to)| group.members.deliver(from, to)) == [false; 2] {
            group.members.ring(leader);
        } else {
            group.members.tick(leader);
        }
    }
    group.members.start(Slot::new(followers[1]));
    group.members.pass(Span::millis(1_000));
    assert_an_outage_counts(&mut group);
}

#[test]
fn a_follower_that_was_removed_asks_for_no_marks() {
    let mut group = Group::new([Some(0); 3]);
    let [leader, wrong, _] = slots(&group);
    let life = |slot: u8| MemberId {
        node: NodeId::new(u64::from(slot) + 1),
        incarnation: Incarnation::new(10),
    };
    for slot in 0..3 {
        let (address, founder) = (Address::default(), Some(Slot::new(slot)));
        let admit = Ask::Admit { life: life(slot), address, founder, replaces: None };
        group.members.ask(leader, admit).unwrap();
        group.members.pass(Span::millis(100));
    }
    set_clock(&mut group, wrong, HOUR);
    group.members.pass(Span::millis(200));
    group.members.ask(leader, Ask::Dismiss(life(wrong))).unwrap();
    group.members.pass(Span::millis(2_000));
    assert_eq!(group.members.machine(leader).raft().configuration().members().len(), 2);
    group.members.crash(Slot::new(wrong), 0);
    group.members.pass(Span::secs(30));
    assert!(is_granted(group.acquire("ann")));
    assert_an_outage_counts(&mut group);
}

#[test]
fn a_step_long_before_a_lease_does_not_stop_the_time_in_an_outage() {
    let mut group = Group::new([Some(0); 3]);
    group.set([Some(HOUR); 3]);
    group.members.pass(Span::secs(30));
    assert!(is_granted(group.acquire("ann")));
    group.members.pass(Span::millis(1_000));
    assert_an_outage_counts(&mut group);
}

#[test]
fn a_follower_whose_clock_is_set_right_again_asks_no_more() {
    let mut group = Group::new([Some(0); 3]);
    assert!(is_granted(group.acquire("ann")));
    let [_, follower, _] = slots(&group);
    for ahead in [HOUR, 0] {
        set_clock(&mut group, follower, ahead);
        group.members.pass(Span::millis(500));
    }
    assert!(is_held(group.acquire("bob")));
    assert_an_outage_counts(&mut group);
}
