//! `quorate node`: adds, removes and replaces a node with the same words on every kind. The file says which procedure that takes.

use crate::arguments::{Group, address, duration, identity, number};
use crate::cluster::{Changing, ClusterCommand, Signed};
use crate::output::{Waiting, show, tell};
use crate::verdict::{Failure, Verdict};
use crate::{cluster, council, groups, join, members};
use clap::{Args, Subcommand};
use quorate::id::{GroupId, Members};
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
        let asks_only_new =
            self.nodes.is_empty() && config.members.is_empty() && new == Some(config.node.id);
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
                if asks_only_new {
                    await_start(config.node.id, &group)?;
                }
                exchange(old, new, &group)
            }
        }
    }
}

/// Waits until the new node answers. Its file lists no members, so this command knows only that node's address.
fn await_start(node: u64, group: &Group) -> Verdict {
    match of_leader(group) {
        Err(Failure::NoAnswer(_)) => Err(Failure::NoAnswer(format!(
            "node {node} has not joined within {:?}, or does not answer at {}; start it with `quorate serve --join`, and read its log",
            group.timeout,
            group.nodes.join(", ")
        ))),
        other => other.map(drop),
    }
}

/// Waits for a new node, and removes an old one. That leaves last, so that the group tolerates no less meanwhile.
fn exchange(old: Option<u64>, new: Option<u64>, group: &Group) -> Verdict {
    let Some(new) = new else { return old.map_or(Ok(()), |it| members::leave(it, group)) };
    let Some(old) = old else { return await_member(new, Wanted::Runs, group) };
    // A spare takes the place of the old node, or else all vote, and 31 voters tolerate as many failures as 32.
    if has_no_room(new, group)? {
        tell(&format!(
            "there are {} nodes, which is the most, so node {old} leaves first; then start node {new} again",
            Members::MOST
        ));
        members::leave(old, group)?;
        return await_member(new, Wanted::Runs, group);
    }
    // A cluster removes no node before others have its replicas.
    await_member(new, if group.number == 0 { Wanted::Runs } else { Wanted::HasLog }, group)?;
    members::leave(old, group)
}

/// Whether other nodes than this one have all slots, and stay.
fn has_no_room(node: u64, group: &Group) -> Result<bool, Failure> {
    let members = of_leader(group)?;
    Ok(members.iter().filter(|it| it.node != node && !it.leaves).count() >= Members::MOST)
}

/// The members as their leader lists them, or none. Any other node may have missed a change.
fn of_leader(group: &Group) -> Result<Vec<Member>, Failure> {
    let asker = group.asker();
    let number = GroupId::new(group.number);
    let said = asker.members(&group.nodes, number, group.timeout)?;
    let confirmed = leader_in(&said).and_then(|leader| {
        let address = std::slice::from_ref(&leader.address);
        let members = asker.members(address, number, group.timeout.min(ONE)).ok()?;
        (leader_in(&members)?.node == leader.node).then_some(members)
    });
    Ok(confirmed.unwrap_or_default())
}

fn leader_in(members: &[Member]) -> Option<&Member> {
    members.iter().find(|it| it.role == "leader")
}

/// What a new member must show.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Wanted {
    Runs,
    /// It has what the leader had committed when it was first seen. A leader removes a voter without waiting for a node that it does not reach.
    HasLog,
}

/// A node that tolerates only crashes asks for its admission by itself.
fn await_member(node: u64, wanted: Wanted, group: &Group) -> Verdict {
    let began = Instant::now();
    let waiting = Waiting::show(&format!("waiting for node {node} to join"));
    let asker = group.asker();
    let status_of = |it: &Member| {
        let status = asker.status(&it.address, GroupId::new(group.number), group.timeout);
        status.ok().filter(|said| said.node == it.node)
    };
    let mut committed = None;
    while began.elapsed() < group.timeout {
        let members = of_leader(group)?;
        // A node of a cluster may have no replica of the directory.
        let mut found = members
            .iter()
            .filter(|it| it.node == node && !it.leaves && (it.role != "none" || group.number == 0));
        if let Some(status) = found.find_map(status_of) {
            if wanted == Wanted::HasLog && committed.is_none() {
                committed = leader_in(&members).and_then(status_of).map(|it| it.commit);
            }
            if wanted == Wanted::Runs || committed.is_some_and(|it| status.durable >= it) {
                drop(waiting);
                return show(&format!("node {node} is added"));
            }
        }
        std::thread::sleep(PAUSE);
    }
    let within = group.timeout;
    Err(Failure::NoAnswer(match committed {
        Some(_) => format!(
            "node {node} has joined, but has not received the log within {within:?}, so no node was removed; check that the leader \
             reaches it at the address in `quorate members`, and run the command again"
        ),
        None => format!(
            "node {node} has not joined within {within:?}, or no leader confirms that; start it with `quorate serve --join`, and read its log"
        ),
    }))
}
