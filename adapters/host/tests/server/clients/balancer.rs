//! How clients find the leader, and how many connections that takes.

use super::{Handle, shops, succeed};
use quorate::id::GroupId;
use quorate::rng::Rng;
use quorate_kit::Kind::{Cluster, HybridCluster, Raft};
use quorate_kit::simulated::{Clients, Elsewhere, GROUP, World, address, port};
use std::collections::BTreeSet;

/// The number of the balancer's address.
const BALANCER: u8 = 99;

/// A process that reaches the live nodes only through the balancer. The seed chooses whether that takes them in turn or at random, and
/// whether their own addresses refuse or hang.
fn behind_balancer(world: &World, seed: u64) -> Clients {
    let mut clients = Clients::new(world, seed);
    let nodes = world.live();
    let mut rng = Rng::new(seed);
    let mut turn = seed / 4;
    clients.route = Box::new(move |to| {
        if to != port(BALANCER) {
            return Err(if seed & 1 == 0 { Elsewhere::Refuses } else { Elsewhere::Hangs });
        }
        turn = if seed & 2 == 0 { turn + 1 } else { rng.below(nodes.len() as u64) };
        Ok(port(nodes[turn as usize % nodes.len()]))
    });
    clients
}

#[test]
fn each_new_client_behind_a_balancer_finds_the_leader_soon() {
    let world = &mut shops(Raft.founders(5));
    for seed in 0..60 {
        let clients = &mut behind_balancer(world, seed);
        let handle = Handle::new(clients, &[address(BALANCER)], GROUP);
        let began = world.millis();
        let first = handle.order(clients, 0..1);
        succeed(clients, world, &first);
        assert!(world.millis() - began < 3_000, "seed {seed}: {} ms", world.millis() - began);
        let accepted = clients.accepted;
        let next = handle.order(clients, 0..1);
        succeed(clients, world, &next);
        assert_eq!((clients.sockets(), clients.accepted), (1, accepted), "seed {seed}");
    }
}

#[test]
fn many_commands_behind_a_balancer_outlive_a_leader_and_leave_one_connection() {
    for seed in 0..8 {
        let world = &mut shops(Raft.founders(5));
        let clients = &mut behind_balancer(world, seed);
        let handle = Handle::new(clients, &[address(BALANCER)], GROUP);
        let before = handle.order(clients, 0..64);
        succeed(clients, world, &before);
        assert_eq!(clients.sockets(), 1, "seed {seed}");
        world.kill(world.leader());
        clients.route = behind_balancer(world, seed).route;
        let after = handle.order(clients, 64..128);
        succeed(clients, world, &after);
        assert_eq!(clients.sockets(), 1, "seed {seed}");
        assert!(clients.accepted < 100, "seed {seed}: {} connections", clients.accepted);
        assert_eq!(handle.orders(clients, world), Vec::from_iter(0..128));
    }
}

#[test]
fn a_client_behind_a_balancer_leaves_a_leader_that_is_cut_off_from_the_others() {
    for seed in 0..12 {
        let world = &mut shops(Raft);
        let clients = &mut behind_balancer(world, seed);
        let handle = Handle::new(clients, &[address(BALANCER)], GROUP);
        let before = handle.order(clients, 0..4);
        succeed(clients, world, &before);
        let leader = world.leader();
        world.cut(leader, (1..=3).filter(|it| *it != leader));
        let after = handle.order(clients, 4..8);
        succeed(clients, world, &after);
        assert_eq!(clients.sockets(), 1, "seed {seed}");
        assert_eq!(handle.orders(clients, world), Vec::from_iter(0..8), "seed {seed}");
    }
}

#[test]
fn groups_with_different_leaders_behind_a_balancer_share_one_connection_to_each() {
    for kind in [Cluster, HybridCluster] {
        let world = &mut shops(kind.founders(5));
        world.create(1, 6);
        world.pass(5_000);
        let groups = Vec::from_iter((1..=6).map(GroupId::new));
        for seed in 0..8 {
            let clients = &mut behind_balancer(world, seed);
            let handle = |group: &GroupId| Handle::new(clients, &[address(BALANCER)], *group);
            let handles = Vec::from_iter(groups.iter().map(handle));
            let tasks = Vec::from_iter(handles.iter().map(|it| it.order(clients, 0..8)));
            tasks.iter().for_each(|it| succeed(clients, world, it));
            let leaders = BTreeSet::from_iter(groups.iter().filter_map(|it| world.leader_in(*it)));
            assert!(leaders.len() > 1, "{kind:?}");
            assert!(
                clients.sockets() <= 6,
                "{kind:?}, seed {seed}: {} are open",
                clients.sockets()
            );
        }
    }
}

#[test]
fn a_failover_opens_few_connections_however_many_sessions_are_new() {
    for is_given_all in [true, false] {
        let world = &mut shops(Raft);
        let leader = world.leader();
        let given = if is_given_all { vec![1, 2, 3] } else { vec![leader % 3 + 1] };
        let clients = &mut Clients::new(world, 0);
        let handle = Handle::new(clients, &Vec::from_iter(given.into_iter().map(address)), GROUP);
        let before = handle.order(clients, 0..1);
        succeed(clients, world, &before);
        world.kill(leader);
        let after = handle.order(clients, 1..257);
        succeed(clients, world, &after);
        let most = if is_given_all { 3 } else { 40 };
        assert!(clients.accepted <= most, "{} connections", clients.accepted);
        assert!(clients.sockets() <= 2, "{} are open", clients.sockets());
        assert_eq!(handle.orders(clients, world), Vec::from_iter(0..257));
    }
}
