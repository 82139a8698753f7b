//! Tells the [observer](crate::observer::ClusterObserver) and the health check where the groups are, and how they stand.

use super::Io;
use super::directory::DIRECTORY;
use super::driver::Driver;
use super::map::placement::Course;
use super::wire::NODES;
use crate::observer::Survey;
use crate::observer::health::Health;
use crate::service::sealed::SEALED;
use crate::service::{Service, size};
use crate::wire::census::{Census, Presence};
use quorate::id::{GroupId, NodeId};
use quorate::raft::Raft;
use quorate::replica::Replica;

impl<S: Service> Driver<S> {
    fn raft(&self, group: GroupId) -> Option<&Raft> {
        self.node.group(group).map(Replica::raft)
    }

    pub(super) fn note_leader(&mut self, group: GroupId) {
        self.observer.follow(self.now.mono, group, self.node.group(group).map(Replica::raft));
    }

    pub(super) fn health(&mut self) -> &mut Health {
        self.health.note(self.now.mono, self.node.group(DIRECTORY).map(Replica::raft), None)
    }

    #[cold]
    pub(super) fn observe(&mut self, io: &mut impl Io) {
        let (now, nodes) = (
            self.now.mono,
            Vec::from_iter(self.frames.keys().map(|it| (*it, self.is_silent(*it)))),
        );
        let mut lines = Vec::from_iter(self.health().look(now));
        if self.observer.look(now, self.view.version(), &nodes, &|it| self.groups.contains_key(&it))
        {
            lines.extend(self.observer.tell(now, &self.census()));
        }
        lines.into_iter().for_each(|it| io.log(&it.by(self.me())));
    }

    fn is_silent(&self, node: NodeId) -> bool {
        self.silent.contains(&node)
            || self.node.detector().verdict(node).is_none() && !self.runs(node)
    }

    pub(super) fn census(&self) -> Census {
        let nodes = Vec::from_iter(self.frames.keys().copied().chain([self.me()]));
        let mut census =
            Census::new(self.me().number(), false, nodes.iter().map(|it| it.number()).collect());
        let voter = |group, node: NodeId| {
            let own = (node == self.me()).then(|| self.raft(group)).flatten();
            (node.number(), self.observer.presence(self.now.mono, (group, node), own))
        };
        let Some(map) = self.view.map() else {
            for group in self.groups.keys() {
                census.add(
                    group.number(),
                    self.nodes_of(*group).into_iter().map(|it| voter(*group, it)).collect(),
                );
            }
            return census;
        };
        for (group, placement) in &map.groups {
            let replicas = placement.members.iter().map(|it| match it.course {
                Course::Joins => (it.node.number(), Presence::Joins),
                Course::Leaves if placement.given_up().any(|other| other == it) => {
                    (it.node.number(), Presence::Joins)
                }
                _ if !it.exists(&map.membership) => (it.node.number(), Presence::Lost),
                _ => voter(*group, it.node),
            });
            census.add(group.number(), replicas.collect());
        }
        census
    }

    /// The figures of a group. The directory stands for the whole node.
    pub(super) fn figures(&self, group: GroupId, io: &impl Io) -> Vec<(String, u64)> {
        let (mut survey, groups) =
            (Survey::default(), group..=if group == DIRECTORY { NODES } else { group });
        survey.sum(self.alone.figures(groups.clone()));
        for (&id, it) in self.groups.range(groups) {
            let Some(replica) = self.node.group(id) else { continue };
            let applied = self.databases.applied(id).unwrap_or(replica.applied().entry.index);
            survey.log(replica.raft(), applied, |slot| self.node.node_in(id, slot));
            survey.most(
                replica
                    .state()
                    .service()
                    .into_iter()
                    .flat_map(S::figures)
                    .chain(size::figures(replica)),
            );
            survey.most([("snapshot_running", (it.storing > 0).into())]);
            survey.first(
                self.applications.comparisons.get(&id).into_iter().flat_map(|it| it.figures(id)),
            );
            survey.sum([("groups_stopped", replica.raft().stopped().is_some().into())]);
            survey.sum(self.databases.figures(id, replica));
        }
        let (led, (ahead, behind)) =
            (self.node.groups().filter(|it| self.takes_commands(*it)), self.clocks.offsets());
        survey.sum([
            ("groups_led", led.count() as u64),
            ("clock_ahead_ms", ahead.as_millis()),
            ("clock_behind_ms", behind.as_millis()),
        ]);
        let mut figures = match group {
            DIRECTORY => [self.figures_of_node(survey), io.figures(SEALED)].concat(),
            _ => survey.figures(),
        };
        figures.extend(self.rules_figures(group));
        figures
    }

    fn figures_of_node(&self, mut survey: Survey) -> Vec<(String, u64)> {
        survey.count(self.node.groups().filter(|it| *it != DIRECTORY).map(|it| self.raft(it)));
        let (map, nodes, all) =
            (self.view.map(), self.view.membership().map(|it| &it.nodes), self.frames.len() + 1);
        let counts = [
            ("groups_changing", self.changing.len()),
            (
                "groups_moving",
                map.map_or(0, |it| it.groups.values().filter(|it| it.is_moving).count()),
            ),
            ("leads_directory", self.takes_commands(DIRECTORY).into()),
            ("replication_factor", map.map_or(all, |it| it.membership.replication_factor.into())),
            ("nodes", nodes.map_or(all, |it| it.len())),
            ("nodes_silent", self.frames.keys().filter(|it| self.is_silent(**it)).count()),
            ("nodes_leaving", nodes.map_or(0, |it| it.values().filter(|it| it.leaves).count())),
        ];
        survey.sum(counts.map(|it| (it.0, it.1 as u64)));
        self.observer.figures(self.now.mono, &self.census(), survey)
    }
}
