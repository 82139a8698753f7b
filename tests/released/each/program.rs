//! Nodes go on with the folders and the backups of the release's program, and answer what that has answered.
//!
//! The release's `make.py` says what happened in each folder, and `content.json` has the answers.

use super::RELEASE;
use crate::a5e9f02::forms::Plain;
use crate::leases::Leases;
use crate::shared::nodes::{hybrid, lose_all_nodes, open, plain};
use crate::shared::spoken;
use crate::shared::stored::{Stored, data_by, event_of};
use crate::shared::world::World;
use quorate::id::{ClientId, GroupId, Index};
use quorate::lease::{Command, Name, Response};
use quorate::rules::RulesNumber;
use quorate::time::Span;
use quorate_host::backup::{self, Backup};
use quorate_host::config::{Config, ServerConfig, cluster, council};
use quorate_host::council::{Answered, Asked, Caller};
use quorate_host::data;
use quorate_host::extended::Extended;
use quorate_host::groups::directory::{self, Directory};
use quorate_host::lease::{Answer, Query};
use quorate_host::rules::Policy;
use quorate_host::signing::Keys;
use quorate_host::start::anew::Remains;
use quorate_host::start::certified::{Position, Trust};
use serde_json::{Value, json};
use std::fs;
use std::sync::Arc;

fn groups(stored: &Stored) -> impl Iterator<Item = (u64, &Value)> {
    stored.content["groups"]
        .as_object()
        .unwrap()
        .iter()
        .map(|(group, it)| (group.parse().unwrap(), it))
}

/// A state from a snapshot has only the changes of leases after it.
fn assert_leases(content: &Value, ask: &mut dyn FnMut(Query) -> Answer) {
    let Answer::Leases(leases) = ask(Query::List { prefix: String::new() }) else {
        panic!("no leases")
    };
    let leases = leases
        .iter()
        .map(|it| json!({ "scope": it.scope, "holder": it.holder, "token": it.token }));
    assert_eq!(leases.collect::<Value>(), content["leases"]);
    let mut expected = content["events"].as_array().unwrap().clone();
    expected.iter_mut().for_each(|it| drop(it.as_object_mut().unwrap().remove("cursor")));
    for (at, first) in expected.iter().enumerate() {
        let after = Index::new(first["index"].as_u64().unwrap() - 1);
        if let Answer::Events(events) = ask(Query::Watch { after }) {
            return assert_eq!(Vec::from_iter(events.iter().map(event_of)), expected[at..]);
        }
    }
}

/// Hybrid groups take the same queries as the others.
fn assert_group(world: &mut World, group: u64, content: &Value, data: &Value) {
    assert_leases(
        content,
        &mut |query| match world.query::<Plain>(group, Extended::First(query)) {
            Extended::First(answer) => answer,
            Extended::<_, data::Answer>::Second(_) => panic!("an answer about data"),
        },
    );
    let found = world.until("the changes without a quorum are merged", |it| {
        let mut read = || data_by(|query| it.query::<Plain>(group, query));
        // The merge can come between two queries of the first reading.
        (*data == content["data"] || read() != content["data"]).then(read)
    });
    let mut data = data.clone();
    for entry in data.as_object_mut().unwrap().values_mut() {
        entry.as_object_mut().unwrap().remove("without_quorum_for_ms");
    }
    assert_eq!(found, data, "the data of group {group}");
}

pub fn goes_on(name: &str) -> (Stored, World) {
    let (stored, mut world) = RELEASE.unpack(name, open);
    assert_going_on(name, &stored, &mut world);
    (stored, world)
}

/// The nodes run with the rules of the release, and then raise them to the newest. In a hybrid group that takes its council.
pub fn assert_going_on(name: &str, stored: &Stored, world: &mut World) {
    for policy in [Policy::Keep, Policy::Raise] {
        world.rules = policy;
        world.start_all();
        for (group, content) in groups(stored) {
            // The groups of a hybrid cluster need no later rules.
            let is_kept = policy == Policy::Keep || name.contains("hybrid_many");
            let rules =
                if is_kept { RELEASE.rules_of(content) } else { RulesNumber::NEWEST.number() };
            let what =
                format!("the nodes {} have group {group} with rules {rules}", content["nodes"]);
            world.until(&what, |it| {
                (json!(it.nodes_with_rules(group, rules)) == content["nodes"]).then_some(())
            });
            assert_group(
                world,
                group,
                content,
                content.get("data_with_changes").unwrap_or(&content["data"]),
            );
        }
        if policy == Policy::Keep {
            spoken::assert_all(&RELEASE, name, world);
        }
    }
}

#[test]
fn a_raft_group_goes_on() {
    goes_on("raft");
    goes_on("raft_restored");
}

#[test]
fn a_hybrid_group_goes_on() {
    goes_on("hybrid");
    goes_on("hybrid_restored");
}

#[test]
fn a_cluster_goes_on() {
    goes_on("many_restored");
    let (_stored, mut world) = goes_on("many");
    let group = GroupId::new(3);
    let response =
        world.command::<Directory>(0, 1, directory::Command::Create { first: group, last: group });
    assert_eq!(response, directory::Response::WasRemoved(group));
}

#[test]
fn a_hybrid_cluster_goes_on() {
    // Its groups are about to follow the rules of the directory.
    let (_stored, mut world) = goes_on("hybrid_many");
    spoken::assert_probes(&RELEASE, "hybrid_many", &mut world);
    goes_on("hybrid_many_restored");
}

#[test]
fn a_council_goes_on_and_takes_shared_signatures() {
    let (stored, mut world) = RELEASE.unpack("council", open);
    world.start_all();
    let config = council::Config::load(&stored.file(0)).unwrap();
    let keys = Arc::new(Keys::from_seed(&[14; 32]));
    let caller = |id| Caller::new(&config, keys.clone(), ClientId::new(id), 1, Span::secs(60), id);
    let mut callers = [4, 5, 6].map(|id| caller(id).unwrap().signing_together());
    // Another client reads, so the numbers of their requests do not depend on how many queries that takes.
    let eve = Arc::new(Keys::from_seed(&[13; 32]));
    let mut reader =
        [Caller::new(&config, eve, ClientId::new(3), u64::MAX / 2, Span::secs(60), 3).unwrap()];
    assert_leases(&stored.content["groups"]["1"], &mut |query| match world
        .ask_council::<Leases>(&config, &mut reader, &[Asked::Read(query)])
        .remove(0)
    {
        Answered::Read(answer) => answer,
        Answered::Done(_) => panic!("a response to a query"),
    });
    // Each caller learns from its first answers that the members take shared signatures.
    for (scopes, together) in [(["a", "b", "c"], 1), (["d", "e", "f"], 1), (["g", "h", "i"], 3)] {
        let asked = scopes.map(|it| {
            let name = Name::new(it).unwrap();
            Asked::Command(Extended::First(Command::Acquire {
                scope: name,
                holder: name,
                duration: Span::secs(3_600),
            }))
        });
        let turns = callers.chunks_mut(together).zip(asked.chunks(together));
        // After a pause all callers first ask for their numbers, so they are ready at the same time.
        world.pass(Span::millis(500));
        for answer in
            turns.flat_map(|(callers, asked)| world.ask_council::<Leases>(&config, callers, asked))
        {
            assert!(
                matches!(answer, Answered::Done(Extended::First(Response::Granted { .. }))),
                "{answer:?}"
            );
        }
    }
    spoken::assert_all(&RELEASE, "council", &mut world);
}

fn load(stored: &Stored, name: &str) -> Backup {
    let bytes = fs::read(stored.path(name)).unwrap();
    let backup = Backup::from_bytes(&bytes).unwrap();
    assert!(backup.to_bytes() == bytes, "{name} is written differently");
    backup
}

/// A restore keeps the rules number, so that the operator can return to the release.
fn assert_restored(stored: &Stored, world: &mut World) {
    world.start_all();
    for (group, content) in groups(stored) {
        assert_group(world, group, content, &content["data"]);
        let rules = if world.rules == Policy::Keep {
            RELEASE.rules_of(content)
        } else {
            RulesNumber::NEWEST.number()
        };
        let what = format!("all nodes have group {group} with rules {rules}");
        world.until(&what, |it| (it.nodes_with_rules(group, rules) == it.nodes()).then_some(()));
    }
}

#[test]
fn a_backup_begins_a_raft_group() {
    let (stored, mut world) = RELEASE.unpack("raft", open);
    let config = Config::load(&lose_all_nodes(&world, false)).unwrap();
    backup::restore(&config, &load(&stored, "backup"), plain(), world.now).unwrap();
    assert_restored(&stored, &mut world);
}

#[test]
fn backups_begin_a_cluster() {
    let (stored, mut world) = RELEASE.unpack("many", open);
    let config = cluster::Config::load(&lose_all_nodes(&world, true)).unwrap().unwrap();
    let inventory = fs::read(stored.path("backup/cluster.json")).unwrap();
    let mut remains = Remains::of(serde_json::from_slice(&inventory).unwrap());
    for group in Vec::from_iter(remains.missing()) {
        remains.add(load(&stored, &format!("backup/group-{group}.backup")));
    }
    assert_eq!(remains.replication_factor(&config), 3);
    remains.begin_cluster(&config, plain, world.now).unwrap();
    assert_restored(&stored, &mut world);
}

/// The founders have the files and the keys of those that the release has restored.
#[test]
fn certified_backups_begin_a_hybrid_group_and_a_hybrid_cluster() {
    for name in ["hybrid", "hybrid_many"] {
        let stored = Stored::unpack(RELEASE.name, name);
        let (new, mut world) = RELEASE.unpack(&format!("{name}_restored"), open);
        let wall = world.now.wall.unwrap();
        let mut position = None;
        for node in 1..=4 {
            let data = new.path(&format!("data{node}"));
            fs::rename(data.join("council/key"), new.path("key")).unwrap();
            fs::remove_dir_all(&data).unwrap();
            fs::create_dir_all(data.join("council")).unwrap();
            fs::rename(new.path("key"), data.join("council/key")).unwrap();
            let at = Position::new(position, wall).unwrap();
            let restored = match [stored.path("former.toml"), new.file(node)]
                .map(|it| ServerConfig::load(&it).unwrap())
            {
                [ServerConfig::Hybrid(former, _), ServerConfig::Hybrid(new, _)] => Trust::of_group(
                    *former,
                )
                .restore_group(&new, &load(&stored, "backup"), hybrid(), at),
                [ServerConfig::HybridCluster(former, _), ServerConfig::HybridCluster(new, _)] => {
                    let load = |group| load(&stored, &format!("backup/{group}.backup"));
                    let trust = Trust::of_cluster(*former, &load(GroupId::ZERO)).unwrap();
                    trust.restore_cluster(&new, |group| Ok(load(group)), hybrid, at)
                }
                _ => unreachable!(),
            };
            position = Some(restored.unwrap());
        }
        // The council of a single restored group begins with rules 1.
        world.rules = if name == "hybrid" { Policy::Raise } else { Policy::Keep };
        assert_restored(&stored, &mut world);
    }
}
