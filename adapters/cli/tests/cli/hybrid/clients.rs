//! Clients and their holders are part of the group's state.

use super::{await_clients, hybrid};
use crate::groups::launch;
use quorate_kit::Kind;
use quorate_kit::processes::{Group, Launch, NodeFile};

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

/// Gives the four founders new keys and the state of a backup, and starts them. The files keep their clients.
fn restore_all(group: &mut Group, backup: &str) {
    group.files.write("former.toml", &group.file(group.ids()[0]).to_string());
    group.ids().into_iter().for_each(|id| group.lose_disk(id));
    for id in group.ids() {
        group.write_file(id, &group.ids());
        group.edit(id, |file| add_bob(group, file, "bob"));
    }
    for id in group.ids() {
        group.run_on(id, &format!("restore {backup} --trust former.toml --tokens-above 0")).done();
    }
    group.start_all();
}

fn with_bob(launch: Launch) -> Group {
    let mut group = launch.write();
    group.ids().into_iter().for_each(|id| group.edit(id, |file| add_bob(&group, file, "bob")));
    group.start_all();
    group
}

/// Whether the client with this key may sign for bob in a group that works.
fn signs(group: &Group, key: &str, options: &str) -> bool {
    group.decide(&format!("lease list {options}")).done();
    let line =
        format!("lease acquire of-{key} --holder bob --for 1h --key {key} --timeout 4s {options}");
    group.decide(&line).code == Some(0)
}

#[test]
fn a_key_that_was_replaced_stays_revoked_through_two_restores() {
    let mut group = with_bob(hybrid(4));
    await_clients(&group);
    let key = group.run("council key new").done();
    as_operator(&group, &format!("2 --public-key {} --holder bob", key.trim()));
    for backup in ["first", "second"] {
        group.decide(&format!("backup {backup}")).done();
        restore_all(&mut group, backup);
        assert!(!signs(&group, "bob", "--group 1"), "after the {backup} restore");
    }
    group.files.write("new.toml", &{
        let former = group.run("council key bob").done();
        group.file(11).to_string().replace(former.trim(), key.trim())
    });
    group.decide("lease acquire db --holder bob --for 1h --key new --council new.toml").done();
}

#[test]
fn a_lock_out_in_one_group_outlasts_the_restore_of_its_cluster() {
    let mut group = with_bob(launch(Kind::HybridCluster, 4));
    assert_eq!(group.operate("group create 1-2").code, Some(0));
    as_operator(&group, "2 --remove --group 1");
    group.decide("backup saved --group 0").done();
    restore_all(&mut group, "saved");
    assert!(!signs(&group, "bob", "--group 1"));
    group.decide("lease acquire db --holder bob --for 1h --key bob --group 2").done();
}

#[test]
fn a_lock_out_after_the_backup_outlasts_the_restore_of_its_group_which_names_what_it_drops() {
    let mut group = with_bob(launch(Kind::HybridCluster, 7).set("replication_factor", 4));
    assert_eq!(group.operate("group create 1").code, Some(0));
    group.await_line(1, "the group has rules 8");
    group.decide("backup saved --group 0").done();
    group.decide("lease acquire door --holder ann --for 1h --group 1").done();
    as_operator(&group, "2 --remove --group 1");
    group.decide("lease list --group 1").done();
    let rows = group.ask("members --group 1 --json").rows();
    let lost = [2, 3].map(|at| rows[at]["node"].as_u64().unwrap() as u8);
    lost.into_iter().for_each(|id| group.kill(id));
    let line = format!("group restore 1 saved/1.backup --stopped {},{}", lost[0], lost[1]);
    let out = group.operate(&line).out;
    for words in [
        "and may still be held: door by ann",
        "client 2 stays locked out",
        "must never start again",
    ] {
        assert!(out.contains(words), "{out}");
    }
    assert!(!signs(&group, "bob", "--group 1"));
}
