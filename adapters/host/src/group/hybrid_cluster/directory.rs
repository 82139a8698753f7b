//! The directory of a cluster whose nodes may lie: its nodes, its groups, and the seats of each group.
//!
//! A replica moves in three critical commands of the operator. [`Command::Move`] lets the new node wait for the group. Then the group's own
//! charter changes its members. [`Command::Finish`] lets the former node drop its replica.

pub use crate::group::cluster::directory::{DIRECTORY, Response};

use super::annex::{Amendment, Annex, Life, life_of};
use crate::config::cluster::NODES;
use crate::config::hybrid_cluster::{CLERK, LEAST};
use crate::group::cluster::directory::RANGES;
use crate::group::hybrid::seating::REUSING;
use crate::service::Service;
use crate::service::codec::{Serde, encode};
use crate::signing::PublicKey;
use quorate::codec::{Codec, Malformed, NoRoom, Sink, decode_all};
use quorate::id::{ClientId, GroupId, Members, NodeId, Slot};
use quorate::rules::RulesNumber;
use quorate::{Position, StateMachine};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The most groups beside the directory.
pub(crate) const MOST: usize = 4_096;
/// The highest number of a group. The groups share the keys of their nodes, and up to this number no two of their councils sign under
/// the same number (K3).
pub(crate) const HIGHEST: u64 = 65_535;

/// A node, as the operator has listed it.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Node {
    /// Its id.
    pub id: NodeId,
    /// Its key.
    pub key: PublicKey,
    /// Its address for normal commands, and that for nodes and for critical commands.
    pub addresses: [String; 2],
    /// Its zone. Empty if it has none.
    pub zone: String,
}

/// The seats of a group.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Placement {
    /// The node at each slot of the group. Once the list is full, a new replica takes the slot of a former one.
    pub seats: Vec<Slot>,
    /// How many of them have founded it.
    pub founders: u8,
    /// How many moves are finished.
    pub generation: u32,
    /// The slots of the members in that generation.
    pub members: Members,
    /// Those in the next one, while a move is under way.
    pub next: Option<Members>,
}

impl Placement {
    /// That of a new group on these nodes.
    pub(super) fn founded(group: GroupId, founders: Members) -> Self {
        let (mut seats, count) = (Vec::from_iter(founders.iter()), founders.len());
        // Primaries and leaders follow from the slots, so each node gets its share.
        seats.rotate_left(group.number() as usize % count.max(1));
        Self {
            seats,
            founders: count as u8,
            generation: 0,
            members: Members::first(count),
            next: None,
        }
    }

    /// The node at a slot of the group.
    pub(crate) fn node_at(&self, slot: Slot) -> Option<Slot> {
        self.seats.get(slot.position()).copied()
    }

    /// The nodes at these slots.
    pub(crate) fn nodes_at(&self, slots: Members) -> Members {
        slots.iter().filter_map(|it| self.node_at(it)).collect()
    }

    /// The slots that have a replica.
    pub(crate) fn seated(&self) -> Members {
        self.members.and(self.next.unwrap_or(Members::NONE))
    }

    /// The slot at which a node has a replica.
    #[must_use]
    pub fn slot_of(&self, node: Slot) -> Option<Slot> {
        self.seated().iter().find(|it| self.node_at(*it) == Some(node))
    }

    /// Whether a new replica needs the slot of a former one.
    pub(crate) const fn is_full(&self) -> bool {
        self.seats.len() >= Members::MOST
    }

    /// The slot of the next new replica. That of a founder is never given again, because a node in it would found the group (K5).
    fn free_slot(&self) -> Option<Slot> {
        if !self.is_full() {
            return Some(Slot::new(self.seats.len() as u8));
        }
        let free = Members::first(Members::MOST)
            .minus(Members::first(self.founders.into()))
            .minus(self.members);
        free.iter().nth((self.generation as usize).checked_rem(free.len())?)
    }

    /// The same placement with this move under way, if that is possible.
    pub(crate) fn moving(&self, Move { generation, from, to, .. }: Move) -> Option<Self> {
        let (mut it, mut next) = (self.clone(), self.members);
        if let Some(from) = from {
            next = next.without(self.slot_of(from)?);
        }
        if let Some(to) = to {
            let slot = self.free_slot().filter(|_| self.slot_of(to).is_none())?;
            next = next.with(slot);
            match it.seats.get_mut(slot.position()) {
                Some(former) => *former = to,
                None => it.seats.push(to),
            }
        }
        let is_due = generation == self.generation
            && self.next.is_none()
            && generation.checked_add(1).map(life_of) == Some(life_of(generation));
        (is_due && next != self.members && (LEAST..=NODES).contains(&next.len()))
            .then_some(Self { next: Some(next), ..it })
    }
}

/// One node gives up its replica of a group, or one gets a replica, or both.
#[doc(hidden)]
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
pub struct Move {
    /// The group.
    pub group: GroupId,
    /// Its present generation. So a command that is repeated changes nothing.
    pub generation: u32,
    /// The node that gives one up.
    pub from: Option<Slot>,
    /// The node that gets one.
    pub to: Option<Slot>,
}

/// A change of the directory.
#[doc(hidden)]
#[derive(Clone, PartialEq, Eq, Hash, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Command {
    /// List these nodes. A slot keeps its id and its key.
    List(Vec<(Slot, Node)>),
    /// Create these groups, each with its founders. Those that exist stay as they are.
    Create(Vec<(GroupId, Members)>),
    /// Remove the groups from the first to the last number, with their data.
    Remove(GroupId, GroupId),
    /// Begin those of these moves that are possible.
    Move(Vec<Move>),
    /// The moves have ended that began in these generations of these groups.
    Finish(Vec<(GroupId, u32)>),
    /// As `List`. A node with a higher id takes the slot of one that has no replica. It needs rules 7.
    #[non_exhaustive]
    ListAgain(Vec<(Slot, Node)>),
    /// As `Move`, also in groups that have used all their seats. It needs rules 7.
    #[non_exhaustive]
    MoveAgain(Vec<Move>),
    /// The moves that began in these generations of these groups will never end. It needs rules 7.
    #[non_exhaustive]
    Cancel(Vec<(GroupId, u32)>),
    /// Change a client or an address, or restore a group. It needs rules 7.
    #[non_exhaustive]
    Amend(Amendment),
}

impl Codec for Command {
    fn encode<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        encode(self, sink)
    }

    fn decode(bytes: &mut &[u8]) -> Result<Self, Malformed> {
        Serde::decode(bytes).map(|it| it.0)
    }
}

/// A question about the directory. The first one is that of every cluster.
#[doc(hidden)]
#[derive(Clone, Copy, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Query {
    /// The groups after this number, as ranges.
    After(GroupId),
    /// Everything.
    All,
    /// How a group was restored. It needs rules 7.
    #[non_exhaustive]
    Life(GroupId),
}

/// The answer to a [`Query`].
#[doc(hidden)]
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Answer {
    /// The first and the last number of each range.
    Groups(Vec<(GroupId, GroupId)>),
    /// Everything.
    All(Directory),
    /// Its seats, how it was last restored, and whether that is finished.
    #[non_exhaustive]
    Life(Option<Placement>, Option<Life>, bool),
}

/// The state of group 0.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Directory {
    /// How many commands it has taken. Of two copies, the one with the higher number is the newer.
    pub version: u64,
    /// The nodes that are or were in the cluster.
    pub nodes: BTreeMap<Slot, Node>,
    /// The groups.
    pub groups: BTreeMap<GroupId, Placement>,
    /// The numbers of the groups that were removed. None is used again, because its old signatures would count.
    pub removed: BTreeSet<GroupId>,
    /// In a restored cluster: the first state of a new group, for each number of founders. The former cluster may have created a group
    /// with the same number after its backup, so the fencing tokens must not begin at zero. Clients do not get these.
    #[serde(skip)]
    pub(crate) blanks: BTreeMap<u8, Vec<u8>>,
    /// Clients do not get this either. It is stored after the blanks, unless it is empty.
    #[serde(skip)]
    pub(crate) annex: Box<Annex>,
}

fn done(changed: usize) -> Response {
    Response::Done { changed: changed as u32 }
}

impl Directory {
    /// The slot of this node, or none.
    pub(crate) fn slots_of(&self, node: Option<NodeId>) -> Members {
        self.nodes.iter().filter(|it| Some(it.1.id) == node).map(|it| *it.0).collect()
    }

    /// The copy that a node stores.
    pub(crate) fn to_copy(&self) -> Vec<u8> {
        // Encoding into memory cannot fail.
        let bytes = match self.has_annex() {
            true => postcard::to_stdvec(&(self, &self.blanks, &self.annex)),
            false => postcard::to_stdvec(&(self, &self.blanks)),
        };
        bytes.unwrap_or_default()
    }

    fn has_annex(&self) -> bool {
        *self.annex != Annex::default()
    }

    pub(super) fn may_found(&self, founders: Members) -> bool {
        (LEAST..=NODES).contains(&founders.len())
            && founders.iter().all(|it| self.nodes.contains_key(&it))
    }

    /// Reads such a copy. One of an earlier program ends before the blanks.
    pub(crate) fn from_copy(bytes: &[u8]) -> Option<Self> {
        let (it, rest) = postcard::take_from_bytes::<Self>(bytes).ok()?;
        let (blanks, rest) = if rest.is_empty() {
            Default::default()
        } else {
            postcard::take_from_bytes(rest).ok()?
        };
        let annex =
            if rest.is_empty() { Box::default() } else { postcard::from_bytes(rest).ok()? };
        Some(Self { blanks, annex, ..it })
    }

    fn list(&mut self, nodes: &[(Slot, Node)], may_reuse: bool) -> Response {
        let mut next = self.nodes.clone();
        for (slot, node) in nodes {
            if may_reuse && self.groups.values().all(|it| it.slot_of(*slot).is_none()) {
                next.retain(|at, it| at != slot || it.id >= node.id);
            }
            let fits = next
                .iter()
                .all(|(at, it)| [it.id == node.id, it.key == node.key] == [at == slot; 2]);
            if !fits || slot.position() >= Members::MOST {
                return Response::Invalid;
            }
            next.insert(*slot, node.clone());
        }
        self.nodes = next;
        done(nodes.len())
    }

    pub(crate) fn create(&mut self, groups: &[(GroupId, Members)]) -> Response {
        let new: BTreeMap<_, _> =
            groups.iter().copied().filter(|it| !self.groups.contains_key(&it.0)).collect();
        let is_valid = |(group, founders): (&GroupId, &Members)| {
            (1..=HIGHEST).contains(&group.number()) && self.may_found(*founders)
        };
        if let Some(group) = new.keys().find(|it| self.removed.contains(it)) {
            return Response::WasRemoved(*group);
        } else if !new.iter().all(is_valid) {
            return Response::Invalid;
        } else if self.groups.len() + new.len() > MOST {
            return Response::TooMany;
        }
        self.groups.extend(new.iter().map(|(group, it)| (*group, Placement::founded(*group, *it))));
        done(new.len())
    }

    fn remove(&mut self, first: GroupId, last: GroupId) -> Response {
        if first > last {
            return Response::Invalid;
        }
        let before = self.removed.len();
        self.removed.extend(self.groups.range(first..=last).map(|it| *it.0));
        self.groups.retain(|it, _| !(first..=last).contains(it));
        self.annex.lives.retain(|it, _| self.groups.contains_key(it));
        self.annex.states.retain(|it, _| self.groups.contains_key(it));
        done(self.removed.len() - before)
    }

    fn begin(&mut self, step: Move, may_reuse: bool) -> Option<()> {
        let it = self.groups.get_mut(&step.group).filter(|it| {
            step.to.is_none_or(|to| self.nodes.contains_key(&to) && (may_reuse || !it.is_full()))
        })?;
        it.moving(step).map(|next| *it = next)
    }

    fn cancel(&mut self, (group, generation): (GroupId, u32)) -> Option<Members> {
        self.groups.get_mut(&group).filter(|it| it.generation == generation)?.next.take()
    }

    fn finish(&mut self, (group, generation): (GroupId, u32)) -> Option<()> {
        let it = self.groups.get_mut(&group).filter(|it| it.generation == generation)?;
        it.next
            .take()
            .map(|next| (it.members, it.generation) = (next, generation.saturating_add(1)))
    }
}

impl StateMachine for Directory {
    type Command = Command;
    type Response = Response;

    fn apply(&mut self, _: Position, _: &Command) -> Response {
        Response::Invalid
    }

    /// Otherwise one lying leader could remove every group (K1).
    fn apply_for(&mut self, client: ClientId, at: Position, command: &Command) -> Response {
        if client != CLERK || !at.is_certified() {
            return Response::Invalid;
        }
        // Each node stores each version, and none acts on a part of a state.
        self.version += u64::from(!matches!(command, Command::Amend(Amendment::Stage(..))));
        let may_reuse = Self::rules_needed_by(command) >= REUSING;
        match command {
            Command::List(nodes) | Command::ListAgain(nodes) => self.list(nodes, may_reuse),
            Command::Amend(amendment) => self.amend(amendment),
            Command::Create(groups) => self.create(groups),
            Command::Remove(first, last) => self.remove(*first, *last),
            Command::Move(moves) | Command::MoveAgain(moves) => {
                done(moves.iter().filter_map(|it| self.begin(*it, may_reuse)).count())
            }
            Command::Cancel(moves) => done(moves.iter().filter_map(|it| self.cancel(*it)).count()),
            Command::Finish(moves) => done(moves.iter().filter_map(|it| self.finish(*it)).count()),
        }
    }

    fn rules_needed_by(command: &Command) -> RulesNumber {
        match command {
            Command::ListAgain(_)
            | Command::MoveAgain(_)
            | Command::Cancel(_)
            | Command::Amend(_) => REUSING,
            _ => RulesNumber::FIRST,
        }
    }

    fn snapshot<S: Sink + ?Sized>(&self, sink: &mut S) -> Result<(), NoRoom> {
        encode(self, sink)?;
        if self.has_annex() {
            encode(&self.blanks, sink)?;
            return encode(&self.annex, sink);
        }
        if self.blanks.is_empty() { Ok(()) } else { encode(&self.blanks, sink) }
    }

    fn restore(&mut self, mut bytes: &[u8]) -> Result<(), Malformed> {
        let Serde(it) = Serde::decode(&mut bytes)?;
        let blanks = if bytes.is_empty() { BTreeMap::new() } else { Serde::decode(&mut bytes)?.0 };
        let annex =
            if bytes.is_empty() { Box::default() } else { decode_all::<Serde<_>>(bytes)?.0 };
        *self = Self { blanks, annex, ..it };
        Ok(())
    }
}

impl Service for Directory {
    type Query = Query;
    type Answer = Answer;

    const KIND: &'static str = "directory among liars";

    fn answer(&self, query: &Query) -> Answer {
        let after = match query {
            Query::After(after) => after,
            Query::All => return Answer::All(self.clone()),
            Query::Life(it) => {
                let (placement, life, is_settled) = self.about(*it);
                return Answer::Life(placement.cloned(), life.cloned(), is_settled);
            }
        };
        let groups = Vec::from_iter(self.groups.keys().copied().filter(|it| it > after));
        let ranges = groups.chunk_by(|one, next| one.number() + 1 == next.number());
        Answer::Groups(
            ranges.filter_map(|it| Some((*it.first()?, *it.last()?))).take(RANGES).collect(),
        )
    }

    fn duplicate(&self) -> Option<Self> {
        Some(Self::default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::wire::generation::{group_of, is_generation_of};

    /// Two councils have one number only if the difference of their generations adds that of their groups. A million changes of the
    /// members are one every ten minutes for 19 years.
    #[test]
    fn no_two_councils_sign_under_one_number() {
        let added = |generations| group_of(GroupId::ZERO, generations).number();
        assert!((1..=1_000_000).map(added).all(|it| it.min(it.wrapping_neg()) > HIGHEST));
        // Restored groups use all generations.
        let meets = |it| is_generation_of(DIRECTORY, it) || is_generation_of(it, DIRECTORY);
        assert!(!(1..=HIGHEST).map(GroupId::new).any(meets));
    }
}
