//! Loads of a group of replicas in one thread, which apply commands of 64 bytes.
//!
//! With `wire`, every message is a frame. It is encoded once for all its receivers and decoded by each of
//! them, with the code that real hosts use. Without, messages are copied from queue to queue.

use super::command::{Command, SIZE, Tally};
use super::core::{heartbeat, slot};
use super::network::{Parcel, Parcels};
use super::{ELECTION_TIMEOUT, Memory, Options, TIMER, clock, raft_config};
use crate::load::{Measured, Shape};
use quorate::group::Charter;
use quorate::id::{ClientId, GroupId, Members};
use quorate::limits::Limits;
use quorate::raft::{Receipt, Snapshot};
use quorate::replica::{Config, Header, Input, Output, Replica, Request};
use quorate::rules::RulesNumber;
use quorate::time::Now;
use quorate::{Machine, Outbox, Refused, hlc};
use quorate_host::signing::LogHash;
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::protocol::MemberMessage;
use quorate_host::wire::short;

const GROUP: GroupId = GroupId::new(1);
/// How many sessions are opened at once.
const OPENED: usize = 1_000;

/// Commits `units` commands of `clients` that take turns, after `grown` commands that are committed first.
pub(super) fn run(
    shape: Shape,
    options: Options,
    clients: u64,
    wire: bool,
    grown: u64,
    units: u64,
) -> Measured {
    let members = (0..shape.nodes).map(|n| member(n, shape.nodes));
    let members = members.map(|it| if options.defers { it.deferring_commits() } else { it });
    let mut group = Group::new(members.collect(), options, clients, wire);
    group.commit(Shape { batch: 1_000, depth: 1, ..shape }, grown);
    group.commit(shape, units);
    Measured { messages: group.host.messages, bytes: group.host.bytes }
}

/// Commits `units` commands in a group whose members may lie.
pub(super) fn run_among_liars(shape: Shape, units: u64) -> Measured {
    let members = (0..shape.nodes).map(|n| strict(n, shape.nodes)).collect();
    let mut group = Group::new(members, Options::default(), shape.batch, true);
    group.commit(shape, units);
    Measured { messages: group.host.messages, bytes: group.host.bytes }
}

/// A member of either kind of group.
trait Member: Machine {
    fn replica(&self) -> &Replica<Tally>;
    fn take(
        &mut self,
        now: Now,
        input: Input<'_, Command>,
        outbox: &mut Memory<Output>,
    ) -> Result<(), Refused>;
}

impl Member for Replica<Tally> {
    fn replica(&self) -> &Self {
        self
    }

    #[inline(always)]
    fn take(
        &mut self,
        now: Now,
        input: Input<'_, Command>,
        outbox: &mut Memory<Output>,
    ) -> Result<(), Refused> {
        self.step(now, input, outbox)
    }
}

/// A member of a group whose members may lie.
type Strict = quorate::group::Group<Tally, LogHash>;

impl Member for Strict {
    fn replica(&self) -> &Replica<Tally> {
        self.replica()
    }

    fn take(
        &mut self,
        now: Now,
        input: Input<'_, Command>,
        outbox: &mut Memory<Output>,
    ) -> Result<(), Refused> {
        self.step(now, quorate::group::Input::Replica(input), &mut OfReplica(&mut outbox.outputs))
    }
}

/// Takes the outputs of a group's replica. There are no others while the council decides nothing.
struct OfReplica<'a>(&'a mut Vec<Output>);

impl Outbox<quorate::group::Output> for OfReplica<'_> {
    fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
    fn room(&self) -> usize {
        usize::MAX
    }
    fn push(&mut self, output: quorate::group::Output) {
        if let quorate::group::Output::Replica(output) = output {
            self.0.push(output);
        }
    }
}

/// A group and what hosts it.
struct Group<M> {
    members: Vec<M>,
    host: Host,
    arrived: Parcels<Content>,
    /// The buffer into which messages are decoded.
    decoded: MemberMessage<Command>,
    /// How many clients have a session.
    clients: u64,
    /// How many commands all clients together have sent.
    sent: u64,
    /// The next requests.
    requests: Vec<Request<Command>>,
}

/// One thread that is the host of all members, and the network between them.
struct Host {
    wire: bool,
    sent: Parcels<Content>,
    outbox: Memory<Output>,
    /// What the next step confirms.
    written: Option<Receipt>,
    stored: Option<Snapshot>,
    micros: u64,
    messages: u64,
    bytes: u64,
}

/// A message in transit: as a frame with `wire`, and otherwise as it is.
struct Content {
    frame: Vec<u8>,
    message: MemberMessage<Command>,
}

impl Default for Content {
    fn default() -> Self {
        Self { frame: Vec::new(), message: MemberMessage::empty() }
    }
}

impl Host {
    /// Takes one step and performs its outputs. A write is durable at once, and another step confirms it.
    #[inline(always)]
    fn step(&mut self, member: &mut impl Member, input: Input<'_, Command>) {
        let now = clock::at(self.micros);
        member.take(now, input, &mut self.outbox).expect("the input is accepted");
        while !self.outbox.outputs.is_empty() || self.stored.is_some() {
            self.perform(member.replica());
            let confirmed = if let Some(receipt) = self.written.take() {
                member.take(now, Input::Persisted(receipt), &mut self.outbox)
            } else if let Some(snapshot) = self.stored.take() {
                member.take(now, Input::Stored(snapshot), &mut self.outbox)
            } else {
                return;
            };
            confirmed.expect("the confirmation is accepted");
        }
    }

    #[inline(always)]
    fn perform(&mut self, replica: &Replica<Tally>) {
        for output in &self.outbox.outputs {
            match *output {
                Output::Persist { receipt, .. } if !self.outbox.durable => {
                    self.written = Some(receipt);
                }
                Output::Send { to, ref header } => {
                    let Content { frame, message } = self.sent.add(replica.raft().config().me, to);
                    if self.wire {
                        short::encode_into(GROUP, header, replica, frame).expect("fits");
                    } else {
                        message.header = *header;
                        message.entries.clear();
                        message.entries.extend(replica.entries_of(header).cloned());
                    }
                }
                Output::Store { snapshot } => self.stored = Some(snapshot),
                _ => {}
            }
        }
        self.outbox.outputs.clear();
    }
}

impl<M: Member> Group<M> {
    /// A group with a leader, and a session for each client.
    fn new(members: Vec<M>, options: Options, clients: u64, wire: bool) -> Self {
        let mut group = Self {
            members,
            host: Host {
                wire,
                sent: Parcels::default(),
                outbox: Memory::new(options),
                written: None,
                stored: None,
                micros: 0,
                messages: 0,
                bytes: 0,
            },
            arrived: Parcels::default(),
            decoded: MemberMessage::empty(),
            clients,
            sent: 0,
            requests: Vec::new(),
        };
        group.members.iter_mut().for_each(|replica| group.host.step(replica, Input::Tick));
        while group.leader().is_none() {
            group.host.micros += TIMER;
            group.tick();
            group.turn();
        }
        let clients: Vec<u64> = (1..=clients).collect();
        for clients in clients.chunks(OPENED) {
            group.requests.clear();
            let open = |n: &u64| Request::Open { client: ClientId::new(*n) };
            group.requests.extend(clients.iter().map(open));
            group.submit(group.leader().expect("a leader was elected"));
            (0..8).for_each(|_| group.turn());
        }
        group
    }

    fn leader(&self) -> Option<usize> {
        self.members.iter().position(|member| member.replica().raft().leads())
    }

    fn submit(&mut self, leader: usize) {
        self.host.step(&mut self.members[leader], Input::Submit { requests: &self.requests });
    }

    /// Delivers the messages in transit. A turn takes a microsecond.
    fn turn(&mut self) {
        let Self { members, host, arrived, decoded, .. } = self;
        for &Parcel { from, to, ref content } in arrived.take(&mut host.sent) {
            for member in to.iter() {
                let message = if host.wire {
                    host.bytes += content.frame.len() as u64;
                    let body = frame::body_of(&content.frame, Kind::Member, GROUP);
                    decoded.read(body.expect("the frame is complete")).expect("the frame is valid");
                    &*decoded
                } else {
                    &content.message
                };
                host.messages += 1;
                let MemberMessage { header, ref entries, ref chunk } = *message;
                let input = Input::Message { from, header, entries, chunk };
                host.step(&mut members[member.position()], input);
            }
        }
        host.micros += 1;
        if host.micros.is_multiple_of(TIMER) {
            self.tick();
        }
    }

    /// Ticks every member whose deadline has passed.
    #[inline(never)]
    fn tick(&mut self) {
        let Self { members, host, .. } = self;
        for replica in members {
            if replica.deadline().is_some_and(|at| at.as_micros() <= host.micros) {
                host.step(replica, Input::Tick);
            }
        }
    }

    /// Commits commands and applies them on every member.
    fn commit(&mut self, Shape { batch, depth, .. }: Shape, count: u64) {
        let leader = self.leader().expect("a leader was elected");
        let base = self.members[leader].replica().state().count;
        let mut proposed = 0;
        while self.members.iter().any(|member| member.replica().state().count - base < count) {
            let open = proposed - (self.members[leader].replica().state().count - base);
            if proposed < count && open + batch <= depth * batch {
                let more = batch.min(count - proposed);
                self.requests.clear();
                for n in self.sent..self.sent + more {
                    let (client, sequence) = (n % self.clients + 1, n / self.clients + 1);
                    let (client, command) = (ClientId::new(client), Command([7; SIZE]));
                    self.requests.push(Request::Command { client, sequence, command });
                }
                self.sent += more;
                self.submit(leader);
                proposed += more;
            }
            self.turn();
        }
    }
}

fn strict(n: usize, nodes: usize) -> Strict {
    let mut group = quorate::group::Group::new(member(n, nodes)).expect("it suits");
    let charter =
        Charter::with_rules(Members::first(nodes), &Limits::default(), RulesNumber::FIRST);
    let input = quorate::group::Input::Charter(&charter);
    group.step(clock::at(0), input, &mut OfReplica(&mut Vec::new())).expect("it is accepted");
    group
}

fn member(n: usize, nodes: usize) -> Replica<Tally> {
    let config = Config {
        raft: raft_config(n, nodes),
        clock: hlc::Config::default(),
        roster: quorate::membership::roster::Config::default(),
    };
    Replica::new(config, Tally::default()).expect("the configuration is sound")
}

/// An idle follower that has received one heartbeat.
pub(super) fn idle_follower() -> Replica<Tally> {
    let mut replica = member(0, 3);
    let now: Now = clock::at(ELECTION_TIMEOUT.as_micros());
    let header = Header { message: heartbeat(), early: false, bare: false };
    let mut input = Some(Input::Message { from: slot(1), header, entries: &[], chunk: &[] });
    let mut outbox = Vec::new();
    while let Some(next) = input.take() {
        replica.step(now, next, &mut outbox).expect("the input is accepted");
        for output in outbox.drain(..) {
            if let Output::Persist { receipt, .. } = output {
                input = Some(Input::Persisted(receipt));
            }
        }
    }
    replica
}
