//! A cluster over its life: nodes are replaced, clocks are set, and commands of the operator are interrupted. No node lies.

use super::{with_groups, with_rules_6};
use quorate::id::NodeId;
use quorate::time::{Instant, Now};
use quorate_host::client::hybrid_cluster::operator::Operator;
use quorate_host::client::hybrid_cluster::{Client, Transport};
use quorate_host::client::session::Failure;
use quorate_host::group::hybrid_cluster::directory::{DIRECTORY, Directory};
use quorate_kit::Kind::HybridCluster;
use quorate_kit::simulated::hybrid_cluster::{WITHIN, group};
use quorate_kit::simulated::programs::Both;
use quorate_kit::simulated::{
    ANN, BOB, Launch, Line, OPERATOR, Parts as _, Wires, World, config_of,
};
use quorate_sim::__private::few_or_all;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

pub(super) fn node(id: u8) -> NodeId {
    NodeId::new(id.into())
}

/// Starts a node whose file lists the founders and itself, as the manual says.
fn join(world: &mut World, id: u8, through: u8) {
    world.start_as(Launch { through: Some(through), ..world.launch(id) });
}

/// `quorate cluster add` and `quorate cluster remove`, both with the file of the new node.
fn add_and_remove(world: &mut World, old: u8, new: u8) -> Result<(), Failure> {
    world.operate(new, |it| it.add_node(node(new), &mut drop))?;
    world.operate(new, |it| it.remove_node(node(old), &mut drop))?;
    world.kill(old);
    Ok(())
}

/// `add` and `remove` both move a replica of the first group, so its seats run out with the 15th replacement.
#[test]
#[ignore = "makes 100 changes of members"]
fn a_cluster_that_has_run_out_of_seats_with_rules_6_goes_on_with_rules_7() {
    let mut world = with_rules_6(4);
    assert_eq!(world.operate(1, |it| it.create(group(1), group(2))), Ok(2));
    assert!(world.acquires(ANN, 1));
    let mut refused = 0;
    for new in 5..=25 {
        join(&mut world, new, new - 1);
        if let Err(failure) = add_and_remove(&mut world, new - 3, new) {
            assert!(failure.to_string().contains("needs rules 7"), "{failure}");
            refused += 1;
            world.restart(1);
            assert_eq!(add_and_remove(&mut world, new - 3, new), Ok(()));
        }
    }
    assert_eq!((refused, world.acquires(BOB, 1)), (1, false));
}

#[test]
fn a_node_is_added_with_a_file_whose_other_nodes_have_all_left() {
    let mut world = with_groups(4, 4, 1);
    for new in 5..=9 {
        join(&mut world, new, new - 1);
        assert_eq!(add_and_remove(&mut world, new - 4, new), Ok(()), "node {new}");
    }
}

#[test]
fn groups_keep_their_size_if_the_operators_file_names_none() {
    let mut world = with_groups(5, 5, 2);
    join(&mut world, 6, 1);
    let config = config_of(HybridCluster.founders(5), 6).into_hybrid_cluster();
    assert_eq!(world.operate_with(&config, |it| it.add_node(node(6), &mut drop)), Ok(1));
    assert!(world.directory(1).groups.values().all(|it| it.members.len() == 5));
}

#[test]
fn a_replacement_that_names_no_member_changes_nothing() {
    let mut world = with_groups(4, 4, 1);
    join(&mut world, 5, 1);
    for old in [5, 9] {
        assert!(matches!(
            world.operate(5, |it| it.replace_node(node(old), node(5), &mut drop)),
            Err(Failure::Refused(_))
        ));
    }
    assert!(world[5].server.raft_in(DIRECTORY).is_none());
}

/// Ends the operator's program as soon as the directory has a move.
pub(super) struct Interrupted<'a>(pub(super) Line<'a>);

impl Transport<Both> for Interrupted<'_> {
    fn now(&self) -> Now {
        self.0.0.now()
    }

    fn exchange(&mut self, client: &mut Client<Both>, until: Instant) {
        let directory = self.0.0[1].server.state_in::<Directory>(DIRECTORY);
        if directory.is_some_and(|it| it.groups.values().any(|it| it.next.is_some())) {
            resume_unwind(Box::new(()));
        }
        self.0.exchange(client, until);
    }
}

/// The operator interrupts `cluster add 8`, and gives the machine back. Later a member of a moving group is lost.
#[test]
fn an_interrupted_move_that_would_stop_its_group_is_refused_and_can_be_cancelled() {
    let mut world = with_groups(7, 4, 4);
    (1..=4).for_each(|number| assert!(world.acquires(ANN, number)));
    world.pass(3_000); // The directory gets rules 7.
    join(&mut world, 8, 1);
    let (mut client, mut wires) = (world.signing_client(OPERATOR, 8), Wires::default());
    let mut line = Interrupted(Line(&mut world, &mut wires));
    let add = || Operator::new(&mut client, &mut line, WITHIN).add_node(node(8), &mut drop);
    assert!(catch_unwind(AssertUnwindSafe(add)).is_err());
    world.kill(8);
    world.pass(5_000);

    let (number, moving) = world.directory(1).groups.iter().find(|it| it.1.next.is_some()).unwrap();
    let stays = moving.members.shared(moving.next.unwrap()).iter();
    let lost = stays.map(|it| moving.seats[it.position()].number() + 1).max().unwrap();
    let number = number.number();
    world.kill(lost);
    assert!(!world.acquires(BOB, number), "the group answers");
    let refusal = world.remove_node(lost);
    assert!(
        matches!(&refusal, Err(Failure::Refused(it)) if it.contains(&number.to_string()) && it.contains("cancel")),
        "{refusal:?}"
    );
    assert!(world.operate(1, |it| it.cancel_moves()).unwrap() > 0);
    assert_eq!(world.remove_node(8), Ok(0));
    assert!(world.remove_node(lost).unwrap() > 0);
    (1..=4).for_each(|number| assert!(!world.acquires(BOB, number)));
}

/// Sets all clocks forward by more than Ann's leases last.
fn set_clocks(world: &mut World) {
    world.pass(1_000);
    world.set_forward = 3_700_000;
    world.pass(1_000);
}

#[test]
fn replacements_after_a_step_of_the_clocks_give_no_lease_twice() {
    let mut world = with_groups(4, 4, 5);
    (1..=5).for_each(|number| assert!(world.acquires(ANN, number)));
    set_clocks(&mut world);
    for new in 5..=few_or_all(5, 7) {
        join(&mut world, new, 1);
        assert_eq!(add_and_remove(&mut world, new - 3, new), Ok(()));
    }
    for number in (1..=5).cycle().take(30) {
        world.pass(1_000);
        assert!(!world.acquires(BOB, number), "group {number}");
    }
}

#[test]
fn nodes_that_were_down_during_a_step_of_the_clocks_give_no_lease_twice() {
    let mut world = with_groups(4, 4, 1);
    assert!(world.acquires(ANN, 1));
    world.kill_each([3, 4]);
    set_clocks(&mut world);
    world.start_each([3, 4]);
    world.pass(2_000);
    world.kill(2);
    assert!(!world.acquires(BOB, 1));
}

#[test]
fn the_directory_outlives_a_successor_that_dies_during_the_replacement() {
    let mut world = with_groups(4, 4, 2);
    world.pass(3_000); // The directory gets rules 7.
    world.kill(4);
    join(&mut world, 5, 1);
    let mut client = world.signing_client(OPERATOR, 5);
    let mut wires = Wires::default();
    let mut line = Interrupted(Line(&mut world, &mut wires));
    let replace =
        || Operator::new(&mut client, &mut line, WITHIN).replace_node(node(4), node(5), &mut drop);
    assert!(catch_unwind(AssertUnwindSafe(replace)).is_err());
    world.kill(5);
    join(&mut world, 6, 1);
    assert!(world.operate(6, |it| it.cancel_moves()).is_ok());
    assert_eq!(world.operate(6, |it| it.replace_node(node(5), node(6), &mut drop)), Ok(2));
    world.kill(3);
    assert!(world.acquires(ANN, 1) && world.acquires(ANN, 2));
}
