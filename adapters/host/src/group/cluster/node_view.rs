//! What a node of a cluster lends to the [`RaftMember`] of one group, or of the directory.

use super::Io;
use super::alone::{DegradedGroups, seen};
use super::application::Applications;
use super::clients::{Body, reply, reply_with};
use super::databases::Open;
use super::directory::DIRECTORY;
use super::driver::{Driver, Group};
use super::state::{
    AnswerOf, CommandOf, Inner, OneOf, QueryOf, RequestOf, ResponseOf, State, of_service,
    request_of,
};
use super::view::View;
use crate::group::raft_member::{Caller, Clients, NodeView, RaftMember};
use crate::observer::Durations;
use crate::service::queries::{self, TOO_MUCH};
use crate::service::sealed::SEALED;
use crate::service::vitals::Vitals;
use crate::service::{Service, rules};
use crate::storage::backup::file::Backup;
use crate::storage::backup::transfer::Kept;
use crate::wire::protocol::ReplyBody;
use quorate::StateMachine as _;
use quorate::id::{GroupId, Index, NodeId, Slot};
use quorate::node::Node;
use quorate::replica::Replica;
use quorate::time::{Instant, Now, Span};

pub(super) struct GroupView<'a, S: Service, I> {
    id: GroupId,
    pub(super) group: &'a mut Group<S>,
    pub(super) replica: &'a Replica<State<S>>,
    database: Option<&'a mut Open<S>>,
    node: &'a Node<State<S>>,
    pub(super) view: &'a View,
    alone: &'a mut DegradedGroups<S>,
    applications: &'a Applications,
    backup: &'a mut Kept,
    commits: &'a Durations,
    /// The election timeout in the configuration. That of the replica may be longer during an overload.
    configured_timeout: Span,
    now: Instant,
    io: &'a mut I,
}

impl<S: Service> Driver<S> {
    /// `None` if the node has no replica of the group. If the member answers a query, the group's database must be stirred.
    #[inline]
    pub(super) fn member<'a, I>(
        &'a mut self,
        id: GroupId,
        io: &'a mut I,
    ) -> Option<RaftMember<GroupView<'a, S, I>>> {
        let Self { node, view, alone, applications, backup, .. } = self;
        let (group, replica) = (self.groups.get_mut(&id)?, node.group(id)?);
        let (database, now) = (self.databases.get_mut(id), self.now.mono);
        let commits = &self.observer.totals.commits;
        let it = GroupView {
            id,
            group,
            replica,
            database,
            node,
            view,
            alone,
            applications,
            backup,
            commits,
            configured_timeout: self.settings.election_timeout,
            now,
            io,
        };
        Some(RaftMember(it))
    }
}

impl<S: Service, I: Io> NodeView for GroupView<'_, S, I> {
    type State = State<S>;
    type Service = S;
    type Query = QueryOf<S>;
    type Response = Inner<ResponseOf<S>>;
    type Answer = Inner<AnswerOf<S>>;

    const READS: usize = 4_096;

    fn group(&self) -> GroupId {
        self.id
    }

    #[inline]
    fn replica(&self) -> &Replica<State<S>> {
        self.replica
    }

    #[inline]
    fn clients(&mut self) -> &mut Clients<CommandOf<S>, QueryOf<S>> {
        &mut self.group.clients
    }

    fn place(&self, slot: Slot) -> Option<(NodeId, String)> {
        self.node.node_in(self.id, slot).map(|node| (node, self.view.address(node)))
    }

    #[inline]
    fn reply(&mut self, to: Caller, body: Body<S>) {
        reply::<S>(self.id, to, body, self.io);
    }

    fn send_frame(&mut self, connection: u64, frame: Vec<u8>) {
        self.io.reply(connection, frame);
    }

    fn service<'a>(&'a self, command: &'a CommandOf<S>) -> Option<(&'a S, &'a S::Command)> {
        let OneOf::Service(command) = command else { return None };
        Some((self.replica.state().service()?, command))
    }

    fn vitals(&self) -> Option<(&Vitals, bool)> {
        let of_database = self.database.as_ref().map(|it| it.database.vitals());
        let it = of_database.or_else(|| self.replica.state().service()?.vitals(SEALED))?;
        Some((it, self.applications.expects_more_than(it.version)))
    }

    fn too_new(&self, command: &CommandOf<S>) -> Body<S> {
        let needed = State::<S>::rules_needed_by(command);
        if super::rules::of_cluster(self.node, self.view) >= Some(needed) {
            ReplyBody::Busy("the group is raising its rules number; try again later".to_owned())
        } else {
            ReplyBody::Rejected(rules::TOO_NEW.replace("status", "status --group 0"))
        }
    }

    #[inline]
    fn committed(&mut self, since: Instant) {
        self.commits.add(self.now.since(since));
    }

    fn answer(&self, query: &QueryOf<S>) -> Body<S> {
        let state = self.replica.state();
        if matches!((state, query), (State::Service(it), OneOf::Service(q)) if it.is_too_long(q)) {
            return ReplyBody::Rejected(TOO_MUCH.to_owned());
        }
        if state.has_failed() {
            return ReplyBody::NotLeader { leader: None };
        }
        let checked = || match state.answer(query) {
            Some(OneOf::Service(it)) => {
                queries::checked::<S>(it).map(|it| Some(OneOf::Service(it)))
            }
            other => Ok(other),
        };
        match queries::answer(checked).and_then(|it| it) {
            Ok(answer) => answer.map_or(ReplyBody::Unknown, |it| ReplyBody::Answer(Inner(it))),
            Err(why) => ReplyBody::Rejected(why),
        }
    }

    fn backup(&mut self) -> (&mut Kept, impl FnOnce() -> Option<Backup>) {
        (self.backup, || {
            let it = super::backup::of(self.replica, (self.id, self.view.me))?;
            Some(Backup { election_timeout_ms: self.configured_timeout.as_millis(), ..it })
        })
    }

    fn reply_from_database(&mut self, to: Caller, index: Index) {
        let body = self.database.as_mut().map(|it| it.database.outcome(index));
        reply_with(self.id, to, body.unwrap_or(ReplyBody::Unknown), self.io);
    }

    fn defer(&mut self, from: Caller, query: Option<QueryOf<S>>, after: Index) {
        let (it, query) = match (&mut self.database, query) {
            (Some(it), Some(OneOf::Service(query))) => (it, Some(query)),
            (Some(it), None) => (it, None),
            _ => return self.reply(from, ReplyBody::Unknown),
        };
        it.database.defer(self.now, from, query, after.max(it.backlog.applied()));
    }

    #[inline]
    fn offer(&mut self, now: Now, connection: u64, request: RequestOf<S>) -> Option<RequestOf<S>> {
        let Some((it, _)) = self.alone.groups.get_mut(&self.id) else { return Some(request) };
        let Some(replica) = seen(self.node, self.id) else { return Some(request) };
        it.set_removed(self.view.record(self.view.me).is_some_and(|it| it.leaves));
        let left = it.take(replica, now, connection, of_service::<S>(request)?);
        self.alone.stir(self.id);
        Some(request_of(left?, OneOf::Service, OneOf::Service))
    }

    fn why_no_change(&self) -> Option<&'static str> {
        let why = "its state may lack changes that it has taken before its start; ask another node";
        let merges = self.alone.merges.is_some() && self.id != DIRECTORY;
        merges.then(|| self.view.map().map_or(super::preconditions::NO_MAP, |_| why))
    }
}
