//! `quorate node`: the same words change the nodes of every kind that `quorate init` writes.

use crate::folder::Folder;
use crate::init::follow;
use crate::ports::free_addresses;
use crate::program::await_some;

/// Starts a node whose file is made from that of node 1.
fn join(folder: &mut Folder, id: u64, is_cluster: bool) {
    let (first, at) = (folder.read("node1.toml"), free_addresses(2));
    let seed = first.split('"').nth(1).unwrap();
    let mut file =
        first.replacen("id = 1", &format!("id = {id}"), 1).replacen(seed, &at[0].to_string(), 1);
    file = file.replace("data/1", &format!("data/{id}")).replace("node-1", &format!("node-{id}"));
    if file.contains("byzantine") {
        let key = folder.run(&format!("council key data/{id}/council/key")).done();
        file += &format!(
            "[[member]]\nid = {id}\naddress = '{}'\ncouncil = '{}'\nkey = '{}'\n",
            at[0],
            at[1],
            key.trim()
        );
    } else {
        file.truncate(file.find("[[member]]").unwrap());
    }
    folder.write(&format!("node{id}.toml"), &file);
    folder.run(&format!("keys keys --nodes {id} --group {}", u8::from(!is_cluster))).done();
    folder.spawn(
        &format!("serve --config node{id}.toml --join {seed} --timeout 2m"),
        &format!("node{id}.log"),
    );
}

fn changes_its_nodes(options: &str) {
    let (mut folder, is_cluster) = (Folder::new(), options.contains("cluster"));
    follow(&mut folder, 4, options);
    let key = if options.contains("byzantine") { " --key keys/operator.key" } else { "" };
    for (words, new) in [("add 5", Some(5)), ("remove 4", None), ("replace 3 6", Some(6))] {
        new.into_iter().for_each(|id| join(&mut folder, id, is_cluster));
        let ran = folder.run(&format!(
            "node {words} --config node{}.toml --identity keys/admin.pem{key}",
            new.unwrap_or(1)
        ));
        assert_eq!(ran.code, Some(0), "{words}: {ran:?}");
    }
    let first = folder.read("node1.toml");
    let nodes = format!(
        "--nodes {} --identity keys/admin.pem --timeout 30s",
        first.split('"').nth(1).unwrap()
    );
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
