//! Checks that a member returns from a crash with everything that was durable.

use super::RaftOracle;
use crate::swarm::hash::fold;
use crate::swarm::hosted::Hosted;
use crate::swarm::oracle::{Canon, Change, Disk, Trail, Verdict, ensure};
use quorate::id::{EntryId, Slot, Term};
use quorate::raft::Snapshot;

impl<E: Clone + std::hash::Hash + std::fmt::Debug> RaftOracle<E> {
    /// A member crashed.
    pub fn crashed(&mut self, slot: usize) {
        self.members[slot].reads.clear();
        self.members[slot].clock = None;
    }

    /// A slot has a new owner, which has not voted or acknowledged anything yet.
    pub fn reseated(&mut self, slot: usize) {
        let gone = std::mem::take(&mut self.members[slot]);
        self.members[slot].earlier_owners = gone.earlier_owners + 1;
        self.former.push((slot, gone.disk));
        self.votes.retain(|(_, candidate), _| candidate.position() != slot);
    }

    /// A member's disk was replaced by an empty one. The lost votes and entries themselves are not
    /// reported, but every violation that follows from them is.
    pub fn forgot(&mut self, slot: usize) {
        let member = &mut self.members[slot];
        (member.disk, member.promised_term, member.vote) = (Disk::default(), Term::ZERO, None);
    }

    /// Checks a member that restarted. Its disk must return everything that was durable, and may
    /// also return some of the writes that were in progress.
    ///
    /// # Errors
    /// D1 if the disk returned anything else; R8 if the member lost its vote or term; C5 if its
    /// clock is behind its last timestamp.
    pub fn recovered<H: Hosted<Entry = E>>(
        &mut self,
        slot: usize,
        machine: &H,
        attempted: &[Change],
        snapshot: Option<Snapshot>,
    ) -> Verdict {
        let (raft, member) = (machine.raft(), &mut self.members[slot]);
        let (floor, last) = (raft.log().start(), raft.log().last());
        let base = self.canon.link(floor);
        ensure(base.is_some() && base == self.canon.committed(floor.index.number()), "D1", || {
            format!("n{slot} came back above {floor}, which is not committed")
        })?;
        let mut trail = Trail::above(floor.index.number(), base.unwrap_or(Canon::ROOT));
        let first = floor.index.next();
        for (place, entry) in machine.entries(first, last.index).iter().enumerate() {
            let index = first.plus(place as u64);
            let term = raft.log().term_at(index).unwrap_or(Term::ZERO);
            let link = fold(trail.end(), &(term, entry));
            let known = self.canon.link(EntryId::new(term, index));
            ensure(known == Some(link), "D1", || {
                format!("n{slot} came back with an entry {index}@{term} that nobody made")
            })?;
            trail.push(link);
        }
        ensure(trail.last() == last.index.number(), "D1", || {
            format!("n{slot} came back without the payloads of some entries up to {last}")
        })?;
        // Compare with each possible state of the disk: after none, one, or more of the writes that
        // were in progress.
        let mut disk = member.disk.clone();
        let mut is_possible = fits(&disk, &trail, raft.term(), raft.vote(), snapshot);
        for change in attempted {
            disk.take(change);
            is_possible |= fits(&disk, &trail, raft.term(), raft.vote(), snapshot);
        }
        ensure(is_possible, "D1", || {
            format!(
                "n{slot} came back in {} with vote {:?} and {} to {last}; durable was {:?}, {:?} up to {}",
                raft.term(),
                raft.vote(),
                floor,
                member.disk.term,
                member.disk.vote,
                member.disk.trail.last()
            )
        })?;
        ensure(raft.term() >= member.promised_term, "R8", || {
            format!(
                "n{slot} came back in {} after it spoke in {}",
                raft.term(),
                member.promised_term
            )
        })?;
        let stamp = self.canon.stamp(last.index.number(), trail.end());
        ensure(machine.clock().is_none() || machine.clock() >= stamp, "C5", || {
            format!("n{slot} came back with its clock at {:?}, behind {stamp:?}", machine.clock())
        })?;
        let covered = snapshot.map_or(0, |snapshot| snapshot.boundary.index.number());
        member.disk = Disk { term: raft.term(), vote: raft.vote(), trail: trail.clone(), covered };
        member.trail = trail;
        member.applied = machine.applied().index;
        member.clock = machine.clock();
        Ok(())
    }
}

/// Whether a member that restarted with this log, term, vote and snapshot can have had this disk.
fn fits(
    disk: &Disk,
    trail: &Trail,
    term: Term,
    vote: Option<Slot>,
    snapshot: Option<Snapshot>,
) -> bool {
    let boundary = snapshot.map_or(0, |snapshot| snapshot.boundary.index.number());
    if (term, vote) != (disk.term, disk.vote) || boundary < disk.covered {
        return false;
    }
    if boundary <= disk.trail.floor() {
        return *trail == disk.trail;
    }
    // The snapshot is newer than the log. Entries after the snapshot stay if the log contains its
    // boundary.
    let mut above = disk.trail.clone();
    if above.at(boundary) == trail.at(boundary) {
        above.raise(boundary);
        *trail == above
    } else {
        trail.floor() == boundary && trail.last() == boundary
    }
}
