//! How long a client waits for each node.
//!
//! Only a late answer makes the client wait longer, and only for that node. Silence does not: the next attempt goes to another node, and
//! a longer wait for a dead leader would delay the client's way to the next one.

use super::Config;
use crate::bounded::Map;
use crate::limits::MOST;
use crate::pace::Retry;
use crate::time::{Instant, Span};

/// A node can make a client wait for at most so many times [`Config::attempt`], and for half of [`Config::give_up`].
const LONGEST: u64 = 8;

pub(super) fn longest(config: &Config) -> Span {
    config.attempt.times(LONGEST).min(config.give_up.divided(2)).max(config.attempt)
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
struct Node {
    retry: Retry,
    /// The oldest attempt that it has not answered, or zero; and when that was sent.
    timed: u64,
    timed_at: Instant,
}

/// A node that finds no room here is forgotten, and begins with [`Config::attempt`] again.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(super) struct Patience {
    /// The node that was asked last. It is not on the heap, because a process with thousands of clients would wait for that memory.
    last: Option<(u8, Node)>,
    others: Map<u8, Node, { MOST.members }>,
}

impl Patience {
    pub(super) const NONE: Self = Self { last: None, others: Map::new() };

    /// Notes an attempt, and returns how long to wait for its answer.
    pub(super) fn send(&mut self, now: Instant, node: u8, attempt: u64, config: &Config) -> Span {
        let least = config.attempt;
        let most = longest(config);
        let new = Node { retry: Retry::between(least, most), timed: 0, timed_at: now };
        if let Some((former, it)) = self.last.take_if(|it| it.0 != node) {
            self.last = self.others.remove(&node).map(|it| (node, it));
            let _ = self.others.insert(former, it);
        }
        let (_, it) = self.last.get_or_insert((node, new));
        it.retry = it.retry.within(least, most);
        if it.timed == 0 || now.since(it.timed_at) > most {
            it.timed = attempt;
            it.timed_at = now;
        }
        it.retry.wait()
    }

    /// Notes an answer. Only one that serves the client is measured: a refusal is quick, and `Unknown` waits for a failure.
    pub(super) fn hear(&mut self, now: Instant, node: u8, attempt: u64, has_served: bool) {
        let known = match &mut self.last {
            Some((last, it)) if *last == node => Some(it),
            _ => self.others.get_mut(&node),
        };
        let Some(it) = known.filter(|it| it.timed <= attempt) else { return };
        if has_served && it.timed == attempt && attempt > 0 {
            it.retry.measure(now.since(it.timed_at));
        }
        it.timed = 0;
    }
}
