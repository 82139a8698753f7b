//! How members change: the operator's request, and one council that follows another.

use super::coverage::Mark;
use super::group::HybridGroup;
use super::member::{Founding, Packet, Process, Request, Task, start_council};
use crate::swarm::oracle::Verdict;
use quorate::council::Work;
use quorate::group::{Decree, Mode, OPERATOR};
use quorate::id::{Members, Slot};
use quorate::quorum;
use quorate::rules::{RAISER, RulesNumber};
use std::rc::Rc;

impl HybridGroup {
    /// Whether this member runs in that generation of the council.
    pub(super) fn is_in(&self, at: usize, generation: u32) -> bool {
        self.all[at].process.as_ref().is_some_and(|it| it.founding.generation == generation)
    }

    /// The operator asks for other members: one more, one less, or one for another. At most `f` of the new ones lie.
    pub(super) fn change_members(&mut self) {
        let all: Members = self.all.iter().filter(|it| !it.is_dead).map(|it| it.slot).collect();
        let pick = |rng: &mut crate::choices::Choices, of: Members| {
            of.iter().nth(rng.below(of.len().max(1) as u64) as usize)
        };
        let mut members = self.members;
        let kind = self.world.rng.below(3);
        if kind != 0
            && let Some(new) = pick(&mut self.world.rng, all.minus(self.members))
        {
            members = members.with(new);
        }
        if kind != 1
            && let Some(old) = pick(&mut self.world.rng, self.members)
        {
            members = members.without(old);
        }
        let liars = members.iter().filter(|it| self.liars.contains(*it)).count();
        if liars > quorum::liars(members.len()) || members == self.members {
            return;
        }
        let sequence = self.change.as_ref().map_or(1, |it| it.sequence + 1);
        let work = Work::Command(Decree::Change { members });
        self.world.log(|| format!("the operator wants the members {members:?}"));
        self.change = Some(Request { client: OPERATOR, sequence, work });
        self.ask_for_change();
    }

    /// Sends the operator's last request to all members, again or for the first time.
    pub(super) fn ask_for_change(&mut self) {
        if let Some(request) = self.change.clone() {
            self.send_to_members(request);
        }
    }

    /// Asks the council to raise the rules of the charter to the newest.
    pub(super) fn raise_rules(&mut self) {
        let work = Work::Command(Decree::RaiseRules { to: RulesNumber::NEWEST, command: None });
        self.send_to_members(Request { client: RAISER, sequence: 1, work });
    }

    /// A request comes from outside, so it takes as long as a packet of another member.
    pub(super) fn send_to_members(&mut self, request: Request) {
        let packet = Rc::new(Packet::Request(request));
        for to in self.members.iter() {
            let from = self.members.without(to).iter().next().unwrap_or(to);
            self.send(from, to, Rc::clone(&packet));
        }
    }

    /// Whether the operator's last request waits for an answer of enough members, or correct members have not entered the
    /// newest council yet. Before that, the group does not tolerate the faults that its new size allows.
    pub(super) fn waits_for_change(&self) -> bool {
        let generation = self.oracle.generation();
        let mut correct = self.members.minus(self.liars).iter();
        if !correct.all(|it| self.is_in(it.position(), generation)) {
            return true;
        }
        // A change that was accepted takes effect when the epoch has ended.
        let is_closing = |it: &super::member::Member| {
            it.process.as_ref().is_some_and(|it| it.council.state().is_closing())
        };
        let mut members = self.all.iter().filter(|it| self.members.contains(it.slot));
        if members.any(is_closing) {
            return true;
        }
        let Some(request) = &self.change else { return false };
        let has_answer = |it: &&super::member::Member| {
            let answer = it.process.as_ref().and_then(|it| it.council.answer(OPERATOR));
            answer.is_some_and(|it| it.sequence >= request.sequence)
        };
        let correct = self.all.iter().filter(|it| !self.liars.contains(it.slot));
        correct.filter(has_answer).count() < self.weak()
    }

    /// Replaces a member's council by the next one, if it has ended and its last checkpoint is stable.
    pub(super) fn succeed(&mut self, at: usize) -> Verdict {
        let Some(process) = &self.all[at].process else { return Ok(()) };
        let (council, charter) = (&process.council, process.council.state());
        let (floor, members) = (council.pbft().stable(), charter.members());
        let has_opening = process.group.opening().epoch == charter.opening().epoch
            && process.group.mode() != Mode::Behind;
        let is_over = council.has_ended() && floor.checkpoint.index == council.executed();
        let is_over = is_over && has_opening;
        if !is_over || !members.contains(self.all[at].slot) {
            return Ok(());
        }
        let generation = charter.generation();
        self.found(at, Founding { generation, members, floor: Some(floor) })
    }

    /// Lets a member take part in a council.
    fn found(&mut self, at: usize, founding: Founding) -> Verdict {
        let slot = self.all[at].slot;
        self.world.log(|| format!("n{slot} enters {founding:?}"));
        self.marks.hit(Mark::Succeeded);
        let (now, pending) = (self.world.now, &mut self.all[at].pending);
        let done = pending.back().map_or(now, |it| it.0.max(now));
        pending.push_back((done, Task::Founding(founding)));
        let mut disk = super::member::Disk::default();
        disk.store(Task::Founding(founding));
        let member = &mut self.all[at];
        match &mut member.process {
            Some(process) => {
                process.council =
                    start_council(slot, founding, member.boot, &disk, (&self.states, self.rules));
                process.founding = founding;
                process.accepted.clear();
            }
            None => {
                self.marks.hit(Mark::Joined);
                member.boot += 1;
                let largest = (self.largest_state, self.rules);
                let process =
                    Process::start(slot, founding, member.boot, &disk, &self.states, largest);
                member.process = Some(process);
            }
        }
        self.resume_council(at)
    }

    /// A member hears another council than its own. To a member of the council before, it sends that council's last
    /// checkpoint. It enters a later one if at least one correct member says which that is.
    pub(super) fn hear_other_council(
        &mut self,
        at: usize,
        (from, generation): (Slot, u32),
        is_answer: bool,
    ) -> Verdict {
        let member = &self.all[at];
        if member.is_dead || (member.process.is_none() && member.disk.founding.is_some()) {
            return Ok(());
        }
        let mine = member.process.as_ref().map(|it| it.founding);
        if let Some(mine) = mine.filter(|it| it.generation > generation) {
            let is_next = mine.generation == generation + 1 && !is_answer;
            if let Some(floor) = mine.floor.filter(|_| is_next) {
                let packet = Rc::new(Packet::Stable(floor));
                self.send_as(member.slot, from, generation, packet);
            }
            return Ok(());
        }
        // A member that is new, or was away while the members changed, knows the others from its configuration.
        let weak = self.weak();
        let claims = self.members.iter().filter_map(|it| {
            let process = self.all[it.position()].process.as_ref()?;
            let is_claimed = process.founding.generation > mine.map_or(0, |it| it.generation);
            Some(process.founding).filter(|it| is_claimed && it.members.contains(member.slot))
        });
        let claims: Vec<_> = claims.collect();
        let is_true = |claim: &&Founding| {
            let same = |it: &&Founding| {
                (it.generation, it.floor.map(|it| it.checkpoint))
                    == (claim.generation, claim.floor.map(|it| it.checkpoint))
            };
            claims.iter().filter(same).count() >= weak
        };
        match claims.iter().find(is_true).copied() {
            Some(founding) => self.found(at, founding),
            None => Ok(()),
        }
    }
}
