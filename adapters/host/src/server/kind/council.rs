//! A member of a group with PBFT alone.

use super::{Event, Node};
use crate::group::Stopped;
use crate::group::council::{Effect, LOST_DISK, Member, Packet, PacketRewriter, line_of};
use crate::logging::Line;
use crate::logging::{Logger, council_line};
use crate::observer::EventLog;
use crate::server::dialer::{Attempt, Greeting, LinkId, Miss, Verdict};
use crate::server::disks::Durable;
use crate::server::handshake::signed::Signed;
use crate::server::handshake::signed_links::SignedLinks;
use crate::server::io::Happened;
use crate::server::{Io, Output};
use crate::service::Service;
use crate::service::sealed::SEALED;
use crate::signing::evidence::Evidence;
use crate::signing::words::Names;
use crate::storage::records::Record;
use quorate::id::Slot;
use quorate::pbft;
use quorate::raft::Raft;
use quorate::time::Instant;

/// What the log says about a council.
pub(in crate::server) struct CouncilLog {
    /// It stands before each line.
    pub(in crate::server) name: String,
    pub(in crate::server) members: Names,
    /// Takes the lines in the place of the runtime.
    pub(in crate::server) logger: Option<Logger>,
}

impl CouncilLog {
    pub(super) fn say(&mut self, io: &mut Io, line: &str) {
        match &mut self.logger {
            Some(logger) => logger(line),
            None => io.outputs.push(Output::Log(council_line(&self.name, line))),
        }
    }

    /// Logs a line that has its level already.
    fn line(&mut self, io: &mut Io, Line { level, text, .. }: Line) {
        match &mut self.logger {
            Some(logger) => logger(&text),
            None => io.outputs.push(Output::Log(Line { level, ..council_line(&self.name, &text) })),
        }
    }

    /// Logs a line that calls members by their slots.
    pub(super) fn translate(&mut self, io: &mut Io, line: &str) {
        self.say(io, &self.members.in_line(line));
    }

    pub(super) fn told(&mut self, io: &mut Io, output: pbft::Output) {
        // The event says why a member has left its view.
        if !matches!(output, pbft::Output::Left { .. }) {
            line_of(output).iter().for_each(|it| self.translate(io, it));
        }
    }

    /// Names a liar, and writes down the proof.
    pub(super) fn accuse(&mut self, io: &mut Io, liar: Slot, evidence: Option<Box<Evidence>>) {
        let liar = self.members.of(liar);
        self.say(io, &format!("{liar} is proved to lie"));
        io.disks.records.waiting.extend(evidence.map(|it| Record::Evidence(it, liar)));
    }

    /// Logs what the port and the links have to say.
    pub(super) fn follow(&mut self, io: &mut Io, port: &mut Vec<String>, links: &mut SignedLinks) {
        links.follow(io.now.mono);
        port.drain(..).chain(links.lines.drain(..)).for_each(|it| self.translate(io, &it));
    }
}

pub(in crate::server) struct CouncilNode<S: Service> {
    member: Member<S>,
    port: Signed<S>,
    links: SignedLinks,
    log: CouncilLog,
    events: EventLog,
    rewriter: Option<PacketRewriter>,
    effects: Vec<Effect>,
    must_stop: bool,
}

impl<S: Service> CouncilNode<S> {
    pub(in crate::server) fn new(
        io: &Io,
        mut member: Member<S>,
        (port, links, log): (Signed<S>, SignedLinks, CouncilLog),
        rewriter: Option<PacketRewriter>,
    ) -> Self {
        let mut effects = Vec::new();
        member.wake(io.now, &mut effects);
        Self {
            member,
            port,
            links,
            log,
            events: EventLog::default(),
            rewriter,
            effects,
            must_stop: false,
        }
    }

    fn hear_valid(&mut self, io: &Io) {
        let valid = self.port.verification.take_valid();
        if !valid.is_empty() {
            self.member.hear_all(io.now, valid, &mut self.effects);
        }
    }

    fn perform(&mut self, io: &mut Io) {
        for effect in self.effects.drain(..) {
            match effect {
                Effect::Send(to, packet) => match &mut self.rewriter {
                    None => self.links.send(io, to, &*packet, packet.is_bulk()),
                    Some(lie) => lie(to, packet)
                        .iter()
                        .for_each(|(to, it)| self.links.send(io, *to, &**it, it.is_bulk())),
                },
                Effect::Reply(reply) => self.port.reply(io, &reply),
                Effect::Disk(task) => io.disks.council.waiting.push(task),
                Effect::Accuse(accusation) => {
                    let evidence = Evidence::of(&accusation, &self.member.verifier());
                    self.log.accuse(io, accusation.by(), evidence.map(Box::new))
                }
                Effect::Told(output) => self.log.told(io, output),
                Effect::Event(event) => {
                    let line =
                        self.events.take(io.now.mono, event, |slot| format!("member {slot}"));
                    line.into_iter().for_each(|it| self.log.line(io, it));
                }
            }
        }
        io.disks.records.waiting.extend(self.member.records().take());
        if self.member.probe().is_some_and(|it| it.is_wanted()) {
            io.disks.probe.waiting.push(());
        }
    }
}

impl<S: Service> Node for CouncilNode<S> {
    fn take(&mut self, io: &mut Io, event: Event) {
        let (now, effects) = (io.now, &mut self.effects);
        match event {
            Event::Opened(id) => self.port.opened(io, id),
            Event::Frames(id, peer, frames) => {
                self.port.receive(io, (id, peer), &frames, |_, it: Packet| Some(it))
            }
            Event::Verified(result) => self.port.verification.take(io, result),
            Event::Durable(Durable::Council(Ok(done))) => {
                done.into_iter().for_each(|it| self.member.done(now, it, effects))
            }
            Event::Durable(Durable::Council(Err(failed))) => {
                self.log.say(io, &format!("the disk has failed: {failed}"));
                self.member.disk_failed(now, effects);
                self.must_stop = true;
            }
            Event::Durable(Durable::Probed(result)) => {
                if let Some(probe) = self.member.probe() {
                    probe.ended(now.mono, result);
                }
            }
            Event::Durable(_) => {}
            Event::Status(take) => {
                let status = self.member.check(now, effects);
                io.run(move || {
                    take(status);
                    Happened::Nothing
                });
            }
            Event::Stop => self.must_stop = true,
        }
    }

    fn settle(&mut self, io: &mut Io) -> Result<bool, Stopped> {
        self.hear_valid(io);
        self.port.verify(io, |from, packet| self.member.sift(from, packet));
        self.hear_valid(io);
        if self.member.deadline().is_some_and(|at| at <= io.now.mono) {
            self.member.tick(io.now, &mut self.effects);
        }
        let clock = self.member.watch_clock(io.now);
        for line in self.member.compare(io.now.mono, &mut self.effects).into_iter().chain(clock) {
            self.log.line(io, line);
        }
        self.perform(io);
        if let Some(why) =
            self.member.council().state().vitals(SEALED).and_then(|it| it.panic.as_ref())
        {
            return Err(Stopped::by_panic(self.member.verifier().scope().group, why));
        }
        self.log.follow(io, &mut self.port.lines, &mut self.links);
        if self.member.has_lost_disk() {
            return Err(Stopped(LOST_DISK.to_owned()));
        }
        match self.member.council().pbft().stopped() {
            Some(why) => Err(Stopped::of_machine("the member", why)),
            None => Ok(!self.must_stop),
        }
    }

    fn deadline(&self) -> Option<Instant> {
        crate::group::earlier(self.member.deadline(), self.member.comparison.deadline())
    }

    fn greet(&mut self, io: &mut Io, attempt: Attempt, greeting: Greeting<'_>) -> Verdict {
        self.links.greet(io, attempt, greeting)
    }

    fn miss(&mut self, io: &mut Io, link: LinkId, why: Miss) {
        self.links.miss(io.now.mono, link, why);
    }

    fn raft(&self) -> Option<&Raft> {
        None
    }
}
