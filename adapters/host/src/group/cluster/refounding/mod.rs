//! A group that has lost its quorum for good is founded again under its number, while the others serve.
//!
//! The [operator's client](crate::client::refounding) gives one node a state. That *founder* stores it, and asks the directory for a
//! placement with itself as the only member. The plan then adds the other replicas.
//!
//! 1. Only a group whose running replicas can elect no leader is refounded, and only if all others are declared stopped (the client).
//! 2. The new placement keeps no replica of an earlier epoch, so the [rules of epochs](super::map::placement) shut all of them out.
//! 3. A node stores one state for one epoch, and the directory takes the wish only in that epoch, so at most one state wins.
//! 4. The placement lists no founders, so a node that lacks the state never begins the group empty (`Placement::refounded`).
//! 5. Positions and terms begin above all former ones, so tokens rise and no former log looks newer (`anew::refounded`).
//! 6. A node that knows its map to be outdated serves no client, so a returning replica grants nothing (`View::lacks_placements`).
//! 7. The founder takes no write while it lacks a second voter, so its death loses nothing new (`lacks_partner`).
//!
//! What an operator sees:
//!
//! - Every node deletes its former replica, also one that returns later, and gives the group the changes that it has taken without a quorum.
//!   To use the replica of a stopped node, run `quorate recover --into FOLDER` there, and restore the file of the group.
//! - The group begins with one replica. If it should have more, it takes no write until a second one votes. The command returns when the group
//!   has its replicas, as far as enough nodes run. Its clients need no restart.
//! - The positions begin at the founder's wall clock if most nodes that run agree with it, and it has passed the former ones. Otherwise they
//!   begin far above those.
//! - The leases get the time that they had left in the state.

pub(crate) mod protocol;

use super::directory::DIRECTORY;
use super::driver::Driver;
use super::map::change::Change;
use super::map::placement::Course;
use super::settings::LIMITS;
use super::view::View;
use super::wire::NODES;
use super::{Io, anew, backup};
use crate::logging::{Level, Line};
use crate::service::Service;
use crate::storage::asides::{Key, Records};
use crate::storage::backup::{Backup, Error};
use crate::storage::shared_log::{Image, Task};
use protocol::{Attempt, GOT, Holder, Log, Origin, Said, Step, Survey};
use quorate::id::{GroupId, Index, NodeId};
use quorate::limits::SNAPSHOT_RESERVE;
use quorate::raft::Raft;
use quorate::time::{Instant, Span};
use serde::{Deserialize, Serialize};

/// The rules number from which on the directory refounds groups.
pub(super) const RULES: u8 = 7;
/// The record with the [`Staged`] state.
const KEY: Key = (NODES, 4);
/// For how long after its last request an attempt keeps others waiting, and its file stays in memory.
const EXCLUSIVE: Span = Span::secs(1);
const KEPT: Span = Span::secs(60);

const DATABASES: &str = "the groups of this cluster are databases, which begin anew only all together; use `start::anew::restore_databases`";
const NO_RULES: &str = "this needs rules 7, and `quorate status --group 0` shows which nodes hold them back; if these are lost, start \
    another node with --force-rules";

/// A state that waits on the disk for the directory's decision.
#[derive(Serialize, Deserialize)]
struct Staged {
    group: GroupId,
    attempt: Attempt,
    at: Index,
    beginning: anew::Beginning,
    /// Always true. Version 0.1.2 reads it from the stored form, and then counts no time since the state was written.
    is_held_back: bool,
}

/// What a node keeps as a founder. It serves one attempt at a time.
#[derive(Default)]
pub(crate) struct Refounding {
    /// The attempt, the time of its last request, and its backup's file.
    file: Option<(Attempt, Instant, Vec<u8>)>,
    staged: Option<Staged>,
    /// Whether the staged state was found in a copy of a data folder. The original may have begun the group with it.
    is_copied: bool,
}

impl Refounding {
    pub(crate) fn recover(records: &Records, is_copied: bool) -> Self {
        let staged = records.get(&KEY).and_then(|it| postcard::from_bytes(it.first()?).ok());
        Self { file: None, staged, is_copied }
    }
}

/// Whether this leader is the only voter of a refounded group that should have more.
#[inline]
pub(super) fn lacks_partner(raft: &Raft, view: &View) -> bool {
    raft.config().voters.is_empty()
        && raft.leads()
        && raft.configuration().voters().len() == 1
        && view.membership().is_some_and(|it| it.replicas_among(|_| true) > 1)
}

impl<S: Service> Driver<S> {
    /// Answers the operator's client, or says why that is refused.
    pub(super) fn refound(
        &mut self,
        (group, step): (GroupId, Step),
        io: &mut impl Io,
    ) -> Result<Said, String> {
        self.follow_refounding(io);
        match step {
            _ if S::IS_DETACHED => Err(DATABASES.to_owned()),
            _ if group == DIRECTORY => Err(
                "group 0 is the directory, without which the cluster must begin anew; use `quorate recover` or `quorate restore`".to_owned(),
            ),
            Step::Survey => self.survey(group),
            Step::Look => Ok(Said::Replica {
                of: (self.view.membership().map_or(0, |it| it.identity), self.view.me),
                epoch: self.placement(group).map(|it| it.0.epoch),
                log: self.node.group(group).map(|it| Log {
                    slot: it.raft().config().me,
                    last: it.raft().log().last(),
                    configuration: *it.raft().configuration(),
                    leads: self.takes_commands(group) && !lacks_partner(it.raft(), &self.view),
                }),
            }),
            Step::Put(attempt, offset, bytes) => match self.file_of(group, attempt) {
                _ if offset > LIMITS.snapshot * SNAPSHOT_RESERVE => Err(Error::State.to_string()),
                Some(file) if file.len() == offset => {
                    file.extend(bytes);
                    Ok(Said::Part(Vec::new()))
                }
                _ => Ok(Said::Again),
            },
            Step::Get(attempt, offset) => {
                let is_first = offset == 0 && self.file_of(group, attempt).is_some();
                let own = is_first.then(|| self.remains_of(group)).transpose()?;
                let part = self.file_of(group, attempt).and_then(|file| {
                    own.into_iter().for_each(|it| *file = it.to_bytes());
                    Some(file.get(offset..)?.iter().take(GOT).copied().collect())
                });
                Ok(part.map_or(Said::Again, Said::Part))
            }
            Step::Begin { attempt, source, above, stopped } => {
                let Some(at) = self.stage((group, attempt), above, io)? else {
                    return Ok(Said::Again);
                };
                if stopped.iter().any(|it| self.runs(*it)) {
                    return Ok(Said::Again);
                }
                if !self.alone.is_writing(KEY) {
                    let (founder, epoch) = ((self.view.me, self.view.incarnation), attempt.epoch);
                    self.view.wish(Change::Refound { group, epoch, founder, origin: Origin { source, at } });
                }
                Ok(Said::Staged(at))
            }
        }
    }

    fn survey(&self, group: GroupId) -> Result<Said, String> {
        let Some(directory) = self.directory().filter(|_| self.takes_commands(DIRECTORY)) else {
            let all = self.nodes_of(DIRECTORY).into_iter().filter(|it| self.runs(*it));
            return Ok(Said::Elsewhere(all.map(|it| self.view.address(it)).collect()));
        };
        let map = directory.map().filter(|_| directory.refounds()).ok_or(NO_RULES)?;
        let placement = map.groups.get(&group).ok_or_else(|| {
            format!("the cluster has no group {group}; `quorate group list` shows its groups")
        })?;
        let holder =
            |node: NodeId| Holder { node, address: self.view.address(node), runs: self.runs(node) };
        // A voter that has died keeps its place until its node leaves.
        let dead =
            placement.members.iter().filter(|it| it.course == Course::Stays && !self.runs(it.node));
        let places = usize::from(map.membership.replication_factor).saturating_sub(dead.count());
        Ok(Said::Survey(Survey {
            cluster: map.membership.identity,
            epoch: placement.epoch,
            reached: placement.reached(),
            nodes: map.membership.present().map(|it| it.0).collect(),
            holders: placement.existing(&map.membership).map(|it| holder(it.node)).collect(),
            wanted: map.membership.replicas_among(|it| self.runs(it)).min(places),
            origin: directory.origin(group),
        }))
    }

    /// The file of an attempt. `None` if its epoch is over, or another attempt is in the way.
    fn file_of(&mut self, group: GroupId, attempt: Attempt) -> Option<&mut Vec<u8>> {
        self.placement(group).filter(|it| it.0.epoch == attempt.epoch)?;
        let (now, Refounding { file, staged, is_copied }) = (self.now.mono, &mut self.refounding);
        file.take_if(|it| it.0 != attempt && now.since(it.1) >= EXCLUSIVE);
        if file.as_ref().is_some_and(|it| it.0 != attempt) {
            return None;
        }
        if let Some(other) = staged.as_ref().filter(|it| it.attempt != attempt || *is_copied) {
            // Its wish may be under way, so only a later epoch frees its place.
            let (group, epoch) = (other.group, other.attempt.epoch);
            self.view.wish(Change::Move { group, epoch, from: None, to: None });
            return None;
        }
        let (_, used, bytes) = file.get_or_insert((attempt, now, Vec::new()));
        *used = now;
        Some(bytes)
    }

    /// The state of this node's replica after all entries of its log, whether they were committed or not.
    fn remains_of(&self, group: GroupId) -> Result<Backup, String> {
        let remains = self.node.group(group).and_then(|it| {
            let mut twin = self.settings.twin(group, it).ok()?;
            twin.apply_whole_log();
            backup::of(&twin, (group, self.view.me))
        });
        remains
            .ok_or_else(|| format!("node {} cannot read its replica; restore a backup", self.me()))
    }

    /// Stores the state in the file of an attempt, once. Returns its position, which is `above` this one.
    fn stage(
        &mut self,
        (group, attempt): (GroupId, Attempt),
        above: Index,
        io: &mut impl Io,
    ) -> Result<Option<Index>, String> {
        let Some(file) = self.file_of(group, attempt).map(std::mem::take) else { return Ok(None) };
        if file.is_empty() || self.refounding.staged.is_some() {
            return Ok(self.refounding.staged.as_ref().map(|it| it.at));
        }
        let me = self.view.me;
        let backup = Backup::from_bytes(&file).map_err(|why| format!("the backup {why}"))?;
        let running = self.view.nodes().into_iter().filter(|it| self.runs(*it)).count();
        let wall = self.now.wall.filter(|_| self.clocks.is_shared_by_most(running));
        let begun = anew::refounded(&backup, (self.settings.state)(), above, wall);
        let (at, beginning) = begun.map_err(|why| format!("node {me}: {why}"))?;
        let staged = Staged { group, attempt, at, beginning, is_held_back: true };
        self.store_aside(KEY, (true, 0), postcard::to_stdvec(&staged).unwrap_or_default(), io);
        (self.refounding.staged, self.refounding.is_copied) = (Some(staged), false);
        Ok(Some(at))
    }

    /// Once the epoch of the staged state is over: begins the group with it if it has won, and drops it.
    pub(super) fn follow_refounding(&mut self, io: &mut impl Io) {
        let (Refounding { file, staged, is_copied }, map) = (&mut self.refounding, self.view.map());
        file.take_if(|it| self.now.mono.since(it.1) >= KEPT);
        let placed = |group| Some((group, map?.groups.get(&group)?, &map?.membership));
        let is_over =
            |it: &mut Staged| placed(it.group).is_none_or(|now| now.1.epoch > it.attempt.epoch);
        let Some(Staged { group, at, beginning: (snapshot, record), .. }) = staged.take_if(is_over)
        else {
            return;
        };
        *file = None;
        let is_blank =
            self.node.group(group).is_some_and(|it| it.raft().log().last().index == Index::ZERO);
        let won = placed(group).filter(|it| it.1.is_refounded_by(self.view.me, at));
        if let Some(placed) = won.filter(|_| is_blank && !*is_copied) {
            io.disk(Task::Rewrite(group, Some(snapshot.clone()), record.clone()));
            let image =
                Image { snapshot: Some(snapshot), records: vec![record], ..Image::default() };
            let _ = self.node.close(group);
            let line = match self.settings.open_placed(&mut self.node, placed, image) {
                Ok(()) => {
                    Line::new(Level::Info, format!("group {group} begins anew at entry {at}"))
                }
                Err(why) => {
                    Line::new(Level::Error, format!("group {group} cannot be opened: {why}"))
                }
            };
            io.log(&line.by(self.view.me));
        }
        self.store_aside(KEY, (true, 0), Vec::new(), io);
    }
}
