//! Tests of which group a node belongs to, with real ports and disks: nodes that lost their data, that were
//! started with a wrong file, that moved, and nodes of another group with the same number.

use crate::clients::{raft, until};
use quorate::id::{GroupId, NodeId};
use quorate_host::client::join::Joining;
use quorate_host::wire::diagnostics::FIGURES;
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::introduction::{Answer, FirstFrame};
use quorate_kit::sockets::{Nodes, State};
use quorate_kit::{PATIENCE, await_some};
use quorate_std::{GroupSetup, ask};
use std::fs;
use std::io::Write as _;
use std::net::{TcpListener, TcpStream};

const GROUP: GroupId = GroupId::new(1);

fn with_leases(founders: u8) -> Nodes {
    Nodes::new(raft(founders)).holding(State::Leases)
}

/// Starts a node that lists these founders, and listens at this address.
fn start_as(nodes: &mut Nodes, id: u8, founders: &[u8], listen: &str) {
    let add = |group: GroupSetup, id: &u8| group.member((*id).into(), nodes.address(*id));
    let group = founders.iter().fold(GroupSetup::new(), add);
    let config = nodes.node(&group, id).listen(listen).build().unwrap();
    nodes.start_with(id, config).unwrap();
}

/// Starts a founder of three at the address of the number `place`.
fn start_at(nodes: &mut Nodes, id: u8, place: u8) {
    let address = nodes.address(place);
    start_as(nodes, id, &[1, 2, 3], &address);
}

/// The leader that the node at the address of this number knows, once it knows one.
#[track_caller]
fn await_leader(nodes: &Nodes, place: u8) -> u8 {
    let leader = || ask::status(&nodes.address(place), GROUP, PATIENCE).unwrap().leader;
    await_some("a leader", leader) as u8
}

fn identity(nodes: &Nodes, id: u8) -> u64 {
    let description = ask::description(&nodes.address(id), GROUP, PATIENCE).unwrap();
    description.identity.expect("it has learned the identity")
}

/// Waits until node 1 has applied so many changes of the roster since its start.
fn await_roster_changes(nodes: &Nodes, count: u64) {
    until("a change of the roster", || {
        let figures = ask::answer(&nodes.address(1), GROUP, PATIENCE, FIGURES).unwrap().unwrap();
        let changes = figures.lines().find_map(|line| line.strip_prefix("roster_changes "));
        changes.is_some_and(|it| it.parse::<u64>().unwrap() >= count)
    });
}

#[test]
fn a_founder_that_lost_its_data_ends_and_can_replace_itself() {
    let mut nodes = with_leases(3).started();
    let leader = await_leader(&nodes, 1);
    await_leader(&nodes, 2);
    await_leader(&nodes, 3);
    assert_eq!(identity(&nodes, 1), identity(&nodes, 2));
    assert_eq!(identity(&nodes, 1), identity(&nodes, 3));
    let lost = leader % 3 + 1;
    until("the leader to put all founders into the roster", || {
        let members = ask::members(&nodes.addresses(), GROUP, PATIENCE).unwrap();
        members.iter().all(|it| it.life.is_some())
    });
    nodes.stop(lost);
    fs::remove_dir_all(nodes.folder(lost)).unwrap();
    nodes.start(lost);
    let why = nodes.await_end(lost).unwrap_err().0;
    assert!(why.contains("quorate replace"), "{why}");
    // The folder that this start has created is as good as an empty one.
    assert!(Joining::open(&nodes.raft_config(lost)).unwrap().is_some());
}

#[test]
fn a_node_that_was_started_as_a_founder_by_mistake_can_still_join() {
    let mut nodes = with_leases(1).started();
    await_leader(&nodes, 1);
    let address = nodes.address(2);
    start_as(&mut nodes, 2, &[1, 2], &address);
    let why = nodes.await_end(2).unwrap_err().0;
    assert!(why.contains("--join"), "{why}");
    let config = nodes.raft_config(2);
    let joining = Joining::open(&config).unwrap().expect("it is no member yet");
    ask::join(joining, &nodes.addresses(), PATIENCE).unwrap();
    assert!(Joining::open(&config).unwrap().is_none(), "it has joined");
    nodes.start(2);
    assert_eq!(await_leader(&nodes, 2), 1);
    assert_eq!(identity(&nodes, 1), identity(&nodes, 2));
}

#[test]
fn a_founder_that_never_came_up_can_leave() {
    let mut nodes = with_leases(3);
    nodes.start_all([1, 2]);
    await_leader(&nodes, 1);
    ask::leave(&nodes.addresses()[..2], GROUP, PATIENCE, NodeId::new(3)).unwrap();
}

/// Passes the introduction of a member to the node at this address, and the answer back. Returns the member, unless it has gone.
fn pass_on(mut member: TcpStream, address: &str) -> Option<NodeId> {
    member.set_nonblocking(false).unwrap();
    member.set_read_timeout(Some(PATIENCE)).unwrap();
    let first: FirstFrame = frame::read(&mut member, &mut Vec::new(), Kind::Hello, GROUP).ok()?;
    let mut node = TcpStream::connect(address).unwrap();
    node.set_read_timeout(Some(PATIENCE)).unwrap();
    node.write_all(&frame::encode(Kind::Hello, GROUP, &first).unwrap()).unwrap();
    let answer: Answer = frame::read(&mut node, &mut Vec::new(), Kind::Hello, GROUP).ok()?;
    member.write_all(&frame::encode(Kind::Hello, GROUP, &answer).unwrap()).ok()?;
    let FirstFrame::Introduction(_, description) = first else { return None };
    Some(description.node.node)
}

#[test]
fn a_node_of_another_group_with_the_same_number_stops_no_member() {
    let mut other = with_leases(0);
    let address = other.address(3);
    start_as(&mut other, 3, &[3], &address);
    await_leader(&other, 3);
    let foreign = identity(&other, 3);
    // Its roster has changed, so it takes unknown founders for members that have left.
    let joining = Joining::open(&other.raft_config(2)).unwrap().expect("it is no member yet");
    ask::join(joining, std::slice::from_ref(&address), PATIENCE).unwrap();
    other.stop(3);
    let mut nodes = with_leases(3);
    nodes.start_all([1, 2]);
    await_leader(&nodes, 1);
    await_leader(&nodes, 2);
    // The foreign node comes back, and answers at the address that the members have for their third founder.
    start_as(&mut other, 3, &[3], &address);
    let relay = TcpListener::bind(nodes.address(3)).unwrap();
    relay.set_nonblocking(true).unwrap();
    let mut answered = Vec::new();
    // A member that connects again has survived the last answer.
    until("three answers to each member", || {
        answered.extend(relay.accept().ok().and_then(|(member, _)| pass_on(member, &address)));
        [1, 2].map(NodeId::new).iter().all(|id| answered.iter().filter(|it| *it == id).count() >= 3)
    });
    await_leader(&nodes, 1);
    assert_eq!(identity(&nodes, 1), identity(&nodes, 2));
    assert_ne!(identity(&nodes, 1), foreign);
}

#[test]
fn a_member_that_moved_is_found_through_its_introduction() {
    let mut nodes = with_leases(3).started();
    let moved = await_leader(&nodes, 1) % 3 + 1;
    nodes.stop(moved);
    start_at(&mut nodes, moved, 4);
    await_leader(&nodes, 4);
}

#[test]
fn two_members_that_moved_find_each_other_through_the_roster() {
    const MOVES: [(u8, u8); 2] = [(2, 4), (3, 5)];
    let mut nodes = with_leases(3).started();
    await_roster_changes(&nodes, 3);
    for (changes, (moved, place)) in (4..).zip(MOVES) {
        nodes.stop(moved);
        start_at(&mut nodes, moved, place);
        // The leader records the new address in the roster. Lists of members show those of the files.
        await_leader(&nodes, place);
        await_roster_changes(&nodes, changes);
    }
    let applied = |place| ask::status(&nodes.address(place), GROUP, PATIENCE).unwrap().applied;
    let recorded = applied(1);
    until("both moves at both nodes", || {
        MOVES.iter().all(|(_, place)| applied(*place) >= recorded)
    });
    // Both files still have the other's former address.
    nodes.stop_all();
    for (moved, place) in MOVES {
        start_at(&mut nodes, moved, place);
    }
    await_leader(&nodes, 4);
}
