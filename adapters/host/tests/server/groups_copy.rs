//! A node with many groups whose data folder is put back from a copy, and is accepted because the others have not written down how much
//! log it had.

use quorate::id::{GroupId, Slot, Term};
use quorate::lease::Table;
use quorate::raft::{Message, Raft};
use quorate::replica::Header;
use quorate_host::group::cluster::directory::{Command, DIRECTORY};
use quorate_host::group::cluster::wire::{Item, NODES, read_batch};
use quorate_host::storage::platform::Platform as _;
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::protocol::MemberMessage;
use quorate_kit::Kind::Cluster;
use quorate_kit::simulated::peers::{acquire, open_and};
use quorate_kit::simulated::{Computer, World};
use serde::Serialize;
use std::cell::Cell;
use std::rc::Rc;

/// The node whose folder is put back, the one that has all entries, and the one that was down.
const COPY: u8 = 1;
const FULL: u8 = 2;
const BEHIND: u8 = 3;
const ONE: GroupId = GroupId::new(1);

/// Whether a message of a group from one node to another is lost.
type Loses = fn(u8, u8, GroupId) -> bool;

// All nodes of a test run on its thread.
thread_local! {
    static LOSES: Cell<Loses> = const { Cell::new(|_, _, _| false) };
    /// The epoch that the messages of the first group name.
    static EPOCH: Cell<u64> = const { Cell::new(0) };
}

fn frame_of(item: &impl Serialize) -> Vec<u8> {
    frame::encode(Kind::Member, NODES, item).unwrap()
}

/// What arrives of a frame. No node learns how much log another one has.
fn filtered(from: u8, to: u8, frame: Vec<u8>) -> Vec<u8> {
    let Ok(batch) = read_batch::<Table>(&mut &frame[..], &mut Vec::new()) else { return frame };
    let arrives = |item: &&Item<_>| {
        if let Item::InEpoch(ONE, named, _) = item {
            EPOCH.set(*named);
        }
        match item {
            Item::Group(group, _) | Item::InEpoch(group, ..) => !LOSES.get()(from, to, *group),
            other => !matches!(other, Item::Last(_)),
        }
    };
    batch.iter().filter(arrives).flat_map(frame_of).collect()
}

/// Three nodes with this many groups, which rest.
fn resting(groups: u64) -> World {
    LOSES.set(|_, _, _| false);
    let mut world = World::new(Cluster);
    world.rewrites = Some(Rc::new(filtered));
    let mut world = world.founded();
    world.create(1, groups);
    until(&mut world, "all groups rest", |world| {
        let rests = |at, group| world.raft(at, GroupId::new(group)).is_some_and(Raft::is_quiesced);
        (1..=3).all(|at| (1..=groups).all(|group| rests(at, group)))
    });
    world
}

/// Copies the files of a node that runs, and then ends the node that is to be behind.
fn save(world: &mut World) -> Computer {
    let saved = world[COPY].computer.copy();
    world.kill(BEHIND);
    saved
}

/// All nodes crash, and start again after the copy was put back.
fn put_back(world: &mut World, saved: Computer) {
    world.kill_each([COPY, FULL]);
    world.start_on(COPY, saved);
    world.start_each([FULL, BEHIND]);
}

fn is_copy(world: &World) -> bool {
    world[COPY].computer.check_copy("".as_ref(), false)
}

#[track_caller]
fn until(world: &mut World, what: &str, holds: impl Fn(&World) -> bool) {
    let began = world.millis();
    while !holds(world) {
        world.pass(20);
        assert!(world.millis() < began + 30_000, "waited in vain until {what}");
    }
}

/// The slot of a node in the first group.
fn slot(world: &World, at: u8) -> Option<Slot> {
    Some(world.raft(at, ONE)?.config().me)
}

fn has_caught_up(world: &World, group: GroupId) -> bool {
    world.raft(COPY, group).map(Raft::commit)
        == world.raft(FULL, group).map(|it| it.log().last().index)
}

/// Checks that a group has the lease that the copy lacked.
#[track_caller]
fn assert_kept(world: &mut World, group: GroupId) {
    assert!(world.has_lease_at(world.leader_in(group).unwrap(), group, 7));
}

/// Waits until a leader has committed a command.
fn submit(world: &mut World, group: GroupId, command: impl Serialize) {
    world.pass(1_000);
    submit_at_once(world, group, command);
}

fn submit_at_once(world: &mut World, group: GroupId, command: impl Serialize) {
    until(world, "there is a leader", |world| world.leader_in(group).is_some());
    let leader = world.leader_in(group).unwrap();
    let end = world.raft(leader, group).unwrap().log().last().index.plus(2);
    let client = world.client(leader);
    client.put(&open_and(group, world.millis(), command).concat());
    until(world, "the command is committed", |world| {
        world.raft(leader, group).unwrap().commit() >= end
    });
    world.pass(200);
}

fn tell_to(world: &mut World, to: u8, from: u8, group: GroupId, message: Message) {
    let header = Header { message, early: false, bare: false };
    let message = MemberMessage::<()> { header, entries: Vec::new(), chunk: Vec::new() };
    world.inject(from, to, &frame_of(&Item::InEpoch(group, EPOCH.get(), message)));
}

/// Gives the copy a message of a node, and returns the copy's term and vote afterwards.
fn tell(world: &mut World, from: u8, group: GroupId, message: Message) -> (Term, Option<Slot>) {
    tell_to(world, COPY, from, group, message);
    let raft = world.raft(COPY, group).unwrap();
    (raft.term(), raft.vote())
}

/// Lets all messages arrive, and waits until the folder is no copy any more.
fn heal(world: &mut World) {
    assert!(is_copy(world));
    LOSES.set(|_, _, _| false);
    until(world, "the folder is the node's own", |world| !is_copy(world));
}

#[test]
fn a_leader_that_remembers_what_a_copy_has_acknowledged_makes_way_for_one_that_sends_it_again() {
    let world = &mut resting(4);
    let group = (1..=4).map(GroupId::new).find(|it| world.leader_in(*it) == Some(FULL)).unwrap();
    let saved = save(world);
    world.start(BEHIND);
    world.pass(1_000);
    // A leader forgets what its followers have when its group rests. It does not rest while one of them is behind.
    LOSES.set(|_, to, group| to == BEHIND && group != NODES && group != DIRECTORY);
    submit(world, group, acquire(7));
    world.kill(COPY);
    LOSES.set(|_, _, _| false);
    submit_at_once(world, group, acquire(0));
    assert_eq!(world.leader_in(group), Some(FULL));
    world.start_on(COPY, saved);
    until(world, "the copy has the entry", |world| has_caught_up(world, group));
    world.kill(BEHIND);
    submit(world, group, acquire(1));
    assert_kept(world, group);
}

#[test]
fn a_copy_elects_no_leader_that_lacks_what_it_has_acknowledged() {
    let world = &mut resting(4);
    // It needs no election, so it gets no entry after the copy was made.
    let idle = (2..=4).map(GroupId::new).find(|it| world.leader_in(*it) != Some(BEHIND)).unwrap();
    let later = GroupId::new(5);
    let saved = save(world);
    submit(world, DIRECTORY, Command::Create { first: later, last: later });
    [ONE, later].into_iter().for_each(|group| submit(world, group, acquire(7)));
    put_back(world, saved);
    let all = [DIRECTORY, ONE, idle, later];

    // The node with the entries does not answer, like an older program. Then it answers, but sends no entries.
    LOSES.set(|from, _, _| from == FULL);
    world.pass(3_000);
    assert_eq!(all.map(|group| world.leader_in(group)), [None; 4]);
    LOSES.set(|from, to, group| (from == FULL || to == FULL) && group != NODES);
    world.pass(3_000);
    assert_eq!(world.leader_in(DIRECTORY), None);

    // It sends those of the directory. The group that has lost nothing needs it no longer.
    LOSES.set(|from, to, group| {
        (from == FULL || to == FULL) && group != NODES && group != DIRECTORY
    });
    for _ in 0..2 {
        until(world, "the idle group has a leader", |world| world.leader_in(idle).is_some());
        world.pass(3_000);
        assert!(world.raft(COPY, later).is_some());
        assert_eq!([ONE, later].map(|group| world.leader_in(group)), [None; 2]);
        assert!(is_copy(world));
        world.restart_each(1..=3);
    }

    heal(world);
    world.kill(FULL);
    world.restart(COPY);
    for group in [ONE, later] {
        submit(world, group, acquire(1));
        assert_kept(world, group);
    }
}

#[test]
fn a_copy_neither_follows_a_deposed_leader_nor_campaigns_with_its_old_log() {
    let world = &mut resting(1);
    let saved = save(world);
    let raft = world.raft(COPY, ONE).unwrap();
    let (old, last, vote) = (raft.term(), raft.log().last(), raft.vote());
    tell_to(world, FULL, COPY, ONE, Message::Stale { term: old.next().unwrap() });
    submit(world, ONE, acquire(7));
    let raft = world.raft(FULL, ONE).unwrap();
    let (term, newest) = (raft.term(), raft.log().last());
    put_back(world, saved);
    LOSES.set(|_, _, group| group == ONE);
    world.pass(3_000);

    tell(world, BEHIND, ONE, Message::Rest { term: old, last });
    assert_eq!(world.raft(COPY, ONE).unwrap().leader(), None, "that leader was deposed");
    let asks = |term, last| Message::Vote { term, last, asked_to: true };
    let next = term.next().unwrap();
    assert_eq!(tell(world, BEHIND, ONE, asks(next, last)), (old, vote));
    tell(world, FULL, ONE, Message::Rest { term, last: newest });
    assert_eq!(tell(world, FULL, ONE, Message::Campaign { term, last }), (term, None));
    assert_eq!(tell(world, FULL, ONE, asks(next, newest)), (next, slot(world, FULL)));
}

#[test]
fn a_copy_does_not_vote_twice_in_a_term_without_entries() {
    let world = &mut resting(1);
    let saved = save(world);
    let raft = world.raft(COPY, ONE).unwrap();
    let (old, last) = (raft.term(), raft.log().last());
    let term = old.next().unwrap();
    let asks = |term| Message::Vote { term, last, asked_to: true };
    tell_to(world, FULL, COPY, ONE, Message::Stale { term });
    assert_eq!(tell(world, FULL, ONE, asks(term)), (term, slot(world, FULL)));
    put_back(world, saved);
    LOSES.set(|_, _, group| group == ONE);
    world.pass(3_000);
    assert_eq!(tell(world, BEHIND, ONE, asks(term)).0, old);
    assert!(is_copy(world), "after a restart it would vote in that term");
    heal(world);
}

#[test]
fn a_copy_does_not_revive_a_group_that_was_removed() {
    let world = &mut resting(1);
    let saved = save(world);
    submit(world, ONE, acquire(7));
    submit(world, DIRECTORY, Command::Remove { first: ONE, last: ONE });
    assert!(world.raft(FULL, ONE).is_none());
    put_back(world, saved);
    LOSES.set(|_, _, group| group == DIRECTORY);
    world.pass(3_000);
    assert_eq!(world.leader_in(ONE), None);
    heal(world);
    assert!(world.raft(COPY, ONE).is_none());
}

#[test]
fn a_copy_learns_of_more_groups_than_one_answer_lists() {
    let last = GroupId::new(600);
    let world = &mut resting(last.number());
    let saved = save(world);
    submit(world, last, acquire(7));
    put_back(world, saved);
    LOSES.set(|from, to, group| (from == FULL || to == FULL) && group.number() == 600);
    until(world, "the first group has a leader", |world| world.leader_in(ONE).is_some());
    world.pass(3_000);
    assert_eq!(world.leader_in(last), None);
    heal(world);
    until(world, "the entry is applied", |world| has_caught_up(world, last));
}
