//! The second phase of a run: the faults end, and everything must be merged.

use super::coverage::{Limit, Mark};
use super::group::DegradedGroup;
use super::member::{Member, Process, Tenure};
use crate::swarm::oracle::{Verdict, ensure};
use quorate::Machine;
use quorate::group::Mergeable;

/// How long a group may take to have a leader that commits and all its members again, in simulated microseconds.
const RECOVERY_LIMIT: u64 = 60_000_000;
/// How long it may then take to merge everything, while it makes 60 changes a second and its links may lose a tenth.
const MERGE_LIMIT: u64 = 10_000_000;

impl DegradedGroup {
    pub(super) fn require_merge(&mut self) -> Verdict {
        self.world.log(|| "the faults end".to_owned());
        self.world.splits.heal();
        self.calm();
        self.ambush = None;
        self.world.network.lost = self.world.rng.pick([0, 100]);
        for member in &mut self.all {
            member.clocks.ahead = member.clocks.ahead.clamp(-50_000, 50_000);
            member.crashes_before = None;
            member.full_until = 0;
        }
        // A disk that stays full must not hold up the changes of the other members.
        let full = self.world.rng.below(4 * self.all.len() as u64) as usize;
        if let Some(member) = self.all.get_mut(full) {
            member.full_until = self.world.now + RECOVERY_LIMIT + MERGE_LIMIT;
        }
        self.oracle.traffic = (0, 0);
        let last_arrival = self.world.queue.last_time().unwrap_or(0);
        // After a clock was ahead, a leader may be unable to append for that long. So it must have committed a new entry.
        let last = self.processes().map(|it| it.replica.raft().log().last().index).max();
        self.wait(RECOVERY_LIMIT, true, "the group does not recover", |it| {
            it.is_whole() && it.processes().map(|it| it.replica.applied().entry.index).max() > last
        })?;
        if !self.is_merged() {
            let is_lossy = self.world.network.lost > 0;
            self.oracle.marks.reach(if is_lossy { Limit::LossyMerge } else { Limit::BusyMerge });
        }
        self.wait(MERGE_LIMIT, true, "the changes are not merged", Self::is_merged)?;
        self.calm();
        self.all.iter_mut().for_each(|it| it.full_until = 0);
        // A packet that the faults have delayed is no sign that members go on sending.
        self.run(last_arrival.saturating_sub(self.world.now))?;
        self.require_silence()?;
        self.oracle.marks.hit(Mark::Healed);
        match &self.all[0].process {
            Some(process) => self.oracle.finish(0, &process.replica.state().data),
            None => Ok(()),
        }
    }

    /// The clients stop, and so do the messages. In a small document each member may first remove what deleted counters have left.
    fn require_silence(&mut self) -> Verdict {
        for _ in 0..=self.settings.room.map_or(0, |_| self.all.len()) {
            self.wait(MERGE_LIMIT, false, "the group does not come to rest", Self::is_at_rest)?;
            self.oracle.merged(self.all.len())?;
            let traffic = self.oracle.traffic;
            self.run(1_000_000)?;
            if self.oracle.traffic == traffic {
                return Ok(());
            }
        }
        ensure(false, "P5", || "the members go on to exchange".to_owned())
    }

    /// Runs until something is true.
    fn wait(
        &mut self,
        limit: u64,
        is_busy: bool,
        what: &str,
        is_done: impl Fn(&Self) -> bool,
    ) -> Verdict {
        let end = self.world.now + limit;
        while !is_done(self) {
            for at in 0..self.all.len() {
                self.start(at);
                self.call(at, false)?;
            }
            if is_busy {
                self.keep_busy()?;
            }
            self.replace_members()?;
            self.run(40_000)?;
            ensure(self.world.now < end, "P5", || {
                let members = self.all.iter().map(|it| {
                    let state = it.process.as_ref().map(|it| {
                        let raft = it.replica.raft();
                        let copy = it.degraded.document().map(|it| it.seen());
                        (raft.role(), raft.term(), raft.commit(), copy)
                    });
                    format!("\n  n{}: {:?} {state:?}", it.slot, it.tenure)
                });
                format!("{what}{}", members.collect::<String>())
            })?;
        }
        Ok(())
    }

    fn processes(&self) -> impl Iterator<Item = &Process> {
        self.all.iter().filter_map(|it| it.process.as_ref())
    }

    /// Whether all members are voters, and one leads.
    fn is_whole(&self) -> bool {
        let is_voter = |it: &Member| {
            let voters = it.process.as_ref().map(|it| it.replica.raft().configuration().voters());
            it.tenure == Tenure::Holds && voters.is_some_and(|it| it.len() == self.all.len())
        };
        // Only a leader that has applied an entry of its own term knows what is committed.
        let is_current = |it: &Member| {
            it.process.as_ref().is_some_and(|it| {
                let raft = it.replica.raft();
                raft.leads() && it.replica.applied().entry.term == raft.term()
            })
        };
        self.all.iter().all(is_voter) && self.all.iter().any(is_current)
    }

    /// Whether no member with room on its disk has changes that its log lacks.
    fn is_merged(&self) -> bool {
        let members = self.all.iter().filter(|it| it.full_until <= self.world.now);
        members.filter_map(|it| it.process.as_ref()).all(|it| {
            let log = it.replica.state().document().seen();
            it.degraded.document().is_none_or(|copy| !self.oracle.lacks(log, copy.seen()))
        })
    }

    /// Whether all members have the same state, no copy and nothing to ask for, and all clients their answers.
    fn is_at_rest(&self) -> bool {
        // P2 says that equal indexes mean equal states.
        let first = self.processes().next().map(|it| it.replica.applied());
        self.is_whole()
            && !self.clients.are_waiting()
            && self.processes().all(|it| {
                it.degraded.state().is_none()
                    && it.degraded.deadline().is_none()
                    && Some(it.replica.applied()) == first
            })
    }
}
