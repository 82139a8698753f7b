//! The owners of the slots, in a group that keeps a roster.
//!
//! Several nodes may own a slot one after another in a run. When the first member applies the entry
//! that gives a slot to a new owner, the old owner's process ends and the new one starts with an
//! empty disk. Each packet states how many earlier owners the slots of its sender and its receiver
//! had, as far as the sender knows. The host of the receiver drops a packet that is meant for an
//! earlier owner, or that comes from one.

use super::group::{Packet, SimulatedGroup};
use super::hosted::{Hosted, Input};
use super::store::{Owner, Store};
use crate::swarm::action::{Action, Admission};
use crate::swarm::coverage::Mark;
use crate::swarm::oracle::{Register, Verdict, ensure, founder_at};
use quorate::id::{Members, Slot, Term};
use quorate::membership::Address;
use quorate::membership::roster::MemberId;
use quorate::raft::Configured;
use quorate_host::sorted::SortedSet;

/// The owner of each slot.
#[derive(Debug)]
pub(crate) struct SlotOwners {
    /// How many earlier owners each slot had; and how many of them each member knows about.
    earlier_owners: Vec<u32>,
    known: Vec<Vec<u32>>,
    /// Slots with a new owner that must be started.
    pub(crate) arrived: Vec<u8>,
    /// Incarnations that were asked to leave or were replaced; and those of them that were leader
    /// at that time.
    leaving: SortedSet<MemberId>,
    leaving_leaders: SortedSet<MemberId>,
    /// The record of all rosters.
    pub(crate) register: Register,
}

impl SlotOwners {
    pub(crate) fn new(members: u8, founders: Members) -> Self {
        Self {
            earlier_owners: vec![0; usize::from(members)],
            known: vec![vec![0; usize::from(members)]; usize::from(members)],
            arrived: Vec::new(),
            leaving: SortedSet::new(),
            leaving_leaders: SortedSet::new(),
            register: Register::new(founders),
        }
    }

    /// How many earlier owners the slots of a packet's sender and receiver had, as far as the
    /// sender knows.
    pub(crate) fn ends(&self, from: u8, to: u8) -> (u32, u32) {
        let (from, to) = (usize::from(from), usize::from(to));
        let known = self.known.get(from).and_then(|known| known.get(to));
        (self.earlier_owners.get(from).copied().unwrap_or(0), known.copied().unwrap_or(0))
    }

    /// Whether a member knows the current owner of a slot.
    pub(crate) fn reaches(&self, from: u8, to: u8) -> bool {
        self.ends(from, to).1 == self.earlier_owners[usize::from(to)]
    }

    /// Whether a member's host accepts a packet. If so, the host now knows the sender's owner
    /// count.
    pub(crate) fn takes<E>(&mut self, packet: &Packet<E>) -> bool {
        let (from, to) = (usize::from(packet.from), usize::from(packet.id.to));
        let known = &mut self.known[to][from];
        let takes = packet.sittings.1 == self.earlier_owners[to] && packet.sittings.0 >= *known;
        if takes {
            *known = packet.sittings.0;
        }
        takes
    }

    /// Gives a slot to a new owner, which learns what the member `by` knows.
    fn give(&mut self, slot: usize, by: usize) {
        self.earlier_owners[slot] += 1;
        self.known[by][slot] = self.earlier_owners[slot];
        self.known[slot] = self.known[by].clone();
        self.arrived.push(slot as u8);
    }
}

impl<H: Hosted> SimulatedGroup<H> {
    pub(crate) fn admit(&mut self, action: &Action, slot: u8, admission: Admission) -> Verdict {
        let Admission { life, founder, replaces, place } = admission;
        let address = Address::new([place; Address::BYTES]);
        let input = Input::Admit { life, address, founder, replaces };
        if self.step(action, slot, input, None)?.is_ok() {
            self.fault(slot, &format!("is asked to admit {life}: {admission:?}"));
            if founder.is_some() {
                self.marks.hit(Mark::Introduced);
            }
            let others = self.owners.register.latest();
            self.owners.leaving.extend(others.get(&life.node).filter(|other| **other < life));
        }
        Ok(())
    }

    pub(crate) fn dismiss(&mut self, action: &Action, slot: u8, life: MemberId) -> Verdict {
        if self.step(action, slot, Input::Dismiss(life), None)?.is_ok() {
            self.fault(slot, &format!("is asked to remove {life}"));
            self.owners.leaving.insert(life);
            let machine = self.members[usize::from(slot)].machine.as_ref();
            let owned = machine.and_then(H::roster).and_then(|roster| roster.find(life));
            if owned.is_some_and(|(of, _)| of == Slot::new(slot)) {
                self.owners.leaving_leaders.insert(life);
            }
        }
        Ok(())
    }

    /// Checks the roster of a member after a step, and starts the new owners of slots.
    pub(crate) fn check_roster(&mut self, slot: u8) -> Verdict {
        let me = usize::from(slot);
        let Some(machine) = self.members[me].machine.as_ref() else { return Ok(()) };
        let Some(roster) = machine.roster().filter(|_| self.setup.roster.is_some()) else {
            return Ok(());
        };
        let applied = machine.applied().index.number();
        let roster = roster.clone();
        let sat = self.owners.register.seated().len();
        let new = self.owners.register.seen(me, applied, &roster)?;
        if self.owners.register.seated().len() < sat {
            self.marks.hit(Mark::Vacated);
        }
        for at in new.iter() {
            self.start_owner(at, me)?;
        }
        for (at, member) in roster.members() {
            let owners = self.owners.register.since(at);
            let place = owners.iter().position(|(since, _)| *since == member.since.number());
            let founded = at.number() < self.setup.founders;
            // `give` counts the owners of a slot from 1 on. A founder has its slot from the start,
            // with the count 0.
            let earlier = place.unwrap_or(0) as u32 + u32::from(!founded);
            let known = &mut self.owners.known[me][at.position()];
            *known = earlier.max(*known);
            if member.leaves && self.owners.leaving.insert(member.life) {
                self.marks.hit(Mark::Evicted);
            }
        }
        Ok(())
    }

    /// A slot is given to a new owner.
    fn start_owner(&mut self, at: Slot, by: usize) -> Verdict {
        let Some((since, life)) = self.owners.register.since(at).last().copied() else {
            return Ok(());
        };
        if at.number() < self.setup.founders {
            return Ok(()); // The founder is running already.
        }
        let agreed = self.books.agreed();
        // The new owner's own node has lost the disk with that configuration.
        let is_replaced = |slot: usize| {
            self.members[slot].is_lost && self.owner_of(slot).is_some_and(|it| it.node == life.node)
        };
        let late = agreed.members().iter().map(Slot::position).find(|member| {
            self.books.in_force(*member).members().contains(at) && !is_replaced(*member)
        });
        ensure(late.is_none(), "M4", || {
            format!("{at} is given to {life} at {since}, but n{late:?} still uses its last owner")
        })?;
        if self.owners.register.since(at).len() > 1 {
            self.marks.hit(Mark::SlotGivenTwice);
        }
        let leaving = self.owners.leaving.iter().rev();
        if let Some(earlier) = leaving.copied().find(|it| it.node == life.node && *it < life) {
            let was_lost = (0..self.members.len())
                .any(|slot| self.members[slot].is_lost && self.owner_of(slot) == Some(earlier));
            self.marks.hit(if was_lost { Mark::LifeReplaced } else { Mark::CameAgain });
        }
        let me = at.position();
        self.owners.give(me, by);
        let lives = self.members[me].lives;
        let owner = Owner { slot: at, life, since, founders: self.setup.founders() };
        let salt = self.setup.seed ^ (lives << 8) ^ me as u64;
        let store = Store::new(self.segment_bytes, salt, owner);
        let member = &mut self.members[me];
        (member.machine, member.store, member.showed, member.is_lost) = (None, store, None, false);
        member.waiting.clear();
        member.reading.clear();
        self.books.reseated(me);
        self.fault(at.number(), &format!("now belongs to {life}"));
        Ok(())
    }

    /// The last owner of a slot that any member knows from its roster. For a founder's slot, the
    /// founder.
    pub(crate) fn owner_of(&self, slot: usize) -> Option<MemberId> {
        let at = Slot::new(slot as u8);
        let last = self.owners.register.since(at).last().map(|(_, life)| *life);
        last.or_else(|| (at.number() < self.setup.founders).then(|| founder_at(at)))
    }

    /// Whether the owner of a slot was asked to leave, even if no member has applied that yet.
    pub(crate) fn is_leaving(&self, slot: usize) -> bool {
        self.owner_of(slot).is_some_and(|life| self.owners.leaving.contains(&life))
    }

    /// M4, for a leader that has appended a configuration. Also counts marks.
    pub(crate) fn check_configured(&mut self, slot: u8, before: &Configured) -> Verdict {
        let me = usize::from(slot);
        let Some(machine) = self.members[me].machine.as_ref() else { return Ok(()) };
        let (raft, roster) = (machine.raft(), machine.roster());
        let Some(roster) = roster.filter(|_| self.setup.roster.is_some()) else { return Ok(()) };
        let (was, is) = (&before.configuration, *raft.configuration());
        if !raft.leads() || raft.log().configured().at <= before.at {
            return Ok(());
        }
        let applied = machine.applied().index.number();
        self.owners.register.configured((me, applied), roster, (was, &is))?;
        let joined = was.learners().shared(is.voters());
        let left = was.members().minus(is.members());
        let has_led = left.iter().any(|slot| {
            let member = roster.member(slot);
            member.is_some_and(|member| self.owners.leaving_leaders.contains(&member.life))
        });
        let seen = [
            (!joined.is_empty(), Mark::NodeJoined),
            (is.is_joint() && !joined.is_empty(), Mark::Swapped),
            (has_led, Mark::LeaderLeft),
            (!was.is_joint() && is.learners().len() > 1, Mark::StandsBy),
        ];
        seen.iter().filter(|(is_so, _)| *is_so).for_each(|(_, mark)| self.marks.hit(*mark));
        Ok(())
    }

    /// Whether all members of the group know that this member was removed.
    pub(crate) fn is_removed(&self, from: u8) -> bool {
        if self.setup.roster.is_none() || usize::from(from) >= self.members.len() {
            return false;
        }
        let agreed = self.books.agreed();
        !agreed.members().contains(Slot::new(from)) && self.books.all_know(&agreed)
    }

    /// The term of a member, and whether it is the leader.
    pub(crate) fn term_and_role(&self, slot: u8) -> Option<(Term, bool)> {
        let raft = self.members[usize::from(slot)].machine.as_ref()?.raft();
        Some((raft.term(), raft.leads()))
    }

    /// M6: a member that all others know to be removed must not change a member's term or
    /// leadership. It may only pass on a term that another member has, in memory or on disk.
    pub(crate) fn check_disturbance(
        &self,
        packet: &Packet<H::Entry>,
        before: Option<(Term, bool)>,
    ) -> Verdict {
        let (from, to) = (packet.from, packet.id.to);
        let members = self.books.agreed().members();
        let after = self.term_and_role(to).or(before);
        if !packet.is_out || !members.contains(Slot::new(to)) || after == before {
            return Ok(());
        }
        let term_of = |it: Slot| {
            let lives_in = self.term_and_role(it.number()).map(|state| state.0);
            lives_in.max(Some(self.books.disk(it.position()).term))
        };
        let has_come_to = after.map(|state| state.0);
        let is_new = before.map(|state| state.0) < has_come_to;
        let mut others = members.without(Slot::new(to)).iter();
        ensure(is_new && others.any(|it| term_of(it) >= has_come_to), "M6", || {
            format!(
                "n{from} was removed, and its message changed n{to} from {before:?} to {after:?}"
            )
        })
    }
}
