//! A state machine that wraps a user's one passes every call on. A provided method that it forgets compiles, and hides the user's.

use std::path::{Path, PathBuf};

/// What a wrapper keeps from the user's state, each with its reason.
const KEPT: [(&str, &str); 15] = [
    // It has the bytes of a command, so it needs no estimate.
    ("Encoded", "weight"),
    // It has a number for a state without one, and sets that of the state.
    ("Encoded", "rules_number"),
    ("Beside", "rules_number"),
    ("Beside", "raise_rules"),
    // Only the host of a server owns a state. It wraps that in nothing but the state of a cluster, which says so for each value.
    ("Encoded", "is_detached"),
    ("Beside", "is_detached"),
    ("Watched", "is_detached"),
    ("*", "IS_DETACHED"),
    // Only the wrapper of a `Member` has such a limit and a ceiling, and it is the outermost.
    ("*", "raised_limit"),
    ("*", "room_below_ceiling"),
    ("*", "waits_for_room"),
    // It is hidden. Only the charter of a `Member` has it, and nothing wraps that.
    ("*", "council_epoch"),
    // A `Member` asks the user's state itself. The other two run only in servers, which ask `Service::answer`.
    ("Encoded", "answer_query"),
    ("State", "answer_query"),
    ("Watched", "answer_query"),
];

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("..")
}

fn sources(folder: &Path, all: &mut Vec<String>) {
    for entry in std::fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() && !path.ends_with("target") && !path.ends_with("tests") {
            sources(&path, all);
        } else if path.extension().is_some_and(|it| it == "rs") {
            all.push(std::fs::read_to_string(path).unwrap());
        }
    }
}

/// The names of the methods and constants in the block that begins with this line.
fn items_of<'a>(source: &'a str, first_line: &str) -> Vec<&'a str> {
    let block = source.lines().skip_while(|it| *it != first_line).take_while(|it| *it != "}");
    let declared =
        block.filter_map(|it| it.strip_prefix("    fn ").or(it.strip_prefix("    const ")));
    declared.filter_map(|it| it.split(['(', '<', ':']).next()).collect()
}

/// The name of the wrapper that this line makes a state machine.
fn wrapper_in(line: &str) -> Option<&str> {
    let (bounds, name) = line.strip_prefix("impl<")?.split_once("> StateMachine for ")?;
    let wraps = [": StateMachine", ": State", ": Service", ": Workload"];
    // `Rules` wraps the charter of a service, and not the service.
    wraps.iter().any(|it| bounds.ends_with(it)).then(|| name.split('<').next()).flatten()
}

/// Whether a source names an item of the wrapped state.
fn reaches(source: &str, item: &str) -> bool {
    let owners = ["S::", "L::", "inner.", "state.", "first.", "it.", "service()?."];
    owners.iter().any(|owner| {
        let name = format!("{owner}{item}");
        let mut rests = source.match_indices(&name).map(|(at, _)| &source[at + name.len()..]);
        rests.any(|it| it.starts_with(['(', ')', ';', ' ']))
    })
}

#[test]
fn every_method_of_a_state_machine_reaches_the_users_state() {
    let definition = std::fs::read_to_string(root().join("src/state_machine.rs")).unwrap();
    let items = items_of(&definition, "pub trait StateMachine {");
    assert!(items.contains(&"has_failed") && items.contains(&"MEASURES_TIME"));

    let mut all = Vec::new();
    sources(&root().join("src"), &mut all);
    sources(&root().join("adapters"), &mut all);
    let mut wrappers = Vec::new();
    let mut forgotten = Vec::new();
    for source in &all {
        for (line, name) in source.lines().filter_map(|it| Some((it, wrapper_in(it)?))) {
            wrappers.push(name);
            let own = items_of(source, line);
            for &item in &items {
                let is_kept = KEPT.contains(&(name, item)) || KEPT.contains(&("*", item));
                let is_passed = own.contains(&item) && reaches(source, item);
                if !is_kept && !is_passed {
                    forgotten.push(format!("{name}::{item}"));
                }
            }
        }
    }
    wrappers.sort_unstable();
    assert_eq!(wrappers, ["Beside", "Encoded", "State", "Watched"]);
    assert!(forgotten.is_empty(), "pass these on: {forgotten:?}");
}
