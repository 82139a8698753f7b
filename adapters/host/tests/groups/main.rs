//! Three nodes with several groups on simulated disks, with time, network and disks under control: nodes are killed and lose
//! power, messages are lost, and every command that a client has sent takes effect exactly once.

#![allow(deprecated, reason = "the types of earlier releases are tested here too")]

mod overload;

use quorate::id::{ClientId, GroupId, NodeId};
use quorate::time::{Instant, Now, Wall};
use quorate::{Position, replica};
use quorate_host::app::{App, Replicated};
use quorate_host::config::cluster::Config;
use quorate_host::disk::folder::{Folder, Identity};
use quorate_host::disk::log::Options;
use quorate_host::group::cluster::Io;
use quorate_host::group::cluster::directory::{self, DIRECTORY};
use quorate_host::group::cluster::driver::{Driver, Event};
use quorate_host::group::cluster::known::{Known, Life};
use quorate_host::group::cluster::state::{OneOf, State};
use quorate_host::group::cluster::wire::read_batch;
use quorate_host::logging::Line;
use quorate_host::start::cluster::{Opened, open_on};
use quorate_host::storage::shared_log::{SharedLog, Task};
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::protocol::{Ask, Reply, ReplyBody, Request};
use quorate_sim::disk::{Rng, SimDisk};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, VecDeque};
use std::path::Path;

/// A number to which clients add.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
struct Sum(u64);

impl App for Sum {
    type Command = u64;
    type Response = u64;
    type Query = ();
    type Answer = u64;

    fn apply(&mut self, _: Position, add: &u64) -> u64 {
        self.0 += add;
        self.0
    }
    fn answer(&self, (): &()) -> u64 {
        self.0
    }
}

type Service = Replicated<Sum>;

const GROUPS: u64 = 6;
/// How many commands each client sends.
const COMMANDS: u64 = 400;
/// The command with which the client of the directory replaces a node.
const REPLACE: u64 = COMMANDS;
/// The runs. Each takes about a second without the optimiser.
const SEEDS: std::ops::Range<u64> = 0..2;
const MILLI: u64 = 1_000;

/// What a driver wants to be done.
#[derive(Default)]
struct Wants {
    frames: Vec<(NodeId, Vec<u8>)>,
    replies: Vec<Vec<u8>>,
    tasks: Vec<Task>,
}

impl Io for Wants {
    fn send(&mut self, to: NodeId, frame: Vec<u8>) {
        self.frames.push((to, frame));
    }
    fn reply(&mut self, _: u64, frame: Vec<u8>) {
        self.replies.push(frame);
    }
    fn disk(&mut self, task: Task) {
        self.tasks.push(task);
    }
    fn replaced(&mut self, _: &[NodeId]) {}
    fn log(&mut self, _: &Line) {}
}

struct Process {
    driver: Driver<Service>,
    log: SharedLog<SimDisk>,
    life: Life,
    tasks: Vec<Task>,
    events: Vec<Event<Service>>,
    /// Holds the folder.
    _folder: Folder<SimDisk>,
}

impl Process {
    fn start(
        config: &Config,
        (folder, log): (SimDisk, SimDisk),
        now: u64,
        segment_bytes: u64,
    ) -> Self {
        let identity = Identity { group: 0, node: config.node.id };
        let folder = Folder::open_on(folder, identity, 7).unwrap();
        let options = Options { segment_bytes, salt: now };
        let opened = open_on(config, (folder, log, options), time(now), Service::default);
        let Opened { driver, log, life, folder, .. } = opened.unwrap();
        Self { driver, log, life, tasks: Vec::new(), events: Vec::new(), _folder: folder }
    }
}

fn time(micros: u64) -> Now {
    Now::both(Instant::from_micros(micros), Wall::from_micros(1_000_000_000 + micros))
}

/// The client of one group.
struct Client {
    group: GroupId,
    /// The number of its present request. Zero opens the session.
    sequence: u64,
    node: usize,
    again: u64,
}

struct Site {
    now: u64,
    rng: Rng,
    disks: [(SimDisk, SimDisk); 3],
    processes: [Option<Process>; 3],
    /// Frames on their way: when and where they arrive, and who sent them.
    network: VecDeque<(u64, usize, NodeId, Life, Vec<u8>)>,
    clients: Vec<Client>,
    /// How many of a hundred frames are lost.
    loss: u64,
    kills: u32,
    /// How many groups were written anew.
    rewrites: usize,
    /// Whether the client of the directory replaces node 2.
    replaces: bool,
}

fn config(node: u64, nodes: usize) -> Config {
    let members: String = (1..=nodes)
        .map(|id| format!("[[member]]\nid = {id}\naddress = \"127.0.0.1:{id}\"\n"))
        .collect();
    let text = format!(
        "[groups]\n[node]\nid = {node}\nlisten = \"127.0.0.1:{node}\"\ndata = \"data\"\n{members}"
    );
    Config::parse("n.toml", &text, Path::new("/")).unwrap().unwrap()
}

impl Site {
    fn new(seed: u64) -> Self {
        let client =
            |group| Client { group: GroupId::new(group), sequence: 0, node: 0, again: 500 * MILLI };
        let mut site = Self {
            now: 1,
            rng: Rng::new(seed),
            disks: Default::default(),
            processes: [None, None, None],
            network: VecDeque::new(),
            clients: (0..=GROUPS).map(client).collect(),
            loss: 3,
            kills: 0,
            rewrites: 0,
            replaces: false,
        };
        (0..3).for_each(|at| site.start(at));
        site
    }

    fn start(&mut self, at: usize) {
        let (config, disks) = (config(at as u64 + 1, 3), self.disks[at].clone());
        // Small segments, so that the log is written anew again and again.
        self.processes[at] = Some(Process::start(&config, disks, self.now, 16 << 10));
    }

    /// Starts a node that was replaced, with empty disks.
    fn start_anew(&mut self, at: usize) {
        self.disks[at] = Default::default();
        self.start(at);
        // The other nodes tell it that it was replaced, and it starts again.
        let mut known = Known::default();
        known.replaced = vec![NodeId::new(at as u64 + 1)];
        let mut process = self.processes[at].take().unwrap();
        process.log.perform([Task::Known(known.encode())].into_iter()).unwrap();
        drop(process);
        self.start(at);
    }

    fn kill(&mut self, at: usize) {
        let Some(mut process) = self.processes[at].take() else { return };
        self.kills += 1;
        let (folder, log) = &self.disks[at];
        if self.rng.below(2) == 0 {
            // The power fails while the disk works.
            log.lose_power_at(self.rng.below(4));
            let _ = process.log.perform(process.tasks.into_iter());
            drop(process.log);
            log.crash(&mut self.rng);
            folder.crash(&mut self.rng);
        }
        self.network.retain(|it| it.2 != NodeId::new(at as u64 + 1));
    }

    /// A millisecond passes.
    fn step(&mut self) {
        self.now += MILLI;
        while self.network.front().is_some_and(|it| it.0 <= self.now)
            && let Some((_, to, from, life, frame)) = self.network.pop_front()
        {
            if let Some(process) = &mut self.processes[to] {
                let batch = read_batch::<Service>(&mut &frame[..], &mut Vec::new()).unwrap();
                process.events.push(Event::Node(from, life, batch));
            }
        }
        self.ask();
        for at in 0..3 {
            self.turn(at);
        }
    }

    fn turn(&mut self, at: usize) {
        let now = time(self.now);
        let Some(process) = &mut self.processes[at] else { return };
        // The disk is sometimes slow.
        if !process.tasks.is_empty() && self.rng.below(4) > 0 {
            let done = process.log.perform(std::mem::take(&mut process.tasks).into_iter()).unwrap();
            process.events.push(Event::Disk(done, process.log.last()));
            let stale = process.log.stale().unwrap();
            process.events.extend((!stale.is_empty()).then_some(Event::Stale(stale)));
        }
        let is_due = process.driver.deadline().is_some_and(|at| at <= now.mono);
        if process.events.is_empty() && !is_due {
            return;
        }
        let mut wants = Wants::default();
        process.driver.turn(now, std::mem::take(&mut process.events).into_iter(), &mut wants);
        let is_rewrite = |task: &&Task| matches!(task, Task::Rewrite(..));
        self.rewrites += wants.tasks.iter().filter(is_rewrite).count();
        process.tasks.extend(wants.tasks);
        let (me, life) = (process.driver.me(), process.life);
        for (to, frame) in wants.frames {
            if self.rng.below(100) >= self.loss {
                let arrives = self.now + MILLI;
                self.network.push_back((arrives, to.number() as usize - 1, me, life, frame));
            }
        }
        wants.replies.iter().for_each(|frame| self.hear(frame));
    }

    /// The clients send the requests that are due.
    fn ask(&mut self) {
        for client in &mut self.clients {
            if client.again > self.now || client.sequence > COMMANDS {
                continue;
            }
            client.again = self.now + 300 * MILLI;
            let id = ClientId::new(client.group.number() + 1);
            let (first, last) = (GroupId::new(1), GroupId::new(GROUPS));
            let submitted = match (client.sequence, client.group) {
                (0, _) => replica::Request::Open { client: id },
                (sequence, DIRECTORY) => {
                    let command = match sequence {
                        REPLACE if self.replaces => directory::Command::Replace(NodeId::new(2)),
                        _ => directory::Command::Create { first, last },
                    };
                    let command = OneOf::Directory(command);
                    replica::Request::Command { client: id, sequence, command }
                }
                (sequence, _) => {
                    replica::Request::Command { client: id, sequence, command: OneOf::Service(1) }
                }
            };
            let request = Request { number: client.sequence, ask: Ask::Submit(submitted) };
            client.node = (client.node + 1) % 3;
            if let Some(process) = &mut self.processes[client.node] {
                process.events.push(Event::Request(1, client.group, request));
            }
        }
    }

    fn hear(&mut self, frame: &[u8]) {
        let group = u64::from_le_bytes(frame[8..16].try_into().unwrap());
        let (group, client) = (GroupId::new(group), &mut self.clients[group as usize]);
        let is_done = |is_answer: bool, number| is_answer && number == client.sequence;
        let (is_done, leader) = if group == DIRECTORY {
            let reply: Reply<directory::Response, directory::Answer> =
                frame::value_of(frame, Kind::Reply, group).unwrap();
            let is_answer = matches!(reply.body, ReplyBody::Opened | ReplyBody::Done(_));
            (is_done(is_answer, reply.number), leader_in(&reply.body))
        } else {
            let reply: Reply<u64, u64> = frame::value_of(frame, Kind::Reply, group).unwrap();
            // The sum is the number of the command, so none was lost and none took effect twice.
            if let ReplyBody::Done(sum) = reply.body {
                assert_eq!(sum, reply.number, "group {group}");
            }
            let is_answer = matches!(reply.body, ReplyBody::Opened | ReplyBody::Done(_));
            (is_done(is_answer, reply.number), leader_in(&reply.body))
        };
        if is_done {
            client.sequence += 1;
            client.node = (client.node + 2) % 3; // The same node again.
            client.again = self.now + MILLI;
        } else if let Some(leader) = leader {
            client.node = (leader + 2) % 3;
            client.again = client.again.min(self.now + 5 * MILLI);
        }
    }

    fn run(&mut self, millis: u64) {
        (0..millis).for_each(|_| self.step());
    }

    /// All nodes reach the same state, and then they are silent.
    fn check(&mut self, seed: u64) {
        self.loss = 0;
        self.run(5_000);
        let expected: BTreeMap<_, _> =
            (1..=GROUPS).map(|group| (GroupId::new(group), COMMANDS)).collect();
        for at in 0..3 {
            assert_eq!(self.sums(at), expected, "seed {seed}: node {}", at + 1);
        }
        // A node that has restarted gets its share of the leaders later, which wakes those groups for a moment.
        let (limit, mut awake_at) = (self.now + 20_000 * MILLI, self.now);
        while self.now < awake_at + 2_000 * MILLI {
            self.run(10);
            awake_at = if self.is_quiesced() { awake_at } else { self.now };
            assert!(self.now < limit, "seed {seed}: idle groups do not stay silent");
        }
    }

    fn is_quiesced(&self) -> bool {
        self.processes.iter().flatten().all(|process| {
            let node = process.driver.node();
            node.groups().all(|group| node.group(group).unwrap().raft().is_quiesced())
        })
    }

    /// The sums of all groups on a node.
    fn sums(&self, at: usize) -> BTreeMap<GroupId, u64> {
        let node = self.processes[at].as_ref().unwrap().driver.node();
        let sum = |group| match node.group(group)?.state() {
            State::Service(Replicated(Sum(sum))) => Some((group, *sum)),
            State::Directory(_) => None,
        };
        node.groups().filter_map(sum).collect()
    }
}

fn leader_in<R, A>(body: &ReplyBody<R, A>) -> Option<usize> {
    match body {
        ReplyBody::NotLeader { leader: Some((node, _)) } => Some(node.number() as usize - 1),
        _ => None,
    }
}

#[test]
fn commands_take_effect_exactly_once_although_nodes_are_killed_and_lose_power() {
    let (mut kills, mut rewrites) = (0, 0);
    for seed in SEEDS {
        let mut site = Site::new(seed);
        while site.clients.iter().any(|client| client.sequence <= COMMANDS) {
            let at = site.rng.below(3) as usize;
            site.kill(at);
            let pause = site.rng.below(900);
            site.run(pause);
            site.start(at);
            let pause = 300 + site.rng.below(900);
            site.run(pause);
            assert!(site.now < 600_000 * MILLI, "seed {seed}: the clients get no answers");
        }
        site.check(seed);
        (kills, rewrites) = (kills + site.kills, rewrites + site.rewrites);
    }
    assert!(kills > 3 && rewrites > 3, "{kills} kills, {rewrites} groups written anew");
}

#[test]
fn a_replaced_node_gets_everything_and_votes() {
    let mut site = Site::new(1);
    site.replaces = true;
    site.run(1_000);
    // All groups are quiesced, and the node leads some of them.
    site.clients.iter_mut().for_each(|client| client.again = u64::MAX);
    site.run(1_000);
    site.kill(1);
    let killed = site.now;
    // It asks the first node, which leads the directory.
    site.clients[0] = Client { sequence: REPLACE, node: 2, again: killed, ..site.clients[0] };
    site.run(100);
    assert_eq!(
        site.clients[0].sequence, REPLACE,
        "the others do not know yet that the node is gone"
    );
    while site.clients[0].sequence == REPLACE {
        site.run(1);
        assert!(site.now < killed + 10_000 * MILLI, "the node is not replaced");
    }
    site.start_anew(1);
    site.run(5_000);
    let now = site.now;
    site.clients[1..].iter_mut().for_each(|client| client.again = now);
    // The others depend on it from now on.
    site.kill(2);
    while site.clients.iter().any(|client| client.sequence <= COMMANDS) {
        site.run(100);
        assert!(site.now < 600_000 * MILLI, "the clients get no answers");
    }
    site.start(2);
    site.check(1);
}
