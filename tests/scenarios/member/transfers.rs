//! A host hands leadership over.

use super::world::{Mixed, NotesMode, Plain, World, node, note};
use quorate::Refused;
use quorate::member::client::Request;
use quorate::member::{Input, Merging, Output};
use quorate::time::Span;

fn endings<M: NotesMode>(world: &World<M>, at: usize) -> Vec<bool> {
    let ending = |it: &Output| if let Output::Transferred(it) = it { Some(*it) } else { None };
    world.hosts[at].told.iter().filter_map(ending).collect()
}

/// Returns the one outcome of a transfer that has begun, and how long it took.
fn await_ending<M: NotesMode>(world: &mut World<M>, at: usize) -> (bool, Span) {
    let time = world.run_until(|it| !endings(it, at).is_empty());
    world.run(Span::secs(1));
    let [ending] = endings(world, at)[..] else { panic!("a transfer has two outcomes") };
    world.hosts[at].told.clear();
    (ending, time)
}

fn go_round<M: NotesMode>() {
    let mut world = World::<M>::new(&World::<M>::config());
    for round in 1..=6 {
        let leader = world.leader();
        let successor = world.follower();
        (0..3).for_each(|at| world.propose_notes(at, 50, 64));
        world.run(Span::micros(100 * round));
        world.step(leader, Input::Transfer(node(successor))).unwrap();
        let (has_succeeded, time) = await_ending(&mut world, leader);
        assert!(has_succeeded && time < Span::millis(5), "{time:?}");
        assert_eq!(world.leader(), successor);
    }
    world.assert_consistent();
    assert_eq!([0, 1, 2].map(|at| world.done(at)), [300; 3]);
}

#[test]
fn leadership_goes_round_in_each_mode_and_no_proposal_fails() {
    go_round::<Plain>();
    go_round::<Mixed>();
    go_round::<Merging<Plain>>();
    go_round::<Merging<Mixed>>();
}

#[test]
fn a_transfer_that_cannot_succeed_is_refused_and_has_no_outcome() {
    let config = World::<Plain>::config();
    let mut world = World::<Plain>::new(&config);
    let leader = world.leader();
    let follower = world.follower();
    let learner = world.add_host(&config);
    world.run_until(|it| it.member(leader).learners().eq([node(learner)]));
    world.hosts[learner].is_cut_off = true;
    for to in [leader, learner, 9] {
        assert_eq!(world.step(leader, Input::Transfer(node(to))), Err(Refused::Meaningless));
    }
    let refusal = world.step(follower, Input::Transfer(node(follower)));
    assert!(matches!(refusal, Err(Refused::NotLeader { leader: Some(_) })));
    world.run(Span::secs(1));
    assert!(endings(&world, leader).is_empty() && endings(&world, follower).is_empty());
}

fn miss_the_successor<M: NotesMode>() {
    let mut world = World::<M>::new(&World::<M>::config());
    let leader = world.leader();
    let successor = world.follower();
    let other = (successor + 1) % world.hosts.len();
    world.hosts[successor].member = None;
    world.step(leader, Input::Transfer(node(successor))).unwrap();
    assert_eq!(world.step(leader, Input::Transfer(node(other))), Err(Refused::Transferring));
    world.propose_notes(leader, 10, 64);
    world.propose_notes(other, 10, 64);
    let time = world.run_until(|it| !endings(it, leader).is_empty());
    assert_eq!((endings(&world, leader), time), (vec![false], Span::millis(150)));
    assert!(world.conclude() < Span::millis(150));
    assert_eq!([leader, other].map(|at| world.done(at)), [10; 2]);
    assert_eq!(world.leader(), leader);
}

#[test]
fn a_transfer_to_a_dead_member_ends_after_an_election_timeout() {
    miss_the_successor::<Plain>();
    miss_the_successor::<Mixed>();
}

#[test]
fn a_successor_that_lags_catches_up_first() {
    let mut world = World::<Plain>::new(&World::<Plain>::config());
    let leader = world.leader();
    let successor = world.follower();
    world.hosts[successor].is_cut_off = true;
    world.propose_notes(leader, 500, 64);
    world.conclude();
    world.hosts[successor].is_cut_off = false;
    world.step(leader, Input::Transfer(node(successor))).unwrap();
    assert!(await_ending(&mut world, leader).0);
    world.assert_consistent();
}

#[test]
fn a_transfer_has_one_true_outcome_whenever_a_member_is_removed_or_cut_off() {
    for (moment, case) in (0..8).flat_map(|it| (0..4).map(move |case| (it, case))) {
        let mut world = World::<Plain>::new(&World::<Plain>::config());
        let leader = world.leader();
        let successor = world.follower();
        let victim = [leader, successor][case % 2];
        if case < 2 {
            world.step(leader, Input::Remove(node(victim))).unwrap();
            world.run(Span::micros(200 * moment));
        }
        if world.step(leader, Input::Transfer(node(successor))).is_err() {
            continue;
        }
        if case >= 2 {
            world.run(Span::micros(100 * moment));
            world.hosts[victim].is_cut_off = true;
        }
        let time = world.run_until(|it| !endings(it, leader).is_empty());
        let leads = world.member(leader).leader() == Some(node(successor));
        assert_eq!(await_ending(&mut world, leader).0, leads);
        assert!(time < Span::millis(600), "{time:?} in case {case} at moment {moment}");
    }
}

#[test]
fn a_transfer_in_a_hybrid_group_has_one_outcome_beside_a_critical_command() {
    let mut world = World::<Mixed>::new(&World::<Mixed>::config());
    let user = world.add_user();
    for moment in 0..12 {
        let leader = world.leader();
        let successor = world.follower();
        let command = note(world.new_id());
        world.ask(user, &Request::Critical(command)).unwrap();
        world.propose_notes(leader, 3, 64);
        world.run(Span::micros(150 * moment));
        // The member refuses the transfer if it has left its epoch, because it no longer leads then.
        if world.step(leader, Input::Transfer(node(successor))).is_ok() {
            assert!(await_ending(&mut world, leader).1 < Span::millis(5));
        }
        world.run(Span::secs(1));
    }
    world.assert_consistent();
    assert_eq!(world.member(0).state().ids.len(), 48);
}
