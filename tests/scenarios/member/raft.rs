//! Members with Raft alone.

use super::*;
use quorate::__private::sandbox::{Disk, Route};
use quorate::Refused;
use quorate::id::NodeId;
use quorate::member::{Bytes, Input, Output, Stop, client};
use quorate::membership::roster::Unfit;
use std::collections::{BTreeMap, BTreeSet};

type Group = Sandbox<Plain>;

#[test]
fn a_member_that_was_down_gets_a_snapshot_and_all_restart_from_theirs() {
    let group = &mut founded::<Plain>(3, 1);
    group.crash(leader(group));
    (1..=600).for_each(|it| assert_eq!(stock(group, 1), Outcome::Done(it)));
    for _ in 0..2 {
        restart_all(group);
        assert_reaches(group, 3, [600, 0, 0]);
    }
}

/// Three founders that have just started, with one free slot.
fn unfounded(seed: u64) -> Group {
    let limits = Limits { members: 4, entries: 64, ..SMALL };
    Group::new(&Group::config(3).with_limits(limits), Shop::default(), seed).unwrap()
}

/// Three founders that have accepted each other, and have no entry yet.
fn acquainted(seed: u64) -> Group {
    let mut group = unfounded(seed);
    assert_soon(&mut group, |it| it.members().all(|it| it.status() == Status::Running));
    assert!(group.members().all(|it| it.leader().is_none()));
    group
}

fn start_with(group: &mut Group, at: usize, disk: Disk) {
    group.hosts[at].disk = disk;
    group.start(at).unwrap();
}

fn join(group: &mut Group, node: u64) -> usize {
    group.add_host(NodeId::new(node), Disk::default()).unwrap()
}

fn remove(group: &mut Group, at: usize, node: u64) -> Result<(), Refused> {
    group.step(at, Input::Remove(NodeId::new(node)))
}

fn voters(member: &Member<Plain>) -> BTreeSet<u64> {
    member.voters().map(NodeId::number).collect()
}

#[track_caller]
fn assert_soon(group: &mut Group, holds: impl Fn(&Group) -> bool) {
    let is_there = group.run_until(Span::secs(60), holds);
    let all = group.members().map(|it| (it.status(), it.leader(), it.applied().entry, voters(it)));
    assert!(is_there, "{:?}", Vec::from_iter(all));
}

#[track_caller]
fn assert_status(group: &mut Group, at: usize, status: Status) {
    assert_soon(group, |it| member(it, at).status() == status);
}

/// Asserts that these nodes come to run, and to know each other as the voters.
#[track_caller]
fn assert_voters(group: &mut Group, nodes: &[u64]) {
    let agrees =
        |it: &&Member<Plain>| it.status() == Status::Running && voters(it).iter().eq(nodes);
    assert_soon(group, |it| it.members().filter(agrees).count() == nodes.len());
}

#[test]
fn an_erased_disk_elects_no_leader_that_lacks_an_answered_command() {
    for seed in 0..4 {
        let group = &mut founded::<Plain>(3, seed);
        let [first, erased, slow] = [0, 1, 2].map(|it| (leader(group) + it) % 3);
        group.hosts[slow].sides = 2;
        assert_eq!(stock(group, 100), Outcome::Done(100));
        group.hosts[erased].sides = 2;
        start_with(group, erased, Disk::default());
        assert_status(group, erased, Status::Stopped(Stop::LostDisk));
        group.hosts[first].sides = 2;
        assert_eq!(stock(group, 10), Outcome::Done(110));
    }
}

#[test]
fn a_founder_whose_log_lacks_the_roster_elects_no_leader_with_an_erased_one() {
    for seed in 0..8 {
        let group = &mut unfounded(seed);
        assert_soon(group, |it| {
            it.members()
                .all(|it| it.status() == Status::Running && (seed < 4 || it.leader().is_some()))
        });
        let slow = if seed < 4 { 0 } else { (leader(group) + 1) % 3 };
        group.hosts[slow].sides = 2;
        assert_eq!(stock(group, 100), Outcome::Done(100));
        let erased = 3 - slow - leader(group);
        group.hosts[erased].sides = 2;
        start_with(group, erased, Disk::default());
        group.run(Span::secs(8));
        group.hosts.iter_mut().for_each(|it| it.sides = 1);
        assert_reaches(group, 2, [100, 0, 0]);
    }
}

#[test]
fn an_erased_follower_stops_whether_it_has_founded_or_joined() {
    let group = &mut founded::<Plain>(4, 1);
    let joined = join(group, 5);
    assert_voters(group, &[1, 2, 3, 4, 5]);
    for at in [(leader(group) + 1) % 4, joined] {
        start_with(group, at, Disk::default());
        assert_status(group, at, Status::Stopped(Stop::LostDisk));
    }
    assert_eq!(stock(group, 10), Outcome::Done(10));
}

#[test]
fn a_disk_of_another_group_stops_and_is_still_good_in_its_own() {
    let [group, other] = &mut [1, 2].map(|seed| founded::<Plain>(3, seed));
    assert_eq!(stock(other, 500), Outcome::Done(500));
    start_with(group, 1, other.hosts[1].disk.clone());
    assert_status(group, 1, Status::Stopped(Stop::OtherGroup));
    assert_eq!(stock(group, 10), Outcome::Done(10));
    start_with(other, 1, group.hosts[1].disk.clone());
    assert_reaches(other, 3, [500, 0, 0]);
}

#[test]
fn a_founder_with_other_limits_stays_outside() {
    let group = &mut acquainted(1);
    group.config = Group::config(3);
    start_with(group, 2, Disk::default());
    assert_eq!(stock(group, 1), Outcome::Done(1));
    assert_eq!(member(group, 2).status(), Status::Waiting);
    assert!(group.hosts[2].told.contains(&Output::Foreign(NodeId::new(1))));
}

#[test]
fn an_older_disk_of_a_leader_or_a_follower_stops_for_good() {
    for (at, all_restart) in (0..3).flat_map(|at| [(at, false), (at, true)]) {
        let group = &mut founded::<Plain>(3, 1);
        let older = group.hosts[at].disk.clone();
        assert_eq!(stock(group, 1), Outcome::Done(1));
        group.run(Span::millis(50));
        if all_restart {
            group.run(Span::secs(2));
            restart_all(group);
        }
        start_with(group, at, older);
        assert_status(group, at, Status::Stopped(Stop::OlderDisk));
        group.hosts[at].sides = 2;
        for _ in 0..2 {
            restart_all(group);
            assert_status(group, at, Status::Stopped(Stop::OlderDisk));
        }
        assert_eq!(stock(group, 1), Outcome::Done(2));
    }
}

#[test]
fn a_node_joins_through_a_follower_and_gets_a_snapshot_and_votes() {
    let group = &mut founded::<Plain>(2, 1);
    (1..=300).for_each(|it| assert_eq!(stock(group, 1), Outcome::Done(it)));
    group.config = group.config.clone().with_contacts([Group::node(2 - leader(group) as u64)]);
    join(group, 9);
    assert_voters(group, &[1, 2, 9]);
    group.crash(leader(group));
    assert_eq!(stock(group, 1), Outcome::Done(301));
    assert_reaches(group, 2, [301, 0, 0]);
}

#[test]
fn a_join_survives_a_power_failure_at_any_point() {
    for millis in (0..160).step_by(3) {
        let group = &mut founded::<Plain>(1, millis);
        join(group, 2);
        group.run(Span::millis(millis));
        restart_all(group);
        assert_voters(group, &[1, 2]);
    }
}

#[test]
fn any_member_removes_any_member() {
    for (at, gone) in (0..9).map(|it| (it / 3, it % 3)) {
        let group = &mut founded::<Plain>(3, 1);
        remove(group, at, gone as u64 + 1).unwrap();
        assert_status(group, gone, Status::Left);
        restart_all(group);
        assert_status(group, gone, Status::Left);
        assert_eq!(stock(group, 1), Outcome::Done(1));
    }
}

#[test]
fn neither_a_stranger_nor_the_last_member_is_removed() {
    let group = &mut founded::<Plain>(1, 1);
    assert_eq!(remove(group, 0, 2), Err(Refused::Unfit(Unfit::NotHere)));
    assert_eq!(remove(group, 0, 1), Err(Refused::Unfit(Unfit::LastMember)));
}

#[test]
fn a_founder_that_was_down_learns_of_its_removal() {
    for group in &mut [acquainted(1), founded(3, 1)] {
        group.crash(2);
        assert_eq!(stock(group, 1), Outcome::Done(1));
        remove(group, 0, 3).unwrap();
        assert_voters(group, &[1, 2]);
        group.start(2).unwrap();
        assert_status(group, 2, Status::Left);
    }
}

#[test]
fn an_erased_founder_founds_nothing_with_one_that_has_forgotten_it() {
    let group = &mut acquainted(1);
    group.crash(2);
    assert_eq!(stock(group, 1), Outcome::Done(1));
    group.crash(1);
    start_with(group, 0, Disk::default());
    group.start(2).unwrap();
    group.run(Span::secs(30));
    assert!(group.members().all(|it| it.leader().is_none()));
    group.start(1).unwrap();
    assert_eq!(stock(group, 1), Outcome::Done(2));
}

#[test]
fn four_slots_serve_for_many_replacements() {
    let group = &mut unfounded(1);
    group.faults = LOSSY;
    assert_voters(group, &[1, 2, 3]);
    for lost in 1..=40 {
        assert_eq!(stock(group, 1), Outcome::Done(lost));
        group.crash(lost as usize - 1);
        remove(group, lost as usize, lost).unwrap();
        group.config = group.config.clone().with_contacts([lost + 1, lost + 2].map(Group::node));
        group.users[0] = group.new_user(0).unwrap();
        join(group, lost + 3);
        assert_voters(group, &[lost + 1, lost + 2, lost + 3]);
    }
    assert_reaches(group, 3, [40, 0, 0]);
}

/// Runs for a time, and returns all datagrams that were under way.
fn record(group: &mut Group, time: Span) -> Vec<(Route, Bytes)> {
    let (mut all, end) = (BTreeMap::new(), group.now.mono.after(time));
    while group.now.mono < end {
        all.extend(group.flights.clone());
        group.advance(end);
    }
    all.into_values().collect()
}

fn replay(group: &mut Group, datagrams: &[(Route, Bytes)], within: Span) {
    for it in datagrams {
        let at = group.now.mono.after(Span::micros(group.rng.below(within.as_micros())));
        group.flights.insert((at, group.rng.draw()), it.clone());
    }
}

#[test]
fn frames_of_earlier_disks_and_runs_stop_no_member_and_bring_none_back() {
    let (earlier, group, second) = (&mut unfounded(1), &mut unfounded(2), Span::secs(1));
    let mut late = record(earlier, second);
    replay(group, &late, Span::millis(20));
    late.extend(record(group, second));
    let older = group.hosts[0].disk.clone();
    join(group, 4);
    late.extend(record(group, second));
    remove(group, 0, 4).unwrap();
    late.extend(record(group, second));
    let right = group.hosts[0].disk.clone();
    for wrong in [older, Disk::default(), earlier.hosts[0].disk.clone()] {
        start_with(group, 0, wrong);
        late.extend(record(group, second));
        assert!(matches!(member(group, 0).status(), Status::Stopped(_)));
    }
    // A follower may have accepted the run of the older disk, so the next run must be a later one.
    group.hosts[0].sides = 2;
    start_with(group, 0, right);
    group.run(second);
    group.hosts[0].sides = 1;
    group.start(0).unwrap();
    replay(group, &late, second);
    group.run(second.times(2));
    // The only free slot is still free.
    join(group, 5);
    assert_voters(group, &[1, 2, 3, 5]);
}

/// `QUORATE_SEEDS` asks for more of them.
fn seeds() -> impl Iterator<Item = u64> {
    let count = std::env::var("QUORATE_SEEDS").map_or(30, |it| it.parse().unwrap());
    (0..count).inspect(|seed| println!("seed {seed}"))
}

#[test]
fn a_disk_that_is_erased_during_the_founding_stops_no_other_founder() {
    // With the last seed, two founders meet different disks of the third.
    for seed in seeds().chain([2962]) {
        let group = &mut unfounded(seed);
        group.faults = Faults { late: 200, ..LOSSY };
        let millis = group.rng.below(20 << (seed % 6));
        group.run(Span::millis(millis));
        start_with(group, 2, Disk::default());
        group.run(Span::secs(5));
        group.faults = Faults::default();
        assert_eq!(stock(group, 1), Outcome::Done(1));
        assert_soon(group, |it| {
            it.members()
                .take(2)
                .all(|it| (it.status(), it.state().figures()[0]) == (Status::Running, 1))
        });
    }
}

#[test]
fn crashes_and_a_bad_network_stop_no_member_and_lose_no_answered_command() {
    for seed in seeds() {
        let group = &mut unfounded(seed);
        group.faults = Faults { lost: 100, doubled: 200, late: 100 };
        let (mut asked, mut answered) = (0, 0);
        join(group, 4);
        for round in 0..80 {
            if let Some(Outcome::Done(sum)) = group.users[0].outcome.take() {
                assert!(answered < sum && sum <= asked);
                answered = sum;
            }
            asked += u64::from(
                group.step_user(0, client::Input::Ask(&Request::Normal(Command::Stock(1)))).is_ok(),
            );
            let [at, fate, millis] =
                [group.hosts.len() as u64, 8, 300].map(|it| group.rng.below(it));
            let at = at as usize;
            if round == 40 {
                join(group, 5);
            }
            if round > 40 {
                let _ = remove(group, at, 1);
            }
            if fate < 2 {
                group.crash(at);
            }
            if fate < 3 {
                group.start(at).unwrap();
            }
            group.hosts[at].sides = if fate == 3 { 2 } else { 1 };
            group.run(Span::millis(millis));
            assert!(group.members().all(|it| !matches!(it.status(), Status::Stopped(_))));
        }
        group.faults = Faults::default();
        group.hosts.iter_mut().for_each(|it| it.sides = 1);
        assert_status(group, 1, Status::Running);
        let _ = remove(group, 1, 1);
        assert_status(group, 0, Status::Left);
        assert_voters(group, &[2, 3, 4, 5]);
        assert_soon(group, |it| quorate::Machine::deadline(&it.users[0].client).is_none());
        let Outcome::Done(sum) = stock(group, 0) else { panic!("no answer") };
        assert!((answered..=asked).contains(&sum));
        assert_reaches(group, 4, [sum, 0, 0]);
    }
}

#[test]
fn an_idle_group_writes_nothing() {
    let mut group = founded::<Plain>(3, 1);
    let [before, after] = [10, 130].map(|seconds| {
        group.run(Span::secs(seconds));
        group.hosts.iter().map(|it| it.disk.durable.clone()).collect::<Vec<_>>()
    });
    assert!(before == after);
}

#[test]
fn a_leader_whose_disk_hangs_while_it_is_idle_steps_down() {
    for seed in 0..4 {
        let group = &mut founded::<Plain>(3, seed);
        for pause in [300, 5] {
            assert!(matches!(stock(group, 1), Outcome::Done(_)));
            group.run(Span::millis(pause));
        }
        let hung = leader(group);
        group.hosts[hung].hangs = true;
        group.run(Span::secs(2));
        assert_eq!(stock(group, 1), Outcome::Done(3), "seed {seed}");
        assert_ne!(leader(group), hung);
    }
}
