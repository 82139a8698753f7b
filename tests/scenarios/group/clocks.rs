//! Civil clocks that are set while a lease is held.

use super::states::{ANN, BOB, acquire, custody, is_granted, name};
use super::world::{LIAR, Packet, SMALL, World};
use quorate::group::{Decree, Input, client_of};
use quorate::hlc::Stamp;
use quorate::id::{ClientId, Members, Slot};
use quorate::lease::{self, Custody, custody::Command};
use quorate::raft::Message;
use quorate::replica::Body;
use quorate::time::Span;

pub(super) const HOUR: i64 = 3_600_000;

pub(super) fn grant_to_ann(world: &mut World<Custody>, secs: u64) {
    let anns = world.critical(ANN, acquire("door", "ann", secs));
    world.run(1_000);
    assert!(is_granted(world.response(0, ANN, anns)));
}

pub(super) fn is_bob_granted(world: &mut World<Custody>) -> bool {
    let bobs = world.critical(BOB, acquire("door", "bob", 600));
    world.run(500);
    let response = world.response(0, BOB, bobs);
    assert!(response.is_some());
    is_granted(response)
}

#[test]
fn members_that_restart_after_the_clocks_were_set_forward_end_no_lease() {
    let mut world = World::new(SMALL, custody);
    grant_to_ann(&mut world, 600);
    world.clocks_set_by = HOUR;
    for at in 0..4 {
        world.restart(at, custody());
        world.run(2_000);
        assert!(world.submit(acquire("other", "ann", 600)));
    }
    assert!(!is_bob_granted(&mut world));
}

#[test]
fn a_liar_cannot_use_clocks_that_were_set_forward() {
    for by in [9_000, HOUR] {
        let mut world = World::new(SMALL, custody);
        grant_to_ann(&mut world, 10);
        world.clocks_set_by = by;
        world.run(1_500);
        world.forge(vec![Body::Due(Command::Lease(lease::Command::Expire))], world.stamp());
        world.is_up[LIAR] = false;
        assert!(!is_bob_granted(&mut world), "{by} ms");
    }
}

/// Whether a client is granted a lease if the council hears these two members, and the liar with this time.
fn is_granted_by(
    world: &mut World<Custody>,
    heard: [usize; 2],
    time: Stamp,
    (client, command): (ClientId, Command),
) -> bool {
    world.is_heard = std::array::from_fn(|it| heard.contains(&it));
    let (epoch, sequence) = (world.charter.opening().epoch, world.critical(client, command));
    let own = u64::from(world.groups[LIAR].opening().epoch);
    let Decree::AnnotatedReport { mut report, .. } = world.groups[LIAR].decree(2 * own + 2) else {
        panic!("no report")
    };
    (report.epoch, report.time) = (epoch, time);
    world.order(client_of(Slot::new(LIAR as u8)), &Decree::Report(report));
    world.run(400);
    world.is_heard = [true; 4];
    is_granted(Some(world.response(1, client, sequence).expect("an answer")))
}

/// Bob asks while the liar and the first member report the latest times that they can.
pub(super) fn assert_first_member_holds_back(world: &mut World<Custody>) {
    let civil = world.stamp();
    assert!(!is_granted_by(world, [0, 1], civil, (BOB, acquire("door", "bob", 10))));
}

#[test]
fn a_member_that_is_cut_off_does_not_return_to_civil_time_alone() {
    let mut world = World::new(SMALL, custody);
    world.passes = Box::new(|from, to, _| from != 0 && to != 0);
    (0..4).for_each(|at| world.step(at, Input::Wish));
    world.run(1_000);
    assert!(world.submit(acquire("other", "ann", 600)));
    world.run(100);
    world.clocks_set_by = HOUR;
    world.run(600);
    world.passes = Box::new(|_, _, _| true);
    world.run(1_000);
    grant_to_ann(&mut world, 600);
    assert_first_member_holds_back(&mut world);
}

#[test]
fn false_timestamps_in_fetched_entries_do_not_make_a_restarted_member_forget_the_time() {
    let mut world = World::new(SMALL, custody);
    grant_to_ann(&mut world, 600);
    world.clocks_set_by = HOUR;
    world.run(500);
    let civil = world.stamp();
    world.passes =
        Box::new(|from, to, it| to != 0 || (from == LIAR && matches!(it, Packet::Segment(..))));
    world.rewrite = Box::new(move |from, it| {
        if let (LIAR, Packet::Segment(_, entries)) = (from, it) {
            entries.iter_mut().for_each(|it| it.stamp = civil);
        }
        true
    });
    world.run(1_000);
    assert!(world.submit(acquire("other", "ann", 600)));
    world.run(100);
    world.is_heard[0] = false;
    world.critical(ANN, acquire("third", "ann", 600));
    world.run(2_400);
    world.restart(0, custody());
    world.passes = Box::new(|_, _, _| true);
    world.rewrite = Box::new(|_, _| true);
    world.run(4_000);
    assert_first_member_holds_back(&mut world);
}

/// The liar's entry is ahead of the reports, so the member learns nothing from the timestamp of the opening.
#[test]
fn a_member_that_has_missed_the_return_to_civil_time_learns_of_it_from_any_opening() {
    let mut world = World::new(SMALL, custody);
    grant_to_ann(&mut world, 2);
    world.clocks_set_by = HOUR;
    world.run(200);
    world.is_up[0] = false;
    world.run(10_000);
    let (raft, stamp) = (world.groups[1].replica().raft(), world.stamp().after(Span::millis(200)));
    world.forge_after((raft.term(), raft.log().last()), vec![Body::Barrier], stamp);
    assert!(is_granted_by(&mut world, [1, 2], Stamp::ZERO, (ANN, acquire("other", "ann", 600))));
    world.is_up[0] = true;
    world.tell_charter();
    world.run(30_000);
    assert!(is_granted_by(&mut world, [0, 1], Stamp::ZERO, (ANN, acquire("door", "ann", 20))));
    world.is_heard[0] = false;
    assert!(!is_bob_granted(&mut world));
}

#[test]
fn members_that_restart_after_the_clocks_were_set_back_end_no_lease() {
    let mut world = World::new(SMALL, custody);
    world.run(30_000);
    world.clocks_set_by = -25_000;
    for at in [0, 1] {
        world.restart(at, custody());
        world.run(500);
    }
    world.is_heard[3] = false;
    grant_to_ann(&mut world, 10);
    world.is_heard = [false, true, true, true];
    assert!(!is_bob_granted(&mut world));
}

/// The group was idle for longer than the lease lasts, so its last timestamp is of no use.
#[test]
fn a_lease_that_is_granted_while_the_clocks_are_set_back_lasts() {
    let mut world = World::new(SMALL, custody);
    world.run(30_000);
    world.clocks_set_by = -HOUR;
    grant_to_ann(&mut world, 10);
    world.clocks_set_by = 0;
    assert!(!is_bob_granted(&mut world));
}

#[test]
fn the_group_returns_to_civil_time_when_the_last_lease_has_ended() {
    let mut world = World::new(SMALL, custody);
    grant_to_ann(&mut world, 5);
    world.clocks_set_by = HOUR;
    let held_back = |world: &World<Custody>| -> Vec<_> {
        world.groups.iter().map(|it| it.replica().held_back(world.now()) > Span::ZERO).collect()
    };
    world.run(1_000);
    assert_eq!(held_back(&world), [true; 4]);
    world.run(20_000);
    assert_eq!(held_back(&world), [false; 4]);
    assert!(is_bob_granted(&mut world));
}

pub(super) fn has_door(world: &World<Custody>) -> bool {
    world.groups[1].replica().state().table().lease(&name("door")).is_some()
}

#[test]
fn the_return_to_the_wall_clocks_ends_no_epoch() {
    let mut world = World::new(SMALL, custody);
    world.clocks_set_by = 1_000;
    for _ in 0..40 {
        world.is_ordering = false;
        world.run(700);
        world.order_what_waits();
    }
    assert_eq!(world.charter.opening().epoch, 0);
    assert_eq!(world.groups[0].replica().held_back(world.now()), Span::ZERO);
}

#[test]
fn members_that_learn_of_an_opening_at_different_times_have_the_same_time() {
    let mut world = World::new(SMALL, custody);
    (world.clocks_set_by, world.is_ordering) = (80_000, false);
    world.critical(ANN, acquire("other", "ann", 600));
    world.run(39_980);
    world.is_up = [true, true, false, false];
    world.order_what_waits();
    world.run(40);
    (world.is_up, world.is_heard) = ([true; 4], [false, true, true, true]);
    world.tell_charter();
    world.run(200);
    grant_to_ann(&mut world, 10);
    world.is_heard = [true, true, true, false];
    assert!(!is_bob_granted(&mut world));
}

#[test]
fn one_clock_that_was_set_forward_does_not_take_the_group_along_with_a_liar() {
    let mut world = World::new(SMALL, custody);
    world.first_clock_set_by = HOUR;
    let ahead = world.stamp().after(Span::secs(3_600));
    assert!(is_granted_by(&mut world, [0, 1], ahead, (ANN, acquire("door", "ann", 600))));
    assert!(world.charter.opening().stamp < world.stamp());
}

#[test]
fn clocks_that_are_set_right_between_the_reports_and_the_opening_end_no_lease() {
    let mut world = World::new(SMALL, custody);
    world.run(30_000);
    (world.clocks_set_by, world.is_ordering) = (-25_000, false);
    world.critical(ANN, acquire("door", "ann", 10));
    world.run(20);
    world.clocks_set_by = 0;
    world.order_what_waits();
    world.run(400);
    assert!(has_door(&world) && !is_bob_granted(&mut world));
}

#[test]
fn a_normal_lease_that_is_granted_while_the_clocks_are_set_back_lasts() {
    let mut world = World::new(SMALL, custody);
    world.run(10_000);
    world.clocks_set_by = -8_000;
    assert!(world.submit(acquire("door", "ann", 5)));
    world.run(100);
    world.clocks_set_by = 0;
    world.run(300);
    assert!(has_door(&world) && !is_bob_granted(&mut world));
}

/// The grant has the time of the slowest clock. Ann counts on her lease for 9,980 ms.
#[test]
fn a_step_that_members_do_not_notice_ends_no_lease_although_a_liar_adds_to_it() {
    let mut world = World::new(SMALL, custody);
    world.first_clock_set_by = -240;
    world.run(1_000);
    assert!(is_granted_by(&mut world, [0, 1], Stamp::ZERO, (ANN, acquire("door", "ann", 10))));
    world.run(9_450);
    world.clocks_set_by = 245;
    let ahead = world.stamp().after(Span::millis(245));
    world.forge(vec![Body::Due(Command::Lease(lease::Command::Expire))], ahead);
    world.is_up[LIAR] = false;
    let bobs = world.critical(BOB, acquire("door", "bob", 600));
    world.run(60);
    assert!(!is_granted(Some(world.response(1, BOB, bobs).expect("an answer"))));
}

#[test]
fn clocks_that_are_set_back_end_no_epoch() {
    let mut world = World::new(SMALL, custody);
    grant_to_ann(&mut world, 10);
    world.clocks_set_by = -HOUR;
    assert!(!is_bob_granted(&mut world));
    let epoch = world.charter.opening().epoch;
    world.run(20_000);
    assert!(world.charter.opening().epoch <= epoch + 1, "{}", world.charter.opening().epoch);
    world.clocks_set_by = 0;
    world.run(5_000);
    assert!(world.submit(acquire("other", "ann", 600)));
}

/// Ends the epoch, while all other members are unfit to lead.
fn appoint(world: &mut World<Custody>, leader: u8) {
    let others = Members::first(4).without(Slot::new(leader));
    for input in [Input::Accused(others), Input::Wish] {
        (0..4).for_each(|at| world.step(at, input.clone()));
    }
    world.run(300);
    (0..4).for_each(|at| world.step(at, Input::Accused(Members::NONE)));
}

/// The first member has led while its clock was ahead.
fn with_a_corrected_clock() -> World<Custody> {
    let mut world = World::with_first_clock(SMALL, custody, HOUR);
    appoint(&mut world, 0);
    world.run(1_000);
    assert!(world.groups[0].replica().clock().last() < world.stamp());
    world.first_clock_set_by = 0;
    world.run(5_000);
    world
}

#[test]
fn a_member_whose_clock_was_ahead_reports_the_right_time_once_it_is_corrected() {
    let mut world = with_a_corrected_clock();
    assert!(world.submit(acquire("door", "ann", 600)));
    world.run(100);
    let ahead = world.stamp().after(Span::secs(3_600));
    assert!(!is_granted_by(&mut world, [0, 1], ahead, (BOB, acquire("door", "bob", 10))));
    assert!(world.charter.opening().stamp < world.stamp());
}

#[test]
fn a_member_whose_clock_was_ahead_can_lead_once_it_is_corrected() {
    let mut world = with_a_corrected_clock();
    for (leader, scope) in [(1, "a"), (0, "b"), (2, "c"), (0, "d")] {
        appoint(&mut world, leader);
        assert_eq!(world.leader(), Some(leader.into()));
        assert!(world.submit(acquire(scope, "ann", 600)));
        world.run(100);
        assert!(world.groups[1].replica().state().table().lease(&name(scope)).is_some());
    }
}

#[test]
fn a_leader_that_freezes_its_timestamps_is_replaced() {
    let mut world = World::new(SMALL, custody);
    grant_to_ann(&mut world, 60);
    appoint(&mut world, LIAR as u8);
    let frozen = world.groups[0].replica().clock().last();
    let epoch = world.charter.opening().epoch;
    world.rewrite = Box::new(move |from, it| {
        if let (LIAR, Packet::Raft(header, entries)) = (from, it)
            && let Message::Append { prev, .. } = header.message
        {
            for (entry, nth) in entries.iter_mut().zip(prev.index.number()..) {
                entry.stamp = frozen.plus(nth);
            }
        }
        true
    });
    for _ in 0..30 {
        world.submit(acquire("door", "bob", 1));
        world.run(100);
    }
    assert_eq!(world.charter.opening().epoch, epoch + 1);
    assert_ne!(world.leader(), Some(LIAR));
    world.run(56_000);
    assert!(has_door(&world));
    world.run(3_500);
    assert!(!has_door(&world));
}

/// The seconds until the lease is free, if they are at most 200. The liar acts once in each period.
fn seconds_until_free(
    world: &mut World<Custody>,
    period: u64,
    lie: fn(&mut World<Custody>),
) -> Option<u64> {
    (1..=200).find(|second| {
        world.run(1_000);
        if second % period == 0 && has_door(world) {
            lie(world);
        }
        !has_door(world)
    })
}

/// The liar sends an entry of the next term, whose timestamp is just above the last one.
fn backdate(world: &mut World<Custody>) {
    let last = world.groups[0].replica().clock().last();
    world.forge(vec![Body::Barrier], last.plus(1));
}

#[test]
fn a_liar_that_dates_an_entry_back_again_and_again_keeps_no_lease_alive() {
    let seconds = [50, 20, 5].map(|period| {
        let mut world = World::new(SMALL, custody);
        grant_to_ann(&mut world, 60);
        seconds_until_free(&mut world, period, backdate)
    });
    assert!(seconds.iter().all(|it| it.is_some_and(|it| (59..130).contains(&it))), "{seconds:?}");
}

#[test]
fn a_lease_is_free_within_130_s_beside_a_leader_that_freezes_timestamps_and_lies_in_words() {
    for (is_busy, lie) in [(false, 0), (false, u64::MAX), (true, 0), (true, u64::MAX)] {
        let mut world = World::new(SMALL, custody);
        grant_to_ann(&mut world, 60);
        appoint(&mut world, LIAR as u8);
        let frozen = world.groups[0].replica().clock().last();
        world.rewrite = Box::new(move |from, it| {
            let (LIAR, Packet::Raft(header, entries)) = (from, it) else { return true };
            match &mut header.message {
                Message::Append { prev, .. } => {
                    for (entry, nth) in entries.iter_mut().zip(prev.index.number()..) {
                        entry.stamp = frozen.plus(nth);
                    }
                }
                Message::Conflict { term: quorate::id::Term::ZERO, round, .. } => *round = lie,
                _ => {}
            }
            true
        });
        let seconds = seconds_until_free(&mut world, if is_busy { 1 } else { 58 }, |world| {
            world.submit(acquire("door", "bob", 1));
        });
        assert!(seconds.is_some_and(|it| (58..129).contains(&it)), "{seconds:?}");
    }
}

#[test]
fn a_liar_cannot_use_the_wall_clock_of_a_member_that_has_just_started() {
    for pause in [0, 1, 20, 200] {
        let mut world = World::new(SMALL, custody);
        for _ in 0..40 {
            world.submit(acquire("other", "nobody", 0));
            world.run(5);
        }
        grant_to_ann(&mut world, 600);
        world.clocks_set_by = HOUR;
        (0..3).for_each(|at| world.reboot(at, custody()));
        world.run(pause);
        world.forge(vec![Body::Due(Command::Lease(lease::Command::Expire))], world.stamp());
        world.is_up[LIAR] = false;
        world.run(2_000);
        assert!(!is_bob_granted(&mut world), "after {pause} ms");
    }
}

#[test]
fn a_quiesced_group_sends_nothing_whatever_the_wall_clocks_show() {
    use quorate::{
        group::Group,
        replica::{self, Replica},
    };
    for (all, first) in [(0, 0), (0, HOUR), (0, -HOUR), (HOUR, 0), (-HOUR, 0)] {
        let mut world = World::founded(SMALL, custody, 0, Span::millis(150));
        for group in &mut world.groups {
            let mut raft = group.replica().raft().config().clone();
            raft.rests = true;
            let (clock, roster) = Default::default();
            let replica = Replica::new(replica::Config { raft, clock, roster }, custody());
            *group = Group::quiescing(replica.unwrap()).unwrap();
        }
        world.tell_charter();
        world.run(1_000);
        (world.clocks_set_by, world.first_clock_set_by) = (all, first);
        grant_to_ann(&mut world, 600);
        world.run(5_000);
        assert!(world.groups.iter().all(|it| it.replica().raft().is_quiesced()));
        world.passes = Box::new(move |from, _, _| panic!("{from} sends, with {all} and {first}"));
        let position = world.position;
        for _ in 0..60 {
            (0..4).for_each(|at| world.step(at, Input::Tick));
            world.run(1_000);
        }
        assert_eq!(world.position, position);
    }
}

/// The liar names the next term, so that the others know no leader.
fn raise_term(world: &mut World<Custody>) {
    let term = world.groups[0].replica().raft().term().next().unwrap();
    let message = Message::VoteReply { term, granted: false };
    let header = quorate::replica::Header { message, early: false, bare: false };
    (0..LIAR).for_each(|to| world.deliver(LIAR, to, Packet::Raft(header, vec![])));
}

#[test]
fn a_liar_that_dates_back_and_hides_behind_the_next_term_keeps_no_lease_alive() {
    let mut world = World::new(SMALL, custody);
    grant_to_ann(&mut world, 60);
    let seconds = seconds_until_free(&mut world, 50, |world| {
        backdate(world);
        raise_term(world);
    });
    assert!(seconds.is_some_and(|it| it < 130), "{seconds:?}");
}

#[test]
fn a_liar_that_has_dated_back_is_not_appointed_while_the_lease_lasts() {
    let mut world = World::new(SMALL, custody);
    grant_to_ann(&mut world, 60);
    let seconds = seconds_until_free(&mut world, 50, |world| {
        backdate(world);
        world.run(1_000);
        // The liar unseats each correct leader, and reports before this member.
        world.is_heard[2] = false;
        for _ in 0..8 {
            raise_term(world);
            world.critical(BOB, acquire("door", "bob", 1));
            world.run(400);
            assert_ne!(world.charter.leader().map(|it| it.position()), Some(LIAR));
        }
        world.is_heard[2] = true;
    });
    assert!(seconds.is_some_and(|it| it < 130), "{seconds:?}");
}

/// The followers start from the last timestamp, which is 100 s before the one of the entry.
#[test]
fn a_leader_whose_entry_all_restarted_followers_refuse_stops_no_group() {
    let mut world = World::new(SMALL, custody);
    world.delay = 1;
    grant_to_ann(&mut world, 600);
    world.run(100_000);
    let leader = world.leader().unwrap();
    let others = Vec::from_iter((0..4).filter(|it| *it != leader));
    others.iter().for_each(|at| world.is_up[*at] = false);
    assert!(world.submit(acquire("first", "ann", 600)));
    world.run(50);
    for at in &others {
        world.is_up[*at] = true;
        world.reboot(*at, custody());
    }
    assert!((0..10).any(|_| {
        world.submit(acquire("second", "ann", 600));
        world.run(1_000);
        world.groups[others[0]].replica().state().table().lease(&name("second")).is_some()
    }));
}
