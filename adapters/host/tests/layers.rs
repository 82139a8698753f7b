//! Keeps the structure that `ARCHITECTURE.md` describes, by reading the source.

use std::fs;
use std::path::{Path, PathBuf};

/// The modules of this crate. Each may import those before it.
const LAYERS: [&str; 19] = [
    "sorted",
    "text",
    "logging",
    "clock",
    "disk",
    "wire",
    "service",
    "tls",
    "signing",
    "config",
    "observer",
    "storage",
    "group",
    "client",
    "start",
    "server",
    "client_machine",
    "stream",
    "legacy",
];

/// What reads a clock, starts or blocks a thread, or opens a file or a socket.
const IMPURE: [&str; 18] = [
    "std::time::Instant",
    "Instant::now",
    "SystemTime",
    "Clock::default",
    "thread::",
    "Mutex",
    "RwLock",
    "Condvar",
    "mpsc",
    "std::fs",
    "fs::",
    "File::",
    "RealDisk",
    "TcpStream",
    "TcpListener",
    "UdpSocket",
    "to_socket_addrs",
    "getrandom",
];

/// The released function `Member::sift` takes `&self`. A server is the only owner of its member, so it never waits for these locks.
const EXCEPTION: (&str, &str) = ("group/council/member/mod.rs", "Mutex");

/// The code of one file, without its comments and unit tests.
struct Source {
    /// From the folder `src`.
    path: String,
    code: String,
}

fn files(folder: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(folder).unwrap().map(|it| it.unwrap().path());
    paths.flat_map(|it| if it.is_dir() { files(&it) } else { vec![it] }).collect()
}

fn folder_of(adapter: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(adapter)
}

fn sources(adapter: &str) -> Vec<Source> {
    let root = folder_of(adapter).join("src");
    let read = |file: PathBuf| {
        let text = fs::read_to_string(&file).unwrap();
        let text = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
        // An item that is built only with `legacy` keeps an old path alive. It takes up the lines to the next empty one.
        let items = text.split("\n\n").filter(|it| !it.contains("not(quorate_without_legacy)"));
        let lines = items.flat_map(str::lines).filter(|it| !it.trim_start().starts_with("//"));
        let path = file.strip_prefix(&root).unwrap().to_str().unwrap().to_owned();
        Source { path, code: lines.collect::<Vec<_>>().join("\n") }
    };
    let is_code = |it: &Source| !it.path.split(['/', '.']).any(|part| part == "tests");
    files(&root).into_iter().map(read).filter(is_code).collect()
}

impl Source {
    fn module(&self) -> &str {
        self.path.split(['/', '.']).next().unwrap()
    }

    /// The modules of the crate that this file names.
    fn imports(&self) -> Vec<&str> {
        self.names().into_iter().filter(|it| LAYERS.contains(it)).collect()
    }

    /// All that it names at the root of its crate.
    fn names(&self) -> Vec<&str> {
        let depth = self.path.split('/').count() - usize::from(self.path.ends_with("mod.rs"));
        let to_root = "super::".repeat(depth);
        let paths = self.code.split("crate::").skip(1).chain(self.code.split(&to_root).skip(1));
        paths.flat_map(first_names).collect()
    }
}

/// The first name of a path, or of each path in a list such as `{a::b, c}`.
fn first_names(path: &str) -> Vec<&str> {
    let name = |at: usize| {
        path[at..].trim_start().split(|it: char| !it.is_alphanumeric() && it != '_').next().unwrap()
    };
    let (mut names, mut depth) = (vec![name(0)], 0);
    for (at, letter) in path.char_indices() {
        depth += i32::from(letter == '{') - i32::from(letter == '}');
        match (depth, letter) {
            (..=0, _) => break,
            (1, '{' | ',') => names.push(name(at + 1)),
            _ => {}
        }
    }
    names
}

#[test]
fn imports_are_found_in_every_form() {
    let code = "use crate::{wire::{tls, b}, group}; use super::super::start::x; use super::disk; crate::server::y()";
    let source = Source { path: "config/kind.rs".into(), code: code.into() };
    assert_eq!(source.imports(), ["wire", "group", "server", "start"]);
}

#[test]
fn no_import_runs_upwards() {
    let place = |module: &str| {
        let place = LAYERS.iter().position(|it| *it == module);
        place.unwrap_or_else(|| panic!("give the module `{module}` a place in LAYERS"))
    };
    let mut upwards = Vec::new();
    for source in sources("host").iter().filter(|it| it.path != "lib.rs") {
        let own = place(source.module());
        let higher = source.imports().into_iter().filter(|it| place(it) > own);
        upwards.extend(higher.map(|it| format!("{} imports {it}", source.path)));
    }
    assert!(upwards.is_empty(), "{upwards:#?}");
}

#[test]
fn the_server_and_the_groups_use_no_clock_thread_lock_file_or_socket() {
    let sources = sources("host");
    let mut found = Vec::new();
    for source in sources.iter().filter(|it| ["server", "group"].contains(&it.module())) {
        let words = IMPURE.into_iter().filter(|it| source.code.contains(it));
        found.extend(words.map(|it| (source.path.as_str(), it)));
    }
    assert_eq!(found, [EXCEPTION]);
}

#[test]
fn the_examples_share_one_short_shop() {
    let [own, linked] = ["sim", "tokio"].map(|it| folder_of(it).join("examples/shop/shop.rs"));
    assert_eq!(own.canonicalize().unwrap(), linked.canonicalize().unwrap());
    assert!(fs::read_to_string(own).unwrap().lines().count() <= 50);
}

#[test]
fn the_runtimes_are_thin() {
    for adapter in ["std", "tokio"] {
        let sources = sources(adapter);
        let serving = sources.iter().filter(|it| !["client", "legacy"].contains(&it.module()));
        for source in serving {
            let words = ["legacy::", "Duration::from_", "Span::", "wire::"];
            let found = words.into_iter().find(|it| source.code.contains(it));
            assert_eq!(
                found, None,
                "{adapter}/src/{} has old code, a timeout or a frame",
                source.path
            );
        }
    }
    // A retry, a redirect and the sharing of a connection would need one of these.
    let decisions =
        ["Asking", "Heard", "Next::", "Inbox", "frame::encode", "Span::secs", "Span::millis"];
    for source in
        ["std", "tokio"].into_iter().flat_map(sources).filter(|it| it.module() == "client")
    {
        let found = decisions.into_iter().find(|it| source.code.contains(it));
        assert_eq!(found, None, "{} decides what the client machine should", source.path);
    }
    let example = fs::read_to_string(folder_of("std").join("examples/own_runtime.rs")).unwrap();
    assert!(example.lines().count() <= 150);
}

#[test]
fn the_modules_of_the_program_import_each_other_in_no_circle() {
    let all = sources("cli");
    let mut left = Vec::from_iter(
        all.iter().flat_map(|it| it.names().into_iter().map(|to| (it.module(), to))),
    );
    left.retain(|it| it.0 != it.1);
    assert!(left.contains(&("serve", "join")));
    while let Some(&(_, leaf)) = left.iter().find(|it| left.iter().all(|other| other.0 != it.1)) {
        left.retain(|it| it.1 != leaf);
    }
    assert_eq!(left, []);
}
