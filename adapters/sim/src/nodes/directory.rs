//! The operator of a cluster: creates and removes groups, and replaces a node, with the requests of `quorate group`.

use super::coverage::{Mark, ServerMark};
use super::deployment::{Deployment, self_name};
use super::lines::Who;
use crate::swarm::oracle::{Verdict, ensure};
use quorate::id::{ClientId, GroupId, NodeId};
use quorate::replica;
use quorate_host::group::cluster::directory::{Answer, Command, DIRECTORY, Query, Response};
use quorate_host::wire::protocol::{Ask, Reply, ReplyBody, Request};
use std::collections::VecDeque;

/// The groups that have clients. Those with higher numbers come and go.
pub(super) const USED: u64 = 3;
/// The pause between two attempts, in microseconds.
const PAUSE: u64 = 100_000;

#[derive(Default)]
pub(super) struct Directory {
    /// The commands that are not answered yet. Only the first is sent.
    waiting: VecDeque<Command>,
    /// How many are answered.
    done: u64,
    send_at: u64,
    /// How often a further group was created or removed.
    turns: u64,
    /// The place of the node that was replaced, or is being replaced.
    pub(super) replaced: Option<usize>,
}

impl Directory {
    pub(super) fn is_busy(&self) -> bool {
        !self.waiting.is_empty()
    }

    pub(super) fn create(&mut self, group: u64) {
        let (first, last) = (GroupId::new(group), GroupId::new(group));
        self.waiting.push_back(Command::Create { first, last });
    }

    /// The group without clients, if there is one.
    pub(super) fn further(&self) -> Option<GroupId> {
        (self.turns % 2 == 1).then(|| GroupId::new(USED + 1 + self.turns / 2))
    }

    /// Creates a further group, or removes the last such one.
    pub(super) fn churn(&mut self) {
        if self.is_busy() {
            return;
        }
        let group = USED + 1 + self.turns / 2;
        let (first, last) = (GroupId::new(group), GroupId::new(group));
        match self.turns % 2 {
            0 => self.create(group),
            _ => self.waiting.push_back(Command::Remove { first, last }),
        }
        self.turns += 1;
    }
}

impl Deployment {
    /// Tells the cluster that a node has lost its data.
    pub(super) fn replace_in_directory(&mut self, at: usize) {
        self.directory.replaced = Some(at);
        self.directory.waiting.push_back(Command::Replace(NodeId::new(self.nodes[at].id)));
    }

    /// Sends the first command that waits to any node. It has the same session each time, so it takes effect once.
    pub(super) fn change_directory(&mut self) {
        let Directory { waiting, done, send_at, .. } = &mut self.directory;
        let Some(&command) = waiting.front().filter(|_| self.world.now >= *send_at) else { return };
        *send_at = self.world.now + PAUSE * self.settings.stretch;
        let (number, at) = (*done + 1, self.any_member());
        self.send_to_directory(at, (number, number), command);
    }

    /// Sends the first command of a client to a node. The reply has this number.
    pub(super) fn send_to_directory(
        &mut self,
        at: usize,
        (number, client): (u64, u64),
        command: Command,
    ) {
        let client = ClientId::new(client);
        for it in [
            replica::Request::Open { client },
            replica::Request::Command { client, sequence: 1, command },
        ] {
            let request: Request<_, Query> = Request { number, ask: Ask::Submit(it) };
            self.ask(Who::Directory, at, DIRECTORY, &request);
        }
    }

    pub(super) fn directory_reply(&mut self, reply: Reply<Response, Answer>) -> Verdict {
        let is_awaited = reply.number == self.directory.done + 1;
        let (ReplyBody::Done(response), true) = (reply.body, is_awaited) else { return Ok(()) };
        ensure(response == Response::Done { changed: 1 }, "N3", || {
            format!("the directory answers {response:?} to {:?}", self.directory.waiting.front())
        })?;
        self.finish_change()
    }

    /// A node says that it takes the place of one that lost its data. The operator needs no answer then, and would get none: the
    /// cluster refuses to replace a node that runs, even if the request is only repeated.
    pub(super) fn took_place(&mut self, at: usize) -> Verdict {
        self.marks.note(ServerMark::TookPlace);
        ensure(self.directory.replaced == Some(at), "N4", || {
            format!("{} takes another place, although nobody has replaced it", self_name(at))
        })?;
        if let Some(Command::Replace(_)) = self.directory.waiting.front() {
            self.finish_change()?;
        }
        self.start(at)
    }

    fn finish_change(&mut self) -> Verdict {
        let command = self.directory.waiting.pop_front();
        self.directory.done += 1;
        self.world.log(|| format!("the directory has performed {command:?}"));
        self.marks.note(ServerMark::DirectoryChanged);
        let (Some(Command::Replace(_)), Some(at)) = (command, self.directory.replaced) else {
            return Ok(());
        };
        (self.nodes[at].damage, self.nodes[at].backup) = (None, None);
        self.marks.hit(Mark::Replaced);
        self.start(at)
    }
}
