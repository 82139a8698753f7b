//! Gives a map to the library's [plan](quorate::membership::placement), and makes changes of its steps.

use super::Map;
use super::change::Change;
use super::membership::{Membership, Record};
use super::placement::{Course, Placement};
use crate::group::cluster::directory::{DIRECTORY, Directory};
use crate::sorted::SortedSet;
use quorate::id::{GroupId, Members, NodeId, Slot};
use quorate::membership::placement::{self, Source, Step, plan};

/// The most members of the directory.
const DIRECTORY_MEMBERS: usize = 7;
/// The most replicas that a node receives at a time.
const AT_ONCE: u32 = 16;

/// The next steps of the plan, as changes of the map.
pub(in crate::group::cluster) fn next_steps(
    directory: &Directory,
    map: &Map,
    silent: &SortedSet<NodeId>,
) -> Vec<Change> {
    let (all, ids) = (&map.membership.nodes, Vec::from_iter(map.membership.nodes.keys().copied()));
    let node = |(own, (id, record)): (u8, (&NodeId, &Record))| {
        let zone = &record.description.zone;
        // A node without a zone is in one of its own.
        let first = all.values().position(|it| !zone.is_empty() && it.description.zone == *zone);
        let mut it = placement::Node::in_zone(first.map_or(own, |it| it as u8));
        (it.answers, it.has_disk, it.leaves) =
            (!silent.contains(id), record.incarnation.is_some(), record.leaves);
        it
    };
    let nodes = Vec::from_iter((0..).zip(all).map(node));
    let numbers = Vec::from_iter([DIRECTORY].into_iter().chain(directory.groups()));
    let mut groups = Vec::from_iter(numbers.iter().map(|it| summary(*it, map, &ids)));
    if let Some(directory) = groups.first_mut() {
        directory.wanted = directory_size(&nodes, directory, map.membership.replication_factor);
    }
    let (mut changes, id) = (Vec::new(), |place: Slot| ids.get(place.position()).copied());
    plan(&nodes, &mut groups, AT_ONCE, |place, step| {
        let Some(&group) = numbers.get(place) else { return };
        changes.extend(match (step, map.groups.get(&group)) {
            (Step::Found(nodes), None) => {
                Some(Change::Found(group, nodes.iter().filter_map(id).collect()))
            }
            (Step::Home(node), _) => id(node).map(|it| Change::Home(group, it)),
            (Step::Move { from, to }, Some(it)) => {
                // The slots of former members are set free when a move ends that all members know of.
                let all_answer = it.existing(&map.membership).all(|it| !silent.contains(&it.node));
                let review = Change::Move { group, epoch: it.epoch, from: None, to: None };
                shift(group, it, &map.membership, (from, to), id)
                    .or((all_answer && !it.is_moving).then_some(review))
            }
            _ => None,
        });
    });
    changes
}

/// How many members the directory should have: one on each node, but on no silent one that does not vote yet. It has fewer if it then
/// outlasts the loss of any zone.
fn directory_size(nodes: &[placement::Node], directory: &placement::Group, least: u8) -> u8 {
    let voters = directory.nodes.minus(directory.joining);
    let counts = |(slot, it): &(Slot, &placement::Node)| {
        !it.leaves && it.has_disk && (it.answers || voters.contains(*slot))
    };
    let zones = Vec::from_iter((0..).map(Slot::new).zip(nodes).filter(counts).map(|it| it.1.zone));
    // A lost voter keeps its place for its successor.
    let vacant = nodes.iter().filter(|it| !it.leaves && !it.has_disk).count();
    let kept = vacant.min(usize::from(directory.lost - directory.lost_joining));
    let most = DIRECTORY_MEMBERS.min((zones.len() + kept).max(least.into()));
    let outlasts_a_zone = |size: &usize| {
        let each = SortedSet::from_iter(&zones)
            .into_iter()
            .map(|zone| zones.iter().filter(|it| *it == zone).count());
        each.map(|it| it.min((size - 1) / 2)).sum::<usize>() + kept >= *size
    };
    (usize::from(least).max(3)..=most).rev().find(outlasts_a_zone).unwrap_or(most) as u8
}

/// What the plan must know of a group. `ids` are the nodes, in order.
fn summary(group: GroupId, map: &Map, ids: &[NodeId]) -> placement::Group {
    let mut it = placement::Group::wanting(map.membership.replication_factor);
    it.counts = group != DIRECTORY;
    let Some(placed) = map.groups.get(&group) else { return it };
    let place = |node| ids.binary_search(&node).ok().map(|at| Slot::new(at as u8));
    let those = |course| -> Members {
        placed
            .existing(&map.membership)
            .filter(|it| it.course == course)
            .filter_map(|it| place(it.node))
            .collect()
    };
    let given_up = placed.given_up().filter_map(|it| place(it.node)).collect();
    (it.joining, it.leaving) = (those(Course::Joins), those(Course::Leaves).minus(given_up));
    (it.nodes, it.home, it.is_moving) =
        (those(Course::Stays).and(it.joining), place(placed.home), placed.is_moving);
    it.lost = (placed.members.iter().filter(|it| it.course != Course::Leaves).count()
        - it.nodes.len()) as u8;
    it.lost_joining = (placed.members.iter().filter(|it| it.course == Course::Joins).count()
        - it.joining.len()) as u8;
    it
}

/// `None` if the group has no slot left for the move.
fn shift(
    group: GroupId,
    placed: &Placement,
    nodes: &Membership,
    (from, to): (Source, Option<Slot>),
    id: impl Fn(Slot) -> Option<NodeId>,
) -> Option<Change> {
    let from = match from {
        Source::Node(node) => Some(placed.on(id(node)?, nodes)?.slot),
        Source::Lost => {
            let lost =
                placed.members.iter().filter(|it| it.course != Course::Leaves && !it.exists(nodes));
            Some(lost.max_by_key(|it| it.course == Course::Joins)?.slot)
        }
        _ => None,
    };
    let to = to.and_then(id);
    let has_slot =
        to.is_none_or(|it| placed.on(it, nodes).is_some() || placed.free_slot().is_some());
    has_slot.then_some(Change::Move { group, epoch: placed.epoch, from, to })
}
