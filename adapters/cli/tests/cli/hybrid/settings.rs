//! Each key of a file has its effect, or is named as having none.

use super::nodes::{BYZANTINE, Nodes};
use crate::group::on_each_runtime;
use quorate_host::lease::table;
use quorate_host::settings::Settings;
use quorate_host::{config, hybrid};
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
        text.replace("data11", "many")
    });
    assert!(check(&nodes).contains("`[[client]]`, `council` and `key` have no effect"));
    nodes.start(11, "");
    nodes.await_line(11, "`key` have no effect");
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
    let load = |id| hybrid::Config::load(&nodes.file(id)).unwrap().unwrap();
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
