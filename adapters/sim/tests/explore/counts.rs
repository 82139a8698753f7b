//! The numbers of states of some models. They change when the protocol or the model changes.

use quorate_sim::explore::raft::{Group, Shape};
use quorate_sim::explore::{End, Model, Progress, search};

/// Explores a model completely.
pub(super) fn explored(shape: Shape) -> (Progress, Group) {
    let mut group = Group::new(shape);
    let (progress, end) = search(&mut group, 2_000_000, |_, _| {});
    match end {
        End::Whole => {}
        End::Full => panic!("{shape:?} is larger than it was: {progress:?}"),
        End::Broken { from, path, broken } => panic!("{broken}\n{}", group.story(&from, &path)),
    }
    (progress, group)
}

fn counted(name: &str) -> (usize, u64, usize) {
    let (progress, _) = explored(Shape::named(name).expect("there is such a model"));
    assert_eq!(progress.frontier, 0);
    (progress.states, progress.steps, progress.depth)
}

#[test]
fn three_members_with_two_candidates() {
    assert_eq!(counted("raft-3-election"), (7_343, 93_919, 20));
}

#[test]
fn three_members_with_a_proposal_and_a_crash() {
    assert_eq!(counted("raft-3-tiny"), (50_187, 774_960, 29));
}

#[test]
fn two_members_with_a_heartbeat_a_lost_quorum_and_a_crash() {
    assert_eq!(counted("raft-2"), (47_790, 562_562, 31));
}

#[test]
fn two_members_with_a_proposal_and_a_crash() {
    let two = Shape { nodes: 2, terms: 2, rings: 2, ..Shape::STILL };
    let (progress, _) = explored(Shape { proposals: 1, restarts: 1, ..two });
    assert_eq!((progress.states, progress.steps, progress.depth), (11_900, 121_758, 32));
}

#[test]
fn a_voter_added_by_a_joint_configuration() {
    let (states, _, depth) = counted("raft-reconfigure-tiny");
    assert_eq!((states, depth), (39_261, 32));
}

#[test]
fn a_group_of_two_can_elect_a_leader_from_every_state_of_a_removal() {
    for name in ["raft-remove-leader", "raft-remove-follower", "raft-remove-leader-joint"] {
        let mut group = Group::named(name).expect("there is such a model");
        let (progress, end) = search(&mut group, 2_000_000, |_, _| {});
        if let End::Broken { from, path, broken } = end {
            panic!("{name}: {broken}\n{}", group.story(&from, &path));
        }
        assert_eq!(progress.frontier, 0, "{name}");
    }
}

#[test]
fn the_number_of_states_does_not_depend_on_the_first_candidate() {
    let shape = Shape { proposals: 1, restarts: 1, ..Shape::STILL };
    let counts = [0, 1, 2].map(|first| explored(Shape { first, ..shape }).0);
    assert!(counts.iter().all(|progress| *progress == counts[0]), "{counts:?}");
    let shape = Shape { rings: 2, ..Shape::STILL };
    let counts = [0, 1, 2].map(|first| explored(Shape { first, ..shape }).0);
    assert!(counts.iter().all(|progress| *progress == counts[0]), "{counts:?}");
}

#[test]
fn spent_answers_change_no_member() {
    let (_, group) = explored(Shape::named("raft-2").expect("there is such a model"));
    let pairs = group.drops_only_what_is_spent().expect("none changes its receiver");
    assert!(pairs > 1_000, "{pairs} pairs are too few for a test");
}
