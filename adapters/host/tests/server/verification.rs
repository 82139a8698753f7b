//! How the packets of a council are checked: the quota of a member, batches with a forgery, and proofs of a lie.

use crate::signed::large;
use quorate::hlc::Stamp;
use quorate::id::{Digest, Incarnation, Index, Slot, View};
use quorate::membership::detector::Message::{Ping, Pong};
use quorate::pbft::{Checkpoint, Message, Phase, Value, Vote};
use quorate_host::group::council::{Asked, Packet};
use quorate_host::group::hybrid;
use quorate_host::service::lease::Query;
use quorate_host::signing::{MOST_COMMAND, Request, Signer};
use quorate_host::wire::frame::{self, Kind as Frame};
use quorate_kit::Kind::{Council, Hybrid};
use quorate_kit::simulated::peers::{client, member, scope, signed_request, signed_status};
use quorate_kit::simulated::{Elsewhere, End, GROUP, Parts as _, World, config_of};
use quorate_kit::{Kind, keys};

const KIND: Kind = Council;

/// Signs as node 2, which is member 1.
fn signer(kind: Kind) -> Signer {
    let config = config_of(kind, 1).into_council();
    Signer::new(keys(2), &config.roll().unwrap(), *scope(kind), Slot::new(1)).unwrap()
}

fn pings(count: usize) -> Vec<u8> {
    let ping = Packet::Sign(Ping { incarnation: Incarnation::new(9), number: 1, doubts: None });
    frame::encode(Frame::Member, GROUP, &ping).unwrap().repeat(count)
}

fn pongs(link: &End) -> usize {
    let packets =
        std::iter::from_fn(|| link.frame()).map(|it| frame::value_of(&it, Frame::Member, GROUP));
    packets.filter(|it| matches!(it, Ok(Packet::Sign(Pong { .. })))).count()
}

/// Node 1, whose jobs do not end, and its link to member 1.
fn stalled() -> (World, End) {
    let mut world = World::running(KIND);
    world.elsewhere = Elsewhere::Answers;
    world.kill_each(2..=4);
    world.pass(100);
    let link = world.answer(7_002);
    link.send(Frame::Hello, GROUP, &7_u64);
    world[1].holds = str::is_empty;
    (world, link)
}

fn end_one_job(world: &mut World) {
    let result = world[1].held.remove(0);
    world[1].inputs.push(result);
    world.settle();
}

#[test]
fn a_member_is_not_read_while_more_than_512_of_its_packets_wait() {
    let (mut world, _link) = stalled();
    let end = world.prove(member(1));
    for (packets, unread) in [(large(), 0), (pings(511), 0), (pings(1), 0), (pings(1), 1)] {
        end.put(&packets);
        world.settle();
        assert_eq!(end.unread(), pings(unread).len());
    }
    end_one_job(&mut world);
    assert_eq!(end.unread(), 0);
}

#[test]
fn a_member_has_1024_packets_waiting_and_a_long_one_counts_once_for_each_32_kib() {
    let checkpoint = Checkpoint { index: Index::new(64), state: Digest::NULL, stamp: Stamp::ZERO };
    let signed = signer(KIND).message(Message::Checkpoint(checkpoint)).into_inner();
    for (padding, counts_as) in [(0, 1), ((1 << 20) - 1_000, 32)] {
        let (mut world, link) = stalled();
        let first = world.prove(member(1));
        first.put(&large());
        first.send(Frame::Member, GROUP, &Packet::Message(signed, Some(vec![0; padding])));
        world.settle();
        // Each new connection gets 64 frames through before it is paused.
        for _ in 0..17 {
            let end = world.prove(member(1));
            end.put(&pings(64));
            world.settle();
        }
        world[1].release();
        world.settle();
        assert_eq!(pongs(&link), 1_024 - 1 - counts_as);
    }
}

#[test]
fn four_of_the_longest_requests_of_a_client_may_wait() {
    let mut world = World::running(KIND);
    let read = Asked::<(), _>::StaleRead(Query::List { prefix: "x".repeat(MOST_COMMAND - 4) });
    let (end, read) = (world.prove(client(11)), read.to_bytes().unwrap());
    world[1].holds = str::is_empty;
    // With three more, the first request makes a job, for which the next ones wait.
    let others = [12, 13, 14].map(|it| (world.prove(client(it)), it));
    others.iter().for_each(|(end, id)| end.put(&signed_status(KIND, *id)));
    end.put(&signed_request(KIND, 11, 1, &read).repeat(5));
    world.settle();
    world[1].release();
    world.settle();
    assert_eq!(end.count(), 4);
}

#[test]
fn small_packets_do_not_wait_for_the_large_one_behind_them() {
    let (mut world, link) = stalled();
    let end = world.prove(member(1));
    end.put(&[pings(2), large(), pings(1)].concat());
    world.settle();
    for answered in [0, 2] {
        assert_eq!((pongs(&link), world[1].held.len()), (answered, 1));
        end_one_job(&mut world);
    }
    assert_eq!(pongs(&link), 1);
}

#[test]
fn three_small_packets_need_no_job_and_four_do() {
    let (mut world, link) = stalled();
    let end = world.prove(member(1));
    for (count, answered) in [(3, 3), (4, 0)] {
        end.put(&pings(count));
        world.settle();
        assert_eq!(pongs(&link), answered);
    }
}

#[test]
fn a_forged_request_costs_the_others_in_its_batch_nothing_and_its_sender_is_then_checked_alone() {
    for kind in [KIND, Hybrid] {
        let (mut world, ids) = (World::running(kind), [11, 12, 13, 14, 15]);
        let ends = ids.map(|it| world.prove(client(it)));
        let mut first = ids.map(|it| signed_status(kind, it));
        let mut forged: Request = frame::value_of(&first[1], Frame::Request, GROUP).unwrap();
        forged.signature =
            signer(kind).request(forged.client, 0, &forged.command).unwrap().signature;
        first[1] = frame::encode(Frame::Request, GROUP, &forged).unwrap();
        // Its signature is right, so it spoils no batch.
        first[3] = signed_request(kind, 14, 1, &[200; 3]);
        ends.iter().zip(&first).for_each(|(end, request)| end.put(request));
        world[1].holds = str::is_empty;
        world.settle();
        assert_eq!(world[1].held.len(), 1);
        end_one_job(&mut world);
        assert_eq!(ends.each_ref().map(End::count), [1, 0, 1, 0, 1]);

        for (end, id) in ends.iter().zip(ids) {
            end.put(&signed_status(kind, id));
            world.settle();
        }
        assert_eq!(ends.each_ref().map(End::count), [1, 0, 1, 1, 1]);
        end_one_job(&mut world);
        assert_eq!(ends[1].count(), 1);
    }
}

#[test]
fn a_member_that_votes_twice_is_named_whether_the_evidence_can_be_written_or_not() {
    for (kind, liar, fails, line) in [
        (KIND, "member 1", None, "is in /memory/data/evidence/"),
        (KIND, "member 1", Some("/evidence/"), "cannot be written"),
        (Hybrid, "node 2", None, "is in /memory/data/council/evidence/"),
    ] {
        let (mut world, signer) = (World::running(kind), signer(kind));
        world.kill(2);
        world[1].computer.state().fails = fails;
        let end = world.prove(member(1));
        // One of these positions is open.
        for (index, digest) in (1..20).flat_map(|it| [(it, 1), (it, 2)]) {
            let value = Value { digest: Digest::new([digest; 32]), stamp: Stamp::ZERO };
            let vote =
                Vote { phase: Phase::Commit, view: View::ZERO, index: Index::new(index), value };
            let packet = Packet::Message(signer.message(Message::Vote(vote)).into_inner(), None);
            match kind {
                KIND => end.send(Frame::Member, GROUP, &packet),
                _ => end.send(Frame::Member, GROUP, &hybrid::Packet::<()>::Council(packet)),
            }
            world.settle();
        }
        let lines =
            [format!("{liar} is proved to lie"), format!("the evidence against {liar} {line}")];
        assert_eq!(lines.map(|it| world[1].said(&it)), [1, 1], "{:?}", world[1].log);
        assert_eq!(world[1].stopped, None);
    }
}

#[test]
fn a_ping_with_the_high_boot_number_of_a_cluster_gets_its_pong() {
    let (mut world, link) = stalled();
    let end = world.prove(member(1));
    end.put(&pings(1));
    let incarnation = Incarnation::new(7 << 32);
    end.send(Frame::Member, GROUP, &Packet::Sign(Ping { incarnation, number: 2, doubts: None }));
    world.settle();
    assert_eq!(pongs(&link), 2);
}
