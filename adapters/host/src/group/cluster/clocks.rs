//! Notices that the civil clocks of two nodes differ too much, also while all groups are idle.
//!
//! A follower refuses entries whose timestamps are too far ahead of its clock. So each node sends its clock to the others once a
//! second. A delay makes a clock seem behind, but never ahead. Therefore a node finds only clocks that are ahead of its own, and tells
//! their nodes. A program that does not know these messages ignores them.

use super::Io;
use super::driver::Driver;
use super::liveness::PINGED;
use super::wire::encode_marked;
use crate::logging::{Level, Line};
use crate::observer::readable;
use crate::service::Service;
use crate::sorted::SortedMap;
use quorate::hlc;
use quorate::id::NodeId;
use quorate::time::{Instant, Span, Wall};
use serde::{Deserialize, Serialize};

/// What the bytes of these messages begin with.
const MARK: &[u8] = b"civil clock";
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
    send_at: Instant,
    log_at: Instant,
}

impl<S: Service> Driver<S> {
    /// Handles these bytes of another node, if they are its clock.
    pub(super) fn hear_clock(&mut self, from: NodeId, bytes: &[u8]) {
        let reading =
            bytes.strip_prefix(MARK).and_then(|it| postcard::from_bytes::<Reading>(it).ok());
        let Some((reading, own)) = reading.zip(self.now.wall) else { return };
        let ahead = Span::micros(reading.clock.saturating_sub(own.as_micros()));
        let difference = match reading.ahead {
            _ if ahead > hlc::Config::default().max_offset => Some(Difference::Ahead(ahead)),
            behind => behind.map(Span::micros).map(Difference::Behind),
        };
        match difference {
            Some(it) => {
                self.clocks.differing.insert(from, (it, self.now.mono));
            }
            None if self.clocks.differing.remove(&from).is_some() => self.has_returned(from),
            None => {}
        }
    }

    /// Sends this node's clock and logs a wrong one, if that is due.
    pub(super) fn follow_clocks(&mut self, io: &mut impl Io) {
        let now = self.now.mono;
        let Some(clock) = self.now.wall.map(Wall::as_micros).filter(|_| now >= self.clocks.send_at)
        else {
            return;
        };
        // So the traffic of a node does not grow with its cluster.
        let stretch = self.frames.len().div_ceil(PINGED - 1).max(1) as u64;
        self.clocks.send_at = now.after(PERIOD.times(stretch));
        self.clocks.differing.retain(|_, (_, at)| now.since(*at) < FRESH.times(stretch));
        for (node, frames) in &mut self.frames {
            let ahead = match self.clocks.differing.get(node) {
                Some((Difference::Ahead(by), _)) => Some(by.as_micros()),
                _ => None,
            };
            frames.push(&encode_marked(MARK, &Reading { clock, ahead }));
        }
        if let Some(line) = self.clock_trouble().filter(|_| now >= self.clocks.log_at) {
            self.clocks.log_at = now.after(PAUSE);
            io.log(&Line::new(Level::Warn, line).by(self.settings.me));
        }
    }

    /// Whether a node's clock is the wrong one. That of this node is if it differs from those of a majority.
    pub(super) fn has_wrong_clock(&self, node: NodeId) -> bool {
        let is_own = self.clocks.differing.len() > self.frames.len().div_ceil(2);
        if node == self.settings.me {
            is_own
        } else {
            !is_own && self.clocks.differing.contains_key(&node)
        }
    }

    /// Which clock is wrong, by how much, and what to do. `None` if this node knows of no such clock.
    pub(super) fn clock_trouble(&self) -> Option<String> {
        let (node, (difference, _)) = self.clocks.differing.first_key_value()?;
        let (by, own, other) = match *difference {
            Difference::Ahead(by) => (readable(by), "behind", "ahead of"),
            Difference::Behind(by) => (readable(by), "ahead of", "behind"),
        };
        Some(if self.has_wrong_clock(self.settings.me) {
            format!(
                "the clock of this node is {by} {own} that of node {node}, and differs from those of most nodes; correct it"
            )
        } else {
            format!(
                "the clock of node {node} is {by} {other} this node's clock, so one of them refuses the log entries of the other; \
                 correct the clock that is wrong"
            )
        })
    }

    /// How far this node's clock is ahead of those of most nodes, and how far behind.
    pub(super) fn clock_offsets(&self) -> (Span, Span) {
        let first = self.clocks.differing.values().next();
        match first.filter(|_| self.has_wrong_clock(self.settings.me)) {
            Some((Difference::Behind(by), _)) => (*by, Span::ZERO),
            Some((Difference::Ahead(by), _)) => (Span::ZERO, *by),
            None => (Span::ZERO, Span::ZERO),
        }
    }
}
