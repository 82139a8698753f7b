//! Tests of configurations and their transitions.

use super::*;
use std::vec;
use std::vec::Vec;

fn set(slots: &[u8]) -> Members {
    slots.iter().copied().map(Slot::new).collect()
}

fn voters(slots: &[u8]) -> Configuration {
    Configuration::of(set(slots))
}

const fn voter(slot: u8) -> Change {
    Change::AddVoter(Slot::new(slot))
}

const fn learner(slot: u8) -> Change {
    Change::AddLearner(Slot::new(slot))
}

const fn remove(slot: u8) -> Change {
    Change::Remove(Slot::new(slot))
}

#[test]
fn one_voter_at_a_time_changes_without_a_joint_configuration() {
    let three = voters(&[1, 2, 3]);
    assert_eq!(three.simple(&[voter(4)]), Ok(voters(&[1, 2, 3, 4])));
    assert_eq!(three.simple(&[remove(3)]), Ok(voters(&[1, 2])));
    assert_eq!(
        three.simple(&[voter(1), remove(7)]),
        Ok(three),
        "a change to the present role changes nothing"
    );
    for several in [[voter(4), voter(5)], [voter(4), remove(1)], [remove(1), learner(2)]] {
        assert_eq!(three.simple(&several), Err(Unchangeable::SeveralVoters));
    }
    let changes = [voter(4), remove(4), learner(5), learner(6)];
    let after = Configuration { learning: set(&[5, 6]), ..three };
    assert_eq!(three.simple(&changes), Ok(after), "only the combined result counts");
    assert_eq!(after.simple(&[voter(5)]).map(|it| it.learners()), Ok(set(&[6])), "promoted");
}

#[test]
fn a_group_begins_with_one_voter_and_never_loses_the_last() {
    let nobody = Configuration::default();
    assert_eq!(nobody.simple(&[voter(1)]), Ok(voters(&[1])));
    assert_eq!(nobody.simple(&[learner(1)]), Err(Unchangeable::NobodyWouldVote));
    assert_eq!(nobody.enter_joint(false, &[voter(1)]), Err(Unchangeable::NobodyVotes));
    assert_eq!(voters(&[1]).simple(&[remove(1)]), Err(Unchangeable::NobodyWouldVote));
    assert_eq!(voters(&[1]).enter_joint(true, &[learner(1)]), Err(Unchangeable::NobodyWouldVote));
}

#[test]
fn a_joint_configuration_is_entered_once_and_left_once() {
    let joint = voters(&[1, 2, 3]).enter_joint(true, &[remove(1), voter(4), voter(5)]).unwrap();
    let meant = Configuration {
        voters: set(&[2, 3, 4, 5]),
        outgoing: set(&[1, 2, 3]),
        auto_leave: true,
        ..Configuration::default()
    };
    assert_eq!(joint, meant);
    assert_eq!(joint.enter_joint(false, &[voter(6)]), Err(Unchangeable::Joint));
    assert_eq!(joint.simple(&[voter(6)]), Err(Unchangeable::Joint));
    assert_eq!(joint.leave_joint(), Ok(voters(&[2, 3, 4, 5])));
    assert_eq!(voters(&[1]).leave_joint(), Err(Unchangeable::NotJoint));
}

#[test]
fn a_demoted_voter_learns_once_its_vote_is_no_longer_needed() {
    let joint = voters(&[1, 2, 3]).enter_joint(false, &[learner(3), learner(4)]).unwrap();
    assert_eq!((joint.learners(), joint.learners_next()), (set(&[4]), set(&[3])));
    assert_eq!(joint.leave_joint().map(|it| it.learners()), Ok(set(&[3, 4])));
    let back = voters(&[1, 2]).enter_joint(false, &[learner(2), voter(2)]).unwrap();
    assert_eq!((back.voters, back.learning), (set(&[1, 2]), Members::NONE));
}

#[test]
fn a_member_does_not_begin_or_stop_storing_payloads() {
    let witness = Change::AddWitness(Slot::new(3));
    let with = voters(&[1, 2]).simple(&[witness]).unwrap();
    assert_eq!((with.voters, with.witnesses), (set(&[1, 2, 3]), set(&[3])));
    let refused = Err(Unchangeable::Witness(Slot::new(3)));
    for changes in [vec![voter(3)], vec![learner(3)], vec![remove(3), voter(3)]] {
        assert_eq!(with.simple(&changes), refused);
        assert_eq!(with.enter_joint(false, &changes), refused);
    }
    let refused = Err(Unchangeable::NoWitness(Slot::new(3)));
    assert_eq!(voters(&[1, 2, 3]).simple(&[witness]), refused);
    assert_eq!(voters(&[1, 2, 3]).enter_joint(true, &[remove(3), witness]), refused);
    let gone = with.enter_joint(false, &[remove(3)]).unwrap();
    assert_eq!(gone.witnesses, set(&[3]), "it votes in the old half");
    assert_eq!(gone.leave_joint(), Ok(voters(&[1, 2])));
    assert_eq!(with.simple(&[witness]), Ok(with));
}

#[test]
fn a_slot_beyond_the_highest_is_refused() {
    let refused = Err(Unchangeable::NoSuchSlot(Slot::new(32)));
    assert_eq!(voters(&[1]).simple(&[voter(32)]), refused);
    assert_eq!(voters(&[1]).enter_joint(false, &[remove(32)]), refused);
}

/// Whether the members in `yes` are enough to win a vote.
fn is_quorum(configuration: &Configuration, yes: Members) -> bool {
    configuration.vote(|slot| Some(yes.contains(slot))) == Vote::Won
}

fn subsets(count: u8) -> impl Iterator<Item = Members> {
    let slots = move |code: u32| (0..count).filter(move |bit| code >> bit & 1 == 1);
    (0..1_u32 << count).map(move |code| slots(code).map(Slot::new).collect())
}

/// Checks every configuration that can be reached with four slots, and every step between two of them.
#[test]
fn majorities_before_and_after_every_change_overlap() {
    let mut known = vec![Configuration::default()];
    let mut seen = 0;
    let changes: Vec<Change> = (0..4)
        .map(Slot::new)
        .flat_map(|slot| {
            [
                Change::AddVoter(slot),
                Change::AddLearner(slot),
                Change::AddWitness(slot),
                Change::Remove(slot),
            ]
        })
        .collect();
    while let Some(from) = known.get(seen).copied() {
        seen += 1;
        let mut next: Vec<_> = from.leave_joint().into_iter().collect();
        for one in &changes {
            next.extend(from.simple(&[*one]));
            for other in &changes {
                next.extend(from.simple(&[*one, *other]));
                next.extend(from.enter_joint(true, &[*one, *other]));
            }
        }
        for to in next {
            assert!(to.is_coherent(), "{from:?} to {to:?}");
            assert!(from.leads_to(&to), "{from:?} to {to:?}");
            if from != Configuration::default() {
                for yes in subsets(4).filter(|yes| is_quorum(&from, *yes)) {
                    let others = Members::first(4).minus(yes);
                    assert!(!is_quorum(&to, others), "{from:?} to {to:?}: {yes:?}, {others:?}");
                }
            }
            if !known.contains(&to) {
                known.push(to);
            }
        }
    }
    assert_eq!(known.len(), 3_689);
}
