//! The oracle of healing: what a group must achieve once the faults are over, and in which time.

use super::super::host::SYNC_TIME;
use super::super::{CLIENTS, Family, Faults, Host, SandboxKeys, scaled};
use super::clients::Class;
use super::{Finding, Note, OPERATOR, Purpose, Schedule};
use crate::id::NodeId;
use crate::member::client::Request;
use crate::member::{Member, Mode, Status, Stop};
use crate::rules::{Policy, RulesNumber};
use crate::time::Span;
use alloc::{format, string::String, vec::Vec};

/// Works towards a goal, and says whether it is reached.
pub(super) type Goal<'a, S> = &'a dyn Fn(&mut S) -> Result<bool, Finding>;

impl<M: Mode<Keys: SandboxKeys>> Schedule<'_, M> {
    pub(super) fn heal(&mut self) -> Result<(), Finding> {
        self.note(NodeId::ZERO, &Note::Did("ends of the faults"))?;
        self.keep_tolerated_faults()?;
        // Normal commands are promised nothing while members lie. Critical ones need the contacts after the change.
        let has_liars = self.group.hosts.iter().any(|it| it.liar.is_some());
        if self.has(Family::Limits) && !has_liars {
            self.require_answer("no command makes the state shorter", Request::Normal, true)?;
        }
        self.require("a change of the members does not end", &|it| {
            let at = it.group.rng.below(it.group.hosts.len() as u64);
            it.operate(at.try_into().unwrap_or(0))?;
            Ok(it.operator.is_done() && it.dead_voter().is_none())
        })?;
        if self.has(Family::Limits) && has_liars {
            let what = "no critical command makes the state shorter";
            self.require_answer(what, Request::Critical, true)?;
        }
        if Self::is_hybrid() {
            self.require_answer("no critical command is answered", Request::Critical, false)?;
            self.stop_liars();
            let what = "no critical command is answered without the liars";
            self.require_answer(what, Request::Critical, false)?;
        }
        self.require_answer("no normal command is answered", Request::Normal, false)?;
        self.require_proposals()?;
        self.require_catching_up()?;
        self.require_all_commands()?;
        if self.has(Family::Limits) {
            self.require_room()?;
        }
        if self.has(Family::Changes) {
            self.require_leaving()?;
        }
        if self.has(Family::HungDisks) {
            self.require_successor_of_a_hung_leader()?;
        }
        // With Raft alone, only a leader turns a joining node away, so the others must still be a majority.
        let others = self.correct().skip(1).count();
        let can_spare = Self::is_hybrid() || others > self.operator.members.len() / 2;
        let last = self.group.hosts.iter().rposition(|it| self.is_correct_member(it.node));
        last.filter(|_| can_spare).map_or(Ok(()), |at| self.require_stop_after_erasing(at))
    }

    /// Mends the network, the disks and the clocks, and starts all hosts with the newest release.
    pub(super) fn end_faults(&mut self) -> Result<(), Finding> {
        self.end_faults_but(None, false)
    }

    /// The same, but a disk goes on hanging if the others are a quorum, and in half of the runs the wall clocks stay wrong.
    fn keep_tolerated_faults(&mut self) -> Result<(), Finding> {
        let may_hang = |node| self.operator.is_done() && self.exception_if_lost(node).is_none();
        let hung = self.group.hosts.iter().position(|it| it.hangs && may_hang(it.node));
        let keeps_clocks = self.has(Family::WallClocks) && self.group.rng.below(2) == 0;
        if keeps_clocks {
            self.note(NodeId::ZERO, &Note::Did("runs whose wall clocks stay wrong"))?;
        }
        if let Some(at) = hung {
            self.note(self.group.node_at(at), &Note::Lost)?;
            self.note(self.group.node_at(at), &Note::Did("disks that hang for good"))?;
        }
        self.end_faults_but(hung, keeps_clocks)
    }

    fn end_faults_but(&mut self, hung: Option<usize>, keeps_clocks: bool) -> Result<(), Finding> {
        self.group.faults = Faults::default();
        for (at, host) in self.group.hosts.iter_mut().enumerate() {
            host.sides = 1;
            host.fuse = None;
            host.sync_time = SYNC_TIME;
            host.hangs = hung == Some(at);
        }
        for at in 0..self.group.hosts.len() {
            if self.has(Family::WallClocks) && !keeps_clocks {
                self.correct_clock(at)?;
            }
            self.upgrade(at)?;
        }
        self.start_all()
    }

    /// [Normal commands are promised nothing](super::super::Exception::ByzantineLeader) while members lie. An opening then corrects the
    /// members that were misled.
    fn stop_liars(&mut self) {
        for host in self.group.hosts.iter_mut().filter(|it| it.liar.is_some()) {
            host.kill();
            self.gone.insert(host.node);
        }
        self.group.flights.clear();
    }

    fn require_answer(
        &mut self,
        what: &str,
        class: Class<M>,
        shrinks: bool,
    ) -> Result<(), Finding> {
        let purpose = if shrinks { Purpose::Shrink } else { Purpose::Any };
        for user in 0..CLIENTS {
            self.renew(user);
        }
        // One client has the default timeout, which suits every link.
        if let (Ok(new), Some(it)) = (self.group.new_user(0), self.group.users.first_mut()) {
            *it = new;
            self.outdated.remove(&0);
        }
        let before = self.answered;
        self.require(what, &|it| {
            if it.answered > before {
                return Ok(true);
            }
            it.command(0, purpose, 0, class).map(|()| false)
        })
    }

    /// Every member gets what any has applied now. Meanwhile the clients of a group with slow links go on, as fast as they can. They pause
    /// once a member reports that this is too much for a link, as the manual says.
    fn require_catching_up(&mut self) -> Result<(), Finding> {
        if self.has(Family::SlowLinks) {
            let goal = self.correct().flatten().map(|it| it.applied().entry.index).max();
            self.watch.is_too_slow = false;
            self.require("a member does not catch up while the group is in use", &|it| {
                let user =
                    it.group.rng.below(const { 4 * OPERATOR as u64 }).try_into().unwrap_or(0);
                if user < OPERATOR && !it.watch.is_too_slow {
                    it.command(user, Purpose::Any, 0, Request::Normal)?;
                }
                Ok(it.correct().all(|it| it.map(|it| it.applied().entry.index) >= goal))
            })?;
        }
        self.require_one_state()
    }

    pub(super) fn require_one_state(&mut self) -> Result<(), Finding> {
        self.require("the members do not reach one state", &|it| {
            let first = it.correct().flatten().next().map(Member::applied);
            let agrees =
                |it: &Member<M>| it.status() == Status::Running && Some(it.applied()) == first;
            Ok(it.correct().all(|it| it.is_some_and(agrees)))
        })
    }

    /// No state lacks an answered command. A merge may need room, which clients then make.
    fn require_all_commands(&mut self) -> Result<(), Finding> {
        let complete = |it: &Self| {
            it.correct().flatten().try_for_each(|member| it.observer.is_complete(member.state()))
        };
        self.reach(&|it| {
            let is_complete = complete(it).is_ok();
            if !is_complete && it.has(Family::Limits) && it.group.rng.below(20) == 0 {
                it.command(0, Purpose::Shrink, 0, Request::Normal)?;
            }
            Ok(is_complete)
        })?;
        complete(self)
    }

    /// Commands that shrink the state bring it below its limit. The sessions and the counters alone may fill the lowest one.
    fn require_room(&mut self) -> Result<(), Finding> {
        if self.group.config.limits().snapshot < 8 << 10 {
            return Ok(());
        }
        self.force_rules_past_lost_members()?;
        self.require("the state stays too large", &|it| {
            let fits = it.correct().flatten().all(|it| !it.mode.replica().is_too_large());
            if !fits {
                it.command(0, Purpose::Shrink, 0, Request::Normal)?;
            }
            Ok(fits)
        })
    }

    /// Only snapshots with rules 8 leave old responses out. If those fill the state, and a lost member holds the rules back, the operator
    /// forces them as the manual says.
    fn force_rules_past_lost_members(&mut self) -> Result<(), Finding> {
        let is_stuck = |it: &Member<M>| {
            it.rules_number() < RulesNumber::EIGHTH && it.mode.replica().is_too_large()
        };
        let has_lost_member = self.operator.members.iter().any(|it| !self.is_correct_member(*it));
        if has_lost_member && self.correct().flatten().any(is_stuck) {
            self.force_rules()?;
        }
        Ok(())
    }

    /// That also raises the version, so all correct members get the newest release first.
    pub(super) fn force_rules(&mut self) -> Result<(), Finding> {
        let forcing = self.group.config.clone().with_upgrades(Policy::Force);
        if core::mem::replace(&mut self.group.config, forcing) == self.group.config {
            return Ok(());
        }
        (0..self.group.hosts.len()).try_for_each(|at| self.upgrade(at))?;
        for at in 0..self.group.hosts.len() {
            if self.is_correct_member(self.group.node_at(at)) {
                self.start(at)?;
            }
        }
        Ok(())
    }

    /// Each former member that starts with the present contacts learns of its removal.
    fn require_leaving(&mut self) -> Result<(), Finding> {
        let is_former = |it: &Self, node: NodeId| {
            !it.operator.members.contains(&node) && !it.watch.faulty.contains(&node)
        };
        for at in 0..self.group.hosts.len() {
            if is_former(self, self.group.node_at(at)) {
                self.start(at)?;
            }
        }
        self.require("a removed member does not learn it", &|it| {
            let mut former = it.group.members().filter(|member| is_former(it, member.own.node));
            Ok(former.all(|it| it.status() == Status::Left))
        })
    }

    /// The leader's disk hangs for good, soon after the clients have ceased to send.
    fn require_successor_of_a_hung_leader(&mut self) -> Result<(), Finding> {
        let at = self.leader_or(0);
        if self.exception_if_lost(self.group.node_at(at)).is_some() {
            return Ok(());
        }
        let [commands, pause, ..] = self.group.rng.draw().to_le_bytes();
        self.burst(commands)?;
        self.pass(self.millis(pause.into()))?;
        self.group.hosts.get_mut(at).into_iter().for_each(|it| it.hangs = true);
        self.note(self.group.node_at(at), &Note::Lost)?;
        self.note(self.group.node_at(at), &Note::Did("disks that hang in an idle group"))?;
        let millis = scaled(&mut self.group.rng, 10, 10_000);
        self.pass(self.millis(millis))?;
        self.require_answer("no command is answered beside a hung disk", Request::Normal, false)
    }

    pub(super) fn require_stop_after_erasing(&mut self, at: usize) -> Result<(), Finding> {
        self.erase(at)?;
        self.require("a member with erased files does not stop", &|it| {
            let member = it.group.hosts.get(at).and_then(|it| it.member.as_ref());
            Ok(match member.map(Member::status) {
                Some(Status::Stopped(Stop::LostDisk | Stop::FoundedWithout)) => true,
                // No other founder may be left to tell it.
                Some(Status::Waiting) => member.is_some_and(|it| !it.founding.has_begun()),
                _ => false,
            })
        })
    }

    /// How long each goal may take.
    fn bound(&self) -> Span {
        let timeout = self.conditions.timeout;
        // A council's timeout doubles up to 64 times, and a request may outlast it in five views. That of an election doubles up to 32
        // times. A late datagram takes 8 s, and a client waits 10 s.
        let back_off = if Self::is_hybrid() {
            timeout.times(2).max(Span::secs(1)).times(5 * 60)
        } else {
            timeout.times(8 * 32).plus(Span::secs(18))
        };
        let files = self.group.hosts.iter().flat_map(|it| &it.disk.durable);
        let bytes = files.map(|it| it.len() as u64).max().unwrap_or(0);
        self.conditions.healing_bound(back_off, self.operator.members.len() as u64, bytes)
    }

    /// Runs until a goal is reached, and returns whether that was in time.
    fn reach(&mut self, goal: Goal<'_, Self>) -> Result<bool, Finding> {
        let end = self.group.now.mono.after(self.bound());
        while self.group.now.mono < end {
            if goal(self)? {
                return Ok(true);
            }
            self.pass(self.millis(50))?;
        }
        Ok(false)
    }

    pub(super) fn require(&mut self, what: &str, goal: Goal<'_, Self>) -> Result<(), Finding> {
        let bound = self.bound();
        if self.reach(goal)? {
            return Ok(());
        }
        let describe = |host: &Host<M>| {
            let it = host.member.as_ref()?;
            Some(format!(
                "\n  node {}: {:?} at {}, leader {:?}, primary {:?}, voters {:?}, {} ms wait for its link",
                it.own.node,
                it.status(),
                it.applied().entry,
                it.leader().map(NodeId::number),
                it.primary().map(NodeId::number),
                it.voters().map(NodeId::number).collect::<Vec<_>>(),
                host.sending.wait(self.group.now.mono).as_millis(),
            ))
        };
        let members: String = self.group.hosts.iter().filter_map(describe).collect();
        let seconds = bound.as_millis() / 1_000;
        self.note(NodeId::ZERO, &Note::Stuck(format!("{what} within {seconds} s{members}")))
    }
}
