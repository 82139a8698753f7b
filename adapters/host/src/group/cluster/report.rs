//! What a node says about itself and its groups.

use super::clients::Body;
use super::directory::DIRECTORY;
use super::driver::Driver;
use super::map::placement::Course;
use super::state::State;
use super::wire::NODES;
use crate::group::raft_member::{NO_ROLE, lines_of, role_of};
use crate::observer::health::Readiness;
use crate::service::{Service, size};
use crate::sorted::SortedMap;
use crate::wire::diagnostics;
use crate::wire::protocol::{Member, ReplyBody, Status};
use quorate::StateMachine as _;
use quorate::id::{GroupId, NodeId, Slot};
use quorate::replica::Replica;
use quorate::rules::RulesNumber;

pub(super) type Figure = (&'static str, u64);

/// One line for each name among the figures of several groups.
fn combined(all: impl Iterator<Item = Figure>, combine: fn(u64, u64) -> u64) -> String {
    let mut by_name = SortedMap::new();
    for (name, value) in all {
        by_name.entry(name).and_modify(|it| *it = combine(*it, value)).or_insert(value);
    }
    lines_of(by_name)
}

impl<S: Service> Driver<S> {
    /// What the node says under one of the numbers in [`diagnostics`], or else its status.
    pub(super) fn diagnose(&mut self, group: GroupId, number: u64) -> Body<S> {
        let word = |(first, last)| format!("{first}-{last} ");
        let text = match number {
            diagnostics::NUMBER => self.trouble(),
            diagnostics::READY => Some(self.readiness().into_answer()),
            diagnostics::FIGURES => Some(self.figures(group)),
            diagnostics::UNUSED => Some(self.unused().join("\n")).filter(|it| !it.is_empty()),
            diagnostics::DEGRADED => self.alone.trouble(group),
            diagnostics::REMOVED => self.directory().map(|it| it.removed().map(word).collect()),
            _ => None,
        };
        text.map_or_else(|| ReplyBody::Status(self.status(group)), ReplyBody::Busy)
    }

    fn figures(&self, group: GroupId) -> String {
        let state = self.node.group(group).map(Replica::state);
        let mut text = match state {
            Some(State::Service(it)) => lines_of(it.figures()),
            _ if group != DIRECTORY => String::new(),
            _ => lines_of(self.figures_of_cluster()),
        };
        // The directory stands for all groups.
        let groups = || group..=if group == DIRECTORY { NODES } else { group };
        let replica = |it: GroupId| Some((it, self.node.group(it)?));
        let all = || self.groups.range(groups()).filter_map(|it| replica(*it.0));
        let of_databases = all().flat_map(|it| self.databases.figures(it.0, it.1));
        text += &combined(self.alone.figures(groups()), u64::saturating_add);
        text += &combined(of_databases, u64::saturating_add);
        text += &combined(all().flat_map(|it| size::figures(it.1)), u64::max);
        let led = self.node.groups().filter(|group| self.takes_commands(*group));
        let (ahead, behind) = self.clock_offsets();
        text += &lines_of([
            ("groups_led", led.count() as u64),
            ("clock_ahead_ms", ahead.as_millis()),
            ("clock_behind_ms", behind.as_millis()),
        ]);
        let node = |slot: Slot| {
            self.settings.slots().find(|it| it.0 == slot).map_or(0, |it| it.1.number())
        };
        let of_map = self
            .view
            .membership()
            .filter(|_| group == DIRECTORY)
            .and(RulesNumber::new(super::map::RULES));
        let rules =
            of_map.or_else(|| state?.rules_number()).map(|it| self.raising.agreement.standing(it));
        text + &lines_of(rules.iter().flat_map(|it| it.figures(&node)))
    }

    fn figures_of_cluster(&self) -> [(&'static str, usize); 10] {
        let own = || self.node.groups().filter(|it| *it != DIRECTORY);
        let has_none =
            |group: &GroupId| self.node.group(*group).is_none_or(|it| it.raft().leader().is_none());
        let (map, nodes) = (self.view.map(), self.view.membership().map(|it| &it.nodes));
        let groups = map.map_or_else(|| own().count(), |it| it.groups.len().saturating_sub(1));
        let moving = map.map_or(0, |it| it.groups.values().filter(|it| it.is_moving).count());
        [
            ("groups", groups),
            ("groups_without_leader", own().filter(has_none).count()),
            ("groups_changing", self.changing.len()),
            ("groups_moving", moving),
            ("leads_directory", self.takes_commands(DIRECTORY).into()),
            ("replicas", own().count()),
            (
                "replication_factor",
                map.map_or(self.frames.len() + 1, |it| it.membership.replication_factor.into()),
            ),
            ("nodes", nodes.map_or(self.frames.len() + 1, |it| it.len())),
            ("nodes_silent", self.frames.keys().filter(|it| self.is_silent(**it)).count()),
            ("nodes_leaving", nodes.map_or(0, |it| it.values().filter(|it| it.leaves).count())),
        ]
    }

    fn is_silent(&self, node: NodeId) -> bool {
        self.silent.contains(&node)
            || self.node.detector().verdict(node).is_none() && !self.runs(node)
    }

    /// The lines about the keys of the file that have no effect.
    pub(super) fn unused(&self) -> Vec<String> {
        let both = self.settings.replication_factor.zip(self.view.membership());
        let line = both.filter(|(own, it)| *own != it.replication_factor).map(|(own, it)| {
            format!(
                "`replication_factor` has no effect: the cluster has {} replicas of each group; correct the file, or run: quorate \
                 group replicas {own}",
                it.replication_factor
            )
        });
        self.settings.unused.iter().cloned().chain(line).collect()
    }

    /// What keeps the node from working, if it knows of something.
    pub(super) fn trouble(&self) -> Option<String> {
        self.probe
            .as_ref()
            .and_then(|it| it.trouble(self.now.mono))
            .or_else(|| self.clock_trouble())
    }

    /// Whether the node can store, and has a clock with which the others accept its entries.
    pub(super) fn readiness(&mut self) -> Readiness {
        match self.clock_trouble().filter(|_| self.has_wrong_clock(self.settings.me)) {
            Some(why) => Readiness::NotReady(why),
            None => self.probe.as_mut().map(|it| it.check(self.now.mono)).unwrap_or_default(),
        }
    }

    /// Whether this node leads a group and has applied an entry of its term.
    pub(super) fn takes_commands(&self, group: GroupId) -> bool {
        let replica = self.node.group(group);
        replica.is_some_and(|it| it.raft().leads() && it.applied().entry.term == it.raft().term())
    }

    pub(super) fn status(&self, group: GroupId) -> Status {
        let (node, number) =
            (self.view.me.number(), |slot| self.node.node_in(group, slot).map(NodeId::number));
        match self.node.group(group) {
            Some(replica) => {
                let status = Status::of(replica, node, group, number);
                let applied = self
                    .databases
                    .applied(group)
                    .map_or(status.applied, |it| status.applied.min(it.number()));
                Status { applied, ..status }
            }
            None => Status {
                node,
                group: group.number(),
                role: NO_ROLE.to_owned(),
                term: 0,
                leader: None,
                first: 0,
                last: 0,
                durable: 0,
                commit: 0,
                applied: 0,
                lag: 0,
            },
        }
    }

    /// The members of a group. For the directory these are all nodes of the cluster, also those without a replica of it.
    pub(super) fn members(&self, group: GroupId) -> Vec<Member> {
        let (raft, members) = (self.node.group(group).map(Replica::raft), self.members_of(group));
        let all = self
            .view
            .membership()
            .filter(|_| group == DIRECTORY)
            .map(|it| it.nodes.keys().copied().collect());
        let member = |node: NodeId| {
            let slot = members.iter().find(|it| it.1 == node).map(|it| it.0);
            let course = self
                .placement(group)
                .and_then(|(it, nodes)| it.on(node, nodes))
                .map(|it| it.course);
            let role = match slot.zip(raft) {
                Some((slot, raft)) => role_of(raft, slot),
                None if course == Some(Course::Joins) => "learner",
                None if course.is_some() => "voter",
                _ => NO_ROLE,
            };
            let record = self.view.record(node);
            Member {
                node: node.number(),
                life: record.and_then(|it| it.incarnation).map(|it| it.number()),
                slot: slot.map_or(u8::MAX, Slot::number),
                address: self.view.address(node),
                role: role.to_owned(),
                leaves: record.is_some_and(|it| it.leaves)
                    || group != DIRECTORY && course == Some(Course::Leaves),
            }
        };
        all.unwrap_or_else(|| self.nodes_of(group)).into_iter().map(member).collect()
    }
}
