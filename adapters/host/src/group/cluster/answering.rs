//! Passes the requests of clients to the members of their groups, and answers those about the node.

use super::Io;
use super::clients::{Body, reply};
use super::directory::DIRECTORY;
use super::driver::Driver;
use super::refounding::lacks_partner;
use super::state::{CommandOf, QueryOf, RequestOf};
use crate::group::raft_member::{Caller, NodeView as _, Reading};
use crate::service::Service;
use crate::wire::diagnostics::{self, Question};
use crate::wire::protocol::{Ask, ReplyBody, Request};
use crate::wire::read_lease;
use crate::wire::transfer::Transfer;
use quorate::id::GroupId;
use quorate::membership::detector::Verdict;
use quorate::node::Input;
use quorate::replica;

type AskOf<S> = Ask<CommandOf<S>, QueryOf<S>>;

impl<S: Service> Driver<S> {
    /// Refuses a request, answers it without a quorum, or lets it wait for its group's turn.
    #[inline]
    pub(super) fn request(
        &mut self,
        group: GroupId,
        connection: u64,
        mut request: RequestOf<S>,
        io: &mut impl Io,
    ) {
        if let Request { number: diagnostics::CENSUS, ask: Ask::Status } = request {
            let body = self.diagnose(group, Question::Census, io);
            return reply::<S>(group, (connection, request.number), body, io);
        }
        if group == DIRECTORY
            && let Some(body) = self.objection(&mut request)
        {
            return reply::<S>(group, (connection, request.number), body, io);
        }
        if let Some((number, body)) = self.repeated(group, &request) {
            return reply::<S>(group, (connection, number), body, io);
        }
        if self.view.lacks_placements()
            && group != DIRECTORY
            && matches!(request.ask, Ask::Submit(_) | Ask::Query(_))
        {
            return Self::refuse(group, connection, request.number, io);
        }
        let (now, age) = (self.now, self.age_for(group, &request));
        let Some(mut member) = self.member(group, io) else {
            return self.queue_request(group, connection, request, io);
        };
        if lacks_partner(member.0.replica.raft(), member.0.view)
            && matches!(request.ask, Ask::Submit(_))
        {
            return Self::refuse(group, connection, request.number, io);
        }
        if member.refuses(connection, &request) {
            if member.0.replica.is_too_large() {
                // A quiesced group has no timer by which it would measure its state again.
                self.step(Input::Group { group, input: replica::Input::Tick }, io);
            }
            return;
        }
        let left = match age {
            Some(age) => member.answer_alone((now, age), connection, request),
            None => member.0.offer(now, connection, request),
        };
        match left {
            Some(request) => self.queue_request(group, connection, request, io),
            None => self.databases.stir(group),
        }
    }

    /// Appends requests to the log of a group, or refuses the clients that submit them.
    pub(super) fn submit(
        &mut self,
        group: GroupId,
        requests: &[replica::Request<CommandOf<S>>],
        io: &mut impl Io,
    ) {
        let input = replica::Input::Submit { requests };
        if let Err(refused) = self.try_step(Input::Group { group, input }, io)
            && let Some(mut member) = self.member(group, io)
        {
            member.refuse_submitted(refused);
        }
    }

    /// Collects a read. Those of one group and one turn begin together.
    pub(super) fn read(
        &mut self,
        group: GroupId,
        from: Caller,
        what: Reading<CommandOf<S>, QueryOf<S>>,
        io: &mut impl Io,
    ) {
        if let Some(mut member) = self.member(group, io) {
            member.read(from, what);
            self.reading.insert(group);
        }
    }

    /// Begins the reads that were collected.
    pub(super) fn begin_reads(&mut self, io: &mut impl Io) {
        while let Some(group) = self.reading.pop_first() {
            let input = Input::Group { group, input: replica::Input::Read };
            if self.groups.get(&group).is_some_and(|it| it.clients.wants_read())
                && let Err(refused) = self.try_step(input, io)
                && let Some(mut member) = self.member(group, io)
            {
                member.refuse_collected(|it| it.refusal(refused));
            }
        }
    }

    /// Begins a transfer of leadership, or says how it stands.
    fn transfer(&mut self, group: GroupId, asked: Transfer, io: &mut impl Io) -> Option<Body<S>> {
        let node = self.node.node_in(group, asked.to);
        let verdict = node.and_then(|node| self.node.detector().verdict(node));
        self.member(group, io)?.transfer(asked, verdict != Some(Verdict::Alive)).or_else(|| {
            let input = replica::Input::Transfer(asked.to);
            match self.try_step(Input::Group { group, input }, io) {
                Ok(()) => Some(ReplyBody::Leaving),
                Err(refused) => Some(self.member(group, io)?.refusal(refused)),
            }
        })
    }

    pub(super) fn answer(&mut self, group: GroupId, from: Caller, ask: AskOf<S>, io: &mut impl Io) {
        if let (Ask::Status, Some(nth @ 1..)) = (&ask, diagnostics::export_asked(from.1))
            && let Some(it) = self.databases.get_mut(group)
        {
            it.database.pull_backup(self.now.mono, from.0, nth);
            return self.databases.stir(group);
        }
        let body = match ask {
            Ask::Submit(_) => return, // `take_requests` submits these together.
            Ask::Query(_) if read_lease::is_marked(from.1) => {
                ReplyBody::Rejected(read_lease::IN_MANY_GROUPS.to_owned())
            }
            Ask::Query(query) => return self.read(group, from, Reading::Query(query), io),
            Ask::Status if group == DIRECTORY && diagnostics::part_asked(from.1).is_some() => {
                let why = "has only the list of groups in group 0; take a backup of each group that `quorate group list` shows, or give a folder such as backups/ for all";
                ReplyBody::Rejected(why.to_owned())
            }
            Ask::Status if self.member(group, io).is_some_and(|mut it| it.gives_backup(from)) => {
                self.reading.insert(group);
                return;
            }
            Ask::Status => match Question::under(from.1) {
                Question::Confirm => {
                    self.reading.insert(group);
                    return self.member(group, io).into_iter().for_each(|mut it| it.confirm(from));
                }
                Question::Transfer(it) => self.transfer(group, it, io).unwrap_or(ReplyBody::NotLeader { leader: None }),
                other => self.diagnose(group, other, io),
            },
            Ask::Members => ReplyBody::Members(self.members(group)),
            Ask::Leave { node } if group == DIRECTORY => self.dismiss(node, io),
            Ask::Leave { node } => ReplyBody::Rejected(format!(
                "a node leaves all groups of its cluster together; run: quorate leave {node} --group 0"
            )),
            Ask::Join { .. } => ReplyBody::Rejected(
                "this node belongs to a cluster, which only a node with [groups] in its file can join".to_owned(),
            ),
        };
        reply::<S>(group, from, body, io);
    }

    /// Whether other nodes must answer for a group that this node does not have: its members, or else those of the directory.
    pub(super) fn is_elsewhere(&self, group: GroupId) -> bool {
        self.placement(group).is_some() || !self.groups.contains_key(&DIRECTORY)
    }

    /// Answers what is about this node, and sends the client on with any other request.
    pub(super) fn answer_without_replica(
        &mut self,
        group: GroupId,
        from: Caller,
        ask: &AskOf<S>,
        io: &mut impl Io,
    ) {
        let is_placed = self.placement(group).is_some();
        let is_of_group = match Question::under(from.1) {
            Question::Backup | Question::Confirm | Question::Transfer(_) => true,
            Question::Export => S::IS_DETACHED,
            _ => false,
        };
        match ask {
            Ask::Status if is_placed && !is_of_group => self.answer(group, from, Ask::Status, io),
            Ask::Members if is_placed && group == DIRECTORY => {
                self.answer(group, from, Ask::Members, io)
            }
            _ => {
                let leader = self.redirection(if is_placed { group } else { DIRECTORY });
                reply::<S>(group, from, ReplyBody::NotLeader { leader }, io);
            }
        }
    }

    /// Goes on with a request for a group that this node did not have, now that its directory is known to be current.
    pub(super) fn looked_up(
        &mut self,
        (group, from, ask): (GroupId, Caller, AskOf<S>),
        io: &mut impl Io,
    ) {
        self.follow_directory(io);
        if self.groups.contains_key(&group) || self.is_elsewhere(group) {
            return self.request(group, from.0, Request { number: from.1, ask }, io);
        }
        let body = match self.directory() {
            Some(it) if it.has(group) => ReplyBody::Busy(format!(
                "group {group} is being placed on its nodes; try again later"
            )),
            Some(it) if it.was_removed(group) => ReplyBody::Rejected(format!(
                "group {group} was removed; create one with another number"
            )),
            _ => ReplyBody::Rejected(format!(
                "group {group} does not exist; create it first (quorate group create {group})"
            )),
        };
        reply::<S>(group, from, body, io);
    }
}
