//! Wrong dates in a council that has not got rules 8 yet.

use super::timed_net::{ALL, Asked, EPOCH, MS, Net, Packet, SECOND, acquire, read};
use crate::council::Work;
use crate::hlc::Stamp;
use crate::lease::{Command, Response, holder};
use crate::pbft::{Message, Phase};
use crate::rules::RAISER;
use crate::time::Span;

/// In microseconds, as the wall clocks of the network are.
const YEAR: i64 = 365 * 86_400 * 1_000_000;
const IN_1970: Option<i64> = Some(-EPOCH.cast_signed());
const RIGHT: Option<i64> = Some(0);

fn restart(net: &mut Net) {
    ALL.into_iter().for_each(|at| net.start_with_rules_7(at));
}

fn is_answered(net: &mut Net, request: &Asked) -> bool {
    net.ask(0, &ALL, request);
    net.wait_for(request, 120 * SECOND).is_some()
}

fn raise() -> Asked {
    Asked { client: RAISER, sequence: 1, work: Work::Command(Command::Expire) }
}

fn group() -> Net {
    let mut net = Net::new(MS);
    restart(&mut net);
    net.pass(SECOND);
    assert!(is_answered(&mut net, &read(9, 1)));
    net
}

/// When another client gets the lease.
fn next_grant(net: &mut Net) -> u64 {
    for sequence in 1..2_000 {
        let request = acquire(2, sequence, Span::secs(10));
        assert!(is_answered(net, &request));
        if let Some((at, Some(Response::Granted { .. }))) = net.answer(&request) {
            return at;
        }
        net.pass(50 * MS);
    }
    panic!("the lease never ends");
}

/// Another client gets the lease that was requested at `sent`, but only after its holder has stopped.
fn assert_lease_lasts(net: &mut Net, grant: &Asked, sent: u64) {
    net.wait_for(grant, 120 * SECOND).unwrap();
    let until = net.held(holder::Config::default(), sent, grant).map_or(0, |it| it.1);
    let at = next_grant(net);
    assert!(at >= until, "two holders for {} ms", (until - at) / MS);
}

#[test]
fn the_raise_needs_no_wall_clock() {
    let wild = [Some(-YEAR), IN_1970, None, Some(7_000 * YEAR)];
    for (clocks, restarts) in [([RIGHT; 4], false), ([RIGHT; 4], true), (wild, true)] {
        let mut net = group();
        net.clocks = [Some(YEAR); 4];
        net.pass(20 * SECOND);
        let (grant, sent) = (acquire(1, 1, Span::secs(20)), net.now);
        assert!(is_answered(&mut net, &grant));
        net.clocks = clocks;
        if restarts {
            restart(&mut net);
        }
        assert!(is_answered(&mut net, &raise()), "{clocks:?} {restarts}");
        assert_lease_lasts(&mut net, &grant, sent);
    }
}

#[test]
fn a_liar_lets_no_time_pass_with_the_raise() {
    let mut net = group();
    net.loses = |from, to, _| from == 0 || to == 0;
    net.ask(0, &[1, 2, 3], &raise());
    net.pass(MS);
    net.dictate(2, Stamp::at_millis((EPOCH + net.now) / MS + 5_000), &[raise()]);
    assert_eq!(net.wait_for(&raise(), 500 * MS), None);
}

#[test]
fn a_lease_that_is_requested_in_1970_outlasts_the_correction() {
    let mut net = group();
    net.now += 3_600 * SECOND;
    net.clocks = [IN_1970; 4];
    restart(&mut net);
    let (grant, sent) = (acquire(1, 1, Span::secs(60)), net.now);
    net.ask(0, &ALL, &grant);
    net.pass(5 * SECOND);
    net.clocks = [RIGHT; 4];
    assert_lease_lasts(&mut net, &grant, sent);
}

#[test]
fn one_wrong_clock_vouches_for_no_grant_that_is_dated_back() {
    let mut net = group();
    net.clocks[3] = IN_1970;
    net.pass(5 * SECOND);
    net.loses = |from, to, _| from == 0 || to == 0;
    let (grant, sent) = (acquire(1, 1, Span::secs(20)), net.now);
    net.ask(0, &[1, 2, 3], &grant);
    net.pass(MS);
    net.dictate(2, Stamp::at_millis((EPOCH + sent) / MS - 1_200), core::slice::from_ref(&grant));
    assert_eq!(net.wait_for(&grant, 500 * MS), None);
}

#[test]
fn a_date_that_was_only_proposed_stops_no_later_primary() {
    let mut net = group();
    for sequence in 1..=4 {
        let primary = usize::try_from(net.view() % 4).unwrap();
        let request = read(7, sequence);
        net.clocks[primary] = Some(YEAR);
        net.ask(0, &ALL, &request);
        net.pass(200 * MS);
        net.clocks[primary] = RIGHT;
        assert!(net.wait_for(&request, 120 * SECOND).is_some(), "{primary}");
        net.pass(5 * SECOND);
    }
}

#[test]
fn the_raise_follows_a_position_that_only_repeats_a_request() {
    for clock in [RIGHT, Some(-YEAR)] {
        let mut net = group();
        // A quick view change orders one request twice.
        net.loses = |_, _, it| matches!(it, Packet::Message(Message::Vote(it)) if it.phase == Phase::Commit);
        net.ask(0, &ALL, &read(8, 1));
        net.pass(20 * MS);
        net.suspect(&[1, 2, 3], 0);
        net.loses = |_, _, _| false;
        net.pass(5 * SECOND);
        assert_eq!((net.view(), net.members[1].executed.number()), (1, 3));

        net.clocks = [clock; 4];
        net.loses = |from, to, _| from != to && (from == 1 || to == 1);
        assert!(is_answered(&mut net, &raise()), "{clock:?}");
        assert!(is_answered(&mut net, &read(7, 1)), "{clock:?}");
    }
}

#[test]
fn a_late_raise_makes_no_lease_longer() {
    for primary_lies in [false, true] {
        let mut net = group();
        let sent = net.now;
        assert!(is_answered(&mut net, &acquire(1, 1, Span::secs(60))));
        net.pass(55 * SECOND);
        net.loses = |from, to, _| from == 0 || to == 0;
        net.ask(0, &[1, 2, 3], &raise());
        net.pass(MS);
        if primary_lies {
            net.dictate(3, net.members[1].at.stamp.plus(1), &[raise()]);
        }
        net.wait_for(&raise(), 60 * SECOND).unwrap();
        let lasted = (next_grant(&mut net) - sent) / SECOND;
        assert!((60..70).contains(&lasted), "{primary_lies}: {lasted} s");
    }
}

#[test]
fn a_raise_that_is_repeated_in_other_bytes_becomes_overdue() {
    let mut net = group();
    net.clocks = [Some(-YEAR); 4];
    net.ask(0, &ALL, &raise());
    for _ in 0..600 {
        net.pass(200 * MS);
        net.ask_in_other_bytes(&raise());
    }
    assert!(net.answer(&raise()).is_some());
}
