//! `quorate data merge`: gives a group the changes that a stopped node has taken without a quorum.

use crate::arguments::Group;
use crate::log;
use crate::output::show;
use crate::verdict::{Failure, Verdict};
use quorate::data::Response;
use quorate::id::GroupId;
use quorate::lease::Table;
use quorate_host::config::{Config, settings};
use quorate_host::logging::tell;
use quorate_host::service::data::Beside;
use quorate_host::service::either::Extended;
use quorate_host::service::lease;
use quorate_host::storage::unmerged::{Changes, Unmerged};
use quorate_host::tls::Identity;
use quorate_std::client::Client;
use std::path::Path;
use std::time::Duration;

type State = Beside<Table>;

/// How long a node that has left waits for each answer of its former group.
const PATIENCE: Duration = Duration::from_secs(5);

/// Merges the changes of the node with this configuration file.
pub(crate) fn run(file: &Path, group: &Group) -> Verdict {
    let usage = |error: &dyn std::fmt::Display| Failure::Usage(error.to_string());
    if quorate_host::config::hybrid::Config::load(file).map_err(|error| usage(&error))?.is_some() {
        return Err(Failure::Usage(format!(
            "{}: a group with `tolerates = \"byzantine\"` merges only the changes of its members; start the node while it is one",
            file.display()
        )));
    }
    let (config, settings) = settings::load(file).map_err(|error| usage(&error))?;
    if config.group.id != group.number {
        let own = config.group.id;
        return Err(Failure::Usage(format!(
            "the node's changes belong to group {own}; add --group {own}"
        )));
    }
    let Some(unmerged) = Unmerged::open(&config)? else {
        return show(&format!(
            "{} has no changes that wait to be merged",
            config.node.data.display()
        ));
    };
    let identity = group.identity.clone().or(settings.identity);
    show(&words(merge(&unmerged, &Group { identity, ..group.clone() })?))
}

/// The same for a node that has just left its group. The log says how that ends.
pub(crate) fn after_leaving(file: &Path, config: &Config, identity: Option<Identity>) {
    let merged = Unmerged::open(config).map_err(Failure::from).and_then(|unmerged| {
        let Some(unmerged) = unmerged else { return Ok(None) };
        let (nodes, number) = (unmerged.members(), config.group.id);
        merge(&unmerged, &Group { nodes, number, timeout: PATIENCE, identity }).map(Some)
    });
    match merged {
        Ok(None) => {}
        Ok(Some(changes)) => log::info(words(changes)),
        Err(why) => tell(format_args!(
            "the node's changes were not merged: {why}; try again with `quorate data merge --config {} --nodes A,B,C`",
            file.display()
        )),
    }
}

fn words(merged: Option<Changes>) -> String {
    merged.map_or_else(
        || "the group has all changes of the node already".to_owned(),
        |changes| format!("the group has merged the node's changes ({changes})"),
    )
}

/// Returns what the group lacked. It has all of it then.
fn merge(unmerged: &Unmerged<State>, group: &Group) -> Result<Option<Changes>, Failure> {
    let number = GroupId::new(group.number);
    let backup = || group.asker().backup(&group.nodes, number, group.timeout);
    let (before, empty) = (backup()?, Beside::new(lease::table()));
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
    let client = Client::<State>::new(&group.nodes, number, group.timeout)?;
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
