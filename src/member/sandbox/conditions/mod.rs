//! Links, clocks and processors, the families of faults, and what a group must achieve under them. The simulators of members and of
//! servers both draw from these definitions.

mod clock;
mod exception;
mod family;
mod link;
mod processor;
#[cfg(test)]
mod tests;

pub use clock::{Clock, Setting};
pub use exception::Exception;
pub use family::{Families, Family};
pub use link::{Backlog, Link};
pub(super) use processor::PAGE;
pub use processor::{Processor, Work};

use crate::rng::Rng;
use crate::time::Span;

/// A number from `least` to `most`, where each doubling is about as likely as the next.
pub fn scaled(rng: &mut Rng, least: u64, most: u64) -> u64 {
    let doublings = most.checked_div(least).and_then(u64::checked_ilog2).unwrap_or(0);
    let from = least << rng.below(u64::from(doublings).saturating_add(1));
    from.saturating_add(rng.below(from)).min(most)
}

/// The surroundings of one run. They are no faults, so they stay when the faults end.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Conditions {
    /// The faults that the run has beside the usual ones.
    pub families: Families,
    /// The worst link of a member.
    pub link: Link,
    /// The link of the clients.
    pub client_link: Link,
    /// The processor of each member.
    pub processor: Processor,
    /// An election timeout that suits all this.
    pub timeout: Span,
}

impl Conditions {
    /// A local network with the default timeout.
    pub const LOCAL: Self = Self {
        families: Families::NONE,
        link: Link::IDEAL,
        client_link: Link::IDEAL,
        processor: Processor::IDEAL,
        timeout: Span::millis(150),
    };

    /// Conditions with these families, for a group of up to so many members.
    pub fn draw(families: Families, members: u64, rng: &mut Rng) -> Self {
        let mut it = Self { families, ..Self::LOCAL };
        if it.families.has(Family::SlowLinks) {
            it.link = Link::draw(rng);
            it.client_link.latency = Span::micros(scaled(rng, 250, 250_000));
        } else if it.families.has(Family::Changes) {
            // A change has moments that are only as long as a packet's way.
            it.link.latency = Span::micros(rng.below(10_000));
        }
        if it.families.has(Family::SlowProcessors) {
            it.processor = Processor::draw(rng);
        }
        let least = it.round(members).times(3).max(it.processor.check.times(40));
        it.timeout = it.timeout.max(Span::millis(least.as_millis().saturating_add(1)));
        if it.families.has(Family::WallClocks) {
            // A run lasts for a number of timeouts, and a drift needs time.
            it.timeout = it.timeout.max(Span::millis(scaled(rng, 150, 5_000)));
        }
        it
    }

    /// The link of one member: the worst one, or in one case of three a local one.
    pub fn any_link(&self, rng: &mut Rng) -> Link {
        if self.link == Link::IDEAL || rng.below(3) == 0 { Link::IDEAL } else { self.link }
    }

    /// How long it takes until each of so many members has got 500 signed bytes from each other one, and has answered.
    #[must_use]
    pub fn round(&self, members: u64) -> Span {
        let work = Work { frames: 1, signatures: 1, checks: 1, ..Work::default() };
        let for_each = self.link.time_for(500).plus(self.processor.time_for(work));
        self.link.latency.times(4).plus(for_each.times(members))
    }

    /// How long a group may take for each goal once the faults have ended: to answer a command, to end a change, and to let every
    /// member catch up. No member lacks more than `bytes`. `back_off` is how long the timeouts that have grown during the faults take to
    /// run out.
    ///
    /// Beside that, the bound allows 100 rounds and as many round trips of a client. It allows each member to send the bytes four times.
    #[must_use]
    pub fn healing_bound(&self, back_off: Span, members: u64, bytes: u64) -> Span {
        let round_trip = self.round(members).plus(self.client_link.latency.times(2));
        let transfer = self.link.time_for(bytes.saturating_mul(members));
        back_off.plus(round_trip.times(100)).plus(transfer.times(4))
    }
}
