//! The second phase of a run: the faults end, and everything must be merged.

use super::coverage::{Limit, Mark};
use super::site::{Member, SKEW, Site};
use crate::swarm::oracle::{Verdict, ensure};
use quorate::__private::sandbox::Inside;
use quorate::group::Mergeable;
use quorate::member::Status;

/// How long a group may take to have a leader that commits and all its members again, in simulated microseconds.
const RECOVERY_LIMIT: u64 = 60_000_000;
/// How long it may then take to merge everything, while its clients ask for 60 changes a second and its links may lose a tenth.
const MERGE_LIMIT: u64 = 10_000_000;

impl Site {
    pub(super) fn require_merge(&mut self) -> Verdict {
        self.log(|| "the faults end".to_owned());
        self.heal();
        self.calm();
        self.ambush = None;
        self.sandbox.faults.lost = self.rng.pick([0, 100]);
        for at in 0..self.seats.len() {
            self.set_clock(at, self.seats[at].ahead.clamp(-SKEW, SKEW));
            self.seats[at].ahead_once = None;
            self.seats[at].hangs_until = 0;
            self.sandbox.hosts[at].fuse = None;
        }
        // The disk of one follower that goes on hanging must not hold up the changes of the other members.
        let hung = self.rng.below(4 * self.seats.len() as u64) as usize;
        if let Some(seat) = self.seats.get_mut(hung).filter(|_| self.replacement.is_none()) {
            seat.hangs_until = u64::MAX;
            self.log(|| format!("the disk of n{hung} hangs"));
        }
        self.oracle.traffic = (0, 0);
        let last_arrival = self.last_arrival();
        self.require_recovery(true)?;
        if !self.is_merged() {
            let is_lossy = self.sandbox.faults.lost > 0;
            self.oracle.marks.reach(if is_lossy { Limit::LossyMerge } else { Limit::BusyMerge });
        }
        self.wait(MERGE_LIMIT, true, "the changes are not merged", Self::is_merged)?;
        self.calm();
        self.seats.iter_mut().for_each(|it| it.hangs_until = 0);
        // A datagram that the faults have delayed is no sign that members go on sending.
        self.run(last_arrival.saturating_sub(self.now()))?;
        self.require_silence()?;
        self.oracle.marks.hit(Mark::Healed);
        match &self.sandbox.hosts[0].member {
            Some(member) => self.oracle.finish(0, &member.state().data),
            None => Ok(()),
        }
    }

    /// The group gets all its members and a leader.
    pub(super) fn require_recovery(&mut self, is_busy: bool) -> Verdict {
        // After a clock was ahead, a leader may be unable to append for that long. So it must have committed a new entry.
        let last = self.sandbox.members().map(|it| Inside::of(it).raft.log().last().index).max();
        self.wait(RECOVERY_LIMIT, is_busy, "the group does not recover", |it| {
            it.is_whole() && it.sandbox.members().map(|it| it.applied().entry.index).max() > last
        })
    }

    /// The clients stop, and so do the messages. In a small document each member may first remove what deleted counters have left.
    fn require_silence(&mut self) -> Verdict {
        for _ in 0..=self.settings.room.map_or(0, |_| self.seats.len()) {
            self.wait(MERGE_LIMIT, false, "the group does not come to rest", Self::is_at_rest)?;
            // The oracle counts a message when it arrives, and the members have sent these before they came to rest.
            self.run(self.last_arrival().saturating_sub(self.now()))?;
            self.oracle.merged(self.seats.len())?;
            let traffic = self.oracle.traffic;
            self.run(1_000_000)?;
            if self.oracle.traffic == traffic {
                return Ok(());
            }
        }
        ensure(false, "P5", || "the members go on to exchange".to_owned())
    }

    /// A time at which all datagrams that are under way have arrived, in microseconds.
    fn last_arrival(&self) -> u64 {
        self.sandbox.flights.keys().last().map_or(0, |it| it.0.as_micros() + 1)
    }

    /// Runs until something is true.
    fn wait(
        &mut self,
        limit: u64,
        is_busy: bool,
        what: &str,
        is_done: impl Fn(&Self) -> bool,
    ) -> Verdict {
        let end = self.now() + limit;
        while !is_done(self) {
            for at in 0..self.seats.len() {
                self.start(at)?;
                // A leader whose disk hangs stays the leader, and commits nothing.
                if self.seats[at].last.leads {
                    self.seats[at].hangs_until = 0;
                }
            }
            if is_busy {
                self.keep_busy()?;
            }
            self.replace_member()?;
            self.run(40_000)?;
            ensure(self.now() < end, "P5", || {
                let members = (0..self.seats.len()).map(|at| {
                    let state = self.member(at).map(|it| {
                        let raft = Inside::of(it).raft;
                        let copy = it.unmerged().map(|it| it.document().seen());
                        (it.status(), raft.role(), raft.term(), raft.commit(), copy)
                    });
                    format!("\n  n{at}: {state:?}")
                });
                format!("{what}; {:?}{}", self.replacement, members.collect::<String>())
            })?;
        }
        Ok(())
    }

    /// The members whose disks do not hang, or `None` for those that are down.
    fn sound(&self) -> impl Iterator<Item = Option<&Member>> {
        let sound = (0..self.seats.len()).filter(|at| self.seats[*at].hangs_until <= self.now());
        sound.map(|at| self.member(at))
    }

    /// Whether all members are voters, and one leads.
    fn is_whole(&self) -> bool {
        let is_voter = |it: &Member| {
            let voters = Inside::of(it).raft.configuration().voters();
            it.status() == Status::Running && voters.len() == self.seats.len()
        };
        // Only a leader that has applied an entry of its own term knows what is committed.
        let is_current = |it: &Member| {
            let raft = Inside::of(it).raft;
            raft.leads() && it.applied().entry.term == raft.term()
        };
        self.replacement.is_none()
            && self.sound().all(|it| it.is_some_and(is_voter))
            && self.sound().flatten().any(is_current)
    }

    /// Whether no member with a sound disk has changes that its log lacks.
    fn is_merged(&self) -> bool {
        self.sound().flatten().all(|it| {
            let log = it.state().document().seen();
            it.unmerged().is_none_or(|copy| !self.oracle.lacks(log, copy.document().seen()))
        })
    }

    /// Whether all members have the same state, no copy and nothing to ask for, and all requests have ended.
    fn is_at_rest(&self) -> bool {
        // P2 says that equal indexes mean equal states.
        let first = self.sandbox.members().next().map(Member::applied);
        self.is_whole()
            && !self.users.are_waiting()
            && self.sandbox.members().all(|it| {
                it.unmerged().is_none()
                    && Inside::of(it).merging_deadline.is_none()
                    && Some(it.applied()) == first
            })
    }
}
