//! Nodes on which each message takes time, and clients that keep their groups busy.

use super::plan;
use quorate::client::{self, Client, Input, Outcome, Output, What};
use quorate::id::ClientId;
use quorate::raft::Raft;
use quorate::time::Span;
use quorate::{Machine as _, data, replica};
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::protocol::{Ask, Reply, ReplyBody, Request};
use quorate_kit::simulated::hybrid_cluster::{Command, Response, baton, group};
use quorate_kit::simulated::{End, World};
use std::cell::Cell;
use std::rc::Rc;

const NODES: u8 = 5;
/// The work of a client's request, of a message of Raft, and of a signed message. A message counts at each end.
const REQUEST: u64 = 1;
const MESSAGE: u64 = 2;
const SIGNED: u64 = 8;

/// The work in a frame between two nodes.
fn work_in(frame: &[u8]) -> u64 {
    let (mut body, mut work) = (&frame[frame::HEAD..], 0);
    while let Ok(((.., length), rest)) = postcard::take_from_bytes::<(u64, u8, u64, usize)>(body)
        && let Some((item, rest)) = rest.split_at_checked(length)
    {
        work += if item.first() == Some(&0) { SIGNED } else { MESSAGE };
        body = rest;
    }
    work
}

/// How many commands have ended.
#[derive(Clone, Copy, Default, Debug)]
pub(super) struct Ended {
    pub(super) done: u64,
    pub(super) failed: u64,
}

pub(super) struct SlowCluster {
    pub(super) world: World,
    groups: u64,
    /// The microseconds that a message of Raft takes at each end, for each node.
    pub(super) costs: [u64; NODES as usize],
    /// The nodes from 1 to this one run.
    pub(super) running: u8,
    /// The work that each node has got since its turn began, and the microsecond at which that turn ends.
    work: Rc<[Cell<u64>; NODES as usize]>,
    busy_until: [u64; NODES as usize],
    connections: Vec<End>,
    /// The first one sends to group 1, and so on, in rounds.
    clients: Vec<Client<(), i64>>,
    ended: Ended,
    /// The group and the counter in the answer to each command that is done.
    pub(super) counters: Vec<(u64, i64)>,
}

impl SlowCluster {
    /// The groups are idle.
    pub(super) fn new(groups: u64, cost: u64) -> Self {
        Self::on(World::new(plan(NODES, NODES)), groups, cost)
    }

    /// The same with the settings and the rewrites of a world in which no node runs yet.
    pub(super) fn on(mut world: World, groups: u64, cost: u64) -> Self {
        let work = Rc::<[Cell<u64>; _]>::default();
        let (counts, rewrite) = (Rc::clone(&work), world.rewrites.take());
        world.rewrites = Some(Rc::new(move |from, to, frame| {
            let more = work_in(&frame);
            [from, to].iter().for_each(|id| counts[usize::from(id - 1)].update(|it| it + more));
            rewrite.iter().fold(frame, |frame, it| it(from, to, frame))
        }));
        world.start_founders();
        world
            .operate(1, |it| it.create(group(1), group(groups)).and_then(|_| it.await_all()))
            .unwrap();
        world.pass(3_000);
        work.iter().for_each(|it| it.set(0));
        Self {
            connections: (1..=NODES).map(|id| world.client(id)).collect(),
            world,
            groups,
            costs: [cost; _],
            running: NODES,
            work,
            busy_until: [0; _],
            clients: Vec::new(),
            ended: Ended::default(),
            counters: Vec::new(),
        }
    }

    /// Connects the clients to a node that has restarted.
    pub(super) fn reconnect(&mut self, id: u8) {
        self.connections[usize::from(id - 1)] = self.world.client(id);
    }

    /// In how many groups a running member is so.
    pub(super) fn count(&self, is: impl Fn(&Raft) -> bool) -> u64 {
        let member = |id: u8, number| self.world[id].server.raft_in(group(number));
        let has = |it: &u64| (1..=self.running).filter_map(|id| member(id, *it)).any(&is);
        (1..=self.groups).filter(has).count() as u64
    }

    /// Lets time pass, in which so many clients send one command after another.
    pub(super) fn run(&mut self, clients: u64, millis: u64) -> Ended {
        for seed in self.clients.len() as u64..clients {
            let (attempt, give_up, backoff) = (Span::secs(1), Span::secs(10), Span::millis(20));
            let client = ClientId::new(seed);
            let config = client::Config { client, nodes: NODES, seed, attempt, give_up, backoff };
            self.clients.push(Client::new(config).unwrap());
        }
        for _ in 0..millis {
            self.world.jump(1);
            let now = self.world.now().mono;
            for nth in 0..self.clients.len() {
                match self.clients[nth].deadline() {
                    Some(at) if at <= now => self.step(nth, Input::Tick),
                    None if nth < clients as usize => {
                        self.step(nth, Input::Ask { work: &(), kind: client::Kind::Command });
                    }
                    _ => {}
                }
            }
            (0..self.running).for_each(|node| self.turn(node));
        }
        std::mem::take(&mut self.ended)
    }

    /// What a node says in one turn leaves when the next one begins.
    fn turn(&mut self, node: u8) {
        let (at, now) = (usize::from(node), 1_000 * self.world.millis());
        if now < self.busy_until[at] || self.world.suspended == Some(node + 1) {
            return;
        }
        self.world.turn(node + 1);
        self.busy_until[at] = now + self.work[at].take() * self.costs[at] / MESSAGE;
        while let Some(it) = self.connections[at].frame() {
            let Reply::<Response, ()> { number, body } =
                postcard::from_bytes(&it[frame::HEAD..]).unwrap();
            let reply = match body {
                ReplyBody::Opened => client::Reply::Opened,
                ReplyBody::Done(Response::Second(data::Response::Count(it))) => {
                    client::Reply::Done(it)
                }
                ReplyBody::Superseded => client::Reply::Superseded,
                ReplyBody::NoSession => client::Reply::NoSession,
                ReplyBody::Busy(_) => client::Reply::Busy,
                ReplyBody::Unknown => client::Reply::Unknown,
                ReplyBody::NotLeader { leader } => {
                    client::Reply::NotLeader { leader: leader.map(|it| it.0.number() as u8 - 1) }
                }
                other => panic!("{other:?}"),
            };
            self.step(number as u16 as usize, Input::Reply { node, attempt: number >> 16, reply });
        }
    }

    fn step(&mut self, nth: usize, input: Input<'_, (), i64>) {
        let mut out = Vec::new();
        self.clients[nth].step(self.world.now(), input, &mut out).unwrap();
        match out.pop() {
            Some(Output::Send { node, .. }) if node >= self.running => {
                self.step(nth, Input::Unreachable { node });
            }
            Some(Output::Send { node, attempt, what }) => {
                let command = Command::Second(data::Command::Add { name: baton(), amount: 1 });
                let ask = Ask::<_, ()>::Submit(match what {
                    What::Open { client } => replica::Request::Open { client },
                    What::Command { client, sequence } => {
                        replica::Request::Command { client, sequence, command }
                    }
                    What::Query => unreachable!(),
                });
                let (at, number) = (usize::from(node), attempt << 16 | nth as u64);
                let to = group(1 + nth as u64 % self.groups);
                self.connections[at].send(Kind::Request, to, &Request { number, ask });
                self.work[at].update(|it| it + REQUEST);
            }
            Some(Output::Done(Outcome::Done(counter))) => {
                self.ended.done += 1;
                self.counters.push((1 + nth as u64 % self.groups, counter));
            }
            Some(Output::Done(_)) => self.ended.failed += 1,
            None => {}
        }
    }
}
