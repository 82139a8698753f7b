//! Commands, queries and replies at their limits, and one byte beyond.

mod between_epochs;
mod memory;
mod store;

use crate::files::{self, hybrid_file, parse_hybrid, parse_raft, raft_file};
use quorate::group::Decree;
use quorate_host::config::settings::Settings;
use quorate_host::config::{Config, GroupSetup, ServerConfig, cluster};
use quorate_host::group::council::Asked;
use quorate_host::service::MAX_COMMAND_BYTES as MIB;
use quorate_host::service::codec::Serde;
use quorate_host::signing::{self, MOST_COMMAND};
use quorate_host::wire::frame::{self, Kind as Frame};
use quorate_host::wire::protocol::{Ask, Request};
use quorate_kit::Kind::{Cluster, Council, Hybrid, Raft};
use quorate_kit::simulated::GROUP;
use quorate_kit::simulated::peers::{client, scope, signed_request};
use quorate_kit::{Kind, keys};
use store::{
    Body, Put, RESTORED, ask, exchange, find_leader, follower, has_caught_up, prepare, running,
    set_limit, status, submit, sum, text, with_store,
};

/// The kinds that take unsigned commands.
const KINDS: [Kind; 3] = [Raft, Cluster, Hybrid];
const DONE: Body = Body::Done(String::new());

#[track_caller]
fn rejection(body: Body) -> String {
    let Body::Rejected(why) = body else { panic!("{body:?}") };
    why
}

#[test]
fn the_longest_command_commits_reaches_a_follower_that_was_away_and_survives_a_restart() {
    for kind in KINDS {
        let world = &mut running(kind, None);
        let leader = find_leader(world);
        let away = follower(world);
        let term = status(world, leader).term;
        world.kill(away);
        (0..2).for_each(|_| assert_eq!(submit(world, text(MIB)), DONE, "{kind:?}"));
        // Its own setting does not count for what the leader has accepted.
        set_limit(world, Some(1_024));
        world.start(away);
        has_caught_up(world, away);
        assert_eq!((find_leader(world), status(world, leader).term), (leader, term), "{kind:?}");
        assert_eq!(status(world, away).first, 1, "{kind:?}: it came by the log");

        world.restart_each(world.started());
        has_caught_up(world, away);
        assert_eq!(sum(world), 2 * MIB as u64, "{kind:?}");
    }
}

#[test]
fn the_longest_command_reaches_a_follower_in_a_snapshot_that_its_bytes_have_caused() {
    for (kind, heavy) in KINDS.into_iter().zip([64, 16, 64]) {
        let world = &mut running(kind, None);
        let away = follower(world);
        world.kill(away);
        let stays = world.live()[0];
        assert_eq!(submit(world, text(MIB)), DONE);
        for _ in 1..heavy {
            assert_eq!(status(world, stays).first, 1, "{kind:?}");
            assert_eq!(submit(world, Put::Weighing(MIB as u64, String::new())), DONE, "{kind:?}");
        }
        world.pass(5_000);
        assert!(status(world, stays).first > heavy, "{kind:?}: the log is shortened");
        assert_eq!(submit(world, text(MIB)), DONE, "{kind:?}");
        let restored = RESTORED.get();
        world.start(away);
        has_caught_up(world, away);
        assert!(status(world, away).first > heavy && RESTORED.get() > restored, "{kind:?}");
        let leader = find_leader(world);
        let term = status(world, leader).term;
        world.pass(5_000);
        assert_eq!((sum(world), status(world, leader).term), ((heavy + 1) * MIB as u64, term));
    }
}

#[test]
fn one_byte_more_is_refused_with_the_limit_and_the_setting_and_changes_nothing() {
    for kind in KINDS {
        for limit in [1_024, 20_000, MIB] {
            let world = &mut running(kind, Some(limit).filter(|it| *it < MIB));
            let frame = prepare(world, text(limit + 1));
            let leader = find_leader(world);
            let end = world.client(leader);
            let last = status(world, leader).last;
            let why = rejection(exchange(world, &end, &frame));
            let said = format!("has {} bytes, and `max_command_bytes` allows {limit};", limit + 1);
            assert!(why.contains(&said) && why.contains("raise") == (limit < MIB), "{why}");
            assert_eq!(status(world, leader).last, last);
            let frame = prepare(world, text(limit));
            assert_eq!(exchange(world, &end, &frame), DONE, "the connection goes on");
            assert_eq!(sum(world), limit as u64);
        }
    }
}

#[test]
fn a_long_command_with_a_wrong_weight_is_refused() {
    let world = &mut running(Raft.founders(1), None);
    let weighing = |weight, length| Put::Weighing(weight, "x".repeat(length));
    for weight in [32, 9_999, MIB as u64 + 1] {
        let why = rejection(submit(world, weighing(weight, 20_000)));
        assert!(why.contains(&format!("`StateMachine::weight` says {weight}")), "{why}");
    }
    assert_eq!(submit(world, weighing(10_010, 20_000)), DONE);
    assert_eq!(submit(world, weighing(32, 15_990)), DONE);
}

#[test]
fn a_long_command_among_many_short_ones_that_weigh_little_reaches_a_follower_that_was_away() {
    let world = &mut running(Raft, None);
    let leader = find_leader(world);
    let away = follower(world);
    let short = prepare(world, Put::Weighing(32, "x".repeat(15_970)));
    world.kill(away);
    world.pass(1_000);
    assert_eq!(submit(world, text(600_000)), DONE);
    let end = world.client(leader);
    for _ in 0..1_030 {
        end.put(&short);
        world.settle();
    }
    world.pass(100);
    assert!(status(world, leader).applied > 1_030);
    world.start(away);
    has_caught_up(world, away);
}

#[test]
fn a_query_an_answer_and_a_response_have_limits_of_their_own() {
    for kind in [Raft.founders(1), Cluster.founders(1)] {
        let world = &mut running(kind, None);
        let query =
            |length| Request::<(), _> { number: 1, ask: Ask::Query((0_usize, "x".repeat(length))) };
        let (end, longest) = (world.client(1), query(15_995).encode(GROUP).unwrap());
        assert_eq!(longest.len(), frame::MOST_REQUEST + 20);
        assert!(matches!(exchange(world, &end, &longest), Body::Answer(_)));
        assert!(query(15_996).encode(GROUP).is_err());
        let mut longer = frame::encode(Frame::Member, GROUP, &query(15_996)).unwrap();
        longer[5] = Frame::Request as u8;
        let (covered, checksum) = longer.split_last_chunk_mut().unwrap();
        *checksum = crc_fast::crc32_iscsi(covered).to_le_bytes();
        assert!(rejection(exchange(world, &end, &longer)).contains("may have 16000"));

        let why = rejection(ask(world, 1, Ask::Query((frame::MOST, String::new()))));
        assert!(why.contains("longer than 16 MiB"), "{why}");
        assert_eq!(submit(world, Put::Echo(frame::MOST)), Body::Unknown);
        assert_eq!(world[1].said("its response is longer than 16 MiB"), 1);
    }
}

#[test]
fn the_longest_signed_command_is_executed_and_no_longer_one_is_signed() {
    for kind in [Council, Hybrid] {
        let world = &mut running(kind, None);
        let asked = match kind {
            Council => Asked::<_, ()>::Command(text(MOST_COMMAND - 1)).to_bytes(),
            _ => {
                Asked::<_, ()>::Command(Decree::Critical(Serde(text(MOST_COMMAND - 2)))).to_bytes()
            }
        };
        let asked = asked.unwrap();
        assert_eq!(asked.len(), MOST_COMMAND);
        let ends = [1, 2, 3, 4].map(|id| world.prove_to(id, client(11)));
        ends.iter().for_each(|it| it.put(&signed_request(kind, 11, 1, &asked)));
        world.pass(900);
        for end in &ends {
            assert!(!end.take::<signing::Reply>(Frame::Reply, GROUP).is_stale, "{kind:?}");
        }
        if kind == Hybrid {
            assert_eq!(sum(world), MOST_COMMAND as u64 - 2);
        }
    }
    let why = quorate_host::client::NoAnswer::TooLong.to_string();
    assert!(why.contains("15900 bytes, whatever `max_command_bytes` is"), "{why}");

    let id = quorate::id::ClientId::new(11);
    assert!(
        signing::Request::sign(&keys(11), scope(Council), id, 1, &[0; MOST_COMMAND + 1]).is_none()
    );
}

#[test]
fn a_file_and_code_give_the_setting_to_each_kind_of_node() {
    let (key, folder) = ("max_command_bytes = 2000\n", files::folder());
    let file = raft_file(9, 0).replace("'data'", "'sizes'") + "[consensus_group]\n" + key;
    let settings = Settings::default().complete(&parse_raft(&file)).unwrap();
    assert_eq!(settings.max_command_bytes, Some(2_000));
    let hybrid = hybrid_file(1, 4).replace("operator", &format!("{key}operator"));
    let hybrid = parse_hybrid(
        &hybrid
            .replace("'data'", "'other sizes'")
            .replace("listen = '127.0.0.1", "listen = '0.0.0.0"),
    );
    assert_eq!(hybrid.complete(Settings::default()).unwrap().max_command_bytes, Some(2_000));
    let many = raft_file(8, 8).replace("'data'", "'many sizes'") + "[groups]\n" + key;
    let many = cluster::Config::parse("node.toml", &many, folder).unwrap().unwrap();
    assert_eq!(many.max_command_bytes, Some(2_000));
    for wrong in ["1023", "1048577"] {
        let error = Config::parse("node.toml", &file.replace("2000", wrong), folder).unwrap_err();
        let said =
            format!("node.toml:6: max_command_bytes is {wrong}; give one from 1024 to 1048576");
        assert_eq!(error.to_string(), said);
    }

    let group = GroupSetup::new().member(1, "sizes:7001").max_command_bytes(2_000);
    let both =
        [group.clone(), group.clone().many_groups()].map(|it| it.node(1, "sizes").build().unwrap());
    let [ServerConfig::Raft(_, one), ServerConfig::Cluster(many)] = both else {
        panic!("{both:?}")
    };
    assert_eq!([one.max_command_bytes, many.max_command_bytes], [Some(2_000); 2]);
    assert!(group.max_command_bytes(MIB + 1).node(1, "sizes").build().is_err());
}

#[test]
fn no_node_starts_with_a_setting_that_it_cannot_keep() {
    for (kind, limit) in KINDS.map(|it| (it, MIB + 1)).into_iter().chain([(Council, 2_000)]) {
        let world = with_store(kind, Some(limit));
        let error = world.open(world.launch(1)).unwrap_err();
        assert!(error.to_string().contains("`max_command_bytes`"), "{error}");
    }
}
