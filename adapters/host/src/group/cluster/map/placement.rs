//! Which nodes have one group, and in which slots.
//!
//! A node may give up its replica of a group and get a new one later, and a slot may get another owner. Four rules keep the new
//! member from being taken for the old one:
//!
//! 1. Each change of the members begins an *epoch*, which every message of the group names. A node takes a message only if it knows
//!    that epoch, and if both it and the sender have had their present slots since then ([`Placement::admits`]).
//! 2. A node stores its map before anything that it writes for a later epoch. So a leader knows the epoch of each entry in its log,
//!    and never moves its group back to an earlier placement.
//! 3. A member is dropped from the placement only when the leader has committed a configuration without it in the present epoch.
//! 4. A slot is given again only after all members had such a configuration on their disks. A founder's slot is never given again.

use super::membership::Membership;
use quorate::id::{Index, Members, NodeId, Slot};
use serde::{Deserialize, Serialize};

/// The members of one group.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub(crate) struct Placement {
    /// The version of the map in which anything here last changed.
    pub(crate) changed: u64,
    /// The version in which the members last changed. Zero if they are those from before the map was made.
    pub(crate) epoch: u64,
    pub(crate) founders: Members,
    pub(crate) members: Vec<Assignment>,
    /// The slots that may not be given, and the log entry from which on no configuration has an earlier owner of any other slot.
    pub(super) taken: Members,
    pub(super) free_since: Index,
    /// The node that should lead. Zero if there is none.
    pub(crate) home: NodeId,
    /// Whether the group has not yet reported that it has these members.
    pub(crate) is_moving: bool,
}

/// One replica of a group.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub(crate) struct Assignment {
    pub(crate) slot: Slot,
    pub(crate) node: NodeId,
    /// The epoch in which the node got the slot.
    pub(crate) epoch: u64,
    /// As [`since`](quorate::raft::Config::since) of Raft.
    pub(crate) since: Index,
    pub(crate) course: Course,
}

/// What becomes of a replica.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub(crate) enum Course {
    Stays,
    Joins,
    Leaves,
}

/// What the leader of a group says when the group has the members of an epoch.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
pub(crate) struct Arrival {
    pub(crate) epoch: u64,
    /// The committed entry with that configuration, and whether all members have it on their disks.
    pub(crate) at: Index,
    pub(crate) all_know: bool,
}

impl Assignment {
    /// Whether its node still has the data folder with this replica.
    pub(crate) fn exists(&self, nodes: &Membership) -> bool {
        nodes
            .nodes
            .get(&self.node)
            .is_some_and(|it| it.incarnation.is_some() && it.since <= self.epoch)
    }
}

impl Placement {
    /// A group whose founders have these slots.
    pub(super) fn new(founders: impl Iterator<Item = (Slot, NodeId)>, epoch: u64) -> Self {
        let member = |(slot, node)| Assignment {
            slot,
            node,
            epoch,
            since: Index::ZERO,
            course: Course::Stays,
        };
        let members = Vec::from_iter(founders.map(member));
        let founders = members.iter().map(|it| it.slot).collect();
        let (free_since, home) = (Index::ZERO, NodeId::ZERO);
        Self {
            changed: epoch,
            epoch,
            founders,
            members,
            taken: founders,
            free_since,
            home,
            is_moving: false,
        }
    }

    /// The same for a group whose log begins with the entry `at`.
    pub(super) fn beginning_at(mut self, at: Index) -> Self {
        self.members.iter_mut().for_each(|it| it.since = at);
        Self { free_since: at, ..self }
    }

    /// That of a group which this node [refounds](crate::group::cluster::refounding). Only the node's first state says who votes.
    pub(super) fn refounded(node: NodeId, epoch: u64, at: Index) -> Self {
        let alone = Self::new([(Slot::new(0), node)].into_iter(), epoch).beginning_at(at);
        Self { founders: Members::NONE, ..alone }
    }

    /// Whether this node has the replica that [`refounded`](Self::refounded) has given it.
    pub(crate) fn is_refounded_by(&self, node: NodeId, at: Index) -> bool {
        self.members.iter().any(|it| (it.slot, it.node, it.since) == (Slot::new(0), node, at))
    }

    /// An entry that the group's log has reached.
    pub(crate) const fn reached(&self) -> Index {
        self.free_since
    }

    /// The replicas that are not lost.
    pub(crate) fn existing<'a>(
        &'a self,
        nodes: &'a Membership,
    ) -> impl Iterator<Item = &'a Assignment> + Clone {
        self.members.iter().filter(|it| it.exists(nodes))
    }

    /// The replicas that were to join a single one, and leave before the group has arrived with them. If the plan counted their votes, it
    /// would see no quorum, and never give the group another partner.
    pub(crate) fn given_up(&self) -> impl Iterator<Item = &Assignment> {
        let mut staying = self.members.iter().filter(|it| it.course == Course::Stays);
        let only = staying.next().filter(|_| staying.next().is_none());
        self.members.iter().filter(move |it| {
            let is_new =
                it.since == self.free_since && only.is_some_and(|only| only.epoch < it.epoch);
            is_new && it.course == Course::Leaves
        })
    }

    /// The replica that a node has.
    pub(crate) fn on(&self, node: NodeId, nodes: &Membership) -> Option<Assignment> {
        self.members.iter().find(|it| it.node == node && it.exists(nodes)).copied()
    }

    /// The node that has each slot.
    pub(crate) fn slots(&self, nodes: &Membership) -> Vec<Option<NodeId>> {
        let mut all = vec![None; Members::MOST];
        for member in self.existing(nodes) {
            all.get_mut(member.slot.position()).into_iter().for_each(|it| *it = Some(member.node));
        }
        all
    }

    /// Whether a message of this epoch is between the replicas that these two nodes have now.
    pub(crate) fn admits(&self, epoch: u64, ends: [NodeId; 2], nodes: &Membership) -> bool {
        epoch <= self.epoch
            && ends.iter().all(|it| self.on(*it, nodes).is_some_and(|it| it.epoch <= epoch))
    }

    pub(crate) fn free_slot(&self) -> Option<Slot> {
        Members::first(Members::MOST).minus(self.taken).iter().next()
    }

    /// Begins an epoch in which the slot `from` is given up, and the node `to` has a replica. Does nothing if that is impossible.
    pub(super) fn shift(
        &mut self,
        from: Option<Slot>,
        to: Option<NodeId>,
        nodes: &Membership,
        epoch: u64,
    ) -> Option<()> {
        let mut members = self.members.clone();
        if let Some(from) = from {
            members.iter_mut().find(|it| it.slot == from && it.course != Course::Leaves)?.course =
                Course::Leaves;
        }
        if let Some(node) = to {
            match members.iter_mut().find(|it| it.node == node && it.exists(nodes)) {
                Some(it) if it.course == Course::Leaves => it.course = Course::Joins,
                Some(_) => return None,
                None => {
                    let (slot, since) = (self.free_slot()?, self.free_since);
                    members.push(Assignment { slot, node, epoch, since, course: Course::Joins });
                }
            }
        }
        members.iter().find(|it| it.course != Course::Leaves)?;
        self.taken = self.taken.and(members.iter().map(|it| it.slot).collect());
        (self.members, self.is_moving, self.epoch, self.changed) = (members, true, epoch, epoch);
        Some(())
    }

    /// Ends the moves, unless the members have changed again.
    pub(super) fn arrive(&mut self, arrival: Arrival, version: u64) -> Option<()> {
        if !self.is_moving || arrival.epoch != self.epoch {
            return None;
        }
        self.members.retain(|it| it.course != Course::Leaves);
        self.members.iter_mut().for_each(|it| it.course = Course::Stays);
        if arrival.all_know {
            self.taken = self.founders.and(self.members.iter().map(|it| it.slot).collect());
            self.free_since = arrival.at;
        }
        (self.is_moving, self.changed) = (false, version);
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::membership::{Description, Record};
    use super::*;
    use quorate::id::Incarnation;

    #[test]
    fn a_replica_that_returns_to_a_node_is_not_taken_for_the_earlier_one() {
        let [one, two, three] = [1, 2, 3].map(NodeId::new);
        let record = Record {
            incarnation: Some(Incarnation::new(7)),
            slot: Slot::new(0),
            since: 0,
            description: Description::default(),
            is_described: true,
            has_moved: false,
            leaves: false,
        };
        let nodes = [one, two, three].map(|it| (it, record.clone())).into();
        let nodes = Membership {
            identity: 1,
            version: 1,
            replication_factor: 2,
            election_timeout_ms: 200,
            nodes,
        };
        let mut it = Placement::new((0..).map(Slot::new).zip([one, two]), 1);
        for (from, to, epoch) in [(1, three, 2), (2, two, 4)] {
            it.shift(Some(Slot::new(from)), Some(to), &nodes, epoch).unwrap();
            it.arrive(Arrival { epoch, at: Index::new(epoch), all_know: true }, epoch + 1).unwrap();
        }
        assert_eq!(it.on(two, &nodes).unwrap().slot, Slot::new(3), "no slot of a founder");
        for ends in [[one, two], [two, one]] {
            assert_eq!([1, 4, 5].map(|epoch| it.admits(epoch, ends, &nodes)), [false, true, false]);
        }
        assert!(!it.admits(4, [three, one], &nodes), "it has left the group");
    }
}
