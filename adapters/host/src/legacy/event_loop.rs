//! The event loop of a member, without its IO: passes events to the member, and the member's effects to the channels of
//! the runtime.

use super::context::ServerContext;
use super::evidence::EvidenceFolder;
use super::hybrid_member::Member;
use super::runtime::{Checking, Clients};
use super::work::{self, Wires, Work};
use crate::client::links::{Links, Put, Reservation, SendQueue};
use crate::clock::Clock;
use crate::config::hybrid::Config;
use crate::group::Stopped;
use crate::group::council::{self, Heard, line_of};
use crate::group::hybrid::generation::Generation;
use crate::group::hybrid::listing::Tables;
use crate::group::hybrid::{
    self, Effect, GroupCore, GroupHolder, Lifecycle, Packet, PacketRewriter, Rules,
};
use crate::group::raft::driver::{self, Driver};
use crate::group::raft::record::Ends;
use crate::logging::Logger;
use crate::observer::Durations;
use crate::service::Service;
use crate::signing::words::Names;
use crate::signing::{Request, Speaker};
use crate::start::hybrid::held_back;
use crate::storage::council::Done;
use crate::storage::platform::Os;
use crate::storage::store::{self, DiskFailed};
use crate::wire::address_book::Book;
use quorate::codec::Codec;
use quorate::id::{ClientId, GroupId, Members, Slot};
use quorate::pbft::Output;
use quorate::time::{Instant, Now};
use std::sync::Arc;
use std::sync::mpsc::{Receiver, Sender, channel};

/// Something that happened to a member.
pub enum Event<S: Service<Command: Codec>> {
    /// An event for the node: a client's normal request, or a report of its disk.
    Node(work::Event<S>),
    /// A packet of another member. If it is for the council, its signature is not checked yet.
    Packet(Slot, Packet<S::Command>, Reservation),
    /// A critical request whose signature is not checked yet.
    Request(ClientId, Request, Reservation),
    /// A packet or a request of the council with a valid signature.
    Heard(Slot, Heard<Rules<S>>, Reservation),
    /// A client of critical commands has connected. The queue is for its replies.
    Opened(u64, ClientId, SendQueue),
    /// Its connection has ended.
    Closed(u64),
    /// A line for the log.
    Note(String),
    /// The council's disk has finished a task, or failed.
    Disk(Result<Done, DiskFailed>),
    /// A [`Search`](crate::group::hybrid::Search) has found that the members have changed.
    Found(Box<Generation>),
}

/// The channels through which a member's effects leave the event loop.
pub struct Channels {
    /// Hands a task to the thread that writes the node's log.
    pub node_disk: Put<store::Task>,
    /// Hands a task to the thread that writes the council's log.
    pub council_disk: Put<crate::storage::council::Task>,
    /// The queues for the other members.
    pub links: Links,
    /// The threads that check signatures.
    pub checking: Checking,
    /// The connections of clients of normal commands.
    pub server: ServerContext,
}

/// A frame of Raft for a member.
type Frame = (Slot, Arc<[u8]>);

/// The event loop's state: the member, and the channels.
pub struct EventLoop<S: Service<Command: Codec>, M = GroupCore<S>> {
    member: Member<S, M>,
    group: GroupId,
    links: Links,
    checking: Checking,
    council_disk: Put<crate::storage::council::Task>,
    /// Whether the thread that writes the council's log has refused a task.
    disk_is_gone: bool,
    /// The frames that the node has sent to other members in this turn.
    outgoing: Receiver<Frame>,
    rewriter: Option<PacketRewriter<S::Command>>,
    logger: Logger,
    names: Names,
    clients: Clients,
    evidence: EvidenceFolder,
    effects: Vec<Effect<S::Command>>,
    lifecycle: Lifecycle,
}

impl<S: Service<Command: Codec>, M: GroupHolder<S>> EventLoop<S, M> {
    /// The event loop of a member that starts, from what was [recovered](crate::start::hybrid::open).
    #[must_use]
    pub fn new(
        config: &Config,
        (core, book): (M, Book),
        council: council::Member<Rules<S>>,
        channels: Channels,
        rewriter: Option<PacketRewriter<S::Command>>,
        logger: Logger,
    ) -> Self {
        let Channels { node_disk, council_disk, links, checking, server } = channels;
        let (frames, outgoing) = channel();
        let wires = Wires { tasks: node_disk, link: link_to(config, frames), house: server };
        let mut driver = Driver::new(&config.node, core, book).with_short_form().saving_commits();
        let names = Names(config.ids());
        driver.observer_mut().set_council(names.clone());
        driver.observer_mut().note_unused(&config.unused);
        let node = Work::new(driver, wires).0.identified_by_keys(config);
        let evidence = EvidenceFolder::new(&config.council.data, council.verifier());
        let evidence = evidence.with_names(names.clone());
        Self {
            member: Member(
                hybrid::HybridMember::new(GroupId::new(config.node.group.id), council, node)
                    .with_tables(Tables::of(config)),
            ),
            group: config.council.group,
            links,
            checking,
            council_disk,
            disk_is_gone: false,
            outgoing,
            rewriter,
            logger,
            names,
            clients: Clients::default(),
            evidence,
            effects: Vec::new(),
            // The record was read when the folder was opened.
            lifecycle: Lifecycle::new(
                held_back(&Os, &config.council.data).unwrap_or_default(),
                Default::default(),
            ),
        }
    }

    /// Shows among the figures of the node how long writes take: [`Store::syncs`](crate::storage::store::Store::syncs).
    #[must_use]
    pub fn with_syncs(mut self, syncs: Arc<Durations>) -> Self {
        self.member.0.node.driver.show_syncs(syncs);
        self
    }

    /// Begins to take part. Call this once, first.
    ///
    /// # Errors
    /// [`Stopped`], if the member must not take part.
    pub fn wake(&mut self, clock: Clock) -> Result<(), Stopped> {
        self.member.wake(clock.now(), &mut self.effects);
        self.perform(clock.now());
        Ok(())
    }

    /// When to call [`turn`](Self::turn) even if nothing happens.
    #[must_use]
    pub fn deadline(&self) -> Option<Instant> {
        self.member.deadline().into_iter().chain(self.lifecycle.deadline()).min()
    }

    /// Handles all events that wait, and the passing of time. Returns `false` once the node was asked to stop and may.
    ///
    /// # Errors
    /// [`Stopped`], if the node must end.
    pub fn turn(
        &mut self,
        clock: Clock,
        happened: impl Iterator<Item = Event<S>>,
    ) -> Result<bool, Stopped> {
        let (mut node_events, mut is_idle) = (Vec::new(), true);
        for event in happened {
            is_idle = false;
            node_events.extend(self.take(clock, event));
        }
        Lifecycle::check(&self.member.0)?;
        let goes_on = self.member.turn(clock.now(), node_events.into_iter(), &mut self.effects)?;
        // A thread that ended without a report has panicked. Its last reports are still handled first.
        if self.disk_is_gone && is_idle {
            let why = "the thread that writes the council's log has ended";
            return Err(DiskFailed(why.to_owned()).into());
        }
        if goes_on {
            self.lifecycle
                .follow(clock.now(), &mut self.member.0)?
                .into_iter()
                .for_each(&mut self.logger);
            self.perform(clock.now());
        }
        Ok(goes_on)
    }

    /// Handles an event. Returns what it contains for the node.
    fn take(&mut self, clock: Clock, event: Event<S>) -> Option<work::Event<S>> {
        let (now, effects) = (clock.now(), &mut self.effects);
        match event {
            // Members speak only on connections whose hello they have signed, whichever peers a runtime accepts.
            Event::Node(work::Event::Driver(
                driver::Event::Member(..) | driver::Event::Introduced(..),
            )) => {}
            Event::Node(event) => return Some(event),
            Event::Packet(from, Packet::Council(packet), reservation) => {
                self.check(Speaker::Member(from), packet, reservation);
            }
            // A node that has lost its disk could contradict its former votes, and report a log that lacks what it acknowledged.
            Event::Packet(..) if self.member.council().doubts_node() => {}
            Event::Packet(from, packet, _reservation) => {
                return self.member.receive(now, from, packet, effects);
            }
            Event::Request(from, request, reservation) => {
                let packet = council::Packet::Request(Box::new(request));
                self.check(Speaker::Client(from), packet, reservation);
            }
            Event::Heard(from, heard, _reservation) => self.member.hear(now, from, heard, effects),
            Event::Opened(connection, client, replies) => {
                self.clients.opened(connection, client, replies);
            }
            Event::Closed(connection) => self.clients.closed(connection),
            Event::Found(generation) => self.lifecycle.found::<S>(now.mono, *generation),
            Event::Note(line) => self.log(&line),
            Event::Disk(Ok(done)) => self.member.done(now, done, effects),
            Event::Disk(Err(failed)) => {
                (self.logger)(&format!("the council's disk has failed: {failed}"));
                self.member.disk_failed(now, effects);
            }
        }
        None
    }

    /// Logs a line of the council, which names members by their slots.
    fn log(&mut self, line: &str) {
        (self.logger)(&self.names.in_line(line));
    }

    /// Has the signatures of a packet checked, if the council wants the packet.
    fn check(&self, who: Speaker, packet: council::Packet, reservation: Reservation) {
        if let Some(packet) = self.member.council().sift(who.slot(), packet) {
            // The pool has room: its limit for each sender is that of the sender's quota.
            let _ = self.checking.offer(who, (packet, reservation));
        }
    }

    fn perform(&mut self, now: Now) {
        // The node puts a frame for several members into the queue once for each.
        let mut frames: Vec<(Members, Arc<[u8]>)> = Vec::new();
        for (to, frame) in self.outgoing.try_iter() {
            match frames.last_mut().filter(|it| Arc::ptr_eq(&it.1, &frame)) {
                Some((members, _)) => *members = members.with(to),
                None => frames.push((Members::only(to), frame)),
            }
        }
        for (to, frame) in frames {
            self.send(to, Packet::Log(frame.to_vec()));
        }
        for effect in std::mem::take(&mut self.effects) {
            match effect {
                Effect::Send(to, packet) => self.send(to, packet),
                Effect::Reply(reply) => self.clients.reply(self.group, &[reply]),
                // After a task that was not taken, no other may be: its receipt would confirm both.
                Effect::Disk(task) => {
                    self.disk_is_gone = self.disk_is_gone || !(self.council_disk)(task);
                }
                Effect::Accuse(accusation) => {
                    (self.logger)(&format!("{} is proved to lie", self.names.of(accusation.by())));
                    self.evidence.keep(&accusation);
                }
                // The event says why.
                Effect::Told(Output::Left { .. }) => {}
                Effect::Told(output) => line_of(output).iter().for_each(|it| self.log(it)),
                Effect::Event(event) => self.member.0.observe(now, event),
            }
        }
    }

    fn send(&mut self, to: Members, packet: Packet<S::Command>) {
        let packets = match &mut self.rewriter {
            Some(rewriter) => rewriter(to, packet),
            None => vec![(to, packet)],
        };
        for (to, packet) in packets {
            self.links.send(to, &packet, packet.is_bulk());
        }
    }
}

/// Lets the node send its frames through a channel to the event loop, which has the connections. The event loop empties
/// the channel in each turn.
fn link_to(
    config: &Config,
    frames: Sender<Frame>,
) -> Box<dyn Fn(Ends) -> Option<work::Link> + Send> {
    let ids = config.ids();
    Box::new(move |ends| {
        let slot = ids.iter().position(|id| *id == ends.to.number())?;
        let (slot, frames) = (Slot::new(u8::try_from(slot).ok()?), frames.clone());
        Some(Box::new(move |frame| frames.send((slot, frame)).is_ok()))
    })
}
