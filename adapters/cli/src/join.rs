//! `quorate serve --join` and `quorate replace`: a node with an empty data folder becomes a member of a
//! group, which assigns it a slot. The node stores the slot in its data folder.

use crate::files::in_folder;
use crate::log;
use crate::output::{Waiting, show};
use crate::supervised::Ended;
use crate::verdict::{Failure, Verdict};
use quorate::id::{GroupId, Incarnation};
use quorate_host::client::join::{Joining, NotJoined};
use quorate_host::config::{Config, settings};
use quorate_host::start::lasting::Lasting as _;
use quorate_host::storage::backup::begun_alone;
use quorate_host::storage::store::OpenError;
use quorate_host::wire::protocol::Member;
use quorate_std::ask::Asker;
use std::path::Path;
use std::time::Duration;

/// How long to wait for the list of members of one node, once another has answered.
const ONE: Duration = Duration::from_secs(1);

/// Joins the group, unless the data folder says that the node is a member already.
pub(crate) fn join(
    config: &Config,
    asker: &Asker,
    nodes: &[String],
    timeout: Duration,
) -> Result<(), Ended> {
    match open(config)? {
        Some(joining) => log::info(request_slot(config, asker, joining, nodes, timeout)?),
        None => refuse_second_group(config, asker, nodes)?,
    }
    Ok(())
}

/// Refuses a node that would run a group of its own beside the one that it is told to join, as after a restore on every node.
fn refuse_second_group(config: &Config, asker: &Asker, nodes: &[String]) -> Verdict {
    let Some(own) = begun_alone(config) else { return Ok(()) };
    let is_other = |address: &&String| {
        let found = asker.description(address, GroupId::new(config.group.id), ONE);
        found.and_then(|it| it.identity).is_some_and(|theirs| theirs != own)
    };
    let Some(address) = nodes.iter().find(is_other) else { return Ok(()) };
    Err(Failure::Usage(format!(
        "{} has a group of its own, and {address} belongs to another one; both would grant the same leases. Empty the folder to \
         join, or stop the other group and leave out --join",
        config.node.data.display()
    )))
}

/// Opens the data folder. `None` if the node has joined before.
fn open(config: &Config) -> Result<Option<Joining>, Ended> {
    Joining::open(config).map_err(|error| match error {
        NotJoined::Open(error @ OpenError::Log(_)) => {
            Ended::by(&error, Failure::Refused(in_folder(&error, &config.node.data)))
        }
        error => error.into(),
    })
}

/// Joins the group with a new incarnation of a node, in place of the incarnation that lost its data.
pub(crate) fn replace(file: &Path, nodes: &[String], timeout: Duration) -> Verdict {
    let loaded = settings::load(file).map_err(|error| Failure::Usage(error.to_string()));
    let (config, settings) = loaded?;
    crate::council::members::refuse_cluster(
        file,
        "`quorate node replace OLD NEW`, with a new id and a new key",
    )?;
    if matches!(quorate_host::config::cluster::Config::load(file), Ok(Some(_))) {
        let group = crate::arguments::Group {
            nodes: nodes.to_vec(),
            number: 0,
            timeout,
            identity: settings.identity,
        };
        return crate::groups::replace(config.node.id, false, &group.into());
    }
    if quorate_host::config::hybrid::Config::load(file)
        .map_err(|error| Failure::Usage(error.to_string()))?
        .is_some()
    {
        return Err(Failure::Usage(format!(
            "{}: in a group that tolerates lying members, a node that lost its data needs a new id and a new key, and takes the \
             place of the old one with `quorate node replace`; if the group was founded with Raft alone, write \
             `tolerates = \"crash\"`",
            file.display()
        )));
    }
    let asker = Asker::new(settings.identity).patient(timeout);
    let mut joining = open(&config).map_err(|it| it.failure)?.ok_or_else(|| {
        let (data, node) = (config.node.data.display(), config.node.id);
        let advice = "serve it, or move it away if it is of no use";
        Failure::Usage(format!("{data} contains the data of node {node}; {advice}"))
    })?;
    joining.replace(latest_incarnation(&config, &asker, nodes, timeout)?)?;
    show(&request_slot(&config, &asker, joining, nodes, timeout).map_err(|it| it.failure)?)
}

/// The newest incarnation of this node in the group's list of members.
fn latest_incarnation(
    config: &Config,
    asker: &Asker,
    nodes: &[String],
    timeout: Duration,
) -> Result<Incarnation, Failure> {
    let group = GroupId::new(config.group.id);
    let mut members = asker.members(nodes, group, timeout)?;
    // The member that answered may lag behind the others.
    let each = nodes.iter().map(|node| asker.members(std::slice::from_ref(node), group, ONE));
    members.extend(each.filter_map(Result::ok).flatten());
    let of_node = members.iter().filter(|it: &&Member| it.node == config.node.id);
    of_node.filter_map(|it| it.life).max().map(Incarnation::new).ok_or_else(|| {
        let node = config.node.id;
        let line = format!("node {node} is no member of group {group}; use `quorate serve --join`");
        Failure::Refused(line)
    })
}

/// Asks the group to admit the node, and returns the line that reports its slot.
fn request_slot(
    config: &Config,
    asker: &Asker,
    joining: Joining,
    nodes: &[String],
    timeout: Duration,
) -> Result<String, Ended> {
    let waiting = Waiting::show("waiting for the group to admit the node");
    let slot = asker.join(joining, nodes, timeout)?;
    drop(waiting);
    Ok(format!("node {} has slot {slot} in group {}", config.node.id, config.group.id))
}

impl From<NotJoined> for Ended {
    fn from(error: NotJoined) -> Self {
        Self { lasts: error.lasts(), failure: error.into() }
    }
}

impl From<NotJoined> for Failure {
    fn from(error: NotJoined) -> Self {
        match error {
            NotJoined::Failed(failure) => failure.into(),
            NotJoined::Open(error @ OpenError::Address(_)) => Self::Usage(error.to_string()),
            other => Self::Refused(other.to_string()),
        }
    }
}
