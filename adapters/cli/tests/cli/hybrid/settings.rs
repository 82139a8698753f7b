//! Each key of a file has its effect, or is named as having none.

#![allow(deprecated, reason = "the types of earlier releases are tested here too")]

use super::nodes::{BYZANTINE, Nodes};
use crate::group::on_each_runtime;
use crate::program::await_some;
use quorate_host::config;
use quorate_host::config::settings::{self, Settings};
use quorate_host::service::lease::table;
use std::fs;

on_each_runtime!(a_plain_group_says_that_the_threshold_has_no_effect);

const RECOMMENDED: &str = "replication_factor = 5\nheartbeat_timeout_ms = 150\n\
    bft_threshold = \"lease_migration\"\nmax_divergence_duration_ms = 30000";

fn check(nodes: &Nodes) -> String {
    nodes.run("check --config 11.toml").done()
}

/// The text without the lines that begin with this.
fn without(text: &str, beginning: &str) -> String {
    text.split_inclusive('\n').filter(|line| !line.starts_with(beginning)).collect()
}

/// The file of a node, read as a text. Its data folder loses the key, because a Raft node begins only in an empty one.
fn parse(nodes: &Nodes, id: u64) -> config::Config {
    fs::remove_dir_all(nodes.path(&format!("data{id}"))).unwrap();
    let text = fs::read_to_string(nodes.file(id)).unwrap();
    config::Config::parse("n.toml", &text, &nodes.path("")).unwrap()
}

#[test]
fn a_new_group_with_the_threshold_and_keys_tolerates_liars() {
    let mut nodes = Nodes::new(5, RECOMMENDED, "both");
    let out = check(&nodes);
    assert!(out.contains("tolerates members that lie") && !out.contains("no effect"), "{out}");
    nodes.start_all("");
    nodes.decide("lease migrate db --to ann --for 10m").done();
    assert!(check(&nodes).contains("tolerates members that lie"), "also once it has data");
}

#[test]
fn a_group_that_is_to_tolerate_only_crashes_names_the_keys_for_liars() {
    let settings = format!("{RECOMMENDED}\ntolerates = \"crash\"\nrequest_timeout_ms = 500");
    let nodes = Nodes::new(5, &settings, "std");
    nodes.edit(11, |text| text + "removed = true\n");
    let out = check(&nodes);
    assert!(!out.contains("tolerates members that lie"), "{out}");
    for key in "bft_threshold operator request_timeout_ms [[client]] council key removed".split(' ')
    {
        let names = |line: &str| line.contains(&format!("`{key}`")) && line.contains("no effect");
        assert!(out.lines().any(names), "{key}: {out}");
    }
}

#[test]
fn other_kinds_of_nodes_name_the_keys_that_they_do_not_use() {
    let settings = format!("{BYZANTINE}\nreplication_factor = 7\nevict_after_ms = 5000");
    let mut nodes = Nodes::new(4, &settings, "std");
    nodes.start(11, "");
    nodes.await_line(11, "`evict_after_ms` has no effect");
    nodes.await_line(11, "listens on");
    let status = nodes.run(&format!("status --nodes {}", nodes.addresses[&11][0])).out;
    for out in [check(&nodes), status] {
        assert!(out.contains("`replication_factor` has no effect"), "{out}");
    }
    nodes.kill(11);

    nodes.edit(11, |text| {
        let (before, rest) = text.split_once("[consensus_group]").unwrap();
        let text = format!("{before}[groups]\n{}", &rest[rest.find("[[client]]").unwrap()..]);
        // A node that waits for others has no status.
        text.split_once("[[member]]\nid = 12").unwrap().0.replace("data11", "many")
    });
    assert!(check(&nodes).contains("`[[client]]`, `council` and `key` have no effect"));
    nodes.start(11, "");
    nodes.await_line(11, "`key` have no effect");
    nodes.await_line(11, "listens on");
    let ask = format!("status --nodes {} --group 0 --timeout 40s", nodes.addresses[&11][0]);
    // The port is open before the node has founded its groups.
    let status = await_some("a node that takes part", || {
        Some(nodes.run(&ask).out).filter(|out| !out.contains("does not take part"))
    });
    assert!(status.contains("`key` have no effect"), "{status}");
}

fn a_plain_group_says_that_the_threshold_has_no_effect(runtime: &'static str) {
    let mut nodes = Nodes::new(5, RECOMMENDED, runtime);
    let with_keys = fs::read_to_string(nodes.file(11)).unwrap();
    fs::remove_dir_all(nodes.path("data11")).unwrap();
    // The keys of the members are added after the node has begun.
    let files =
        [(without(&with_keys, "council ="), "add `council`"), (with_keys, "empty data folders")];
    for (text, advice) in files {
        nodes.edit(11, |_| text);
        nodes.start(11, "");
        nodes.await_line(11, "listens on");
        let status = nodes.run(&format!("status --nodes {}", nodes.addresses[&11][0])).out;
        for out in [check(&nodes), status, nodes.await_line(11, "bft_threshold")] {
            assert!(out.contains("`bft_threshold` has no effect") && out.contains(advice), "{out}");
        }
        assert!(!nodes.path("data11/node").exists());
        nodes.kill(11);
    }
}

#[test]
fn a_node_has_the_tls_of_its_file_whatever_its_settings() {
    let nodes = Nodes::new(4, BYZANTINE, "std").secured();
    let load = |id| quorate_host::config::hybrid::Config::load(&nodes.file(id)).unwrap().unwrap();
    let start = |id| {
        let logger = Box::new(|_: &str| {});
        quorate_std::hybrid::Node::start(&load(id), Settings::default(), table(), None, logger)
    };
    let on_std = start(11).unwrap();
    let (runtime, config) = (tokio::runtime::Runtime::new().unwrap(), load(12));
    let logger = Box::new(|_: &str| {});
    let on_tokio =
        quorate_tokio::hybrid::Node::start(&config, Settings::default(), table(), None, logger);
    let on_tokio = runtime.block_on(on_tokio).unwrap();
    for address in [on_std.address(), on_tokio.address()] {
        let status = |options| nodes.run(&format!("status --nodes {address} {options}")).code;
        assert_eq!(status("--identity keys/read.pem --timeout 40s"), Some(4), "it has no leader");
        assert_eq!(status("--timeout 1s"), Some(3), "it answers nothing in plain text");
    }
    on_std.stop();
    on_std.wait().unwrap();
    runtime.block_on(on_tokio.shutdown()).unwrap();

    // A client reads the file of a node without having its certificate.
    fs::remove_file(nodes.path("keys/node-13.pem")).unwrap();
    let error = start(13).unwrap_err().to_string();
    assert!(error.contains("node-13.pem: cannot be read"), "{error}");
}

#[test]
fn a_raft_node_has_the_tls_of_its_file_although_it_is_started_without_settings() {
    let nodes = Nodes::new(4, "tolerates = \"crash\"", "std").secured();
    let load = |id| settings::load(&nodes.file(id)).unwrap().0;
    let parse = |id| parse(&nodes, id);
    let mut moved = load(11);
    moved.node.data = nodes.path("elsewhere");
    let on_std = quorate_std::Node::start(&moved, table()).unwrap();
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let on_tokio = runtime.block_on(quorate_tokio::Node::start(&parse(12), table())).unwrap();
    for address in [on_std.address(), on_tokio.address()] {
        let status = |options| nodes.run(&format!("status --nodes {address} {options}")).code;
        assert_eq!(status("--identity keys/read.pem --timeout 40s"), Some(4), "it has no leader");
        assert_eq!(status("--timeout 1s"), Some(3), "it answers nothing in plain text");
    }
    on_std.stop();
    on_std.wait().unwrap();
    runtime.block_on(on_tokio.shutdown()).unwrap();

    fs::remove_file(nodes.path("keys/node-13.pem")).unwrap();
    let error = quorate_std::Node::start(&parse(13), table()).unwrap_err().to_string();
    assert!(error.contains("node-13.pem: cannot be read"), "{error}");
}

#[test]
fn a_node_names_the_keys_that_its_way_of_starting_does_not_use() {
    let keys =
        "bft_threshold = \"lease_migration\"\nmax_divergence_duration_ms = 30000\nsessions = 8";
    let (plain, nodes) = (Nodes::new(4, keys, "std"), Nodes::new(4, keys, "std"));
    let (runtime, logger) = (tokio::runtime::Runtime::new().unwrap(), || Box::new(|_: &str| {}));
    let parse = |id| parse(&plain, id);
    let load = |id| quorate_host::config::hybrid::Config::load(&nodes.file(id)).unwrap().unwrap();
    let default = Settings::default;
    let plain_std = quorate_std::Node::start(&parse(11), table()).unwrap();
    let plain_tokio = runtime.block_on(quorate_tokio::Node::start(&parse(12), table())).unwrap();
    let hybrid_std =
        quorate_std::hybrid::Node::start(&load(13), default(), table(), None, logger()).unwrap();
    let config = load(14);
    let hybrid_tokio =
        quorate_tokio::hybrid::Node::start(&config, default(), table(), None, logger());
    let hybrid_tokio = runtime.block_on(hybrid_tokio).unwrap();
    let addresses =
        [plain_std.address(), plain_tokio.address(), hybrid_std.address(), hybrid_tokio.address()];
    for address in addresses {
        let status = nodes.run(&format!("status --nodes {address} --timeout 40s")).out;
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
    for kind in [BYZANTINE, "tolerates = \"crash\"", "many"] {
        let nodes = Nodes::new(4, kind, "std");
        nodes.edit(11, |text| {
            let text = text.replace("[consensus_group]\nmany", "[groups]");
            without(&text, "operator =") + "[lease]\nclock_drift_ppm = 9000\n"
        });
        let out = check(&nodes);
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
    let mut nodes = Nodes::new(4, BYZANTINE, "std");
    nodes.start(11, "");
    nodes.await_line(11, "listens on");
    nodes.kill(11);
    nodes.edit(11, |text| text.replace("holder = \"ann\"", "holder = \"anne\""));
    nodes.start(11, "");
    let line = nodes.await_end(11);
    assert!(line.contains("has had `holder = \"ann\"`"), "{line}");
    fs::remove_dir_all(nodes.path("data11/council/holders")).unwrap();
    nodes.start(11, "");
    nodes.await_line(11, "listens on");
}
