//! `quorate group restore` and `quorate group recover`: one group of a cluster begins anew while the others serve.

use super::read_backup;
use crate::arguments::number;
use crate::directory::{AsOperator, Nodes};
use crate::verdict::Verdict;
use clap::{Args, Subcommand};
use quorate::id::{GroupId, NodeId};
use std::path::PathBuf;

/// The commands of `quorate group` for a group that has lost its quorum for good.
#[derive(Subcommand, Debug)]
pub(crate) enum OneGroup {
    /// Begin a group anew from a backup, after it has lost its quorum for good. The other groups go on.
    Restore {
        #[command(flatten)]
        lost: Lost,
        /// The backup of that group, or - for standard input.
        file: PathBuf,
    },
    /// Begin a group anew from the replicas that still run, after it has lost its quorum for good. The other groups go on.
    Recover {
        #[command(flatten)]
        lost: Lost,
    },
}

/// The options of both commands.
#[derive(Args, Debug)]
pub(crate) struct Lost {
    /// The number of the group.
    #[arg(value_name = "N", value_parser = number)]
    group: u64,
    /// The ids of the group's nodes that do not answer. You declare that they are stopped, and not only cut off. Their disks must never
    /// start again: remove these nodes, or replace them with empty ones.
    #[arg(long, value_name = "ID,ID", value_delimiter = ',', value_parser = number)]
    stopped: Vec<u64>,
    #[command(flatten)]
    nodes: Nodes,
    #[command(flatten)]
    operator: AsOperator,
}

pub(crate) fn run(command: &OneGroup) -> Verdict {
    let (lost, backup) = match command {
        OneGroup::Restore { lost, file } => (lost, Some(read_backup(file)?)),
        OneGroup::Recover { lost } => (lost, None),
    };
    let group = GroupId::new(lost.group);
    let stopped = Vec::from_iter(lost.stopped.iter().copied().map(NodeId::new));
    if let Some(signed) = lost.operator.signed(&lost.nodes) {
        let file = if let OneGroup::Restore { file, .. } = command { Some(&**file) } else { None };
        return super::among_liars::run(&signed, (group, backup.as_ref().zip(file)), &stopped);
    }
    // Without a key, the cluster tolerates only crashes.
    super::refound::run(&lost.nodes, (group, backup.as_ref()), &stopped)
}
