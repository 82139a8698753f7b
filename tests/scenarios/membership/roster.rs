//! The roster of a group: joins, leaves, replacements and evictions.

use crate::replica::support::{Group, leader, open, setup, submit};
use quorate::Refused;
use quorate::id::{Incarnation, Index, Members, NodeId, Slot};
use quorate::limits::BOARD;
use quorate::membership::Address;
use quorate::membership::roster::{Config, MemberId, Unfit};
use quorate::time::Span;
use quorate_sim::raft::Setup as RaftSetup;
use quorate_sim::replica::Ask;

mod few_slots;
mod founders_slots;
mod last_member;

type Request = Ask<u64>;

fn member_id(node: u64, incarnation: u64) -> MemberId {
    MemberId { node: NodeId::new(node), incarnation: Incarnation::new(incarnation) }
}

fn at(place: u8) -> Address {
    Address::new([place; Address::BYTES])
}

/// The first incarnation of a node.
fn first_of(node: u64) -> MemberId {
    member_id(node, 1)
}

fn admit(member: MemberId) -> Request {
    let address = at(u8::try_from(member.node.number()).unwrap());
    Ask::Admit { life: member, address, founder: None, replaces: None }
}

fn replace(member: MemberId, replaces: u64) -> Request {
    let replaces = Some(Incarnation::new(replaces));
    Ask::Admit { life: member, address: at(99), founder: None, replaces }
}

/// A group of `founders` founding nodes on `machines` machines, all of them in the leader's roster. Node n
/// has slot n - 1.
fn founded(founders: u8, machines: u8, roster: Config, raft: RaftSetup) -> (Group, u8) {
    let raft =
        RaftSetup { voters: Members::first(founders.into()), promotion_lag: Some(8), ..raft };
    let mut group = Group::new(machines, quorate_sim::replica::Setup { roster, ..setup(raft) });
    group.pass(Span::millis(400));
    let leads = leader(&group);
    for slot in 0..founders {
        let (life, founder) = (first_of(u64::from(slot) + 1), Some(Slot::new(slot)));
        let address = at(slot + 1);
        group.ask(leads, Ask::Admit { life, address, founder, replaces: None }).unwrap();
        group.settle();
    }
    assert_eq!(group.machine(leads).roster().members().count(), usize::from(founders));
    (group, leads)
}

fn group(founders: u8, machines: u8) -> (Group, u8) {
    founded(founders, machines, Config::default(), RaftSetup::of(founders))
}

fn wanting(replication_factor: u32) -> Config {
    Config { replication_factor, ..Config::default() }
}

fn members(slots: &[u8]) -> Members {
    slots.iter().copied().map(Slot::new).collect()
}

fn voters(group: &Group) -> Members {
    group.machine(leader(group)).raft().configuration().voters()
}

fn learners(group: &Group) -> Members {
    group.machine(leader(group)).raft().configuration().learners()
}

/// The slot of a member, according to the leader.
fn slot_of(group: &Group, member: MemberId) -> Option<u8> {
    group.machine(leader(group)).roster().find(member).map(|(slot, _)| slot.number())
}

/// A voter that is not the leader.
fn follower(group: &Group) -> u8 {
    voters(group).without(Slot::new(leader(group))).iter().next().unwrap().number()
}

fn step_by_step(group: &mut Group, times: usize, mut look: impl FnMut(&Group)) {
    for _ in 0..times {
        group.pass(Span::millis(5));
        look(group);
    }
}

#[test]
fn an_admitted_node_becomes_a_learner_and_then_a_voter() {
    let (mut c, leads) = group(3, 5);
    submit(&mut c, leads, &[open(7)]);
    c.ask(leads, admit(first_of(4))).unwrap();
    let mut has_learned = false;
    step_by_step(&mut c, 60, |c| has_learned |= learners(c) == members(&[3]));
    assert!(has_learned, "{}", c.story());
    assert_eq!((voters(&c), learners(&c)), (members(&[0, 1, 2, 3]), Members::NONE));
    let member =
        *c.machine(3).roster().member(Slot::new(3)).expect("it has its own entry in the roster");
    assert_eq!((member.life, member.address, member.leaves), (first_of(4), at(4), false));
    assert_eq!(c.machine(3).roster(), c.machine(leads).roster());
}

#[test]
fn an_admitted_node_becomes_a_voter_in_a_group_that_quiesces() {
    let raft = RaftSetup { rests: true, ..RaftSetup::of(3) };
    let (mut c, leads) = founded(3, 4, Config::default(), raft);
    (1..9).for_each(|client| submit(&mut c, leads, &[open(client)]));
    c.ask(leads, admit(first_of(4))).unwrap();
    c.pass(Span::secs(2));
    assert_eq!(voters(&c), Members::first(4), "{}", c.story());
}

#[test]
fn a_member_beyond_the_replication_factor_stays_a_learner() {
    let (mut c, leads) = founded(3, 5, wanting(4), RaftSetup::of(3));
    c.ask(leads, admit(first_of(4))).unwrap();
    c.settle();
    c.ask(leads, admit(first_of(5))).unwrap();
    c.pass(Span::millis(500));
    assert_eq!((voters(&c), learners(&c)), (members(&[0, 1, 2, 3]), members(&[4])));
}

#[test]
fn of_two_simultaneous_joins_one_gets_the_slot_and_the_other_must_retry() {
    let (mut c, leads) = group(3, 5);
    c.ask(leads, admit(first_of(4))).unwrap();
    c.ask(leads, admit(first_of(5))).unwrap();
    c.settle();
    assert_eq!((slot_of(&c, first_of(4)), slot_of(&c, first_of(5))), (Some(3), None));
    c.ask(leads, admit(first_of(5))).unwrap();
    c.settle();
    assert_eq!(slot_of(&c, first_of(5)), Some(4));
}

#[test]
fn a_leaving_voter_is_replaced_by_a_learner_in_one_change() {
    let (mut c, leads) = founded(3, 4, wanting(3), RaftSetup::of(3));
    c.ask(leads, admit(first_of(4))).unwrap();
    c.pass(Span::millis(300));
    assert_eq!((voters(&c).len(), learners(&c)), (3, members(&[3])));
    let leaver = follower(&c);
    c.ask(leads, Ask::Dismiss(first_of(u64::from(leaver) + 1))).unwrap();
    let mut fewest = 9;
    step_by_step(&mut c, 80, |c| {
        fewest = (0..4)
            .map(|slot| c.machine(slot).raft().configuration().voters().len())
            .min()
            .unwrap()
            .min(fewest);
    });
    assert_eq!(fewest, 3, "the group was never smaller");
    assert_eq!(voters(&c), Members::first(4).without(Slot::new(leaver)));
    assert_eq!(slot_of(&c, first_of(u64::from(leaver) + 1)), None, "its slot is free");
}

#[test]
fn a_leaving_leader_transfers_leadership_and_is_removed_by_its_successor() {
    let (mut c, leads) = group(3, 3);
    let term = c.machine(leads).raft().term();
    c.ask(leads, Ask::Dismiss(first_of(u64::from(leads) + 1))).unwrap();
    c.pass(Span::millis(600));
    let next = leader(&c);
    assert_ne!(next, leads);
    assert_eq!(
        c.machine(next).raft().term(),
        term.next().unwrap(),
        "one election without a timeout"
    );
    assert_eq!(voters(&c), Members::first(3).without(Slot::new(leads)));
}

// A quiesced leader has no timer, and the pause between two transfers ends only with time.
#[test]
fn a_leaving_leader_of_a_quiesced_group_repeats_a_failed_transfer() {
    let raft = RaftSetup { rests: true, ..RaftSetup::of(3) };
    let (mut c, leads) = founded(3, 3, Config::default(), raft);
    c.ask(leads, Ask::Dismiss(first_of(u64::from(leads) + 1))).unwrap();
    while !c.machine(leads).raft().is_transferring() {
        c.settle();
        c.ring(leads);
    }
    let successor = follower(&c);
    c.part(&[leads], &[successor]);
    c.pass(Span::millis(200));
    assert!(c.machine(leads).raft().leads() && !c.machine(leads).raft().is_transferring());
    c.heal();
    c.pass(Span::secs(3));
    assert_ne!(leader(&c), leads, "{}", c.story());
    assert_eq!(voters(&c), Members::first(3).without(Slot::new(leads)));
}

#[test]
fn a_leader_that_is_the_only_voter_leaves_once_there_is_another_voter() {
    let (mut c, leads) = group(1, 2);
    c.ask(leads, admit(first_of(2))).unwrap();
    c.settle();
    c.ask(leads, Ask::Dismiss(first_of(1))).unwrap();
    c.pass(Span::secs(1));
    assert_eq!((leader(&c), voters(&c)), (1, members(&[1])));
}

#[test]
fn a_repeated_join_keeps_the_slot_and_updates_the_address() {
    let (mut c, leads) = group(3, 4);
    for _ in 0..3 {
        c.ask(leads, admit(first_of(4))).unwrap();
        c.settle();
        assert_eq!(slot_of(&c, first_of(4)), Some(3));
    }
    let moved = Ask::Admit { life: first_of(4), address: at(44), founder: None, replaces: None };
    let since = c.machine(leads).roster().member(Slot::new(3)).unwrap().since;
    c.ask(leads, moved).unwrap();
    c.settle();
    let member = c.machine(leads).roster().member(Slot::new(3)).unwrap();
    assert_eq!(
        (member.address, member.since),
        (at(44), since),
        "the same member with another address"
    );
    assert_eq!(c.machine(leads).roster().members().count(), 4, "consul#405: no duplicate member");
}

// consul#405; memberlist#311: another process with the same name, or an earlier incarnation.
#[test]
fn another_incarnation_of_a_member_is_refused_unless_it_names_the_one_it_replaces() {
    let (mut c, leads) = group(3, 5);
    let known =
        |incarnation| Refused::Unfit(Unfit::OtherLife { known: Incarnation::new(incarnation) });
    assert_eq!(c.ask(leads, admit(member_id(2, 5))), Err(known(1)));
    assert_eq!(c.ask(leads, replace(member_id(2, 5), 3)), Err(known(1)));
    c.ask(leads, replace(member_id(2, 5), 1)).unwrap();
    c.settle();
    let outlived = Refused::Unfit(Unfit::Outlived { by: Incarnation::new(5) });
    assert_eq!(c.ask(leads, replace(member_id(2, 4), 5)), Err(outlived));
    assert_eq!(c.ask(leads, admit(first_of(2))), Err(outlived));
}

#[test]
fn a_node_that_lost_its_disk_returns_as_a_new_member() {
    let (mut c, leads) = group(3, 4);
    let lost = follower(&c);
    let node = u64::from(lost) + 1;
    c.crash(Slot::new(lost), 0);
    c.ask(leads, replace(member_id(node, 2), 1)).unwrap();
    c.pass(Span::secs(1));
    assert_eq!(voters(&c), Members::first(4).without(Slot::new(lost)));
    assert_eq!((slot_of(&c, member_id(node, 2)), slot_of(&c, first_of(node))), (Some(3), None));
    assert_eq!(c.machine(3).roster(), c.machine(leader(&c)).roster());
}

#[test]
fn the_last_member_cannot_leave() {
    let (mut c, leads) = group(1, 2);
    let last = Err(Refused::Unfit(Unfit::LastMember));
    assert_eq!(c.ask(leads, Ask::Dismiss(first_of(1))), last);
    assert_eq!(c.ask(leads, Ask::Dismiss(first_of(9))), Err(Refused::Unfit(Unfit::NotHere)));
    assert_eq!(c.ask(leads, Ask::Dismiss(member_id(1, 2))), Err(Refused::Unfit(Unfit::NotHere)));
    c.ask(leads, admit(first_of(2))).unwrap();
    c.settle();
    c.ask(leads, Ask::Dismiss(first_of(2))).unwrap();
    c.settle();
    assert_eq!(
        c.ask(leads, Ask::Dismiss(first_of(1))),
        last,
        "the other member is already leaving"
    );
    assert_eq!(c.ask(leads, admit(first_of(2))), Err(Refused::Unfit(Unfit::Leaves)));
}

// consul#5922, consul#8118.
#[test]
fn a_member_is_not_removed_if_the_rest_would_have_no_quorum() {
    let (mut c, leads) = group(3, 3);
    let dead = follower(&c);
    c.crash(Slot::new(dead), 0);
    c.pass(Span::millis(300));
    let other =
        Members::first(3).without(Slot::new(dead)).without(Slot::new(leads)).iter().next().unwrap();
    c.ask(leads, Ask::Dismiss(first_of(u64::from(other.number()) + 1))).unwrap();
    c.pass(Span::secs(2));
    assert_eq!(voters(&c).len(), 3, "one of the two remaining members would be dead");
    c.start(Slot::new(dead));
    c.pass(Span::secs(1));
    assert_eq!(voters(&c), Members::first(3).without(other));
}

#[test]
fn a_slot_is_reused_only_after_all_members_know_of_the_removal() {
    let (mut c, leads) = group(3, 5);
    c.ask(leads, admit(first_of(4))).unwrap();
    c.pass(Span::millis(400));
    let away = (0..3).find(|slot| *slot != leads).unwrap();
    c.crash(Slot::new(away), 0);
    c.ask(leads, Ask::Dismiss(first_of(4))).unwrap();
    c.pass(Span::secs(1));
    assert_eq!((voters(&c), slot_of(&c, first_of(4))), (Members::first(3), Some(3)));
    c.ask(leads, admit(first_of(5))).unwrap();
    c.settle();
    assert_eq!(slot_of(&c, first_of(5)), Some(4), "slot 3 is not free yet");
    c.start(Slot::new(away));
    c.pass(Span::secs(1));
    assert_eq!(slot_of(&c, first_of(4)), None);
    c.ask(leader(&c), admit(first_of(6))).unwrap();
    c.settle();
    assert_eq!(slot_of(&c, first_of(6)), Some(3));
}

#[test]
fn the_slot_of_a_founder_is_never_reused() {
    let (mut c, leads) = group(3, 4);
    let gone = follower(&c);
    c.ask(leads, Ask::Dismiss(first_of(u64::from(gone) + 1))).unwrap();
    c.pass(Span::secs(1));
    assert_eq!(slot_of(&c, first_of(u64::from(gone) + 1)), None);
    c.ask(leads, admit(first_of(9))).unwrap();
    c.settle();
    assert_eq!(
        slot_of(&c, first_of(9)),
        Some(3),
        "a founder without the newer log would confuse the two"
    );
}

#[test]
fn a_founder_can_be_admitted_only_at_its_own_slot() {
    let raft = RaftSetup { voters: Members::first(3), ..RaftSetup::of(3) };
    let mut c = Group::new(4, setup(raft));
    c.pass(Span::millis(400));
    let leads = leader(&c);
    let introduce = |node, slot| Ask::Admit {
        life: first_of(node),
        address: at(1),
        founder: Some(Slot::new(slot)),
        replaces: None,
    };
    assert_eq!(c.ask(leads, introduce(4, 3)), Err(Refused::Meaningless));
    c.ask(leads, introduce(1, 0)).unwrap();
    c.settle();
    assert_eq!(
        c.ask(leads, introduce(2, 0)),
        Err(Refused::Unfit(Unfit::NoSeat)),
        "the slot is taken"
    );
    assert_eq!(voters(&c), Members::first(3), "a founder outside the roster is still a voter");
}

#[test]
fn a_new_leader_continues_the_roster_changes_of_the_old_one() {
    let (mut c, leads) = group(3, 5);
    for (node, slot) in [(4, 3), (5, 4)] {
        let leads = leader(&c);
        c.ask(leads, admit(first_of(node))).unwrap();
        c.settle();
        assert_eq!(slot_of(&c, first_of(node)), Some(slot));
        c.crash(Slot::new(leads), 0);
        c.pass(Span::secs(2));
        assert!(voters(&c).contains(Slot::new(slot)), "{}", c.story());
        c.start(Slot::new(leads));
        c.pass(Span::secs(1));
    }
    let leaver = leader(&c);
    c.ask(leaver, Ask::Dismiss(first_of(u64::from(leads) + 1))).unwrap();
    c.settle();
    c.crash(Slot::new(leaver), 0);
    c.pass(Span::secs(3));
    c.start(Slot::new(leaver));
    c.pass(Span::secs(3));
    assert_eq!(voters(&c), Members::first(5).without(Slot::new(leads)), "{}", c.story());
}

#[test]
fn a_snapshot_contains_the_roster() {
    let (mut c, leads) = group(3, 4);
    submit(&mut c, leads, &[open(7)]);
    for number in 1..=100 {
        submit(&mut c, leads, &[crate::replica::support::add(7, number, 1)]);
        c.pass(Span::millis(2));
    }
    assert!(c.machine(leads).raft().log().start().index > Index::new(10), "{}", c.story());
    c.ask(leads, admit(first_of(4))).unwrap();
    c.pass(Span::secs(1));
    assert_eq!(voters(&c), Members::first(4));
    assert_eq!(c.machine(3).roster(), c.machine(leads).roster());
    c.restart(3);
    c.pass(Span::secs(1));
    assert_eq!(
        c.machine(3).roster(),
        c.machine(leader(&c)).roster(),
        "the roster is on its own disk"
    );
}

fn evicting(after: Span, min_voters: u32) -> Config {
    Config { evict_after: Some(after), min_voters, ..Config::default() }
}

// consul#5922: servers were removed one by one until a minority had a quorum.
#[test]
fn silent_voters_are_evicted_down_to_the_minimum_number_of_voters() {
    let (mut c, leads) = founded(5, 5, evicting(Span::secs(10), 4), RaftSetup::of(5));
    let dead: Vec<_> = (0..5).filter(|slot| *slot != leads).take(2).collect();
    dead.iter().for_each(|slot| c.crash(Slot::new(*slot), 0));
    c.pass(Span::secs(9));
    assert_eq!(voters(&c).len(), 5, "the limit is not reached yet");
    c.pass(Span::secs(30));
    assert_eq!(voters(&c), Members::first(5).without(Slot::new(dead[0])));
    let (mut c, leads) = founded(5, 5, evicting(Span::secs(10), 3), RaftSetup::of(5));
    let dead: Members = (0..5).filter(|slot| *slot != leads).take(2).map(Slot::new).collect();
    dead.iter().for_each(|slot| c.crash(slot, 0));
    c.pass(Span::secs(30));
    assert_eq!(voters(&c), Members::first(5).minus(dead), "one after the other");
}

#[test]
fn a_learner_replaces_a_silent_voter() {
    let config = Config { replication_factor: 3, ..evicting(Span::secs(10), 3) };
    let (mut c, leads) = founded(3, 4, config, RaftSetup::of(3));
    c.ask(leads, admit(first_of(4))).unwrap();
    c.pass(Span::secs(2));
    assert_eq!(learners(&c), members(&[3]));
    let dead = follower(&c);
    c.crash(Slot::new(dead), 0);
    c.pass(Span::secs(30));
    assert_eq!(voters(&c), Members::first(4).without(Slot::new(dead)));
    assert_eq!(slot_of(&c, first_of(u64::from(dead) + 1)), None, "its slot is free");
}

#[test]
fn no_member_is_evicted_by_default_or_after_a_suspension_of_the_leader() {
    let (mut c, _) = group(3, 3);
    let dead = follower(&c);
    c.crash(Slot::new(dead), 0);
    c.pass(Span::secs(3_600));
    assert_eq!(voters(&c).len(), 3);
    let (mut c, _) = founded(3, 3, evicting(Span::secs(10), 2), RaftSetup::of(3));
    c.jump(Span::secs(60));
    c.pass(Span::secs(1));
    assert_eq!((voters(&c).len(), c.machine(leader(&c)).roster().members().count()), (3, 3));
}

#[test]
fn a_group_does_not_quiesce_while_a_member_joins() {
    let raft = RaftSetup { rests: true, ..RaftSetup::of(3) };
    let (mut c, _) = founded(3, 4, Config::default(), raft);
    c.pass(Span::secs(2));
    let leads = leader(&c);
    assert!(c.machine(leads).raft().is_quiesced());
    c.ask(leads, admit(first_of(4))).unwrap();
    c.pass(Span::secs(2));
    assert_eq!(voters(&c), Members::first(4));
    assert!(c.machine(leader(&c)).raft().is_quiesced(), "after the join the group quiesces again");
}

#[test]
fn without_a_roster_the_configuration_does_not_change_automatically() {
    let raft = RaftSetup::of(3);
    let mut c = Group::new(4, setup(RaftSetup { voters: Members::first(3), ..raft }));
    c.pass(Span::secs(5));
    assert!(c.machine(leader(&c)).roster().is_empty());
    assert_eq!(voters(&c), Members::first(3));
}

#[test]
fn a_full_group_refuses_a_join_without_any_change() {
    let (mut c, _) = group(3, 7);
    let free = u64::try_from(BOARD.members - 3).unwrap();
    for node in 4..4 + free {
        c.ask(leader(&c), admit(first_of(node))).unwrap();
        c.pass(Span::millis(500));
    }
    let leads = leader(&c);
    let before = c.machine(leads).raft().log().last();
    assert_eq!(c.ask(leads, admit(first_of(20))), Err(Refused::Unfit(Unfit::NoSeat)));
    assert_eq!(c.machine(leads).raft().log().last(), before);
    assert_eq!(voters(&c).len(), 7);
}

/// Replaces a member's disk by an empty one.
fn wipe(group: &mut Group, slot: u8) {
    group.crash(Slot::new(slot), 0);
    let disk = &mut group.nodes[usize::from(slot)].disk;
    disk.records.clear();
    disk.snapshot = None;
    group.start(Slot::new(slot));
}

// The log of a new member may contain old configurations in which other members had the new members' slots.
// New members that took these configurations for their own could elect a leader among themselves, while the
// group continues.
#[cfg(feature = "alloc")] // Without it no log keeps so many configurations.
#[test]
fn new_members_do_not_use_configurations_from_before_they_joined() {
    let limits = quorate::limits::Limits { batch: 1, window: 1, configurations: 64, ..BOARD };
    let (mut c, _) = founded(1, 3, Config::default(), RaftSetup { limits, ..RaftSetup::of(1) });
    for node in [2, 3] {
        c.ask(0, admit(first_of(node))).unwrap();
        c.pass(Span::secs(1));
    }
    assert_eq!(voters(&c), Members::first(3));
    for node in [2, 3] {
        let leads = leader(&c);
        c.ask(leads, Ask::Dismiss(first_of(node))).unwrap();
        c.pass(Span::secs(2));
    }
    assert_eq!((leader(&c), voters(&c)), (0, members(&[0])), "{}", c.story());
    [1, 2].iter().for_each(|slot| c.crash(Slot::new(*slot), 0));
    for node in [5, 6] {
        c.ask(0, admit(first_of(node))).unwrap();
        c.pass(Span::millis(200));
    }
    assert_eq!((slot_of(&c, first_of(5)), slot_of(&c, first_of(6))), (Some(1), Some(2)));
    c.setup.raft.since = c.machine(0).roster().member(Slot::new(1)).unwrap().since;
    [1, 2].iter().for_each(|slot| wipe(&mut c, *slot));
    // The new members receive the log up to the old configuration, and then nothing more from their leader.
    let mut deaf = Members::NONE;
    for _ in 0..500 {
        for slot in Members::first(3).without(Slot::new(0)).minus(deaf).iter() {
            if c.machine(slot.number()).raft().configuration().voters().len() == 3 {
                c.part(&[0], &[slot.number()]);
                deaf = deaf.with(slot);
            }
        }
        if c.flights.is_empty() { c.ring(0) } else { c.deliver_at(0) }
    }
    assert_eq!(deaf.len(), 2);
    c.pass(Span::secs(5));
    let lead = |slot: u8| c.machine(slot).raft().leads();
    assert!(!lead(1) && !lead(2), "two groups: {}", c.story());
    c.heal();
    c.pass(Span::secs(5));
    assert_eq!((leader(&c), voters(&c)), (0, Members::first(3)));
}

// Both followers must leave, and the one with the lower slot cannot leave before the dead one.
#[test]
fn of_two_leaving_members_the_silent_one_is_removed_first() {
    let (mut c, leads) = group(3, 3);
    let (low, high) = (0..3)
        .filter(|slot| *slot != leads)
        .fold((3, 0), |(low, high), slot| (slot.min(low), slot.max(high)));
    c.crash(Slot::new(high), 0);
    c.pass(Span::millis(300));
    for slot in [low, high] {
        c.ask(leads, Ask::Dismiss(first_of(u64::from(slot) + 1))).unwrap();
        c.settle();
    }
    c.pass(Span::secs(3));
    assert_eq!(voters(&c), members(&[leads]), "{}", c.story());
}

// The leader must leave but has no successor. If that blocked all other removals, no slot would become free
// for a successor.
#[test]
fn a_leaving_leader_without_a_successor_still_removes_others() {
    let (mut c, leads) = founded(1, 3, wanting(1), RaftSetup::of(1));
    for node in [2, 3] {
        c.ask(leads, admit(first_of(node))).unwrap();
        c.pass(Span::millis(300));
    }
    [1, 2].iter().for_each(|slot| c.crash(Slot::new(*slot), 0));
    c.pass(Span::secs(1));
    c.ask(leads, Ask::Dismiss(first_of(1))).unwrap();
    c.settle();
    c.ask(leads, Ask::Dismiss(first_of(3))).unwrap();
    c.pass(Span::secs(2));
    assert_eq!(learners(&c), members(&[1]), "{}", c.story());
    c.start(Slot::new(1));
    c.pass(Span::secs(3));
    assert_eq!((leader(&c), voters(&c)), (1, members(&[1])));
    assert_eq!(c.machine(1).roster().members().count(), 1, "{}", c.story());
}

// A silent learner may lack few entries and still be dead. As a voter it would delay commits.
#[test]
fn a_silent_learner_is_not_promoted() {
    let (mut c, leads) = group(1, 2);
    c.crash(Slot::new(1), 0);
    c.ask(leads, admit(first_of(2))).unwrap();
    c.pass(Span::secs(2));
    assert_eq!((leader(&c), voters(&c), learners(&c)), (leads, members(&[0]), members(&[1])));
    c.start(Slot::new(1));
    c.pass(Span::secs(1));
    assert_eq!(voters(&c), Members::first(2));
}

// A quiesced leader does not notice that a member dies, and counts no silence when it wakes up.
#[test]
fn a_member_that_died_in_a_quiesced_group_does_not_count_for_a_removal() {
    let raft = RaftSetup { rests: true, ..RaftSetup::of(3) };
    let (mut c, _) = founded(3, 3, Config::default(), raft);
    c.pass(Span::secs(2));
    let (leads, dead) = (leader(&c), follower(&c));
    c.crash(Slot::new(dead), 0);
    c.pass(Span::secs(2));
    assert!(c.machine(leads).raft().is_quiesced());
    let other = Members::first(3).without(Slot::new(dead)).without(Slot::new(leads));
    let other = other.iter().next().unwrap().number();
    c.ask(leads, Ask::Dismiss(first_of(u64::from(other) + 1))).unwrap();
    c.pass(Span::secs(2));
    assert!(c.living().iter().any(|slot| c.machine(slot.number()).raft().leads()), "{}", c.story());
    assert_eq!(voters(&c), Members::first(3), "one of the two remaining members would be dead");
}
