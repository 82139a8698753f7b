//! `sim script`: each script in `tests/scripts` prints exactly its `.out` file, and errors name the line of
//! the script. `QUORATE_BLESS=1` writes the `.out` files again.

use crate::program::{PROGRAM, quorate, with_input};
use quorate_kit::processes::{Folder, Ran};
use std::fs;
use std::path::{Path, PathBuf};

/// The scripts in `tests/scripts`.
fn scripts() -> Vec<PathBuf> {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/scripts");
    let files = fs::read_dir(folder).expect("the scripts").map(|file| file.unwrap().path());
    let mut scripts: Vec<_> =
        files.filter(|file| file.extension().is_some_and(|it| it == "txt")).collect();
    scripts.sort();
    scripts
}

#[test]
fn every_script_prints_its_expected_output() {
    let scripts = scripts();
    assert!(scripts.len() >= 12, "{scripts:?}");
    for script in scripts {
        let out = quorate(&format!("sim script {}", script.display())).done();
        let file = script.with_extension("out");
        if std::env::var_os("QUORATE_BLESS").is_some() {
            fs::write(&file, &out).expect("the output can be written");
        }
        let expected = fs::read_to_string(&file).unwrap_or_default();
        assert!(out == expected, "{} prints something else:\n{out}", script.display());
    }
}

/// Runs a script from a file.
fn run(text: &str) -> Ran {
    let folder = Folder::new(PROGRAM);
    folder.write("FILE", text);
    folder.run("sim script FILE")
}

#[test]
fn an_unknown_command_is_reported_with_its_line_before_anything_runs() {
    let line = run("add-nodes 1 voters=(1)\n\nfrobnicate 1\n").failed(2);
    assert!(line.starts_with("FILE:3: unknown command `frobnicate`; the commands are "), "{line}");
}

#[test]
fn an_invalid_argument_is_reported_with_its_line() {
    let line = run("add-nodes 1 voters=(1)\ncampaign 2").failed(2);
    assert_eq!(line, "FILE:2: there is no node 2; the last is 1");
    let line = run("add-nodes 1 \u{1b}[2J").failed(2);
    assert_eq!(line, "FILE:1: `\u{fffd}[2j` is one word too many");
}

#[test]
fn a_script_that_cannot_be_read_is_refused() {
    let line = quorate("sim script no/such/script").failed(2);
    assert!(line.starts_with("no/such/script: cannot be read"), "{line}");
    assert!(quorate("sim script .").failed(2).starts_with(".: cannot be read"));
    assert!(quorate("sim script").failed(2).contains("<FILE>"));
}

#[test]
fn a_refused_request_is_printed_and_the_script_continues() {
    let out = run("add-nodes 1 voters=(1)\npropose 1 a\nheal\n").done();
    let refused = "! 1 refuses: no leader is known; try again after an election\n";
    assert!(out.contains(refused) && out.contains("\n> heal\n"), "{out}");
}

#[test]
fn a_dash_reads_standard_input() {
    let from = |text: &str| with_input("sim script -", text);
    let out = from("add-nodes 1 voters=(1)\ncampaign 1\nstabilize\n").done();
    assert!(
        out.ends_with(
            "\n1 leader term=1 vote=1 lead=1 commit=1 applied=1 durable=1 last=1 \
                           snapshot=0/0 log=[1/1] voters=(1)\n"
        ),
        "{out}"
    );
    let line = from("heal\nheel\n").failed(2);
    assert!(line.starts_with("standard input:2: unknown command `heel`;"), "{line}");
    assert_eq!(from("").done(), "");
}

#[test]
fn help_prints_the_page_of_the_language() {
    let help = quorate("sim script --help").done();
    assert!(help.contains("| `propose-conf-change N"), "{help}");
}
