//! The operator: replaces nodes whose data folder is damaged, with the requests of `quorate replace`.

use super::caller::OPERATOR;
use super::marks::Mark;
use super::node::{DataFolder, Node};
use super::site::{Site, self_name};
use crate::disk::SimDisk;
use crate::swarm::oracle::Verdict;
use quorate::id::Incarnation;
use quorate_host::client::admin::{self, AdminRequest, Next};
use quorate_host::client::join::Joining;
use quorate_host::client::session::Failure;
use quorate_host::server::FirstAnswer;
use quorate_host::wire::introduction::{Description, FirstFrame};
use quorate_host::wire::protocol::{Reply, ReplyBody, Request};
use std::time::Duration;

/// How long the operator lets a request run.
const PATIENCE: Duration = Duration::from_secs(20);

/// What the operator is doing.
#[derive(Default)]
pub(super) struct Operator {
    task: Option<Task>,
    /// The answer to the request that was sent last. `None` inside, if the node was not reached.
    pub(super) answer: Option<Option<Reply<(), ()>>>,
}

struct Task {
    /// The node that is replaced.
    at: usize,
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
        self.task.as_ref().is_some_and(|task| task.at == at)
    }
}

impl Site {
    pub(super) fn is_operating(&self) -> bool {
        self.operator.task.is_some()
    }

    /// Begins to replace a node. Its data folder is moved away first.
    pub(super) fn replace(&mut self, at: usize) {
        self.stop(at, false);
        self.log(|| format!("the operator replaces {}", self_name(at)));
        let (group, id) = (self.nodes[at].group, self.nodes[at].id);
        for other in 0..self.nodes.len() {
            let Node { is_copy, .. } = self.nodes[other];
            if is_copy && (self.nodes[other].group, self.nodes[other].id) == (group, id) {
                self.switch_off(other);
            }
        }
        let (data, began) = (DataFolder::new(), self.now);
        self.nodes[at].data = data;
        let request = admin::members(&self.addresses_beside(at), PATIENCE);
        self.operator.answer = None;
        self.operator.task = Some(Task { at, began, request, sent: None, joining: None });
    }

    /// The addresses that the operator gives to the command.
    fn addresses_beside(&self, at: usize) -> Vec<String> {
        let group = self.nodes[at].group;
        let others = self.nodes.iter().enumerate().filter(|(other, node)| {
            *other != at && node.group == group && !node.is_copy && node.damage.is_none()
        });
        others.map(|(_, node)| node.address.to_string()).collect()
    }

    /// Continues with the operator's task. Call this every few milliseconds.
    pub(super) fn operate(&mut self) -> Verdict {
        let Some(mut task) = self.operator.task.take() else { return Ok(()) };
        let elapsed = |since: u64, now: u64| Duration::from_micros(now - since);
        if let Some(sent) = task.sent {
            let answer = match self.operator.answer.take() {
                Some(Some(reply)) => Ok(reply.body),
                Some(None) => Err(silence()),
                None if elapsed(sent, self.now) < Duration::from_secs(1) => {
                    self.operator.task = Some(task);
                    return Ok(());
                }
                None => Err(silence()),
            };
            task.request.hear(answer);
            task.sent = None;
        }
        match task.request.next(elapsed(task.began, self.now)) {
            Next::Wait(_) => self.operator.task = Some(task),
            Next::Ask { address, ask, .. } => {
                task.sent = Some(self.now);
                self.operator.task = Some(task);
                let number = self.number();
                let at = self.nodes.iter().position(|it| it.address.to_string() == address);
                let Some(at) = at else {
                    self.operator.answer = Some(None);
                    return Ok(());
                };
                let is_change =
                    self.operator.task.as_ref().is_some_and(|it| it.request.is_change());
                let node = if is_change { self.inquire(at) } else { None };
                let checked = node.zip(self.operator.task.as_mut());
                let checked = checked.map_or(Ok(()), |(node, task)| task.request.check(&node));
                if checked.is_err() {
                    self.marks.hit(Mark::WrongGroup);
                    self.operator.answer = Some(None);
                    return Ok(());
                }
                self.ask(OPERATOR, at, &Request { number, ask })?;
            }
            Next::Done(Ok(answer)) => self.answered(task, answer)?,
            Next::Done(Err(failure)) => {
                self.log(|| {
                    format!("the operator has not replaced {}: {failure}", self_name(task.at))
                });
                self.marks.hit(Mark::NotReplaced);
            }
        }
        Ok(())
    }

    /// Asks a node who it is.
    fn inquire(&mut self, at: usize) -> Option<Description> {
        match self.accept(at, &FirstFrame::Inquiry)? {
            (_, FirstAnswer::Answer(answer), _) => Some(answer.by),
            _ => None,
        }
    }

    fn answered(&mut self, mut task: Task, answer: ReplyBody<(), ()>) -> Verdict {
        let node = &mut self.nodes[task.at];
        if let Some(joining) = task.joining {
            if let Err(why) = joining.settle(answer) {
                self.log(|| format!("the operator has not replaced {}: {why}", self_name(task.at)));
                return Ok(());
            }
            (node.damage, node.backup) = (None, None);
            self.marks.hit(Mark::Replaced);
            return self.start(task.at);
        }
        let ReplyBody::Members(members) = answer else { return Ok(()) };
        let of_node = members.iter().filter(|it| it.node == node.id);
        let Some(lost) = of_node.filter_map(|it| it.life).max() else {
            // The member that answered has never met this node. The operator starts it, and tries again later.
            return self.start(task.at);
        };
        let incarnation = node.clocks.show(self.now).wall.map_or(0, |wall| wall.as_micros());
        let folder = node.data.open(&node.config, incarnation);
        let log = node.data.log();
        let joining =
            folder.ok().and_then(|it| Joining::open_on(&node.config, it, |_| Ok(log)).ok());
        let Some(mut joining) = joining.flatten() else { return Ok(()) };
        if joining.replace(Incarnation::new(lost)).is_ok() {
            task.request = joining.request(&self.addresses_beside(task.at), PATIENCE);
            (task.began, task.joining) = (self.now, Some(joining));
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
