//! Notices that the wall clocks of two nodes differ too much, also while all groups are idle.
//!
//! An idle group does not tell its followers the time. So each node sends its clock to the others once a
//! second. A delay makes a clock seem behind, but never ahead. Therefore a node finds only clocks that are ahead of its own, and tells
//! their nodes. A program that does not know these messages ignores them.

use super::liveness::PINGED;
use super::wire::{Frames, Topic, encode_marked};
use crate::logging::{Level, Line};
use crate::observer::readable;
use crate::sorted::SortedMap;
use quorate::hlc;
use quorate::id::NodeId;
use quorate::time::{Instant, Now, Span, Wall};
use serde::{Deserialize, Serialize};

/// How often a node sends its clock, and for how long the last message of another node counts.
const PERIOD: Span = Span::secs(1);
const FRESH: Span = Span::secs(5);
/// The shortest time between two log lines about clocks.
const PAUSE: Span = Span::secs(60);

/// The sender's clock, and how far the receiver's is ahead of it. Both are in microseconds.
#[derive(Serialize, Deserialize)]
struct Reading {
    clock: u64,
    ahead: Option<u64>,
}

/// How another node's clock differs from this one's.
#[derive(Clone, Copy, Debug)]
enum Difference {
    Ahead(Span),
    Behind(Span),
}

/// What a node knows about clocks that differ too much from its own.
#[derive(Default, Debug)]
pub(super) struct Clocks {
    /// With the time of the message that showed it.
    differing: SortedMap<NodeId, (Difference, Instant)>,
    /// How many other nodes there are.
    others: usize,
    send_at: Instant,
    log_at: Instant,
}

impl Clocks {
    /// Takes the clock of another node. Returns whether that has just become right.
    pub(super) fn hear(&mut self, now: Now, from: NodeId, bytes: &[u8]) -> bool {
        let reading = postcard::from_bytes::<Reading>(bytes).ok();
        let Some((reading, own)) = reading.zip(now.wall) else { return false };
        let ahead = Span::micros(reading.clock.saturating_sub(own.as_micros()));
        let difference = match reading.ahead {
            _ if ahead > hlc::Config::default().max_offset => Some(Difference::Ahead(ahead)),
            behind => behind.map(Span::micros).map(Difference::Behind),
        };
        match difference {
            Some(it) => {
                self.differing.insert(from, (it, now.mono));
                false
            }
            None => self.differing.remove(&from).is_some(),
        }
    }

    /// Sends this node's clock, and returns the line about a wrong one, if that is due.
    pub(super) fn follow(
        &mut self,
        Now { mono: now, wall }: Now,
        frames: &mut SortedMap<NodeId, Frames>,
    ) -> Option<Line> {
        self.others = frames.len();
        let clock = wall.map(Wall::as_micros).filter(|_| now >= self.send_at)?;
        // So the traffic of a node does not grow with its cluster.
        let stretch = self.others.div_ceil(PINGED - 1).max(1) as u64;
        self.send_at = now.after(PERIOD.times(stretch));
        self.differing.retain(|_, (_, at)| now.since(*at) < FRESH.times(stretch));
        for (node, frames) in frames {
            let ahead = match self.differing.get(node) {
                Some((Difference::Ahead(by), _)) => Some(by.as_micros()),
                _ => None,
            };
            frames.push(&encode_marked(Topic::Clock, &Reading { clock, ahead }));
        }
        let line = self.trouble().filter(|_| now >= self.log_at)?;
        self.log_at = now.after(PAUSE);
        Some(Line::new(Level::Warn, line))
    }

    /// Whether the clock of this node differs from those of a majority.
    fn is_own_wrong(&self) -> bool {
        self.differing.len() > self.others.div_ceil(2)
    }

    /// Whether most of so many running nodes, this one included, are not known to have another time.
    pub(super) fn is_shared_by_most(&self, running: usize) -> bool {
        self.differing.len() * 2 < running
    }

    /// Whether the clock of a node is the wrong one.
    pub(super) fn is_wrong(&self, node: NodeId, me: NodeId) -> bool {
        if self.is_own_wrong() { node == me } else { self.differing.contains_key(&node) }
    }

    /// Which clock is wrong, by how much, and what to do. `None` if this node knows of no such clock.
    pub(super) fn trouble(&self) -> Option<String> {
        let (node, (difference, _)) = self.differing.first_key_value()?;
        let (by, own, other) = match *difference {
            Difference::Ahead(by) => (readable(by), "behind", "ahead of"),
            Difference::Behind(by) => (readable(by), "ahead of", "behind"),
        };
        Some(if self.is_own_wrong() {
            format!(
                "the clock of this node is {by} {own} that of node {node}, and differs from those of most nodes; correct it"
            )
        } else {
            format!(
                "the clock of node {node} is {by} {other} this node's clock; correct the clock that is wrong"
            )
        })
    }

    /// How far this node's clock is ahead of those of most nodes, and how far behind.
    pub(super) fn offsets(&self) -> (Span, Span) {
        let first = self.differing.values().next();
        match first.filter(|_| self.is_own_wrong()) {
            Some((Difference::Behind(by), _)) => (*by, Span::ZERO),
            Some((Difference::Ahead(by), _)) => (Span::ZERO, *by),
            None => (Span::ZERO, Span::ZERO),
        }
    }
}
