//! Tests of a group of four members whose state machine adds numbers. The network is a queue of
//! packets, and messages are attested without signatures.

#![allow(clippy::arithmetic_side_effects, reason = "a test that overflows has failed")]

mod leases;
mod older;
mod stamps;
mod steady;
mod timed_net;

use super::*;
use crate::bounded::List;
use crate::codec::{Codec, Malformed, NoRoom, Sink};
use crate::hlc::{self, Stamp};
use crate::id::{Members, Slot, View};
use crate::machine::{Machine, Refused};
use crate::pbft::{Checkpoint, Message, NewView, Phase, Status, Verified, ViewChange, Vote};
use crate::time::{Now, Span, Wall};
use std::collections::{BTreeMap, VecDeque};
use std::vec;
use std::vec::Vec;

type Bytes = List<u8, 4_096>;

/// Adds numbers, and keeps a digest of all of them with their log positions.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
struct Sum<const IGNORES_TIME: bool = false, const MEASURES_TIME: bool = false> {
    total: u64,
    history: u64,
    at: Stamp,
}

impl<const IGNORES_TIME: bool, const MEASURES_TIME: bool> StateMachine
    for Sum<IGNORES_TIME, MEASURES_TIME>
{
    type Command = u64;
    type Response = u64;

    const IGNORES_TIME: bool = IGNORES_TIME;
    const MEASURES_TIME: bool = MEASURES_TIME;

    fn apply(&mut self, at: Position, command: &u64) -> u64 {
        assert!(at.stamp > self.at, "time goes back");
        let mut seen = Bytes::new();
        self.history.encode(&mut seen).unwrap();
        command.encode(&mut seen).unwrap();
        at.entry.encode(&mut seen).unwrap();
        at.stamp.encode(&mut seen).unwrap();
        (self.at, self.history) = (at.stamp, crate::codec::digest(&seen));
        self.total = self.total.wrapping_add(*command);
        self.total
    }

    fn snapshot<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        self.total.encode(sink)?;
        self.history.encode(sink)?;
        self.at.encode(sink)
    }

    fn restore(&mut self, mut bytes: &[u8]) -> Result<(), Malformed> {
        let bytes = &mut bytes;
        let (total, history) = (u64::decode(bytes)?, u64::decode(bytes)?);
        *self = Self { total, history, at: Codec::decode(bytes)? };
        if bytes.is_empty() { Ok(()) } else { Err(Malformed) }
    }
}

type TestRequest = Request<u64>;

#[derive(Clone, Debug)]
enum Packet {
    Message(Message, Option<Vec<TestRequest>>),
    ViewChange(ViewChange),
    NewView(View, Vec<(Slot, ViewChange)>),
    Stable(Stable),
    Payload(Digest),
    Restore(Checkpoint),
    Request(TestRequest),
}

struct Group<const IGNORES_TIME: bool = false, const MEASURES_TIME: bool = false> {
    members: Vec<Council<Sum<IGNORES_TIME, MEASURES_TIME>>>,
    network: VecDeque<(Slot, Slot, Packet)>,
    begun: BTreeMap<View, Vec<(Slot, ViewChange)>>,
    payloads: BTreeMap<Digest, Vec<TestRequest>>,
    states: BTreeMap<Digest, Vec<u8>>,
    outputs: Vec<Vec<Output>>,
    /// The members that are disconnected: they neither send nor receive.
    disconnected: Members,
    /// The members without a civil clock.
    without_clock: Members,
    /// No payload is delivered.
    drops_payloads: bool,
    /// How many messages the members have sent to each other.
    sent: usize,
    now: u64,
    /// How far the civil clocks were set back, in microseconds.
    set_back: u64,
    /// How far the civil clock of the first member is ahead, in microseconds.
    first_ahead: i64,
}

fn name(bytes: &[u8]) -> Digest {
    let mut digest = [7; 32];
    digest[..8].copy_from_slice(&crate::codec::digest(bytes).to_le_bytes());
    Digest::new(digest)
}

fn digest_of(requests: &[TestRequest]) -> Digest {
    name(std::format!("{requests:?}").as_bytes())
}

fn add(client: u64, sequence: u64, number: u64) -> TestRequest {
    Request { client: ClientId::new(client), sequence, work: Work::Command(number) }
}

fn read(client: u64, sequence: u64) -> TestRequest {
    Request { client: ClientId::new(client), sequence, work: Work::Read }
}

fn config(slot: u8) -> Config {
    let mut pbft = pbft::Config::lan(Slot::new(slot), Members::first(4), 1);
    (pbft.slots, pbft.interval) = (8, 4);
    let clock = hlc::Config { max_offset: pbft.max_offset, reserve: None };
    Config { pbft, clock, epoch: 1, depth: 2 }
}

impl Group {
    fn new() -> Self {
        Self::start()
    }
}

impl<const IGNORES_TIME: bool, const MEASURES_TIME: bool> Group<IGNORES_TIME, MEASURES_TIME> {
    fn start() -> Self {
        let members = (0..4).map(|slot| Council::new(config(slot), Sum::default()).unwrap());
        let mut group = Self {
            members: members.collect(),
            network: VecDeque::new(),
            begun: BTreeMap::new(),
            payloads: BTreeMap::new(),
            states: BTreeMap::new(),
            outputs: vec![Vec::new(); 4],
            disconnected: Members::NONE,
            without_clock: Members::NONE,
            drops_payloads: false,
            sent: 0,
            now: 1_000_000,
            set_back: 0,
            first_ahead: 0,
        };
        (0..4).for_each(|slot| group.step(slot, Input::Tick).unwrap());
        group.deliver_all();
        group
    }

    fn member(&self, slot: u8) -> &Council<Sum<IGNORES_TIME, MEASURES_TIME>> {
        &self.members[usize::from(slot)]
    }

    /// The civil time of the members whose clocks are right.
    fn wall(&self) -> Wall {
        Wall::from_micros(1_790_000_000_000_000 + self.now - self.set_back)
    }

    fn replies(&self, slot: u8, client: u64) -> usize {
        let is_it = |it: &&Output| **it == Output::Reply { client: ClientId::new(client) };
        self.outputs[usize::from(slot)].iter().filter(is_it).count()
    }

    fn step(&mut self, slot: u8, input: Input<'_, u64>) -> Result<(), Refused> {
        let ahead = if slot == 0 { self.first_ahead } else { 0 };
        let wall = Wall::from_micros(self.wall().as_micros().saturating_add_signed(ahead));
        let wall = Some(wall).filter(|_| !self.without_clock.contains(Slot::new(slot)));
        let now = Now { mono: Instant::from_micros(self.now), wall };
        let mut out = Vec::new();
        let done = self.members[usize::from(slot)].step(now, input, &mut out);
        for output in &out {
            if let Output::Pbft(pbft::Output::Persist { write, .. }) = *output
                && let pbft::Write::Entered { view, .. } = write
                && self.member(slot).pbft().leads()
            {
                let chosen = self.member(slot).pbft().chosen().cloned().collect();
                self.begun.insert(view, chosen);
            }
        }
        for output in out {
            self.perform(slot, output);
        }
        if done.is_ok() && self.member(slot).has_more() {
            self.step(slot, Input::Tick)?;
        }
        self.propose(slot);
        done
    }

    fn propose(&mut self, slot: u8) {
        let waiting = self.member(slot).to_propose().map(|it| it.1.clone());
        let requests: Vec<_> = waiting.collect();
        if !requests.is_empty() {
            let digest = digest_of(&requests);
            self.payloads.insert(digest, requests.clone());
            self.step(slot, Input::Propose { digest, requests: &requests }).unwrap();
        }
    }

    fn send(&mut self, from: u8, to: Members, packet: &Packet) {
        self.sent += to.without(Slot::new(from)).len();
        let all = to.iter().map(|to| (Slot::new(from), to, packet.clone()));
        self.network.extend(all);
    }

    fn perform(&mut self, slot: u8, output: Output) {
        let me = Members::only(Slot::new(slot));
        self.outputs[usize::from(slot)].push(output);
        match output {
            Output::Pbft(pbft::Output::Persist { receipt, .. }) => {
                self.step(slot, Input::Persisted(receipt)).unwrap();
            }
            Output::Pbft(pbft::Output::Send { to, message }) => {
                let payload = match message {
                    Message::Vote(vote) if vote.phase == Phase::Prepare => self
                        .payloads
                        .get(&vote.value.digest)
                        .filter(|_| !self.drops_payloads)
                        .cloned(),
                    _ => None,
                };
                self.send(slot, to, &Packet::Message(message, payload));
            }
            Output::Pbft(pbft::Output::SendViewChange { to }) => {
                let change = self.member(slot).pbft().view_change().cloned().unwrap();
                self.send(slot, to, &Packet::ViewChange(change));
            }
            Output::Pbft(pbft::Output::SendNewView { to }) => {
                let view = self.member(slot).pbft().view();
                let changes = self.begun.get(&view).cloned().unwrap();
                self.send(slot, to, &Packet::NewView(view, changes));
            }
            Output::Pbft(pbft::Output::SendStable { to, stable }) => {
                self.send(slot, to, &Packet::Stable(stable));
            }
            Output::Pbft(pbft::Output::Forward { .. }) => {
                let waiting = self.member(slot).pool.iter().map(|it| it.request.clone());
                let waiting: Vec<_> = waiting.collect();
                let to = Members::only(self.member(slot).pbft().primary());
                waiting.into_iter().for_each(|it| self.send(slot, to, &Packet::Request(it)));
            }
            Output::Pbft(pbft::Output::Want { value: Value { digest, .. }, .. })
            | Output::Payload { digest, .. } => self.send(slot, me, &Packet::Payload(digest)),
            Output::Snapshot { index, stamp } => {
                let mut bytes = Bytes::new();
                self.member(slot).snapshot(&mut bytes).unwrap();
                let checkpoint = Checkpoint { index, state: name(&bytes), stamp };
                self.states.insert(checkpoint.state, bytes.to_vec());
                self.step(slot, Input::Stored(checkpoint)).unwrap();
            }
            Output::Fetch(stable) => self.send(slot, me, &Packet::Restore(stable.checkpoint)),
            Output::Pbft(_) | Output::Reply { .. } => {}
        }
    }

    fn deliver(&mut self, from: Slot, to: u8, packet: &Packet) -> Result<(), Refused> {
        match packet {
            Packet::Message(message, payload) => {
                let message = Verified::attest(from, *message);
                self.step(to, Input::Message { message, payload: payload.as_deref() })
            }
            Packet::ViewChange(it) => self
                .step(to, Input::ViewChange { change: Verified::attest(from, it), is_here: true }),
            Packet::NewView(view, changes) => {
                let primary = self.member(to).pbft().primary_of(*view);
                let new_view = NewView { view: *view, changes };
                self.step(to, Input::NewView(Verified::attest(primary, new_view)))
            }
            Packet::Stable(it) => self.step(to, Input::Stable(*it)),
            Packet::Payload(digest) if self.drops_payloads => {
                self.send(to, Members::only(Slot::new(to)), &Packet::Payload(*digest));
                Ok(())
            }
            Packet::Payload(digest) => {
                let requests = self.payloads.get(digest).cloned().unwrap();
                self.step(to, Input::Payload { digest: *digest, requests: &requests })
            }
            Packet::Restore(checkpoint) => {
                let bytes = self.states.get(&checkpoint.state).cloned().unwrap();
                // Refused if the member needs a newer state by now.
                let _ = self.step(to, Input::Restore { checkpoint: *checkpoint, bytes: &bytes });
                Ok(())
            }
            Packet::Request(it) => self.step(
                to,
                Input::Request { digest: digest_of(std::slice::from_ref(it)), request: it },
            ),
        }
    }

    /// Delivers all packets in the network, without letting time pass.
    fn deliver_all(&mut self) {
        for _ in 0..20_000 {
            let Some((from, to, packet)) = self.network.pop_front() else { return };
            if !self.disconnected.contains(from) && !self.disconnected.contains(to) {
                self.deliver(from, to.number(), &packet).unwrap();
            }
        }
    }

    fn run_for(&mut self, span: Span) {
        let until = self.now + span.as_micros();
        self.deliver_all();
        while self.now < until {
            self.now += 50_000;
            (0..4).for_each(|slot| self.step(slot, Input::Tick).unwrap());
            self.deliver_all();
        }
    }

    /// Lets time pass as a host does: each member gets a tick only at its deadline. Returns how many
    /// messages the members have sent to each other, and how many ticks they got.
    fn pass(&mut self, span: Span) -> (usize, usize) {
        let (until, before, mut ticks) = (self.now + span.as_micros(), self.sent, 0);
        loop {
            self.deliver_all();
            let deadlines: Vec<_> = self.members.iter().filter_map(Machine::deadline).collect();
            let next = deadlines.iter().min().map_or(u64::MAX, |it| it.as_micros());
            if next > until {
                break;
            }
            self.now = self.now.max(next);
            for (slot, due) in (0..4).zip(deadlines) {
                if due.as_micros() <= self.now {
                    self.step(slot, Input::Tick).unwrap();
                    ticks += 1;
                }
            }
        }
        self.now = until;
        (self.sent - before, ticks)
    }

    /// A client sends a request to all members.
    fn send_request(&mut self, request: &TestRequest) {
        for slot in 0..4 {
            let from = Slot::new(slot);
            self.network.push_back((from, from, Packet::Request(request.clone())));
        }
        self.deliver_all();
    }

    fn assert_equal_states(&self, slots: &[u8]) {
        for slot in slots {
            assert_eq!(self.member(*slot).state(), self.member(slots[0]).state(), "{slot}");
            assert_eq!(self.member(*slot).at(), self.member(slots[0]).at(), "{slot}");
        }
    }
}

#[test]
fn a_request_is_executed_once_at_all_members_and_answered() {
    let mut group = Group::new();
    for number in 1..=20 {
        group.send_request(&add(1, number, number));
        group.send_request(&add(1, number, number));
    }
    group.assert_equal_states(&[0, 1, 2, 3]);
    assert_eq!(group.member(0).state().total, 210);
    let last = group.member(3).answer(ClientId::new(1)).unwrap();
    assert_eq!((last.sequence, last.response), (20, Some(210)));
    assert!(group.member(0).pbft().stable().checkpoint.index >= Index::new(16));
}

// Otherwise clients that send requests without waiting for answers could fill every batch.
#[test]
fn a_client_that_replaces_its_request_moves_to_the_end_of_the_queue() {
    let mut pool = Pool::new();
    for asked in [add(1, 1, 0), add(2, 1, 0), add(1, 2, 0), add(1, 1, 0), add(2, 1, 0)] {
        let _ = pool.admit(
            name(&asked.client.number().to_le_bytes()),
            &asked,
            (Instant::ORIGIN, Index::ZERO),
        );
    }
    let order: Vec<_> = pool.iter().map(|it| (it.request.client, it.request.sequence)).collect();
    assert_eq!(order, [(ClientId::new(2), 1), (ClientId::new(1), 2)]);
}

#[test]
fn requests_that_are_ordered_again_take_no_effect() {
    let mut group = Group::new();
    group.send_request(&add(1, 1, 5));
    let again = [add(1, 1, 5), add(2, 1, 7), add(2, 1, 7)];
    let digest = digest_of(&again);
    group.payloads.insert(digest, again.to_vec());
    group.step(0, Input::Propose { digest, requests: &again }).unwrap();
    group.deliver_all();
    group.assert_equal_states(&[0, 1, 2, 3]);
    assert_eq!(group.member(1).state().total, 12);
}

#[test]
fn a_state_that_ignores_time_is_served_while_the_clocks_are_set_back() {
    let mut group = Group::<true>::start();
    group.send_request(&add(1, 1, 5));
    group.set_back = 3_600_000_000;
    group.send_request(&add(1, 2, 6));
    assert_eq!(group.member(3).state().total, 11);
    group.disconnected = Members::only(Slot::new(0));
    group.send_request(&add(1, 3, 7));
    group.run_for(Span::secs(5));
    group.assert_equal_states(&[1, 2, 3]);
    assert_eq!(group.member(3).state().total, 18);
}

// The stamp of its proposal, which no other member has accepted, must not become the member's time.
#[test]
fn a_primary_whose_clock_was_ahead_takes_part_once_it_is_corrected() {
    let mut group = Group::<true>::start();
    group.first_ahead = 3_600_000_000;
    group.send_request(&add(1, 1, 5));
    group.run_for(Span::secs(5));
    assert_eq!(group.member(3).state().total, 5);
    group.first_ahead = 0;
    // Each primary fails in turn, so the first member must vote, and at last lead.
    for (down, sequence) in [1, 2, 3].into_iter().zip(2..) {
        group.disconnected = Members::only(Slot::new(down));
        group.send_request(&add(1, sequence, 5));
        group.run_for(Span::secs(30));
        assert_eq!(group.member(0).state().total, 5 * sequence, "without {down}");
    }
    assert!(group.member(0).pbft().leads());
}

/// The first primary lies: it proposes values at these positions, each stamped 125 ms after the one before.
fn push_stamps(group: &mut Group<true>, to: &[u8], positions: core::ops::Range<u64>) {
    for index in positions {
        let requests = vec![add(9, index, 0)];
        let digest = digest_of(&requests);
        group.payloads.insert(digest, requests.clone());
        let wall = Stamp::at_millis(1_790_000_000_000 + group.now / 1_000);
        let value = Value { digest, stamp: wall.after(Span::millis(125 * index)) };
        let vote =
            Vote { phase: Phase::Prepare, view: View::ZERO, index: Index::new(index), value };
        let to = to.iter().map(|it| Slot::new(*it)).collect();
        group.send(0, to, &Packet::Message(Message::Vote(vote), Some(requests)));
        group.deliver_all();
    }
}

// The stamps are far ahead of the clocks, and one member restarts with votes for still later ones that are never committed.
#[test]
fn a_liar_that_pushes_the_stamps_ahead_does_not_stop_the_others() {
    let mut group = Group::<true>::start();
    let new = |slot, boot| {
        let mut config = config(slot);
        (config.pbft.slots, config.pbft.boot) = (32, boot);
        Council::new(config, Sum::default()).unwrap()
    };
    group.members = (0..4).map(|slot| new(slot, 1)).collect();
    group.outputs = vec![Vec::new(); 4];
    group.run_for(Span::millis(200));
    push_stamps(&mut group, &[1, 2, 3], 1..2_001);
    assert_eq!(group.member(1).executed(), Index::new(2_000));
    push_stamps(&mut group, &[2], 2_001..2_031);
    let mut restarted = new(2, 2);
    for output in &group.outputs[2] {
        if let Output::Pbft(pbft::Output::Persist { write, .. }) = output {
            restarted.replay(write);
        }
    }
    group.members[2] = restarted;
    group.disconnected = Members::only(Slot::new(0));
    group.run_for(Span::secs(1));
    group.send_request(&add(1, 1, 5));
    group.run_for(Span::secs(10));
    assert_eq!(group.member(1).state().total, 5);
    group.assert_equal_states(&[1, 2, 3]);
}

// A member without a civil clock must take the time from the stamps that it has executed.
#[test]
fn a_member_without_a_clock_can_lead() {
    let mut group = Group::new();
    group.without_clock = Members::only(Slot::new(1));
    group.send_request(&add(1, 1, 5));
    group.disconnected = Members::only(Slot::new(0));
    group.send_request(&add(1, 2, 6));
    group.run_for(Span::secs(5));
    group.assert_equal_states(&[1, 2, 3]);
    assert_eq!(group.member(2).state().total, 11);
    assert_eq!(group.member(2).pbft().view(), View::new(1));
}

#[test]
fn a_read_is_answered_only_from_the_state_at_its_position() {
    let mut group = Group::new();
    group.send_request(&add(1, 1, 5));
    group.send_request(&read(2, 1));
    assert_eq!(group.replies(3, 2), 1);
    group.send_request(&add(1, 2, 6));
    group.send_request(&read(2, 1));
    assert_eq!(group.replies(3, 2), 1, "the state has moved on");
    group.send_request(&add(1, 2, 6));
    assert_eq!(group.replies(3, 1), 3, "the answer to a command is repeated");
}

#[test]
fn a_failed_primary_is_replaced_and_no_command_is_lost() {
    let mut group = Group::new();
    group.send_request(&add(1, 1, 5));
    group.disconnected = Members::only(Slot::new(0));
    group.send_request(&add(1, 2, 6));
    group.run_for(Span::secs(4));
    group.assert_equal_states(&[1, 2, 3]);
    assert_eq!(group.member(1).state().total, 11);
    group.disconnected = Members::NONE;
    group.run_for(Span::secs(4));
    group.assert_equal_states(&[0, 1, 2, 3]);
}

#[test]
fn a_failed_primary_is_replaced_although_its_only_client_keeps_asking_anew() {
    let mut group = Group::new();
    group.disconnected = Members::only(Slot::new(0));
    let pause = group.member(1).pbft().config().timeout.divided(2);
    for number in 1..=8 {
        group.send_request(&add(1, number, 1));
        group.run_for(pause);
    }
    assert!(group.member(1).state().total > 0);
}

// The new primary must not choose a stamp inside a batch that it has not executed yet: members that
// have executed the batch would reject every proposal of its view.
#[test]
fn a_new_primary_proposes_higher_stamps_than_its_new_view_message_determines() {
    let mut group = Group::new();
    (1..=3).for_each(|number| group.send_request(&add(1, number, number)));
    // The first primary is faulty: its proposals are ahead of all clocks.
    let (faulty, next) = (Slot::new(0), Slot::new(1));
    group.disconnected = Members::only(faulty);
    let propose = |group: &mut Group, index, client| {
        let requests: Vec<_> = (0..5_u64).map(|nth| add(client + nth, 1, 1)).collect();
        let stamp = Stamp::at_millis(1_790_000_000_200 + group.now / 1_000);
        let value = Value { digest: digest_of(&requests), stamp };
        let (view, index) = (View::ZERO, Index::new(index));
        group.payloads.insert(value.digest, requests.clone());
        let vote = Message::Vote(Vote { phase: Phase::Prepare, view, index, value });
        for slot in 1..4 {
            group.deliver(faulty, slot, &Packet::Message(vote, Some(requests.clone()))).unwrap();
        }
    };
    let deliver_all = |group: &mut Group| {
        while let Some((from, to, packet)) = group.network.pop_front() {
            let is_commit = matches!(&packet,
                Packet::Message(Message::Vote(it), _) if it.phase == Phase::Commit && it.view == View::ZERO);
            let is_checkpoint = matches!(&packet, Packet::Message(Message::Checkpoint(_), _));
            if to != faulty && (to != next || !(is_commit || is_checkpoint)) {
                group.deliver(from, to.number(), &packet).unwrap();
            }
        }
    };
    propose(&mut group, 4, 10);
    deliver_all(&mut group);
    assert_eq!([1, 2, 3].map(|slot| group.member(slot).executed().number()), [3, 4, 4]);
    // It ends its view by equivocation, and only then lets the others reach a stable checkpoint.
    propose(&mut group, 5, 20);
    propose(&mut group, 5, 30);
    let said = group.outputs[2].iter().rev().find_map(|it| match it {
        Output::Pbft(pbft::Output::Send { message: Message::Checkpoint(it), .. }) => Some(*it),
        _ => None,
    });
    let checkpoint = said.unwrap();
    for slot in 2..4 {
        let packet = Packet::Message(Message::Checkpoint(checkpoint), None);
        group.deliver(faulty, slot, &packet).unwrap();
        assert_eq!(group.member(slot).pbft().stable().checkpoint, checkpoint);
    }
    group.deliver(next, 1, &Packet::Request(add(9, 1, 1))).unwrap();
    deliver_all(&mut group);
    group.run_for(Span::millis(900));
    assert_eq!(group.member(2).pbft().view(), View::new(1));
    assert_eq!([1, 2, 3].map(|slot| group.replies(slot, 9)), [1, 1, 1]);
}

#[test]
fn a_fetched_state_ends_the_wait_for_the_requests_in_it() {
    let mut group = Group::new();
    group.disconnected = Members::only(Slot::new(3));
    let late = add(9, 1, 1);
    let from = Slot::new(3);
    group.deliver(from, 3, &Packet::Request(late.clone())).unwrap();
    assert!(group.member(3).is_waiting(digest_of(std::slice::from_ref(&late))));
    group.send_request(&late);
    (1..=12).for_each(|number| group.send_request(&add(1, number, number)));
    group.disconnected = Members::NONE;
    group.run_for(Span::millis(900));
    group.assert_equal_states(&[0, 3]);
    assert!(!group.member(3).is_waiting(digest_of(&[late])));
    group.run_for(Span::secs(10));
    assert_eq!(group.member(3).pbft().view(), View::ZERO, "no request is late");
    assert!(group.member(3).pbft().is_active());
}

#[test]
fn payloads_of_rejected_proposals_are_not_stored() {
    let mut group = Group::new();
    let at = group.member(1).pbft().proposed().next();
    for number in 0..2_000 {
        let requests = vec![add(5, number + 1, number)];
        let value = Value { digest: digest_of(&requests), stamp: Stamp::at_millis(number) };
        for (from, view) in [(0, 0), (0, 9), (2, 0)] {
            let view = View::new(view);
            let vote = Vote { phase: Phase::Prepare, view, index: at, value };
            let packet = Packet::Message(Message::Vote(vote), Some(requests.clone()));
            group.deliver(Slot::new(from), 1, &packet).unwrap();
        }
    }
    assert!(group.member(1).payloads.len() <= 1, "{}", group.member(1).payloads.len());
}

#[test]
fn a_position_is_executed_only_with_its_payload() {
    let mut group = Group::new();
    group.drops_payloads = true;
    for _ in 0..2 {
        let request = add(1, 1, 5);
        group.deliver(Slot::new(0), 0, &Packet::Request(request)).unwrap();
        for _ in 0..40 {
            let Some((from, to, packet)) = group.network.pop_front() else { break };
            group.deliver(from, to.number(), &packet).unwrap();
        }
    }
    assert_eq!(group.member(1).executed(), Index::ZERO);
    group.drops_payloads = false;
    group.run_for(Span::secs(1));
    group.assert_equal_states(&[0, 1, 2, 3]);
    assert_eq!(group.member(1).state().total, 5);
}

#[test]
fn a_diverged_state_is_replaced() {
    let mut group = Group::new();
    group.members[3].machine.total = 1_000;
    for number in 1..=4 {
        group.send_request(&add(1, number, 1));
    }
    group.run_for(Span::millis(500));
    assert!(
        group.outputs[3].iter().any(|it| matches!(it, Output::Fetch(_))),
        "{:?}",
        group.outputs[3]
    );
    group.assert_equal_states(&[0, 1, 2, 3]);
    assert!(group.member(3).is_sound());
    (5..=12).for_each(|number| group.send_request(&add(1, number, 1)));
    group.assert_equal_states(&[0, 1, 2, 3]);
}

#[test]
fn a_snapshot_restores_the_state_and_damaged_ones_are_refused() {
    let mut group = Group::new();
    (1..=3).for_each(|number| group.send_request(&add(number, 1, number)));
    let mut bytes = Bytes::new();
    group.member(0).snapshot(&mut bytes).unwrap();
    let (index, stamp) = (group.member(0).executed(), group.member(0).at().stamp);
    let checkpoint = Checkpoint { index, stamp, state: name(&bytes) };
    let mut other = Council::new(config(1), <Sum>::default()).unwrap();
    for length in 0..bytes.len() {
        let before = other.clone();
        assert_eq!(other.recover(checkpoint, &bytes[..length]), Err(Malformed), "{length}");
        assert_eq!(other, before);
    }
    other.recover(checkpoint, &bytes).unwrap();
    assert_eq!((other.state(), other.at()), (group.member(0).state(), group.member(0).at()));
    assert_eq!(other.answer(ClientId::new(2)), group.member(0).answer(ClientId::new(2)));
    let earlier = Checkpoint { index: Index::new(1), ..checkpoint };
    assert_eq!(other.recover(earlier, &bytes), Err(Malformed));
}

#[test]
fn a_status_with_the_highest_numbers_does_no_harm() {
    let mut group = Group::new();
    let Group { members, .. } = &group;
    let view = members[0].pbft().view();
    let status = Status {
        view,
        is_active: true,
        changes: Members::NONE,
        stable: Index::new(u64::MAX),
        committed: Index::new(u64::MAX),
        prepared: Index::new(u64::MAX),
    };
    group.deliver(Slot::new(2), 1, &Packet::Message(Message::Status(status), None)).unwrap();
    group.deliver_all();
    assert_eq!(group.member(1).executed(), Index::ZERO);
}

#[test]
fn a_stopped_member_refuses_all_inputs_and_does_not_change() {
    let mut group = Group::new();
    group.step(1, Input::PersistFailed).unwrap();
    let stopped = group.member(1).clone();
    let (request, later) = (add(1, 1, 5), add(1, 2, 6));
    for request in [&request, &later] {
        let refused = group.step(1, Input::Request { digest: digest_of(&[]), request });
        assert_eq!(refused, Err(Refused::Stopped));
    }
    assert_eq!(group.step(1, Input::Tick), Err(Refused::Stopped));
    assert_eq!(*group.member(1), stopped);
    assert_eq!(stopped.deadline(), None);
}

#[test]
fn an_idle_group_sends_nothing() {
    let mut group = Group::new();
    for count in [0, 5] {
        (1..=count).for_each(|number| group.send_request(&add(1, number, number)));
        // The members send each other their status, and change the view when the primary's turn ends.
        group.pass(Span::secs(120));
        let (messages, ticks) = group.pass(Span::secs(3_600));
        assert_eq!(messages, 0, "after {count} requests");
        assert!(ticks <= 4 * 61, "{ticks} ticks");
    }
    group.assert_equal_states(&[0, 1, 2, 3]);
}

#[test]
fn a_member_that_was_cut_off_from_an_idle_group_catches_up_with_its_first_message() {
    for is_asked in [true, false] {
        let mut group = Group::new();
        group.send_request(&add(1, 1, 1));
        group.pass(Span::secs(120));
        group.disconnected = Members::only(Slot::new(3));
        for number in 2..=20 {
            let request = add(1, number, number);
            (0..3).for_each(|slot| {
                let from = Slot::new(slot);
                group.deliver(from, slot, &Packet::Request(request.clone())).unwrap();
            });
            group.deliver_all();
        }
        let (messages, _) = group.pass(Span::secs(3_600));
        assert!(messages < 3 * 100, "{messages} messages to a member that is unreachable");
        group.disconnected = Members::NONE;
        if is_asked {
            group.send_request(&add(2, 1, 1));
        } else {
            // The others send it their status once a minute.
            group.pass(Span::secs(60));
        }
        group.pass(Span::secs(2));
        group.assert_equal_states(&[0, 1, 2, 3]);
    }
}

// A silent member must answer one that lacks something, whichever messages were lost before.
#[test]
fn after_lost_messages_all_members_catch_up_and_fall_silent() {
    for seed in 0..200 {
        let (mut group, mut rng) = (Group::new(), crate::rng::Rng::new(seed));
        for number in 1..=1 + seed % 7 {
            let from = Slot::new(0);
            let request = Packet::Request(add(1, number, number));
            (0..4)
                .for_each(|slot| group.network.push_back((from, Slot::new(slot), request.clone())));
            for _ in 0..4 {
                while let Some((from, to, packet)) = group.network.pop_front() {
                    if from == to || rng.below(2) == 0 {
                        group.deliver(from, to.number(), &packet).unwrap();
                    }
                }
                group.now += 100_000;
                (0..4).for_each(|slot| group.step(slot, Input::Tick).unwrap());
            }
        }
        group.pass(Span::secs(180));
        assert_eq!(group.pass(Span::secs(600)).0, 0, "seed {seed}");
        group.assert_equal_states(&[0, 1, 2, 3]);
    }
}

/// The status of a member that has not left the first view.
fn status_at(stable: Index, committed: Index) -> Message {
    let (view, changes, prepared) = (View::ZERO, Members::NONE, committed);
    Message::Status(Status { view, is_active: true, changes, stable, committed, prepared })
}

/// To whom each member has sent its status.
fn statuses(outputs: &[Output]) -> Vec<Members> {
    let sent = outputs.iter().filter_map(|it| match it {
        Output::Pbft(pbft::Output::Send { to, message: Message::Status(_) }) => Some(*to),
        _ => None,
    });
    sent.collect()
}

// One member that is ahead has only its own votes. This member needs those of a quorum.
#[test]
fn a_member_that_learns_that_it_is_behind_asks_all_others() {
    let mut group = Group::new();
    group.pass(Span::secs(10));
    group.outputs[1].clear();
    let status = status_at(Index::ZERO, Index::new(1));
    group.deliver(Slot::new(2), 1, &Packet::Message(status, None)).unwrap();
    group.pass(Span::millis(100));
    let others = Members::first(4).without(Slot::new(1));
    assert_eq!(statuses(&group.outputs[1]).first(), Some(&others));
}

// With an answer to each, two members with a slow link between them would answer each other for ever.
#[test]
fn a_repeated_status_is_answered_once_in_each_timeout() {
    let mut group = Group::new();
    group.pass(Span::secs(10));
    group.outputs[1].clear();
    let status = status_at(Index::ZERO, Index::ZERO);
    for _ in 0..20 {
        group.deliver(Slot::new(2), 1, &Packet::Message(status, None)).unwrap();
        group.now += 100_000;
    }
    assert_eq!(statuses(&group.outputs[1]), [Members::only(Slot::new(2)); 2]);
}

// The host repeats its request for the state with each tick.
#[test]
fn a_member_that_fetches_a_state_gets_frequent_ticks() {
    let mut group = Group::new();
    group.disconnected = Members::only(Slot::new(3));
    (1..=8).for_each(|number| group.send_request(&add(1, number, number)));
    let stable = group.member(0).pbft().stable();
    group.step(3, Input::Stable(stable)).unwrap();
    group.pass(Span::millis(100));
    assert!(group.outputs[3].contains(&Output::Fetch(stable)));
    // No state arrives, since the member is disconnected.
    group.pass(Span::secs(100));
    let next = |group: &Group| group.member(3).deadline().unwrap().as_micros() - group.now;
    assert!(next(&group) <= 100_000, "{} us", next(&group));
    group.disconnected = Members::NONE;
    group.deliver(Slot::new(3), 3, &Packet::Restore(stable.checkpoint)).unwrap();
    group.pass(Span::secs(100));
    assert!(next(&group) > 1_000_000, "{} us", next(&group));
    group.assert_equal_states(&[0, 3]);
}
