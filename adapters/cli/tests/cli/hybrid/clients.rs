//! Clients and their holders are part of the group's state.

use super::nodes::{BYZANTINE, Nodes};
use std::fs;

/// Adds a client to the file of a node, or to a copy of it.
fn with_client(nodes: &Nodes, id: u64, key: &str, holder: &str) -> String {
    let key = nodes.run(&format!("council key {key}")).done();
    let table = format!("[[client]]\nid = 2\nkey = \"{}\"\nholder = \"{holder}\"\n", key.trim());
    fs::read_to_string(nodes.file(id)).unwrap() + &table
}

fn as_operator(nodes: &Nodes, arguments: &str) -> String {
    nodes
        .run(&format!("council client {arguments} --config 11.toml --key operator --timeout 40s"))
        .done()
}

#[test]
fn the_operator_adds_a_client_replaces_its_key_and_locks_it_out_while_the_nodes_run() {
    let mut nodes = Nodes::new(4, BYZANTINE, "both");
    nodes.start_all("");
    nodes.await_clients();
    // One node on tokio is left, so the answers need one on threads.
    nodes.kill(13);
    let migrates = |key: &str, timeout: &str| {
        let options = format!("--council {key}.toml --key {key} --timeout {timeout}");
        nodes.run(&format!("lease migrate {key} --to cat --for 10m {options}")).code == Some(0)
    };
    for (key, former) in [("bob", None), ("new", Some("bob"))] {
        fs::write(nodes.path(&format!("{key}.toml")), with_client(&nodes, 11, key, "bob")).unwrap();
        let public = nodes.run(&format!("council key {key}")).done();
        let said = as_operator(&nodes, &format!("2 --public-key {} --holder bob", public.trim()));
        assert_eq!(said, "client 2 speaks for bob\n");
        assert!(migrates(key, "40s"));
        assert!(former.is_none_or(|it| !migrates(it, "2s")));
    }
    let by_ann = nodes.run("council client 2 --remove --config 11.toml --key ann");
    assert!(by_ann.err.contains("only the operator"), "{}", by_ann.err);
    assert_eq!(as_operator(&nodes, "2 --remove"), "client 2 is locked out\n");
    assert!(!migrates("new", "2s"));
    nodes.decide("lease acquire db --holder ann --for 10m").done();
}

#[test]
fn a_file_with_a_typing_mistake_is_named_and_changes_no_answer() {
    let mut nodes = Nodes::new(4, BYZANTINE, "both");
    nodes.edit(12, |text| text.replace("holder = \"ann\"", "holder = \"anne\""));
    nodes.start_all("");
    let line = nodes.await_line(12, "client 1 has");
    assert!(
        line.contains("`holder = \"anne\"` in this file and `holder = \"ann\"` in the group"),
        "{line}"
    );
    assert!(nodes.ask("status").out.contains("client 1 has"));
    nodes.decide("lease acquire db --holder ann --for 10m").done();
    assert!(nodes.decide("lease migrate db --to bob --for 10m").done().contains("belongs to bob"));
    assert!(!nodes.log(11).contains("client 1"));

    // Node 12 replays the migration with a file that lacks the client.
    nodes.decide("lease list").done();
    nodes.kill(12);
    nodes.edit(12, |text| text.replace("id = 1\n", "id = 5\n"));
    nodes.start(12, "");
    nodes.await_line(12, "client 1 is in the group and not in this file");
    nodes.await_line(12, "client 5 is in this file and not in the group");
    // Only nodes 11 and 13 can sign, and they need the report of node 12.
    nodes.kill(14);
    assert!(nodes.decide("lease list").done().contains("bob"));
}

#[test]
fn a_client_that_is_added_to_the_files_is_listed() {
    let mut nodes = Nodes::new(4, BYZANTINE, "both");
    nodes.start_all("");
    nodes.await_clients();
    for id in nodes.ids() {
        nodes.kill(id);
        fs::write(nodes.file(id), with_client(&nodes, id, "bob", "bob")).unwrap();
        nodes.start(id, "");
    }
    let as_bob = |line: &str| {
        nodes.run(&format!("{line} --for 10m --council 11.toml --key bob --timeout 40s")).done()
    };
    as_bob("lease acquire db --holder bob");
    assert!(as_bob("lease migrate db --to ann").contains("belongs to ann"));
}
