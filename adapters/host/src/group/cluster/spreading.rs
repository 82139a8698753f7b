//! Hands the leadership of each group to its *home*, so that every node has its share of the leaders.
//!
//! A leader does that when the home returns, when the placement changes, and when it has won an election. It does not after another
//! transfer, so a transfer by the operator stays.

use super::Io;
use super::driver::Driver;
use crate::service::Service;
use crate::sorted::SortedMap;
use quorate::id::{GroupId, NodeId};
use quorate::node::Input;
use quorate::replica;
use quorate::time::{Instant, Span};

/// How long a node must have run before it gets leaders. One that crashes again and again would otherwise stop their groups each time.
pub(super) const STEADY: Span = Span::secs(5);
/// How many groups a node hands over at once unless it is overloaded, and the pause before the next ones.
const AT_ONCE: u64 = 32;
const PAUSE: Span = Span::millis(50);
/// The pause after a home could not take its group.
const AGAIN: Span = Span::secs(1);

/// What a node owes to the others.
#[derive(Default, Debug)]
pub(super) struct Spreading {
    /// From when on each other node may get leaders.
    steady: SortedMap<NodeId, Instant>,
    /// When to hand over each group, and the next of these times.
    owed: SortedMap<GroupId, Instant>,
    next_at: Option<Instant>,
}

impl Spreading {
    pub(super) const fn deadline(&self) -> Option<Instant> {
        self.next_at
    }
}

impl<S: Service> Driver<S> {
    /// Whether a node runs and has a right clock, as far as this one knows.
    pub(super) fn may_lead(&self, node: NodeId) -> bool {
        self.runs(node) && !self.clocks.is_wrong(node, self.me())
    }

    /// A node has started, answers again, or has a right clock again.
    pub(super) fn has_returned(&mut self, node: NodeId) {
        self.spreading.steady.retain(|node, _| self.frames.contains_key(node));
        self.spreading.steady.insert(node, self.now.mono.after(STEADY));
        let groups = Vec::from_iter(self.node.groups().filter(|it| self.home(*it) == Some(node)));
        groups.into_iter().for_each(|it| self.owe(it, STEADY));
    }

    /// If this node leads a group that has another home, it hands it over after this time.
    pub(super) fn owe(&mut self, group: GroupId, delay: Span) {
        let leads = self.node.group(group).is_some_and(|it| it.raft().leads());
        if leads && self.home(group).is_some_and(|it| it != self.view.me) {
            let at = self.now.mono.after(delay);
            self.spreading.owed.insert(group, at);
            self.spreading.next_at = Some(self.spreading.next_at.map_or(at, |it| it.min(at)));
        }
    }

    /// Hands over the groups that are due.
    pub(super) fn spread(&mut self, io: &mut impl Io) {
        let now = self.now.mono;
        if self.spreading.next_at.is_none_or(|at| at > now) {
            return;
        }
        let mut left = self.backlog.throttle.share_of(AT_ONCE);
        for group in
            Vec::from_iter(self.spreading.owed.iter().filter(|it| *it.1 <= now).map(|it| *it.0))
        {
            if left > 0 {
                self.spreading.owed.remove(&group);
                left -= u64::from(self.hand_home(group, io));
            }
        }
        self.spreading.next_at =
            self.spreading.owed.values().min().map(|at| now.after(PAUSE).max(*at));
    }

    /// Returns whether a transfer has begun. A transfer stops the group's commands, so it waits until the home can take over at once.
    fn hand_home(&mut self, group: GroupId, io: &mut impl Io) -> bool {
        let raft = self.node.group(group).map(|it| it.raft()).filter(|it| it.leads());
        let Some((raft, home)) = raft.zip(self.home(group).filter(|it| *it != self.view.me)) else {
            return false;
        };
        let (now, lag) = (raft.configuration(), self.settings.limits.batch as u64);
        let peer = raft.peers().find(|it| self.node.node_in(group, it.0) == Some(home));
        let slot = peer
            .filter(|it| now.voters().contains(it.0) && raft.commit().above(it.1.matched) <= lag);
        let is_moving = now.is_joint() || self.placement(group).is_some_and(|it| it.0.is_moving);
        let wait =
            self.spreading.steady.get(&home).map_or(Span::ZERO, |at| at.since(self.now.mono));
        match slot.filter(|_| wait == Span::ZERO && !is_moving && self.may_lead(home)) {
            Some((slot, _)) => {
                self.step(Input::Group { group, input: replica::Input::Transfer(slot) }, io);
                true
            }
            None => {
                self.owe(group, if wait > Span::ZERO { wait } else { AGAIN });
                false
            }
        }
    }
}
