//! The commands of a member's own host.

use super::world::{Command, Filler, Mixed, NotesMode, Plain, World, long_note, node, note};
use quorate::limits::{Limits, PROPOSALS, SERVER};
use quorate::member::client::{Outcome, Refusal, Request};
use quorate::member::{Config, Input, Merging, Output, Status};
use quorate::rules::Policy;
use quorate::time::Span;

const SMALL: Limits = Limits { entries: 256, runs: 32, batch: 8, ..SERVER };

fn all_members_propose<M: NotesMode>() {
    let mut world = World::<M>::new(&World::<M>::config().with_applied_commands());
    (0..3).for_each(|at| world.propose_notes(at, 500, 64));
    let time = world.conclude();
    assert!(time < Span::millis(30), "{time:?}");
    assert_eq!([0, 1, 2].map(|at| world.done(at)), [500; 3]);
    world.assert_consistent();
}

#[test]
fn all_members_propose_at_once_in_each_mode() {
    all_members_propose::<Plain>();
    all_members_propose::<Mixed>();
    all_members_propose::<Merging<Plain>>();
    all_members_propose::<Merging<Mixed>>();
}

fn outlive_the_leader<M: NotesMode>() {
    for moment in 0..12 {
        let mut world = World::<M>::new(&World::<M>::config());
        let leader = world.leader();
        (0..3).for_each(|at| world.propose_notes(at, 100, 64));
        world.run(Span::micros(100 * moment));
        world.hosts[leader].is_cut_off = true;
        world.run(Span::secs(2));
        world.hosts[leader].is_cut_off = false;
        world.assert_consistent();
        assert_eq!([0, 1, 2].map(|at| world.done(at)), [100; 3], "at moment {moment}");
    }
}

#[test]
fn proposals_outlive_a_change_of_the_leader_at_each_moment() {
    outlive_the_leader::<Plain>();
    outlive_the_leader::<Mixed>();
}

#[test]
fn a_member_that_is_cut_off_ends_its_proposals_after_ten_seconds() {
    let mut world = World::<Plain>::new(&World::<Plain>::config());
    let follower = world.follower();
    world.propose_notes(follower, 1, 64);
    world.conclude();
    world.hosts[follower].is_cut_off = true;
    world.propose_notes(follower, 1, 64);
    world.run(Span::secs(1));
    world.propose_notes(follower, 1, 64);
    assert_eq!(world.conclude(), Span::secs(10));
    world.hosts[follower].is_cut_off = false;
    world.propose_notes(follower, 1, 64);
    world.assert_consistent();
    let expected = [Outcome::Unknown, Outcome::Refused(Refusal::Unavailable)];
    assert_eq!(world.hosts[follower].outcomes[1..3], expected);
    assert_eq!(world.done(follower), 2);
}

#[test]
fn a_member_that_leaves_ends_its_proposals_and_takes_no_more() {
    for leads in [false, true] {
        let mut world = World::<Plain>::new(&World::<Plain>::config());
        let at = if leads { world.leader() } else { world.follower() };
        world.step(at, Input::Remove(node(at))).unwrap();
        while world.member(at).status() == Status::Running {
            world.propose_notes(at, 1, 64);
            world.run(Span::millis(1));
        }
        assert_eq!(world.conclude(), Span::ZERO);
        assert_eq!(world.propose(at, &note(0)), Err(Refusal::Unavailable));
        world.run(Span::secs(1));
        world.assert_consistent();
    }
}

#[test]
fn a_member_whose_state_fails_reports_each_outcome_once() {
    let mut world = World::<Plain>::new(&World::<Plain>::config());
    let at = world.leader();
    world.propose(at, &Command::Fail).unwrap();
    world.run_until(|it| matches!(it.member(at).status(), Status::Stopped(_)));
    assert_eq!(world.hosts[at].outcomes, [Outcome::Unknown]);
}

#[test]
fn a_node_proposes_as_soon_as_it_runs() {
    let config = World::<Plain>::config().with_limits(SMALL);
    let mut world = World::<Plain>::new(&config);
    world.propose_notes(0, 300, 64);
    world.conclude();
    let new = world.add_host(&config);
    for _ in 0..2 {
        assert_eq!(world.propose(new, &note(0)), Err(Refusal::Unavailable));
        world.run_until(|it| it.member(new).status() == Status::Running);
        world.propose_notes(new, 10, 64);
        world.assert_consistent();
        assert_eq!(world.done(new), 10, "{:?}", world.hosts[new].outcomes);
        world.restart(new);
    }
}

fn fill_the_log<M: NotesMode>() {
    for leads in [true, false] {
        let mut world = World::<M>::new(&World::<M>::config().with_limits(SMALL));
        let at = if leads { world.leader() } else { world.follower() };
        world.propose_notes(at, 3_001, 64);
        world.assert_consistent();
        assert_eq!(world.done(at), 3_001);
    }
}

#[test]
fn proposals_wait_for_room_in_a_full_log() {
    fill_the_log::<Plain>();
    fill_the_log::<Mixed>();
}

#[test]
fn a_batch_that_the_rest_of_a_short_log_cannot_take_enters_it_in_parts() {
    let limits = Limits { entries: 1_100, runs: 8, ..SERVER };
    let mut world = World::<Plain>::new(&World::<Plain>::config().with_limits(limits));
    let at = world.leader();
    world.propose_notes(at, 6_000, 17);
    world.assert_consistent();
    assert_eq!(world.done(at), 6_000);
}

#[test]
fn proposals_wait_while_too_many_bytes_are_uncommitted() {
    let limits = Limits { uncommitted_bytes: 4 << 10, batch: 8, ..SERVER };
    for leads in [true, false] {
        let mut world = World::<Plain>::new(&World::<Plain>::config().with_limits(limits));
        let at = if leads { world.leader() } else { world.follower() };
        (0..500).for_each(|nth| world.propose_notes(at, 1, if nth % 20 < 10 { 800 } else { 20 }));
        world.conclude();
        assert_eq!(world.done(at), 500);
    }
}

#[test]
fn a_proposal_past_a_limit_is_refused_and_takes_no_number() {
    let config = World::<Plain>::config();
    let mut world = World::<Plain>::new(&config);
    let at = world.follower();
    let longest = config.longest_command();
    assert_eq!(world.propose(at, &long_note(0, longest + 1)), Err(Refusal::TooLong));
    world.propose_notes(at, 1, longest);
    world.propose_notes(at, PROPOSALS - 1, 17);
    assert_eq!(world.propose(at, &note(0)), Err(Refusal::Unavailable));
    world.conclude();
    world.propose(at, &Command::Note { id: 0, reply: 5_000, filler: Filler(0) }).unwrap();
    world.assert_consistent();
    assert_eq!(world.done(at), PROPOSALS + 1);
    assert_eq!(world.hosts[at].outcomes.last(), Some(&Outcome::Done((0, Filler(5_000)))));
}

#[test]
fn a_state_above_its_limit_takes_only_proposals_that_shrink_it() {
    let limits = Limits { snapshot: 8 << 10, sessions: 8, ..SMALL };
    let mut world = World::<Plain>::new(&World::<Plain>::config().with_limits(limits));
    let at = world.follower();
    world.propose_notes(at, 2_000, 17);
    world.assert_consistent();
    let last = world.hosts[at].outcomes.last();
    assert_eq!(last, Some(&Outcome::Refused(Refusal::StateTooLarge)));
    assert_eq!(world.propose(at, &note(0)), Err(Refusal::StateTooLarge));
    world.propose(at, &Command::Clear).unwrap();
    world.run(Span::secs(1));
    world.propose_notes(at, 1, 17);
    world.conclude();
    assert_eq!(world.member(at).state().ids.len(), 1);
}

#[test]
fn proposals_take_effect_once_although_clients_evict_their_sessions() {
    let limits = Limits { sessions: 3, ..SERVER };
    let mut world = World::<Plain>::new(&World::<Plain>::config().with_limits(limits));
    world.loss = 30;
    for round in 0..60 {
        (0..3).for_each(|at| world.propose_notes(at, 5, 64));
        let user = world.add_user();
        let command = note(world.new_id());
        world.ask(user, &Request::Normal(command)).unwrap();
        world.run(Span::micros(300 * round));
    }
    world.assert_consistent();
    assert_eq!([0, 1, 2].map(|at| world.done(at)), [300; 3]);
}

#[test]
fn late_copies_do_not_open_an_evicted_session_again() {
    let limits = Limits { sessions: 3, ..SERVER };
    let mut world = World::<Plain>::new(&World::<Plain>::config().with_limits(limits));
    let at = world.follower();
    world.copies = Some(Vec::new());
    world.propose_notes(at, 3, 64);
    world.conclude();
    let copies = world.copies.take().unwrap();
    for id in 0..3 {
        let user = world.add_user();
        world.ask(user, &Request::Normal(note(id))).unwrap();
    }
    world.run(Span::millis(20));
    for it in copies {
        world.step(it.to, Input::Frame { from: node(it.from), bytes: &it.bytes }).unwrap();
    }
    world.assert_consistent();
    assert_eq!(world.member(at).state().ids.len(), 6);
}

#[test]
fn a_follower_proposes_also_while_its_group_has_rules_7() {
    let mut world = World::<Plain>::new(&World::<Plain>::config().with_upgrades(Policy::Keep));
    let leader = world.leader();
    let follower = world.follower();
    world.propose_notes(leader, 1, 64);
    world.propose_notes(follower, 1, 64);
    world.assert_consistent();
    assert_eq!(world.done(leader), 1);
    assert_eq!(world.done(follower), 1);
}

#[test]
fn a_snapshot_makes_the_proposals_under_way_unknown() {
    let config = World::<Plain>::config().with_limits(SMALL).with_applied_commands();
    let mut world = World::<Plain>::new(&config);
    let at = world.follower();
    world.propose_notes(at, 1, 64);
    world.conclude();
    world.propose_notes(at, 3, 64);
    world.run(Span::micros(150));
    world.hosts[at].is_cut_off = true;
    world.propose_notes(world.leader(), 600, 64);
    world.run(Span::secs(3));
    world.hosts[at].is_cut_off = false;
    world.conclude();
    world.propose_notes(at, 2, 64);
    world.assert_consistent();
    assert_eq!(world.hosts[at].outcomes[1..4], [Outcome::Unknown; 3]);
    assert_eq!(world.done(at), 3);
    assert_eq!(world.hosts[at].told.iter().filter(|it| **it == Output::Restored).count(), 2);
}

/// Keeps so many proposals of each host under way, and one request of each client.
fn load<M: NotesMode>(world: &mut World<M>, under_way: &[usize], span: Span) {
    let end = world.now.after(span);
    while world.now < end {
        for (at, most) in under_way.iter().enumerate() {
            let host = &world.hosts[at];
            world.propose_notes(at, most + host.outcomes.len() - host.proposed.len(), 64);
        }
        for user in 0..world.users.len() {
            let command = note(world.new_id());
            let _ = world.ask(user, &Request::Normal(command));
        }
        world.run(world.delay);
    }
}

fn share_the_leader<M: NotesMode>(config: &Config) {
    for leads in [true, false] {
        let mut world = World::<M>::new(config);
        world.delay = Span::millis(1);
        world.sync = Span::millis(1);
        (0..3).for_each(|_| _ = world.add_user());
        let busy = if leads { world.leader() } else { world.follower() };
        let mut under_way = vec![1; world.hosts.len()];
        under_way[busy] = 4_000;
        load(&mut world, &under_way, Span::millis(60));
        let hosts = Vec::from_iter((0..under_way.len()).map(|at| world.done(at)));
        let users = Vec::from_iter(world.users.iter().map(|it| it.outcomes.len()));
        let is_fair = hosts.iter().chain(&users).all(|it| *it >= 3);
        assert!(hosts[busy] > 5_000 && is_fair, "{hosts:?} {users:?}");
    }
}

#[test]
fn a_busy_host_leaves_room_for_clients_and_for_other_hosts() {
    share_the_leader::<Mixed>(&World::<Mixed>::config());
    share_the_leader::<Plain>(&World::<Plain>::config().for_streams());
}

/// The log always has an uncommitted command of a client, so it never takes a batch above its limit of bytes.
#[test]
fn clients_do_not_overtake_a_long_batch_for_ever() {
    let limits = Limits { uncommitted_bytes: 64 << 10, ..SERVER };
    let mut world = World::<Plain>::new(&World::<Plain>::config().with_limits(limits));
    world.delay = Span::millis(1);
    world.sync = Span::millis(1);
    (0..3).for_each(|_| _ = world.add_user());
    let at = world.leader();
    world.propose_notes(at, 3_000, 800);
    load(&mut world, &[], Span::millis(500));
    assert_eq!(world.done(at), 3_000);
}

#[test]
fn followers_that_evict_each_others_sessions_go_on() {
    let limits = Limits { sessions: 2, ..SERVER };
    let mut world = World::<Plain>::new(&World::<Plain>::config().with_limits(limits));
    world.delay = Span::millis(1);
    world.sync = Span::millis(1);
    world.add_user();
    (0..3).for_each(|at| world.propose_notes(at, 1_000, 64));
    load(&mut world, &[], Span::millis(500));
    assert_eq!([0, 1, 2].map(|at| world.done(at)), [1_000; 3]);
    world.assert_consistent();
}

/// The leader assumes that each command under way may grow the state by 1 MiB.
#[test]
fn a_busy_host_with_some_long_commands_leaves_room_too() {
    let mut world = World::<Plain>::new(&World::<Plain>::config().for_streams());
    let leader = world.leader();
    let follower = world.follower();
    world.delay = Span::millis(1);
    let user = world.add_user();
    (0..15_000)
        .for_each(|nth| world.propose_notes(leader, 1, if nth % 300 == 0 { 70_000 } else { 64 }));
    world.run(Span::millis(10));
    world.propose_notes(follower, 1, 64);
    world.ask(user, &Request::Normal(note(0))).unwrap();
    world.run_until(|it| it.done(follower) == 1 && !it.users[user].outcomes.is_empty());
    assert!(world.done(leader) < 10_000, "{}", world.done(leader));
}

#[test]
fn a_follower_repeats_lost_proposals_without_waiting_for_a_timer() {
    let mut world = World::<Plain>::new(&World::<Plain>::config());
    let at = world.follower();
    world.delay = Span::millis(1);
    world.loss = 10;
    world.propose_notes(at, 4_000, 64);
    let time = world.conclude();
    assert!(time < Span::millis(150), "{time:?}");
    world.assert_consistent();
    assert_eq!(world.done(at), 4_000);
}

#[test]
fn a_follower_with_slow_syncs_keeps_up_with_the_leader() {
    for (sync, count, bytes) in [(10, 3_000, 64), (60, 3_000, 800), (60, PROPOSALS, 64)] {
        let [at_leader, at_follower] = [World::leader, World::follower].map(|place| {
            let mut world = World::<Plain>::new(&World::<Plain>::config());
            let at = place(&world);
            world.sync = Span::millis(sync);
            world.propose_notes(at, count, bytes);
            let time = world.conclude();
            assert_eq!(world.done(at), count);
            time.as_millis() / sync
        });
        // A follower's first rounds take twice as long.
        assert!(at_leader <= 30 && at_follower <= 30, "{at_leader} and {at_follower} syncs");
    }
}

#[test]
fn slow_syncs_let_no_follower_fill_a_narrow_link() {
    let mut world = World::<Plain>::new(&World::<Plain>::config());
    let leader = world.leader();
    let at = world.follower();
    world.sync = Span::millis(60);
    world.bytes_per_second = 125_000;
    world.propose_notes(at, 500, 500);
    world.run_until(|it| {
        assert!(it.queue(at, leader) < Span::millis(100));
        it.done(at) == 500
    });
}

fn time_proposals<M: NotesMode>() {
    let mut world = World::<M>::new(&World::<M>::config());
    // A round trip to the followers with their sync, and one more to the leader.
    for (at, micros) in [(world.leader(), 300), (world.follower(), 500)] {
        for nth in 0..6 {
            world.run(Span::millis(nth / 3 * 3));
            world.propose_notes(at, 1, 64);
            let time = world.conclude();
            assert!(nth == 0 || time == Span::micros(micros), "{time:?}");
        }
    }
}

#[test]
fn no_proposal_waits_for_a_deferred_commit() {
    time_proposals::<Plain>();
    time_proposals::<Mixed>();
}

#[test]
fn proposals_and_critical_commands_go_on_beside_each_other() {
    let mut world = World::<Mixed>::new(&World::<Mixed>::config().with_applied_commands());
    let user = world.add_user();
    for round in 1..=8 {
        let command = note(world.new_id());
        world.ask(user, &Request::Critical(command)).unwrap();
        while world.users[user].outcomes.len() < round {
            (0..4).for_each(|at| world.propose_notes(at, 100, 64));
            world.run(Span::micros(500));
        }
    }
    world.assert_consistent();
    assert!(world.users[user].outcomes.iter().all(|it| matches!(it, Outcome::Done(_))));
    assert_eq!([0, 1, 2, 3].map(|at| world.done(at)), [world.hosts[0].proposed.len(); 4]);
}
