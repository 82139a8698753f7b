//! What happens to each group until its files are taken. The release has recorded its data from this, and each later version goes through it again.

use crate::keys::Key;
use crate::modes::Mode;
use crate::old_client::{self, Signed, add, applied, done};
use crate::settings::{BOB, BOBS_KEY, FOUNDERS, config};
use crate::shop::{Command, Response};
use crate::wire;
use crate::world::{Happening, Stimulus, World};
use quorate::StateMachine;
use quorate::id::NodeId;
use quorate::member::client::Request;
use quorate::member::{Keys, Status};
use quorate::time::Span;

/// The node that joins, follows and leaves. The recorded transcript is its whole life.
pub const GUEST: u64 = 5;
const WITH_GUEST: [u64; 5] = [1, 2, 3, 4, 5];
/// The members when the files are taken, and the founder that was removed before.
pub const MEMBERS: [u64; 4] = [2, 3, 4, 6];
pub const REMOVED: u64 = 1;
/// The member whose files have two visits that the log lacks.
pub const LONER: u64 = 3;
/// The door of the visit that the removed founder could not merge.
pub const ORPHANS_DOOR: u8 = 9;
/// The session whose first command is the group's first, and adds this amount.
pub const SESSION: u64 = 77;
pub const FIRST_SUM: u64 = 5;

const HOUR: Span = Span::secs(3_600);

/// The critical request that makes the last change of the sum before the files are taken.
pub fn bobs_request(command: &[u8]) -> Signed<'_> {
    Signed { client: BOB, key: BOBS_KEY, sequence: 1, attempt: [0xb0b, 1], command: Some(command) }
}

/// Tells the story up to where the files are taken. The seed decides who wins the elections.
pub fn until_the_files(mode: Mode, seed: u64) -> World {
    let mut world = World::new(mode, config(mode), 1_000 * seed);
    world.wire = Box::new(wire::of_the_release(mode));
    found(&mut world);
    // In a hybrid group, the number of the epoch decides who stands first.
    (0..seed).for_each(|_| _ = world.strongest(Command::Add(0)));
    admit_the_guest(&mut world);
    replace_the_leaders(&mut world);
    let_the_guest_catch_up(&mut world);
    if mode.merges() {
        merge_an_island(&mut world);
    }
    replace_a_founder(&mut world);
    let_both_leave(&mut world);
    leave_work_in_the_files(&mut world);
    world
}

fn found(world: &mut World) {
    world.start(&FOUNDERS);
    world.settle(&FOUNDERS);
    assert_eq!(old_client::open(world, SESSION), [1]);
    assert_eq!(old_client::command(world, SESSION, 1, &add(FIRST_SUM)), done(FIRST_SUM));
    world.normal(Command::acquire("door", "ann", HOUR));
    world.strongest(Command::acquire("safe", "ann", HOUR));
    world.normal(Command::Visit(0));
    count(world, 45);
}

/// Adds 1 so many times.
#[track_caller]
pub fn count(world: &mut World, times: usize) {
    let Response::Number(sum) = world.normal(Command::Add(1)) else { panic!("no number") };
    for more in 1..times as u64 {
        assert_eq!(world.normal(Command::Add(1)), Response::Number(sum + more));
    }
}

pub fn join(world: &mut World, node: u64) {
    world.start(&[node]);
    if world.mode.is_hybrid() {
        world.operate(Request::Add(NodeId::new(node), Key(node as u8).public()));
    }
}

/// With Raft alone, the host of the member `by` asks for the removal.
pub fn remove(world: &mut World, node: u64, by: u64) {
    if world.mode.is_hybrid() {
        world.operate(Request::Remove(NodeId::new(node)));
    } else {
        world.give(by, Stimulus::Remove(node));
    }
}

/// All that a test compares of the guest.
pub fn describe_guest(world: &World) -> String {
    let guest = world.member(GUEST);
    if guest.status() != Status::Running {
        return format!("{:?}", guest.status());
    }
    if let Some(visits) = guest.unmerged_visits() {
        return format!("{visits} visits with the unmerged ones");
    }
    let mut snapshot = Vec::new();
    guest.state().snapshot(&mut snapshot).unwrap();
    let digest = crate::keys::fnv(0, &snapshot);
    format!("{}, snapshot {digest:016x}", world.describe(GUEST))
}

/// Notes the guest after a quiet while, so that a member with other timers has come as far.
fn note_guest(world: &mut World) {
    world.run(300);
    world.note(GUEST, Happening::Noted(describe_guest(world)));
}

fn admit_the_guest(world: &mut World) {
    join(world, GUEST);
    world.settle(&WITH_GUEST);
    note_guest(world);
    world.normal(Command::acquire("gate", "ann", Span::millis(100)));
    world.strongest(Command::Add(10));
    count(world, 3);
    world.settle(&WITH_GUEST);
    // The end of an epoch fails a read.
    let is_read = (0..10).any(|_| {
        world.give(GUEST, Stimulus::Read);
        world.run(300);
        world.has_read()
    });
    assert!(is_read);
    note_guest(world);
}

fn replace_the_leaders(world: &mut World) {
    let guest = world.member(GUEST);
    let leader = guest.primary().or(guest.leader()).unwrap();
    world.host(leader).side = 1;
    world.run_until("other leaders", |it| {
        let other = it.member(if leader == 2 { 3 } else { 2 });
        it.mode.is_hybrid() || other.leader().is_some_and(|it| it != leader)
    });
    world.strongest(Command::Add(20));
    world.host(leader).side = 0;
    world.settle(&WITH_GUEST);
    let leader = world.member(GUEST).leader().unwrap();
    world.start(&[leader]);
    count(world, 2);
    world.settle(&WITH_GUEST);
    note_guest(world);
}

fn let_the_guest_catch_up(world: &mut World) {
    world.give(GUEST, Stimulus::Stop);
    for _ in 0..3 {
        world.strongest(Command::Add(30));
        count(world, 2);
    }
    world.start(&[GUEST]);
    world.settle(&WITH_GUEST);
    world.strongest(Command::Add(40));
    world.settle(&WITH_GUEST);
    note_guest(world);
}

fn merge_an_island(world: &mut World) {
    let leader = world.member(GUEST).leader();
    let neighbour = if leader == Some(4) { 3 } else { 4 };
    world.host(GUEST).side = 1;
    world.host(neighbour).side = 1;
    world.run(3_000);
    world.visit_unmerged(GUEST, 1);
    world.visit_unmerged(neighbour, 2);
    world.run_until("an exchange", |it| {
        [GUEST, neighbour].iter().all(|node| it.member(*node).unmerged_visits() == Some(3))
    });
    note_guest(world);
    world.host(GUEST).side = 0;
    world.host(neighbour).side = 0;
    world.settle(&WITH_GUEST);
    assert_eq!(world.member(GUEST).state().all_visits(), 3);
    note_guest(world);
}

fn replace_a_founder(world: &mut World) {
    world.set_contacts(&[2, 3, 4, GUEST]);
    join(world, 6);
    world.settle(&[1, 2, 3, 4, GUEST, 6]);
    note_guest(world);
    world.host(REMOVED).side = 1;
    if world.mode.merges() {
        world.visit_unmerged(REMOVED, ORPHANS_DOOR);
    }
    remove(world, REMOVED, 2);
    world.settle(&[2, 3, 4, GUEST, 6]);
    note_guest(world);
}

/// The members forget the removed founder before they hear it again, so they cannot merge its visit.
fn let_both_leave(world: &mut World) {
    remove(world, GUEST, GUEST);
    // The guest's first requests are lost, so a member with a slower timer sends one too before it is removed.
    if !world.mode.is_hybrid() {
        world.host(GUEST).side = 2;
        world.run(400);
        world.host(GUEST).side = 0;
    }
    world.run_until("the guest's leave", |it| it.member(GUEST).status() == Status::Left);
    note_guest(world);
    world.give(GUEST, Stimulus::Stop);
    world.set_contacts(&MEMBERS);
    world.settle(&MEMBERS);
    count(world, 45);
    world.strongest(Command::Add(50));
    world.run(2_000);
    world.host(REMOVED).side = 0;
    world.run_until("the founder's leave", |it| it.member(REMOVED).status() == Status::Left);
    world.give(REMOVED, Stimulus::Stop);
}

fn leave_work_in_the_files(world: &mut World) {
    if let Some(primary) = world.member(2).primary() {
        world.give(primary, Stimulus::Stop);
        world.strongest(Command::Add(60));
    }
    // Each start shortens the files.
    world.start(&MEMBERS);
    world.settle(&MEMBERS);
    count(world, 3);
    if world.mode.is_hybrid() {
        let Response::Number(sum) = world.normal(Command::Add(0)) else { panic!("no number") };
        bobs_request(&add(1_000)).expect(world, &MEMBERS, &applied(sum + 1_000));
    }
    // In a hybrid group, no opening covers this command.
    world.normal(Command::Visit(0));
    world.settle(&MEMBERS);
    if world.mode.merges() {
        world.host(LONER).side = 1;
        world.visit_unmerged(LONER, 3);
        world.visit_unmerged(LONER, 4);
    }
    // This start ends between writing an image and erasing the other file.
    world.host(4).is_stuck = true;
    world.start(&[4]);
    let synced = world.host(4).disk.done().unwrap();
    world.step(4, synced);
    world.give(4, Stimulus::Stop);
    world.host(4).disk.done();
    world.host(4).is_stuck = false;
}
