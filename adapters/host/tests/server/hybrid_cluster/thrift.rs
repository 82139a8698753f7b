//! Which messages of Raft a node with many busy groups saves, and which it still sends.

use super::plan;
use super::slow::SlowCluster;
use quorate::raft::{Message, Raft};
use quorate_host::group::hybrid::Packet;
use quorate_host::wire::frame;
use quorate_host::wire::protocol::MemberMessage;
use quorate_kit::simulated::World;
use quorate_kit::simulated::hybrid_cluster::{Command, group};
use std::cell::Cell;
use std::rc::Rc;

const GROUPS: u64 = 100;

/// How many messages the leaders have sent, in all groups but the directory.
#[derive(Clone, Copy, Default, Debug)]
struct Sent {
    entries: u64,
    heartbeats: u64,
}

fn count(frame: &[u8], mut sent: Sent) -> Sent {
    let mut body = &frame[frame::HEAD..];
    while let Ok((item, rest)) = postcard::take_from_bytes::<(u64, u8, u64, &[u8])>(body) {
        body = rest;
        let (number @ 1..=GROUPS, .., bytes) = item else { continue };
        let Some(Packet::<Command>::Log(frame)) = Packet::from_bytes(bytes) else { continue };
        match MemberMessage::<Command>::of_frame(&frame, group(number)).unwrap().header.message {
            Message::Append { count: 0, .. } => sent.heartbeats += 1,
            Message::Append { .. } => sent.entries += 1,
            _ => {}
        }
    }
    sent
}

/// Groups with one client each, on nodes whose messages take so many microseconds.
fn busy(cost: u64) -> (SlowCluster, Rc<Cell<Sent>>) {
    let sent = Rc::<Cell<Sent>>::default();
    let counted = Rc::clone(&sent);
    let mut world = World::new(plan(5, 5));
    world.rewrites = Some(Rc::new(move |_, _, frame| {
        counted.update(|it| count(&frame, it));
        frame
    }));
    let mut it = SlowCluster::on(world, GROUPS, cost);
    it.run(GROUPS, 1_000);
    sent.take();
    (it, sent)
}

/// Without entries, each leader would send 40 heartbeats a second.
#[test]
fn entries_stand_in_for_most_heartbeats_but_not_for_all() {
    let (mut it, sent) = busy(40);
    assert_eq!(it.run(GROUPS, 2_000).failed, 0);
    let sent = sent.get();
    assert!(sent.entries > 80 * GROUPS, "{sent:?}");
    assert!((4 * GROUPS..30 * GROUPS).contains(&sent.heartbeats), "{sent:?}");
}

#[test]
fn a_sweep_wakes_no_group_that_has_quiesced_under_overload() {
    let (mut it, sent) = busy(400);
    assert!((0..40).any(|_| {
        it.run(0, 100);
        it.count(|it| !it.is_quiesced()) == 0
    }));
    sent.take();
    it.run(0, 6_000);
    assert_eq!((sent.get().heartbeats, it.count(Raft::leads)), (0, GROUPS));
}
