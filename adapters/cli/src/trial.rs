//! `quorate serve` without a file: a group of one, for trying things.

use crate::log;
use crate::verdict::Failure;
use std::fs;
use std::path::{Path, PathBuf};

/// Where the node listens, and where clients look if they are told nothing else.
pub(crate) const NODE: &str = "127.0.0.1:7001";
/// Where it answers HTTP.
pub(crate) const HTTP: &str = "127.0.0.1:8001";
/// The folder with its file and its data.
const FOLDER: &str = "quorate-trial";

/// The node's configuration file. The first call in a folder writes it.
pub(crate) fn file() -> Result<PathBuf, Failure> {
    let file = Path::new(FOLDER).join("node.toml");
    if !file.exists() {
        let text = format!(
            "[node]\nid = 1\nlisten = \"{NODE}\"\ndata = \"data\"\n\n[[member]]\nid = 1\naddress = \"{NODE}\"\n"
        );
        let draft = file.with_extension("new");
        let written = fs::create_dir_all(FOLDER).and_then(|()| fs::write(&draft, text));
        written.and_then(|()| fs::rename(&draft, &file)).map_err(|error| {
            let file = file.display();
            Failure::Usage(format!(
                "cannot write {file}: {error}; start in a folder of your own, or give --config FILE"
            ))
        })?;
    }
    log::info(format!(
        "without --config, this is a group of one for trying things, with its files in ./{FOLDER}; `quorate init` writes those of a \
         group that survives a failure"
    ));
    Ok(file)
}
