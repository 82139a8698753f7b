//! What waits for a slow disk or a slow peer has a limit.

use quorate::id::{Incarnation, Term};
use quorate::membership::detector::Message::Ping;
use quorate::raft::Message;
use quorate_host::group::council::{Asked, Packet};
use quorate_host::service::lease::Query;
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::protocol::{Ask, MemberMessage, Request};
use quorate_kit::Kind::{Council, Raft};
use quorate_kit::simulated::peers::{
    client, introduction, member, open_and_acquire, signed_request, signed_status,
};
use quorate_kit::simulated::{Elsewhere, GROUP, World};

fn list() -> Query {
    Query::List { prefix: String::new() }
}

#[test]
fn a_node_whose_log_hangs_takes_no_more_messages_that_must_be_written() {
    let mut world = World::running(Raft);
    world.kill_each(2..=3);
    let end = world.say(7_001, &introduction(Raft, 2, 1));
    world.pass(4_000);
    world[1].holds = |it| it.contains("/log/");
    let mut message = MemberMessage::<()>::empty();
    for term in 1..=9_000 {
        message.header.message = Message::Stale { term: Term::new(term) };
        end.send(Kind::Member, GROUP, &message);
        world.settle();
    }
    let term = world[1].server.raft().unwrap().term().number();
    assert!((8_100..8_300).contains(&term), "{term}");
}

#[test]
fn a_member_of_a_council_whose_log_hangs_checks_nothing_until_it_goes_on() {
    let mut world = World::running(Council);
    let sends = world.prove(client(11));
    world[2].holds = |it| it.contains("/log/");
    let read = Asked::<(), _>::Read(list()).to_bytes().unwrap();
    let asks = world.prove_to(2, client(12));
    let is_unanswered = |sequence: &u64| {
        sends.put(&signed_request(Council, 11, *sequence, &read));
        world.pass(1);
        asks.put(&signed_status(Council, 12));
        world.settle();
        asks.count() == 0
    };
    let sent = (1..=150).find(is_unanswered).unwrap();
    assert_eq!(sent, 256 / 3 + 1, "256 tasks may wait, and each request makes three");
    assert_eq!(sends.count() as u64, sent, "the others go on");
    world[2].release();
    world.pass(100);
    assert_eq!(asks.count(), 1);
}

#[test]
fn a_link_keeps_1024_frames_while_it_connects_and_4096_while_its_peer_does_not_read() {
    let mut world = World::running(Council);
    world.elsewhere = Elsewhere::Answers;
    world.kill_each(2..=4);
    world.pass(100);
    let (link, end) = (world.answer(7_002), world.prove(member(1)));
    let ping = Packet::Sign(Ping { incarnation: Incarnation::new(9), number: 1, doubts: None });
    let pings = frame::encode(Kind::Member, GROUP, &ping).unwrap().repeat(5_000);
    end.put(&pings);
    world.settle();
    link.send(Kind::Hello, GROUP, &7_u64);
    world.settle();
    assert_eq!(link.count(), 1 + 1_024, "the hello comes first");
    link.allow(Some(0));
    end.put(&pings);
    world.settle();
    link.allow(None);
    world.settle();
    assert_eq!(link.count(), 4_096);
}

#[test]
fn a_client_with_a_key_that_does_not_read_gets_4096_replies() {
    let mut world = World::running(Council);
    let end = world.prove(client(12));
    let requests = Vec::from_iter((12..76).flat_map(|id| signed_status(Council, id)));
    end.allow(Some(0));
    for _ in 0..66 {
        end.put(&requests);
        world.pass(1);
    }
    end.allow(None);
    world.settle();
    assert_eq!(end.count(), 4_096);
    end.put(&signed_status(Council, 12));
    world.settle();
    assert_eq!(end.count(), 1);
}

#[test]
fn no_request_is_read_while_16_mib_of_replies_wait() {
    let mut world = World::running(Raft.founders(1));
    let client = world.client(1);
    (0..400).for_each(|it| client.put(&open_and_acquire(u64::MAX / 2 + it).concat()));
    world.settle();
    assert_eq!(client.count(), 800);
    let request = Request { number: 1, ask: Ask::<(), _>::Query(list()) };
    let requests = frame::encode(Kind::Request, GROUP, &request).unwrap().repeat(50);
    client.allow(Some(0));
    let mut sent = 0;
    while client.unread() == 0 {
        client.put(&requests);
        world.pass(1);
        sent += 50;
    }
    client.allow(None);
    world.pass(1);
    let lengths = Vec::from_iter(std::iter::from_fn(|| client.frame()).map(|it| it.len()));
    assert_eq!(lengths.len(), sent);
    assert!((sent - 100..sent - 50).contains(&((16 << 20) / lengths[0])), "{sent} {}", lengths[0]);
}
