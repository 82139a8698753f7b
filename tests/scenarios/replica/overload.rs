//! Clients ask for more than the group can replicate: the log of the leader is full all the time, and what
//! the leader has to do by itself must be done all the same.

use super::support::{Group, add, leader, open, setup};
use quorate::Machine;
use quorate::hlc::Stamp;
use quorate::id::{Incarnation, Members, NodeId, Slot};
use quorate::limits::{BOARD, Limits};
use quorate::membership::Address;
use quorate::membership::roster::MemberId;
use quorate::time::Span;
use quorate_sim::raft::Setup as RaftSetup;
use quorate_sim::replica::Ask;

/// How long a message takes.
const LATENCY: Span = Span::millis(5);

fn member(slot: u8) -> MemberId {
    MemberId { node: NodeId::new(u64::from(slot) + 1), incarnation: Incarnation::new(1) }
}

/// A group of three members in the roster. A follower is sent one entry at a time, and the state machine has a
/// command due after five seconds.
fn slow_group() -> (Group, u8) {
    let limits = Limits { batch: 1, window: 1, ..BOARD };
    let mut group = Group::new(3, setup(RaftSetup { limits, ..RaftSetup::of(3) }));
    let start = group.now().wall.unwrap().as_millis();
    group.setup.state.due = Some(Stamp::at_millis(start + 5_000));
    (0..3).for_each(|slot| group.restart(slot));
    group.pass(Span::millis(400));
    let leads = leader(&group);
    for slot in 0..3 {
        let (address, founder) = (Address::new([slot; Address::BYTES]), Some(Slot::new(slot)));
        let admit = Ask::Admit { life: member(slot), address, founder, replaces: None };
        group.ask(leads, admit).unwrap();
        group.settle();
    }
    group.ask(leads, Ask::Submit(vec![open(1)])).unwrap();
    group.settle();
    (group, leads)
}

/// A client submits whatever the leader accepts.
fn fill(group: &mut Group, sequence: &mut u64) {
    for slot in group.living() {
        let is_leader = group.machine(slot.number()).raft().leads();
        while is_leader && group.ask(slot.number(), Ask::Submit(vec![add(1, *sequence, 1)])).is_ok()
        {
            *sequence += 1;
        }
    }
}

/// Lets time pass while a client uses every bit of room in the leader's log at once. Tells whether the
/// condition came true.
fn overload(group: &mut Group, span: Span, is_met: impl Fn(&Group) -> bool) -> bool {
    let (end, mut sequence) = (group.now().mono.after(span), group.now().mono.as_micros());
    while group.now().mono < end && !is_met(group) {
        for _ in 0..group.flights.len() {
            group.deliver_at(0);
            fill(group, &mut sequence);
        }
        group.jump(LATENCY);
        for slot in group.living() {
            if group.machine(slot.number()).deadline().is_some_and(|at| at <= group.now().mono) {
                group.tick(slot.number());
                fill(group, &mut sequence);
            }
        }
    }
    is_met(group)
}

fn has_left(group: &Group, slot: u8) -> bool {
    let is_gone = |it: Slot| {
        let machine = group.machine(it.number());
        machine.raft().leads()
            && !machine.raft().configuration().members().contains(Slot::new(slot))
            && machine.roster().find(member(slot)).is_none()
    };
    group.living().into_iter().any(is_gone)
}

// What the leader has accepted takes longer to replicate than a transfer may last.
#[test]
fn a_leader_that_no_member_can_take_over_from_in_time_leaves_all_the_same() {
    let (mut c, leads) = slow_group();
    c.ask(leads, Ask::Dismiss(member(leads))).unwrap();
    assert!(overload(&mut c, Span::secs(20), |c| has_left(c, leads)), "{}", c.story());
    assert_eq!(
        c.machine(leader(&c)).raft().configuration().voters(),
        Members::first(3).without(Slot::new(leads))
    );
}

// Only a snapshot makes room in a full log, and clients used all of it before the next heartbeat.
#[test]
fn a_member_leaves_though_the_log_is_always_full() {
    let (mut c, leads) = slow_group();
    let leaver = (leads + 1) % 3;
    c.ask(leads, Ask::Dismiss(member(leaver))).unwrap();
    c.settle();
    assert!(overload(&mut c, Span::secs(20), |c| has_left(c, leaver)), "{}", c.story());
}

#[test]
fn a_due_command_is_applied_though_the_log_is_always_full() {
    let (mut c, leads) = slow_group();
    overload(&mut c, Span::secs(4), |_| false);
    assert!(c.machine(leads).state().due.is_some(), "it is not due yet");
    let is_applied = |c: &Group| c.machine(leads).state().due.is_none();
    assert!(overload(&mut c, Span::secs(10), is_applied), "{}", c.story());
}
