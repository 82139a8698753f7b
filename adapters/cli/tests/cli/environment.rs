//! What scripts rely on in every command: environment variables, errors in JSON, and help.

use crate::groups::raft;
use crate::program::{command, quorate};
use quorate_kit::processes::{Ran, patiently};
use serde_json::Value;

#[test]
fn the_environment_names_the_nodes_unless_the_command_line_does() {
    let group = raft(1).start();
    let member: Value = serde_json::from_str(&group.ask("members --json").done()).unwrap();
    let address = member["address"].as_str().unwrap();
    let with = |nodes: &str, line: &str| Ran::of(command(line).env("QUORATE_NODES", nodes));
    with(&format!(" {address}, "), &patiently("lease acquire db --holder ann --for 1h")).done();
    assert!(
        with("wrong", &patiently(&format!("lease list --nodes {address}"))).done().contains("ann")
    );
    let line = with("wrong", "lease list").failed(2);
    assert!(line.contains("QUORATE_NODES") && line.contains("write HOST:PORT"), "{line}");
    assert!(with("wrong", "group list").failed(2).contains("with QUORATE_NODES"));
    let line = with("wrong", "lease list --council no.toml --key no.key").failed(2);
    assert!(line.starts_with("no.toml"), "{line}");
}

#[test]
fn the_environment_names_the_identity_for_commands_that_take_one() {
    let with = |line: &str| Ran::of(command(line).env("QUORATE_IDENTITY", "no/such.pem"));
    let line = with("status").failed(2);
    assert!(line.contains("QUORATE_IDENTITY") && line.contains("no/such.pem"), "{line}");
    assert!(!with("status --identity other.pem").failed(2).contains("no/such.pem"));
    with("completions bash").done();
    let line = with("check --config no.toml").failed(2);
    assert!(line.starts_with("no.toml"), "{line}");
}

#[test]
fn with_json_an_error_is_an_object() {
    let group = raft(1).start();
    for (ran, code, kind) in [
        (quorate("lease list --json --timeout \"soon"), 2, "usage"),
        (group.ask("lease renew db --token 7 --json"), 1, "refused"),
    ] {
        assert_eq!((ran.code, ran.out.as_str()), (Some(code), ""), "{ran:?}");
        let error: Value = serde_json::from_str(&ran.err).expect("one object");
        assert!(
            error["error"] == kind && error["exit_code"] == code && error["message"].is_string()
        );
    }
}

#[test]
fn help_is_also_a_command() {
    assert_eq!(quorate("help").done(), quorate("--help").done());
    assert_eq!(quorate("help lease renew").done(), quorate("lease renew --help").done());
}

#[test]
fn a_history_past_the_limit_is_refused_before_it_is_read() {
    let file = tempfile::NamedTempFile::new().unwrap();
    file.as_file().set_len((1 << 30) + 1).unwrap();
    let line = Ran::of(command("sim check-history").arg(file.path())).failed(2);
    assert!(line.contains("more than 1 GiB"), "{line}");
}
