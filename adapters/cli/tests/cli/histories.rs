//! `sim check-history`: the last line, and the exit codes.

use crate::program::{PROGRAM, quorate, with_input};
use quorate_kit::processes::{Folder, Ran};

/// Runs the check on a file with these lines.
fn check(lines: &[&str], options: &str) -> Ran {
    let folder = Folder::new(PROGRAM);
    folder.write("FILE", &lines.join("\n"));
    folder.run(&format!("sim check-history FILE{options}"))
}

const WRITE: [&str; 2] = [
    r#"{"process":0,"type":"invoke","f":"write","key":"x","value":1}"#,
    r#"{"process":0,"type":"ok","f":"write","key":"x","value":1}"#,
];
const OTHER_KEY: &str = r#"{"process":3,"type":"invoke","f":"write","key":7,"value":1}"#;
const STALE: [&str; 2] = [
    r#"{"process":1,"type":"invoke","f":"read","key":"x"}"#,
    r#"{"process":1,"type":"ok","f":"read","key":"x","value":null}"#,
];

#[test]
fn a_linearizable_history_succeeds_with_a_line_for_each_key() {
    let lines = [WRITE[0], OTHER_KEY, WRITE[1]];
    let expected = "key 7: linearizable, 1 operations\n\
                key \"x\": linearizable, 1 operations\nhistory: linearizable\n";
    assert_eq!(check(&lines, "").done(), expected);
}

#[test]
fn a_history_without_operations_is_refused() {
    let ran = check(&[], "");
    assert_eq!((ran.code, ran.out.as_str()), (Some(2), ""));
    assert!(ran.err.contains("has no operations; export the history again"), "{ran:?}");
}

#[test]
fn a_history_that_is_not_linearizable_fails_and_shows_the_smallest_prefix() {
    let lines = [WRITE[0], WRITE[1], OTHER_KEY, STALE[0], STALE[1], STALE[0]];
    let ran = check(&lines, "");
    let expected = [
        "key 7: linearizable, 1 operations",
        "key \"x\": not linearizable, 3 operations",
        "smallest failing prefix of key \"x\", 4 lines:",
        WRITE[0],
        WRITE[1],
        STALE[0],
        STALE[1],
        "history: not linearizable key=\"x\"",
    ];
    assert_eq!((ran.code, ran.err.as_str()), (Some(1), ""), "{ran:?}");
    assert_eq!(ran.out.lines().collect::<Vec<_>>(), expected);
    let prefix: Vec<_> = ran.out.lines().filter(|line| line.starts_with('{')).collect();
    assert_eq!(check(&prefix, "").code, Some(1), "the prefix is a history that fails too");
}

#[test]
fn a_malformed_history_is_refused_with_its_line() {
    let line = check(&[WRITE[0], "", "{\"process\":0"], "").failed(2);
    assert!(line.starts_with("FILE:3: this is not a JSON object"), "{line}");
    let line = check(&[WRITE[0], WRITE[0]], "").failed(2);
    let expected = "process 0 begins an operation, but the one of line 1 has not ended";
    assert_eq!(line, format!("FILE:2: {expected}"));
    let line = quorate("sim check-history no/such/file").failed(2);
    assert!(line.starts_with("no/such/file: cannot be read"), "{line}");
    assert!(quorate("sim check-history").failed(2).contains("<FILE>"));
}

/// A history that takes long to check: many concurrent writes and reads of one key, then two reads that
/// differ.
fn hard(key: &str) -> Vec<String> {
    let line = |process, kind, f, value| {
        format!(
            r#"{{"process":{process},"type":"{kind}","f":"{f}","key":"{key}","value":{value}}}"#
        )
    };
    let mut lines = Vec::new();
    for kind in ["invoke", "ok"] {
        for value in 100..140 {
            lines.push(line(value, kind, "write", value));
            lines.push(line(value + 100, kind, "read", value));
        }
    }
    for value in [100, 101] {
        lines.extend(["invoke", "ok"].map(|kind| line(1, kind, "read", value)));
    }
    lines
}

#[test]
fn a_history_is_undecided_after_the_budget_unless_another_key_fails() {
    let hard = hard("a");
    let hard: Vec<_> = hard.iter().map(String::as_str).collect();
    let ran = check(&hard, " --budget 100000");
    let expected = "key \"a\": undecided after 100000 steps, 82 operations\nhistory: undecided\n";
    assert_eq!((ran.code, ran.out.as_str(), ran.err.as_str()), (Some(3), expected, ""));
    let both = [&hard[..], &WRITE, &STALE].concat();
    let ran = check(&both, " --budget 100000");
    assert_eq!(ran.code, Some(1), "{ran:?}");
    assert_eq!(ran.out.lines().last(), Some("history: not linearizable key=\"x\""));
    assert_eq!(ran.out.lines().next(), expected.lines().next());
}

#[test]
fn a_dash_reads_standard_input() {
    let from = |text: &str| with_input("sim check-history -", text);
    assert!(from(&WRITE.join("\n")).done().ends_with("history: linearizable\n"));
    assert!(from("{").failed(2).starts_with("standard input:1: this is not a JSON object"));
}

#[test]
fn control_characters_of_a_file_are_replaced() {
    let line = r#"{"process":0,"type":"invoke","f":"read","key":"\u001b[2Jé\"\n"}"#;
    let out = check(&[line], "").done();
    assert!(out.starts_with("key \"\\u001b[2Jé\\\"\\u000a\": linearizable"), "{out}");
    assert!(out.chars().all(|c| c == '\n' || !c.is_control()), "{out}");
}
