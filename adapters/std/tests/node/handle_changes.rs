//! A `Group` changes the members and the leader while it sends commands.

use crate::clients::{
    connect, group_of, hands_over, raft, refusal, stands, state, state_with, until,
};
use crate::handle::{SHORT, four, signed};
use quorate_host::storage::unmerged::Unmerged;
use quorate_kit::shop::Command::{Deliver, Sell, Visit};
use quorate_kit::shop::{SOLD_OUT, Shop};
use quorate_kit::sockets::{Nodes, clerk, operator};
use quorate_kit::{Kind, PATIENCE, Plan};
use quorate_std::application::Hosted;
use quorate_std::client::{Client, ask::Asker};
use quorate_std::{Change, Failure, Group, Guarantee, Mode, NewMember, NodeId, Role};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

fn has_members(shop: &Group<Shop>, ids: &[u64]) {
    let wanted = Change::Members(ids.iter().copied().map(NodeId::new).collect());
    until("the members", || stands(shop, &wanted));
    let members = shop.members().unwrap().into_iter().filter(|it| it.role != "none");
    assert_eq!(Vec::from_iter(members.map(|it| it.node)), ids);
}

#[test]
fn a_fifth_node_joins_a_hybrid_group_and_a_founder_leaves_under_load() {
    let mut nodes = four(Kind::Hybrid).started();
    let shop = signed(&nodes, Role::Administer);
    let new = NewMember::of(&nodes.config(5)).unwrap();
    assert!(refusal(shop.add_member(new.clone())).contains("only its operator"));
    let shop = shop.signed_by(operator()).unwrap();
    nodes.join(5, 1);

    let is_over = Arc::new(AtomicBool::new(false));
    let load = [(); 2].map(|()| {
        let shop = shop.clone();
        let is_over = Arc::clone(&is_over);
        thread::spawn(move || {
            let mut count = 0;
            while !is_over.load(Ordering::Relaxed) {
                shop.propose(Deliver(1)).unwrap();
                count += 1;
            }
            count
        })
    });
    shop.add_member(new).unwrap();
    has_members(&shop, &[1, 2, 3, 4, 5]);
    shop.remove_member(NodeId::new(2)).unwrap();
    nodes.stop(2);
    has_members(&shop, &[1, 3, 4, 5]);
    is_over.store(true, Ordering::Relaxed);
    let delivered: i64 = load.map(|it| it.join().unwrap()).iter().sum();

    // Every quorum needs the fifth node now.
    nodes.stop(3);
    shop.propose(Deliver(1)).unwrap();
    hands_over(&shop, 5);
    assert_eq!(state(&shop), (delivered + 1, 0));
}

#[test]
fn a_node_that_is_added_before_it_runs_is_listed_and_lets_a_founder_leave() {
    let mut nodes = four(Kind::Hybrid).started();
    let shop = signed(&nodes, Role::Administer).signed_by(operator()).unwrap();
    shop.add_member(NewMember::of(&nodes.config(5)).unwrap()).unwrap();
    let last = shop.members().unwrap().pop().unwrap();
    assert_eq!((last.node, last.role.as_str(), last.address), (5, "pending", nodes.address(5)));
    nodes.join(5, 1);
    shop.remove_member(NodeId::new(2)).unwrap();
    has_members(&shop, &[1, 3, 4, 5]);
}

#[test]
fn a_handle_goes_on_when_all_members_of_its_setup_have_left() {
    let mut nodes = four(Kind::Hybrid).started();
    let shop = signed(&nodes, Role::Administer).signed_by(operator()).unwrap();
    // This one sends only normal requests while the members change.
    let other = signed(&nodes, Role::Lease);
    shop.members().unwrap();
    for (id, through) in [(5, 1), (6, 5), (7, 6), (8, 7)] {
        nodes.join(id, through);
        shop.add_member(NewMember::of(&nodes.config(id)).unwrap()).unwrap();
        shop.remove_member(NodeId::new((id - 4).into())).unwrap();
        nodes.stop(id - 4);
        assert_eq!(state(&other), (0, 0));
    }
    assert_eq!(shop.propose(Deliver(1)), Ok(1));
    assert_eq!(state(&shop), (1, 0));
    assert_eq!(other.propose(Deliver(1)), Ok(2));
    for it in [shop, other] {
        assert_eq!(Vec::from_iter(it.members().unwrap().iter().map(|it| it.node)), [5, 6, 7, 8]);
    }
}

#[test]
fn a_removed_raft_node_hands_in_what_it_has_taken_without_a_quorum() {
    let mut nodes = Nodes::new(raft(3)).started();
    let alone = group_of::<Shop>(&nodes, 3);
    alone.propose(Deliver(1)).unwrap();
    until("a leader", || alone.members().unwrap().iter().any(|it| it.role == "leader"));
    nodes.await_agreement();
    nodes.stop(1);
    nodes.stop(2);
    // A leader that has not noticed the loss would put the command into its log.
    until("the loss of the quorum", || stands(&alone, &Change::Mode(Mode::WithoutQuorum)));
    assert_eq!(alone.propose(Visit(1)), Ok(1));
    nodes.stop(3);
    nodes.start_all([1, 2]);
    let shop = group_of::<Shop>(&nodes, 1);
    shop.remove_member(NodeId::new(3)).unwrap();
    assert_eq!(state(&shop), (1, 0));

    let unmerged = Unmerged::<Hosted<Shop>>::open(&nodes.raft_config(3)).unwrap().unwrap();
    let members = &nodes.addresses()[..2];
    let backup = || Asker::new(None).backup(members, nodes.group(), PATIENCE).unwrap();
    let before = backup();
    let mut client = Client::<Hosted<Shop>>::new(members, nodes.group(), PATIENCE).unwrap();
    assert!(!unmerged.application_is_merged(&before, &before).unwrap());
    for command in unmerged.application_commands(&before).unwrap().unwrap().1 {
        client.command(command).unwrap();
    }
    assert!(unmerged.application_is_merged(&before, &backup()).unwrap());
    assert_eq!(state(&shop), (1, 1));
}

#[test]
fn the_same_calls_change_a_raft_group() {
    let mut nodes = Nodes::new(raft(3).with(|group| group.read_lease_drift_ppm(1_000))).started();
    let shop = group_of::<Shop>(&nodes, 1);
    assert!(refusal(shop.signed_by(clerk())).contains("only crashes"));
    assert!(refusal(shop.read(None, Guarantee::Signed)).contains("only crashes"));

    // More threads than sessions.
    shop.propose(Deliver(30)).unwrap();
    let sales =
        [(); 40].map(|()| shop.clone()).map(|it| thread::spawn(move || it.propose(Sell(1))));
    let responses = sales.map(|it| it.join().unwrap().unwrap());
    assert_eq!(responses.iter().filter(|it| **it != SOLD_OUT).count(), 30);
    assert_eq!(state_with(&shop, Guarantee::Lease), (0, 0));

    // The fourth node has none of the founders' settings.
    nodes.plan = raft(3);
    nodes.join(4, 2);
    has_members(&shop, &[1, 2, 3, 4]);
    shop.remove_member(NodeId::new(2)).unwrap();
    nodes.await_end(2).unwrap();
    has_members(&shop, &[1, 3, 4]);
    hands_over(&shop, 4);
    assert_eq!(state(&group_of(&nodes, 4)), (0, 0));

    nodes.stop_all();
    assert!(matches!(shop.within(SHORT).changes().next(), Some(Err(Failure::NoAnswer { .. }))));
}

#[test]
fn nodes_with_many_groups_say_why_their_members_are_fixed() {
    let nodes = Nodes::new(Plan::of(Kind::Cluster).founders(1));
    let shop = connect::<Shop>(&nodes, Role::Administer);
    assert!(refusal(shop.remove_member(NodeId::new(1))).contains("in a single group"));
}
