//! One liar gives no lease to two holders, and the rules for stamps stop no correct client.

use super::timed_net::{ALL, EPOCH, MS, Net, Packet, SECOND, acquire, read};
use crate::hlc::Stamp;
use crate::lease::{self, holder};
use crate::pbft::Message;
use crate::time::Span;
use std::vec::Vec;

fn assert_no_overlap(first: Option<(u64, u64)>, second: Option<(u64, u64)>) {
    if let (Some(first), Some(second)) = (first, second) {
        assert!(first.1 <= second.0, "two holders, in µs: {first:?} and {second:?}");
    }
}

// A primary without a clock has neither checked its stamp nor read it from a clock. With one liar it makes `f + 1` votes.
#[test]
fn a_primary_without_a_clock_and_a_lying_backup_end_no_lease_early() {
    let mut net = Net::new(MS);
    net.clocks[1] = None;
    // The liar votes for stamps that are too old.
    net.use_older_rule(0);
    // Member 1 learns the time from a position that reaches it 1.1 s late.
    ALL.into_iter().for_each(|from| net.delays[from][1] = 1_100 * MS);
    net.ask(0, &[0, 2, 3], &read(9, 1));
    net.pass(2 * SECOND);
    net.delays = [[MS; 4]; 4];
    net.members.iter_mut().for_each(crate::council::Council::end_turn);
    net.pass(2 * SECOND);
    assert!(net.members[1].pbft().leads());

    let (ann, bob) = (acquire(1, 1, Span::secs(10)), acquire(2, 1, Span::secs(10)));
    let ann_sent = net.now;
    net.ask(0, &ALL, &ann);
    net.pass(9_300 * MS);
    // The turn of the primary is over, and the next one has a clock.
    net.members.iter_mut().for_each(crate::council::Council::end_turn);
    net.pass(150 * MS);
    let bob_sent = net.now;
    net.ask(0, &ALL, &bob);
    net.pass(5 * SECOND);
    let by = holder::Config::default();
    assert!(net.answer(&ann).is_some() && net.answer(&bob).is_some());
    assert_no_overlap(net.held(by, ann_sent, &ann), net.held(by, bob_sent, &bob));
}

// Members wait for the stamp of a batch. Its later requests have higher stamps, which may lie in the next millisecond.
#[test]
fn a_batch_that_reaches_into_the_next_millisecond_ends_no_lease_early() {
    let mut net = Net::new(0);
    net.loses = |from, _, _| from == 0;
    net.clocks = [Some(0), Some(0), Some(250_000), Some(250_000)];
    net.pass(990);
    let (ann, bob) = (acquire(1, 1, Span::millis(200)), acquire(2, 1, Span::millis(200)));
    let (sent, granted) = (net.now, (EPOCH + net.now) / MS - 250);
    net.dictate(1, Stamp::at_millis(granted), std::slice::from_ref(&ann));
    net.pass(190 * MS);
    let last = Stamp::at_millis(granted + 200 + 500).previous();
    net.pass(8 * MS + 10);
    let bob_sent = net.now;
    net.dictate(2, last, &[read(9, 1), bob.clone()]);
    net.pass(SECOND);
    let by = holder::Config::beside(lease::Config::default().guard, Span::millis(250));
    assert!(net.answer(&ann).is_some() && net.answer(&bob).is_some());
    assert_no_overlap(net.held(by, sent, &ann), net.held(by, bob_sent, &bob));
}

/// Member 0 lies. As primary it serves all clients but the first, and in other views it does not vote. Four faulty clients each
/// send their requests to one member only.
fn assert_answered_beside_a_liar(mut net: Net) {
    net.loses = |from, to, packet| match packet {
        Packet::Message(Message::Vote(vote)) => from == 0 && vote.view.number() % 4 != 0,
        Packet::Request(_) => to == 0,
        _ => false,
    };
    // So the liar's own proposals arrive in time.
    net.clocks[0] = Some(i64::try_from(net.delays[0][1]).unwrap());
    let request = read(1, 1);
    net.ask(0, &[1, 2, 3], &request);
    for round in 1..=6_000 {
        (0..4).for_each(|at| net.ask(0, &[at], &read(10 + at as u64, round)));
        net.pass(100 * MS);
        if net.answer(&request).is_some() {
            return;
        }
    }
    panic!("no answer in ten minutes and {} views", net.view());
}

// If each commit in the liar's view lowered the count of failed views, the next three primaries would never date their proposals far
// enough ahead.
#[test]
fn a_client_is_answered_beside_a_liar_on_slow_disks() {
    let mut net = Net::new(MS);
    net.disks = [0, 260 * MS, 260 * MS, 1_300 * MS];
    assert_answered_beside_a_liar(net);
}

// A member that follows two others out of a view does not count that view as failed.
#[test]
fn a_client_is_answered_beside_a_liar_on_a_slow_network() {
    let mut net = Net::new(MS);
    let delays = [[1, 1, 1, 1], [1, 411, 391, 421], [1, 521, 391, 511], [1, 371, 371, 481]];
    net.delays = delays.map(|from| from.map(|it| it * MS));
    assert_answered_beside_a_liar(net);
}

// A primary without a clock proposes nothing.
#[test]
fn a_client_is_answered_beside_a_liar_and_a_member_without_a_clock() {
    let mut net = Net::new(100 * MS);
    (net.disks, net.clocks[3]) = ([0, 200 * MS, 200 * MS, 200 * MS], None);
    assert_answered_beside_a_liar(net);
}

// The offset of its clock and the head start of its request exceed `max_offset` together. That costs a view, and no answer.
#[test]
fn a_client_is_answered_if_the_stamp_of_a_correct_primary_is_too_old() {
    for (behind, delay) in [(250, 2), (200, 60), (0, 260)] {
        let mut net = Net::new(delay * MS);
        net.clocks[0] = Some(-1_000 * behind);
        // The client is beside the primary.
        net.ask(0, &[0], &read(1, 1));
        net.ask(delay * MS, &[1, 2, 3], &read(1, 1));
        assert!(net.wait_for(&read(1, 1), 4 * SECOND).is_some(), "{behind} and {delay} ms");
    }
}

/// A group in which views have failed for a while, because all votes were lost. Now the network is fast and loses nothing.
fn after_an_outage(span: u64) -> Net {
    let mut net = Net::new(MS);
    net.loses = |_, _, packet| matches!(packet, Packet::Message(Message::Vote(_)));
    net.ask(0, &ALL, &read(9, 1));
    net.pass(span);
    net.loses = |_, _, _| false;
    assert!(net.wait_for(&read(9, 1), 300 * SECOND).is_some());
    net
}

#[test]
fn after_an_outage_has_ended_answers_are_fast_again() {
    let mut net = after_an_outage(130 * SECOND);
    let waits: Vec<_> = (1..=6)
        .map(|sequence| {
            net.ask(0, &ALL, &read(1, sequence));
            net.wait_for(&read(1, sequence), 100 * SECOND).unwrap() / MS
        })
        .collect();
    assert!(waits.iter().all(|it| *it < 250), "ms for each request: {waits:?}");
}
