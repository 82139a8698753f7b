//! Changes of the roster while members are dead or silent. A step of the leader must not cost the group its
//! quorum, and must not wait for something that may never happen.

use crate::replica::support::{Group, leader, setup};
use quorate::id::{Incarnation, Members, NodeId, Slot};
use quorate::membership::Address;
use quorate::membership::roster::{Config, MemberId};
use quorate::time::Span;
use quorate_sim::raft::Setup as RaftSetup;
use quorate_sim::replica::{Ask, Setup};

type Request = Ask<u64>;

/// The first incarnation of the node at this slot.
fn member_id(slot: u8) -> MemberId {
    MemberId { node: NodeId::new(u64::from(slot) + 1), incarnation: Incarnation::new(1) }
}

fn admit(slot: u8, founder: Option<Slot>) -> Request {
    let address = Address::new([slot; Address::BYTES]);
    Ask::Admit { life: member_id(slot), address, founder, replaces: None }
}

/// A group of `founders` founding members, all of them in the leader's roster. The other machines are down.
fn founded(founders: u8, machines: u8, replication_factor: u32) -> (Group, u8) {
    let voters = Members::first(founders.into());
    let raft = RaftSetup { voters, promotion_lag: Some(8), ..RaftSetup::of(founders) };
    let roster = Config { replication_factor, ..Config::default() };
    let mut group = Group::new(machines, Setup { roster, ..setup(raft) });
    (founders..machines).for_each(|slot| group.crash(Slot::new(slot), 0));
    group.pass(Span::millis(400));
    let leads = leader(&group);
    for slot in 0..founders {
        group.ask(leads, admit(slot, Some(Slot::new(slot)))).unwrap();
        group.settle();
    }
    (group, leads)
}

fn voters(group: &Group) -> Members {
    group.machine(leader(group)).raft().configuration().voters()
}

fn others(leads: u8, of: u8) -> Vec<u8> {
    (0..of).filter(|slot| *slot != leads).collect()
}

// A process may be admitted and die before its first message, or may never have been reachable.
#[test]
fn a_member_that_never_replied_is_not_promoted() {
    let (mut c, leads) = founded(1, 2, 3);
    c.ask(leads, admit(1, None)).unwrap();
    c.pass(Span::secs(2));
    assert_eq!(voters(&c), Members::first(1), "{}", c.story());
    c.start(Slot::new(1));
    c.pass(Span::secs(1));
    assert_eq!(voters(&c), Members::first(2), "it is promoted once it replies");
}

#[test]
fn a_learner_that_died_after_catching_up_does_not_replace_a_leaving_voter() {
    let (mut c, leads) = founded(3, 4, 3);
    c.start(Slot::new(3));
    c.ask(leads, admit(3, None)).unwrap();
    c.pass(Span::secs(1));
    let [dead, leaver] = others(leads, 3)[..] else { unreachable!() };
    [dead, 3].iter().for_each(|slot| c.crash(Slot::new(*slot), 0));
    c.pass(Span::millis(300));
    c.ask(leads, Ask::Dismiss(member_id(leaver))).unwrap();
    c.pass(Span::secs(2));
    assert_eq!(voters(&c), Members::first(3), "{}", c.story());
    let raft = c.machine(leader(&c)).raft();
    assert_eq!(raft.commit(), raft.log().last().index, "the group can still commit");
}

#[test]
fn a_member_that_can_be_spared_is_removed_before_one_that_cannot() {
    for dead_is_first in [true, false] {
        let (mut c, leads) = founded(3, 3, 3);
        let two = others(leads, 3);
        let dead = two[usize::from(!dead_is_first)];
        c.crash(Slot::new(dead), 0);
        c.pass(Span::millis(300));
        two.iter().for_each(|slot| {
            c.ask(leads, Ask::Dismiss(member_id(*slot))).unwrap();
            c.settle();
        });
        c.pass(Span::secs(2));
        assert_eq!(
            voters(&c),
            Members::only(Slot::new(leads)),
            "first the dead member, then the other"
        );
    }
}

#[test]
fn a_roster_change_is_proposed_once_even_with_slow_disks() {
    let (mut c, leads) = founded(3, 4, 4);
    c.start(Slot::new(3));
    c.ask(leads, admit(3, None)).unwrap();
    c.pass(Span::secs(1));
    assert_eq!(voters(&c), Members::first(4));
    c.ask(leads, Ask::Dismiss(member_id(3))).unwrap();
    let is_removed = |c: &Group| {
        let raft = c.machine(leads).raft();
        raft.configuration().members() == Members::first(3)
            && raft.commit() == raft.log().last().index
    };
    for _ in 0..500 {
        if is_removed(&c) {
            break;
        }
        c.pass(Span::millis(1));
    }
    assert!(is_removed(&c) && c.machine(leads).roster().members().count() == 4, "{}", c.story());
    others(leads, 3).iter().for_each(|slot| c.disk_is_fast(*slot, false));
    let before = c.machine(leads).raft().log().last().index;
    c.pass(Span::millis(400));
    let raft = c.machine(leads).raft();
    assert_eq!(
        (raft.log().last().index, raft.commit()),
        (before.next(), before),
        "one proposal only"
    );
}
