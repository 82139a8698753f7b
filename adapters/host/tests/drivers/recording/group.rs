//! Three recorded nodes. One of them is disconnected until it needs a snapshot to catch up.

use super::node::Heard;
use super::{ROOM, replay};
use crate::leases::{filling, has_compacted};
use quorate_host::observer::recording::{End, Given, Recorder, Replay};
use quorate_host::service::lease::table;
use quorate_kit::drivers::{Node, Raft, at};
use quorate_kit::{Kind, Plan};

#[test]
fn leader_follower_and_the_receiver_of_a_snapshot_replay_exactly() {
    let mut tapes = Vec::new();
    let mut group = Raft::start(&Plan::of(Kind::Raft), |config| {
        let tape = Heard::default();
        tapes.push(tape.clone());
        let recorder = Recorder::new(Box::new(tape), ROOM);
        Node::open_recorded(config, table(), at(1), Some(recorder)).expect("an empty folder")
    });
    let leader = group.leader();
    let late = (leader + 1) % 3;
    group.cut_off = Some(late);
    let mut sequence = 0;
    while !has_compacted(&group.nodes[leader]) {
        group.nodes[leader].take(filling(&mut sequence));
        // The group commits them before the next ones arrive.
        group.pass(4);
    }
    group.cut_off = None;
    for _ in 0..1_000 {
        if has_compacted(&group.nodes[late]) {
            break;
        }
        group.pass(1);
    }
    assert!(has_compacted(&group.nodes[late]), "the snapshot has arrived");
    for (who, tape) in tapes.iter().enumerate() {
        let driver = group.nodes.remove(0).driver;
        let then = driver.replica().clone();
        drop(driver);
        let bytes = tape.bytes();
        let (_, _, end, differs) = replay(&bytes).unwrap();
        assert_eq!((end, differs), (End::Whole, None), "member {who}");
        let mut replay = Replay::open(&bytes[..], table()).unwrap();
        let mut parts = 0;
        while let Some(step) = replay.next().unwrap() {
            let Given::Message { chunk, .. } = step.given else { continue };
            parts += usize::from(!chunk.is_empty());
        }
        assert_eq!(parts > 0, who == late);
        assert_eq!(*replay.replica(), then, "member {who}");
    }
}
