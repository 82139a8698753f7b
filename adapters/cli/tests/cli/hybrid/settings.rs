//! Each key of a file has its effect, or is named as having none.

#![allow(deprecated, reason = "the types of earlier releases are tested here too")]

use super::hybrid;
use crate::groups::{await_failure, on_each_runtime};
use quorate::lease::{Custody, Table};
use quorate_host::config;
use quorate_host::config::settings::{self, Settings};
use quorate_host::service::data::Beside;
use quorate_host::service::lease;
use quorate_kit::processes::{Group, Launch, NodeFile, patiently};
use quorate_kit::{Runtime, await_some};
use std::fs;

on_each_runtime!(a_plain_group_says_that_the_threshold_has_no_effect);

/// The states that the program serves. The compiler would build each kind of node again for another one.
fn table() -> Beside<Table> {
    Beside::new(lease::table())
}

fn custody() -> Beside<Custody> {
    Beside::new(lease::custody([]).unwrap())
}

/// Nodes whose files have the keys of the members, the client and the operator, and do not say what the group tolerates.
fn undecided(founders: u8) -> Launch {
    hybrid(founders).edit(|file| {
        file.settings().unset("tolerates").unset("election_timeout_ms");
    })
}

fn with_threshold(founders: u8) -> Launch {
    undecided(founders)
        .set("bft_threshold", "lease_migration")
        .set("max_divergence_duration_ms", 30_000)
}

fn recommended() -> Launch {
    with_threshold(5).set("replication_factor", 5).set("heartbeat_timeout_ms", 150)
}

/// Makes the file that of a node with many groups that tolerates only crashes.
fn to_many(file: &mut NodeFile) {
    file.remove("consensus_group");
    file.table("groups");
}

fn check(group: &Group) -> String {
    group.run("check --config node11.toml").done()
}

/// The file of a node, read as a text. Its data folder loses the key, because a Raft node begins only in an empty one.
fn parse(group: &Group, id: u8) -> config::Config {
    fs::remove_dir_all(group.folder(id)).unwrap();
    let text = fs::read_to_string(group.config(id)).unwrap();
    config::Config::parse("n.toml", &text, &group.files.path("")).unwrap()
}

#[test]
fn a_new_group_with_the_threshold_and_keys_tolerates_liars() {
    let mut group = recommended().on_both().write();
    let out = check(&group);
    assert!(out.contains("tolerates members that lie") && !out.contains("no effect"), "{out}");
    group.start_all();
    group.decide("lease migrate db --to ann --for 10m").done();
    assert!(check(&group).contains("tolerates members that lie"), "also once it has data");
}

#[test]
fn a_group_that_is_to_tolerate_only_crashes_names_the_keys_for_liars() {
    let group = recommended().set("tolerates", "crash").set("request_timeout_ms", 500).write();
    group.edit(11, |file| {
        file.member(15).set("removed", true);
    });
    let out = check(&group);
    assert!(!out.contains("tolerates members that lie"), "{out}");
    for key in "bft_threshold operator request_timeout_ms [[client]] council key removed".split(' ')
    {
        let names = |line: &str| line.contains(&format!("`{key}`")) && line.contains("no effect");
        assert!(out.lines().any(names), "{key}: {out}");
    }
}

#[test]
fn other_kinds_of_nodes_name_the_keys_that_they_do_not_use() {
    let mut group = hybrid(4).set("replication_factor", 7).set("evict_after_ms", 5_000).write();
    group.start(11);
    group.await_line(11, "`evict_after_ms` has no effect");
    group.await_line(11, "listens on");
    let status = group.ask_at(&[11], "status").out;
    for out in [check(&group), status] {
        assert!(out.contains("`replication_factor` has no effect"), "{out}");
    }
    group.kill(11);

    // A node that waits for others has no status.
    group.write_file(11, &[11]);
    group.edit(11, |file| {
        to_many(file);
        file.table("node").set("data", "many");
    });
    assert!(check(&group).contains("`[[client]]`, `council` and `key` have no effect"));
    group.start(11);
    group.await_line(11, "`key` have no effect");
    group.await_line(11, "listens on");
    // The port is open before the node has founded its groups.
    let status = await_some("a node that takes part", || {
        Some(group.ask_at(&[11], "status --group 0").out)
            .filter(|out| !out.contains("does not take part"))
    });
    assert!(status.contains("`key` have no effect"), "{status}");
}

fn a_plain_group_says_that_the_threshold_has_no_effect(runtime: Runtime) {
    let mut group = recommended().on(runtime).write();
    let with_keys = group.file(11);
    let mut without = with_keys.clone();
    for member in without.members() {
        member.unset("council");
    }
    fs::remove_dir_all(group.files.path("data/11")).unwrap();
    // The keys of the members are added after the node has begun.
    let files = [(without, "add `council`"), (with_keys, "empty data folders")];
    for (next, advice) in files {
        group.edit(11, |file| *file = next);
        group.start(11);
        group.await_line(11, "listens on");
        let status = group.ask_at(&[11], "status").out;
        for out in [check(&group), status, group.await_line(11, "bft_threshold")] {
            assert!(out.contains("`bft_threshold` has no effect") && out.contains(advice), "{out}");
        }
        assert!(!group.files.path("data/11/node").exists());
        group.kill(11);
    }
}

#[test]
fn a_node_has_the_tls_of_its_file_whatever_its_settings() {
    let group = hybrid(4).secured().write();
    let load = |id| quorate_host::config::hybrid::Config::load(&group.config(id)).unwrap().unwrap();
    let start = |id| {
        let logger = Box::new(|_: &str| {});
        quorate_std::hybrid::Node::start(&load(id), Settings::default(), custody(), None, logger)
    };
    let on_std = start(11).unwrap();
    let (runtime, config) = (tokio::runtime::Runtime::new().unwrap(), load(12));
    let logger = Box::new(|_: &str| {});
    let on_tokio =
        quorate_tokio::hybrid::Node::start(&config, Settings::default(), custody(), None, logger);
    let on_tokio = runtime.block_on(on_tokio).unwrap();
    for address in [on_std.address(), on_tokio.address()] {
        let status = |options: &str| group.run(&format!("status --nodes {address} {options}")).code;
        assert_eq!(status(&patiently("--identity keys/admin.pem")), Some(4), "it has no leader");
        assert_eq!(status("--timeout 1s"), Some(3), "it answers nothing in plain text");
    }
    on_std.stop();
    on_std.wait().unwrap();
    runtime.block_on(on_tokio.shutdown()).unwrap();

    // A client reads the file of a node without having its certificate.
    fs::remove_file(group.files.path("keys/node-13.pem")).unwrap();
    let error = start(13).unwrap_err().to_string();
    assert!(error.contains("node-13.pem: cannot be read"), "{error}");
}

#[test]
fn a_raft_node_has_the_tls_of_its_file_although_it_is_started_without_settings() {
    let group = undecided(4).set("tolerates", "crash").secured().write();
    let load = |id| settings::load(&group.config(id)).unwrap().0;
    let parse = |id| parse(&group, id);
    let mut moved = load(11);
    moved.node.data = group.files.path("elsewhere");
    let on_std = quorate_std::Node::start(&moved, table()).unwrap();
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let on_tokio = runtime.block_on(quorate_tokio::Node::start(&parse(12), table())).unwrap();
    for address in [on_std.address(), on_tokio.address()] {
        let status = |options: &str| group.run(&format!("status --nodes {address} {options}")).code;
        assert_eq!(status(&patiently("--identity keys/admin.pem")), Some(4), "it has no leader");
        assert_eq!(status("--timeout 1s"), Some(3), "it answers nothing in plain text");
    }
    on_std.stop();
    on_std.wait().unwrap();
    runtime.block_on(on_tokio.shutdown()).unwrap();

    fs::remove_file(group.files.path("keys/node-13.pem")).unwrap();
    let error = quorate_std::Node::start(&parse(13), table()).unwrap_err().to_string();
    assert!(error.contains("node-13.pem: cannot be read"), "{error}");
}

#[test]
fn a_node_names_the_keys_that_its_way_of_starting_does_not_use() {
    let [plain, group] = [(); 2].map(|()| with_threshold(4).set("sessions", 8).write());
    let (runtime, logger) = (tokio::runtime::Runtime::new().unwrap(), || Box::new(|_: &str| {}));
    let parse = |id| parse(&plain, id);
    let load = |id| quorate_host::config::hybrid::Config::load(&group.config(id)).unwrap().unwrap();
    let default = Settings::default;
    let plain_std = quorate_std::Node::start(&parse(11), table()).unwrap();
    let plain_tokio = runtime.block_on(quorate_tokio::Node::start(&parse(12), table())).unwrap();
    let hybrid_std =
        quorate_std::hybrid::Node::start(&load(13), default(), custody(), None, logger()).unwrap();
    let config = load(14);
    let hybrid_tokio =
        quorate_tokio::hybrid::Node::start(&config, default(), custody(), None, logger());
    let hybrid_tokio = runtime.block_on(hybrid_tokio).unwrap();
    let addresses =
        [plain_std.address(), plain_tokio.address(), hybrid_std.address(), hybrid_tokio.address()];
    for address in addresses {
        let status = group.run(&patiently(&format!("status --nodes {address}"))).out;
        for key in ["max_divergence_duration_ms", "sessions"] {
            assert!(status.contains(&format!("`{key}` has no effect")), "{status}");
        }
    }
    plain_std.stop();
    hybrid_std.stop();
    plain_std.wait().and(hybrid_std.wait()).unwrap();
    runtime
        .block_on(plain_tokio.shutdown())
        .and(runtime.block_on(hybrid_tokio.shutdown()))
        .unwrap();
}

#[test]
fn every_kind_of_node_says_that_it_does_not_use_the_drift_of_holders() {
    for launch in [hybrid(4), undecided(4).set("tolerates", "crash"), undecided(4).edit(to_many)] {
        let group = launch.write();
        group.set(11, "lease", "clock_drift_ppm", 9_000);
        let out = check(&group);
        assert!(out.contains("`[lease]` has no effect"), "{out}");
    }
}

#[test]
fn a_text_with_tls_is_read_for_a_program_that_has_an_identity_of_its_own() {
    let text = "[node]\nid = 1\nlisten = \"h:1\"\ndata = \"d\"\n[tls]\nidentity = \"node-1.pem\"\n";
    assert_eq!(config::Config::parse("n.toml", text, "".as_ref()).unwrap().node.id, 1);
}

#[test]
fn a_node_refuses_a_file_in_which_a_client_has_lost_its_holder() {
    let mut group = hybrid(4).write();
    group.start(11);
    group.await_line(11, "listens on");
    group.kill(11);
    group.set(11, "client", "holder", "anne");
    group.start(11);
    let line = await_failure(&mut group, 11);
    assert!(line.contains("has had `holder = \"ann\"`"), "{line}");
    fs::remove_dir_all(group.files.path("data/11/council/holders")).unwrap();
    group.start(11);
    group.await_line(11, "listens on");
}
