//! `quorate found`, on every kind of node whose members change.

use crate::init::{init, start};
use crate::program::PROGRAM;
use quorate_kit::processes::{Folder, NodeFile, Process};

const FOUND: &str = "found --config node1.toml";

fn serve(folder: &Folder, node: usize) -> Process {
    let log = format!("again{node}.log");
    let process = folder.start(&format!("serve --config node{node}.toml"), &log);
    folder.await_line(&log, " listens on ");
    process
}

/// A hybrid node keeps its key, as one does that has it in a secret.
fn erase(folder: &Folder, node: usize) {
    folder.shell(&format!("find data/{node} -mindepth 1 ! -name key ! -name council -delete"));
}

fn erased_majority_founds_nothing(count: usize, options: &str) {
    let folder = Folder::new(PROGRAM);
    let nodes = start(&folder, count, &format!(" --explicit-founding{options}"));
    assert!(folder.run(FOUND).failed(1).contains("exists already"));
    drop(nodes);
    (2..=count).for_each(|node| erase(&folder, node));
    let _erased = Vec::from_iter((2..=count).map(|node| serve(&folder, node)));
    folder.await_line("again2.log", "node 2 waits, because its data folder is empty");
    assert!(folder.run(&format!("{FOUND} --timeout 1s")).failed(3).contains("needs every founder"));
    let _intact = serve(&folder, 1);
    assert!(folder.run(FOUND).failed(1).contains("node 2 has none of its data"));
    assert_eq!(folder.shell("find data/2 -type f ! -name key"), "");
}

#[test]
fn an_erased_majority_of_a_raft_group_founds_nothing() {
    erased_majority_founds_nothing(3, "");
}

#[test]
fn an_erased_majority_of_a_cluster_founds_nothing() {
    erased_majority_founds_nothing(3, " --cluster");
}

#[test]
fn an_erased_majority_of_a_hybrid_group_founds_nothing() {
    erased_majority_founds_nothing(4, " --tolerates byzantine --no-tls");
}

#[test]
fn an_erased_majority_of_a_hybrid_cluster_founds_nothing() {
    erased_majority_founds_nothing(4, " --cluster --tolerates byzantine");
}

#[test]
fn a_second_act_completes_one_that_was_cut_off() {
    let folder = Folder::new(PROGRAM);
    init(&folder, 2, " --explicit-founding --no-tls");
    // Node 2 is prepared, and node 1 has begun.
    folder.shell("mkdir -p data/2 && touch data/2/prepared");
    let mut file = NodeFile::parse(&folder.read("node1.toml"));
    file.table("node").unset("explicit_founding");
    folder.write("node1.toml", &file.to_string());
    let _nodes = [1, 2].map(|node| serve(&folder, node));
    folder.await_line("again2.log", "a founding was cut off");
    folder.run(FOUND).done();
    assert!(folder.run(FOUND).failed(1).contains("exists already"));
}

#[test]
fn only_an_administrator_founds_a_group() {
    let folder = Folder::new(PROGRAM);
    init(&folder, 1, " --explicit-founding");
    folder.run("keys keys --client ann --role lease").done();
    let _node = serve(&folder, 1);
    assert!(
        folder.run(&format!("{FOUND} --identity keys/ann.pem")).failed(1).contains("`administer`")
    );
    folder.run(FOUND).done();
}

#[test]
fn init_and_check_say_what_founders_risk_that_begin_by_themselves() {
    let folder = Folder::new(PROGRAM);
    assert!(folder.run("init").done().contains("can found a second group"));
    assert!(folder.run("check --config node1.toml").done().contains("can found a second group"));
}

#[test]
fn the_folder_of_a_join_that_has_failed_founds_no_cluster() {
    let folder = Folder::new(PROGRAM);
    init(&folder, 1, " --explicit-founding --cluster --no-tls");
    let nobody = quorate_kit::free_addresses(1)[0];
    let joining = folder.start(&format!("serve --config node1.toml --join {nobody}"), "join.log");
    folder.await_line("join.log", " listens on ");
    drop(joining);
    assert!(
        folder.run("serve --config node1.toml").err.contains("`quorate found` has not chosen it")
    );
}
