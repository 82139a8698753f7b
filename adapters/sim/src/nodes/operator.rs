//! The operator: replaces nodes whose data folder is damaged, with the requests of `quorate replace`, and lets nodes join and
//! leave a group that tolerates only crashes.

use super::Kind;
use super::coverage::Mark;
use super::data_folder::DataFolder;
use super::deployment::{Deployment, self_name};
use super::files::GROUP;
use super::lines::Who;
use super::node::{Damage, Node};
use super::platform::{DATA, resolved};
use crate::disk::SimDisk;
use crate::swarm::oracle::Verdict;
use quorate::id::{GroupId, Incarnation, NodeId};
use quorate_host::client::admin::{self, AdminRequest, Next};
use quorate_host::client::join::Joining;
use quorate_host::client::session::Failure;
use quorate_host::disk::folder::Identity;
use quorate_host::storage::platform::Platform as _;
use quorate_host::wire::introduction::Answer;
use quorate_host::wire::protocol::{Ask, Reply, ReplyBody, Request};
use std::path::Path;
use std::time::Duration;

/// What the operator is doing.
#[derive(Default)]
pub(super) struct Operator {
    task: Option<Task>,
    /// The answer to the request that was sent last. `None` inside, if the node was not reached.
    answer: Option<Option<Reply<(), ()>>>,
    /// The request that is sent once the node has said who it is.
    next: Option<Ask<(), ()>>,
    /// Why the last task has failed, if it has.
    pub(super) failure: Option<Failure>,
}

struct Task {
    /// The node that is replaced or added. `None` if one is told to leave.
    at: Option<usize>,
    began: u64,
    request: AdminRequest,
    /// When the request was sent, if its answer is awaited.
    sent: Option<u64>,
    /// Set once the operator knows the incarnation that was lost.
    joining: Option<Joining<SimDisk>>,
}

impl Operator {
    /// Whether it replaces this node.
    pub(super) fn works_on(&self, at: usize) -> bool {
        self.task.as_ref().is_some_and(|task| task.at == Some(at))
    }

    pub(super) const fn is_busy(&self) -> bool {
        self.task.is_some()
    }

    pub(super) fn hear(&mut self, reply: Reply<(), ()>) {
        self.answer = Some(Some(reply));
    }

    /// The connection has ended.
    pub(super) fn hear_nothing(&mut self) {
        self.answer.get_or_insert(None);
    }
}

impl Deployment {
    pub(super) fn is_operating(&self) -> bool {
        self.operator.task.is_some() || self.directory.is_busy()
    }

    /// Begins to replace a node. Its data folder is moved away first, unless the node is new and joins.
    pub(super) fn replace(&mut self, at: usize) {
        self.stop(at, false);
        self.world.log(|| format!("the operator replaces {}", self_name(at)));
        let (group, id) = (self.nodes[at].group, self.nodes[at].id);
        for other in 0..self.nodes.len() {
            let Node { is_copy, .. } = self.nodes[other];
            if is_copy && (self.nodes[other].group, self.nodes[other].id) == (group, id) {
                self.switch_off(other);
            }
        }
        if self.nodes[at].damage != Some(Damage::New) {
            self.nodes[at].data = DataFolder::default();
        }
        if self.settings.kind == Kind::Cluster {
            return self.replace_in_directory(at);
        }
        let request = admin::members(&self.addresses_beside(Some(at)), self.patience());
        self.begin_task(Some(at), request);
    }

    /// Begins `quorate leave`.
    pub(super) fn dismiss(&mut self, node: NodeId) {
        self.begin_task(None, admin::leave(&self.addresses_beside(None), node, self.patience()));
    }

    fn begin_task(&mut self, at: Option<usize>, request: AdminRequest) {
        let task = Task { at, began: self.world.now, request, sent: None, joining: None };
        self.operator = Operator { task: Some(task), ..Operator::default() };
    }

    /// Kills the operator's command.
    pub(super) fn abandon_task(&mut self) {
        self.operator.task = None;
        self.hang_up_all(Who::Operator);
        self.hang_up_all(Who::Inquirer);
    }

    /// How long the operator lets a request run.
    fn patience(&self) -> Duration {
        Duration::from_micros(self.settings.patience() / 9)
    }

    /// The group of the operator's requests.
    pub(super) fn own_group(&self) -> GroupId {
        if self.settings.kind.is_cluster() { GroupId::ZERO } else { GROUP }
    }

    /// The addresses that the operator gives to the command.
    fn addresses_beside(&self, at: Option<usize>) -> Vec<String> {
        let group = at.map_or(0, |at| self.nodes[at].group);
        let others = self.nodes.iter().enumerate().filter(|(other, node)| {
            let is_sound = !node.is_copy && !node.is_gone && node.damage.is_none();
            Some(*other) != at && node.group == group && is_sound
        });
        others.map(|(_, node)| node.address.to_string()).collect()
    }

    /// Continues with the operator's task. Call this every few milliseconds.
    pub(super) fn operate(&mut self) -> Verdict {
        let Some(mut task) = self.operator.task.take() else { return Ok(()) };
        let elapsed = |since: u64, now: u64| Duration::from_micros(now - since);
        if let Some(sent) = task.sent {
            let within = Duration::from_secs(self.settings.stretch);
            let answer = match self.operator.answer.take() {
                Some(Some(reply)) => Ok(reply.body),
                Some(None) => Err(silence()),
                None if elapsed(sent, self.world.now) < within => {
                    self.operator.task = Some(task);
                    return Ok(());
                }
                None => Err(silence()),
            };
            task.request.hear(answer);
            task.sent = None;
            self.hang_up_all(Who::Operator);
            self.hang_up_all(Who::Inquirer);
        }
        match task.request.next(elapsed(task.began, self.world.now)) {
            Next::Wait(_) => self.operator.task = Some(task),
            Next::Ask { address, ask, .. } => {
                // The node of a cluster answers no inquiry.
                let is_change = task.request.is_change() && self.settings.kind != Kind::Cluster;
                task.sent = Some(self.world.now);
                self.operator.task = Some(task);
                match self.nodes.iter().position(|it| Some(it.address) == resolved(&address)) {
                    None => self.operator.hear_nothing(),
                    Some(at) if is_change => {
                        self.operator.next = Some(ask);
                        self.line(Who::Inquirer, at, GROUP);
                    }
                    Some(at) => {
                        self.ask(Who::Operator, at, self.own_group(), &Request { number: 1, ask })
                    }
                }
            }
            Next::Done(Ok(answer)) => self.answered(task, answer)?,
            Next::Done(Err(failure)) => {
                self.world.log(|| format!("the operator's command fails: {failure}"));
                self.marks.hit(Mark::NotReplaced);
                self.operator.failure = Some(failure);
            }
        }
        Ok(())
    }

    /// A node has said who it is. It gets the request unless it belongs to another group.
    pub(super) fn inquired(&mut self, at: usize, answer: Answer) {
        self.hang_up_all(Who::Inquirer);
        let Operator { task: Some(task), next, .. } = &mut self.operator else { return };
        match (task.request.check(&answer.by), next.take()) {
            (Ok(()), Some(ask)) => {
                self.ask(Who::Operator, at, self.own_group(), &Request { number: 1, ask })
            }
            _ => {
                self.marks.hit(Mark::WrongGroup);
                self.operator.hear_nothing();
            }
        }
    }

    fn answered(&mut self, mut task: Task, answer: ReplyBody<(), ()>) -> Verdict {
        let Some(at) = task.at else { return Ok(()) };
        let node = &mut self.nodes[at];
        if let Some(joining) = task.joining {
            if let Err(why) = joining.settle(answer) {
                self.world
                    .log(|| format!("the operator has not replaced {}: {why}", self_name(at)));
                return Ok(());
            }
            (node.damage, node.backup) = (None, None);
            self.marks.hit(Mark::Replaced);
            return self.start(at);
        }
        let ReplyBody::Members(members) = answer else { return Ok(()) };
        let of_node = members.iter().filter(|it| it.node == node.id);
        let lost =
            of_node.filter_map(|it| it.life).max().filter(|_| node.damage != Some(Damage::New));
        let is_new =
            matches!(node.damage, Some(Damage::Restored | Damage::OfLostGroup | Damage::New));
        if lost.is_none() && !is_new {
            // The member that answered has never met this node. The operator starts it, and tries again later.
            return self.start(at);
        }
        let (of, data) = (Identity { group: GROUP.number(), node: node.id }, Path::new(DATA));
        let computer = self.computer(at);
        let log = computer.data.disk(&data.join("log"));
        let opened = computer.data_folder(data, of).ok().zip(self.nodes[at].file.of_raft());
        let joining =
            opened.and_then(|(it, config)| Joining::open_on(config, it, |_| Ok(log)).ok());
        if matches!(joining, Some(None)) && self.nodes[at].damage == Some(Damage::New) {
            // An earlier attempt has recorded the membership.
            self.nodes[at].damage = None;
        }
        let Some(mut joining) = joining.flatten() else { return Ok(()) };
        if lost.is_none_or(|it| joining.replace(Incarnation::new(it)).is_ok()) {
            task.request = joining.request(&self.addresses_beside(Some(at)), self.patience());
            (task.began, task.joining) = (self.world.now, Some(joining));
            self.operator.task = Some(task);
        }
        Ok(())
    }

    /// The nodes that only the operator can put right.
    pub(super) fn damaged(&self) -> Option<usize> {
        let is_damaged = |it: &Node| it.damage.is_some() && !it.is_copy;
        self.nodes.iter().position(is_damaged)
    }
}

fn silence() -> Failure {
    Failure::NoAnswer { within: Duration::from_secs(1), nodes: Vec::new() }
}
