//! The transitions between configurations, checked against the rules that etcd documents for its own
//! (`confchange`): the result of each change, and which changes are refused.

use quorate::id::Slot;
use quorate::raft::{Change, Configuration, Unchangeable};

/// Changes in etcd's notation: v4 adds a voter, l4 a learner, and r4 removes a member. Updates and changes of
/// node 0 have no effect.
fn changes(words: &str) -> Vec<Change> {
    let change = |word: &str| {
        let slot = Slot::new(word[1..].parse().unwrap());
        let change = match &word[..1] {
            "v" => Change::AddVoter(slot),
            "l" => Change::AddLearner(slot),
            "r" => Change::Remove(slot),
            "u" => return None,
            other => panic!("{other}"),
        };
        Some(change).filter(|_| slot.number() > 0)
    };
    words.split_whitespace().filter_map(change).collect()
}

/// The expected result of a step: the configuration as text, or the reason for the refusal.
type Expected = Result<&'static str, Unchangeable>;

/// Applies the steps in order to an empty configuration. A refused step changes nothing.
fn play(steps: &[(&str, Expected)]) {
    let mut now = Configuration::default();
    for (place, (step, expected)) in steps.iter().enumerate() {
        let (how, words) = step.split_once(':').unwrap();
        let changes = changes(words);
        let next = match how {
            "simple" => now.simple(&changes),
            "enter" => now.enter_joint(false, &changes),
            "enter auto" => now.enter_joint(true, &changes),
            "leave" => now.leave_joint(),
            other => panic!("{other}"),
        };
        let in_words = next.map(|next| next.to_string());
        assert_eq!(in_words, expected.map(str::to_owned), "step {place}, {step}, of {now}");
        if let Ok(next) = next {
            assert!(next.is_coherent(), "{next}");
            assert!(now.leads_to(&next), "{now} leads to {next}");
            now = next;
        }
    }
}

#[test]
fn a_simple_change_may_change_one_voter_and_any_number_of_learners() {
    play(&[
        ("simple: l1", Err(Unchangeable::NobodyWouldVote)),
        ("simple: v1", Ok("(1)")),
        ("simple: v2 l3", Ok("(1 2) learners (3)")),
        ("simple: r1 v5", Err(Unchangeable::SeveralVoters)),
        ("simple: r1 r2", Err(Unchangeable::NobodyWouldVote)),
        ("simple: v3 v4", Err(Unchangeable::SeveralVoters)),
        ("simple: l1 v5", Err(Unchangeable::SeveralVoters)),
        ("simple: l1 l2", Err(Unchangeable::NobodyWouldVote)),
        ("simple: l2 l3 l4 l5", Ok("(1) learners (2 3 4 5)")),
        ("simple: r1", Err(Unchangeable::NobodyWouldVote)),
        ("simple: r2 r3 r4 r5", Ok("(1)")),
    ]);
}

#[test]
fn a_repeated_change_is_accepted() {
    play(&[
        ("simple: v1", Ok("(1)")),
        ("simple: v1", Ok("(1)")),
        ("simple: v2", Ok("(1 2)")),
        ("simple: l1", Ok("(2) learners (1)")),
        ("simple: l1", Ok("(2) learners (1)")),
        ("simple: r1", Ok("(2)")),
        ("simple: r1", Ok("(2)")),
        ("simple: v3", Ok("(2 3)")),
        ("simple: r3", Ok("(2)")),
        ("simple: r3", Ok("(2)")),
        ("simple: r4", Ok("(2)")),
    ]);
}

#[test]
fn only_the_combined_result_of_all_changes_counts() {
    play(&[
        ("simple: v1", Ok("(1)")),
        ("simple: v2", Ok("(1 2)")),
        ("simple: v3", Ok("(1 2 3)")),
        ("simple: l1 v1", Ok("(1 2 3)")),
        ("simple: l2", Ok("(1 3) learners (2)")),
        ("simple: v2 l2", Ok("(1 3) learners (2)")),
        ("simple: v2", Ok("(1 2 3)")),
        ("simple: r4 v4 r4 l4", Ok("(1 2 3) learners (4)")),
    ]);
}

#[test]
fn updates_and_changes_of_node_zero_have_no_effect() {
    play(&[
        ("simple: v1 r0 v0 l0", Ok("(1)")),
        ("simple: v2 u1", Ok("(1 2)")),
        ("simple: u1 u2 u3 u1 u2 u3", Ok("(1 2)")),
    ]);
}

#[test]
fn a_joint_configuration_can_be_entered_and_left_only_once() {
    play(&[
        ("leave:", Err(Unchangeable::NotJoint)),
        ("enter:", Err(Unchangeable::NobodyVotes)),
        ("enter: v1", Err(Unchangeable::NobodyVotes)),
        ("simple: v1", Ok("(1)")),
        ("leave:", Err(Unchangeable::NotJoint)),
        ("enter:", Ok("(1)&&(1)")),
        ("enter:", Err(Unchangeable::Joint)),
        ("leave:", Ok("(1)")),
        ("leave:", Err(Unchangeable::NotJoint)),
        ("enter: r1 v2 v3 l4", Ok("(2 3)&&(1) learners (4)")),
        ("enter:", Err(Unchangeable::Joint)),
        ("enter: v12", Err(Unchangeable::Joint)),
        ("simple: l15", Err(Unchangeable::Joint)),
        ("leave:", Ok("(2 3) learners (4)")),
        ("simple: l9", Ok("(2 3) learners (4 9)")),
        ("enter: r2 r3", Err(Unchangeable::NobodyWouldVote)),
    ]);
}

#[test]
fn automatic_leave_is_stored_and_a_second_joint_change_is_refused() {
    play(&[
        ("simple: v1", Ok("(1)")),
        ("enter auto: v2 v3", Ok("(1 2 3)&&(1) autoleave")),
        ("enter:", Err(Unchangeable::Joint)),
        ("leave:", Ok("(1 2 3)")),
    ]);
}

#[test]
fn a_demoted_voter_becomes_a_learner_when_the_joint_configuration_ends() {
    play(&[
        ("simple: v1", Ok("(1)")),
        ("enter: v2 l1", Ok("(2)&&(1) learners next (1)")),
        ("leave:", Ok("(2) learners (1)")),
    ]);
    play(&[
        ("simple: v1", Ok("(1)")),
        (
            "enter: r1 r2 r9 v2 v3 v4 v2 v3 v4 l2 l2 r4 r4 l1 l1",
            Ok("(3)&&(1) learners (2) learners next (1)"),
        ),
        ("leave:", Ok("(3) learners (1 2)")),
    ]);
    play(&[
        ("simple: v1", Ok("(1)")),
        ("simple: v2", Ok("(1 2)")),
        ("enter: l2 r2", Ok("(1)&&(1 2)")),
        ("leave:", Ok("(1)")),
    ]);
}
