//! `sim planted`: the errors before it builds anything, and patches that cannot be built.

use crate::program::command;
use quorate_kit::processes::Ran;
use std::fs;
use std::path::Path;
use tempfile::TempDir;

fn planted(folder: &Path, arguments: &str) -> Ran {
    Ran::of(command(&format!("sim planted{arguments}")).current_dir(folder))
}

/// A folder that looks like a checkout with one planted bug.
fn checkout(patch: &str) -> TempDir {
    let folder = TempDir::new().unwrap();
    fs::create_dir_all(folder.path().join("tests/planted")).unwrap();
    fs::create_dir_all(folder.path().join("adapters/cli")).unwrap();
    fs::write(folder.path().join("Cargo.toml"), "[package]\nname = \"quorate\"\n").unwrap();
    fs::write(folder.path().join("tests/planted/a-bug.patch"), patch).unwrap();
    folder
}

#[test]
fn outside_a_checkout_it_is_refused() {
    let folder = TempDir::new().unwrap();
    let line = planted(folder.path(), "").failed(2);
    assert!(line.contains("no checkout") && line.contains("tests/planted"), "{line}");
    assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 0, "no file is created");
}

#[test]
fn an_incomplete_patch_is_refused_with_its_file_name_from_any_folder_of_the_checkout() {
    let folder = checkout("name: a-bug\nbug: b\nwhere: w\nmachine: raft\n\n+++ b/src/lib.rs\n");
    let line = planted(&folder.path().join("adapters/cli"), "").failed(2);
    assert!(line.contains("a-bug.patch: write a line `oracle: …`"), "{line}");
    assert!(!folder.path().join("target").exists(), "no file is created");
}

#[test]
fn patches_that_do_not_apply_or_compile_are_named() {
    let folder = TempDir::new().unwrap();
    let write = |path: &str, text: &str| {
        let path = folder.path().join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    };
    write(
        "Cargo.toml",
        "[workspace]\nresolver = \"2\"\nmembers = [\"sim\"]\n[package]\nname = \"quorate\"\n\
         [profile.planted]\ninherits = \"dev\"\n",
    );
    write(
        "sim/Cargo.toml",
        "[package]\nname = \"quorate-sim\"\n[features]\nswarm = []\n\
         [dependencies]\nquorate = { path = \"..\" }\n",
    );
    let lock = |name, more| format!("[[package]]\nname = \"{name}\"\nversion = \"0.0.0\"\n{more}");
    let locked = lock("quorate", "") + &lock("quorate-sim", "dependencies = [\"quorate\"]\n");
    write("Cargo.lock", &format!("version = 4\n{locked}"));
    for root in ["", "sim/"] {
        write(
            &format!("{root}src/lib.rs"),
            "fn one() {}\n\n\n\nfn two() {}\n\n\n\nfn three() {}\n",
        );
    }
    for (name, from, to) in [
        ("broken", "fn three() {}", "fn three() -> u8 {}"),
        ("one", "fn one() {}", "fn one() -> u8 { 1 }"),
        ("two", "fn two() {}", "fn two() -> u8 { 2 }"),
        ("two-again", "fn two() {}", "fn two() -> u8 { 3 }"),
        ("unfit", "fn four() {}", "fn five() {}"),
    ] {
        let header = format!("name: {name}\nbug: b\nwhere: w\nmachine: raft\noracle: R1\n");
        let diff = format!("--- a/src/lib.rs\n+++ b/src/lib.rs\n@@ -1 +1 @@\n-{from}\n+{to}\n");
        write(&format!("tests/planted/{name}.patch"), &format!("{header}\n{diff}"));
    }
    let ran = planted(folder.path(), " --build-only");
    assert_eq!(ran.code, Some(1), "{ran:?}");
    assert!(
        ran.err.contains("3 not built together") && ran.err.contains("2 built together"),
        "{ran:?}"
    );
    for name in ["one ", "two ", "two-again "] {
        let line = ran.out.lines().find(|line| line.starts_with(name)).unwrap();
        assert!(line.ends_with(" built"), "{ran:?}");
    }
    assert_eq!(ran.out.lines().last(), Some("planted: failed 2/5: broken, unfit"), "{ran:?}");
}

#[test]
fn an_unknown_bug_is_named_in_the_error() {
    let folder = checkout(
        "name: a-bug\nbug: b\nwhere: w\nmachine: raft\noracle: R1\n\n\
         --- a/src/lib.rs\n+++ b/src/lib.rs\n@@ -1,1 +1,1 @@\n-a\n+b\n",
    );
    let line = planted(folder.path(), " --only another").failed(2);
    assert!(line.starts_with("`another` is no planted bug;"), "{line}");
    let line = planted(folder.path(), " --seeds-each 0").failed(2);
    assert!(line.contains("--seeds-each"), "{line}");
}
