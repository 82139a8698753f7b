//! Many busy groups on links that are unequal, or that lose messages.

use super::plan;
use super::round_trips::Items;
use super::slow::SlowCluster;
use quorate::raft::{Message, Raft};
use quorate::rng::Rng;
use quorate_host::group::hybrid::Packet;
use quorate_host::service::Service;
use quorate_host::service::data::Query;
use quorate_host::service::either::Extended;
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::protocol::{Ask, MemberMessage, Reply, ReplyBody, Request};
use quorate_kit::simulated::World;
use quorate_kit::simulated::hybrid_cluster::{Command, Response, baton, group};
use quorate_kit::simulated::programs::Both;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::rc::Rc;

const GROUPS: u64 = 100;

/// Nodes that lose the messages of Raft for which this is true. It takes the sender and the receiver, and the group.
fn losing(is_lost: impl Fn((u8, u8), u64, &Message) -> bool + 'static) -> World {
    let mut world = World::new(plan(5, 5));
    world.rewrites = Some(Rc::new(move |from, to, frame| {
        let Ok(mut body) = frame::body_of(&frame, Kind::Member, group(0)) else { return frame };
        let mut items = Vec::new();
        while let Ok((item, rest)) = postcard::take_from_bytes::<(u64, u8, u64, &[u8])>(body) {
            body = rest;
            if (1..=GROUPS).contains(&item.0)
                && let Some(Packet::<Command>::Log(it)) = Packet::from_bytes(item.3)
                && let Ok(it) = MemberMessage::<Command>::of_frame(&it, group(item.0))
                && is_lost((from, to), item.0, &it.header.message)
            {
                continue;
            }
            items.push(item);
        }
        frame::encode(Kind::Member, group(0), &Items(items)).unwrap()
    }));
    world
}

/// Lets bytes between a node and the others take so long in each direction. The connection of the clients is still the least used one.
fn move_away(it: &SlowCluster, id: u8, millis: usize) {
    let ends = || it.world[id].streams.values().map(|it| &it.1);
    let least = ends().map(|it| it.moved).min().unwrap();
    ends().filter(|it| it.moved > least).for_each(|it| it.delay(millis));
}

fn terms(it: &SlowCluster) -> Vec<quorate::id::Term> {
    Vec::from_iter((1..=GROUPS).map(|nth| it.world.raft(1, group(nth)).unwrap().term()))
}

fn elections_since(it: &SlowCluster, before: &[quorate::id::Term]) -> usize {
    terms(it).iter().zip(before).filter(|it| it.0 != it.1).count()
}

/// Node 5 is so many milliseconds away from the others, and nothing is lost. The groups up to `busy` have one command after another, and
/// those up to `used` have one every 700 ms. Returns how many groups hold an election, and the longest time for which node 5 has sent
/// node 1 nothing in a group that it leads and has not quiesced.
fn beside_a_distant_node(one_way: usize, busy: u64, used: u64) -> (usize, u64) {
    let [now, longest] = [(); 2].map(|()| Rc::new(Cell::new(0)));
    let (time, silence, sent) =
        (Rc::clone(&now), Rc::clone(&longest), RefCell::new(BTreeMap::new()));
    let world = losing(move |way, number, message| {
        if way == (5, 1) {
            let before = sent.borrow_mut().remove(&number);
            if let (Some(at), Message::Append { .. } | Message::Rest { .. }) = (before, message) {
                silence.update(|it: u64| it.max(time.get() - at));
            }
            if matches!(message, Message::Append { .. }) {
                sent.borrow_mut().insert(number, time.get());
            }
        }
        false
    });
    let mut it = SlowCluster::on(world, GROUPS, 0);
    move_away(&it, 5, one_way);
    let run = |it: &mut SlowCluster, clients, millis| {
        for _ in 0..millis {
            now.set(it.world.millis());
            (1..=5).for_each(|id| it.world[id].streams.values().for_each(|it| it.1.tick()));
            assert_eq!(it.run(clients, 1).failed, 0);
        }
    };
    let before = terms(&it);
    run(&mut it, used, 1_000);
    assert_eq!(elections_since(&it, &before), 0);
    for _ in 0..3 {
        run(&mut it, busy, 700);
        run(&mut it, used, 1);
    }
    (elections_since(&it, &before), longest.get())
}

/// Only node 5 has a long round trip to a quorum, so its followers keep the timeout of 150 ms.
#[test]
fn a_distant_leader_keeps_its_groups_between_their_commands() {
    assert_eq!(beside_a_distant_node(30, 20, 28).0, 0, "with too few groups to save messages");
    let (elections, silence) = beside_a_distant_node(30, 60, GROUPS);
    assert_eq!(elections, 0, "a leader was silent for {silence} ms");
}

#[test]
fn the_end_of_an_overload_causes_no_election() {
    let mut it = SlowCluster::new(GROUPS, 1_000);
    it.run(GROUPS, 3_000);
    let before = terms(&it);
    it.costs = [40; _];
    assert_eq!((it.run(40, 3_000).failed, elections_since(&it, &before)), (0, 0));
}

#[test]
fn busy_groups_on_long_links_get_new_leaders() {
    let mut it = SlowCluster::new(GROUPS, 0);
    (1..=5).for_each(|id| move_away(&it, id, 30));
    let pass = |it: &mut SlowCluster| {
        (1..=it.running).for_each(|id| it.world[id].streams.values().for_each(|it| it.1.tick()));
        assert_eq!(it.run(GROUPS, 1).failed, 0);
    };
    (0..1_500).for_each(|_| pass(&mut it));
    it.world.kill(5);
    it.running = 4;
    let took = (0..10_000).find(|_| (pass(&mut it), it.count(Raft::leads) == GROUPS).1);
    assert!(took.is_some_and(|it| it < 3_000), "{took:?} ms");
}

/// Reads at a follower of group 1, whose first request for a read index is lost each time. Returns the milliseconds of each read, or what
/// has come instead of its answer.
fn reads_after_a_loss(busy: u64) -> Vec<Result<u64, String>> {
    let loses = Rc::new(Cell::new(false));
    let armed = Rc::clone(&loses);
    let world = losing(move |_, _, it| matches!(it, Message::ReadIndex { .. }) && armed.take());
    let mut it = SlowCluster::on(world, GROUPS, 40);
    let follower = it.world.leader_in(group(1)).unwrap() % 5 + 1;
    let end = it.world.client(follower);
    it.run(busy, 500);
    let read = |number| {
        it.run(busy, 70);
        loses.set(true);
        let query = Extended::Second(Query::One { name: baton() });
        let ask = Ask::<Command, <Both as Service>::Query>::Query(query);
        end.send(Kind::Request, group(1), &Request { number, ask });
        for millis in 1..3_000 {
            it.run(busy, 1);
            let Some(frame) = end.frame() else { continue };
            assert!(!loses.get(), "the follower has asked for no read index");
            let Reply::<Response, <Both as Service>::Answer> { body, .. } =
                postcard::from_bytes(&frame[frame::HEAD..]).unwrap();
            return match body {
                ReplyBody::Answer(_) => Ok(millis),
                other => Err(format!("{other:?} after {millis} ms")),
            };
        }
        Err("nothing".to_owned())
    };
    (1..=10).map(read).collect()
}

/// The read times out after one election timeout, so a round must arrive before that.
#[test]
fn a_follower_of_a_busy_group_repeats_a_lost_request_for_a_read_index_in_time() {
    for busy in [4, GROUPS] {
        let reads = reads_after_a_loss(busy);
        assert!(reads.iter().all(Result::is_ok), "with {busy} busy groups: {reads:?}");
    }
}

/// The links lose messages and break in one direction, and nodes restart.
#[test]
fn no_write_is_lost_and_all_followers_catch_up() {
    for seed in 0..2 {
        let (rng, percent) = (RefCell::new(Rng::new(seed)), Rc::new(Cell::new(0)));
        let lost = Rc::clone(&percent);
        let world = losing(move |_, _, _| rng.borrow_mut().draw() % 100 < lost.get());
        let (mut it, mut rng) = (SlowCluster::on(world, GROUPS, 100), Rng::new(seed + 100));
        for _ in 0..8 {
            percent.set([0, 2, 10][rng.draw() as usize % 3]);
            let id = 1 + (rng.draw() % 5) as u8;
            match rng.draw() % 4 {
                0 => it.world.cut_one_way(id, id % 5 + 1),
                1 => it.world.cut(id, (1..=5).filter(|it| *it != id)),
                2 => it.world.restart(5),
                _ => it.world.suspended = Some(id),
            }
            it.run(GROUPS, 400);
            it.run(rng.draw() % GROUPS, 400);
            it.world.cuts.clear();
            it.world.suspended = None;
        }
        percent.set(0);
        assert!(it.counters.len() > 1_000, "{}", it.counters.len());
        it.run(0, 16_000);
        assert_eq!((it.count(Raft::leads), it.count(|it| !it.is_quiesced())), (GROUPS, 0));
        for number in 1..=GROUPS {
            let seen =
                Vec::from_iter(it.counters.iter().filter(|it| it.0 == number).map(|it| it.1));
            assert!(seen.is_sorted_by(|a, b| a < b), "{number}: {seen:?}");
            let ends = [1, 2, 3, 4, 5].map(|id| {
                it.world.raft(id, group(number)).map(|it| (it.log().last(), it.commit()))
            });
            assert_eq!(ends, [ends[0]; 5], "seed {seed}, group {number}");
        }
    }
}
