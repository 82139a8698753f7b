//! How often liars without a script change, delay and invent packets. [`super::run`] and [`super::hosted::run`] share it.

use super::SECOND;
use super::options::Options;
use crate::choices::Choices;
use quorate::id::Members;
use quorate::pbft::Message;
use quorate::quorum;
use std::mem::discriminant;

/// The timeouts of correct members: until they ask again, until they forward a request, and until they leave the view.
const TIMEOUTS: [u64; 3] = [SECOND / 10, SECOND, 2 * SECOND];

/// The habits of the liars of one run. Shares are in sixteenths.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Habits {
    /// The share of their own packets that they change.
    changed: u64,
    /// The share of their own packets that they hold back, and of the requests that they receive.
    late: u64,
    /// The most packets that a liar invents in a turn.
    invented: u64,
}

/// What a liar does with a packet of its own machine.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Treatment {
    True,
    Changed,
    /// It sends the packet after this time.
    Late(u64),
}

/// The settings of a seed, and the habits of its liars. Of three seeds in a row, the liars of the first keep to their
/// scripts, those of the second have none, and those of the third do both. More liars than the group tolerates keep to their
/// scripts, because they must agree on their lies to split the group.
pub(super) fn settings(seed: u64, liars: Option<usize>) -> (Options, Option<Habits>) {
    let mut options = Options::of(seed, liars);
    let tolerated = 1..=quorum::liars(options.members.into());
    if seed.is_multiple_of(3) || !tolerated.contains(&options.liars.len()) {
        return (options, None);
    }
    if seed % 3 == 1 {
        options.liars.iter_mut().for_each(|it| it.1.clear());
    }
    (options, Some(Habits::draw(&mut Choices::new(seed ^ 0x4ab1_7500))))
}

impl Habits {
    pub(crate) fn draw(rng: &mut Choices) -> Self {
        let mut one_of = |choices: [u64; 4]| choices[rng.below(4) as usize];
        Self {
            changed: one_of([1, 1, 4, 8]),
            late: one_of([0, 0, 4, 16]),
            invented: one_of([1, 2, 2, 4]),
        }
    }

    pub(crate) fn treat(self, rng: &mut Choices) -> Treatment {
        if rng.below(16) < self.changed {
            Treatment::Changed
        } else if rng.below(16) < self.late {
            Treatment::Late(almost_a_timeout(rng))
        } else {
            Treatment::True
        }
    }

    /// How long a liar hides a request from its own machine. As primary it so proposes requests in any order, one by one.
    pub(super) fn hide_request(self, rng: &mut Choices) -> u64 {
        if rng.below(16) < self.late { almost_a_timeout(rng) } else { 0 }
    }

    /// How many packets a liar invents in this turn.
    pub(crate) fn inventions(self, rng: &mut Choices) -> u64 {
        rng.below(self.invented + 1)
    }
}

pub(super) fn almost_a_timeout(rng: &mut Choices) -> u64 {
    let timeout = TIMEOUTS[rng.below(3) as usize];
    timeout - rng.below(timeout / 8)
}

/// The receivers of a lie: all of these members, or any of them.
pub(crate) fn receivers(of: Members, rng: &mut Choices) -> Members {
    if rng.below(2) == 0 { of } else { of.shared(Members::from_bits(rng.draw() as u32)) }
}

/// A number for the kind of a message. Proposals and the two phases of votes are kinds of their own.
pub(super) fn kind_of_message(message: &Message, has_payload: bool) -> u64 {
    let phase = if let Message::Vote(vote) = message { Some(vote.phase) } else { None };
    crate::swarm::hash::fold(1, &(discriminant(message), phase, has_payload))
}
