//! Changes that a node has taken without a quorum, and that no leader will ask it for: it has left its group, or the group has begun
//! anew.
//!
//! | what happened | what to do |
//! |---|---|
//! | the node was removed or evicted | start it once more. `quorate serve` learns that it has left, gives its changes to the group, and ends |
//! | that failed, or the node is part of your own program | stop it, and run `quorate data merge --config FILE --nodes A,B,C` with its file. For a state machine of your own, use `quorate_host::storage::unmerged::Unmerged`. For an `Application`, send its `application_commands` with a `Client` |
//! | the group was recovered | `quorate recover` merges the changes of its own node. Run `quorate data merge` for each other node before you empty its folder |
//!
//! `data merge` may be repeated. A restored group keeps each value of its backup that only the lost part of the log has replaced or deleted.
//! It also keeps one if the node has forgotten whether it or that log has deleted it.
//! With TLS the command needs the node's certificate, or one with the role `administer`.

use super::backup::{self, Backup, Error};
use super::divergence::{self, kept};
use super::store::OpenError;
use crate::config::Config;
use crate::disk::folder::{Folder, Identity, StateLimits};
use crate::service::Service;
use crate::service::application::{Application, Command, Hosted};
use crate::wire::address_book::Page;
use quorate::codec::Codec;
use quorate::crdt::{Actor, Delta, Document, VersionVector};
use quorate::group::Mergeable;
use quorate::reconcile;
use std::fmt;
use std::path::PathBuf;
use std::sync::Arc;

/// How many changes a group lacks. A value that replaces another counts as written and as removed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Changes {
    written: usize,
    removed: usize,
    has_retired: bool,
}

impl fmt::Display for Changes {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { written, removed, .. } = *self;
        write!(
            f,
            "{written} value{} written, {removed} removed",
            if written == 1 { "" } else { "s" }
        )
    }
}

impl Changes {
    /// Whether their [actors](Actor) have retired, so that the group can no longer merge them.
    #[must_use]
    pub const fn have_retired(&self) -> bool {
        self.has_retired
    }

    /// The changes in `own` of which the group's document no longer says whether it has them. `None` if there are none.
    pub(crate) fn retired<K, T>(group: &Document<K, T>, own: &Document<K, T>) -> Option<Self>
    where
        K: Codec + Ord + Clone,
        T: Codec + Clone,
    {
        let written = own.retired_in(group.seen(), &VersionVector::new())?;
        Some(Self { written, removed: 0, has_retired: true })
    }

    /// The changes of members that `own` has and the group's document lacks. `None` if there are none.
    pub(crate) fn between<K, T>(group: &Document<K, T>, own: &Document<K, T>) -> Option<Self>
    where
        K: Codec + Ord + Clone,
        T: Codec + Clone,
    {
        let count = |part: Delta<K, T>| {
            let is_new = |dot| !group.seen().has(dot);
            let written =
                part.values().filter(|it| it.0.actor != Actor::LOG && is_new(it.0)).count();
            Self { written, removed: part.removed(), has_retired: false }
        };
        parts(group, own).map(count).reduce(|sum, it| Self {
            written: sum.written.saturating_add(it.written),
            removed: sum.removed.saturating_add(it.removed),
            ..sum
        })
    }
}

/// The parts that give the group's document these changes, in order.
fn parts<K, T>(group: &Document<K, T>, own: &Document<K, T>) -> impl Iterator<Item = Delta<K, T>>
where
    K: Codec + Ord + Clone,
    T: Codec + Clone,
{
    let lacks =
        own.seen().iter().any(|(actor, upto)| actor != Actor::LOG && upto > group.seen().of(actor));
    let mut wanted = lacks.then(|| group.wanted().except(Actor::LOG));
    let own = lacks.then(|| own.handed_in_to(group));
    std::iter::from_fn(move || {
        let part = own.as_ref()?.missing(wanted.as_ref()?, reconcile::Config::new().bytes)?;
        wanted.take_if(|_| part.is_last);
        wanted.iter_mut().for_each(|it| it.advance(&part));
        Some(part.delta)
    })
}

pub(crate) mod on_platform {
    use super::{Backup, Config, Error, Mergeable, OpenError, Service, StateLimits};
    use super::{backup, divergence, parts};
    use crate::storage::platform::Platform;

    /// [`Unmerged::commands`](super::Unmerged::commands) for a Raft node whose data folder is on another platform, such as the simulator.
    ///
    /// # Errors
    /// [`Error`] if the folder or the backup cannot be read.
    pub fn merge_commands<S: Service + Mergeable>(
        platform: &impl Platform,
        config: &Config,
        backup: &Backup,
        state: S,
    ) -> Result<Vec<S::Command>, Error> {
        let own = divergence::open(platform, &config.node.data).map_err(OpenError::Aside)?.2;
        let group = backup::replica_of(config, StateLimits::default(), backup, state)?;
        Ok(own.iter().flat_map(|it| parts(group.state().document(), it)).map(S::merge).collect())
    }
}

/// What a group lacks, and the commands that give it that.
type Merge<C> = (Changes, Vec<C>);

/// A document, and the folder or file that has it.
type Stored<K, T> = (PathBuf, Document<K, T>);

/// Such changes in the data folder of a node that does not run. The folder stays locked.
pub struct Unmerged<S: Mergeable> {
    config: Config,
    /// The node's copy, and those that it has kept apart.
    documents: Vec<Stored<S::Place, S::Data>>,
    /// The addresses of the other nodes, if this one belongs to a cluster.
    others: Option<Vec<String>>,
    folder: Arc<Folder>,
}

impl<S: Mergeable> fmt::Debug for Unmerged<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Unmerged({})", self.folder.path().display())
    }
}

impl<A: Application> Unmerged<Hosted<A>> {
    /// [`commands`](Self::commands) for a Raft node of an application.
    ///
    /// ```no_run
    /// use quorate_host::service::application::{Application, Command, Hosted};
    /// use quorate_host::storage::{backup::{Backup, Error}, unmerged::Unmerged};
    ///
    /// fn to_send<A: Application>(node: &Unmerged<Hosted<A>>, group: &Backup) -> Result<Vec<Command<A>>, Error> {
    ///     Ok(node.application_commands(group)?.map(|(_, commands)| commands).unwrap_or_default())
    /// }
    /// ```
    ///
    /// # Errors
    /// As `commands`.
    pub fn application_commands(
        &self,
        backup: &Backup,
    ) -> Result<Option<Merge<Command<A>>>, Error> {
        self.commands(backup, Hosted::new(false))
    }

    /// [`is_merged`](Self::is_merged) for a Raft node of an application.
    ///
    /// # Errors
    /// As `is_merged`.
    pub fn application_is_merged(&self, before: &Backup, after: &Backup) -> Result<bool, Error> {
        self.is_merged(before, after, Hosted::new(false))
    }
}

impl<S: Service + Mergeable> Unmerged<S> {
    /// Reads the changes of a node. `None` if it has none.
    ///
    /// # Errors
    /// [`Error`] if the node runs, or its folder cannot be read.
    pub fn open(config: &Config) -> Result<Option<Self>, Error> {
        let data = &config.node.data;
        if crate::disk::folder::check_empty(data).is_ok() {
            return Err(Error::Empty { folder: data.clone() });
        }
        let aside = data.join(divergence::FOLDER);
        if !aside.try_exists().unwrap_or(true) {
            return Ok(None);
        }
        let folder = Folder::open(data, Identity { group: config.group.id, node: config.node.id })?;
        let document = divergence::read(data).map_err(OpenError::Aside)?;
        let mut documents = kept::read(&aside)?;
        documents.splice(..0, document.map(|it| (aside, it)));
        Ok((!documents.is_empty()).then(|| Self {
            config: config.clone(),
            documents,
            others: None,
            folder: folder.into(),
        }))
    }

    /// Those of one group of a cluster.
    pub(crate) fn of_group(
        config: Config,
        copies: Vec<S>,
        others: Vec<String>,
        folder: Arc<Folder>,
    ) -> Self {
        let documents =
            copies.iter().map(|it| (folder.path().join("log"), it.document().clone())).collect();
        Self { config, documents, others: Some(others), folder }
    }

    /// The number of the group that may lack the changes.
    #[must_use]
    pub const fn group(&self) -> u64 {
        self.config.group.id
    }

    /// Where the changes are.
    #[must_use]
    pub fn path(&self) -> PathBuf {
        self.folder.path().join(if self.others.is_some() { "log" } else { divergence::FOLDER })
    }

    /// The addresses of the other members, as the node last knew them.
    #[must_use]
    pub fn members(&self) -> Vec<String> {
        if let Some(others) = &self.others {
            return others.clone();
        }
        let page = self.folder.members().and_then(|it| postcard::from_bytes::<Page>(&it).ok());
        let saved = page.into_iter().flat_map(|it| it.members.into_values());
        let saved = saved.map(|it| (it.node.number(), it.address));
        // The configuration file takes precedence.
        let given = self.config.members.iter().map(|it| (it.id, it.address.clone()));
        let mut all: crate::sorted::SortedMap<_, _> = saved.chain(given).collect();
        all.remove(&self.config.node.id);
        all.into_values().collect()
    }

    /// What the group lacks that this backup is of, and the commands that merge it. Send them in this order; repeating one does no
    /// harm. `None` if the group lacks nothing. `state` is the empty state of a new group.
    ///
    /// # Errors
    /// [`Error`] if the backup cannot be read, or if the only changes that are left are of [actors](Actor) that have retired.
    pub fn commands(&self, backup: &Backup, state: S) -> Result<Option<Merge<S::Command>>, Error> {
        let replica = backup::replica_of(&self.config, StateLimits::default(), backup, state)?;
        let group = replica.state().document();
        for (_, own) in &self.documents {
            if let Some(changes) = Changes::between(group, own) {
                return Ok(Some((changes, parts(group, own).map(S::merge).collect())));
            }
        }
        self.check_actors(group).map(|()| None)
    }

    /// Whether the group has all changes, according to a backup from `after` it has taken the [`commands`](Self::commands) for the
    /// one from `before`. These commands can make their own actors retire, so `commands` cannot tell.
    ///
    /// # Errors
    /// As `commands`, for actors that had retired before.
    pub fn is_merged(&self, before: &Backup, after: &Backup, state: S) -> Result<bool, Error> {
        let after = backup::replica_of(&self.config, StateLimits::default(), after, state.clone())?;
        if self
            .documents
            .iter()
            .any(|it| Changes::between(after.state().document(), &it.1).is_some())
        {
            return Ok(false);
        }
        let before = backup::replica_of(&self.config, StateLimits::default(), before, state)?;
        self.check_actors(before.state().document()).map(|()| true)
    }

    fn check_actors(&self, group: &Document<S::Place, S::Data>) -> Result<(), Error> {
        for (path, own) in &self.documents {
            if let Some(changes) = Changes::retired(group, own) {
                return Err(Error::Retired { values: changes.written, folder: path.clone() });
            }
        }
        Ok(())
    }
}
