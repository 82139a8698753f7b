//! Three nodes are killed and lose power, messages are lost, and every command that a client has sent takes effect exactly once.

use super::{MILLI, Service, Sum, started};
use quorate::id::{ClientId, GroupId, NodeId};
use quorate::replica;
use quorate_host::app::Replicated;
use quorate_host::group::cluster::directory::{self, DIRECTORY};
use quorate_host::group::cluster::driver::Event;
use quorate_host::group::cluster::known::Known;
use quorate_host::group::cluster::state::{OneOf, State};
use quorate_host::storage::shared_log::Task;
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::protocol::{Ask, Reply, ReplyBody, Request};
use quorate_kit::drivers::{Batch, Cluster, at};
use quorate_sim::disk::Rng;
use std::collections::BTreeMap;

const GROUPS: u64 = 6;
/// How many commands each client sends.
const COMMANDS: u64 = 400;
/// The command with which the client of the directory replaces a node.
const REPLACE: u64 = COMMANDS;
/// The runs. Each takes about a second without the optimiser.
const SEEDS: std::ops::Range<u64> = 0..2;

/// The client of one group.
struct Client {
    group: GroupId,
    /// The number of its present request. Zero opens the session.
    sequence: u64,
    /// The node that it has asked last.
    node: usize,
    /// When it asks the next node.
    again: u64,
    /// Whether its command with the number [`REPLACE`] replaces node 2.
    replaces: bool,
}

impl Client {
    fn has_ended(&self) -> bool {
        self.sequence > COMMANDS
    }

    /// Sends its request, if that is due.
    fn ask(&mut self, cluster: &mut Cluster<Service>) {
        if self.again > cluster.micros || self.has_ended() {
            return;
        }
        self.again = cluster.micros + 300 * MILLI;
        let client = ClientId::new(self.group.number() + 1);
        let submitted = match self.sequence {
            0 => replica::Request::Open { client },
            sequence => replica::Request::Command { client, sequence, command: self.command() },
        };
        let request = Request { number: self.sequence, ask: Ask::Submit(submitted) };
        self.node = (self.node + 1) % 3;
        cluster.deliver(self.node, Event::Request(1, self.group, request));
    }

    fn command(&self) -> OneOf<directory::Command, u64> {
        if self.group != DIRECTORY {
            OneOf::Service(1)
        } else if self.replaces && self.sequence == REPLACE {
            OneOf::Directory(directory::Command::Replace(NodeId::new(2)))
        } else {
            let last = GroupId::new(GROUPS);
            OneOf::Directory(directory::Command::Create { first: GroupId::new(1), last })
        }
    }

    fn hear(&mut self, now: u64, frame: &[u8]) {
        if self.group == DIRECTORY {
            let reply: Reply<directory::Response, directory::Answer> =
                frame::value_of(frame, Kind::Reply, self.group).unwrap();
            self.follow(now, &reply);
        } else {
            let reply: Reply<u64, u64> = frame::value_of(frame, Kind::Reply, self.group).unwrap();
            // The sum is the number of the command, so none was lost and none took effect twice.
            if let ReplyBody::Done(sum) = reply.body {
                assert_eq!(sum, reply.number, "group {}", self.group);
            }
            self.follow(now, &reply);
        }
    }

    fn follow<R, A>(&mut self, now: u64, reply: &Reply<R, A>) {
        match &reply.body {
            ReplyBody::Opened | ReplyBody::Done(_) if reply.number == self.sequence => {
                self.sequence += 1;
                self.node = (self.node + 2) % 3; // The same node again.
                self.again = now + MILLI;
            }
            ReplyBody::NotLeader { leader: Some((leader, _)) } => {
                self.node = (leader.number() as usize + 1) % 3;
                self.again = self.again.min(now + 5 * MILLI);
            }
            _ => {}
        }
    }
}

/// The clients and the faults of one seed. A batch of messages takes a millisecond.
struct Run {
    cluster: Cluster<Service>,
    rng: Rng,
    on_their_way: Vec<Batch<Service>>,
    clients: Vec<Client>,
    /// How many of a hundred batches are lost.
    loss: u64,
}

impl Run {
    fn new(seed: u64) -> Self {
        let client = |group| Client {
            group: GroupId::new(group),
            sequence: 0,
            node: 0,
            again: 500 * MILLI,
            replaces: false,
        };
        Self {
            // Small segments, so that the log is written anew again and again.
            cluster: started(3, 16 << 10),
            rng: Rng::new(seed),
            on_their_way: Vec::new(),
            clients: (0..=GROUPS).map(client).collect(),
            loss: 3,
        }
    }

    /// In half of the cases the power fails too.
    fn kill(&mut self, node: usize) {
        if self.rng.below(2) == 0 {
            self.cluster.lose_power(node, &mut self.rng);
        } else {
            self.cluster.kill(node);
        }
        self.on_their_way.retain(|it| it.from != node);
    }

    fn pass(&mut self, millis: u64) {
        for _ in 0..millis {
            self.cluster.micros += MILLI;
            self.on_their_way.drain(..).for_each(|it| self.cluster.deliver(it.to, it.event));
            self.clients.iter_mut().for_each(|it| it.ask(&mut self.cluster));
            (0..3).for_each(|node| self.turn(node));
        }
    }

    fn turn(&mut self, node: usize) {
        let now = self.cluster.micros;
        let Some(process) = &mut self.cluster.processes[node] else { return };
        // The disk is sometimes slow.
        if !process.tasks.is_empty() && self.rng.below(4) > 0 {
            process.write();
        }
        let is_due = process.driver.deadline().is_some_and(|it| it <= at(now).mono);
        if process.events.is_empty() && !is_due {
            return;
        }
        let turn = self.cluster.turn(node);
        let arriving = turn.batches.into_iter().filter(|_| self.rng.below(100) >= self.loss);
        self.on_their_way.extend(arriving);
        for (group, frame) in turn.replies {
            self.clients[group.number() as usize].hear(now, &frame);
        }
    }

    /// All nodes reach the same state, and then they are silent.
    fn check(&mut self, seed: u64) {
        self.loss = 0;
        self.pass(5_000);
        let expected: BTreeMap<_, _> =
            (1..=GROUPS).map(|group| (GroupId::new(group), COMMANDS)).collect();
        for node in 0..3 {
            assert_eq!(sums(&mut self.cluster, node), expected, "seed {seed}: node {}", node + 1);
        }
        // A node that has restarted gets its share of the leaders later, which wakes those groups for a moment.
        let mut awake_at = self.cluster.micros;
        let limit = awake_at + 20_000 * MILLI;
        while self.cluster.micros < awake_at + 2_000 * MILLI {
            self.pass(10);
            if !is_quiesced(&self.cluster) {
                awake_at = self.cluster.micros;
            }
            assert!(self.cluster.micros < limit, "seed {seed}: idle groups do not stay silent");
        }
    }
}

/// Starts a node that was replaced, with empty disks.
fn start_anew(cluster: &mut Cluster<Service>, node: usize) {
    cluster.erase(node);
    cluster.start(node);
    // The other nodes tell it that it was replaced, and it starts again.
    let mut known = Known::default();
    known.replaced = vec![NodeId::new(node as u64 + 1)];
    cluster.process(node).tasks.push(Task::Known(known.encode()));
    cluster.process(node).write();
    cluster.kill(node);
    cluster.start(node);
}

fn is_quiesced(cluster: &Cluster<Service>) -> bool {
    cluster.processes.iter().flatten().all(|process| {
        let node = process.driver.node();
        node.groups().all(|group| node.group(group).unwrap().raft().is_quiesced())
    })
}

/// The sums of all groups on a node.
fn sums(cluster: &mut Cluster<Service>, node: usize) -> BTreeMap<GroupId, u64> {
    let node = cluster.process(node).driver.node();
    let sum = |group| match node.group(group)?.state() {
        State::Service(Replicated(Sum(sum))) => Some((group, *sum)),
        State::Directory(_) => None,
    };
    node.groups().filter_map(sum).collect()
}

#[test]
fn commands_take_effect_exactly_once_although_nodes_are_killed_and_lose_power() {
    let mut kills = 0;
    let mut rewrites = 0;
    for seed in SEEDS {
        let mut run = Run::new(seed);
        while !run.clients.iter().all(Client::has_ended) {
            let node = run.rng.below(3) as usize;
            run.kill(node);
            kills += 1;
            let pause = run.rng.below(900);
            run.pass(pause);
            run.cluster.start(node);
            let pause = 300 + run.rng.below(900);
            run.pass(pause);
            assert!(
                run.cluster.micros < 600_000 * MILLI,
                "seed {seed}: the clients get no answers"
            );
        }
        run.check(seed);
        rewrites += run.cluster.rewrites;
    }
    assert!(kills > 3 && rewrites > 3, "{kills} kills, {rewrites} groups written anew");
}

#[test]
fn a_replaced_node_gets_everything_and_votes() {
    let mut run = Run::new(1);
    run.clients[0].replaces = true;
    run.pass(1_000);
    // All groups are quiesced, and the node leads some of them.
    run.clients.iter_mut().for_each(|client| client.again = u64::MAX);
    run.pass(1_000);
    run.kill(1);
    let killed = run.cluster.micros;
    // It asks the first node, which leads the directory.
    run.clients[0] = Client { sequence: REPLACE, node: 2, again: killed, ..run.clients[0] };
    run.pass(100);
    assert_eq!(
        run.clients[0].sequence, REPLACE,
        "the others do not know yet that the node is gone"
    );
    while run.clients[0].sequence == REPLACE {
        run.pass(1);
        assert!(run.cluster.micros < killed + 10_000 * MILLI, "the node is not replaced");
    }
    start_anew(&mut run.cluster, 1);
    run.pass(5_000);
    let now = run.cluster.micros;
    run.clients[1..].iter_mut().for_each(|client| client.again = now);
    // The others depend on it from now on.
    run.kill(2);
    while !run.clients.iter().all(Client::has_ended) {
        run.pass(100);
        assert!(run.cluster.micros < 600_000 * MILLI, "the clients get no answers");
    }
    run.cluster.start(2);
    run.check(1);
}
