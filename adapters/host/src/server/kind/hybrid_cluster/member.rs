//! The member of one group, without the type of its state: the directory and the other groups then run side by side.

mod recipe;
mod turn;

pub(super) use recipe::Recipe;
pub(in crate::server) use recipe::RecipeFor;

use super::port::{Checked, Unchecked};
use super::round_trips::Timing;
use crate::config::hybrid::Config;
use crate::group::council::{self, Heard, wire::check_rest};
use crate::group::hybrid::rules::is_critical;
use crate::group::hybrid::served::{Action, ServedMember, Written};
use crate::group::hybrid::waiting::Waiting;
use crate::group::hybrid::{AllAccepted, Generation, GroupHolder as _, LogPacket, Packet, Rules};
use crate::group::hybrid_cluster::wire::Standing;
use crate::group::log_budget::Log;
use crate::group::raft::driver::{self, Core as _};
use crate::group::{Stopped, earlier};
use crate::observer::health::DiskProbe;
use crate::observer::{Survey, Totals};
use crate::server::Io;
use crate::server::io::ConnectionId;
use crate::service::Service;
use crate::service::rules::Edition;
use crate::service::size::command_in;
use crate::signing::words::Names;
use crate::signing::{self, PublicKey};
use crate::sorted::SortedMap;
use crate::storage::store::Done;
use crate::tls::Role;
use crate::wire::protocol::{Ask, Request};
use crate::wire::report::Report;
use crate::wire::transfer::Transfer;
use crate::wire::{diagnostics, frame};
use quorate::__private::wiring::{Skipping, left_behind};
use quorate::Machine as _;
use quorate::codec::Codec;
use quorate::council::Work;
use quorate::group::Mode;
use quorate::id::{ClientId, Members, NodeId, Slot, Term};
use quorate::raft::{Message, Raft};
use quorate::time::{Instant, Now, Span};
use std::any::Any;
use std::mem::take;
use std::sync::Arc;

/// An epoch with so many entries will end to shorten the log.
const LONG_EPOCH: u64 = 4_096;

/// The bytes of a packet, and whether it is bulk data.
pub(super) type Encoded = (Vec<u8>, bool);

/// What a member may begin in a turn.
#[derive(Clone, Copy, Default)]
pub(super) struct Allowance {
    /// Critical commands, although the group is not busy.
    pub(super) work: bool,
    pub(super) campaign: bool,
    /// To wake because a client has asked, and to check its leader. Otherwise it does so at the next sweep at the latest.
    pub(super) doubt: bool,
    /// To wait for the reports of all members before it proposes.
    pub(super) gather: bool,
    /// To save messages rather than time: a leader tells a commit with its next entries, lets entries stand in for heartbeats, and
    /// sends half as many heartbeats at most.
    pub(super) thrift: bool,
    /// To take so many of the requests that wait.
    pub(super) requests: usize,
    /// To let commands wait for this version of the application.
    pub(super) version: u32,
    pub(super) timing: Timing,
}

/// A member that runs.
pub(super) trait AnyMember: Send {
    /// Takes the bytes of a packet. Returns it if its signatures must be checked. Without `has_room`, messages of Raft count as lost.
    fn receive(&mut self, now: Now, from: Slot, bytes: &[u8], has_room: bool) -> Option<Unchecked>;
    /// Returns a packet of the council that had this length, if the member wants it.
    fn sift(&self, from: Slot, packet: council::Packet, length: usize) -> Option<Unchecked>;
    fn hear(&mut self, now: Now, checked: Checked);
    /// Takes a request that the node has signed for it.
    fn hear_own(&mut self, now: Now, request: signing::Request);
    /// Takes the request of a client of normal commands that has this role.
    fn request(
        &mut self,
        io: &mut Io,
        from: (ConnectionId, Option<Role>),
        body: &[u8],
    ) -> Result<(), frame::Error>;
    /// Takes a report of the disk. Returns whether it needs a turn for that.
    fn done(&mut self, now: Now, done: Written) -> bool;
    /// Makes the next turn look at the time.
    fn tick(&mut self);
    /// Frees the room that its log no longer uses, and says what remains.
    fn shrink_log(&mut self) -> Log;
    /// Lets it wish epochs to end until its log is short. Returns whether it has begun to.
    fn shorten_log(&mut self) -> bool;
    fn hand_over(&mut self);
    /// Handles what has arrived. The nodes of the `silent` members are not heard. Returns `false` once it has handed over.
    fn turn(&mut self, now: Now, may: Allowance, silent: Members) -> Result<bool, Stopped>;
    /// Whether it leads, and neither what has arrived since its last turn nor a receipt for its log lets it do anything.
    fn can_wait(&self) -> bool;
    /// What it has wanted since the last call.
    fn wants(&mut self, now: Now, out: &mut Vec<Action<Encoded>>);
    /// Ends the wait of all clients of normal commands.
    fn end(&mut self, now: Now) -> AllAccepted;
    /// Its deadline, and that of its council by the clock of the councils.
    fn deadlines(&self) -> [Option<Instant>; 2];
    /// Whether it has heard no leader for so long that it would ask for votes.
    fn wants_election(&self, now: Instant) -> bool;
    /// Whether the council has work.
    fn is_busy(&self) -> bool;
    /// Whether so many nodes are silent that the group has no quorum.
    fn is_cut_off(&self) -> bool;
    /// Whether critical commands or a wish wait to be admitted.
    fn holds_commands(&self) -> bool;
    /// Takes a newer generation that is proved. It `enters` that one, or only learns of it.
    fn find(&mut self, now: Now, generation: Generation, enters: bool);
    /// The pending nodes that have not shown it their keys in this epoch.
    fn awaited(&self) -> Vec<quorate::group::Seat>;
    /// Takes one that has.
    fn welcome(&mut self, now: Now, proved: (quorate::group::Seat, Waiting));
    /// As [`ServedMember::repair`].
    fn repair(&mut self, copy: Generation) -> Result<(), Stopped>;
    /// The answer to a [question](crate::group::hybrid_cluster::wire::ToNode::Question).
    fn answer(&self, number: u64) -> Option<String>;
    fn standing(&self) -> Standing;
    /// Whether it is proved to be no member of a later generation.
    fn is_left_out(&self) -> bool;
    /// The rules number of its charter.
    fn rules(&self) -> Edition;
    /// As [`council::Member::expected_version`].
    fn expected_version(&self) -> u32;
    /// Whether clients use the group at present.
    fn has_clients(&self) -> bool;
    /// Whether the application has panicked.
    fn has_failed(&self) -> bool;
    /// Whether it lacks this version, it measures time (C24) or its clients end epochs (C25), and it has not begun to raise that number to this one.
    fn needs_rules(&self, rules: Edition) -> bool;
    /// Lets it raise that number to one that all nodes know.
    fn raise_rules(&mut self, now: Now, to: Edition);
    fn report(&mut self) -> Option<Report>;
    fn show(&mut self, io: &Io, figures: Vec<(String, u64)>);
    fn count_in(&mut self, totals: Arc<Totals>);
    fn survey(&self, now: Now, survey: &mut Survey);
    /// Hands its leadership over, if that member can take it at once.
    fn transfer(&mut self, now: Now, to: Slot);
    fn probe(&mut self) -> &mut DiskProbe;
    /// Takes the clients and the addresses that the directory lists now.
    fn reconfigure(&mut self, config: &Config, names: &Names);
    /// The key that its charter lists for a client.
    fn key_of(&self, client: ClientId) -> Option<PublicKey>;
    fn raft(&self) -> &Raft;
    fn state(&self) -> &dyn Any;
}

/// A member, and what waits until its node has room.
struct ScheduledMember<S: Service<Command: Codec>> {
    served: ServedMember<S>,
    /// The newest critical command of each client that waits to be admitted.
    held: SortedMap<ClientId, (Slot, Heard<Rules<S>>)>,
    /// Whether a client or the council has had a request since it was last awake.
    is_asked: bool,
    is_swept: bool,
    /// Whether its last turn has committed an entry, or was not steady. Otherwise its state is in no cache, and need not be looked at.
    has_changed: bool,
    /// Whether a burst of events or its council's work has left large buffers.
    has_swollen: bool,
    /// Whether its node has had an epoch end to shorten its log.
    was_shortened: bool,
    /// Whether its epoch has opened with critical commands of clients.
    has_critical_commands: bool,
    /// From when on it may wish an epoch to end. `None` while too many nodes are silent.
    wishes_from: Option<Instant>,
    may_wish: bool,
    /// The members that were silent in its last whole turn.
    silent: Members,
    /// The last term whose leader has been silent. That one may have restarted, so it gets no more time for its line.
    doubted: Term,
    /// For how long its timers may wait.
    slack: Span,
    skipping: Skipping,
    /// How many acknowledgements must arrive before it [needs a turn](AnyMember::can_wait).
    missing: usize,
}

impl<S: Service<Command: Codec>> ScheduledMember<S> {
    /// Frees what a burst or a shortened log has left.
    fn shrink(&mut self) {
        let member = &mut self.served.member;
        self.has_swollen &= member.steady.is_none();
        self.served.inbox.events.shrink_to_fit();
        member.node.host.network.shrink_to_fit();
        member.node.host.tasks.shrink_to_fit();
        if member.steady.is_some() {
            member.council.shrink();
        }
        if member.group().replica().raft().is_quiesced() {
            member.node.driver.shrink();
            member.node.driver.core_mut().inner_mut().shrink_log();
        }
    }

    /// Passes on the critical commands that wait to be admitted.
    fn admit(&mut self, now: Now) {
        if self.served.member.has_all_clients() {
            take(&mut self.held)
                .into_values()
                .for_each(|(from, it)| self.served.hear(now, from, it));
        }
    }
}

impl<S: Service<Command: Codec>> AnyMember for ScheduledMember<S> {
    fn receive(&mut self, now: Now, from: Slot, bytes: &[u8], has_room: bool) -> Option<Unchecked> {
        if let Some(LogPacket { frame, .. }) = LogPacket::from_bytes(bytes) {
            if has_room {
                self.served.receive_log(now, from, frame);
            }
            return None;
        }
        let packet = self.served.receive(now, from, Packet::from_bytes(bytes)?, has_room)?;
        self.sift(from, packet, bytes.len())
    }

    fn sift(&self, from: Slot, packet: council::Packet, length: usize) -> Option<Unchecked> {
        let (packet, verifier) =
            (self.served.member.council.sift(from, packet)?, self.served.member.verifier());
        let check = |verifier: &_, packet, verdict| {
            check_rest::<Rules<S>>(verifier, packet, verdict).map(|it| Box::new(it) as _)
        };
        Some(Unchecked { group: self.served.group, from, verifier, packet, length, check })
    }

    fn hear(&mut self, now: Now, Checked { from, verifier, heard, .. }: Checked) {
        // A job can outlast a change of the members.
        let is_present = Arc::ptr_eq(&verifier, &self.served.member.verifier());
        let Some(heard) = heard.downcast::<Heard<Rules<S>>>().ok().filter(|_| is_present) else {
            return;
        };
        // The requests of clients need no leader, and may wait long in line.
        self.is_asked |= matches!(&*heard, Heard::Request(it) if it.request.work != Work::Read && !is_critical(&it.request.work));
        match &*heard {
            Heard::Request(it) if is_critical(&it.request.work) => {
                let (client, sequence) = (it.request.client, it.request.sequence);
                if !matches!(self.held.get(&client), Some((_, Heard::Request(it))) if it.request.sequence > sequence)
                {
                    self.held.insert(client, (from, *heard));
                }
            }
            // A report counts only if the council orders it after the command that has caused it.
            Heard::Request(it) if matches!(&it.request.work, Work::Command(it) if it.early_report().is_some()) =>
            {
                self.admit(now);
                self.served.hear(now, from, *heard);
            }
            _ => self.served.hear(now, from, *heard),
        }
    }

    fn request(
        &mut self,
        io: &mut Io,
        (id, role): (ConnectionId, Option<Role>),
        body: &[u8],
    ) -> Result<(), frame::Error> {
        let Ok(request) = frame::decode::<Request<S::Command, S::Query>>(body) else {
            return io.refuse_unreadable::<S>((id, self.served.group), body);
        };
        let too_long = || {
            io.refuse_long::<S>(
                (self.served.group, request.number),
                body.len(),
                command_in(&request.ask),
            )
        };
        match Role::refuse::<S>(role, self.served.group, &request).or_else(too_long) {
            Some(refusal) => io.reply(id, refusal),
            None => {
                self.is_asked |= matches!(request.ask, Ask::Submit(_) | Ask::Query(_));
                self.served.inbox.events.push(driver::Event::Request(id.number(), request));
            }
        }
        Ok(())
    }

    fn hear_own(&mut self, now: Now, request: signing::Request) {
        self.served.member.hear_own(now, request, &mut self.served.effects);
    }

    fn done(&mut self, now: Now, done: Written) -> bool {
        let only_follows = self.served.member.steady.is_some()
            && self.served.inbox.events.is_empty()
            && !self.raft().leads();
        match done {
            Written::Log(Done::Persisted(receipt)) if only_follows => {
                !self.served.member.acknowledge(now, receipt)
            }
            done => {
                self.served.written(now, done);
                true
            }
        }
    }

    fn tick(&mut self) {
        self.is_swept = true;
        self.shrink();
    }

    fn shrink_log(&mut self) -> Log {
        let member = &mut self.served.member;
        let memory = member.node.driver.core_mut().inner_mut().shrink_log();
        // One wish ends no epoch, and the node of that member may be the only one that is short of memory.
        let charter = member.council.council().state().charter();
        let is_wanted = !charter.wishes().is_empty() && !charter.is_closing();
        Log { group: self.served.group, memory, is_wanted }
    }

    fn shorten_log(&mut self) -> bool {
        let has_begun = !self.is_cut_off()
            && self.served.member.node.driver.core_mut().inner_mut().shorten_log();
        self.is_swept |= has_begun;
        self.was_shortened |= has_begun;
        has_begun
    }

    fn awaited(&self) -> Vec<quorate::group::Seat> {
        self.served.member.awaited()
    }

    fn welcome(&mut self, now: Now, proved: (quorate::group::Seat, Waiting)) {
        self.served.member.welcome(now, proved, &mut self.served.effects);
    }

    fn hand_over(&mut self) {
        self.served.inbox.events.push(driver::Event::HandOver);
    }

    fn turn(&mut self, now: Now, may: Allowance, silent: Members) -> Result<bool, Stopped> {
        self.take_turn(now, may, silent)
    }

    fn can_wait(&self) -> bool {
        let events = &self.served.inbox.events;
        let is_acknowledgement = |event: &driver::Event<S>| match event {
            driver::Event::Member(_, it) => {
                matches!(it.header.message, Message::Matched { term, .. } if term == self.raft().term())
            }
            _ => false,
        };
        events.len() < self.missing
            && self.served.member.steady.is_some()
            && self.served.effects.is_empty()
            && events.iter().all(is_acknowledgement)
    }

    fn wants(&mut self, now: Now, out: &mut Vec<Action<Encoded>>) {
        self.served.act(now, |it| (it.to_bytes(), it.is_bulk()), |it| out.push(it));
    }

    fn end(&mut self, now: Now) -> AllAccepted {
        let (driver, host) =
            (&mut self.served.member.node.driver, &mut self.served.member.node.host);
        driver.core_mut().alone.iter_mut().for_each(|it| it.abandon());
        driver.end_waits(now, take(&mut self.served.inbox.events), host);
        self.served.member.take_accepted()
    }

    fn deadlines(&self) -> [Option<Instant>; 2] {
        let of_council = self
            .served
            .member
            .steady
            .map_or_else(|| self.served.member.council.deadline(), |it| it.deadline)
            .filter(|_| !self.served.member.is_cut_off);
        [
            earlier(
                earlier(
                    self.served.member.deadline_of_log().map(|at| at.after(self.slack)),
                    self.served.lifecycle.deadline(),
                ),
                self.served.inbox.events.first().map(|_| Instant::ORIGIN),
            ),
            earlier(of_council, self.served.member.wiring.gathers_until),
        ]
    }

    fn wants_election(&self, now: Instant) -> bool {
        !self.raft().leads()
            && self.raft().deadline().is_some_and(|at| at <= now)
            && self.served.member.group().mode() == Mode::Open
    }

    fn is_busy(&self) -> bool {
        if self.served.member.steady.is_some() {
            return false;
        }
        let council = &self.served.member.council;
        council.is_joining()
            || council.council().waiting() > 0
            || self.served.member.group().mode() != Mode::Open
            || !self.served.member.has_all_clients()
    }

    fn is_cut_off(&self) -> bool {
        self.served.member.is_cut_off
    }

    fn holds_commands(&self) -> bool {
        // Before, the state would not know for which holder a client speaks.
        (!self.held.is_empty() && self.served.member.has_all_clients())
            || (self.may_wish && self.served.member.holds_wish())
    }

    fn find(&mut self, now: Now, generation: Generation, enters: bool) {
        self.served.find(now, generation, enters);
    }

    fn repair(&mut self, copy: Generation) -> Result<(), Stopped> {
        self.served.repair(copy)
    }

    fn answer(&self, number: u64) -> Option<String> {
        if number == diagnostics::FIGURES {
            Some(format!("rules {}", self.rules().rules))
        } else {
            self.served.member.node.driver.core().inner().answer(number)
        }
    }

    fn rules(&self) -> Edition {
        self.served.member.council.rules().unwrap_or_default().edition
    }

    fn expected_version(&self) -> u32 {
        self.served.member.council.expected_version()
    }

    fn has_clients(&self) -> bool {
        let in_epoch = self
            .raft()
            .log()
            .last()
            .index
            .above(self.served.member.group().opening().end.entry.index);
        !self.held.is_empty() || (in_epoch > 1 && !self.raft().is_quiesced())
    }

    fn has_failed(&self) -> bool {
        self.served.member.node.driver.panic().is_some()
    }

    fn needs_rules(&self, rules: Edition) -> bool {
        let (opening, replica) =
            (self.served.member.group().opening(), self.served.member.group().replica());
        let is_used = || {
            (S::MEASURES_TIME && replica.state().due().is_some())
                || self.has_critical_commands
                || replica.raft().log().last().index.above(opening.end.entry.index) > LONG_EPOCH
                || self.was_shortened
        };
        self.served.member.known_rules().is_some_and(|it| {
            it.version < rules.version || (rules.exceeds(it) && self.has_changed && is_used())
        })
    }

    fn raise_rules(&mut self, now: Now, to: Edition) {
        self.served.member.raise_rules(now, to, &mut self.served.effects);
    }

    fn standing(&self) -> Standing {
        let is_ready = self.served.member.group().mode() != Mode::Behind
            && !self.served.member.council.is_joining()
            && self.served.member.has_all_clients();
        Standing { is_ready, accused: self.served.member.council.accused(), ..Standing::default() }
    }

    fn is_left_out(&self) -> bool {
        self.served.member.is_left_out()
    }

    fn report(&mut self) -> Option<Report> {
        self.served.member.node.report()
    }

    fn show(&mut self, io: &Io, figures: Vec<(String, u64)>) {
        (self.served.member.node.host.connections, self.served.member.node.host.of_node) =
            (io.connections.figures(), figures);
    }

    fn count_in(&mut self, totals: Arc<Totals>) {
        self.served.member.node.driver.observer_mut().totals = Some(totals);
    }

    fn survey(&self, now: Now, survey: &mut Survey) {
        let driver = &self.served.member.node.driver;
        driver.survey(now, survey);
        survey.sum(driver.core().alone.iter().flat_map(|it| it.figures()));
    }

    fn transfer(&mut self, now: Now, to: Slot) {
        if !(self.is_busy() || left_behind(self.raft()).contains(to)) {
            // After this step the group may want something of its node, which only a whole turn passes on.
            self.served.member.steady = None;
            let node = &mut self.served.member.node;
            node.driver.transfer(now, Transfer { to, has_begun: false }, &mut node.host);
        }
    }

    fn probe(&mut self) -> &mut DiskProbe {
        self.served.member.node.driver.probe()
    }

    fn reconfigure(&mut self, config: &Config, names: &Names) {
        let address = |(seat, node): (u64, &u64)| {
            let member =
                config.node.members.iter().find(|it| it.id == seat && !it.address.is_empty())?;
            Some((NodeId::new(*node), member.address.clone()))
        };
        self.served.member.node.host.record.moved =
            config.ids().into_iter().zip(&names.0).filter_map(address).collect();
        self.served.member.follow_cluster(config);
    }

    fn key_of(&self, client: ClientId) -> Option<PublicKey> {
        self.served
            .member
            .council
            .council()
            .state()
            .charter()
            .clients()
            .get(client)?
            .key
            .map(PublicKey::new)
    }

    fn raft(&self) -> &Raft {
        self.served.member.group().replica().raft()
    }

    fn state(&self) -> &dyn Any {
        self.served.member.group().replica().state()
    }
}
