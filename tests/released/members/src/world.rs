//! Four members and four clients in simulated time. Each packet and each fsync takes 1 ms. Clients 1 and 2 have the released library.

use crate::{first, second};
use std::collections::BTreeMap;
use std::mem::take;

/// Times are in µs.
pub const SECOND: u64 = 1_000_000;
const STEP: u64 = 1_000;
/// Between two requests of a load.
const PAUSE: u64 = 60 * STEP;

#[derive(Clone, Copy)]
pub struct Modes {
    pub is_hybrid: bool,
    pub merges: bool,
}

impl Modes {
    pub fn strongest(self) -> Class {
        if self.is_hybrid { Class::Critical } else { Class::Normal }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Default)]
pub enum Release {
    #[default]
    First,
    Second,
}

#[derive(Clone, Copy)]
pub enum Class {
    Normal,
    Anyway,
    Critical,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub enum Kind {
    Mark,
    /// It needs no quorum.
    Like,
    /// It is new in the second release.
    Bonus,
    /// From the first one on, the state measures time.
    Grant,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Order {
    pub kind: Kind,
    pub id: u64,
}

#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Ended {
    Done,
    Unmerged,
    Refused(String),
    Unknown,
}

pub enum Happening<'a> {
    Tick,
    Frame(u64, &'a [u8]),
    Request(u64, &'a [u8]),
    Synced,
}

pub enum Effect {
    Send(u64, Vec<u8>),
    Answer(u64, Vec<u8>),
    /// `None` erases the file.
    Write(usize, Option<Vec<u8>>),
    Sync,
    Ended(Ended),
}

pub trait AnyMember {
    fn step(&mut self, micros: u64, what: Happening<'_>) -> Vec<Effect>;
    fn due(&self) -> Option<u64>;
    fn leader(&self) -> Option<u64>;
    /// How often the order with this id has taken effect.
    fn effects_of(&self, id: u64) -> usize;
    /// The timestamps of the grants, in ms.
    fn grants(&self) -> &[u64];
    fn version(&self) -> u32 {
        1
    }
}

pub trait AnyClient {
    fn ask(&mut self, micros: u64, class: Class, order: Order) -> Vec<Effect>;
    /// Takes an answer, or a tick.
    fn hear(&mut self, micros: u64, answer: Option<(u64, &[u8])>) -> Vec<Effect>;
}

enum Way {
    Frame,
    Request,
    Answer,
}

struct Packet {
    way: Way,
    from: u64,
    to: u64,
    bytes: Vec<u8>,
}

/// Whether this frame of a hybrid member holds a `HeldBack`. Its topic follows the frame's head.
fn is_held_back(frame: &[u8]) -> bool {
    frame.get(33..35) == Some(&[0, 6])
}

#[derive(Default)]
struct Host {
    member: Option<Box<dyn AnyMember>>,
    release: Release,
    files: [Vec<u8>; 2],
    unsynced: Vec<(usize, Option<Vec<u8>>)>,
    is_syncing: bool,
}

impl Host {
    fn flush(&mut self) {
        for (file, bytes) in take(&mut self.unsynced) {
            match bytes {
                Some(bytes) => self.files[file].extend(bytes),
                None => self.files[file].clear(),
            }
        }
    }
}

struct User {
    client: Box<dyn AnyClient>,
    order: Option<Order>,
    /// What it asks again and again, and when it does so next.
    load: Option<(Class, Kind)>,
    next_at: u64,
}

pub struct World {
    pub modes: Modes,
    /// Whether no member reaches another one.
    pub is_split: bool,
    /// Whether the network loses what members say about their time in the released library's form.
    pub loses_held_back: bool,
    now: u64,
    hosts: BTreeMap<u64, Host>,
    users: BTreeMap<u64, User>,
    flying: Vec<Packet>,
    outcomes: BTreeMap<u64, Ended>,
    orders: u64,
}

impl World {
    pub fn new(modes: Modes) -> Self {
        let user = |id| {
            let make = if id <= 2 { first::program::client } else { second::program::client };
            (id, User { client: make(modes, id), order: None, load: None, next_at: 0 })
        };
        Self {
            modes,
            is_split: false,
            loses_held_back: false,
            now: 0,
            hosts: (1..=4).map(|node| (node, Host::default())).collect(),
            users: (1..=4).map(user).collect(),
            flying: Vec::new(),
            outcomes: BTreeMap::new(),
            orders: 0,
        }
    }

    fn members(&self) -> impl Iterator<Item = (u64, &dyn AnyMember)> {
        self.hosts.iter().filter_map(|(node, host)| Some((*node, host.member.as_deref()?)))
    }

    pub fn now(&self) -> u64 {
        self.now
    }

    /// The timestamp of the last grant that a member has applied.
    pub fn last_grant(&self) -> u64 {
        self.members().filter_map(|it| it.1.grants().last()).max().unwrap() * 1_000
    }

    pub fn release_of(&self, node: u64) -> Release {
        self.hosts[&node].release
    }

    pub fn leader(&self) -> Option<u64> {
        self.members().find(|(node, it)| it.leader() == Some(*node)).map(|it| it.0)
    }

    pub fn versions(&self) -> Vec<u32> {
        self.members().map(|it| it.1.version()).collect()
    }

    /// Kills the member on this node, and starts it with this release.
    pub fn start(&mut self, node: u64, release: Release) -> Result<(), String> {
        let host = self.hosts.get_mut(&node).unwrap();
        host.flush();
        host.member = None;
        host.is_syncing = false;
        let make = match release {
            Release::First => first::program::member,
            Release::Second => second::program::member,
        };
        host.member = Some(make(self.modes, node, self.now, [&host.files[0], &host.files[1]])?);
        host.release = release;
        Ok(())
    }

    pub fn kill(&mut self, node: u64) {
        self.hosts.get_mut(&node).unwrap().member = None;
    }

    pub fn cut_power(&mut self) {
        for host in self.hosts.values_mut() {
            host.unsynced.clear();
            host.member = None;
        }
    }

    fn step(&mut self, from: u64, what: Happening<'_>) {
        let host = self.hosts.get_mut(&from).unwrap();
        let Some(member) = &mut host.member else { return };
        for effect in member.step(self.now, what) {
            match effect {
                Effect::Send(..) if self.is_split => {}
                Effect::Send(_, bytes) if self.loses_held_back && is_held_back(&bytes) => {}
                Effect::Send(to, bytes) => {
                    self.flying.push(Packet { way: Way::Frame, from, to, bytes });
                }
                Effect::Answer(to, bytes) => {
                    self.flying.push(Packet { way: Way::Answer, from, to, bytes });
                }
                Effect::Write(file, bytes) => host.unsynced.push((file, bytes)),
                Effect::Sync => host.is_syncing = true,
                Effect::Ended(_) => unreachable!(),
            }
        }
    }

    fn follow_client(&mut self, from: u64, effects: Vec<Effect>) {
        let user = self.users.get_mut(&from).unwrap();
        for effect in effects {
            match effect {
                Effect::Send(to, bytes) => {
                    self.flying.push(Packet { way: Way::Request, from, to, bytes });
                }
                Effect::Ended(how) => {
                    user.next_at = self.now + PAUSE;
                    self.outcomes.insert(user.order.take().unwrap().id, how);
                }
                _ => unreachable!(),
            }
        }
    }

    fn hear(&mut self, client: u64, answer: Option<(u64, &[u8])>) {
        let effects = self.users.get_mut(&client).unwrap().client.hear(self.now, answer);
        self.follow_client(client, effects);
    }

    /// Returns the id of the order.
    fn begin(&mut self, client: u64, class: Class, kind: Kind) -> u64 {
        self.orders += 1;
        let order = Order { kind, id: self.orders };
        let user = self.users.get_mut(&client).unwrap();
        user.order = Some(order);
        let effects = user.client.ask(self.now, class, order);
        self.follow_client(client, effects);
        order.id
    }

    fn advance(&mut self) {
        self.now += STEP;
        let arrived = take(&mut self.flying);
        for node in 1..=4 {
            let host = self.hosts.get_mut(&node).unwrap();
            if take(&mut host.is_syncing) {
                host.flush();
                self.step(node, Happening::Synced);
            }
            let due = self.hosts[&node].member.as_ref().and_then(|it| it.due());
            if due.is_some_and(|at| at <= self.now) {
                self.step(node, Happening::Tick);
            }
        }
        for Packet { way, from, to, bytes } in arrived {
            match way {
                Way::Frame => self.step(to, Happening::Frame(from, &bytes)),
                Way::Request => self.step(to, Happening::Request(from, &bytes)),
                Way::Answer => self.hear(to, Some((from, &bytes))),
            }
        }
        for client in 1..=4 {
            let user = &self.users[&client];
            match user.load.filter(|_| user.next_at <= self.now) {
                _ if user.order.is_some() => self.hear(client, None),
                Some((class, kind)) => _ = self.begin(client, class, kind),
                None => {}
            }
        }
    }

    pub fn pass(&mut self, time: u64) {
        (0..time / STEP).for_each(|_| self.advance());
    }

    pub fn ask(&mut self, client: u64, class: Class, kind: Kind) -> Ended {
        let id = self.begin(client, class, kind);
        while !self.outcomes.contains_key(&id) {
            self.advance();
        }
        self.outcomes[&id].clone()
    }

    pub fn load(&mut self, client: u64, class: Class, kind: Kind) {
        self.users.get_mut(&client).unwrap().load = Some((class, kind));
    }

    pub fn end_load(&mut self) {
        self.users.values_mut().for_each(|it| it.load = None);
        while self.users.values().any(|it| it.order.is_some()) {
            self.advance();
        }
    }

    pub fn assert_all_are_done(&self) {
        assert_eq!(self.outcomes.iter().find(|it| *it.1 != Ended::Done), None);
    }

    /// After a pause, each member has each answered order once, and no refused one.
    pub fn assert_nothing_is_lost(&mut self) {
        self.pass(4 * SECOND);
        assert_eq!(self.members().count(), 4);
        assert!(self.outcomes.values().filter(|it| **it == Ended::Done).count() > 200);
        for (id, how) in &self.outcomes {
            let counts = Vec::from_iter(self.members().map(|it| it.1.effects_of(*id)));
            let expected = match how {
                Ended::Done | Ended::Unmerged => 1,
                Ended::Refused(_) => 0,
                Ended::Unknown => counts[0].min(1),
            };
            assert_eq!(counts, [expected; 4], "order {id} has ended as {how:?}");
        }
    }
}
