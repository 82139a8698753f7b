//! The connections that a Raft node opens.

use quorate::id::{Incarnation, NodeId};
use quorate_host::config::ServerConfig;
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::introduction::{Answer, FirstFrame, Refusal};
use quorate_host::wire::protocol::{Ask, Request, Welcome};
use quorate_kit::Kind::{Hybrid, Raft};
use quorate_kit::simulated::peers::{introduction, status};
use quorate_kit::simulated::{
    Computer, Elsewhere, End, FOLDER, GROUP, Launch, World, address, port,
};
use std::io::ErrorKind;

fn alone(elsewhere: Elsewhere) -> World {
    let mut world = World::of(Raft.founders(2), [1], elsewhere);
    world.settle();
    world
}

/// The configuration of one of so many founders, which has a name for node 2.
pub(crate) fn naming_second(founders: u8, id: u8) -> ServerConfig {
    let plan = Raft.founders(founders);
    let named = |id| if id == 2 { "two:7002".to_owned() } else { address(id) };
    plan.node(&plan.group(&named, &named), id, FOLDER).listen(address(id)).build().unwrap()
}

/// Node 1, whose configuration has a name for node 2.
pub(crate) fn with_name(ports: &[u16], elsewhere: Elsewhere) -> World {
    let mut world = World::of(Raft.founders(2), [], elsewhere);
    let computer = Computer::new(1);
    let addresses = Vec::from_iter(ports.iter().map(|it| ([127, 0, 0, 1], *it).into()));
    computer.state().names.extend((!ports.is_empty()).then(|| ("two:7002".to_owned(), addresses)));
    world.start_as(Launch { config: naming_second(2, 1), computer, ..world.launch(1) });
    world
}

fn is_old(end: &End) -> bool {
    matches!(end.take(Kind::Hello, GROUP), FirstFrame::Member { .. })
}

/// Hangs up twice, as a program does that knows no introduction. Returns the next connection.
fn as_old_program(world: &mut World) -> End {
    assert!(!is_old(&world.answer(7_002)));
    world.pass(50);
    assert!(!is_old(&world.answer(7_002)));
    world.settle();
    let end = world.answer(7_002);
    assert!(is_old(&end));
    end
}

fn linked() -> (World, End) {
    let mut world = alone(Elsewhere::Answers);
    let end = as_old_program(&mut world);
    end.send(Kind::Hello, GROUP, &Welcome::Here { node: NodeId::new(2) });
    world.settle();
    (world, end)
}

#[test]
fn an_attempt_has_two_seconds_and_an_answer_five_and_the_pause_is_50_ms() {
    use Elsewhere::{Answers, Hangs, Refuses};
    for (elsewhere, period) in [(Refuses, 50), (Hangs, 2_050), (Answers, 5_050)] {
        let mut world = alone(elsewhere);
        world.pass(2 * period);
        assert_eq!(world.attempts_on(7_002), [0, period, 2 * period]);
        assert!(world[1].sockets() <= 1);
    }
}

#[test]
fn the_pause_grows_behind_a_proxy_that_accepts_and_closes() {
    // A Raft node tries the old hello at once after every second attempt.
    for (kind, port, most) in [(Raft, 7_002, 16), (Hybrid, 7_102, 11)] {
        let mut world = World::of(kind.founders(4), [1], Elsewhere::Answers);
        let mut closed = 0;
        while world.millis() < 25_000 {
            world.pass(10);
            for _ in std::mem::replace(&mut closed, world.attempts_on(port).len())..closed {
                drop(world.answer(port));
            }
        }
        let late = world.attempts_on(port).into_iter().filter(|it| *it >= 20_000).count();
        assert!((9..=most).contains(&late), "{kind:?}: {late}");
    }
}

#[test]
fn the_log_says_when_a_member_is_away_and_when_it_is_back() {
    let mut world = alone(Elsewhere::Refuses);
    world.pass(4_999);
    assert_eq!(world[1].said("no connection to node 2"), 0);
    world.pass(3_000);
    assert_eq!(world[1].said("no connection to node 2"), 1);
    world.start_on(2, Computer::new(2));
    world.pass(2_000);
    assert_eq!(world[1].said("is back"), 1);
    world.kill(2);
    world.settle();
    assert_eq!(world[1].said("is lost: the other end has closed it"), 1);
}

#[test]
fn a_member_that_hangs_up_twice_gets_the_old_hello_for_a_minute() {
    let mut world = alone(Elsewhere::Answers);
    drop(as_old_program(&mut world));
    world.settle();
    world.jump(59_999);
    world.settle();
    assert!(is_old(&world.answer(7_002)));
    // The member has not answered for a minute, so the pause is the longest.
    world.pass(500);
    assert!(!is_old(&world.answer(7_002)));
}

/// Stops node 2, and returns its computer. Also returns the first frame that node 1 would send to it with a program of version 0.1.0.
pub(crate) fn stop_second(world: &mut World) -> (Computer, Vec<u8>) {
    world.elsewhere = Elsewhere::Answers;
    let computer = world.kill(2);
    world.pass(500);
    let FirstFrame::Introduction(hello, _) = world.answer(7_002).take(Kind::Hello, GROUP) else {
        panic!("node 1 does not introduce itself");
    };
    (computer, frame::encode(Kind::Hello, GROUP, &FirstFrame::from(hello)).unwrap())
}

/// Closes each connection that a node opens in three seconds. Returns how many have begun with an introduction, and with the old hello.
pub(crate) fn hang_up(world: &mut World) -> [usize; 2] {
    let mut counts = [0; 2];
    for _ in 0..300 {
        world.pass(10);
        for (_, end) in std::mem::take(&mut world.dialed) {
            counts[usize::from(is_old(&end))] += 1;
        }
    }
    counts
}

/// Otherwise a leader whose follower crashes twice would reach it without a comparison of their identities.
#[test]
fn a_node_with_a_lasting_identity_sends_the_old_hello_only_to_a_member_that_sends_it() {
    let mut world = World::running(Raft.founders(2));
    let (second, old_hello) = stop_second(&mut world);
    world.kill(1);
    world.start_on(2, second);
    let [introductions, old] = hang_up(&mut world);
    assert!(introductions > 2);
    assert_eq!(old, 0);

    let _first = world.say(port(2), &old_hello);
    let [_, old] = hang_up(&mut world);
    assert!(old > 0);
}

#[test]
fn a_member_that_takes_no_bytes_for_two_seconds_is_connected_anew() {
    let (mut world, end) = linked();
    end.allow(Some(0));
    world.pass(1_900);
    end.allow(Some(1));
    world.closes_after(&end, 2_000);
    assert_eq!(world[1].said("it takes no more data"), 1);
    world.pass(50);
    assert!(!world.answer(7_002).is_closed());
}

#[test]
fn a_member_that_reads_again_keeps_its_connection_but_not_one_that_talks() {
    let (mut world, end) = linked();
    end.allow(Some(0));
    world.pass(1_900);
    end.allow(None);
    world.pass(3_000);
    assert!(end.count() > 0 && !end.is_closed());
    end.send(Kind::Hello, GROUP, &Welcome::Full);
    world.settle();
    assert!(end.is_closed());
}

#[test]
fn a_lasting_refusal_is_logged_once() {
    for (group, line) in [(1, "it has no room"), (2, "the frame is for group 2")] {
        let mut world = alone(Elsewhere::Answers);
        for _ in 0..3 {
            let end = world.answer(7_002);
            end.send(Kind::Hello, quorate::id::GroupId::new(group), &Welcome::Full);
            world.pass(50);
            assert!(end.is_closed());
        }
        assert_eq!(world[1].said(&format!("node 2 at 127.0.0.1:7002: {line}")), 1);
    }
}

#[test]
fn each_address_of_a_name_is_tried_and_an_unknown_name_is_logged_once() {
    let mut world = with_name(&[8_008, 8_009], Elsewhere::Refuses);
    world.pass(50);
    assert_eq!(world.attempts, [(0, 8_008), (0, 8_009), (50, 8_008), (50, 8_009)]);
    let mut world = with_name(&[], Elsewhere::Refuses);
    world.pass(500);
    assert_eq!(world[1].said("node 2 at two:7002: no such name"), 1);
}

#[test]
fn a_member_is_reached_at_the_address_that_it_has_given() {
    let mut world = with_name(&[8_008], Elsewhere::Refuses);
    world.start_on(2, Computer::new(2));
    world.pass(3_000);
    assert_eq!(world[1].said("node 2 is reached at 127.0.0.1:7002, no longer at two:7002"), 1);
    world.leader();
}

#[test]
fn a_name_server_that_hangs_has_one_question_and_does_not_keep_the_node_running() {
    let mut world = with_name(&[8_008], Elsewhere::Refuses);
    world[1].holds = |it| it.contains("two:");
    world.pass(10_000);
    assert_eq!(world[1].held.len(), 1);
    world.stop(1);
    world.pass(5_000);
    assert_eq!(world[1].stopped, Some(Ok(())));
}

// One of the two takes the identity of the other, writes that down, and connects anew.
#[test]
fn a_connection_that_is_given_up_in_the_step_of_a_promise_is_closed() {
    for (me, other) in [(1, 2), (2, 1)] {
        let mut world = World::of(Raft, [me], Elsewhere::Refuses);
        let member = world.connect(port(me));
        member.put(&introduction(Raft, other, me));
        world.elsewhere = Elsewhere::Hangs;
        world.jump(50);
        world.settle();
        assert_eq!(world[me].sockets(), 3, "one for each link, and that of the member");
    }
}

#[test]
fn a_hybrid_node_asks_another_one_for_the_members_every_five_seconds() {
    let searches = |world: &World| {
        Vec::from_iter(world.attempts.iter().filter(|it| it.1 < 7_100).map(|it| it.0))
    };
    let mut world = World::of(Hybrid, [1], Elsewhere::Answers);
    world.pass(12_000);
    assert_eq!(searches(&world), [5_000, 12_000], "a node has 2 s for its answer");
    let mut world = World::running(Hybrid);
    let sockets = world[1].sockets();
    world.pass(7_000);
    assert_eq!(searches(&world), [[5_000; 4], [10_000; 4]].concat());
    assert_eq!(world[1].sockets(), sockets);
}

#[test]
fn the_connections_of_a_member_that_has_left_are_closed() {
    let mut world = World::running(Raft);
    let leader = world.leader();
    let (leaves, client) = (leader % 3 + 1, world.client(leader));
    // It keeps its connections open, and says nothing more.
    world.suspended = Some(leaves);
    let ask = Ask::<(), ()>::Leave { node: NodeId::new(leaves.into()) };
    client.send(Kind::Request, GROUP, &Request { number: 1, ask });
    world.pass(10_000);
    assert_eq!(world[leader].sockets(), 3, "two of the other member, and that of the client");
    world.suspended = None;
    world.pass(3_000);
    assert_eq!(world[leaves].stopped, Some(Ok(())));
}

#[test]
fn a_node_stops_for_good_when_most_others_know_a_later_incarnation_of_it() {
    let mut world = World::running(Raft);
    let inquiry = frame::encode(Kind::Hello, GROUP, &FirstFrame::Inquiry).unwrap();
    let answers = [7_002, 7_003]
        .map(|port| (port, world.say(port, &inquiry).take::<Answer>(Kind::Hello, GROUP)));
    world.kill_each(2..=3);
    world.elsewhere = Elsewhere::Answers;
    world.pass(50);
    for (port, mut answer) in answers {
        assert_eq!(world[1].stopped, None);
        answer.refusal = Some(Refusal::Hello(Welcome::Outlived { by: Incarnation::new(7) }));
        let end = world.answer(port);
        end.send(Kind::Hello, GROUP, &answer);
        world.settle();
    }
    assert_eq!(world[1].said("node 2 at 127.0.0.1:7002: it says that a later incarnation"), 1);
    let why = world[1].failure();
    assert!(
        why.starts_with("a later incarnation") && why.ends_with("a restart alone does not help")
    );
}

#[test]
fn the_old_hello_is_repeated_after_a_busy_or_an_invalid_answer_and_only_the_latter_is_logged() {
    let full = frame::encode(Kind::Hello, GROUP, &Welcome::Full).unwrap();
    let invalid = frame::encode(Kind::Hello, GROUP, &[200_u8; 3]).unwrap();
    for (answer, lines) in [(full, 0), (invalid, 1)] {
        let mut world = alone(Elsewhere::Answers);
        let end = as_old_program(&mut world);
        end.put(&answer);
        world.pass(50);
        assert!(end.is_closed() && is_old(&world.answer(7_002)));
        assert_eq!(world[1].said("node 2 at 127.0.0.1:7002: "), lines);
    }
}

#[test]
fn a_link_whose_socket_fails_logs_the_error_and_is_connected_anew() {
    for (error, line) in
        [(ErrorKind::WriteZero, "write zero"), (ErrorKind::HostUnreachable, "host unreachable")]
    {
        let (mut world, end) = linked();
        end.fail_write(error);
        world.pass(2_000);
        assert_eq!((end.is_closed(), world[1].said(line)), (true, 1), "{:?}", world[1].log);
        assert!(!world.answer(7_002).is_closed());
    }
}

#[test]
fn an_introduction_waits_for_a_socket_that_takes_nothing_at_first() {
    let mut world = World::of(Raft.founders(2), [1], Elsewhere::Answers);
    while world.dialed.is_empty() {
        assert!(world.turn(1));
    }
    let end = world.answer(7_002);
    end.allow(Some(0));
    world.pass(4_000);
    end.allow(None);
    world.closes_after(&end, 1_000);
    assert!(!is_old(&end));
}

#[test]
fn the_refusal_at_one_address_is_not_hidden_by_silence_at_the_next() {
    let mut world = with_name(&[8_008, 8_009], Elsewhere::Answers);
    world.settle();
    let end = world.answer(8_008);
    end.send(Kind::Hello, GROUP, &Welcome::Full);
    world.settle();
    drop(world.answer(8_009));
    world.settle();
    assert_eq!(world[1].said("node 2 at two:7002: it has no room"), 1);
}

#[test]
fn a_name_without_addresses_is_resolved_again() {
    let mut world = with_name(&[8_008], Elsewhere::Hangs);
    let found = world[1].computer.state().names.insert("two:7002".to_owned(), Vec::new());
    world.pass(75);
    world[1].computer.state().names.insert("two:7002".to_owned(), found.unwrap());
    world.pass(75);
    assert_eq!(world.attempts, [(100, 8_008)]);
}

#[test]
fn a_node_that_ends_does_not_connect_to_a_name_that_is_resolved_late() {
    let mut world = with_name(&[8_008], Elsewhere::Refuses);
    world[1].holds = |it| it.contains("two:");
    let slow = world.client(1);
    slow.allow(Some(0));
    slow.put(&status());
    world.stop(1);
    while !world.connect(7_001).is_closed() {
        world.pass(100);
    }
    world[1].release();
    world.pass(1_000);
    assert_eq!((world.attempts.len(), &world[1].stopped), (0, &Some(Ok(()))));
}
