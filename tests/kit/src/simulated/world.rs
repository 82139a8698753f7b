//! The clock and the network of simulated nodes.

use super::hybrid_cluster::Clients;
use super::programs::{self, Opened};
use super::{Computer, End, Launch, Links, Node, links, pipe};
use crate::Plan;
use quorate::id::GroupId;
use quorate::limits::Limits;
use quorate::raft::Raft;
use quorate::time::{Instant, Now, Wall};
use quorate_host::config::ServerConfig;
use quorate_host::server::Output;
use quorate_host::service::rules::Policy;
use quorate_host::sorted::SortedMap;
use quorate_host::stream::Stream;
use std::cell::Cell;
use std::collections::BTreeSet;
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::rc::Rc;

const REMOTE: ([u8; 4], u16) = ([127, 0, 0, 1], 50_000);

thread_local! {
    /// The node that has been opened last, or has had the last turn. So one type can act as another program on each node.
    pub static CURRENT: Cell<u8> = const { Cell::new(0) };
}

/// What becomes of a connection to an address at which no node runs.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Elsewhere {
    Refuses,
    Hangs,
    /// The test gets the other end.
    Answers,
}

/// Takes the sender, the receiver and a frame.
type Rewrite = Rc<dyn Fn(u8, u8, Vec<u8>) -> Vec<u8>>;
type Adjust = Rc<dyn Fn(u8, &mut ServerConfig)>;

pub struct World {
    /// This and the next four fields count for each node that starts from now on.
    pub plan: Plan,
    pub rules: Policy,
    /// The node through which others join. By default a hybrid node asks node 1, and a node of a cluster knows the first ten.
    pub through: Option<u8>,
    pub(super) program: Rc<dyn Fn(Launch) -> Opened>,
    pub(super) adjust: Adjust,
    /// Changes the limits on each computer that the world makes.
    pub limits: fn(Limits) -> Limits,
    /// The computer on which each node runs, or has run last.
    pub(super) computers: SortedMap<u8, Computer>,
    pub(super) clients: Clients,
    /// The time in microseconds.
    micros: u64,
    /// By how many milliseconds all civil clocks were set forward.
    pub set_forward: u64,
    pub(super) nodes: SortedMap<u8, Node>,
    pub elsewhere: Elsewhere,
    /// How long bytes take from one node to another.
    pub delay_ms: usize,
    /// Carries the connections that nodes open from now on.
    pub links: Option<Links>,
    /// A node that does nothing for now.
    pub suspended: Option<u8>,
    /// A node that receives no frame with these bytes, as if its program did not know them.
    pub loses: Option<(u8, &'static [u8])>,
    /// Changes the frames on the connections that nodes open from now on.
    pub rewrites: Option<Rewrite>,
    /// The first node of each pair cannot connect to the second.
    pub cuts: BTreeSet<(u8, u8)>,
    /// The time in milliseconds and the port of each attempt to connect.
    pub attempts: Vec<(u64, u16)>,
    /// The other ends of connections that the test answers, or that hang.
    pub dialed: Vec<(u16, End)>,
}

impl std::ops::Index<u8> for World {
    type Output = Node;

    fn index(&self, id: u8) -> &Node {
        &self.nodes[&id]
    }
}

impl std::ops::IndexMut<u8> for World {
    fn index_mut(&mut self, id: u8) -> &mut Node {
        self.nodes.get_mut(&id).unwrap()
    }
}

impl World {
    /// No node runs yet.
    pub fn new(plan: impl Into<Plan>) -> Self {
        Self {
            plan: plan.into(),
            rules: Policy::default(),
            through: None,
            program: Rc::new(programs::leases),
            adjust: Rc::new(|_, _| {}),
            limits: |it| it,
            computers: SortedMap::new(),
            clients: Clients::default(),
            micros: 0,
            set_forward: 0,
            nodes: SortedMap::new(),
            elsewhere: Elsewhere::Refuses,
            delay_ms: 0,
            links: None,
            suspended: None,
            loses: None,
            rewrites: None,
            cuts: BTreeSet::new(),
            attempts: Vec::new(),
            dialed: Vec::new(),
        }
    }

    pub fn now(&self) -> Now {
        let wall =
            Wall::from_micros(1_800_000_000_000_000 + self.micros + 1_000 * self.set_forward);
        Now::both(Instant::from_micros(1_000_000 + self.micros), wall)
    }

    pub const fn millis(&self) -> u64 {
        self.micros / 1_000
    }

    /// Breaks the connections that `from` has opened to `to`, and refuses new ones. Bytes that were sent still arrive.
    pub fn cut_one_way(&mut self, from: u8, to: u8) {
        self.cuts.insert((from, to));
        let Some(Node { event_loop, targets, .. }) = self.nodes.get_mut(&from) else { return };
        let broken = event_loop.streams.iter_mut().filter(|it| targets.get(it.0) == Some(&to));
        broken.for_each(|(_, it)| it.1 = pipe::pipe().0);
    }

    /// Sends a frame in the name of a node, on its connection to another one.
    pub fn inject(&mut self, from: u8, to: u8, frame: &[u8]) {
        let node = &self[from];
        let open = node.streams.iter().find(|it| node.targets.get(it.0) == Some(&to));
        open.expect("the nodes are connected").1.1.put(frame);
        self.pass(2);
    }

    /// Separates a node from these others.
    pub fn cut(&mut self, id: u8, others: impl IntoIterator<Item = u8>) {
        for other in others {
            self.cut_one_way(id, other);
            self.cut_one_way(other, id);
        }
    }

    /// How many bytes have moved through the connections that are open.
    pub fn traffic(&self) -> usize {
        self.nodes.values().flat_map(|it| it.streams.values()).map(|it| it.1.moved).sum()
    }

    /// The member of Raft that a node has in a group. `None` also if the node is down.
    pub fn raft(&self, id: u8, group: GroupId) -> Option<&Raft> {
        let server = &self.nodes.get(&id)?.server;
        if self.plan.kind.has_many() { server.raft_in(group) } else { server.raft() }
    }

    /// The running nodes that believe that they lead a group.
    pub fn leaders(&self, group: GroupId) -> Vec<u8> {
        let leads = |id: &u8| self.raft(*id, group).is_some_and(Raft::leads);
        self.live().into_iter().filter(leads).collect()
    }

    pub fn leader_in(&self, group: GroupId) -> Option<u8> {
        self.leaders(group).first().copied()
    }

    /// The leader of the only group, or of a cluster's directory.
    #[track_caller]
    pub fn leader(&self) -> u8 {
        self.leader_in(GroupId::ZERO).expect("there is a leader")
    }

    /// The last lines in the log of each node that has power, for the message of a failure.
    pub fn logs(&self) -> String {
        let told = |(id, node): (&u8, &Node)| {
            let last = &node.log[node.log.len().saturating_sub(6)..];
            format!("\nnode {id}: {:?} {last:#?}", node.stopped)
        };
        self.nodes.iter().map(told).collect()
    }

    /// Connects to a port, if a node listens there. The node has not taken a step since.
    pub fn try_connect(&mut self, port: u16) -> Option<End> {
        let node = self.nodes.get_mut(&((port % 100) as u8)).filter(|it| it.stopped.is_none())?;
        let suffix = format!(":{port}");
        let (near, far) = pipe::pipe();
        node.accept(|it| it.ends_with(&suffix), REMOTE.into(), far).map(|_| near)
    }

    pub fn connect(&mut self, port: u16) -> End {
        let end = self.try_connect(port).expect("a node listens");
        self.settle();
        end
    }

    /// The other end of the newest connection to this port.
    #[track_caller]
    pub fn answer(&mut self, port: u16) -> End {
        let newest = self.dialed.iter().rposition(|it| it.0 == port);
        self.dialed.remove(newest.expect("the node has connected")).1
    }

    /// When nodes have tried to connect to this port.
    pub fn attempts_on(&self, port: u16) -> Vec<u64> {
        self.attempts.iter().filter(|it| it.1 == port).map(|it| it.0).collect()
    }

    /// Lets time pass, and steps each server only when it has inputs or at its deadline.
    pub fn pass(&mut self, millis: u64) {
        if self.links.is_some() {
            for _ in 0..millis * 1_000 / links::TICK {
                self.pass_at_once(links::TICK);
                self.links.iter_mut().for_each(|it| it.tick(self.micros));
            }
            return;
        }
        if self.delay_ms == 0 {
            return self.pass_at_once(millis * 1_000);
        }
        for _ in 0..millis {
            self.pass_at_once(1_000);
            self.nodes.values().flat_map(|it| it.streams.values()).for_each(|it| it.1.tick());
        }
    }

    fn pass_at_once(&mut self, micros: u64) {
        let until = self.micros + micros;
        self.settle();
        while self.micros < until {
            let running = self.nodes.iter().filter(|it| self.suspended != Some(*it.0));
            let next = running.filter_map(|it| it.1.server.deadline()).min();
            let wait = next.map_or(u64::MAX, |at| at.since(self.now().mono).as_micros());
            self.micros += wait.min(until - self.micros);
            self.settle();
        }
    }

    /// Lets time pass without a step, as if the process were suspended.
    pub const fn jump(&mut self, millis: u64) {
        self.micros += millis * 1_000;
    }

    /// Runs until nothing is left to do at this time.
    pub fn settle(&mut self) {
        let ids =
            Vec::from_iter(self.nodes.keys().copied().filter(|it| self.suspended != Some(*it)));
        for _ in 0..20_000 {
            if ids.iter().filter(|id| self.turn(**id)).count() == 0 {
                return;
            }
        }
        panic!("a server spins at {} ms", self.millis());
    }

    /// Moves the bytes of a node, and steps it once if it has a reason. Returns whether anything has happened.
    pub fn turn(&mut self, id: u8) -> bool {
        CURRENT.set(id);
        if let Some((_, part)) = self.loses.filter(|it| it.0 == id) {
            self[id].streams.values().for_each(|it| it.1.lose(part));
        }
        let now = self.now();
        let node = &mut self[id];
        if node.stopped.is_some() {
            return false;
        }
        let has_moved = node.exchange();
        if node.inputs.is_empty() && node.server.deadline().is_none_or(|at| at > now.mono) {
            return has_moved;
        }
        let wall = now.wall.map(|it| Wall::from_micros(it.as_micros() + 1_000 * node.clock_ahead));
        node.step(Now { wall, ..now }).into_iter().for_each(|it| self.perform(id, it));
        true
    }

    fn perform(&mut self, id: u8, output: Output) {
        let node = &mut self[id];
        let Some(output) = node.perform(output).unwrap() else {
            if node.stopped.is_some() {
                node.streams.clear();
            }
            return;
        };
        match output {
            Output::Connect(dial) => self.dial(id, dial.address(), Stream::dialed(*dial)),
            Output::Run(job) => {
                node.computer.state().touched.clear();
                let result = job.run();
                let is_held = (node.holds)(&node.computer.state().touched);
                (if is_held { &mut node.held } else { &mut node.inputs }).push(result);
            }
            Output::Accept => node.accepts += 1,
            Output::Log(_) => {}
            _ => panic!("{output:?} is unknown"),
        }
    }

    fn dial(&mut self, id: u8, address: SocketAddr, mut stream: Stream) {
        self.attempts.push((self.millis(), address.port()));
        let to = (address.port() % 100) as u8;
        self[id].targets.insert(stream.id(), to);
        let reached = match self.cuts.contains(&(id, to)) {
            true => (None, Elsewhere::Refuses),
            false => (self.try_connect(address.port()), self.elsewhere),
        };
        let (mut end, outcome) = match reached {
            (Some(end), _) => (end, Some(Ok(REMOTE.into()))),
            (None, Elsewhere::Refuses) => {
                (pipe::pipe().0, Some(Err(ErrorKind::ConnectionRefused.into())))
            }
            (None, how) => {
                let (near, far) = pipe::pipe();
                self.dialed.push((address.port(), far));
                (near, (how == Elsewhere::Answers).then(|| Ok(REMOTE.into())))
            }
        };
        if let Some(rewrite) = self.rewrites.clone() {
            end.rewrite_with(move |frame| rewrite(id, to, frame));
        }
        end.delay(self.delay_ms);
        if let Some(links) = &mut self.links {
            let [there, back] = end.routes();
            links.add(id, to, there);
            links.add(to, id, back);
        }
        outcome.into_iter().for_each(|it| stream.connected(it, &mut self[id].inputs));
        self[id].dialed(stream, end).unwrap();
    }
}
