//! The second half of a run: the faults end, and the group must recover within a time limit (Ongaro
//! 2014, section 3.9: elections succeed when messages are much faster than election timeouts).
//!
//! The *core* consists of the members in the leader's configuration whose disks work and that can
//! reach each other. One more member, the outsider, may be connected in one direction only. Neither
//! the outsider nor removed members may disturb the core.

use super::action::Act;
use super::edit::Edit;
use super::schedule::Schedule;
use crate::choices::Choices;
use crate::swarm::coverage::Mark;
use crate::swarm::group::SimulatedGroup;
use crate::swarm::hash::fold;
use crate::swarm::host::event_log::ALL_LANES;
use crate::swarm::host::store::Kept;
use crate::swarm::hosted::Hosted;
use crate::swarm::oracle::{Verdict, ensure};
use crate::trace::What as Shape;
use quorate::id::{Members, Slot};

/// Time limits, in election timeouts. Members that were elected and could not commit double their
/// timeout up to five times, and the random part can double it again. One election may therefore
/// take 64 timeouts, and several may fail in a row.
const LEADER: u64 = 400;
const DECIDED: u64 = 400;
const EQUAL: u64 = 200;
const LEFT: u64 = 200;
const QUIET: u64 = 30;

/// No wait may take more events than this, however long it is.
const STORM: u64 = 200_000;

impl<H: Hosted> Schedule<H> {
    /// Ends the faults, and checks that the group recovers.
    ///
    /// # Errors
    /// V1 to V9, or any other guarantee.
    pub fn settle(&mut self) -> Verdict {
        // A fresh random number generator, so that a shortened run recovers in the same way as the
        // long one.
        self.rng = Choices::new(fold(self.seed, &"settle"));
        self.heal()?;
        // Until then, a leader may still step down because of messages that were lost during the
        // faults.
        let aftermath = self.last_arrival() + 2 * self.options.timeout;
        let outsider = self.choose_outsider();
        let rest = outsider.map_or(self.world.alive(), |slot| self.world.alive().without(slot));
        let settled = self.settle_among(rest, outsider, aftermath);
        // A packet that was in transit, or the end of a configuration change, can still have made
        // recovery impossible.
        if settled.is_err() && !self.world.recoverable(rest) {
            self.world.marks.hit(Mark::Unrecoverable);
            return Ok(());
        }
        settled
    }

    /// Checks that these members recover, as far as they belong to the group. `outsider` is half
    /// connected.
    fn settle_among(&mut self, rest: Members, outsider: Option<Slot>, aftermath: u64) -> Verdict {
        if !self.world.recoverable(rest) {
            self.world.marks.hit(Mark::Unrecoverable);
            return Ok(());
        }
        if !self.find_leader(rest)? {
            return Ok(());
        }
        self.leave_joint(rest)?;
        let rest = if self.options.roster > 0 {
            self.settle_roster()?;
            self.world.alive()
        } else {
            rest
        };
        if self.options.interrupt > 0 && !self.interrupt(rest)? {
            return Ok(());
        }
        if self.options.lag > 0 {
            self.fall_behind(rest)?;
        }
        self.decide(rest)?;
        if self.now < aftermath {
            self.run(aftermath, u64::MAX, |_| false)?;
            self.wait_until(aftermath);
        }
        self.become_equal(rest)?;
        self.stay_quiet(rest, outsider)?;
        if self.options.transfer > 0 { self.campaign_unheard(rest) } else { Ok(()) }
    }

    /// Ends every fault, and starts all members whose disks work.
    fn heal(&mut self) -> Verdict {
        self.is_safety = false;
        self.world.tell(ALL_LANES, Shape::Healed, || "all faults end".to_owned());
        self.cuts.fill(0);
        self.slow.fill(0);
        self.mending.fill(super::chaos::Mend::Nothing);
        self.asleep.fill(0);
        (0..self.lanes()).for_each(|lane| self.wake(lane));
        self.unstick();
        for lane in 0..self.lanes() as u8 {
            self.act(Act::Freeze(lane, false), None, lane)?;
            self.act(Act::Step(lane, self.world.forward()), None, lane)?;
            self.act(Act::Rate(lane, 1_000_000), None, lane)?;
        }
        for slot in 0..self.world.members.len() as u8 {
            let machine = self.world.members[usize::from(slot)].machine.as_ref();
            if machine.is_some_and(|machine| machine.raft().stopped().is_some()) {
                self.act(Act::Crash(slot, Kept::All), None, slot)?;
            }
            self.act(Act::Start(slot), None, slot)?;
        }
        // A member of a quiesced group does not detect a dead leader by itself. Its host must
        // suspect the leader.
        for lane in 0..self.world.members.len() as u8 {
            self.suspect(lane, lane)?;
        }
        Ok(())
    }

    fn choose_outsider(&mut self) -> Option<Slot> {
        let alive = self.world.alive();
        let can_be_missed = |slot: &Slot| self.world.recoverable(alive.without(*slot));
        let candidates: Vec<_> = alive.iter().filter(can_be_missed).collect();
        if self.options.outsider == 0 || candidates.is_empty() {
            return None;
        }
        let slot = candidates[self.pick(candidates.len())];
        let outsider = slot.position();
        let is_deaf = self.rng.below(2) == 0;
        for other in (0..self.lanes()).filter(|other| *other != outsider) {
            let (from, to) = if is_deaf { (other, outsider) } else { (outsider, other) };
            let link = from * self.lanes() + to;
            self.cuts[link] += 1;
        }
        self.world.marks.hit(Mark::Outsider);
        self.world.tell(outsider as u8, Shape::Fault, || "stays half connected".to_owned());
        Some(slot)
    }

    fn timeouts(&self, count: u64) -> u64 {
        self.now + count * self.options.timeout
    }

    /// Runs until a condition holds, but at most for this number of election timeouts. Returns
    /// whether it holds.
    pub(crate) fn until(
        &mut self,
        timeouts: u64,
        is_so: impl Fn(&SimulatedGroup<H>) -> bool,
    ) -> Result<bool, crate::swarm::oracle::Violation> {
        let until = self.timeouts(timeouts);
        let most = self.world.counts.events + STORM;
        self.run(until, most, &is_so)?;
        ensure(self.world.counts.events < most, "V6", || {
            let waited = timeouts - (until.saturating_sub(self.now)) / self.options.timeout;
            format!("{STORM} events in {waited} timeouts of waiting")
        })?;
        let holds = is_so(&self.world);
        if !holds {
            self.wait_until(until);
        }
        Ok(holds)
    }

    /// Waits for a leader. Returns false if full logs make an election impossible.
    fn find_leader(&mut self, rest: Members) -> Result<bool, crate::swarm::oracle::Violation> {
        let found = self.until(LEADER, |group| led_by(group, rest).is_some())?;
        let out_of_room = self.world.out_of_runs(rest) || self.world.uninformed(rest);
        ensure(found || out_of_room, "V1", || {
            let roles = roles(&self.world, rest);
            format!("no leader that its core follows after {LEADER} timeouts: {roles:?}")
        })?;
        if !found {
            self.world.marks.hit(Mark::OutOfRoom);
        }
        Ok(found)
    }

    /// Waits until the current configuration change is complete, and leaves the joint configuration
    /// if it is not left automatically.
    fn leave_joint(&mut self, rest: Members) -> Verdict {
        let until = self.timeouts(LEFT);
        let mut is_left = false;
        while !is_left && self.now < until {
            if let Some(leader) = led_by(&self.world, rest)
                && waits_to_be_left(&self.world, leader)
            {
                let lane = leader as u8;
                self.act(Act::Change(lane, Edit::Leave), None, lane)?;
            }
            is_left = self.until(1, |group| {
                led_by(group, rest).is_some_and(|leader| has_changed(group, leader))
            })?;
        }
        ensure(is_left, "V8", || {
            let roles = roles(&self.world, rest);
            format!("a change has not come to its end after {LEFT} timeouts: {roles:?}")
        })
    }

    /// Crashes a leader soon after it has entered a joint configuration that is left automatically.
    /// Returns whether there is another leader.
    fn interrupt(&mut self, rest: Members) -> Result<bool, crate::swarm::oracle::Violation> {
        let Some(leader) = led_by(&self.world, rest) else { return Ok(true) };
        let now = self.world.books.in_force(leader);
        let Some(edit) = self.draw_joint(&now) else { return Ok(true) };
        let lane = leader as u8;
        self.act(Act::Change(lane, edit), None, lane)?;
        let soon = 4 * (self.options.latency + self.options.disk);
        let until = self.now + self.rng.below(soon);
        self.run(until, u64::MAX, |_| false)?;
        self.wait_until(until);
        self.world.marks.hit(Mark::Interrupted);
        self.act(Act::Crash(lane, Kept::All), None, lane)?;
        let found = self.find_leader(rest)?;
        if found {
            self.leave_joint(rest)?;
        }
        Ok(found)
    }

    /// Isolates one member under load and reconnects it. In half of the runs its wall clock is then
    /// far behind those of the others, and it must still accept the entries that they have
    /// committed.
    fn fall_behind(&mut self, rest: Members) -> Verdict {
        let Some(leader) = led_by(&self.world, rest) else { return Ok(()) };
        let core = core_of(&self.world, leader, rest);
        let can_be_missed = |slot: &Slot| self.world.recoverable(rest.without(*slot));
        let behind: Vec<_> =
            core.iter().filter(|slot| slot.position() != leader).filter(can_be_missed).collect();
        if behind.is_empty() {
            return Ok(());
        }
        let lagging = behind[self.pick(behind.len())].position();
        self.world.marks.hit(Mark::Lagging);
        self.world.tell(lagging as u8, Shape::Fault, || "is cut off under load".to_owned());
        for other in (0..self.lanes()).filter(|other| *other != lagging) {
            let lanes = self.lanes();
            self.cuts[lagging * lanes + other] += 1;
            self.cuts[other * lanes + lagging] += 1;
        }
        let until = self.timeouts(20);
        self.run(until, u64::MAX, |_| false)?;
        self.wait_until(until);
        let lane = lagging as u8;
        if self.rng.below(2) == 0 {
            let behind = 20 * self.options.max_offset as i64;
            self.act(Act::Step(lane, self.world.forward() - behind), None, lane)?;
        }
        for other in (0..self.lanes()).filter(|other| *other != lagging) {
            let lanes = self.lanes();
            self.cuts[lagging * lanes + other] -= 1;
            self.cuts[other * lanes + lagging] -= 1;
        }
        let goal = self.world.books.last_committed();
        // The member may have been evicted, if it was silent before its isolation too.
        let caught_up = self.until(EQUAL, |group| {
            let belongs = group.books.agreed().members().contains(Slot::new(lane));
            !belongs || applied(group, lagging) >= goal
        })?;
        ensure(caught_up, "V7", || {
            let applied = applied(&self.world, lagging);
            format!("n{lagging} came back at {applied} and did not reach {goal} under load")
        })?;
        self.act(Act::Step(lane, self.world.forward()), None, lane)
    }

    /// Lets a follower campaign while no member hears it. It then has a later term than the leader, whose followers grant it no
    /// pre-vote. The group must still take it back.
    fn campaign_unheard(&mut self, rest: Members) -> Verdict {
        let Some(leader) = led_by(&self.world, rest) else { return Ok(()) };
        let voters = self.world.books.in_force(leader).voters().shared(rest);
        let Some(slot) = voters.iter().find(|it| it.position() != leader) else { return Ok(()) };
        let (lane, lanes) = (slot.position(), self.lanes());
        self.world.tell(lane as u8, Shape::Fault, || "is not heard".to_owned());
        let links = (0..lanes).filter(|other| *other != lane).map(|other| lane * lanes + other);
        links.clone().for_each(|link| self.cuts[link] += 1);
        self.act(Act::Transfer(leader as u8, lane as u8), None, leader as u8)?;
        self.until(1, |_| false)?;
        links.for_each(|link| self.cuts[link] -= 1);
        self.find_leader(rest).map(drop)
    }

    /// Checks that new entries are committed, and that every request is answered.
    fn decide(&mut self, rest: Members) -> Verdict {
        let before = self.world.books.last_committed();
        let answered = self.world.counts.answered;
        let moves = self.until(DECIDED, |group| {
            let counts = &group.counts;
            group.books.last_committed() > before
                && (group.processes.is_empty() || counts.answered > answered)
        })?;
        ensure(moves, "V2", || {
            let roles = roles(&self.world, rest);
            format!("nothing is decided after {DECIDED} timeouts, at {before}: {roles:?}")
        })?;
        self.is_loaded = false;
        let over = self.until(DECIDED, |group| {
            group.processes.iter().all(crate::swarm::host::process::Process::is_idle)
                && group.open_questions() == 0
        })?;
        ensure(over, "V2", || {
            format!("{} questions are open after {DECIDED} timeouts", self.world.open_questions())
        })
    }

    fn become_equal(&mut self, rest: Members) -> Verdict {
        let equal = self.until(EQUAL, |group| {
            let goal = group.books.last_committed();
            let has_all = |slot: Slot| applied(group, slot.position()) == goal;
            led_by(group, rest)
                .is_some_and(|leader| core_of(group, leader, rest).iter().all(has_all))
        })?;
        let goal = self.world.books.last_committed();
        ensure(equal, "V3", || {
            let applied: Vec<_> =
                rest.iter().map(|slot| applied(&self.world, slot.position())).collect();
            let roles = roles(&self.world, rest);
            format!("{applied:?} are applied, and {goal} is committed: {roles:?}")
        })?;
        let core = led_by(&self.world, rest).map(|leader| core_of(&self.world, leader, rest));
        let members = &self.world.members;
        let core = core.unwrap_or(Members::NONE);
        let mut states = core
            .iter()
            .filter_map(|slot| members[slot.position()].machine.as_ref().map(Hosted::state));
        let first = states.next();
        ensure(states.all(|state| Some(state) == first), "V3", || {
            format!("all have applied {goal}, and their states differ")
        })
    }

    fn stay_quiet(&mut self, rest: Members, outsider: Option<Slot>) -> Verdict {
        let leader = led_by(&self.world, rest);
        let core = leader.map_or(Members::NONE, |leader| core_of(&self.world, leader, rest));
        let crate::swarm::counts::Counts { elections, messages, commits, .. } = self.world.counts;
        let until = self.timeouts(QUIET);
        self.run(until, u64::MAX, |_| false)?;
        self.wait_until(until);
        let now = led_by(&self.world, rest);
        let elections = self.world.counts.elections - elections;
        ensure(now.is_some() && now == leader && elections == 0, "V4", || {
            format!("after n{leader:?} n{now:?} leads; {elections} elections without a fault")
        })?;
        let members = self.world.members.len() as u64;
        let beats = QUIET * self.options.timeout / self.options.heartbeat + 2;
        let commits = self.world.counts.commits - commits;
        // Each heartbeat has a reply. Lease renewals and expirations are committed entries: each
        // needs a message with the entry, a message with the new commit index, and the replies to
        // both. A quarter more allows for messages that cross. A member that is half connected, or
        // does not know of its removal, starts a pre-vote once in an election timeout, and the
        // others reply.
        let others = rest.minus(core).len() as u64 + u64::from(outsider.is_some());
        let outsiders = QUIET * members * 4 * others;
        let most = (beats * 2 + commits * 4) * (members - 1) * 5 / 4 + outsiders + 20 * members;
        let sent = self.world.counts.messages - messages;
        ensure(sent <= most, "V6", || {
            format!("{sent} messages in {QUIET} quiet timeouts, where {most} should be enough")
        })
    }
}

/// The leader, once it has committed an entry of its term and its whole core follows it.
pub(crate) fn led_by<H: Hosted>(group: &SimulatedGroup<H>, rest: Members) -> Option<usize> {
    let leader = group.leader().filter(|leader| rest.contains(Slot::new(*leader as u8)))?;
    let raft = |slot: usize| group.members[slot].machine.as_ref().map(Hosted::raft);
    let term = raft(leader)?.term();
    let follows = |slot: Slot| {
        raft(slot.position()).is_some_and(|raft| {
            raft.term() == term && raft.leader() == Some(Slot::new(leader as u8))
        })
    };
    let is_confirmed = raft(leader)?.log().term_at(raft(leader)?.commit()) == Some(term);
    (is_confirmed && core_of(group, leader, rest).iter().all(follows)).then_some(leader)
}

/// The core: those of these members that are in the leader's configuration, and the leader.
fn core_of<H: Hosted>(group: &SimulatedGroup<H>, leader: usize, rest: Members) -> Members {
    let members = group.books.in_force(leader).members();
    members.shared(rest).with(Slot::new(leader as u8))
}

/// Whether the leader is a voter and no configuration change is in progress.
fn has_changed<H: Hosted>(group: &SimulatedGroup<H>, leader: usize) -> bool {
    let Some(raft) = group.members[leader].machine.as_ref().map(Hosted::raft) else { return false };
    let newest = raft.log().configured();
    !newest.configuration.is_joint()
        && newest.at <= raft.commit()
        && newest.configuration.voters().contains(Slot::new(leader as u8))
}

/// Whether the leader is in a joint configuration that is left only on request.
fn waits_to_be_left<H: Hosted>(group: &SimulatedGroup<H>, leader: usize) -> bool {
    let configuration = group.books.in_force(leader);
    configuration.is_joint() && !configuration.leaves_by_itself()
}

fn applied<H: Hosted>(group: &SimulatedGroup<H>, slot: usize) -> u64 {
    group.members[slot].machine.as_ref().map_or(0, |machine| machine.applied().index.number())
}

pub(crate) fn roles<H: Hosted>(group: &SimulatedGroup<H>, rest: Members) -> Vec<String> {
    rest.iter().map(|slot| role(group, slot.position())).collect()
}

fn role<H: Hosted>(group: &SimulatedGroup<H>, slot: usize) -> String {
    match &group.members[slot].machine {
        Some(machine) => {
            let raft = machine.raft();
            let (role, term, last) = (raft.role(), raft.term(), raft.log().last());
            let (runs, floor) = (raft.log().runs().len(), raft.log().start());
            let commit = raft.commit();
            let configuration = raft.configuration();
            format!(
                "n{slot} {role} t{term} {runs} runs {floor} to {last} commit {commit} in {configuration}"
            )
        }
        None => format!("n{slot} down"),
    }
}
