//! Every message of the host and every alert names only commands that work on each kind of node that can say it.
//!
//! The kinds are letters: Raft, hybrid, Byzantine, cluster, and `m` for many groups among liars.

use crate::program::{PROGRAM, quorate};
use quorate_kit::free_addresses;
use quorate_kit::processes::Folder;
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

/// The commands that only some kinds have, each with arguments that let it read a file.
const LIMITED: [(&str, &str, Option<&str>); 9] = [
    ("replace", "rc", Some("--join NOBODY")),
    ("council members", "h", Some("1,2,3,4 --key KEY")),
    ("council status", "hb", Some("--key KEY")),
    ("cluster", "m", Some("balance --key KEY")),
    ("council client", "hm", None),
    ("recover", "rc", None),
    ("leave", "rc", None),
    ("group replace", "c", None),
    ("group", "cm", None),
];

/// The kinds that run the files with these words in their paths. The first line that fits counts. Other files serve all kinds.
const SPEAKERS: [(&str, &str); 15] = [
    ("certified/one_group", "m"),
    ("start/certified", "hm"),
    ("refounding", "c"),
    ("hybrid_cluster", "m"),
    ("cluster", "c"),
    ("start/hybrid/", "h"),
    ("hybrid", "hm"),
    ("raft/record/", "r"),
    ("first_entries", "r"),
    ("state_limits", "r"),
    ("backup/positions", "rc"),
    ("builder/database", "c"),
    ("group/procedure", "m"),
    ("census", "cm"),
    // The other kinds put their own advice in the place of this one.
    ("folder/error", "rc"),
];

fn files(folder: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(folder).unwrap().map(|it| it.unwrap().path());
    paths.flat_map(|it| if it.is_dir() { files(&it) } else { vec![it] }).collect()
}

/// The first two words of each command that a text names outside comments and tests.
fn commands_in(text: &str) -> Vec<String> {
    let code = text.split("#[cfg(test)]\nmod tests {").next().unwrap().lines().map(str::trim);
    let code: String =
        code.filter(|it| !it.starts_with(['/', '#'])).map(|it| it.trim_end_matches('\\')).collect();
    let words = |rest: &str| {
        let plain = rest.split(|it: char| !it.is_ascii_lowercase() && it != ' ').next().unwrap();
        Vec::from_iter(plain.split_whitespace().take(2)).join(" ")
    };
    ["`quorate ", "run quorate ", ": quorate ", "(quorate "]
        .iter()
        .flat_map(|it| code.split(it).skip(1))
        .map(words)
        .collect()
}

fn works(command: &str, kinds: &str) -> bool {
    LIMITED
        .iter()
        .find(|it| command.starts_with(it.0))
        .is_none_or(|it| kinds.chars().all(|kind| it.1.contains(kind)))
}

#[test]
fn advice_names_only_commands_that_work_on_its_kinds() {
    assert!(!works(&commands_in("\"see `quorate council \\\n status`\"")[0], "hm"));
    let (adapters, mut texts) = (Path::new(env!("CARGO_MANIFEST_DIR")).join(".."), Vec::new());
    for file in
        ["host", "http", "std", "tokio"].iter().flat_map(|it| files(&adapters.join(it).join("src")))
    {
        let path = file.strip_prefix(&adapters).unwrap().display().to_string();
        let kinds = SPEAKERS.iter().find(|it| path.contains(it.0)).map_or("rhbcm", |it| it.1);
        texts.push((path, kinds, fs::read_to_string(file).unwrap()));
    }
    for alert in include_str!("../../../../packaging/alerts.yml").split("- alert: ").skip(1) {
        let kinds = if alert.starts_with("QuorateGroup") { "cm" } else { "rhbcm" };
        texts.push((alert.lines().take(1).collect(), kinds, alert.to_owned()));
    }
    let (mut all, mut wrong) = (BTreeSet::new(), Vec::new());
    for (place, kinds, text) in texts {
        for command in commands_in(&text) {
            wrong.extend((!works(&command, kinds)).then(|| format!("{place}: {command}")));
            all.insert(command);
        }
    }
    assert!(all.len() > 20, "{all:?}");
    wrong.extend(all.into_iter().filter(|it| quorate(&format!("{it} --help")).code != Some(0)));
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[test]
fn the_program_refuses_a_command_exactly_for_the_kinds_that_lack_it() {
    let (folder, port) = (Folder::new(PROGRAM), free_addresses(1)[0].port());
    let nodes = [1, 2, 3, 4].map(|it| format!("127.62.0.{it}:{port}"));
    let liars = "--tolerates byzantine";
    for (kind, options) in
        [('r', ""), ('h', liars), ('c', "--cluster"), ('m', &format!("--cluster {liars}"))]
    {
        folder
            .run(format!("init {kind} --no-tls --addresses {} {options}", nodes.join(",")).trim())
            .done();
        for (command, kinds, rest) in LIMITED {
            let Some(rest) = rest else { continue };
            let rest = rest
                .replace("NOBODY", &nodes[0])
                .replace("KEY", &format!("{kind}/keys/operator.key"));
            let ran =
                folder.run(&format!("{command} {rest} --config {kind}/node1.toml --timeout 50ms"));
            assert_eq!(ran.code != Some(2), kinds.contains(kind), "{command}, {kind}: {ran:?}");
        }
    }
}
