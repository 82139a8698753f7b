//! Recoveries that random runs reach rarely.

use super::member::Member;
use super::site::Site;
use crate::world::Delay;
use quorate::group::Mode;
use quorate::id::{EntryId, Slot};

fn started(seed: u64, liars: usize) -> Site {
    let mut site = Site::new(seed, 4, liars, false);
    site.lies.are_over = true;
    site.clients.add(3, 2);
    (0..4).for_each(|at| site.start(at).unwrap());
    site.run(1_000_000).unwrap();
    site
}

/// The member that is cut off. The requests of clients arrive from the first two.
const CUT: usize = 2;

/// Cuts a member off from the others.
fn cut_off(site: &mut Site) {
    let cut = Slot::new(CUT as u8);
    for other in site.members.without(cut).iter() {
        site.world.splits.cuts.extend([(cut, other), (other, cut)]);
    }
}

/// Lets clients send normal commands for a while.
fn work(site: &mut Site, rounds: usize) {
    for _ in 0..rounds {
        (0..3).for_each(|client| site.call(client).unwrap());
        site.run(20_000).unwrap();
    }
}

/// Whether a critical command is answered within two minutes.
fn answers_critical(site: &mut Site) -> bool {
    site.call_critical(0);
    for _ in 0..240 {
        if !site.clients.waits_for_critical() {
            return true;
        }
        site.run(500_000).unwrap();
        if site.clients.is_waiting(0) {
            site.call_critical(0);
        }
    }
    false
}

fn mode(site: &Site, at: usize) -> Option<Mode> {
    site.all[at].process.as_ref().map(|it| it.group.mode())
}

/// The log index of the newest certified state that any member knows.
fn newest_checkpoint(site: &Site) -> u64 {
    let known = site.all.iter().filter_map(|it| it.process.as_ref());
    let known = known.map(|it| it.council.state().checkpoints()[0].at.entry.index.number());
    known.max().unwrap_or(0)
}

#[test]
fn a_liar_cannot_keep_a_member_from_fetching_entries() {
    let mut site = started(1, 1);
    work(&mut site, 5);
    cut_off(&mut site);
    // The member that lacks entries asks another one first in each epoch. In this epoch it is the liar.
    while site.oracle.epoch() % 3 != 2 {
        work(&mut site, 5);
        assert!(answers_critical(&mut site));
    }
    (site.lies.are_over, site.lies.are_constant) = (false, true);
    site.world.splits.heal();
    assert!(answers_critical(&mut site), "n{CUT} is {:?}", mode(&site, CUT));
}

#[test]
fn a_member_with_a_slow_disk_continues_from_a_fetched_state() {
    for seed in 0..20 {
        let mut site = started(seed, 0);
        work(&mut site, 5);
        cut_off(&mut site);
        while newest_checkpoint(&site) == 0 {
            work(&mut site, 20);
            assert!(answers_critical(&mut site));
        }
        site.world.splits.heal();
        site.world.network.latency = Delay::with_jitter(500, 100_000);
        site.world.disk = Delay::around(200_000);
        site.run(2_000_000).unwrap();
        site.calm();
        site.run(30_000_000).unwrap();
        assert_eq!(mode(&site, CUT), Some(Mode::Open), "seed {seed}");
    }
}

/// The group survives this run without `Group::with_snapshot` too, so the test does not check that function.
#[test]
fn a_group_survives_a_power_failure_just_after_a_state_was_certified() {
    let mut site = started(1, 0);
    work(&mut site, 5);
    cut_off(&mut site);
    while newest_checkpoint(&site) == 0 {
        work(&mut site, 20);
        site.call_critical(0);
        for _ in 0..10_000 {
            if newest_checkpoint(&site) > 0 || !site.clients.waits_for_critical() {
                break;
            }
            site.run(100).unwrap();
        }
    }
    for at in [0, 1, 3] {
        site.all[at].pending.clear();
        site.crash(at);
    }
    // One member, which the group tolerates, never comes back.
    site.lose(3);
    site.world.splits.heal();
    (0..2).for_each(|at| site.start(at).unwrap());
    assert!(answers_critical(&mut site), "n{CUT} is {:?}", mode(&site, CUT));
}

#[test]
fn a_group_survives_a_power_failure_while_its_members_store_states_slowly() {
    let mut site = started(1, 0);
    let is_shortened = |it: &Member| {
        let process = it.process.as_ref();
        process.is_some_and(|it| it.group.replica().raft().log().start() != EntryId::ZERO)
    };
    while !site.all[..4].iter().all(is_shortened) {
        work(&mut site, 20);
        assert!(answers_critical(&mut site));
    }
    // The states of the next epochs are not on any disk when the power fails, if the members do not wait for them.
    site.snapshot_delay = 20_000_000;
    for _ in 0..6 {
        work(&mut site, 20);
        assert!(answers_critical(&mut site));
    }
    for at in 0..4 {
        site.all[at].pending.clear();
        site.crash(at);
    }
    (0..4).for_each(|at| site.start(at).unwrap());
    assert!(answers_critical(&mut site), "n0 is {:?}", mode(&site, 0));
}

/// The council goes on without that member, and no checkpoint becomes stable from which it could learn the openings.
#[test]
fn a_member_that_is_alone_in_a_later_view_does_not_stop_the_group() {
    let mut site = started(1, 1);
    site.all[CUT].process.as_mut().unwrap().council.end_turn();
    site.run(100_000).unwrap();
    site.lies.withhold = true;
    assert!((0..3).all(|_| answers_critical(&mut site)), "n{CUT} is {:?}", mode(&site, CUT));
    assert!(site.world.now < 15_000_000, "the group has waited for the end of the primary's turn");
}
