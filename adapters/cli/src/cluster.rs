//! `quorate cluster`: what the operator of a cluster does whose nodes may lie.

use crate::arguments::{duration, identity, number};
use crate::files::keys_in;
use crate::output::{Waiting, plain, show, show_json, table};
use crate::verdict::{Failure, Verdict};
use clap::{Args, Subcommand};
use quorate::id::{Members, NodeId};
use quorate::lease::Custody;
use quorate_host::__private::OperatorExt as _;
use quorate_host::client::hybrid_cluster::Client;
use quorate_host::client::hybrid_cluster::operator::Operator;
use quorate_host::client::session;
use quorate_host::clock::random;
use quorate_host::tls::Identity;
use quorate_std::ask::Asker;
use quorate_std::council::cluster::Connections;
use serde::Serialize;
use std::path::PathBuf;
use std::time::Duration;

/// The commands of `quorate cluster`.
#[derive(Subcommand, Debug)]
pub(crate) enum ClusterCommand {
    /// Add a node, and move its share of the replicas to it. Start it first, with --join. The file must list it.
    ///
    /// For a member that has moved: start it at its new addresses, and give its own file. The cluster takes them from there.
    Add {
        /// The id of the node. That of a new one is above those of all others.
        #[arg(value_name = "ID", value_parser = number)]
        node: u64,
        #[command(flatten)]
        signed: Changing,
    },
    /// Move all replicas of a node to others, and remove it. It need not run.
    Remove {
        /// The id of the node.
        #[arg(value_name = "ID", value_parser = number)]
        node: u64,
        #[command(flatten)]
        signed: Changing,
    },
    /// Add a node, give it the replicas of another one, and remove that one. Start the new node first, with --join. The file must list it.
    Replace {
        /// The id of the node that leaves. It need not run.
        #[arg(value_name = "OLD", value_parser = number)]
        old: u64,
        /// The id of the new node, which is above those of all others.
        #[arg(value_name = "NEW", value_parser = number)]
        new: u64,
        #[command(flatten)]
        signed: Changing,
    },
    /// Move replicas until each node has its share, and each group the `replication_factor` of the file. This also finishes the moves of
    /// a command that was interrupted.
    Balance {
        #[command(flatten)]
        signed: Changing,
    },
    /// Cancel the moves of a command that was interrupted. End that command first.
    Cancel {
        #[command(flatten)]
        signed: Signed,
    },
    /// Show the nodes that the directory group lists, how many replicas each has, and in how many groups it is accused. The key of any
    /// client is enough.
    Show {
        #[command(flatten)]
        signed: Signed,
        /// Print one JSON object a line for each node, instead of a table.
        #[arg(long)]
        json: bool,
    },
}

/// The options of these commands.
#[derive(Args, Clone, Debug)]
pub(crate) struct Signed {
    /// The configuration file of any node.
    #[arg(long, value_name = "FILE")]
    pub(crate) config: PathBuf,
    /// The private key file of the operator, made by `quorate council key`.
    #[arg(long, value_name = "FILE")]
    pub(crate) key: PathBuf,
    /// Reach the nodes over TLS: a PEM file with your certificate for group 0 and its key, made by `quorate keys` [default: no TLS].
    #[arg(long, value_name = "FILE", value_parser = identity)]
    pub(crate) identity: Option<Identity>,
    /// How long each step may take, such as 10s or 2m.
    #[arg(long, value_name = "DURATION", default_value = "30s", value_parser = duration)]
    pub(crate) timeout: Duration,
}

/// The options of a command that changes members.
#[derive(Args, Clone, Debug)]
pub(crate) struct Changing {
    #[command(flatten)]
    pub(crate) signed: Signed,
    /// Go on although a group would be left without a quorum that runs. It stops until enough of its nodes return.
    #[arg(long)]
    pub(crate) force: bool,
}

impl Changing {
    fn run(
        &self,
        procedure: impl FnOnce(
            &mut Operator<'_, Custody, Connections>,
        ) -> Result<usize, session::Failure>,
    ) -> Result<usize, Failure> {
        self.signed.operate(true, |it| procedure(if self.force { it.force() } else { it }))
    }
}

impl Signed {
    /// Runs a procedure, with the key of the operator if it `changes` the cluster.
    pub(crate) fn operate<T>(
        &self,
        changes: bool,
        procedure: impl FnOnce(&mut Operator<'_, Custody, Connections>) -> Result<T, session::Failure>,
    ) -> Result<T, Failure> {
        let config = crate::files::hybrid_cluster(&self.config)?.ok_or_else(|| {
            Failure::Usage(format!(
                "{}: this is no cluster whose nodes may lie, whose file has [groups] and `tolerates = \"byzantine\"`; in any other cluster, use --nodes \
                 with `quorate group`, `quorate members` and `quorate leave`",
                self.config.display()
            ))
        })?;
        let connect = if changes { Client::of_operator } else { Client::new };
        let mut client = connect(&config, self.identity.clone(), keys_in(&self.key)?, random())?;
        let (mut connections, _waiting) =
            (Connections::new(self.identity.clone()), Waiting::show("waiting for the nodes"));
        let run = || {
            procedure(&mut Operator::new(&mut client, &mut connections, self.timeout.into()))
                .map_err(|failure| {
                    let addresses = Vec::from_iter(
                        config.directory.council.members.iter().map(|it| it.address.clone()),
                    );
                    match Failure::from(failure) {
                        Failure::NoAnswer(line) => crate::verdict::no_answer(
                            &line,
                            quorate_std::__private::why_silent(
                                &addresses,
                                config.directory.council.group,
                                self.identity.as_ref(),
                            ),
                        ),
                        other => other,
                    }
                })
        };
        let nodes =
            Vec::from_iter(config.directory.node.members.iter().map(|it| it.address.clone()));
        if changes {
            crate::census::watching(
                (&Asker::new(self.identity.clone()).patient(self.timeout), &nodes),
                run,
            )
        } else {
            run()
        }
    }
}

pub(crate) fn run(command: &ClusterCommand) -> Verdict {
    let tell = &mut |moved| crate::output::tell(&format!("{moved} replicas have moved so far"));
    let mut has_readdressed = false;
    let (moved, what) = match *command {
        ClusterCommand::Add { node, ref signed } => {
            let moved = signed.run(|it| {
                it.add_node(NodeId::new(node), tell)
                    .inspect(|_| has_readdressed = it.has_readdressed())
            })?;
            let what = if has_readdressed { "has its new addresses" } else { "is added" };
            (moved, format!("node {node} {what}"))
        }
        ClusterCommand::Remove { node, ref signed } => (
            signed.run(|it| it.remove_node(NodeId::new(node), tell))?,
            format!("node {node} is removed, and may be stopped"),
        ),
        ClusterCommand::Balance { ref signed } => {
            (signed.run(|it| it.balance(tell))?, "no further move is possible or needed".to_owned())
        }
        ClusterCommand::Replace { old, new, ref signed } => (
            signed.run(|it| it.replace_node(NodeId::new(old), NodeId::new(new), tell))?,
            format!("node {new} has replaced node {old}, which may be stopped"),
        ),
        ClusterCommand::Cancel { ref signed } => {
            return show(&format!(
                "moves cancelled: {}",
                signed.operate(true, |it| it.cancel_moves())?
            ));
        }
        ClusterCommand::Show { ref signed, json } => return show_nodes(signed, json),
    };
    if moved == 0 && !has_readdressed && matches!(command, ClusterCommand::Add { .. }) {
        crate::output::tell(
            "if another node is down, replicas move only when you remove it, or start it and run `quorate cluster balance`",
        );
    }
    show(&format!(
        "{what}; {moved} {} moved",
        if moved == 1 { "replica has" } else { "replicas have" }
    ))
}

/// A node, as `--json` prints it.
#[derive(Serialize)]
struct NodeObject {
    node: u64,
    address: String,
    zone: Option<String>,
    replicas: usize,
    /// How many of them it says that it runs, and in how many groups a member says that it is proved to lie.
    ready: usize,
    accused: usize,
}

fn show_nodes(signed: &Signed, json: bool) -> Verdict {
    let (directory, said) = signed.operate(false, |operator| {
        let directory = operator.directory()?;
        let said = operator.standings(
            &directory,
            directory.groups.keys().copied(),
            Members::first(Members::MOST),
        );
        Ok((directory, said))
    })?;
    let mut rows = Vec::new();
    for (slot, node) in &directory.nodes {
        let own = || {
            directory
                .groups
                .iter()
                .filter_map(|(group, it)| Some((it.slot_of(*slot)?, said.get(group))))
        };
        let it = NodeObject {
            node: node.id.number(),
            address: node.addresses[0].clone(),
            zone: Some(node.zone.clone()).filter(|it| !it.is_empty()),
            replicas: own().count(),
            ready: own()
                .filter(|it| it.1.and_then(|it| it.get(slot)).is_some_and(|it| it.is_ready))
                .count(),
            accused: own()
                .filter(|(seat, said)| {
                    said.is_some_and(|it| it.values().any(|it| it.accused.contains(*seat)))
                })
                .count(),
        };
        if json {
            show_json(&it)?;
        }
        let texts =
            [it.node.to_string(), plain(&it.address), plain(it.zone.as_deref().unwrap_or("-"))];
        rows.push(
            texts
                .into_iter()
                .chain([it.replicas, it.ready, it.accused].map(|it| it.to_string()))
                .collect(),
        );
    }
    table(&["node", "address", "zone", "replicas", "ready", "accused"], &rows)
        .iter()
        .filter(|_| !json)
        .try_for_each(|it| show(it))
}
