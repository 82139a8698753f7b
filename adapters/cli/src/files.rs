//! The files and folders that several commands read, and the words for what is wrong with them.

use crate::verdict::Failure;
use quorate_host::config::hybrid_cluster::Config;
use quorate_host::signing::Keys;
use std::fmt::Display;
use std::path::Path;

/// Reads a file. `None` if it is that of another kind of node.
pub(crate) fn hybrid_cluster(file: &Path) -> Result<Option<Config>, Failure> {
    if quorate_host::config::is_of_council(file) {
        return Ok(None);
    }
    Config::load(file).map_err(|error| Failure::Usage(error.to_string()))
}

/// Reads a private key file.
pub(crate) fn keys_in(file: &Path) -> Result<Keys, Failure> {
    let refused = |error: &dyn Display| Failure::Refused(format!("{}: {error}", file.display()));
    if !file.is_file() {
        return Err(refused(&"there is no such file; make it with `quorate council key`"));
    }
    Keys::load(file).map_err(|error| refused(&error))
}

/// The text of an error about the data in a folder. It begins with the folder, unless it names it already.
pub(crate) fn in_folder(error: &dyn Display, data: &Path) -> String {
    let (line, data) = (error.to_string(), data.display().to_string());
    let is_named = line.starts_with(&format!("{data} ")) || line.contains(&format!("{data}/"));
    if is_named { line } else { format!("{data}: {line}") }
}
