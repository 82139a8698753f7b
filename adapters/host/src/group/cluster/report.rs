//! What a node says about itself and its groups.

use super::Io;
use super::clients::Body;
use super::directory::DIRECTORY;
use super::driver::Driver;
use super::map::placement::Course;
use crate::group::raft_member::{NO_ROLE, lines_of, role_of, status_without_replica};
use crate::service::Service;
use crate::wire::diagnostics::Question;
use crate::wire::protocol::{Member, ReplyBody, Status};
use quorate::id::{GroupId, NodeId, Slot};
use quorate::replica::Replica;

pub(super) type Figure = (&'static str, u64);

impl<S: Service> Driver<S> {
    /// What the node says to a question, or else its status.
    pub(super) fn diagnose(&mut self, group: GroupId, question: Question, io: &impl Io) -> Body<S> {
        let (now, word) = (self.now.mono, |(first, last)| format!("{first}-{last} "));
        let text = match question {
            Question::Trouble => self.health().stall(now).or_else(|| self.clocks.trouble()),
            Question::Ready => Some(self.health().readiness(now).into_answer()),
            Question::Time => {
                self.node.group(group).map(|it| it.time(self.now).millis().to_string())
            }
            Question::Figures => Some(lines_of(self.figures(group, io))),
            Question::Census => Some(self.census().to_string()),
            Question::Unused => Some(self.unused().join("\n")).filter(|it| !it.is_empty()),
            Question::Degraded => self.alone.trouble(group),
            Question::Removed => self.directory().map(|it| it.removed().map(word).collect()),
            _ => None,
        };
        text.map_or_else(|| ReplyBody::Status(self.status(group)), ReplyBody::Busy)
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
                let unread = self.applications.unread.get(&group).into_iter();
                unread.fold(Status { applied, ..status }, |status, it| it.correct(status))
            }
            None => status_without_replica(node, group),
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
