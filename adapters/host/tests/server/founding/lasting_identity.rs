//! All nodes that have applied entries of one log have one identity, and keep it.

use super::{
    FIVE, THREE, Trouble, cut_off_first_leader, first_difference, link_only, run_until,
    start_with_timeout, unfounded,
};
use quorate::id::{Index, NodeId, Slot};
use quorate::lease::Table;
use quorate::raft::Raft;
use quorate_host::disk::Disk as _;
use quorate_host::storage::platform::Platform as _;
use quorate_host::wire::frame::{self, Kind};
use quorate_host::wire::introduction::{Answer, Description, FirstFrame};
use quorate_host::wire::protocol::Ask;
use quorate_kit::simulated::{
    Computer, FOLDER, GROUP, Launch, Parts as _, World, config_of, port, short_log,
};
use quorate_sim::__private::few_or_all;
use std::collections::BTreeMap;

const ALL: [u8; 5] = [1, 2, 3, 4, 5];

/// What a node says about itself.
fn description(world: &mut World, id: u8) -> Description {
    let inquiry = frame::encode(Kind::Hello, GROUP, &FirstFrame::Inquiry).unwrap();
    world.say(port(id), &inquiry).take::<Answer>(Kind::Hello, GROUP).by
}

pub(super) fn identity(world: &mut World, id: u8) -> u64 {
    description(world, id).identity.unwrap()
}

pub(super) fn commit(world: &World, id: u8) -> u64 {
    world[id].server.raft().unwrap().commit().number()
}

/// An empty computer whose node soon compacts its log.
pub(super) fn computer(seed: u8) -> Computer {
    let computer = Computer::new(seed);
    computer.state().limits = short_log;
    computer
}

/// Lets the leader grant sixty leases. That compacts the logs.
pub(super) fn compact(world: &mut World) {
    let leader = world.leader();
    (100..160).for_each(|lease| assert!(world.grants(leader, lease, lease)));
    world.pass(500);
    assert!(world[leader].server.raft().unwrap().log().start().index > Index::ZERO);
}

/// Heals the network. Then these nodes must have one identity, and apply a new entry.
#[track_caller]
pub(super) fn assert_united(world: &mut World, ids: &[u8], case: &str) {
    world.cuts.clear();
    world.pass(8_000);
    let identities = Vec::from_iter(ids.iter().map(|id| identity(world, *id)));
    let is_one = identities.iter().all(|it| *it == identities[0]);
    assert!(is_one, "{case}: {identities:x?}{}", world.logs());
    let leader = world.leader();
    assert!(world.grants(leader, 9, 9), "{case}{}", world.logs());
    world.pass(500);
    for id in ids {
        assert_eq!(commit(world, *id), commit(world, leader), "{case}{}", world.logs());
    }
}

/// Node 2 leads first, in vain. Nodes 1, 3 and 4 go on without it, and node 4 leads them. Node 5 has not run yet.
pub(super) fn overtaken_without_the_fifth(seed: u8) -> World {
    let mut world = World::new(FIVE);
    for (id, millis) in [(1, 1_000), (2, 150), (3, 1_000), (4, 300)] {
        start_with_timeout(&mut world, id, millis, computer(seed + id));
    }
    assert_eq!(cut_off_first_leader(&mut world, &[1, 2, 3, 4]), 2);
    world.pass(5_000);
    assert_eq!(world.leader(), 4);
    world
}

/// Node 5 starts, and answers the first message of a leader. That leader stalls for a moment, in which node 5 reaches the rival
/// and takes its identity. Then the leader sends its entries on the connection that it still has.
fn start_the_fifth(world: &mut World, leader: u8, rival: u8, computer: Computer) {
    world.cut(5, world.started().into_iter().filter(|id| *id != leader));
    start_with_timeout(world, 5, 1_000, computer);
    let has_heard = |it: &Raft| it.config().me == Slot::new(4) && it.leader().is_some();
    run_until(world, &world.started(), 3_000, has_heard).unwrap();
    world.suspended = Some(leader);
    world.cuts.remove(&(5, rival));
    world.pass(100);
    assert_eq!(world[5].said("so it takes their identity"), 1, "{}", world.logs());
    world.suspended = None;
    let has_applied = |it: &Raft| it.config().me == Slot::new(4) && it.commit() > Index::ZERO;
    run_until(world, &world.started(), 200, has_applied);
}

/// The leader's connection to the late founder was accepted before that one took the identity of node 2.
#[test]
fn a_late_founder_applies_entries_only_under_the_identity_of_their_leader() {
    let mut world = overtaken_without_the_fifth(0);
    let before = identity(&mut world, 4);
    start_the_fifth(&mut world, 4, 2, computer(5));
    world.cut(5, 1..=4);
    let own = identity(&mut world, 5);
    assert!(own == before || commit(&world, 5) == 0, "{own:x} and {before:x}{}", world.logs());
}

#[test]
fn a_group_keeps_its_identity_when_a_late_founder_meets_its_overtaken_first_leader() {
    // With some of these computers, the first leader has the smaller identity.
    for seed in [0, 10, 20, 30] {
        let mut world = overtaken_without_the_fifth(seed);
        let before = identity(&mut world, 4);
        start_the_fifth(&mut world, 4, 2, computer(seed + 5));
        assert_united(&mut world, &ALL, &format!("seed {seed}"));
        assert_eq!(identity(&mut world, 4), before, "seed {seed}{}", world.logs());
    }
}

#[test]
fn a_late_founder_that_has_met_an_overtaken_first_leader_returns_after_the_group_has_compacted() {
    for seed in [0, 10] {
        let mut world = overtaken_without_the_fifth(seed);
        start_the_fifth(&mut world, 4, 2, computer(seed + 5));
        world.cut(5, 1..=4);
        compact(&mut world);
        world.restart_each([1, 3, 4]);
        assert_united(&mut world, &ALL, &format!("seed {seed}"));
    }
}

/// Starts this leader and nodes 2 and 3 on empty computers. The latter lose their connection, so neither is elected.
fn found_with_two_and_three(world: &mut World, leader: u8, seed: u8) {
    for (id, millis) in [(leader, 300), (2, 1_000), (3, 1_000)] {
        start_with_timeout(world, id, millis, Computer::new(seed + id));
    }
    world.pass(100);
    world.cut(2, [3]);
    world.pass(5_000);
    world.cuts.retain(|it| ![(2, 3), (3, 2)].contains(it));
}

/// Nodes 1, 2 and 3 found a group, in which nodes 6 and 7 take the places of nodes 2 and 3. Those are erased, and found a second group
/// with node 4. Node 5 has not run yet.
pub(super) fn two_groups_that_wait_for_the_fifth() -> World {
    let mut world = World::new(FIVE);
    found_with_two_and_three(&mut world, 1, 0);
    for (joins, leaves) in [(6, 2), (7, 3)] {
        let computer = Computer::new(joins);
        world.admit(joins, &computer);
        start_with_timeout(&mut world, joins, 1_000, computer);
        world.pass(2_000);
        world.ask_leader(Ask::Leave { node: NodeId::new(leaves) });
        world.pass(2_000);
    }
    world.kill_each([2, 3]);
    assert!(world.grants(1, 7, 1), "{}", world.logs());
    [1, 6, 7].into_iter().for_each(|id| world.cut(id, 2..=4));
    found_with_two_and_three(&mut world, 4, 10);
    (200..220).for_each(|lease| assert!(world.grants(4, lease, lease), "{}", world.logs()));
    world
}

/// Node 5 takes the identity of the second group, and then the entries of the first one arrive.
#[test]
fn a_late_founder_does_not_mix_the_logs_of_two_groups() {
    let mut world = two_groups_that_wait_for_the_fifth();
    start_the_fifth(&mut world, 1, 4, Computer::new(5));
    world.cuts.retain(|it| it.0 != 5 && it.1 != 5);
    world.cut(5, [1, 6, 7]);
    world.pass(5_000);
    let commits = [1, 4, 5].map(|id| commit(&world, id));
    let difference = first_difference(&world, [4, 5]);
    assert_eq!(difference, None, "commits {commits:?}{}", world.logs());
    assert_eq!(commit(&world, 5), commit(&world, 4), "{}", world.logs());
}

/// The identity under which each disk has applied its first entry, by node and incarnation.
type Seen = BTreeMap<u8, BTreeMap<u64, u64>>;

/// Nodes with applied entries must keep their identity, and share it exactly if they share their log.
fn check(world: &mut World, seen: &mut Seen) -> Result<(), String> {
    let mut applied = BTreeMap::new();
    for id in world.live() {
        world.settle();
        if world[id].stopped.is_some() || commit(world, id) == 0 {
            continue;
        }
        let said = description(world, id);
        let now = said.identity.unwrap();
        let first = seen.entry(id).or_default().entry(said.node.incarnation.number());
        if *first.or_insert(now) != now {
            return Err(format!("node {id} has taken another identity"));
        }
        applied.insert(id, now);
    }
    for (one, own) in &applied {
        for (other, theirs) in &applied {
            if (own == theirs) != first_difference(world, [*one, *other]).is_none() {
                return Err(format!("nodes {one} and {other} have {own:x} and {theirs:x}"));
            }
        }
    }
    Ok(())
}

/// Founders crash, start late and lose connections. With some seeds one of them loses its disk.
fn found_at_random(seed: u64) -> Result<(), String> {
    let count = [5, 3, 5, 4, 5][(seed % 5) as usize];
    let mut it = Trouble::new(seed, count, seed % 4 == 3);
    let mut seen = Seen::new();
    for step in 1..=6 + seed % 12 {
        it.step(step);
        check(&mut it.world, &mut seen)?;
        if seed % 3 == 2 && it.erased.is_empty() && it.rng.below(4) == 0 {
            let id = it.any();
            it.kill(id);
            it.erased.push(id);
            it.world.start_on(id, Computer::new(id).volume_snapshot());
        }
    }
    (1..=count).for_each(|id| it.start(id));
    it.world.cuts.clear();
    (0..10).try_for_each(|_| {
        it.world.pass(500);
        check(&mut it.world, &mut seen)
    })
}

#[test]
fn nodes_of_one_log_keep_one_identity_through_random_foundings() {
    let seeds = 0..few_or_all(12, 150);
    let failed =
        seeds.filter_map(|seed| Some(format!("seed {seed}: {}", found_at_random(seed).err()?)));
    assert_eq!(Vec::from_iter(failed), [""; 0]);
}

/// Lets a node join with an empty disk, in place of its incarnation in the roster.
pub(super) fn replace(world: &mut World, id: u8) {
    let config = config_of(quorate_kit::Kind::Raft.founders(0), id);
    let computer = computer(100 + id);
    let mut joining = computer.joining(&config.clone().into_raft());
    let roster = world[world.leader()].server.replica::<Table>().unwrap().roster();
    let lost = roster.members().find(|it| it.1.life.node == NodeId::new(id.into()));
    joining.replace(lost.unwrap().1.life.incarnation).unwrap();
    world.complete_join(joining, World::ask_leader);
    world.start_as(Launch { config, computer, ..world.launch(id) });
    world.pass(3_000);
}

/// The first leader has node 1 in its roster. It has also met the lost disk, so only that roster lets it follow.
#[test]
fn a_first_leader_returns_after_its_group_has_replaced_a_disk_and_started_from_snapshots() {
    for needs_all in [false, true] {
        for seed in few_or_all(&[0][..], &[0, 10, 20, 30]) {
            let mut world = unfounded(5, needs_all);
            ALL.into_iter().for_each(|id| world.start_on(id, computer(seed + id)));
            let first = cut_off_first_leader(&mut world, &ALL);
            world.pass(5_000);
            let lost = if first == 5 { 4 } else { 5 };
            world.kill(lost);
            world.pass(2_000);
            replace(&mut world, lost);
            compact(&mut world);
            let before = identity(&mut world, lost);
            world.restart_each(ALL.into_iter().filter(|id| *id != lost));
            assert_united(&mut world, &ALL, &format!("seed {seed}, {needs_all}"));
            assert_eq!(identity(&mut world, first), before);
        }
    }
}

/// Node 1 has acknowledged an entry of node 2, which is then erased and founds a second group with node 3. That group has node 1 in its
/// roster, but the roster of node 1 lacks node 3. After the snapshots, the first terms no longer tell the logs apart.
#[test]
fn a_founder_stays_out_of_a_second_group_whose_members_its_roster_lacks() {
    let mut world = World::new(THREE);
    [1, 3].into_iter().for_each(|id| start_with_timeout(&mut world, id, 1_000, computer(id)));
    world.pass(100);
    let third = world.kill(3);
    start_with_timeout(&mut world, 2, 150, computer(2));
    let has_entry =
        |it: &Raft| it.config().me == Slot::new(0) && it.log().last().index > Index::ZERO;
    run_until(&mut world, &[1, 2], 8_000, has_entry).unwrap();
    link_only(&mut world, &[(2, 3)]);
    world.start_on(2, computer(12));
    world.start_on(3, third);
    world.pass(6_000);
    compact(&mut world);
    world.restart_each([2, 3]);
    assert_eq!(commit(&world, 1), 0);
    world.cuts.clear();
    world.pass(5_000);
    assert_eq!(world[1].said("so it takes their identity"), 0, "{}", world.logs());
    assert!(world[1].said("belongs to another group") > 0, "{}", world.logs());
}

/// Stops a node, and replaces the identity in its file `group`, if it has one.
fn stop_and_rewrite(world: &mut World, id: u8, change: impl Fn(Option<u64>) -> Option<u64>) {
    let disk = world.kill(id).open(FOLDER.as_ref()).unwrap();
    let Ok(file) = disk.open("group") else { return };
    let mut old = vec![0; usize::try_from(disk.length(&file).unwrap()).unwrap()];
    disk.read_at(&file, 0, &mut old).unwrap();
    let (identity, rest) = postcard::take_from_bytes::<Option<u64>>(&old[..old.len() - 4]).unwrap();
    let mut new = postcard::to_stdvec(&change(identity)).unwrap();
    new.extend(rest);
    new.extend(crc_fast::crc32_iscsi(&new).to_le_bytes());
    disk.remove("group").unwrap();
    let file = disk.create("group", 0).unwrap();
    disk.write_at(&file, 0, &new).unwrap();
    disk.sync(&file).and_then(|()| disk.sync_folder()).unwrap();
}

/// Three founders that have granted lease 7.
fn served(compacts: bool) -> World {
    let mut world = World::new(THREE);
    (1..=3).for_each(|id| world.start_on(id, computer(id)));
    world.pass(3_000);
    assert!(world.grants(world.leader(), 7, 1));
    world.pass(500);
    if compacts {
        compact(&mut world);
    }
    world
}

/// Restarts three such founders with these identities. Returns the one on which they agree.
fn unite(identities: [Option<u64>; 3], compacts: bool) -> u64 {
    let mut world = served(compacts);
    (1..=3).zip(identities).for_each(|(id, it)| stop_and_rewrite(&mut world, id, |_| it));
    world.start_each(1..=3);
    assert_united(&mut world, &[1, 2, 3], &format!("{identities:x?}, {compacts}"));
    assert!(!world.grants(world.leader(), 7, 2));
    identity(&mut world, 1)
}

#[test]
fn members_with_unmarked_identities_take_the_smallest_also_after_snapshots() {
    for compacts in [false, true] {
        assert_eq!(unite([Some(5), Some(5), Some(3)], compacts), 3);
        assert_eq!(unite([Some(4), None, Some(6)], compacts), 4);
    }
}

#[test]
fn a_group_without_an_identity_gets_an_unmarked_one() {
    assert_ne!(unite([None; 3], true) & 0xffff, 0x1de7);
}

#[test]
fn members_with_the_same_first_entry_take_the_smaller_identity_although_it_is_marked() {
    assert_eq!(unite([Some(0x5_0000), Some(0x5_0000), Some(0x3_1de7)], false), 0x3_1de7);
    assert_eq!(unite([Some(0x2_0000), Some(0x4_1de7), Some(0x3_1de7)], false), 0x2_0000);
}

/// Founders are upgraded in the middle of a troubled founding, so their identities have no mark.
fn upgrade_at_random(seed: u64) -> Result<(), String> {
    let count = if seed.is_multiple_of(3) { 3 } else { 5 };
    let mut it = Trouble::new(seed, count, false);
    (1..=3 + seed % 8).for_each(|client| it.step(client));
    (1..=count).for_each(|id| it.start(id));
    for id in 1..=count {
        stop_and_rewrite(&mut it.world, id, |identity| identity.map(|it| it & !0xffff));
    }
    it.recover()
}

#[test]
fn any_majority_finishes_a_founding_that_began_with_unmarked_identities() {
    for seed in 0..few_or_all(6, 200) {
        upgrade_at_random(seed).unwrap_or_else(|why| panic!("seed {seed}:\n{why}"));
    }
}

/// Nodes 3 and 5 have the same uncommitted entries, and know each other. Node 4 is ahead, and its identity is greater.
#[test]
fn two_founders_with_an_unmarked_identity_do_not_hold_each_other_back() {
    upgrade_at_random(134).unwrap_or_else(|why| panic!("{why}"));
}

/// The error about a damaged file `group` advises to remove it. The two nodes elect a leader before the third one returns.
#[test]
fn a_member_returns_after_the_two_others_have_lost_their_group_files() {
    for compacts in [false, true] {
        let mut world = served(compacts);
        world.kill(3);
        [1, 2].into_iter().for_each(|id| super::restart_forgetful(&mut world, id));
        world.pass(3_000);
        world.start(3);
        assert_united(&mut world, &[1, 2, 3], &format!("compacts: {compacts}"));
    }
}
