//! The choice of a source for a member that has room for only one copy of a state. Its sources cannot race, so they take turns.
//!
//! A turn ends when the source has sent a whole copy, or has long sent nothing, or has taken too long. The last rule keeps a liar from sending
//! as slowly as it likes. Turns double when each source has had one, so a correct source behind a slow link has enough time in the end.

use crate::id::{Members, Slot};

/// A first turn ends at the first review after so many timeouts. The time between two reviews is rounded down to whole timeouts.
/// A count of reviews would be no bound, because a liar can make them rarer.
const LONGEST: u32 = 16;
/// It ends after so many reviews without a new byte, or after one if the source has sent nothing. A source pauses before it repeats a chunk.
const STILL: u32 = 4;
/// Both counts double with the turns, up to so many reviews. A first chunk that takes longer comes after its turn, and is dropped.
const LONGEST_STILL: u32 = 16;
/// Turns double so often. Only short states are fetched in turns, and a liar gets the longer ones too.
const DOUBLINGS: u32 = 4;

/// What a source has done for its copy.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(super) enum Copying {
    NotBegun,
    /// Since the last review, the copy has grown or has not.
    Grows,
    Stands,
    /// The copy was whole, and did not do.
    Spent,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Default)]
pub(super) struct Turns {
    source: Option<Slot>,
    /// The timeouts in this turn, and the reviews since the copy last grew.
    timeouts: u32,
    still: u32,
    /// How many turns have ended.
    ended: u32,
}

impl Turns {
    /// Whose turn it is.
    pub(super) const fn source(&self) -> Option<Slot> {
        self.source
    }

    /// Counts a review that comes so many timeouts after the last one. Returns whether the next source's turn begins. A turn goes on across
    /// states, so a new state gives a liar no more time.
    pub(super) fn review(&mut self, sources: Members, copying: Copying, timeouts: u32) -> bool {
        self.timeouts = self.timeouts.saturating_add(timeouts.max(1));
        self.still = if copying == Copying::Grows { 0 } else { self.still.saturating_add(1) };
        let rounds = self.ended.checked_div(sources.len().try_into().unwrap_or(0)).unwrap_or(0);
        let scale = 2_u32.saturating_pow(rounds.min(DOUBLINGS));
        let patience = if copying == Copying::NotBegun { 1 } else { STILL };
        let goes_on = self.source.is_some_and(|it| sources.contains(it))
            && copying != Copying::Spent
            && self.still < patience.saturating_mul(scale).min(LONGEST_STILL)
            && self.timeouts < LONGEST.saturating_mul(scale);
        if goes_on {
            return false;
        }
        let later = sources.iter().find(|it| Some(*it) > self.source);
        let ended = self.ended.saturating_add(self.source.is_some().into());
        *self = Self { source: later.or(sources.iter().next()), timeouts: 0, still: 0, ended };
        true
    }
}
