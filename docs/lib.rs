//! The manual, as documentation tests: `cargo test -p quorate-docs` compiles and runs every Rust example.
//! `tests/pages.sh` runs the shell examples, and `tests/install.sh tutorial` the tutorial.
//! `build.rs` adds the lines that only the tests need.

use std::net::TcpListener;
use std::path::{Path, PathBuf};

#[doc = include_str!("../README.md")]
pub mod readme {}
#[doc = include_str!(concat!(env!("OUT_DIR"), "/application.md"))]
pub mod application {}
#[doc = include_str!(concat!(env!("OUT_DIR"), "/in-a-service.md"))]
pub mod in_a_service {}
#[doc = include_str!(concat!(env!("OUT_DIR"), "/leases.md"))]
pub mod leases {}
#[doc = include_str!(concat!(env!("OUT_DIR"), "/simulator.md"))]
pub mod simulator {}
#[doc = include_str!("member.md")]
pub mod member {}
#[doc = include_str!("boards.md")]
pub mod boards {}
#[doc = include_str!(concat!(env!("OUT_DIR"), "/library.md"))]
pub mod further_examples {}

#[allow(missing_docs, reason = "the page describes it")]
pub mod shop;

/// Addresses at free ports of this machine.
///
/// # Errors
/// The operating system gives no port.
pub fn free_addresses(count: usize) -> std::io::Result<Vec<String>> {
    let sockets = Vec::from_iter((0..count).map(|_| TcpListener::bind("127.0.0.1:0")));
    sockets.into_iter().map(|it| Ok(it?.local_addr()?.to_string())).collect()
}

/// Writes the configuration file of a group of one node, at a free port of this machine.
///
/// # Errors
/// The operating system gives no port, or the file cannot be written.
pub fn single_node(folder: &Path) -> std::io::Result<PathBuf> {
    let address = TcpListener::bind("127.0.0.1:0")?.local_addr()?;
    let file = folder.join("node.toml");
    let text = format!(
        "[node]\nid = 1\nlisten = \"{address}\"\ndata = \"data\"\n[[member]]\nid = 1\naddress = \"{address}\"\n"
    );
    std::fs::write(&file, text)?;
    Ok(file)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    #[test]
    fn the_page_shows_all_that_the_second_release_declares() {
        let code = include_str!("../adapters/tokio/examples/upgrade/second.rs");
        let declared = code.split_once("needs:\n").unwrap().1.strip_suffix("}\n").unwrap();
        assert!(
            include_str!("second-release.md").contains(declared) && declared.lines().count() <= 15
        );
    }

    #[test]
    fn the_guarantees_have_a_row_for_each_exception_of_the_simulator() {
        let source = include_str!("../src/member/sandbox/conditions/exception.rs");
        let names = Vec::from_iter(source.split("Self::").skip(1).map(|it| it.split(' ').next()));
        assert!(!names.is_empty());
        for name in names.into_iter().flatten() {
            assert!(include_str!("guarantees.md").contains(&format!("\n| `{name}` |")), "{name}");
        }
    }

    #[test]
    fn the_page_on_monitoring_lists_exactly_the_packaged_alerts() {
        let rules = include_str!("../packaging/alerts.yml").lines();
        let packaged =
            BTreeSet::from_iter(rules.filter_map(|it| it.split("alert: Quorate").nth(1)));
        let rows = include_str!("monitoring.md").lines();
        let listed = rows.filter_map(|it| it.strip_prefix("| `Quorate")?.split('`').next());
        assert!(!packaged.is_empty());
        assert_eq!(BTreeSet::from_iter(listed), packaged);
    }

    #[test]
    fn the_page_shows_the_state_machine_that_its_examples_use() {
        let page = include_str!("application.md");
        assert!(
            page.contains(&format!("<!-- shop.rs -->\n```rust\n{}```\n", include_str!("shop.rs")))
        );
    }
}
