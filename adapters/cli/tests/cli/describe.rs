//! What a configuration file or a command line means.

use crate::program::{PROGRAM, quorate};
use quorate_kit::processes::Folder;

#[test]
fn a_configuration_file_is_checked_without_starting_the_node() {
    let folder = Folder::new(PROGRAM);
    let text = "[node]\nid = 2\nlisten = \"127.0.0.1:7002\"\ndata = \"data\"\n";
    let check = |text: &str| {
        folder.write("node.toml", text);
        folder.run("check --config node.toml")
    };
    let out = check(text).done();
    assert!(out.starts_with("node 2 of group 1 listens on 127.0.0.1:7002\nit joins "), "{out}");
    assert!(!folder.path("data").exists());
    let line = check(&text.replace("id = 2", "id = 0")).failed(2);
    assert!(line.contains("node.toml:2: "), "{line}");
    assert!(check(&text.replace("127.0.0.1", "0.0.0.0")).failed(2).contains("advertise"));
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
