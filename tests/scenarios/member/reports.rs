//! What a member tells its host: applied commands, progress, and reads.

use super::world::{Mixed, NotesMode, Plain, World, node};
use quorate::limits::{Limits, SERVER};
use quorate::member::{Input, Merging, Output};
use quorate::time::Span;

/// The world compares the reports with the state after each step.
fn report_through_faults<M: NotesMode>() {
    let limits = Limits { entries: 256, runs: 32, batch: 8, ..SERVER };
    let config = World::<M>::config().with_limits(limits).with_applied_commands();
    let mut world = World::<M>::new(&config);
    for at in 0..3 {
        world.hosts[at].is_cut_off = true;
        world.propose_notes((at + 1) % 3, 400, 64);
        world.conclude();
        world.hosts[at].is_cut_off = false;
        world.assert_consistent();
        world.restart(at);
        world.assert_consistent();
        let restores = world.hosts[at].told.iter().filter(|it| **it == Output::Restored);
        assert!(restores.count() >= 3);
    }
}

#[test]
fn reports_lead_to_the_state_through_restarts_and_snapshots() {
    report_through_faults::<Plain>();
    report_through_faults::<Merging<Mixed>>();
}

#[test]
fn a_leader_knows_how_far_each_follower_lags() {
    let mut world = World::<Plain>::new(&World::<Plain>::config());
    let leader = world.leader();
    let follower = world.follower();
    let before = world.member(leader).commit_index();
    world.hosts[follower].is_cut_off = true;
    world.propose_notes(leader, 10, 64);
    world.conclude();
    let member = world.member(leader);
    // The first entry opens the session.
    assert_eq!(member.commit_index().number(), before.number() + 11);
    assert_eq!(member.commit_index(), member.applied().entry.index);
    assert_eq!(member.term(), member.applied().entry.term);
    let expected = (0..3).filter(|it| *it != leader);
    let expected = expected.map(|at| (node(at), if at == follower { 11 } else { 0 }));
    assert_eq!(Vec::from_iter(member.lags()), Vec::from_iter(expected));
    assert_eq!(world.member(follower).lags().count(), 0);
}

#[test]
fn followers_learn_the_last_commit_after_a_moment() {
    let mut world = World::<Plain>::new(&World::<Plain>::config());
    for count in 1..40 {
        world.propose_notes(world.leader(), 1, 64);
        world.conclude();
        let time = world.run_until(|it| (0..3).all(|at| it.member(at).state().ids.len() == count));
        assert!(time < Span::micros(1_500), "{time:?}");
    }
}

/// Reads at a member. Returns how many notes it then has, if the read succeeds, and how long that took.
fn read<M: NotesMode>(world: &mut World<M>, at: usize) -> Option<(usize, Span)> {
    let id = world.new_id();
    world.step(at, Input::Read(id)).ok()?;
    let has = |world: &World<M>, output| world.hosts[at].told.contains(&output);
    let time =
        world.run_until(|it| has(it, Output::Readable(id)) || has(it, Output::Unreadable(id)));
    has(world, Output::Readable(id)).then(|| (world.member(at).state().ids.len(), time))
}

#[test]
fn a_read_at_a_follower_does_not_wait_for_a_deferred_commit() {
    let config = World::<Plain>::config().with_election_timeout(Span::millis(500));
    for config in [config.clone(), config.with_read_lease(200)] {
        let mut world = World::<Plain>::new(&config);
        world.run(Span::secs(10));
        let follower = world.follower();
        let (_, idle) = read(&mut world, follower).unwrap();
        world.propose_notes(world.leader(), 1, 64);
        world.conclude();
        assert_eq!(read(&mut world, follower), Some((1, idle)));
    }
}

#[test]
fn a_lease_saves_messages_and_ends_before_another_leader_commits() {
    for case in 0..12 {
        let mut world = World::<Plain>::new(&World::<Plain>::config().with_read_lease(200));
        let leader = world.leader();
        let follower = world.follower();
        assert_eq!(read(&mut world, leader), Some((0, Span::ZERO)));
        if case < 2 {
            // Followers keep their promise through a restart, also without the setting.
            for at in (0..3).filter(|it| *it != leader && case == 1) {
                world.hosts[at].config = World::<Plain>::config();
                world.restart(at);
            }
        } else {
            world.step(leader, Input::Transfer(node(follower))).unwrap();
            world.run(Span::micros(50 * case));
        }
        world.hosts[leader].is_cut_off = true;
        world.run_until(|it| it.member(follower).status() == quorate::member::Status::Running);
        world.propose_notes(follower, 1, 64);
        world.conclude();
        assert_eq!(world.done(follower), 1);
        assert_eq!(read(&mut world, leader), None);
    }
}
