//! The world in which members and their clients are tested, in all modes and with both backends.
//!
//! A [`Sandbox`] has the computers, the network and the true time. A test sets their faults by hand, and a [`Schedule`] draws them.
//! Without a setting, a link, a clock and a processor are ideal.
//!
//! Only the feature `__simulator` compiles liars, and the sandbox for members without an allocator.

#[cfg(feature = "alloc")]
mod background;
#[cfg(feature = "alloc")]
mod backup;
mod conditions;
mod disk;
mod host;
mod keys;
mod network;
mod schedule;
mod user;

#[cfg(feature = "__simulator")]
pub use super::hybrid::liar::{Liar, false_notes, false_points, false_time};
#[cfg(feature = "__simulator")]
pub use super::{merging::view::Inside, raft::tap::Tap};
#[cfg(feature = "alloc")]
pub use background::Encoder;
#[cfg(feature = "alloc")]
pub use backup::Backup;
pub use conditions::{
    Backlog, Clock, Conditions, Exception, Families, Family, Link, Processor, Setting, Work, scaled,
};
pub use disk::Disk;
pub use host::{Fuse, Host, Tamper};
pub use keys::{Meter, MeteredKeys, SandboxKeys, TestKeys};
pub use network::{Faults, Route};
pub use schedule::{Action, Finding, Note, Observer, Purpose, Schedule, Setup, Watch};
pub use user::{CLIENTS, User, client_id};

use super::{Bytes, Config, Keys, Member, Mode, Node, RecoverError, client};
use crate::group::OPERATOR;
use crate::id::{GroupId, NodeId};
use crate::machine::Machine;
use crate::rng::Rng;
use crate::time::{Instant, Now, Span, Wall};
use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::vec::Vec;

/// The least time between two moments, so that a member which is always due cannot stop the time.
const MOMENT: Span = Span::micros(100);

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
    /// The link of each client. Only its latency counts.
    pub client_link: Link,
    /// The datagrams under way, by the time of their arrival.
    pub flights: BTreeMap<(Instant, u64), (Route, Bytes)>,
    /// A datagram takes less than this time beside its links.
    pub jitter: Span,
    /// What the network does to them.
    pub faults: Faults,
    /// The routes on which nothing arrives.
    pub cuts: BTreeSet<Route>,
    /// The true time.
    pub now: Now,
    /// The source of every choice.
    pub rng: Rng,
    /// Is called before each step with the [release](Host::release) of its host, because a [`Codec`](crate::codec::Codec) has no state
    /// that could know it. Clients have the newest.
    pub select_release: fn(u32),
    /// What has happened at each host, if this is not `None`.
    pub notes: Option<Vec<(usize, Note<M::State>)>>,
    /// The requests so far, if a schedule wants to send them again.
    requests: Option<Vec<(Route, Bytes)>>,
    /// What is left to do at this moment, after the datagrams that have arrived.
    turns: VecDeque<Turn>,
}

#[derive(Clone, Copy)]
enum Turn {
    Host(usize),
    User(usize),
}

#[cfg(not(feature = "alloc"))]
impl crate::codec::Sink for Vec<u8> {
    fn put(&mut self, bytes: &[u8]) -> Result<(), crate::codec::NoRoom> {
        self.extend_from_slice(bytes);
        Ok(())
    }
}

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
    ///
    /// # Errors
    /// Why one of them does not start.
    pub fn new(config: &Config, state: M::State, seed: u64) -> Result<Self, RecoverError> {
        let date = Wall::from_micros(Span::secs(1_800_000_000).as_micros());
        let mut it = Self {
            config: config.clone(),
            state,
            hosts: Vec::new(),
            users: Vec::new(),
            client_link: Link::IDEAL,
            flights: BTreeMap::new(),
            jitter: Span::millis(2),
            faults: Faults::default(),
            cuts: BTreeSet::new(),
            now: Now::both(Instant::ORIGIN, date),
            rng: Rng::new(seed),
            select_release: |_| {},
            notes: None,
            requests: None,
            turns: VecDeque::new(),
        };
        for founder in config.founders.iter() {
            it.add_host(founder.id, Disk::default())?;
        }
        it.users = (0..CLIENTS).map(|user| it.new_user(user)).collect::<Result<_, _>>()?;
        Ok(it)
    }

    /// The members that run.
    pub fn members(&self) -> impl Iterator<Item = &Member<M>> {
        self.hosts.iter().filter_map(|it| it.member.as_ref())
    }

    /// The node of the host at this place.
    pub fn node_at(&self, at: usize) -> NodeId {
        self.hosts.get(at).map_or(NodeId::ZERO, |it| it.node)
    }

    /// Goes to the next moment at which something happens, at most to `end`. [`take_turn`](Self::take_turn) does what is due then.
    pub fn next_moment(&mut self, end: Instant) {
        let hosts = self.hosts.iter().filter_map(Host::due);
        let users = self.users.iter().filter_map(|it| it.client.deadline());
        let flight = self.flights.keys().next().map(|it| it.0);
        let next = hosts.chain(users).chain(flight).fold(end, Instant::min);
        let passed = next.since(self.now.mono).max(MOMENT);
        let later = |it: Wall| Wall::from_micros(it.as_micros().saturating_add(passed.as_micros()));
        self.now = Now { mono: self.now.mono.after(passed), wall: self.now.wall.map(later) };
        self.turns.clear();
        self.turns.extend((0..self.hosts.len()).map(Turn::Host));
        self.turns.extend((0..self.users.len()).map(Turn::User));
    }

    /// Takes at most one step of a member or a client. Returns `false` if nothing is left to do at this moment.
    pub fn take_turn(&mut self) -> bool {
        let now = self.now.mono;
        if let Some(flight) = self.flights.first_entry().filter(|it| it.key().0 < now) {
            match flight.remove() {
                (Route::Answer(from, to), bytes) => self.hear(to, self.node_at(from), &bytes),
                (route @ (Route::Frame(_, to) | Route::Request(_, to)), bytes) => {
                    self.receive(to, route, bytes);
                }
            }
            return true;
        }
        match self.turns.pop_front() {
            Some(Turn::Host(at)) => self.work(at),
            Some(Turn::User(user)) => {
                let deadline = self.users.get(user).and_then(|it| it.client.deadline());
                if deadline.is_some_and(|at| at <= now) {
                    let _ = self.step_user(user, client::Input::Tick);
                }
            }
            None => return false,
        }
        true
    }

    /// Goes to the next moment, at most to `end`, and does all that is due then.
    pub fn advance(&mut self, end: Instant) {
        self.next_moment(end);
        while self.take_turn() {}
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
}
