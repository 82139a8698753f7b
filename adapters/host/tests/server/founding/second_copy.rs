//! The file `founded`, which repeats the identity of a group.

use super::lasting_identity::{assert_united, identity};
use super::{THREE, Trouble, remove_files};
use crate::links::{hang_up, stop_second};
use quorate::lease::Table;
use quorate_host::disk::Disk as _;
use quorate_host::service::lease::table;
use quorate_host::storage::backup::{Backup, begun_alone, restore_on};
use quorate_host::storage::platform::Platform as _;
use quorate_kit::Kind::Raft;
use quorate_kit::simulated::{Computer, Elsewhere, FOLDER, Parts as _, World};
use quorate_sim::__private::few_or_all;

fn read(computer: &Computer, name: &str) -> Vec<u8> {
    let folder = computer.open(FOLDER.as_ref()).unwrap();
    let file = folder.open(name).unwrap();
    let mut bytes = vec![0; usize::try_from(folder.length(&file).unwrap()).unwrap()];
    folder.read_at(&file, 0, &mut bytes).unwrap();
    bytes
}

fn write(computer: &Computer, name: &str, bytes: &[u8]) {
    remove_files(computer, &[name]);
    let folder = computer.open(FOLDER.as_ref()).unwrap();
    let file = folder.create(name, 0).unwrap();
    folder.write_at(&file, 0, bytes).unwrap();
    folder.sync(&file).and_then(|()| folder.sync_folder()).unwrap();
}

/// Restores the leader's state for node 1 on a new computer, and stops the founders.
fn restore(world: &mut World) -> Computer {
    let replica = world[world.leader()].server.replica::<Table>().unwrap();
    let backup = Backup::of(replica, (1, 1)).unwrap();
    let computer = Computer::new(11);
    world.kill_each(world.started());
    restore_on(&computer, &world.config(1).into_raft(), &backup, table(), world.now()).unwrap();
    computer
}

#[test]
fn a_node_with_a_whole_group_file_starts_although_it_cannot_read_the_copy() {
    let mut world = World::running(THREE);
    world.kill(3).state().unreadable = Some(("founded", 0));
    world.try_start_as(world.launch(3)).unwrap();
    assert_united(&mut world, &[1, 2, 3], "an unreadable copy");
}

#[test]
fn a_start_renews_a_damaged_copy() {
    let mut world = World::running(THREE);
    let before = identity(&mut world, 3);
    world.cut(3, [1, 2]);
    for bytes in [&[][..], &[0; 40], &[7; 40]] {
        write(&world.kill(3), "founded", bytes);
        world.start(3);
        write(&world.kill(3), "group", &[0; 40]);
        world.start(3);
        assert_eq!(identity(&mut world, 3), before);
        world.pass(100);
        world.cuts.clear();
        world.pass(1_000);
        world.cut(3, [1, 2]);
    }
}

/// Version 0.1.2 leaves `founded` in place when it recovers a group. Returns such a folder, and the identity of the lost group.
fn recover_with_stale_copy(world: &mut World) -> (Computer, u64) {
    let lost = identity(world, 1);
    let stale = read(&world[1].computer, "founded");
    let computer = restore(world);
    write(&computer, "founded", &stale);
    (computer, lost)
}

#[test]
fn a_start_replaces_the_copy_of_a_lost_group() {
    let mut world = World::running(THREE);
    let (computer, lost) = recover_with_stale_copy(&mut world);
    world.start_on(1, computer);
    let begun = identity(&mut world, 1);
    remove_files(&world.kill(1), &["group"]);
    world.start(1);
    assert_ne!(begun, lost);
    assert_eq!(identity(&mut world, 1), begun);
}

/// The file `group` is removed before the first start with this version.
#[test]
fn a_recovered_node_does_not_take_the_identity_of_the_lost_group_from_a_stale_copy() {
    let mut world = World::running(THREE);
    let (computer, lost) = recover_with_stale_copy(&mut world);
    remove_files(&computer, &["group"]);
    world.start_on(1, computer);
    world.pass(3_000);
    assert_ne!(identity(&mut world, 1), lost);
}

/// A group that node 1 has restored, and that node 2 has joined.
fn restored_pair() -> World {
    let mut world = World::running(Raft.founders(2));
    let first = restore(&mut world);
    world.start_on(1, first);
    world.pass(3_000);
    let second = Computer::new(12);
    world.admit(2, &second);
    world.start_on(2, second);
    world.pass(2_000);
    world
}

#[test]
fn a_restored_node_sends_no_old_hello_to_a_member_that_hangs_up() {
    let mut world = restored_pair();
    world.elsewhere = Elsewhere::Answers;
    world.kill(2);
    let [introductions, old] = hang_up(&mut world);
    assert!(introductions > 0);
    assert_eq!(old, 0);
}

/// The copy has no peers. That does not mean that the node has met none.
#[test]
fn a_restored_node_that_others_have_joined_is_not_alone_without_its_group_file() {
    let mut world = restored_pair();
    let computer = world.kill(1);
    let folder = tempfile::tempdir().unwrap();
    let mut config = world.config(1).into_raft();
    config.node.data = folder.path().to_owned();
    for name in ["group", "founded"] {
        std::fs::write(folder.path().join(name), read(&computer, name)).unwrap();
    }
    assert_eq!(begun_alone(&config), None, "with both files");
    std::fs::remove_file(folder.path().join("group")).unwrap();
    assert_eq!(begun_alone(&config), None, "with the copy alone");
}

#[test]
fn a_member_without_its_group_file_sends_no_old_hello_to_one_that_hangs_up() {
    let mut world = World::running(Raft.founders(2));
    let (second, _) = stop_second(&mut world);
    world.kill(1);
    remove_files(&second, &["group"]);
    world.start_on(2, second);
    let [introductions, old] = hang_up(&mut world);
    assert!(introductions > 2);
    assert_eq!(old, 0);
}

/// Founders lose `group` in the middle of a troubled founding.
fn forget_at_random(seed: u64, needs_all: bool) -> Result<(), String> {
    let count = if seed.is_multiple_of(3) { 5 } else { 3 };
    let mut it = Trouble::new(seed, count, needs_all);
    (1..=2 + seed % 6).for_each(|client| it.step(client));
    (1..=count).for_each(|id| it.start(id));
    for _ in 0..=seed % 2 {
        let id = it.any();
        remove_files(&it.world.kill(id), &["group"]);
        it.world.start(id);
    }
    if needs_all {
        it.world.cuts.clear();
        it.world.pass(8_000);
    }
    it.recover()
}

#[test]
fn founders_finish_a_troubled_founding_after_some_have_lost_their_group_files() {
    let failed = (0..few_or_all(16, 120)).filter_map(|seed| {
        Some(format!("seed {seed}: {}", forget_at_random(seed, seed % 4 == 3).err()?))
    });
    assert_eq!(Vec::from_iter(failed), [""; 0]);
}
