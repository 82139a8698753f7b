//! Which nodes should get which replicas: [the plan of every cluster](quorate::membership::placement), for this directory.

use crate::group::hybrid_cluster::directory::{Directory, Move, Placement};
use crate::group::running::Prospect;
use quorate::id::{GroupId, Members, Slot};
use quorate::membership::placement::{self, Group, Node, Source, Step};

/// How many replicas a node receives at a time.
const AT_ONCE: u32 = 16;

/// What the operator knows about the nodes.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Nodes {
    /// The members of the directory that stay.
    pub(crate) staying: Members,
    pub(crate) answering: Members,
    pub(crate) replication_factor: u8,
}

/// The founders of the `new` groups, and the next moves of the others.
pub(crate) fn plan(
    directory: &Directory,
    nodes: Nodes,
    new: &[GroupId],
) -> (Vec<(GroupId, Members)>, Vec<Move>) {
    let zones = Vec::from_iter(directory.nodes.values().map(|it| &it.zone));
    let node = |slot: Slot| {
        let zone = directory
            .nodes
            .get(&slot)
            .and_then(|it| zones.iter().position(|zone| **zone == it.zone));
        let mut it = Node::in_zone(zone.unwrap_or(0) as u8);
        (it.answers, it.leaves) = (nodes.answering.contains(slot), !nodes.staying.contains(slot));
        it
    };
    let count = directory.nodes.keys().next_back().map_or(0, |it| it.position() + 1);
    let (all, wanted) = (
        Vec::from_iter(Members::first(count).iter().map(node)),
        nodes.replication_factor.min(nodes.staying.len() as u8),
    );
    let present = directory.groups.values().map(|placement| {
        let mut it = Group::wanting(wanted);
        (it.nodes, it.is_moving) = (
            placement.nodes_at(placement.next.unwrap_or(placement.members)),
            placement.next.is_some(),
        );
        it
    });
    let mut groups = Vec::from_iter(present.chain(new.iter().map(|_| Group::wanting(wanted))));
    let numbers = Vec::from_iter(directory.groups.keys().chain(new));
    let (mut founded, mut moves) = (Vec::new(), Vec::<Move>::new());
    placement::plan(&all, &mut groups, AT_ONCE, |place, step| {
        let Some(&&group) = numbers.get(place) else { return };
        match (step, directory.groups.get(&group)) {
            (Step::Found(founders), _) => founded.push((group, founders)),
            (Step::Move { from, to }, Some(placement))
                if moves.iter().all(|it| it.group != group) =>
            {
                let from = if let Source::Node(node) = from { Some(node) } else { None };
                let it = Move { group, generation: placement.generation, from, to };
                moves.extend(is_safe(placement, it, nodes.answering).then_some(it));
            }
            _ => {}
        }
    });
    (founded, moves)
}

/// The next moves that give one node the replicas of another.
pub(crate) fn hand_over(
    directory: &Directory,
    answering: Members,
    (from, to): (Slot, Slot),
) -> Vec<Move> {
    let moves = directory.groups.iter().filter_map(|(&group, placement)| {
        let it = Move { group, generation: placement.generation, from: Some(from), to: Some(to) };
        is_safe(placement, it, answering).then_some(it)
    });
    moves.take(AT_ONCE as usize).collect()
}

/// Whether a move is possible, and a quorum runs before and after it.
fn is_safe(placement: &Placement, it: Move, answering: Members) -> bool {
    placement.moving(it).is_some_and(|next| {
        next.next
            .into_iter()
            .chain([next.members])
            .all(|it| Prospect::among_liars(next.nodes_at(it), answering).has_quorum())
    })
}
