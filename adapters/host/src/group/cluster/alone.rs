//! The groups of a cluster without a quorum. Each does [what a single group does](crate::group::degraded), with its records in the
//! shared log. A group gets its [`Merging`] only when a client or another member needs it, so an idle group pays nothing.

use super::Io;
use super::clients::Body;
use super::directory::DIRECTORY;
use super::driver::Driver;
use super::leftovers::Leftovers;
use super::report::Figure;
use super::state::{Inner, OneOf, RequestOf, State};
use super::wire::{NODES, Topic, encode_marked};
use crate::group::degraded::{Merges, Merging, Seen};
use crate::group::raft::driver::Errand;
use crate::group::raft::driver::age::Freshness;
use crate::logging::{Level, Line};
use crate::service::Service;
use crate::sorted::{SortedMap, SortedSet};
use crate::storage::asides::{Key, Records};
use crate::storage::divergence::{self, OpenError, Outcome};
use crate::storage::shared_log::Task;
use crate::wire::degraded::{accepts, age_in, answered};
use crate::wire::protocol::{Ask, ReplyBody};
use quorate::__private::merging::paced;
use quorate::group::degraded::Config;
use quorate::id::{GroupId, Index, NodeId};
use quorate::node::{Input, Node};
use quorate::quorum::Vote;
use quorate::replica::{self, Replica};
use quorate::rng::Rng;
use quorate::time::{Instant, Now, Span};
use std::collections::VecDeque;
use std::ops::RangeInclusive;

/// For how many replicas that it has given up a node remembers the answers.
const FORMER: usize = 256;

/// The part of one group that works without a quorum, and when it is due.
type Scheduled<S> = (Box<dyn Merging<S>>, Option<Instant>);

/// What a node keeps for its groups without a quorum.
pub(crate) struct DegradedGroups<S: Service> {
    config: Config,
    /// `None` unless the state merges.
    pub(super) merges: Option<Box<dyn Merges<S>>>,
    pub(super) groups: SortedMap<GroupId, Scheduled<S>>,
    due: SortedSet<(Instant, GroupId)>,
    /// Those of the replicas that this node has given up, the oldest first. A client may still repeat a change.
    former: VecDeque<(GroupId, Box<dyn Merging<S>>)>,
    /// The records that are on their way to the disk, in order, each with its number.
    writing: VecDeque<(Key, u64)>,
    pub(super) leftovers: Leftovers<S>,
    pub(super) hints_at: Option<Instant>,
    /// The time of the first turn.
    began: Option<Instant>,
    /// The groups that take changes without a quorum.
    degraded: SortedSet<GroupId>,
}

impl<S: Service> Default for DegradedGroups<S> {
    fn default() -> Self {
        let (groups, due, writing, leftovers, degraded) = Default::default();
        let config = Config::new();
        Self {
            config,
            merges: None,
            groups,
            due,
            former: VecDeque::new(),
            writing,
            leftovers,
            hints_at: None,
            began: None,
            degraded,
        }
    }
}

impl<S: Service> DegradedGroups<S> {
    pub(super) fn deadline(&self) -> Option<Instant> {
        [self.due.first().map(|it| it.0), self.hints_at, self.leftovers.deadline()]
            .into_iter()
            .flatten()
            .min()
    }

    /// Lets a group take a step at the end of this turn, if it has a [`Merging`].
    pub(super) fn stir(&mut self, group: GroupId) {
        self.schedule(group, Some(Instant::ORIGIN));
    }

    /// Whether a record with this key is not durable yet.
    pub(super) fn is_writing(&self, key: Key) -> bool {
        self.writing.iter().any(|it| it.0 == key)
    }

    fn schedule(&mut self, group: GroupId, at: Option<Instant>) {
        if let Some((_, due)) = self.groups.get_mut(&group) {
            std::mem::replace(due, at).inspect(|before| _ = self.due.remove(&(*before, group)));
            self.due.extend(at.map(|at| (at, group)));
        }
    }

    /// The figures of each of these groups. A state that merges always has them.
    pub(super) fn figures(&self, groups: RangeInclusive<GroupId>) -> impl Iterator<Item = Figure> {
        let zeros = ["degraded", "degraded_overdue", "unmerged_bytes"].map(|it| (it, 0));
        let all = self.groups.range(groups).map(|it| it.1.0.figures());
        all.chain(self.merges.as_ref().map(|_| zeros)).flatten()
    }

    /// What a group does without a quorum, or for the directory how many have none.
    pub(super) fn trouble(&self, group: GroupId) -> Option<String> {
        if group != DIRECTORY {
            return self.groups.get(&group)?.0.trouble();
        }
        let (count, first) = (self.degraded.len(), self.degraded.first()?);
        Some(format!(
            "takes changes without a quorum (groups: {count}, the first is group {first})"
        ))
    }
}

pub(super) fn seen<S: Service>(node: &Node<State<S>>, group: GroupId) -> Option<Seen<'_, S>> {
    let replica = node.group(group)?;
    match replica.state() {
        State::Service(state) => Some(Seen::of(replica, state)),
        State::Directory(_) => None,
    }
}

impl<S: Service> Driver<S> {
    /// Lets the groups take changes without a quorum, and takes over the records that they have written before.
    pub(crate) fn merge_with(
        &mut self,
        merges: Box<dyn Merges<S>>,
        longest: Option<Span>,
        records: Records,
    ) -> Result<(), OpenError> {
        self.alone.config = paced(self.alone.config, self.settings.election_timeout);
        self.alone.config.longest = longest.unwrap_or(self.alone.config.longest);
        for (key @ (group, since), records) in records.into_iter().filter(|it| it.0.0 != NODES) {
            let is_open = self.groups.get(&group).is_some_and(|it| it.since == since);
            match seen(&self.node, group).filter(|_| is_open) {
                Some(replica) => {
                    let it =
                        merges.alone(replica, self.alone.config, &records, self.seed_of(key))?;
                    self.alone.groups.insert(group, (it, None));
                    self.alone.stir(group);
                }
                None => self
                    .alone
                    .leftovers
                    .add(key, merges.copy_in(&records, (self.settings.state)())?),
            }
        }
        self.alone.merges = Some(merges);
        Ok(())
    }

    fn seed_of(&self, (group, since): Key) -> u64 {
        Rng::new(!self.settings.seed ^ group.number()).draw() ^ since
    }

    /// Since when this node knows of no leader of a group. `None` too while it has nothing of the group.
    fn lost_at(&self, group: GroupId) -> Option<Instant> {
        let raft = self.node.group(group)?.raft();
        let is_lost = raft.leader().is_none() && raft.log().last().index > Index::ZERO;
        self.groups.get(&group).filter(|_| is_lost)?.lost_at.or(self.alone.began)
    }

    /// Gives a group its [`Merging`], if it can have one. A copy of a data folder may have forgotten its own changes.
    fn begin_alone(&mut self, group: GroupId) -> Option<()> {
        if self.alone.groups.contains_key(&group)
            || self.view.map().is_none()
            || self.floors.is_some()
        {
            return None;
        }
        let replica =
            seen(&self.node, group).filter(|it| it.raft.log().last().index > Index::ZERO)?;
        let seed = self.seed_of((group, self.groups.get(&group)?.since));
        let mut it =
            self.alone.merges.as_ref()?.alone(replica, self.alone.config, &[], seed).ok()?;
        // So it learns since when there is no quorum.
        self.lost_at(group).inspect(|at| drop(it.errands(replica, Now { mono: *at, ..self.now })));
        self.alone.groups.insert(group, (it, None));
        Some(())
    }

    /// The age of a group's state, if it has no quorum and the request accepts that. The group gets its [`Merging`] for a change.
    #[inline]
    pub(super) fn age_for(&mut self, group: GroupId, request: &RequestOf<S>) -> Option<Span> {
        let has_waited = |at| self.now.mono.since(at) >= self.alone.config.after;
        (accepts(request.number) && self.lost_at(group).is_some_and(has_waited)).then(|| {
            if matches!(request.ask, Ask::Submit(_)) {
                self.begin_alone(group);
            }
            self.age(group)
        })
    }

    /// The reply to a command that an earlier replica on this node has taken, with its number.
    pub(super) fn repeated(&self, group: GroupId, it: &RequestOf<S>) -> Option<(u64, Body<S>)> {
        let Ask::Submit(replica::Request::Command { client, sequence, .. }) = it.ask else {
            return None;
        };
        let mut former = self.alone.former.iter().filter(|it| it.0 == group);
        let response =
            Inner(OneOf::Service(former.find_map(|it| it.1.response(client, sequence))?));
        let is_durable = self.alone.writing.iter().all(|it| it.0.0 != group);
        let number =
            if accepts(it.number) { answered(it.number, self.age(group)) } else { it.number };
        Some((number, if is_durable { ReplyBody::Done(response) } else { ReplyBody::Unknown }))
    }

    /// An idle group sends nothing by which a member could know that its state is current. So the age counts from its last entry.
    fn age(&self, group: GroupId) -> Span {
        let written =
            self.node.group(group).map(|it| Freshness::Written(it.applied().stamp).age(self.now));
        // The civil clock may have been set back.
        let applied_at = self.groups.get(&group).and_then(|it| it.applied_at);
        let lost = applied_at.or_else(|| self.lost_at(group)).map(|at| self.now.mono.since(at));
        written.max(lost).unwrap_or(Span::micros(u64::MAX))
    }

    pub(super) fn hear_alone(&mut self, from: NodeId, bytes: &[u8]) -> Option<()> {
        let (group, epoch, bytes): (GroupId, u64, Vec<u8>) = postcard::from_bytes(bytes).ok()?;
        self.admits(group, from, epoch).then_some(())?;
        let slot = self.placement(group).and_then(|(it, nodes)| it.on(from, nodes))?.slot;
        self.begin_alone(group);
        self.alone.groups.get_mut(&group)?.0.hear(seen(&self.node, group)?, self.now, slot, &bytes);
        self.alone.stir(group);
        Some(())
    }

    /// An idle leader has no timer, so it would never notice that it has lost its quorum. This wakes each one that may have.
    pub(super) fn wake_lonely_leaders(&mut self, io: &mut impl Io) {
        let lonely = |group| {
            let raft = self
                .node
                .group(group)
                .map(Replica::raft)
                .filter(|it| it.leads() && it.is_quiesced())?;
            let runs = |slot| Some(self.node.node_in(group, slot).is_some_and(|it| self.runs(it)));
            (raft.configuration().vote(runs) != Vote::Won).then_some((group, raft.config().me))
        };
        for (group, me) in Vec::from_iter(self.node.groups().filter_map(lonely)) {
            self.step(Input::Group { group, input: replica::Input::Suspect(me) }, io);
        }
    }

    /// Takes the steps that are due.
    pub(super) fn follow_alone(&mut self, io: &mut impl Io) {
        let now = self.now.mono;
        self.alone.began.get_or_insert(now);
        let was_degraded = !self.alone.degraded.is_empty();
        for group in
            Vec::from_iter(self.alone.due.iter().take_while(|it| it.0 <= now).map(|it| it.1))
        {
            self.step_alone(group, io);
        }
        if was_degraded == self.alone.degraded.is_empty() {
            let line = match self.alone.trouble(DIRECTORY) {
                Some(it) => Line::new(Level::Warn, format!("this node {it}")),
                None => Line::new(
                    Level::Info,
                    "this node no longer takes changes without a quorum".to_owned(),
                ),
            };
            io.log(&line.by(self.view.me));
        }
        self.offer_leftovers(io);
        self.save_hints(io);
    }

    fn step_alone(&mut self, group: GroupId, io: &mut impl Io) -> Option<()> {
        let (it, _) = self.alone.groups.get_mut(&group)?;
        let mut errands = it.errands(seen(&self.node, group)?, self.now);
        let (tasks, deadline) = (std::mem::take(&mut it.disk().tasks), it.deadline());
        match it.trouble() {
            Some(_) => self.alone.degraded.insert(group),
            None => self.alone.degraded.remove(&group),
        };
        self.alone.schedule(group, deadline);
        let key = (group, self.groups.get(&group)?.since);
        for task in tasks {
            match task {
                divergence::Task::Replace(number, it) => {
                    self.store_aside(key, (true, number), it, io)
                }
                divergence::Task::Append(number, it) => {
                    self.store_aside(key, (false, number), it, io)
                }
                divergence::Task::Keep(values, it) => io.disk(Task::Keep(group, values, it)),
            }
        }
        for errand in &mut errands {
            if let Errand::Reply { number, .. } = errand {
                *number = age_in(*number).map_or(*number, |_| answered(*number, self.age(group)));
            }
        }
        let epoch = self.placement(group).map_or(0, |it| it.0.epoch);
        self.run_errands(group, errands, |it| encode_marked(Topic::Alone, &(group, epoch, it)), io);
        Some(())
    }

    /// Submits requests for which no client waits.
    pub(super) fn submit_to_service(
        &mut self,
        group: GroupId,
        requests: Vec<replica::Request<S::Command>>,
        io: &mut impl Io,
    ) {
        let requests = Vec::from_iter(
            requests.into_iter().map(|it| super::state::submitted(it, OneOf::Service)),
        );
        self.submit(group, &requests, io);
    }

    /// Writes a record beside the groups. `number` is what the group's [`Merging`] calls it.
    pub(super) fn store_aside(
        &mut self,
        key: Key,
        (replaces, number): (bool, u64),
        record: Vec<u8>,
        io: &mut impl Io,
    ) {
        self.alone.writing.push_back((key, number));
        io.disk(Task::Aside(key, replaces, record));
    }

    /// So many more of these records are durable.
    pub(super) fn stored_asides(&mut self, count: usize) {
        for _ in 0..count {
            let Some(((group, since), number)) = self.alone.writing.pop_front() else { return };
            if (group, since) == super::databases::REMOVAL {
                self.stored_removal();
            }
            let is_open = self.groups.get(&group).is_some_and(|it| it.since == since);
            if let Some((it, _)) = self.alone.groups.get_mut(&group).filter(|_| is_open) {
                it.disk().hear(Outcome::Durable(number));
                self.alone.stir(group);
            }
        }
    }

    /// This node is about to give up its replica of a group. The changes that the group may lack stay.
    pub(super) fn end_alone(&mut self, group: GroupId, io: &mut impl Io) -> Option<()> {
        self.alone.groups.get_mut(&group)?.0.abandon();
        self.step_alone(group, io);
        self.alone.schedule(group, None);
        self.alone.degraded.remove(&group);
        let (it, _) = self.alone.groups.remove(&group)?;
        self.alone.leftovers.add((group, self.groups.get(&group)?.since), it.copy());
        self.alone.former.push_back((group, it));
        self.alone.former.drain(..self.alone.former.len().saturating_sub(FORMER));
        Some(())
    }

    /// The line for the log of a node that ends with changes which its groups may lack.
    pub(crate) fn farewell(&self) -> Option<String> {
        let lacks = |(group, it): &(&GroupId, &Scheduled<S>)| {
            seen(&self.node, **group).and_then(|replica| it.0.farewell(replica)).is_some()
        };
        let open = self.alone.groups.iter().filter(lacks).map(|it| *it.0);
        let all = SortedSet::from_iter(open.chain(self.alone.leftovers.groups()));
        Some(format!(
            "this node ends with changes that were taken without a quorum, and that their groups may lack (groups: {}, the first is \
             group {}); keep its data folder until they are merged",
            all.len(),
            all.first()?
        ))
    }
}
