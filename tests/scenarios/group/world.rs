//! Four members in memory. Their council is one charter that executes each decree at once, in an order that the test chooses.

use quorate::codec::{NoRoom, Sink};
use quorate::group::{
    Answer, Charter, Checkpoint, Command, Decree, Fetch, Group, HashFunction, HeldBack, Input,
    Mode, Output, Segment, client_of,
};
use quorate::hlc::Stamp;
use quorate::id::{ClientId, Digest, EntryId, Index, Members, Slot, Term};
use quorate::limits::{Limits, SERVER};
use quorate::machine::Outbox;
use quorate::raft::{self, Message};
use quorate::replica::{self, Body, Entry, Header, Outcome, Replica, Request};
use quorate::rules::RulesNumber;
use quorate::time::{Instant, Now, Span, Wall};
use quorate::{Event, Machine, Position, StateMachine};
use std::cell::Cell;
use std::collections::VecDeque;
use std::hash::{DefaultHasher, Hasher};

/// The limits of the simulator's runs.
pub(super) const SMALL: Limits = Limits { entries: 256, runs: 32, batch: 8, ..SERVER };

/// The member that lies, unless a test names another.
pub(super) const LIAR: usize = 3;

thread_local! {
    /// How many digests were computed.
    pub(super) static DIGESTS: Cell<usize> = const { Cell::new(0) };
}

/// No test looks for collisions.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Sip;

#[derive(Default)]
pub(super) struct Sipping(DefaultHasher);

impl Sink for Sipping {
    fn put(&mut self, bytes: &[u8]) -> Result<(), NoRoom> {
        self.0.write(bytes);
        Ok(())
    }
}

impl HashFunction for Sip {
    type Hasher = Sipping;
    fn finish(hasher: Sipping) -> Digest {
        DIGESTS.set(DIGESTS.get() + 1);
        let mut bytes = [1; 32];
        bytes[..8].copy_from_slice(&hasher.0.finish().to_le_bytes());
        Digest::new(bytes)
    }
}

pub(super) enum Packet<C> {
    Raft(Header, Vec<Entry<C>>),
    Fetch(Fetch),
    Segment(Segment, Vec<Entry<C>>),
    NeedState(Checkpoint),
    State(Vec<u8>),
    Word(HeldBack),
    /// From the member's own disk.
    Stored(raft::Snapshot),
}

impl<C> Packet<C> {
    /// Whether the packet tells the time, in the present form or in that of older programs.
    pub(super) fn is_word(&self) -> bool {
        match self {
            Self::Raft(header, _) => {
                matches!(header.message, Message::Conflict { term: Term::ZERO, .. })
            }
            other => matches!(other, Self::Word(_)),
        }
    }
}

/// The outputs of a step, and where its member keeps events.
struct Told<'a> {
    outputs: Vec<Output>,
    events: &'a mut Vec<Event>,
}

impl Outbox<Output> for Told<'_> {
    fn is_empty(&self) -> bool {
        self.outputs.is_empty()
    }
    fn room(&self) -> usize {
        usize::MAX
    }
    fn push(&mut self, output: Output) {
        self.outputs.push(output);
    }
    fn event(&mut self, event: Event) {
        self.events.push(event);
    }
}

pub(super) type Passes<C> = Box<dyn Fn(usize, usize, &Packet<C>) -> bool>;
pub(super) type Rewrite<C> = Box<dyn Fn(usize, &mut Packet<C>) -> bool>;
type Journal<C> = Vec<(raft::Write, Vec<Entry<C>>)>;

pub(super) struct World<S: StateMachine> {
    pub(super) groups: Vec<Group<S, Sip>>,
    pub(super) charter: Charter<S::Command, Sip>,
    /// The council: its last position, whether it orders decrees, whose it hears, and the first of each that waits.
    pub(super) position: u64,
    pub(super) is_ordering: bool,
    /// Whether the hosts name each request. Its number serves as its name.
    pub(super) names_requests: bool,
    pub(super) is_heard: [bool; 4],
    pub(super) waiting: Vec<(ClientId, u64, Decree<S::Command>)>,
    pub(super) millis: u64,
    /// How far the civil clocks were set, in milliseconds.
    pub(super) clocks_set_by: i64,
    /// How much further that of the first member was set.
    pub(super) first_clock_set_by: i64,
    pub(super) is_up: [bool; 4],
    /// When each packet arrives, from whom and at whom.
    pub(super) flights: VecDeque<(u64, usize, usize, Packet<S::Command>)>,
    pub(super) passes: Passes<S::Command>,
    pub(super) rewrite: Rewrite<S::Command>,
    /// How many milliseconds each packet takes.
    pub(super) delay: u64,
    pub(super) segment_delay: [u64; 4],
    pub(super) store_delay: [u64; 4],
    pub(super) stores: [usize; 4],
    pub(super) turns_ended: [usize; 4],
    pub(super) events: [Vec<Event>; 4],
    pub(super) confirmed_reads: usize,
    pub(super) sequence: u64,
    /// Whether members that hold the time back say so every 100 ms, as those of a host do.
    pub(super) has_notices: bool,
    /// Whether members that restart may ask for the time.
    pub(super) asks_for_time: bool,
    /// The writes that each member replays, if a test keeps those of replaced entries too. Such a test must not compact the log.
    pub(super) journals: Option<[Journal<S::Command>; 4]>,
}

impl<S: StateMachine<Command: Command>> World<S> {
    /// A group that has a leader.
    pub(super) fn new(limits: Limits, state: fn() -> S) -> Self {
        Self::with_first_clock(limits, state, 0)
    }

    /// The same, if the clock of the first member is ahead from the beginning by so many milliseconds.
    pub(super) fn with_first_clock(limits: Limits, state: fn() -> S, ahead: i64) -> Self {
        Self::with_timeouts(limits, state, ahead, 1)
    }

    /// The same, if the election timeout and the heartbeat are so many times as long as in a LAN.
    pub(super) fn with_timeouts(limits: Limits, state: fn() -> S, ahead: i64, times: u64) -> Self {
        let mut world = Self::founded(limits, state, ahead, Span::millis(150 * times));
        world.run(1_000 * times);
        assert!(world.leader().is_some());
        world
    }

    /// A group that has just been founded, with this election timeout.
    pub(super) fn founded(limits: Limits, state: fn() -> S, ahead: i64, timeout: Span) -> Self {
        let members = Members::first(4);
        let group = |slot| {
            let mut raft =
                raft::Config { limits, ..raft::Config::lan(Slot::new(slot), members, 1) };
            (raft.election_timeout, raft.heartbeat) = (timeout, timeout.divided(5));
            let (clock, roster) = Default::default();
            let replica = Replica::new(replica::Config { raft, clock, roster }, state());
            Group::new(replica.unwrap()).unwrap().asking_for_time()
        };
        let mut world = Self {
            groups: (0..4).map(group).collect(),
            charter: Charter::with_rules(members, &limits, RulesNumber::NEWEST),
            position: 0,
            is_ordering: true,
            names_requests: true,
            is_heard: [true; 4],
            waiting: Vec::new(),
            millis: 0,
            clocks_set_by: 0,
            first_clock_set_by: ahead,
            is_up: [true; 4],
            flights: VecDeque::new(),
            passes: Box::new(|_, _, _| true),
            rewrite: Box::new(|_, _| true),
            delay: 0,
            segment_delay: [0; 4],
            store_delay: [0; 4],
            stores: [0; 4],
            turns_ended: [0; 4],
            events: Default::default(),
            confirmed_reads: 0,
            sequence: 0,
            has_notices: false,
            asks_for_time: true,
            journals: None,
        };
        world.tell_charter();
        world
    }

    /// The same group with rules 6, whose epochs begin with elections.
    pub(super) fn electing(mut self) -> Self {
        self.charter.set_rules_number(RulesNumber::new(6).unwrap());
        self.tell_charter();
        self
    }

    pub(super) fn now(&self) -> Now {
        let millis = (1_766_000_000_000 + self.millis).saturating_add_signed(self.clocks_set_by);
        let wall = Wall::from_micros(millis * 1_000);
        Now::both(Instant::from_micros(self.millis * 1_000), wall)
    }

    pub(super) fn now_of(&self, at: usize) -> Now {
        let (now, more) = (self.now(), if at == 0 { self.first_clock_set_by * 1_000 } else { 0 });
        Now::both(
            now.mono,
            Wall::from_micros(now.wall.unwrap().as_micros().saturating_add_signed(more)),
        )
    }

    /// From now on, a member that starts replays every write, as a host does until it compacts its log.
    pub(super) fn keep_journals(&mut self) {
        let image = |it: &Replica<S>| it.image().map(|write| with_entries(it, write)).collect();
        self.journals = Some(std::array::from_fn(|at| image(self.groups[at].replica())));
    }

    /// A member starts again from what its host has stored.
    pub(super) fn restart(&mut self, at: usize, state: S) {
        self.start(at, state, self.groups[at].is_time_in_doubt());
    }

    /// The same after a reboot.
    pub(super) fn reboot(&mut self, at: usize, state: S) {
        self.start(at, state, true);
    }

    fn start(&mut self, at: usize, state: S, is_in_doubt: bool) {
        let old = self.groups[at].replica();
        let (raft, mut start) = (old.raft(), self.charter.checkpoints()[0]);
        start.at.entry = raft.log().start();
        let snapshot = raft.snapshot().map(|it| (it, self.groups[at].state_at(&start).unwrap()));
        let (clock, roster) = Default::default();
        let config = replica::Config { raft: raft.config().clone(), clock, roster };
        let mut replica = Replica::recover(config, state, snapshot).unwrap();
        let image = || old.image().map(|it| with_entries(old, it)).collect();
        for (write, entries) in self.journals.as_ref().map_or_else(image, |it| it[at].clone()) {
            replica.replay(&write, &entries).unwrap();
        }
        let (now, charter) = (self.now_of(at), self.charter.clone());
        // No member has seen what has happened to its clock since it was up.
        let by = if is_in_doubt { Span::ZERO } else { old.held_back(now) };
        let group = Group::new(replica).unwrap().with_time_held_back(now, by);
        let asks = self.asks_for_time || is_in_doubt;
        self.groups[at] = if asks { group.asking_for_time() } else { group };
        self.step(at, Input::Charter(&charter));
    }

    pub(super) fn stamp(&self) -> Stamp {
        Stamp::at_millis(self.now().wall.unwrap().as_millis())
    }

    /// The liar sends the other members entries of the next term, with timestamps from this one on.
    pub(super) fn forge(&mut self, bodies: Vec<Body<S::Command>>, stamp: Stamp) {
        let raft = self.groups[0].replica().raft();
        self.forge_after((raft.term(), raft.log().last()), bodies, stamp);
    }

    /// The same, after this term and entry.
    pub(super) fn forge_after(
        &mut self,
        (term, prev): (Term, EntryId),
        bodies: Vec<Body<S::Command>>,
        stamp: Stamp,
    ) {
        let (term, count) = (term.next().unwrap(), bodies.len() as u32);
        let entry = |(body, nth)| Entry { stamp: stamp.plus(nth), body };
        let entries: Vec<_> = bodies.into_iter().zip(0..).map(entry).collect();
        let message =
            Message::Append { term, prev, entries: term, count, commit: Index::ZERO, round: 0 };
        let header = Header { message, early: false, bare: false };
        (0..LIAR).for_each(|to| self.deliver(LIAR, to, Packet::Raft(header, entries.clone())));
    }

    pub(super) fn leader(&self) -> Option<usize> {
        (0..4).find(|at| self.is_up[*at] && self.groups[*at].replica().raft().leads())
    }

    pub(super) fn modes(&self) -> Vec<Mode> {
        self.groups[..3].iter().map(Group::mode).collect()
    }

    pub(super) fn response(
        &self,
        at: usize,
        client: ClientId,
        sequence: Index,
    ) -> Option<S::Response> {
        match self.groups[at].outcome(client, sequence) {
            Outcome::Done(response) => Some(response.clone()),
            _ => None,
        }
    }

    /// Gives a normal command to the leader, if there is one.
    pub(super) fn submit(&mut self, command: S::Command) -> bool {
        let Some(leader) = self.leader() else { return false };
        self.sequence += 1;
        let (client, sequence) = (ClientId::new(100), self.sequence);
        let requests = [Request::Open { client }, Request::Command { client, sequence, command }];
        self.step(leader, Input::Replica(replica::Input::Submit { requests: &requests }));
        true
    }

    /// A critical request arrives at all members, and the council orders it.
    pub(super) fn critical(&mut self, client: ClientId, command: S::Command) -> Index {
        let sequence = self.position + 1;
        (0..4).for_each(|at| self.step(at, Input::Request { client, sequence }));
        self.order(client, &Decree::Critical(command))
    }

    pub(super) fn order(&mut self, client: ClientId, decree: &Decree<S::Command>) -> Index {
        self.order_request((client, self.position + 1), decree).0
    }

    /// The same for a request with this number. Also returns the charter's answer.
    pub(super) fn order_request(
        &mut self,
        request: (ClientId, u64),
        decree: &Decree<S::Command>,
    ) -> (Index, Answer) {
        let named = decree.clone().named(request.1).filter(|_| self.names_requests);
        let decree = named.as_ref().unwrap_or(decree);
        self.position += Charter::<_, Sip>::entries_taken_by(decree);
        let index = Index::new(self.position);
        let at = Position { entry: EntryId::new(Term::new(1), index), stamp: self.stamp() };
        let answer = self.charter.apply_request(request, at, decree);
        self.tell_charter();
        (index, answer)
    }

    pub(super) fn order_what_waits(&mut self) {
        self.is_ordering = true;
        for (client, _, decree) in std::mem::take(&mut self.waiting) {
            self.order(client, &decree);
        }
    }

    pub(super) fn tell_charter(&mut self) {
        let charter = self.charter.clone();
        (0..4).for_each(|at| self.step(at, Input::Charter(&charter)));
    }

    pub(super) fn run(&mut self, millis: u64) {
        for _ in 0..millis {
            self.millis += 1;
            for flight in std::mem::take(&mut self.flights) {
                match flight {
                    (at, from, to, packet) if at <= self.millis => self.deliver(from, to, packet),
                    later => self.flights.push_back(later),
                }
            }
            for at in 0..4 {
                if self.groups[at].deadline().is_some_and(|it| it <= self.now().mono) {
                    self.step(at, Input::Tick);
                }
                if self.has_notices && self.is_up[at] && self.millis.is_multiple_of(100) {
                    self.send_notice(at);
                }
            }
            if self.is_ordering {
                self.order_what_waits();
            }
        }
    }

    fn send_notice(&mut self, from: usize) {
        if let Some(word) = self.groups[from].held_back(self.now_of(from)) {
            (0..4).filter(|to| *to != from).for_each(|to| self.send(from, to, Packet::Word(word)));
        }
    }

    pub(super) fn send(&mut self, from: usize, to: usize, mut packet: Packet<S::Command>) {
        if (self.passes)(from, to, &packet) && (self.rewrite)(from, &mut packet) {
            let is_segment = matches!(packet, Packet::Segment(..));
            let delay = if is_segment { self.segment_delay[from] } else { 0 };
            self.flights.push_back((self.millis + self.delay + delay, from, to, packet));
        }
    }

    pub(super) fn deliver(&mut self, sender: usize, to: usize, packet: Packet<S::Command>) {
        let from = Slot::new(sender as u8);
        match packet {
            Packet::Raft(header, entries) => {
                let input = replica::Input::Message { from, header, entries: &entries, chunk: &[] };
                self.step(to, Input::Replica(input));
            }
            Packet::Fetch(request) => self.step(to, Input::Fetch { from, request }),
            Packet::Segment(segment, entries) => {
                self.step(to, Input::Segment { from, segment, entries: &entries });
            }
            Packet::NeedState(checkpoint) => {
                let state = self.groups[to].state_at(&checkpoint).filter(|_| self.is_up[to]);
                if let Some(bytes) = state.map(<[u8]>::to_vec) {
                    self.send(to, sender, Packet::State(bytes));
                }
            }
            Packet::State(bytes) => self.step(to, Input::State(&bytes)),
            Packet::Word(word) => self.step(to, Input::HeldBack { from, word }),
            Packet::Stored(it) => self.step(to, Input::Replica(replica::Input::Stored(it))),
        }
    }

    /// Log writes are durable at once.
    pub(super) fn step(&mut self, at: usize, input: Input<'_, S::Command, Sip>) {
        let (now, mut receipts) = (self.now_of(at), Vec::new());
        let mut out = Told { outputs: Vec::new(), events: &mut self.events[at] };
        if !self.is_up[at] || self.groups[at].step(now, input, &mut out).is_err() {
            return;
        }
        for output in out.outputs {
            let group = &self.groups[at];
            match output {
                Output::Replica(replica::Output::Persist { receipt, write }) => {
                    if let Some(journals) = &mut self.journals {
                        journals[at].push(with_entries(group.replica(), write));
                    }
                    receipts.push(receipt);
                }
                Output::Replica(replica::Output::Store { snapshot }) => {
                    self.stores[at] += 1;
                    let done = self.millis + self.store_delay[at];
                    self.flights.push_back((done, at, at, Packet::Stored(snapshot)));
                }
                Output::Replica(replica::Output::Send { to, header }) => {
                    let entries: Vec<_> = group.replica().entries_of(&header).cloned().collect();
                    for to in to.iter() {
                        self.send(at, to.position(), Packet::Raft(header, entries.clone()));
                    }
                }
                Output::Decree { sequence } => {
                    // As in the council's pool, a repeated request does not replace the first one.
                    let client = client_of(Slot::new(at as u8));
                    let is_known = self.waiting.iter().any(|it| (it.0, it.1) == (client, sequence));
                    if self.is_heard[at] && !is_known {
                        self.waiting.push((client, sequence, group.decree(sequence)));
                    }
                }
                Output::Fetch { to, request } => {
                    self.send(at, to.position(), Packet::Fetch(request));
                }
                Output::Segment { to, segment } => {
                    let entries = group.entries_of(&segment).cloned().collect();
                    self.send(at, to.position(), Packet::Segment(segment, entries));
                }
                Output::State(checkpoint) => {
                    for to in (0..4).filter(|it| *it != at) {
                        self.send(at, to, Packet::NeedState(checkpoint));
                    }
                }
                Output::HeldBack { to, word } => {
                    to.iter().for_each(|to| self.send(at, to.position(), Packet::Word(word)));
                }
                Output::Replica(replica::Output::Readable { .. }) => self.confirmed_reads += 1,
                Output::EndTurn => self.turns_ended[at] += 1,
                _ => {}
            }
        }
        for receipt in receipts {
            self.step(at, Input::Replica(replica::Input::Persisted(receipt)));
        }
    }
}

fn with_entries<S: StateMachine>(
    replica: &Replica<S>,
    write: raft::Write,
) -> (raft::Write, Vec<Entry<S::Command>>) {
    let range = write.entries().into_iter();
    (write, range.flat_map(|(a, b)| replica.entries(a, b)).cloned().collect())
}
