//! Reads the public keys of a group's members from any file that lists them.

use super::council::ConfigError;
use super::{read_file, refused, values, wrong};
use crate::signing::evidence::member_keys::MemberKeys;
use crate::signing::{PublicKey, Roll};
use crate::text::tidy;
use quorate::id::{GroupId, Slot};
use serde::Deserialize;
use std::path::Path;
use toml::Spanned;

/// The part of a configuration file that matters here. Everything else in it is ignored.
#[derive(Deserialize)]
struct File {
    group: Option<GroupTable>,
    groups: Option<serde::de::IgnoredAny>,
    consensus_group: Option<GroupTable>,
    #[serde(default)]
    member: Vec<Spanned<MemberTable>>,
}

#[derive(Deserialize)]
struct GroupTable {
    #[serde(default, deserialize_with = "values::optional")]
    id: Option<Spanned<u64>>,
}

#[derive(Deserialize)]
struct MemberTable {
    /// The place of a council's member.
    #[serde(default, deserialize_with = "values::optional")]
    slot: Option<Spanned<u8>>,
    /// The number of a node. Its place follows from the order of all ids.
    #[serde(default, deserialize_with = "values::optional")]
    id: Option<Spanned<u64>>,
    key: Option<String>,
    /// Whether the member has left. Then it needs no key, and its table keeps the places of the others.
    #[serde(default)]
    removed: bool,
}

pub(crate) fn read(text: &str) -> Result<MemberKeys, crate::config::Wrong> {
    let file: File = toml::from_str(text).map_err(|error| refused(text, &error))?;
    let mut ids: Vec<u64> = file
        .member
        .iter()
        .filter_map(|it| it.get_ref().id.as_ref())
        .map(|it| *it.get_ref())
        .collect();
    ids.sort_unstable();
    let mut members = Vec::new();
    for table in &file.member {
        let MemberTable { slot, id, key, removed } = table.get_ref();
        if *removed && key.is_none() {
            continue;
        }
        let place = id.as_ref().and_then(|id| ids.iter().position(|it| it == id.get_ref()));
        let slot =
            slot.as_ref().map(|it| *it.get_ref()).or(place.and_then(|it| it.try_into().ok()));
        let key = key.as_ref().and_then(|it| it.parse::<PublicKey>().ok());
        let Some((slot, key)) = slot.zip(key) else {
            return Err(wrong(
                table,
                "this member has no `slot` or `id`, or no public `key`; add it",
            ));
        };
        members.push((Slot::new(slot), key));
    }
    if members.is_empty() {
        let what =
            "the file lists no members; give one with a [[member]] for each, and its public key";
        return Err(crate::config::Wrong::at_start(what));
    }
    let roll = Roll::new(&members).map_err(|error| {
        crate::config::Wrong::at_start(&format!("{error}; compare the keys of the members"))
    })?;
    let id = file.group.or(file.consensus_group).and_then(|it| it.id);
    let group = GroupId::new(id.map_or(1, Spanned::into_inner));
    Ok(MemberKeys { group, roll, nodes: ids, is_cluster: file.groups.is_some() })
}

impl MemberKeys {
    /// Reads the keys from a member's configuration file, or from its part that all members have in common.
    ///
    /// # Errors
    /// [`ConfigError`], if the file lists no members with their keys.
    pub fn load(path: &Path) -> Result<Self, ConfigError> {
        let (_, text) = read_file(path).map_err(|error| ConfigError(error.to_string()))?;
        Self::parse(&text).map_err(|error| ConfigError(format!("{}: {error}", path.display())))
    }

    /// Reads the keys from the text of such a file.
    ///
    /// # Errors
    /// As [`load`](Self::load).
    pub fn parse(text: &str) -> Result<Self, ConfigError> {
        let text = tidy(text);
        read(&text).map_err(|wrong| {
            let error = wrong.located("", &text);
            ConfigError(format!("line {}: {}", error.line.unwrap_or(1), error.what))
        })
    }
}
