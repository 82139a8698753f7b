//! What a configuration file or a command line means.

use crate::program::quorate;
use std::fs;

#[test]
fn a_configuration_file_is_checked_without_starting_the_node() {
    let folder = tempfile::tempdir().expect("a temporary folder");
    let file = folder.path().join("node.toml");
    let text = "[node]\nid = 2\nlisten = \"127.0.0.1:7002\"\ndata = \"data\"\n";
    fs::write(&file, text).expect("room for a file");
    let check = format!("check --config {}", file.display());
    let out = quorate(&check).done();
    assert!(out.starts_with("node 2 of group 1 listens on 127.0.0.1:7002\nit joins "), "{out}");
    assert!(!folder.path().join("data").exists());
    fs::write(&file, text.replace("id = 2", "id = 0")).expect("room for a file");
    let line = quorate(&check).failed(2);
    assert!(line.contains("node.toml:2: "), "{line}");
    fs::write(&file, text.replace("127.0.0.1", "0.0.0.0")).expect("room for a file");
    assert!(quorate(&check).failed(2).contains("advertise"));
}

#[test]
fn completions_and_manual_pages_know_the_commands() {
    for shell in ["bash", "fish", "zsh"] {
        let script = quorate(&format!("completions {shell}")).done();
        assert!(script.contains("quorate") && script.contains("torture"), "{shell}");
    }
    let page = quorate("man lease acquire").done();
    assert!(page.contains(".TH") && page.contains("fencing token"), "{page}");
    assert!(quorate("man").done().contains("recover"));
    let line = quorate("man lease aquire").failed(2);
    assert!(line.contains("aquire"), "{line}");
}
