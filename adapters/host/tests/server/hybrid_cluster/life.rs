//! A cluster over its life: nodes are replaced, clocks are set, and commands of the operator are interrupted. No node lies.

use super::rig::{ANN, BOB, Line, OPERATOR, Rig, WITHIN, Wires, file, group, parse};
use crate::harness::Computer;
use crate::harness::files::{Both, both};
use quorate::id::NodeId;
use quorate::time::{Instant, Now};
use quorate_host::client::hybrid_cluster::operator::Operator;
use quorate_host::client::hybrid_cluster::{Client, Transport};
use quorate_host::client::session::Failure;
use quorate_host::config::hybrid_cluster::Config;
use quorate_host::config::settings::Settings;
use quorate_host::group::hybrid_cluster::directory::{DIRECTORY, Directory};
use quorate_host::server::Builder;
use quorate_host::service::rules::Policy;
use quorate_sim::__private::few_or_all;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

pub(super) fn node(id: u8) -> NodeId {
    NodeId::new(id.into())
}

/// Starts a node, which joins through another one unless it is a founder. The world knows it by the last two digits of its id.
pub(super) fn start(
    rig: &mut Rig,
    (id, config): (u8, Config),
    through: Option<u8>,
    (computer, rules): (Computer, Policy),
) {
    let mut settings = Settings::default();
    settings.rules = rules;
    let builder = Builder::hybrid_cluster(config, settings, both).mergeable();
    let builder = through
        .iter()
        .fold(builder, |it, id| it.joining(&format!("127.0.0.1:{}", 7_000 + u16::from(*id))));
    rig.world.add(id % 100, builder.open_on(&computer, rig.world.now()).unwrap(), computer);
}

/// Starts a node whose file lists the founders and itself, as the manual says.
fn join(rig: &mut Rig, id: u8, through: u8) {
    start(rig, (id, rig.config(id)), Some(through), (Computer::new(id), Policy::Raise));
}

/// `quorate cluster add` and `quorate cluster remove`, both with the file of the new node.
fn add_and_remove(rig: &mut Rig, old: u8, new: u8) -> Result<(), Failure> {
    rig.operate(new, |it| it.add_node(node(new), &mut drop))?;
    rig.operate(new, |it| it.remove_node(node(old), &mut drop))?;
    rig.world.crash(old);
    Ok(())
}

/// `add` and `remove` both move a replica of the first group, so its seats run out with the 15th replacement.
#[test]
#[ignore = "makes 100 changes of members"]
fn a_cluster_that_has_run_out_of_seats_with_rules_6_goes_on_with_rules_7() {
    let mut rig = Rig::empty(4, 4);
    for id in 1..=4 {
        let config = rig.config(id);
        start(&mut rig, (id, config), None, (Computer::new(id), Policy::Keep));
    }
    assert_eq!(rig.operate(1, |it| it.create(group(1), group(2))), Ok(2));
    assert!(rig.acquires(ANN, 1));
    let mut refused = 0;
    for new in 5..=25 {
        join(&mut rig, new, new - 1);
        if let Err(failure) = add_and_remove(&mut rig, new - 3, new) {
            assert!(failure.to_string().contains("needs rules 7"), "{failure}");
            refused += 1;
            rig.restart(1);
            assert_eq!(add_and_remove(&mut rig, new - 3, new), Ok(()));
        }
    }
    assert_eq!((refused, rig.acquires(BOB, 1)), (1, false));
}

#[test]
fn a_node_is_added_with_a_file_whose_other_nodes_have_all_left() {
    let mut rig = Rig::with_groups(4, 4, 1);
    for new in 5..=9 {
        join(&mut rig, new, new - 1);
        assert_eq!(add_and_remove(&mut rig, new - 4, new), Ok(()), "node {new}");
    }
}

#[test]
fn groups_keep_their_size_if_the_operators_file_names_none() {
    let mut rig = Rig::with_groups(5, 5, 2);
    join(&mut rig, 6, 1);
    let config = parse(&file(6, 1..=6, 5).replace("replication_factor = 5", ""));
    assert_eq!(rig.operate_with(&config, |it| it.add_node(node(6), &mut drop)), Ok(1));
    assert!(rig.directory(1).groups.values().all(|it| it.members.len() == 5));
}

#[test]
fn a_replacement_that_names_no_member_changes_nothing() {
    let mut rig = Rig::with_groups(4, 4, 1);
    join(&mut rig, 5, 1);
    for old in [5, 9] {
        assert!(matches!(
            rig.operate(5, |it| it.replace_node(node(old), node(5), &mut drop)),
            Err(Failure::Refused(_))
        ));
    }
    assert!(rig.world[5].server.raft_in(DIRECTORY).is_none());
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
    let mut rig = Rig::with_groups(7, 4, 4);
    (1..=4).for_each(|number| assert!(rig.acquires(ANN, number)));
    rig.world.pass(3_000); // The directory gets rules 7.
    join(&mut rig, 8, 1);
    let (mut client, mut wires) = (rig.client(OPERATOR, 8), Wires::default());
    let mut line = Interrupted(Line(&mut rig.world, &mut wires));
    let add = || Operator::new(&mut client, &mut line, WITHIN).add_node(node(8), &mut drop);
    assert!(catch_unwind(AssertUnwindSafe(add)).is_err());
    rig.world.crash(8);
    rig.world.pass(5_000);

    let (number, moving) = rig.directory(1).groups.iter().find(|it| it.1.next.is_some()).unwrap();
    let stays = moving.members.shared(moving.next.unwrap()).iter();
    let lost = stays.map(|it| moving.seats[it.position()].number() + 1).max().unwrap();
    let number = number.number();
    rig.world.crash(lost);
    assert!(!rig.acquires(BOB, number), "the group answers");
    let refusal = rig.remove(lost);
    assert!(
        matches!(&refusal, Err(Failure::Refused(it)) if it.contains(&number.to_string()) && it.contains("cancel")),
        "{refusal:?}"
    );
    assert!(rig.operate(1, |it| it.cancel_moves()).unwrap() > 0);
    assert_eq!(rig.remove(8), Ok(0));
    assert!(rig.remove(lost).unwrap() > 0);
    (1..=4).for_each(|number| assert!(!rig.acquires(BOB, number)));
}

/// Sets all clocks forward by more than Ann's leases last.
fn set_clocks(rig: &mut Rig) {
    rig.world.pass(1_000);
    rig.world.set_forward = 3_700_000;
    rig.world.pass(1_000);
}

#[test]
fn replacements_after_a_step_of_the_clocks_give_no_lease_twice() {
    let mut rig = Rig::with_groups(4, 4, 5);
    (1..=5).for_each(|number| assert!(rig.acquires(ANN, number)));
    set_clocks(&mut rig);
    for new in 5..=few_or_all(5, 7) {
        join(&mut rig, new, 1);
        assert_eq!(add_and_remove(&mut rig, new - 3, new), Ok(()));
    }
    for number in (1..=5).cycle().take(30) {
        rig.world.pass(1_000);
        assert!(!rig.acquires(BOB, number), "group {number}");
    }
}

#[test]
fn nodes_that_were_down_during_a_step_of_the_clocks_give_no_lease_twice() {
    let mut rig = Rig::with_groups(4, 4, 1);
    assert!(rig.acquires(ANN, 1));
    let down = [3, 4].map(|id| (id, rig.world.crash(id)));
    set_clocks(&mut rig);
    down.into_iter().for_each(|(id, computer)| rig.start(id, computer));
    rig.world.pass(2_000);
    rig.world.crash(2);
    assert!(!rig.acquires(BOB, 1));
}
