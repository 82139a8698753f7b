//! The guarantees of Raft (Ongaro and Ousterhout 2014, figure 3; Ongaro 2014, sections 3.6 and 6.4)
//! and of the timestamps of its entries.

mod commits;
mod logs;
mod recovery;
mod votes;

use super::configuration::{Configurations, InForce};
use super::{Canon, Change, Disk, Trail, Verdict, ensure};
use crate::swarm::hosted::Hosted;
use quorate::id::{EntryId, Index, Members, Slot, Term};
use quorate::raft::{Configuration, Read, Snapshot};
use quorate::replica::Output;
use quorate::time::{Now, Span, Wall};
use quorate_host::sorted::SortedMap;
use std::collections::VecDeque;

/// The state of a member at one moment, to compare the member before and after a step.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Glance {
    term: Term,
    commit: Index,
    last: EntryId,
    floor: EntryId,
    leads: bool,
}

impl Glance {
    /// The current state of a member.
    pub fn at<H: Hosted>(machine: &H) -> Self {
        let raft = machine.raft();
        Self {
            term: raft.term(),
            commit: raft.commit(),
            last: raft.log().last(),
            floor: raft.log().start(),
            leads: raft.leads(),
        }
    }

    /// The commit index.
    pub const fn commit(&self) -> Index {
        self.commit
    }

    /// The last entry before the log, and the last entry in the log.
    pub const fn log(&self) -> (EntryId, EntryId) {
        (self.floor, self.last)
    }

    /// The term, if the member was the leader.
    pub fn reign(&self) -> Option<Term> {
        self.leads.then_some(self.term)
    }
}

/// The record of one member. If its disk is destroyed, the record keeps the contents: entries on
/// that disk have counted towards a quorum, and the member never votes again.
#[derive(Clone, Debug, Default)]
struct Member {
    /// The log in the member's memory, and the contents of its disk.
    trail: Trail,
    disk: Disk,
    /// The newest term in which the member sent a vote or an acknowledgement, and its vote in that
    /// term.
    promised_term: Term,
    vote: Option<Slot>,
    applied: Index,
    /// Pending reads, each with the index that must be applied before the read is served.
    reads: VecDeque<(Read, u64)>,
    clock: Option<quorate::hlc::Stamp>,
    /// How many other owners the slot had before this one.
    earlier_owners: u32,
}

/// A leader, with its log at the time of its election.
#[derive(Clone, Debug)]
struct LeaderRecord {
    leader: Slot,
    earlier_owners: u32,
    trail: Trail,
}

/// The record of everything that the members have done, with the checks of Raft's guarantees.
#[derive(Clone, Debug)]
pub struct RaftOracle<E> {
    members: Vec<Member>,
    /// The disks of earlier owners of slots. Their entries have counted towards quorums.
    former: Vec<(usize, Disk)>,
    canon: Canon,
    configurations: Configurations,
    /// The committed entries, from the first on.
    entries: Vec<(EntryId, E)>,
    /// Entries that may still be committed, by index and hash.
    made: SortedMap<(u64, u64), (EntryId, E)>,
    leaders: SortedMap<Term, LeaderRecord>,
    /// The voters of each candidate, by term.
    votes: SortedMap<(Term, Slot), Members>,
    /// The commit index that the leader of each term reached.
    committed_in: SortedMap<Term, u64>,
    /// The highest index that any member has reported as applied.
    acknowledged: u64,
    /// The first snapshot at each index.
    snapshots: SortedMap<u64, Snapshot>,
    max_offset: Span,
    /// How far the timestamps of the member that takes a step may be behind its wall clock.
    pub(crate) held_back: Span,
    /// The latest time that a clock of any member can have reached.
    pub(crate) fastest: Wall,
}

impl<E: Clone + std::hash::Hash + std::fmt::Debug> RaftOracle<E> {
    /// A group that has done nothing yet. `informed` tells whether joining members know the
    /// founders.
    pub fn new(members: u8, founders: Members, informed: bool, max_offset: Span) -> Self {
        Self {
            members: (0..members).map(|_| Member::default()).collect(),
            former: Vec::new(),
            canon: Canon::new(),
            configurations: Configurations::new(founders, informed),
            entries: Vec::new(),
            made: SortedMap::new(),
            leaders: SortedMap::new(),
            votes: SortedMap::new(),
            committed_in: SortedMap::new(),
            acknowledged: 0,
            snapshots: SortedMap::new(),
            max_offset,
            held_back: Span::ZERO,
            fastest: Wall::default(),
        }
    }

    /// The committed entries after an index, in order.
    pub fn committed_after(&self, index: u64) -> &[(EntryId, E)] {
        self.entries.get(index as usize..).unwrap_or(&[])
    }

    /// The last index that is committed.
    pub fn last_committed(&self) -> u64 {
        self.canon.last_committed()
    }

    /// The number of terms that had a leader.
    pub fn reigns(&self) -> usize {
        self.leaders.len()
    }

    /// The log in a member's memory.
    pub fn trail(&self, slot: usize) -> &Trail {
        &self.members[slot].trail
    }

    /// The contents of a member's disk.
    pub fn disk(&self, slot: usize) -> &Disk {
        &self.members[slot].disk
    }

    /// The configuration that a member must use: the newest in its log.
    pub fn in_force(&self, slot: usize) -> Configuration {
        self.newest(slot, u64::MAX).configuration
    }

    /// The newest configuration in a member's log up to an index.
    fn newest(&self, slot: usize, up_to: u64) -> InForce {
        self.configurations.in_force(slot, &self.members[slot].trail, &self.canon, up_to)
    }

    /// Whether the newest committed configuration does not contain a member.
    pub fn is_stranger(&self, slot: usize) -> bool {
        !self.agreed().members().contains(Slot::new(slot as u8))
    }

    /// The newest committed configuration.
    pub fn agreed(&self) -> Configuration {
        let committed = Trail::above(self.last_committed(), Canon::ROOT);
        self.configurations.in_force(0, &committed, &self.canon, u64::MAX).configuration
    }

    /// Whether every member of the committed configuration uses that configuration.
    pub fn all_know(&self, agreed: &Configuration) -> bool {
        agreed.members().iter().all(|slot| self.in_force(slot.position()) == *agreed)
    }

    /// Records that a write has become durable.
    pub fn durable(&mut self, slot: usize, change: &Change) {
        self.members[slot].disk.take(change);
    }

    /// Checks everything that a member outputs in a step. Adds to `changes` what each of its writes
    /// changes on the disk, in order.
    ///
    /// # Errors
    /// The first violated guarantee.
    pub fn stepped<H: Hosted<Entry = E>>(
        &mut self,
        slot: usize,
        before: Glance,
        machine: &H,
        now: Now,
        outputs: &[Output],
        changes: &mut Vec<Change>,
    ) -> Verdict {
        let raft = machine.raft();
        let after = Glance::at(machine);
        if after == before && outputs.is_empty() {
            return Ok(());
        }
        if after.floor != before.floor {
            self.log_start_rose(slot, after.floor)?;
        }
        for output in outputs {
            match output {
                Output::Persist { write, .. } => {
                    let change = self.wrote(slot, before, machine, now, write)?;
                    changes.push(change);
                }
                Output::Send { to, header } => {
                    self.sent(slot, to.iter().next(), &header.message)?
                }
                Output::Leading => self.elected(slot, after.term)?,
                Output::Following { .. } => self.members[slot].reads.clear(),
                Output::Reading { read } => {
                    let need = self.acknowledged;
                    self.members[slot].reads.push_back((*read, need));
                }
                Output::Readable { read } => self.served(slot, *read, machine)?,
                Output::Unreadable { read } => {
                    self.members[slot].reads.retain(|(name, _)| *name > *read)
                }
                Output::Applied { .. }
                | Output::Store { .. }
                | Output::Submitted { .. }
                | Output::NotTransferred { .. } => {}
            }
        }
        ensure(after.commit >= before.commit, "R6", || {
            format!("n{slot}'s commit fell from {} to {}", before.commit, after.commit)
        })?;
        ensure(after.commit <= after.last.index, "R6", || {
            format!(
                "n{slot} holds entries up to {} and calls {} committed",
                after.last, after.commit
            )
        })?;
        ensure(after.term >= before.term, "R8", || format!("n{slot}'s term fell"))?;
        if after.commit > before.commit {
            self.committed(slot, &before, &after)?;
        }
        self.applied(slot, machine)?;
        let clock = machine.clock();
        let was = self.members[slot].clock;
        self.members[slot].clock = clock.or(was);
        // A member forgets the timestamps of entries that were replaced.
        let trail = &self.members[slot].trail;
        let is_at_last_entry =
            || clock.is_some() && clock == self.canon.stamp(trail.last(), trail.end());
        ensure(was <= clock || is_at_last_entry(), "C5", || {
            format!("n{slot}'s clock fell from {was:?} to {clock:?}")
        })?;
        let limits = raft.config().limits;
        let held = after.last.index.above(after.floor.index);
        ensure(
            held <= limits.entries as u64 && raft.log().runs().len() <= limits.runs,
            "Q1",
            || format!("n{slot} holds {held} entries in {} runs", raft.log().runs().len()),
        )
    }
}
