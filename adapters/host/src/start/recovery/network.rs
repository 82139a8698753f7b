//! What backups and recoveries ask of running nodes.

use crate::client::session::Failure;
use crate::start::certified::Refusal;
use crate::storage::backup::Backup;
use crate::wire::introduction::Description;
use crate::wire::protocol::{Member, Status};
use quorate::id::{GroupId, NodeId};
use std::io::Write;
use std::thread;
use std::time::Duration;

/// How long a node has to answer that it still runs.
pub(super) const ONE: Duration = Duration::from_secs(1);
/// How long it has to accept a connection, before it counts as stopped.
const TO_ACCEPT: Duration = Duration::from_secs(5);

/// Checks the signatures of a backup.
pub type Check<'a> = &'a dyn Fn(&Backup) -> Result<(), Refusal>;

/// The calls of `quorate_std::ask::Asker`, which block.
#[expect(missing_docs, reason = "they are documented there")]
pub trait Network: Sync {
    fn accepts(&self, at: &str, within: Duration) -> bool;
    fn description(&self, at: &str, group: GroupId, within: Duration) -> Option<Description>;
    fn status(&self, at: &str, group: GroupId, within: Duration) -> Result<Status, Failure>;
    fn answer(&self, at: &str, group: GroupId, within: Duration, number: u64) -> Option<String>;
    fn members(&self, of: (&[String], GroupId), within: Duration) -> Result<Vec<Member>, Failure>;
    fn backup(&self, of: (&[String], GroupId), within: Duration) -> Result<Backup, Failure>;
    fn export(
        &self,
        of: (&str, GroupId),
        within: Duration,
        to: &mut dyn Write,
    ) -> Result<u64, Failure>;
    fn certified_backup(
        &self,
        of: (&[String], GroupId),
        epoch: u32,
        within: Duration,
        check: Check<'_>,
    ) -> Result<Backup, Failure>;
    /// The groups of a cluster, as ranges.
    fn groups(
        &self,
        nodes: &[String],
        within: Duration,
    ) -> Result<Vec<(GroupId, GroupId)>, Failure>;
}

/// A node with its address. It has named the identity of its group if it knows one, or accepts connections and does not answer.
type Running = (NodeId, String, Result<Option<u64>, Failure>);

/// The first of these members of a single group that still runs. No new group may begin beside it.
pub fn running(
    network: &dyn Network,
    group: GroupId,
    others: impl Iterator<Item = (NodeId, String)>,
) -> Option<Running> {
    let runs = |address: &str| match network.description(address, group, ONE) {
        Some(found) => found.is_founded.then_some(Ok(found.identity)),
        // A node of an older version does not say who it is.
        None => match network.status(address, group, ONE) {
            Ok(_) => Some(Ok(None)),
            // A node that does not accept this certificate may belong to a group that works.
            Err(failure) => network.accepts(address, TO_ACCEPT).then_some(Err(failure)),
        },
    };
    thread::scope(|scope| {
        let asked = Vec::from_iter(others.map(|(node, address)| {
            let asked = address.clone();
            (node, address, thread::Builder::new().spawn_scoped(scope, move || runs(&asked)))
        }));
        asked.into_iter().find_map(|(node, address, thread)| {
            let answer =
                thread.ok().and_then(|it| it.join().ok()).unwrap_or_else(|| runs(&address))?;
            Some((node, address, answer))
        })
    })
}

/// The same for a cluster, among the nodes in the file and the `known` ones.
pub fn running_in_cluster<'a>(
    network: &dyn Network,
    config: &'a crate::config::cluster::Config,
    known: &'a [(NodeId, String)],
) -> Option<(NodeId, &'a String)> {
    let listed = config.nodes.iter().map(|it| (it.node, &it.address));
    let mut all = listed.chain(known.iter().map(|it| (it.0, &it.1)));
    all.find(|it| it.0.number() != config.node.id && network.accepts(it.1, TO_ACCEPT))
}

/// The other founders in the configuration file.
pub fn founders(config: &crate::config::Config) -> impl Iterator<Item = (NodeId, String)> {
    let others = config.members.iter().filter(|member| member.id != config.node.id);
    others.map(|member| (NodeId::new(member.id), member.address.clone()))
}
