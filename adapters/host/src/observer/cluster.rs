//! Observes a node with many groups, whether its nodes may lie or not.
//!
//! It remembers only the nodes that are silent and the groups that lack a leader, so an idle group costs it nothing. It needs a
//! [`Census`] only when an operator asks, or when one of these or the placements have changed.
//!
//! Both kinds of cluster describe their groups to one observer. Its *census* (`host/src/wire/census.rs`) is the
//! only place that judges a group: the log, the metrics, the page and the commands show it.
//!
//! A node that lies or is cut off can give a wrong answer. The commands and the page therefore sort the nodes' answers by how many replicas
//! run in each, and use the median.

use super::health::STALL;
use super::{AGAIN, Durations, EventLog, Survey};
use crate::logging::{Level, Line};
use crate::sorted::SortedMap;
use crate::wire::census::{Census, Condition, Presence};
use quorate::event::Event;
use quorate::id::{GroupId, NodeId};
use quorate::raft::Raft;
use quorate::time::{Instant, Span};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

/// How often it looks at the nodes. A node is down if two looks in a row find it silent.
const LOOK: Span = Span::secs(1);
/// One failure takes the leaders of many groups, so the losses in this time count as one change of the leader.
const ONE_FAILURE: Span = Span::secs(10);
/// The most groups that the figures name.
const NAMED: usize = 16;
/// The log has so many lines about single groups in each `QUIET`. Hundreds of groups often have the same to say.
const LINES: u32 = 10;
const QUIET: Span = Span::secs(10);

/// What all members of a node count together.
#[derive(Debug, Default)]
pub(crate) struct Totals {
    /// With the time from which a lost leader counts again.
    events: Mutex<(EventLog, Instant)>,
    pub(crate) commits: Durations,
}

impl Totals {
    fn events(&self) -> MutexGuard<'_, (EventLog, Instant)> {
        self.events.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub(crate) fn count(&self, event: Event) {
        self.events().0.count_event(event);
    }

    /// A group has another leader, because the former one has failed.
    pub(crate) fn lose_leader(&self, now: Instant) {
        let (events, counts_at) = &mut *self.events();
        if now >= *counts_at {
            *counts_at = now.after(ONE_FAILURE);
            events.count("leader_changes");
        }
    }
}

#[derive(Debug, Default)]
pub(crate) struct ClusterObserver {
    pub(crate) totals: Arc<Totals>,
    /// The other nodes, and since when each is silent.
    nodes: SortedMap<NodeId, Option<Instant>>,
    /// Since when each of these replicas knows no leader.
    leaderless: SortedMap<GroupId, Instant>,
    pub(crate) look_at: Instant,
    /// What the last census for the log rested on: the version of the placements, the nodes that were down, and how many groups waited.
    basis: (u64, Vec<NodeId>, usize),
    census_at: Instant,
    /// What the log last said about sick groups, and when it repeats that.
    told: (Vec<String>, Instant),
    /// When the count of lines about single groups begins anew, and how many there were.
    lines: (Instant, u32),
}

impl ClusterObserver {
    /// Notes whether a replica that has taken a step knows a leader. `None` if the node does not run it any more.
    #[inline]
    pub(crate) fn follow(&mut self, now: Instant, group: GroupId, raft: Option<&Raft>) {
        if raft.is_some_and(|it| it.leader().is_none()) {
            self.leaderless.entry(group).or_insert(now);
        } else {
            self.leaderless.remove(&group);
        }
    }

    /// Takes the version of the placements, and whether each other node is silent. `has` says whether the node still has a group.
    /// Call it at [`look_at`](Self::look_at). Returns whether the log needs to be [told](Self::tell) of a census.
    pub(crate) fn look(
        &mut self,
        now: Instant,
        version: u64,
        nodes: &[(NodeId, bool)],
        has: &dyn Fn(GroupId) -> bool,
    ) -> bool {
        self.look_at = now.after(LOOK);
        let since = |node| self.nodes.get(&node).copied().flatten().unwrap_or(now);
        self.nodes =
            nodes.iter().map(|&(node, is_silent)| (node, is_silent.then(|| since(node)))).collect();
        self.leaderless.retain(|group, _| has(*group));
        let down = self.nodes.keys().copied().filter(|it| self.is_down(*it)).collect();
        let basis =
            (version, down, self.leaderless.keys().filter(|it| self.waits(now, **it)).count());
        let repeats = !self.told.0.is_empty() && now >= self.told.1;
        let is_due = now >= self.census_at && (basis != self.basis || repeats);
        if is_due {
            (self.basis, self.census_at) = (basis, now.after(STALL));
        }
        is_due
    }

    fn is_down(&self, node: NodeId) -> bool {
        self.nodes
            .get(&node)
            .copied()
            .flatten()
            .is_some_and(|since| since.after(LOOK) < self.look_at)
    }

    fn waits(&self, now: Instant, group: GroupId) -> bool {
        self.leaderless.get(&group).is_some_and(|since| now.since(*since) >= STALL)
    }

    /// What the voter on a node does. `own` is its replica, if that runs on this node.
    pub(crate) fn presence(
        &self,
        now: Instant,
        (group, node): (GroupId, NodeId),
        own: Option<&Raft>,
    ) -> Presence {
        match own {
            Some(raft) if raft.leads() => Presence::Leads,
            Some(raft) if raft.leader().is_none() && self.waits(now, group) => Presence::Waits,
            None if self.is_down(node) => Presence::Down,
            _ => Presence::Runs,
        }
    }

    /// The lines about what has changed since the last census.
    pub(crate) fn tell(&mut self, now: Instant, census: &Census) -> Vec<Line> {
        let mut before = std::mem::replace(&mut self.told.0, census.complaints());
        if self.told.0.is_empty() && !before.is_empty() {
            return vec![Line::new(Level::Info, "all groups have their replicas again")];
        }
        if before.is_empty() || now >= self.told.1 {
            (before, self.told.1) = (Vec::new(), now.after(AGAIN));
        }
        let new = self.told.0.iter().filter(|it| !before.contains(it));
        new.map(|it| Line::new(Level::Warn, it).because("sick_groups")).collect()
    }

    /// What the log has of a member's line: all lines of the directory, and the first warnings of the other groups.
    pub(crate) fn line(&mut self, now: Instant, group: GroupId, mut line: Line) -> Option<Line> {
        if group != GroupId::ZERO {
            (line.level != Level::Info).then_some(())?;
            if now >= self.lines.0 {
                self.lines = (now.after(QUIET), 0);
            }
            self.lines.1 = self.lines.1.saturating_add(1);
            if self.lines.1 > LINES {
                let text = || {
                    format!(
                        "further lines about single groups are left out for {} s",
                        QUIET.as_millis() / 1_000
                    )
                };
                return (self.lines.1 == LINES + 1).then(|| Line::new(Level::Warn, text()));
            }
        }
        line.text = format!("group {group}: {}", line.text);
        Some(line)
    }

    /// The figures of the node.
    pub(crate) fn figures(
        &self,
        now: Instant,
        census: &Census,
        mut survey: Survey,
    ) -> Vec<(String, u64)> {
        let count = |condition| census.those(condition).count() as u64;
        survey.sum(self.totals.events().0.figures().chain([
            ("groups", census.groups.len().saturating_sub(1) as u64),
            ("groups_without_quorum", count(Condition::NoQuorum)),
            ("groups_stalled", count(Condition::NoLeader)),
            (
                "groups_under_replicated",
                census.groups.iter().filter(|it| !it.lacks.is_empty()).count() as u64,
            ),
        ]));
        let mut figures = survey.figures();
        figures.extend(self.totals.commits.figures("commit"));
        for (node, since) in &self.nodes {
            figures.push((format!("lag_node_{node}"), survey.lags.get(node).copied().unwrap_or(0)));
            figures.push((
                format!("silent_ms_node_{node}"),
                now.since(since.unwrap_or(now)).as_millis(),
            ));
        }
        let named = census.those(Condition::NoQuorum).take(NAMED);
        figures.extend(named.map(|it| (format!("without_quorum_group_{}", it.group), 1)));
        figures
    }
}
