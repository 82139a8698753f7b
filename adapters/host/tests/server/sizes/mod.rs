//! Commands, queries and replies at their limits, and one byte beyond.

mod memory;
mod store;

use crate::harness::files::{hybrid_file, parse_hybrid, raft_config, raft_file};
use crate::harness::peers::{client, signed_request};
use crate::harness::{Computer, Elsewhere, GROUP, Of, World};
use quorate::group::Decree;
use quorate_host::config::settings::Settings;
use quorate_host::config::{Config, GroupSetup, ServerConfig, cluster};
use quorate_host::group::council::Asked;
use quorate_host::service::MAX_COMMAND_BYTES as MIB;
use quorate_host::service::codec::Serde;
use quorate_host::signing::{self, MOST_COMMAND};
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::protocol::{Ask, Request};
use std::path::Path;
use store::{Body, Nodes, Put, RESTORED, text};

/// The kinds that take unsigned commands.
const KINDS: [Of; 3] = [Of::Raft(3), Of::Cluster(3), Of::Hybrid];
const DONE: Body = Body::Done(String::new());

#[track_caller]
fn rejection(body: Body) -> String {
    let Body::Rejected(why) = body else { panic!("{body:?}") };
    why
}

#[test]
fn the_longest_command_commits_reaches_a_follower_that_was_away_and_survives_a_restart() {
    for kind in KINDS {
        let mut nodes = Nodes::new(kind, None);
        let (leader, away) = (nodes.leader(), nodes.follower());
        let (term, computer) = (nodes.status(leader).term, nodes.crash(away));
        (0..2).for_each(|_| assert_eq!(nodes.submit(text(MIB)), DONE, "{kind:?}"));
        // Its own setting does not count for what the leader has accepted.
        nodes.start(away, Some(1_024), computer);
        nodes.has_caught_up(away);
        assert_eq!((nodes.leader(), nodes.status(leader).term), (leader, term), "{kind:?}");
        assert_eq!(nodes.status(away).first, 1, "{kind:?}: it came by the log");

        let all = Vec::from_iter(nodes.ids.clone().into_iter().map(|id| (id, nodes.crash(id))));
        all.into_iter().for_each(|(id, computer)| nodes.start(id, Some(1_024), computer));
        nodes.has_caught_up(away);
        assert_eq!(nodes.sum(), 2 * MIB as u64, "{kind:?}");
    }
}

#[test]
fn the_longest_command_reaches_a_follower_in_a_snapshot_that_its_bytes_have_caused() {
    for (kind, heavy) in KINDS.into_iter().zip([64, 16, 64]) {
        let mut nodes = Nodes::new(kind, None);
        let away = nodes.follower();
        let computer = nodes.crash(away);
        assert_eq!(nodes.submit(text(MIB)), DONE);
        for _ in 1..heavy {
            assert_eq!(nodes.status(nodes.ids[0]).first, 1, "{kind:?}");
            assert_eq!(nodes.submit(Put::Weighing(MIB as u64, String::new())), DONE, "{kind:?}");
        }
        nodes.world.pass(5_000);
        assert!(nodes.status(nodes.ids[0]).first > heavy, "{kind:?}: the log is shortened");
        assert_eq!(nodes.submit(text(MIB)), DONE, "{kind:?}");
        let restored = RESTORED.get();
        nodes.start(away, None, computer);
        nodes.has_caught_up(away);
        assert!(nodes.status(away).first > heavy && RESTORED.get() > restored, "{kind:?}");
        let leader = nodes.leader();
        let term = nodes.status(leader).term;
        nodes.world.pass(5_000);
        assert_eq!((nodes.sum(), nodes.status(leader).term), ((heavy + 1) * MIB as u64, term));
    }
}

#[test]
fn one_byte_more_is_refused_with_the_limit_and_the_setting_and_changes_nothing() {
    for kind in KINDS {
        for limit in [1_024, 20_000, MIB] {
            let mut nodes = Nodes::new(kind, Some(limit).filter(|it| *it < MIB));
            let (frame, leader) = (nodes.prepare(text(limit + 1)), nodes.leader());
            let (end, last) = (nodes.client(leader), nodes.status(leader).last);
            let why = rejection(nodes.exchange(&end, &frame));
            let said = format!("has {} bytes, and `max_command_bytes` allows {limit};", limit + 1);
            assert!(why.contains(&said) && why.contains("raise") == (limit < MIB), "{why}");
            assert_eq!(nodes.status(leader).last, last);
            let frame = nodes.prepare(text(limit));
            assert_eq!(nodes.exchange(&end, &frame), DONE, "the connection goes on");
            assert_eq!(nodes.sum(), limit as u64);
        }
    }
}

#[test]
fn a_long_command_with_a_wrong_weight_is_refused() {
    let mut nodes = Nodes::new(Of::Raft(1), None);
    let weighing = |weight, length| Put::Weighing(weight, "x".repeat(length));
    for weight in [32, 9_999, MIB as u64 + 1] {
        let why = rejection(nodes.submit(weighing(weight, 20_000)));
        assert!(why.contains(&format!("`StateMachine::weight` says {weight}")), "{why}");
    }
    assert_eq!(nodes.submit(weighing(10_010, 20_000)), DONE);
    assert_eq!(nodes.submit(weighing(32, 15_990)), DONE);
}

#[test]
fn a_long_command_among_many_short_ones_that_weigh_little_reaches_a_follower_that_was_away() {
    let mut nodes = Nodes::new(Of::Raft(3), None);
    let (leader, away) = (nodes.leader(), nodes.follower());
    let short = nodes.prepare(Put::Weighing(32, "x".repeat(15_970)));
    let computer = nodes.crash(away);
    nodes.world.pass(1_000);
    assert_eq!(nodes.submit(text(600_000)), DONE);
    let end = nodes.client(leader);
    for _ in 0..1_030 {
        end.put(&short);
        nodes.world.settle();
    }
    nodes.world.pass(100);
    assert!(nodes.status(leader).applied > 1_030);
    nodes.start(away, None, computer);
    nodes.has_caught_up(away);
}

#[test]
fn a_query_an_answer_and_a_response_have_limits_of_their_own() {
    for kind in [Of::Raft(1), Of::Cluster(1)] {
        let mut nodes = Nodes::new(kind, None);
        let query =
            |length| Request::<(), _> { number: 1, ask: Ask::Query((0_usize, "x".repeat(length))) };
        let (end, longest) = (nodes.client(1), query(15_995).encode(GROUP).unwrap());
        assert_eq!(longest.len(), frame::MOST_REQUEST + 20);
        assert!(matches!(nodes.exchange(&end, &longest), Body::Answer(_)));
        assert!(query(15_996).encode(GROUP).is_err());
        let mut longer = frame::encode(Kind::Member, GROUP, &query(15_996)).unwrap();
        longer[5] = Kind::Request as u8;
        let (covered, sum) = longer.split_last_chunk_mut().unwrap();
        *sum = crc_fast::crc32_iscsi(covered).to_le_bytes();
        assert!(rejection(nodes.exchange(&end, &longer)).contains("may have 16000"));

        let why = rejection(nodes.ask(1, Ask::Query((frame::MOST, String::new()))));
        assert!(why.contains("longer than 16 MiB"), "{why}");
        assert_eq!(nodes.submit(Put::Echo(frame::MOST)), Body::Unknown);
        assert_eq!(nodes.world[1].said("its response is longer than 16 MiB"), 1);
    }
}

#[test]
fn the_longest_signed_command_is_executed_and_no_longer_one_is_signed() {
    for kind in [Of::Council, Of::Hybrid] {
        let mut nodes = Nodes::new(kind, None);
        let asked = match kind {
            Of::Council => Asked::<_, ()>::Command(text(MOST_COMMAND - 1)).to_bytes(),
            _ => {
                Asked::<_, ()>::Command(Decree::Critical(Serde(text(MOST_COMMAND - 2)))).to_bytes()
            }
        };
        let asked = asked.unwrap();
        assert_eq!(asked.len(), MOST_COMMAND);
        let ends = [1, 2, 3, 4].map(|id| nodes.world.prove_to(kind, id, client(11)));
        ends.iter().for_each(|it| it.put(&signed_request(kind, 11, 1, &asked)));
        nodes.world.pass(900);
        for end in &ends {
            assert!(!end.take::<signing::Reply>(Kind::Reply, GROUP).is_stale, "{kind:?}");
        }
        if kind == Of::Hybrid {
            assert_eq!(nodes.sum(), MOST_COMMAND as u64 - 2);
        }
    }
    let why = quorate_host::client::NoAnswer::TooLong.to_string();
    assert!(why.contains("15900 bytes, whatever `max_command_bytes` is"), "{why}");
    let (keys, scope) =
        (crate::harness::computer::keys(11), crate::harness::peers::scope(Of::Council));
    let id = quorate::id::ClientId::new(11);
    assert!(signing::Request::sign(&keys, scope, id, 1, &[0; MOST_COMMAND + 1]).is_none());
}

#[test]
fn a_file_and_code_give_the_setting_to_each_kind_of_node() {
    let (key, folder) = ("max_command_bytes = 2000\n", Path::new("/memory"));
    let file = raft_file(9, 0).replace("'data'", "'sizes'") + "[consensus_group]\n" + key;
    let settings = Settings::default().complete(&raft_config(&file)).unwrap();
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
    let now = World::new(Elsewhere::Refuses).now();
    for (kind, limit) in KINDS.map(|it| (it, MIB + 1)).into_iter().chain([(Of::Council, 2_000)]) {
        let error = store::open((kind, 1), Some(limit), &Computer::new(1), now).unwrap_err();
        assert!(error.to_string().contains("`max_command_bytes`"), "{error}");
    }
}
