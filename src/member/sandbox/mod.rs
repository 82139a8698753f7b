//! Members and clients in memory, with a network that misbehaves and disks that lose what was not synced.

mod disk;
mod garbage;
mod healing;
mod keys;
mod schedule;
mod watch;

pub use super::hybrid::liar::{false_notes, false_points};
pub use disk::Disk;
pub use keys::{SandboxKeys, TestKeys};
pub use schedule::{Schedule, Setup};
pub use watch::{Finding, Note, Observer, Watch};

use super::client::{self, Outcome, Request};
use super::frames::Head;
use super::hybrid::liar::Liar;
use super::{
    Bytes, Client, Config, ConfigError, Input, Keys, Member, Mode, Node, Output, Receipt,
    RecoverError, Start,
};
use crate::codec::Codec;
use crate::group::OPERATOR;
use crate::id::{ClientId, GroupId, NodeId};
use crate::machine::{Machine, Refused};
use crate::rng::Rng;
use crate::state_machine::StateMachine;
use crate::time::{Instant, Now, Span, Wall};
use alloc::collections::BTreeMap;
use alloc::vec::Vec;

type CommandOf<M> = <<M as Mode>::State as StateMachine>::Command;
type ResponseOf<M> = <<M as Mode>::State as StateMachine>::Response;

/// How many clients there are. The last one is the operator.
pub const CLIENTS: usize = 4;

/// How many of a thousand datagrams meet each fate.
#[derive(Clone, Copy, Debug, Default)]
pub struct Faults {
    /// They never arrive.
    pub lost: u64,
    /// They arrive twice.
    pub doubled: u64,
    /// They take up to 8 s.
    pub late: u64,
}

/// A computer. Several may claim one node: together they are a liar.
pub struct Host<M> {
    /// Its node.
    pub node: NodeId,
    /// `None` while it is down.
    pub member: Option<Member<M>>,
    /// Its files.
    pub disk: Disk,
    /// It reaches the hosts with which it shares a bit.
    pub sides: u8,
    /// The outputs that were neither bytes nor events.
    pub told: Vec<Output>,
    sync: Option<(Instant, Receipt)>,
    /// The longest time of a sync, in microseconds.
    slowness: u64,
    fuse: Option<Fuse>,
    liar: Option<Liar>,
}

/// When a process is killed in the middle of a step.
#[derive(Clone, Copy)]
enum Fuse {
    /// After so many outputs.
    After(u8),
    /// So many outputs after it erases a file that has grown too long.
    Erasing(u8),
}

/// A client. It reaches all hosts.
pub struct User<M: Mode> {
    /// The machine.
    pub client: Client<M::State, M::Keys>,
    /// How its last request has ended.
    pub outcome: Option<Outcome<ResponseOf<M>>>,
}

/// The way of a datagram, by the places of hosts and users.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Route {
    /// From a host to a host.
    Frame(usize, usize),
    /// From a user to a host.
    Request(usize, usize),
    /// From a host to a user.
    Answer(usize, usize),
}

/// A group. The founder with the id `n` has the host `n - 1`.
pub struct Sandbox<M: Mode> {
    /// What members and clients get when they start.
    pub config: Config,
    /// The state before the first command.
    pub state: M::State,
    /// The computers.
    pub hosts: Vec<Host<M>>,
    /// The clients.
    pub users: Vec<User<M>>,
    /// The datagrams under way, by the time of their arrival.
    pub flights: BTreeMap<(Instant, u64), (Route, Bytes)>,
    /// What the network does to them.
    pub faults: Faults,
    /// The time.
    pub now: Now,
    /// The source of every choice.
    pub rng: Rng,
    /// What has happened at each host, if a schedule wants to know.
    notes: Option<Vec<(usize, Note<M::State>)>>,
    /// The host that each client has heard last before its outcome.
    heard: BTreeMap<usize, usize>,
    /// The requests so far, for a schedule to send again.
    requests: Vec<(Route, Bytes)>,
}

fn client_id(user: usize) -> ClientId {
    if user.saturating_add(1) == CLIENTS {
        OPERATOR
    } else {
        ClientId::new((user as u64).saturating_add(1_001))
    }
}

#[expect(clippy::missing_errors_doc, reason = "they pass on those of members and clients")]
impl<M: Mode<Keys: SandboxKeys>> Sandbox<M> {
    /// The node with this id, with its key if the mode has keys.
    #[must_use]
    pub fn node(id: u64) -> Node {
        Node { id: NodeId::new(id), key: M::Keys::of(id).map(|it| it.public()) }
    }

    /// The configuration for so many founders, and for the sandbox's clients.
    #[must_use]
    pub fn config(founders: u64) -> Config {
        let keys = (0..CLIENTS)
            .map(client_id)
            .filter_map(|id| Some((id, M::Keys::of(id.number())?.public())));
        keys.fold(
            Config::new(GroupId::new(1), (1..=founders).map(Self::node)),
            |config, (id, key)| match id {
                OPERATOR => config.with_operator(key),
                _ => config.with_client(id, key),
            },
        )
    }

    /// Starts the founders and the clients.
    pub fn new(config: &Config, state: M::State, seed: u64) -> Result<Self, RecoverError> {
        let now =
            Now::both(Instant::ORIGIN, Wall::from_micros(Span::secs(1_800_000_000).as_micros()));
        let (hosts, users, flights, faults) = Default::default();
        let mut it = Self {
            config: config.clone(),
            state,
            hosts,
            users,
            flights,
            faults,
            now,
            rng: Rng::new(seed),
            notes: None,
            heard: BTreeMap::new(),
            requests: Vec::new(),
        };
        config
            .founders
            .iter()
            .try_for_each(|node| it.add_host(node.id, Disk::default()).map(drop))?;
        it.users = (0..CLIENTS).map(|user| it.new_user(user)).collect::<Result<_, _>>()?;
        Ok(it)
    }

    /// A new start of the client at this place.
    pub fn new_user(&mut self, user: usize) -> Result<User<M>, ConfigError> {
        let keys = M::Keys::of(client_id(user).number()).map(|it| (client_id(user), it));
        Ok(User {
            client: Client::new(&self.config, self.rng.draw())?.signing(keys),
            outcome: None,
        })
    }

    /// Starts another computer, and returns its place.
    pub fn add_host(&mut self, node: NodeId, disk: Disk) -> Result<usize, RecoverError> {
        let at = self.hosts.len();
        self.hosts.push(Host {
            node,
            member: None,
            disk,
            sides: 1,
            told: Vec::new(),
            sync: None,
            slowness: 3_000,
            fuse: None,
            liar: None,
        });
        self.start(at).map(|()| at)
    }

    /// Kills a host's process if it runs, and starts it from its files.
    pub fn start(&mut self, at: usize) -> Result<(), RecoverError> {
        let Some(host) = self.hosts.get_mut(at) else { return Ok(()) };
        (host.member, host.sync) = (None, None);
        let (node, [first, second]) = (host.node, host.disk.read());
        let start = Start {
            config: self.config.clone(),
            node,
            state: self.state.clone(),
            random: self.rng.draw(),
            keys: M::Keys::of(node.number()),
        };
        Member::recover(self.now, start, [&first, &second]).map(|it| host.member = Some(it))
    }

    /// Cuts a host's power.
    pub fn crash(&mut self, at: usize) {
        let Some(host) = self.hosts.get_mut(at) else { return };
        (host.member, host.sync) = (None, None);
        host.disk.lose_power(&mut self.rng);
    }

    /// The members that run.
    pub fn members(&self) -> impl Iterator<Item = &Member<M>> {
        self.hosts.iter().filter_map(|it| it.member.as_ref())
    }

    /// Steps a member, and performs its outputs.
    pub fn step(&mut self, at: usize, input: Input<'_>) -> Result<(), Refused> {
        let member =
            self.hosts.get_mut(at).and_then(|it| it.member.as_mut()).ok_or(Refused::Stopped)?;
        let was_running = member.status() == super::Status::Running;
        let mut outputs = member.step_vec(self.now, input)?;
        if let Some(notes) = &mut self.notes {
            let is_due = member.deadline().is_some_and(|it| it <= self.now.mono);
            notes.push((
                at,
                if input == Input::Tick { Note::Ticked { is_due } } else { Note::Stepped },
            ));
            notes.extend(outputs.iter().filter_map(|it| {
                Some((
                    at,
                    match it {
                        Output::Readable(number) => Note::Read(*number, member.state().clone()),
                        Output::Send { bytes, .. } => {
                            Head::decode(&mut &**bytes).ok()?.fragment.map(|_| Note::Fragment)?
                        }
                        Output::Erase { .. } if was_running => Note::Image,
                        Output::Erase { .. }
                        | Output::Append { .. }
                        | Output::Sync(_)
                        | Output::Answer { .. } => return None,
                        other => Note::Output(other.clone()),
                    },
                ))
            }));
        }
        if let Some(liar) = self.hosts.get_mut(at).and_then(|it| it.liar.as_mut()) {
            outputs = liar.step(input, outputs);
        }
        for output in outputs {
            let host = self.hosts.get_mut(at).ok_or(Refused::Stopped)?;
            host.fuse = match (host.fuse, &output) {
                (Some(Fuse::After(0)), _) => {
                    (host.member, host.sync) = (None, None);
                    break;
                }
                (Some(Fuse::After(left)), _) => Some(Fuse::After(left.saturating_sub(1))),
                (Some(Fuse::Erasing(left)), Output::Erase { .. }) if was_running => {
                    Some(Fuse::After(left))
                }
                (other, _) => other,
            };
            match output {
                Output::Send { to, bytes } => {
                    let sides = host.sides;
                    self.send_to_node((to, sides), &bytes, |to| Route::Frame(at, to));
                }
                Output::Answer { to, bytes } => {
                    self.send(Route::Answer(at, to.try_into().unwrap_or(usize::MAX)), &bytes);
                }
                Output::Erase { file } => host.disk.write(file, None),
                Output::Append { file, bytes } => host.disk.write(file, Some(bytes)),
                Output::Sync(receipt) => {
                    host.disk.begin_sync();
                    host.sync = Some((
                        self.now.mono.after(Span::micros(self.rng.below(host.slowness))),
                        receipt,
                    ));
                }
                Output::Event(_) => {}
                other => host.told.push(other),
            }
        }
        Ok(())
    }

    /// Steps a client, and performs its outputs.
    pub fn step_user(
        &mut self,
        user: usize,
        input: client::Input<'_, CommandOf<M>>,
    ) -> Result<(), Refused> {
        for output in
            self.users.get_mut(user).ok_or(Refused::Stopped)?.client.step_vec(self.now, input)?
        {
            match output {
                client::Output::Send { to, bytes } => {
                    self.send_to_node((to, u8::MAX), &bytes, |to| Route::Request(user, to));
                }
                client::Output::Done(outcome) => {
                    self.users.get_mut(user).ok_or(Refused::Stopped)?.outcome = Some(outcome);
                }
            }
        }
        Ok(())
    }

    fn send_to_node(
        &mut self,
        (node, sides): (NodeId, u8),
        bytes: &Bytes,
        route: impl Fn(usize) -> Route,
    ) {
        for at in 0..self.hosts.len() {
            if self.hosts.get(at).is_some_and(|it| it.node == node && it.sides & sides != 0) {
                self.send(route(at), bytes);
            }
        }
    }

    /// The network drops what is longer than a frame.
    fn send(&mut self, route: Route, bytes: &Bytes) {
        if let (Route::Request(..), Some(_)) = (route, &self.notes) {
            self.requests.push((route, bytes.clone()));
        }
        let Faults { lost, doubled, late } = self.faults;
        for chance in [1_000_u64.saturating_sub(lost), doubled] {
            if self.rng.below(1_000) < chance && bytes.len() <= self.config.frame {
                let longest =
                    if self.rng.below(1_000) < late { 2_000 << self.rng.below(13) } else { 2_000 };
                let at = self.now.mono.after(Span::micros(self.rng.below(longest)));
                self.flights.insert((at, self.rng.draw()), (route, bytes.clone()));
            }
        }
    }

    /// Goes to the next moment at which something happens, at most to `end`, and does what is due then.
    pub fn advance(&mut self, end: Instant) {
        let timers = self
            .members()
            .filter_map(Machine::deadline)
            .chain(self.users.iter().filter_map(|it| it.client.deadline()));
        let syncs = self.hosts.iter().filter_map(|it| it.sync).map(|it| it.0);
        let next = timers
            .chain(syncs)
            .chain(self.flights.keys().next().map(|it| it.0))
            .fold(end, Instant::min);
        let passed = next.since(self.now.mono).max(Span::micros(100));
        let wall = self
            .now
            .wall
            .map(|it| Wall::from_micros(it.as_micros().saturating_add(passed.as_micros())));
        let now = self.now.mono.after(passed);
        self.now = Now { mono: now, wall };
        // A host that is down or has stopped refuses its inputs.
        while let Some((route, ref bytes)) = self
            .flights
            .first_entry()
            .filter(|it| it.key().0 < now)
            .map(alloc::collections::btree_map::OccupiedEntry::remove)
        {
            let node = |at: usize| self.hosts.get(at).map_or(NodeId::ZERO, |it| it.node);
            let _ = match route {
                Route::Frame(from, to) => self.step(to, Input::Frame { from: node(from), bytes }),
                Route::Request(from, to) => {
                    self.step(to, Input::Request { from: from as u64, bytes })
                }
                Route::Answer(from, to) => {
                    let input = client::Input::Answer { from: node(from), bytes };
                    if self.users.get(to).is_some_and(|it| it.outcome.is_none()) {
                        self.heard.insert(to, from);
                    }
                    self.step_user(to, input)
                }
            };
        }
        for at in 0..self.hosts.len() {
            let Some(host) = self.hosts.get_mut(at) else { continue };
            if let Some((_, receipt)) = host.sync.take_if(|it| it.0 <= now) {
                host.disk.end_sync();
                let _ = self.step(at, Input::Synced(receipt));
            } else if host.member.as_ref().and_then(Machine::deadline).is_some_and(|at| at <= now) {
                let _ = self.step(at, Input::Tick);
            }
        }
        for user in 0..self.users.len() {
            if self.users.get(user).and_then(|it| it.client.deadline()).is_some_and(|at| at <= now)
            {
                let _ = self.step_user(user, client::Input::Tick);
            }
        }
    }

    /// Runs until something holds, for at most this time. Returns whether it holds.
    pub fn run_until(&mut self, longest: Span, holds: impl Fn(&Self) -> bool) -> bool {
        let end = self.now.mono.after(longest);
        while self.now.mono < end && !holds(self) {
            self.advance(end);
        }
        holds(self)
    }

    /// Runs for this time.
    pub fn run(&mut self, time: Span) {
        self.run_until(time, |_| false);
    }

    /// Sends a request, and runs until it has ended.
    pub fn ask(
        &mut self,
        user: usize,
        request: &Request<CommandOf<M>>,
    ) -> Result<Outcome<ResponseOf<M>>, Refused> {
        self.step_user(user, client::Input::Ask(request))?;
        self.run_until(Span::secs(3_600), |it| {
            it.users.get(user).is_none_or(|it| it.client.deadline().is_none())
        });
        self.users.get_mut(user).and_then(|it| it.outcome.take()).ok_or(Refused::Stopped)
    }
}
