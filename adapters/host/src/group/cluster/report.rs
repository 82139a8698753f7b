//! What a node says about itself and its groups.

use super::directory::DIRECTORY;
use super::driver::Driver;
use super::map::placement::Course;
use super::state::State;
use super::wire::NODES;
use crate::observer::health::Readiness;
use crate::service::{Service, size};
use crate::sorted::SortedMap;
use crate::wire::protocol::{Member, Status};
use quorate::StateMachine as _;
use quorate::id::{GroupId, NodeId, Slot};
use quorate::replica::Replica;
use quorate::rules::RulesNumber;

/// The role of a node that has no replica of a group, or whose replica is not in the configuration.
const NONE: &str = "none";

impl<S: Service> Driver<S> {
    pub(super) fn figures(&self, group: GroupId) -> String {
        let state = self.node.group(group).map(Replica::state);
        let mut text: String = match state {
            Some(State::Service(it)) => {
                it.figures().iter().map(|(name, value)| format!("{name} {value}\n")).collect()
            }
            _ if group != DIRECTORY => String::new(),
            _ => self
                .figures_of_cluster()
                .iter()
                .map(|(name, value)| format!("{name} {value}\n"))
                .collect(),
        };
        text.extend(
            self.alone.figures(group).iter().map(|(name, value)| format!("{name} {value}\n")),
        );
        let of_state = self
            .databases
            .figures(&self.node, group)
            .into_iter()
            .chain(self.figures_of_size(group));
        text.extend(of_state.map(|(name, value)| format!("{name} {value}\n")));
        let led = self.node.groups().filter(|group| self.takes_commands(*group));
        text += &format!("groups_led {}\n", led.count());
        let (ahead, behind) = self.clock_offsets();
        text += &format!(
            "clock_ahead_ms {}\nclock_behind_ms {}\n",
            ahead.as_millis(),
            behind.as_millis()
        );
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
        for (name, value) in rules.iter().flat_map(|it| it.figures(&node)) {
            text += &format!("{name} {value}\n");
        }
        text
    }

    /// The size of one state in memory, or for the directory the highest values of all groups.
    fn figures_of_size(&self, group: GroupId) -> SortedMap<&'static str, u64> {
        let groups = self.groups.range(group..=if group == DIRECTORY { NODES } else { group });
        let mut most = SortedMap::new();
        for (name, value) in groups.filter_map(|it| self.node.group(*it.0)).flat_map(size::figures)
        {
            most.entry(name).and_modify(|it| *it = value.max(*it)).or_insert(value);
        }
        most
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
                role: NONE.to_owned(),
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
                Some((slot, raft)) if raft.leader() == Some(slot) => "leader",
                Some((slot, raft)) if raft.configuration().electorate().contains(slot) => "voter",
                Some((slot, raft)) if raft.configuration().learners().contains(slot) => "learner",
                None if course == Some(Course::Joins) => "learner",
                None if course.is_some() => "voter",
                _ => NONE,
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
