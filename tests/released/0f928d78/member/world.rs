//! The host of all members and clients of a group, in simulated time.

use crate::disk::{Disk, Memory};
use crate::keys::Key;
use crate::modes::{AnyMember, Mode, Outputs};
use crate::shop::{ANN, Command, Response, Shop};
use quorate::Machine;
use quorate::group::OPERATOR;
use quorate::id::NodeId;
use quorate::member::client::{self, Outcome, Request};
use quorate::member::{Client, Config, Input, Output, Status};
use quorate::time::{Instant, Now, Span, Wall};
use std::collections::BTreeMap;
use std::mem::take;

pub const ANNS_KEY: Key = Key(101);
pub const OPERATORS_KEY: Key = Key(100);

/// The milliseconds of a step of time, and of a frame's way.
const STEP: u64 = 5;
/// The simulated milliseconds after which a test gives up.
pub const PATIENCE: u64 = 120_000;

/// What a host does to its member, apart from ticks and syncs.
#[derive(Clone, Debug)]
pub enum Stimulus {
    Start { random: u64 },
    Stop,
    Frame { from: u64, bytes: Vec<u8> },
    Request(Vec<u8>),
    Read,
    Remove(u64),
}

#[derive(Clone, Debug)]
pub enum Happening {
    Given(Stimulus),
    Sent {
        to: u64,
        bytes: Vec<u8>,
    },
    Answered(Vec<u8>),
    Readable,
    /// A test has noted what the member knows.
    Noted(String),
}

pub struct Logged {
    pub millis: u64,
    pub node: u64,
    pub what: Happening,
}

pub struct Flight {
    pub from: u64,
    pub to: u64,
    pub bytes: Vec<u8>,
}

pub struct Host {
    pub member: Option<AnyMember>,
    pub disk: Box<dyn Disk>,
    /// Frames reach only the hosts on the same side.
    pub side: u8,
    /// Whether the member never hears that a sync has ended.
    pub is_stuck: bool,
}

pub struct World {
    pub mode: Mode,
    pub config: Config,
    pub millis: u64,
    /// The wall clock at millisecond zero.
    pub wall: u64,
    pub hosts: BTreeMap<u64, Host>,
    pub log: Vec<Logged>,
    /// Takes each frame that is sent, and returns those that arrive.
    pub wire: Box<dyn FnMut(Flight) -> Vec<Flight>>,
    flights: Vec<Flight>,
    random: u64,
    ann: Option<Client<Shop, Key>>,
    unsigned: Option<Client<Shop>>,
}

impl World {
    /// A world at this millisecond, in which no member runs.
    pub fn new(mode: Mode, config: Config, millis: u64) -> Self {
        Self {
            mode,
            config,
            millis,
            wall: 1_790_000_000_000,
            hosts: BTreeMap::new(),
            log: Vec::new(),
            wire: Box::new(|it| vec![it]),
            flights: Vec::new(),
            random: millis,
            ann: None,
            unsigned: None,
        }
    }

    pub fn now(&self) -> Now {
        let wall = Wall::from_micros((self.wall + self.millis) * 1_000);
        Now::both(Instant::from_micros(self.millis * 1_000), wall)
    }

    /// The host of a node. A new one has empty files.
    pub fn host(&mut self, node: u64) -> &mut Host {
        self.hosts.entry(node).or_insert_with(|| Host {
            member: None,
            disk: Memory::with(Default::default()),
            side: 0,
            is_stuck: false,
        })
    }

    pub fn member(&self, node: u64) -> &AnyMember {
        self.hosts[&node].member.as_ref().unwrap()
    }

    /// Later clients and starts ask these nodes.
    pub fn set_contacts(&mut self, nodes: &[u64]) {
        self.config = self.config_with(nodes);
        self.ann = None;
        self.unsigned = None;
    }

    fn config_with(&self, contacts: &[u64]) -> Config {
        self.config.clone().with_contacts(contacts.iter().map(|it| self.mode.node(*it)))
    }

    fn draw(&mut self) -> u64 {
        self.random += 1;
        self.random
    }

    /// Starts the members, or starts them again.
    pub fn start(&mut self, nodes: &[u64]) {
        for &node in nodes {
            let random = self.draw();
            self.give(node, Stimulus::Start { random });
        }
    }

    pub fn give(&mut self, node: u64, stimulus: Stimulus) {
        if self.host(node).member.is_none() && !matches!(stimulus, Stimulus::Start { .. }) {
            return;
        }
        self.note(node, Happening::Given(stimulus.clone()));
        match stimulus {
            Stimulus::Start { random } => {
                let [first, second] = self.host(node).disk.open();
                let files = [&first[..], &second[..]];
                let member = self.mode.recover(self.now(), &self.config, node, random, files);
                let member = member.unwrap_or_else(|it| panic!("node {node} cannot start: {it}"));
                self.host(node).member = Some(member);
                self.step(node, Input::Tick);
            }
            Stimulus::Stop => self.host(node).member = None,
            Stimulus::Frame { from, ref bytes } => {
                self.step(node, Input::Frame { from: NodeId::new(from), bytes });
            }
            Stimulus::Request(ref bytes) => self.step(node, Input::Request { from: 0, bytes }),
            Stimulus::Read => self.step(node, Input::Read(0)),
            Stimulus::Remove(other) => self.step(node, Input::Remove(NodeId::new(other))),
        }
    }

    pub fn note(&mut self, node: u64, what: Happening) {
        self.log.push(Logged { millis: self.millis, node, what });
    }

    /// Gives a member an input, and then the end of each sync.
    pub fn step(&mut self, node: u64, input: Input<'_>) {
        let now = self.now();
        for output in self.host(node).member.as_mut().unwrap().step(now, input) {
            match output {
                Output::Send { to, bytes } => {
                    let to = to.number();
                    self.note(node, Happening::Sent { to, bytes: bytes.to_vec() });
                    let arriving = (self.wire)(Flight { from: node, to, bytes: bytes.to_vec() });
                    self.flights.extend(arriving);
                }
                Output::Answer { bytes, .. } => {
                    self.note(node, Happening::Answered(bytes.to_vec()))
                }
                Output::Readable(_) => self.note(node, Happening::Readable),
                Output::Foreign(other) => {
                    panic!("node {node} takes node {other} for a foreign one")
                }
                other => self.host(node).disk.perform(&other),
            }
        }
        if !self.host(node).is_stuck
            && let Some(synced) = self.host(node).disk.done()
        {
            self.step(node, synced);
        }
    }

    /// Lets one step of time pass.
    pub fn pass(&mut self) {
        self.millis += STEP;
        for Flight { from, to, bytes } in take(&mut self.flights) {
            if self.hosts.get(&to).is_some_and(|it| it.side == self.hosts[&from].side) {
                self.give(to, Stimulus::Frame { from, bytes });
            }
        }
        let now = self.now().mono;
        let is_due = |it: &AnyMember| it.deadline().is_some_and(|at| at <= now);
        let due = self.hosts.iter().filter(|it| it.1.member.as_ref().is_some_and(is_due));
        for node in Vec::from_iter(due.map(|it| *it.0)) {
            self.step(node, Input::Tick);
        }
    }

    pub fn run(&mut self, millis: u64) {
        (0..millis / STEP).for_each(|_| self.pass());
    }

    #[track_caller]
    pub fn run_until(&mut self, what: &str, is_done: impl Fn(&Self) -> bool) {
        let end = self.millis + PATIENCE;
        while !is_done(self) {
            assert!(self.millis < end, "{:?} waits in vain for {what}\n{}", self.mode, self.show());
            self.pass();
        }
    }

    /// Whether a member has said that a read may be served.
    pub fn has_read(&self) -> bool {
        self.log.iter().any(|it| matches!(it.what, Happening::Readable))
    }

    fn show(&self) -> String {
        let members = self.hosts.iter().filter(|it| it.1.member.is_some()).map(|it| *it.0);
        let line = |it| format!("{it}: {:?}, {}\n", self.member(it).status(), self.describe(it));
        members.map(line).collect()
    }

    /// The voters and the state of a member.
    pub fn describe(&self, node: u64) -> String {
        let member = self.member(node);
        format!("voters {:?}, {}", member.voters(), member.state().describe())
    }

    /// Runs until these are the voters, and all of them run, know a leader and have the same state.
    #[track_caller]
    pub fn settle(&mut self, voters: &[u64]) {
        self.run_until("the same state everywhere", |world| {
            voters.iter().all(|&node| {
                let it = world.member(node);
                it.status() == Status::Running
                    && it.leader().is_some()
                    && it.unmerged_visits().is_none()
                    && it.voters() == voters
                    && world.describe(node) == world.describe(voters[0])
            })
        });
    }

    /// The response to a normal command.
    #[track_caller]
    pub fn normal(&mut self, command: Command) -> Response {
        let mut client = self.unsigned.take().unwrap_or_else(|| self.client(self.config.clone()));
        let outcome = self.ask(&mut client, &Request::Normal(command));
        self.unsigned = Some(client);
        let Outcome::Done(response) = outcome else { panic!("{outcome:?}\n{}", self.show()) };
        response
    }

    /// The response to a command that is critical if the group is a hybrid one.
    #[track_caller]
    pub fn strongest(&mut self, command: Command) -> Response {
        if !self.mode.is_hybrid() {
            return self.normal(command);
        }
        let known = self.ann.take();
        let mut ann = known
            .unwrap_or_else(|| self.client(self.config.clone()).with_keys(ANN, ANNS_KEY).unwrap());
        let outcome = self.ask(&mut ann, &Request::Critical(command));
        self.ann = Some(ann);
        let Outcome::Done(response) = outcome else { panic!("{outcome:?}\n{}", self.show()) };
        response
    }

    /// Lets a member without a quorum count a visit.
    #[track_caller]
    pub fn visit_unmerged(&mut self, node: u64, door: u8) {
        self.run_until("the degraded mode", |it| it.member(node).is_degraded());
        let mut client = self.client(self.config_with(&[node]));
        let outcome = self.ask(&mut client, &Request::Anyway(Command::Visit(door)));
        assert!(matches!(outcome, Outcome::Unmerged(_)), "{outcome:?}");
    }

    /// Lets the operator change a hybrid group.
    #[track_caller]
    pub fn operate(&mut self, request: Request<Command>) {
        let client = self.client(self.config.clone());
        let mut operator = client.with_keys(OPERATOR, OPERATORS_KEY).unwrap();
        assert_eq!(self.ask(&mut operator, &request), Outcome::Changed);
    }

    fn client(&mut self, config: Config) -> Client<Shop> {
        Client::new(&config, self.draw()).unwrap().with_timeout(Span::millis(PATIENCE))
    }

    fn ask<K: quorate::member::Keys>(
        &mut self,
        client: &mut Client<Shop, K>,
        request: &Request<Command>,
    ) -> Outcome<Response> {
        let mut outputs = Outputs(Vec::new());
        let mut read = self.log.len();
        client.step(self.now(), client::Input::Ask(request), &mut outputs).unwrap();
        loop {
            for output in take(&mut outputs.0) {
                match output {
                    client::Output::Send { to, bytes } => {
                        self.give(to.number(), Stimulus::Request(bytes.to_vec()));
                    }
                    client::Output::Done(outcome) => return outcome,
                    _ => {}
                }
            }
            self.pass();
            for Logged { node, what, .. } in &self.log[read..] {
                if let Happening::Answered(bytes) = what {
                    let answer = client::Input::Answer { from: NodeId::new(*node), bytes };
                    client.step(self.now(), answer, &mut outputs).unwrap();
                }
            }
            read = self.log.len();
            client.step(self.now(), client::Input::Tick, &mut outputs).unwrap();
        }
    }
}
