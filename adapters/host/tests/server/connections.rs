//! The port of a Raft node: its limits, its timeouts, and what its log says.

use quorate::id::{GroupId, Term};
use quorate::raft::Message;
use quorate_host::clock::Pulse;
use quorate_host::group::cluster::wire::NODES;
use quorate_host::server::Input;
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::introduction::{Answer, FirstFrame};
use quorate_host::wire::protocol::{Hello, MemberMessage, Welcome};
use quorate_kit::Kind::{Cluster, Council, Hybrid, Raft};
use quorate_kit::Plan;
use quorate_kit::simulated::peers::{introduction, status};
use quorate_kit::simulated::{Elsewhere, GROUP, Parts as _, World};

/// Node 1, which may open so many files.
pub(crate) fn with_files(plan: impl Into<Plan>, files: usize, elsewhere: Elsewhere) -> World {
    let mut world = World::of(plan, [], elsewhere);
    let launch = world.launch(1);
    launch.computer.state().connections = files;
    world.start_as(launch);
    world
}

#[test]
fn clients_leave_room_for_members() {
    // A hybrid node has half of its files for this port.
    let cases = [(Raft, 8, 4), (Raft, 100, 60), (Cluster, 8, 4), (Hybrid, 16, 4)];
    for (kind, files, most) in cases {
        let mut world = with_files(kind, files, Elsewhere::Refuses);
        let mut clients = Vec::from_iter((0..most).map(|_| world.client(1)));
        let (refused, welcome) = world.greet(1);
        assert_eq!((welcome, refused.is_closed()), (Welcome::Full, true), "{kind:?}");
        if kind != Hybrid {
            assert!(!world.say(7_001, &introduction(kind, 2, 1)).is_closed());
        }
        clients.pop();
        world.client(1);
    }
}

#[test]
fn a_node_has_1024_connections_of_which_896_are_of_clients() {
    let mut world = World::running(Raft.founders(1));
    let first = world.client(1);
    let others = Vec::from_iter((1..1_024).map(|_| world.try_connect(7_001).unwrap()));
    others[..896].iter().for_each(|it| it.send(Kind::Hello, GROUP, &Hello::Client));
    world.settle();
    assert_eq!(others.iter().position(|it| it.is_closed()), Some(895));
    assert_eq!(world.figure(&first, "connections "), 1_023);
    assert_eq!(world.figure(&first, "connections_limit"), 1_024);
}

#[test]
fn a_full_node_says_so_and_closes_the_oldest_stranger() {
    let mut world = with_files(Raft.founders(1), 4, Elsewhere::Refuses);
    let client = world.client(1);
    let strangers = [(); 3].map(|()| world.connect(7_001));
    let late = world.connect(7_001);
    assert_eq!((late.take(Kind::Hello, GROUP), late.is_closed()), (Welcome::Full, true));
    assert_eq!(strangers.each_ref().map(|it| it.is_closed()), [true, false, false]);
    assert_eq!(world.figure(&client, "refused_connections_full"), 1);
    world.client(1);
}

#[test]
fn a_stranger_has_five_seconds_however_it_spreads_its_bytes() {
    let mut world = World::running(Raft.founders(1));
    let (client, stranger) = (world.client(1), world.connect(7_001));
    world.pass(4_000);
    stranger.put(&[1]);
    world.closes_after(&stranger, 1_000);
    assert_eq!(world.figure(&client, "refused_connections_silent"), 1);
    assert_eq!(world[1].said("dropped"), 0);
}

#[test]
fn a_client_may_be_idle_for_ten_minutes_and_a_member_for_ever() {
    let mut world = World::of(Raft, [1], Elsewhere::Hangs);
    let member = world.say(7_001, &introduction(Raft, 2, 1));
    let client = world.client(1);
    world.jump(599_000);
    client.put(&status());
    world.settle();
    world.jump(598_000);
    world.closes_after(&client, 2_000);
    assert!(!member.is_closed());
}

#[test]
fn a_client_must_take_a_byte_every_five_seconds() {
    let mut world = World::running(Raft.founders(1));
    let (observer, slow, mended) = (world.client(1), world.client(1), world.client(1));
    for it in [&slow, &mended] {
        it.allow(Some(0));
        it.put(&status());
    }
    world.pass(4_000);
    slow.allow(Some(1));
    mended.allow(None);
    world.closes_after(&slow, 5_000);
    assert_eq!((mended.count(), mended.is_closed()), (1, false));
    assert_eq!(world.figure(&observer, "refused_connections_slow"), 1);
}

#[test]
fn a_client_may_leave_4096_replies_unread() {
    let mut world = World::running(Raft.founders(1));
    let client = world.client(1);
    client.allow(Some(0));
    client.put(&status().repeat(4_096));
    world.settle();
    assert!(!client.is_closed());
    client.put(&status());
    world.settle();
    assert!(client.is_closed());
}

#[test]
fn a_client_that_sends_no_more_still_gets_the_replies_that_wait() {
    let mut world = World::running(Raft.founders(1));
    let [reads, never] = [(); 2].map(|()| world.client(1));
    for it in [&reads, &never] {
        it.allow(Some(0));
        it.put(&status().repeat(3));
        world.settle();
        it.shut();
    }
    world.pass(1_000);
    reads.allow(None);
    world.settle();
    assert_eq!((reads.count(), reads.is_closed()), (3, true));
    world.closes_after(&never, 4_000);
}

#[test]
fn each_kind_of_bad_frame_is_counted_and_logged_once_a_second() {
    let hello = frame::encode(Kind::Hello, GROUP, &Hello::Client).unwrap();
    let changed = |at: usize, to: u8| {
        let mut it = hello.clone();
        it[at] = to;
        it
    };
    let mut world = World::running(Raft.founders(1));
    let observer = world.client(1);
    for (bytes, figure, line) in [
        (changed(1, 4), "oversized", "claims 1025 bytes"),
        (changed(4, 9), "other_version", "version 9"),
        (changed(8, 2), "other_group", "for group 2"),
        (changed(16, 0), "malformed", "checksum"),
        ([0x16, 3, 1, 0, 200, 1, 0, 0].repeat(2), "certificate", "begins with TLS"),
    ] {
        for (pause, lines) in [(0, 1), (999, 1), (1, 2)] {
            world.pass(pause);
            assert!(world.say(7_001, &bytes).is_closed());
            assert_eq!(world[1].said(line), lines, "{line}");
        }
        assert_eq!(world.figure(&observer, &format!("refused_connections_{figure}")), 3);
    }
    assert_eq!(world.figure(&observer, "connections "), 1);
}

#[test]
fn a_client_of_another_group_learns_the_right_one() {
    let hello = frame::encode(Kind::Hello, GroupId::new(2), &Hello::Client).unwrap();
    let client = World::running(Raft.founders(1)).say(7_001, &hello);
    assert_eq!(client.take::<Welcome>(Kind::Hello, GROUP), Welcome::NotAMember);
}

#[test]
fn an_invalid_body_ends_the_connection_of_a_stranger_of_a_client_and_of_a_member() {
    for (of, group) in [(Raft, GROUP), (Cluster, NODES)] {
        let mut world = World::of(of, [1], Elsewhere::Hangs);
        for (kind, group) in [(Kind::Hello, group), (Kind::Request, GROUP), (Kind::Member, group)] {
            let end = match kind {
                Kind::Hello => world.connect(7_001),
                Kind::Request => world.client(1),
                _ => world.say(7_001, &introduction(of, 2, 1)),
            };
            world.pass(1_000);
            assert!(!end.is_closed());
            end.send(kind, group, &[200_u8; 3]);
            world.settle();
            assert!(end.is_closed());
        }
        assert_eq!(world[1].said("unexpected content"), 3);
    }
}

#[test]
fn a_member_has_one_connection_and_an_inquiry_none() {
    let mut world = World::of(Raft, [1], Elsewhere::Hangs);
    let all = [2, 3, 2].map(|from| world.say(7_001, &introduction(Raft, from, 1)));
    assert_eq!(all.each_ref().map(|it| it.is_closed()), [true, false, false]);
    let asks = world.say(7_001, &frame::encode(Kind::Hello, GROUP, &FirstFrame::Inquiry).unwrap());
    assert_eq!((asks.take::<Answer>(Kind::Hello, GROUP).refusal, asks.is_closed()), (None, true));
}

#[test]
fn a_hybrid_node_accepts_no_member_without_a_signature() {
    let mut world = World::of(Hybrid, [1], Elsewhere::Hangs);
    let member = world.say(7_001, &introduction(Raft.founders(4), 2, 1));
    assert!(member.take::<Answer>(Kind::Hello, GROUP).refusal.is_some() && member.is_closed());
}

#[test]
fn a_listener_that_fails_pauses_for_50_ms_and_is_logged_once_a_minute() {
    let mut world = World::running(Raft.founders(1));
    for (round, (pause, lines)) in [(0, 1), (59_949, 1), (0, 2)].into_iter().enumerate() {
        world.jump(pause);
        world[1].inputs.push(Input::not_accepted(std::io::Error::other("too many files")));
        world.pass(49);
        assert_eq!((world[1].accepts, world[1].said("too many files")), (round, lines));
        world.pass(1);
        assert_eq!(world[1].accepts, round + 1);
    }
}

#[test]
fn a_node_shows_its_pulse_each_second() {
    let mut world = World::of(Council, [], Elsewhere::Hangs);
    let mut config = world.config(1);
    let pulse = config.settings().pulse.insert(Pulse::default()).clone();
    world.start_with(1, config);
    world[1].holds = str::is_empty;
    world.pass(2_999);
    assert_eq!((world[1].held.len(), pulse.silence().is_some()), (3, true));
}

// They may come from an earlier run, and acknowledge entries that the new one lacks.
#[test]
fn messages_that_arrive_just_before_a_new_introduction_of_their_sender_are_dropped() {
    let mut world = World::running(Raft);
    world.kill_each(2..=3);
    let [two, three] = [2, 3].map(|it| world.say(7_001, &introduction(Raft, it, 1)));
    let (again, mut message) = (world.connect(7_001), MemberMessage::<()>::empty());
    for (end, term) in [(&two, 60), (&three, 50)] {
        message.header.message = Message::Stale { term: Term::new(term) };
        end.send(Kind::Member, GROUP, &message);
    }
    again.put(&introduction(Raft, 2, 1));
    world.settle();
    assert_eq!((world[1].server.raft().unwrap().term().number(), two.is_closed()), (50, true));
}
