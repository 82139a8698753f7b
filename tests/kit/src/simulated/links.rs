//! Links with a bandwidth and a latency. All connections of a node share its link, in equal parts, as with TCP.

use super::pipe::Route;
use quorate::time::Span;
use std::collections::BTreeMap;

/// The links move bytes once in so many microseconds. That is also their shortest latency.
pub(super) const TICK: u64 = 500;
/// The bytes that a connection sends before the next one has its turn, on the narrowest link.
const PACKET: usize = 1_500;

/// The same link for each node.
pub struct Links {
    /// In bytes a second, for each direction.
    pub rate: u64,
    pub round_trip: Span,
    /// The bytes that each node has been sent by the others.
    pub received: BTreeMap<u8, u64>,
    /// The next one to send comes first.
    routes: Vec<Between>,
    /// The bytes that each direction of each link has carried ahead of its rate.
    debts: BTreeMap<Direction, u64>,
}

struct Between {
    from: u8,
    to: u8,
    route: Route,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Direction {
    Out(u8),
    In(u8),
}

impl Links {
    pub const fn new(rate: u64, round_trip: Span) -> Self {
        Self {
            rate,
            round_trip,
            received: BTreeMap::new(),
            routes: Vec::new(),
            debts: BTreeMap::new(),
        }
    }

    pub(super) fn add(&mut self, from: u8, to: u8, route: Route) {
        self.routes.push(Between { from, to, route });
    }

    /// A tick has passed.
    pub(super) fn tick(&mut self, now: u64) {
        let carried = self.rate * TICK / 1_000_000;
        let arrival = now + (self.round_trip.as_micros() / 2).saturating_sub(TICK);
        self.routes.retain(|it| it.route.is_open());
        self.debts.values_mut().for_each(|it| *it = it.saturating_sub(carried));
        while let Some(at) = self.routes.iter().position(|it| self.may_send(it, carried)) {
            let it = self.routes.remove(at);
            let sent = it.route.send(PACKET.max(carried as usize / 8), arrival) as u64;
            for direction in [Direction::Out(it.from), Direction::In(it.to)] {
                *self.debts.entry(direction).or_default() += sent;
            }
            *self.received.entry(it.to).or_default() += sent;
            self.routes.push(it);
        }
        self.routes.iter().for_each(|it| it.route.deliver(now));
    }

    fn may_send(&self, it: &Between, carried: u64) -> bool {
        let is_free = |direction| self.debts.get(&direction).is_none_or(|it| *it < carried);
        it.route.has_waiting() && is_free(Direction::Out(it.from)) && is_free(Direction::In(it.to))
    }
}
