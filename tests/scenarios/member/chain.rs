//! Members and clients of a hybrid group follow the replacements that they have missed.

use super::*;
use quorate::__private::sandbox::{Disk, Route};
use quorate::event::Ignored;
use quorate::id::NodeId;
use quorate::member::client::Refusal;
use quorate::member::{Config, Keys};

type Group = Sandbox<Full>;

/// Frames are short, so an end has several parts.
fn config(slots: usize) -> Config {
    Group::config(4).with_limits(Limits { members: slots, ..SMALL }).with_frame_size(384)
}

fn working(slots: usize, seed: u64) -> Group {
    let mut group = started(&config(slots), seed);
    assert_eq!(stock(&mut group, 1), Outcome::Done(1));
    group.run(Span::secs(5));
    group
}

fn voters(group: &Group) -> Vec<NodeId> {
    let running = group.members().filter(|it| it.status() == Status::Running);
    let mut all = Vec::from_iter(running.max_by_key(|it| it.applied().entry).unwrap().voters());
    all.sort_unstable();
    all
}

/// Replaces the oldest member after the `spared` ones, and switches it off. No client gets new contacts.
#[track_caller]
fn replace(group: &mut Group, spared: usize) {
    let before = voters(group);
    let old = before[spared];
    let new = NodeId::new(group.hosts.len() as u64 + 1);
    let key = TestKeys::of(new.number()).unwrap().public();
    group.add_host(new, Disk::default()).unwrap();
    assert_eq!(group.ask(OPERATOR, &Request::Replace { old, new, key }), Ok(Outcome::Changed));
    let at = old.number() as usize - 1;
    let has_left = |it: &Group| {
        let is_gone = it.hosts[at].member.as_ref().is_none_or(|it| it.status() == Status::Left);
        is_gone && voters(it).contains(&new)
    };
    assert!(group.run_until(Span::secs(60), has_left), "{old}");
    group.crash(at);
    group.run(Span::secs(1));
    let contacts = voters(group).into_iter().map(|it| Group::node(it.number()));
    group.config = group.config.clone().with_contacts(contacts);
}

fn start_with_first_contacts(group: &mut Group, at: usize, slots: usize) {
    let present = std::mem::replace(&mut group.config, config(slots));
    group.start(at).unwrap();
    group.config = present;
}

/// The files of the first member have its old state too, so only the voters show that it has caught up.
#[track_caller]
fn assert_first_follows(group: &mut Group) {
    let newest = NodeId::new(group.hosts.len() as u64);
    let follows = |it: &Group| member(it, 0).voters().any(|it| it == newest);
    assert!(group.run_until(Span::secs(60), follows));
    assert_reaches(group, 4, [1, 0, 0]);
}

fn critical(group: &mut Group, user: usize) -> Outcome<u64> {
    group.ask(user, &Request::Critical(Command::Stock(1))).unwrap()
}

#[test]
fn a_member_that_has_missed_many_replacements_catches_up() {
    for (slots, count) in [(7, 6), (4, 6), (5, 40)] {
        let group = &mut working(slots, 1);
        group.crash(0);
        (0..count).for_each(|_| replace(group, 1));
        for at in group.hosts.len() - 3..group.hosts.len() {
            group.start(at).unwrap();
            group.run(Span::secs(5));
        }
        start_with_first_contacts(group, 0, slots);
        group.users[0] = group.new_user(0).unwrap();
        assert_eq!(critical(group, 0), Outcome::Done(2));
        assert_reaches(group, 4, [2, 0, 0]);
    }
}

#[test]
fn a_member_that_has_missed_too_many_says_so_and_catches_up_with_new_contacts() {
    let group = &mut working(4, 1);
    group.crash(0);
    (0..258).for_each(|_| replace(group, 1));
    start_with_first_contacts(group, 0, 4);
    group.run(Span::secs(10));
    assert_eq!(member(group, 0).status(), Status::Waiting);
    assert!(group.hosts[0].unheeded.contains(&Ignored::UnknownSigners));
    group.start(0).unwrap();
    assert_first_follows(group);
}

#[test]
fn a_removed_member_learns_it_from_its_contacts_when_all_that_it_knew_have_left() {
    let group = &mut working(5, 1);
    group.crash(0);
    (0..8).for_each(|_| replace(group, 0));
    group.start(0).unwrap();
    assert!(group.run_until(Span::secs(10), |it| member(it, 0).status() == Status::Left));
}

#[test]
fn clients_in_use_follow_all_replacements() {
    let group = &mut working(4, 1);
    for nth in 1..=12 {
        replace(group, 0);
        assert_eq!(critical(group, 1), Outcome::Done(2 * nth));
        assert_eq!(stock(group, 1), Outcome::Done(2 * nth + 1));
    }
}

#[test]
fn an_idle_client_follows_through_one_node_and_otherwise_says_so() {
    let group = &mut working(4, 1);
    assert_eq!(critical(group, 1), Outcome::Done(2));
    (0..30).for_each(|_| replace(group, 1));
    assert_eq!(critical(group, 1), Outcome::Done(3));
    assert_eq!(stock(group, 1), Outcome::Done(4));
    group.cuts.insert(Route::Request(2, 0));
    assert_eq!(critical(group, 2), Outcome::Refused(Refusal::Unavailable));
}

#[test]
fn a_client_keeps_its_contacts_while_the_group_only_grows() {
    let group = &mut working(7, 1);
    for id in 5..=7 {
        let key = TestKeys::of(id).unwrap().public();
        let at = group.add_host(NodeId::new(id), Disk::default()).unwrap();
        group.cuts.insert(Route::Request(1, at));
        assert_eq!(group.ask(OPERATOR, &Request::Add(NodeId::new(id), key)), Ok(Outcome::Changed));
        group.run(Span::secs(5));
    }
    assert_eq!(voters(group).len(), 7);
    for nth in 2..10 {
        assert_eq!(critical(group, 1), Outcome::Done(nth));
        group.run(Span::secs(1));
    }
    // After an unknown outcome it needs the answers of most of its contacts.
    group.cuts.extend((0..4).map(|it| Route::Request(1, it)));
    assert_eq!(critical(group, 1), Outcome::Unknown);
    group.cuts.retain(|it| !matches!(it, Route::Request(1, 0..4)));
    assert_eq!(critical(group, 1), Outcome::Done(10));
}

#[test]
fn a_distant_client_follows_too() {
    let group = &mut working(4, 1);
    (0..4).for_each(|_| replace(group, 1));
    group.client_link.latency = Span::millis(200);
    assert!((0..6).any(|_| critical(group, 1) == Outcome::Done(2)));
}

#[test]
fn the_chain_outlasts_replacements_that_follow_each_other_at_once() {
    for seed in 0..8 {
        let group = &mut working(4, seed);
        group.crash(0);
        (0..2).for_each(|_| replace(group, 1));
        for id in 7..=9 {
            let key = TestKeys::of(id).unwrap().public();
            let request = Request::Replace { old: NodeId::new(id - 3), new: NodeId::new(id), key };
            assert_eq!(group.ask(OPERATOR, &request), Ok(Outcome::Changed));
        }
        (7..=9).for_each(|id| _ = group.add_host(NodeId::new(id), Disk::default()).unwrap());
        group.run(Span::secs(30));
        start_with_first_contacts(group, 0, 4);
        assert_first_follows(group);
    }
}
