//! Clients and their holders are part of the group's state.

use super::{await_clients, hybrid};
use quorate_kit::processes::{Group, NodeFile};

/// Lists the client 2 in a file, with the key in the file `key` and the holder `bob`.
fn add_bob(group: &Group, file: &mut NodeFile, key: &str) {
    let key = group.run(&format!("council key {key}")).done();
    file.append("client").set("id", 2).set("key", key.trim()).set("holder", "bob");
}

fn as_operator(group: &Group, arguments: &str) -> String {
    group.operate(&format!("council client {arguments}")).done()
}

#[test]
fn the_operator_adds_a_client_replaces_its_key_and_locks_it_out_while_the_nodes_run() {
    let mut group = hybrid(4).on_both().start();
    await_clients(&group);
    // One node on tokio is left, so the answers need one on threads.
    group.kill(13);
    let migrates = |key: &str, timeout: &str| {
        let options = format!("--council {key}.toml --key {key} {timeout}");
        group.decide(&format!("lease migrate {key} --to cat --for 10m {options}")).code == Some(0)
    };
    for (key, former) in [("bob", None), ("new", Some("bob"))] {
        let mut file = group.file(11);
        add_bob(&group, &mut file, key);
        group.files.write(&format!("{key}.toml"), &file.to_string());
        let public = group.run(&format!("council key {key}")).done();
        let said = as_operator(&group, &format!("2 --public-key {} --holder bob", public.trim()));
        assert_eq!(said, "client 2 speaks for bob\n");
        assert!(migrates(key, ""));
        assert!(former.is_none_or(|it| !migrates(it, "--timeout 2s")));
    }
    let by_ann = group.operate("council client 2 --remove --key keys/admin.key");
    assert!(by_ann.err.contains("only the operator"), "{}", by_ann.err);
    assert_eq!(as_operator(&group, "2 --remove"), "client 2 is locked out\n");
    assert!(!migrates("new", "--timeout 2s"));
    group.decide("lease acquire db --holder ann --for 10m").done();
}

#[test]
fn a_file_with_a_typing_mistake_is_named_and_changes_no_answer() {
    let mut group = hybrid(4).on_both().write();
    group.set(12, "client", "holder", "anne");
    group.start_all();
    let line = group.await_line(12, "client 1 has");
    assert!(
        line.contains("`holder = \"anne\"` in this file and `holder = \"ann\"` in the group"),
        "{line}"
    );
    assert!(group.ask("status").out.contains("client 1 has"));
    group.decide("lease acquire db --holder ann --for 10m").done();
    assert!(group.decide("lease migrate db --to bob --for 10m").done().contains("belongs to bob"));
    assert!(!group.log(11).contains("client 1"));

    // Node 12 replays the migration with a file that lacks the client.
    group.decide("lease list").done();
    group.kill(12);
    group.set(12, "client", "id", 5);
    group.start(12);
    group.await_line(12, "client 1 is in the group and not in this file");
    group.await_line(12, "client 5 is in this file and not in the group");
    // Only nodes 11 and 13 can sign, and they need the report of node 12.
    group.kill(14);
    assert!(group.decide("lease list").done().contains("bob"));
}

#[test]
fn a_client_that_is_added_to_the_files_is_listed() {
    let mut group = hybrid(4).on_both().start();
    await_clients(&group);
    for id in group.ids() {
        group.edit(id, |file| add_bob(&group, file, "bob"));
        group.restart(id);
    }
    let as_bob = |line: &str| group.decide(&format!("{line} --for 10m --key bob")).done();
    as_bob("lease acquire db --holder bob");
    assert!(as_bob("lease migrate db --to ann").contains("belongs to ann"));
}

#[test]
fn a_restore_refuses_files_with_a_revoked_key() {
    let folder = quorate_kit::processes::Folder::new(crate::program::PROGRAM);
    let nodes = crate::init::start(&folder, 4, " --tolerates byzantine --no-tls");
    let operator = "--config node1.toml --key keys/operator.key --timeout 30s";
    let key = folder.run("council key keys/second.key").done();
    folder
        .run(&format!("council client 1 --public-key {} --holder admin {operator}", key.trim()))
        .done();
    let first = folder.run("council key keys/admin.key").done();
    folder.write("second.toml", &folder.read("node1.toml").replace(first.trim(), key.trim()));
    folder.run("backup saved --council second.toml --key keys/second.key --timeout 30s").done();
    drop(nodes);
    folder.run("init new --tolerates byzantine --no-tls").done();
    let restore = "restore saved --trust node1.toml --config new/node1.toml";
    assert!(folder.run(restore).failed(1).contains("for these clients: 1;"));
    folder.shell("sed -i '/^..client..$/,/^holder/d' new/node1.toml");
    folder.run(restore).done();
}
