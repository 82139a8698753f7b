//! The simulated nodes, each with a failure detector and gossip, and the network between them. Only
//! the delay and loss of packets are drawn here; the caller injects the other faults.

use super::oracle::{Broken, Incarnations, Known, Thought};
use super::{Network, Report, SECOND};
use crate::choices::Choices;
use crate::world::{self, Delay, Next, Timer, World};
use quorate::Machine;
use quorate::id::{Incarnation, NodeId};
use quorate::membership::Address;
use quorate::membership::detector::{self, Detector, Verdict};
use quorate::membership::gossip::{self, Gossip, Update, Updates};
use quorate::rng::Rng;
use quorate::time::{Instant, Now};
use quorate_host::sorted::SortedSet;

/// The fault of a link from one node to another.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Link {
    /// All packets are lost.
    Down,
    /// The link alternates between up and down every 300 ms.
    Flaps,
}

/// A packet. Hosts add their own incarnation to every packet. Gossip has separate incarnations,
/// which also increase when a node refutes a suspicion.
#[derive(Clone, Debug)]
enum Packet {
    Detector(detector::Message),
    Gossip(Incarnation, gossip::Message, Updates),
}

/// A packet under way, after its sender and its receiver.
type Flight = (usize, usize, Packet);

/// A node, with its machines if it runs.
#[derive(Debug)]
struct Node {
    incarnation: u64,
    machines: Option<(Detector, Gossip)>,
    /// It is paused until this time.
    paused_until: u64,
    /// The nodes that its detector suspects.
    suspected: SortedSet<NodeId>,
    /// Set if it must restart with an incarnation above this one.
    outlived: Option<u64>,
}

/// The nodes and their network.
#[derive(Debug)]
pub struct SimulatedNodes {
    /// The time, in microseconds.
    pub now: u64,
    network: Network,
    /// Its time is a copy of `now`, which callers may set.
    world: World<usize, Flight>,
    nodes: Vec<Node>,
    /// The links that alternate between up and down.
    flapping: SortedSet<(usize, usize)>,
    incarnations: [Incarnations; 2],
    report: Report,
}

pub(super) fn id(index: usize) -> NodeId {
    NodeId::new(index as u64 + 1)
}

fn index_of(node: NodeId) -> usize {
    usize::try_from(node.number()).map_or(usize::MAX, |number| number.wrapping_sub(1))
}

fn address(index: usize) -> Address {
    let mut bytes = [0; Address::BYTES];
    bytes[..8].copy_from_slice(&(index as u64).to_le_bytes());
    Address::new(bytes)
}

fn index_of_address(address: Address) -> usize {
    let [a, b, c, d, e, f, g, h, ..] = *address.bytes();
    usize::try_from(u64::from_le_bytes([a, b, c, d, e, f, g, h])).unwrap_or(usize::MAX)
}

impl SimulatedNodes {
    /// Creates nodes and starts them.
    pub fn new(count: u64, network: Network, rng: &mut Rng) -> Self {
        let node = |_| Node {
            incarnation: 0,
            machines: None,
            paused_until: 0,
            suspected: SortedSet::new(),
            outlived: None,
        };
        let (lost, repeated) = (rng.below(80), Some(rng.below(40)));
        let mut world = World::new(Choices::new(rng.draw()), false);
        let (latency, late) = match network {
            Network::Lan => (Delay { least: 300, spread: 2_500 }, Some((20, 20_000))),
            Network::Wan => (Delay { least: 40_000, spread: 40_000 }, None),
        };
        world.network = world::Network { latency, lost, repeated, late, loopback: None };
        let mut simulation = Self {
            now: world.now,
            network,
            world,
            nodes: (0..count).map(node).collect(),
            flapping: SortedSet::new(),
            incarnations: Default::default(),
            report: Report::default(),
        };
        (0..count).for_each(|node| simulation.start(node, 1));
        simulation
    }

    /// Whether a node runs.
    pub fn lives(&self, node: u64) -> bool {
        self.nodes[node as usize].machines.is_some()
    }

    /// Starts a node. Its incarnation is the last one plus `after`.
    pub fn start(&mut self, node: u64, after: u64) {
        let at = node as usize;
        let incarnation = Incarnation::new(self.nodes[at].incarnation + after);
        let seed = self.world.rng.draw();
        let (detector, gossip) = match self.network {
            Network::Lan => (
                detector::Config::lan(id(at), incarnation),
                gossip::Config::lan(id(at), address(at), incarnation),
            ),
            Network::Wan => (
                detector::Config::wan(id(at), incarnation),
                gossip::Config::wan(id(at), address(at), incarnation),
            ),
        };
        let detector = Detector::new(detector).expect("it is sound");
        let gossip = Gossip::new(gossip::Config { seed, ..gossip });
        self.nodes[at] = Node {
            incarnation: incarnation.number(),
            machines: Some((detector, gossip)),
            paused_until: 0,
            suspected: SortedSet::new(),
            outlived: None,
        };
        self.incarnations.iter_mut().for_each(|of| of.forget(id(at)));
        let all: Vec<_> = (0..self.nodes.len()).map(id).collect();
        let _ = self.sense(at, detector::Input::Peers(&all));
        let seeds = [address(0), address(1)];
        let _ = self.gossip(at, gossip::Input::Join { seeds: &seeds });
    }

    /// Crashes a node.
    pub fn crash(&mut self, node: u64) {
        self.nodes[node as usize].machines = None;
    }

    /// Pauses a node. Packets that arrive meanwhile are delivered when it continues.
    pub fn sleep(&mut self, node: u64, micros: u64) {
        self.nodes[node as usize].paused_until = self.now + micros;
    }

    /// Partitions the network into the nodes for which `is_here` is true, and the others.
    pub fn part(&mut self, mut is_here: impl FnMut(u64) -> bool) {
        self.world.splits.separate((0..self.nodes.len()).filter(|at| is_here(*at as u64)));
    }

    /// Adds a fault to the link from one node to another.
    pub fn link(&mut self, from: u64, to: u64, link: Link) {
        let (ends, cuts) = ((from as usize, to as usize), &mut self.world.splits.cuts);
        let (new, other) = match link {
            Link::Down => (cuts, &mut self.flapping),
            Link::Flaps => (&mut self.flapping, cuts),
        };
        new.insert(ends);
        other.remove(&ends);
    }

    /// Removes the partition and all faults of links.
    pub fn mend(&mut self) {
        self.world.splits.heal();
        self.flapping.clear();
    }

    /// Ends the loss and duplication of packets, and all pauses.
    pub fn calm(&mut self) {
        let network = &mut self.world.network;
        (network.lost, network.repeated, network.late) = (0, Some(0), None);
        self.nodes.iter_mut().for_each(|node| node.paused_until = 0);
        // Nodes that were paused receive their waiting packets soon.
        self.world.queue.hasten(self.now + SECOND);
    }

    /// A random running node.
    pub fn any_that_lives(&self, rng: &mut Rng) -> Option<u64> {
        let living: Vec<_> =
            (0..self.nodes.len() as u64).filter(|node| self.lives(*node)).collect();
        living.get(rng.below(living.len() as u64) as usize).copied()
    }

    /// What each running node believes about the others.
    pub fn known(&self) -> Known {
        let mut known = Known::default();
        for (at, node) in self.nodes.iter().enumerate() {
            known.lives.insert(id(at), node.machines.is_some());
            let Some((_, gossip)) = &node.machines else { continue };
            for other in (0..self.nodes.len()).map(id).filter(|other| *other != id(at)) {
                let Some(record) = gossip.record(other) else { continue };
                let detector = !node.suspected.contains(&other);
                let thought = Thought { detector, gossip: !record.state.is_departed() };
                known.thoughts.insert((id(at), other), thought);
            }
        }
        known
    }

    /// The results so far.
    pub fn report(&self) -> Report {
        self.report.clone()
    }

    /// Advances the simulated time and runs everything that becomes due.
    ///
    /// # Errors
    /// M3.
    pub fn run(&mut self, micros: u64) -> Result<(), Broken> {
        let end = self.now + micros;
        self.world.now = self.now;
        while let Some(next) = self.world.advance(end, self.first_timer()) {
            self.now = self.world.now;
            match next {
                Next::Event(flight) => self.arrive(flight)?,
                Next::Timer(Timer::Member(at)) => self.tick(at)?,
                Next::Timer(_) => {}
            }
        }
        self.now = end;
        Ok(())
    }

    fn first_timer(&self) -> Option<(u64, Timer)> {
        let due = |(at, node): (usize, &Node)| {
            let (detector, gossip) = node.machines.as_ref()?;
            let due = detector.deadline().into_iter().chain(gossip.deadline()).min()?;
            Some((due.as_micros().max(node.paused_until), Timer::Member(at)))
        };
        self.nodes.iter().enumerate().filter_map(due).min()
    }

    fn tick(&mut self, at: usize) -> Result<(), Broken> {
        self.sense(at, detector::Input::Tick)?;
        self.gossip(at, gossip::Input::Tick)?;
        // A node that is reported as outlived must restart with a later incarnation.
        if let Some(by) = self.nodes[at].outlived.take() {
            let later = by.saturating_sub(self.nodes[at].incarnation);
            self.start(at as u64, later + 1);
        }
        Ok(())
    }

    fn arrive(&mut self, (from, to, packet): Flight) -> Result<(), Broken> {
        let paused_until = self.nodes[to].paused_until;
        if paused_until > self.now && self.nodes[to].machines.is_some() {
            self.world.queue.postpone(paused_until, (from, to, packet));
            return Ok(());
        }
        match packet {
            Packet::Detector(message) => {
                self.sense(to, detector::Input::Message { from: id(from), message })
            }
            Packet::Gossip(incarnation, message, updates) => {
                // Every packet of a node shows the detector that it is alive.
                self.sense(to, detector::Input::Heard { from: id(from), incarnation })?;
                let from = address(from);
                self.gossip(to, gossip::Input::Message { from, message, updates: &updates })
            }
        }
    }

    fn sense(&mut self, at: usize, input: detector::Input<'_>) -> Result<(), Broken> {
        let now = Now { mono: Instant::from_micros(self.now), wall: None };
        let Some((detector, _)) = &mut self.nodes[at].machines else { return Ok(()) };
        let mut out = Vec::new();
        let _ = detector.step(now, input, &mut out);
        self.report.events += 1;
        for output in out {
            self.mix(&output);
            match output {
                detector::Output::Send { to, message } => {
                    self.send(at, index_of(to), Packet::Detector(message));
                }
                detector::Output::Verdict { peer, incarnation, verdict } => {
                    self.incarnations[0].note(id(at), peer, incarnation)?;
                    if verdict == Verdict::Alive {
                        self.nodes[at].suspected.remove(&peer);
                    } else {
                        self.nodes[at].suspected.insert(peer);
                        self.report.wronged += u64::from(self.lives(index_of(peer) as u64));
                    }
                }
                detector::Output::Outlived { by } => self.nodes[at].outlived = Some(by.number()),
                detector::Output::Health { .. } => {}
            }
        }
        Ok(())
    }

    fn gossip(&mut self, at: usize, input: gossip::Input<'_>) -> Result<(), Broken> {
        let now = Now { mono: Instant::from_micros(self.now), wall: None };
        let Some((_, gossip)) = &mut self.nodes[at].machines else { return Ok(()) };
        let mut out = Vec::new();
        let _ = gossip.step(now, input, &mut out);
        self.report.events += 1;
        for output in out {
            self.mix(&output);
            match output {
                gossip::Output::Send { to, message, updates } => {
                    let life = Incarnation::new(self.nodes[at].incarnation);
                    self.send(at, index_of_address(to), Packet::Gossip(life, message, updates));
                }
                gossip::Output::Up(Update { node, record })
                | gossip::Output::Down(Update { node, record })
                | gossip::Output::Left(Update { node, record }) => {
                    self.incarnations[1].note(id(at), node, record.incarnation)?;
                    let is_wrong = record.state.is_departed() && self.lives(index_of(node) as u64);
                    self.report.wronged += u64::from(is_wrong);
                }
                gossip::Output::Outlived { by } => self.nodes[at].outlived = Some(by.number()),
            }
        }
        Ok(())
    }

    fn mix(&mut self, output: &impl std::fmt::Debug) {
        let text = format!("{} {output:?}", self.now);
        let digest = quorate::codec::digest(text.as_bytes());
        self.report.hash = self.report.hash.rotate_left(5) ^ digest;
    }

    fn send(&mut self, from: usize, to: usize, packet: Packet) {
        let is_down =
            self.flapping.contains(&(from, to)) && !(self.now / 300_000).is_multiple_of(2);
        if to >= self.nodes.len() || is_down || self.world.loses(from, to) {
            return;
        }
        // Every pair of nodes in a wide network has its own distance.
        let pair = (from.min(to) * 31 + from.max(to)) as u64;
        let distance = if self.network == Network::Wan { Rng::new(pair).below(170_000) } else { 0 };
        self.world.now = self.now;
        self.world.send(false, distance, (from, to, packet));
    }
}
