//! Which nodes run. The failure detector watches the nodes that share a group with this one, and [gossip](quorate::membership::gossip)
//! all of them. Gossip also carries the version of the map, and the addresses of nodes that have moved.
//!
//! The detector would ping each node ten times a second. In a cluster of more than [`PINGED`] nodes, gossip *vouches* for a node
//! instead, while nothing speaks against it. So the traffic of an idle node does not grow with the cluster.

use super::driver::Driver;
use super::view::Whereabouts;
use super::wire::{Topic, encode_marked};
use crate::service::Service;
use crate::sorted::{SortedMap, SortedSet};
use quorate::Machine as _;
use quorate::id::{Incarnation, NodeId};
use quorate::limits::SEEDS;
use quorate::membership::detector::Verdict;
use quorate::membership::gossip::{self, Input, Output, State, Update};
use quorate::membership::{Address, Gossip};
use quorate::time::{Instant, Span};
use serde::{Deserialize, Serialize};

/// In a cluster of up to so many nodes, the detector pings all.
pub(super) const PINGED: usize = 8;
/// The time between two probes, in election timeouts.
const INTERVAL: u64 = 3;
/// A disk hangs if it has finished no write for so long.
const STUCK: Span = Span::secs(10);

#[derive(Debug, Serialize, Deserialize)]
struct Message {
    message: gossip::Message,
    updates: Vec<Update>,
    version: u64,
    moved: Vec<(NodeId, Whereabouts)>,
    /// Whether the disk of the sender hangs.
    is_stuck: bool,
}

#[derive(Debug)]
pub(super) struct Liveness {
    gossip: Gossip,
    /// When to look for nodes that are connected, and that gossip has not found.
    look_at: Instant,
    /// The last start of each other node that was heard, and when.
    heard: SortedMap<NodeId, (Incarnation, Instant)>,
    /// The nodes that have said that their disk hangs, and since when this one waits for its own.
    stuck: SortedSet<NodeId>,
    pub(super) writes_since: Option<Instant>,
}

impl Liveness {
    pub(super) fn new(me: NodeId, start: Incarnation, timeout: Span) -> Self {
        let config = gossip::Config {
            probe_interval: timeout.times(INTERVAL),
            probe_timeout: timeout.divided(2),
            suspicion_least: timeout.times(4),
            suspicion_most: timeout.times(8),
            heal_interval: timeout.times(10),
            nodes: 2 * super::map::membership::MOST,
            ..gossip::Config::lan(me, address_of(me), start)
        };
        Self {
            gossip: Gossip::new(config),
            look_at: Instant::ORIGIN,
            heard: SortedMap::new(),
            stuck: SortedSet::new(),
            writes_since: None,
        }
    }

    pub(super) fn deadline(&self) -> Option<Instant> {
        self.gossip.deadline()
    }

    fn state(&self, node: NodeId) -> Option<State> {
        self.gossip.record(node).map(|it| it.state)
    }
}

/// Nodes reach each other by their numbers, so these are their addresses for gossip.
fn address_of(node: NodeId) -> Address {
    let mut bytes = [0; Address::BYTES];
    bytes.iter_mut().zip(node.number().to_le_bytes()).for_each(|(to, from)| *to = from);
    Address::new(bytes)
}

impl<S: Service> Driver<S> {
    /// Whether a node runs, as far as this one knows.
    pub(super) fn runs(&self, node: NodeId) -> bool {
        match self.node.detector().verdict(node) {
            _ if node == self.view.me => true,
            Some(verdict) => verdict == Verdict::Alive,
            None => {
                self.view.reached.contains_key(&node)
                    && self.liveness.state(node).is_some_and(|it| !it.is_departed())
            }
        }
    }

    /// Whether gossip has found that no node reaches this one.
    pub(super) fn is_down(&self, node: NodeId) -> bool {
        self.liveness.state(node).is_none_or(State::is_departed)
    }

    /// Whether the disk of a node hangs. It answers, but could take no replica.
    pub(super) fn is_stuck(&self, node: NodeId) -> bool {
        match self.liveness.writes_since {
            since if node == self.view.me => {
                since.is_some_and(|at| self.now.mono.since(at) >= STUCK)
            }
            _ => self.liveness.stuck.contains(&node),
        }
    }

    /// A message of this start of another node has arrived.
    pub(super) fn hear_start(&mut self, node: NodeId, start: Incarnation) {
        if self.liveness.heard.insert(node, (start, self.now.mono)).is_none_or(|it| it.0 != start) {
            self.liveness.heard.retain(|node, _| self.frames.contains_key(node));
            self.has_returned(node);
            self.tell_version(node);
        }
    }

    /// The start of a node that needs no ping: it is connected, no node suspects it, and it has answered its last probe.
    pub(super) fn vouches_for(&self, node: NodeId) -> Option<Incarnation> {
        let (start, at) =
            *self.liveness.heard.get(&node).filter(|_| self.frames.len() >= PINGED)?;
        // Each round probes every node once, in another order.
        let rounds = self.settings.election_timeout.times(INTERVAL * 2 * self.frames.len() as u64);
        let is_well = self.view.reached.contains_key(&node)
            && self.liveness.state(node) == Some(State::Alive);
        let is_alive = self.node.detector().verdict(node) == Some(Verdict::Alive);
        (is_well && is_alive && self.now.mono.since(at) < rounds).then_some(start)
    }

    pub(super) fn hear_gossip(&mut self, from: NodeId, bytes: &[u8]) {
        let Ok(Message { message, updates, version, moved, is_stuck }) =
            postcard::from_bytes(bytes)
        else {
            return;
        };
        self.hear_version(from, version);
        self.liveness.stuck.retain(|it| *it != from && self.frames.contains_key(it));
        self.liveness.stuck.extend(is_stuck.then_some(from));
        moved.into_iter().for_each(|(node, said)| self.view.hear(node, said));
        self.step_gossip(Input::Message { from: address_of(from), message, updates: &updates });
    }

    /// Takes the steps that are due.
    pub(super) fn follow_gossip(&mut self) {
        let now = self.now.mono;
        if self.view.membership().is_some() && now >= self.liveness.look_at {
            self.liveness.look_at = now.after(self.settings.election_timeout);
            // The detector says nothing more of a node that no longer shares a group with this one.
            for node in Vec::from_iter(self.silent.iter().copied().filter(|it| self.runs(*it))) {
                self.silent.remove(&node);
                self.has_returned(node);
            }
            let is_missing =
                |node: &&NodeId| self.liveness.state(**node).is_none_or(State::is_departed);
            let seeds = Vec::from_iter(
                self.view.reached.keys().filter(is_missing).take(SEEDS).map(|it| address_of(*it)),
            );
            if !seeds.is_empty() || self.liveness.deadline().is_none() {
                self.step_gossip(Input::Join { seeds: &seeds });
            }
        }
        if self.liveness.deadline().is_some_and(|at| at <= now) {
            self.step_gossip(Input::Tick);
        }
    }

    fn step_gossip(&mut self, input: Input<'_>) {
        let (mut outputs, is_stuck) = (Vec::new(), self.is_stuck(self.view.me));
        // Gossip refuses only too many seeds.
        let _ = self.liveness.gossip.step(self.now, input, &mut outputs);
        for output in outputs {
            let Output::Send { to, message, updates } = output else { continue };
            let Some((_, frames)) = self.frames.iter_mut().find(|it| address_of(*it.0) == to)
            else {
                continue;
            };
            let moved = self.view.moved().map(|(node, said)| (node, said.clone())).collect();
            let (updates, version) = (updates.iter().copied().collect(), self.view.version());
            frames.push(&encode_marked(
                Topic::Gossip,
                &Message { message, updates, version, moved, is_stuck },
            ));
        }
    }
}
