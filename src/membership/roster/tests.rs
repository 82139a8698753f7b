//! Tests of the leader's next step, and of changes to the roster.

use super::*;
use crate::raft::{Change, Configuration, Sight};
use std::vec::Vec;

fn members(slots: &[u8]) -> Members {
    slots.iter().copied().map(Slot::new).collect()
}

fn life(slot: u8) -> MemberId {
    MemberId { node: NodeId::new(u64::from(slot)), incarnation: Incarnation::new(1) }
}

fn admit(slot: u8) -> Command {
    let (address, at) = (Address::default(), Slot::new(slot));
    Command::Admit { life: life(slot), address, slot: at, replaces: None }
}

/// A roster with members in the slots `0..slots`, some of which are leaving.
fn roster(slots: u8, leaving: &[u8]) -> Roster {
    let mut roster = Roster::new();
    let commands =
        (0..slots).map(admit).chain(leaving.iter().map(|it| Command::Dismiss(life(*it))));
    for (at, command) in (1..).zip(commands) {
        assert!(roster.apply(Index::new(at), &command));
    }
    roster
}

/// What the leader in slot 0 observes in a group without failures.
fn sight(voters: &[u8], learners: &[u8]) -> Sight {
    let learns = |slot: &u8| Change::AddLearner(Slot::new(*slot));
    let learners: Vec<_> = learners.iter().map(learns).collect();
    let configuration = Configuration::of(members(voters)).simple(&learners).unwrap();
    let all = configuration.members();
    let (fit, alive, informed, current) = (configuration.learners(), all, all, all);
    let (me, silent) = (Slot::new(0), Members::NONE);
    Sight { me, configuration, changing: false, fit, alive, informed, current, silent }
}

fn wanting(replication_factor: u32) -> Config {
    Config { replication_factor, evict_after: None, min_voters: 2 }
}

#[test]
fn nothing_is_changed_vacated_or_evicted_while_a_change_is_under_way() {
    let during = |sight: Sight| Sight { changing: true, ..sight };
    let spare = sight(&[0, 1, 2], &[3]);
    let promoted = spare.configuration.simple(&[Change::AddVoter(Slot::new(3))]).unwrap();
    let plan = |slots, leaving, sight| roster(slots, leaving).plan(&wanting(4), &sight);
    assert_eq!(plan(4, &[], spare), Some(Step::Change(promoted)));
    assert_eq!(plan(4, &[], during(spare)), Some(Step::Wait));
    let (slot, since) = (Slot::new(3), Index::new(4));
    let gone = sight(&[0, 1, 2], &[]);
    assert_eq!(plan(4, &[3], gone), Some(Step::Propose(Command::Vacate { slot, since })));
    assert_eq!(plan(4, &[3], during(gone)), Some(Step::Wait));
    let alive = members(&[0, 1, 2]);
    let silent = Sight { alive, silent: members(&[3]), ..sight(&[0, 1, 2, 3], &[]) };
    assert_eq!(plan(4, &[], silent), Some(Step::Propose(Command::Dismiss(life(3)))));
    assert_eq!(plan(4, &[], during(silent)), None);
}

#[test]
fn only_a_learner_in_the_roster_that_keeps_up_becomes_a_voter() {
    let learns = sight(&[0, 1], &[2]);
    assert_eq!(roster(2, &[]).plan(&wanting(3), &learns), None, "it is not in the roster");
    let lags = Sight { fit: Members::NONE, ..learns };
    assert_eq!(roster(3, &[]).plan(&wanting(3), &lags), None);
}

#[test]
fn a_voter_stays_until_a_spare_has_caught_up() {
    let lags = Sight { fit: Members::NONE, ..sight(&[0, 1, 2], &[3]) };
    assert_eq!(roster(4, &[1]).plan(&wanting(3), &lags), Some(Step::Wait));
    let after = lags.configuration.simple(&[Change::Remove(Slot::new(1))]).unwrap();
    let is_gone = Sight { alive: members(&[0, 1, 2]), ..lags };
    assert_eq!(roster(4, &[1]).plan(&wanting(3), &is_gone), Some(Step::Change(after)));
}

#[test]
fn a_leaving_learner_is_removed() {
    let now = sight(&[0, 1, 2], &[3]);
    let after = now.configuration.simple(&[Change::Remove(Slot::new(3))]).unwrap();
    assert_eq!(roster(4, &[3]).plan(&wanting(3), &now), Some(Step::Change(after)));
}

#[test]
fn a_leaving_leader_prefers_a_successor_that_does_not_lag() {
    let successor = |current: &[u8]| {
        let sight = Sight { current: members(current), ..sight(&[0, 1, 2], &[]) };
        roster(3, &[0]).plan(&wanting(3), &sight)
    };
    assert_eq!(successor(&[0, 2]), Some(Step::Transfer(Slot::new(2))));
    assert_eq!(successor(&[0]), Some(Step::Transfer(Slot::new(1))));
}

#[test]
fn a_leaving_leader_chooses_a_live_successor_that_is_no_witness() {
    let successor = |sight| roster(3, &[0]).plan(&wanting(3), &sight);
    let all = sight(&[0, 1, 2], &[]);
    assert_eq!(successor(all), Some(Step::Transfer(Slot::new(1))));
    assert_eq!(
        successor(Sight { alive: members(&[0, 2]), ..all }),
        Some(Step::Transfer(Slot::new(2)))
    );
    let witness = [Change::AddWitness(Slot::new(1))];
    let configuration = sight(&[0, 2], &[]).configuration.simple(&witness).unwrap();
    assert_eq!(successor(Sight { configuration, ..all }), Some(Step::Transfer(Slot::new(2))));
}

#[test]
fn an_eviction_leaves_a_quorum_of_the_group_before_and_after() {
    let evicts = |sight: Sight| {
        let slots = u8::try_from(sight.configuration.voters().len()).unwrap();
        roster(slots, &[]).plan(&wanting(4), &sight).is_some()
    };
    let before = Sight { alive: members(&[0, 1]), ..sight(&[0, 1, 2, 3], &[]) };
    assert!(!evicts(Sight { silent: members(&[3]), ..before }), "two of four");
    let after = Sight { alive: members(&[0, 1]), ..sight(&[0, 1, 2], &[]) };
    assert!(!evicts(Sight { silent: members(&[1]), ..after }), "one of two");
    assert!(evicts(Sight { silent: members(&[2]), ..after }));
}

#[test]
fn only_a_leaving_member_vacates_its_slot() {
    let (slot, since) = (Slot::new(1), Index::new(2));
    let vacate = Command::Vacate { slot, since };
    assert_eq!(roster(2, &[]).check(&vacate), Err(Unfit::NotHere));
    let mut roster = roster(2, &[1]);
    let other = Command::Vacate { slot, since: since.next() };
    assert_eq!((roster.check(&other), roster.check(&vacate)), (Err(Unfit::NotHere), Ok(())));
    assert!(roster.apply(Index::new(9), &vacate));
    assert_eq!(roster.changed(), Index::new(9));
    assert!(!roster.apply(Index::new(10), &vacate));
    assert_eq!(roster.changed(), Index::new(9));
    let beyond = u8::try_from(MOST.members).unwrap();
    assert_eq!(roster.check(&admit(beyond)), Err(Unfit::NoSeat));
}

#[test]
fn a_snapshot_with_one_member_in_two_slots_is_malformed() {
    let mut twins = roster(2, &[]);
    let decoded = |roster: &Roster| {
        let mut bytes = crate::bounded::List::<u8, 1_024>::new();
        roster.encode(&mut bytes).unwrap();
        Roster::decode(&mut &bytes[..])
    };
    assert_eq!(decoded(&twins), Ok(twins.clone()));
    twins.members.get_mut(&Slot::new(1)).unwrap().life = life(0);
    assert!(decoded(&twins).is_err());
}
