//! Appointed leaders meet late accusations, members in doubt, and a liar's notes.

use super::clocks::{HOUR, grant_to_ann};
use super::states::{ANN, BOB, Size, acquire, custody, is_granted};
use super::world::{LIAR, Packet, SMALL, World};
use quorate::group::{Command, Decree, Input, Mode, Notes, Report, client_of};
use quorate::hlc::Stamp;
use quorate::id::{ClientId, Members, Slot};
use quorate::limits::SERVER;
use quorate::time::Span;
use quorate::{StateMachine, replica};
use std::collections::VecDeque;

fn slot(at: usize) -> Slot {
    Slot::new(at as u8)
}

/// The council orders a report of the liar for the present epoch.
fn report_falsely<S: StateMachine<Command: Command>>(
    world: &mut World<S>,
    liar: usize,
    change: impl FnOnce(&mut Report, &mut Notes),
) {
    let own = u64::from(world.groups[liar].opening().epoch);
    let Decree::AnnotatedReport { mut report, .. } = world.groups[liar].decree(2 * own + 2) else {
        panic!("no report")
    };
    let mut notes = Notes::default();
    (report.epoch, report.time) = (world.charter.opening().epoch, world.stamp());
    change(&mut report, &mut notes);
    world.order(client_of(slot(liar)), &Decree::AnnotatedReport { report, notes });
}

/// The council needs so long once three members have left. Returns how long they have stayed.
fn await_opening(world: &mut World<Size>, council: u64) -> u64 {
    let (start, epoch) = (world.millis, world.charter.opening().epoch);
    world.is_ordering = false;
    while world.groups.iter().filter(|it| it.mode() == Mode::Closed).count() < 3 {
        assert!(world.millis < start + 5_000);
        world.run(1);
    }
    let stayed = world.millis - start;
    world.run(council);
    (0..2).for_each(|_| world.order_what_waits());
    assert_eq!(world.charter.opening().epoch, epoch + 1);
    stayed
}

#[test]
fn a_liar_and_a_member_in_doubt_do_not_move_the_time_a_little_with_each_opening() {
    [0, 240].into_iter().for_each(assert_lease_lasts_if_liar_is_ahead);
}

fn assert_lease_lasts_if_liar_is_ahead(millis: u64) {
    let mut world = World { has_notices: true, ..World::new(SMALL, custody) };
    let sent_at = world.millis;
    grant_to_ann(&mut world, 60);
    world.clocks_set_by = HOUR;
    world.run(500);
    world.passes = Box::new(|from, _, it| from != LIAR || !matches!(it, Packet::Word(_)));
    world.flights.clear();
    [0, 1].into_iter().for_each(|at| world.reboot(at, custody()));
    world.is_heard[LIAR] = false;
    while world.charter.opening().epoch < 270 && world.millis < sent_at + 50_000 {
        world.is_ordering = false;
        world.run(5);
        // The liar is the council's primary. It drops nothing, but orders the second member's report last.
        let time_of = |at| {
            world.waiting.iter().find_map(|it| match &it.2 {
                Decree::AnnotatedReport { report, .. } if it.0 == client_of(slot(at)) => {
                    Some(report.time)
                }
                _ => None,
            })
        };
        match [0, 1, 2].map(time_of) {
            [Some(_), _, Some(time)] => {
                report_falsely(&mut world, LIAR, |it, _| {
                    it.time = time.after(Span::millis(millis))
                });
            }
            [None, _, None] => {}
            _ => continue,
        }
        world.waiting.sort_by_key(|it| it.0 == client_of(slot(1)));
        world.order_what_waits();
    }
    (world.is_heard, world.is_ordering) = ([true; 4], true);
    let bobs = world.critical(BOB, acquire("door", "bob", 60));
    world.run(2_000);
    let (response, passed) = (world.response(2, BOB, bobs), world.millis - sent_at);
    assert!(response.is_some());
    assert!(
        !is_granted(response),
        "{millis} ms ahead: Bob has Ann's lease of 60 s after {passed} ms"
    );
}

/// No member reboots, and no clock is set. Two members learn each decision 300 ms late. Leases then last longer, as the manual says.
#[test]
fn a_liar_that_alone_claims_doubt_slows_the_time_and_does_not_stop_it() {
    for (claims_doubt, least) in [(false, 25_000), (true, 10_000)] {
        let (mut world, mut late) = (World::new(SMALL, custody), VecDeque::new());
        grant_to_ann(&mut world, 5);
        let start = world.stamp();
        for _ in 0..30_000 {
            let before = world.position;
            world.is_up = [true, false, false, false];
            world.order_what_waits();
            if world.charter.queue().is_empty() {
                world.critical(BOB, acquire("other", "bob", 1));
            }
            if world.charter.reported().is_empty() {
                let later = world.stamp().after(Span::secs(10));
                report_falsely(&mut world, LIAR, |report, notes| {
                    (report.time, notes.is_in_doubt) = (later, claims_doubt);
                });
            }
            (world.is_up, world.is_ordering) = ([true, true, true, false], false);
            if world.position != before {
                late.push_back((world.millis + 300, world.charter.clone()));
            }
            for (_, charter) in late.drain(..late.partition_point(|it| it.0 <= world.millis)) {
                [1, 2].into_iter().for_each(|at| world.step(at, Input::Charter(&charter)));
            }
            world.run(1);
        }
        let passed = world.charter.opening().stamp.since(start).as_millis();
        assert!(
            (least..=30_000).contains(&passed),
            "{passed} ms count of 30 s; doubt claimed: {claims_doubt}"
        );
    }
}

#[test]
fn a_leader_that_is_accused_while_the_reports_travel_is_replaced() {
    let mut world = World::new(SERVER, Size::default);
    let liar = world.leader().unwrap();
    world.critical(ANN, 1);
    assert_eq!(world.modes(), [Mode::Closed; 3]);
    let accused = Members::only(slot(liar));
    (0..4).filter(|it| *it != liar).for_each(|at| world.step(at, Input::Accused(accused)));
    world.run(120_000);
    assert_ne!(world.leader(), Some(liar));
}

/// A host tells a restarted member of the stored proofs before that knows a leader.
#[test]
fn an_accused_member_that_is_elected_is_replaced() {
    let liar = World::new(SERVER, Size::default).leader().unwrap();
    let mut world = World::founded(SERVER, Size::default, 0, Span::millis(150));
    let accused = Members::only(slot(liar));
    (0..4).filter(|it| *it != liar).for_each(|at| world.step(at, Input::Accused(accused)));
    world.run(120_000);
    assert_ne!(world.leader(), Some(liar));
}

#[test]
fn a_lying_leader_that_knows_of_no_command_delays_one_by_two_epochs_at_most() {
    let mut world = World::with_timeouts(SERVER, Size::default, 0, 14);
    let liar = world.leader().unwrap();
    world.passes = Box::new(move |from, _, _| from != liar);
    world.is_heard[liar] = false;
    world.critical(ANN, 1);
    await_opening(&mut world, 300);
    report_falsely(&mut world, liar, |_, notes| notes.known = 0);
    world.critical(BOB, 1);
    let mut stayed = 0;
    while !world.charter.queue().is_empty() {
        stayed += await_opening(&mut world, 300);
    }
    assert!(stayed <= 2_000, "{stayed} ms, without the time of the council");
}

/// The leader gives an entry to one member, reports it, and answers no request for it.
#[test]
fn a_lying_leader_that_holds_the_base_delays_a_critical_command_by_one_election_timeout_at_most() {
    for earlier in 1..3 {
        let mut world = World::with_timeouts(SERVER, Size::default, 0, 20);
        for _ in 0..earlier {
            world.critical(ANN, 1);
            world.run(2_000);
        }
        let liar = world.leader().unwrap();
        let holder = usize::from(liar == 0);
        world.passes = Box::new(move |from, to, _| from != liar || to == holder);
        assert!(world.submit(1));
        world.run(5);
        let (bobs, start) = (world.critical(BOB, 1), world.millis);
        world.waiting.sort_by_key(|it| it.0 != client_of(slot(liar)));
        // A client needs two equal answers.
        while (0..4).filter(|at| *at != liar && world.response(*at, BOB, bobs).is_some()).count()
            < 2
        {
            assert!(world.millis < start + 20_000);
            world.run(1);
        }
        assert!(world.millis <= start + 3_050, "{} ms", world.millis - start);
    }
}

#[test]
fn a_snapshot_of_the_charter_keeps_any_notes() {
    let mut world = World::new(SERVER, Size::default);
    let (mut restored, mut bytes) = (world.charter.clone(), Vec::new());
    report_falsely(&mut world, LIAR, |report, notes| {
        (report.time, notes.is_idle, notes.is_in_doubt) = (Stamp::MAX, true, true);
        (notes.known, notes.leader, notes.unfit) = (u32::MAX, Some(slot(255)), Members::first(32));
    });
    world.charter.snapshot(&mut bytes).unwrap();
    restored.restore(&bytes).unwrap();
    assert_eq!(restored, world.charter);
}

/// For ten seconds a critical command always waits. The council needs three times as long as a packet.
fn run_stream(world: &mut World<Size>, delay: u64, mut client: impl FnMut(&mut World<Size>)) {
    let mut since = world.millis;
    for _ in 0..10_000 {
        (world.delay, world.is_ordering) = (delay, false);
        world.run(1);
        if world.waiting.is_empty() || world.millis >= since + 3 * delay {
            world.order_what_waits();
            since = world.millis;
        }
        if world.charter.queue().is_empty() {
            world.critical(ANN, 1);
        }
        client(world);
    }
}

/// One client reads at a follower. As in a host, a read that an epoch has ended begins again.
fn reads_under_stream(mut world: World<Size>) -> usize {
    let (mut at, mut begun) = (0, None);
    run_stream(&mut world, 5, |world| {
        at = world.leader().map_or(at, |it| (it + 1) % 4);
        let (group, raft) = (&world.groups[at], world.groups[at].replica().raft());
        let next = Some((raft.term(), world.confirmed_reads));
        if begun != next && !group.is_between_epochs() && raft.leader().is_some() {
            begun = next;
            world.step(at, Input::Replica(replica::Input::Read));
        }
    });
    world.confirmed_reads
}

#[test]
fn reads_at_a_follower_progress_under_a_stream_of_critical_commands() {
    let lan = || World::new(SERVER, Size::default);
    let [old, new] = [lan().electing(), lan()].map(reads_under_stream);
    assert!(new >= 10, "{new} reads in 10 s, and {old} with rules 6");
}

/// The leader leaves one epoch just before the opening, and so stays in the next one for no time.
#[test]
fn a_leader_that_commits_stays_under_a_stream_of_critical_commands() {
    let mut world = World::new(SERVER, Size::default);
    let (leader, mut term) = (world.leader().unwrap(), None);
    run_stream(&mut world, 20, |world| {
        let (own, epoch) = (world.groups[leader].replica(), world.charter.opening().epoch);
        assert!(
            world.charter.leader().is_none_or(|it| it == slot(leader)),
            "replaced in epoch {epoch}"
        );
        let outcome = own.outcome(ClientId::new(100), world.sequence);
        let present = Some(own.raft().term());
        if (term != present || matches!(outcome, replica::Outcome::Done(_))) && world.submit(1) {
            term = present;
        }
    });
}
