#![allow(clippy::arithmetic_side_effects, reason = "a test that overflows has failed")]

use super::{Retry, Window};
use crate::time::{Instant, Span};
use std::collections::VecDeque;

fn at(millis: u64) -> Instant {
    Instant::ORIGIN.after(Span::millis(millis))
}

#[test]
fn repetitions_become_rarer_up_to_the_bound() {
    let mut retry = Retry::between(Span::millis(100), Span::millis(500));
    retry.begin(at(0));
    let times = [(); 5].map(|()| {
        let due = retry.due();
        retry.repeat(due);
        due
    });
    assert_eq!(times, [100, 300, 700, 1_200, 1_700].map(at));
}

#[test]
fn a_long_round_trip_is_learned_and_then_nothing_is_repeated() {
    let mut retry = Retry::between(Span::millis(100), Span::secs(10));
    let mut repetitions = [0; 50];
    for (nth, count) in (0..).zip(&mut repetitions) {
        let answer = at(nth * 1_000 + 700);
        retry.begin(at(nth * 1_000));
        while retry.due() < answer {
            retry.repeat(retry.due());
            *count += 1;
        }
        retry.answered(answer);
    }
    assert_eq!(repetitions[2..], [0; 48]);
    assert!(retry.wait() < Span::secs(1));
}

#[test]
fn one_quick_answer_ends_the_back_off_and_a_late_one_counts_only_up_to_the_bound() {
    let mut retry = Retry::between(Span::millis(100), Span::secs(1));
    (0..300).for_each(|it| retry.repeat(at(it)));
    retry.measure(Span::millis(1));
    assert_eq!(retry.wait(), Span::millis(100));
    retry.measure(Span::secs(1_000_000));
    (0..30).for_each(|_| retry.measure(Span::millis(1)));
    assert_eq!(retry.wait(), Span::millis(100));
}

struct Link {
    rate: u64,
    round_trip: Span,
    timeout: Span,
}

struct Transfer {
    time: Span,
    /// The longest wait for the link in the second half.
    queue: Span,
}

fn send(bytes: u64, window: &mut Window, link: &Link) -> Transfer {
    let mut now = Instant::ORIGIN;
    let mut free_at = now;
    let mut queue = Span::ZERO;
    let mut answers = VecDeque::new();
    let mut sent = 0;
    let mut confirmed = 0;
    while confirmed < bytes {
        while sent < bytes && sent - confirmed < window.bytes().into() {
            let piece = u64::from(window.piece());
            sent += piece;
            window.sent(now, sent);
            if sent > bytes / 2 {
                queue = queue.max(free_at.since(now));
            }
            free_at = free_at.max(now).after(Span::secs(piece).divided(link.rate));
            answers.push_back((free_at.after(link.round_trip), sent));
        }
        let (arrival, end) = answers.pop_front().unwrap();
        now = arrival;
        window.delivered(now, end - confirmed, link.timeout);
        window.answered(now, end, link.timeout);
        confirmed = end;
    }
    Transfer { time: now.since(Instant::ORIGIN), queue }
}

#[test]
#[cfg(feature = "alloc")]
fn a_window_fills_every_link_and_leaves_room_for_heartbeats() {
    for rate in [125_000, 2_500_000, 125_000_000] {
        for (round_trip, timeout) in [(1, 150), (300, 1_000)] {
            let link =
                Link { rate, round_trip: Span::millis(round_trip), timeout: Span::millis(timeout) };
            let it = send(10_000_000, &mut { Window::NEW }, &link);
            let needed = Span::secs(12_000_000).divided(rate).plus(link.round_trip.times(15));
            assert!(it.time < needed, "{:?} at {rate} B/s and {round_trip} ms", it.time);
            assert!(it.queue < link.timeout, "{:?} at {rate} B/s and {round_trip} ms", it.queue);
        }
    }
}

#[test]
fn a_window_follows_a_way_that_has_become_longer() {
    let near = Link { rate: 125_000, round_trip: Span::millis(1), timeout: Span::secs(1) };
    let far = Link { round_trip: Span::millis(400), ..near };
    let mut window = Window::NEW;
    send(1_000_000, &mut window, &near);
    let with_past = send(10_000_000, &mut window, &far).time;
    assert!(with_past < send(10_000_000, &mut { Window::NEW }, &far).time.times(2));
}
