//! Checks what members write into their logs: entries, their timestamps, configurations and snapshots.

use super::{Glance, RaftOracle};
use crate::swarm::hash::fold;
use crate::swarm::hosted::Hosted;
use crate::swarm::oracle::configuration::{InForce, Leader, may_follow};
use crate::swarm::oracle::{Canon, Change, Trail, Verdict, Violation, ensure};
use quorate::hlc::Stamp;
use quorate::id::{EntryId, Index, Slot};
use quorate::raft::{Snapshot, Write};
use quorate::time::Now;

impl<E: Clone + std::hash::Hash + std::fmt::Debug> RaftOracle<E> {
    /// The log was compacted or replaced by a snapshot.
    pub(super) fn log_start_rose(&mut self, slot: usize, floor: EntryId) -> Verdict {
        let index = floor.index.number();
        let link = self.canon.link(floor);
        let committed = self.canon.committed(index);
        ensure(link.is_some() && link == committed, "R12", || {
            format!("n{slot}'s snapshot ends in {floor}, which is not committed")
        })?;
        let trail = &mut self.members[slot].trail;
        if trail.at(index) == link {
            trail.raise(index);
        } else {
            *trail = Trail::above(index, link.unwrap_or(Canon::ROOT));
        }
        Ok(())
    }

    /// Checks that a member uses the newest configuration in its log, committed or not.
    ///
    /// # Errors
    /// R10 if the member uses another one.
    pub fn goes_by_the_newest<H: Hosted<Entry = E>>(&self, slot: usize, machine: &H) -> Verdict {
        let (newest, here) = (self.in_force(slot), machine.raft().configuration());
        ensure(*here == newest, "R10", || {
            format!("n{slot} goes by {here}, and the newest in its log is {newest}")
        })
    }

    /// A leader stepped down because it is no longer a voter.
    ///
    /// # Errors
    /// R10 if its removal is not committed.
    pub fn retired(&self, slot: usize, commit: Index) -> Verdict {
        let InForce { at, configuration } = self.newest(slot, u64::MAX);
        let votes = configuration.electorate().contains(Slot::new(slot as u8));
        ensure(!votes && at <= commit.number(), "R10", || {
            format!("n{slot} retires at commit {commit}; {configuration} is that of {at}")
        })
    }

    /// Checks a write that a member requests, and records its entries.
    pub(super) fn wrote<H: Hosted<Entry = E>>(
        &mut self,
        slot: usize,
        before: Glance,
        machine: &H,
        now: Now,
        write: &Write,
    ) -> Result<Change, Violation> {
        let (term, first, last, configuration) = match *write {
            Write::Ballot { term, vote } => return Ok(Change::Ballot(term, vote)),
            Write::Rebase { term, vote, base } => {
                let boundary = base.snapshot.boundary.index;
                let then = self.newest(slot, boundary.number()).configuration;
                ensure(base.configuration == then, "R12", || {
                    let says = base.configuration;
                    format!("n{slot}'s snapshot at {boundary} says {says}, and it was {then}")
                })?;
                return Ok(Change::Rebase(term, vote, self.members[slot].trail.clone()));
            }
            Write::Append { term, first, last } => (term, first.number(), last.number(), None),
            Write::Configure { entry, configuration } => {
                let index = entry.index.number();
                (entry.term, index, index, Some(configuration))
            }
        };
        let leads = machine.raft().leads() && machine.raft().term() == term;
        let trail = &mut self.members[slot].trail;
        let led = before.reign() == Some(term) && leads;
        ensure(!led || first == trail.last() + 1, "R2", || {
            format!("n{slot} leads term {term} and overwrites from {first} on")
        })?;
        trail.cut(first);
        ensure(trail.last() + 1 == first, "R6", || format!("n{slot} leaves a gap before {first}"))?;
        let entries = machine.entries(Index::new(first), Index::new(last));
        ensure(entries.len() as u64 == last + 1 - first, "R3", || {
            format!("n{slot} has no payload for some of {first} to {last}")
        })?;
        let in_force = configuration.map(|_| self.newest(slot, first - 1));
        let mut links = Vec::with_capacity(entries.len());
        let commit = machine.raft().commit().number();
        let mut link = self.members[slot].trail.end();
        let mut index = first - 1;
        for entry in entries {
            let previous = self.canon.stamp(index, link);
            index += 1;
            let id = EntryId::new(term, Index::new(index));
            let stamp = H::stamp(&entry);
            let is_new = self.canon.link(id).is_none();
            ensure(previous.is_none() || stamp > previous, "C1", || {
                format!("{id} has stamp {stamp:?} after {previous:?}")
            })?;
            if let Some(stamp) = stamp.filter(|_| is_new) {
                self.check_time(slot, id, stamp, now)?;
            }
            link = fold(link, &(term, &entry));
            if let Err(other) = self.canon.note(id, link, stamp) {
                return Err(Violation {
                    oracle: "R3",
                    what: format!(
                        "n{slot} holds another {id} ({link:x}) than was made ({other:x})"
                    ),
                });
            }
            if let (Some(configuration), Some(before)) = (configuration, in_force) {
                self.configurations.note(index, link, configuration)?;
                let at_commit = self.members[slot].trail.at(commit);
                let commit_term = at_commit.and_then(|link| self.canon.term(commit, link));
                let hands_over = machine.raft().is_transferring();
                let leader = Leader { slot, term, commit, commit_term, hands_over };
                if is_new {
                    may_follow(&leader, before, (id, &configuration))?;
                }
            }
            if is_new {
                self.made.insert((index, link), (id, entry));
            }
            self.members[slot].trail.push(link);
            links.push(link);
        }
        Ok(Change::Append(first, links))
    }

    /// Checks the timestamp of an entry that this member has just made.
    fn check_time(&self, slot: usize, id: EntryId, stamp: Stamp, now: Now) -> Verdict {
        let wall = now.wall.unwrap_or_default();
        let most = wall.max(self.fastest).as_millis() + self.max_offset.as_millis();
        let least = wall.as_micros().saturating_sub(self.held_back.as_micros()) / 1_000;
        ensure(stamp.millis() <= most, "C3", || {
            format!("n{slot} stamps {id} {} ms ahead of all clocks", stamp.millis() - most)
        })?;
        ensure(stamp.millis() >= least, "C2", || {
            format!("n{slot} stamps {id} behind its own clock")
        })
    }

    /// Checks a snapshot that a member stores. Two snapshots with the same boundary must be equal.
    ///
    /// # Errors
    /// R12.
    pub fn snapshot(&mut self, slot: usize, snapshot: Snapshot) -> Verdict {
        let index = snapshot.boundary.index.number();
        let first = *self.snapshots.entry(index).or_insert(snapshot);
        ensure(first == snapshot, "R12", || {
            format!("n{slot} has snapshot {snapshot:?}, but {first:?} was taken there")
        })?;
        let link = self.canon.link(snapshot.boundary);
        ensure(link.is_some() && link == self.canon.committed(index), "R12", || {
            format!("n{slot} takes a snapshot at {}, which is not committed", snapshot.boundary)
        })
    }
}
