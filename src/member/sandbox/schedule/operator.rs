//! The operator, who adds and removes members.

use super::super::{CLIENTS, Exception, Family, Host, Sandbox, SandboxKeys, scaled};
use super::{Finding, Note, OPERATOR, Schedule};
use crate::id::NodeId;
use crate::member::client::Request;
use crate::member::{Config, Input, Member, Mode, Status};
use crate::quorum;
use crate::time::Instant;
use alloc::collections::{BTreeSet, VecDeque};

/// No node joins once there are so many hosts.
const HOSTS: usize = 12;
/// The fewest members of a hybrid group.
const FEWEST: usize = 4;

pub(super) struct Operator {
    /// The members as the operator knows them.
    pub(super) members: BTreeSet<NodeId>,
    /// The first one is under way.
    changes: VecDeque<Change>,
    /// The newcomers that have died as they joined. The group may have made voters of them.
    dead_newcomers: usize,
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
}

impl Operator {
    pub(super) fn new(config: &Config) -> Self {
        let members: BTreeSet<_> = config.founders.iter().map(|it| it.id).collect();
        let newest = members.last().copied().unwrap_or(NodeId::ZERO);
        Self {
            members,
            changes: VecDeque::new(),
            dead_newcomers: 0,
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
        faulty.saturating_add(self.operator.dead_newcomers).saturating_add(more) <= tolerated
    }

    /// A hybrid group answers a change before the next opening gives it effect. Until then the former members must have a quorum.
    /// [`Family::Changes`] takes the answer at its word.
    fn keeps_quorum_of_voters(&self, more: usize) -> bool {
        let correct = self.group.hosts.iter().filter(|it| !self.watch.faulty.contains(&it.node));
        let newest =
            correct.filter_map(|it| it.member.as_ref()).max_by_key(|it| it.applied().entry);
        let voters = newest.map_or_else(BTreeSet::new, |it| it.voters().collect());
        !Self::is_hybrid() || voters.is_empty() || self.has_quorum(&voters, more)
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
            && (self.has(Family::Changes) || self.keeps_quorum_of_voters(more))
            && self.operator.changes.iter().all(|change| {
                match *change {
                    Change::Add(node) => _ = members.insert(node),
                    Change::AddWrongly(_) => {}
                    Change::Remove(node) => _ = members.remove(&node),
                }
                self.has_quorum(&members, more)
            })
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
        let taken = self.operator.members.len().saturating_add(self.operator.dead_newcomers);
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
            ..64 => self.replace(node),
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

    /// Cuts a host off at some step of a change that may remove it.
    fn interrupt_change(&mut self, at: usize) -> Result<(), Finding> {
        self.plan_change(self.group.node_at(at))?;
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
            self.operator.dead_newcomers = self.operator.dead_newcomers.saturating_add(1);
        }
        let life = scaled(&mut self.group.rng, 1, 100);
        self.pass(self.millis(life))?;
        self.switch_off(at)?;
        self.note(node, &Note::Did("newcomers that died"))?;
        self.plan_removal(node)
    }

    /// The newcomer never runs with the key that the group lists. So the group must not count on it, whatever other members it has lost.
    fn mistype_key(&mut self) -> Result<(), Finding> {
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

    /// Repeats the change that is under way. With Raft alone, a node joins by itself, and the host `at` is asked for a removal.
    pub(super) fn operate(&mut self, at: usize) -> Result<(), Finding> {
        let Some(&change) = self.operator.changes.front().filter(|_| self.is_idle(OPERATOR)) else {
            return Ok(());
        };
        let key_of = |id: u64| Sandbox::<M>::node(id).key.unwrap_or_default();
        let (node, is_wanted) = match change {
            Change::Add(node) if Self::is_hybrid() => {
                return self.ask(OPERATOR, Request::Add(node, key_of(node.number())));
            }
            Change::AddWrongly(node) => {
                return self.ask(OPERATOR, Request::Add(node, key_of(!node.number())));
            }
            Change::Remove(node) if Self::is_hybrid() => {
                return self.ask(OPERATOR, Request::Remove(node));
            }
            Change::Add(node) => (node, true),
            Change::Remove(node) => (node, false),
        };
        let knows =
            |it: &Member<M>| it.own.node == node || it.voters().any(|it| it == node) == is_wanted;
        // The operator believes a change only if another correct member runs and shows it.
        let has_witness = self.correct().flatten().any(|it| it.own.node != node);
        if has_witness && self.correct().all(|it| it.is_some_and(knows)) {
            return self.end_change();
        }
        if !is_wanted {
            let _ = self.group.step(at, Input::Remove(node));
        }
        Ok(())
    }

    pub(super) fn end_change(&mut self) -> Result<(), Finding> {
        let members = &mut self.operator.members;
        let (node, what) = match self.operator.changes.pop_front() {
            Some(Change::Add(node)) if members.insert(node) => (node, "members added"),
            Some(Change::Remove(node)) if members.remove(&node) => (node, "members removed"),
            _ => return Ok(()),
        };
        let contacts = members.iter().map(|it| Sandbox::<M>::node(it.number()));
        self.group.config = self.group.config.clone().with_contacts(contacts);
        self.operator.changed_at = self.group.now.mono;
        self.outdated.extend(0..CLIENTS);
        self.note(node, &Note::Did(what))
    }
}
