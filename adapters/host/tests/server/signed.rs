//! The port and the links of a council, and the quotas for the packets that wait to be checked.

use crate::connections::with_files;
use quorate::id::{Digest, Slot};
use quorate_host::config::settings::Settings;
use quorate_host::group::council::{Asked, Packet};
use quorate_host::server::{Builder, Input};
use quorate_host::service::lease::{Query, table};
use quorate_host::signing::Hello;
use quorate_host::wire::frame::{self, Kind as Frame};
use quorate_kit::Kind::{Council, Hybrid};
use quorate_kit::simulated::peers::{client, member, scope, signed_request, signed_status};
use quorate_kit::simulated::{CLIENTS, Computer, Elsewhere, End, GROUP, Parts as _, SHARED, World};
use quorate_kit::{Kind, keys};

const KIND: Kind = Council;

fn alone(files: usize, elsewhere: Elsewhere) -> World {
    with_files(KIND, files, elsewhere)
}

fn closed(all: &[End]) -> Vec<usize> {
    (0..all.len()).filter(|it| all[*it].is_closed()).collect()
}

/// A packet that is checked in a job of its own.
pub(crate) fn large() -> Vec<u8> {
    frame::encode(Frame::Member, GROUP, &Packet::NeedPayload(Digest::new([7; 32]))).unwrap()
}

#[test]
fn a_stranger_gets_a_new_nonce_and_two_seconds() {
    let mut world = alone(100, Elsewhere::Hangs);
    let [one, other] = [(); 2].map(|()| world.connect(7_001));
    world.restart(1);
    let later = world.connect(7_001);
    let nonces = [&one, &other, &later].map(|it| it.take::<u64>(Frame::Hello, GROUP));
    assert!(nonces[0] != nonces[1] && nonces[0] != nonces[2]);
    world.closes_after(&later, 2_000);
}

#[test]
fn the_oldest_stranger_makes_room() {
    for (files, most) in [(usize::MAX, 128), (32, 4)] {
        let mut world = alone(files, Elsewhere::Hangs);
        let proved = world.prove(member(1));
        let all = Vec::from_iter((0..=most).map(|_| world.connect(7_001)));
        assert_eq!((closed(&all), proved.is_closed()), (vec![0], false));
    }
}

#[test]
fn connections_that_are_closed_and_do_not_read_count_as_strangers() {
    let mut world = alone(32, Elsewhere::Hangs);
    let all = [(); 10].map(|()| {
        let end = world.try_connect(7_001).unwrap();
        end.allow(Some(0));
        end.put(&[0; 16]);
        world.settle();
        end
    });
    assert_eq!(closed(&all), [0, 1, 2, 3, 4, 5]);
}

#[test]
fn a_member_has_one_connection_and_a_client_eight() {
    for kind in [KIND, Hybrid] {
        let mut world = World::of(kind, [1], Elsewhere::Hangs);
        assert_eq!(closed(&[1, 2, 1].map(|it| world.prove(member(it)))), [0]);
        assert_eq!(
            closed(&[11, 12, 12, 12, 12, 12, 12, 12, 12, 12].map(|it| world.prove(client(it)))),
            [1]
        );
    }
}

#[test]
fn of_too_many_clients_the_one_with_the_most_connections_loses_one() {
    let mut world = alone(16, Elsewhere::Hangs);
    assert_eq!(closed(&[11, 12, 12, 13, 14].map(|it| world.prove(client(it)))), [1]);
    let mut world = alone(usize::MAX, Elsewhere::Hangs);
    let ids = (0..=256_u16).map(|it| SHARED + (it % 64) as u8);
    assert_eq!(closed(&Vec::from_iter(ids.map(|it| world.prove(client(it))))), [0]);
}

#[test]
fn a_wrong_proof_is_refused_and_explained_once_a_minute() {
    for (key, to, line) in
        [(9, 0, "has a wrong signature"), (2, 2, "takes this member for member 2")]
    {
        let mut world = alone(100, Elsewhere::Hangs);
        for (pause, lines) in [(0, 1), (59_999, 1), (1, 2)] {
            world.jump(pause);
            let end = world.connect(7_001);
            let nonce = end.take(Frame::Hello, GROUP);
            let hello = Hello::sign(&keys(key), scope(KIND), member(1), Slot::new(to), nonce);
            end.send(Frame::Hello, GROUP, &hello);
            world.settle();
            assert_eq!((end.is_closed(), world[1].said(line)), (true, lines));
        }
    }
}

#[test]
fn no_peer_passes_as_this_member_or_as_a_client_that_is_not_listed() {
    let mut world = alone(100, Elsewhere::Hangs);
    assert_eq!(closed(&[member(0), member(4), client(99)].map(|it| world.prove(it))), [0, 1, 2]);
}

#[test]
fn a_peer_with_tls_is_logged_every_five_seconds() {
    let mut world = alone(100, Elsewhere::Hangs);
    for (pause, lines) in [(0, 1), (4_999, 1), (1, 2)] {
        world.jump(pause);
        assert!(world.say(7_001, &[0x16, 3, 1, 0, 200, 1, 0, 0].repeat(2)).is_closed());
        assert_eq!(world[1].said("council's port was dropped: it begins with TLS"), lines);
    }
}

#[test]
fn up_to_64_clients_with_one_key_share_a_connection() {
    let mut world = World::running(KIND);
    let [shared, foreign] = [(); 2].map(|()| world.prove(client(SHARED)));
    foreign.put(&signed_status(KIND, *CLIENTS.start()));
    (SHARED..SHARED + 64).for_each(|id| shared.put(&signed_status(KIND, id)));
    world.settle();
    assert_eq!((shared.count(), shared.is_closed(), foreign.is_closed()), (64, false, true));
    shared.put(&signed_status(KIND, SHARED + 64));
    world.settle();
    assert!(shared.is_closed());
}

#[test]
fn a_reply_goes_to_each_connection_of_its_client_which_has_two_seconds_to_read() {
    for kind in [KIND, Hybrid] {
        let mut world = World::running(kind);
        let [asks, slow, other] = [11, 11, 12].map(|it| world.prove(client(it)));
        slow.allow(Some(0));
        asks.put(&signed_status(kind, 11));
        world.closes_after(&slow, 2_000);
        assert_eq!((asks.count(), other.count()), (1, 0));
    }
}

#[test]
fn a_council_orders_a_request_and_tells_its_status() {
    let mut world = World::running(KIND);
    let (end, (tell, told)) = (world.prove(client(11)), std::sync::mpsc::channel());
    let read = Asked::<(), _>::Read(Query::List { prefix: String::new() });
    end.put(&signed_request(KIND, 11, 1, &read.to_bytes().unwrap()));
    world.pass(100);
    world[1].inputs.push(Input::status(Box::new(move |it| tell.send(it).unwrap())));
    world.settle();
    assert_eq!((end.count(), told.try_recv().unwrap().summary().applied), (1, 1));
}

#[test]
fn a_member_that_floods_is_paused_delays_no_other_and_is_read_again() {
    let mut world = World::running(KIND);
    world.kill(4);
    let (liar, asks) = (world.prove(member(3)), world.prove(client(11)));
    world[1].holds = str::is_empty;
    liar.put(&large().repeat(20_000));
    world.settle();
    asks.put(&signed_status(KIND, 11));
    world.settle();
    assert_eq!((world[1].held.len(), asks.count()), (1, 1));
    let read = 20_000 - liar.unread() / large().len();
    assert!((512..3_000).contains(&read), "{read}");

    // A new connection does not get a new quota.
    let again = world.prove(member(3));
    again.put(&large().repeat(2_000));
    world.settle();
    assert!(again.unread() > 1_700 * large().len());
    world[1].release();
    world.settle();
    assert_eq!((again.unread(), again.is_closed()), (0, false));
}

#[test]
fn one_more_job_than_there_may_be_liars_checks_at_a_time() {
    let mut world = alone(100, Elsewhere::Hangs);
    let all = [1, 2, 3].map(|it| world.prove(member(it)));
    world[1].holds = str::is_empty;
    all.iter().for_each(|it| it.put(&large().repeat(5)));
    world.settle();
    assert_eq!(world[1].held.len(), 2);
}

#[test]
fn a_client_has_four_requests_waiting_and_is_then_paused_until_they_are_checked() {
    let mut world = World::running(KIND);
    let (end, request) = (world.prove(client(11)), signed_status(KIND, 11));
    world[1].holds = str::is_empty;
    end.put(&request.repeat(5));
    world.settle();
    end.put(&request);
    world.settle();
    assert_eq!((end.unread(), end.count()), (request.len(), 0));
    world[1].release();
    world.settle();
    assert_eq!((end.unread(), end.count()), (0, 5), "the fifth was dropped");
}

#[test]
fn a_job_that_checks_does_not_keep_a_member_running() {
    let mut world = alone(100, Elsewhere::Hangs);
    let liar = world.prove(member(1));
    world[1].holds = str::is_empty;
    liar.put(&large());
    world.settle();
    world.stop(1);
    assert_eq!((world[1].held.len(), &world[1].stopped), (1, &Some(Ok(()))));
}

#[test]
fn an_attempt_and_a_nonce_have_two_seconds_and_the_pause_is_100_ms() {
    use Elsewhere::{Answers, Hangs, Refuses};
    for (elsewhere, period) in [(Refuses, 100), (Hangs, 2_100), (Answers, 2_100)] {
        let mut world = alone(100, elsewhere);
        world.pass(2 * period);
        assert_eq!(world.attempts_on(7_002), [0, period, 2 * period]);
    }
}

#[test]
fn the_log_names_a_member_that_is_away_for_ten_seconds_and_says_when_it_is_back() {
    let mut world = alone(100, Elsewhere::Refuses);
    for (pause, lines) in [(9_999, 0), (350, 1), (651, 1)] {
        world.pass(pause);
        assert_eq!(world[1].said("member 1 at 127.0.0.1:7002 cannot be reached"), lines);
    }
    world.start_on(2, Computer::new(2));
    for (pause, lines) in [(1_999, 0), (1_101, 1), (3_000, 1)] {
        world.pass(pause);
        assert_eq!(world[1].said("member 1 at 127.0.0.1:7002 is connected again"), lines);
    }
}

#[test]
fn the_log_names_a_member_that_closes_three_connections_at_once() {
    let mut world = alone(100, Elsewhere::Answers);
    world.settle();
    for (lasts, lines) in [(0, 0), (0, 0), (2_000, 0), (0, 0), (0, 0), (1_999, 1), (0, 1)] {
        let end = world.answer(7_002);
        end.send(Frame::Hello, GROUP, &7_u64);
        world.pass(lasts);
        drop(end);
        world.pass(100);
        assert_eq!(world[1].said("refuses the connections of this member"), lines);
    }
}

#[test]
fn an_invalid_body_ends_the_connection_of_a_stranger_of_a_client_and_of_a_member() {
    for (kind, port) in [(KIND, 7_001), (Hybrid, 7_101)] {
        let mut world = World::of(kind, [1], Elsewhere::Hangs);
        let all = [world.connect(port), world.prove(client(11)), world.prove(member(1))];
        assert!(closed(&all).is_empty());
        for (end, kind) in all.iter().zip([Frame::Hello, Frame::Request, Frame::Member]) {
            end.send(kind, GROUP, &[200_u8; 3]);
        }
        world.settle();
        assert_eq!(closed(&all), [0, 1, 2]);
    }
}

#[test]
fn a_logger_gets_the_lines_about_a_primary_that_is_replaced() {
    let mut world = World::of(KIND, [1, 3, 4], Elsewhere::Refuses);
    let (tell, told) = std::sync::mpsc::channel();
    world.start_built(2, |config| {
        let builder = Builder::council(config.into_council(), Settings::default(), table());
        builder.logging_to(Box::new(move |it| tell.send(it.to_owned()).unwrap()))
    });
    world.pass(1_000);
    world.kill(1);
    let read = Asked::<(), _>::Read(Query::List { prefix: String::new() }).to_bytes().unwrap();
    let ends = [2, 3, 4].map(|id| world.prove_to(id, client(11)));
    ends.iter().for_each(|it| it.put(&signed_request(KIND, 11, 1, &read)));
    world.pass(3_000);
    assert!(told.try_iter().any(|it| it == "view 1 begins; member 1 proposes"));
    assert_eq!((world[2].log.len(), world[3].said("member 2: view 1 begins")), (0, 1));
    assert_eq!(ends.map(|it| it.count()), [1; 3]);
}

#[test]
fn attempts_that_time_out_get_up_to_eight_seconds() {
    for elsewhere in [Elsewhere::Hangs, Elsewhere::Answers] {
        let mut world = alone(100, elsewhere);
        world.pass(70_000);
        let attempts = world.attempts_on(7_002);
        let seconds = Vec::from_iter(attempts.windows(2).map(|it| (it[1] - it[0]) / 1_000));
        assert_eq!(seconds[..16], [2, 2, 4, 4, 2, 2, 8, 8].repeat(2));
    }
}

#[test]
fn after_a_slow_stranger_the_next_have_longer_unless_they_are_many() {
    let mut world = alone(64, Elsewhere::Hangs);
    let first = world.connect(7_001);
    world.closes_after(&first, 2_000);
    let all = [(); 6].map(|()| world.connect(7_001));
    world.pass(2_000);
    assert_eq!(closed(&all), [3, 4, 5]);
    world.closes_after(&all[0], 6_000);
    world.pass(60_000);
    let last = world.connect(7_001);
    world.closes_after(&last, 2_000);
}
