//! The network: which addresses reach each other, and how packets are lost, repeated and delayed.

use crate::choices::Choices;
use quorate_host::sorted::{SortedMap, SortedSet};

/// A random duration: `least`, and less than `spread` more.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Delay {
    pub(crate) least: u64,
    pub(crate) spread: u64,
}

impl Delay {
    pub(crate) const NONE: Self = Self { least: 0, spread: 0 };

    /// `least`, and at most `jitter` more.
    pub(crate) const fn with_jitter(least: u64, jitter: u64) -> Self {
        Self { least, spread: jitter + 1 }
    }

    /// From half of `mean` to one and a half times it.
    pub(crate) const fn around(mean: u64) -> Self {
        Self::with_jitter(mean / 2, mean)
    }

    pub(crate) fn draw(self, rng: &mut Choices) -> u64 {
        self.least + rng.below(self.spread)
    }
}

/// What happens to packets. Probabilities are in thousandths. A fault that is `None` draws no random number, and one with the
/// probability 0 does.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Network {
    pub(crate) latency: Delay,
    pub(crate) lost: u64,
    /// The probability that a packet arrives twice. Each copy has its own latency.
    pub(crate) repeated: Option<u64>,
    /// The probability that a packet is late, and by how much.
    pub(crate) late: Option<(u64, u64)>,
    /// How long a member's packet to itself takes, if not as long as others.
    pub(crate) loopback: Option<u64>,
}

impl Network {
    /// No faults and no latency.
    pub(crate) const INSTANT: Self =
        Self { latency: Delay::NONE, lost: 0, repeated: None, late: None, loopback: None };

    /// Draws whether a packet is lost.
    pub(crate) fn loses(&self, rng: &mut Choices) -> bool {
        rng.below(1_000) < self.lost
    }

    /// Calls `arrive` with the time that each copy of a packet takes. The bytes of a fuzzer may lose, repeat or delay each copy.
    pub(super) fn carry(&self, rng: &mut Choices, is_own: bool, arrive: &mut dyn FnMut(u64)) {
        let is_repeated = self.repeated.is_some_and(|it| rng.below(1_000) < it);
        for _ in 0..=u8::from(is_repeated) {
            let late = self.late.filter(|it| rng.below(1_000) < it.0).map_or(0, |it| it.1);
            let took = late + self.latency.draw(rng);
            let took = self.loopback.filter(|_| is_own).unwrap_or(took);
            rng.copies(!is_own).for_each(|later| arrive(took + later));
        }
    }
}

/// Which addresses do not reach each other.
#[derive(Debug)]
pub(crate) struct Splits<A> {
    /// No packet passes from one side to another. An address that is not listed is on side 0.
    pub(crate) sides: SortedMap<A, u64>,
    /// The addresses that reach no other one.
    pub(crate) isolated: SortedSet<A>,
    /// The links that are cut in one direction, as (sender, receiver).
    pub(crate) cuts: SortedSet<(A, A)>,
}

impl<A: Ord + Copy> Splits<A> {
    pub(super) const fn new() -> Self {
        Self { sides: SortedMap::new(), isolated: SortedSet::new(), cuts: SortedSet::new() }
    }

    /// Puts these addresses on one side, and all others on another.
    pub(crate) fn separate(&mut self, island: impl IntoIterator<Item = A>) {
        self.sides.clear();
        self.sides.extend(island.into_iter().map(|it| (it, 1)));
    }

    /// Lets all addresses reach each other.
    pub(crate) fn heal(&mut self) {
        *self = Self::new();
    }

    /// Whether packets pass in this direction.
    pub(crate) fn connects(&self, from: A, to: A) -> bool {
        let side = |of| self.sides.get(&of).copied().unwrap_or(0);
        let is_isolated = self.isolated.contains(&from) || self.isolated.contains(&to);
        (from == to || !is_isolated && side(from) == side(to)) && !self.cuts.contains(&(from, to))
    }
}
