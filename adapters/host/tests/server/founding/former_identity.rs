//! Nodes that give up their identity, or lose it with their file `group`.

use super::lasting_identity::{
    assert_united, commit, compact, computer, identity, overtaken_without_the_fifth,
    two_groups_that_wait_for_the_fifth,
};
use super::{THREE, cut_off_first_leader, first_difference, restart_forgetful, start_with_timeout};
use quorate_kit::simulated::{Computer, World, port};

/// Lets only this node work, while no time passes.
fn run_alone(world: &mut World, id: u8) {
    while world.turn(id) {}
}

/// Runs the first group until node 1 opens a connection to node 5. It has sent nothing on it yet.
fn dial_the_fifth(world: &mut World) {
    world.cuts.remove(&(1, 5));
    for _ in 0..4_000 {
        world.jump(1);
        run_alone(world, 6);
        run_alone(world, 7);
        let before = world.attempts_on(port(5)).len();
        while world.turn(1) {
            if world.attempts_on(port(5)).len() > before {
                return;
            }
        }
    }
    panic!("node 1 does not connect{}", world.logs());
}

/// Node 5 has the identity of the first group, and restarts. In one turn it accepts node 1, which leads that group, and takes the
/// identity of the second group. Then it must not listen to node 1.
fn accept_and_leave_in_one_turn(crashes_in_handshake: bool) {
    let mut world = two_groups_that_wait_for_the_fifth();
    world.cut(5, 1..=7);
    world.cuts.remove(&(5, 1));
    start_with_timeout(&mut world, 5, 1_000, Computer::new(5));
    world.pass(500);
    assert_eq!(identity(&mut world, 5), identity(&mut world, 1));
    if crashes_in_handshake {
        dial_the_fifth(&mut world);
        run_alone(&mut world, 1);
    }
    let fifth = world.kill(5);
    run_alone(&mut world, 1);
    world.cuts.insert((5, 1));
    world.cuts.remove(&(5, 4));
    start_with_timeout(&mut world, 5, 1_000, fifth);

    // Node 4 refuses node 5, which then asks how it stands.
    [5, 4, 5].into_iter().for_each(|id| run_alone(&mut world, id));
    dial_the_fifth(&mut world);
    // The introduction of node 1 and the answer of node 4 arrive together.
    [5, 1, 4, 5].into_iter().for_each(|id| run_alone(&mut world, id));
    assert_eq!(world[5].said("so it takes their identity"), 1, "{}", world.logs());
    assert_eq!(world[5].said("belongs to another group"), 1, "{}", world.logs());

    world.cut(5, [4]);
    world.cuts.remove(&(5, 1));
    world.pass(1_500);
    assert_eq!(identity(&mut world, 5), identity(&mut world, 4));
    let leader = world[5].server.raft().unwrap().leader();
    assert_eq!(leader, None, "commit {}{}", commit(&world, 5), world.logs());
}

#[test]
fn a_founder_does_not_listen_to_a_leader_that_it_accepts_in_the_turn_in_which_it_leaves() {
    accept_and_leave_in_one_turn(false);
}

/// Two introductions in a row get no answer, so node 1 may send the old hello, which has no identity.
#[test]
fn such_a_founder_does_not_listen_after_it_has_crashed_in_the_handshake_before() {
    accept_and_leave_in_one_turn(true);
}

/// Node 1 has applied entries of the first group. Neither its roster nor that of node 4 has the other one's disk.
#[test]
fn a_member_that_has_lost_its_group_file_stays_out_of_a_second_group() {
    let mut world = two_groups_that_wait_for_the_fifth();
    let before = commit(&world, 1);
    world.cut(1, [6, 7]);
    restart_forgetful(&mut world, 1);
    world.cuts.retain(|it| ![(1, 4), (4, 1)].contains(it));
    world.pass(3_000);
    let after = commit(&world, 1);
    let difference = first_difference(&world, [1, 4]);
    assert!(after <= before, "from {before} to {after}, differs at {difference:?}{}", world.logs());
}

/// The member without the file first meets a leader whose entries have reached no other founder.
#[test]
fn a_member_returns_after_another_has_lost_its_group_file_and_met_the_overtaken_first_leader() {
    let mut world = World::new(THREE);
    (1..=3).for_each(|id| world.start_on(id, computer(id)));
    let first = cut_off_first_leader(&mut world, &[1, 2, 3]);
    let forgetful = first % 3 + 1;
    let away = forgetful % 3 + 1;
    world.pass(3_000);
    compact(&mut world);
    world.kill(away);
    restart_forgetful(&mut world, forgetful);
    world.cuts.clear();
    world.pass(3_000);
    world.start(away);
    assert_united(&mut world, &[1, 2, 3], "one lost file");
}

/// A later leader draws an identity. The overtaken first leader returns before the member that has kept the group's identity.
#[test]
fn a_member_returns_after_a_later_leader_has_met_the_overtaken_first_leader() {
    let mut world = overtaken_without_the_fifth(0);
    start_with_timeout(&mut world, 5, 1_000, computer(5));
    world.pass(2_000);
    compact(&mut world);
    world.kill(5);
    [1, 3, 4].into_iter().for_each(|id| restart_forgetful(&mut world, id));
    world.pass(4_000);
    assert_eq!(identity(&mut world, 1) >> 48, 0xffff, "{}", world.logs());
    world.cuts.retain(|it| ![(1, 2), (2, 1)].contains(it));
    world.pass(3_000);
    world.start(5);
    assert_united(&mut world, &[1, 2, 3, 4, 5], "three lost files");
}
