//! `quorate node`: adds, removes and replaces a node with the same words on every kind. The file says which procedure that takes.

use crate::arguments::{Group, address, duration, identity, number};
use crate::cluster::{Changing, ClusterCommand, Signed};
use crate::output::{Waiting, show};
use crate::verdict::{Failure, Verdict};
use crate::{cluster, council, groups, join, members};
use clap::{Args, Subcommand};
use quorate::id::GroupId;
use quorate_host::config::{self, Config, hybrid};
use quorate_host::tls::Identity;
use quorate_host::wire::protocol::Member;
use quorate_std::ask::Asker;
use std::path::PathBuf;
use std::time::{Duration, Instant};

/// The pause between two questions whether a node has joined.
const PAUSE: Duration = Duration::from_millis(200);

/// How long to wait for the leader, which may have died.
const ONE: Duration = Duration::from_secs(2);

const FIXED: &str = "the members of a group with PBFT alone are fixed by the keys in all files; to replace one, make a new key with \
    `quorate council key`, list it in the files of all members and clients, and restart the members one after the other";

#[derive(Subcommand, Debug)]
pub(crate) enum NodeCommand {
    /// Add a node, and wait until it is a member. Start it first, with `quorate serve --join`.
    Add {
        /// The id of the new node.
        #[arg(value_name = "ID", value_parser = number)]
        node: u64,
        #[command(flatten)]
        options: Options,
    },
    /// Remove a node, and wait until it has left. It need not run.
    Remove {
        /// The id of the node.
        #[arg(value_name = "ID", value_parser = number)]
        node: u64,
        #[command(flatten)]
        options: Options,
    },
    /// Put a new node in the place of another one. Start the new node first, with `quorate serve --join`.
    Replace {
        /// The id of the node that leaves. It need not run.
        #[arg(value_name = "OLD", value_parser = number)]
        old: u64,
        /// The id of the new node. Without it, the node keeps its id, and you start it afterwards with an empty data directory; that is
        /// not possible where nodes may be Byzantine.
        #[arg(value_name = "NEW", value_parser = number)]
        new: Option<u64>,
        #[command(flatten)]
        options: Options,
    },
}

#[derive(Args, Debug)]
pub(crate) struct Options {
    /// The configuration file of the new node, or of any other node if there is none.
    #[arg(long, value_name = "FILE")]
    config: PathBuf,
    /// Where nodes may be Byzantine: the private key file of the operator.
    #[arg(long, value_name = "FILE")]
    key: Option<PathBuf>,
    /// Elsewhere: the nodes to ask, as HOST:PORT, separated by commas [default: those in the file].
    #[arg(long, value_name = "A,B,C", value_delimiter = ',', value_parser = address, conflicts_with = "key")]
    nodes: Vec<String>,
    /// Reach the nodes over TLS: a PEM file with your certificate and its key, made by `quorate keys` [default: no TLS].
    #[arg(long, value_name = "FILE", value_parser = identity)]
    identity: Option<Identity>,
    /// How long each step may take, such as 10s or 2m.
    #[arg(long, value_name = "DURATION", default_value = "1m", value_parser = duration)]
    timeout: Duration,
    /// Go on although a group would be left without a quorum that runs.
    #[arg(long)]
    force: bool,
}

pub(crate) fn run(command: NodeCommand) -> Verdict {
    let (old, new, options) = match command {
        NodeCommand::Add { node, options } => (None, Some(node), options),
        NodeCommand::Remove { node, options } => (Some(node), None, options),
        NodeCommand::Replace { old, new, options } => (Some(old), new.or(Some(old)), options),
    };
    let (file, wrong) = (&options.config, |error: config::Error| Failure::Usage(error.to_string()));
    if config::is_of_council(file) {
        return options.refuse(FIXED);
    }
    if crate::files::hybrid_cluster(file)?.is_some() {
        return options.among_liars(old, new, true);
    }
    let (config, is_cluster) = quorate_host::__private::outline(file).map_err(wrong)?;
    if !is_cluster && hybrid::Config::load(file).map_err(wrong)?.is_some() {
        return options.among_liars(old, new, false);
    }
    options.among_crashes(old, new, (&config, is_cluster))
}

impl Options {
    fn refuse(&self, why: &str) -> Verdict {
        Err(Failure::Usage(format!("{}: {why}", self.config.display())))
    }

    fn among_liars(&self, old: Option<u64>, new: Option<u64>, is_cluster: bool) -> Verdict {
        if old == new {
            return self.refuse("nodes may lie, so the new one needs a new id and a new key; run `quorate node replace OLD NEW`");
        }
        let Some(key) = self.key.clone() else {
            return self.refuse("nodes may lie, so only the operator changes them; add --key FILE");
        };
        let (config, identity, Self { timeout, force, .. }) =
            (self.config.clone(), self.identity.clone(), self);
        if !is_cluster {
            return council::change::run(
                (council::change::Goal::Exchange { old, new }, *force),
                &config,
                &Asker::new(identity).patient(self.timeout),
                &key,
                *timeout,
            );
        }
        let signed =
            Changing { signed: Signed { config, key, identity, timeout: *timeout }, force: *force };
        cluster::run(&match (old, new) {
            (Some(old), Some(new)) => ClusterCommand::Replace { old, new, signed },
            (Some(node), None) => ClusterCommand::Remove { node, signed },
            (None, node) => ClusterCommand::Add { node: node.unwrap_or_default(), signed },
        })
    }

    fn among_crashes(
        &self,
        old: Option<u64>,
        new: Option<u64>,
        (config, is_cluster): (&Config, bool),
    ) -> Verdict {
        if self.key.is_some() {
            return self.refuse(
                "these nodes tolerate only crashes, and have no operator's key; leave out --key",
            );
        }
        if self.force && !(is_cluster && old == new) {
            return self
                .refuse("these nodes make such a change only with a quorum; leave out --force");
        }
        let mut nodes = self.nodes.clone();
        if nodes.is_empty() {
            let founders = config
                .members
                .iter()
                .filter(|it| it.id != config.node.id)
                .map(|it| it.address.clone());
            nodes = founders
                .chain([config.node.advertise.as_ref().unwrap_or(&config.node.listen).clone()])
                .collect();
        }
        let number = if is_cluster { 0 } else { config.group.id };
        let group = Group { nodes, number, timeout: self.timeout, identity: self.identity.clone() };
        match old.filter(|_| old == new) {
            Some(node) if is_cluster => groups::replace(node, self.force, &group.into()),
            Some(node) if node == config.node.id => {
                join::replace(&self.config, &group.nodes, self.timeout)
            }
            Some(node) => self
                .refuse(&format!("run this on the machine of node {node}, with that node's file")),
            None => {
                new.map_or(Ok(()), |it| await_member(it, &group))?;
                old.map_or(Ok(()), |it| members::leave(it, &group))
            }
        }
    }
}

/// The members as their leader lists them. Any other node may have missed a change.
fn of_leader(
    asker: &Asker,
    (said, group): (&[Member], GroupId),
    timeout: Duration,
) -> Option<Vec<Member>> {
    let leader = said.iter().find(|it| it.role == "leader")?;
    let members =
        asker.members(std::slice::from_ref(&leader.address), group, timeout.min(ONE)).ok()?;
    members.iter().any(|it| it.node == leader.node && it.role == "leader").then_some(members)
}

/// A node that tolerates only crashes asks for its admission by itself.
fn await_member(node: u64, group: &Group) -> Verdict {
    let (began, waiting) =
        (Instant::now(), Waiting::show(&format!("waiting for node {node} to join")));
    let (asker, number) = (group.asker(), GroupId::new(group.number));
    while began.elapsed() < group.timeout {
        let said = asker.members(&group.nodes, number, group.timeout)?;
        let members = of_leader(&asker, (&said, number), group.timeout).unwrap_or_default();
        // A node of a cluster may have no replica of the directory.
        let mut found = members
            .iter()
            .filter(|it| it.node == node && !it.leaves && (it.role != "none" || group.number == 0));
        let runs = |it: &Member| {
            asker.status(&it.address, number, group.timeout).is_ok_and(|it| it.node == node)
        };
        if found.any(runs) {
            drop(waiting);
            return show(&format!("node {node} is added"));
        }
        std::thread::sleep(PAUSE);
    }
    Err(Failure::NoAnswer(format!(
        "node {node} has not joined within {:?}, or no leader confirms that; start it with `quorate serve --join`, and read its log",
        group.timeout
    )))
}
