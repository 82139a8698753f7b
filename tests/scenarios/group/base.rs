//! The entry from which an epoch continues, when few members have it or they restart.

use super::states::{ANN, BOB, Size, acquire, custody, is_granted, name};
use super::world::{LIAR, Packet, SMALL, World};
use quorate::StateMachine;
use quorate::group::{Command, Decree, Group, Mode, client_of};
use quorate::hlc::Stamp;
use quorate::id::{EntryId, Index, Slot, Term};
use quorate::lease::Custody;
use quorate::raft::{Message, Write};
use quorate::replica::{self, Body, Entry, Header, Replica};
use quorate::time::Span;

/// Restarts a member from its log and the snapshot at its log start. A snapshot that was on its way to the disk is lost. The log
/// on the disk has `more` no-op entries.
fn restart<S: StateMachine<Command: Command>>(
    world: &mut World<S>,
    at: usize,
    state: S,
    more: u64,
) {
    let old = &world.groups[at];
    let raft = old.replica().raft();
    let mut start = world.charter.checkpoints()[0];
    start.at.entry = raft.log().start();
    let snapshot = raft.snapshot().map(|it| (it, old.state_at(&start).unwrap()));
    let (clock, roster) = Default::default();
    let config = replica::Config { raft: raft.config().clone(), clock, roster };
    let mut replica = Replica::recover(config, state, snapshot).unwrap();
    for write in old.replica().image() {
        let range = write.entries().into_iter();
        let entries: Vec<_> =
            range.flat_map(|(a, b)| old.replica().entries(a, b)).cloned().collect();
        replica.replay(&write, &entries).unwrap();
    }
    if more > 0 {
        let EntryId { term, index } = raft.log().last();
        let entry = |nth| Entry { stamp: world.stamp().plus(nth), body: Body::Barrier };
        let write = Write::Append { term, first: index.next(), last: index.plus(more) };
        replica.replay(&write, &(0..more).map(entry).collect::<Vec<_>>()).unwrap();
    }
    world.groups[at] = Group::new(replica).unwrap();
    world.flights.retain(|it| it.2 != at);
    world.tell_charter();
}

fn append<C>(term: Term, prev: EntryId, stamps: &[Stamp]) -> Packet<C> {
    let count = stamps.len() as u32;
    let message =
        Message::Append { term, prev, entries: term, count, commit: Index::ZERO, round: 0 };
    let entries = stamps.iter().map(|it| Entry { stamp: *it, body: Body::Barrier }).collect();
    Packet::Raft(Header { message, early: false, bare: false }, entries)
}

/// Ann's command ends the epoch. The council orders the reports of member 0, of the liar, which copies it, and of member 1.
fn end_epoch_with_the_log_of_member_0(world: &mut World<Size>) {
    (world.is_ordering, world.is_heard[LIAR]) = (false, false);
    world.critical(ANN, 7);
    let waiting = std::mem::take(&mut world.waiting);
    let of = |at| waiting.iter().find(|it| it.0 == client_of(Slot::new(at))).unwrap().2.clone();
    assert_eq!(world.groups[0].mode(), Mode::Closed);
    let own = world.groups[0].decree(u64::from(world.charter.opening().epoch) * 2 + 2);
    let Decree::AnnotatedReport { mut report, .. } = own.clone() else { panic!() };
    report.time = Stamp::ZERO;
    world.order(client_of(Slot::new(0)), &own);
    world.order(client_of(Slot::new(3)), &Decree::Report(report));
    world.order(client_of(Slot::new(1)), &of(1));
    assert_eq!(world.charter.opening().commands.len(), 1);
    world.is_ordering = true;
}

fn assert_goes_on(world: &mut World<Size>) {
    let sequence = world.critical(BOB, 8);
    world.run(10_000);
    assert_eq!(world.response(0, BOB, sequence), Some(8), "{:?}", world.modes());
}

/// The liar sends member 0 an entry that is stamped ahead, and then the same index again with an old stamp and a successor.
#[test]
fn falling_stamps_in_the_base_do_not_stop_the_group() {
    let mut world = World::new(SMALL, Size::default);
    world.is_up[LIAR] = false;
    let raft = world.groups[0].replica().raft();
    let (term, prev, now) = (raft.term().next().unwrap(), raft.log().last(), world.stamp());
    world.deliver(LIAR, 0, append(term, prev, &[now.after(Span::millis(200))]));
    world.deliver(LIAR, 0, append(term, prev, &[now, now.plus(1)]));
    end_epoch_with_the_log_of_member_0(&mut world);
    assert_goes_on(&mut world);
}

/// Only member 0 and the liar have the base. The liar serves false payloads, and withholds the opening.
#[test]
fn a_liar_whose_turn_comes_before_the_only_holder_does_not_stop_the_group() {
    let mut world = World::new(SMALL, Size::default);
    world.critical(ANN, 1);
    world.run(1_000);
    let raft = world.groups[0].replica().raft();
    let (term, prev, now) = (raft.term().next().unwrap(), raft.log().last(), world.stamp());
    world.deliver(LIAR, 0, append(term, prev, &[now]));
    world.deliver(2, LIAR, append(term, prev, &[now])); // Only so that the liar's own log has it.
    world.rewrite = Box::new(|from, packet| match (from, packet) {
        (LIAR, Packet::Segment(segment, entries)) => {
            entries.iter_mut().for_each(|it| it.body = Body::Due(666));
            !segment.term.is_certified()
        }
        _ => true,
    });
    end_epoch_with_the_log_of_member_0(&mut world);
    assert_goes_on(&mut world);
}

/// No member lies. The disk of member 0 is slow for two checkpoints, and then the member restarts.
#[test]
fn a_restarted_member_that_fetches_a_state_keeps_what_it_acknowledged() {
    let mut world = World::new(SMALL, custody);
    let start = |world: &World<Custody>, at: usize| world.groups[at].replica().raft().log().start();
    let next_checkpoints = |world: &mut World<Custody>| {
        let before = start(world, 1);
        while start(world, 1) == before {
            world.submit(acquire("filler", "ann", 3_600));
            world.run(10);
        }
        for _ in 0..2 {
            world.critical(ANN, acquire("filler", "ann", 3_600));
            world.run(500);
        }
    };
    next_checkpoints(&mut world);
    world.store_delay[0] = 5_000;
    next_checkpoints(&mut world);
    while world.leader() == Some(0) {
        world.critical(ANN, acquire("filler", "ann", 3_600));
        world.run(500);
    }
    let leader = world.leader().unwrap();
    let others: Vec<_> = (1..4).filter(|it| *it != leader).collect();
    let (witness, lagging) = (others[0], others[1]);
    world.passes = Box::new(move |_, to, _| to != lagging);
    assert!(world.submit(acquire("door", "ann", 3_600)));
    world.run(20);
    let holder = world.groups[leader].replica().state().table().lease(&name("door"));
    assert!(holder.is_some(), "committed, applied and answered");

    (world.is_up[leader], world.store_delay[0]) = (false, 0);
    world.passes = Box::new(|_, _, _| true);
    restart(&mut world, 0, custody(), 0);
    let bobs = world.critical(BOB, acquire("door", "bob", 10));
    world.run(3_000);
    let response = world.response(witness, BOB, bobs);
    assert!(response.is_some() && !is_granted(response), "Ann's lease is lost: {response:?}");
}

/// Member 0 misses two checkpoints, and catches up by entries that the liar has kept, because the states are lost on the way. Later only
/// it and the liar have the base, and it restarts.
#[test]
fn the_only_holder_of_the_base_keeps_it_in_a_restart() {
    let mut world = World::new(SMALL, Size::default);
    let start = |world: &World<Size>| world.groups[1].replica().raft().log().start();
    let run = |world: &mut World<Size>, millis| {
        (world.is_ordering, world.is_heard[LIAR]) = (false, false);
        for _ in 0..millis {
            world.run(1);
            let copy = world.waiting.iter().find(|it| it.0 == client_of(Slot::new(1))).cloned();
            world.waiting.extend(copy.map(|it| (client_of(Slot::new(3)), it.1, it.2)));
            world.order_what_waits();
            world.is_ordering = false;
        }
    };
    let next_checkpoints = |world: &mut World<Size>| {
        let before = start(world);
        while start(world) == before {
            world.submit(1);
            run(world, 10);
        }
        for _ in 0..2 {
            world.critical(ANN, 1);
            run(world, 500);
        }
    };
    next_checkpoints(&mut world);
    (world.is_up[0], world.store_delay[LIAR]) = (false, 1_000_000);
    next_checkpoints(&mut world);
    world.passes = Box::new(|_, _, it| !matches!(it, Packet::State(_)));
    world.is_up[0] = true;
    world.tell_charter();
    run(&mut world, 5_000);
    assert_eq!(world.modes(), [Mode::Open; 3]);

    world.passes = Box::new(|_, _, _| true);
    world.is_up[LIAR] = false;
    let raft = world.groups[0].replica().raft();
    let (term, prev, now) = (raft.term().next().unwrap(), raft.log().last(), world.stamp());
    world.deliver(LIAR, 0, append(term, prev, &[now]));
    end_epoch_with_the_log_of_member_0(&mut world);
    restart(&mut world, 0, Size::default(), 0);
    assert_goes_on(&mut world);
}

/// No member lies. The council is slow and the log fills. Two members ran version 0.1.0, whose leader takes a whole batch into
/// the room for openings, and whose follower appends it. Then they are upgraded.
#[test]
fn a_log_that_older_members_have_filled_can_be_fetched() {
    let mut world = World::new(SMALL, Size::default);
    world.is_ordering = false;
    while world.groups[0].replica().raft().log().last().index < Index::new(191) {
        assert!(world.submit(1));
        world.run(5);
    }
    assert_eq!(world.groups[0].replica().raft().log().last().index, Index::new(191));
    restart(&mut world, 0, Size::default(), 8);
    restart(&mut world, 1, Size::default(), 8);
    world.run(200);
    world.order_what_waits();
    assert_goes_on(&mut world);
    assert_eq!(world.modes(), [Mode::Open; 3]);
}
