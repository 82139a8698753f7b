//! Changes of the members of a group with Raft alone, with a fault at the worst moment.

use super::*;
use quorate::__private::sandbox::{Disk, Route};
use quorate::id::NodeId;
use quorate::member::{Config, Input, Stop};

type Group = Sandbox<Plain>;

fn founded_with(config: &Config) -> Group {
    let mut group = Group::new(config, Shop::default(), 1).unwrap();
    assert_eq!(stock(&mut group, 1), Outcome::Done(1));
    group
}

#[track_caller]
fn until(group: &mut Group, holds: impl Fn(&Group) -> bool) {
    assert!(group.run_until(Span::secs(120), holds));
}

/// Lets later starts and new clients know the voters, as the member at this place knows them.
fn update_contacts(group: &mut Group, at: usize) {
    let nodes = Vec::from_iter(member(group, at).voters().map(|it| Group::node(it.number())));
    group.config = group.config.clone().with_contacts(nodes);
}

/// Lets a node join, and returns its place.
#[track_caller]
fn join(group: &mut Group, node: u64) -> usize {
    let at = group.add_host(NodeId::new(node), Disk::default()).unwrap();
    until(group, |it| member(it, at).voters().any(|it| it.number() == node));
    update_contacts(group, at);
    at
}

#[track_caller]
fn replace(group: &mut Group, old: u64, new: u64) {
    let at = join(group, new);
    group.step(at, Input::Remove(NodeId::new(old))).unwrap();
    until(group, |it| member(it, at).voters().all(|it| it.number() != old));
    update_contacts(group, at);
    group.run(Span::secs(2));
}

/// Dissertation 4.2.2. Only the member that leaves may have the entry, and then the other one cannot be elected.
#[test]
fn a_group_of_two_survives_a_cut_at_any_moment_of_its_leaders_removal() {
    for moment in 0..40 {
        let group = &mut founded::<Plain>(2, 1);
        let at = leader(group);
        group.hosts[at].link.latency = Span::millis(20);
        group.step(at, Input::Remove(group.node_at(at))).unwrap();
        group.run(Span::millis(5 * moment));
        group.hosts[at].sides = 2;
        group.run(Span::secs(1));
        group.hosts[at].sides = 1;
        restart_all(group);
        assert_eq!(stock(group, 1), Outcome::Done(1), "{moment}");
    }
}

#[test]
fn the_only_founder_of_a_grown_group_founds_no_second_one_with_empty_files() {
    for knows_members in [true, false] {
        let config = Group::config(1).with_election_timeout(Span::secs(1));
        let group = &mut founded_with(&config);
        (2..=3).for_each(|it| _ = join(group, it));
        group.run(Span::secs(1));
        if !knows_members {
            group.config = config;
        }
        group.hosts[0].disk = Disk::default();
        group.start(0).unwrap();
        until(group, |it| !matches!(member(it, 0).status(), Status::Starting | Status::Waiting));
        assert_eq!(member(group, 0).status(), Status::Stopped(Stop::LostDisk));
    }
}

#[test]
fn two_erased_founders_found_no_second_group_beside_the_members_that_have_joined() {
    let group = &mut founded::<Plain>(2, 1);
    (3..=5).for_each(|it| _ = join(group, it));
    for at in 0..2 {
        group.hosts[at].disk = Disk::default();
        group.hosts[at].sides = 2;
        group.start(at).unwrap();
    }
    group.run(Span::secs(1));
    assert!((0..2).all(|at| member(group, at).status() == Status::Waiting));
    group.hosts.iter_mut().for_each(|it| it.sides = 1);
    until(group, |it| (0..2).all(|at| member(it, at).status() == Status::Stopped(Stop::LostDisk)));
}

#[test]
fn a_founder_whose_other_contacts_have_not_joined_yet_founds_the_group() {
    founded_with(&Group::config(1).with_contacts((1..=3).map(Group::node)));
}

#[test]
fn a_member_learns_its_removal_although_all_that_it_knows_were_replaced_too() {
    for replaced in [&[3, 2][..], &[3, 2, 1]] {
        let group = &mut founded::<Plain>(3, 1);
        group.crash(2);
        replaced.iter().zip(4..).for_each(|(old, new)| replace(group, *old, new));
        group.start(2).unwrap();
        until(group, |it| member(it, 2).status() == Status::Left);
    }
}

#[test]
fn a_node_that_died_as_it_joined_blocks_no_slot_and_learns_of_its_removal() {
    let group = &mut founded_with(&Group::config(3).with_limits(Limits { members: 6, ..SMALL }));
    let late = group.add_host(NodeId::new(100), Disk::default()).unwrap();
    until(group, |it| member(it, late).applied().entry.index.number() > 0);
    group.hosts[late].kill();
    group.run(Span::secs(1));
    assert_eq!(member(group, 0).voters().count(), 3);
    (1..=9).for_each(|old| replace(group, old, old + 3));
    group.start(late).unwrap();
    until(group, |it| member(it, late).status() == Status::Left);
}

#[test]
fn a_client_follows_any_number_of_replacements() {
    let group = &mut founded::<Plain>(3, 1);
    for old in 1..=40 {
        replace(group, old, old + 3);
        assert_eq!(stock(group, 1), Outcome::Done(old));
    }
}

/// Puts a host on this side of a cut, and drops the frames under way that would cross it.
fn move_to(group: &mut Group, at: usize, side: u8) {
    group.hosts[at].sides = side;
    let hosts = &group.hosts;
    group.flights.retain(|_, it| match it.0 {
        Route::Frame(from, to) => hosts[from].sides & hosts[to].sides != 0,
        _ => true,
    });
}

/// Only the learner has the entry that promotes it. It would take the votes of two newcomers for those of their slots' former owners.
#[test]
fn a_learner_whose_promotion_was_overwritten_is_not_elected_by_new_owners_of_slots() {
    let group = &mut founded_with(&Group::config(3).with_limits(Limits { members: 4, ..SMALL }));
    group.run(Span::secs(1));
    let [first, stays, leaves] = [0, 1, 2].map(|it| (leader(group) + it) % 3);
    let late = group.add_host(NodeId::new(4), Disk::default()).unwrap();
    until(group, |it| member(it, first).voters().count() == 4);
    group.hosts[late].sides = 2;
    move_to(group, first, 2);
    // These clients make the learner's log long, and then end.
    for user in CLIENTS..CLIENTS + 30 {
        let client = group.new_user(user).unwrap();
        group.users.push(client);
        begin(group, user, &Request::Normal(Command::Stock(1)));
    }
    group.run(Span::millis(80));
    group.users.truncate(CLIENTS);
    group.crash(first);
    for (old, left) in [(first, 2), (leaves, 1)] {
        group.step(stays, Input::Remove(group.node_at(old))).unwrap();
        until(group, |it| member(it, stays).voters().count() == left);
        group.run(Span::secs(1));
    }
    assert_eq!(stock(group, 1), Outcome::Done(2));
    update_contacts(group, stays);
    for node in 5..=6 {
        let at = group.add_host(NodeId::new(node), Disk::default()).unwrap();
        group.run_until(Span::secs(10), |it| member(it, at).status() == Status::Running);
        move_to(group, at, 2);
    }
    let leads = |it: &Group, at| member(it, at).leader() == Some(it.node_at(at));
    let applied = member(group, late).applied().entry;
    group.run(Span::secs(5));
    assert!(leads(group, stays));
    assert_eq!((leads(group, late), member(group, late).applied().entry), (false, applied));
}

#[test]
fn a_member_that_is_cut_off_does_not_make_a_client_forget_its_other_contacts() {
    let group = &mut founded::<Plain>(3, 1);
    replace(group, 1, 4);
    group.hosts[2].sides = 2;
    replace(group, 2, 5);
    replace(group, 4, 6);
    for count in 1..=12 {
        group.users[0] = group.new_user(0).unwrap();
        assert_eq!(stock(group, 1), Outcome::Done(count));
    }
}

#[test]
fn two_erased_founders_with_their_first_contacts_found_no_second_group() {
    let group = &mut founded::<Plain>(2, 1);
    let config = group.config.clone();
    (3..=5).for_each(|it| _ = join(group, it));
    group.run(Span::secs(1));
    assert!(leader(group) < 2);
    group.config = config;
    for at in 0..2 {
        group.hosts[at].disk = Disk::default();
        group.start(at).unwrap();
    }
    group.run(Span::secs(10));
    assert_eq!([0, 1].map(|at| member(group, at).status()), [Status::Stopped(Stop::LostDisk); 2]);
}

/// Until its log has a configuration of its time, a newcomer knows only those in which its slot is a founder's.
#[test]
fn a_newcomer_in_a_founders_slot_calls_itself_a_voter_only_once_it_is_one() {
    let group = &mut founded_with(&Group::config(3).with_limits(Limits { members: 3, ..SMALL }));
    group.step(0, Input::Remove(NodeId::new(3))).unwrap();
    group.run(Span::secs(2));
    let at = join(group, 4);
    assert_eq!(member(group, at).status(), Status::Running);
    assert_eq!(member(group, leader(group)).voters().count(), 3);
}

fn voters(group: &Group, at: usize) -> Vec<u64> {
    let mut all = Vec::from_iter(member(group, at).voters().map(NodeId::number));
    all.sort_unstable();
    all
}

fn replacement(old: u64, new: u64) -> Input<'static> {
    Input::Replace { old: NodeId::new(old), new: NodeId::new(new) }
}

#[test]
fn a_replaced_member_stays_until_its_successor_votes() {
    for old in 1..=3 {
        let group = &mut founded::<Plain>(3, old);
        group.step(0, replacement(old, 4)).unwrap();
        group.run(Span::secs(20));
        assert_eq!(voters(group, 0), [1, 2, 3]);
        let at = group.add_host(NodeId::new(4), Disk::default()).unwrap();
        until(group, |it| {
            assert!(
                it.members().all(|it| it.status() != Status::Running || it.voters().count() != 2)
            );
            member(it, old as usize - 1).status() == Status::Left
        });
        assert_eq!(voters(group, at), Vec::from_iter((1..=4).filter(|it| *it != old)));
    }
}

#[test]
fn the_only_member_is_replaced_by_one_request() {
    let group = &mut founded::<Plain>(1, 1);
    assert!(group.step(0, replacement(1, 1)).is_err());
    assert!(group.step(0, replacement(7, 2)).is_err());
    group.step(0, replacement(1, 2)).unwrap();
    group.add_host(NodeId::new(2), Disk::default()).unwrap();
    until(group, |it| member(it, 0).status() == Status::Left);
    assert_eq!(voters(group, 1), [2]);
}

#[test]
fn without_a_free_slot_only_a_silent_member_gives_way() {
    let group = &mut founded_with(&Group::config(3).with_limits(Limits { members: 3, ..SMALL }));
    group.add_host(NodeId::new(4), Disk::default()).unwrap();
    group.run(Span::secs(2));
    group.step(0, replacement(3, 4)).unwrap();
    group.run(Span::secs(20));
    assert_eq!(voters(group, 0), [1, 2, 3]);
    group.crash(2);
    until(group, |it| voters(it, 0) == [1, 2, 4]);
}

#[test]
fn a_newcomer_that_has_died_is_pending_and_can_be_removed() {
    let group = &mut founded::<Plain>(3, 1);
    let pending = |it: &Group| Vec::from_iter(member(it, 0).pending().map(NodeId::number));
    let at = group.add_host(NodeId::new(4), Disk::default()).unwrap();
    until(group, |it| pending(it) == [4]);
    group.crash(at);
    group.run(Span::secs(20));
    assert_eq!(pending(group), [4]);
    group.step(0, Input::Remove(NodeId::new(4))).unwrap();
    until(group, |it| pending(it).is_empty());
    assert_eq!(voters(group, 0), [1, 2, 3]);
}

#[test]
fn a_successor_may_die_at_any_moment_beside_its_dead_predecessor() {
    for moment in 0..60 {
        let group = &mut founded::<Plain>(3, 1);
        group.crash(2);
        group.run(Span::secs(3));
        group.step(0, replacement(3, 4)).unwrap();
        group.run(Span::secs(1));
        let at = group.add_host(NodeId::new(4), Disk::default()).unwrap();
        group.run(Span::millis(10 * moment));
        group.crash(at);
        group.run(Span::secs(3));
        assert_eq!(stock(group, 1), Outcome::Done(1), "{moment}");
    }
}

#[test]
fn a_replacement_whose_successor_does_not_come_is_visible_and_removes_nobody() {
    let group = &mut founded_with(&Group::config(3).with_limits(Limits { members: 3, ..SMALL }));
    group.step(0, replacement(3, 4)).unwrap();
    group.crash(2);
    group.run(Span::secs(20));
    assert!(member(group, 0).pending().eq([NodeId::new(4)]));
    group.step(0, Input::Remove(NodeId::new(4))).unwrap();
    group.run(Span::secs(1));
    group.add_host(NodeId::new(4), Disk::default()).unwrap();
    group.run(Span::secs(20));
    assert_eq!(voters(group, 0), [1, 2, 3]);
    assert_eq!(member(group, 0).pending().count(), 0);
}

#[test]
fn a_group_of_two_without_a_free_slot_refuses_a_replacement() {
    let group = &mut founded_with(&Group::config(2).with_limits(Limits { members: 2, ..SMALL }));
    group.run(Span::secs(2));
    assert!(group.step(0, replacement(2, 3)).is_err());
}
