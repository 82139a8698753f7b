//! Checks what members commit and apply, and the reads that they serve.

use super::{Glance, RaftOracle};
use crate::swarm::hosted::Hosted;
use crate::swarm::oracle::configuration::is_quorum;
use crate::swarm::oracle::{Verdict, ensure};
use quorate::id::{Members, Slot};
use quorate::raft::{Configuration, Read};

impl<E: Clone + std::hash::Hash + std::fmt::Debug> RaftOracle<E> {
    /// Checks that a member's commit index may rise.
    pub(super) fn committed(&mut self, slot: usize, before: &Glance, after: &Glance) -> Verdict {
        let commit = after.commit.number();
        // The leader may step down in the same step.
        let led = before.reign() == Some(after.term);
        let leads = after.leads || led;
        if led {
            self.counted(slot, after)?;
        }
        let from = before.commit.number().max(self.members[slot].trail.floor());
        for index in from + 1..=commit {
            let here = self.members[slot].trail.at(index);
            match self.canon.committed(index) {
                Some(link) => ensure(here == Some(link), "R5", || {
                    format!(
                        "n{slot} calls another entry {index} committed: {here:x?}, not {link:x}"
                    )
                })?,
                None => {
                    let Some(link) = here else { break };
                    ensure(leads, "R7", || {
                        format!("n{slot} calls {index} committed and no leader did")
                    })?;
                    self.newly_committed(slot, (index, link), before, after)?;
                }
            }
        }
        Ok(())
    }

    /// Checks that a leader commits by an entry of its own term, even if other members know a
    /// higher commit index.
    fn counted(&self, slot: usize, after: &Glance) -> Verdict {
        let commit = after.commit.number();
        let link = self.members[slot].trail.at(commit);
        let term = link.and_then(|link| self.canon.term(commit, link));
        ensure(term == Some(after.term), "R7", || {
            format!("n{slot} commits {commit} of {term:?} by counting, in {}", after.term)
        })
    }

    fn newly_committed(
        &mut self,
        slot: usize,
        (index, link): (u64, u64),
        before: &Glance,
        after: &Glance,
    ) -> Verdict {
        let commit = after.commit.number();
        // The leader counts replicas only of an entry of its own term. Entries before it are
        // committed with it.
        if index == commit {
            let term = self.canon.term(index, link);
            ensure(term == Some(after.term), "R7", || {
                format!("n{slot} commits {index} of {term:?} by counting, in {}", after.term)
            })?;
            let held = |slot| {
                self.former.iter().any(|(of, disk)| *of == slot && disk.holds(index, Some(link)))
            };
            let holds =
                |slot: &usize| self.members[*slot].disk.holds(index, Some(link)) || held(*slot);
            let holders = (0..self.members.len()).filter(holds);
            let holders: Members = holders.map(|slot| Slot::new(slot as u8)).collect();
            let counts = self.counts(slot, before);
            ensure(is_quorum(&counts, holders), "R7", || {
                let count = holders.len();
                format!("n{slot} commits {index}, which {count} members hold durably, in {counts}")
            })?;
            self.committed_in.insert(after.term, index);
        }
        self.canon.commit(link);
        if let Some(made) = self.made.remove(&(index, link)) {
            self.entries.push(made);
        }
        // The other entries with this index can never be committed.
        let stale: Vec<_> =
            self.made.range((index, 0)..(index + 1, 0)).map(|(at, _)| *at).collect();
        stale.iter().for_each(|at| drop(self.made.remove(at)));
        Ok(())
    }

    /// The configuration by which a leader counts replicas in a step. It is the newest in the
    /// leader's log, unless the leader appended that one as a result of the count.
    fn counts(&self, slot: usize, before: &Glance) -> Configuration {
        let newest = self.newest(slot, u64::MAX);
        if newest.at <= before.last.index.number() {
            return newest.configuration;
        }
        let previous = self.newest(slot, newest.at - 1);
        let was_free = previous.at <= before.commit.number();
        if was_free { newest.configuration } else { previous.configuration }
    }

    pub(super) fn applied<H: Hosted<Entry = E>>(&mut self, slot: usize, machine: &H) -> Verdict {
        let applied = machine.applied();
        let was = std::mem::replace(&mut self.members[slot].applied, applied.index);
        if applied.index == was {
            return Ok(());
        }
        let (commit, floor) = (machine.raft().commit(), machine.raft().log().start().index);
        ensure(
            was < applied.index && floor <= applied.index && applied.index <= commit,
            "R6",
            || format!("n{slot} applied {was}, then {applied}; floor {floor}, commit {commit}"),
        )?;
        let link = self.canon.link(applied);
        ensure(link == self.canon.committed(applied.index.number()), "R5", || {
            format!("n{slot} applied {applied}, which is not committed")
        })?;
        self.acknowledged = self.acknowledged.max(applied.index.number());
        Ok(())
    }

    /// Checks a read that a member serves, and all reads that it accepted earlier.
    pub(super) fn served<H: Hosted<Entry = E>>(
        &mut self,
        slot: usize,
        read: Read,
        machine: &H,
    ) -> Verdict {
        let applied = machine.applied().index.number();
        let reads = &mut self.members[slot].reads;
        while let Some((name, need)) = reads.front().copied().filter(|(name, _)| *name <= read) {
            ensure(applied >= need, "R11", || {
                format!(
                    "n{slot} serves read {name:?} at {applied}; {need} was acknowledged before it"
                )
            })?;
            reads.pop_front();
        }
        Ok(())
    }
}
