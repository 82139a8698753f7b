//! `quorate data merge`: gives a group the changes that a stopped node has taken without a quorum.

use crate::arguments::Group;
use crate::log;
use crate::output::show;
use crate::verdict::{Failure, Verdict};
use quorate::data::Response;
use quorate::id::GroupId;
use quorate::lease::Table;
use quorate_host::config::{Config, cluster, hybrid, settings};
use quorate_host::logging::tell;
use quorate_host::service::Service;
use quorate_host::service::data::Beside;
use quorate_host::service::either::Extended;
use quorate_host::service::lease;
use quorate_host::start::unmerged::{in_cluster, in_hybrid_cluster};
use quorate_host::storage::unmerged::{Changes, Unmerged};
use quorate_host::tls::Identity;
use quorate_std::client::{Client, ask::Asker};
use std::path::Path;
use std::time::Duration;

type State = Beside<Table>;

/// How long a node that has left waits for each answer of its former group.
const PATIENCE: Duration = Duration::from_secs(5);

/// Merges the changes of the node with this configuration file.
pub(crate) fn run(file: &Path, group: &Group) -> Verdict {
    let usage = |error: &dyn std::fmt::Display| Failure::Usage(error.to_string());
    let (config, settings) = settings::load(file).map_err(|error| usage(&error))?;
    let group = &Group { identity: group.identity.clone().or(settings.identity), ..group.clone() };
    let among_liars = Beside::new(lease::custody([]).map_err(|error| usage(&error))?);
    if let Some(config) = crate::files::hybrid_cluster(file)? {
        let all = in_hybrid_cluster(&config, &among_liars)?;
        return merge_all((file, &config.directory.node), &all, group, &among_liars, true);
    }
    if !is_of_cluster(file) && config.group.id != group.number {
        let own = config.group.id;
        return Err(Failure::Usage(format!(
            "the node's changes belong to group {own}; add --group {own}"
        )));
    }
    if let Some(config) = hybrid::Config::load(file).map_err(|error| usage(&error))? {
        let all = Vec::from_iter(Unmerged::open(&config.node)?);
        return merge_all((file, &config.node), &all, group, &among_liars, true);
    }
    merge_all((file, &config), &open(file, &config)?, group, &Beside::new(lease::table()), false)
}

fn merge_all<S: Service + Clone>(
    (file, config): (&Path, &Config),
    all: &[Unmerged<Beside<S>>],
    group: &Group,
    empty: &Beside<S>,
    is_hybrid: bool,
) -> Verdict {
    if all.is_empty() {
        return show(&format!(
            "{} has no changes that wait to be merged",
            config.node.data.display()
        ));
    }
    // One group that has no quorum, or was removed, must not keep the changes of the others.
    let merge_one = |it: &Unmerged<_>| {
        let merged =
            merge(it, &Group { number: it.group(), ..group.clone() }, empty.clone(), is_hybrid);
        show(&(name(file, it) + &words(merged?)))
    };
    let mut failures = Vec::from_iter(all.iter().filter_map(|it| merge_one(it).err()));
    let last = failures.pop();
    failures.iter().for_each(|it| tell(format_args!("{it}")));
    last.map_or(Ok(()), Err)
}

/// The same for a node that has just left its group or its cluster. The log says how that ends.
pub(crate) fn after_leaving(file: &Path, identity: Option<&Identity>) {
    let failed = |why: Failure| {
        tell(format_args!(
            "the node's changes were not merged: {why}; try again with `quorate data merge --config {} --nodes A,B,C`",
            file.display()
        ));
    };
    let config = Config::load(file).map_err(|it| Failure::Usage(it.to_string()));
    for it in config.and_then(|it| open(file, &it)).map_err(failed).unwrap_or_default() {
        let (nodes, number) = (it.members(), it.group());
        match merge(
            &it,
            &Group { nodes, number, timeout: PATIENCE, identity: identity.cloned() },
            Beside::new(lease::table()),
            false,
        ) {
            Ok(changes) => log::info(name(file, &it) + &words(changes)),
            Err(why) => failed(why),
        }
    }
}

fn is_of_cluster(file: &Path) -> bool {
    matches!(crate::files::hybrid_cluster(file), Ok(Some(_)))
        || cluster::Config::load(file).is_ok_and(|it| it.is_some())
}

/// The changes of each group that has some.
fn open(file: &Path, config: &Config) -> Result<Vec<Unmerged<State>>, Failure> {
    Ok(match is_of_cluster(file) {
        true => in_cluster(config, &Beside::new(lease::table()))?,
        false => Vec::from_iter(Unmerged::open(config)?),
    })
}

/// What a line about these changes begins with.
fn name<S: Service + Clone>(file: &Path, changes: &Unmerged<Beside<S>>) -> String {
    if is_of_cluster(file) { format!("group {}: ", changes.group()) } else { String::new() }
}

fn words(merged: Option<Changes>) -> String {
    merged.map_or_else(
        || "the group has all changes of the node already".to_owned(),
        |changes| format!("the group has merged the node's changes ({changes})"),
    )
}

/// Returns what the group lacked. It has all of it then.
fn merge<S: Service + Clone>(
    unmerged: &Unmerged<Beside<S>>,
    group: &Group,
    empty: Beside<S>,
    is_hybrid: bool,
) -> Result<Option<Changes>, Failure> {
    let number = GroupId::new(group.number);
    // A liar can forge or lose mergeable changes anyway, so one node's word about them is enough.
    let fetch = if is_hybrid { Asker::unsigned_state } else { Asker::backup };
    let backup = || fetch(&group.asker(), &group.nodes, number, group.timeout);
    let before = backup()?;
    let Some((changes, commands)) = unmerged.commands(&before, empty.clone())? else {
        return Ok(None);
    };
    let refused = |why: &dyn std::fmt::Display| {
        let path = unmerged.path();
        Failure::Refused(format!(
            "the group refuses the changes ({changes}), which stay in {}: {why}",
            path.display()
        ))
    };
    let client = Client::<Beside<S>>::new(&group.nodes, number, group.timeout)?;
    let mut client = client.with_identity(group.identity.clone());
    for command in commands {
        if let Extended::Second(Response::Refused(error)) = client.command(command)? {
            return Err(refused(&error));
        }
    }
    if unmerged.is_merged(&before, &backup()?, empty)? {
        Ok(Some(changes))
    } else {
        Err(refused(&"it was merging those of another node; try again"))
    }
}
