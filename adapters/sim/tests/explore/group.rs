//! Tests that a group in which Raft orders normal commands and PBFT critical ones loses nothing between two
//! epochs, and that the search would notice a loss.

use quorate_sim::explore::group::{Group, Shape};
use quorate_sim::explore::{End, Model, search};

/// Explores a model. Returns the numbers of states and steps, or the violation.
fn explored(shape: Shape) -> (Group, Result<(usize, u64), String>) {
    explored_model(Group::new(shape))
}

fn explored_model(mut group: Group) -> (Group, Result<(usize, u64), String>) {
    let (progress, end) = search(&mut group, 1_000_000, |_, _| {});
    let result = match end {
        End::Whole => Ok((progress.states, progress.steps)),
        End::Full => panic!("the model is larger than it was: {progress:?}"),
        End::Broken { from, path, broken } => {
            Err(format!("{broken}\n{}", group.story(&from, &path)))
        }
    };
    (group, result)
}

#[test]
fn four_members_with_a_command_and_a_crash() {
    let shape = Shape::named("group-tiny").expect("there is such a model");
    let (group, result) = explored(shape);
    assert_eq!(result, Ok((224_175, 1_734_468)));
    let seen = group.seen();
    assert!(seen.next_commit && seen.fetched && seen.replaced, "{seen:?}");
    let pairs = group.ignored_messages_change_nothing().expect("none changes its receiver");
    assert!(pairs > 1_000, "{pairs} pairs are too few for a test");
}

#[test]
fn four_members_with_two_leaders() {
    let (_, result) = explored(Shape { has_second_leader: true, ..Shape::STILL });
    assert_eq!(result, Ok((18_697, 135_508)));
}

#[test]
fn detects_that_members_acknowledge_entries_after_their_reports() {
    let (_, result) = explored(Shape { commands: 1, breaks_silence: true, ..Shape::STILL });
    let story = result.expect_err("a committed entry is lost");
    assert!(story.starts_with("agreement"), "{story}");
}

#[test]
fn four_members_with_an_appointed_leader_and_a_crash() {
    let (group, result) =
        explored_model(Group::named("appointed-tiny").expect("there is such a model"));
    assert_eq!(result, Ok((75_791, 527_358)));
    assert!(group.seen().next_commit);
}
