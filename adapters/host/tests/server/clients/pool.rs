//! The sessions of one handle: what they write, and what becomes of requests that wait, are dropped or panic.

use super::{Count, FATAL, Handle, Query, shops, succeed};
use quorate_host::__private::client::Sessions;
use quorate_host::client::session::Failure;
use quorate_kit::Kind::Raft;
use quorate_kit::shop::Command;
use quorate_kit::simulated::{Clients, GROUP, World, address};
use std::ops::Range;
use std::rc::Rc;
use std::sync::Arc;
use std::time::Duration;

/// How many commands a handle has under way.
const COMMANDS: u64 = 256;

/// A group of one node, and a handle that has sent it the orders from 1,000 on, one in each of its sessions.
fn used() -> (World, Clients, Handle) {
    let mut world = shops(Raft.founders(1));
    let mut clients = Clients::new(&world, 0);
    let handle = Handle::new(&clients, &[address(1)], GROUP);
    let first = handle.order(&mut clients, 1_000..1_000 + COMMANDS);
    succeed(&mut clients, &mut world, &first);
    (world, clients, handle)
}

#[test]
fn the_commands_of_one_step_are_written_in_one_piece() {
    let (world, clients, handle) = &mut used();
    let before = clients.writes();
    let all = handle.order(clients, 0..COMMANDS);
    succeed(clients, world, &all);
    assert_eq!((clients.writes() - before, clients.accepted), (1, 1));
}

/// The response to an order counts the orders so far.
#[test]
fn the_commands_of_each_handle_are_written_together() {
    let mut world = shops(Raft.founders(1));
    let mut clients = Clients::new(&world, 0);
    let first = Handle::new(&clients, &[address(1)], GROUP);
    let setup = first.0.setup().clone();
    let second = Handle(Rc::new(Sessions::new(first.0.port(), setup).unwrap()));
    let mut counts_of = |numbers: Range<u64>| {
        let handles = [&first, &second].into_iter().cycle();
        let orders = numbers.zip(handles).flat_map(|(it, by)| by.order(&mut clients, it..it + 1));
        let all = Vec::from_iter(orders);
        Vec::from_iter(all.iter().map(|it| clients.finish(&mut world, it).unwrap().0))
    };
    // These open the sessions.
    counts_of(0..6);
    assert_eq!(counts_of(6..12), [7, 10, 8, 11, 9, 12]);
}

#[test]
fn a_dropped_command_takes_effect_once_if_it_runs_and_never_if_it_waits() {
    let (mut world, mut clients, handle) = used();
    world.suspended = Some(1);
    let all = handle.order(&mut clients, 0..COMMANDS + 50);
    // Those that run are sent several times.
    clients.pass(&mut world, 4_000);
    drop((all, handle));
    clients.settle(&mut world);
    world.suspended = None;
    clients.pass(&mut world, 1_000);
    assert!(clients.is_empty() && clients.sockets() == 0);
    let orders = Handle::new(&clients, &[address(1)], GROUP).orders(&mut clients, &mut world);
    assert_eq!(orders, Vec::from_iter((0..COMMANDS).chain(1_000..1_000 + COMMANDS)));
}

#[test]
fn callers_that_give_up_again_and_again_leave_few_requests_behind() {
    let (world, clients, handle) = &mut used();
    world.suspended = Some(1);
    let counted = Arc::new(());
    for _ in 0..2_000 {
        let query = Query { text: None, _counted: Arc::clone(&counted) };
        let _read = clients.spawn(handle.clone().read(query));
        clients.pass(world, 1);
    }
    assert!(Arc::strong_count(&counted) < 100, "{} are kept", Arc::strong_count(&counted));
}

#[test]
fn a_timeout_of_its_own_includes_the_wait_for_a_session() {
    let (world, clients, handle) = &mut used();
    world.suspended = Some(1);
    let began = world.millis();
    let mut send = |millis| {
        clients.spawn(handle.clone().send(Command::Locate, Some(Duration::from_millis(millis))))
    };
    let _running = Vec::from_iter((0..COMMANDS).map(|_| send(1_000)));
    let [never_sent, too_late, sent] = [300, 1_050, 2_000].map(send);
    for (task, millis) in [(never_sent, 300), (too_late, 1_000)] {
        let failure = clients.finish(world, &task).unwrap_err();
        assert!(matches!(failure, Failure::NoAnswer { .. }), "{failure}");
        assert!(failure.to_string().contains("256 other requests were under way"), "{failure}");
        assert_eq!(world.millis() - began, millis);
    }
    assert!(matches!(clients.finish(world, &sent), Err(Failure::Unknown { .. })));
    assert_eq!(world.millis() - began, 2_000);
}

#[test]
fn a_deserialize_that_panics_ends_only_its_request() {
    let (world, clients, handle) = &mut used();
    let deliveries = [1, FATAL - 1, 1].map(Command::Deliver);
    let all = deliveries.map(|it| clients.spawn(handle.clone().send(it, None)));
    let [first, fatal, last] = all.map(|it| clients.finish(world, &it));
    assert_eq!([first, last], [Ok(Count(1)), Ok(Count(FATAL + 1))]);
    assert!(matches!(fatal, Err(Failure::Unknown { .. })), "{fatal:?}");
    let next = handle.order(clients, 0..COMMANDS);
    succeed(clients, world, &next);
    assert_eq!(clients.accepted, 1);
}

#[test]
fn a_command_that_no_node_has_got_has_no_answer_and_one_that_is_lost_is_unknown() {
    let (world, clients, handle) = &mut used();
    world.suspended = Some(1);
    let lost = handle.order(clients, 0..1);
    clients.settle(world);
    world.kill(1);
    assert!(matches!(clients.finish(world, &lost[0]), Err(Failure::Unknown { .. })));
    let unsent = handle.order(clients, 1..2);
    assert!(matches!(clients.finish(world, &unsent[0]), Err(Failure::NoAnswer { .. })));
    assert_eq!(clients.sockets(), 0);
}
