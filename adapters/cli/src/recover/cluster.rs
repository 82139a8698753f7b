//! `quorate backup`, `quorate restore` and `quorate recover` for a node with many groups.

use super::{ONE, finish, read_backup, state, written};
use crate::arguments::Group;
use crate::groups;
use crate::output::{Waiting, plain, show};
use crate::verdict::{Failure, Verdict};
use quorate::id::{GroupId, NodeId};
use quorate_host::clock::Clock;
use quorate_host::config::{self, cluster::Config};
use quorate_host::disk::folder::StateLimits;
use quorate_host::group::cluster::directory::DIRECTORY;
use quorate_host::start::anew::{Remains, is_later};
use quorate_std::Client;
use quorate_std::ask::Asker;
use std::fs;
use std::path::{Path, PathBuf};

/// The file of the node, and both readings of it.
type Node<'a> = (&'a Path, &'a config::Config, &'a Config);

/// The most missing groups that are named.
const NAMED: usize = 20;

pub(super) fn load(file: &Path) -> Result<Option<Config>, Failure> {
    Config::load(file).map_err(|error| Failure::Usage(error.to_string()))
}

/// Saves each group of a running cluster in a folder. A group that does not answer does not keep the others from being saved.
pub(super) fn backup(folder: &Path, cluster: &Group) -> Verdict {
    let (asker, Group { nodes, timeout, .. }) = (cluster.asker(), cluster);
    let mut directory =
        Client::new(nodes, DIRECTORY, *timeout)?.with_identity(asker.identity().cloned());
    let groups =
        groups::all(&mut directory)?.into_iter().flat_map(|it| it.0.number()..=it.1.number());
    // The nodes that were named may have no replica of a group.
    let members = asker.members(nodes, DIRECTORY, *timeout)?.into_iter().map(|it| it.address);
    let mut nodes = nodes.clone();
    nodes.extend(Vec::from_iter(members.filter(|it| !nodes.contains(it))));
    nodes.sort_by_cached_key(|it| !asker.accepts(it, ONE));
    let failed = |error| Failure::Refused(format!("cannot write to {}: {error}", folder.display()));
    fs::create_dir_all(folder).map_err(failed)?;
    let (mut saved, mut missing, waiting) = (0, Vec::new(), Waiting::show("fetching the states"));
    for group in groups {
        match asker.backup(&nodes, GroupId::new(group), *timeout) {
            Ok(backup) => {
                backup.save(&file_of(folder, group)).map(|()| saved += 1).map_err(failed)?
            }
            Err(failure) => missing.push((group, failure)),
        }
    }
    drop(waiting);
    show(&format!("backups written to {}: {saved}", folder.display()))?;
    let Some((first, why)) = missing.first() else { return Ok(()) };
    let named = Vec::from_iter(missing.iter().take(NAMED).map(|it| it.0.to_string())).join(", ");
    Err(Failure::Refused(format!(
        "{} groups were not saved, beginning with {named}; group {first}: {why}",
        missing.len()
    )))
}

fn file_of(folder: &Path, group: u64) -> PathBuf {
    folder.join(format!("group-{group}.backup"))
}

/// Begins a new cluster from one backup, or from a folder of them.
pub(super) fn restore(from: &Path, node: Node<'_>, asker: &Asker) -> Verdict {
    refuse_beside(node.2, &[], asker)?;
    finish(node.1, "move the content of its data folder away first")?;
    let failed = |error| Failure::Usage(format!("cannot read {}: {error}", from.display()));
    let mut files = vec![from.to_owned()];
    if from.is_dir() {
        files = fs::read_dir(from)
            .and_then(|all| all.map(|it| Ok(it?.path())).collect())
            .map_err(failed)?;
        files.retain(|it| it.extension().is_some_and(|it| it.eq_ignore_ascii_case("backup")));
    }
    if files.is_empty() {
        return Err(Failure::Usage(format!(
            "{} has no file named *.backup; give a folder with backups",
            from.display()
        )));
    }
    let mut remains = Remains::default();
    files.iter().try_for_each(|it| read_backup(it).map(|it| remains.add(it)))?;
    describe(&remains)?;
    begin(remains, node)
}

/// Begins a new cluster with what a node still has, or only shows or saves that.
pub(super) fn recover(
    node: Node<'_>,
    asker: &Asker,
    is_trial: bool,
    into: Option<&Path>,
) -> Verdict {
    let begins = !is_trial && into.is_none();
    if begins {
        finish(node.1, "run this command again to begin another cluster")?;
    }
    let remains =
        Remains::of_node(node.2, || state(StateLimits::default()), Clock::default().now())?;
    if begins {
        refuse_beside(node.2, remains.others(), asker)?;
    }
    describe(&remains)?;
    let missing = Vec::from_iter(remains.missing().map(|it| it.to_string()));
    if !missing.is_empty() {
        let (count, named) = (missing.len(), missing[..missing.len().min(NAMED)].join(", "));
        let line = format!("the node has nothing of {count} groups, beginning with {named}");
        if begins {
            return Err(Failure::Refused(format!(
                "{line}; run `quorate recover --into FOLDER` on each node that is left, add backups of the other groups, and give that \
                 folder to `quorate restore`"
            )));
        }
        show(&line)?;
    }
    match into {
        Some(folder) => save(&remains, folder),
        None if is_trial => show(
            "nothing was changed; if several nodes are left, collect the latest state of each group with --into",
        ),
        None => begin(remains, node),
    }
}

fn describe(remains: &Remains) -> Verdict {
    remains
        .backups()
        .try_for_each(|it| show(&format!("group {} up to {}", it.group, written(it.last, it.at))))
}

fn save(remains: &Remains, folder: &Path) -> Verdict {
    let failed = |error| Failure::Refused(format!("cannot write to {}: {error}", folder.display()));
    fs::create_dir_all(folder).map_err(failed)?;
    let mut count = 0;
    for backup in remains.backups() {
        let file = file_of(folder, backup.group);
        if !file.exists() || is_later(backup, &read_backup(&file)?) {
            backup.save(&file).map_err(failed)?;
            count += 1;
        }
    }
    show(&format!("backups written to {}: {count}; the data folder is unchanged", folder.display()))
}

/// Refuses to begin a new cluster while another node runs.
fn refuse_beside(config: &Config, known: &[(NodeId, String)], asker: &Asker) -> Verdict {
    let listed = config.nodes.iter().map(|it| (it.node, &it.address));
    let mut others = listed
        .chain(known.iter().map(|it| (it.0, &it.1)))
        .filter(|it| it.0.number() != config.node.id);
    others.find(|it| asker.accepts(it.1, ONE)).map_or(Ok(()), |(node, address)| {
        Err(Failure::Refused(format!(
            "node {node} at {} still runs; if its cluster works, use `quorate group replace`, and nothing is lost; otherwise stop all \
             nodes first",
            plain(address)
        )))
    })
}

fn begin(remains: Remains, (file, _, config): Node<'_>) -> Verdict {
    let begun =
        remains.begin_cluster(config, || state(StateLimits::default()), Clock::default().now())?;
    let (node, address) =
        (config.node.id, config.node.advertise.as_ref().unwrap_or(&config.node.listen));
    show(
        "lost: everything that the groups acknowledged after these entries; a holder may still use a lease from that time until it \
          runs out, with a lower fencing token than each new one, if this machine's clock is right",
    )?;
    show(&format!(
        "node {node} is the only node of the new cluster {:016x}, which refuses all former nodes",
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
