//! Replication and commit: which acknowledgements count, and what late messages must not change.

use super::support::*;
use quorate::limits::{BOARD, Limits, MOST};
use quorate::raft::{Change, Pace};
use quorate_sim::cluster::Effect;

// Ongaro and Ousterhout, figure 8; dissertation 3.6.2.
#[test]
fn an_entry_of_an_earlier_term_is_not_committed_by_counting_replicas() {
    let mut c = Group::of(5);
    c.elect(0);
    c.part(&[0, 1], &[2, 3, 4]);
    c.propose(0, 1);
    c.settle();
    c.crash(Slot::new(0), 0);
    c.elect_unheard(4);
    c.crash(Slot::new(4), 0);
    c.heal();
    c.start(Slot::new(0));
    c.elect_unheard(0);
    c.ring(0);
    for _ in 0..2 {
        c.deliver(0, 2);
        c.deliver(2, 0);
    }
    c.deliver(0, 1);
    c.deliver(1, 0);
    assert!(
        (0..3).all(|slot| c.machine(slot).log().contains(entry(1, 2))),
        "a quorum has the entry"
    );
    assert_eq!(c.machine(0).commit(), Index::ZERO, "the entry is of an earlier term");
    c.crash(Slot::new(0), 0);
    c.flights.clear();
    c.start(Slot::new(4));
    c.elect(4);
    assert_eq!(
        c.machine(2).log().term_at(Index::new(2)),
        Some(Term::new(2)),
        "the entry was overwritten"
    );
    assert_eq!(c.commits(), [3, 3, 3, 3]);
}

// openraft#1802: an optimised scan committed entries that only two of five members had.
#[test]
fn two_of_five_members_commit_nothing_in_any_order_of_replies() {
    for (far, near) in (1..5).flat_map(|far| (1..5).map(move |near| (far, near))) {
        let mut c = Group::of(5);
        c.elect(0);
        c.propose(0, 5);
        c.flights.clear();
        c.say(far, 0, matched(1, 6));
        assert_eq!(c.machine(0).commit(), Index::new(1));
        c.say(near, 0, matched(1, 4));
        let second = if near == far { 1 } else { 4 };
        assert_eq!(c.machine(0).commit(), Index::new(second), "{far} and {near}");
    }
}

// openraft, fixed 2026-07-09: an acknowledgement was still queued when the follower's log was truncated.
#[test]
fn an_acknowledgement_from_before_a_truncation_does_not_count() {
    let mut c = Group::of(3);
    c.elect(0);
    c.propose(0, 3);
    c.deliver(0, 1);
    let late = c.hold(1, 0);
    c.crash(Slot::new(1), 0);
    c.flights.clear();
    c.restart(0);
    c.nodes[0].machine = None;
    c.nodes[0].disk.records.truncate(2);
    c.start(Slot::new(0));
    c.elect_unheard(0);
    c.propose(0, 2);
    assert_eq!(c.last(0), entry(2, 4));
    c.flights = late;
    c.settle();
    assert_eq!(c.machine(0).commit(), Index::ZERO);
}

// sailing a0b5ce8, etcd-io/raft#149, raft-rs#557: late conflict messages reset a follower's progress, or
// caused a loop.
#[test]
fn a_late_conflict_message_does_not_reset_progress() {
    let mut c = Group::of(3);
    c.elect(0);
    c.part(&[2], &[0, 1]);
    c.propose(0, 8);
    c.settle();
    c.heal();
    c.ring(0);
    c.deliver(0, 2);
    let late: Vec<_> = c.flights.iter().filter(|f| f.from == Slot::new(2)).cloned().collect();
    c.settle();
    assert_eq!(c.commits(), [9, 9, 9]);
    c.compact(2);
    c.compact(0);
    c.flights.extend(late);
    c.settle();
    c.propose(0, 1);
    assert_eq!(c.newest(0, 2), Some(append(1, entry(1, 9), (1, 1), 9)).map(|m| in_round(m, 1)));
}

fn in_round(message: Message, now: u64) -> Message {
    let Message::Append { term, prev, entries, count, commit, .. } = message else { panic!() };
    Message::Append { term, prev, entries, count, commit, round: now }
}

// openraft#1500: a heartbeat raised the commit index although the follower's log differed or was too short.
#[test]
fn a_heartbeat_commits_only_matching_entries() {
    let mut c = Group::of(3);
    c.elect(0);
    c.propose(0, 3);
    c.deliver(0, 1);
    c.flights.clear();
    c.say(2, 1, append(2, entry(1, 1), (2, 0), 4));
    assert_eq!((c.machine(1).commit(), c.last(1)), (Index::new(1), entry(1, 4)));
    c.say(2, 1, append(2, entry(2, 9), (2, 0), 9));
    assert_eq!(c.machine(1).commit(), Index::new(1));
    assert!(matches!(c.newest(1, 2), Some(Message::Conflict { .. })));
}

// etcd#16220, tikv#7353: `tocommit is out of range`: a follower that had lost its disk made the process
// panic.
#[test]
fn a_follower_that_lost_its_disk_is_reported_and_does_not_count() {
    let mut c = Group::of(3);
    c.elect(0);
    c.propose(0, 3);
    c.settle();
    c.crash(Slot::new(1), 0);
    c.crash(Slot::new(2), 0);
    c.nodes[1].disk.records.clear();
    c.start(Slot::new(1));
    c.ring(0);
    c.deliver(0, 1);
    let Some(answer) = c.newest(1, 0) else { panic!("it answers") };
    let lost = Event::LogLost { by: Slot::new(1), matched: Index::new(4) };
    assert!(events(&c, 1, 0, answer).contains(&lost));
    c.propose(0, 1);
    c.pass(Span::millis(100));
    assert_eq!(c.commits(), [4, 0]);
}

// A repeated acknowledgement in a later round must not hide a loss that happened before it.
#[test]
fn a_conflict_in_a_later_round_than_the_acknowledgement_means_a_lost_log() {
    let mut c = Group::of(3);
    c.elect(0);
    c.propose(0, 3);
    c.flights.clear();
    (0..3).for_each(|_| c.ring(0));
    let Some(Message::Append { round: now, .. }) = c.newest(0, 1) else { panic!() };
    let (term, at) = (Term::new(1), Index::new(4));
    for round in [now - 2, now] {
        c.say(1, 0, Message::Matched { term, matched: at, round });
    }
    let conflict = |round| Message::Conflict { term, rejected: at, hint: EntryId::ZERO, round };
    let stale = Event::Ignored { from: Slot::new(1), why: Ignored::Stale };
    assert_eq!(events(&c, 1, 0, conflict(now - 2)), [stale]);
    let lost = Event::LogLost { by: Slot::new(1), matched: at };
    assert_eq!(events(&c, 1, 0, conflict(now - 1)), [lost]);
}

#[test]
fn entries_in_flight_to_a_follower_are_limited_by_the_window() {
    let mut c = Group::of(2);
    c.elect(0);
    (0..5).for_each(|_| c.propose(0, BOARD.batch as u32));
    let counts = c.flights.iter().map(|flight| match flight.packet.0 {
        Message::Append { count, .. } => count as usize,
        other => panic!("{other:?}"),
    });
    assert_eq!(counts.sum::<usize>(), BOARD.window);
    let said = c.flights.len();
    c.propose(0, 1);
    assert_eq!(c.flights.len(), said, "no message is sent while the window is full");
}

// etcd-io/raft#54: entries that were in flight before a probe or a snapshot counted forever, until nothing
// more was sent.
#[test]
fn a_full_window_whose_messages_were_lost_becomes_free_again() {
    let mut c = Group::of(3);
    c.elect(0);
    c.settle();
    for by_snapshot in [false, true, false] {
        for _ in 0..BOARD.window.div_ceil(BOARD.batch) {
            c.propose(0, BOARD.batch as u32);
            while c.deliver(0, 1) | c.deliver(1, 0) {}
        }
        let counts = c.flights.iter().map(|flight| match flight.packet.0 {
            Message::Append { count, .. } => count as usize,
            other => panic!("{other:?}"),
        });
        assert_eq!(counts.sum::<usize>(), BOARD.window, "{}", c.story());
        c.flights.clear();
        if by_snapshot {
            c.compact(0);
        }
        c.ring(0);
        c.settle();
        assert_eq!((c.last(2), peer(&c, 0, 2).2), (c.last(0), Pace::Replicate));
        (0..3).for_each(|slot| c.compact(slot));
    }
}

// etcd, rawnode.go, "the ABA problem": the confirmation of a write that was overwritten twice counted for the
// third one.
#[test]
fn the_confirmation_of_an_overwritten_write_does_not_count() {
    let mut c = Group::of(3);
    c.elect(2);
    c.disk_is_fast(1, false);
    c.say(0, 1, append(2, entry(1, 1), (2, 1), 0));
    let first = c.receipt(1, 1);
    c.say(2, 1, append(3, entry(1, 1), (3, 1), 0));
    c.say(0, 1, append(4, entry(1, 1), (2, 1), 0));
    c.step(Slot::new(1), Stimulus::Persisted(first)).unwrap();
    assert_eq!((c.last(1), c.machine(1).durable()), (entry(2, 2), Index::new(1)));
    c.persist(Slot::new(1), usize::MAX);
    assert_eq!(c.machine(1).durable(), Index::new(2));
}

// openraft#1960: confirmations that arrived out of order or merged hid the newest one.
#[test]
fn a_receipt_confirms_all_earlier_writes_and_an_older_one_changes_nothing() {
    let mut c = Group::of(1);
    c.disk_is_fast(0, false);
    c.silence();
    c.ring(0);
    let ballot = c.receipt(0, 0);
    c.persist(Slot::new(0), 1);
    let no_op = c.receipt(0, 0);
    c.propose(0, 3);
    c.persist(Slot::new(0), usize::MAX);
    assert_eq!(c.told_commit(0), 4);
    for old in [ballot, no_op] {
        c.step(Slot::new(0), Stimulus::Persisted(old)).unwrap();
    }
    assert_eq!((c.machine(0).durable(), c.told_commit(0)), (Index::new(4), 4));
}

// noraft before its #27 counted the leader's entries before they were durable.
#[test]
fn a_leader_counts_itself_only_for_durable_entries() {
    let mut c = Group::of(3);
    c.elect(0);
    c.disk_is_fast(0, false);
    c.cut_one_way(0, 2);
    c.propose(0, 1);
    c.settle();
    assert_eq!(c.commits(), [1, 1, 1], "it is durable on one of three members");
    c.persist(Slot::new(0), 1);
    assert_eq!(c.machine(0).commit(), Index::new(2));
}

// The other members' disks may be faster than the leader's own.
#[test]
fn a_commit_is_reported_only_up_to_what_is_durable_here() {
    let mut c = Group::of(3);
    c.elect(0);
    c.disk_is_fast(0, false);
    c.propose(0, 2);
    c.settle();
    assert_eq!((c.machine(0).commit(), c.told_commit(0)), (Index::new(3), 1));
    c.persist(Slot::new(0), 1);
    assert_eq!(c.told_commit(0), 3);
}

// openraft, fixed 2026-07-09: a confirmation from before a truncation counted for the new entries.
#[test]
fn a_receipt_from_before_a_truncation_confirms_no_entries() {
    let mut c = Group::of(3);
    c.elect(0);
    c.disk_is_fast(1, false);
    c.say(2, 1, append(2, entry(1, 1), (2, 2), 0));
    let before_the_cut = c.receipt(1, 1);
    c.say(2, 1, Message::Stale { term: Term::new(3) });
    c.say(0, 1, append(3, entry(1, 1), (3, 2), 0));
    c.step(Slot::new(1), Stimulus::Persisted(before_the_cut)).unwrap();
    assert_eq!(c.machine(1).durable(), Index::new(1));
    let acknowledged = |c: &Group| c.flights.iter().any(|flight| flight.from == Slot::new(1));
    assert!(!acknowledged(&c), "term 3 is not durable either");
    c.persist(Slot::new(1), usize::MAX);
    assert_eq!((c.machine(1).durable(), acknowledged(&c)), (Index::new(3), true));
}

// A confirmation that arrives after a restart belongs to a write that may be lost.
#[test]
fn a_receipt_from_before_a_restart_is_ignored() {
    let mut c = Group::of(1);
    c.elect(0);
    c.disk_is_fast(0, false);
    c.propose(0, 1);
    let former = c.receipt(0, 0);
    c.restart(0);
    c.silence();
    c.ring(0);
    c.step(Slot::new(0), Stimulus::Persisted(former)).unwrap();
    assert_eq!(c.machine(0).role(), "candidate");
}

// tikv#994: an entry was acknowledged and committed before it was durable, and then lost.
#[test]
fn an_acknowledgement_waits_until_entries_and_term_are_durable() {
    let mut c = Group::of(3);
    c.elect(0);
    c.disk_is_fast(1, false);
    c.say(2, 1, append(2, entry(1, 1), (2, 1), 0));
    c.persist(Slot::new(1), 1);
    assert_eq!(c.newest(1, 2), None, "the term is durable, the entry is not");
    c.persist(Slot::new(1), 1);
    assert_eq!(c.newest(1, 2), Some(matched(2, 2)));
    c.say(0, 1, append(3, entry(2, 2), (2, 0), 0));
    assert_eq!(c.newest(1, 0), None, "the next term is not durable");
}

// Raft paper, 5.3: a late message with only some of the entries must not truncate the others.
#[test]
fn a_late_append_does_not_truncate_newer_entries() {
    let mut c = Group::of(3);
    c.elect(0);
    c.propose(0, 4);
    c.deliver(0, 1);
    c.say(0, 1, append(1, entry(1, 1), (1, 2), 1));
    assert_eq!(c.last(1), entry(1, 5));
}

// A leader that repeats entries has not received the reply. But if every message had a reply, the exchange
// would never end.
#[test]
fn a_repeated_message_is_answered_only_if_it_has_entries() {
    let mut c = Group::of(3);
    c.elect(0);
    c.propose(0, 1);
    c.settle();
    let mut is_answered = |message| {
        c.flights.clear();
        c.say(0, 1, in_round(message, 5));
        c.newest(1, 0).is_some()
    };
    let heartbeat = append(1, entry(1, 2), (1, 0), 2);
    assert!(is_answered(heartbeat), "a new round");
    assert!(!is_answered(heartbeat), "the same round");
    assert!(is_answered(append(1, entry(1, 1), (1, 1), 2)), "entries that it has");
    assert!(is_answered(append(1, entry(1, 1), (1, 1), 2)), "each time");
}

// etcd#11929, raft-rs#530: a new leader scanned its whole log and ran out of memory.
#[test]
fn the_work_of_a_new_leader_does_not_depend_on_the_length_of_its_log() {
    let work_with = |batches: usize| {
        let mut c = Group::new(3, Setup { limits: MOST, ..Setup::of(3) });
        c.elect(0);
        for _ in 0..batches {
            c.propose(0, MOST.batch as u32);
            c.settle();
        }
        assert_eq!(c.machine(1).log().runs().len(), 1);
        let before = c.story().lines().count();
        c.elect(1);
        c.story().lines().count() - before
    };
    assert_eq!(work_with(MOST.entries / MOST.batch - MOST.runs / MOST.batch - 2), work_with(1));
}

/// A group in which member 0 has the entries of as many terms as its log can hold, none of them committed.
fn terms_without_commit(limits: Limits) -> Group {
    let mut c = Group::new(3, Setup { limits, ..Setup::of(3) });
    for _ in 0..limits.runs {
        c.elect_unheard(0);
        c.ask(0, Input::StepDown).unwrap();
    }
    c
}

// Even a full log must keep the true term of each entry.
#[test]
fn a_log_full_of_uncommitted_terms_keeps_the_term_of_every_entry() {
    for limits in [MOST, BOARD] {
        let mut c = terms_without_commit(limits);
        let runs = c.machine(0).log().runs().iter();
        assert!(runs.zip(1..).all(|(run, n)| (run.term, run.first, run.last)
            == (Term::new(n), Index::new(n), Index::new(n))));
        c.silence();
        c.ring(0);
        assert_eq!(c.machine(0).role(), "follower", "it has no room for a run of its own");
        c.elect(1);
        assert_eq!(c.commits(), [1, 1, 1], "another member with room is elected");
    }
}

// If a member without room replied at once, the leader would send the entry again at once, forever.
#[test]
fn a_follower_without_room_replies_only_once_a_round_and_catches_up_later() {
    let mut c = terms_without_commit(Limits { runs: BOARD.runs - 1, ..BOARD });
    let full = c.machine(0).log().runs().len() as u64;
    c.setup.limits.runs = BOARD.runs;
    c.restart(0);
    c.elect(0);
    assert_eq!((c.last(1).index.number(), c.last(2).index.number()), (full, full));
    assert_eq!(c.commits(), [0, 0, 0], "the others have no room for one more run");
    c.pass(Span::millis(60));
    let message = append(c.machine(0).term().number(), c.last(1), (full + 1, 1), 0);
    let no_room = Event::Ignored { from: Slot::new(0), why: Ignored::NoRoom };
    assert_eq!(events(&c, 0, 1, message), [no_room]);
    c.restart(1);
    c.pass(Span::millis(60));
    assert_eq!(c.commits()[..2], [full + 1, full + 1], "a quorum has room");
}

// A follower that is slow to compact must not exceed the limit. After a restart it does not know which
// entries are committed, and needs room for a no-op entry to be elected.
#[test]
fn a_full_log_keeps_room_for_a_no_op_entry() {
    let mut c = Group::of(2);
    c.elect(0);
    c.propose(0, 3);
    (0..5).for_each(|_| c.propose(0, BOARD.batch as u32));
    c.settle();
    c.compact(0);
    c.disk_is_fast(0, false);
    (0..5).for_each(|_| c.propose(0, BOARD.batch as u32));
    c.settle();
    assert!(c.last(0).index > c.last(1).index, "the follower has not compacted");
    let room_for_no_ops = BOARD.runs - 1;
    assert_eq!(c.last(1).index.number(), (BOARD.entries - room_for_no_ops) as u64);
    c.restart(0);
    c.restart(1);
    c.disk_is_fast(0, true);
    c.elect(1);
    assert_eq!(c.commits()[1], c.last(1).index.number());
}

/// The outputs of one step in every order that keeps the order of the writes.
fn orders(effects: &[Effect<Raft>]) -> Vec<Vec<Effect<Raft>>> {
    if effects.is_empty() {
        return vec![Vec::new()];
    }
    let is_write = |effect: &Effect<Raft>| matches!(effect, Effect::Persist { .. });
    let mut all = Vec::new();
    for first in 0..effects.len() {
        if is_write(&effects[first]) && effects[..first].iter().any(is_write) {
            continue;
        }
        let mut rest = effects.to_vec();
        let effect = rest.remove(first);
        for mut order in orders(&rest) {
            order.insert(0, effect.clone());
            all.push(order);
        }
    }
    all
}

/// Continues in every possible order from here, and records how each run ends.
fn explore(c: &Group, script: &[Input], ends: &mut Vec<(u64, Vec<u64>)>) {
    let mut c = c.clone();
    let disk = c.living().into_iter().find(|slot| c.pending(slot.number()) > 0);
    let (slot, stimulus, script) = if let Some(slot) = disk {
        (slot, Stimulus::Persisted(c.sync(slot, 1).unwrap()), script)
    } else if !c.flights.is_empty() {
        let flight = c.flights.remove(0);
        (flight.to, Stimulus::Packet(flight.from, flight.packet), script)
    } else if let [ask, rest @ ..] = script {
        (Slot::new(0), Stimulus::Ask(*ask), rest)
    } else {
        assert!(!c.machine(1).leads());
        assert!(ends.len() < 10_000, "the members exchange messages without end");
        return ends.push((c.machine(0).term().number(), c.commits()));
    };
    for order in orders(&c.encode(slot, stimulus).unwrap()) {
        let mut c = c.clone();
        order.into_iter().for_each(|effect| c.perform(slot, effect));
        explore(&c, script, ends);
    }
}

// etcd#8455, etcd#4765: correctness depended on the order in which the host performed the outputs of a step.
#[test]
fn the_outputs_of_a_step_may_be_performed_in_any_order() {
    let mut c = Group::of(2);
    c.is_told(false);
    c.silence();
    let timer = c.machine(0).deadline().unwrap();
    c.jump(timer.since(c.now().mono));
    let mut ends = Vec::new();
    explore(&c, &[Input::Tick, Input::Propose { count: 2 }, Input::Read], &mut ends);
    assert!(ends.len() > 100);
    assert!(ends.iter().all(|end| *end == (1, vec![3, 3])), "{ends:?}");
}

/// What a leader knows about a follower: the acknowledged index, the next index and the pace.
fn peer(c: &Group, leader: u8, follower: u8) -> (u64, u64, Pace) {
    let slot = Slot::new(follower);
    let (_, peer) = c.machine(leader).peers().find(|(it, _)| *it == slot).expect("a follower");
    (peer.matched.number(), peer.next.number(), peer.pace)
}

// The states of a follower's progress as in etcd/raft: probe, replicate and snapshot.
#[test]
fn a_follower_is_probed_then_replicated_to_and_gets_a_snapshot_after_compaction() {
    let mut c = Group::of(3);
    assert_eq!(c.machine(0).peers().count(), 0, "only a leader knows the progress of others");
    c.part(&[2], &[0, 1]);
    c.elect(0);
    assert_eq!(peer(&c, 0, 1), (1, 2, Pace::Replicate));
    assert_eq!(peer(&c, 0, 2), (0, 1, Pace::Probe), "it has not replied yet");
    c.propose(0, 3);
    c.settle();
    assert_eq!((peer(&c, 0, 1), peer(&c, 0, 2)), ((4, 5, Pace::Replicate), (0, 1, Pace::Probe)));
    c.compact(0);
    assert_eq!(peer(&c, 0, 2), (0, 5, Pace::Snapshot), "the entries that it lacks are compacted");
    c.heal();
    c.ring(0);
    c.settle();
    assert_eq!(peer(&c, 0, 2), (4, 5, Pace::Replicate));
    c.propose(0, BOARD.window as u32 / 4);
    let flying = (4, 5 + BOARD.window as u64 / 4, Pace::Replicate);
    assert_eq!(peer(&c, 0, 2), flying, "the leader assumes that the entries arrive");
    c.flights.clear();
    c.ring(0);
    c.settle();
    assert_eq!(peer(&c, 0, 2).2, Pace::Replicate, "it recovers from lost messages");
}

#[test]
fn the_first_entry_of_a_new_leader_is_sent_and_acknowledged_once() {
    let mut c = Group::of(3);
    c.is_told(false);
    c.elect(0);
    c.propose(0, 2);
    c.settle();
    c.is_told(true);
    c.elect(2);
    let told = |c: &Group, what: &str| c.story().matches(what).count();
    assert_eq!(told(&c, "n2 → n1 t2 append 1 of t2"), 1);
    assert_eq!(
        told(&c, "n1 → n2 t2 matched"),
        1,
        "together with the no-op entry, not before it:\n{}",
        c.story()
    );
    assert_eq!(peer(&c, 2, 1), (4, 5, Pace::Replicate));
}

/// A group whose leaders send commits with the next entries, and may have a read lease.
fn deferring_group() -> Group {
    let mut c = Group::new(3, Setup { clock_drift: Some(200), ..Setup::of(3) });
    for node in &mut c.nodes {
        node.machine = node.machine.take().map(Raft::deferring_commits);
    }
    c.elect(0);
    c
}

#[test]
fn a_deferred_commit_travels_with_the_next_entries_or_the_next_heartbeat() {
    let mut c = deferring_group();
    assert_eq!(c.commits(), [1, 0, 0]);
    c.propose(0, 1);
    c.settle();
    assert_eq!(c.commits(), [2, 1, 1]);
    c.jump(c.setup.heartbeat);
    c.tick(0);
    c.settle();
    assert_eq!(c.commits(), [2, 2, 2]);
}

#[test]
fn a_read_of_a_follower_does_not_wait_for_a_deferred_commit() {
    let mut c = deferring_group();
    c.jump(c.setup.heartbeat);
    c.tick(0);
    c.settle();
    assert!(c.machine(0).has_lease());
    c.propose(0, 1);
    c.settle();
    assert_eq!(c.commits(), [2, 1, 1]);
    c.ask(1, Input::Read).unwrap();
    c.settle();
    assert_eq!((c.commits(), c.readable(1).map(|(_, index)| index)), (vec![2, 2, 1], Some(2)));
}

#[test]
fn a_leader_that_is_removed_does_not_defer_that_commit() {
    let mut c = deferring_group();
    let without = c.machine(0).configuration().simple(&[Change::Remove(Slot::new(0))]).unwrap();
    c.ask(0, Input::Reconfigure(without)).unwrap();
    c.settle();
    assert!(!c.machine(0).leads());
    assert_eq!(c.commits(), [2, 2, 2]);
}
