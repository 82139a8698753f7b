//! Tests of a restored node that may have rivals.

use super::*;
use crate::wire::introduction::Run;
use quorate::id::{EntryId, Incarnation, Term};
use quorate::membership::roster::MemberId;

/// The time of the last entry of the lost group.
const LOST: u64 = 1 << 50;

/// A node, and how its group stands.
type Heard = (Description, Option<Standing>);

/// A node of a group that works with so many members. The first founder is its only one.
fn node(node: u64, members: usize, index: u64) -> Heard {
    let reached = Index::new(index);
    let description = Description {
        node: MemberId { node: NodeId::new(node), incarnation: Incarnation::new(1) },
        slot: Slot::new(0),
        identity: Some(9),
        is_founded: true,
        founders: vec![NodeId::new(node)],
        run: Run::default(),
        last: EntryId::new(Term::new(1), reached),
    };
    let last = description.last;
    let standing = Standing { works: true, members, reached, last, ..Standing::default() };
    (description, Some(standing))
}

fn changed((mut peer, mut standing): Heard, change: fn(&mut Description, &mut Standing)) -> Heard {
    change(&mut peer, standing.as_mut().unwrap());
    (peer, standing)
}

fn without_quorum(heard: Heard) -> Heard {
    changed(heard, |_, it| it.works = false)
}

/// Whether node 1 of five ends at the last of these answers. Its group has so many members; none if it is new.
fn ends(members: usize, answers: &[Heard]) -> bool {
    let mut rivals = Rivals {
        folder: PathBuf::new(),
        named: (2..=5).map(|it| (NodeId::new(it), String::new())).collect(),
        strangers: SortedSet::new(),
        running: SortedMap::new(),
        is_new: members == 0,
        lost_at: Index::new(LOST),
        waits: false,
        since: None,
        undecided: None,
        awaited: SortedSet::new(),
    };
    let (me, mine) = node(1, members.max(1), LOST + 50);
    let mine = Standing { stays: rivals.is_majority(members), ..mine.unwrap() };
    let outcomes = answers.iter().map(|(peer, theirs)| rivals.hear((&me, mine), (peer, *theirs)));
    outcomes.fold(false, |_, last| last == Outcome::GivesWay)
}

#[test]
fn a_lost_group_without_a_quorum_ends_only_a_new_node_and_only_as_a_majority() {
    // The lost group may have been restored too.
    for index in [70, LOST - 70] {
        let former = [2, 3, 4].map(|it| without_quorum(node(it, 7, index)));
        assert!(!ends(0, &former[..2]) && ends(0, &former) && !ends(1, &former));
        let mut one_has_stopped = vec![former[1].clone(); 1 + OUTLASTED as usize];
        one_has_stopped[0] = former[0].clone();
        one_has_stopped.push(former[2].clone());
        assert!(!ends(0, &one_has_stopped));
    }
}

#[test]
fn a_lost_group_that_works_goes_first_and_a_foreign_one_does_not() {
    let foreign = changed(node(2, 3, 70), |_, it| it.stays = true);
    let lost = changed(foreign.clone(), |it, _| it.founders.push(NodeId::new(1)));
    assert!(!ends(1, &[foreign]));
    assert_eq!(
        [0, 1, 2, 3].map(|it| ends(it, std::slice::from_ref(&lost))),
        [true, true, true, false]
    );
}

#[test]
fn a_node_gives_way_to_one_that_has_run_first_or_has_more_members_or_higher_tokens() {
    let (lower, higher) = (LOST + 10, LOST + 90);
    let asking = |index| [changed(node(2, 1, index), |it, _| it.is_founded = false)];
    assert!(!ends(0, &asking(lower)) && ends(0, &asking(higher)) && !ends(1, &asking(higher)));
    assert!(ends(0, &[node(2, 1, lower)]) && ends(0, &[without_quorum(node(2, 2, lower))]));
    for members in [1, 2] {
        assert!(!ends(members, &[node(2, members, lower)]));
        assert!(ends(members, &[node(2, members, higher)]));
        assert!(ends(members, &[node(2, members + 1, lower)]));
    }
    assert!(!ends(2, &[node(2, 1, higher)]));
}

#[test]
fn of_two_nodes_that_were_restored_above_the_same_floor_one_goes_on() {
    let lower = changed(node(2, 1, LOST + 50), |it, _| it.identity = Some(8));
    let higher = changed(node(2, 1, LOST + 50), |it, _| it.identity = Some(10));
    assert!(!ends(1, &[lower]));
    assert!(ends(1, &[higher]));
}

#[test]
fn a_node_of_an_older_program_counts_if_it_has_begun_a_group_or_is_of_a_majority() {
    let old = |id, index| (node(id, 1, index).0, None);
    assert!(ends(1, &[old(2, LOST + 90)]) && !ends(1, &[old(2, LOST + 10)]));
    let former = [2, 3, 4].map(|it| old(it, 70));
    assert!(!ends(2, &former[..2]) && ends(2, &former));
}
