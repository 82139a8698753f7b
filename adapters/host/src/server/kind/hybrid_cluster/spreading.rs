//! Hands the leadership of each group to its *home*, after a node has returned or replicas have moved.
//!
//! At other times leaders stay, because an opening may have taken a group away from its home for a reason (C25). A node must wait twice as
//! long after each return, so a liar cannot keep pulling its groups back.

use super::groups::Groups;
use super::replica::Replica;
use crate::group::hybrid_cluster::directory::Directory;
use crate::server::io::ConnectionId;
use crate::sorted::SortedMap;
use quorate::id::{GroupId, Members, Slot};
use quorate::time::{Instant, Now, Span};

/// How long a node must have run after its first return, and at most. After twice the longest time its returns are forgotten.
const STEADY: Span = Span::secs(5);
const LONGEST: Span = Span::secs(320);
/// A busy group, or one whose home lags, gets so many chances, `STEADY` apart.
const ROUNDS: u8 = 3;
/// How many groups a node hands over at once, and the pause before the next ones.
const AT_ONCE: usize = 8;
const PAUSE: Span = Span::millis(50);

#[derive(Default)]
pub(super) struct Spreading {
    /// The connection on which each node was last heard.
    heard_on: SortedMap<Slot, ConnectionId>,
    /// From when on each node that has returned may get leaders, and how long it has had to wait.
    steady: SortedMap<Slot, (Instant, Span)>,
    /// The nodes that still wait.
    returned: Members,
    /// The version of the directory, and the sum of its groups' generations, which each move raises.
    placed: Option<(u64, u64)>,
    rounds: u8,
    /// What is left of the present round: groups with the slots of their homes.
    owed: Vec<(GroupId, Slot)>,
    next_at: Instant,
}

impl Spreading {
    /// Notes a frame of a node. One that has restarted quickly was never silent, but has another connection.
    pub(super) fn hear(&mut self, now: Instant, node: Slot, on: ConnectionId, was_silent: bool) {
        if self.heard_on.insert(node, on).is_some_and(|it| it != on) || was_silent {
            let wait = match self.steady.get(&node) {
                Some(&(at, wait)) if now < at => wait,
                Some(&(at, wait)) if now.since(at) < LONGEST.times(2) => wait.times(2).min(LONGEST),
                _ => STEADY,
            };
            self.steady.insert(node, (now.after(wait), wait));
            self.returned = self.returned.with(node);
        }
    }

    /// Begins the transfers that are due. The `unfit` nodes get no group.
    pub(super) fn turn(&mut self, now: Now, groups: &mut Groups, unfit: Members) {
        if now.mono < self.next_at {
            return;
        }
        self.next_at = now.mono.after(PAUSE);
        if self.has_news(now.mono, &groups.directory) {
            self.rounds = ROUNDS;
        }
        if self.owed.is_empty() && self.rounds > 0 {
            let is_owed = |&(group, slot, node): &_| {
                let raft = groups.member(group).map(|it| it.raft());
                raft.is_some_and(|it| it.leads() && it.config().me != slot)
                    && !unfit.and(self.returned).contains(node)
            };
            self.owed = homes(&groups.directory).filter(is_owed).map(|it| (it.0, it.1)).collect();
            self.rounds -= 1;
        }
        for (group, home) in self.owed.split_off(self.owed.len().saturating_sub(AT_ONCE)) {
            groups
                .get_mut(group)
                .and_then(Replica::member_mut)
                .into_iter()
                .for_each(|it| it.transfer(now, home));
        }
        if self.owed.is_empty() && self.rounds > 0 {
            self.next_at = now.mono.after(STEADY);
        }
    }

    /// A round needs no deadline to begin, because the node looks at the others several times a second.
    pub(super) fn deadline(&self) -> Option<Instant> {
        self.owed.first().map(|_| self.next_at)
    }

    /// Whether a node has become steady, or the last of some moves has ended.
    fn has_news(&mut self, now: Instant, directory: &Directory) -> bool {
        let before = (self.returned, self.placed.map_or(u64::MAX, |it| it.1));
        self.returned = self.steady.iter().filter(|it| now < it.1.0).map(|it| *it.0).collect();
        let all = || directory.groups.values();
        if self.placed.is_none_or(|it| it.0 != directory.version) {
            let is_settled = all().all(|it| it.next.is_none());
            let moves = if is_settled { all().map(|it| u64::from(it.generation)).sum() } else { 0 };
            self.placed = Some((directory.version, moves));
        }
        self.returned != before.0 || self.placed.is_some_and(|it| it.1 > before.1)
    }
}

/// The slot and the node of each group's home: the member that is the home of the fewest groups before it. All nodes find the same.
fn homes(directory: &Directory) -> impl Iterator<Item = (GroupId, Slot, Slot)> {
    let mut counts = SortedMap::<Slot, usize>::new();
    directory.groups.iter().filter(|it| it.1.next.is_none()).filter_map(move |(group, it)| {
        let members = it.members.iter().filter_map(|slot| Some((slot, it.node_at(slot)?)));
        let (slot, node) = members.min_by_key(|it| counts.get(&it.1).copied())?;
        *counts.entry(node).or_default() += 1;
        Some((*group, slot, node))
    })
}
