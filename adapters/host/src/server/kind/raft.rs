//! A node of a group that tolerates crashes.

use super::{Event, Node};
use crate::client::session::KnownGroup;
use crate::group::Stopped;
use crate::group::degraded::Degradable;
use crate::group::raft::driver::{self, Core};
use crate::group::raft::jobs::Working;
use crate::group::raft::member::{Inbox, Participant};
use crate::group::raft::outputs::{self, Outputs};
use crate::server::connections::Peer;
use crate::server::dialer::{Attempt, Greeting, LinkId, Miss, Verdict};
use crate::server::disks::Durable;
use crate::server::handshake::roster::{Door, Roster};
use crate::server::io::{Bytes, ConnectionId, Happened, Lane};
use crate::server::{Io, Output};
use crate::service::Service;
use quorate::id::GroupId;
use quorate::raft::Raft;
use quorate::time::Instant;
use std::net::SocketAddr;

/// A member in a server, whose driver steps `M`.
pub(in crate::server) type Served<S, M> = Participant<S, Degradable<S, M>, Outputs>;

/// Takes an event for the Raft member of a node. A hybrid node does that too.
pub(super) fn take<S: Service, M: Core<S>>(
    io: &mut Io,
    (member, inbox): (&mut Served<S, M>, &mut Inbox<S>),
    (group, accepts_members): (GroupId, bool),
    event: Event,
) {
    match event {
        Event::Frames(id, peer, frames) => {
            match peer {
                Peer::Stranger => member.note_stored(),
                Peer::Client(_) => member.host.connections = io.connections.figures(),
                _ => {}
            }
            let (book, record) = (member.driver.book(), &mut member.host.record);
            Door { group, book, record, accepts_members }.receive(
                io,
                (id, peer),
                &frames,
                &mut inbox.events,
            );
        }
        Event::Durable(Durable::Log(report)) => inbox.written(report),
        Event::Durable(Durable::Divergence(outcome)) => {
            member.driver.core_mut().disk().into_iter().for_each(|it| it.hear(outcome));
        }
        Event::Durable(Durable::Probed(result)) => member.driver.probe().ended(io.now.mono, result),
        Event::Stop => inbox.events.push(driver::Event::HandOver),
        _ => {}
    }
}

/// Passes on what a member has for the disks and for the log.
fn write<S: Service, M: Core<S>>(io: &mut Io, member: &mut Served<S, M>) {
    let Outputs { record, tasks, .. } = &mut member.host;
    io.disks.log.add(tasks);
    io.disks.records.add(&mut record.to_write);
    if !record.to_log.is_empty() {
        io.outputs.extend(record.to_log.drain(..).map(Output::Log));
    }
    if let Some(divergence) = member.driver.core_mut().disk() {
        io.disks.divergence.add(&mut divergence.tasks);
    }
    if member.driver.probe().is_wanted() {
        io.disks.probe.waiting.push(());
    }
}

pub(in crate::server) struct RaftNode<S: Service, M> {
    group: GroupId,
    member: Served<S, M>,
    /// Why a job on the state has stopped the node.
    failure: Option<Stopped>,
    inbox: Inbox<S>,
    roster: Roster,
    /// What the clients in this process know, until they have learned the identity of the group.
    clients: Option<KnownGroup>,
}

impl<S: Service, M: Working<S>> RaftNode<S, M> {
    pub(in crate::server) fn new(
        group: GroupId,
        member: Served<S, M>,
        clients: KnownGroup,
    ) -> Self {
        Self {
            group,
            member,
            failure: None,
            inbox: Inbox::new(),
            roster: Roster::default(),
            clients: Some(clients),
        }
    }

    #[inline]
    fn begin_jobs(&mut self, io: &mut Io) {
        while let Some(job) = self.member.driver.core_mut().inner.next_job() {
            io.work_on_state(job);
        }
    }

    #[cold]
    fn tell_clients(&mut self, io: &mut Io) {
        let me = &self.member.host.record.gate.me;
        if me.is_founded
            && me.identity.is_some()
            && let Some((clients, report)) = self.clients.take().zip(self.member.report())
        {
            io.run(move || {
                clients.learn_from_own(report);
                Happened::Nothing
            });
        }
    }
}

impl<S: Service, M: Working<S>> Node for RaftNode<S, M> {
    fn take(&mut self, io: &mut Io, event: Event) {
        if let Event::Durable(Durable::State(result)) = event {
            let finished = self
                .member
                .step_observed(io.now, |core, out| core.inner.finish(io.now, result, out));
            self.failure = self.failure.take().or(finished.err());
        } else {
            take(io, (&mut self.member, &mut self.inbox), (self.group, true), event);
        }
    }

    fn settle(&mut self, io: &mut Io) -> Result<bool, Stopped> {
        if let Some(why) = self.failure.take() {
            return Err(why);
        }
        self.inbox.gone = self.roster.gone;
        let goes_on = self.member.turn(io.now, &mut self.inbox);
        let Outputs { record, network, .. } = &mut self.member.host;
        for output in network.drain(..) {
            match output {
                outputs::Output::Send(to, frame) => {
                    io.send(LinkId::Member(to), Bytes::Shared(frame), Lane::Message)
                }
                outputs::Output::Reply(to, frame) => io.reply(ConnectionId::new(to), frame),
                outputs::Output::Connect(book) => {
                    self.roster.connect(io, self.group, &book, record)
                }
                outputs::Output::Disconnect => self.roster.disconnect(io),
                outputs::Output::CloseIncoming => io.close_members(),
            }
        }
        write(io, &mut self.member);
        self.begin_jobs(io);
        io.disks.records.waiting.extend(self.member.driver.read_lease_record(io.now.mono));
        if self.clients.is_some() {
            self.tell_clients(io);
        }
        goes_on
    }

    fn deadline(&self) -> Option<Instant> {
        self.member.deadline()
    }

    fn greet(&mut self, io: &mut Io, attempt: Attempt, greeting: Greeting<'_>) -> Verdict {
        self.member.note_stored();
        self.roster.greet(
            io,
            (self.member.driver.book(), &mut self.member.host.record),
            attempt,
            greeting,
        )
    }

    fn miss(&mut self, io: &mut Io, link: LinkId, why: Miss) {
        self.roster.miss(io, &mut self.member.host.record, link, why);
    }

    fn given_address(&self, link: LinkId) -> Option<SocketAddr> {
        self.member
            .host
            .record
            .address_given_by(self.member.driver.book(), self.roster.ends(link)?.to)
    }

    fn close(&mut self, io: &mut Io) {
        self.member.host.record.close();
        self.member.driver.core_mut().inner.close();
        self.begin_jobs(io);
        write(io, &mut self.member);
    }

    fn raft(&self) -> Option<&Raft> {
        Some(self.member.driver.replica().raft())
    }

    fn applied(&self) -> Option<quorate::id::Index> {
        Some(self.member.driver.core().applied())
    }

    fn replica(&self) -> Option<&dyn std::any::Any> {
        Some(self.member.driver.replica())
    }
}
