//! Adds to the examples of the manual what only their tests need. Markdown would show rustdoc's hidden lines to the reader.

use std::path::Path;
use std::{env, fs};

/// The beginning of a line of a page, and the code that follows that line in the test.
type Addition = (&'static str, &'static str);

const SHOP: Addition = ("use shop::", "use quorate_docs::shop;");

const APPLICATION: &[Addition] = &[
    SHOP,
    (
        "let (addresses, data) =",
        "let folder = tempfile::tempdir()?;
         let (addresses, data) = (quorate_docs::free_addresses(3)?, folder.path());",
    ),
    ("let is_founding =", "let is_founding = true;"),
    ("let (stock, visits) =", "assert_eq!((stock, visits), (9, 1));"),
];

const LEASES: &[Addition] = &[
    (
        "use std::time::Duration;",
        r#"async fn work(_token: quorate::lease::Token) {}
           #[tokio::main(flavor = "current_thread")]
           async fn main() -> Result<(), Box<dyn std::error::Error>> {
           let folder = tempfile::tempdir()?;
           let file = quorate_docs::single_node(folder.path())?;"#,
    ),
    ("node.shutdown()", "Ok(()) }"),
];

const FURTHER_EXAMPLES: &[Addition] = &[
    SHOP,
    (
        "let (address, data) =",
        "let folder = tempfile::tempdir()?;
         let (address, data) = (quorate_docs::free_addresses(1)?.remove(0), folder.path());",
    ),
    ("node.wait()", "Ok::<(), Box<dyn std::error::Error>>(())"),
];

const PAGES: [(&str, &[Addition]); 5] = [
    ("application.md", APPLICATION),
    ("in-a-service.md", &[SHOP]),
    ("leases.md", LEASES),
    ("simulator.md", &[SHOP]),
    ("../tests/rehearsals/library.md", FURTHER_EXAMPLES),
];

fn main() -> Result<(), Box<dyn std::error::Error>> {
    let out = env::var("OUT_DIR")?;
    for (page, additions) in PAGES {
        println!("cargo::rerun-if-changed={page}");
        let mut lines = Vec::from_iter(fs::read_to_string(page)?.lines().map(str::to_owned));
        for (start, code) in additions {
            let mut is_found = false;
            for line in lines.iter_mut().filter(|it| it.trim_start().starts_with(start)) {
                line.extend(code.lines().flat_map(|it| ["\n# ", it.trim_start()]));
                is_found = true;
            }
            if !is_found {
                return Err(format!("no line of {page} begins with `{start}`").into());
            }
        }
        let name = Path::new(page).file_name().ok_or("a page has no name")?;
        fs::write(Path::new(&out).join(name), lines.join("\n"))?;
    }
    Ok(())
}
