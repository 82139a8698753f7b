//! The leader that an opening appoints (C25), and how normal and critical commands share the time.

use super::states::{ANN, BOB, Size};
use super::world::World;
use quorate::group::{Group, Input, Mode};
use quorate::id::{Members, Slot};
use quorate::limits::SERVER;

fn wan() -> World<Size> {
    World::with_timeouts(SERVER, Size::default, 0, 7)
}

/// Ends the epoch. The council needs 10 ms once the members have left. Returns how long they have stayed.
fn end_epoch(world: &mut World<Size>) -> u64 {
    let start = world.millis;
    world.critical(ANN, 1);
    world.is_ordering = false;
    while world.waiting.len() < 3 {
        assert!(world.millis < start + 1_005);
        world.run(1);
    }
    let stayed = world.millis - start;
    world.run(10);
    world.order_what_waits();
    stayed
}

fn appointed(world: &World<Size>) -> usize {
    world.charter.leader().unwrap().position()
}

#[test]
fn a_working_leader_stays_without_an_election() {
    let mut world = wan();
    let leader = world.leader();
    for epoch in 1..30 {
        end_epoch(&mut world);
        assert_eq!((world.charter.opening().epoch, world.leader()), (epoch, leader));
    }
}

/// The report of the last member always comes too late here.
#[test]
fn the_members_that_report_lead_for_a_minute_in_turn() {
    let mut world = wan();
    for _ in 0..4 {
        let before = world.leader().unwrap();
        world.run(50_000);
        end_epoch(&mut world);
        assert_eq!(world.leader(), Some(before));
        world.run(10_100);
        end_epoch(&mut world);
        assert_eq!(world.leader(), Some(if before < 2 { before + 1 } else { 0 }));
    }
}

/// Each opening restarts the election timers, so none of them fires.
#[test]
fn a_dead_leader_is_replaced_under_a_stream_of_critical_commands() {
    let mut world = wan();
    let (dead, start) = (world.leader().unwrap(), world.millis);
    world.is_up[dead] = false;
    while world.leader().is_none() {
        end_epoch(&mut world);
        assert!(world.millis < start + 2_200);
    }
}

#[test]
fn a_leader_that_is_proved_to_lie_is_replaced_and_not_appointed_again() {
    let mut world = wan();
    let liar = world.leader().unwrap();
    let accused = Members::only(Slot::new(liar as u8));
    (0..4).filter(|it| *it != liar).for_each(|at| world.step(at, Input::Accused(accused)));
    for _ in 0..5 {
        world.run(60_100);
        assert_ne!(appointed(&world), liar);
        end_epoch(&mut world);
    }
}

#[test]
fn one_member_cannot_depose_the_leader() {
    let mut world = wan();
    let leader = world.leader().unwrap();
    world.step(usize::from(leader == 0), Input::Accused(Members::first(4)));
    world.critical(ANN, 1);
    world.run(100);
    assert_eq!(appointed(&world), leader);
}

#[test]
fn a_leader_that_restarts_does_not_resume_its_term() {
    let mut world = wan();
    end_epoch(&mut world);
    world.restart(appointed(&world), Size::default());
    world.run(500);
    assert_eq!(world.leader(), None);
    world.run(3_000);
    let term = world.groups[world.leader().unwrap()].replica().raft().term();
    assert!(Some(term) > world.charter.opening().term().next());
}

#[test]
fn followers_that_miss_the_first_entry_wait_for_no_heartbeat() {
    let mut world = wan();
    let leader = world.leader().unwrap();
    world.passes = Box::new(move |from, _, _| from != leader);
    end_epoch(&mut world);
    world.passes = Box::new(|_, _, _| true);
    world.run(5);
    assert!(
        world.groups[leader].replica().raft().commit() > world.charter.opening().end.entry.index
    );
}

#[test]
fn only_an_epoch_with_normal_commands_lasts_three_times_as_long_as_the_last_one_took_to_end() {
    let mut world = wan();
    end_epoch(&mut world);
    assert!((10..=11).contains(&end_epoch(&mut world)));
    assert!(world.submit(1));
    assert!((30..=33).contains(&end_epoch(&mut world)));
}

#[test]
fn commands_that_are_accepted_while_the_members_stay_share_the_next_opening() {
    let mut world = wan();
    end_epoch(&mut world);
    assert!(world.submit(1));
    world.critical(ANN, 1);
    world.run(10);
    world.critical(BOB, 1);
    let sent = world.stamp();
    world.run(100);
    let opening = world.charter.opening();
    assert_eq!((opening.epoch, opening.commands.len()), (2, 2));
    assert!(opening.stamp >= sent);
}

#[test]
fn requests_wait_until_the_next_leader_is_heard_or_for_750_ms() {
    let waiting =
        |it: &World<Size>| it.groups.iter().map(Group::is_between_epochs).filter(|it| *it).count();
    let mut world = wan();
    assert_eq!(waiting(&world), 0);
    end_epoch(&mut world);
    assert_eq!(waiting(&world), 3);
    world.run(100);
    assert_eq!(waiting(&world), 0);
    world.is_ordering = false;
    world.critical(ANN, 1);
    world.run(749);
    assert_eq!(waiting(&world), 4);
    world.run(1);
    assert_eq!(waiting(&world), 0);
}

#[test]
fn a_member_that_lacks_the_base_and_learns_of_the_opening_first_waits_for_no_timeout() {
    let mut world = wan();
    let lacking = usize::from(world.leader() == Some(0));
    world.passes = Box::new(move |_, to, _| to != lacking);
    assert!(world.submit(1));
    world.run(5);
    world.is_ordering = false;
    world.passes = Box::new(|_, _, _| true);
    world.critical(ANN, 1);
    world.is_up = std::array::from_fn(|it| it == lacking);
    world.order_what_waits();
    world.is_up = [true; 4];
    world.run(5);
    assert_eq!(world.groups[lacking].mode(), Mode::Behind);
    world.tell_charter();
    world.run(1);
    assert_eq!(world.groups[lacking].mode(), Mode::Open);
}

#[test]
fn requests_do_not_wait_at_a_member_that_the_others_have_left_behind() {
    use quorate::{id::Term, raft::Message, replica};
    let mut world = wan();
    world.is_ordering = false;
    world.critical(ANN, 1);
    world.run(100);
    let waits = [1, 2].map(|epoch: u64| {
        let message = Message::Stale { term: Term::new(epoch << 32 | 1) };
        let header = replica::Header { message, early: false, bare: false };
        let input =
            replica::Input::Message { from: Slot::new(1), header, entries: &[], chunk: &[] };
        world.step(0, Input::Replica(input));
        world.groups[0].is_between_epochs()
    });
    assert_eq!(waits, [true, false]);
}
