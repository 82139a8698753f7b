//! The guarantees of the roster: which member owned which slot, and which members the configuration
//! may contain.
//!
//! The oracle records every roster with the entry that produced it. It checks that each roster can
//! follow the one before. It does not repeat the roster's own algorithm.

use super::{Verdict, ensure};
use quorate::id::{Members, NodeId, Slot};
use quorate::membership::Roster;
use quorate::membership::roster::{Member, MemberId};
use quorate::raft::Configuration;
use quorate_host::sorted::SortedMap;
use std::collections::BTreeMap;

/// The members of a roster, by slot.
type Owners = SortedMap<Slot, Member>;

/// Every roster, and every owner of every slot.
#[derive(Clone, Debug)]
pub struct Register {
    founders: Members,
    /// By the index of the entry that produced it.
    rosters: SortedMap<u64, Owners>,
    /// The owners of each slot, with the entries that gave it to them.
    given: SortedMap<Slot, Vec<(u64, MemberId)>>,
}

/// The first incarnation of the node that founded the group at a slot. The simulator numbers the
/// nodes this way.
pub(crate) fn founder_at(slot: Slot) -> MemberId {
    let node = NodeId::new(u64::from(slot.number()) + 1);
    MemberId { node, incarnation: quorate::id::Incarnation::new(1) }
}

impl Register {
    /// A group whose founders are not in the roster yet.
    pub const fn new(founders: Members) -> Self {
        Self { founders, rosters: SortedMap::new(), given: SortedMap::new() }
    }

    /// The founders that were not in the roster up to an entry.
    pub fn strangers(&self, up_to: u64) -> Members {
        let was_listed =
            |slot: &Slot| self.since(*slot).first().is_some_and(|(at, _)| *at <= up_to);
        self.founders.iter().filter(|slot| !was_listed(slot)).collect()
    }

    /// The slots that have an owner in the newest roster.
    pub fn seated(&self) -> Members {
        self.newest().map(|(slot, _)| *slot).collect()
    }

    /// The slots in the newest roster whose owner is not leaving.
    pub fn staying(&self) -> Members {
        self.newest().filter(|(_, owner)| !owner.leaves).map(|(slot, _)| *slot).collect()
    }

    fn newest(&self) -> impl Iterator<Item = (&Slot, &Member)> {
        self.rosters.values().next_back().into_iter().flatten()
    }

    /// All owners of a slot in order, each with the entry that gave it the slot.
    pub fn since(&self, slot: Slot) -> &[(u64, MemberId)] {
        self.given.get(&slot).map_or(&[], Vec::as_slice)
    }

    /// The latest incarnation of each node that ever had a slot.
    pub fn latest(&self) -> BTreeMap<NodeId, MemberId> {
        let mut latest = BTreeMap::new();
        for (_, life) in self.given.values().flatten() {
            let known = latest.entry(life.node).or_insert(*life);
            *known = (*known).max(*life);
        }
        latest
    }

    /// Checks the roster of a member that has applied the log up to an entry. Returns the slots
    /// that it gives to new owners, if no other member reported this roster before.
    ///
    /// # Errors
    /// M4 if another member had a different roster at the same entry; M3 if it cannot follow the
    /// roster before it.
    pub fn seen(
        &mut self,
        slot: usize,
        applied: u64,
        roster: &Roster,
    ) -> Result<Members, super::Violation> {
        let changed = roster.changed().number();
        let later = self.rosters.range(changed + 1..).next().filter(|(at, _)| **at <= applied);
        ensure(later.is_none(), "M4", || {
            let at = later.map(|(at, _)| *at);
            format!(
                "n{slot} has applied {applied}, and its roster is that of {changed}, not of {at:?}"
            )
        })?;
        let owners: Owners = roster.members().map(|(slot, owner)| (slot, *owner)).collect();
        if let Some(first) = self.rosters.get(&changed) {
            ensure(*first == owners, "M4", || {
                format!("at {changed} n{slot} has the roster {owners:?}, and another had {first:?}")
            })?;
            return Ok(Members::NONE);
        }
        let is_newest = self.rosters.range(changed..).next().is_none();
        let before = self.rosters.range(..changed).next_back();
        let (from, before) =
            before.map_or((0, Owners::new()), |(at, owners)| (*at, owners.clone()));
        let new = if is_newest {
            self.follows((from, &before), (changed, &owners))?
        } else {
            Members::NONE
        };
        self.rosters.insert(changed, owners);
        Ok(new)
    }

    /// M3: checks that a roster can follow another.
    fn follows(
        &mut self,
        (from, before): (u64, &Owners),
        (changed, owners): (u64, &Owners),
    ) -> Result<Members, super::Violation> {
        let mut new = Members::NONE;
        for (slot, was) in before {
            let is = owners.get(slot).filter(|owner| owner.since == was.since);
            ensure(is.is_some() || was.leaves, "M3", || {
                format!(
                    "{} has lost its slot n{slot} at {changed}, and was not asked to leave",
                    was.life
                )
            })?;
            ensure(
                is.is_none_or(|is| is.life == was.life && is.leaves >= was.leaves),
                "M3",
                || format!("the owner of n{slot} was {was:?}, and at {changed} it is {is:?}"),
            )?;
        }
        for (slot, owner) in owners {
            let (life, since) = (owner.life, owner.since.number());
            let other = owners.iter().find(|(other, it)| {
                *other != slot && it.life.node == life.node && !it.leaves && !owner.leaves
            });
            ensure(other.is_none(), "M3", || {
                format!("{life} has the slot n{slot}, and {other:?} too")
            })?;
            if before.get(slot).is_some_and(|was| was.since == owner.since) {
                continue;
            }
            let last = self.since(*slot).last().map_or(0, |(at, _)| *at);
            ensure(since > last.max(from) && since <= changed, "M3", || {
                format!(
                    "n{slot} is given to {life} by {since}, after {last}, in a roster of {changed}"
                )
            })?;
            let earlier = self.latest().get(&life.node).copied();
            ensure(earlier.is_none_or(|earlier| earlier < life), "M3", || {
                format!("{life} is given a slot at {since}, after {earlier:?}")
            })?;
            let is_own = *slot >= Slot::new(self.founders.len() as u8) || founder_at(*slot) == life;
            ensure(is_own, "M4", || format!("the slot n{slot} of a founder is given to {life}"))?;
            self.given.entry(*slot).or_default().push((since, life));
            new = new.with(*slot);
        }
        Ok(new)
    }

    /// Checks a configuration that a leader with this roster appends.
    ///
    /// # Errors
    /// M4 if the configuration adds a member without a slot, or one that is leaving.
    pub fn configured(
        &self,
        (slot, applied): (usize, u64),
        roster: &Roster,
        (was, next): (&Configuration, &Configuration),
    ) -> Verdict {
        let of = |is_so: fn(&Member) -> bool| -> Members {
            roster.members().filter(|(_, owner)| is_so(owner)).map(|(slot, _)| slot).collect()
        };
        let seated = of(|_| true).and(self.strangers(applied));
        let new = next.members().minus(was.members());
        let invalid = next.members().minus(seated).and(new.minus(of(|owner| !owner.leaves)));
        ensure(invalid.is_empty(), "M4", || {
            format!("n{slot} changes {was} to {next}, but {invalid:?} have no slot or are leaving")
        })
    }
}
