//! The simulator's event loop on a network and a clock that the test controls, byte by byte.

mod cluster;
pub(crate) mod computer;
pub(crate) mod files;
pub(crate) mod five;
pub(crate) mod peers;
pub(crate) mod pipe;

pub(crate) use computer::Computer;
pub(crate) use files::{Of, Placed};
pub(crate) use pipe::End;

use quorate::id::GroupId;
use quorate::time::{Instant, Now, Wall};
use quorate_host::config::settings::Settings;
use quorate_host::server::{ConnectionId, Input, Listener, Output, Server};
use quorate_host::sorted::SortedMap;
use quorate_host::stream::Stream;
use quorate_sim::__private::EventLoop;
use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::io::ErrorKind;
use std::net::SocketAddr;
use std::ops::{Deref, DerefMut};
use std::rc::Rc;

pub(crate) const GROUP: GroupId = GroupId::new(1);
const REMOTE: ([u8; 4], u16) = ([127, 0, 0, 1], 50_000);

thread_local! {
    /// The node that has had the last turn. So one type can act as another program on each node.
    pub(crate) static CURRENT: Cell<u8> = const { Cell::new(0) };
}

pub(crate) struct Node {
    pub(crate) event_loop: EventLoop<End>,
    pub(crate) computer: Computer,
    /// The node to which each connection leads that this one has opened.
    targets: BTreeMap<ConnectionId, u8>,
    /// Says by what a job has [touched](computer::State::touched) whether its result is held back.
    pub(crate) holds: fn(&str) -> bool,
    pub(crate) held: Vec<Input>,
    /// How often the server has said that the listeners go on.
    pub(crate) accepts: usize,
    /// By how many milliseconds its civil clock is ahead of the others.
    pub(crate) clock_ahead: u64,
}

impl Deref for Node {
    type Target = EventLoop<End>;

    fn deref(&self) -> &Self::Target {
        &self.event_loop
    }
}

impl DerefMut for Node {
    fn deref_mut(&mut self) -> &mut Self::Target {
        &mut self.event_loop
    }
}

impl Node {
    /// Passes on the results that were held back, and holds no more.
    pub(crate) fn release(&mut self) {
        self.holds = |_| false;
        self.event_loop.inputs.append(&mut self.held);
    }

    pub(crate) fn sockets(&self) -> usize {
        self.streams.len()
    }

    /// Why the node has stopped by itself.
    #[track_caller]
    pub(crate) fn failure(&self) -> String {
        self.stopped.clone().expect("it has stopped").unwrap_err().0
    }

    /// Returns whether anything has moved.
    fn exchange(&mut self) -> bool {
        let mut has_moved = false;
        let EventLoop { streams, ready, .. } = &mut self.event_loop;
        ready.extend(
            streams.iter().filter(|(_, it)| !it.1.is_idle || !it.1.is_calm()).map(|it| *it.0),
        );
        self.event_loop.exchange(|stream, end, inputs| {
            let before = (end.moved, inputs.len());
            let has_more = stream.exchange(end, inputs);
            has_moved |= has_more || end.moved != before.0;
            end.is_idle = (end.moved, inputs.len()) == before && end.is_calm();
            has_more
        });
        has_moved
    }
}

/// What becomes of a connection to an address at which no node runs.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Elsewhere {
    Refuses,
    Hangs,
    /// The test gets the other end.
    Answers,
}

/// Takes the sender, the receiver and a frame.
type Rewrite = Rc<dyn Fn(u8, u8, Vec<u8>) -> Vec<u8>>;

pub(crate) struct World {
    /// The time in microseconds.
    micros: u64,
    /// By how many milliseconds all civil clocks were set forward.
    pub(crate) set_forward: u64,
    nodes: SortedMap<u8, Node>,
    pub(crate) elsewhere: Elsewhere,
    /// How long bytes take from one node to another.
    pub(crate) delay_ms: usize,
    /// A node that does nothing for now.
    pub(crate) suspended: Option<u8>,
    /// A node that receives no frame with these bytes, as if its program did not know them.
    pub(crate) loses: Option<(u8, &'static [u8])>,
    /// Changes the frames on the connections that nodes open from now on.
    pub(crate) rewrites: Option<Rewrite>,
    /// The first node of each pair cannot connect to the second.
    pub(crate) cuts: BTreeSet<(u8, u8)>,
    /// The time in milliseconds and the port of each attempt to connect.
    pub(crate) attempts: Vec<(u64, u16)>,
    /// The other ends of connections that the test answers, or that hang.
    pub(crate) dialed: Vec<(u16, End)>,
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
    pub(crate) fn new(elsewhere: Elsewhere) -> Self {
        let (nodes, cuts, attempts, dialed) = Default::default();
        Self {
            micros: 0,
            set_forward: 0,
            nodes,
            elsewhere,
            delay_ms: 0,
            suspended: None,
            loses: None,
            rewrites: None,
            cuts,
            attempts,
            dialed,
        }
    }

    /// These nodes, which have not taken a step yet.
    pub(crate) fn of(kind: Of, ids: impl IntoIterator<Item = u8>, elsewhere: Elsewhere) -> Self {
        let mut it = Self::new(elsewhere);
        ids.into_iter().for_each(|id| it.start(kind, id, Computer::new(id)));
        it
    }

    /// A group whose nodes have run for long enough to have a leader.
    pub(crate) fn running(kind: Of) -> Self {
        let count = match kind {
            Of::Raft(count) | Of::Cluster(count) | Of::Placed(Placed { founders: count, .. }) => {
                count
            }
            Of::Council | Of::Hybrid => 4,
        };
        let mut it = Self::of(kind, 1..=count, Elsewhere::Refuses);
        it.pass(3_000);
        it
    }

    pub(crate) fn now(&self) -> Now {
        let wall =
            Wall::from_micros(1_800_000_000_000_000 + self.micros + 1_000 * self.set_forward);
        Now::both(Instant::from_micros(1_000_000 + self.micros), wall)
    }

    pub(crate) const fn millis(&self) -> u64 {
        self.micros / 1_000
    }

    pub(crate) fn start(&mut self, kind: Of, id: u8, computer: Computer) {
        self.start_with(kind, id, Settings::default(), computer);
    }

    pub(crate) fn start_with(&mut self, kind: Of, id: u8, settings: Settings, computer: Computer) {
        self.add(id, files::open((kind, id), settings, &computer, self.now()).unwrap(), computer);
    }

    pub(crate) fn add(&mut self, id: u8, opened: (Server, Vec<Listener>), computer: Computer) {
        let node = Node {
            event_loop: EventLoop::new(opened),
            computer,
            targets: BTreeMap::new(),
            holds: |_| false,
            held: Vec::new(),
            accepts: 0,
            clock_ahead: 0,
        };
        self.nodes.insert(id, node);
    }

    /// Cuts the power of a node.
    pub(crate) fn crash(&mut self, id: u8) -> Computer {
        let computer = self.nodes.remove(&id).unwrap().computer;
        computer.lose_power();
        computer
    }

    /// Breaks the connections that `from` has opened to `to`, and refuses new ones. Bytes that were sent still arrive.
    pub(crate) fn cut_one_way(&mut self, from: u8, to: u8) {
        self.cuts.insert((from, to));
        let Some(Node { event_loop, targets, .. }) = self.nodes.get_mut(&from) else { return };
        let broken = event_loop.streams.iter_mut().filter(|it| targets.get(it.0) == Some(&to));
        broken.for_each(|(_, it)| it.1 = pipe::pipe().0);
    }

    /// Sends a frame in the name of a node, on its connection to another one.
    pub(crate) fn inject(&mut self, from: u8, to: u8, frame: &[u8]) {
        let node = &self[from];
        let open = node.streams.iter().find(|it| node.targets.get(it.0) == Some(&to));
        open.expect("the nodes are connected").1.1.put(frame);
        self.pass(2);
    }

    /// Separates a node from these others.
    pub(crate) fn cut(&mut self, id: u8, others: impl IntoIterator<Item = u8>) {
        for other in others {
            self.cut_one_way(id, other);
            self.cut_one_way(other, id);
        }
    }

    /// How many bytes have moved through the connections that are open.
    pub(crate) fn traffic(&self) -> usize {
        self.nodes.values().flat_map(|it| it.streams.values()).map(|it| it.1.moved).sum()
    }

    pub(crate) fn stop(&mut self, id: u8) {
        self[id].inputs.push(Input::stop());
        self.settle();
    }

    pub(crate) fn leader(&self) -> u8 {
        let leads =
            |it: &Node| it.stopped.is_none() && it.server.raft().is_some_and(|it| it.leads());
        *self.nodes.iter().find(|it| leads(it.1)).expect("there is a leader").0
    }

    /// Connects to a port, if a node listens there. The node has not taken a step since.
    pub(crate) fn try_connect(&mut self, port: u16) -> Option<End> {
        let node = self.nodes.get_mut(&((port % 100) as u8)).filter(|it| it.stopped.is_none())?;
        let suffix = format!(":{port}");
        let (near, far) = pipe::pipe();
        node.accept(|it| it.ends_with(&suffix), REMOTE.into(), far).map(|_| near)
    }

    pub(crate) fn connect(&mut self, port: u16) -> End {
        let end = self.try_connect(port).expect("a node listens");
        self.settle();
        end
    }

    /// The other end of the newest connection to this port.
    #[track_caller]
    pub(crate) fn answer(&mut self, port: u16) -> End {
        let newest = self.dialed.iter().rposition(|it| it.0 == port);
        self.dialed.remove(newest.expect("the node has connected")).1
    }

    /// When nodes have tried to connect to this port.
    pub(crate) fn attempts_on(&self, port: u16) -> Vec<u64> {
        self.attempts.iter().filter(|it| it.1 == port).map(|it| it.0).collect()
    }

    /// Lets time pass, and steps each server only when it has inputs or at its deadline.
    pub(crate) fn pass(&mut self, millis: u64) {
        if self.delay_ms == 0 {
            return self.pass_at_once(millis);
        }
        for _ in 0..millis {
            self.pass_at_once(1);
            self.nodes.values().flat_map(|it| it.streams.values()).for_each(|it| it.1.tick());
        }
    }

    fn pass_at_once(&mut self, millis: u64) {
        let until = self.micros + millis * 1_000;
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
    pub(crate) const fn jump(&mut self, millis: u64) {
        self.micros += millis * 1_000;
    }

    /// Runs until nothing is left to do at this time.
    pub(crate) fn settle(&mut self) {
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
    pub(crate) fn turn(&mut self, id: u8) -> bool {
        CURRENT.set(id);
        if let Some((_, part)) = self.loses.filter(|it| it.0 == id) {
            self[id].streams.values().for_each(|it| it.1.lose(part));
        }
        let (now, node) = (self.now(), &mut self[id]);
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
        outcome.into_iter().for_each(|it| stream.connected(it, &mut self[id].inputs));
        self[id].dialed(stream, end).unwrap();
    }
}
