//! What a container does to a node: volumes, a limit on threads, and being process 1. Only root can set most of that up.

use crate::groups::raft;
use crate::http::await_ready;
use crate::program::PROGRAM;
use quorate_kit::processes::{Group, Process, Ran, patiently};
use quorate_kit::{Runtime, await_some, free_addresses};
use std::fs;

/// An ordinary user in the group of the volume.
const USER: &str = "setpriv --reuid 61234 --regid 61234 --groups 62000";
const FIRST: &str = "unshare -rpf --kill-child";
const VOLUME: &str = "rm -rf data; install -d -o 0 -g 62000 -m 2775 data";

/// The files of a single node with this data folder, and the program where every user can run it. `None` if this system does not
/// allow the `wrapper`.
fn install(wrapper: &str, data: &str) -> Option<Group> {
    let group = raft(1).write();
    if Ran::of(&mut group.files.script(&format!("{wrapper} true"))).code != Some(0) {
        eprintln!("skipped: `{wrapper}` does not work here");
        return None;
    }
    group.set(1, "node", "data", data);
    let program = PROGRAM.path;
    group.files.shell(&format!("chmod a+rX . node1.toml; ln '{program}' . || cp '{program}' ."));
    Some(group)
}

fn start(group: &Group, line: &str) -> Process {
    Process::start(&mut group.files.script(&format!("exec {line}")))
}

fn serve(group: &Group, wrapper: &str) -> Process {
    serve_with(group, wrapper, &format!("--http {}", free_addresses(1)[0]))
}

/// Starts the node behind a wrapper, and waits until it answers.
fn serve_with(group: &Group, wrapper: &str, options: &str) -> Process {
    let node =
        start(group, &format!("{wrapper} ./quorate serve --config node1.toml {options} 2>log"));
    group.ask("lease list").done();
    node
}

/// Like squashfs, `/proc` cannot be synced.
#[test]
fn a_node_runs_below_a_read_only_image_and_its_backup_keeps_its_mode() {
    let group = install("", "/proc/self/fd/9").unwrap();
    group.files.shell("mkdir volume");
    let _node = serve(&group, "9<volume");
    group.files.write("saved", "");
    for mode in [0o600, 0o660] {
        group.files.set_mode("saved", mode);
        group.ask("backup saved").done();
        assert_eq!(group.files.mode("saved"), mode);
    }
}

#[test]
fn a_user_and_root_restore_and_recover_on_the_volume_of_a_group() {
    let Some(group) = install(USER, "data") else { return };
    group.files.shell(&format!("{VOLUME}; install -o 61234 -m 600 /dev/null saved"));
    let node = serve(&group, USER);
    group.ask("lease acquire db --holder ann --for 1h").done();
    group.ask("backup saved").done();
    drop(node);
    for operator in [USER, ""] {
        group.files.shell(VOLUME);
        for command in ["restore saved", "recover"] {
            group.files.shell(&format!("{operator} ./quorate {command} --config node1.toml"));
            let _node = serve(&group, USER);
            group.ask("lease get db").done();
        }
    }
}

#[test]
fn a_node_goes_on_at_its_limit_of_threads() {
    let Some(group) = install(USER, "data") else { return };
    group.files.shell(VOLUME);
    let http = free_addresses(1)[0];
    let nodes = patiently(&format!("--nodes {}", group.address(1)));
    for runtime in [Runtime::Threads, Runtime::Tokio] {
        let node = serve_with(&group, USER, &format!("--runtime {runtime} --http {http}"));
        group.files.shell(&format!("{USER} prlimit --pid {} --nproc=1", node.id()));
        group.ask(&format!("lease acquire {runtime} --holder ann --for 1h")).done();
        group.ask("backup saved").done();
        await_ready(http, 200, "");
        group.files.shell(&format!("{USER} prlimit --nproc=1 ./quorate status {nodes}"));
    }
    let line =
        format!("{USER} prlimit --nproc=1 ./quorate serve --config node1.toml --http {http}");
    assert!(Ran::of(&mut group.files.script(&line)).failed(1).contains("raise the limit"));
}

#[test]
fn the_first_process_reaps_orphans_and_ends_at_a_signal() {
    let Some(group) = install(FIRST, "data") else { return };
    let node = serve(&group, FIRST);
    let nodes = patiently(&format!("--nodes {}", group.address(1)));
    let lease = |arguments: String| {
        group.files.write("began", "");
        let process = start(&group, &format!("{FIRST} ./quorate lease {arguments} >began"));
        group.files.await_line("began", "db");
        process
    };
    let job = lease(format!("run db --for 1h {nodes} -- sh -c 'echo db; exec sleep 200'"));
    let watch = lease(format!("watch {nodes}"));
    for (mut process, code) in [(watch, 143), (job, 143), (node, 0)] {
        let first = group.files.shell(&format!("pgrep -P {}", process.id()));
        let first = first.trim();
        let orphan = "(read id rest </proc/self/stat; echo $id; sleep 0.1) &";
        let orphan = group
            .files
            .shell(&format!("nsenter -t {first} -U -p --preserve-credentials sh -c '{orphan}'"));
        await_some("no zombie", || fs::metadata(format!("/proc/{}", orphan.trim())).err());
        group.files.shell(&format!("kill {first}"));
        assert_eq!(process.await_end(), Some(code));
    }
}

/// A node takes a snapshot only after many entries. So this test starts itself under the limit.
#[test]
fn the_work_of_a_snapshot_needs_no_thread() {
    use quorate_host::storage::platform::{Os, Platform as _};
    if std::env::var_os("AT_THE_LIMIT").is_some() {
        return assert_eq!(Os.in_background(|| 7), 7);
    }
    let Some(group) = install(USER, "data") else { return };
    let tests = std::env::current_exe().unwrap();
    group.files.shell(&format!("ln {tests:?} tests || cp {tests:?} tests"));
    let line = format!("AT_THE_LIMIT=1 {USER} prlimit --nproc=1 ./tests the_work_of_a_snapshot");
    assert!(group.files.shell(&line).contains("1 passed"));
}
