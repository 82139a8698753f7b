//! Placement: which nodes of a cluster have each group, and which of them should lead it.
//!
//! [`plan`] takes the nodes, the groups and the moves under way, and returns the next few steps. It keeps no state. So the host may
//! lose a step, or leave it to another planner. A step is only a wish: the group's own leader adds a learner, waits until that keeps
//! up, and exchanges the two members in one change.
//!
//! **Rules**, in the order of their importance
//!
//! 1. A group without replicas is founded at once, on nodes that answer if there are enough of them.
//! 2. A group gets a step only if most of its members answer. Without a quorum it could not take it.
//! 3. A replica that is lost, or whose node leaves, is built on another node. It is dropped without a successor only if the group
//!    has more replicas than it wants, or than there are nodes that stay.
//! 4. Only a node that answers and stays receives a replica. It receives a limited number at a time. A move that
//!    would wait for a silent node is changed.
//! 5. The replicas of a group are in as many zones as possible.
//! 6. A replica moves from a node with many replicas to one with at least two fewer, unless that puts more replicas of its group
//!    into one zone. Only a group whose members all answer moves for the rules 5 and 6.
//! 7. Each group has a *home*: the member that should lead it. Homes are spread as the replicas are.
//!
//! Each step for the rules 5 to 7 lowers a sum that cannot be negative. So the steps end.
//!
//! ```
//! use quorate::id::Members;
//! use quorate::membership::placement::{Group, Node, plan};
//!
//! // Four groups are founded on three nodes. Then a fourth node joins.
//! let (nodes, mut groups) = ([0, 1, 2, 3].map(Node::in_zone), [Group::wanting(3); 4]);
//! plan(&nodes[..3], &mut groups, 8, |_, _| {});
//! assert!(groups.iter().all(|it| it.nodes == Members::first(3)));
//! plan(&nodes, &mut groups, 8, |place, step| println!("group {place}: {step:?}"));
//! assert_eq!(groups.iter().filter(|it| it.is_moving).count(), 3);
//! ```

mod balance;
mod repair;
mod tally;

use crate::id::{Members, Slot};
use tally::Tally;

/// A node of the cluster. Its place in the list of nodes is its [`Slot`] in a [`Group`] and in a [`Step`].
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
pub struct Node {
    /// Nodes with the same number may fail together.
    pub zone: u8,
    /// Whether it answers, as far as the host knows.
    pub answers: bool,
    /// Whether it has a disk. Otherwise it only keeps a place for its successor.
    pub has_disk: bool,
    /// Whether it must give up all its replicas.
    pub leaves: bool,
}

impl Node {
    /// A node that answers and stays.
    #[must_use]
    pub const fn in_zone(zone: u8) -> Self {
        Self { zone, answers: true, has_disk: true, leaves: false }
    }
}

/// Where a group is, and where it is going.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
pub struct Group {
    /// How many replicas it should have.
    pub wanted: u8,
    /// The nodes that have a replica when the moves under way are over.
    pub nodes: Members,
    /// Those of them that are still receiving it.
    pub joining: Members,
    /// The nodes that have a replica only until then.
    pub leaving: Members,
    /// How many further replicas are lost and have no successor yet.
    pub lost: u8,
    /// How many of those were lost while they joined, and so have no vote. They get their successors first.
    pub lost_joining: u8,
    /// Whether the group has not finished its last move.
    pub is_moving: bool,
    /// The node that should lead it.
    pub home: Option<Slot>,
    /// Whether it counts for the share of its nodes. A group that does not count has no home.
    pub counts: bool,
}

impl Group {
    /// A group that has no replica yet.
    #[must_use]
    pub const fn wanting(wanted: u8) -> Self {
        let none = Members::NONE;
        Self {
            wanted,
            nodes: none,
            joining: none,
            leaving: none,
            lost: 0,
            lost_joining: 0,
            is_moving: false,
            home: None,
            counts: true,
        }
    }

    /// The group has finished its moves.
    pub const fn settle(&mut self) {
        (self.joining, self.leaving, self.is_moving) = (Members::NONE, Members::NONE, false);
        self.lost_joining = 0;
    }

    /// How many replicas it has when its moves are over. The lost ones count.
    const fn size(&self) -> usize {
        self.nodes.len().saturating_add(self.lost as usize)
    }

    fn take(&mut self, step: Step) {
        match step {
            Step::Found(nodes) => self.nodes = nodes,
            Step::Home(node) => self.home = Some(node),
            Step::Move { from, to } => {
                self.is_moving = true;
                match from {
                    Source::Node(from) => {
                        (self.nodes, self.joining) =
                            (self.nodes.without(from), self.joining.without(from));
                        self.leaving = self.leaving.with(from);
                    }
                    Source::Lost => {
                        self.lost = self.lost.saturating_sub(1);
                        self.lost_joining = self.lost_joining.saturating_sub(1);
                    }
                    Source::Nothing => {}
                }
                if let Some(to) = to {
                    (self.nodes, self.joining) = (self.nodes.with(to), self.joining.with(to));
                    self.leaving = self.leaving.without(to);
                }
            }
        }
    }
}

/// The replica that a move takes away.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
pub enum Source {
    /// That of this node.
    Node(Slot),
    /// One that is lost.
    Lost,
    /// None: the group grows.
    Nothing,
}

/// A change of one group.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
#[non_exhaustive]
pub enum Step {
    /// These nodes found it.
    Found(Members),
    /// One replica takes the place of another one.
    Move {
        /// The replica that goes.
        from: Source,
        /// The node that gets one. `None` if the group shrinks. If this node was about to give up its replica, it keeps it.
        to: Option<Slot>,
    },
    /// This member should lead.
    Home(Slot),
}

/// Calls `emit` for each of the next steps, with the place of its group, and changes `groups` as these steps do.
///
/// A host may take only the first steps. No node receives more than `at_once` replicas at a time, and none drops more. Nodes beyond
/// [`Members::MOST`] are ignored. The time is at most proportional to the number of groups times the number of moves.
pub fn plan(nodes: &[Node], groups: &mut [Group], at_once: u32, mut emit: impl FnMut(usize, Step)) {
    let mut planner =
        Planner { tally: Tally::new(nodes, groups, at_once), groups, emit: &mut emit };
    planner.for_each(Tally::founding);
    planner.for_each(Tally::repair);
    planner.for_each(Tally::spread_over_zones);
    while let Some((place, step)) = planner.tally.balancing(planner.groups) {
        planner.take(place, step);
    }
    planner.for_each(Tally::home);
}

/// Keeps the groups and their tally equal.
struct Planner<'a> {
    tally: Tally,
    groups: &'a mut [Group],
    emit: &'a mut dyn FnMut(usize, Step),
}

impl Planner<'_> {
    fn for_each(&mut self, rule: fn(&Tally, usize, &Group) -> Option<Step>) {
        for place in 0..self.groups.len() {
            if let Some(step) = self.groups.get(place).and_then(|it| rule(&self.tally, place, it)) {
                self.take(place, step);
            }
        }
    }

    fn take(&mut self, place: usize, step: Step) {
        let Some(group) = self.groups.get_mut(place) else { return };
        self.tally.count(group, u32::saturating_sub);
        group.take(step);
        self.tally.count(group, u32::saturating_add);
        // A move that was taken back may seem to have no quorum, because the node that stays counts as joining.
        if let (Step::Move { to: Some(to), .. }, false) = (step, self.tally.has_quorum(group)) {
            self.tally.occupy(to);
        }
        (self.emit)(place, step);
    }
}
