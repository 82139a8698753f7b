//! Changes of the members of a hybrid group.

use super::*;
use quorate::__private::sandbox::Disk;
use quorate::id::NodeId;
use quorate::member::{Keys, Output};

fn add(id: u64) -> Request<Command> {
    Request::Add(NodeId::new(id), TestKeys::of(id).unwrap().public())
}

fn remove(id: u64) -> Request<Command> {
    Request::Remove(NodeId::new(id))
}

/// Makes a change, and lets all that start later know the new members.
#[track_caller]
fn change(group: &mut Sandbox<Full>, request: &Request<Command>) {
    assert_eq!(group.ask(OPERATOR, request), Ok(Outcome::Changed));
    group.run(Span::secs(3));
    let voters = member(group, leader_that_runs(group)).voters();
    let nodes = Vec::from_iter(voters.map(|it| Sandbox::<Full>::node(it.number())));
    group.config = group.config.clone().with_contacts(nodes);
    (0..CLIENTS).for_each(|it| group.users[it] = group.new_user(it).unwrap());
}

fn leader_that_runs(group: &Sandbox<Full>) -> usize {
    let running = group.members().filter(|it| it.status() == Status::Running);
    running.filter_map(Member::leader).last().unwrap().number() as usize - 1
}

#[track_caller]
fn replace(group: &mut Sandbox<Full>, old: u64, new: u64) {
    group.add_host(NodeId::new(new), Disk::default()).unwrap();
    change(group, &add(new));
    change(group, &remove(old));
}

#[test]
fn slots_are_used_again_below_the_limit_of_the_backend() {
    let config = Sandbox::<Full>::config(4).with_limits(Limits { members: 5, ..SMALL });
    let group = &mut started(&config, 1);
    (5..=8).for_each(|id| replace(group, id - 4, id));
}

/// The council that ends still executes the addition, so its last state has the new node in the seat of a former member.
#[test]
fn a_node_that_is_added_right_after_a_removal_takes_part() {
    let config = Sandbox::<Full>::config(5).with_limits(Limits { members: 5, ..SMALL });
    let group = &mut started(&config.with_election_timeout(Span::secs(1)), 1);
    group.hosts.iter_mut().for_each(|it| it.link.latency = Span::millis(10));
    assert_eq!(stock(group, 1), Outcome::Done(1));
    group.run(Span::secs(5));
    group.crash(4);
    group.add_host(NodeId::new(6), Disk::default()).unwrap();
    assert_eq!(group.ask(OPERATOR, &remove(5)), Ok(Outcome::Changed));
    group.client_link.latency = Span::millis(10);
    assert!((0..100).any(|_| group.ask(OPERATOR, &add(6)) == Ok(Outcome::Changed)));
    assert_reaches(group, 5, [1, 0, 0]);
}

#[test]
fn a_member_that_was_down_while_all_others_were_replaced_twice_follows_its_new_contacts() {
    let group = &mut founded::<Full>(5, 1);
    group.crash(0);
    (2..=9).for_each(|id| replace(group, id, id + 4));
    stock(group, 1);
    group.start(0).unwrap();
    assert_reaches(group, 5, [1, 0, 0]);
}

#[test]
fn a_removed_member_reports_its_unmerged_changes_and_a_client_merges_them() {
    let group = &mut founded::<Full>(5, 1);
    group.hosts[0].sides = 2;
    group.run(Span::secs(5));
    let like = Request::Anyway(Command::Like("ann".into()));
    assert_eq!(group.ask(1, &like), Ok(Outcome::Unmerged(0)));
    change(group, &remove(1));
    group.hosts[0].sides = 1;
    group.run(Span::secs(30));
    assert!(group.hosts[0].told.ends_with(&[Output::Orphaned(1), Output::Status(Status::Left)]));
    let wanted = quorate::group::Mergeable::document(member(group, 1).state()).wanted();
    let part = member(group, 0).orphans().unwrap().missing(&wanted, 500).unwrap();
    assert_eq!(group.ask(0, &Request::Normal(Command::Merge(part.delta))), Ok(Outcome::Done(0)));
    assert_reaches(group, 4, [0, 0, 1]);
}

#[test]
fn all_may_lose_power_at_any_moment_of_a_change() {
    for (millis, is_removal) in (0..40).step_by(4).flat_map(|it| [(it, false), (it, true)]) {
        let group = &mut founded::<Full>(5, millis);
        stock(group, 1);
        group.add_host(NodeId::new(6), Disk::default()).unwrap();
        begin(group, OPERATOR, &if is_removal { remove(1) } else { add(6) });
        group.run(Span::millis(millis));
        restart_all(group);
        group.run(Span::secs(10));
        assert_eq!(group.users[OPERATOR].outcome, Some(Outcome::Changed), "{millis} {is_removal}");
        assert_eq!(group.ask(1, &Request::Critical(Command::Stock(1))), Ok(Outcome::Done(2)));
        assert_reaches(group, if is_removal { 4 } else { 6 }, [2, 0, 0]);
        assert_eq!(member(group, 0).status() == Status::Left, is_removal);
    }
}

#[test]
fn all_may_lose_power_at_any_moment_of_the_founding() {
    for step in (0..120).step_by(3) {
        let group = &mut started(&Sandbox::<Full>::config(4), step);
        for _ in 0..2 {
            (0..step).for_each(|_| group.advance(group.now.mono.after(Span::secs(1))));
            restart_all(group);
        }
        assert_eq!(group.ask(1, &Request::Critical(Command::Stock(1))), Ok(Outcome::Done(1)));
        assert_reaches(group, 4, [1, 0, 0]);
    }
}
