//! `quorate group`: which groups there are on nodes that have many.

use crate::directory::{AsOperator, Nodes, all, connect};
use crate::output::{Waiting, show, show_json};
use crate::verdict::{Failure, Verdict};
use clap::Subcommand;
use quorate::id::{GroupId, NodeId};
use quorate_host::__private::{Condition, GroupHealth, force_replace};
use quorate_host::config::cluster::REPLACEMENTS;
use quorate_host::group::cluster::directory::{Command, Response};
use quorate_std::ask::Asker;
use serde::Serialize;

/// The commands of `quorate group`.
#[derive(Subcommand, Debug)]
pub(crate) enum GroupCommand {
    /// Create groups on nodes whose configuration files have [groups]. Those that exist stay as they are.
    Create {
        /// The number of a group, or of several, such as 1-1000.
        #[arg(value_name = "N", value_parser = range)]
        groups: Range,
        #[command(flatten)]
        nodes: Nodes,
        #[command(flatten)]
        operator: AsOperator,
    },
    /// Remove groups with their data. Their numbers are never used again.
    Remove {
        /// The number of a group, or of several, such as 1-1000.
        #[arg(value_name = "N", value_parser = range)]
        groups: Range,
        #[command(flatten)]
        nodes: Nodes,
        #[command(flatten)]
        operator: AsOperator,
    },
    /// Replace a node that has lost its data. Start it with an empty data directory; it gets everything from the others.
    Replace {
        /// The node's id, as in the configuration files.
        node: u64,
        /// Replace it although groups would be left without a quorum that runs. They may be lost for good.
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        nodes: Nodes,
    },
    /// Set how many nodes have each group. The groups then grow or shrink, a few at a time.
    Replicas {
        /// The number of replicas, from 1 to 8.
        #[arg(value_name = "N")]
        count: u8,
        #[command(flatten)]
        nodes: Nodes,
    },
    #[command(flatten)]
    Anew(crate::recover::one_group::OneGroup),
    /// List the groups. The sick ones are named on standard error, with the nodes that they lack.
    List {
        #[command(flatten)]
        nodes: Nodes,
        /// Print one JSON object a line for each group. That of a sick group also has `condition`, `lacks` and `replicas`.
        #[arg(long)]
        json: bool,
    },
}

/// The first and the last number of some groups.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Range(GroupId, GroupId);

fn range(text: &str) -> Result<Range, String> {
    let (first, last) = text.split_once('-').unwrap_or((text, text));
    let number = |text: &str| text.trim().parse::<u64>().ok().filter(|it| *it > 0);
    match number(first).zip(number(last)) {
        Some((first, last)) if first <= last => Ok(Range(GroupId::new(first), GroupId::new(last))),
        _ => Err("write a number above zero, or two such as 1-1000".to_owned()),
    }
}

/// A group, as `--json` prints it.
#[derive(Serialize)]
struct GroupObject {
    group: u64,
}

pub(crate) fn run(command: &GroupCommand) -> Verdict {
    match command {
        &GroupCommand::Create { groups: Range(first, last), ref nodes, ref operator } => {
            match operator.signed(nodes) {
                Some(it) => count(it.operate(true, |it| it.create(first, last))?, "created"),
                None => change(nodes, Command::Create { first, last }, "created"),
            }
        }
        &GroupCommand::Remove { groups: Range(first, last), ref nodes, ref operator } => {
            match operator.signed(nodes) {
                Some(it) => count(it.operate(true, |it| it.remove(first, last))?, "removed"),
                None => change(nodes, Command::Remove { first, last }, "removed"),
            }
        }
        GroupCommand::Replace { node, force, nodes } => replace(*node, *force, nodes),
        GroupCommand::Replicas { count, nodes } => {
            let waiting = Waiting::show("waiting for an answer");
            let response = connect(nodes)?.command(Command::SetReplicationFactor(*count))?;
            drop(waiting);
            match response {
                Response::Done { .. } => show(&format!(
                    "each group gets {count} replicas, as far as there are nodes for them"
                )),
                _ => Err(Failure::Refused(
                    "the cluster has not taken the number; try again later".to_owned(),
                )),
            }
        }
        GroupCommand::Anew(command) => crate::recover::one_group::run(command),
        GroupCommand::List { nodes, json } => list(nodes, *json),
    }
}

fn count(changed: u32, done: &str) -> Verdict {
    show(&format!("{changed} {} {done}", if changed == 1 { "group" } else { "groups" }))
}

fn change(nodes: &Nodes, command: Command, done: &str) -> Verdict {
    let waiting = Waiting::show("waiting for an answer");
    let response = connect(nodes)?.command(command)?;
    drop(waiting);
    match quorate_host::__private::changed_in(response) {
        Err(why) if response == Response::Invalid => Err(Failure::Usage(why.to_string())),
        changed => count(changed?, done),
    }
}

pub(crate) fn replace(node: u64, force: bool, nodes: &Nodes) -> Verdict {
    let command = if force { force_replace } else { Command::Replace };
    let waiting = Waiting::show("waiting for an answer");
    let response = connect(nodes)?.command(command(NodeId::new(node)))?;
    drop(waiting);
    match response {
        Response::Done { .. } => show(&format!(
            "the former data folder of node {node} is never accepted again; the node may start with an empty one"
        )),
        _ => Err(Failure::Refused(format!(
            "node {node} cannot be replaced again; let a node with another id join, and then this one leave. Below rules 6 a cluster \
             has only {REPLACEMENTS} replacements in all"
        ))),
    }
}

fn list(nodes: &Nodes, json: bool) -> Verdict {
    let census = crate::census::take(
        &Asker::new(nodes.identity.clone()).patient(nodes.timeout),
        &nodes.addresses,
    )
    .unwrap_or_default();
    let is_sick = |it: &&GroupHealth| it.condition < Condition::Moving;
    census.complaints().iter().filter(|_| !json).for_each(|it| crate::output::tell(it));
    let listed = all(&mut connect(nodes)?);
    // Only the list needs a quorum of the directory.
    census
        .groups
        .iter()
        .filter(|it| json && listed.is_err() && is_sick(it))
        .try_for_each(show_json)?;
    for (first, last) in listed? {
        if json {
            let mut groups = first.number()..=last.number();
            groups.try_for_each(|group| {
                census
                    .group(group)
                    .filter(is_sick)
                    .map_or_else(|| show_json(&GroupObject { group }), show_json)
            })?;
        } else if first == last {
            show(&first.to_string())?;
        } else {
            show(&format!("{first}-{last}"))?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_are_named_by_a_number_or_a_range() {
        let groups = |first, last| Ok(Range(GroupId::new(first), GroupId::new(last)));
        assert_eq!(range("7"), groups(7, 7));
        assert_eq!(range("1-1000"), groups(1, 1_000));
        assert!(["", "0", "3-2", "-3", "1-", "a"].into_iter().all(|text| range(text).is_err()));
    }
}
