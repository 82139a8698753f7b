//! A founder's slot gets its next owner, also while another founder is away.

use super::last_member::{dismiss, join, with_slots};
use super::*;
use quorate::Machine;
use quorate::raft::{self, Change};
use quorate::replica::{self, Input, Output, Replica};
use quorate_sim::cluster::Effect;
use quorate_sim::replica::Record;

fn allow_reuse(c: &mut Group) {
    c.nodes.iter_mut().flat_map(|it| &mut it.machine).for_each(|it| it.reuse_founders_slots());
}

/// Starts an admitted node with an empty disk.
fn start_newcomer(c: &mut Group, node: u64) {
    let (slot, member) = c.machine(leader(c)).roster().find(first_of(node)).unwrap();
    let since = member.since;
    wipe(c, slot.number());
    // The simulator takes every owner of a founder's slot for the founder.
    let raft = raft::Config { since, ..c.machine(slot.number()).raft().config().clone() };
    let config = replica::Config { raft, clock: c.setup.clock, roster: c.setup.roster };
    c.nodes[slot.position()].machine = Some(Replica::new(config, c.setup.state.clone()).unwrap());
}

#[test]
fn a_group_that_reuses_the_slots_of_its_founders_replaces_its_nodes_without_end() {
    let (mut c, _) = founded(3, 3, Config::default(), with_slots(3, 3));
    for old in 1..=30 {
        let slot = slot_of(&c, first_of(old)).unwrap();
        dismiss(&mut c, [old]);
        c.crash(Slot::new(slot), 0);
        allow_reuse(&mut c);
        join(&mut c, [old + 3]);
        assert_eq!(slot_of(&c, first_of(old + 3)), Some(slot));
        start_newcomer(&mut c, old + 3);
        c.pass(Span::secs(2));
        assert_eq!(voters(&c), Members::first(3), "after node {old}");
    }
}

#[test]
fn a_removed_founder_is_not_elected_by_the_next_owner_of_another_founders_slot() {
    let (mut c, leads) = founded(3, 3, Config::default(), with_slots(3, 3));
    let [one, two] = [(leads + 1) % 3, (leads + 2) % 3];
    let (other, away) = (one.min(two), one.max(two));
    allow_reuse(&mut c);
    c.crash(Slot::new(away), 0);
    c.pass(Span::secs(1));
    dismiss(&mut c, [u64::from(away) + 1, u64::from(other) + 1]);
    c.crash(Slot::new(other), 0);
    join(&mut c, [4]);
    assert_eq!(slot_of(&c, first_of(4)), Some(other));
    c.part(&[leads], &[away, other]);
    start_newcomer(&mut c, 4);
    c.start(Slot::new(away));
    c.pass(Span::secs(3));
    assert!(!c.machine(away).raft().leads(), "two groups");
}

/// The leader removes a voter without the roster.
fn remove(c: &mut Group, leads: u8, slot: u8) {
    let (me, now) = (Slot::new(leads), c.now());
    let replica = c.nodes[me.position()].machine.as_mut().unwrap();
    let next = replica.raft().configuration().simple(&[Change::Remove(Slot::new(slot))]).unwrap();
    // Lost messages are sent again, so only the write matters.
    for output in replica.step_vec(now, Input::Reconfigure(next)).unwrap() {
        if let Output::Persist { receipt, write } = output {
            let (first, last) = write.entries().unwrap();
            let entries = c.machine(leads).entries(first, last).cloned().collect();
            let record = Record(vec![(write, entries)]);
            c.perform(me, Effect::Persist { receipt, record, rebase: false });
        }
    }
    c.persist(me, usize::MAX);
    c.pass(Span::secs(1));
    assert_eq!(c.machine(leads).raft().configuration(), &next);
}

/// Founders need not be in the roster, so nothing keeps their slots until all members know of the removal.
#[test]
fn a_member_that_was_down_is_not_elected_by_the_next_owners_of_unlisted_founders_slots() {
    let mut c = Group::new(5, setup(with_slots(5, 5)));
    c.pass(Span::secs(1));
    let leads = leader(&c);
    let [stays, away, gone @ ..] = [1, 2, 3, 4].map(|it| (leads + it) % 5);
    allow_reuse(&mut c);
    c.crash(Slot::new(away), 0);
    for slot in gone {
        remove(&mut c, leads, slot);
        c.crash(Slot::new(slot), 0);
    }
    for node in [6, 7] {
        if c.ask(leads, admit(first_of(node))).is_err() {
            return;
        }
        c.pass(Span::secs(1));
    }
    c.part(&[leads, stays], &[away, gone[0], gone[1]]);
    [6, 7].into_iter().for_each(|node| start_newcomer(&mut c, node));
    c.start(Slot::new(away));
    c.pass(Span::secs(3));
    assert!(!c.machine(away).raft().leads(), "two groups");
}
