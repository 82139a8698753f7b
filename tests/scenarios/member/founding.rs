//! Founders of a group with Raft alone that are erased, or miss its beginning.

use super::*;
use quorate::__private::sandbox::Disk;
use quorate::id::NodeId;
use quorate::member::Input;

type Group = Sandbox<Plain>;

fn unfounded(founders: u64, seed: u64) -> Group {
    let limits = Limits { members: 6, entries: 64, ..SMALL };
    Group::new(&Group::config(founders).with_limits(limits), Shop::default(), seed).unwrap()
}

/// Founders that have accepted each other, and have no entry yet.
fn acquainted(founders: u64, seed: u64) -> Group {
    let mut group = unfounded(founders, seed);
    until(&mut group, |it| it.members().all(|it| it.status() == Status::Running));
    group
}

#[track_caller]
fn until(group: &mut Group, holds: impl Fn(&Group) -> bool) {
    assert!(group.run_until(Span::secs(30), holds));
}

fn erase(group: &mut Group, at: usize) {
    group.hosts[at].disk = Disk::default();
    group.start(at).unwrap();
}

fn heal(group: &mut Group) {
    group.hosts.iter_mut().for_each(|it| it.sides = 1);
}

/// A slow founder reaches only the leader, for a moment. Then it reaches only an erased founder.
fn glimpse_of_the_leader(restarts: bool) {
    for millis in (0..120).step_by(4) {
        let group = &mut acquainted(3, 1);
        group.hosts[0].sides = 2;
        assert_eq!(stock(group, 100), Outcome::Done(100));
        let (first, erased) = (leader(group), 3 - leader(group));
        if restarts {
            group.start(0).unwrap();
        }
        group.hosts[first].sides = 3;
        group.run(Span::millis(millis));
        group.crash(first);
        group.hosts[erased].sides = 2;
        erase(group, erased);
        group.run(Span::secs(3));
        group.start(first).unwrap();
        assert_eq!(stock(group, 1), Outcome::Done(101), "after {millis} ms");
    }
}

#[test]
fn a_founder_that_learns_of_the_group_still_refuses_an_erased_one() {
    glimpse_of_the_leader(false);
}

#[test]
fn a_founder_that_restarts_and_learns_of_the_group_still_refuses_an_erased_one() {
    glimpse_of_the_leader(true);
}

#[test]
fn a_founder_that_has_met_only_the_second_disk_elects_no_leader_with_it() {
    for millis in (0..120).step_by(2) {
        let group = &mut acquainted(3, 1);
        group.crash(0);
        assert_eq!(stock(group, 100), Outcome::Done(100));
        let (first, erased) = (leader(group), 3 - leader(group));
        (group.hosts[0].sides, group.hosts[erased].sides) = (2, 2);
        erase(group, erased);
        group.start(0).unwrap();
        group.run(Span::secs(1));
        group.hosts[0].sides = 3;
        group.run(Span::millis(millis));
        group.crash(first);
        group.run(Span::secs(3));
        group.start(first).unwrap();
        assert_eq!(stock(group, 1), Outcome::Done(101), "after {millis} ms");
    }
}

#[test]
fn two_first_leaders_that_met_different_disks_go_on_without_the_third_founder() {
    let leads = |it: &Group, at: usize| member(it, at).leader() == Some(it.hosts[at].node);
    for seed in 0..20 {
        let group = &mut acquainted(3, seed);
        group.hosts[0].sides = 2;
        until(group, |it| leads(it, 1) || leads(it, 2));
        let (first, second) = (leader(group), 3 - leader(group));
        erase(group, 0);
        group.run(Span::millis(3));
        group.start(first).unwrap();
        group.hosts[second].sides = 3;
        group.run_until(Span::secs(2), |it| leads(it, second));
        group.crash(0);
        begin(group, 0, &Request::Normal(Command::Stock(1)));
        assert_reaches(group, 2, [1, 0, 0]);
    }
}

/// Lets a node join, and then removes a founder.
fn replace(group: &mut Group, founder: usize, node: u64) {
    let (old, new) = (group.hosts[founder].node, NodeId::new(node));
    let at = group.add_host(new, Disk::default()).unwrap();
    until(group, |it| member(it, at).voters().any(|it| it == new));
    group.step(at, Input::Remove(old)).unwrap();
    until(group, |it| member(it, founder).status() == Status::Left);
    group.run(Span::secs(1));
}

fn returns_after_the_others_were_replaced(group: &mut Group) {
    group.crash(2);
    assert_eq!(stock(group, 1), Outcome::Done(1));
    replace(group, 0, 4);
    replace(group, 1, 5);
    group.start(2).unwrap();
    assert_reaches(group, 3, [1, 0, 0]);
}

#[test]
fn a_founder_with_entries_is_let_in_by_members_that_have_joined() {
    returns_after_the_others_were_replaced(&mut founded(3, 1));
}

#[test]
fn a_founder_without_entries_is_let_in_by_members_that_have_joined() {
    returns_after_the_others_were_replaced(&mut acquainted(3, 1));
}

#[test]
fn two_founders_that_restart_go_on_after_the_erased_first_leader_has_stopped() {
    for seed in 0..40 {
        let group = &mut acquainted(3, seed);
        until(group, |it| it.members().any(|it| it.leader().is_some()));
        let [first, second, slow] = [0, 1, 2].map(|it| (leader(group) + it) % 3);
        group.hosts[slow].sides = 2;
        group.run(Span::millis(10));
        group.crash(first);
        heal(group);
        group.start(slow).unwrap();
        group.run(Span::millis(30));
        erase(group, first);
        group.run(Span::millis(30));
        if matches!(member(group, first).status(), Status::Stopped(_)) {
            group.start(second).unwrap();
            group.start(slow).unwrap();
            begin(group, 0, &Request::Normal(Command::Stock(1)));
            assert_reaches(group, 2, [1, 0, 0]);
        }
    }
}
