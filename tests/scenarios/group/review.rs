//! Long uncommitted tails, hurried epochs, quiescing without a member, and states for backups.

use super::states::{ANN, BOB, Size, acquire, custody};
use super::world::{Packet, SMALL, Sip, World};
use quorate::StateMachine;
use quorate::group::{Charter, Command, Decree, Group, Input};
use quorate::hlc::Stamp;
use quorate::id::{ClientId, Index, Members, Slot, Term};
use quorate::lease::Custody;
use quorate::limits::{Limits, SERVER};
use quorate::raft::{self, Message};
use quorate::replica::{self, Header, Replica, Request};
use quorate::rules::{RAISER, RulesNumber};
use std::collections::BTreeMap;

/// A report has 64 points, and the log has room for all the leaders that may fail.
const MEDIUM: Limits = Limits { entries: 512, runs: 128, batch: 8, ..SERVER };

fn raft_of<S: StateMachine<Command: Command>>(world: &World<S>, at: usize) -> &raft::Raft {
    world.groups[at].replica().raft()
}

/// Whether the member takes a proposal of so many requests.
fn propose<S: StateMachine<Command: Command>>(
    world: &mut World<S>,
    at: usize,
    count: usize,
) -> bool {
    let requests = vec![Request::Open { client: ClientId::new(100) }; count];
    let before = raft_of(world, at).log().last();
    world.step(at, Input::Replica(replica::Input::Submit { requests: &requests }));
    raft_of(world, at).log().last() != before
}

fn new_charter<C: Command>(limits: &Limits) -> Charter<C, Sip> {
    Charter::with_rules(Members::first(4), limits, RulesNumber::NEWEST)
}

fn with_rules(rules: RulesNumber) -> Custody {
    let mut it = custody();
    it.set_rules_number(rules);
    it
}

/// Replaces the members by new ones with empty logs.
fn found(
    world: &mut World<Custody>,
    charter: Charter<<Custody as StateMachine>::Command, Sip>,
    rests: bool,
) {
    for at in 0..4 {
        let raft = raft::Config { rests, ..raft_of(world, at).config().clone() };
        let (clock, roster) = Default::default();
        let replica = Replica::new(
            replica::Config { raft, clock, roster },
            with_rules(charter.rules_number().unwrap()),
        );
        world.groups[at] = Group::quiescing(replica.unwrap()).unwrap();
    }
    world.flights.clear();
    world.charter = charter;
    world.tell_charter();
}

/// For how many of 3,000 ms there is a leader while full openings wait, and this member is down.
fn led_without(down: usize) -> usize {
    let mut world = World::new(SMALL, custody);
    world.is_up[down] = false;
    world.run(1_000);
    let mut led = 0;
    for millis in 0..3_500 {
        while world.charter.queue().len() < 6 {
            world.order(ANN, &Decree::Critical(acquire("door", "ann", 1)));
        }
        world.run(1);
        led += usize::from(millis >= 500 && world.leader().is_some());
    }
    led
}

/// The epochs that are not hurried must not all have the same first leader.
#[test]
fn full_openings_leave_time_for_normal_commands_whichever_member_is_down() {
    let led = [0, 1, 2, 3].map(led_without);
    assert!(
        led.iter().all(|it| *it > 300),
        "ms with a leader, by the member that is down: {led:?}"
    );
}

fn certify_next<S: StateMachine<Command: Command>>(world: &mut World<S>) -> bool {
    let epoch = world.charter.opening().epoch + 1;
    (0..4).for_each(|at| world.step(at, Input::Certify { epoch }));
    world.run(10_000);
    world.charter.checkpoints()[0].at.entry.term.epoch() >= epoch
}

#[test]
fn a_backup_gets_a_state_that_was_too_large_before() {
    let mut world = World::new(Limits { snapshot: 4_096, ..SERVER }, Size::default);
    assert!(certify_next(&mut world));
    assert!(world.submit(10_000));
    world.run(10);
    assert!(!certify_next(&mut world), "the state is too large");
    let sequence = world.critical(ANN, 10);
    world.run(1_000);
    assert_eq!(world.response(0, ANN, sequence), Some(10));
    assert!(certify_next(&mut world), "the state is small again");
}

/// The follower has quiesced before its messages are lost, so it runs no timer and asks for no votes. The host wakes the leader.
#[test]
fn a_quiesced_follower_that_was_cut_off_for_a_moment_catches_up() {
    let mut world = World::new(SMALL, custody);
    found(&mut world, new_charter(&SMALL), true);
    world.run(2_000);
    let leader = world.leader().unwrap();
    let cut = (leader + 1) % 4;
    assert!((0..4).all(|at| raft_of(&world, at).is_quiesced()));
    world.passes = Box::new(move |_, to, _| to != cut);
    assert!(propose(&mut world, leader, 2));
    world.run(400);
    world.passes = Box::new(|_, _, _| true);
    world
        .step(leader, Input::Replica(replica::Input::Suspect(raft_of(&world, leader).config().me)));
    world.run(1_000);
    assert_eq!(raft_of(&world, cut).commit(), raft_of(&world, leader).commit());
}

fn backup_of(replica: &Replica<Custody>) -> Vec<u8> {
    let mut bytes = Vec::new();
    replica.write_backup_as(|it| Some(*it), (0, Members::first(4)), &mut bytes).unwrap();
    bytes
}

/// Whether a group that begins with this backup answers a critical command. None if the charter refuses the backup.
fn answers_after(world: &mut World<Custody>, backup: &[u8]) -> Option<bool> {
    found(world, new_charter(&SMALL).beginning_at(backup).ok()?, false);
    (0..4).for_each(|at| world.step(at, Input::State(backup)));
    world.run(1_000);
    let sequence = world.critical(BOB, acquire("other", "bob", 60));
    world.run(5_000);
    Some(world.response(0, BOB, sequence).is_some())
}

#[test]
fn a_group_begins_with_a_backup_and_certifies_the_next_one() {
    let mut world = World::new(SMALL, custody);
    assert!(world.submit(acquire("door", "ann", 600)));
    world.run(100);
    let backup = backup_of(world.groups[0].replica());
    assert_eq!(answers_after(&mut world, &backup), Some(true));
    assert!(certify_next(&mut world));
}

#[test]
fn a_backup_from_before_the_first_entry_is_refused_or_works() {
    let mut world = World::new(SMALL, custody);
    found(&mut world, new_charter(&SMALL), true);
    let backup = backup_of(world.groups[0].replica());
    assert_ne!(answers_after(&mut world, &backup), Some(false), "{:?}", world.modes());
}

#[test]
fn a_charter_does_not_begin_with_bytes_that_are_no_snapshot() {
    let bytes = b"this is a text, and not the snapshot of any group";
    assert!(replica::base_of(bytes).is_err());
    assert!(new_charter::<u64>(&SMALL).beginning_at(bytes).is_err());
}

/// The longest tail that C6 allows: half a window of proposals, a due command, and the no-op entries of leaders that failed.
#[test]
fn a_full_tail_and_many_failed_leaders_lose_no_committed_proposal() {
    let mut world = World::new(MEDIUM, custody);
    let leader = world.leader().unwrap();
    let [long, short, lagging] = [1, 2, 3].map(|nth| (leader + nth) % 4);
    assert!(world.submit(acquire("short", "ann", 1)));
    world.run(10);
    let (due, _) = world.groups[leader].replica().state().due().unwrap();
    world.run(due.since(world.stamp()).as_millis() - 30);
    world.passes = Box::new(move |_, to, _| to != lagging);
    assert!(propose(&mut world, leader, 5));
    world.run(5);
    let committed = raft_of(&world, leader).commit();
    world.passes = Box::new(move |_, to, _| to == long || to == leader);
    while propose(&mut world, leader, 2) {}
    world.run(60);
    assert_eq!(raft_of(&world, long).log().last().index, committed.plus(65));
    (world.is_up[leader], world.is_ordering) = (false, false);
    world.passes = Box::new(move |from, _, packet| match packet {
        Packet::Raft(Header { message: Message::Append { .. }, .. }, _) => false,
        Packet::Raft(Header { message: Message::PreVote { .. }, .. }, _) => from == long,
        _ => true,
    });
    for _ in 0..1_000 {
        world.run(1_000);
        if raft_of(&world, long).log().last().index >= committed.plus(65 + 31) {
            break;
        }
    }
    world.run(20_000);
    assert_eq!(raft_of(&world, long).log().last().index, committed.plus(65 + 31));
    [long, short, lagging].into_iter().for_each(|it| world.restart(it, custody()));
    world.order_what_waits();
    world.critical(BOB, acquire("other", "bob", 1));
    world.run(150);
    let opening = world.charter.opening();
    assert_eq!((opening.epoch, opening.base.entry.index), (1, committed));
}

struct Random(u64);

impl Random {
    fn below(&mut self, end: usize) -> usize {
        self.0 =
            self.0.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        (self.0 >> 33) as usize % end
    }
}

/// No member commits another entry than one that any member has committed before.
fn check(world: &World<Custody>, known: &mut BTreeMap<Index, (Term, Stamp)>, seed: u64) {
    for group in &world.groups {
        let (replica, log) = (group.replica(), group.replica().raft().log());
        let mut index = log.start().index;
        for entry in replica.entries(index.next(), replica.raft().commit()) {
            index = index.next();
            let it = (log.term_at(index).unwrap(), entry.stamp);
            assert_eq!(*known.entry(index).or_insert(it), it, "seed {seed}, {index:?}");
        }
    }
}

fn search(seed: u64) {
    let mut random = Random(seed);
    let limits =
        [SMALL, MEDIUM, Limits { window: 3, ..SMALL }, Limits { batch: 32, window: 5, ..MEDIUM }]
            [random.below(4)];
    let (mut world, mut known) = (World::new(limits, custody), BTreeMap::new());
    let rules = RulesNumber::new([5, 6][random.below(2)]).unwrap();
    found(&mut world, Charter::with_rules(Members::first(4), &limits, rules), false);
    let raises_at = random.below(60);
    for nth in 0..120 {
        if nth == raises_at {
            let to = RulesNumber::NEWEST;
            world.order(RAISER, &Decree::RaiseRules { to, command: Custody::raise_rules(to) });
        }
        let at = random.below(4);
        match random.below(12) {
            0 | 1 => {
                let lost = random.below(1 << 16) & random.below(1 << 16);
                world.passes = Box::new(move |from, to, _| lost >> (from * 4 + to) & 1 == 0);
            }
            2 => world.passes = Box::new(move |_, to, _| to != at),
            3 => world.restart(at, with_rules(rules)),
            4 => {
                world.is_heard = [0, 1, 2, 3].map(|it| it != at);
                world.critical(ANN, acquire("door", "ann", 1));
            }
            5 => world.clocks_set_by += random.below(400) as i64 - 200,
            6 => world.step(
                at,
                Input::Replica(replica::Input::Transfer(Slot::new(random.below(4) as u8))),
            ),
            7 => _ = world.submit(acquire("short", "bob", 1)),
            _ => {
                let most = 1 + random.below(limits.batch);
                for _ in 0..random.below(40) {
                    for at in 0..4 {
                        propose(&mut world, at, random.below(most + 1));
                    }
                }
            }
        }
        world.run([0, 1, 2, 3, 40, 300][random.below(6)]);
        check(&world, &mut known, seed);
    }
    world.passes = Box::new(|_, _, _| true);
    world.is_heard = [true; 4];
    world.run(5_000);
    let sequence = world.critical(BOB, acquire("last", "bob", 1));
    world.run(3_000);
    check(&world, &mut known, seed);
    assert!(world.response(0, BOB, sequence).is_some(), "seed {seed}: {:?}", world.modes());
    let is_taken = (0..1_000).any(|_| {
        world.run(1);
        world.leader().is_some_and(|leader| propose(&mut world, leader, 2))
    });
    assert!(is_taken, "seed {seed}: {:?}", world.modes());
}

#[test]
fn what_was_committed_stays_under_random_faults() {
    let seeds = std::env::var("SEEDS").map_or(10, |it| it.parse().unwrap());
    let failed: Vec<u64> =
        (0..seeds).filter(|seed| std::panic::catch_unwind(|| search(*seed)).is_err()).collect();
    assert!(failed.is_empty(), "{failed:?}");
}
