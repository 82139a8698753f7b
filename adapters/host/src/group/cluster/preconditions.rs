//! Commands for the directory that would do harm at this moment. The directory cannot know: its state does not say which nodes
//! run.

use super::Io;
use super::clients::Body;
use super::directory::{Command, DIRECTORY, Directory};
use super::driver::Driver;
use super::map::change::Change;
use super::map::placement::Course;
use super::state::{OneOf, RequestOf};
use crate::config::cluster::NODES;
use crate::group::running::{self, Prospect};
use crate::service::Service;
use crate::wire::protocol::{Ask, ReplyBody, no_node};
use quorate::id::NodeId;
use quorate::replica::Request::Command as Submitted;

pub(super) const NO_MAP: &str =
    "this needs rules 6; `quorate status --group 0` shows which node holds them back";

impl<S: Service> Driver<S> {
    /// Why a request to the directory must not be submitted. A forced replacement becomes a plain one, which every program reads.
    pub(super) fn objection(&self, request: &mut RequestOf<S>) -> Option<Body<S>> {
        if let Ask::Submit(Submitted { command: OneOf::Directory(command), .. }) = &mut request.ask
            && let Command::ForceReplace(node) = *command
        {
            *command = Command::Replace(node);
            return self.objection_to_replacing(node);
        }
        match &request.ask {
            Ask::Submit(Submitted {
                command: OneOf::Directory(Command::Replace(node)), ..
            }) => self.objection_to_replacing(*node).or_else(|| self.objection_to_losing(*node)),
            Ask::Submit(Submitted {
                command: OneOf::Directory(Command::Create { .. }), ..
            }) => self.objection_to_creating(),
            Ask::Submit(Submitted { command: OneOf::Directory(Command::Part(_)), .. }) => {
                Some(ReplyBody::Rejected("only the nodes of a cluster change its map".to_owned()))
            }
            Ask::Submit(Submitted {
                command: OneOf::Directory(Command::SetReplicationFactor(factor)),
                ..
            }) => match self.view.map() {
                _ if !(1..=NODES).contains(&(*factor).into()) => {
                    Some(ReplyBody::Rejected(format!(
                        "a group cannot have {factor} replicas; give a number from 1 to {NODES}"
                    )))
                }
                None => Some(ReplyBody::Busy(NO_MAP.to_owned())),
                Some(_) => None,
            },
            _ => None,
        }
    }

    /// Begins to let a node leave, or says how that stands.
    pub(super) fn dismiss(&mut self, node: NodeId, io: &mut impl Io) -> Body<S> {
        if !self.takes_commands(DIRECTORY) {
            let body = self.member(DIRECTORY, io).map(|it| it.redirection());
            return body.unwrap_or(ReplyBody::NotLeader { leader: None });
        }
        let Some(nodes) = self.view.membership() else { return ReplyBody::Busy(NO_MAP.to_owned()) };
        match nodes.nodes.get(&node) {
            None if self.directory().is_some_and(|it| it.has_left(node)) => ReplyBody::Left,
            None => ReplyBody::Rejected(no_node(node)),
            Some(it) if it.leaves => ReplyBody::Leaving,
            // A client of version 0.1.2 that was told that the node leaves takes any later refusal for the end. So two such requests must not overlap.
            Some(_) if self.is_dismissing(node) => {
                ReplyBody::Busy("the nodes are changing; try again later".to_owned())
            }
            Some(it) if nodes.can_spare(node, |_| true) => {
                self.view.wish(Change::Dismiss(node, it.slot));
                ReplyBody::Leaving
            }
            Some(_) => ReplyBody::Rejected(format!(
                "without node {node} there are too few nodes for the {} replicas of each group; let another node join first, or run: \
                 quorate group replicas N",
                nodes.replication_factor
            )),
        }
    }

    /// Whether another node than this one may be about to leave.
    fn is_dismissing(&self, node: NodeId) -> bool {
        let is_other = |it: &Change| matches!(it, Change::Dismiss(other, _) if *other != node);
        let has_applied = self
            .node
            .group(DIRECTORY)
            .is_some_and(|it| it.applied().entry.index >= self.planner.dismissal);
        !has_applied || self.view.wishes.iter().any(is_other)
    }

    /// The data folder of a replaced node is refused for ever, so it must be lost already.
    fn objection_to_replacing(&self, node: NodeId) -> Option<Body<S>> {
        match self.view.record(node) {
            Some(it) if it.incarnation.is_none() => return None,
            None if !self.view.nodes().contains(&node) => {
                return Some(ReplyBody::Rejected(no_node(node)));
            }
            _ => {}
        }
        // Perhaps the failure detector has not noticed yet that it does not.
        let why = || format!("node {node} runs with its data, so there is nothing to replace");
        self.runs(node).then(|| ReplyBody::Busy(why()))
    }

    /// A group gets a new replica only by its own quorum. Without a map, every group has the nodes of the directory, which has one.
    fn objection_to_losing(&self, node: NodeId) -> Option<Body<S>> {
        let map = self
            .view
            .map()
            .filter(|_| self.node.group(DIRECTORY).is_some_and(|it| it.raft().leads()))?;
        let concerned = map.groups.iter().filter(|it| it.1.on(node, &map.membership).is_some());
        let why = running::check(concerned.map(|(group, it)| {
            let voters =
                it.members.iter().filter(|it| it.course != Course::Joins).map(|it| it.slot);
            let running =
                it.existing(&map.membership).filter(|it| self.runs(it.node)).map(|it| it.slot);
            (*group, Prospect::among_crashes(voters.collect(), running.collect()))
        }))
        .err()?;
        Some(ReplyBody::Rejected(format!(
            "without the data of node {node}, {why}; start the other nodes with their data first. If that is lost too, use \
             `quorate group recover` or `quorate group restore`, or give these groups up with --force"
        )))
    }

    /// Below rules 5 a group begins with the members that have the first slots. If most of these were replaced, it would never get a
    /// leader. Without a map it begins on all nodes.
    fn objection_to_creating(&self) -> Option<Body<S>> {
        let is_too_wide = self
            .settings
            .replication_factor
            .is_some_and(|it| usize::from(it) < self.settings.nodes.len());
        if is_too_wide && self.view.map().is_none() {
            return Some(ReplyBody::Busy(NO_MAP.to_owned()));
        }
        if !self.view.is_founder
            || self.view.map().is_some()
            || self.directory().is_some_and(Directory::has_present_founders)
        {
            return None;
        }
        let count = self.settings.nodes.len();
        let founders = self.settings.slots().filter(|(slot, _)| slot.position() < count).count();
        let why = "most nodes were replaced since the first start, so new groups need rules 5; `quorate status --group 0` shows which node \
                   holds them back";
        (founders <= count / 2).then(|| ReplyBody::Busy(why.to_owned()))
    }
}
