//! `quorate node`: the same words change the nodes of every kind that `quorate init` writes.

use crate::init;
use crate::program::PROGRAM;
use quorate_kit::processes::{Folder, NodeFile, Process, patiently};
use quorate_kit::{await_some, free_addresses};

/// The address of node 1.
fn seed(folder: &Folder) -> String {
    folder.read("node1.toml").split('"').nth(1).unwrap().to_owned()
}

/// Starts a node whose file is made from that of node 1.
fn join(folder: &Folder, id: u8, is_cluster: bool) -> Process {
    let first = folder.read("node1.toml").replace("node-1", &format!("node-{id}"));
    let [address, council] = [(); 2].map(|()| free_addresses(1)[0].to_string());
    let mut file = NodeFile::parse(&first);
    file.table("node").set("id", id).set("listen", &*address).set("data", format!("data/{id}"));
    if first.contains("byzantine") {
        let key = folder.run(&format!("council key data/{id}/council/key")).done();
        let member = file.append("member").set("id", id).set("address", address);
        member.set("council", council).set("key", key.trim());
    } else {
        file.remove("member");
    }
    folder.write(&format!("node{id}.toml"), &file.to_string());
    folder.run(&format!("keys keys --nodes {id} --group {}", u8::from(!is_cluster))).done();
    let serve = patiently(&format!("serve --config node{id}.toml --join {}", seed(folder)));
    folder.start(&serve, &format!("node{id}.log"))
}

fn changes_its_nodes(options: &str) {
    let folder = Folder::new(PROGRAM);
    let is_cluster = options.contains("cluster");
    let mut running = init::start(&folder, 4, options);
    let key = if options.contains("byzantine") { " --key keys/operator.key" } else { "" };
    for (words, new) in [("add 5", Some(5)), ("remove 4", None), ("replace 3 6", Some(6))] {
        running.extend(new.map(|id| join(&folder, id, is_cluster)));
        let ran = folder.run(&patiently(&format!(
            "node {words} --config node{}.toml --identity keys/admin.pem{key}",
            new.unwrap_or(1)
        )));
        assert_eq!(ran.code, Some(0), "{words}: {ran:?}");
    }
    let nodes = patiently(&format!("--nodes {} --identity keys/admin.pem", seed(&folder)));
    await_some("the new members", || {
        let list = folder.run(&format!("members --group {} {nodes}", u8::from(!is_cluster))).out;
        let mut stay =
            Vec::from_iter(list.lines().filter(|it| it.ends_with(" no")).map(|it| &it[..1]));
        stay.sort_unstable();
        (stay == ["1", "2", "5", "6"]).then_some(())
    });
    assert!(folder.run(&format!("lease list {nodes}")).done().contains("db"));
}

#[test]
fn a_raft_group_changes_its_nodes() {
    changes_its_nodes("");
}

#[test]
fn a_hybrid_group_changes_its_nodes() {
    changes_its_nodes(" --tolerates byzantine");
}

#[test]
fn a_cluster_changes_its_nodes() {
    changes_its_nodes(" --cluster");
}

#[test]
fn a_hybrid_cluster_changes_its_nodes() {
    changes_its_nodes(" --cluster --tolerates byzantine");
}
