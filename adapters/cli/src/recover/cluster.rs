//! `quorate backup`, `quorate restore` and `quorate recover` for a node with many groups.

use super::{finish, read_backup, show_tokens, state, written};
use crate::arguments::{Group, Recovery};
use crate::output::{Waiting, plain, show, tell};
use crate::verdict::{Failure, Verdict};
use quorate::id::NodeId;
use quorate_host::__private::named;
use quorate_host::__private::recovery::{self, Saver};
use quorate_host::clock::Clock;
use quorate_host::config::{self, cluster::Config};
use quorate_host::disk::folder::StateLimits;
use quorate_host::start::anew::Remains;
use quorate_std::ask::Asker;
use std::path::Path;

/// The file of the node, and both readings of it.
type Node<'a> = (&'a Path, &'a config::Config, &'a Config);

const OR_EMPTY: &str = "or let them begin empty with --accept-missing";

pub(super) fn load(file: &Path) -> Result<Option<Config>, Failure> {
    if crate::files::hybrid_cluster(file)?.is_some() {
        return Ok(None);
    }
    Config::load(file).map_err(|error| Failure::Usage(error.to_string()))
}

/// Saves each group of a running cluster in a folder. A group that does not answer does not keep the others from being saved.
pub(super) fn backup(into: &Path, cluster: &Group) -> Verdict {
    let saver = Saver { network: &cluster.asker(), within: cluster.timeout, has_databases: false };
    let waiting = Waiting::show("fetching the states");
    let saved = saver.cluster(&cluster.nodes, into)?;
    drop(waiting);
    saved.warning.into_iter().for_each(tell);
    show(&format!("backups written to {}: {}", into.display(), saved.count))?;
    Ok(saved.whole()?)
}

/// Begins a new cluster from one backup, or from a folder of them.
pub(super) fn restore(
    from: &Path,
    node: Node<'_>,
    asker: &Asker,
    accept_missing: bool,
    floor: Option<u64>,
) -> Verdict {
    refuse_beside(node.2, &[], asker)?;
    finish(node.1, "move the content of its data folder away first")?;
    let remains = if from.is_dir() {
        let mut notes = Vec::new();
        let remains = recovery::read(from, &mut notes)?;
        notes.iter().try_for_each(|it| show(it))?;
        remains
    } else {
        let mut remains = Remains::default();
        remains.add(read_backup(from)?);
        remains
    };
    describe(&remains)?;
    refuse_missing(from, named(remains.missing()), accept_missing)?;
    begin(remains, node, floor)
}

pub(super) fn refuse_missing(from: &Path, missing: Option<String>, is_accepted: bool) -> Verdict {
    missing.filter(|_| !is_accepted).map_or(Ok(()), |missing| {
        Err(Failure::Refused(format!(
            "{} has no backup of {missing}; add these backups, {OR_EMPTY}",
            from.display()
        )))
    })
}

/// Begins a new cluster with what a node still has, or only shows or saves that.
pub(super) fn recover(
    node: Node<'_>,
    asker: &Asker,
    Recovery { dry_run, into, accept_missing, floor }: &Recovery,
) -> Verdict {
    let begins = !dry_run && into.is_none();
    if begins {
        finish(node.1, "run this command again to begin another cluster")?;
    }
    let remains =
        Remains::of_node(node.2, || state(StateLimits::default()), Clock::default().now())?;
    if begins {
        refuse_beside(node.2, remains.others(), asker)?;
    }
    describe(&remains)?;
    match named(remains.missing()) {
        Some(missing) if begins && !accept_missing => {
            return Err(Failure::Refused(format!(
                "the node has nothing of {missing}; run `quorate recover --into DIR` on each node that is left, and give that folder to \
                 `quorate restore`, {OR_EMPTY}"
            )));
        }
        Some(missing) if !begins => show(&format!("the node has nothing of {missing}"))?,
        _ => {}
    }
    match into {
        Some(into) => {
            let count = recovery::collect(into, &remains)?;
            show(&format!(
                "backups written to {}: {count}; the data folder is unchanged",
                into.display()
            ))
        }
        None if *dry_run => show(
            "nothing was changed; if several nodes are left, collect the latest state of each group with --into",
        ),
        None => begin(remains, node, floor.tokens_above),
    }
}

fn describe(remains: &Remains) -> Verdict {
    remains
        .backups()
        .try_for_each(|it| show(&format!("group {} up to {}", it.group, written(it.last, it.at))))
}

/// Refuses to begin a new cluster while another node runs.
fn refuse_beside(config: &Config, known: &[(NodeId, String)], asker: &Asker) -> Verdict {
    recovery::running_in_cluster(asker, config, known).map_or(Ok(()), |(node, address)| {
        Err(Failure::Refused(format!(
            "node {node} at {} still runs; if its cluster works, use `quorate group replace`, and nothing is lost; otherwise stop all \
             nodes first",
            plain(address)
        )))
    })
}

fn begin(remains: Remains, (file, _, config): Node<'_>, floor: Option<u64>) -> Verdict {
    let (factor, empty) = (remains.replication_factor(config), named(remains.missing()));
    let begun = remains.tokens_above(floor).begin_cluster(
        config,
        || state(StateLimits::default()),
        Clock::default().now(),
    )?;
    let (node, address) = (config.node.id, config.address());
    empty.map_or(Ok(()), |it| show(&format!("empty: {it}")))?;
    show(
        "lost: everything that the groups acknowledged after these entries; a holder may still use a lease from that time until it \
          runs out, with a lower fencing token than each new one",
    )?;
    show_tokens(floor)?;
    show(&format!(
        "node {node} is the only node of the new cluster {:016x}, which refuses all former nodes; its replication factor is {factor}",
        begun.identity
    ))?;
    if let Some(former) = &begun.former {
        show(&format!("the former data is in {}; remove it when all is well", former.display()))?;
    }
    show(&format!("start it: quorate serve --config {}", file.display()))?;
    show(&format!(
        "changes that another node has taken without a quorum are only in its data folder; before you empty that: quorate data merge \
         --config FILE --nodes {address}"
    ))?;
    show(&format!(
        "restore or recover no other node, and start none with its former data: two clusters grant the same leases. Start the others \
         with empty data folders: quorate serve --config FILE --join {address}"
    ))
}
