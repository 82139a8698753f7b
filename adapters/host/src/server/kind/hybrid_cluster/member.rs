//! The member of one group, without the type of its state: the directory and the other groups then run side by side.

use super::port::{Checked, Unchecked};
use crate::config::hybrid::Config;
use crate::group::council::{self, Heard, wire::check_rest};
use crate::group::degraded::Merges;
use crate::group::hybrid::rules::is_critical;
use crate::group::hybrid::{
    AllAccepted, Effect, Generation, GroupHolder as _, Lifecycle, Packet, Rules, Search, StartError,
};
use crate::group::hybrid_cluster::wire::Standing;
use crate::group::raft::driver::{self, Core as _};
use crate::group::raft::member::Inbox;
use crate::group::raft::outputs::Output;
use crate::group::{Stopped, earlier};
use crate::logging::{Level, Line};
use crate::observer::health::DiskProbe;
use crate::server::Io;
use crate::server::io::ConnectionId;
use crate::service::Service;
use crate::service::size::command_in;
use crate::signing::Reply;
use crate::signing::evidence::Evidence;
use crate::sorted::SortedMap;
use crate::start::hybrid_cluster::{Own, Seat, Served, recover};
use crate::storage::hybrid_replica::Stored;
use crate::storage::records::Record;
use crate::storage::{self, divergence, store};
use crate::tls::Role;
use crate::wire::protocol::{Ask, Request};
use crate::wire::report::Report;
use crate::wire::{diagnostics, frame};
use quorate::codec::Codec;
use quorate::council::Work;
use quorate::group::Mode;
use quorate::id::{ClientId, GroupId, Index, Members, Slot};
use quorate::raft::Raft;
use quorate::rules::RulesNumber;
use quorate::time::{Instant, Now};
use quorate::{Machine as _, quorum};
use std::any::Any;
use std::mem::take;
use std::sync::Arc;

/// A group takes more than its share of requests if more than so many events wait.
const POSTPONED: usize = 1_024;

/// An epoch with so many entries will end to shorten the log.
const LONG_EPOCH: u64 = 4_096;

/// What a member wants done.
pub(super) enum Want {
    Say(Said),
    Log(store::Task),
    Council(storage::council::Task),
    Divergence(divergence::Task),
    Record(Record),
    Line(Line),
    Accuse(Slot, Option<Box<Evidence>>),
}

/// What it tells others.
pub(super) enum Said {
    /// A packet for these members, and whether it is bulk data.
    Packet(Members, Vec<u8>, bool),
    /// A frame for the client of normal commands on this connection.
    Frame(u64, Vec<u8>),
    Reply(Arc<Reply>),
}

/// What has become durable.
pub(super) enum Done {
    Log(store::Done),
    Council(storage::council::Done),
    Divergence(divergence::Outcome),
}

/// What a member may begin in a turn.
#[derive(Clone, Copy, Default)]
pub(super) struct May {
    /// Critical commands, although the group is not busy.
    pub(super) work: bool,
    pub(super) campaign: bool,
    /// To wait for the reports of all members before it proposes.
    pub(super) gather: bool,
    /// To take so many of the requests that wait.
    pub(super) requests: usize,
}

/// What a member leaves to its next run.
#[derive(Default)]
pub(super) struct Left(AllAccepted);

/// The type of a group's state.
pub(super) trait Recipe: Send + Sync {
    fn recover(
        &self,
        at: (&mut Own, &Seat<'_>),
        from: (Stored, Left),
        now: Now,
    ) -> Result<Box<dyn Member>, StartError>;
    /// As [`Generation::config`].
    fn config(&self, generation: &Generation, config: &Config) -> Result<Config, StartError>;
    /// As [`Generation::since`].
    fn since(&self, generation: &Generation) -> Index;
    /// As [`Search::hear`].
    fn hear(
        &self,
        search: &mut Search,
        config: &Config,
        answer: Option<String>,
    ) -> Option<Generation>;
}

type NewMerges<S> = fn() -> Box<dyn Merges<S>>;

/// The recipe of groups with the state `S`.
pub(in crate::server) struct Of<S: Service> {
    pub(in crate::server) state: Box<dyn Fn() -> S + Send + Sync>,
    pub(in crate::server) merges: Option<NewMerges<S>>,
}

impl<S: Service<Command: Codec>> Recipe for Of<S> {
    fn recover(
        &self,
        (own, seat): (&mut Own, &Seat<'_>),
        (stored, left): (Stored, Left),
        now: Now,
    ) -> Result<Box<dyn Member>, StartError> {
        let (group, mut lifecycle) = (
            GroupId::new(seat.config.node.group.id),
            Lifecycle::new(stored.held_back, own.wall_clock),
        );
        if group == GroupId::ZERO {
            // A node that was away has nothing but these proofs to learn who the nodes are.
            lifecycle = lifecycle.in_generation(seat.generation.clone());
        }
        let mut it =
            recover((own, seat), stored, ((self.state)(), self.merges.map(|it| it())), now)?
                .inheriting(left.0);
        let mut effects = Vec::new();
        it.wake(now, &mut effects);
        Ok(Box::new(Running {
            group,
            it,
            lifecycle,
            inbox: Inbox::new(),
            effects,
            held: SortedMap::new(),
            is_asked: false,
            is_swept: false,
            lagging: Members::NONE,
            wishes_from: Some(Instant::ORIGIN),
            may_wish: true,
        }))
    }

    fn config(&self, generation: &Generation, config: &Config) -> Result<Config, StartError> {
        generation.config::<S>(config)
    }

    fn since(&self, generation: &Generation) -> Index {
        generation.since::<S>()
    }

    fn hear(
        &self,
        search: &mut Search,
        config: &Config,
        answer: Option<String>,
    ) -> Option<Generation> {
        search.hear::<S>(config, answer)
    }
}

/// A member that runs.
pub(super) trait Member: Send {
    /// Takes the bytes of a packet. Returns it if its signatures must be checked. Without `has_room`, messages of Raft count as lost.
    fn receive(&mut self, now: Now, from: Slot, bytes: &[u8], has_room: bool) -> Option<Unchecked>;
    /// Returns a packet of the council that had this length, if the member wants it.
    fn sift(&self, from: Slot, packet: council::Packet, length: usize) -> Option<Unchecked>;
    fn hear(&mut self, now: Now, checked: Checked);
    /// Takes the request of a client of normal commands that has this role.
    fn request(
        &mut self,
        io: &mut Io,
        from: (ConnectionId, Option<Role>),
        body: &[u8],
    ) -> Result<(), frame::Error>;
    fn done(&mut self, now: Now, done: Done);
    /// Makes the next turn look at the time.
    fn tick(&mut self);
    fn hand_over(&mut self);
    /// Handles what has arrived. The nodes of the `silent` members are not heard. Returns `false` once it has handed over.
    fn turn(&mut self, now: Now, may: May, silent: Members) -> Result<bool, Stopped>;
    /// What it has wanted since the last call.
    fn wants(&mut self, now: Now, out: &mut Vec<Want>);
    /// Ends the wait of all clients of normal commands.
    fn end(&mut self, now: Now) -> Left;
    /// Its deadline, and that of its council by the clock of the councils.
    fn deadlines(&self) -> [Option<Instant>; 2];
    /// Whether it has heard no leader for so long that it would ask for votes.
    fn wants_election(&self, now: Instant) -> bool;
    /// Whether the council has work.
    fn is_busy(&self) -> bool;
    /// The same, and it has a quorum to do it.
    fn works(&self) -> bool;
    /// Whether critical commands or a wish wait to be admitted.
    fn holds_commands(&self) -> bool;
    /// Takes a newer generation that is proved. It `enters` that one, or only learns of it.
    fn find(&mut self, now: Now, generation: Generation, enters: bool);
    /// As [`Lifecycle::repair`].
    fn repair(&mut self, copy: Generation) -> Result<(), Stopped>;
    /// The answer to a [question](crate::group::hybrid_cluster::wire::ToNode::Question).
    fn answer(&self, number: u64) -> Option<String>;
    fn standing(&self) -> Standing;
    /// The rules number of its charter.
    fn rules(&self) -> RulesNumber;
    /// Whether it measures time (C24) or its clients end epochs (C25), and it has not begun to raise that number to this one.
    fn needs_rules(&self, rules: RulesNumber) -> bool;
    /// Lets it raise that number to one that all nodes know.
    fn raise_rules(&mut self, now: Now, to: RulesNumber);
    fn report(&mut self) -> Option<Report>;
    fn show(&mut self, io: &Io, figures: Vec<(&'static str, u64)>);
    fn probe(&mut self) -> &mut DiskProbe;
    fn raft(&self) -> &Raft;
    fn state(&self) -> &dyn Any;
}

struct Running<S: Service<Command: Codec>> {
    group: GroupId,
    it: Served<S>,
    lifecycle: Lifecycle,
    inbox: Inbox<S>,
    effects: Vec<Effect<S::Command>>,
    /// The newest critical command of each client that waits to be admitted.
    held: SortedMap<ClientId, (Slot, Heard<Rules<S>>)>,
    /// Whether a client or the council has had a request since the last turn.
    is_asked: bool,
    is_swept: bool,
    /// The followers that lacked entries when this leader was last awake.
    lagging: Members,
    /// From when on it may wish an epoch to end. `None` while too many nodes are silent.
    wishes_from: Option<Instant>,
    may_wish: bool,
}

impl<S: Service<Command: Codec>> Running<S> {
    /// Wakes a quiesced member that has a reason to doubt its leader, or a leader that may have no quorum (K6). At a sweep, a leader also
    /// tries again to reach the followers that it has left behind.
    fn watch(&mut self, now: Now, silent: Members) {
        let raft = self.raft();
        if !raft.is_quiesced() {
            self.lagging = raft
                .peers()
                .filter(|it| it.1.matched < raft.log().last().index)
                .map(|it| it.0)
                .collect();
        }
        let has_left_behind = take(&mut self.is_swept) && !self.lagging.minus(silent).is_empty();
        let (raft, [members, _]) = (self.raft(), self.it.group().members());
        let doubts = match raft.leads() {
            true => has_left_behind || silent.shared(members).len() > quorum::liars(members.len()),
            false => self.is_asked || raft.leader().is_some_and(|it| silent.contains(it)),
        };
        self.is_asked = false;
        if doubts {
            self.it.unquiesce(now);
        }
    }

    /// After a partition, an election costs a group far less than an epoch.
    fn hold_wishes(&mut self, now: Instant, silent: Members) {
        let ([members, _], timeout) =
            (self.it.group().members(), self.it.council.council().pbft().config().timeout);
        let has_quorum = silent.shared(members).len() <= quorum::liars(members.len());
        self.wishes_from =
            has_quorum.then(|| self.wishes_from.unwrap_or(now.after(timeout.times(3))));
        self.it.is_cut_off = !has_quorum;
        self.may_wish = self.wishes_from.is_some_and(|at| now >= at);
    }

    /// Passes on the critical commands that wait to be admitted.
    fn admit(&mut self, now: Now) {
        if self.it.has_all_clients() {
            take(&mut self.held)
                .into_values()
                .for_each(|(from, it)| self.it.hear(now, from, it, &mut self.effects));
        }
    }

    fn say(to: Members, packet: &Packet<S::Command>) -> Want {
        Want::Say(Said::Packet(to, packet.to_bytes(), packet.is_bulk()))
    }
}

impl<S: Service<Command: Codec>> Member for Running<S> {
    fn receive(&mut self, now: Now, from: Slot, bytes: &[u8], has_room: bool) -> Option<Unchecked> {
        match Packet::from_bytes(bytes)? {
            Packet::Council(packet) => return self.sift(from, packet, bytes.len()),
            // A node that has lost its disk could contradict its former votes, and report a log that lacks what it acknowledged.
            packet
                if (self.it.council.doubts_node() || !has_room) && packet.held_back().is_none() => {
            }
            packet => {
                self.inbox.events.extend(self.it.receive(now, from, packet, &mut self.effects))
            }
        }
        None
    }

    fn sift(&self, from: Slot, packet: council::Packet, length: usize) -> Option<Unchecked> {
        let (packet, verifier) = (self.it.council.sift(from, packet)?, self.it.verifier());
        let check = |verifier: &_, packet, verdict| {
            check_rest::<Rules<S>>(verifier, packet, verdict).map(|it| Box::new(it) as _)
        };
        Some(Unchecked { group: self.group, from, verifier, packet, length, check })
    }

    fn hear(&mut self, now: Now, Checked { from, verifier, heard, .. }: Checked) {
        // A job can outlast a change of the members.
        let is_present = Arc::ptr_eq(&verifier, &self.it.verifier());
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
                self.it.hear(now, from, *heard, &mut self.effects);
            }
            _ => self.it.hear(now, from, *heard, &mut self.effects),
        }
    }

    fn request(
        &mut self,
        io: &mut Io,
        (id, role): (ConnectionId, Option<Role>),
        body: &[u8],
    ) -> Result<(), frame::Error> {
        let Ok(request) = frame::decode::<Request<S::Command, S::Query>>(body) else {
            return io.refuse_unreadable::<S>((id, self.group), body);
        };
        let too_long = || {
            io.refuse_long::<S>((self.group, request.number), body.len(), command_in(&request.ask))
        };
        match Role::refuse::<S>(role, self.group, &request).or_else(too_long) {
            Some(refusal) => io.reply(id, refusal),
            None => {
                self.is_asked |= matches!(request.ask, Ask::Submit(_) | Ask::Query(_));
                self.inbox.events.push(driver::Event::Request(id.number(), request));
            }
        }
        Ok(())
    }

    fn done(&mut self, now: Now, done: Done) {
        match done {
            Done::Log(done) => self.inbox.events.push(driver::Event::Disk(done)),
            Done::Council(done) => self.it.done(now, done, &mut self.effects),
            Done::Divergence(outcome) => {
                self.it.node.driver.core_mut().disk().into_iter().for_each(|it| it.hear(outcome))
            }
        }
    }

    fn tick(&mut self) {
        self.is_swept = true;
    }

    fn hand_over(&mut self) {
        self.inbox.events.push(driver::Event::HandOver);
    }

    fn turn(&mut self, now: Now, may: May, silent: Members) -> Result<bool, Stopped> {
        self.hold_wishes(now.mono, silent);
        if may.work || (!self.held.is_empty() && self.is_busy()) {
            self.admit(now);
        }
        Lifecycle::check(&self.it)?;
        self.it.node.defers_tick = !may.campaign && self.wants_election(now.mono);
        if self.is_swept && !self.it.node.defers_tick {
            self.inbox.events.push(driver::Event::Tick);
        }
        let (mut seen, takes_all) = (0, self.inbox.events.len() > POSTPONED);
        let is_later = |it: &mut _| {
            !takes_all
                && matches!(it, driver::Event::Request(..))
                && (seen += 1, seen > may.requests).1
        };
        let later = Vec::from_iter(self.inbox.events.extract_if(.., is_later));
        let goes_on = self.it.turn(now, &mut self.inbox, &mut self.effects);
        self.inbox.events.extend(later);
        let goes_on = goes_on?;
        // A wish that another member has sent has been admitted there.
        let has_begun =
            || self.is_busy() || !self.it.council.council().state().charter().wishes().is_empty();
        if self.may_wish && self.it.holds_wish() && (may.work || has_begun()) {
            self.it.admit_wish(now, &mut self.effects);
        }
        let awaited = may.gather.then(|| self.it.group().members()[0].minus(silent));
        self.it.propose_gathered(now, awaited, &mut self.effects);
        self.it.watch_turn(now.mono);
        self.watch(now, silent);
        if let Some(line) =
            self.lifecycle.follow(now, &mut self.it)?.filter(|_| self.group == GroupId::ZERO)
        {
            self.it.node.host.record.to_log.push(Line::new(Level::Warn, line));
        }
        Ok(goes_on)
    }

    fn wants(&mut self, now: Now, out: &mut Vec<Want>) {
        for effect in take(&mut self.effects) {
            match effect {
                Effect::Send(to, packet) => out.push(Self::say(to, &packet)),
                Effect::Reply(reply) => out.push(Want::Say(Said::Reply(reply))),
                Effect::Disk(task) => out.push(Want::Council(task)),
                Effect::Accuse(it) => out.push(Want::Accuse(
                    it.by(),
                    Evidence::of(&it, &self.it.verifier()).map(Box::new),
                )),
                // The events say the same.
                Effect::Told(_) => {}
                Effect::Event(event) => self.it.observe(now, event),
            }
        }
        let host = &mut self.it.node.host;
        let mut outputs = host.network.drain(..).peekable();
        while let Some(output) = outputs.next() {
            match output {
                Output::Reply(to, frame) => out.push(Want::Say(Said::Frame(to, frame))),
                Output::Send(first, frame) => {
                    let to = Output::receivers(first, &frame, &mut outputs);
                    out.push(Self::say(to, &Packet::Log(frame.to_vec())));
                }
                // The directory says who the nodes are.
                Output::Connect(_) | Output::Disconnect => {}
            }
        }
        drop(outputs);
        out.extend(host.tasks.drain(..).map(Want::Log));
        out.extend(host.record.to_log.drain(..).map(Want::Line));
        out.extend(
            self.it
                .node
                .driver
                .core_mut()
                .disk()
                .into_iter()
                .flat_map(|it| it.tasks.drain(..))
                .map(Want::Divergence),
        );
        out.extend(self.it.council.records().take().into_iter().map(Want::Record));
    }

    fn end(&mut self, now: Now) -> Left {
        let (driver, host) = (&mut self.it.node.driver, &mut self.it.node.host);
        driver.core_mut().alone.iter_mut().for_each(|it| it.abandon());
        driver.end_waits(now, take(&mut self.inbox.events), host);
        Left(self.it.take_accepted())
    }

    fn deadlines(&self) -> [Option<Instant>; 2] {
        let of_council = self.it.council.deadline().filter(|_| !self.it.is_cut_off);
        [
            earlier(
                earlier(self.it.deadline_of_log(), self.lifecycle.deadline()),
                self.inbox.events.first().map(|_| Instant::ORIGIN),
            ),
            earlier(of_council, self.it.gathers_until),
        ]
    }

    fn wants_election(&self, now: Instant) -> bool {
        !self.raft().leads()
            && self.raft().deadline().is_some_and(|at| at <= now)
            && self.it.group().mode() == Mode::Open
    }

    fn is_busy(&self) -> bool {
        let council = &self.it.council;
        council.is_joining()
            || council.council().waiting() > 0
            || self.it.group().mode() != Mode::Open
            || !self.it.has_all_clients()
    }

    fn works(&self) -> bool {
        !self.it.is_cut_off && self.is_busy()
    }

    fn holds_commands(&self) -> bool {
        // Before, the state would not know for which holder a client speaks.
        (!self.held.is_empty() && self.it.has_all_clients())
            || (self.may_wish && self.it.holds_wish())
    }

    fn find(&mut self, now: Now, generation: Generation, enters: bool) {
        match enters {
            true => self.lifecycle.found::<S>(now.mono, generation),
            false => self.it.learn(now, &generation, &mut self.effects),
        }
    }

    fn repair(&mut self, copy: Generation) -> Result<(), Stopped> {
        self.lifecycle.repair(self.group, copy, &mut self.it)
    }

    fn answer(&self, number: u64) -> Option<String> {
        if number == diagnostics::FIGURES {
            Some(format!("rules {}", self.rules()))
        } else {
            self.it.node.driver.core().inner().answer(number)
        }
    }

    fn rules(&self) -> RulesNumber {
        self.it.council.rules().unwrap_or_default().number
    }

    fn needs_rules(&self, rules: RulesNumber) -> bool {
        let (opening, replica) = (self.it.group().opening(), self.it.group().replica());
        let is_used = || {
            (S::MEASURES_TIME && replica.state().due().is_some())
                || opening.commands.iter().any(|it| it.client != ClientId::ZERO)
                || replica.raft().log().last().index.above(opening.end.entry.index) > LONG_EPOCH
        };
        self.it.council.rules().is_some_and(|it| it.known < rules) && is_used()
    }

    fn raise_rules(&mut self, now: Now, to: RulesNumber) {
        self.it.raise_rules(now, to, &mut self.effects);
    }

    fn standing(&self) -> Standing {
        let is_ready = self.it.group().mode() != Mode::Behind
            && !self.it.council.is_joining()
            && self.it.has_all_clients();
        Standing { is_ready, accused: self.it.council.accused(), ..Standing::default() }
    }

    fn report(&mut self) -> Option<Report> {
        self.it.node.report()
    }

    fn show(&mut self, io: &Io, figures: Vec<(&'static str, u64)>) {
        (self.it.node.host.connections, self.it.node.host.of_node) =
            (io.connections.figures(), figures);
    }

    fn probe(&mut self) -> &mut DiskProbe {
        self.it.node.driver.probe()
    }

    fn raft(&self) -> &Raft {
        self.it.group().replica().raft()
    }

    fn state(&self) -> &dyn Any {
        self.it.group().replica().state()
    }
}
