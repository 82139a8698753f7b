//! A large document is merged over links that are narrow and long.

use super::shop::{Command, Shop};
use quorate::__private::sandbox::{Link, Sandbox};
use quorate::codec::Codec;
use quorate::group::Mergeable;
use quorate::member::client::{Outcome, Request};
use quorate::member::{Merging, Raft};
use quorate::time::Span;

type Group = Sandbox<Merging<Raft<Shop>>>;

const ROUND_TRIP: Span = Span::millis(300);
const LIKES: u64 = 600;

/// A group whose first member has many changes, and reaches no other.
fn with_changes() -> Group {
    let config = Group::config(3).with_election_timeout(Span::secs(1));
    let mut group = Group::new(&config, Shop::default(), 1).unwrap();
    assert_eq!(group.ask(0, &Request::Normal(Command::Stock(0))), Ok(Outcome::Done(0)));
    group.run(Span::secs(2));
    group.hosts[0].sides = 2;
    group.run(Span::secs(15));
    group.config = config.clone().with_contacts([Group::node(1)]);
    group.users[0] = group.new_user(0).unwrap();
    group.config = config;
    for nth in 0..LIKES {
        let like = Request::Anyway(Command::Like(format!("{nth:800}")));
        assert_eq!(group.ask(0, &like), Ok(Outcome::Unmerged(0)));
    }
    group
}

/// Each member must get the document once: the leader in parts, and the others in entries. The heads of frames add a quarter.
fn assert_merges(rate: u64, lost: u64, most_percent: u64) {
    let mut group = with_changes();
    let first = group.members().next().unwrap();
    let mut document = Vec::new();
    first.unmerged().unwrap().document().encode(&mut document).unwrap();
    let bytes = document.len() as u64;
    for host in &mut group.hosts {
        host.link = Link { latency: ROUND_TRIP.divided(4), rate: Some(rate), queue: 256_000 };
        host.sides = 1;
        host.sent_to = 0;
    }
    group.faults.lost = lost;
    let began = group.now.mono;
    let is_merged = |it: &Group| it.members().all(|it| it.state().figures()[2] == LIKES);
    let has_ended = group.run_until(Span::secs(600), is_merged);
    let time = group.now.mono.since(began);
    let sent = |it: &Group| Vec::from_iter(it.hosts.iter().map(|it| it.sent_to));
    let busy = sent(&group);
    // An idle group sends heartbeats too.
    group.run(time);
    let idle = sent(&group).into_iter().zip(&busy).map(|(all, busy)| all - busy);
    let percents =
        Vec::from_iter(busy.iter().zip(idle).map(|(busy, idle)| (busy - idle) * 100 / bytes));
    println!("{rate} B/s, {lost} lost: {bytes} bytes in {time:?}, {percents:?} %");
    assert!(has_ended && percents.iter().all(|it| *it <= most_percent));
}

#[test]
fn a_merge_sends_its_bytes_once() {
    assert_merges(125_000, 0, 135);
}

#[test]
fn a_merge_ends_although_datagrams_are_lost() {
    assert_merges(125_000, 10, 150);
}

#[test]
fn a_part_that_takes_longer_than_the_interval_is_not_repeated() {
    assert_merges(12_500, 0, 160);
}

#[test]
fn a_fast_link_that_loses_many_datagrams_gets_its_parts_again_soon() {
    let mut group = with_changes();
    group.hosts[0].sides = 1;
    group.faults.lost = 150;
    let began = group.now.mono;
    let is_merged = |it: &Group| it.members().all(|it| it.state().figures()[2] == LIKES);
    assert!(group.run_until(Span::secs(600), is_merged));
    let time = group.now.mono.since(began);
    println!("{time:?}");
    assert!(time <= Span::secs(80));
}
