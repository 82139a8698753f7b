//! A node of a group with Raft and PBFT. Clients of normal commands connect to its first port, as in a Raft group. Members and clients
//! of critical commands connect to its second port, as in a council.

use super::challenges::Challenges;
use super::council::CouncilLog;
use super::search::Searching;
use super::{Event, Node, raft};
use crate::config::hybrid::Config;
use crate::group::Stopped;
use crate::group::hybrid::served::{Action, Said, ServedMember, Written};
use crate::group::hybrid::{AllAccepted, LogPacket, Packet, PacketRewriter, Rules, Search};
use crate::logging::Logger;
use crate::server::dialer::{Attempt, Greeting, LinkId, Miss, Verdict};
use crate::server::disks::Durable;
use crate::server::handshake::signed::Signed;
use crate::server::handshake::signed_links::SignedLinks;
use crate::server::io::ConnectionId;
use crate::server::renewal::Leftover;
use crate::server::{Io, Output};
use crate::service::Service;
use quorate::codec::Codec;
use quorate::raft::Raft;
use quorate::time::Instant;

/// The place of the council's listener.
pub(super) const COUNCIL: Option<usize> = Some(1);

/// What a node passes on to its run with the next members.
pub(in crate::server) struct Inheritance<S: Service> {
    pub(in crate::server) logger: Option<Logger>,
    pub(in crate::server) liar: Option<PacketRewriter<S::Command>>,
    pub(in crate::server) accepted: AllAccepted,
}

pub(in crate::server) struct HybridNode<S: Service<Command: Codec>> {
    served: ServedMember<S>,
    port: Signed<Rules<S>>,
    links: SignedLinks,
    log: CouncilLog,
    searching: Searching,
    challenges: Challenges,
    rewriter: Option<PacketRewriter<S::Command>>,
}

impl<S: Service<Command: Codec>> HybridNode<S> {
    pub(in crate::server) fn new(
        io: &Io,
        served: ServedMember<S>,
        (port, links, log): (Signed<Rules<S>>, SignedLinks, CouncilLog),
        (config, search, challenges): (Config, Search, Challenges),
        rewriter: Option<PacketRewriter<S::Command>>,
    ) -> Self {
        Self {
            served,
            port,
            links,
            log,
            searching: Searching::new(io.now.mono, config, search),
            challenges,
            rewriter,
        }
    }

    fn hear_valid(&mut self, io: &Io) {
        for (from, heard) in self.port.verification.take_valid() {
            self.served.hear(io.now, from, heard);
        }
    }

    fn turn(&mut self, io: &mut Io) -> Result<bool, Stopped> {
        self.hear_valid(io);
        self.port.verify(io, |from, packet| self.served.member.council.sift(from, packet));
        self.hear_valid(io);
        let (searching, served) = (&mut self.searching, &mut self.served);
        searching.follow::<S>(io).into_iter().for_each(|it| served.find(io.now, it, true));
        searching.take_passed().into_iter().for_each(|it| served.find(io.now, *it, false));
        searching.take_copy().map_or(Ok(()), |it| served.repair(*it))?;
        if let Some(proved) = self.challenges.take_proved() {
            served.member.welcome(io.now, proved, &mut served.effects);
        }
        let goes_on = served.turn(io.now)?;
        self.challenges.follow(io, &served.member.awaited());
        if goes_on && let Some(line) = served.conclude(io.now)? {
            self.log.say(io, line);
        }
        Ok(goes_on)
    }

    /// After a turn that has failed, the node only answers clients of normal commands, and writes what is not the council's.
    fn perform(&mut self, io: &mut Io, has_failed: bool) {
        let Self { served, port, links, log, rewriter, .. } = self;
        let lies = rewriter.is_some();
        let mut send = |io: &mut Io, to, packet: Packet<S::Command>| match rewriter {
            None => links.send(io, to, &packet, packet.is_bulk()),
            Some(lie) => {
                lie(to, packet).iter().for_each(|(to, it)| links.send(io, *to, it, it.is_bulk()));
            }
        };
        served.act(io.now, std::convert::identity, |action| match action {
            Action::Say(Said::Frame(to, frame)) => io.reply(ConnectionId::new(to), frame),
            Action::Log(task) => io.disks.log.waiting.push(task),
            Action::Divergence(task) => io.disks.divergence.waiting.push(task),
            Action::Record(record) => io.disks.records.waiting.push(record),
            Action::Line(line) => io.outputs.push(Output::Log(line)),
            _ if has_failed => {}
            Action::Say(Said::Log(to, frame)) if !lies => {
                links.send(io, to, &LogPacket::of(&frame), false);
            }
            Action::Say(Said::Log(to, frame)) => send(io, to, Packet::Log(frame.to_vec())),
            Action::Say(Said::Packet(to, packet)) => send(io, to, packet),
            Action::Say(Said::Reply(reply)) => port.reply(io, &reply),
            // The member of a single group signs for itself.
            Action::Say(Said::Draft(_)) => {}
            Action::Council(task) => io.disks.council.waiting.push(task),
            Action::Accuse(liar, evidence) => log.accuse(io, liar, evidence),
            Action::Told(output) => log.told(io, output),
        });
    }
}

impl<S: Service<Command: Codec>> Node for HybridNode<S> {
    fn take(&mut self, io: &mut Io, event: Event) {
        let (now, ServedMember { group, member, inbox, effects, .. }) = (io.now, &mut self.served);
        match event {
            Event::Opened(id) if id.port() == COUNCIL => self.port.opened(io, id),
            Event::Frames(id, peer, frames) if id.port() == COUNCIL => {
                let sort = |from, packet| self.served.receive(now, from, packet, true);
                self.port.receive(io, (id, peer), &frames, sort);
            }
            Event::Verified(result) => self.port.verification.take(io, result),
            Event::Durable(Durable::Council(Ok(done))) => {
                done.into_iter().for_each(|it| self.served.written(now, Written::Council(it)))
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
            event => raft::take(io, (&mut member.node, inbox), (*group, false), event),
        }
    }

    fn settle(&mut self, io: &mut Io) -> Result<bool, Stopped> {
        let goes_on = self.turn(io);
        self.perform(io, goes_on.is_err());
        self.log.follow(io, &mut self.port.lines, &mut self.links);
        let member = &mut self.served.member;
        for probe in member.council.probe().into_iter().chain([member.node.driver.probe()]) {
            io.disks.probe.waiting.extend(probe.is_wanted().then_some(()));
        }
        goes_on
    }

    fn deadline(&self) -> Option<Instant> {
        [self.served.member.deadline(), self.served.lifecycle.deadline(), self.searching.deadline()]
            .into_iter()
            .flatten()
            .chain(self.challenges.deadline())
            .min()
    }

    fn greet(&mut self, io: &mut Io, attempt: Attempt, greeting: Greeting<'_>) -> Verdict {
        match attempt.link {
            LinkId::Search => self.searching.greet(io, attempt, greeting),
            LinkId::Pending => self.challenges.greet(io, attempt, greeting),
            _ => self.links.greet(io, attempt, greeting),
        }
    }

    fn miss(&mut self, io: &mut Io, link: LinkId, why: Miss) {
        match link {
            LinkId::Search => self.searching.miss(io),
            LinkId::Pending => self.challenges.miss(io),
            _ => self.links.miss(io.now.mono, link, why),
        }
    }

    fn leftover(&mut self) -> Leftover {
        let (logger, liar) = (self.log.logger.take(), self.rewriter.take());
        Some(Box::new(Inheritance::<S> {
            logger,
            liar,
            accepted: self.served.member.take_accepted(),
        }))
    }

    fn raft(&self) -> Option<&Raft> {
        Some(self.served.member.node.driver.replica().raft())
    }
}
