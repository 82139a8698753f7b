//! Four members with the real lease table, on a network with delays. Each member has its own clock and disk, and gets a tick only at
//! its deadline.

use super::{Bytes, config, name};
use crate::codec::{Malformed, NoRoom, Sink};
use crate::council::{Council, Input, Output, Request, Work};
use crate::hlc::Stamp;
use crate::id::{ClientId, Digest, Index, Members, Slot, View};
use crate::lease::{self, Command, Holder, Name, Response, Table, holder};
use crate::machine::Machine;
use crate::pbft::{
    self, Checkpoint, Message, NewView, Pbft, Phase, Receipt, Stable, Value, Verified, ViewChange,
    Vote,
};
use crate::rules::RulesNumber;
use crate::state_machine::{Position, StateMachine};
use crate::time::{Instant, Now, Span, Wall};
use std::collections::BTreeMap;
use std::vec::Vec;

/// Times are in microseconds.
pub(super) const MS: u64 = 1_000;
pub(super) const SECOND: u64 = 1_000 * MS;
pub(super) const EPOCH: u64 = 1_790_000_000 * SECOND;
pub(super) const ALL: [usize; 4] = [0, 1, 2, 3];

pub(super) type Asked = Request<Command>;

#[derive(Clone, Debug)]
pub(super) enum Packet {
    Message(Message),
    ViewChange(ViewChange),
    NewView(View),
    Stable(Stable),
    Payload(Digest),
    Restore(Checkpoint),
    Request(Asked),
    Persisted(Receipt),
}

/// When each member has answered a request, and what.
type Replies = BTreeMap<usize, (u64, Option<Response>)>;

pub(super) struct Net {
    pub(super) now: u64,
    pub(super) members: Vec<Council<Leases>>,
    /// How far each civil clock is ahead. `None`: the member has none.
    pub(super) clocks: [Option<i64>; 4],
    /// How long a packet takes from one member to another, and how long a write takes.
    pub(super) delays: [[u64; 4]; 4],
    pub(super) disks: [u64; 4],
    /// Whether a packet from one member to another is lost.
    pub(super) loses: fn(usize, usize, &Packet) -> bool,
    written: [Vec<pbft::Write>; 4],
    flights: BTreeMap<(u64, u64), (usize, usize, Packet)>,
    count: u64,
    begun: BTreeMap<View, Vec<(Slot, ViewChange)>>,
    payloads: BTreeMap<Digest, Vec<Asked>>,
    states: BTreeMap<Digest, Vec<u8>>,
    /// For each client and number: who has answered, and when.
    replies: BTreeMap<(u64, u64), Replies>,
}

pub(super) fn slot(at: usize) -> Slot {
    Slot::new(u8::try_from(at).unwrap())
}

/// The lease table. If it has a rules number, [`Command::Expire`] raises that to 8.
#[derive(Clone)]
pub(super) struct Leases {
    table: Table,
    rules: Option<RulesNumber>,
}

impl Leases {
    fn new(rules: Option<RulesNumber>) -> Self {
        Self { table: Table::new(lease::Config::default(), crate::limits::BOARD), rules }
    }
}

impl StateMachine for Leases {
    type Command = Command;
    type Response = Response;

    const MEASURES_TIME: bool = true;

    fn apply(&mut self, at: Position, command: &Command) -> Response {
        self.table.apply(at, command)
    }

    fn apply_for(&mut self, client: ClientId, at: Position, command: &Command) -> Response {
        if *command == Command::Expire {
            self.rules = self.rules.map(|_| RulesNumber::EIGHTH);
        }
        self.table.apply_for(client, at, command)
    }

    fn due(&self) -> Option<(Stamp, Command)> {
        self.table.due()
    }

    fn rules_number(&self) -> Option<RulesNumber> {
        self.rules
    }

    fn rules_raised_by(command: &Command) -> Option<RulesNumber> {
        (*command == Command::Expire).then_some(RulesNumber::EIGHTH)
    }

    fn snapshot<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        self.table.snapshot(sink)
    }

    fn restore(&mut self, bytes: &[u8]) -> Result<(), Malformed> {
        self.table.restore(bytes)
    }
}

fn member(at: usize) -> Council<Leases> {
    Council::new(config(slot(at).number()), Leases::new(None)).unwrap()
}

fn digest_of(requests: &[Asked]) -> Digest {
    name(std::format!("{requests:?}").as_bytes())
}

pub(super) fn read(client: u64, sequence: u64) -> Asked {
    Request { client: ClientId::new(client), sequence, work: Work::Read }
}

/// All clients want the same scope.
pub(super) fn acquire(client: u64, sequence: u64, duration: Span) -> Asked {
    let (scope, holder) = (Name::new("door"), Name::new(&std::format!("client{client}")));
    let command = Command::Acquire { scope: scope.unwrap(), holder: holder.unwrap(), duration };
    Request { client: ClientId::new(client), sequence, work: Work::Command(command) }
}

impl Net {
    pub(super) fn new(delay: u64) -> Self {
        Self {
            now: SECOND,
            members: ALL.into_iter().map(member).collect(),
            clocks: [Some(0); 4],
            delays: [[delay; 4]; 4],
            disks: [0; 4],
            loses: |_, _, _| false,
            written: Default::default(),
            flights: BTreeMap::new(),
            count: 0,
            begun: BTreeMap::new(),
            payloads: BTreeMap::new(),
            states: BTreeMap::new(),
            replies: BTreeMap::new(),
        }
    }

    /// Starts a member anew with a steady clock. It replays what it has written, and has no snapshot.
    pub(super) fn start_with_steady_clock(&mut self, at: usize) {
        self.members[at] = member(at).with_steady_clock();
        self.written[at].iter().for_each(|it| self.members[at].replay(it));
    }

    /// Before the first step: the member has a steady clock, and the timeouts of the preset for a WAN.
    pub(super) fn start_on_a_wan(&mut self, at: usize) {
        let mut config = config(slot(at).number());
        (config.pbft.timeout, config.pbft.resend) = (Span::secs(3), Span::millis(300));
        self.members[at] = Council::new(config, Leases::new(None)).unwrap().with_steady_clock();
    }

    /// Starts a member anew with rules 7. It replays what it has written, and has no snapshot.
    pub(super) fn start_with_rules_7(&mut self, at: usize) {
        let state = Leases::new(Some(RulesNumber::SEVENTH));
        self.members[at] = Council::new(config(slot(at).number()), state).unwrap();
        self.written[at].iter().for_each(|it| self.members[at].replay(it));
    }

    /// Before the first step: this member does not apply the rules for a state that measures time.
    pub(super) fn use_older_rule(&mut self, at: usize) {
        self.members[at].pbft = Pbft::new(config(slot(at).number()).pbft).unwrap();
    }

    pub(super) fn view(&self) -> u64 {
        self.members.iter().map(|it| it.pbft().view().number()).max().unwrap()
    }

    pub(super) fn post(&mut self, after: u64, from: usize, to: usize, packet: Packet) {
        self.count += 1;
        self.flights.insert((self.now + after, self.count), (from, to, packet));
    }

    /// A client's request reaches these members after some time.
    pub(super) fn ask(&mut self, after: u64, to: &[usize], request: &Asked) {
        to.iter().for_each(|to| self.post(after, *to, *to, Packet::Request(request.clone())));
    }

    /// Makes a payload that any member can fetch.
    fn batch(&mut self, requests: &[Asked]) -> Digest {
        self.payloads.insert(digest_of(requests), requests.to_vec());
        digest_of(requests)
    }

    /// Member 0 lies as the primary of view 0: it sends both votes for a batch with a stamp of its choice.
    pub(super) fn dictate(&mut self, index: u64, stamp: Stamp, requests: &[Asked]) {
        self.dictate_in(View::ZERO, index, stamp, requests);
    }

    /// The same by the primary of this view.
    pub(super) fn dictate_in(&mut self, view: View, index: u64, stamp: Stamp, requests: &[Asked]) {
        let liar = self.members[0].pbft().primary_of(view).position();
        let value = Value { digest: self.batch(requests), stamp };
        for phase in [Phase::Prepare, Phase::Commit] {
            let vote = Vote { phase, view, index: Index::new(index), value };
            for to in ALL.into_iter().filter(|it| *it != liar) {
                self.post(0, liar, to, Packet::Message(Message::Vote(vote)));
            }
        }
    }

    /// When two members had answered, and what.
    pub(super) fn answer(&self, request: &Asked) -> Option<(u64, Option<Response>)> {
        let all = self.replies.get(&(request.client.number(), request.sequence))?;
        let mut all: Vec<_> = all.values().copied().collect();
        all.sort_by_key(|it| it.0);
        all.get(1).copied()
    }

    /// How long it takes from now until a request is answered, if less than `most`.
    pub(super) fn wait_for(&mut self, request: &Asked, most: u64) -> Option<u64> {
        let start = self.now;
        while self.answer(request).is_none() && self.now < start + most {
            self.pass(MS);
        }
        self.answer(request).map(|it| it.0.saturating_sub(start))
    }

    /// From when until when a holder uses the lease for which it has asked at `sent`.
    pub(super) fn held(&self, by: holder::Config, sent: u64, it: &Asked) -> Option<(u64, u64)> {
        let (at, Some(Response::Granted { token, duration, .. })) = self.answer(it)? else {
            return None;
        };
        let now = |at| Now { mono: Instant::from_micros(at), wall: None };
        let (mut holder, mut out) = (Holder::new(by), Vec::new());
        holder.step(now(sent), holder::Input::Acquire, &mut out).unwrap();
        let Some(holder::Output::AcquireNow { request }) = out.pop() else { panic!("no request") };
        let granted = holder::Input::Granted { request, token, duration };
        holder.step(now(at), granted, &mut out).unwrap();
        holder.held().map(|it| (at, it.1.as_micros()))
    }

    pub(super) fn pass(&mut self, span: u64) {
        let until = self.now + span;
        loop {
            let due = |at: &usize| self.members[*at].deadline().unwrap().as_micros();
            let first = ALL.into_iter().min_by_key(due).unwrap();
            let tick = due(&first);
            let flight = self.flights.first_key_value().map_or(u64::MAX, |it| it.0.0);
            if tick.min(flight) > until {
                break;
            }
            self.now = self.now.max(tick.min(flight));
            if flight < tick {
                let (from, to, packet) = self.flights.pop_first().unwrap().1;
                self.deliver(from, to, &packet);
            } else {
                self.step(first, Input::Tick);
                let next = self.members[first].deadline().unwrap().as_micros();
                assert!(next > self.now || next != tick, "member {first} spins");
            }
        }
        self.now = until;
    }

    fn step(&mut self, at: usize, input: Input<'_, Command>) {
        self.step_once(at, input);
        while self.members[at].has_more() {
            self.step_once(at, Input::Tick);
        }
        let requests: Vec<_> = self.members[at].to_propose().map(|it| it.1.clone()).collect();
        if !requests.is_empty() {
            let digest = self.batch(&requests);
            self.step_once(at, Input::Propose { digest, requests: &requests });
        }
    }

    fn step_once(&mut self, at: usize, input: Input<'_, Command>) {
        let wall = self.clocks[at].map(|it| (EPOCH + self.now).saturating_add_signed(it));
        let now = Now { mono: Instant::from_micros(self.now), wall: wall.map(Wall::from_micros) };
        let mut out = Vec::new();
        // A proposal that the clock refuses is made again, and a state that is outdated is fetched again.
        let _ = self.members[at].step(now, input, &mut out);
        let stored: Vec<_> = out.into_iter().filter_map(|it| self.perform(at, it)).collect();
        stored.into_iter().for_each(|it| self.step_once(at, Input::Stored(it)));
    }

    fn send(&mut self, from: usize, to: Members, packet: &Packet) {
        for to in to.iter().map(Slot::position) {
            if !(self.loses)(from, to, packet) {
                self.post(self.delays[from][to], from, to, packet.clone());
            }
        }
    }

    /// Returns the checkpoint if a state was stored.
    fn perform(&mut self, at: usize, output: Output) -> Option<Checkpoint> {
        let (member, me) = (&self.members[at], Members::only(slot(at)));
        match output {
            Output::Pbft(pbft::Output::Persist { receipt, write }) => {
                if let pbft::Write::Entered { view, .. } = write
                    && member.pbft().leads()
                {
                    self.begun.insert(view, member.pbft().chosen().cloned().collect());
                }
                self.written[at].push(write);
                self.post(self.disks[at], at, at, Packet::Persisted(receipt));
            }
            Output::Pbft(pbft::Output::Send { to, message }) => {
                self.send(at, to, &Packet::Message(message));
            }
            Output::Pbft(pbft::Output::SendViewChange { to }) => {
                self.send(at, to, &Packet::ViewChange(member.pbft().view_change()?.clone()));
            }
            Output::Pbft(pbft::Output::SendNewView { to }) => {
                self.send(at, to, &Packet::NewView(member.pbft().view()));
            }
            Output::Pbft(pbft::Output::SendStable { to, stable }) => {
                self.send(at, to, &Packet::Stable(stable));
            }
            Output::Pbft(pbft::Output::Forward { request, to }) => {
                let request = member.pool.iter().find(|it| it.digest == request)?.request.clone();
                self.send(at, Members::only(to), &Packet::Request(request));
            }
            Output::Pbft(pbft::Output::Want { value: Value { digest, .. }, .. })
            | Output::Payload { digest, .. } => self.send(at, me, &Packet::Payload(digest)),
            Output::Fetch(stable) => self.send(at, me, &Packet::Restore(stable.checkpoint)),
            Output::Snapshot { index, stamp } => {
                let mut bytes = Bytes::new();
                member.snapshot(&mut bytes).unwrap();
                self.states.insert(name(&bytes), bytes.to_vec());
                return Some(Checkpoint { index, state: name(&bytes), stamp });
            }
            Output::Reply { client } => {
                let answer = member.answer(client)?;
                let all = self.replies.entry((client.number(), answer.sequence)).or_default();
                all.entry(at).or_insert((self.now, answer.response));
            }
            Output::Pbft(_) => {}
        }
        None
    }

    fn deliver(&mut self, from: usize, to: usize, packet: &Packet) {
        match packet {
            Packet::Message(message) => {
                let payload = match message {
                    Message::Vote(vote) if vote.phase == Phase::Prepare => {
                        self.payloads.get(&vote.value.digest).cloned()
                    }
                    _ => None,
                };
                let message = Verified::attest(slot(from), *message);
                self.step(to, Input::Message { message, payload: payload.as_deref() });
            }
            Packet::ViewChange(it) => {
                let change = Verified::attest(slot(from), it);
                self.step(to, Input::ViewChange { change, is_here: true });
            }
            Packet::NewView(view) => {
                let Some(changes) = self.begun.get(view).cloned() else { return };
                let primary = self.members[to].pbft().primary_of(*view);
                let new_view = NewView { view: *view, changes: &changes };
                self.step(to, Input::NewView(Verified::attest(primary, new_view)));
            }
            Packet::Stable(it) => self.step(to, Input::Stable(*it)),
            Packet::Payload(digest) => {
                let requests = self.payloads[digest].clone();
                self.step(to, Input::Payload { digest: *digest, requests: &requests });
            }
            Packet::Restore(checkpoint) => {
                let bytes = self.states[&checkpoint.state].clone();
                self.step(to, Input::Restore { checkpoint: *checkpoint, bytes: &bytes });
            }
            Packet::Request(request) => {
                let digest = digest_of(std::slice::from_ref(request));
                self.step(to, Input::Request { digest, request });
            }
            Packet::Persisted(receipt) => self.step(to, Input::Persisted(*receipt)),
        }
    }

    /// The failure detectors of these members suspect another one.
    pub(super) fn suspect(&mut self, by: &[usize], whom: usize) {
        by.iter().for_each(|at| self.step(*at, Input::Suspect(slot(whom))));
    }

    /// All members receive a request that they know, with another digest.
    pub(super) fn ask_in_other_bytes(&mut self, request: &Asked) {
        let digest = name(b"other bytes");
        ALL.into_iter().for_each(|at| self.step(at, Input::Request { digest, request }));
    }
}
