//! The keys of a file that have no effect on a kind of node. Each function returns lines for the log, `quorate check` and
//! `quorate status`, which say why, and what to do. Such keys are not refused, because a running node must start again with its file.

use super::tolerance::{Tolerance, is_plain};
use super::{File, GroupTable};
use std::path::Path;
use toml::Spanned;

/// For a node with one group that tolerates only crashes.
pub(crate) fn in_plain_group(file: &File, data: &Path) -> Vec<String> {
    let keys = "add `council` and `key` to each [[member]] (`quorate council key` makes the keys)";
    let remove = "remove it, or found a new group with empty data folders";
    let why = match Tolerance::of(file, data) {
        Err(wrong) => return vec![wrong.what],
        Ok(Tolerance::Liars) => {
            let line = "the keys for lying members have no effect: this program starts a node that tolerates only crashes; \
                        it must start a `hybrid::Node`";
            return vec![line.to_owned()];
        }
        Ok(Tolerance::Crashes) => {
            "the file has `tolerates = \"crash\"`; remove `bft_threshold`".to_owned()
        }
        Ok(Tolerance::LacksKeys) if is_plain(data) => format!(
            "the group tolerates only crashes, and its members have no keys; {keys} and found a new group with empty data \
             folders, or remove it"
        ),
        Ok(Tolerance::LacksKeys) => format!(
            "the group tolerates only crashes, because its members have no keys; {keys} before its first start, or remove it"
        ),
        Ok(Tolerance::TooFew) => format!(
            "fewer than four members tolerate only crashes; {remove} and at least four members"
        ),
        Ok(Tolerance::FoundedOtherwise) => {
            format!("the data folder was founded by a group that tolerates only crashes; {remove}")
        }
    };
    let has = |key: fn(&GroupTable) -> bool| group_of(file).is_some_and(key);
    let of_group = [
        ("operator", has(|it| it.operator.is_some())),
        ("request_timeout_ms", has(|it| it.request_timeout_ms.is_some())),
    ];
    let many = "this program starts a node with one group; it must start a `groups::Node`";
    let lines = [
        line([("bft_threshold", has(|it| it.bft_threshold.is_some()))], &why),
        line(of_group.into_iter().chain(for_liars(file)), FOR_LIARS),
        line([("[groups]", file.groups.is_some())], many),
        for_clusters(file),
        for_holders(file),
    ];
    lines.into_iter().flatten().collect()
}

/// For such a node if its settings have no limits of the state.
pub(crate) fn without_limits(file: &File) -> Option<String> {
    let why = "this program starts the node without limits; it must pass both results of `settings::load` to `Builder::raft`, \
               and found a new group with empty data folders";
    line(limits(file), why)
}

/// For such a node if its host opens it without [`Settings`](crate::config::settings::Settings).
pub(crate) fn without_settings(file: &File) -> Option<String> {
    let has_size = group_of(file).is_some_and(|it| it.max_command_bytes.is_some());
    let by_lease = group_of(file).is_some_and(|it| it.read_lease_drift_ppm.is_some());
    let keys = [
        ("[tls]", file.has_tls()),
        ("max_command_bytes", has_size),
        divergence(file),
        ("read_lease_drift_ppm", by_lease),
    ]
    .into_iter()
    .chain(limits(file));
    let why = "this host opens the node without settings; unless it reads such keys itself, it must use `settings::load` and \
               `store::open_with`";
    line(keys, why)
}

/// For a node of any kind that is started for a state that does not merge.
pub(crate) fn without_merging(file: &File) -> Option<String> {
    not_merging(divergence(file).1)
}

/// The same, if it is known whether the file has the key.
pub(crate) fn not_merging(is_given: bool) -> Option<String> {
    let why = "this node takes no changes without a quorum; remove it, or start the node with `Builder::mergeable`";
    line([("max_divergence_duration_ms", is_given)], why)
}

/// For a node with one group.
fn for_clusters(file: &File) -> Option<String> {
    let has_zone =
        (file.node.get_ref().zone.is_some() || lists_zones(file)) && file.groups.is_none();
    line([("zone", has_zone)], "only a node with [groups] places replicas; remove it")
}

fn lists_zones(file: &File) -> bool {
    file.member.iter().any(|it| it.get_ref().zone.is_some())
}

/// For a node of any kind.
fn for_holders(file: &File) -> Option<String> {
    let line = "`[lease]` has no effect on the node: it counts only in a service that passes `config::lease_drift` to its holders; \
                if none does, remove it, and give `quorate lease` the option --clock-drift";
    file.lease.as_ref().map(|_| line.to_owned())
}

/// For a node whose group tolerates lying members.
pub(crate) fn among_liars(file: &File, data: &Path) -> Vec<String> {
    let Some(group) = group_of(file) else { return Vec::new() };
    let members = file.member.iter().filter(|it| !it.get_ref().removed).count();
    let differs = group.replication_factor.as_ref().is_some_and(|it| *it.get_ref() != members);
    let lines = [
        line(
            [("replication_factor", differs)],
            "all members of a group that tolerates lying members vote; remove it",
        ),
        line(
            [("evict_after_ms", group.evict_after_ms.is_some())],
            "only `quorate node remove` removes a member of a group that tolerates lying members; remove it",
        ),
        line(
            limits(file),
            "a group that tolerates lying members has fixed limits; delete the line, or found a group with \
             `tolerates = \"crash\"`",
        ),
        line(
            [("needs_all_founders", file.node.get_ref().needs_all_founders)],
            "a group that tolerates lying members knows its founders by their keys; remove it",
        ),
        is_plain(data).then(|| {
            "the data folder also has the data of a group that tolerates only crashes, which this node does not use; to go on \
             with them, write `tolerates = \"crash\"`"
                .to_owned()
        }),
        for_clusters(file),
        for_holders(file),
    ];
    lines.into_iter().flatten().collect()
}

/// For a node with many groups.
pub(crate) fn in_many_groups(file: &File) -> Vec<String> {
    let has = |key: fn(&GroupTable) -> bool| group_of(file).is_some_and(key);
    let of_liars = [
        ("bft_threshold", has(|it| it.bft_threshold.is_some())),
        ("operator", has(|it| it.operator.is_some())),
        ("request_timeout_ms", has(|it| it.request_timeout_ms.is_some())),
    ];
    let lines = [
        line(of_liars.into_iter().chain(for_liars(file)), FOR_LIARS),
        line(limits(file), OF_SINGLE_GROUPS),
        line(
            [("zone", lists_zones(file))],
            "in a cluster that tolerates only crashes, each node names its own; move it to [node]",
        ),
        for_holders(file),
    ];
    lines.into_iter().flatten().collect()
}

/// For a node with many groups whose members may lie.
pub(crate) fn in_hybrid_cluster(file: &File) -> Vec<String> {
    let evicts = group_of(file).is_some_and(|it| it.evict_after_ms.is_some());
    let lines = [
        line(
            [("evict_after_ms", evicts)],
            "nodes may lie, so only the operator removes one, with `quorate node remove`; remove it",
        ),
        line(
            [("zone", file.node.get_ref().zone.is_some())],
            "a node may lie, so the operator's file names its zone; move it to its [[member]]",
        ),
        line(limits(file), OF_SINGLE_GROUPS),
        for_holders(file),
    ];
    lines.into_iter().flatten().collect()
}

const OF_SINGLE_GROUPS: &str = "only a node with a single group uses such keys; remove them";

const FOR_LIARS: &str =
    "only a group with `tolerates = \"byzantine\"` uses such keys; remove them from this file";

fn group_of(file: &File) -> Option<&GroupTable> {
    file.consensus_group.as_ref().map(Spanned::get_ref)
}

fn limits(file: &File) -> [(&'static str, bool); 2] {
    let has = |key: fn(&GroupTable) -> bool| group_of(file).is_some_and(key);
    [("sessions", has(|it| it.sessions.is_some())), ("leases", has(|it| it.leases.is_some()))]
}

fn divergence(file: &File) -> (&'static str, bool) {
    let is_given = group_of(file).is_some_and(|it| it.max_divergence_duration_ms.is_some());
    ("max_divergence_duration_ms", is_given)
}

/// The keys outside of `[consensus_group]` that only a group with lying members uses, and whether the file has each.
fn for_liars(file: &File) -> [(&'static str, bool); 5] {
    let members = || file.member.iter().map(Spanned::get_ref);
    [
        ("[[client]]", !file.client.is_empty()),
        ("council", members().any(|it| it.council.is_some())),
        ("council_listen", file.node.get_ref().council_listen.is_some()),
        ("key", members().any(|it| it.key.is_some())),
        ("removed", members().any(|it| it.removed)),
    ]
}

/// The line about those of the keys that the file has, if it has any.
fn line(keys: impl IntoIterator<Item = (&'static str, bool)>, why: &str) -> Option<String> {
    let given: Vec<_> =
        keys.into_iter().filter(|it| it.1).map(|it| format!("`{}`", it.0)).collect();
    Some(match given.split_last()? {
        (only, []) => format!("{only} has no effect: {why}"),
        (last, others) => format!("{} and {last} have no effect: {why}", others.join(", ")),
    })
}
