//! A node of a group with Raft and PBFT. Clients of normal commands connect to its first port, as in a Raft group. Members and clients
//! of critical commands connect to its second port, as in a council.

use super::council::CouncilLog;
use super::search::Searching;
use super::{Event, Node, raft};
use crate::config::hybrid::Config;
use crate::group::Stopped;
use crate::group::degraded::Degradable;
use crate::group::hybrid::{
    AllAccepted, Effect, GroupCore, Lifecycle, Member, Packet, PacketRewriter, Rules, Search,
};
use crate::group::raft::member::Inbox;
use crate::group::raft::outputs::{Output, Outputs};
use crate::logging::Logger;
use crate::server::Io;
use crate::server::dialer::{Attempt, Greeting, LinkId, Miss, Verdict};
use crate::server::disks::Durable;
use crate::server::handshake::signed::Signed;
use crate::server::handshake::signed_links::SignedLinks;
use crate::server::io::ConnectionId;
use crate::server::renewal::Leftover;
use crate::service::Service;
use quorate::codec::Codec;
use quorate::id::{GroupId, Members};
use quorate::raft::Raft;
use quorate::time::Instant;
use std::mem;

/// The place of the council's listener.
pub(super) const COUNCIL: Option<usize> = Some(1);

type Served<S> = Member<S, Degradable<S, GroupCore<S>>, Outputs>;

/// What a node passes on to its run with the next members.
pub(in crate::server) struct Left<S: Service> {
    pub(in crate::server) logger: Option<Logger>,
    pub(in crate::server) liar: Option<PacketRewriter<S::Command>>,
    pub(in crate::server) accepted: AllAccepted,
}

pub(in crate::server) struct HybridNode<S: Service<Command: Codec>> {
    group: GroupId,
    member: Served<S>,
    inbox: Inbox<S>,
    port: Signed<Rules<S>>,
    links: SignedLinks,
    log: CouncilLog,
    lifecycle: Lifecycle,
    searching: Searching,
    rewriter: Option<PacketRewriter<S::Command>>,
    effects: Vec<Effect<S::Command>>,
}

impl<S: Service<Command: Codec>> HybridNode<S> {
    pub(in crate::server) fn new(
        io: &Io,
        (mut member, lifecycle): (Served<S>, Lifecycle),
        (port, links, log): (Signed<Rules<S>>, SignedLinks, CouncilLog),
        (config, search): (Config, Search),
        rewriter: Option<PacketRewriter<S::Command>>,
    ) -> Self {
        let (group, mut effects) = (GroupId::new(config.node.group.id), Vec::new());
        member.wake(io.now, &mut effects);
        let (inbox, searching) = (Inbox::new(), Searching::new(io.now.mono, config, search));
        Self { group, member, inbox, port, links, log, lifecycle, searching, rewriter, effects }
    }

    fn hear_valid(&mut self, io: &Io) {
        for (from, heard) in self.port.verification.take_valid() {
            self.member.hear(io.now, from, heard, &mut self.effects);
        }
    }

    fn turn(&mut self, io: &mut Io) -> Result<bool, Stopped> {
        self.hear_valid(io);
        self.port.verify(io, |from, packet| self.member.council.sift(from, packet));
        self.hear_valid(io);
        if let Some(generation) = self.searching.follow::<S>(io) {
            self.lifecycle.found::<S>(io.now.mono, generation);
        }
        if let Some(generation) = self.searching.take_passed() {
            self.member.learn(io.now, &generation, &mut self.effects);
        }
        if let Some(copy) = self.searching.take_copy() {
            self.lifecycle.repair(self.group, *copy, &mut self.member)?;
        }
        Lifecycle::check(&self.member)?;
        let goes_on = self.member.turn(io.now, &mut self.inbox, &mut self.effects)?;
        if goes_on && let Some(line) = self.lifecycle.follow(io.now, &mut self.member)? {
            self.log.say(io, line);
        }
        Ok(goes_on)
    }

    /// Performs the outputs of the Raft member. Its frames for other members are sent only if `speaks`.
    fn perform_raft(&mut self, io: &mut Io, speaks: bool) {
        let mut network = mem::take(&mut self.member.node.host.network);
        let mut outputs = network.drain(..).peekable();
        while let Some(output) = outputs.next() {
            match output {
                Output::Reply(to, frame) => io.reply(ConnectionId::new(to), frame),
                Output::Send(first, frame) if speaks => {
                    let to = Output::receivers(first, &frame, &mut outputs);
                    self.send(io, to, Packet::Log(frame.to_vec()));
                }
                // The charter says who the members are.
                Output::Send(..) | Output::Connect(_) | Output::Disconnect => {}
            }
        }
        drop(outputs);
        self.member.node.host.network = network;
    }

    fn perform_council(&mut self, io: &mut Io) {
        for effect in mem::take(&mut self.effects) {
            match effect {
                Effect::Send(to, packet) => self.send(io, to, packet),
                Effect::Reply(reply) => self.port.reply(io, &reply),
                Effect::Disk(task) => io.disks.council.waiting.push(task),
                Effect::Accuse(accusation) => {
                    self.log.accuse(io, &accusation, &self.member.verifier())
                }
                Effect::Told(output) => self.log.told(io, output),
                Effect::Event(event) => self.member.observe(io.now, event),
            }
        }
    }

    fn send(&mut self, io: &mut Io, to: Members, packet: Packet<S::Command>) {
        match &mut self.rewriter {
            None => self.links.send(io, to, &packet, packet.is_bulk()),
            Some(lie) => lie(to, packet)
                .iter()
                .for_each(|(to, it)| self.links.send(io, *to, it, it.is_bulk())),
        }
    }
}

impl<S: Service<Command: Codec>> Node for HybridNode<S> {
    fn take(&mut self, io: &mut Io, event: Event) {
        let (now, member, effects) = (io.now, &mut self.member, &mut self.effects);
        match event {
            Event::Opened(id) if id.port() == COUNCIL => self.port.opened(io, id),
            Event::Frames(id, peer, frames) if id.port() == COUNCIL => {
                self.port.receive(io, (id, peer), &frames, |from, packet| {
                    match packet {
                        Packet::Council(packet) => return Some(packet),
                        // A node that has lost its disk could contradict its former votes, and report a log that lacks what it
                        // acknowledged.
                        _ if member.council.doubts_node() && packet.held_back().is_none() => {}
                        packet => {
                            self.inbox.events.extend(member.receive(now, from, packet, effects))
                        }
                    }
                    None
                });
            }
            Event::Verified(result) => self.port.verification.take(io, result),
            Event::Durable(Durable::Council(Ok(done))) => {
                done.into_iter().for_each(|it| member.done(now, it, effects))
            }
            Event::Durable(Durable::Council(Err(failed))) => {
                self.log.say(io, &format!("the council's disk has failed: {failed}"));
                member.disk_failed(now, effects);
            }
            Event::Durable(Durable::Probed(result)) => {
                member
                    .council
                    .probe()
                    .into_iter()
                    .for_each(|it| it.ended(now.mono, result.clone()));
                member.node.driver.probe().ended(now.mono, result);
            }
            event => {
                raft::take(io, (&mut member.node, &mut self.inbox), (self.group, false), event)
            }
        }
    }

    fn settle(&mut self, io: &mut Io) -> Result<bool, Stopped> {
        let goes_on = self.turn(io);
        let speaks = goes_on.is_ok();
        self.perform_raft(io, speaks);
        if speaks {
            self.perform_council(io);
        }
        self.log.follow(io, &mut self.port.lines, &mut self.links);
        io.disks.records.waiting.extend(self.member.council.records().take());
        if self.member.council.probe().is_some_and(|it| it.is_wanted()) {
            io.disks.probe.waiting.push(());
        }
        raft::write(io, &mut self.member.node);
        goes_on
    }

    fn deadline(&self) -> Option<Instant> {
        [self.member.deadline(), self.lifecycle.deadline(), self.searching.deadline()]
            .into_iter()
            .flatten()
            .min()
    }

    fn greet(&mut self, io: &mut Io, attempt: Attempt, greeting: Greeting<'_>) -> Verdict {
        match attempt.link {
            LinkId::Search => self.searching.greet(io, attempt, greeting),
            _ => self.links.greet(io, attempt, greeting),
        }
    }

    fn miss(&mut self, io: &mut Io, link: LinkId, why: Miss) {
        match link {
            LinkId::Search => self.searching.miss(io),
            _ => self.links.miss(io.now.mono, link, why),
        }
    }

    fn leftover(&mut self) -> Leftover {
        let (logger, liar) = (self.log.logger.take(), self.rewriter.take());
        Some(Box::new(Left::<S> { logger, liar, accepted: self.member.take_accepted() }))
    }

    fn raft(&self) -> Option<&Raft> {
        Some(self.member.node.driver.replica().raft())
    }
}
