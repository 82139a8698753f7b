//! With `--supervised`, the exit code of each kind of node says whether to start it again.

use crate::copies::copy;
use crate::groups::{KEEP, acquire, four_with_rules_1};
use crate::program::{PROGRAM, quorate};
use quorate_kit::processes::{Folder, Ran};
use quorate_kit::{Kind, Runtime, free_addresses};
use std::fs;
use std::net::TcpListener;

const FOR_GOOD: i32 = 78;

#[track_caller]
fn assert_ends(ran: &Ran, code: i32, text: &str) {
    assert!(ran.code == Some(code) && ran.err.contains(text), "{code}, `{text}`: {ran:?}");
}

/// `usual` is the exit code of an older copy without the flag. `lost` has the parts of the data folder that a lost disk takes away.
fn only_a_refusal_lasts(kind: Kind, runtime: Runtime, usual: i32, lost: &[&str]) {
    let mut group = four_with_rules_1(kind);
    group.set_runtime(2, runtime);
    let plain = format!("{} {KEEP}", group.serve(2));
    let supervised = || quorate(&format!("{plain} --supervised"));
    assert_ends(&supervised(), 1, "another process");

    group.kill(2);
    let data = group.folder(2);
    let older = data.with_extension("older");
    copy(&data, &older);
    let taken = TcpListener::bind(group.address(2)).unwrap();
    assert_ends(&supervised(), 1, "cannot listen");
    drop(taken);

    // Without the last node, the others need this one, and so they remember it.
    group.start_with(2, KEEP);
    group.kill(4);
    acquire(&group, 1);
    group.kill(2);
    group.start_with(4, KEEP);
    let newest = data.with_extension("newest");
    fs::rename(&data, &newest).and_then(|()| fs::rename(&older, &data)).unwrap();
    assert_ends(&supervised(), FOR_GOOD, "copy");
    assert_ends(&supervised(), FOR_GOOD, "copy");
    assert_ends(&quorate(&plain), usual, "copy");

    fs::remove_dir_all(&data).and_then(|()| fs::rename(&newest, &data)).unwrap();
    lost.iter().for_each(|part| fs::remove_dir_all(data.join(part)).unwrap());
    let advice = if matches!(kind, Kind::Raft | Kind::Cluster) { " replace" } else { "lost" };
    assert_ends(&supervised(), FOR_GOOD, advice);
}

#[test]
fn only_a_refusal_lasts_on_threads() {
    only_a_refusal_lasts(Kind::Raft, Runtime::Threads, 1, &[""]);
}

#[test]
fn only_a_refusal_lasts_on_tokio() {
    only_a_refusal_lasts(Kind::Raft, Runtime::Tokio, 1, &["log"]);
}

#[test]
fn only_a_refusal_lasts_with_both_protocols() {
    only_a_refusal_lasts(Kind::Hybrid, Runtime::Threads, 1, &["node"]);
}

#[test]
fn only_a_refusal_lasts_in_a_council() {
    only_a_refusal_lasts(Kind::Council, Runtime::Threads, 2, &["log", "states"]);
}

#[test]
fn only_a_refusal_lasts_with_many_groups() {
    only_a_refusal_lasts(Kind::Cluster, Runtime::Threads, 1, &["log"]);
}

#[test]
fn a_wrong_file_lasts_and_a_group_that_does_not_answer_may_pass() {
    let (folder, free) = (Folder::new(PROGRAM), free_addresses(2));
    let serve =
        |options: &str| folder.run(&format!("serve --supervised --config node.toml{options}"));
    let file = |listen: &str| format!("[node]\nid = 4\nlisten = \"{listen}\"\ndata = \"data\"\n");
    let join = format!(" --join {} --timeout 100ms", free[1]);
    assert_ends(&serve(""), FOR_GOOD, "node.toml");
    folder.write("node.toml", &file(&free[0].to_string()));
    assert_ends(&serve(""), FOR_GOOD, "has not joined yet");
    assert_ends(&serve(&join), 1, &free[1].to_string());
    folder.write("node.toml", &file(&format!("0.0.0.0:{}", free[0].port())));
    assert_ends(&serve(&join), FOR_GOOD, "advertise");
}

#[test]
fn the_unit_starts_a_node_again_unless_it_is_refused_for_good() {
    let unit = include_str!("../../../../packaging/quorate.service");
    let value = |key| unit.lines().find_map(|it| it.strip_prefix(key)?.strip_prefix('=')).unwrap();
    let (_, arguments) = value("ExecStart").split_once(' ').unwrap();
    let ran = Folder::new(PROGRAM).run(&arguments.replace("/etc/quorate/", ""));
    assert_ends(&ran, FOR_GOOD, "node.toml");
    assert!(value("RestartPreventExitStatus").split(' ').any(|it| it == FOR_GOOD.to_string()));
    assert_eq!([value("Restart"), value("StartLimitIntervalSec")], ["on-failure", "0"]);
}
