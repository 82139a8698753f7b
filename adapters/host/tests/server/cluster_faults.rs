//! A random search for faults of a cluster, and sequences with foreign nodes and overlapping replacements.

use crate::harness::peers::open_and;
use crate::harness::{Computer, Elsewhere, End, GROUP, Of, World};
use quorate::id::{GroupId, NodeId};
use quorate::lease::{self, Name, Response};
use quorate::rng::Rng;
use quorate::time::Span;
use quorate_host::group::cluster::directory::{self, Command, DIRECTORY};
use quorate_host::storage::platform::Platform as _;
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::protocol::{Hello, Reply, ReplyBody};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::{BTreeMap, BTreeSet};

const THREE: Of = Of::Cluster(3);
const FIVE: Of = Of::Cluster(5);

fn size(kind: Of) -> u8 {
    if let Of::Cluster(count) = kind { count } else { 0 }
}

fn ours(kind: Of) -> World {
    let mut world = World::running(kind);
    world.create(1, 3);
    world
}

/// Another cluster, in which these nodes were replaced.
fn another(kind: Of, replaced: &[u8]) -> World {
    let mut other = World::new(Elsewhere::Refuses);
    (1..=size(kind)).for_each(|id| other.start(kind, id, Computer::new(200 + id)));
    other.pass(3_000);
    for (disk, id) in (220..).zip(replaced) {
        other.crash(*id);
        other.replace_lost(kind, *id, disk);
    }
    other
}

fn replace(world: &mut World, id: u8) {
    world.direct(Command::Replace(NodeId::new(id.into())));
}

/// How far a node knows the directory to be committed.
fn commit(world: &World, id: u8) -> u64 {
    world[id].server.raft().unwrap().commit().number()
}

#[test]
fn a_foreign_node_with_more_replacements_does_not_end_a_successor() {
    let mut world = ours(THREE);
    world.crash(1);
    world.replace_lost(THREE, 1, 11);
    world.pass(20_000);
    world.crash(3);
    world.start(THREE, 3, another(THREE, &[2, 2]).crash(3));
    world.serve(THREE, 3_000);
    assert_eq!(world[1].stopped, None);
}

#[test]
fn a_copy_does_not_take_over_the_replacements_of_a_foreign_node() {
    let mut world = ours(THREE);
    world.pass(20_000);
    let (own, moved) = (world.crash(3), world.crash(1).copy());
    world.start(THREE, 1, moved);
    world.start(THREE, 3, another(THREE, &[2, 3]).crash(3));
    world.serve(THREE, 3_000);
    world.start(THREE, 3, own);
    world.serve(THREE, 10_000);
    assert_eq!(world[2].stopped, None);
    assert_eq!(world[1].said("now has all that the other nodes had"), 1, "{:?}", world[1].log);
}

#[test]
fn a_first_start_does_not_take_over_the_replacements_of_a_foreign_node() {
    let mut world = World::new(Elsewhere::Refuses);
    world.jump(20_000);
    world.start(THREE, 1, Computer::new(1));
    world.start(THREE, 3, another(THREE, &[3]).crash(3));
    world.serve(THREE, 2_000);
    [2, 3].into_iter().for_each(|id| world.start(THREE, id, Computer::new(id)));
    world.serve(THREE, 10_000);
    assert!((1..=3).all(|id| commit(&world, id) > 0), "{:?}", world[2].log);
}

#[test]
fn an_empty_node_that_has_met_a_foreign_one_can_still_replace_its_predecessor() {
    let mut world = ours(FIVE);
    world.pass(20_000);
    let own = world.crash(4);
    world.crash(5);
    world.start(FIVE, 4, another(FIVE, &[1, 4]).crash(4));
    world.start(FIVE, 5, Computer::new(15));
    world.serve(FIVE, 3_000);
    world.start(FIVE, 4, own);
    replace(&mut world, 5);
    world.serve(FIVE, 15_000);
    assert!(commit(&world, 5) > 0, "{:?}", world[5].log);
}

#[test]
fn a_node_that_is_replaced_while_it_is_suspended_ends() {
    let mut world = ours(THREE);
    let id = world.leader() % 3 + 1;
    world.suspended = Some(id);
    world.pass(2_000);
    replace(&mut world, id);
    world.suspended = None;
    world.serve(THREE, 60_000);
    assert!(world[id].stopped.is_some(), "{:?}", world[id].log);
}

#[test]
fn groups_go_on_when_the_clock_of_their_leader_becomes_wrong() {
    for (kind, is_ahead) in [(THREE, true), (THREE, false), (FIVE, true), (FIVE, false)] {
        let mut world = World::running(kind);
        world.create(1, 10);
        let wrong = world.leader() % size(kind) + 1;
        for id in (1..=size(kind)).filter(|it| (*it == wrong) == is_ahead) {
            world[id].clock_ahead = 60_000;
        }
        world.pass(3_000);
        for group in 1..=10 {
            world.acquire_in(group, 7);
        }
        world.pass(5_000);
        let stuck = Vec::from_iter((1..=10).filter(|it| world.acquire_in(*it, 8).is_none()));
        assert!(stuck.is_empty(), "{kind:?} {is_ahead} {stuck:?}");
    }
}

#[test]
fn a_node_that_returns_with_a_wrong_clock_gets_its_share_when_that_is_corrected() {
    let mut world = World::running(THREE);
    world.create(1, 12);
    let second = world.crash(2);
    world.pass(3_000);
    world.start(THREE, 2, second);
    world[2].clock_ahead = 1_000;
    world.pass(8_000);
    assert_eq!(world.leads(2), 0);
    world[2].clock_ahead = 0;
    world.pass(30_000);
    assert_eq!(world.leads(2), 4);
}

/// A cluster to which random things happen.
struct Search {
    world: World,
    kind: Of,
    rng: Rng,
    /// The disks of the nodes that are down, or at whose address a foreign node runs.
    down: BTreeMap<u8, Computer>,
    foreign: BTreeSet<u8>,
    /// The nodes that have lost a disk since all was well, and those of them that are not replaced yet.
    weak: BTreeSet<u8>,
    lost: BTreeSet<u8>,
    groups: u64,
    granted: BTreeSet<(u64, u64)>,
    clients: u64,
    disks: u8,
    steps: Vec<String>,
}

impl Search {
    fn own(&self) -> Vec<u8> {
        (1..=size(self.kind)).filter(|it| !self.down.contains_key(it)).collect()
    }

    fn connect(&mut self) -> Vec<End> {
        let ports = self.own().into_iter().map(|id| 7_000 + u16::from(id));
        let ends = Vec::from_iter(ports.filter_map(|port| self.world.try_connect(port)));
        ends.iter().for_each(|it| it.send(Kind::Hello, GROUP, &Hello::Client));
        self.world.settle();
        ends.iter().for_each(|it| drop(it.frame()));
        ends
    }

    /// Gives the command of a new client to all nodes.
    fn submit<R: DeserializeOwned>(
        &mut self,
        group: GroupId,
        command: impl Serialize,
    ) -> Option<R> {
        self.clients += 1;
        let (ends, bytes) = (self.connect(), open_and(group, self.clients, command).concat());
        ends.iter().for_each(|it| it.put(&bytes));
        self.world.pass(20);
        ends.iter().flat_map(|end| std::iter::from_fn(|| end.frame())).find_map(|it| {
            match frame::value_of::<Reply<R, ()>>(&it, Kind::Reply, group).unwrap().body {
                ReplyBody::Done(response) => Some(response),
                _ => None,
            }
        })
    }

    /// Whether the group answers. Each client is another holder.
    fn acquire(&mut self, group: u64, number: u64) -> bool {
        let [scope, holder] = [number, self.clients].map(|it| Name::new(&it.to_string()).unwrap());
        let command = lease::Command::Acquire { scope, holder, duration: Span::secs(3_600) };
        let response = self.submit(GroupId::new(group), command);
        if matches!(response, Some(Response::Granted { .. })) {
            assert!(self.granted.insert((group, number)), "lease {number} of {group} twice");
        }
        response.is_some()
    }

    fn direct(&mut self, command: Command) -> bool {
        matches!(self.submit(DIRECTORY, command), Some(directory::Response::Done { .. }))
    }

    fn replace(&mut self, id: u8) {
        if self.direct(Command::Replace(NodeId::new(id.into()))) {
            self.lost.remove(&id);
        }
    }

    /// So many entries that the group makes a snapshot, and the log grows.
    fn flood(&mut self, group: u64) {
        let (ends, group) = (self.connect(), GroupId::new(group));
        let name = Name::new("flood").unwrap();
        let command =
            lease::Command::Acquire { scope: name, holder: name, duration: Span::secs(9) };
        for _ in 0..600 {
            self.clients += 1;
            let bytes = match group {
                DIRECTORY => {
                    open_and(group, self.clients, Command::Create { first: GROUP, last: GROUP })
                }
                _ => open_and(group, self.clients, command),
            };
            ends.iter().for_each(|it| it.put(&bytes.concat()));
        }
        self.world.pass(30);
    }

    fn start(&mut self, id: u8) {
        if let Some(computer) = self.down.remove(&id) {
            self.foreign.remove(&id);
            self.world.start(self.kind, id, computer);
        }
    }

    fn crash(&mut self, id: u8) {
        if !self.down.contains_key(&id) {
            self.down.insert(id, self.world.crash(id));
        }
    }

    fn empty(&mut self, id: u8) {
        self.crash(id);
        self.disks += 1;
        self.down.insert(id, Computer::new(self.disks));
    }

    fn unblock(&mut self) {
        self.world.cuts.clear();
        self.own().into_iter().for_each(|id| self.world[id].release());
    }

    fn step(&mut self, other: &World) {
        let count = size(self.kind);
        let [id, to] = [(); 2].map(|()| 1 + self.rng.below(count.into()) as u8);
        let (what, group) = (self.rng.below(43), self.rng.below(self.groups + 1));
        let runs = !self.down.contains_key(&id);
        match what {
            0..=4 => self.crash(id),
            5..=11 => self.start(self.down.keys().copied().find(|it| *it >= id).unwrap_or(id)),
            12..=13 => self.world.cut(id, [to]),
            14..=15 => self.world.cut_one_way(id, to),
            16..=18 => self.unblock(),
            19..=21 if self.weak.len() < usize::from(count / 2) && self.weak.insert(id) => {
                self.empty(id);
                self.lost.insert(id);
            }
            22..=26 => self.lost.clone().into_iter().for_each(|it| self.replace(it)),
            27..=29 => {
                let next = GroupId::new(self.groups + 1);
                self.groups += u64::from(self.direct(Command::Create { first: next, last: next }));
            }
            30..=31 if !runs && self.foreign.is_empty() => {
                let computer = other[id].computer.copy();
                computer.accept_copy("".as_ref());
                self.foreign.insert(id);
                self.world.start(self.kind, id, computer);
            }
            32 if to == 1 => self.flood(group),
            33 => self.heal(),
            // The disk hangs, so a power cut loses all later writes.
            34 if runs => self.world[id].holds = |it| it.contains("log"),
            _ => {
                let number = self.rng.below(4);
                self.acquire(group.max(1), number);
            }
        }
        let pause = [0, 1, 2, 5, 50, 200, 700, 1_500][self.rng.below(8) as usize];
        self.steps.push(format!("{what}({id}, {to}) +{pause}"));
        self.world.pass(pause % 100);
        self.world.serve(self.kind, pause);
    }

    /// Repairs everything, and checks that all nodes and groups work.
    fn heal(&mut self) {
        self.unblock();
        (1..=size(self.kind)).for_each(|id| self.start(id));
        for _ in 0..10 {
            for id in self.lost.clone() {
                self.world.serve(self.kind, 1_000);
                // An earlier command may have taken effect without an answer.
                self.replace(id);
                if commit(&self.world, id) > 0 {
                    self.lost.remove(&id);
                }
            }
        }
        self.world.serve(self.kind, 4_000);
        // A command that was repeated may have replaced the successor too.
        for id in self.weak.clone() {
            if self.world[id].stopped.is_some() {
                self.empty(id);
                self.start(id);
                self.world.serve(self.kind, 4_000);
            }
        }
        for id in self.own() {
            let node = &self.world[id];
            assert_eq!(node.stopped, None, "node {id}");
            let newest = self.own().into_iter().map(|it| commit(&self.world, it)).max();
            assert_eq!(Some(commit(&self.world, id)), newest, "node {id} lags: {:?}", node.log);
        }
        self.check();
        self.weak.clear();
    }

    fn check(&mut self) {
        let all = self.granted.iter().copied().chain((1..=self.groups).map(|it| (it, 9)));
        for (group, number) in BTreeSet::from_iter(all) {
            let answers = (0..10).any(|_| {
                let answers = self.acquire(group, number);
                self.world.pass(if answers { 0 } else { 500 });
                answers
            });
            assert!(answers, "group {group} is stuck while {:?} run", self.own());
        }
    }

    fn run(&mut self) {
        let count = size(self.kind);
        let replaced = (0..self.rng.below(3)).map(|_| 1 + self.rng.below(count.into()) as u8);
        let other = another(self.kind, &Vec::from_iter(replaced));
        // No clock is behind the log of a foreign node.
        self.world.set_forward = other.millis();
        (0..80).for_each(|_| self.step(&other));
        self.heal();
        // Each node is needed for a majority once.
        for first in (0..count).step_by(2) {
            let ids = Vec::from_iter((first..first + count / 2).map(|it| it % count + 1));
            ids.iter().for_each(|id| self.crash(*id));
            self.world.pass(1_500);
            self.check();
            ids.iter().for_each(|id| self.start(*id));
            self.world.pass(1_000);
        }
    }
}

#[test]
fn random_faults_lose_no_lease_and_leave_no_node_behind() {
    let number = |name, default| std::env::var(name).map_or(default, |it| it.parse().unwrap());
    let first: u64 = number("FIRST_SEED", 0);
    let fails = |seed: &u64| {
        let kind = if seed.is_multiple_of(2) { THREE } else { FIVE };
        let mut search = Search {
            world: ours(kind),
            kind,
            rng: Rng::new(*seed),
            down: BTreeMap::new(),
            foreign: BTreeSet::new(),
            weak: BTreeSet::new(),
            lost: BTreeSet::new(),
            groups: 3,
            granted: BTreeSet::new(),
            clients: 1_000_000,
            disks: 10,
            steps: Vec::new(),
        };
        let fails =
            std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| search.run())).is_err();
        println!("seed {seed}: {}", if fails { search.steps.join("; ") } else { "clean".into() });
        fails
    };
    let failed = Vec::from_iter((first..first + number("SEEDS", 8)).filter(fails));
    assert!(failed.is_empty(), "the seeds {failed:?} fail");
}
