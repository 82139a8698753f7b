//! How a node ends: when it is asked to, when its disk fails, and when a job panics.

use quorate_host::config::settings::Settings;
use quorate_host::group::council::{Asked, LOST_DISK};
use quorate_host::server::{Builder, Input};
use quorate_host::service::lease::{Query, table};
use quorate_host::wire::diagnostics::{READY, request_under};
use quorate_kit::Kind::{Cluster, Council, Hybrid, Raft};
use quorate_kit::simulated::peers::{
    client, introduction, open_and_acquire, signed_request, status,
};
use quorate_kit::simulated::{Computer, Elsewhere, End, GROUP, Parts as _, World, address};

fn is_log(touched: &str) -> bool {
    touched.contains("/log/")
}

/// The only node of a group, and a client with a session whose request for a lease is sent.
fn acquiring() -> (World, End) {
    let mut world = World::running(Raft.founders(1));
    let (client, [open, acquire]) = (world.client(1), open_and_acquire(7));
    client.put(&open);
    world.settle();
    assert_eq!(client.count(), 1);
    client.put(&acquire);
    (world, client)
}

fn is_done(client: &End) -> bool {
    // The number of the request, and the variant of the body.
    std::iter::from_fn(|| client.frame()).any(|it| it[16..18] == [1, 1])
}

#[test]
fn each_kind_stops_closes_its_connections_and_frees_its_folder() {
    for kind in [Raft, Cluster, Council, Hybrid] {
        for mut world in [World::running(kind), World::of(kind, [1], Elsewhere::Hangs)] {
            let _stranger = world.connect(7_001);
            world.stop(1);
            world.pass(2_000);
            assert_eq!(world[1].stopped, Some(Ok(())), "{kind:?}");
            assert!(!world[1].computer.is_in_use() && world[1].server.deadline().is_none());
            let (now, mut outputs) = (world.now(), Vec::new());
            let error = std::io::Error::other("it is closed");
            world[1].server.step(now, [Input::not_accepted(error)], &mut outputs);
            assert!(outputs.is_empty(), "{outputs:?} follow the last output");
        }
    }
}

#[test]
fn a_real_folder_is_locked_until_the_node_has_stopped() {
    let folder = tempfile::tempdir().unwrap();
    let mut world = World::new(Raft.founders(2));
    let group = world.plan.group(&address, &address);
    let config = group.node(1, folder.path().join("data")).build().unwrap().into_raft();
    let open = |now| Builder::raft(config.clone(), Settings::default(), table()).open(now);
    world.add(1, open(world.now()).unwrap(), Computer::new(1));
    world[1].holds = |_| true;
    world.stop(1);
    world.pass(5_000);
    assert!(world[1].stopped.is_none() && open(world.now()).is_err());
    world[1].release();
    world.pass(5_000);
    assert!(world[1].stopped.is_some() && open(world.now()).is_ok());
}

#[test]
fn a_leader_hands_over_before_it_stops() {
    for kind in [Raft, Cluster, Hybrid] {
        let mut world = World::running(kind);
        let leader = world.leader();
        world.stop(leader);
        world.pass(20);
        assert_eq!(world[leader].stopped, Some(Ok(())), "{kind:?}");
        assert_ne!(world.leader(), leader);
    }
}

#[test]
fn a_lease_is_granted_only_when_it_is_durable_and_outlasts_the_power() {
    let (mut world, client) = acquiring();
    world[1].holds = is_log;
    world.pass(100);
    assert!(!is_done(&client));
    world[1].release();
    world.settle();
    assert!(is_done(&client));
    world.restart(1);
    world.pass(3_000);
    assert!(world.has_lease(GROUP, 7));
}

#[test]
fn a_node_stops_only_after_its_last_write() {
    let (mut world, _client) = acquiring();
    world[1].holds = is_log;
    world.stop(1);
    world.pass(60_000);
    assert_eq!(world[1].stopped, None);
    assert!(world.connect(7_001).is_closed(), "it accepts no more");
    world[1].release();
    world.settle();
    assert_eq!((&world[1].stopped, world[1].computer.is_in_use()), (&Some(Ok(())), false));
}

#[test]
fn clients_have_one_second_to_read_their_replies_however_long_the_last_record_takes() {
    for delay in [0, 3_000] {
        let mut world = World::of(Raft, [1], Elsewhere::Refuses);
        let [reads, never] = [(); 2].map(|()| world.client(1));
        for it in [&reads, &never] {
            it.allow(Some(0));
            it.put(&status());
        }
        world[1].holds = |it| it.contains("/group");
        world.stop(1);
        while world[1].held.is_empty() {
            world.pass(1);
        }
        world.pass(delay);
        world[1].release();
        world.pass(500);
        reads.allow(None);
        world.closes_after(&never, 500);
        assert_eq!((reads.count(), &world[1].stopped), (1, &Some(Ok(()))), "{delay}");
    }
}

#[test]
fn a_raft_node_whose_log_fails_or_panics_grants_nothing_and_stops() {
    for (panics, why) in [(false, "it is broken"), (true, "has panicked")] {
        let (mut world, client) = acquiring();
        let mut state = world[1].computer.state();
        *(if panics { &mut state.panics } else { &mut state.fails }) = Some("/log/");
        drop(state);
        world.settle();
        assert!(!is_done(&client) && world[1].failure().contains(why));
        assert!(!world[1].computer.is_in_use());
    }
}

#[test]
fn each_kind_stops_when_a_log_fails() {
    for (kind, path) in [
        (Raft, "/log/"),
        (Cluster, "/log/"),
        (Council, "/log/"),
        (Hybrid, "node/log/"),
        (Hybrid, "council/log/"),
    ] {
        let mut world = World::new(kind);
        world.start_founders();
        world[1].computer.state().fails = Some(path);
        world.pass(3_000);
        if world[1].stopped.is_none() {
            let read = Asked::<(), _>::Read(Query::List { prefix: String::new() });
            let end = world.prove(client(11));
            end.put(&signed_request(kind, 11, 1, &read.to_bytes().unwrap()));
            world.pass(3_000);
        }
        let failure = world[1].failure();
        assert!(failure.contains("is broken") || world[1].said("is broken") > 0, "{failure}");
        assert!(!world[1].computer.is_in_use(), "{kind:?}");
    }
}

#[test]
fn after_a_panic_in_another_job_a_node_still_waits_for_its_log() {
    for panics in ["/probe", "/group"] {
        let (mut world, client) = acquiring();
        world[1].holds = is_log;
        world.settle();
        world[1].computer.state().panics = Some(panics);
        client.put(&request_under(READY, GROUP).unwrap());
        world.stop(1);
        world.pass(10_000);
        assert_eq!(world[1].stopped, None, "a job still has the data folder");
        world[1].release();
        world.settle();
        assert_eq!(world[1].failure(), "the node has panicked");
        assert!(!world[1].computer.is_in_use());
    }
}

#[test]
fn a_probe_that_hangs_does_not_keep_a_node_running() {
    let mut world = World::running(Raft.founders(1));
    world[1].holds = |it| it.contains("/probe");
    let client = world.client(1);
    for _ in 0..3 {
        client.put(&request_under(READY, GROUP).unwrap());
        world.pass(3_000);
    }
    world.stop(1);
    world.pass(2_000);
    assert_eq!((world[1].held.len(), &world[1].stopped), (1, &Some(Ok(()))));
}

#[test]
fn the_next_file_of_the_log_is_prepared_after_a_second() {
    let mut world = World::of(Raft.founders(1), [1], Elsewhere::Refuses);
    world[1].holds = |it| it.contains("/ahead");
    let client = world.client(1);
    for (pause, jobs) in [(999, 0), (1, 1), (1_000, 1)] {
        world.jump(pause);
        client.put(&status());
        world.settle();
        assert_eq!(world[1].held.len(), jobs);
    }
}

#[test]
fn a_node_goes_on_if_the_next_file_of_its_log_cannot_be_prepared() {
    let mut world = World::of(Raft.founders(1), [1], Elsewhere::Refuses);
    world[1].computer.state().fails = Some("/ahead");
    let client = world.client(1);
    for number in 1..=3 {
        world.pass(2_000);
        client.put(&open_and_acquire(number)[0]);
    }
    world.settle();
    assert_eq!((world[1].said("no longer prepared ahead"), client.count()), (1, 3));
}

// A second sync may report success for bytes that the first one lost.
#[test]
fn nothing_is_written_to_a_log_after_its_first_failure() {
    let (mut world, client) = acquiring();
    world[1].holds = is_log;
    world[1].computer.state().fails = Some("/log/");
    world.settle();
    client.put(&open_and_acquire(8)[0]);
    world.settle();
    world[1].computer.state().fails = None;
    world[1].inputs = std::mem::take(&mut world[1].held);
    world.settle();
    assert!(world[1].held.is_empty() && world[1].failure().contains("it is broken"));
}

#[test]
fn the_log_says_if_the_last_write_of_a_node_that_was_asked_to_stop_fails() {
    let (mut world, _client) = acquiring();
    world[1].holds = is_log;
    world[1].computer.state().fails = Some("/log/");
    world.settle();
    world.stop(1);
    world.pass(5_000);
    world[1].release();
    world.settle();
    assert!(world[1].said("it is broken; the node stops") > 0);
    assert_eq!(world[1].stopped, Some(Ok(())));
}

#[test]
fn it_also_says_so_of_the_log_of_a_council_and_of_many_groups() {
    let (mut council, mut cluster) =
        (World::running(Council), World::of(Cluster.founders(2), [1], Elsewhere::Hangs));
    let read = Asked::<(), _>::Read(Query::List { prefix: String::new() }).to_bytes().unwrap();
    let (asks, meets) = (council.prove(client(11)), cluster.connect(7_001));
    asks.put(&signed_request(Council, 11, 1, &read));
    meets.put(&introduction(Cluster.founders(2), 2, 1));
    for world in [&mut council, &mut cluster] {
        world[1].holds = is_log;
        world[1].computer.state().fails = Some("/log/");
        world.settle();
        world.stop(1);
        world[1].release();
        world.settle();
        assert!(world[1].said("it is broken; the node stops") > 0);
        assert_eq!(world[1].stopped, Some(Ok(())));
    }
}

#[test]
fn a_member_that_has_voted_and_lost_its_disk_stops() {
    let read = Asked::<(), _>::Read(Query::List { prefix: String::new() }).to_bytes().unwrap();
    for (kind, why) in [(Council, LOST_DISK), (Hybrid, "its data were lost")] {
        let mut world = World::running(kind);
        let end = world.prove(client(11));
        end.put(&signed_request(kind, 11, 1, &read));
        world.pass(100);
        world.start_on(2, Computer::new(2));
        world.pass(1_000);
        assert!(world[2].failure().contains(why), "{}", world[2].failure());
    }
}
