//! Takes the backups of a running group or cluster.

use super::network::{Check, Network, ONE};
use super::saved::{self, not_written};
use super::{Error, NOT_A_COUNCIL};
use crate::client::group::Router;
use crate::client::session::Failure;
use crate::config::hybrid_cluster;
use crate::group::cluster::directory::DIRECTORY;
use crate::group::running::named;
use crate::service::Service;
use crate::service::application::{Application, Hosted};
use crate::start::certified::Trust;
use crate::storage::backup::Backup;
use crate::storage::backup::inventory::Inventory;
use crate::wire::diagnostics::{FIGURES, IDENTITY, REMOVED};
use quorate::codec::Codec;
use quorate::id::GroupId;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};
use std::{fs, thread};

/// The pause before the nodes are asked for a database again.
const PAUSE: Duration = Duration::from_millis(50);
const SILENT: &str = "it gave no certified state in time; start its nodes, or raise the timeout";

/// What was saved of a cluster. A group that does not answer does not keep the others from being saved.
#[derive(Debug, Default)]
pub struct Saved {
    /// How many groups.
    pub count: usize,
    /// What the operator should know.
    pub warning: Option<&'static str>,
    missing: Vec<(GroupId, String)>,
}

impl Saved {
    /// Fails with the names of the groups that the backup lacks.
    pub fn whole(&self) -> Result<(), Error> {
        match self.missing.first().zip(named(self.missing.iter().map(|it| it.0))) {
            Some(((first, why), all)) => {
                Err(Error::Refused(format!("{all} could not be saved; group {first}: {why}")))
            }
            None => Ok(()),
        }
    }
}

/// Saves the group of a handle in a file, or its cluster in a folder. `certify` lets a group whose members may lie certify its state,
/// and returns the epoch of that.
pub fn backup<A: Application>(
    (router, nodes): (&Router, &[String]),
    network: &dyn Network,
    certify: &dyn Fn(GroupId) -> Result<u32, Failure>,
    to: &Path,
) -> Result<(), Error> {
    let (contact, group) = (router.contact(), router.contact().group);
    let mut fetch = |of: (&[String], GroupId), check: Check<'_>| {
        Ok(network.certified_backup(of, certify(of.1)?, router.signed_timeout(), check)?)
    };
    let saver = Saver { network, within: router.timeout(), has_databases: A::IS_DETACHED };
    if contact.council.is_some() {
        Err(Error::Usage(NOT_A_COUNCIL.to_owned()))
    } else if let Some(config) = &contact.hybrid_cluster {
        certified_cluster::<Hosted<A>>(to, config, &mut fetch)?.whole()
    } else if let Some(config) = &contact.hybrid {
        let trust = Trust::of_group(config.clone());
        fetch((nodes, group), &|it| trust.check::<Hosted<A>>(group, it))?
            .save(to)
            .map_err(not_written(to))
    } else if contact.is_cluster {
        saver.cluster(nodes, to)?.whole()
    } else {
        saver.group((nodes, group), to)
    }
}

/// Saves groups that tolerate only crashes.
pub struct Saver<'a> {
    /// Reaches the nodes.
    pub network: &'a dyn Network,
    /// The timeout for each group, or for each part of a database.
    pub within: Duration,
    /// Whether the states are databases.
    pub has_databases: bool,
}

impl Saver<'_> {
    fn group(&self, (nodes, group): (&[String], GroupId), to: &Path) -> Result<(), Error> {
        let (&Self { network, within, .. }, began) = (self, Instant::now());
        if !self.has_databases {
            return network.backup((nodes, group), within)?.save(to).map_err(not_written(to));
        }
        loop {
            let (mut silent, mut refusal) = (Vec::new(), None);
            for node in nodes {
                match saved::replace(to, |file| {
                    Ok(network.export((node, group), within, file).map(drop)?)
                }) {
                    Err(Error::Request(Failure::NoAnswer { nodes, .. })) => silent.extend(nodes),
                    Err(Error::Request(other)) => refusal = Some(other),
                    done => return done,
                }
            }
            if silent.is_empty() || began.elapsed() >= within {
                return Err(refusal.unwrap_or(Failure::NoAnswer { within, nodes: silent }).into());
            }
            thread::sleep(PAUSE);
        }
    }

    /// Saves each group of a cluster in a folder.
    pub fn cluster(&self, nodes: &[String], into: &Path) -> Result<Saved, Error> {
        // The nodes that were named may have no replica of a group.
        let members =
            self.network.members((nodes, DIRECTORY), self.within)?.into_iter().map(|it| it.address);
        let (mut nodes, mut done) = (nodes.to_vec(), Saved::default());
        nodes.extend(Vec::from_iter(members.filter(|it| !nodes.contains(it))));
        nodes.sort_by_cached_key(|it| !self.network.accepts(it, ONE));
        let inventory = self.inventory(&nodes, &mut done)?;
        saved::begin(into, inventory.clone(), Inventory::after)?;
        for group in inventory.groups() {
            match self.group((&nodes, group), &saved::file_of(into, group.number())) {
                Err(Error::Request(failure)) => done.missing.push((group, failure.to_string())),
                written => written.map(|()| done.count += 1)?,
            }
        }
        Ok(done)
    }

    /// Which groups the cluster has now.
    fn inventory(&self, nodes: &[String], done: &mut Saved) -> Result<Inventory, Error> {
        let groups = self
            .network
            .groups(nodes, self.within)?
            .into_iter()
            .map(|it| (it.0.number(), it.1.number()));
        let answer = |node: &str, number| self.network.answer(node, DIRECTORY, ONE, number);
        let ask = |node: &String| {
            let factor = answer(node, FIGURES)?
                .lines()
                .find_map(|it| it.strip_prefix("replication_factor ")?.parse().ok())?;
            Some((Inventory::identity_in(answer(node, IDENTITY)?)?, factor))
        };
        let unknown =
            "no node has named its cluster; upgrade the nodes, or save each group by itself";
        let (identity, factor) =
            nodes.iter().find_map(ask).ok_or_else(|| Error::Refused(unknown.to_owned()))?;
        // All are asked, because only the leader is sure to have applied every removal.
        let removed = Vec::from_iter(nodes.iter().filter_map(|it| answer(it, REMOVED)));
        done.warning = removed.is_empty().then_some(
            "no node has said which groups were removed, so a restored cluster may use their numbers again; upgrade the nodes",
        );
        Ok(removed.iter().fold(Inventory::new(identity, factor, groups), |it, answer| {
            it.with_removed_in(answer)
        }))
    }
}

/// The backup of a group in the folder of a cluster whose nodes may lie.
#[must_use]
pub fn certified_file(folder: &Path, group: GroupId) -> PathBuf {
    folder.join(format!("{}.backup", group.number()))
}

/// Fetches a newly certified state from these nodes.
type Fetch<'a> = &'a mut dyn FnMut((&[String], GroupId), Check<'_>) -> Result<Backup, Error>;

/// Saves the directory and each group of a cluster whose nodes may lie in an empty folder.
pub fn certified_cluster<S: Service<Command: Codec>>(
    into: &Path,
    config: &hybrid_cluster::Config,
    fetch: Fetch<'_>,
) -> Result<Saved, Error> {
    let files = fs::create_dir_all(into).and_then(|()| fs::read_dir(into));
    if files.map_err(not_written(into))?.next().is_some() {
        return Err(Error::Usage(format!(
            "{} is not empty, and its backups may need another directory; give a new folder",
            into.display()
        )));
    }
    let save =
        |group, it: &Backup| it.save(&certified_file(into, group)).map_err(not_written(into));
    let trust = |directory: &Backup| Trust::of_cluster(config.clone(), directory);
    let nodes = config.directory.node.members.iter().map(|it| it.address.clone());
    let nodes = Vec::from_iter(nodes.filter(|it| !it.is_empty()));
    let directory = fetch((&nodes, DIRECTORY), &|it| trust(it).map(drop))?;
    let (trust, mut done) = (trust(&directory)?, Saved::default());
    save(DIRECTORY, &directory)?;
    for group in trust.groups() {
        match fetch((&trust.addresses(group), group), &|it| trust.check::<S>(group, it)) {
            Ok(backup) => save(group, &backup).map(|()| done.count += 1)?,
            Err(Error::Request(Failure::NoAnswer { .. } | Failure::Unknown { .. })) => {
                done.missing.push((group, SILENT.to_owned()))
            }
            Err(error) => done.missing.push((group, Error::into_failure(error).to_string())),
        }
    }
    Ok(done)
}

/// Reads the backup of a group from such a folder.
pub fn load_certified(folder: &Path, group: GroupId) -> Result<Backup, String> {
    let file = certified_file(folder, group);
    Backup::load(&file).map_err(|error| format!("{}: {error}", file.display()))
}

/// Checks the directory in such a folder. Also returns the groups of which the folder has no backup.
pub fn open_certified(
    folder: &Path,
    former: hybrid_cluster::Config,
) -> Result<(Trust, Vec<GroupId>), Error> {
    let trust =
        Trust::of_cluster(former, &load_certified(folder, DIRECTORY).map_err(Error::Usage)?)?;
    let mut missing = trust.groups();
    missing.retain(|it| matches!(certified_file(folder, *it).try_exists(), Ok(false)));
    Ok((trust, missing))
}
