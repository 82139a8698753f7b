//! Tells the file of a member of a [council](crate::config::council) from those of all other kinds of node.

use super::{Config, Error, load_with, parse_with, read_file};
use serde::Deserialize;
use serde::de::IgnoredAny;
use std::path::Path;

/// What a command for other nodes says about such a file.
pub(super) const OF_COUNCIL: &str = "[node] has `slot`, so this is the file of a member of a Byzantine group; \
    start it with `quorate council serve`, or write `id` for any other node";

#[derive(Deserialize)]
struct File {
    node: Node,
}

#[derive(Deserialize)]
struct Node {
    id: Option<IgnoredAny>,
    slot: Option<IgnoredAny>,
}

pub(super) fn names_a_slot(text: &str) -> bool {
    toml::from_str(text).is_ok_and(|File { node }| node.slot.is_some() && node.id.is_none())
}

/// What an operator needs of a node's file, who may not read the node's certificate: the addresses, and whether it has `[groups]`.
///
/// # Errors
/// As [`Config::load`].
pub fn outline(path: &Path) -> Result<(Config, bool), Error> {
    load_with(path, |file, text, folder| {
        parse_with(file, text, folder, |config, tables, _| Ok((config, tables.groups.is_some())))
    })
}

/// Whether a file is meant for a member of a [council](crate::config::council): its `[node]` has `slot` instead of `id`.
#[must_use]
pub fn is_of_council(path: &Path) -> bool {
    read_file(path).is_ok_and(|(_, text)| names_a_slot(&text))
}
