//! Gives a node that returns its share of the leaders again.
//!
//! The *home* of a group is the node that [campaigns first](super::successor) while all nodes run. When a node returns, each other
//! one notes the groups that it leads and whose home that node is. It hands them over once, so a later transfer by the operator stays.

use super::Io;
use super::directory::DIRECTORY;
use super::driver::Driver;
use crate::service::Service;
use quorate::id::{GroupId, Incarnation, NodeId, Slot};
use quorate::node::Input;
use quorate::replica;
use quorate::time::{Instant, Span};
use std::collections::{BTreeMap, VecDeque};

/// How long a node must have run before it gets leaders. One that crashes again and again would otherwise stop their groups each time.
const STEADY: Span = Span::secs(5);
/// How many groups a node hands to another one at once, and the pause before the next ones.
const AT_ONCE: usize = 32;
const PAUSE: Span = Span::millis(50);

/// What a node owes to those that have returned.
#[derive(Default, Debug)]
pub(super) struct Spreading {
    /// The last start of each other node that was heard.
    starts: BTreeMap<NodeId, Incarnation>,
    /// When to hand over the next groups, and all that are left.
    owed: BTreeMap<NodeId, (Instant, VecDeque<GroupId>)>,
}

impl Spreading {
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.owed.values().map(|it| it.0).min()
    }
}

impl<S: Service> Driver<S> {
    /// Whether a node runs and has a right clock, as far as this one knows.
    pub(super) fn may_lead(&self, node: NodeId) -> bool {
        self.runs(node) && !self.has_wrong_clock(node)
    }

    /// A message of this start of another node has arrived.
    pub(super) fn hear_start(&mut self, node: NodeId, start: Incarnation) {
        if self.spreading.starts.insert(node, start) != Some(start) {
            self.has_returned(node);
        }
    }

    /// A node has started, answers again, or has a right clock again.
    pub(super) fn has_returned(&mut self, node: NodeId) {
        let nodes = &self.settings.nodes;
        let home =
            |group: GroupId| nodes.get(group.number().checked_rem(nodes.len() as u64)? as usize);
        let is_owed = |group: &GroupId| {
            *group != DIRECTORY
                && home(*group).is_some_and(|it| it.node == node)
                && self.node.group(*group).is_some_and(|it| it.raft().leads())
        };
        let groups = VecDeque::from_iter(self.node.groups().filter(is_owed));
        self.spreading.owed.insert(node, (self.now.mono.after(STEADY), groups));
    }

    /// Hands over the groups that are due.
    pub(super) fn spread(&mut self, io: &mut impl Io) {
        let now = self.now.mono;
        if self.spreading.deadline().is_none_or(|at| at > now) {
            return;
        }
        for (node, (mut at, mut groups)) in std::mem::take(&mut self.spreading.owed) {
            if at <= now {
                let slot = self.settings.slots().find(|it| it.1 == node && self.may_lead(node));
                let Some((slot, _)) = slot else { continue };
                at = now.after(PAUSE);
                let next = Vec::from_iter(groups.drain(..groups.len().min(AT_ONCE)));
                groups.extend(next.into_iter().filter(|it| !self.hand_home(*it, slot, io)));
            }
            if !groups.is_empty() {
                self.spreading.owed.insert(node, (at, groups));
            }
        }
    }

    /// Begins a transfer, if this node still leads. Returns `false` if it must wait until the other node votes in the group.
    fn hand_home(&mut self, group: GroupId, home: Slot, io: &mut impl Io) -> bool {
        let raft = self.node.group(group).map(|it| it.raft()).filter(|it| it.leads());
        let Some(now) = raft.map(|it| *it.configuration()) else { return true };
        let may_begin = now.voters().contains(home) && !now.is_joint();
        if may_begin {
            self.step(Input::Group { group, input: replica::Input::Transfer(home) }, io);
        }
        may_begin
    }
}
