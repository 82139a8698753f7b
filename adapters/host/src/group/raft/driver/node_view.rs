//! What the driver of a single group lends to its [`RaftMember`].

use super::{Core, Driver, Io};
use crate::group::raft_member::{
    BodyIn, Caller, Clients, NodeView, RaftMember, RequestIn, WaitsFor,
};
use crate::service::sealed::SEALED;
use crate::service::vitals::Vitals;
use crate::service::{Service, queries, rules};
use crate::storage::backup::file::Backup;
use crate::storage::backup::transfer::Kept;
use crate::wire::protocol::ReplyBody;
use quorate::id::{GroupId, Index, NodeId, Slot};
use quorate::replica::Replica;
use quorate::time::{Instant, Now};

pub(super) struct SingleView<'a, S: Service, M, I> {
    driver: &'a mut Driver<S, M>,
    io: &'a mut I,
}

impl<S: Service, M> Driver<S, M> {
    #[inline]
    pub(super) fn member<'a, I>(
        &'a mut self,
        io: &'a mut I,
    ) -> RaftMember<SingleView<'a, S, M, I>> {
        RaftMember(SingleView { driver: self, io })
    }
}

impl<S: Service, M: Core<S>, I: Io> NodeView for SingleView<'_, S, M, I> {
    type State = S;
    type Service = S;
    type Query = S::Query;
    type Response = S::Response;
    type Answer = S::Answer;

    const READS: usize = 65_536;

    fn group(&self) -> GroupId {
        self.driver.group
    }

    fn holds_requests(&self) -> bool {
        self.driver.core.is_between_epochs(SEALED)
    }

    #[inline]
    fn replica(&self) -> &Replica<S> {
        self.driver.core.replica()
    }

    #[inline]
    fn clients(&mut self) -> &mut Clients<S::Command, S::Query> {
        &mut self.driver.clients
    }

    fn place(&self, slot: Slot) -> Option<(NodeId, String)> {
        self.driver.book.entry(slot).map(|entry| (entry.node, entry.address.clone()))
    }

    #[inline]
    fn reply(&mut self, from: Caller, body: BodyIn<Self>) {
        self.driver.reply(from, body, self.io);
    }

    fn send_frame(&mut self, connection: u64, frame: Vec<u8>) {
        self.io.reply(connection, frame);
    }

    fn service<'a>(&'a self, command: &'a S::Command) -> Option<(&'a S, &'a S::Command)> {
        Some((self.replica().state(), command))
    }

    fn vitals(&self) -> Option<(&Vitals, bool)> {
        self.driver.core.vitals(SEALED).map(|it| (it, self.driver.expects_more_than(it.version)))
    }

    fn too_new(&self, _: &S::Command) -> BodyIn<Self> {
        ReplyBody::Rejected(rules::TOO_NEW.to_owned())
    }

    #[inline]
    fn committed(&mut self, since: Instant) {
        self.driver.observer.committed(self.driver.turn.since(since));
    }

    fn roster_reply(&self, change: WaitsFor) -> BodyIn<Self> {
        match change {
            WaitsFor::Join(id) => self.driver.joined(id),
            WaitsFor::Leave(id) => self.driver.departure(id).unwrap_or(ReplyBody::Left),
            WaitsFor::Session(..) => ReplyBody::Unknown,
        }
    }

    fn answer(&self, query: &S::Query) -> BodyIn<Self> {
        queries::reply_to(self.replica().state(), query)
    }

    fn backup(&mut self) -> (&mut Kept, impl FnOnce() -> Option<Backup>) {
        let me = self.driver.node(self.replica().raft().config().me).map_or(0, NodeId::number);
        let Driver { backup, core, group, .. } = self.driver;
        let election_timeout_ms = core.configured_timeout(SEALED).as_millis();
        (backup, move || {
            Some(Backup {
                election_timeout_ms,
                ..Backup::of(core.replica(), (group.number(), me))?
            })
        })
    }

    fn reply_from_database(&mut self, to: Caller, index: Index) {
        let body = self.driver.core.outcome(index);
        self.reply(to, body);
    }

    fn defer(&mut self, from: Caller, query: Option<S::Query>, after: Index) {
        self.driver.core.defer(from, query, after);
    }

    fn offer(&mut self, now: Now, connection: u64, it: RequestIn<Self>) -> Option<RequestIn<Self>> {
        self.driver.core.take(now, connection, it)
    }

    fn why_no_change(&self) -> Option<&'static str> {
        let why = "it has had no quorum since its start, and its state may lack changes that it has taken before; ask another node";
        self.driver.core.degraded_after().map(|_| why)
    }
}
