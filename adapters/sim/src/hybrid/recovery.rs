//! Recoveries that random runs reach rarely.

use super::group::HybridGroup;
use super::member::Member;
use crate::world::Delay;
use quorate::group::Mode;
use quorate::id::{EntryId, Slot};

fn started(seed: u64, liars: usize) -> HybridGroup {
    let mut group = HybridGroup::new(seed, 4, liars, false);
    group.lies.are_over = true;
    group.clients.add(3, 2);
    (0..4).for_each(|at| group.start(at).unwrap());
    group.run(1_000_000).unwrap();
    group
}

/// The member that is cut off. The requests of clients arrive from the first two.
const CUT: usize = 2;

/// Cuts a member off from the others.
fn cut_off(group: &mut HybridGroup) {
    let cut = Slot::new(CUT as u8);
    for other in group.members.without(cut).iter() {
        group.world.splits.cuts.extend([(cut, other), (other, cut)]);
    }
}

/// Lets clients send normal commands for a while.
fn work(group: &mut HybridGroup, rounds: usize) {
    for _ in 0..rounds {
        (0..3).for_each(|client| group.call(client).unwrap());
        group.run(20_000).unwrap();
    }
}

/// Whether a critical command is answered within two minutes.
fn answers_critical(group: &mut HybridGroup) -> bool {
    group.call_critical(0);
    for _ in 0..240 {
        if !group.clients.waits_for_critical() {
            return true;
        }
        group.run(500_000).unwrap();
        if group.clients.is_waiting(0) {
            group.call_critical(0);
        }
    }
    false
}

fn mode(group: &HybridGroup, at: usize) -> Option<Mode> {
    group.all[at].process.as_ref().map(|it| it.group.mode())
}

/// The log index of the newest certified state that any member knows.
fn newest_checkpoint(group: &HybridGroup) -> u64 {
    let known = group.all.iter().filter_map(|it| it.process.as_ref());
    let known = known.map(|it| it.council.state().checkpoints()[0].at.entry.index.number());
    known.max().unwrap_or(0)
}

#[test]
fn a_liar_cannot_keep_a_member_from_fetching_entries() {
    let mut group = started(1, 1);
    work(&mut group, 5);
    cut_off(&mut group);
    // The member that lacks entries asks another one first in each epoch. In this epoch it is the liar.
    while group.oracle.epoch() % 3 != 2 {
        work(&mut group, 5);
        assert!(answers_critical(&mut group));
    }
    (group.lies.are_over, group.lies.are_constant) = (false, true);
    group.world.splits.heal();
    assert!(answers_critical(&mut group), "n{CUT} is {:?}", mode(&group, CUT));
}

#[test]
fn a_member_with_a_slow_disk_continues_from_a_fetched_state() {
    for seed in 0..20 {
        let mut group = started(seed, 0);
        work(&mut group, 5);
        cut_off(&mut group);
        while newest_checkpoint(&group) == 0 {
            work(&mut group, 20);
            assert!(answers_critical(&mut group));
        }
        group.world.splits.heal();
        group.world.network.latency = Delay::with_jitter(500, 100_000);
        group.world.disk = Delay::around(200_000);
        group.run(2_000_000).unwrap();
        group.calm();
        group.run(30_000_000).unwrap();
        assert_eq!(mode(&group, CUT), Some(Mode::Open), "seed {seed}");
    }
}

/// The group survives this run without `Group::with_snapshot` too, so the test does not check that function.
#[test]
fn a_group_survives_a_power_failure_just_after_a_state_was_certified() {
    let mut group = started(1, 0);
    work(&mut group, 5);
    cut_off(&mut group);
    while newest_checkpoint(&group) == 0 {
        work(&mut group, 20);
        group.call_critical(0);
        for _ in 0..10_000 {
            if newest_checkpoint(&group) > 0 || !group.clients.waits_for_critical() {
                break;
            }
            group.run(100).unwrap();
        }
    }
    for at in [0, 1, 3] {
        group.all[at].pending.clear();
        group.crash(at);
    }
    // One member, which the group tolerates, never comes back.
    group.lose(3);
    group.world.splits.heal();
    (0..2).for_each(|at| group.start(at).unwrap());
    assert!(answers_critical(&mut group), "n{CUT} is {:?}", mode(&group, CUT));
}

#[test]
fn a_group_survives_a_power_failure_while_its_members_store_states_slowly() {
    let mut group = started(1, 0);
    let is_shortened = |it: &Member| {
        let process = it.process.as_ref();
        process.is_some_and(|it| it.group.replica().raft().log().start() != EntryId::ZERO)
    };
    while !group.all[..4].iter().all(is_shortened) {
        work(&mut group, 20);
        assert!(answers_critical(&mut group));
    }
    // The states of the next epochs are not on any disk when the power fails, if the members do not wait for them.
    group.snapshot_delay = 20_000_000;
    for _ in 0..6 {
        work(&mut group, 20);
        assert!(answers_critical(&mut group));
    }
    for at in 0..4 {
        group.all[at].pending.clear();
        group.crash(at);
    }
    (0..4).for_each(|at| group.start(at).unwrap());
    assert!(answers_critical(&mut group), "n0 is {:?}", mode(&group, 0));
}

/// The council goes on without that member, and no checkpoint becomes stable from which it could learn the openings.
#[test]
fn a_member_that_is_alone_in_a_later_view_does_not_stop_the_group() {
    let mut group = started(1, 1);
    group.all[CUT].process.as_mut().unwrap().council.end_turn();
    group.run(100_000).unwrap();
    group.lies.withhold = true;
    assert!((0..3).all(|_| answers_critical(&mut group)), "n{CUT} is {:?}", mode(&group, CUT));
    assert!(group.world.now < 15_000_000, "the group has waited for the end of the primary's turn");
}
