//! The operator, who adds and removes members.

use super::super::{CLIENTS, Exception, Family, Host, Sandbox, SandboxKeys, scaled};
use super::{Finding, Note, OPERATOR, Schedule};
use crate::id::NodeId;
use crate::limits::IS_INLINE;
use crate::member::client::{Outcome, Refusal, Request};
use crate::member::{Config, Input, Member, Mode, Status};
use crate::quorum;
use crate::rules::RulesNumber;
use crate::time::Instant;
use alloc::collections::{BTreeSet, VecDeque};
use alloc::vec::Vec;

/// No node joins once there are so many hosts.
const HOSTS: usize = 12;
/// The fewest members of a hybrid group.
const FEWEST: usize = 4;

pub(super) struct Operator {
    /// The members as the operator knows them.
    pub(super) members: BTreeSet<NodeId>,
    /// The first one is under way.
    changes: VecDeque<Change>,
    /// Whether a hybrid group has answered it. A new node is pending then.
    is_answered: bool,
    /// The newcomers that have died as they joined. The group may have made voters of them.
    dead_newcomers: Vec<NodeId>,
    /// The highest id so far.
    newest: NodeId,
    /// When the last change has ended.
    changed_at: Instant,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum Change {
    Add(NodeId),
    /// The operator mistypes the key.
    AddWrongly(NodeId),
    Remove(NodeId),
    Replace {
        old: NodeId,
        new: NodeId,
    },
}

impl Operator {
    pub(super) fn new(config: &Config) -> Self {
        let members: BTreeSet<_> = config.founders.iter().map(|it| it.id).collect();
        let newest = members.last().copied().unwrap_or(NodeId::ZERO);
        Self {
            members,
            changes: VecDeque::new(),
            is_answered: false,
            dead_newcomers: Vec::new(),
            newest,
            changed_at: Instant::ORIGIN,
        }
    }

    pub(super) fn is_done(&self) -> bool {
        self.changes.is_empty()
    }
}

impl<M: Mode<Keys: SandboxKeys>> Schedule<'_, M> {
    /// Whether these members have a quorum without the faulty ones, and without `more` others.
    fn has_quorum(&self, members: &BTreeSet<NodeId>, more: usize) -> bool {
        let faulty = members.intersection(&self.watch.faulty).count();
        let tolerated = if Self::is_hybrid() {
            quorum::liars(members.len())
        } else {
            members.len().saturating_sub(1) / 2
        };
        faulty.saturating_add(self.operator.dead_newcomers.len()).saturating_add(more) <= tolerated
    }

    /// Whether a quorum keeps its disks if this node is lost, also after each change that is planned.
    pub(super) fn keeps_quorum_without(&self, node: NodeId) -> bool {
        // With Raft alone, a newcomer without files would join again.
        if !Self::is_hybrid() && !self.operator.is_done() {
            return false;
        }
        let mut members = self.operator.members.clone();
        let more = usize::from(!self.watch.faulty.contains(&node));
        self.has_quorum(&members, more)
            && self.operator.changes.iter().all(|change| {
                match *change {
                    Change::Add(node) => _ = members.insert(node),
                    // Below rules 8 the node counts, and is faulty.
                    Change::AddWrongly(_) => return !self.counts_at_once(),
                    Change::Remove(node) => _ = members.remove(&node),
                    Change::Replace { old, new } => {
                        members.remove(&old);
                        members.insert(new);
                    }
                }
                self.has_quorum(&members, more)
            })
    }

    /// Whether the group may have rules with which no newcomer is pending.
    fn counts_at_once(&self) -> bool {
        self.correct().flatten().all(|it| it.rules_number() < RulesNumber::EIGHTH)
    }

    /// Whether newcomers need the slots of former members.
    fn has_few_slots(&self) -> bool {
        self.group.config.limits().members < HOSTS
    }

    /// A faulty member that the group can do without. Until it is removed, no slot of a former member is used again.
    fn first_to_go(&self) -> Option<NodeId> {
        let mut faulty = self.operator.members.intersection(&self.watch.faulty).copied();
        faulty.find(|it| self.has_few_slots() && self.can_remove(*it))
    }

    fn can_remove(&self, node: NodeId) -> bool {
        let must_go = self.has_few_slots() && self.watch.faulty.contains(&node);
        let fewest = match (self.has(Family::Changes) || must_go, Self::is_hybrid()) {
            (false, _) => self.group.config.founders.len(),
            (true, false) => 1,
            (true, true) => FEWEST,
        };
        let mut rest = self.operator.members.clone();
        rest.remove(&node) && rest.len() >= fewest && self.has_quorum(&rest, 0)
    }

    /// Whether another node can join after so many have left.
    fn can_add(&self, leaving: usize) -> bool {
        let taken = self.operator.members.len().saturating_add(self.operator.dead_newcomers.len());
        self.group.hosts.len() < HOSTS
            && taken.saturating_sub(leaving) < self.group.config.limits().members
    }

    /// The operator waits until the last new member takes part.
    fn is_ready(&self) -> bool {
        let newest = self.correct().last().flatten();
        self.operator.is_done()
            && newest.is_some_and(|it| it.status() == Status::Running)
            && (self.has(Family::Changes) || !self.has_few_slots() || self.has_rested())
    }

    /// Whether all correct members have gone on after the last change. A node that takes a seat sooner belongs to [`Family::Changes`].
    fn has_rested(&self) -> bool {
        let knows = |it: &Member<M>| {
            it.leader().is_some() && it.voters().all(|it| self.operator.members.contains(&it))
        };
        self.group.now.mono.since(self.operator.changed_at) > self.millis(1_000)
            && self.correct().all(|it| it.is_some_and(knows))
    }

    /// Starts a node with the next id, and returns the place of its host.
    fn start_newcomer(&mut self) -> Result<usize, Finding> {
        self.operator.newest = NodeId::new(self.operator.newest.number().saturating_add(1));
        self.add_host(self.operator.newest)
    }

    fn plan_addition(&mut self) -> Result<(), Finding> {
        self.start_newcomer()?;
        self.operator.changes.push_back(Change::Add(self.operator.newest));
        Ok(())
    }

    fn plan_removal(&mut self, node: NodeId) -> Result<(), Finding> {
        self.operator.changes.push_back(Change::Remove(node));
        self.dismiss(node)
    }

    fn dismiss(&mut self, node: NodeId) -> Result<(), Finding> {
        // With empty files it would join again, and take a slot of which the operator knows nothing.
        let is_erased = |it: &Host<M>| it.node == node && it.liar.is_none();
        let erased = self.group.hosts.iter().position(is_erased);
        if let Some(at) =
            erased.filter(|_| self.has_few_slots() && self.watch.faulty.contains(&node))
        {
            self.switch_off(at)?;
        }
        self.note(node, &Note::Dismissed)
    }

    /// Begins to remove this node, or to add one.
    pub(super) fn plan_change(&mut self, node: NodeId) -> Result<(), Finding> {
        if !self.is_ready() {
            Ok(())
        } else if let Some(faulty) = self.first_to_go() {
            self.plan_removal(faulty)
        } else if self.can_remove(node)
            && (!self.has(Family::Changes) || self.group.rng.below(2) == 0)
        {
            self.plan_removal(node)
        } else if self.can_add(0) {
            self.plan_addition()
        } else {
            Ok(())
        }
    }

    /// Begins a change that may go wrong, or lets a member die.
    pub(super) fn plan_risky_change(&mut self, at: usize, choice: u8) -> Result<(), Finding> {
        let node = self.group.node_at(at);
        match choice {
            _ if !self.is_ready() => Ok(()),
            ..24 => self.replace(node),
            24..64 => self.replace_in_one_request(at, choice),
            64..144 => self.interrupt_change(self.leader_or(at)),
            144..176 => self.lose_newcomer(),
            176..208 if Self::is_hybrid() && self.can_add(0) => self.mistype_key(),
            208..224 if self.exception_if_lost(node).is_none() => self.switch_off(at),
            _ => self.erase_founder(),
        }
    }

    /// Removes a member, and adds a node as soon as that is answered. A faulty member goes first.
    fn replace(&mut self, any: NodeId) -> Result<(), Finding> {
        let node = self.first_to_go().unwrap_or(any);
        let faulty = self.operator.members.intersection(&self.watch.faulty).count();
        if faulty > 1 || !self.can_remove(node) || !self.can_add(1) {
            return self.plan_change(node);
        }
        self.plan_removal(node)?;
        self.plan_addition()?;
        self.note(node, &Note::Did("changes that follow each other at once"))
    }

    /// Replaces a member, a faulty one first. A hybrid group needs no free slot for that.
    fn replace_in_one_request(&mut self, at: usize, choice: u8) -> Result<(), Finding> {
        let mut faulty = self.operator.members.intersection(&self.watch.faulty);
        let count = faulty.clone().count();
        let old = faulty.next().copied().unwrap_or(self.group.node_at(at));
        // With Raft alone, only a silent member gives way, and its slot is free only when all others know that.
        let gives_way = Self::is_hybrid() || (count == 1 && self.can_remove(old));
        if !self.operator.members.contains(&old) || !self.can_add(gives_way.into()) {
            return Ok(());
        }
        self.start_newcomer()?;
        self.operator.changes.push_back(Change::Replace { old, new: self.operator.newest });
        self.dismiss(old)?;
        if choice.is_multiple_of(2) { self.cut_off(self.leader_or(at)) } else { Ok(()) }
    }

    /// Cuts a host off at some step of a change that may remove it.
    fn interrupt_change(&mut self, at: usize) -> Result<(), Finding> {
        self.plan_change(self.group.node_at(at))?;
        self.cut_off(at)
    }

    fn cut_off(&mut self, at: usize) -> Result<(), Finding> {
        self.operate(at)?;
        let before = scaled(&mut self.group.rng, 1, 200);
        self.pass(self.millis(before))?;
        self.group.hosts.get_mut(at).into_iter().for_each(|it| it.sides = 0);
        self.note(self.group.node_at(at), &Note::Did("members cut off in a change"))?;
        self.pass(self.millis(1_000))?;
        self.group.hosts.get_mut(at).into_iter().for_each(|it| it.sides = 1);
        Ok(())
    }

    /// A node dies as it joins. The operator removes it if it is a member.
    fn lose_newcomer(&mut self) -> Result<(), Finding> {
        if !self.can_add(0) || !self.has_quorum(&self.operator.members, 1) {
            return Ok(());
        }
        let at = self.start_newcomer()?;
        let node = self.operator.newest;
        if Self::is_hybrid() {
            self.operator.changes.push_back(Change::Add(node));
            self.operate(at)?;
        } else {
            self.operator.dead_newcomers.push(node);
        }
        let life = scaled(&mut self.group.rng, 1, 100);
        self.pass(self.millis(life))?;
        self.switch_off(at)?;
        self.note(node, &Note::Did("newcomers that died"))?;
        self.plan_removal(node)
    }

    /// The newcomer never runs with the key that the group lists. So the group must not count on it, whatever other members it has lost.
    fn mistype_key(&mut self) -> Result<(), Finding> {
        // A faulty member that runs may answer the roll call, and fail afterwards.
        let may_answer = self.watch.faulty.iter().any(|it| !self.gone.contains(it));
        if self.counts_at_once() && may_answer && !self.has_quorum(&self.operator.members, 1) {
            return self.note(NodeId::ZERO, &Note::Did(Exception::CountsAtOnce.words()));
        }
        let at = self.start_newcomer()?;
        let node = self.operator.newest;
        self.switch_off(at)?;
        self.operator.changes.push_back(Change::AddWrongly(node));
        self.note(node, &Note::Did("newcomers with a wrong key"))?;
        self.plan_removal(node)
    }

    /// Erases the oldest member. If that leaves a quorum of the founders without files, all faults end first, because they must
    /// [hear the other members](Exception::FoundsByItself).
    fn erase_founder(&mut self) -> Result<(), Finding> {
        let oldest = self.group.hosts.iter().position(|it| self.is_correct_member(it.node));
        let Some(at) =
            oldest.filter(|at| self.exception_if_lost(self.group.node_at(*at)).is_none())
        else {
            return Ok(());
        };
        if self.exception_if_erased(self.group.node_at(at)) != Some(Exception::FoundsByItself) {
            return self.erase(at);
        }
        self.end_faults()?;
        self.require_one_state()?;
        self.require_stop_after_erasing(at)?;
        self.switch_off(at)
    }

    /// Founds a group that waits for that.
    pub(super) fn found(&mut self) -> Result<(), Finding> {
        self.require("the group is not founded", &|it| {
            let _ = it.group.step(0, Input::Found);
            Ok(it.group.members().all(|it| it.founding.has_begun()))
        })?;
        self.note(NodeId::ZERO, &Note::Did("groups founded by an act"))
    }

    /// A newcomer that has died, and that the group has made a voter after the operator has ceased to look for it.
    pub(super) fn dead_voter(&self) -> Option<NodeId> {
        let mut voters = self.correct().flatten().flat_map(Member::voters);
        voters.find(|it| self.operator.dead_newcomers.contains(it))
    }

    /// Repeats the change that is under way, or ends it if the members show it.
    pub(super) fn operate(&mut self, at: usize) -> Result<(), Finding> {
        if let Some(node) = self.dead_voter() {
            let _ = self.group.step(at, Input::Remove(node));
        }
        match self.operator.changes.front().filter(|_| self.is_idle(OPERATOR)) {
            Some(&change) if Self::is_hybrid() => self.ask_council(change),
            Some(&change) => self.ask_member(at, change),
            None => Ok(()),
        }
    }

    fn ask_council(&mut self, change: Change) -> Result<(), Finding> {
        let key_of = |id: u64| Sandbox::<M>::node(id).key.unwrap_or_default();
        let request = match change {
            Change::Add(node) => Request::Add(node, key_of(node.number())),
            Change::AddWrongly(node) => Request::Add(node, key_of(!node.number())),
            Change::Remove(node) => Request::Remove(node),
            Change::Replace { old, new } => {
                Request::Replace { old, new, key: key_of(new.number()) }
            }
        };
        let is_pending = match change {
            Change::Add(new) | Change::Replace { new, .. } => {
                let naming = self.correct().flatten().filter(|it| it.voters().any(|it| it == new));
                let votes = naming.count() > quorum::liars(self.operator.members.len());
                !votes && !self.watch.faulty.contains(&new)
            }
            Change::AddWrongly(_) | Change::Remove(_) => false,
        };
        match (self.operator.is_answered, is_pending) {
            (false, _) => self.ask(OPERATOR, request),
            (true, false) => self.end_change(),
            (true, true) => Ok(()),
        }
    }

    /// Takes the outcome of the operator's request, and goes on at once. A replacement needs rules 8, which a lost member or a liar may hold back.
    pub(super) fn hear_council<R>(&mut self, outcome: &Outcome<R>) -> Result<(), Finding> {
        match (outcome, self.operator.changes.front()) {
            (Outcome::Changed, Some(_)) => self.operator.is_answered = true,
            (Outcome::Refused(Refusal::TooNew), Some(Change::Replace { .. })) => {
                return self.force_rules();
            }
            (Outcome::Refused(Refusal::WouldStop), Some(&Change::AddWrongly(node))) => {
                self.operator.changes.drain(..2);
                return self.note(node, &Note::Did("changes that would have stopped the group"));
            }
            // All members that its client knows may have left.
            (Outcome::Refused(Refusal::Unavailable), _) => _ = self.outdated.insert(OPERATOR),
            _ => return Ok(()),
        }
        self.operate(0)?;
        self.operate(0)
    }

    /// With Raft alone, a node joins by itself, and the host `at` is asked for a removal.
    fn ask_member(&mut self, at: usize, change: Change) -> Result<(), Finding> {
        let shows = |it: &Member<M>, node: NodeId, is_wanted: bool| {
            let votes = it.voters().any(|it| it == node);
            let has_left = !votes && it.pending().all(|it| it != node);
            it.own.node == node || if is_wanted { votes } else { has_left }
        };
        let (new, old, input) = match change {
            Change::Add(new) | Change::AddWrongly(new) => (Some(new), None, Input::Tick),
            Change::Remove(old) => (None, Some(old), Input::Remove(old)),
            Change::Replace { old, new } => (Some(new), Some(old), Input::Replace { old, new }),
        };
        let knows = |it: &Member<M>| {
            let has_come = new.is_none_or(|new| shows(it, new, true));
            Some(it.own.node) == old || (has_come && old.is_none_or(|old| shows(it, old, false)))
        };
        // The operator believes a change only if another correct member runs and shows it.
        let is_witness = |it: &Member<M>| {
            let votes = it.leader().is_some() && it.voters().any(|by| by == it.own.node);
            votes && Some(it.own.node) != old
        };
        let successor = self.group.members().filter(|it| old.and(new) == Some(it.own.node));
        let witnesses: Vec<_> = self.correct().chain(successor.map(Some)).collect();
        let has_witness = witnesses.iter().flatten().any(|it| is_witness(it));
        if has_witness && witnesses.iter().all(|it| it.is_some_and(knows)) {
            return self.end_change();
        }
        if old.is_some() {
            let _ = self.group.step(at, input);
        }
        Ok(())
    }

    fn end_change(&mut self) -> Result<(), Finding> {
        let members = &mut self.operator.members;
        self.operator.is_answered = false;
        let (node, what) = match self.operator.changes.pop_front() {
            Some(Change::Add(node)) if members.insert(node) => (node, "members added"),
            Some(Change::Remove(node)) if members.remove(&node) => (node, "members removed"),
            Some(Change::Replace { old, new }) => {
                members.remove(&old);
                members.insert(new);
                (new, "members replaced by one request")
            }
            _ => return Ok(()),
        };
        let contacts = members.iter().map(|it| Sandbox::<M>::node(it.number()));
        self.group.config = self.group.config.clone().with_contacts(contacts);
        self.operator.changed_at = self.group.now.mono;
        // The other clients must follow by themselves.
        let follow = self.has(Family::Changes) && !IS_INLINE;
        self.outdated.extend((0..CLIENTS).filter(|it| !follow || it.is_multiple_of(2)));
        self.note(node, &Note::Did(what))
    }
}
