//! A first leader returns while the others enter the founders into their roster. It takes their identity, even if its own is smaller.

use super::{
    Trouble, cut_off_first_leader, first_difference, link_only, run_until, start_with_timeout,
};
use quorate::id::{Index, Slot};
use quorate::raft::Raft;
use quorate_kit::Kind;
use quorate_kit::simulated::{Computer, World, short_log};

const ALL: [u8; 4] = [1, 2, 3, 4];

/// Node 2 has led first. Nodes 1, 3 and 4 have gone on without it, and have each applied so many entries or more.
fn overtaken_by_three(seed: u8, entries: u64) -> World {
    let mut world = World::new(Kind::Raft.founders(4));
    for (id, millis) in [(1, 1_000), (2, 150), (3, 1_000), (4, 500)] {
        start_with_timeout(&mut world, id, millis, Computer::new(id + seed));
    }
    assert_eq!(cut_off_first_leader(&mut world, &ALL), 2);
    for id in [1, 3, 4] {
        while world[id].server.raft().unwrap().commit().number() < entries {
            run_until(&mut world, &ALL, 5_000, |it| it.commit().number() >= entries).unwrap();
            for other in [1, 3, 4] {
                world.turn(other);
            }
        }
    }
    world
}

#[test]
fn four_founders_form_one_group_whenever_their_first_leader_returns() {
    // With some of these computers, the first leader has the smaller identity.
    for seed in (0..60).step_by(10) {
        for entries in 1..=5 {
            let mut world = overtaken_by_three(seed, entries);
            link_only(&mut world, &[(1, 2)]);
            world.pass(1_000);
            world.cuts.clear();
            world.pass(4_000);
            let grants = ALL.into_iter().any(|id| world.grants(id, 7, id.into()));
            assert!(grants, "seed {seed}, {entries} entries:\n{}", world.logs());
            for id in ALL {
                assert_eq!(first_difference(&world, [1, id]), None);
                assert!(world[id].server.raft().unwrap().commit().number() > 5);
            }
        }
    }
}

/// Node 2 leads first, and has the smaller identity. Node 5 misses its return, and has only nodes 1 and 2 in its roster. The others
/// compact their logs. Then nodes 3, 4 and 5 must serve without those two, so the return must not have changed the identity.
fn miss_the_return_of_the_first_leader(others_restart: bool) {
    let (mut world, all) = (World::new(Kind::Raft.founders(5)), [1, 2, 3, 4, 5]);
    for (id, millis) in [(1, 1_000), (2, 150), (3, 1_000), (4, 500), (5, 1_000)] {
        let computer = Computer::new(id);
        computer.state().limits = short_log;
        start_with_timeout(&mut world, id, millis, computer);
    }
    assert_eq!(cut_off_first_leader(&mut world, &all), 2);
    run_until(&mut world, &all, 5_000, |it| it.commit() > Index::ZERO).unwrap();
    world.cut(5, [1, 3]);
    let has_applied = |it: &Raft| it.config().me == Slot::new(4) && it.commit() > Index::ZERO;
    run_until(&mut world, &all, 5_000, has_applied).unwrap();
    world.cut(5, 1..=4);
    world.pass(2_000);
    world.cuts.retain(|it| it.0 == 5 || it.1 == 5);
    world.pass(4_000);
    let leader = world.leader();
    (1..=60).for_each(|client| assert!(world.grants(leader, client, client)));
    world.pass(500);
    assert!(world[2].server.raft().unwrap().log().start().index > Index::ZERO);
    if others_restart {
        world.restart_each(1..=4);
    }
    world.kill_each([1, 2]);
    world.cuts.clear();
    world.pass(10_000);
    let grants = (3..=5).any(|id| world.grants(id, 70, 70 + u64::from(id)));
    assert!(grants, "{}", world.logs());
}

#[test]
fn a_founder_that_has_missed_the_return_of_the_first_leader_takes_part() {
    miss_the_return_of_the_first_leader(false);
}

#[test]
fn such_a_founder_takes_part_after_the_others_have_restarted_from_snapshots() {
    miss_the_return_of_the_first_leader(true);
}

/// The first leader returns at a random moment of the founding, over random links, while founders restart.
fn return_at_random(seed: u64) -> Result<(), String> {
    let count = 3 + (seed % 4) as u8;
    let mut it = Trouble::new(seed, count, seed % 8 >= 4);
    let all = Vec::from_iter(1..=count);
    all.iter().for_each(|id| it.start(*id));
    let first = cut_off_first_leader(&mut it.world, &all);
    it.world.cut(first, 1..=count);
    let entries = 1 + it.rng.below(count.into());
    run_until(&mut it.world, &all, 5_000, |it| it.commit().number() >= entries);
    for _ in 0..it.rng.below(3 * u64::from(count)) {
        let id = it.any();
        it.world.turn(id);
    }
    for _ in 0..3 {
        all.iter().for_each(|id| it.world.cut(*id, 1..=count));
        for one in [first, it.any()] {
            let other = it.any();
            it.world.cuts.retain(|it| ![(one, other), (other, one)].contains(it));
        }
        it.world.pass(it.rng.below(1_500));
        if it.rng.below(2) == 0 {
            let id = it.any();
            it.world.restart(id);
        }
    }
    // With an even count, `recover` would stop half of the founders.
    it.count -= 1 - count % 2;
    it.recover()
}

#[test]
fn three_to_six_founders_form_one_group_whenever_their_first_leader_returns() {
    // With the seeds from 23 on, one log would get two identities if members that know each other took the smaller one.
    for seed in (0..8).chain([23, 27, 42, 57, 97]) {
        return_at_random(seed).unwrap_or_else(|why| panic!("seed {seed}:\n{why}"));
    }
}

/// The same for the core's `Member`. Its leader adds to the roster only after a commit, so an overtaken one knows no other founder.
mod members {
    use quorate::__private::sandbox::{Route, Sandbox};
    use quorate::data::{Command, Data};
    use quorate::lease::Name;
    use quorate::limits::{Limits, SERVER};
    use quorate::member::client::{Outcome, Request};
    use quorate::member::{Member, Raft, Status};
    use quorate::time::Span;

    type Group = Sandbox<Raft<Data>>;

    fn member(group: &Group, at: usize) -> &Member<Raft<Data>> {
        group.hosts[at].member.as_ref().unwrap()
    }

    fn any(group: &mut Group) -> usize {
        group.rng.below(group.hosts.len() as u64) as usize
    }

    /// Lets only these pairs of hosts reach each other. The other frames under way are lost.
    fn link_only(group: &mut Group, is_linked: impl Fn(usize, usize) -> bool) {
        let count = group.hosts.len();
        let pairs = (0..count).flat_map(|from| (0..count).map(move |to| (from, to)));
        let cut = pairs.filter(|&(from, to)| !is_linked(from, to) && !is_linked(to, from));
        group.cuts = cut.map(|(from, to)| Route::Frame(from, to)).collect();
        group.flights.retain(|_, it| !group.cuts.contains(&it.0));
    }

    /// The first leader is cut off until the others have begun to commit. Returns the group and that leader.
    fn overtaken(founders: u64, seed: u64) -> (Group, usize) {
        let limits = Limits { members: 6, entries: 64, runs: 16, batch: 8, ..SERVER };
        let config = Group::config(founders).with_limits(limits);
        let mut group = Group::new(&config, Data::default(), seed).unwrap();
        let leader = |it: &Group| {
            (0..it.hosts.len()).find(|at| member(it, *at).leader() == Some(it.node_at(*at)))
        };
        assert!(group.run_until(Span::secs(30), |it| leader(it).is_some()));
        let first = leader(&group).unwrap();
        link_only(&mut group, |one, other| one != first && other != first);
        let entries = 1 + group.rng.below(founders + 1);
        group.run_until(Span::secs(5), |it| {
            it.members().any(|it| it.commit_index().number() >= entries)
        });
        let pause = group.rng.below(4_000);
        group.run(Span::micros(pause));
        (group, first)
    }

    /// The first leader reaches one founder after another, and at last all.
    fn meet_single_founders(group: &mut Group, first: usize, restarts: bool) {
        for _ in 0..3 {
            let pairs = [(first, any(group)), (any(group), any(group))];
            link_only(group, |one, other| pairs.contains(&(one, other)));
            let pause = group.rng.below(1_500);
            group.run(Span::millis(pause));
            let at = any(group);
            if restarts && group.hosts[at].member.is_some() {
                group.crash(at);
                group.start(at).unwrap();
            }
        }
        group.cuts.clear();
    }

    fn add(group: &mut Group) -> bool {
        let command = Command::Add { name: Name::new("count").unwrap(), amount: 1 };
        matches!(group.ask(0, &Request::Normal(command)), Ok(Outcome::Done(_)))
    }

    /// All members that run must come to apply a new command.
    #[track_caller]
    fn assert_all_take_part(group: &mut Group, seed: u64) {
        let is_done = (0..3).any(|_| add(group));
        let last = group.members().map(Member::commit_index).max();
        let has_all =
            |it: &Member<_>| it.status() == Status::Running && Some(it.commit_index()) >= last;
        let have_all = group.run_until(Span::secs(20), |it| it.members().all(has_all));
        let all = Vec::from_iter(group.members().map(|it| (it.status(), it.commit_index())));
        assert!(is_done && have_all, "seed {seed}: {all:?}");
    }

    #[test]
    fn three_to_six_members_form_one_group_whenever_their_first_leader_returns() {
        for seed in 0..16 {
            let (mut group, first) = overtaken(3 + seed % 4, seed);
            meet_single_founders(&mut group, first, seed >= 8);
            assert_all_take_part(&mut group, seed);
        }
    }

    #[test]
    fn a_member_that_was_down_takes_part_after_the_others_have_restarted_from_snapshots() {
        for seed in 0..8 {
            let (mut group, first) = overtaken(3 + seed % 4, seed);
            let count = group.hosts.len();
            group.crash((first + 1) % count);
            meet_single_founders(&mut group, first, false);
            assert_all_take_part(&mut group, seed);
            (0..100).for_each(|_| assert!(add(&mut group)));
            (0..count).for_each(|at| group.start(at).unwrap());
            assert_all_take_part(&mut group, seed);
        }
    }
}
