//! What long commands can make a node hold.

use super::store::{
    Body, Put, REFUSED, body, exchange, find_leader, prepare, running, submit, text,
};
use super::{DONE, MIB};
use quorate::id::{ClientId, GroupId};
use quorate::replica;
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::protocol::{Ask, Reply, Request};
use quorate_kit::Kind::{Cluster, Hybrid, Raft};
use quorate_kit::simulated::peers::{client, status};
use quorate_kit::simulated::{End, GROUP};

/// Which of the connections the node has read to their end. Of the others it has read next to nothing.
fn read(ends: &[End]) -> Vec<usize> {
    assert!(ends.iter().all(|it| it.is_closed() || it.unread() == 0 || it.unread() > MIB - 4_096));
    Vec::from_iter((0..ends.len()).filter(|it| ends[*it].unread() == 0))
}

#[test]
fn a_node_reads_eight_of_the_longest_commands_at_a_time_in_order_and_each_for_five_seconds() {
    let world = &mut running(Raft.founders(1), None);
    let frame = prepare(world, text(MIB));
    let (most, last) = frame.split_at(frame.len() - 1);
    let mut ends = Vec::from_iter((0..20).map(|_| world.client(1)));
    ends.iter().for_each(|it| it.put(most));
    world.settle();
    assert_eq!(read(&ends), Vec::from_iter(0..8));
    assert_eq!(submit(world, text(15_000)), DONE, "short commands do not wait");

    // The requests that follow a long one are read as usual.
    ends[0].put(&[last, &status()].concat());
    drop(ends.remove(1));
    world.settle();
    assert_eq!((ends[0].count(), read(&ends)), (2, Vec::from_iter(0..9)));

    ends[9..].iter().for_each(|it| it.put(last));
    world.pass(4_000);
    assert!(ends.iter().all(|it| !it.is_closed() && it.count() == 0));
    world.pass(1_000);
    assert!(ends[1..9].iter().all(End::is_closed) && !ends[0].is_closed());
    ends[9..].iter().for_each(|it| assert_eq!(body(it), DONE));
}

#[test]
fn only_a_client_without_a_signature_can_announce_a_long_request_and_only_up_to_the_limit() {
    let world = &mut running(Hybrid, None);
    let long = prepare(world, text(MIB));
    let (mut hello, mut longer) = (long.clone(), long.clone());
    hello[5] = Kind::Hello as u8;
    longer[..4].copy_from_slice(&(frame::MOST_LONG_REQUEST as u32 + 1).to_le_bytes());

    let all = [
        (world.connect(7_001), &hello),
        (world.connect(7_001), &long),
        (world.connect(7_101), &hello),
        (world.prove(client(11)), &long),
        (world.client(1), &longer),
    ];
    for (end, frame) in all {
        end.put(frame);
        world.settle();
        assert!(end.is_closed() && end.unread() > MIB - 4_096);
    }
}

/// The frames of so many short commands of this weight.
fn weighing(group: GroupId, count: u64, weight: usize) -> Vec<u8> {
    let (client, command) = (ClientId::new(1), Put::Weighing(weight as u64, String::new()));
    let ask = Ask::<_, ()>::Submit(replica::Request::Command { client, sequence: 1, command });
    Request { number: 1, ask }.encode(group).unwrap().repeat(count as usize)
}

/// How many of the replies that have arrived ask the client to try again.
fn busy(end: &End, group: GroupId) -> usize {
    let replies = std::iter::from_fn(|| end.frame());
    let replies = replies.map(|it| frame::value_of(&it, Kind::Reply, group).unwrap());
    replies.filter(|it: &Reply<_, _>| matches!(it.body, Body::Busy(_))).count()
}

#[test]
fn sixteen_of_the_longest_commands_wait_for_room_in_the_log_of_a_hybrid_group() {
    let world = &mut running(Hybrid, None);
    let leader = find_leader(world);
    let end = world.client(leader);
    for _ in 0..2 {
        (1..=4).for_each(|id| world[id].holds = |it| it.contains("/node/log/"));
        end.put(&[weighing(GROUP, 128, 1), weighing(GROUP, 20, MIB)].concat());
        world.settle();
        assert_eq!(busy(&end, GROUP), 4);
        (1..=4).for_each(|id| world[id].release());
        world.settle();
        assert_eq!(end.count(), 128 + 16);
    }
}

#[test]
fn sixteen_of_the_longest_commands_wait_for_the_turn_of_one_of_many_groups() {
    let world = &mut running(Cluster.founders(1), None);
    let end = world.client(1);
    for group in [GROUP, GROUP, GroupId::new(77)] {
        end.put(&weighing(group, 20, MIB));
        world.pass(10);
        // The directory of a single node says at once that a group does not exist.
        assert_eq!(busy(&end, group), if group == GROUP { 4 } else { 0 });
    }
}

#[test]
fn a_log_that_cannot_be_shortened_ends_at_a_gibibyte_and_few_snapshots_are_tried() {
    let world = &mut running(Raft.founders(1), None);
    assert_eq!(submit(world, Put::Bloat), DONE);
    let (end, frame) = (world.client(1), weighing(GROUP, 1, MIB));
    let taken = (0..2_000).take_while(|_| !matches!(exchange(world, &end, &frame), Body::Busy(_)));
    assert_eq!(taken.count(), 1_024);
    world.pass(5_000);
    assert_eq!(REFUSED.get(), 5, "after a failure it pauses, whatever is appended");
}
