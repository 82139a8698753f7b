//! The host of the group: its network, its disks and its clock, in memory.

mod clicks;
mod guarantees;
mod members;

pub use clicks::Act;
pub use guarantees::Broken;

use crate::person::{Doing, Person};
use members::Job;
use quorate::client::{Reply, What};
use quorate::id::{ClientId, Index, Slot, Term};
use quorate::lease::{self, Command, Name, Response, Table};
use quorate::limits::{BOARD, Limits};
use quorate::raft::{Snapshot, Write};
use quorate::replica::{Entry, Input, Packet, Replica, Request};
use quorate::rng::Rng;
use quorate::time::{Instant, Now, Span, Wall};
use quorate::{Machine, Refused};
use std::collections::VecDeque;

/// The number of members. The lanes of the clients follow those of the members.
pub const MEMBERS: usize = 5;
/// The clients.
pub const PEOPLE: [&str; 3] = ["Ann", "Ben", "Eva"];
/// Whom a lying leader names as the holder.
pub const STRANGER: &str = "Mallory";
/// What the clients lease.
pub const SCOPES: [&str; 2] = ["door", "printer"];

/// The wall clock when the group begins: a day in 2026.
pub const EPOCH: u64 = 1_790_000_000_000_000;
/// The largest difference between two clocks. Here they are equal.
const OFFSET: Span = Span::millis(10);
/// The settings of the lease table. The times are short, so that a visitor sees all of them pass.
const LEASES: lease::Config = lease::Config {
    guard: Span::millis(20),
    grace: Span::millis(400),
    max_grace: Span::millis(1_000),
    least: Span::millis(100),
    most: Span::millis(10_000),
    sweep: 8,
};
/// A log that is long enough to be looked at before a snapshot covers it.
const LIMITS: Limits = Limits { entries: 160, leases: 4, ..BOARD };
const SLOWER: u64 = 6;
/// No run of the page needs so many events at one time.
const MOST_EVENTS: usize = 20_000;

/// What the page tells in words. The numbers are those of the page's list.
#[derive(Clone, Copy)]
pub enum News {
    Killed = 0,
    Started = 1,
    Cut = 2,
    Joined = 3,
    Slowed = 4,
    Hurried = 5,
    Clogged = 6,
    Cleared = 7,
    Lies = 8,
    Honest = 9,
    Canvasses = 10,
    Campaigns = 11,
    Elected = 12,
    SteppedDown = 13,
    Replaced = 14,
    Installed = 15,
    Holds = 16,
    Released = 17,
    Lost = 18,
}

/// A client's attempt that a member has accepted.
struct Asked {
    person: usize,
    attempt: u64,
    session: (ClientId, u64),
}

/// What travels.
pub enum Content {
    Raft(Packet<Command>),
    Ask {
        attempt: u64,
        request: Request<Command>,
    },
    Reply {
        attempt: u64,
        reply: Reply<Response>,
    },
    /// The receiver is down, so its address refuses the request, and the client notices.
    Unreachable,
}

/// A message on its way.
pub struct Flight {
    pub number: u64,
    pub from: usize,
    pub to: usize,
    pub sent: u64,
    pub arrives: u64,
    pub content: Content,
}

/// A member and its disk.
#[derive(Default)]
pub struct Member {
    pub machine: Option<Replica<Table>>,
    pub is_slow: bool,
    pub lies: bool,
    starts: u64,
    log: Vec<(Write, Vec<Entry<Command>>)>,
    snapshot: Option<(Snapshot, Vec<u8>)>,
    jobs: VecDeque<(u64, Job)>,
    waiting: Vec<(Index, Asked)>,
}

/// A link between two members, in both directions.
#[derive(Clone, Copy, Default)]
pub struct Link {
    pub is_cut: bool,
    pub is_slow: bool,
}

pub struct Group {
    pub now: u64,
    pub members: Vec<Member>,
    pub people: Vec<Person>,
    pub links: [[Link; MEMBERS]; MEMBERS],
    pub flights: Vec<Flight>,
    /// The time, the kind, the lane, and two more numbers.
    pub news: Vec<(u64, News, usize, u64, u64)>,
    pub broken: Option<Broken>,
    /// The leader of each term. A map would make the page a kilobyte larger.
    leaders: Vec<(Term, usize)>,
    rng: Rng,
    sent: u64,
}

pub fn name(text: &str) -> Name {
    let Ok(name) = Name::new(text) else { unreachable!("the name is short") };
    name
}

/// What happens next.
enum Next {
    Arrival(usize),
    Written(usize),
    Tick(usize),
    Idea(usize),
}

impl Group {
    pub fn new(seed: u64) -> Self {
        let mut rng = Rng::new(seed);
        let people = (0..PEOPLE.len()).map(|number| Person::new(number, rng.draw())).collect();
        let mut group = Self {
            now: 1_000_000,
            members: (0..MEMBERS).map(|_| Member::default()).collect(),
            people,
            links: Default::default(),
            flights: Vec::new(),
            news: Vec::new(),
            broken: None,
            leaders: Vec::new(),
            rng,
            sent: 0,
        };
        (0..MEMBERS).for_each(|slot| group.start(slot));
        group
    }

    pub fn time(&self) -> Now {
        Now::both(Instant::from_micros(self.now), Wall::from_micros(EPOCH + self.now))
    }

    pub fn tell(&mut self, news: News, lane: usize, one: u64, other: u64) {
        self.news.push((self.now, news, lane, one, other));
    }

    /// Lets time pass. After a broken guarantee nothing happens any more.
    pub fn advance(&mut self, micros: u64) {
        let end = self.now + micros;
        for _ in 0..MOST_EVENTS {
            let Some((at, next)) = self.next().filter(|(at, _)| *at <= end) else { break };
            if self.broken.is_some() {
                return;
            }
            self.now = self.now.max(at);
            match next {
                Next::Arrival(place) => self.arrive(place),
                Next::Written(slot) => self.written(slot),
                Next::Tick(slot) => drop(self.step(slot, Input::Tick, None)),
                Next::Idea(person) => self.with_person(person, Person::tick),
            }
            self.compare_holders();
        }
        self.now = end;
    }

    fn next(&self) -> Option<(u64, Next)> {
        let flights = self.flights.iter().enumerate();
        let arrivals = flights.map(|(place, flight)| (flight.arrives, Next::Arrival(place)));
        let members = || self.members.iter().enumerate();
        let writes =
            members().filter_map(|(slot, it)| Some((it.jobs.front()?.0, Next::Written(slot))));
        let ticks = members().filter_map(|(slot, it)| {
            Some((it.machine.as_ref()?.deadline()?.as_micros(), Next::Tick(slot)))
        });
        let people = self.people.iter().enumerate();
        let ideas = people.map(|(number, it)| (it.deadline(), Next::Idea(number)));
        arrivals.chain(writes).chain(ticks).chain(ideas).min_by_key(|(at, _)| *at)
    }

    /// Sends a message. The lanes of clients follow those of the members.
    pub fn send(&mut self, from: usize, to: usize, content: Content) {
        let is_slow = |lane: usize| self.members.get(lane).is_some_and(|member| member.is_slow);
        let link = self.links.get(from).and_then(|links| links.get(to));
        let slower = is_slow(from) || is_slow(to) || link.is_some_and(|link| link.is_slow);
        let took = 7_000 + self.rng.below(5_000);
        let arrives = self.now + took * if slower { SLOWER } else { 1 };
        self.sent += 1;
        let (number, sent) = (self.sent, self.now);
        self.flights.push(Flight { number, from, to, sent, arrives, content });
    }

    fn arrive(&mut self, place: usize) {
        let Flight { from, to, content, .. } = self.flights.swap_remove(place);
        let is_cut = self.links.get(from).and_then(|links| links.get(to));
        if is_cut.is_some_and(|link| link.is_cut) {
            return;
        }
        match content {
            Content::Raft(packet) => drop(self.step(to, packet.input(), None)),
            Content::Ask { .. } if self.members[to].machine.is_none() => {
                self.send(to, from, Content::Unreachable);
            }
            Content::Ask { attempt, request } => self.ask(to, from, attempt, request),
            Content::Reply { attempt, reply } => {
                self.with_person(to - MEMBERS, |it, now| it.hear(now, from as u8, attempt, reply));
            }
            Content::Unreachable => {
                self.with_person(to - MEMBERS, |it, now| it.unreachable(now, from as u8));
            }
        }
    }

    /// A client's request arrives at a member.
    fn ask(&mut self, slot: usize, lane: usize, attempt: u64, request: Request<Command>) {
        let session = match &request {
            Request::Open { client } => (*client, 0),
            Request::Command { client, sequence, .. } => (*client, *sequence),
        };
        let asked = Asked { person: lane - MEMBERS, attempt, session };
        let input = Input::Submit { requests: std::slice::from_ref(&request) };
        if let Err(refused) = self.step(slot, input, Some(asked)) {
            let reply = match refused {
                Refused::NotLeader { leader } => {
                    Reply::NotLeader { leader: leader.map(Slot::number) }
                }
                Refused::Meaningless => Reply::Rejected,
                _ => Reply::Busy,
            };
            self.send(slot, lane, Content::Reply { attempt, reply });
        }
    }

    fn with_person(&mut self, number: usize, act: impl FnOnce(&mut Person, Now) -> Vec<Doing>) {
        let now = self.time();
        for doing in act(&mut self.people[number], now) {
            let lane = MEMBERS + number;
            match doing {
                Doing::Send { node, attempt, what, work } => {
                    let request = match (what, work) {
                        (What::Command { client, sequence }, Some(command)) => {
                            Request::Command { client, sequence, command }
                        }
                        (What::Open { client } | What::Command { client, .. }, _) => {
                            Request::Open { client }
                        }
                        (What::Query, _) => continue,
                    };
                    self.send(lane, usize::from(node), Content::Ask { attempt, request });
                }
                Doing::Tell(news, scope, token) => {
                    self.tell(news, lane, scope as u64, token.index().number());
                }
            }
        }
    }
}
