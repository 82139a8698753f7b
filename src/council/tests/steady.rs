//! With a steady clock, neither the wall clocks nor the primary decide how long a lease lasts.

use super::timed_net::{ALL, Asked, EPOCH, MS, Net, SECOND, acquire, read};
use crate::council::Work;
use crate::hlc::Stamp;
use crate::id::View;
use crate::lease::{Command, Response};
use crate::time::Span;

const LEASE: Span = Span::secs(10);
/// In microseconds, as the wall clocks of the network are.
const YEAR: i64 = 365 * 86_400 * 1_000_000;

/// A group that has executed one position, and whose wall clocks are so far ahead.
fn group(ahead: i64) -> Net {
    let mut net = Net::new(MS);
    net.clocks = [Some(ahead); 4];
    ALL.into_iter().for_each(|at| net.start_with_steady_clock(at));
    net.pass(SECOND);
    ask(&mut net, &read(9, 1));
    net
}

fn ask(net: &mut Net, request: &Asked) {
    net.ask(0, &ALL, request);
    assert!(net.wait_for(request, 5 * SECOND).is_some(), "no answer to {request:?}");
}

fn is_granted(net: &Net, request: &Asked) -> bool {
    matches!(net.answer(request), Some((_, Some(Response::Granted { .. }))))
}

fn true_time(net: &Net) -> Stamp {
    Stamp::at_millis((EPOCH + net.now) / MS)
}

/// Gives the lease to the first client, and returns when that has asked.
fn grant(net: &mut Net) -> u64 {
    let sent = net.now;
    let request = acquire(1, 1, LEASE);
    ask(net, &request);
    assert!(is_granted(net, &request));
    sent
}

/// A second client asks every 100 ms. It gets the lease after its duration, and at most a second later.
fn assert_lease_lasts_its_time(net: &mut Net, sent: u64) {
    let latest = sent + LEASE.as_micros() + SECOND;
    for sequence in 1.. {
        let request = acquire(2, sequence, LEASE);
        ask(net, &request);
        assert!(net.now <= latest, "the lease is held for {} ms", (net.now - sent) / MS);
        if is_granted(net, &request) {
            break;
        }
        net.pass(100 * MS);
    }
    let passed = Span::micros(net.now - sent);
    assert!(passed >= LEASE, "the lease is free after {passed:?}");
}

#[test]
fn a_step_of_all_wall_clocks_ends_no_lease() {
    for step in [YEAR, 5_000_000, -5_000_000, -YEAR] {
        let mut net = group(0);
        let sent = grant(&mut net);
        net.clocks = [Some(step); 4];
        assert_lease_lasts_its_time(&mut net, sent);
        assert_eq!(net.view(), 0, "after a step of {step} µs");
    }
}

#[test]
fn a_date_that_was_a_year_ahead_stops_nothing() {
    let mut net = group(YEAR);
    let ahead = net.members[1].at().stamp.since(true_time(&net));
    assert!(ahead > Span::secs(364 * 86_400), "the timestamps are only {ahead:?} ahead");
    net.clocks = [Some(0); 4];
    let sent = grant(&mut net);
    assert_lease_lasts_its_time(&mut net, sent);
    assert_eq!(net.view(), 0);
}

// Without wall clocks, only the other members can tell the primary how long the log was quiet.
#[test]
fn a_restart_of_the_primary_loses_no_time() {
    let mut net = group(0);
    let sent = grant(&mut net);
    net.clocks = [None; 4];
    net.pass(6 * SECOND);
    net.start_with_steady_clock(0);
    assert_lease_lasts_its_time(&mut net, sent);
}

// The clocks of the backups have reached both timestamps when the proposals arrive.
#[test]
fn a_backdated_grant_with_a_pipelined_successor_ends_no_lease() {
    let mut net = group(0);
    net.loses = |from, _, _| from == 0;
    net.pass(10 * SECOND);
    // Backups refuse an older timestamp.
    let backdated = Stamp::at_millis(true_time(&net).millis() - 1_100);
    let ann = acquire(1, 1, Span::millis(300));
    let bob = acquire(2, 1, LEASE);
    net.dictate(2, backdated, std::slice::from_ref(&ann));
    net.dictate(3, true_time(&net), std::slice::from_ref(&bob));
    net.pass(100 * MS);
    assert!(is_granted(&net, &ann));
    assert!(!is_granted(&net, &bob), "two clients hold the lease");
}

// Member 3 has replaced a member of a group that an older version has founded. Nothing clamps the wall clocks of the other two.
#[test]
fn a_steady_member_beside_wall_clocks_vouches_for_no_backdated_grant() {
    let mut net = Net::new(MS);
    ALL.into_iter().for_each(|at| net.start_with_rules_7(at));
    net.members[3] = net.members[3].clone().with_steady_clock();
    ask(&mut net, &read(9, 1));
    net.loses = |from, _, _| from == 0;
    net.pass(10 * SECOND);
    let backdated = Stamp::at_millis(true_time(&net).millis() - 1_100);
    let ann = acquire(1, 1, LEASE);
    net.dictate(2, backdated, std::slice::from_ref(&ann));
    net.pass(100 * MS);
    assert!(!is_granted(&net, &ann));
}

/// The view after the primary has served a client for 3 s, beside a lease. It lets timestamps rise by so much every 100 ms.
fn view_after_timestamps_rise_by(rise: Span) -> u64 {
    let mut net = group(0);
    grant(&mut net);
    net.loses = |from, _, _| from == 0;
    let mut stamp = true_time(&net);
    for index in 3..33 {
        net.pass(100 * MS);
        stamp = stamp.after(rise);
        net.dictate(index, stamp, &[read(9, index)]);
    }
    // No request has waited, so only the timestamps can have ended the view.
    assert!(net.answer(&read(9, 10)).is_some());
    net.view()
}

#[test]
fn a_primary_that_freezes_its_timestamps_loses_its_view() {
    assert_eq!(view_after_timestamps_rise_by(Span::millis(100)), 0);
    assert_eq!(view_after_timestamps_rise_by(Span::millis(1)), 1);
}

/// The view of each member, and the last position that it has executed.
fn places(net: &Net) -> [(u64, u64); 4] {
    ALL.map(|at| (net.members[at].pbft().view().number(), net.members[at].executed().number()))
}

/// A group in which a lease is held for longer than any test lasts.
fn holding() -> Net {
    let mut net = group(0);
    ask(&mut net, &acquire(1, 1, Span::secs(3_000)));
    net
}

/// Members 0 to 2 restart after five quiet seconds, which their clocks lose.
fn restart_three(net: &mut Net) {
    net.pass(5 * SECOND);
    (0..3).for_each(|at| net.start_with_steady_clock(at));
    net.pass(SECOND);
}

/// Waits until the turn of the first primary is over, and a second more.
fn pass_first_turn(net: &mut Net) {
    let is_over = |net: &Net| places(net).iter().all(|it| it.0 > 0);
    assert!((0..1_000).any(|_| (net.pass(100 * MS), is_over(net)).1), "{:?}", places(net));
    net.pass(SECOND);
}

// Member 3 has kept the time that the others have lost, so no word gives back what the carried position takes from its clock.
#[test]
fn a_member_that_executes_a_carried_position_late_stays_in_the_view() {
    let mut net = holding();
    // It leaves the first view alone, because no other member gets its request.
    net.loses = |from, to, _| from == 3 || to == 3;
    net.ask(0, &[3], &read(9, 2));
    net.pass(5 * SECOND);
    net.loses = |_, _, _| false;
    restart_three(&mut net);
    ask(&mut net, &read(9, 3));
    net.pass(SECOND);
    assert_eq!(places(&net), [(0, 3), (0, 3), (0, 3), (1, 2)]);
    pass_first_turn(&mut net);
    assert_eq!(places(&net), [(1, 3); 4]);
    for sequence in 4..7 {
        ask(&mut net, &read(9, sequence));
        net.pass(SECOND);
    }
    assert_eq!(places(&net), [(1, 6); 4]);
}

/// For how many positions the primary of view 1 keeps its view, of 30. That view carries a grant over. The timestamps rise by so much every 100 ms.
fn positions_of_the_second_primary(rise: Span) -> u64 {
    let mut net = holding();
    pass_first_turn(&mut net);
    assert_eq!(net.members[2].pbft().opened().number(), 2);
    net.loses = |from, _, _| from == 1;
    let mut stamp = true_time(&net);
    for index in 3..33 {
        net.pass(100 * MS);
        stamp = stamp.after(rise);
        net.dictate_in(View::new(1), index, stamp, &[read(9, index)]);
    }
    net.pass(100 * MS);
    let [first, _, third, fourth] = places(&net);
    assert_eq!([third, fourth], [first; 2]);
    assert_eq!(first.0, if first.1 == 32 { 1 } else { 2 });
    first.1 - 2
}

// A checkpoint becomes stable after every fourth position, before a second is lost.
#[test]
fn a_primary_that_freezes_its_timestamps_after_carried_positions_loses_its_view() {
    assert_eq!(positions_of_the_second_primary(Span::millis(100)), 30);
    let positions = positions_of_the_second_primary(Span::millis(1));
    assert!((10..20).contains(&positions), "{positions}");
}

/// The seconds for which a lease of 60 s lasts, if the next client comes after `quiet` and the primary dates its request back.
fn seconds_beside_a_backdating_primary(quiet: u64) -> u64 {
    let mut net = group(0);
    let sent = net.now;
    ask(&mut net, &acquire(1, 1, Span::secs(60)));
    net.loses = |from, _, _| from == 0;
    net.pass(quiet * SECOND);
    let frozen = net.members[1].at().stamp.after(Span::millis(1));
    net.dictate(3, frozen, &[acquire(2, 1, LEASE)]);
    net.pass(SECOND);
    for sequence in 2..200 {
        let request = acquire(2, sequence, LEASE);
        ask(&mut net, &request);
        if is_granted(&net, &request) {
            break;
        }
        net.pass(SECOND);
    }
    (net.now - sent) / SECOND
}

#[test]
fn a_lease_is_free_within_130_s_beside_a_primary_that_dates_back() {
    let seconds = [1, 30, 58, 100].map(seconds_beside_a_backdating_primary);
    assert!(seconds.iter().all(|it| (60..130).contains(it)), "{seconds:?}");
}

#[test]
fn round_trips_of_300_ms_replace_no_primary() {
    let right = [Some(0); 4];
    let kept = [-120_000, 120_000, 120_000, 120_000].map(Some);
    let wild = [Some(YEAR), Some(-YEAR), None, Some(0)];
    let mut views = std::vec::Vec::new();
    for clocks in [right, kept, wild, [Some(-YEAR); 4]] {
        // The clients are as far from the backups as from the primary, or beside the primary.
        for later in [0, 150 * MS] {
            let mut net = Net::new(150 * MS);
            net.disks = [5 * MS; 4];
            ALL.into_iter().for_each(|at| net.start_on_a_wan(at));
            net.pass(2 * SECOND);
            ask(&mut net, &acquire(1, 1, Span::secs(60)));
            net.clocks = clocks;
            // The turn of a primary lasts at least three quarters of a minute.
            for nth in 0..440 {
                let request = read(10 + nth % 20, 1 + nth);
                net.ask(0, &[0], &request);
                net.ask(later, &[1, 2, 3], &request);
                net.pass(100 * MS);
            }
            views.push(net.view());
        }
    }
    assert_eq!(views, [0; 8]);
}

#[test]
fn an_idle_group_sends_nothing_whatever_the_wall_clocks_show() {
    let mut net = group(0);
    ask(&mut net, &acquire(1, 1, Span::secs(3_000)));
    // The primary's turn ends.
    net.pass(120 * SECOND);
    net.loses = |from, _, packet| panic!("{from} sends {packet:?}");
    for clocks in [[Some(YEAR), Some(-YEAR), None, Some(0)], [Some(YEAR); 4], [Some(-YEAR); 4]] {
        net.clocks = clocks;
        net.pass(600 * SECOND);
    }
}

// The raise is in no checkpoint, so the members restart with rules 7. The new view carries it, with a timestamp that is far ahead now.
#[test]
fn a_group_that_has_raised_its_rules_goes_on_after_an_outage_with_clocks_that_are_behind() {
    let mut net = Net::new(MS);
    ALL.into_iter().for_each(|at| net.start_with_rules_7(at));
    net.pass(SECOND);
    ask(&mut net, &Asked { work: Work::Command(Command::Expire), ..read(9, 1) });
    net.pass(SECOND);
    ask(&mut net, &acquire(1, 1, Span::secs(600)));

    // Two members lose power first, and the others leave the view.
    net.loses = |from, to, _| from < 2 || to < 2;
    net.ask(0, &[2, 3], &read(9, 2));
    net.pass(5 * SECOND);
    net.clocks = [Some(-YEAR); 4];
    net.loses = |_, _, _| false;
    ALL.into_iter().for_each(|at| net.start_with_rules_7(at));

    let bob = acquire(2, 1, LEASE);
    net.ask(0, &ALL, &bob);
    assert!(net.wait_for(&bob, 60 * SECOND).is_some());
    assert!(!is_granted(&net, &bob));
}
