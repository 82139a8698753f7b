//! What the random simulators have in common: the time, the source of choices, the event queue, the network, the latency of disks,
//! the clocks of members, the coverage counters and the event log. A simulator adds its members, their faults and its oracles.
//!
//! All times are microseconds. The settings decide which random numbers are drawn, so a changed setting gives a seed another run.
//!
//! The playground compiles [`swarm`](crate::swarm) without this module. So the parts that `swarm` uses too are defined there.

mod network;
mod queue;
mod replica_disk;
#[cfg(test)]
mod tests;

pub(crate) use crate::swarm::counters::{counters, situations};
pub(crate) use crate::swarm::host::clock::Clocks;
pub(crate) use network::{Delay, Network, Splits};
pub(crate) use queue::Queue;
pub(crate) use replica_disk::ReplicaDisk;

use crate::choices::Choices;
use crate::cluster::shuffle_but_writes;
use std::collections::VecDeque;
use std::fmt::Write as _;

pub(crate) const SECOND: u64 = 1_000_000;
/// The most ticks at one moment. A machine whose deadline does not move would use more.
const MOST_TICKS: u32 = 1_000;

/// A deadline that a simulator computes from its state, because every step may move it. Of two timers at the same time, the smaller
/// one fires first.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(crate) enum Timer {
    /// The next write in one of a member's queues of writes is done.
    Disk {
        queue: usize,
        member: usize,
    },
    Member(usize),
    Client(usize),
}

impl Timer {
    /// The timer of a member's first or only queue of writes.
    pub(crate) const fn disk(member: usize) -> Self {
        Self::Disk { queue: 0, member }
    }
}

/// What happens next.
#[derive(PartialEq, Eq, Debug)]
pub(crate) enum Next<E> {
    Event(E),
    Timer(Timer),
}

/// The surroundings of the members of one run. `A` is an address in the network, and `E` an event in the queue.
#[derive(Debug)]
pub(crate) struct World<A, E> {
    pub(crate) now: u64,
    pub(crate) rng: Choices,
    pub(crate) queue: Queue<E>,
    pub(crate) network: Network,
    pub(crate) splits: Splits<A>,
    /// How long a write takes.
    pub(crate) disk: Delay,
    /// How many steps the simulator has counted, and its hash of their outputs.
    pub(crate) events: u64,
    pub(crate) hash: u64,
    /// One line for each event, if that was requested.
    pub(crate) event_log: Option<String>,
    /// How many ticks in a row have happened at this moment.
    ticks: u32,
}

impl<A: Ord + Copy, E> World<A, E> {
    /// A world at its first second. Its network and its disks have no faults and take no time.
    pub(crate) fn new(rng: Choices, with_log: bool) -> Self {
        Self {
            now: SECOND,
            rng,
            queue: Queue::new(),
            network: Network::INSTANT,
            splits: Splits::new(),
            disk: Delay::NONE,
            events: 0,
            hash: 0,
            event_log: with_log.then(String::new),
            ticks: 0,
        }
    }

    /// Adds a line to the event log, if there is one.
    pub(crate) fn log(&mut self, line: impl FnOnce() -> String) {
        if let Some(log) = &mut self.event_log {
            write_line(log, self.now, &line());
        }
    }

    /// Plans an event, whatever the network does.
    pub(crate) fn after(&mut self, delay: u64, event: E) {
        self.queue.push(self.now + delay, event);
    }

    /// Advances the time to the first event or to this timer, and returns that. At equal times the event comes first. If both are
    /// later than `end`, it advances the time to `end`.
    pub(crate) fn advance(&mut self, end: u64, timer: Option<(u64, Timer)>) -> Option<Next<E>> {
        let event = self.queue.first_time().map(|at| (at, None));
        let next = event.into_iter().chain(timer.map(|(at, timer)| (at, Some(timer)))).min();
        let Some((at, timer)) = next.filter(|it| it.0 <= end) else {
            (self.now, self.ticks) = (end, 0);
            return None;
        };
        let is_tick_at_once = at <= self.now && matches!(timer, Some(Timer::Member(_)));
        self.ticks = if is_tick_at_once { self.ticks.saturating_add(1) } else { 0 };
        self.now = self.now.max(at);
        timer.map(Next::Timer).or_else(|| self.queue.pop().map(Next::Event))
    }

    /// Whether members get ticks without end, so that no time passes.
    pub(crate) const fn is_stuck(&self) -> bool {
        self.ticks > MOST_TICKS
    }

    /// Whether a split stops a packet, or the network loses it.
    pub(crate) fn loses(&mut self, from: A, to: A) -> bool {
        !self.splits.connects(from, to) || self.network.loses(&mut self.rng)
    }

    /// Plans the arrivals of a packet that is not lost and that its sender holds back for `delay`. `is_own` says that a member sends
    /// it to itself.
    pub(crate) fn send(&mut self, is_own: bool, delay: u64, packet: E)
    where
        E: Clone,
    {
        let (queue, sent_at) = (&mut self.queue, self.now + delay);
        self.network.carry(&mut self.rng, is_own, &mut |took| {
            queue.push(sent_at + took, packet.clone());
        });
    }

    /// Adds a write to those under way, with the time at which it is done. Writes keep their order.
    pub(crate) fn begin_write<T>(&mut self, pending: &mut VecDeque<(u64, T)>, write: T) {
        let done = self.now + self.disk.draw(&mut self.rng);
        pending.push_back((done.max(pending.back().map_or(0, |it| it.0)), write));
    }

    /// Puts the outputs of a step in any order in which writes keep theirs. If the member is to crash before one of them, drops that
    /// one and the rest, and returns true.
    pub(crate) fn reorder_outputs<T>(
        &mut self,
        outputs: &mut Vec<T>,
        is_write: fn(&T) -> bool,
        crashes_before: Option<usize>,
    ) -> bool {
        shuffle_but_writes(outputs, is_write, &mut |bound| self.rng.below(bound));
        let kept = crashes_before.and_then(|it| it.checked_rem(outputs.len()));
        kept.inspect(|kept| outputs.truncate(*kept)).is_some()
    }
}

/// Adds a line with its time to an event log.
pub(crate) fn write_line(log: &mut String, now: u64, line: &str) {
    let _ = writeln!(log, "{:>12.3} {line}", now as f64 / 1_000.0);
}

/// Lists coverage counters: how many are above zero, and then one line for each. It leaves out those at the positions in `never`.
pub(crate) fn coverage_lines(words: &[&[&str]], counts: &[u64], never: &[usize]) -> String {
    let (mut hit, mut all, mut lines) = (0, 0, String::new());
    for (at, (words, count)) in words.concat().into_iter().zip(counts).enumerate() {
        if !never.contains(&at) {
            (hit, all) = (hit + usize::from(*count > 0), all + 1);
            let _ = write!(lines, "\n  {count:>10}  {words}");
        }
    }
    format!("marks       {hit} hit of {all}{lines}")
}
