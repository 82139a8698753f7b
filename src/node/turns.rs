//! Fair scheduling of groups on a host that has more work than time: deficit round robin (Shreedhar
//! and Varghese 1996).
//!
//! Each waiting group gets one turn in each round. In its turn it may spend the quantum and what it
//! has saved before. So every waiting group gets the same share of the time, however much work it
//! has, and a group can save for an expensive piece of work. Only the host knows the work and its
//! cost.

use crate::bounded::Map;
use crate::id::GroupId;
use crate::limits::{GROUPS, Limit};

/// The groups that wait for their turn.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Turns {
    quantum: u64,
    /// A bit for each waiting group, in blocks of neighbouring numbers. With an entry for each
    /// group, a round through thousands of them would mostly move entries.
    waiting: Map<u64, u64, GROUPS>,
    count: usize,
    /// What the waiting groups have saved, without the quantum of their next turn. Never zero.
    saved: Map<GroupId, u64, GROUPS>,
    /// The first group that has not had its turn in this round.
    next: GroupId,
}

/// The number of groups in a block.
const BLOCK: u64 = u64::BITS as u64;

/// The first number in the block of a group, and the group's bit.
const fn block_of(group: GroupId) -> (u64, u64) {
    (group.number() & !(BLOCK - 1), 1 << (group.number() % BLOCK))
}

impl Turns {
    /// Creates an empty schedule. In each turn a group may spend `quantum` more, in any unit that
    /// the host chooses. The quantum should not be below the cost of the most expensive piece of
    /// work, or some turns pass with saving only.
    #[must_use]
    pub const fn new(quantum: u64) -> Self {
        Self { quantum, waiting: Map::new(), count: 0, saved: Map::new(), next: GroupId::ZERO }
    }

    /// Adds a group that has work. Nothing changes if it waits already.
    ///
    /// # Errors
    /// [`Limit::Groups`] if more groups wait than a node can have.
    pub fn wait(&mut self, group: GroupId) -> Result<(), Limit> {
        let (block, bit) = block_of(group);
        let bits = self.waiting.get(&block).copied().unwrap_or(0);
        if bits & bit != 0 {
            return Ok(());
        }
        if self.count == GROUPS || self.waiting.insert(block, bits | bit).is_err() {
            return Err(Limit::Groups);
        }
        self.count = self.count.saturating_add(1);
        Ok(())
    }

    /// The group whose turn it is, and what it may spend. Call [`spent`](Self::spent) after the
    /// turn.
    #[must_use]
    pub fn turn(&self) -> Option<(GroupId, u64)> {
        let group = self.first_from(self.next).or_else(|| self.first_from(GroupId::ZERO))?;
        Some((group, self.budget(group)))
    }

    /// Ends the turn of a group that has spent `cost`. If it `has_more` work, it keeps its savings
    /// and waits for its next turn. Otherwise it no longer waits, and its savings are lost.
    pub fn spent(&mut self, group: GroupId, cost: u64, has_more: bool) {
        self.next = GroupId::new(group.number().wrapping_add(1));
        let ((block, bit), left) = (block_of(group), self.budget(group).saturating_sub(cost));
        let Some(bits) = self.waiting.get_mut(&block).filter(|bits| **bits & bit != 0) else {
            return;
        };
        if has_more && left > 0 {
            let _ = self.saved.insert(group, left); // There is room for all that wait.
        } else {
            self.saved.remove(&group);
        }
        if !has_more {
            (*bits, self.count) = (*bits & !bit, self.count.saturating_sub(1));
            if *bits == 0 {
                self.waiting.remove(&block);
            }
        }
    }

    /// Whether no group waits.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.waiting.is_empty()
    }

    fn budget(&self, group: GroupId) -> u64 {
        self.saved.get(&group).map_or(self.quantum, |saved| saved.saturating_add(self.quantum))
    }

    /// The first waiting group whose number is at least that of `group`.
    fn first_from(&self, group: GroupId) -> Option<GroupId> {
        let (own, bit) = block_of(group);
        self.waiting.iter_from(&own).find_map(|(&block, &bits)| {
            let bits = if block == own { bits & bit.wrapping_neg() } else { bits };
            (bits != 0).then(|| GroupId::new(block | u64::from(bits.trailing_zeros())))
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rng::Rng;
    use std::collections::BTreeMap;

    // Compares the blocks with a plain map of the savings.
    #[test]
    fn groups_take_turns_by_rising_number() {
        let (mut turns, mut rng, mut next) = (Turns::new(5), Rng::new(7), 0);
        let mut plain = BTreeMap::<u64, u64>::new();
        for _ in 0..20_000 {
            let first = plain.range(next..).next().or(plain.first_key_value());
            let first = first.map(|(group, saved)| (*group, saved + 5));
            assert_eq!(turns.turn(), first.map(|it| (GroupId::new(it.0), it.1)));
            if let Some((group, budget)) = first.filter(|_| rng.below(3) > 0) {
                let (cost, has_more) = (rng.below(9), rng.below(2) == 0);
                turns.spent(GroupId::new(group), cost, has_more);
                plain.insert(group, budget.saturating_sub(cost));
                plain.retain(|it, _| has_more || *it != group);
                next = group.wrapping_add(1);
            } else {
                let group = rng.below(300).wrapping_sub(70);
                let fits = plain.len() < GROUPS || plain.contains_key(&group);
                assert_eq!(turns.wait(GroupId::new(group)).is_ok(), fits);
                if fits {
                    plain.entry(group).or_default();
                }
            }
        }
    }
}
