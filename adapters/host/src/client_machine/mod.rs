//! All clients of a handle as one machine, without sockets, threads and clock.
//!
//! A [`ClientMachine`] is to a client what a [`Server`](crate::server::Server) is to a node. It takes [`Call`]s and the reports of
//! [`Stream`](crate::stream::Stream)s, and has the same outputs. It owns all sessions and connections, has one deadline, and writes in one
//! piece all that a step has for a connection.
//!
//! | part | its job |
//! |---|---|
//! | `lines`, `dial`, `names`, `multiplex`, `wires` | opens connections, and lets sessions share them |
//! | `pool`, `session`, `seats`, `queue`, `cache` | commands and reads in sessions |
//! | `signed`, `signers`, `team`, `follower`, `cluster`, `link` | signed requests |
//! | `conversation` | a connection on which one caller asks one node |
//! | `port`, `promise` | how a call gets into the machine, and its outcome out of it |
//! | `asker`, `members`, `procedures` | requests of several steps, as `async` functions that a runtime only awaits |
//!
//! An *agent* is what a handle has in the machine: a pool of sessions, the signers of one key, or a conversation. It ends when its handle is
//! dropped and its requests have ended.

mod asker;
mod cache;
mod cluster;
mod conversation;
mod dial;
mod follower;
mod lines;
mod link;
mod members;
mod multiplex;
mod names;
mod pool;
mod port;
mod procedures;
mod promise;
mod queue;
mod seats;
mod session;
mod signed;
mod signers;
mod steps;
mod team;
mod wires;

pub use asker::{Asker, Connection};
pub use cluster::Relay;
pub use members::{Finding, join_all};
pub use pool::{Accepts, Sessions, Setup};
pub use port::{Port, Runner};
pub use procedures::{Changes, run_procedure};
pub use queue::Timeout;
pub use signed::Signed;
pub use signers::{Signers, Unanswered, Unsigned};
pub use steps::Steps;

use crate::clock::random;
use crate::server::io::Happened;
use crate::server::{Input, Output};
use crate::sorted::{SortedMap, SortedSet};
use crate::tls::Identity;
use lines::{Event, LineId, Lines, News, Notice};
use names::Numeric;
use quorate::rng::Rng;
use quorate::time::{Instant, Now};
use std::any::Any;
use std::fmt;
use std::panic::{AssertUnwindSafe, catch_unwind};

/// Names an agent. No number is used twice.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct AgentId(u64);

/// Who uses a connection: a part of an agent, such as one session of a pool.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
struct Party {
    agent: AgentId,
    part: usize,
}

trait Agent: Any + Send {
    /// Something has happened on a connection of this part.
    fn hear(&mut self, io: &mut Io, part: usize, line: LineId, event: Event<'_>);
    /// Does what is due, and [sets the alarm](Io::wake_at) for all that is not.
    fn tick(&mut self, _: &mut Io) {}
    /// The step ends. The agent begins what has waited for the other calls and replies of this step.
    fn settle(&mut self, _: &mut Io) {}
    /// Whether a request is under way that must end although its handle is dropped.
    fn is_busy(&self) -> bool {
        false
    }
}

/// What an agent has during its turn.
struct Io {
    now: Now,
    lines: Lines,
    agent: AgentId,
    alarm: Option<Instant>,
    /// Set in a simulation. Otherwise the operating system seeds each session.
    seeds: Option<Rng>,
}

impl Io {
    fn seed(&mut self) -> u64 {
        self.seeds.as_mut().map_or_else(random, Rng::draw)
    }

    const fn party(&self, part: usize) -> Party {
        Party { agent: self.agent, part }
    }

    /// The agent gets a tick then, or earlier. An alarm is never put off, so a request that is answered in time costs no work on a timer.
    fn wake_at(&mut self, at: Instant) {
        self.alarm = Some(self.alarm.map_or(at, |it| it.min(at)));
    }

    /// Whether this time has come. If not, the agent gets a tick then.
    fn is_due(&mut self, at: Instant) -> bool {
        let is_due = at <= self.now.mono;
        if !is_due {
            self.wake_at(at);
        }
        is_due
    }
}

type Place = Option<Box<dyn Agent>>;
type Act = Box<dyn FnOnce(&mut Place, &mut Io) + Send>;

/// What a handle wants of the machine. If a call is dropped, its caller learns that the outcome is unknown.
pub struct Call {
    agent: AgentId,
    /// `None` says that the handle is dropped.
    act: Option<Act>,
}

impl Call {
    /// Says that the handle of an agent is dropped.
    #[must_use]
    pub const fn release(agent: AgentId) -> Self {
        Self { agent, act: None }
    }
}

impl fmt::Debug for Call {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Call({:?})", self.agent)
    }
}

#[derive(Default)]
struct Entry {
    agent: Place,
    alarm: Option<Instant>,
    is_touched: bool,
    is_released: bool,
}

/// The clients of one identity.
pub struct ClientMachine {
    agents: SortedMap<AgentId, Entry>,
    alarms: SortedSet<(Instant, AgentId)>,
    /// The agents that have had a turn in this step.
    touched: Vec<AgentId>,
    io: Io,
}

impl fmt::Debug for ClientMachine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ClientMachine({} agents)", self.agents.len())
    }
}

impl ClientMachine {
    /// With an identity the connections use TLS.
    #[must_use]
    pub fn new(identity: Option<Identity>) -> Self {
        Self::of(Lines::new(identity, |it| it.parse().ok()), None)
    }

    /// A machine without TLS whose sessions follow from a seed. It looks up no name for which `numeric` has an address.
    #[must_use]
    pub fn simulated(seed: u64, numeric: Numeric) -> Self {
        Self::of(Lines::new(None, numeric), Some(Rng::new(seed)))
    }

    fn of(lines: Lines, seeds: Option<Rng>) -> Self {
        let io = Io { now: Now::mono(0), lines, agent: AgentId(0), alarm: None, seeds };
        Self { agents: SortedMap::new(), alarms: SortedSet::new(), touched: Vec::new(), io }
    }

    /// Takes all inputs, does what is due, and takes all calls. The outputs are `Connect`, `Order` and `Run`. A job looks a name up, and its
    /// result may be dropped.
    pub fn step(
        &mut self,
        now: Now,
        inputs: &mut Vec<Input>,
        calls: &mut Vec<Call>,
        outputs: &mut Vec<Output>,
    ) {
        self.io.now = now;
        for Input(happened) in inputs.drain(..) {
            if let Happened::Stream(connection, report) = happened {
                self.io.lines.hear(now.mono, connection, report);
                self.deliver();
            }
        }
        self.io.lines.tick(now.mono);
        self.deliver();
        self.ring_alarms();
        // A node gives one round to the commands of a group that it reads together, so they must not lie between those of other groups.
        calls.sort_by_key(|it| it.agent);
        calls.drain(..).for_each(|it| self.take(it));
        self.deliver();
        while let Some(agent) = self.touched.pop() {
            self.settle(agent);
            self.deliver();
        }
        self.io.lines.flush(outputs);
    }

    /// When to take the next step, if no input and no call comes.
    #[must_use]
    pub fn deadline(&self) -> Option<Instant> {
        let alarm = self.alarms.first().map(|it| it.0);
        alarm.into_iter().chain(self.io.lines.deadline()).min()
    }

    /// Whether all handles are dropped, and all their requests have ended.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.agents.is_empty()
    }

    /// Whether a node waits for this client, because a connection is half open or a request is half written.
    #[must_use]
    pub fn is_awaited(&self) -> bool {
        self.io.lines.is_awaited()
    }

    fn take(&mut self, Call { agent, act }: Call) {
        let entry = self.agents.entry(agent).or_default();
        entry.is_released |= act.is_none();
        let mut act = act;
        self.give_turn(agent, &mut |place, io| act.take().into_iter().for_each(|it| it(place, io)));
    }

    fn ring_alarms(&mut self) {
        let due = self.alarms.iter().take_while(|it| it.0 <= self.io.now.mono);
        for (at, agent) in Vec::from_iter(due.copied()) {
            self.alarms.remove(&(at, agent));
            self.agents.entry(agent).and_modify(|it| it.alarm = None);
            self.give_turn(agent, &mut |place, io| place.iter_mut().for_each(|it| it.tick(io)));
        }
    }

    /// Tells the users of the connections what has happened.
    fn deliver(&mut self) {
        while let Some(Notice { line, users, mut news }) = self.io.lines.next_notice() {
            match &mut news {
                News::Ready => users.iter().for_each(|it| self.tell(*it, line, Event::Ready)),
                News::Ended(ending) => {
                    users.iter().for_each(|it| self.tell(*it, line, Event::Ended(ending)));
                }
                News::Frames(frames) => {
                    for (_, body) in frames.iter() {
                        users.iter().for_each(|it| self.tell(*it, line, Event::Frame(body)));
                    }
                }
                News::Replies(frames) => {
                    for (group, body) in frames.iter() {
                        if let Some((user, reply)) = self.io.lines.receiver(line, group, body) {
                            self.tell(user, line, Event::Reply(reply));
                        }
                    }
                }
            }
        }
    }

    fn tell(&mut self, user: Party, line: LineId, event: Event<'_>) {
        let mut event = Some(event);
        self.give_turn(user.agent, &mut |place, io| {
            if let Some((agent, event)) = place.as_mut().zip(event.take()) {
                agent.hear(io, user.part, line, event);
            }
        });
    }

    fn settle(&mut self, agent: AgentId) {
        self.give_turn(agent, &mut |place, io| place.iter_mut().for_each(|it| it.settle(io)));
        let Some(entry) = self.agents.get_mut(&agent) else { return };
        entry.is_touched = false;
        if entry.agent.as_ref().is_none_or(|it| entry.is_released && !it.is_busy()) {
            entry.alarm.into_iter().for_each(|at| _ = self.alarms.remove(&(at, agent)));
            self.agents.remove(&agent);
            self.io.lines.leave_all(agent);
        }
    }

    /// An agent ends if a user's `Serialize` or `Deserialize` panics in it. Its callers then learn that their outcomes are unknown.
    fn give_turn(&mut self, agent: AgentId, act: &mut dyn FnMut(&mut Place, &mut Io)) {
        let Some(entry) = self.agents.get_mut(&agent) else { return };
        self.io.agent = agent;
        self.io.alarm = entry.alarm;
        if catch_unwind(AssertUnwindSafe(|| act(&mut entry.agent, &mut self.io))).is_err() {
            entry.agent = None;
        }
        if self.io.alarm != entry.alarm {
            entry.alarm.into_iter().for_each(|at| _ = self.alarms.remove(&(at, agent)));
            self.alarms.extend(self.io.alarm.map(|at| (at, agent)));
            entry.alarm = self.io.alarm;
        }
        if !std::mem::replace(&mut entry.is_touched, true) {
            self.touched.push(agent);
        }
    }
}
