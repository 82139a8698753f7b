//! What a container does to a node: volumes, a limit on threads, and being process 1. Only root can set most of that up.

use crate::council::http;
use crate::folder::Folder;
use crate::health::Process;
use crate::ports::free_addresses;
use crate::program::{Ran, await_some, end_of};
use std::fs;
use std::process::Command;

/// An ordinary user in the group of the volume.
const USER: &str = "setpriv --reuid 61234 --regid 61234 --groups 62000";
const FIRST: &str = "unshare -rpf --kill-child";
const VOLUME: &str = "rm -rf data; install -d -o 0 -g 62000 -m 2775 data";

/// The file of a single node, and the program where every user can run it.
struct Site {
    folder: Folder,
    nodes: String,
    http: u16,
}

impl Site {
    /// None if this system does not allow the `wrapper`.
    fn new(wrapper: &str, data: &str) -> Option<Self> {
        let (folder, free) = (Folder::new(), free_addresses(2));
        let at = free[0];
        let it =
            Self { folder, nodes: format!("--nodes {at} --timeout 50s"), http: free[1].port() };
        if Ran::of(&mut it.command(&format!("{wrapper} true"))).code != Some(0) {
            eprintln!("skipped: `{wrapper}` does not work here");
            return None;
        }
        it.folder.write("1.toml", &format!("[node]\nid = 1\nlisten = '{at}'\ndata = '{data}'\n[[member]]\nid = 1\naddress = '{at}'"));
        let program = env!("CARGO_BIN_EXE_quorate");
        it.folder.shell(&format!("chmod a+rX . 1.toml; ln '{program}' . || cp '{program}' ."));
        Some(it)
    }

    fn command(&self, line: &str) -> Command {
        let mut command = Command::new("sh");
        command.args(["-c", &format!("exec {line}")]).current_dir(self.folder.path(""));
        command
    }

    fn serve(&self, wrapper: &str, runtime: &str) -> Process {
        let line = format!(
            "{wrapper} ./quorate serve --config 1.toml --runtime {runtime} --http 127.0.0.1:{} 2>log",
            self.http
        );
        let node = Process(self.command(&line).spawn().unwrap());
        self.ask("lease list");
        node
    }

    fn ask(&self, arguments: &str) {
        self.folder.run(&format!("{arguments} {}", self.nodes)).done();
    }
}

/// Like squashfs, `/proc` cannot be synced.
#[test]
fn a_node_runs_below_a_read_only_image_and_its_backup_keeps_its_mode() {
    let site = Site::new("", "/proc/self/fd/9").unwrap();
    site.folder.shell("mkdir volume");
    let _node = site.serve("9<volume", "std");
    site.folder.write("saved", "");
    for mode in [0o600, 0o660] {
        site.folder.set_mode("saved", mode);
        site.ask("backup saved");
        assert_eq!(site.folder.mode("saved"), mode);
    }
}

#[test]
fn a_user_and_root_restore_and_recover_on_the_volume_of_a_group() {
    let Some(site) = Site::new(USER, "data") else { return };
    site.folder.shell(&format!("{VOLUME}; install -o 61234 -m 600 /dev/null saved"));
    let node = site.serve(USER, "std");
    site.ask("lease acquire db --holder ann --for 1h");
    site.ask("backup saved");
    drop(node);
    for operator in [USER, ""] {
        site.folder.shell(VOLUME);
        for command in ["restore saved", "recover"] {
            site.folder.shell(&format!("{operator} ./quorate {command} --config 1.toml"));
            let _node = site.serve(USER, "std");
            site.ask("lease get db");
        }
    }
}

#[test]
fn a_node_goes_on_at_its_limit_of_threads() {
    let Some(site) = Site::new(USER, "data") else { return };
    site.folder.shell(VOLUME);
    for runtime in ["std", "tokio"] {
        let node = site.serve(USER, runtime);
        site.folder.shell(&format!("{USER} prlimit --pid {} --nproc=1", node.0.id()));
        site.ask(&format!("lease acquire {runtime} --holder ann --for 1h"));
        site.ask("backup saved");
        await_some("a ready node", || http(site.http, "/readyz").filter(|it| it.0 == 200));
        site.folder.shell(&format!("{USER} prlimit --nproc=1 ./quorate status {}", site.nodes));
    }
    let line = format!(
        "{USER} prlimit --nproc=1 ./quorate serve --config 1.toml --http 127.0.0.1:{}",
        site.http
    );
    assert!(Ran::of(&mut site.command(&line)).failed(1).contains("raise the limit"));
}

#[test]
fn the_first_process_reaps_orphans_and_ends_at_a_signal() {
    let Some(site) = Site::new(FIRST, "data") else { return };
    let node = site.serve(FIRST, "std");
    let start = |arguments: String| {
        site.folder.write("began", "");
        let line = format!("{FIRST} ./quorate lease {arguments} >began");
        let process = Process(site.command(&line).spawn().unwrap());
        site.folder.await_line("began", "db");
        process
    };
    let job = start(format!("run db --for 1h {} -- sh -c 'echo db; exec sleep 200'", site.nodes));
    let watch = start(format!("watch {}", site.nodes));
    for (mut process, code) in [(watch, 143), (job, 143), (node, 0)] {
        let first = site.folder.shell(&format!("pgrep -P {}", process.0.id()));
        let first = first.trim();
        let orphan = "(read id rest </proc/self/stat; echo $id; sleep 0.1) &";
        let orphan = site
            .folder
            .shell(&format!("nsenter -t {first} -U -p --preserve-credentials sh -c '{orphan}'"));
        await_some("no zombie", || fs::metadata(format!("/proc/{}", orphan.trim())).err());
        site.folder.shell(&format!("kill {first}"));
        assert_eq!(end_of(&mut process.0).unwrap().code(), Some(code));
    }
}

/// A node takes a snapshot only after many entries. So this test starts itself under the limit.
#[test]
fn the_work_of_a_snapshot_needs_no_thread() {
    use quorate_host::storage::platform::{Os, Platform as _};
    if std::env::var_os("AT_THE_LIMIT").is_some() {
        return assert_eq!(Os.in_background(|| 7), 7);
    }
    let Some(site) = Site::new(USER, "data") else { return };
    let tests = std::env::current_exe().unwrap();
    site.folder.shell(&format!("ln {tests:?} tests || cp {tests:?} tests"));
    let line = format!("AT_THE_LIMIT=1 {USER} prlimit --nproc=1 ./tests the_work_of_a_snapshot");
    assert!(site.folder.shell(&line).contains("1 passed"));
}
