//! Tells the [observer](crate::observer::ClusterObserver) where the groups are, and how they stand.

use super::HybridClusterNode;
use super::member::AnyMember;
use crate::group::hybrid_cluster::directory::DIRECTORY;
use crate::group::raft_member::status_without_replica;
use crate::observer::Survey;
use crate::server::{Io, Output};
use crate::wire::census::{Census, Presence};
use crate::wire::diagnostics::Question;
use crate::wire::frame;
use crate::wire::protocol::{Ask, ReplyBody, Request};
use quorate::id::{GroupId, Members, NodeId, Slot};
use quorate::time::Instant;

impl HybridClusterNode {
    fn id_of(&self, node: Slot) -> Option<NodeId> {
        self.names.0.get(node.position()).copied().map(NodeId::new)
    }

    #[cold]
    pub(super) fn observe(&mut self, io: &mut Io) {
        let nodes = self
            .nodes
            .iter()
            .filter_map(|it| Some((self.id_of(it)?, self.liveness.silent.contains(it))));
        let (now, nodes, has) =
            (io.now.mono, Vec::from_iter(nodes), |it| self.groups.get(it).is_some());
        if self.out.observer.look(now, self.groups.directory.version, &nodes, &has) {
            let lines = self.out.observer.tell(now, &self.census(now));
            io.outputs.extend(lines.into_iter().map(|it| Output::Log(it.by(self.out.own.id.node))));
        }
    }

    pub(super) fn census(&self, now: Instant) -> Census {
        let me = self.out.own.id.node;
        let mut census = Census::new(me.number(), true, Vec::new());
        let mut add = |group: GroupId,
                       [voters, seated]: [Members; 2],
                       node_at: &dyn Fn(Slot) -> Option<Slot>| {
            let member = self.groups.member(group);
            let accused = member.map_or(Members::NONE, |it| it.standing().accused);
            let replica = |slot| {
                let id = self.id_of(node_at(slot)?)?;
                let own = member.filter(|_| id == me).map(AnyMember::raft);
                let presence = match self.out.observer.presence(now, (group, id), own) {
                    _ if !voters.contains(slot) => Presence::Joins,
                    _ if id == me
                        && self.groups.get(group).is_some_and(super::Replica::has_failed) =>
                    {
                        Presence::Waits
                    }
                    Presence::Runs if accused.contains(slot) => Presence::Lies,
                    other => other,
                };
                Some((id.number(), presence))
            };
            census.add(group.number(), seated.iter().filter_map(replica).collect());
        };
        if let Some(member) = self.groups.member(DIRECTORY) {
            add(DIRECTORY, [self.nodes.with(member.raft().config().me); 2], &Some);
        }
        for (group, it) in &self.groups.directory.groups {
            add(*group, [it.members, it.seated()], &|slot| it.node_at(slot));
        }
        census
    }

    pub(super) fn figures(&self, io: &Io) -> Vec<(String, u64)> {
        let (mut survey, own) =
            (Survey::default(), self.groups.iter().filter(|it| it.0 != DIRECTORY));
        let members = self.groups.iter().filter_map(|it| it.1.member());
        members.clone().for_each(|it| it.survey(io.now, &mut survey));
        survey.count(own.clone().map(|it| it.1.member().map(AnyMember::raft)));
        let counts = [
            ("groups_led", members.filter(|it| it.raft().leads()).count()),
            (
                "groups_moving",
                self.groups.directory.groups.values().filter(|it| it.next.is_some()).count(),
            ),
            (
                "groups_with_liar",
                own.clone().filter(|it| !it.1.standing().accused.is_empty()).count(),
            ),
            ("groups_stopped", own.clone().filter(|it| it.1.has_failed()).count()),
            ("groups_unmerged", own.filter(|it| it.1.standing().has_unmerged).count()),
            (
                "leads_directory",
                self.groups.member(DIRECTORY).is_some_and(|it| it.raft().leads()).into(),
            ),
            ("replication_factor", self.config.replication_factor.into()),
            ("nodes", self.nodes.len() + 1),
            ("nodes_silent", self.liveness.silent.len()),
            ("nodes_accused", self.out.accused.len()),
        ];
        survey.sum(counts.map(|it| (it.0, it.1 as u64)));
        survey.sum(self.out.own.roots.figures());
        [
            self.out.observer.figures(io.now.mono, &self.census(io.now.mono), survey),
            io.figures_of_syncs(),
        ]
        .concat()
    }

    /// The answer, if this is a request for the status in a group that only other nodes have.
    pub(super) fn status_elsewhere(
        &self,
        group: GroupId,
        body: &[u8],
    ) -> Option<ReplyBody<(), ()>> {
        let Request::<(), ()> { number, ask } = frame::decode(body).ok()?;
        let is_elsewhere =
            self.groups.directory.groups.contains_key(&group) && self.groups.get(group).is_none();
        (is_elsewhere && matches!((ask, Question::under(number)), (Ask::Status, Question::Status)))
            .then(|| {
                ReplyBody::Status(status_without_replica(self.out.own.id.node.number(), group))
            })
    }
}
