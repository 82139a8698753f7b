//! A random search for faults of a cluster of whole servers. Nodes crash, hang, lose their disks, join, leave and are evicted, links
//! break, and foreign nodes take free addresses. `SEEDS` and `FIRST_SEED` choose the runs.
//!
//! No lease may be granted twice, no move may lower the tolerance of a group, and after the faults every node and group must work.

use crate::cluster_faults::{another, ours, size};
use crate::harness::peers::open_and;
use crate::harness::{Computer, End, GROUP, Of, Placed, World};
use quorate::id::{GroupId, Index, Members, NodeId};
use quorate::lease::{self, Name, Response};
use quorate::rng::Rng;
use quorate::time::Span;
use quorate_host::group::cluster::directory::{self, Command, DIRECTORY};
use quorate_host::storage::platform::Platform as _;
use quorate_host::wire::diagnostics::FIGURES;
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::protocol::{Ask, Hello, Reply, ReplyBody, Request};
use quorate_sim::__private::few_or_all;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::{BTreeMap, BTreeSet};

/// The highest number of a node. With more than nine, some have no replica of the directory, and gossip vouches for them.
const HIGHEST: u8 = 10;

/// A cluster to which random things happen.
struct Search {
    world: World,
    kind: Of,
    rng: Rng,
    /// The nodes that have not left, and those of them that may: they were told to, or may have been evicted.
    nodes: BTreeSet<u8>,
    may_leave: BTreeSet<u8>,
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
        self.nodes.iter().copied().filter(|it| !self.down.contains_key(it)).collect()
    }

    /// How many replicas each group has.
    fn replicas(&self) -> usize {
        if let Of::Cluster(count) = self.kind { count.into() } else { 3 }
    }

    /// Lets time pass, and watches the groups meanwhile.
    fn serve(&mut self, millis: u64) {
        for _ in 0..millis / 100 {
            for _ in 0..5 {
                self.world.pass(20);
                (1..=self.groups).for_each(|it| self.check_tolerance(GroupId::new(it)));
            }
            self.world.renew(self.kind);
            for id in self.own() {
                if self.world[id].stopped == Some(Ok(())) {
                    assert!(self.may_leave.remove(&id), "node {id} has left unasked");
                    self.nodes.remove(&id);
                    self.lost.remove(&id);
                    self.world.crash(id);
                }
            }
        }
    }

    /// Each majority that the newest committed configuration needs is one of enough voters. Each of them has a log, except for the
    /// founders and those that the faults have taken.
    fn check_tolerance(&self, group: GroupId) {
        let all = Vec::from_iter(
            self.own().into_iter().filter_map(|id| self.world[id].server.raft_in(group)),
        );
        // After a restart, a leader knows what is committed only once an entry of its own term is.
        let newest = all.iter().max_by_key(|it| it.commit());
        let Some(newest) =
            newest.filter(|it| it.leads() && it.log().term_at(it.commit()) == Some(it.term()))
        else {
            return;
        };
        let (now, founders) =
            (newest.log().configuration_at(newest.commit()), newest.config().voters);
        let with_log: Members =
            all.iter().filter(|it| it.durable() > Index::ZERO).map(|it| it.config().me).collect();
        let taken = self.down.keys().chain(&self.weak).collect::<BTreeSet<_>>().len();
        for voters in [now.voters(), now.outgoing()].into_iter().filter(|it| !it.is_empty()) {
            assert!(voters.len() >= self.replicas().min(founders.len()), "group {group} has {now}");
            // A leader that is cut off may not know that its members have moved on.
            let is_current = self.world.cuts.is_empty() && self.down.is_empty();
            assert!(
                !is_current || voters.minus(with_log).minus(founders).len() <= taken,
                "group {group} has {now}"
            );
        }
    }

    /// A new node joins through those that there are.
    fn join(&mut self) {
        let id = (size(self.kind) + 1..=HIGHEST).find(|it| !self.nodes.contains(it));
        let Some(id) = id.filter(|_| matches!(self.kind, Of::Placed(_))) else { return };
        self.nodes.insert(id);
        self.disks += 1;
        self.down.insert(id, Computer::new(self.disks));
        self.start(id);
    }

    fn dismiss(&mut self, id: u8) {
        self.may_leave.insert(id);
        let request =
            Request { number: 1, ask: Ask::<(), ()>::Leave { node: NodeId::new(id.into()) } };
        self.connect().iter().for_each(|it| it.send(Kind::Request, DIRECTORY, &request));
        self.world.pass(2);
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
        let all = Vec::from_iter(self.nodes.iter().copied());
        let [id, to] = [(); 2].map(|()| all[self.rng.below(all.len() as u64) as usize]);
        let (what, group) = (self.rng.below(52), self.rng.below(self.groups + 1));
        let runs = !self.down.contains_key(&id);
        match what {
            0..=4 => self.crash(id),
            5..=11 => self.start(self.down.keys().copied().find(|it| *it >= id).unwrap_or(id)),
            12..=13 => self.world.cut(id, [to]),
            14..=15 => self.world.cut_one_way(id, to),
            16..=18 => self.unblock(),
            19..=21 if self.weak.len() < self.replicas() / 2 && self.weak.insert(id) => {
                self.empty(id);
                self.lost.insert(id);
            }
            22..=26 => self.lost.clone().into_iter().for_each(|it| self.replace(it)),
            27..=29 => {
                let next = GroupId::new(self.groups + 1);
                self.groups += u64::from(self.direct(Command::Create { first: next, last: next }));
            }
            30..=31 if !runs && self.foreign.is_empty() && id <= size(self.kind) => {
                let computer = other[id].computer.copy();
                computer.accept_copy("".as_ref());
                self.foreign.insert(id);
                self.world.start(self.kind, id, computer);
            }
            35..=40 => self.join(),
            41..=43 => self.dismiss(id),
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
        self.serve(pause);
    }

    /// Repairs everything, and checks that all nodes and groups work.
    fn heal(&mut self) {
        self.unblock();
        self.nodes.clone().into_iter().for_each(|id| self.start(id));
        let is_whole = (0..40).any(|round| {
            self.serve(1_000);
            let mut has_replaced = false;
            for id in self.own() {
                let waits = !self.takes_part(id);
                let node = &self.world[id];
                // A command that was repeated may have replaced the successor too.
                if node.stopped.is_some() && self.weak.contains(&id) {
                    self.empty(id);
                    self.start(id);
                } else if let (Of::Placed(kind), true) =
                    (self.kind, round % 10 == 9 && waits && node.said("use --join") > 0)
                {
                    let computer = self.world.crash(id);
                    self.world.start(
                        Of::Placed(Placed { seeds: (2 << HIGHEST) - 2, ..kind }),
                        id,
                        computer,
                    );
                } else if node.said("quorate group replace") > 0 && self.weak.contains(&id) && waits
                {
                    self.replace(id);
                    has_replaced = true;
                } else if node.said("start this node with --join") > 0 && waits {
                    // It was evicted, or told to leave, before it came back with an empty disk.
                    assert!(self.may_leave.remove(&id) && self.nodes.remove(&id));
                    self.world.crash(id);
                }
            }
            // An evicted node whose partners have all left cannot learn of it. The operator stops it, as the manual says.
            if let Some(listed) = (round == 20).then(|| self.world.members_in(0)).flatten() {
                for id in self
                    .own()
                    .into_iter()
                    .filter(|id| listed.iter().all(|it| it.node != u64::from(*id)))
                {
                    if self
                        .figures(id, ["nodes_silent", "nodes"])
                        .is_some_and(|[silent, all]| silent + 1 == all)
                    {
                        assert!(self.may_leave.remove(&id) && self.nodes.remove(&id));
                        self.world.crash(id);
                    }
                }
            }
            // A successor that was replaced too needs a moment to learn of it.
            self.is_whole() && !has_replaced
        });
        assert!(is_whole, "{}", self.describe());
        self.check();
        self.weak.clear();
        self.lost.clear();
    }

    /// What each node says of itself, and each leader of its group.
    fn describe(&mut self) -> String {
        let mut lines = Vec::new();
        for id in self.own() {
            let figures = self.takes_part(id).then(|| self.world.ask_node(id, FIGURES)).flatten();
            let node = &self.world[id];
            lines.push(format!("node {id}: {:?} {figures:?} {:?}", node.stopped, node.log.last()));
        }
        for group in 0..=self.groups {
            let members = self.world.members_in(group).into_iter().flatten();
            lines.push(format!(
                "group {group}: {:?}",
                Vec::from_iter(members.map(|it| (it.node, it.role, it.leaves)))
            ));
        }
        lines.join("\n")
    }

    fn takes_part(&mut self, id: u8) -> bool {
        self.figures(id, []).is_some()
    }

    /// With one question, because a node that has left may end between two.
    fn figures<const N: usize>(&mut self, id: u8, names: [&str; N]) -> Option<[u64; N]> {
        let all = self.world[id].stopped.is_none().then(|| self.world.ask_node(id, FIGURES))??;
        Some(names.map(|name| {
            all.lines()
                .find_map(|it| it.strip_prefix(name)?.strip_prefix(' ')?.parse().ok())
                .unwrap()
        }))
    }

    /// Whether all nodes take part and agree on the nodes, and each group has its replicas and moves no more.
    fn is_whole(&mut self) -> bool {
        let (own, mut replicas, mut groups) = (self.own(), 0, 0);
        let agree = own.iter().all(|id| {
            let names =
                ["replicas", "groups", "nodes", "nodes_leaving", "nodes_silent", "groups_moving"];
            self.figures(*id, names).is_some_and(|[its, all, rest @ ..]| {
                (replicas, groups) = (replicas + its, groups.max(all));
                rest == [own.len() as u64, 0, 0, 0]
            })
        });
        agree && replicas == groups * self.replicas() as u64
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
        for _ in 0..80 {
            if matches!(self.kind, Of::Placed(Placed { evict_after_ms: Some(_), .. })) {
                self.may_leave.extend(&self.nodes);
            }
            self.step(&other);
        }
        self.heal();
        // Each node is needed for a majority once.
        let (all, spare) = (self.own(), self.replicas() / 2);
        for ids in all.chunks(spare) {
            ids.iter().for_each(|id| self.crash(*id));
            self.world.pass(1_500);
            self.check();
            ids.iter().for_each(|id| self.start(*id));
            self.world.pass(500);
        }
    }
}

#[test]
fn random_faults_lose_no_lease_and_leave_no_node_behind() {
    let number = |name, default| std::env::var(name).map_or(default, |it| it.parse().unwrap());
    let first: u64 = number("FIRST_SEED", 0);
    let fails = |seed: &u64| {
        let kind = match seed % 4 {
            0 => Of::Cluster(3 + (seed / 4 % 2 * 2) as u8),
            1 => Of::Placed(Placed::of(3)),
            2 => Of::Placed(Placed { zones: 3, ..Placed::of(4) }),
            _ => Of::Placed(Placed { evict_after_ms: Some(4_000), ..Placed::of(3) }),
        };
        let mut search = Search {
            world: ours(kind),
            kind,
            rng: Rng::new(*seed),
            nodes: (1..=size(kind)).collect(),
            may_leave: BTreeSet::new(),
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
    let failed = Vec::from_iter((first..first + number("SEEDS", few_or_all(1, 12))).filter(fails));
    assert!(failed.is_empty(), "the seeds {failed:?} fail");
}
