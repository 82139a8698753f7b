//! Which nodes are silent. Only a node's own frames show that it runs, and the answer only wakes groups.

use crate::sorted::SortedMap;
use quorate::id::{Members, Slot};
use quorate::time::{Instant, Span};

pub(super) struct Liveness {
    /// The election timeout. A node gets a frame at least that often, and is silent after twice that time without one.
    timeout: Span,
    heard: SortedMap<Slot, Instant>,
    pub(super) silent: Members,
    /// The nodes that have got a frame since the last look.
    reached: Members,
    look_at: Instant,
    /// Whether a silent node was heard since then.
    has_returned: bool,
}

impl Liveness {
    pub(super) const fn new(timeout: Span) -> Self {
        Self {
            timeout,
            heard: SortedMap::new(),
            silent: Members::NONE,
            reached: Members::NONE,
            look_at: Instant::ORIGIN,
            has_returned: false,
        }
    }

    /// Watches these nodes, and no others.
    pub(super) fn watch(&mut self, now: Instant, nodes: Members) {
        self.heard =
            nodes.iter().map(|it| (it, self.heard.get(&it).copied().unwrap_or(now))).collect();
    }

    pub(super) fn hear(&mut self, now: Instant, node: Slot) {
        self.heard.entry(node).and_modify(|it| *it = now);
        self.has_returned |= self.silent.contains(node);
        self.silent = self.silent.without(node);
    }

    pub(super) const fn reach(&mut self, nodes: Members) {
        self.reached = self.reached.and(nodes);
    }

    /// Returns the nodes that need a frame, and whether a node has fallen silent or has returned. A `round_trip` replaces a
    /// shorter timeout.
    pub(super) fn look(&mut self, now: Instant, round_trip: Span) -> (Members, bool) {
        if now < self.look_at {
            return (Members::NONE, false);
        }
        // The frames of the others wait while this node does not run.
        let is_late = now.since(self.look_at) > self.timeout;
        self.look_at = now.after(self.timeout.divided(2));
        let is_silent = |it: &(&Slot, &Instant)| {
            now.since(*it.1) > self.timeout.max(round_trip).times(2) && !is_late
        };
        let fallen = self
            .heard
            .iter()
            .filter(is_silent)
            .map(|it| *it.0)
            .collect::<Members>()
            .minus(self.silent);
        let all: Members = self.heard.keys().copied().collect();
        self.silent = self.silent.and(fallen).shared(all);
        (
            all.minus(std::mem::replace(&mut self.reached, Members::NONE)),
            std::mem::take(&mut self.has_returned) || !fallen.is_empty(),
        )
    }

    pub(super) const fn deadline(&self) -> Instant {
        self.look_at
    }
}
