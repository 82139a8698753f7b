//! What the leader of the directory does: it makes the first map, evicts silent nodes, and submits the wishes of the nodes and the
//! next steps of the [plan](quorate::membership::placement).

use super::Io;
use super::directory::{Command, DIRECTORY, Directory};
use super::driver::Driver;
use super::known::Life;
use super::map::change::Change;
use super::map::membership::{Description, Membership, Record};
use super::map::steps::next_steps;
use super::map::{RULES, parts};
use super::state::OneOf;
use crate::logging::{Level, Line};
use crate::service::Service;
use crate::sorted::{SortedMap, SortedSet};
use crate::storage::backup::is_from_clock;
use quorate::StateMachine as _;
use quorate::id::{ClientId, Index, NodeId, Slot};
use quorate::replica::Request;
use quorate::time::{Instant, Span};

/// The shortest time between two changes of the map, and the longest between two looks at the nodes.
const PAUSE: Span = Span::millis(20);
const LOOK: Span = Span::millis(250);
/// For how many election timeouts a node must be silent before the plan takes that into account.
const PATIENCE: u64 = 5;

#[derive(Default, Debug)]
pub(crate) struct Planner {
    /// The lives of all nodes, for the first map. Only a server knows them.
    pub(crate) lives: SortedMap<NodeId, Life>,
    silent_since: SortedMap<NodeId, Instant>,
    /// What the last plan without a step was made from: the version of the map, the number of groups, and the silent nodes.
    settled: Option<(u64, usize, SortedSet<NodeId>)>,
    /// The last entry and the last sequence number that this node has submitted.
    submitted: Index,
    sequence: u64,
    /// The last such entry that dismisses a node.
    pub(super) dismissal: Index,
    next_at: Instant,
    look_at: Option<Instant>,
}

impl Planner {
    pub(super) const fn deadline(&self) -> Option<Instant> {
        self.look_at
    }
}

impl<S: Service> Driver<S> {
    pub(super) fn plan(&mut self, io: &mut impl Io) {
        let now = self.now.mono;
        let has_rules = self
            .directory()
            .and_then(Directory::rules_number)
            .is_some_and(|it| it.number() >= RULES);
        let Some(replica) =
            self.node.group(DIRECTORY).filter(|_| has_rules && self.takes_commands(DIRECTORY))
        else {
            self.planner.silent_since.clear();
            (self.planner.submitted, self.planner.dismissal) = (Index::ZERO, Index::ZERO);
            return self.planner.look_at = None;
        };
        let applied = replica.applied().entry.index;
        if now < self.planner.next_at || applied < self.planner.submitted {
            return self.planner.look_at = Some(now.after(PAUSE));
        }
        self.planner.look_at = Some(now.after(LOOK));
        self.planner.next_at = now.after(PAUSE);
        let mut changes = std::mem::take(&mut self.view.wishes);
        if self.directory().and_then(Directory::map).is_none() {
            return self.submit_changes(Vec::from_iter(self.first_map()), io);
        }
        let silent = self.silent_nodes();
        changes.extend(self.eviction(&silent, io));
        let Some((directory, map)) = self.directory().and_then(|it| Some((it, it.map()?))) else {
            return;
        };
        changes.retain(|it| directory.refounds() || !matches!(it, Change::Refound { .. }));
        // A group that is founded on nodes which have just died would never have a quorum.
        let is_founding = directory.count() >= map.groups.len();
        let silent =
            if is_founding { self.planner.silent_since.keys().copied().collect() } else { silent };
        let basis = Some((map.version, directory.count(), silent.clone()));
        if self.planner.settled != basis {
            let steps = next_steps(directory, map, &silent);
            self.planner.settled = basis.filter(|_| steps.is_empty());
            changes.extend(steps.into_iter().map(|it| match it {
                Change::Found(group, nodes) if is_from_clock(applied) => {
                    Change::FoundAt(group, nodes, applied)
                }
                it => it,
            }));
        }
        self.submit_changes(changes, io);
    }

    /// `None` until this node has met the present incarnation of each node.
    fn first_map(&self) -> Option<Change> {
        let record = |(slot, node): (Slot, NodeId)| {
            let incarnation =
                self.planner.lives.get(&node).filter(|it| it.slot == slot)?.incarnation;
            let (address, mark) = (self.view.address(node), incarnation.number());
            let (incarnation, description) =
                (Some(incarnation), Description { address, zone: String::new(), mark });
            Some((
                node,
                Record {
                    incarnation,
                    slot,
                    since: 0,
                    description,
                    is_described: false,
                    has_moved: false,
                    leaves: false,
                },
            ))
        };
        let mut nodes: SortedMap<_, _> =
            self.settings.slots().map(record).collect::<Option<_>>()?;
        nodes
            .entry(self.view.me)
            .and_modify(|it| (it.description, it.is_described) = (self.view.description(), true));
        let membership = Membership {
            identity: self.settings.seed,
            version: 0,
            replication_factor: self.settings.replication_factor.unwrap_or(nodes.len() as u8),
            election_timeout_ms: self.settings.election_timeout.as_millis(),
            nodes,
        };
        Some(Change::Begin { membership, replacements: self.settings.replaced.len() as u32 })
    }

    /// The nodes that have not answered for a while.
    fn silent_nodes(&mut self) -> SortedSet<NodeId> {
        let (now, patience) = (self.now.mono, self.settings.election_timeout.times(PATIENCE));
        let since = |node| (node, self.planner.silent_since.get(&node).copied().unwrap_or(now));
        let all = self.view.membership().into_iter().flat_map(|it| it.nodes.keys().copied());
        self.planner.silent_since =
            all.filter(|it| !self.runs(*it) || self.is_stuck(*it)).map(since).collect();
        self.planner
            .silent_since
            .iter()
            .filter(|it| now.since(*it.1) >= patience)
            .map(|it| *it.0)
            .collect()
    }

    /// Dismisses a node that has been silent for too long, if enough others answer to take its replicas.
    fn eviction(&self, silent: &SortedSet<NodeId>, io: &mut impl Io) -> Option<Change> {
        let (longest, nodes) = (self.settings.evict_after?, self.view.membership()?);
        let (node, record) = nodes.nodes.iter().find(|(node, it)| {
            let is_overdue = self
                .planner
                .silent_since
                .get(node)
                .is_some_and(|at| self.now.mono.since(*at) >= longest);
            // One broken link to this node is no reason.
            let others_agree =
                it.incarnation.is_none() || self.is_down(**node) || self.is_stuck(**node);
            is_overdue
                && others_agree
                && !it.leaves
                && nodes.can_spare(**node, |other| !silent.contains(&other) && self.runs(other))
        })?;
        let line = format!(
            "node {node} is evicted, because it has been silent for {} ms",
            longest.as_millis()
        );
        io.log(&Line::new(Level::Warn, line).by(self.view.me));
        Some(Change::Dismiss(*node, record.slot))
    }

    /// Submits as many of the changes as fit one batch. The others are made again.
    fn submit_changes(&mut self, mut changes: Vec<Change>, io: &mut impl Io) {
        // The length of the list takes two bytes.
        let mut size = 2;
        let fits = |it: &&Change| {
            size += postcard::to_stdvec(it).map_or(0, |it| it.len());
            size <= parts::most_bytes(self.settings.limits.batch)
        };
        changes.truncate(changes.iter().take_while(fits).count());
        if changes.is_empty() {
            return;
        }
        // Sessions with the highest numbers belong to critical commands.
        let client = ClientId::new(self.settings.seed >> 2);
        let mut requests = vec![Request::Open { client }];
        for part in parts::split(&postcard::to_stdvec(&changes).unwrap_or_default()) {
            self.planner.sequence += 1;
            let command = OneOf::Directory(Command::Part(part));
            requests.push(Request::Command { client, sequence: self.planner.sequence, command });
        }
        self.submit(DIRECTORY, &requests, io);
        self.planner.submitted =
            self.node.group(DIRECTORY).map_or(Index::ZERO, |it| it.raft().log().last().index);
        self.planner.look_at = Some(self.planner.next_at);
        if changes.iter().any(|it| matches!(it, Change::Dismiss(..))) {
            self.planner.dismissal = self.planner.submitted;
        }
    }
}
