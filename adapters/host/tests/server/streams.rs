//! How bytes become frames, in whatever pieces they arrive and leave.

use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::protocol::{Hello, MemberMessage, Welcome};
use quorate_kit::Kind::{Cluster, Raft};
use quorate_kit::simulated::peers::{introduction, status};
use quorate_kit::simulated::{Elsewhere, GROUP, World};
use std::io::ErrorKind::{Interrupted, TimedOut, WriteZero};

#[test]
fn frames_arrive_and_leave_one_byte_at_a_time() {
    let mut world = World::running(Raft.founders(1));
    let end = world.connect(7_001);
    end.allow(Some(0));
    let hello = frame::encode(Kind::Hello, GROUP, &Hello::Client).unwrap();
    for byte in [hello, status().repeat(3)].concat().into_iter().map(Some).chain([None; 200]) {
        end.put(byte.as_slice());
        end.allow(Some(1));
        world.settle();
    }
    assert!(matches!(end.take(Kind::Hello, GROUP), Welcome::Here { .. }));
    assert_eq!((end.count(), end.arrived()), (3, vec![]));
}

#[test]
fn a_client_gets_64_requests_into_one_step() {
    let mut world = World::running(Raft.founders(1));
    let client = world.client(1);
    client.put(&status().repeat(80));
    (0..2).for_each(|_| assert!(world.turn(1)));
    assert_eq!(client.count(), 64);
    world.settle();
    assert_eq!(client.count(), 16);
}

#[test]
fn no_request_after_a_damaged_one_is_served() {
    let mut world = World::running(Raft.founders(1));
    let (client, mut bytes) = (world.client(1), status().repeat(4));
    bytes[3 * status().len() - 1] ^= 1;
    client.put(&bytes);
    world.settle();
    assert!(client.count() <= 2 && client.is_closed());
    assert_eq!(world[1].said("checksum is wrong"), 1);
}

#[test]
fn a_stranger_cannot_make_a_node_read_much() {
    let mut world = World::of(Cluster.founders(2), [1], Elsewhere::Hangs);
    world[1].holds = |_| true;
    let end =
        world.say(7_001, &[introduction(Cluster.founders(2), 2, 1), vec![0; 1 << 20]].concat());
    assert!(end.unread() > (1 << 20) - 4_096 && !end.is_closed());
}

#[test]
fn the_longest_frame_of_a_member_is_read_and_a_longer_one_is_refused_by_its_header() {
    let mut world = World::of(Raft, [1], Elsewhere::Hangs);
    let member = world.say(7_001, &introduction(Raft, 2, 1));
    let mut message = MemberMessage::<()>::empty();
    let short = frame::encode(Kind::Member, GROUP, &message).unwrap();
    // The length of the chunk takes three more bytes.
    message.chunk = vec![0; frame::MOST - (short.len() - 20) - 3];
    let mut longest = frame::encode(Kind::Member, GROUP, &message).unwrap();
    assert_eq!(longest.len(), frame::MOST + 20);
    member.put(&longest);
    member.put(&short);
    world.settle();
    assert_eq!((member.unread(), member.is_closed()), (0, false));
    longest[0] += 1;
    member.put(&longest[..16]);
    world.settle();
    assert!(member.is_closed());
}

#[test]
fn a_read_or_a_write_that_a_signal_interrupts_is_repeated_at_once() {
    let mut world = World::running(Raft.founders(1));
    let client = world.client(1);
    client.fail_read(Interrupted);
    client.fail_write(Interrupted);
    client.put(&status());
    world.settle();
    assert_eq!((client.count(), client.is_closed()), (1, false));
}

#[test]
fn a_socket_that_fails_or_takes_no_byte_is_closed() {
    let mut world = World::running(Raft.founders(1));
    let [observer, all @ ..] = [(); 4].map(|()| world.client(1));
    all[0].fail_read(TimedOut);
    all[1].fail_write(TimedOut);
    all[2].fail_write(WriteZero);
    all.iter().for_each(|it| it.put(&status()));
    world.settle();
    assert_eq!(all.map(|it| (it.count(), it.is_closed())), [(0, true); 3]);
    assert_eq!(world.figure(&observer, "connections "), 1);
}
